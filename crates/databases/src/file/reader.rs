//! Reads a system file, its Compose file and its variants, and finds the line of a mistake.

use std::path::Path;
use std::sync::Arc;

use serde::Deserialize as _;
use toml::Spanned;
use toml::de::{DeTable, Deserializer, ValueDeserializer};

use super::config::Config;
use super::places::{Places, Source, quoted};
use super::{backup, check, compose, http_ports, services, variants};
use console::closest::no_such;
use console::exit::{self, Error};

/// Version of the format that this harness reads.
const FORMAT: u32 = 1;

/// Largest file that is read, in bytes.
const MAX_MIB: u64 = 1;

/// Mistake, with its position in the text.
type Wrong = (usize, String);

/// Reads a system file, and checks it with each of its variants. Returns it with `variant` laid over it.
///
/// # Errors
/// Exit code 66 if the file cannot be read, 64 if it has no such variant, and 65 if it is wrong. The text names the
/// file, the line and what is allowed.
pub fn read(path: &Path, variant: Option<&str>) -> Result<Config, Error> {
    let mut config = as_written(path, variant)?;
    http_ports::mark_known_images(&mut config);
    Ok(config)
}

/// Reads fields that were translated from something that is no file. `origin` names it in messages.
///
/// # Errors
/// Exit code 65 if a value is wrong.
pub(super) fn read_translated(
    origin: &str,
    fields: &[(&str, serde_json::Value)],
) -> Result<Config, Error> {
    let mut text = format!("format = {FORMAT}");
    let translated = vec![(text.len(), origin.to_owned())];
    for (field, value) in fields {
        text += &format!("\n{field} = {}", compose::toml(value));
    }

    let source = Arc::new(Source {
        file: origin.into(),
        text,
        translated,
    });
    let (config, _) = parse(&source)
        .map_err(|(_, problem)| Error::new(exit::DAMAGED, format!("{origin}: {problem}")))?;
    Ok(config)
}

fn as_written(path: &Path, variant: Option<&str>) -> Result<Config, Error> {
    let file = path.display();
    let (text, named) = match compose::is_compose(path) {
        true => (format!("format = {FORMAT}"), Some(path.into())),
        false => {
            let text = text_of(path)?;
            let named = compose_in(&text).map(|name| path.with_file_name(name));
            (text, named)
        }
    };
    let translation = named
        .as_deref()
        .map(compose::translate)
        .transpose()?
        .unwrap_or_default();
    let mut source = Source {
        file: file.to_string(),
        text,
        translated: Vec::new(),
    };
    for (piece, origin) in translation.pieces {
        source.translated.push((source.text.len(), origin));
        source.text += &piece;
    }
    let source = Arc::new(source);
    let (mut config, all) = parse(&source).map_err(|(at, problem)| {
        Error::new(exit::DAMAGED, format!("{}: {problem}", source.place(at)))
    })?;
    config.compose = translation.remarks;
    config.variants = (all.iter())
        .map(|(name, config)| (name.clone(), config.about.clone()))
        .collect();
    let Some(variant) = variant else {
        return Ok(config);
    };
    let found = all.into_iter().find(|(name, _)| name == variant);
    let compose = config.compose;
    found
        .map(|(_, config)| Config { compose, ..config })
        .ok_or_else(|| {
            let known: Vec<&str> = config.variants.iter().map(|(name, _)| &name[..]).collect();
            let problem = match known.is_empty() {
                true => format!("it has no variants: drop ':{variant}'"),
                false => no_such("variant", variant, &known),
            };
            Error::new(exit::USAGE, format!("{file}: {problem}"))
        })
}

fn text_of(path: &Path) -> Result<String, Error> {
    let file = path.display();
    let missing = |error: std::io::Error| {
        let text = format!("cannot read the system file {file}: {error}");
        Error::new(exit::MISSING, text)
    };
    text_file::read_at_most(path, MAX_MIB).map_err(|error| match error.kind() {
        std::io::ErrorKind::InvalidData => Error::new(exit::DAMAGED, format!("{file} is {error}")),
        _ => missing(error),
    })
}

