//! Keeps the values that a Compose project gives to its containers out of all output.

use std::fs;
use std::path::Path;

use compose::{Project, Service, Storage};
use console::secrets::{self, credentials_in, placeholders};

/// Directory in which a container finds the files of `secrets`.
const MOUNTED: &str = "/run/secrets";
/// A larger file is data, and each of its lines would slow down all output.
const LARGEST_SECRET_BYTES: u64 = 16 << 10;

/// Makes secrets of the project's variables, as of those of `--env`, and of the credentials that its services spell out.
pub(super) fn hide(project: &Project) {
    let variables = project.variables.clone().into_iter();
    let variables = variables.chain(project.from_env_files.iter().cloned());

    let mut values = Vec::new();
    let mut names = Vec::new();
    for (name, value) in variables {
        // `${PWD}` and `${HOME}` begin the paths in messages and commands.
        let path = Path::new(&value);
        if !(path.is_absolute() && path.exists()) {
            placeholders::add_credentials_in(&name, secrets::credentials_of(&name, &value));
            values.push(value);
        }
        names.push(name);
    }

    for (_, service) in &project.services {
        placeholders::add_credentials_in(&service.name, credentials_of(service));
        names.extend([service.name.clone(), service.image.clone()]);
    }
    secrets::add(values, names);
}

fn credentials_of(service: &Service) -> Vec<String> {
    let mut values = Vec::new();
    for (name, value) in &service.environment {
        values.extend(secrets::credentials_of(name, value));
    }
    for command in service.entrypoint.iter().chain(&service.command) {
        values.extend(credentials_in(command));
    }

    for (target, mount) in &service.mounts {
        if let Storage::Bind(file) = &mount.storage
            && target.starts_with(MOUNTED)
            && file
                .metadata()
                .is_ok_and(|file| file.is_file() && file.len() <= LARGEST_SECRET_BYTES)
        {
            values.extend(fs::read_to_string(file));
        }
    }
    values
}

#[test]
fn variables_and_credentials_are_masked_but_not_paths_or_plain_settings() {
    let directory = tempfile::tempdir().unwrap();
    let compose = "services:
  db:
    image: db
    command: serve --api-key elm-flag-1
    environment: [FROM_SHELL, 'DSN=db://app:${PW}@db', 'AT=${HERE}', DB_PASSWORD=elm-literal-2, MODE=elm-plain]
    env_file: more.env
    secrets: [login]
secrets:
  login: {file: login.txt}";
    for (name, text) in [
        ("compose.yaml", compose),
        (".env", "PW=elm-dot-3\nUNUSED=elm-unused"),
        ("more.env", "ANY=elm-file-4"),
        ("login.txt", "elm-mounted-5\n"),
    ] {
        fs::write(directory.path().join(name), text).unwrap();
    }

    let here = directory.path().to_str().unwrap();
    let shell = [("FROM_SHELL", "elm-shell-6"), ("HERE", here)];
    let shell = shell.map(|(name, value)| (name.into(), value.into()));
    hide(&compose::read(&directory.path().join("compose.yaml"), shell.into()).unwrap());

    let secrets = secrets::current();
    let hidden = "elm-flag-1 elm-literal-2 elm-dot-3 elm-file-4 elm-mounted-5 elm-shell-6";
    assert_eq!(secrets.masked(hidden).trim_matches(['*', ' ']), "");
    let shown = format!("elm-plain elm-unused {here}");
    assert_eq!(secrets.masked(&shown), shown);
}
