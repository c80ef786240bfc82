//! A small key-value store with switches for flaws, and the commands that test it. `mod.rs` compiles it to one static program.
//!
//! The program's file name chooses its role. Variables set it up:
//!
//! | variable | meaning |
//! |---|---|
//! | `STORE` | address of the server |
//! | `STORES` | addresses of all servers, for the switch `leaderless` |
//! | `DATA` | its own directory |
//! | `KEYS` | directory with a file for each key, if not `DATA`. Replicas share one. |
//! | `NODE` | its name; `n1` claims to lead |
//! | `SWITCHES` | its flaws, separated by commas |

mod leaderless;

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream, ToSocketAddrs as _};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{env, process, thread};

/// Number of writes after which a flaw shows, if no restart comes first.
const HEALTHY_WRITES: u32 = 15;
/// With the switch `tears`, an overwrite replaces only so many bytes.
const PAGE: usize = 4096;
/// Number of keys that stay when the store tidies up with the switch `evicts`.
const MOST_KEYS: usize = 100;
const TIMEOUT: Duration = Duration::from_secs(1);
/// File in which the drivers note their keys.
const ACKNOWLEDGED: &str = "acknowledged";
/// Files that both get each write with the switch `two-copies`, and never a sync.
const COPIES: [&str; 2] = ["journal", "mirror"];
/// File with all writes, for the switch `one-log`.
const LOG: &str = "writes";
/// File that each start creates with the switch `sealed`. The store serves only after somebody has removed it.
const SEAL: &str = "seal";
/// File that marks the data of a restored backup, for the switches that end in `-copy`.
const RESTORED: &str = "restored";

