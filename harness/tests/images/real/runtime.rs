//! Keys of a Compose file that the runtime and the network apply.

use std::fs;

use crate::images::Place;

#[test]
#[ignore = "needs scripts/test-images"]
fn settings_and_hooks_hold_after_a_slow_stop() {
    let place = Place::new();
    let server = "trap 'sleep 6; echo clean >>/data/stops; exit' TERM
        timeout 0.2 cat; echo $? $(id -G) $(ulimit -Sn) $(ulimit -Hn) $(cat /proc/sys/net/core/somaxconn) >/data/seen
        cat /etc/hosts /sys/class/net/eth0/address >/data/network; sleep 9999 & wait";
    fs::write(place.path("server"), server).unwrap();
    let service = "
  db:
    <<: *sh
    command: ['. /server']
    volumes: ['./data:/data', './server:/server:ro']
    group_add: [77]
    ulimits: {nofile: {soft: 200, hard: 300}}
    sysctls: {net.core.somaxconn: 99}
    extra_hosts: ['tests:10.77.0.99']
    stdin_open: true
    stop_grace_period: 1m
    post_start: [{command: [/busybox, sh, -c, 'echo $$A$$(id -g) >>hooks'], user: '0:5', working_dir: /data, environment: [A=g]}]";
    let check = r#"cd /data; test "$(cat seen hooks stops | xargs)" = '143 0 77 200 300 99 g5 g5 clean'
        test "$(grep -E ' tests( |$)' network)" = '10.77.0.99 tests'
        test $(tail -1 network) != $(cat /sys/class/net/eth0/address)
        nslookup db.p_default 127.0.0.11 | grep 10.77.0.1; ip route | grep default; test -e /.dockerenv"#;
    place.compose(service, check);
    place.run_with("fault = 'term'\ntargets = 'n1'", 0);
}

#[test]
#[ignore = "needs scripts/test-images"]
fn what_cannot_be_applied_is_named_with_its_line() {
    let place = Place::new();
    for (lines, code, cause) in [
        ("ulimits:\n      nofile: -1", 0, "cannot be raised above"),
        (
            "sysctls:\n      net.core.somaxconn: many",
            69,
            "cannot have this value",
        ),
        ("group_add:\n      - absent", 65, "has no group 'absent'"),
        (
            "post_start:\n      - command: /busybox ls /absent",
            69,
            "hook of db exited with 1 (ls: /absent",
        ),
    ] {
        place.compose(
            &format!("\n  db:\n    <<: *sh\n    command: [sleep 9999]\n    {lines}"),
            "true",
        );
        let said = place.run("--system c.yaml --nemesis none --time 1", code);
        assert!(
            said.contains("c.yaml:8: ") && said.contains(cause),
            "{said}"
        );
    }
}
