//! Client of PostgreSQL and of databases that speak its protocol, such as CockroachDB.

#[path = "../../../crates/databases/src/postgres/sqlstate.rs"]
mod sqlstate;

use std::future::poll_fn;
use std::sync::{Arc, Mutex, PoisonError};

use drivers::sql::{Client, Connection, Dialect, Refusal, Rows, Target};
use tokio::task::JoinHandle;
use tokio_postgres::error::{DbError, Severity, SqlState};
use tokio_postgres::{AsyncMessage, Config, Error, NoTls, SimpleQueryMessage};

fn main() -> std::process::ExitCode {
    drivers::serve::<Client<Postgres>>()
}

struct Postgres {
    client: tokio_postgres::Client,
    /// Last warning of the server. It arrives before the answer to the statement.
    warning: Arc<Mutex<Option<String>>>,
    reader: JoinHandle<()>,
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // This closes the socket at once, so that the server rolls back an open transaction.
        self.reader.abort();
    }
}

impl Connection for Postgres {
    const DIALECT: Dialect = Dialect {
        user: "postgres",
        database: "postgres",
        write: "INSERT INTO :table (id, value) VALUES (:key, :value) \
                ON CONFLICT (id) DO UPDATE SET value = excluded.value",
        append: "INSERT INTO :table (id, value) VALUES (:key, :value || ',') \
                 ON CONFLICT (id) DO UPDATE SET value = :table.value || excluded.value",
        create_table: "CREATE TABLE IF NOT EXISTS :table (LIKE items INCLUDING ALL)",
        escapes: false,
    };

    async fn open(target: &Target) -> Result<Postgres, String> {
        let mut config = Config::new();
        config
            .host(&target.host)
            .port(target.port)
            .user(&target.user)
            .dbname(&target.database);
        if !target.password.is_empty() {
            config.password(&target.password);
        }
        let connected = config.connect(NoTls).await;
        let (client, mut connection) = connected.map_err(|error| explain(&error))?;
        let warning = Arc::new(Mutex::new(None));
        let noted = Arc::clone(&warning);
        let reader = tokio::spawn(async move {
            while let Some(Ok(message)) = poll_fn(|task| connection.poll_message(task)).await {
                match message {
                    AsyncMessage::Notice(notice) if has_severity(&notice, Severity::Warning) => {
                        let text = Some(notice.message().to_owned());
                        *noted.lock().unwrap_or_else(PoisonError::into_inner) = text;
                    }
                    _ => {}
                }
            }
        });
        Ok(Postgres {
            client,
            warning,
            reader,
        })
    }

    async fn run(&mut self, sql: &str) -> Result<Rows, Refusal> {
        let last = || {
            let mut warning = self.warning.lock().unwrap_or_else(PoisonError::into_inner);
            warning.take()
        };
        last();
        let messages = match self.client.simple_query(sql).await {
            Ok(messages) => messages,
            Err(error) => return Err(self.refusal(&error).await),
        };
        let mut rows = Rows::default();
        for message in messages {
            match message {
                SimpleQueryMessage::Row(row) => {
                    let columns = (0..row.len()).map(|at| row.get(at).map(String::from));
                    rows.all.push(columns.collect());
                }
                SimpleQueryMessage::CommandComplete(changed) => rows.changed = changed,
                _ => {}
            }
        }
        rows.warning = last();
        Ok(rows)
    }
}

fn has_severity(error: &DbError, severity: Severity) -> bool {
    match error.parsed_severity() {
        Some(parsed) => parsed == severity,
        // Servers before PostgreSQL 9.6 and others have only the translated field.
        None => error.severity() == severity.to_string(),
    }
}

impl Postgres {
    /// Returns what an error means for a statement that makes changes last.
    async fn refusal(&self, error: &Error) -> Refusal {
        let text = explain(error);
        let undone = error.as_db_error().filter(|said| {
            has_severity(said, Severity::Error) && sqlstate::is_undone(said.code().code())
        });
        // The library reports an error before the server has undone the statement. The answer to an
        // empty statement shows that it has.
        match undone {
            Some(said) if self.client.batch_execute("").await.is_ok() => {
                match *said.code() == SqlState::UNIQUE_VIOLATION {
                    true => Refusal::Duplicate(text),
                    false => Refusal::Undone(text),
                }
            }
            _ => Refusal::Unknown(text),
        }
    }
}

fn explain(error: &Error) -> String {
    match error.as_db_error() {
        Some(said) => format!("{}: {}", said.code().code(), said.message()),
        None => match std::error::Error::source(error) {
            Some(source) => format!("{error}: {source}"),
            None => error.to_string(),
        },
    }
}
