//! What the name and the command of a service say about it.

use compose::Service;

/// Words in the names of containers that prepare a system and end.
const SETUP: &str = "init initdb initializer setup migrate migration migrations migrator job create cert certs \
    configure configurator provision wait";
/// Words in the names of containers that put load on a system.
const LOAD: &str = "workload load loadgen generator traffic tester bench benchmark stress fuzzer";
/// Words in the names of other clients, but also of some servers.
const CLIENT: &str = "client driver test tests checker loader writer reader producer consumer";
/// Words in the names of containers that only help an operator.
const TOOL: &str = "admin tools console cli shell debug metrics";
/// Words that tell the members of one cluster apart.
const MEMBER: &str = "primary secondary master slave replica standby leader follower arbiter witness seed source \
    bootstrap join one two three four five";
/// Those of them that stand for a copy of another member.
const REPLICA: &str = "secondary slave replica standby follower";
/// Words in the names of the settings that tell a replica what to copy.
const SOURCE: &str = "primary master leader source upstream replicaof slaveof";
const SHELLS: &str = "sh bash ash dash zsh";

/// Returns true if `list`, whose words are separated by blanks, has this one.
pub fn is_among(word: &str, list: &str) -> bool {
    list.split_whitespace()
        .any(|known| known.eq_ignore_ascii_case(word))
}

/// Splits a text at digits and punctuation.
pub fn split(text: &str) -> impl Iterator<Item = &str> {
    text.split(|sign: char| !sign.is_alphabetic())
        .filter(|word| !word.is_empty())
}

pub fn names_setup(name: &str) -> bool {
    split(name).any(|word| is_among(word, SETUP))
}

pub fn names_client(name: &str) -> bool {
    names_load(name) || split(name).any(|word| is_among(word, CLIENT))
}

pub fn names_load(name: &str) -> bool {
    split(name).any(|word| is_among(word, LOAD)) && !name.contains("balanc")
}

pub fn names_tool(name: &str) -> bool {
    split(name).any(|word| is_among(word, TOOL))
}

/// Drops the last number or single letter of a name: `db` for `db-1` and `db-a`, but `shard1` for `shard1-2`.
pub fn stem(name: &str) -> String {
    let is_digit = |sign: char| sign.is_ascii_digit();
    let is_separator = |sign: char| !sign.is_alphanumeric();

    if let Some(rest) = name.strip_suffix(char::is_alphabetic)
        && rest.ends_with(|sign: char| !sign.is_alphabetic())
    {
        return rest.trim_end_matches(is_separator).into();
    }
    match name.rsplit_once(is_digit) {
        Some((head, tail)) => format!(
            "{}{tail}",
            head.trim_end_matches(is_digit)
                .trim_end_matches(is_separator)
        ),
        None => name.into(),
    }
}

/// Drops the words that tell members apart: `[db]` for `db-primary` and `db-replica2`.
pub fn without_member(name: &str) -> Vec<&str> {
    let is_member = |part: &str| {
        let letters = part.trim_end_matches(|sign: char| sign.is_ascii_digit());
        letters.is_empty() || is_among(letters, MEMBER)
    };
    name.split(['-', '_', '.'])
        .filter(|part| !is_member(part))
        .collect()
}

pub fn has_member_word(name: &str) -> bool {
    split(name).any(|word| is_among(word, MEMBER))
}

pub fn names_replica(name: &str) -> bool {
    split(name).any(|word| is_among(word, REPLICA))
}

pub fn names_source(setting: &str) -> bool {
    split(setting).any(|word| is_among(word, SOURCE))
}

pub fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Returns the entry point and the command, as far as the Compose file has them.
pub fn command_line(service: &Service) -> impl Iterator<Item = &str> {
    service
        .entrypoint
        .iter()
        .chain(&service.command)
        .flatten()
        .map(String::as_str)
}

pub fn is_shell(program: &str) -> bool {
    is_among(file_name(program), SHELLS)
}

pub fn is_script(program: &str) -> bool {
    let name = file_name(program);
    name.ends_with(".sh") || name.contains("entrypoint")
}

pub fn runs_script(service: &Service) -> bool {
    command_line(service).next().is_some_and(is_shell)
}

/// Returns the text after each mention of `host` in the command and the variables of `service`.
pub fn mentions<'a>(service: &'a Service, host: &'a Service) -> impl Iterator<Item = &'a str> {
    let is_in_name = |sign: char| sign.is_alphanumeric() || "-_".contains(sign);
    let texts = command_line(service).chain(service.environment.values().map(String::as_str));

    texts.flat_map(move |text| {
        let names = [&host.name]
            .into_iter()
            .chain(&host.hostname)
            .chain(&host.container_name);
        names
            .flat_map(|name| text.match_indices(name.as_str()))
            .filter_map(move |(at, name)| {
                let rest = &text[at + name.len()..];
                (!text[..at].ends_with(is_in_name) && !rest.starts_with(is_in_name)).then_some(rest)
            })
    })
}
