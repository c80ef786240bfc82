//! Statements of a system file, and those that stand for what the file leaves out.

use serde_json::Value;

use super::template::{Template, Values};
use crate::Greeting;

/// What differs between databases: statements and names to use where the system file has none.
#[derive(Clone, Copy, Debug)]
pub struct Dialect {
    /// User.
    pub user: &'static str,
    /// Database.
    pub database: &'static str,
    /// Statement that sets a key.
    pub write: &'static str,
    /// Statement that appends to a list. Each element ends with a comma.
    pub append: &'static str,
    /// Statement that creates a further table like `items`, unless it exists.
    pub create_table: &'static str,
    /// True if a backslash in a text begins an escape sequence.
    pub escapes: bool,
}

const READ: &str = "SELECT value FROM :table WHERE id = :key";
const DELETE: &str = "DELETE FROM :table WHERE id = :key";
const SCAN: &str = "SELECT id, value FROM :table WHERE id >= :from AND id < :to ORDER BY id";
const CAS: &str = "UPDATE items SET value = :new WHERE id = :key AND value = :old";
const CAS_ABSENT: &str = "INSERT INTO items (id, value) VALUES (:key, :new)";

/// Placeholder that every statement may have.
const TABLE: &str = "table";

const SETTINGS: &[&str] = &[
    "user",
    "password",
    "database",
    "session",
    "read",
    "write",
    "cas",
    "cas_absent",
    "delete",
    "scan",
    "index_read",
    "status",
    "txn_read",
    "txn_write",
    "txn_append",
    "txn_scan",
    "transfer_read",
    "create_table",
];

/// Statements of a client.
#[derive(Debug)]
pub(super) struct Statements {
    /// Statements to run after connecting.
    pub session: Vec<String>,
    pub read: Verb,
    pub write: Verb,
    pub cas: Verb,
    /// Compare-and-set that expects an absent key.
    pub cas_absent: Verb,
    pub delete: Option<Verb>,
    pub scan: Option<Verb>,
    /// Read through a secondary index.
    pub index_read: Option<Verb>,
    pub status: Option<Verb>,
    pub txn_read: Verb,
    pub txn_write: Verb,
    pub txn_append: Verb,
    pub txn_scan: Option<Verb>,
    pub transfer_read: Verb,
    pub create_table: Verb,
}

