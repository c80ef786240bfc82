//! Reads `.env` and the files of `env_file`.

use std::path::Path;

use crate::source::{self, Place, Result};
use crate::variables::{Context, Variables, with_values};
use crate::yaml::Node;

/// Syntax of the values in a file.
#[derive(Clone, Copy, PartialEq)]
pub enum Format {
    /// With quotes, comments and variables.
    Compose,
    /// The rest of the line, as it is.
    Raw,
}

/// Returns the variables of a service: its `environment` laid over its `env_file`.
pub fn of_service(context: &mut Context, service: &Node) -> Result<Variables> {
    let own = service
        .get("environment")
        .map(|node| context.assignments(node));
    let own = own.transpose()?.unwrap_or_default();
    let (set, mut all) = (with_values(&own), Variables::new());
    for file in service.get("env_file").map_or(&[][..], Node::items) {
        let path = file.place.resolve(file.get("path").unwrap_or(file).text()?);
        let (mut format, mut required) = (Format::Compose, true);
        for (key, node) in file.fields().into_iter().flatten() {
            match key {
                "path" => {}
                "required" => required = node.flag()?,
                "format" if node.text()? == "raw" => format = Format::Raw,
                _ => context.other("env_file.", key, node, "")?,
            }
        }
        if required || path.exists() {
            read(context, &path, format, &set, &mut all)?;
        }
    }
    context.from_files.extend(all.clone());
    all.retain(|name, _| !own.contains_key(name));
    all.extend(set);
    Ok(all)
}

/// Adds the variables of a file to `all`. Its values can use those of the project, of `outer` and of `all`.
pub fn read(
    context: &mut Context,
    path: &Path,
    format: Format,
    outer: &Variables,
    all: &mut Variables,
) -> Result<()> {
    let text = source::text(path)?;
    let mut lines = text.lines().zip(1..);
    while let Some((text, line)) = lines.next() {
        let (text, place) = (
            text.trim_start(),
            Place {
                file: path.into(),
                line,
            },
        );
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        let text = text.strip_prefix("export ").unwrap_or(text);
        let (name, value) = text.split_once(['=', ':']).unzip();
        let name = name.unwrap_or(text).trim();
        if name.is_empty()
            || name.contains(|sign: char| !sign.is_alphanumeric() && !"_.-[]".contains(sign))
        {
            // The line may hold a password, so the message does not quote it.
            return Err(place.wrong("write this line as NAME=value"));
        }
        let value = match value {
            None => context.look_up(name),
            Some(value) if format == Format::Raw => Some(value.into()),
            Some(value) => {
                let template = unquote(value.trim_start(), lines.by_ref().map(|(text, _)| text));
                let template = template.map_err(|problem| place.wrong(problem))?;
                Some(context.expand(&template, &place, &[outer, all], 0)?)
            }
        };
        all.extend(value.map(|value| (name.to_owned(), value)));
    }
    Ok(())
}

/// Returns a value without quotes and comment, and with `$$` for each literal dollar sign. Quotes can span `lines`.
fn unquote<'a>(
    value: &'a str,
    lines: impl Iterator<Item = &'a str>,
) -> std::result::Result<String, &'static str> {
    let Some(quote) = value.chars().next().filter(|first| "'\"".contains(*first)) else {
        return Ok(value
            .split_once(" #")
            .map_or(value, |(value, _)| value)
            .trim_end()
            .into());
    };
    let lines = std::iter::once(&value[1..]).chain(lines);
    let (mut signs, mut out) = (
        lines.flat_map(|line| line.chars().chain(['\n'])),
        String::new(),
    );
    let unclosed = "close the quote of this value";
    loop {
        match signs.next().ok_or(unclosed)? {
            sign if sign == quote => break,
            '\\' => match (quote, signs.next().ok_or(unclosed)?) {
                ('"', 'n') => out.push('\n'),
                ('"', 'r') => out.push('\r'),
                ('"', 't') => out.push('\t'),
                ('"', '$') => out.push_str("$$"),
                ('"', sign @ ('\\' | '"')) | ('\'', sign @ '\'') => out.push(sign),
                (_, sign) => out.extend(['\\', sign]),
            },
            sign => out.push(sign),
        }
    }
    match signs.find(|sign| !" \t".contains(*sign)) {
        Some('\n' | '#') if quote == '"' => Ok(out),
        Some('\n' | '#') => Ok(out.replace('$', "$$")),
        _ => Err("put the whole value inside the quotes"),
    }
}
