//! What the clients of SQL databases share: they run the statements of the system file, one by one or
//! as a transaction.
//!
//! A write counts as unknown only if its last step was sent: the statement itself, or the `COMMIT` of
//! its transaction. A transaction whose connection is lost before that is rolled back.

mod answers;
mod statements;
mod template;
mod transfer;

use std::collections::BTreeSet;
use std::future::Future;
use std::hash::{BuildHasher as _, RandomState};
use std::rc::Rc;
use std::time::{Duration, Instant};

use self::answers::{changed, number, number_or_list, scanned};
pub use self::statements::Dialect;
use self::statements::{Statements, Verb};
use self::template::{USUAL_TABLE, Values, between, of, table};
use crate::{
    Act, Answer, Driver, Failure, Greeting, Request, Step, confirm_absence, confirm_mismatch,
};

/// Longest time between two long transactions of a client that pauses.
const LONG_EVERY: Duration = Duration::from_secs(60);

fn random_below(end: u32) -> u32 {
    RandomState::new().hash_one(()) as u32 % end
}

fn next_long_transaction() -> Instant {
    Instant::now() + LONG_EVERY * random_below(1000) / 1000
}

fn no_scan() -> Refusal {
    Refusal::Undone("the system file has no client.settings.scan".into())
}

/// Where to connect, and as whom.
#[derive(Clone, Debug)]
pub struct Target {
    /// Host of the node.
    pub host: String,
    /// Port of the node.
    pub port: u16,
    /// Setting `user`.
    pub user: String,
    /// Setting `password`. Empty for none.
    pub password: String,
    /// Setting `database`.
    pub database: String,
}

/// What a server answered to one statement.
#[derive(Clone, Debug, Default)]
pub struct Rows {
    /// Columns of each row as texts.
    pub all: Vec<Vec<Option<String>>>,
    /// Number of rows that the statement changed.
    pub changed: u64,
    /// Warning that came with the answer. A commit with a warning may not be replicated.
    pub warning: Option<String>,
}

/// Why a statement failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The server has undone the statement, and takes others.
    Undone(String),
    /// The same, because a row with this key exists.
    Duplicate(String),
    /// The statement may have happened. The connection is of no further use.
    Unknown(String),
}

/// Connection to one server. It never repeats a statement.
pub trait Connection: Sized {
    /// Statements and names to use where the system file has none.
    const DIALECT: Dialect;

    /// Connects.
    ///
    /// # Errors
    /// Says why there is no connection.
    fn open(target: &Target) -> impl Future<Output = Result<Self, String>>;

    /// Runs one statement.
    fn run(&mut self, sql: &str) -> impl Future<Output = Result<Rows, Refusal>>;
}

/// Client of an SQL database.
pub struct Client<C> {
    target: Target,
    statements: Rc<Statements>,
    /// Time limit of a request. The program's own limit is longer, because it cannot tell whether a
    /// `COMMIT` was sent.
    limit: Duration,
    /// Mean length of the pauses inside transactions.
    pause: Duration,
    /// Time from which the next transaction stays open for long.
    long_due: Instant,
    value_size: usize,
    /// True if the request has read through the secondary index.
    used_index: bool,
    connection: Option<C>,
    /// Further tables that this connection has made sure of. A failover may take them.
    tables: BTreeSet<String>,
    in_transaction: bool,
    /// True once the request may have a lasting effect.
    may_last: bool,
}

