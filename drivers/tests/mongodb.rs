//! The client of MongoDB against a replica set of one server.

use std::io::{Read as _, Result, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use mongodb::bson::{Document, doc};
use serde_json::json;

use crate::shared::{Client, Server, refusal, start};

const PROGRAM: &str = env!("CARGO_BIN_EXE_ordeal-mongodb");

/// Starts a server, and lets a client found its replica set.
fn server() -> Option<Server> {
    let server = start(|folder, port| {
        let limits = "--wiredTigerCacheSizeGB 0.25 --oplogSize 990";
        let text = format!(
            "mongod --replSet ordeal --dbpath {folder} --port {port} --nounixsocket {limits}"
        );
        text.split(' ').map(str::to_owned).collect()
    })?;
    let members = format!("127.0.0.1:{}", server.port);
    let mut founder = Client::new(PROGRAM, server.port, &json!({"members": members})).until_ready();
    // At first the only member is a secondary, too.
    while founder.ask(json!({"f": "status"})).1 != "leader" {
        std::thread::sleep(Duration::from_millis(50));
    }
    Some(server)
}

#[test]
fn mongodb_answers_all_verbs() {
    if let Some(server) = server() {
        let client = Client::new(PROGRAM, server.port, &json!({}));
        client.until_ready().speaks_every_verb("k");
    }
}

/// Starts a server that adds `more(command)` to a reply to `hello`, and answers every command with that.
/// Returns its port.
fn pretend(more: impl Fn(&str) -> Document + Send + Sync + 'static) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let reply = Arc::new(move |command: &str| {
        let mut hello = doc! {
            "ok": 1, "helloOk": true, "setName": "ordeal", "minWireVersion": 0, "maxWireVersion": 21,
            "maxBsonObjectSize": 16_777_216, "maxMessageSizeBytes": 48_000_000, "maxWriteBatchSize": 1000,
        };
        hello.extend(more(command));
        hello
    });
    std::thread::spawn(move || {
        for stream in listener.incoming().map_while(Result::ok) {
            let reply = reply.clone();
            std::thread::spawn(move || answer(stream, &*reply));
        }
    });
    port
}

fn answer(mut stream: TcpStream, reply: &dyn Fn(&str) -> Document) -> Result<()> {
    loop {
        // Length, number of the request, number of the request that it answers, kind of the message.
        let mut head = [[0; 4]; 4];
        stream.read_exact(head.as_flattened_mut())?;
        let [length, id, _, kind] = head.map(u32::from_le_bytes);
        let mut command = vec![0; length as usize - 16];
        stream.read_exact(&mut command)?;
        let reply = reply(&String::from_utf8_lossy(&command))
            .to_vec()
            .expect("a document");
        // Clients greet with an old kind of message, which has an answer of its own kind.
        let (kind, before): (u32, &[u8]) = match kind {
            2004 => (
                1,
                &[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0],
            ),
            _ => (2013, &[0; 5]),
        };
        let length = 16 + before.len() + reply.len();
        let head = [length as u32, 1, id, kind].map(u32::to_le_bytes);
        stream.write_all(&[head.as_flattened(), before, &reply].concat())?;
    }
}

#[test]
fn a_secondary_sends_clients_to_the_primary() {
    let Some(primary) = server() else {
        return;
    };
    let address = format!("127.0.0.1:{}", primary.port);
    let port = pretend(
        move |_| doc! { "isWritablePrimary": false, "secondary": true, "primary": &address },
    );
    let mut client = Client::among(PROGRAM, &[port, primary.port], &json!({})).until_ready();
    client.expect(
        json!({"f": "status"}),
        json!({"role": "follower", "node": "n1"}),
    );
    let write = json!({"f": "write", "key": "k", "value": 5});
    client.expect(write, json!({"type": "ok", "node": "n2"}));
    let read = json!({"f": "read", "key": "k"});
    client.expect(read, json!({"type": "ok", "value": 5, "node": "n2"}));
    client.expect(json!({"f": "status"}), json!({"node": "n1"}));
    drop(primary);
    let write = json!({"f": "write", "key": "k", "value": 6});
    assert_eq!(client.answer(write.clone())["node"], "n2");
    client.expect(write, json!({"type": "fail", "node": "n2"}));
}

#[test]
fn a_replaced_primary_cannot_prove_a_mismatch() {
    // It has a document that no majority has, and only a linearizable read asks the majority.
    let port = pretend(|command| {
        let mut reply = doc! { "isWritablePrimary": true, "n": 0, "nModified": 0 };
        let found = doc! { "id": 0_i64, "ns": "ordeal.keys", "firstBatch": [{ "value": 7 }] };
        if command.contains("linearizable") && command.contains("replaced") {
            reply.extend(doc! { "ok": 0, "code": 189, "errmsg": "the primary stepped down" });
        } else if command.contains("insert") {
            reply.insert(
                "writeErrors",
                vec![doc! { "index": 0, "code": 11000, "errmsg": "exists" }],
            );
        } else {
            reply.insert("cursor", found);
        }
        reply
    });
    let mut client = Client::new(PROGRAM, port, &json!({"read_concern": "local"})).until_ready();
    for old in [None, Some(5)] {
        assert_eq!(client.cas("replaced", old, 6), "fail");
        let cas = json!({"f": "cas", "key": "current", "old": old, "new": 6});
        client.expect(cas, json!({"type": "mismatch", "current": 7}));
    }
    assert_eq!(client.cas("current", Some(7), 8), "fail", "it holds 7 now");
}

#[test]
fn a_wrong_setting_is_refused_by_name() {
    for (settings, expected) in [
        (
            json!({"read_concern": "all"}),
            "read_concern is 'all': choose linearizable, majority or local",
        ),
        (
            json!({"write_concern": 0}),
            "write_concern is 0: choose majority or a number from 1 on",
        ),
        (
            json!({"election_timeout_ms": "2 s"}),
            "election_timeout_ms is \"2 s\": choose a number from 1 on",
        ),
        (
            json!({"retry": true}),
            "retry is unknown: choose from config_server, election_timeout_ms, ",
        ),
    ] {
        let said = refusal(PROGRAM, settings);
        assert!(said.contains(expected), "{said}");
    }
}
