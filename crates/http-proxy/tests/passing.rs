//! Without a trap, caller and server must not notice the proxy.

use http_proxy::Traffic;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{Bench, OK, PUT, pass};

#[tokio::test]
async fn heads_and_bodies_pass_unchanged_over_one_connection() {
    let bench = Bench::new().await;
    let (mut caller, mut server) = bench.connect().await;

    let signed = "PUT /b/a%20b//../c?x=%2F&uploads HTTP/1.1\r\nhOsT: store:9000\r\n\
        Authorization: AWS4-HMAC-SHA256 Signature=1\r\nContent-Encoding: aws-chunked\r\nContent-Length: 24\r\n\r\n\
        0;chunk-signature=ab\r\n\r\n";
    for (request, reply) in [
        (signed, OK),
        (
            "HEAD /b/k HTTP/1.1\r\nHost: a\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: 5000\r\nETag: \"1\"\r\n\r\n",
        ),
        (
            "PUT /b HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n",
            "HTTP/1.1 204 Made\r\n\r\n",
        ),
        (
            "POST /b HTTP/1.1\r\nHost: a\r\nTrailer: x-sum\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\nx-sum: 7\r\n\r\n",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
        ),
        (PUT, OK),
    ] {
        pass(&mut caller, &mut server, request).await;
        pass(&mut server, &mut caller, reply).await;
    }

    assert_eq!(bench.proxy.traffic(&[1]).requests, 5);
    assert_eq!(*bench.reported.lock().unwrap(), []);
}

#[tokio::test]
async fn only_the_server_lets_a_caller_continue() {
    let head = "PUT /k HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 3\r\n\r\n";
    let bench = Bench::new().await;
    let (mut caller, mut server) = bench.connect().await;

    pass(&mut caller, &mut server, head).await;
    pass(&mut server, &mut caller, "HTTP/1.1 100 Continue\r\n\r\n").await;
    pass(&mut caller, &mut server, "abc").await;
    pass(&mut server, &mut caller, OK).await;

    pass(&mut caller, &mut server, head).await;
    let refusal = "HTTP/1.1 412 Precondition Failed\r\nContent-Length: 0\r\n";
    server
        .send(&format!("{refusal}Connection: close\r\n\r\n"))
        .await;
    caller.expect("HTTP/1.1 412").await;
}

#[tokio::test]
async fn interim_replies_pass_at_once_and_in_order() {
    let empty = "PUT /k HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 0\r\n\r\n";
    let bench = Bench::new().await;
    let (mut caller, mut server) = bench.connect().await;

    for (request, interim) in [
        (empty, "HTTP/1.1 100 Continue\r\n\r\n"),
        (PUT, "HTTP/1.1 102 Processing\r\nstep: 1\r\n\r\n"),
    ] {
        pass(&mut caller, &mut server, request).await;
        pass(&mut server, &mut caller, interim).await;
        pass(&mut server, &mut caller, &format!("{interim}{OK}")).await;
    }
}

#[tokio::test]
async fn trailers_pass_although_nobody_asked_for_them() {
    let bench = Bench::new().await;
    let (mut caller, mut server) = bench.connect().await;

    for declaration in ["Trailer: x-error\r\n", ""] {
        // The data of this chunk looks like the end of a body.
        for chunks in ["5\r\n0\r\n\r\n\r\n", ""] {
            let rest = format!(
                "{declaration}Transfer-Encoding: chunked\r\n\r\n{chunks}0\r\nx-error: late\r\n\r\n"
            );
            pass(
                &mut caller,
                &mut server,
                &format!("PUT /k HTTP/1.1\r\n{rest}"),
            )
            .await;
            pass(
                &mut server,
                &mut caller,
                &format!("HTTP/1.1 200 OK\r\n{rest}"),
            )
            .await;
        }
    }
}

