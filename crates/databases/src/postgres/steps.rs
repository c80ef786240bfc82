//! Transactions of several steps on registers and lists, each step a statement of its own.

use std::hash::{BuildHasher as _, RandomState};

use protocol::padding::pad;
use workloads::{Found, KeyRange, Op, ReadWriteReply, ReadWriteTxn, Reply, Row, Step};

use crate::postgres::outcome::after;
use crate::postgres::wire::{Answer, Session};
use cluster::deployment::Error;

/// Returns the statement of a step. A list is stored as its elements with a comma after each. The
/// same transaction adds every written value to the journal. `None` if the key could be more than a
/// key.
pub(super) fn sql(step: &Step, size: usize) -> Option<String> {
    let (Step::Read(key)
    | Step::Write(key, _)
    | Step::Append(key, _)
    | Step::Scan(KeyRange { start: key, .. })) = step;
    if !super::is_plain(key) {
        return None;
    }
    let write = |value: &i64, content: String, change: &str| {
        format!(
            "WITH j AS (INSERT INTO journal VALUES ({value})) INSERT INTO items VALUES ('{key}', '{content}') \
             ON CONFLICT (key) DO UPDATE SET value = {change}"
        )
    };
    Some(match step {
        // One read in four goes through the secondary index.
        Step::Read(_) if RandomState::new().hash_one(()).is_multiple_of(4) => {
            format!("SELECT value FROM items WHERE alias = reverse('{key}')")
        }
        Step::Read(_) => format!("SELECT value FROM items WHERE key = '{key}'"),
        Step::Scan(KeyRange { end, .. }) if !super::is_plain(end) => return None,
        Step::Scan(KeyRange { end, .. }) => {
            format!(
                "SELECT key, value FROM items WHERE key >= '{key}' AND key < '{end}' ORDER BY key"
            )
        }
        Step::Write(_, value) => write(value, pad(key, *value, size), "excluded.value"),
        Step::Append(_, value) => {
            write(value, format!("{value},"), "items.value || excluded.value")
        }
    })
}

/// Runs steps or a transfer as one transaction at this isolation level, such as `REPEATABLE READ`. Returns true
/// with the result if the session can be used again.
pub(super) async fn run(
    session: &mut Session,
    level: &str,
    op: &Op,
    size: usize,
) -> (Result<Reply, Error>, bool) {
    let reply = match before_commit(session, level, op, size).await {
        Ok(reply) => reply,
        // Nothing was committed. The server undoes the rest.
        Err(why) => {
            let is_usable = session.query("ROLLBACK").await.is_ok();
            return (Err(Error::Definite(why)), is_usable);
        }
    };
    match session.query("COMMIT").await {
        Ok(Answer {
            notice: Some(notice),
            ..
        }) => (Err(Error::Indefinite(notice)), true),
        Ok(answer) if answer.tag == "COMMIT" => (Ok(reply), true),
        Ok(answer) => (Err(Error::Definite(answer.tag)), true),
        Err(error) => (Err(after(error)), false),
    }
}

async fn before_commit(
    session: &mut Session,
    level: &str,
    op: &Op,
    size: usize,
) -> Result<Reply, String> {
    query(session, &format!("BEGIN ISOLATION LEVEL {level}")).await?;
    match op {
        ReadWriteTxn(steps) => each(session, steps, size).await.map(ReadWriteReply),
        Op::Transfer { from, to, amount } => {
            let found = each(
                session,
                &[from, to].map(|key| Step::Read(key.clone())),
                size,
            )
            .await?;
            for ((key, change), found) in [(from, -amount), (to, *amount)].into_iter().zip(found) {
                let balance = match found {
                    Found::Value(balance) => balance + change,
                    _ => change,
                };
                let balance = pad(key, balance, size);
                // Balances repeat, so the journal cannot hold them.
                let sql = format!(
                    "INSERT INTO items VALUES ('{key}', '{balance}') ON CONFLICT (key) DO UPDATE SET value = excluded.value"
                );
                query(session, &sql).await?;
            }
            Ok(Reply::Done { entry: None })
        }
        _ => Err(format!("{} is no transaction", op.f())),
    }
}

/// Runs steps inside a transaction. Returns what they read.
async fn each(session: &mut Session, steps: &[Step], size: usize) -> Result<Vec<Found>, String> {
    let mut found = Vec::new();
    for step in steps {
        let sql =
            sql(step, size).ok_or("a key has other characters than letters, digits and -._")?;
        let answer = query(session, &sql).await?;
        let result = match step {
            Step::Read(key) => read(key, &answer),
            Step::Scan(_) => rows(&answer).map(Found::Rows),
            Step::Write(..) | Step::Append(..) => continue,
        };
        found.push(result.ok_or_else(|| format!("an unexpected answer: {answer:?}"))?);
    }
    Ok(found)
}

async fn query(session: &mut Session, sql: &str) -> Result<Answer, String> {
    session
        .query(sql)
        .await
        .map_err(|error| match after(error) {
            Error::Definite(why) | Error::Indefinite(why) => why,
        })
}

/// Reads the answer to a scan. `None` if a row lacks its key or its value.
pub(super) fn rows(answer: &Answer) -> Option<Vec<Row>> {
    let rows = answer.rows.iter().map(|row| match &row[..] {
        [Some(key), Some(text)] => Some((key.into(), Some(clients::number(key, text.as_bytes())))),
        _ => None,
    });
    rows.collect()
}

fn read(key: &str, answer: &Answer) -> Option<Found> {
    let Some(row) = answer.rows.first() else {
        return Some(Found::Nothing);
    };
    let text = row.first()?.as_ref()?;
    let number = |text: &str| clients::number(key, text.as_bytes());
    Some(if text.contains(',') {
        Found::List(text.split_terminator(',').map(number).collect())
    } else {
        Found::Value(number(text))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_and_registers_are_read_as_they_were_written() {
        let answer = |text: &str| Answer {
            rows: vec![vec![Some(text.into())]],
            ..Answer::default()
        };
        assert_eq!(read("k", &answer("4,5,")), Some(Found::List(vec![4, 5])));
        assert_eq!(read("k", &answer("-4")), Some(Found::Value(-4)));
        assert_eq!(read("k", &Answer::default()), Some(Found::Nothing));
        let append = sql(&Step::Append("k1-2".into(), 7), 100).expect("a plain key");
        assert!(append.contains("'7,'") && append.contains("journal VALUES (7)"));
        assert_eq!(sql(&Step::Read("k'; DROP".into()), 0), None);
    }
}
