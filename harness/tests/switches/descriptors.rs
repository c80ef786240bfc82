//! A lack of file descriptors counts as a cause, also if the store frees one at once.

use super::{CLIENT, run, system_file};

const KNOWN: &str = "format = 1
[[known]]
check = 'recovery'
line = 'cannot accept'
needs = ['fd-exhaustion']
reason = 'it closes its port'";

#[test]
#[ignore = "a live run"]
fn live_a_store_that_closes_its_port_has_felt_the_fault() {
    let file = format!(
        "{}\n{CLIENT}\ncluster.recovers_within = '1s'",
        system_file("gives-up")
    );
    let flags = "--system db.toml --known known.toml --nodes 1 --nemesis fd-exhaustion --time 3 --rate 200 --seed 1";

    let (_, said) = run(&[("db.toml", &file), ("known.toml", KNOWN)], flags);
    assert!(said.contains("it closes its port"), "{said}");
}
