//! Tests of `ordeal-pull` with a registry, a token service and a storage that are mocks on loopback.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::process::Command;
use std::sync::mpsc::{self, Receiver};
use std::{fs, thread};

use serde_json::json;

/// `tester:open-sesame`, as Docker stores it.
const LOGIN: &str = "dGVzdGVyOm9wZW4tc2VzYW1l";
const BLOB: &str = "sha256:0000000000000000000000000000000000000000000000000000000000000000";

/// Answers each request with a status, headers and a body. Also returns the heads of the requests.
fn serve(
    host: &str,
    answer: impl Fn(&str) -> String + Send + 'static,
) -> (SocketAddr, Receiver<String>) {
    let listener = TcpListener::bind((host, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, heads) = mpsc::channel();

    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            // The first attempt is a handshake of TLS, which has no lines.
            let mut reader = BufReader::new(&client);
            let mut head = String::new();
            if reader.fill_buf().unwrap().starts_with(b"GET") {
                let lines = reader.lines().map_while(Result::ok);
                head.extend(lines.take_while(|line| !line.is_empty()));
            }

            let _ = sender.send(head.clone());
            let _ = write!(client, "HTTP/1.0 {}", answer(&head));
        }
    });
    (address, heads)
}

/// Returns all that the program prints.
fn pull(registry: SocketAddr, arguments: &[&str]) -> String {
    let docker = tempfile::tempdir().unwrap();
    let config = json!({"auths": {registry.to_string(): {"auth": LOGIN}}});
    fs::write(docker.path().join("config.json"), config.to_string()).unwrap();

    let mut command = Command::new(env!("CARGO_BIN_EXE_ordeal-pull"));
    command.env_clear().env("DOCKER_CONFIG", docker.path());
    command.arg(format!("{registry}/db:1")).args(arguments);
    let output = command.output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn only_a_token_service_on_the_host_of_the_registry_gets_the_login() {
    for (host, gets_login, said) in [
        ("127.0.0.1", true, "the manifest"),
        ("127.0.0.2", false, "is in another domain or lacks TLS"),
    ] {
        let (tokens, heads) = serve(host, |head| {
            let status = if head.contains(LOGIN) { 200 } else { 401 };
            format!("{status} -\r\n\r\n{}", json!({"token": "granted"}))
        });
        let (registry, _) = serve("127.0.0.1", move |head| {
            if head.contains("Bearer granted") {
                return "200 -\r\n\r\nthe manifest".into();
            }
            format!("401 -\r\nWWW-Authenticate: Bearer realm=\"http://{tokens}/\"\r\n\r\n")
        });

        let output = pull(registry, &["manifest"]);
        assert!(output.contains(said), "{output}");
        assert_eq!(heads.try_iter().any(|it| it.contains(LOGIN)), gets_login);
    }
}

#[test]
fn no_error_has_the_signature_of_a_url() {
    let envelope = r#"{"errors": [{"code": "TOOMANYREQUESTS", "message": "slow down"}]}"#;
    for (reply, said) in [
        (
            "500 -\r\n\r\n<Signature>maple</Signature>".into(),
            "status 500",
        ),
        (format!("429 -\r\n\r\n{envelope}"), "slow down"),
        (
            "307 -\r\nLocation: /again?Signature=maple\r\n\r\n".into(),
            "redirect",
        ),
    ] {
        let (storage, _) = serve("127.0.0.1", move |_| reply.clone());
        let (registry, _) = serve("127.0.0.1", move |head| {
            if head.contains("/blobs/") {
                format!("307 -\r\nLocation: http://{storage}/blob?Signature=maple\r\n\r\n")
            } else {
                "200 -\r\n\r\n".into()
            }
        });

        let output = pull(registry, &["blob", BLOB]);
        assert!(
            output.contains(said) && !output.contains("maple"),
            "{output}"
        );
    }
}
