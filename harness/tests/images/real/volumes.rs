//! What a power loss takes from containers.

use crate::images::Place;

const POWER_LOSS: &str = "fault = 'power-loss'\ntargets = 'n1'\nloss = 'all'\nhang = '0ms'";

/// Two servers that append to a file in a mount and to one in their root, without syncs.
fn servers(mount: &str, file: &str) -> String {
    format!(
        "
  db1: &db
    <<: *sh
    command: ['while :; do echo >>{file}; echo >>/notes; sleep 0.05; done']
    volumes:
      - {mount}
    hostname: db1
  db2: {{<<: *db, hostname: db2}}"
    )
}

#[test]
#[ignore = "needs scripts/test-images"]
fn a_server_loses_its_own_files_of_a_shared_mount_and_keeps_its_root() {
    let place = Place::new();
    place.compose(
        &servers("./data/all:/data", "/data/$$HOSTNAME"),
        "test -e /data/all/db2",
    );
    let said = place.run_with(POWER_LOSS, 0);
    assert!(said.contains("root_at_risk = true"), "{said}");

    let loss =
        place.sh("test ! -e data/all; grep -rh --include '*.jsonl' '\"lost power\"' runs/2*");
    assert!(
        loss.contains("all/db1") && !loss.contains("all/db2") && loss.contains("spared root/notes"),
        "{loss}"
    );
}

#[test]
#[ignore = "needs scripts/test-images"]
fn a_power_loss_that_reaches_no_data_has_no_effect() {
    let place = Place::new();
    place.compose(&servers("./data:/data", "/data/both"), "true");
    let said = place.run_with(POWER_LOSS, 2);
    assert!(
        said.contains("give the service its own at c.yaml:8"),
        "{said}"
    );
}