#[tokio::test]
async fn the_end_of_one_connection_ends_the_other() {
    let bench = Bench::new().await;

    let (mut caller, mut server) = bench.connect().await;
    pass(&mut caller, &mut server, PUT).await;
    drop(caller);
    assert_eq!(server.rest().await, "");

    let (mut caller, mut server) = bench.connect().await;
    pass(&mut caller, &mut server, PUT).await;
    pass(&mut server, &mut caller, OK).await;
    drop(server);
    assert_eq!(caller.rest().await, "");

    // A reply that breaks off must not look complete.
    let (mut caller, mut server) = bench.connect().await;
    pass(&mut caller, &mut server, PUT).await;
    let part = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n";
    pass(&mut server, &mut caller, part).await;
    drop(server);
    assert_eq!(caller.rest().await, "");
}

#[tokio::test]
async fn a_reply_that_ends_with_its_connection_arrives() {
    let bench = Bench::new().await;
    let (mut caller, mut server) = bench.connect().await;
    pass(&mut caller, &mut server, PUT).await;

    server.send("HTTP/1.0 200 OK\r\n\r\nall of it").await;
    drop(server);
    assert!(caller.rest().await.ends_with("\r\n\r\nall of it"));
}

#[tokio::test]
async fn a_caller_that_only_stops_writing_gets_its_reply() {
    let bench = Bench::new().await;
    let (mut caller, mut server) = bench.connect().await;

    caller.send(PUT).await;
    caller.0.shutdown().await.unwrap();
    assert_eq!(server.rest().await, PUT);
    pass(&mut server, &mut caller, OK).await;
}

#[tokio::test]
async fn other_protocols_pass_as_bytes_and_are_counted() {
    let bench = Bench::new().await;
    for greeting in ["\x16\x03\x01", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "*1\r\n"] {
        let (mut caller, mut server) = bench.connect().await;
        pass(&mut caller, &mut server, greeting).await;
        pass(&mut server, &mut caller, "\x00\x01").await;
    }

    let (mut caller, mut server) = bench.connect().await;
    pass(&mut server, &mut caller, "220 the server speaks first\r\n").await;

    let expected = Traffic {
        requests: 0,
        tls: 1,
        http2: 1,
        other: 1,
    };
    assert_eq!(bench.proxy.traffic(&[1]), expected);
}

#[tokio::test]
async fn an_upgraded_connection_becomes_a_tunnel() {
    let bench = Bench::new().await;
    let (mut caller, mut server) = bench.connect().await;
    let upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n";

    pass(
        &mut caller,
        &mut server,
        &format!("GET /grid HTTP/1.1\r\n{upgrade}"),
    )
    .await;
    let agreement = format!("HTTP/1.1 101 Switching Protocols\r\n{upgrade}first");
    pass(&mut server, &mut caller, &agreement).await;
    pass(&mut caller, &mut server, "second").await;
}

#[tokio::test]
async fn a_gigabyte_streams_in_bounded_memory() {
    const BLOCK: usize = 1 << 20;
    const BLOCKS: usize = 1 << 10;

    let bench = Bench::new().await;
    let (mut caller, mut server) = bench.connect().await;
    let head = format!(
        "PUT /big HTTP/1.1\r\nContent-Length: {}\r\n\r\n",
        BLOCK * BLOCKS
    );
    pass(&mut caller, &mut server, &head).await;

    let send = async {
        for number in 0..BLOCKS {
            caller
                .0
                .write_all(&vec![number as u8; BLOCK])
                .await
                .unwrap();
        }
    };
    let receive = async {
        // A slow server must hold its caller back.
        tokio::time::sleep(5 * super::QUIET).await;
        let mut block = vec![0; BLOCK];
        for number in 0..BLOCKS {
            server.0.read_exact(&mut block).await.unwrap();
            assert!(block == vec![number as u8; BLOCK], "block {number}");
        }
    };
    tokio::join!(send, receive);
    pass(&mut server, &mut caller, OK).await;

    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let peak_kib: u64 = peak.unwrap().trim_end_matches("kB").trim().parse().unwrap();
    assert!(peak_kib < 150 << 10, "{peak_kib} KiB");
}
