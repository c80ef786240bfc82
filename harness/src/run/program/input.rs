//! The standard input of the program. Each run of `--repeat` has a process of its own, and needs all of that input.
//!
//! Nothing waits for a pipe, because a CI system often gives its jobs a pipe that nobody writes or closes. A thread copies the pipe
//! to a file in memory, and each run follows that file through a pipe of its own.

use std::fs::File;
use std::io::{self, PipeWriter, Read as _, Seek as _, Write as _};
use std::os::fd::{AsFd as _, AsRawFd as _};
use std::os::unix::fs::{FileExt as _, FileTypeExt as _};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::thread;

use nix::fcntl::{FcntlArg, SealFlag, fcntl};
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::memfd::{MFdFlags, memfd_create};

use console::exit::{self, Error};
use stdx::sync::lock;

/// Most bytes of a pipe that are kept in memory.
const MOST_BYTES: u64 = 256 << 20;

/// The seal that marks a file as the copy of a pipe, and the seal that it gets at the end of that pipe. Other processes see both.
const IS_COPY: SealFlag = SealFlag::F_SEAL_SHRINK;
const HAS_ENDED: SealFlag = SealFlag::F_SEAL_GROW;

/// Time between two looks at a copy that may still grow.
const LOOK_EVERY_MS: u8 = 5;

/// The source of the program's standard input.
#[derive(Clone, Debug, Default)]
pub enum Input {
    /// The program gets none.
    #[default]
    Empty,
    /// That of this process.
    Inherited,
    /// A file that each run reads from its beginning.
    File(Arc<Kept>),
}

/// The input of several runs.
#[derive(Debug)]
pub struct Kept {
    file: File,
    /// The pipe that the file is about to copy. A process cannot enter the sandbox once it has the thread for that.
    pipe: Mutex<Option<File>>,
}

impl Input {
    /// Returns the input of this process in a form that several runs can read.
    ///
    /// # Errors
    /// Exit code 66 if the input cannot be read.
    pub fn for_repeats() -> Result<Input, Error> {
        keep_standard_input().map_err(|error| {
            Error::new(
                exit::MISSING,
                format!("cannot read standard input: {error}"),
            )
        })
    }

    fn kept(file: File, pipe: Option<File>) -> Input {
        let pipe = Mutex::new(pipe);
        Input::File(Arc::new(Kept { file, pipe }))
    }

    /// Returns the file, and begins to fill it if it copies a pipe.
    fn file(&self) -> Option<&File> {
        let Input::File(kept) = self else {
            return None;
        };
        if let Some(pipe) = lock(&kept.pipe).take() {
            let kept = kept.clone();
            // After an error the input has no end, so no program takes a part of it for the whole.
            thread::spawn(move || {
                io::copy(&mut pipe.take(MOST_BYTES + 1), &mut &kept.file)?;
                io::Result::Ok(fcntl(&kept.file, FcntlArg::F_ADD_SEALS(HAS_ENDED))?)
            });
        }
        Some(&kept.file)
    }

    /// Returns the path at which another process can open the input. `None` if there is none.
    pub fn path(&self) -> Option<PathBuf> {
        let file = self.file()?;
        Some(format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd()).into())
    }

    /// Opens the result of [`Input::path`].
    ///
    /// # Errors
    /// Exit code 66 if that fails.
    pub fn open(path: Option<&Path>) -> Result<Input, Error> {
        let file = path.map(File::open).transpose().map_err(|error| {
            Error::new(
                exit::MISSING,
                format!("cannot open the program's standard input: {error}"),
            )
        })?;
        Ok(file.map_or(Input::Empty, |file| Input::kept(file, None)))
    }

    pub(super) fn stdio(&self) -> io::Result<Stdio> {
        let Some(file) = self.file() else {
            return Ok(match self {
                Input::Inherited => Stdio::inherit(),
                Input::Empty | Input::File(_) => Stdio::null(),
            });
        };

        let mut file = file.try_clone()?;
        if !has_seal(&file, IS_COPY) {
            file.rewind()?;
            return Ok(file.into());
        }
        let (reader, writer) = io::pipe()?;
        thread::spawn(move || feed(&file, writer));
        Ok(reader.into())
    }

    /// # Errors
    /// Exit code 66 if a pipe has had too much data.
    pub(super) fn check_size(&self) -> Result<(), Error> {
        let copy = self.file().filter(|file| has_seal(file, IS_COPY));
        if copy.is_some_and(|copy| copy.metadata().is_ok_and(|it| it.len() > MOST_BYTES)) {
            let text = "with --repeat or --errors, a pipe on standard input may have at most 256 MiB: \
                        save its data, and give the file with <FILE";
            return Err(Error::new(exit::MISSING, text));
        }
        Ok(())
    }
}

fn keep_standard_input() -> io::Result<Input> {
    let input = File::from(io::stdin().as_fd().try_clone_to_owned()?);
    let kind = input.metadata()?.file_type();
    if kind.is_file() {
        return Ok(Input::kept(input, None));
    }
    if kind.is_char_device() {
        return Ok(Input::Inherited);
    }

    let copy = memfd_create(
        c"input",
        MFdFlags::MFD_CLOEXEC | MFdFlags::MFD_ALLOW_SEALING,
    )?;
    fcntl(&copy, FcntlArg::F_ADD_SEALS(IS_COPY))?;
    Ok(Input::kept(copy.into(), Some(input)))
}

fn has_seal(file: &File, seal: SealFlag) -> bool {
    fcntl(file, FcntlArg::F_GET_SEALS).is_ok_and(|seals| seals & seal.bits() != 0)
}

/// Passes a copy on as it grows, until it has ended or nobody reads the pipe.
fn feed(copy: &File, mut pipe: PipeWriter) -> io::Result<()> {
    let mut piece = vec![0; 1 << 16];
    let mut offset = 0;
    loop {
        let has_ended = has_seal(copy, HAS_ENDED);
        let length = copy.read_at(&mut piece, offset)?;
        pipe.write_all(&piece[..length])?;
        offset += length as u64;

        // The kernel reports a pipe without readers whatever the flags.
        let mut polled = [PollFd::new(pipe.as_fd(), PollFlags::empty())];
        if length == 0 && (has_ended || poll(&mut polled, LOOK_EVERY_MS) == Ok(1)) {
            return Ok(());
        }
    }
}