/// Returns the Compose file that a system file names. Mistakes are left to [`parse`].
fn compose_in(text: &str) -> Option<String> {
    let root = DeTable::parse(text).ok()?;
    root.get_ref()
        .get(compose::FIELD)?
        .get_ref()
        .as_str()
        .map(String::from)
}

/// Returns the file without a variant, and with each one.
fn parse(source: &Arc<Source>) -> Result<(Config, Vec<(String, Config)>), Wrong> {
    let end = source
        .translated
        .first()
        .map_or(source.text.len(), |(at, _)| *at);
    let (own, translated) = source.text.split_at(end);
    // The blanks keep each value at its position in the whole text.
    let translated = " ".repeat(end) + translated;
    let mut root = DeTable::parse(&translated).map_err(of_toml)?;
    variants::lay_over(
        root.get_mut(),
        DeTable::parse(own).map_err(of_toml)?.get_ref(),
    );
    if let Some(named) = root
        .get_mut()
        .remove(compose::FIELD)
        .filter(|one| !one.get_ref().is_str())
    {
        return Err((
            named.span().start,
            "compose: write the path of one file, in quotes".into(),
        ));
    }
    let listed = root.get_mut().remove(variants::FIELD);
    let plain = checked(source, root.clone())?;
    let Some(listed) = listed else {
        return Ok((plain, Vec::new()));
    };
    let most = variants::MOST;
    let tables = listed.get_ref().as_table().filter(|all| all.len() <= most);
    let wrong = format!("variants: write each as a table [variants.NAME], at most {most}");
    let mut all = Vec::new();
    for (name, variant) in tables.ok_or((listed.span().start, wrong.clone()))? {
        let (at, name) = (name.span().start, name.get_ref());
        check::plain_name("", name).map_err(|bad| (at, format!("variants: {}", bad.problem)))?;
        let variant = variant.get_ref().as_table().ok_or((at, wrong.clone()))?;
        let mut root = root.clone();
        variants::lay_over(root.get_mut(), variant);
        let config = checked(source, root)
            .map_err(|(at, problem)| (at, format!("in the variant {name}: {problem}")))?;
        if let Some(new) = (config.settings.keys()).find(|one| !plain.settings.contains_key(*one)) {
            let known: Vec<&str> = plain.settings.keys().map(String::as_str).collect();
            let problem = match known.is_empty() {
                true => format!("give {new} a default in [settings] first"),
                false => no_such("setting", new, &known),
            };
            let at = config.places.position(&format!("settings.{new}"), None);
            return Err((at, format!("in the variant {name}: {problem}")));
        }
        all.push((name.to_string(), config));
    }
    Ok((plain, all))
}

fn of_toml(error: toml::de::Error) -> Wrong {
    let at = error.span().map_or(0, |span| span.start);
    (at, console::closest::with_nearest_field(error.message()))
}

fn checked(source: &Arc<Source>, root: Spanned<DeTable<'_>>) -> Result<Config, Wrong> {
    let (text, places) = (&source.text, Places::new(source, root.get_ref()));

    // A newer format may have fields that this release would call mistakes.
    let format = root.get_ref().get("format");
    let format =
        format.and_then(|value| u32::deserialize(ValueDeserializer::from(value.clone())).ok());
    if let Some(format) = format.filter(|format| *format > FORMAT) {
        let problem =
            format!("format = {format}: this Ordeal reads formats up to {FORMAT}; upgrade Ordeal");
        return Err((places.position("format", None), problem));
    }

    let mut config = Config::deserialize(Deserializer::from(root.clone())).map_err(|error| {
        let (at, problem) = of_toml(error);
        // The words of serde would be confused with the table `variants`.
        let problem = problem.replacen("unknown variant", "unknown value", 1);
        // The parser says this if a choice among words gets a number or `true`.
        let problem = problem.replacen(
            "wanted string or table",
            "this field takes a word in quotes",
            1,
        );
        match field_at(root.get_ref(), at) {
            // A list that is checked as a whole is blamed at its beginning.
            Some(field) if text[at..].starts_with('[') => (
                at.max(places.position(&field, quoted(&problem))),
                format!("{problem} (in {field})"),
            ),
            Some(field) => (at, format!("{problem} (in {field})")),
            None => (at, problem),
        }
    })?;
    if config.format != FORMAT {
        let problem = format!("format = {}: write format = {FORMAT}", config.format);
        return Err((places.position("format", None), problem));
    }
    config.places = places;
    let settled = services::settle(&mut config)
        .and_then(|()| check::check(&config))
        .and_then(|()| backup::settle(&mut config));
    settled.map_err(|mistake| {
        let word = mistake.word.as_deref().or(quoted(&mistake.problem));
        let problem = format!("{}: {}", mistake.field, mistake.problem);
        (config.places.position(&mistake.field, word), problem)
    })?;
    Ok(config)
}