impl<C: Connection> Driver for Client<C> {
    const VERBS: &'static [&'static str] = &[
        "read", "write", "cas", "delete", "txn", "transfer", "scan", "status",
    ];

    fn new(greeting: &Greeting) -> Result<Self, String> {
        let dialect = &C::DIALECT;
        Ok(Client {
            statements: Rc::new(Statements::new(greeting, dialect)?),
            target: Target {
                host: greeting.host().into(),
                port: greeting.port(),
                user: greeting.text("user", dialect.user)?,
                password: greeting.text("password", "")?,
                database: greeting.text("database", dialect.database)?,
            },
            limit: Duration::from_millis(greeting.timeout_ms) * 8 / 10,
            pause: Duration::try_from_secs_f64(greeting.txn_pause_ms / 1e3).unwrap_or_default(),
            long_due: next_long_transaction(),
            value_size: greeting.value_size,
            used_index: false,
            connection: None,
            tables: BTreeSet::new(),
            in_transaction: false,
            may_last: false,
        })
    }

    fn verbs(&self) -> Vec<&'static str> {
        let known = Self::VERBS.iter().copied();
        let has_status = self.statements.status.is_some();
        known
            .filter(|verb| has_status || *verb != "status")
            .filter(|verb| self.statements.delete.is_some() || *verb != "delete")
            .filter(|verb| self.statements.scan.is_some() || *verb != "scan")
            .collect()
    }

    fn features(&self) -> Vec<&'static str> {
        let tables = self.statements.have_tables().then_some("has_tables");
        tables
            .into_iter()
            .chain(["pauses", "pads_values"])
            .collect()
    }

    fn max_value_size(&self) -> Option<usize> {
        // Only the system file knows how wide its column is.
        Some(0)
    }

    fn path_taken(&self) -> Option<&'static str> {
        self.used_index
            .then_some("read through the secondary index")
    }

    async fn act(&mut self, request: &Request) -> Result<Answer, Failure> {
        self.may_last = false;
        self.used_index = false;
        let statements = Rc::clone(&self.statements);
        let timed = tokio::time::timeout(self.limit, async {
            if self.connection.is_none() {
                self.connect(&statements.session).await?;
            }
            self.execute(&statements, request).await
        });
        let timed = timed.await;
        match timed.unwrap_or_else(|_| Err(Refusal::Unknown("timed out".into()))) {
            Ok(answer) => Ok(answer),
            Err(Refusal::Undone(why) | Refusal::Duplicate(why)) => {
                self.roll_back().await;
                Err(Failure::NotDone(why))
            }
            Err(Refusal::Unknown(why)) => {
                self.disconnect();
                match self.may_last {
                    true => Err(Failure::Unknown(why)),
                    false => Err(Failure::NotDone(why)),
                }
            }
        }
    }
}

impl<C: Connection> Client<C> {
    async fn execute(
        &mut self,
        statements: &Statements,
        request: &Request,
    ) -> Result<Answer, Refusal> {
        match request {
            Request::Read { key } => {
                let verb = self.index_read(statements).unwrap_or(&statements.read);
                let rows = self.read(verb, &verb.fill(of(key))).await?;
                number(&rows, self.values(key)).map(Answer::Value)
            }
            Request::Delete { key } => self.delete(statements, key).await,
            Request::Scan { from, to } => {
                let verb = statements.scan.as_ref().ok_or_else(no_scan)?;
                let rows = self.read(verb, &verb.fill(between(from, to))).await?;
                scanned(&rows, self.value_size).map(Answer::Rows)
            }
            Request::Write { key, value } => {
                let texts = statements.write.fill(Values {
                    value: Some(*value),
                    ..self.values(key)
                });
                self.write(&statements.write, &texts).await
            }
            Request::Cas { key, old, new } => {
                let verb = match old {
                    None => &statements.cas_absent,
                    Some(_) => &statements.cas,
                };
                let texts = verb.fill(Values {
                    old: *old,
                    new: Some(*new),
                    ..self.values(key)
                });
                match verb.is_transaction {
                    true => self.read_compare_write(key, *old, &texts).await,
                    false => self.compare_and_set(key, *old, &texts[0]).await,
                }
            }
            Request::Txn { steps } => self.transaction(statements, steps).await,
            Request::Status => {
                let Some(verb) = &statements.status else {
                    let why = "the system file has no client.settings.status";
                    return Err(Refusal::Undone(why.into()));
                };
                let rows = self.read(verb, &verb.fill(of(""))).await?;
                let column = |at: usize| rows.all.first()?.get(at)?.clone();
                let role = column(0).unwrap_or_else(|| "unknown".into());
                if role == "offline" {
                    return Err(Refusal::Undone("the node is offline".into()));
                }
                let numbers = [1, 2].map(|at| column(at)?.parse().ok());
                Ok(Answer::Status(role, numbers[0], numbers[1]))
            }
            Request::Transfer { from, to, amount } => {
                self.move_money(statements, [(from, -amount), (to, *amount)])
                    .await
            }
            _ => Err(Refusal::Undone("the client has no such verb".into())),
        }
    }