impl Statements {
    /// Reads the settings.
    ///
    /// # Errors
    /// Names a wrong setting, and what is allowed.
    pub fn new(greeting: &Greeting, dialect: &Dialect) -> Result<Statements, String> {
        greeting.only(SETTINGS)?;
        let setting = |name: &str, default: &Setting| {
            let given = Setting::read(greeting, name)?;
            Ok::<_, String>(given.unwrap_or_else(|| default.clone()))
        };
        let verb = |name: &str, setting: &Setting, needed: &[&str], allowed: &[&str]| {
            Verb::new(setting, dialect.escapes, needed, allowed)
                .map_err(|problem| format!("client.settings.{name}: {problem}"))
        };
        let optional = |name: &str, setting: Option<Setting>, needed: &[&str]| {
            setting.map(|it| verb(name, &it, needed, &[])).transpose()
        };
        let read = setting("read", &Setting::one(READ))?;
        let write = setting("write", &Setting::one(dialect.write))?;
        let cas = setting("cas", &Setting::one(CAS))?;
        // A transaction that reads first also serves for an absent key.
        let absent = match cas.is_list {
            true => cas.clone(),
            false => Setting::one(CAS_ABSENT),
        };
        let absent = setting("cas_absent", &absent)?;
        for (name, cas) in [("cas", &cas), ("cas_absent", &absent)] {
            if cas.is_list && cas.texts.len() < 2 {
                return Err(format!(
                    "client.settings.{name} is a list of one statement: expected one that reads and one that writes, or no list"
                ));
            }
        }
        let txn_read = setting("txn_read", &read)?;
        let transfer_read = setting("transfer_read", &txn_read)?;
        let append = setting("txn_append", &Setting::one(dialect.append))?;
        let create_table = setting("create_table", &Setting::one(dialect.create_table))?;
        // A file with its own `write` may keep its keys anywhere.
        let usual_delete = (!greeting.settings.contains_key("write")).then(|| Setting::one(DELETE));
        let delete = Setting::read(greeting, "delete")?.or(usual_delete);
        // So may one with its own reads. Or these take locks, without which a scan would break the file's promises.
        let has_own = |name: &&str| greeting.settings.contains_key(*name);
        let is_usual = !["read", "write", "txn_read", "txn_write"]
            .iter()
            .any(has_own);
        let scan = Setting::read(greeting, "scan")?.or(is_usual.then(|| Setting::one(SCAN)));
        let txn_scan = Setting::read(greeting, "txn_scan")?.or(scan.clone());
        let index_read = Setting::read(greeting, "index_read")?;
        let status = Setting::read(greeting, "status")?;
        let session = Setting::read(greeting, "session")?;
        let (key, value): (&[&str], &[&str]) = (&["key"], &["key", "value"]);
        Ok(Statements {
            session: session.map_or_else(Vec::new, |session| session.texts),
            read: verb("read", &read, key, &[])?,
            write: verb("write", &write, value, &[])?,
            cas: match cas.is_list {
                true => verb("cas", &cas, &["key", "new"], &["old"])?,
                false => verb("cas", &cas, &["key", "old", "new"], &[])?,
            },
            cas_absent: verb("cas_absent", &absent, &["key", "new"], &["old"])?,
            delete: optional("delete", delete, key)?,
            scan: optional("scan", scan, &["from", "to"])?,
            txn_scan: optional("txn_scan", txn_scan, &["from", "to"])?,
            index_read: optional("index_read", index_read, key)?,
            status: optional("status", status, &[])?,
            txn_read: verb("txn_read", &txn_read, key, &[])?,
            transfer_read: verb("transfer_read", &transfer_read, key, &[])?,
            txn_write: verb("txn_write", &setting("txn_write", &write)?, value, &[])?,
            txn_append: verb("txn_append", &append, value, &[])?,
            create_table: verb("create_table", &create_table, &[TABLE], &[])?,
        })
    }

    /// Returns true if all steps of transactions can use other tables than `items`.
    pub fn have_tables(&self) -> bool {
        let verbs = [&self.txn_read, &self.txn_write, &self.txn_append];
        verbs.into_iter().chain(&self.index_read).all(|verb| {
            let mut names = verb.templates.iter().flat_map(Template::names);
            names.any(|name| name == TABLE)
        })
    }
}

/// Setting that is a statement, or a list of statements.
#[derive(Clone, Debug)]
struct Setting {
    texts: Vec<String>,
    is_list: bool,
}

impl Setting {
    fn one(text: &str) -> Setting {
        Setting {
            texts: vec![text.into()],
            is_list: false,
        }
    }

    /// Returns a setting of the system file. `None` if it is left out.
    fn read(greeting: &Greeting, name: &str) -> Result<Option<Setting>, String> {
        let wrong = |other: &Value| {
            format!(
                "client.settings.{name} is {other}: expected a statement or a list of statements"
            )
        };
        match greeting.settings.get(name) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(Setting::one(text))),
            Some(Value::Array(list)) if !list.is_empty() => {
                let each =
                    |item: &Value| item.as_str().map(String::from).ok_or_else(|| wrong(item));
                let texts: Result<Vec<String>, String> = list.iter().map(each).collect();
                Ok(Some(Setting {
                    texts: texts?,
                    is_list: true,
                }))
            }
            Some(other) => Err(wrong(other)),
        }
    }
}

