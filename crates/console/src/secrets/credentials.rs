//! Finds the credentials that a command or a configuration file spells out. Only their surroundings give them away.

use std::ops::Range;
use std::sync::LazyLock;

use regex::bytes::Regex;

use super::{expression, placeholders, spellings};

pub(super) const HIDDEN: &str = "******";
/// Parts of the names of flags, fields and variables whose value may be a credential.
const NAMES: &str = r"pass(?:word|wd|phrase|code)|(?:admin|db|require|root|user)pass|(?:key|store)pass\b|masterauth|[_.-](?:pass|pwd?)\b|secret|token|jwt|credential|cookie|(?:access|account|admin|api|app|auth|client|db|encryption|hmac|licen[cs]e|master|private|signing)[_.-]?key|(?:deploy|ssh)[_.-]?key(?:\b|_)";
/// A quote, perhaps escaped for JSON or for a shell.
const QUOTE: &str = r#"(?:'\\''|'"'"'|\\?["'])"#;
const QUOTED: &str = r#"(?:[^\n"'\\]|\\[^\n"'])+"#;

/// A credential in a text.
pub(super) struct Credential {
    /// Name of its flag, field or variable.
    pub(super) name: String,
    pub(super) range: Range<usize>,
}

fn value() -> String {
    format!(r#"(?:{QUOTE}({QUOTED})|([^\s"'-][^\s"']*))"#)
}

/// The places in which no name precedes a credential. The groups of each expression are credentials.
static PLACES: LazyLock<Vec<Regex>> = LazyLock::new(|| {
    let word = r#"[^\s"']+"#;
    let value = value();
    let login = format!(r#"(?:{QUOTE}[^\s:"']*:({QUOTED})|[^\s:"']*:({word}))"#);
    let arguments = r"\b[^\n|;&]*?";

    let places = [
        r"://[^\s:/@]*:([^\s/]+)@".into(),
        // A password may have a slash, but a port before a path is no password.
        r"://[^\s:/@]*:(\d*[^\s/@\d{][^\s/@]*/[^\s@]*)@".into(),
        r"\bhttps?://([^\s:/@]+)@".into(),
        r#"[\w.-]*:([^\s@"']+)@(?:tcp|unix)\("#.into(),
        format!(r#"(?i)\bjdbc:oracle:\w+:[^\s/@]+/{QUOTE}?([^\s@"']+?){QUOTE}?@"#),
        format!(r"(?i)(?:authorization|x-auth){QUOTE}? *[=:] *{QUOTE}?(?:[\w-]+ +)?({QUOTED})"),
        format!(r"(?i)\bcookie: *({QUOTED})"),
        format!(r"(?i)\bbearer +({word})"),
        format!(r"(?i)\bpragma (?:re)?key *= *{value}"),
        format!(r"(?i)\bidentified (?:with \w+ )?by +{value}"),
        format!(
            r#"(?:^|[\s"'=])(?:-[a-zA-Z]*[uU] +|-u|--(?:proxy-)?user[ =]+|--(?:basic-)?auth[ =]+){login}"#
        ),
        // Other programs mean a port or an address by these letters.
        format!(r"\b(?:mysql|mariadb)(?:admin|dump|sh)?{arguments} '?-p{value}"),
        format!(r"\b(?:mongo|mongosh|cqlsh|sshpass|rabbitmqadmin){arguments} -p *{value}"),
        // Other programs imitate those. They reveal a password by a user before it, or by letters that spell no flag.
        r#" (?:-u ?|--user(?:name)?[ =])[\w@-]+(?: [^\n|;&]*?)? '?-p ?'?([a-zA-Z][^\s"'/=]*)(?:$|[\s"'])"#.into(),
        r#"(?:^|[\s"'])-p([a-zA-Z][^\s"'/=]*[A-Z\d!#%*+?@^~][^\s"'/=]+|[A-Z][^\s"'/=]{3,}|\d+[a-zA-Z][^\s"'/=]{2,})(?:$|[\s"'])"#.into(),
        format!(r"\b(?:redis|valkey)-cli{arguments} -a +{value}"),
        format!(r"\b(?:alias set \S+ \S+|add_user) \S+ {value}"),
    ];
    places.iter().map(|place| expression(place)).collect()
});

/// Returns an expression whose group finds a known value after the name of a credential, in a login, or after `-p`.
pub(super) fn places_of(value: &str) -> Regex {
    let value = String::from_iter(value.chars().map(spellings::any_escape_of));
    let quote = format!("(?:{QUOTE}|&quot;|&#39;)?");
    let named = format!(r"(?i:{NAMES})[\w.-]*{quote}(?: *[=:] *|, | ){quote}");

    expression(&format!(
        r"(?:{named}|(?:://| -u | --user[ =])[^\s:/@]*:| -p ?)({value})(?:\W|$)"
    ))
}

/// Returns true if a flag, setting or variable with this name and this value holds a credential.
pub fn is_credential(name: &str, value: &str) -> bool {
    static NAME: LazyLock<Regex> = LazyLock::new(|| {
        expression(&format!(
            r"(?i){NAMES}|^(?:-*|-D)(?:auth|pass|pwd?|licen[cs]e)$"
        ))
    });
    // These names describe a credential, such as `password-file`, or only resemble one, such as `tokenizer`. The token of an
    // etcd cluster is its public name.
    static OTHER: LazyLock<Regex> = LazyLock::new(|| {
        expression(
            r"(?i)^-*(?:no|skip|ask)[_-]|tokeniz|cluster.token|(?:^-*|(?:max|min|num)[_-]?)tokens|tokens[_-]|secretar|-pass-|\.pass\.|(?:file|path|dir|stdin|prompt|length|size|count|rate|ttl|timeout|type|method|policy|name|_encryption)$",
        )
    });
    static SWITCH: LazyLock<Regex> = LazyLock::new(|| {
        expression(
            r"(?i)^(?:|true|false|yes|no|on|off|none|0|1|trust|peer|ident|md5|basic|scram[\w-]*)$",
        )
    });

    // A short value of `--key` is rather the key of a row.
    let is_long_key =
        name.trim_start_matches('-') == "key" && name.starts_with('-') && value.len() >= 8;

    (NAME.is_match(name.as_bytes()) || is_long_key)
        && !OTHER.is_match(name.as_bytes())
        && !SWITCH.is_match(value.as_bytes())
}

/// Returns the credentials in a shell command, a URL or a connection string. They may overlap.
pub(super) fn in_text(text: &str) -> Vec<Credential> {
    let mut found = after_names(text);
    found.extend(in_places(text).map(|range| Credential {
        name: "password".into(),
        range: before_operator(text, range),
    }));

    // A shell replaces `$TOKEN`, unless that is in single quotes.
    found.retain(|Credential { range, .. }| {
        text.get(range.clone()).is_some_and(|value| {
            !value.starts_with(['$', '`']) || text[..range.start].ends_with('\'')
        })
    });
    found
}

/// Ends the value of `-p` before an operator of the shell, as in `-pSECRET; echo done`. In a cookie, a semicolon ends no value.
fn before_operator(text: &str, range: Range<usize>) -> Range<usize> {
    static OPERATOR: LazyLock<Regex> = LazyLock::new(|| expression(r"[;|)]|&&"));

    let bytes = text.as_bytes();
    let follows_flag = bytes[..range.start].trim_ascii_end().ends_with(b"-p");
    let ends_word = bytes.get(range.end).is_none_or(u8::is_ascii_whitespace);
    match OPERATOR.find(&bytes[range.clone()]) {
        Some(operator)
            if operator.start() > 0 && follows_flag && ends_word && text.contains(' ') =>
        {
            range.start..range.start + operator.start()
        }
        _ => range,
    }
}

fn after_names(text: &str) -> Vec<Credential> {
    static NAME: LazyLock<Regex> = LazyLock::new(|| expression(r"[\w.-]+"));
    static REST_OF_WORD: LazyLock<Regex> =
        LazyLock::new(|| expression(r#"^(?:&[^\s"';&|()<>]+)+"#));
    static VALUE: LazyLock<Regex> = LazyLock::new(|| {
        expression(
            r#"^(=| += +|\\?["'] *: *|: +| +)(?:'([^'\n]+)'|"((?:[^"\\\n]|\\.)+)"|\\"([^"\\\n]+)|((?:[^\s"';&|()<>\\]|\\.)+))"#,
        )
    });

    let mut found = Vec::new();
    for place in NAME.find_iter(text.as_bytes()) {
        let name = String::from_utf8_lossy(place.as_bytes());
        if !is_credential(&name, "any long value") {
            continue;
        }
        let Some(parts) = VALUE.captures(&text.as_bytes()[place.end()..]) else {
            continue;
        };
        let Some(value) = parts.iter().skip(2).flatten().next() else {
            continue;
        };

        // In `grep token orders` and `echo token: lost`, the name is an ordinary word.
        let is_quoted = parts.get(5).is_none();
        let is_password = name.eq_ignore_ascii_case("password");
        let is_assigned = match parts[1][0] {
            _ if parts[1].contains(&b'=') => true,
            b' ' if name.starts_with('-') => !value.as_bytes().starts_with(b"-"),
            b' ' => is_quoted && is_password,
            b':' => name.contains('-') || is_password,
            _ => true,
        };
        if is_assigned && is_credential(&name, &String::from_utf8_lossy(value.as_bytes())) {
            // Only in the query of a URL does an ampersand within a word end the value.
            let mut end = place.end() + value.end();
            if !is_quoted && !text[..place.start()].ends_with(['?', '&']) {
                end += REST_OF_WORD
                    .find(&text.as_bytes()[end..])
                    .map_or(0, |rest| rest.len());
            }
            found.push(Credential {
                name: name.into(),
                range: place.end() + value.start()..end,
            });
        }
    }
    found
}

/// Returns the credentials in each argument of a program. No shell splits an argument, so a value ends only with its argument.
pub(super) fn in_arguments(arguments: &[String]) -> Vec<Vec<Credential>> {
    let line = arguments.join(" ");
    let in_line = Vec::from_iter(in_places(&line));

    let mut all = Vec::new();
    let mut start = 0;
    let mut previous = "";
    for argument in arguments {
        let end = start + argument.len();
        let mut found = Vec::from_iter(whole_value(previous, argument));
        found.extend(in_text(argument));

        // Only the other arguments show that `-p` means a password.
        let own = in_line
            .iter()
            .filter(|range| (start..end).contains(&range.start));
        if found.is_empty() && !argument.contains(' ') {
            found.extend(own.map(|range| Credential {
                name: "password".into(),
                range: range.start - start..range.end.min(end) - start,
            }));
        }

        all.push(found);
        start = end + 1;
        previous = argument;
    }
    all
}

/// Finds the value of `--password VALUE`, `password=VALUE` or `--node-flag=--password=VALUE`.
fn whole_value(previous: &str, argument: &str) -> Option<Credential> {
    let is_name = |text: &str| {
        text.chars()
            .all(|letter| letter.is_alphanumeric() || "_.-".contains(letter))
    };
    let is_flag =
        argument.starts_with("--") || argument.starts_with('-') && argument.len() < super::SHORTEST;
    if previous.starts_with('-')
        && is_name(previous)
        && !is_flag
        && is_credential(previous, argument)
    {
        return Some(Credential {
            name: previous.into(),
            range: 0..argument.len(),
        });
    }

    let mut rest = argument;
    while let Some((name, value)) = rest.split_once('=').filter(|(name, _)| is_name(name)) {
        // `PGPASSWORD=$TOKEN psql` is a command for a shell.
        let is_command = value.starts_with(['$', '"', '\'']) && value.contains(' ');
        // `-Dpassword=x -Xmx1g` is a list of options for Java.
        let is_list = name.starts_with("-D") && value.contains(" -");
        if is_credential(name, value) && !is_command && !is_list {
            return Some(Credential {
                name: name.into(),
                range: argument.len() - value.len()..argument.len(),
            });
        }
        rest = value;
    }
    None
}

fn in_places(text: &str) -> impl Iterator<Item = Range<usize>> {
    PLACES.iter().flat_map(|place| groups(place, text))
}

fn groups(expression: &Regex, text: &str) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    for found in expression.captures_iter(text.as_bytes()) {
        ranges.extend(found.iter().skip(1).flatten().map(|group| group.range()));
    }
    ranges
}

/// Returns the credentials in the arguments of a program.
pub fn credentials_in(arguments: &[String]) -> Vec<String> {
    let mut values = Vec::new();
    for (argument, found) in arguments.iter().zip(in_arguments(arguments)) {
        let own = found
            .into_iter()
            .filter_map(|credential| argument.get(credential.range))
            .filter(|value| placeholders::find(value).next().is_none());
        values.extend(own.map(String::from));
    }
    values
}

/// Returns the credentials in an environment variable or a setting.
pub fn credentials_of(name: &str, value: &str) -> Vec<String> {
    credentials_in(&[format!("{name}={value}")])
}

/// Returns the text with six asterisks in place of each credential. The result is only shown, so any word after a suspicious name goes.
pub fn without_credentials(text: &str) -> String {
    static MASK: LazyLock<Regex> = LazyLock::new(|| expression(r"\x00+"));
    static NAMED: LazyLock<Regex> = LazyLock::new(|| {
        let value = value();
        expression(&format!(
            r"(?i:{NAMES})[\w.-]*{QUOTE}?(?:[ \t]*[=:][ \t]*|[ \t]+){value}"
        ))
    });

    // Two expressions may find parts of the same credential, so each reads the original.
    let mut marked = text.as_bytes().to_vec();
    let exact = in_text(text).into_iter().map(|found| found.range);
    for credential in exact.chain(in_places(text)).chain(groups(&NAMED, text)) {
        marked[credential].fill(0);
    }
    String::from_utf8_lossy(&MASK.replace_all(&marked, HIDDEN.as_bytes())).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_whole_credential_of_each_usual_form_is_found() {
        for (arguments, secret) in [
            ("https://§@git.example/x", "oak-4711"),
            ("app:§@tcp(db:3306)/app", "oak-4711"),
            ("postgres://app:§@db/app", "oak/4711"),
            ("db://host?password=§&user=app", "oak-4711"),
            ("host=db password=§ user=app", "oak&4711"),
            ("host=db password = §", "oak-4711"),
            ("password: §", "oak-4711"),
            ("--password|§", "-oak-4711"),
            ("--auth|§", "oak-4711"),
            ("./load|-p§", "oak-4711"),
            ("./load|-p§|5", "HUNTER"),
            ("./load|-u|app|-p|§", "maple"),
            ("sh|-c|./load -p§; echo done", "Oak4711"),
            ("sh|-c|mysql -p§&& echo done", "oak&4711"),
            ("mysql|-p§", "oak;4711"),
            ("curl|-H|Cookie: §", "oak=1; elm=4711"),
            ("DBPASS=§", "oak-4711"),
            ("OPTIONS=-Ddb.pass=§ -Xmx1g", "oak-4711"),
            ("-Ddb.pwd=§", "oak-4711"),
            ("-Dpass=§", "oak-4711"),
            ("-Dstorepass=§", "oak-4711"),
            ("keytool|-keypass|§", "oak-4711"),
            ("jdbc:oracle:thin:scott/§@db:1521/app", "oak-4711"),
            ("SSH_KEY=§", "oak-4711"),
            ("--api-tokens=§", "oak-4711"),
            ("--hmac-key=§", "oak-4711"),
            ("--key=§", "oak-4711"),
            ("PRAGMA key = '§'", "oak-4711"),
        ] {
            let line = arguments.replace('§', secret);
            let mut found = credentials_in(&Vec::from_iter(line.split('|').map(String::from)));
            found.dedup();
            assert_eq!(found, [secret], "{line}");
        }

        let harmless = "-Dbypass=cache -Dui.compass=north -Dkey=orders -Dopt.pass.order=late --ssh-keygen=builtin SSH_KEY_FILE=id jdbc:oracle:thin:@//db/app --num-tokens=256 --key k1 --auth trust --password --verbose http://db:80/a@b -p8080 -print0 -pthread -u load.py -pretty --token %ORDEAL_SECRET_TOKEN%";
        let arguments = Vec::from_iter(harmless.split(' ').map(String::from));
        assert_eq!(credentials_in(&arguments), [""; 0]);
    }

    #[test]
    fn credentials_are_hidden_and_nothing_else() {
        for text in [
            "curl -H 'Authorization: Bearer §' -u admin:§ http://db:80/",
            "curl -H 'authorization: §' -sfu 'admin:§ §' -H 'X-Api-Key: §'",
            "curl -H 'Cookie: § §' --oauth2-bearer § -uadmin:§",
            r#"{"Authorization": "Basic §", "password": "§ §", "sync": 1}"#,
            r#"curl -d "{\"token\":\"§\"}" db://me:§@host"#,
            r"mysql -u root -p§ -e 'create user a identified by '\''§'\'''",
            "etcdctl --user=root:§ put; valkey-cli -p 6379 -a § ping",
            "MYSQL_PWD=§ mc alias set db http://db admin §",
            "psql -p 5432 -U app -a --no-password --auth trust; mysqld -u mysql --url db:80",
        ] {
            let expected = text.replace("§ §", "§").replace('§', HIDDEN);
            assert_eq!(without_credentials(&text.replace('§', "oak-é7")), expected);
        }
    }
}