    async fn connect(&mut self, session: &[String]) -> Result<(), Refusal> {
        let opened = C::open(&self.target).await;
        self.connection = Some(opened.map_err(Refusal::Unknown)?);
        for sql in session {
            if let Err(refusal) = self.run(sql).await {
                // Without its settings, the session must not be used.
                self.disconnect();
                return Err(refusal);
            }
        }
        Ok(())
    }

    fn disconnect(&mut self) {
        self.connection = None;
        self.tables.clear();
        self.in_transaction = false;
    }

    async fn run(&mut self, sql: &str) -> Result<Rows, Refusal> {
        match &mut self.connection {
            Some(connection) => connection.run(sql).await,
            None => Err(Refusal::Unknown("there is no connection".into())),
        }
    }

    /// Runs a statement that makes changes last.
    async fn run_last(&mut self, sql: &str) -> Result<Rows, Refusal> {
        self.may_last = true;
        let rows = self.run(sql).await?;
        match rows.warning {
            Some(warning) => Err(Refusal::Unknown(warning)),
            None => Ok(rows),
        }
    }

    async fn begin(&mut self) -> Result<(), Refusal> {
        self.in_transaction = true;
        self.run("BEGIN").await.map(drop)
    }

    async fn commit(&mut self, has_written: bool) -> Result<(), Refusal> {
        let result = match has_written {
            true => self.run_last("COMMIT").await,
            false => self.run("COMMIT").await,
        };
        self.in_transaction = result.is_err();
        result.map(drop)
    }

    async fn roll_back(&mut self) {
        if !self.in_transaction {
            return;
        }
        self.in_transaction = false;
        let ended = tokio::time::timeout(self.limit / 10, self.run("ROLLBACK")).await;
        if !matches!(ended, Ok(Ok(_))) {
            // The server rolls back when it notices that the connection is closed.
            self.disconnect();
        }
    }