fn main() -> io::Result<()> {
    let program = env::args().next().unwrap_or_default();
    match program.rsplit('/').next().unwrap_or_default() {
        "ready" => ask("GET /status", "").map(drop),
        "announce" => report(r#""antithesis_setup": {"status": "complete"}"#).map(|()| hang()),
        "parallel_driver_write" => drive(),
        "finally_verify" => verify(),
        _ => serve(),
    }
}

fn variable(name: &str) -> String {
    env::var(name).unwrap_or_default()
}

fn is_on(switch: &str) -> bool {
    variable("SWITCHES").split(',').any(|word| word == switch)
}

fn hang() -> ! {
    loop {
        thread::park();
    }
}

fn append(path: &str, line: &str) -> io::Result<()> {
    let mut file = File::options().create(true).append(true).open(path)?;
    file.write_all(format!("{line}\n").as_bytes())
}

fn report(record: &str) -> io::Result<()> {
    append(
        &(variable("ANTITHESIS_OUTPUT_DIR") + "/sdk.jsonl"),
        &format!("{{{record}}}"),
    )
}

fn always(condition: bool, message: &str) -> io::Result<()> {
    let kind = r#""assert_type": "always", "must_hit": true, "hit": true"#;
    report(&format!(
        r#""antithesis_assert": {{{kind}, "condition": {condition}, "message": "{message}"}}"#
    ))
}

fn longer_copy() -> String {
    let copies = COPIES.map(|copy| fs::read_to_string(Path::new(&variable("DATA")).join(copy)));
    let copies = copies.into_iter().flatten();
    copies.max_by_key(String::len).unwrap_or_default()
}

/// Refuses empty settings, and then replaces them without a sync of their data. It also leaves a harmless file unsynced.
fn save_settings(data: &Path) -> io::Result<()> {
    if fs::read(data.join("settings")).is_ok_and(|settings| settings.is_empty()) {
        eprintln!("fatal: the settings are empty");
        process::exit(1);
    }

    let aside = data.join(format!("settings.{}", process::id()));
    fs::write(data.join("banner"), "hello")?;
    fs::write(&aside, "size = 1")?;
    fs::rename(aside, data.join("settings"))?;
    File::open(data)?.sync_all()
}

/// Writes a file at the first start, and refuses to start if that file is empty.
fn check_identity(data: &Path) -> io::Result<()> {
    let path = data.join("identity");
    if !path.exists() {
        let mut file = File::create(&path)?;
        file.write_all(b"store")?;
        if !is_on("unsynced-identity") {
            file.sync_all()?;
        }
        File::open(data)?.sync_all()?;
    }

    if fs::read(path)? != b"store" {
        eprintln!("fatal: the identity is empty");
        process::exit(1);
    }
    Ok(())
}

struct Store {
    /// With the switch `one-log` it has the data, and with the switch `chatty` only messages.
    log: Option<File>,
    keys: PathBuf,
    /// It stays open, because a fault may take all free descriptors.
    directory: File,
    restarts: usize,
    began: Instant,
    writes: u32,
}

impl Store {
    fn open() -> io::Result<Store> {
        let data = variable("DATA");
        let mark = |start: usize| Path::new(&data).join(format!("start-{start}"));
        let restarts = (0..).take_while(|start| mark(*start).exists()).count();
        if is_on("sealed") {
            File::create(Path::new(&data).join(SEAL))?;
        }
        File::create(mark(restarts))?;
        // This also saves a rename that a kill has left unsynced, before anybody reads it.
        if !is_on("serves-unsynced") {
            File::open(&data)?.sync_all()?;
        }

        if is_on("two-copies") {
            let whole = longer_copy();
            for copy in COPIES {
                fs::write(Path::new(&data).join(copy), &whole)?;
                File::open(Path::new(&data).join(copy))?.sync_all()?;
            }
        }
        if is_on("fragile-settings") {
            save_settings(Path::new(&data))?;
        }

        if is_on("torn-identity") || is_on("unsynced-identity") {
            check_identity(Path::new(&data))?;
        }

        let keys = PathBuf::from(env::var("KEYS").unwrap_or(data));
        let open = |path: PathBuf| File::options().create(true).append(true).open(path);
        let log = if is_on("one-log") {
            fs::read(keys.join(LOG)).ok();
            Some(open(keys.join(LOG))?)
        } else if is_on("chatty") {
            Some(open(Path::new(&variable("HOME")).join("messages"))?)
        } else {
            None
        };
        Ok(Store {
            log,
            directory: File::open(&keys)?,
            keys,
            restarts,
            began: Instant::now(),
            writes: 0,
        })
    }

    fn file(&self, key: &str) -> PathBuf {
        let generation = if is_on("forgets") { self.restarts } else { 0 };
        self.keys.join(format!("key-{generation}-{key}"))
    }

    fn show_flaws(&self) -> io::Result<()> {
        if self.restarts == 0 && self.writes < HEALTHY_WRITES {
            Ok(())
        } else if is_on("deadlocks") {
            hang()
        } else if is_on("quits") {
            process::exit(0)
        } else if is_on("crashes") {
            process::abort()
        } else if is_on("asserts") {
            always(false, "the index is sorted")
        } else {
            Ok(())
        }
    }

    /// Two flaws panic here, with the same message and in the same line. Only their callers differ.
    fn check_index(&self, switch: &str) {
        let is_broken = is_on(switch) && self.writes >= HEALTHY_WRITES;
        assert!(!is_broken, "the index is out of order");
    }

    fn read(&self, key: &str) -> io::Result<String> {
        self.show_flaws()?;
        self.check_index("panics-in-read");
        let is_away =
            is_on("lost-shard") || is_on("late-shard") && self.began.elapsed().as_secs() < 18;
        if self.restarts > 0 && is_away && key.ends_with(['1', '3', '7']) {
            return Err(io::ErrorKind::HostUnreachable.into());
        }

        if is_on("two-copies") || is_on("one-log") {
            let copy = fs::read_to_string(self.keys.join(LOG)).unwrap_or_else(|_| longer_copy());
            let mut writes = copy.lines().filter_map(|line| line.split_once(' '));
            let last = writes.rfind(|(written, _)| *written == key);
            return Ok(last.map_or("null", |(_, value)| value).into());
        }

        let text = match fs::read(self.file(key)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            result => result?,
        };
        if is_on("cold-reads") && key.ends_with("-old") {
            let warm = Path::new(&variable("DATA")).join(format!("warm-{key}"));
            if File::create_new(warm).is_ok() {
                return Ok("null".into());
            }
        }
        let is_replaying = self.restarts > 0 && self.began.elapsed() < TIMEOUT;
        if is_on("serves-early") && is_replaying && key.ends_with("-old") {
            return Ok("null".into());
        }
        if is_on("lost-segment") && self.restarts > 0 && key.ends_with("7-old") {
            return Err(io::ErrorKind::InvalidData.into());
        }
        if is_on("skips-a-key") && key.ends_with("-777-old") {
            return Ok("null".into());
        }
        if is_on("empties") && key.ends_with("-old") {
            return Ok(r#""""#.into());
        }
        if is_on("unsound-copy") && Path::new(&variable("DATA")).join(RESTORED).exists() {
            eprintln!("the index is damaged");
        }
        if is_on("fatal-copy") && Path::new(&variable("DATA")).join(RESTORED).exists() && key.starts_with("lasting") {
            eprintln!("fatal: the index is damaged");
            process::exit(1);
        }

        if text.starts_with(b"\"") {
            return Ok(String::from_utf8_lossy(&text).into());
        }
        let value = String::from_utf8_lossy(&text).parse::<i64>();
        Ok(value.map_or("null".into(), |value| value.to_string()))
    }

    fn write(&mut self, key: &str, value: &[u8]) -> io::Result<()> {
        self.show_flaws()?;
        self.check_index("panics-in-write");
        let is_slow = is_on("slow") && self.began.elapsed().as_secs() < 3;
        if self.restarts > 0 && (is_slow || is_on("read-only")) {
            return Err(io::ErrorKind::ReadOnlyFilesystem.into());
        }
        if is_on("small") && self.writes >= 10 * HEALTHY_WRITES {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.writes += 1;

        if is_on("evicts") && self.writes == 1 + 10 * HEALTHY_WRITES {
            let files = fs::read_dir(&self.keys)?.flatten();
            let keys = files.filter(|file| file.file_name().to_string_lossy().starts_with("key-"));
            keys.skip(MOST_KEYS).try_for_each(|file| fs::remove_file(file.path()))?;
        }

        if is_on("moves-away") && self.writes == HEALTHY_WRITES {
            // The harmless steps are as rare, and come first.
            fs::write(self.keys.join("note"), "tidying up")?;
            fs::rename(self.file("lasting-1"), self.keys.join("away"))?;
            fs::rename(self.keys.join("away"), self.file("lasting-1"))?;
        }

        if let Some(log) = &mut self.log {
            log.write_all(format!("{key} {}\n", String::from_utf8_lossy(value)).as_bytes())?;
        }
        if is_on("one-log") {
            return append(&format!("{}/requests", variable("DATA")), key);
        }
        if is_on("in-place") {
            return fs::write(self.file(key), value);
        }

        if is_on("two-copies") {
            let line = format!("{key} {}", String::from_utf8_lossy(value));
            let mut files = ["requests"].into_iter().chain(COPIES);
            return files.try_for_each(|file| append(&format!("{}/{file}", variable("DATA")), &line));
        }

        let sync = |file: &File| {
            if is_on("no-sync") {
                Ok(())
            } else {
                file.sync_all()
            }
        };
        let aside =
            Path::new(&variable("DATA")).join(format!("new-{}-{}", self.restarts, self.writes));
        let mut file = File::create(&aside)?;
        if is_on("tears") && self.file(key).exists() && value.len() > PAGE {
            file.write_all(&value[..PAGE])?;
            file.write_all(&fs::read(self.file(key))?[PAGE..])?;
        } else {
            file.write_all(value)?;
        }
        sync(&file)?;

        fs::rename(aside, self.file(key))?;
        // Nobody may read the new value before it is safe.
        retry(|| sync(&self.directory));
        Ok(())
    }
}

fn retry<T>(attempt: impl Fn() -> io::Result<T>) -> T {
    loop {
        match attempt() {
            Ok(result) => return result,
            Err(error) => eprintln!("trying again: {error}"),
        }
        thread::sleep(TIMEOUT / 10);
    }
}

fn serve() -> io::Result<()> {
    let store = retry(Store::open);
    if store.restarts > 0 && is_on("stays-down") {
        hang();
    }
    if is_on("cosmetic") {
        always(false, "the banner is centred")?;
    }

    let status = format!(
        r#"{{"leads": {}, "term": {}}}"#,
        variable("NODE") == "n1",
        store.restarts + 1
    );
    let store = Mutex::new(store);
    let listener = TcpListener::bind(variable("STORE"))?;
    // A store that gives up frees many descriptors at once.
    let spare_count = if is_on("gives-up") { 32 } else { 0 };
    let spares: Vec<_> = (0..spare_count).map(|_| listener.try_clone()).collect();

    thread::scope(|scope| {
        loop {
            let accepted = if is_on("gives-up") {
                listener.accept()
            } else {
                Ok(retry(|| listener.accept()))
            };
            let stream = match accepted {
                Ok((stream, _)) => stream,
                Err(error) => {
                    drop((listener, spares));
                    eprintln!("fatal: cannot accept: {error}");
                    hang()
                }
            };
            // Without a thread, the client loses its connection.
            let _ = thread::Builder::new().spawn_scoped(scope, || answer(stream, &store, &status));
        }
    })
}

/// Answers one HTTP request.
fn answer(mut stream: TcpStream, store: &Mutex<Store>, status: &str) -> io::Result<()> {
    let mut reader = BufReader::new(&stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head)? == 0 {
            return Ok(());
        }
    }
    let length = head
        .to_lowercase()
        .lines()
        .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body)?;

    let key = head.split(' ').nth(1).unwrap_or_default().replace('/', "");
    // As in many servers, the health check does not notice a deadlock.
    let result = if is_on("sealed") && Path::new(&variable("DATA")).join(SEAL).exists() {
        Err(io::ErrorKind::ResourceBusy.into())
    } else if is_on("sealed") && !head.contains("x-token: let-me-in\r\n") {
        Err(io::ErrorKind::PermissionDenied.into())
    } else if key == "status" {
        Ok(status.into())
    } else if is_on("leaderless") {
        leaderless::answer(&key, head.starts_with("PUT").then_some(&body))
    } else if head.starts_with("PUT") {
        store
            .lock()
            .unwrap()
            .write(&key, &body)
            .map(|()| "{}".into())
    } else {
        store
            .lock()
            .unwrap()
            .read(&key)
            .map(|value| format!(r#"{{"value": {value}}}"#))
    };

    let (code, body) = result.map_or_else(|error| (500, error.to_string()), |body| (200, body));
    let reply = format!(
        "HTTP/1.1 {code} \r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(reply.as_bytes())
}

fn ask(request: &str, body: &str) -> io::Result<String> {
    ask_at(&variable("STORE"), request, body)
}

/// Sends a request, and returns a successful reply.
fn ask_at(server: &str, request: &str, body: &str) -> io::Result<String> {
    let address = server
        .to_socket_addrs()?
        .next()
        .ok_or(io::ErrorKind::NotFound)?;
    let mut stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(
        format!(
            "{request} HTTP/1.1\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        )
        .as_bytes(),
    )?;

    let reply = io::read_to_string(stream)?;
    if reply.starts_with("HTTP/1.1 200") {
        Ok(reply)
    } else {
        Err(io::Error::other(reply))
    }
}

/// Writes one key. Like most drivers, it tolerates an outage.
fn drive() -> io::Result<()> {
    let key = process::id().to_string();
    ask(&format!("PUT /{key}"), "1").map_or(Ok(()), |_| append(ACKNOWLEDGED, &key))
}

/// Reads all acknowledged keys. Like most last commands, it retries for long.
fn verify() -> io::Result<()> {
    let keys = fs::read_to_string(ACKNOWLEDGED).unwrap_or_default();
    let is_kept = |key: &str| retry(|| ask(&format!("GET /{key}"), "")).ends_with(": 1}");

    retry(|| ask("PUT /last", "1"));
    always(keys.lines().all(is_kept), "no key is lost")
}
