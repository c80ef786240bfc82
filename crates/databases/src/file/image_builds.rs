//! Lets Docker or Podman build an image that a Compose file has a recipe for.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::process::{Command, Stdio};
use std::sync::Mutex;

use compose::Build;

use console::exit::{self, Error};
use console::stdout;
use stdx::sync::lock;

static RECIPES: Mutex<BTreeMap<String, Build>> = Mutex::new(BTreeMap::new());

/// Keeps the recipe of an image until a run needs that image.
pub fn offer(image: &str, build: &Build) {
    lock(&RECIPES).insert(image.into(), build.clone());
}

/// Builds an image if it has a recipe. Like `docker compose up`, it keeps an image that exists.
///
/// # Errors
/// Exit code 69 without an engine, and 66 if the build fails.
pub fn ensure(image: &str) -> Result<(), Error> {
    let Some(recipe) = lock(&RECIPES).remove(image) else {
        return Ok(());
    };
    let first_that = |words: &[&str]| {
        let succeeds = |engine: &&str| {
            Command::new(engine)
                .args(words)
                .output()
                .is_ok_and(|end| end.status.success())
        };
        ["docker", "podman"].into_iter().find(succeeds)
    };
    if let Some(engine) = first_that(&["image", "inspect", "--", image]) {
        stdout::complain(&format!(
            "image {image}: built earlier; `{engine} compose build` builds it again"
        ));
        return Ok(());
    }
    let engine = first_that(&["version"]).ok_or_else(|| {
        let text = format!("the image {image} must be built: start Docker, or install Podman");
        Error::new(exit::UNAVAILABLE, text)
    })?;
    stdout::complain(&format!("image {image}: building it with {engine}"));
    build(engine, image, &recipe).map_err(|error| {
        Error::new(
            exit::MISSING,
            format!("{engine} could not build the image {image}: {error}"),
        )
    })
}

fn build(engine: &str, image: &str, recipe: &Build) -> io::Result<()> {
    let file = match (&recipe.inline, &recipe.dockerfile) {
        (Some(_), _) => Some("-".into()),
        (_, Some(name)) if recipe.context.is_absolute() => {
            Some(recipe.context.join(name).display().to_string())
        }
        (_, name) => name.clone(),
    };
    let flags = [
        ("file", &file),
        ("target", &recipe.target),
        ("network", &recipe.network),
    ];
    let mut child = Command::new(engine)
        .args(["build", "--tag", image])
        .args(
            flags
                .iter()
                .filter_map(|(flag, value)| Some(format!("--{flag}={}", value.as_ref()?))),
        )
        .args(
            recipe
                .arguments
                .iter()
                .map(|(name, value)| format!("--build-arg={name}={value}")),
        )
        .arg("--")
        .arg(&recipe.context)
        .stdin(Stdio::piped())
        .stdout(io::stderr())
        .spawn()?;
    let input = child.stdin.take().zip(recipe.inline.as_ref());
    let written = input.map_or(Ok(()), |(mut input, text)| input.write_all(text.as_bytes()));
    match child.wait()?.success() {
        true => written,
        false => Err(io::Error::other("see its messages above")),
    }
}