    fn values<'a>(&self, key: &'a str) -> Values<'a> {
        Values {
            size: self.value_size,
            ..of(key)
        }
    }

    /// Returns the read through the secondary index at one of four calls.
    fn index_read<'a>(&mut self, statements: &'a Statements) -> Option<&'a Verb> {
        let verb = statements
            .index_read
            .as_ref()
            .filter(|_| random_below(4) == 0);
        self.used_index |= verb.is_some();
        verb
    }

    async fn value(&mut self, key: &str) -> Result<Option<i64>, Refusal> {
        let verb = &Rc::clone(&self.statements).read;
        number(
            &self.read(verb, &verb.fill(of(key))).await?,
            self.values(key),
        )
    }

    async fn read(&mut self, verb: &Verb, texts: &[String]) -> Result<Rows, Refusal> {
        if !verb.is_transaction {
            return self.run(&texts[0]).await;
        }
        self.begin().await?;
        let rows = self.steps(texts).await?;
        self.commit(false).await?;
        Ok(rows)
    }

    /// Runs statements inside a transaction. Returns the last answer that has a row, or else the last.
    async fn steps(&mut self, texts: &[String]) -> Result<Rows, Refusal> {
        let mut found = Rows::default();
        for sql in texts {
            let rows = self.run(sql).await?;
            if !rows.all.is_empty() || found.all.is_empty() {
                found = rows;
            }
        }
        Ok(found)
    }

    async fn write(&mut self, verb: &Verb, texts: &[String]) -> Result<Answer, Refusal> {
        if verb.is_transaction {
            self.begin().await?;
            changed(&self.steps(texts).await?)?;
            self.commit(true).await?;
        } else if self.run_last(&texts[0]).await?.changed == 0 {
            // It may be the call of a procedure.
            return Err(Refusal::Unknown("the write changed no row".into()));
        }
        Ok(Answer::Done)
    }

    async fn delete(&mut self, statements: &Statements, key: &str) -> Result<Answer, Refusal> {
        let Some(verb) = &statements.delete else {
            return Err(Refusal::Undone(
                "the system file has no client.settings.delete".into(),
            ));
        };
        let texts = verb.fill(of(key));

        let rows = if verb.is_transaction {
            self.begin().await?;
            let rows = self.steps(&texts).await?;
            self.commit(true).await?;
            rows
        } else {
            self.run_last(&texts[0]).await?
        };
        if rows.changed > 0 {
            return Ok(Answer::Done);
        }

        // A procedure may delete a row without counting it, so every doubt leaves the outcome unknown.
        match self.value(key).await {
            Ok(current) => confirm_absence(current).map_err(Refusal::Unknown),
            Err(Refusal::Undone(why) | Refusal::Duplicate(why) | Refusal::Unknown(why)) => {
                Err(Refusal::Unknown(why))
            }
        }
    }

    async fn compare_and_set(
        &mut self,
        key: &str,
        old: Option<i64>,
        sql: &str,
    ) -> Result<Answer, Refusal> {
        match self.run_last(sql).await {
            Ok(rows) if rows.changed > 0 => return Ok(Answer::Done),
            Ok(_) | Err(Refusal::Duplicate(_)) => self.may_last = false,
            Err(refusal) => return Err(refusal),
        }
        let current = self.value(key).await?;
        confirm_mismatch(old, current).map_err(Refusal::Undone)
    }

    /// Reads with the first statement, compares here, and writes with the others.
    async fn read_compare_write(
        &mut self,
        key: &str,
        old: Option<i64>,
        texts: &[String],
    ) -> Result<Answer, Refusal> {
        self.begin().await?;
        let current = number(&self.run(&texts[0]).await?, self.values(key))?;
        if current != old {
            // Databases vouch only for what a committed transaction has read.
            self.commit(false).await?;
            return Ok(Answer::Mismatch(Some(current)));
        }
        changed(&self.steps(&texts[1..]).await?)?;
        self.commit(true).await?;
        Ok(Answer::Done)
    }

    /// Creates the table of a key. Many databases would commit an open transaction for that.
    async fn create_table(&mut self, statements: &Statements, key: &str) -> Result<(), Refusal> {
        let name = table(key);
        if name != USUAL_TABLE && !self.tables.contains(&name) {
            self.steps(&statements.create_table.fill(of(key))).await?;
            self.tables.insert(name);
        }
        Ok(())
    }

    /// Pauses at one of four calls, so that other transactions begin and end within this one.
    ///
    /// Now and then the pause takes half of the time limit, and the server must keep the row versions of an old snapshot.
    /// That happens only before the first write, whose lock would make the others wait.
    async fn pause(&mut self, has_written: bool) {
        if self.pause.is_zero() {
            return;
        }

        if !has_written && Instant::now() >= self.long_due {
            self.long_due = next_long_transaction();
            tokio::time::sleep(self.limit / 2).await;
        } else if random_below(4) == 0 {
            tokio::time::sleep(self.pause * random_below(201) / 100).await;
        }
    }

    async fn transaction(
        &mut self,
        statements: &Statements,
        steps: &[Step],
    ) -> Result<Answer, Refusal> {
        for Step(_, key, _) in steps {
            self.create_table(statements, key).await?;
        }
        self.begin().await?;
        let mut answer = steps.to_vec();
        let mut has_written = false;
        for Step(act, key, value) in &mut answer {
            let verb = match act {
                Act::R => self.index_read(statements).unwrap_or(&statements.txn_read),
                Act::W => &statements.txn_write,
                Act::Append => &statements.txn_append,
                Act::Scan => statements.txn_scan.as_ref().ok_or_else(no_scan)?,
            };
            let values = match (&act, value.as_i64()) {
                (Act::R, _) => of(key),
                (Act::Scan, _) => between(key, value.as_str().unwrap_or_default()),
                (Act::W, Some(number)) => Values {
                    value: Some(number),
                    ..self.values(key)
                },
                (_, Some(number)) => Values {
                    value: Some(number),
                    ..of(key)
                },
                (_, None) => {
                    let why = format!("a transaction writes {value}: expected a whole number");
                    return Err(Refusal::Undone(why));
                }
            };
            let rows = self.steps(&verb.fill(values)).await?;
            match act {
                Act::R => *value = number_or_list(&rows, self.values(key))?,
                Act::Scan => *value = serde_json::json!(scanned(&rows, self.value_size)?),
                Act::W | Act::Append => changed(&rows)?,
            }
            has_written |= !act.only_reads();
            self.pause(has_written).await;
        }
        self.commit(has_written).await?;
        Ok(Answer::Txn(answer))
    }
}

#[cfg(test)]
mod tests;
