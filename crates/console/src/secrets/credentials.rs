//! Hides the credentials that a command or a configuration file spells out. Only their surroundings give them away.

use std::sync::LazyLock;

use regex::bytes::Regex;

use super::expression;

const HIDDEN: &str = "******";
/// Parts of the names of flags, fields and variables whose value is a credential.
const NAMES: &str = r"pass(?:word|wd|phrase)|requirepass|masterauth|[_-](?:pass|pwd)\b|secret|token|credential|cookie|(?:access|account|api|auth|encryption|master|private)[_.-]?key";
/// A quote, perhaps escaped for JSON or for a shell.
const QUOTE: &str = r#"(?:'\\''|'"'"'|\\?["'])"#;

/// The groups of each expression are credentials.
static PLACES: LazyLock<Vec<Regex>> = LazyLock::new(|| {
    let word = r#"[^\s"']+"#;
    let quoted = r#"(?:[^\n"'\\]|\\[^\n"'])+"#;
    let value = format!(r#"(?:{QUOTE}({quoted})|([^\s"'-][^\s"']*))"#);
    let login = format!(r#"(?:{QUOTE}[^\s:"']*:({quoted})|[^\s:"']*:({word}))"#);
    let arguments = r"\b[^\n|;&]*?";

    let places = [
        format!(r"(?i:{NAMES})[\w.-]*{QUOTE}?(?:[ \t]*[=:][ \t]*|[ \t]+){value}"),
        r"://[^\s:/@]*:([^\s/]+)@".into(),
        format!(r"(?i)(?:authorization|x-auth){QUOTE}? *[=:] *{QUOTE}?(?:[\w-]+ +)?({quoted})"),
        format!(r"(?i)\bcookie: *({quoted})"),
        format!(r"(?i)\bbearer +({word})"),
        format!(r"(?i)\bidentified (?:with \w+ )?by +{value}"),
        format!(
            r#"[\s"'](?:-[a-zA-Z]*[uU] +|-u|--(?:proxy-)?user[ =]+|--(?:basic-)?auth[ =]+){login}"#
        ),
        // Other programs mean a port or an address by these letters.
        format!(r"\b(?:mysql|mariadb)(?:admin|dump|sh)?{arguments} '?-p{value}"),
        format!(r"\b(?:mongo|mongosh|cqlsh|sshpass|rabbitmqadmin){arguments} -p *{value}"),
        format!(r"\b(?:redis|valkey)-cli{arguments} -a +{value}"),
        format!(r"\b(?:alias set \S+ \S+|add_user) \S+ {value}"),
    ];
    places.iter().map(|place| expression(place)).collect()
});

/// Returns the text with six asterisks in place of each credential.
pub fn without_credentials(text: &str) -> String {
    static MASK: LazyLock<Regex> = LazyLock::new(|| expression(r"\x00+"));

    // Two expressions may find parts of the same credential, so each reads the original.
    let mut marked = text.as_bytes().to_vec();
    for found in PLACES
        .iter()
        .flat_map(|place| place.captures_iter(text.as_bytes()))
    {
        for credential in found.iter().skip(1).flatten() {
            marked[credential.range()].fill(0);
        }
    }
    String::from_utf8_lossy(&MASK.replace_all(&marked, HIDDEN.as_bytes())).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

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
