//! A test program that executes one command per line of its input. It is this test binary, started
//! again.

use std::ffi::CString;
use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

pub(super) fn puppet_command() -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command
        .args([
            "--exact",
            "shim::tests::puppet::a_puppet",
            "--ignored",
            "--nocapture",
        ])
        .env("ORDEAL_TEST_PUPPET", "1");
    command
}

/// A running test program.
pub(super) struct Puppet {
    child: Child,
    requests: ChildStdin,
    answers: std::io::Lines<BufReader<ChildStdout>>,
}

impl Puppet {
    pub(super) fn start(mut command: Command) -> Puppet {
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let requests = child.stdin.take().unwrap();
        let answers = BufReader::new(child.stdout.take().unwrap()).lines();
        Puppet {
            child,
            requests,
            answers,
        }
    }

    pub(super) fn ask(&mut self, request: &str) -> Vec<i64> {
        writeln!(self.requests, "{request}").unwrap();
        let answer = self
            .answers
            .find_map(|line| Some(line.unwrap().split_once("= ")?.1.to_owned()));
        answer
            .unwrap()
            .split(' ')
            .map(|word| word.parse().unwrap())
            .collect()
    }
}

impl Drop for Puppet {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

/// The main loop of the test program. Its only command is `disk PATH`.
#[test]
#[ignore = "takes requests"]
fn a_puppet() {
    if std::env::var_os("ORDEAL_TEST_PUPPET").is_none() {
        return;
    }
    for line in std::io::stdin().lines() {
        let line = line.unwrap();
        let answer = writes(line.strip_prefix("disk ").unwrap());
        let words: Vec<String> = answer.iter().map(i64::to_string).collect();
        println!("= {}", words.join(" "));
    }
}

/// Returns the errors of all calls that take space in the file, then of one that frees space. 0
/// means no error.
fn writes(path: &str) -> Vec<i64> {
    let path = CString::new(path).unwrap();
    let bytes = *b"some bytes";
    let from = bytes.as_ptr().cast::<libc::c_void>();
    let part = libc::iovec {
        iov_base: from.cast_mut(),
        iov_len: 10,
    };
    // SAFETY: the buffers outlive the calls and have the given lengths.
    unsafe {
        let fd = libc::open(path.as_ptr(), libc::O_RDWR | libc::O_CREAT, 0o600);
        assert!(fd >= 0);
        libc::ftruncate(fd, 0);
        let error = |result: i64| match result {
            -1 => io::Error::last_os_error().raw_os_error().unwrap().into(),
            _ => 0,
        };
        let errors = vec![
            error(libc::write(fd, from, 10) as i64),
            error(libc::pwrite(fd, from, 10, 0) as i64),
            error(libc::writev(fd, &part, 1) as i64),
            error(libc::pwritev(fd, &part, 1, 0) as i64),
            error(libc::pwritev2(fd, &part, 1, 0, 0) as i64),
            error(libc::fallocate(fd, 0, 0, 8192).into()),
            libc::posix_fallocate(fd, 0, 8192).into(),
            error(libc::fsync(fd).into()),
            error(libc::fdatasync(fd).into()),
            error(libc::ftruncate(fd, 16384).into()),
            error(libc::ftruncate(fd, 0).into()),
        ];
        libc::close(fd);
        errors
    }
}