/// Statements that execute one kind of operation.
#[derive(Clone, Debug)]
pub(super) struct Verb {
    templates: Vec<Template>,
    /// True if the system file has a list. Its statements run in a transaction.
    pub is_transaction: bool,
    escapes: bool,
}

impl Verb {
    /// Checks that the statements have all `needed` placeholders, and no others than these and the
    /// `allowed` ones.
    fn new(
        setting: &Setting,
        escapes: bool,
        needed: &[&str],
        allowed: &[&str],
    ) -> Result<Verb, String> {
        let templates = setting.texts.iter().map(|text| Template::new(text));
        let templates: Vec<Template> = templates.collect::<Result<_, _>>()?;
        let names: Vec<&str> = templates.iter().flat_map(Template::names).collect();
        let known = [needed, allowed].concat();
        if let Some(name) = names
            .iter()
            .find(|name| !known.contains(name) && **name != TABLE)
        {
            return Err(match known.is_empty() {
                true => format!("the placeholder :{name} is unknown: there are none here"),
                false => format!(
                    "the placeholder :{name} is unknown: choose from :{}",
                    known.join(", :")
                ),
            });
        }
        if let Some(name) = needed.iter().find(|name| !names.contains(name)) {
            return Err(format!("the placeholder :{name} is missing"));
        }
        Ok(Verb {
            templates,
            is_transaction: setting.is_list,
            escapes,
        })
    }

    /// Returns the statements with values in place of the placeholders.
    pub fn fill(&self, values: Values<'_>) -> Vec<String> {
        let templates = self.templates.iter();
        templates
            .map(|template| template.fill(values, self.escapes))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::template::of;
    use super::*;

    const DIALECT: Dialect = Dialect {
        user: "u",
        database: "d",
        write: "SET :key = :value",
        append: "APPEND :key, :value",
        create_table: "CREATE :table",
        escapes: true,
    };

    fn statements(settings: Value) -> Result<Statements, String> {
        let greeting = json!({
            "protocol": 1, "node": "n1", "nodes": {}, "timeout_ms": 1, "settings": settings,
        });
        Statements::new(&serde_json::from_value(greeting).unwrap(), &DIALECT)
    }

    #[test]
    fn steps_of_transactions_follow_read_and_write() {
        let all = statements(json!({
            "read": "R :key", "write": ["W :key, :value", "LOG :value"],
            "session": ["A", "B"], "cas": ["R :key", "W :new"],
        }));
        let all = all.unwrap();
        assert_eq!(all.session, ["A", "B"]);
        assert_eq!(all.txn_read.fill(of("k")), ["R 'k'"]);
        let value = Values {
            value: Some(5),
            ..of("k")
        };
        assert_eq!(all.txn_write.fill(value), ["W 'k', '5'", "LOG '5'"]);
        assert!(all.write.is_transaction && !all.read.is_transaction);
        assert!(all.cas_absent.is_transaction, "it reads before it writes");
        assert!(!statements(json!({})).unwrap().cas_absent.is_transaction);
    }

    #[test]
    fn a_wrong_setting_is_named_with_what_is_allowed() {
        for (settings, part) in [
            (
                json!({"raed": "SELECT"}),
                "client.settings.raed is unknown: choose from user",
            ),
            (json!({"read": 5}), "read is 5: expected a statement"),
            (json!({"cas": []}), "cas is []: expected"),
            (json!({"cas": ["SELECT :key"]}), "a list of one statement"),
            (
                json!({"read": "SELECT :kye"}),
                "read: the placeholder :kye is unknown: choose from :key",
            ),
            (
                json!({"write": "UPDATE :key"}),
                "write: the placeholder :value is missing",
            ),
            (json!({"status": "SELECT :key"}), "there are none here"),
            (json!({"read": "SELECT ':key'"}), "adds them itself"),
        ] {
            let problem = statements(settings).unwrap_err();
            assert!(problem.contains(part), "{problem}");
        }
    }
}