/// Returns the field whose value, which is no table, contains a position.
fn field_at(table: &DeTable<'_>, at: usize) -> Option<String> {
    table
        .iter()
        .find_map(|(name, value)| match value.get_ref().as_table() {
            Some(inner) => Some(format!("{}.{}", name.get_ref(), field_at(inner, at)?)),
            None => (value.span().contains(&at)).then(|| name.get_ref().to_string()),
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = r#"format = 1
        client = ["./client"]
        [settings]
        sync = true
        size = 5
        [node]
        command = ["./server", "--sync={setting.sync}"]
        [vary]
        size = [1, 2]
        "--timeout" = ["1s"]
        [variants.weak]
        about = "no syncs"
        settings.sync = "no"
        node.command = ["./other", "{setting.size}"]
    "#;

    fn read_as(text: &str, variant: Option<&str>) -> Result<Config, Error> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("my.toml");
        std::fs::write(&path, text).unwrap();
        read(&path, variant)
    }

    #[test]
    fn a_variant_joins_tables_and_replaces_other_values() {
        let facts = |variant| {
            let config = read_as(FILE, variant).unwrap();
            let setting = |name: &str| config.settings[name].0.clone();
            [
                setting("sync"),
                setting("size"),
                config.services[0].command[0].clone(),
            ]
        };
        assert_eq!(facts(None), ["true", "5", "./server"]);
        assert_eq!(facts(Some("weak")), ["no", "5", "./other"]);
        let error = read_as(FILE, Some("week")).unwrap_err();
        assert_eq!(error.code, exit::USAGE);
        assert!(error.message.contains("did you mean 'weak'"), "{error}");
    }

    #[test]
    fn a_script_gets_no_carriage_returns() {
        let text = FILE.replace(r#""./server""#, "'''a\nb'''");
        let config = read_as(&text.replace('\n', "\r\n"), None).unwrap();
        assert_eq!(config.services[0].command[0], "a\nb");
    }

    #[test]
    fn a_mistake_is_found_at_its_line_also_in_a_variant_that_nobody_chose() {
        for (from, to, part) in [
            (
                "{setting.size}",
                "{setting.sise}",
                "my.toml:14: in the variant weak: node.command: the placeholder {setting.sise}",
            ),
            (
                "node.command",
                "node.comand",
                "my.toml:14: in the variant weak: unknown field `comand`",
            ),
            (
                "variants.weak",
                "variants.Weak",
                "my.toml:11: variants: 'Weak' is no name",
            ),
            (
                "size = [",
                "sise = [",
                "my.toml:9: vary.sise: there is no setting named 'sise'",
            ),
            ("[1, 2]", "[]", "my.toml:9: vary.size: it is empty"),
            (
                "size = 5",
                "size = [5]",
                "my.toml:5: expected a text, a number, true or false (in settings.size)",
            ),
            (
                "settings.sync =",
                "settings.synk =",
                "my.toml:13: in the variant weak: there is no setting named 'synk'",
            ),
            (
                r#"["./client"]"#,
                r#"{ program = ["c"], settings.at = "{port.x}" }"#,
                "my.toml:2: client.settings.at: the placeholder {port.x} is unknown",
            ),
        ] {
            let problem = read_as(&FILE.replace(from, to), None).unwrap_err().message;
            assert!(problem.contains(part), "{to}: {problem}");
        }
    }
}
