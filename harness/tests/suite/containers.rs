//! Templates that containers bring along.

use super::Suite;

#[test]
#[ignore = "needs the test images"]
fn a_template_runs_in_its_containers_after_the_setup_record() {
    let suite = Suite::new("", &[]);
    let file = r#"format = 1
[services.server]
image = "localhost/ordeal-static:1"
command = ["sleep", "600"]
[services.writer]
image = "localhost/ordeal-client:1"
user = "1234"
working_directory = "/tmp"
entrypoint = ["sh", "-c", "sleep 1; touch ready; echo '{\"antithesis_setup\": {\"status\": \"complete\"}}' >> $ANTITHESIS_OUTPUT_DIR/sdk.jsonl; exec sleep 600"]
volumes = ["./writer:/opt/antithesis/test/v1/main:ro"]
[services.reader]
image = "localhost/ordeal-client:1"
volumes = ["./read:/opt/antithesis/test/v1/main/finally_read"]"#;
    suite.write("db.toml", file, 0o644);
    suite.script(
        "writer/first_look",
        "test -e /tmp/ready && $ANTITHESIS_STOP_FAULTS 0",
    );
    suite.script(
        "writer/serial_driver_write",
        "sleep 0.5; echo $UID in $PWD > /dev/stderr",
    );
    let record = super::assertions::FALSE;
    let read = format!(
        "#!/usr/bin/env python3\nimport ctypes\nctypes.CDLL('/usr/lib/libvoidstar.so').fuzz_json_data(b'{record}', {})",
        record.len()
    );
    suite.write("read", &read, 0o755);
    let said = suite.run(
        "--nemesis kill --interval 0.5 --time 4",
        1,
        &["was false in finally_read", "on reader"],
    );
    assert!(!said.contains("XX commands") && !said.contains("?? commands"));
    assert!(!suite.read("verdict.json").contains("killed by faults"));
    assert!(suite.read("nodes/commands.log").contains("1234 in /tmp"));
    suite.script("writer/serial_driver_write", "sleep 2");
    suite.run(
        "--nemesis kill:service=writer --interval 0.5 --time 4",
        2,
        &["serial_driver_write was killed with writer"],
    );
    suite.write("read", "#!/usr/bin/env cargo\n", 0o755);
    suite.run("--nemesis none", 66, &["in the service reader", "'cargo'"]);
}
