//! Client of MySQL and MariaDB, and of databases that speak their protocol, such as TiDB.
//!
//! The table classifies the errors of a `COMMIT`, or of a statement outside a transaction.
//!
//! | number | meaning | outcome | source |
//! |---|---|---|---|
//! | 1062 | duplicate key | not done | [InnoDB](https://dev.mysql.com/doc/refman/en/innodb-error-handling.html) |
//! | 1205, 1114 | lock wait timeout; table full | not done | [InnoDB](https://dev.mysql.com/doc/refman/en/innodb-error-handling.html) |
//! | 1213 | a deadlock, or a conflict between Galera's nodes | not done | [InnoDB](https://dev.mysql.com/doc/refman/en/innodb-error-handling.html) |
//! | 1213, if the members of a Galera cluster have changed | The node may have aborted a commit that it had already sent to the others | unknown | `error_connection_failed` in `certify_commit` of wsrep-lib |
//! | 1020 | the row has changed since the transaction read it | not done | [MariaDB](https://mariadb.com/kb/en/e1020) |
//! | 1047 | the Galera node is outside the primary component | not done | [MariaDB](https://mariadb.com/docs/reference/mdb/status-variables/wsrep_cluster_status/) |
//! | 1054, 1064, 1142, 1146 | an invalid statement, or missing privileges | not done | [InnoDB](https://dev.mysql.com/doc/refman/en/innodb-error-handling.html) |
//! | 1290, 1792, 1836 | a read-only server or transaction | not done | MariaDB: [1792](https://mariadb.com/kb/en/e1792), [1836](https://mariadb.com/kb/en/e1836) |
//! | 3796 to 3799 | Group Replication could not give a transaction its consistency level, and did not begin it | not done | `before_transaction_begin` in the plugin's `consistency_manager.cc` |
//! | 3100, 3101 | This member rolled the commit back. But if the member was leaving the group, other members may have received the transaction | unknown | `unblock_waiting_transactions` in the plugin's `plugin_utils.cc` |
//! | 8002, 8005, 8022, 8028, 9007 | TiDB found a conflict and rolled back | not done | [TiDB](https://docs.pingcap.com/tidb/stable/error-codes) |
//! | all others, such as 1053, 1105, 1180, 1317, 9001, 9002, 9005 | server shutdown, an error during commit, a cancelled statement, timeouts inside TiDB | unknown | |

use drivers::sql::{Client, Connection, Dialect, Refusal, Rows, Target};
use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Error, IoError, OptsBuilder, Row, Value, from_value};

fn main() -> std::process::ExitCode {
    drivers::serve::<Client<Mysql>>()
}

struct Mysql {
    connection: Conn,
    /// The number of Galera's membership when the connection began. `None` for a server without Galera.
    membership: Option<String>,
}

impl Mysql {
    async fn query(&mut self, sql: &str) -> Result<Rows, Error> {
        let mut result = self.connection.query_iter(sql).await?;
        let changed = result.affected_rows();
        let all = result.map(columns).await?;
        result.drop_result().await?;
        Ok(Rows {
            all,
            changed,
            warning: None,
        })
    }

    async fn read_membership(&mut self) -> Result<Option<String>, Error> {
        let rows = self
            .query("SHOW STATUS LIKE 'wsrep_cluster_conf_id'")
            .await?;
        Ok(rows.all.into_iter().next().and_then(|mut row| row.pop()?))
    }

    /// Returns true if the node has been in touch with its group ever since the connection began.
    async fn has_stayed_in_group(&mut self) -> Result<bool, Error> {
        // The status lags behind the group. This read passes through the group, and so waits for each earlier change.
        self.query("SET @ordeal_wait = @@wsrep_sync_wait, wsrep_sync_wait = 1")
            .await?;
        self.query("SELECT 1").await?;
        self.query("SET wsrep_sync_wait = @ordeal_wait").await?;

        Ok(self.read_membership().await? == self.membership)
    }
}

impl Connection for Mysql {
    const DIALECT: Dialect = Dialect {
        user: "root",
        database: "test",
        write: "INSERT INTO :table (id, value) VALUES (:key, :value) \
                ON DUPLICATE KEY UPDATE value = :value",
        append: "INSERT INTO :table (id, value) VALUES (:key, CONCAT(:value, ',')) \
                 ON DUPLICATE KEY UPDATE value = CONCAT(value, :value, ',')",
        create_table: "CREATE TABLE IF NOT EXISTS :table LIKE items",
        escapes: true,
    };

    async fn open(target: &Target) -> Result<Mysql, String> {
        let password = Some(&target.password).filter(|password| !password.is_empty());
        let options = OptsBuilder::default()
            .ip_or_hostname(&target.host)
            .tcp_port(target.port)
            .user(Some(&target.user))
            .pass(password)
            .db_name(Some(&target.database))
            // A compare-and-set counts the rows that it found, also if they had the new value already.
            .client_found_rows(true)
            // A socket file would bypass the links on which faults act.
            .prefer_socket(false)
            // Otherwise the library asks the server for these values.
            .max_allowed_packet(Some(1 << 24))
            .wait_timeout(Some(28_800));
        let connected = Conn::new(options).await;
        let mut opened = Mysql {
            connection: connected.map_err(|error| explain(&error))?,
            membership: None,
        };

        // Some servers that speak the protocol lack the statement.
        opened.membership = match opened.read_membership().await {
            Err(Error::Server(_)) => None,
            read => read.map_err(|error| explain(&error))?,
        };
        Ok(opened)
    }

    async fn run(&mut self, sql: &str) -> Result<Rows, Refusal> {
        let error = match self.query(sql).await {
            Ok(rows) => return Ok(rows),
            Err(error) => error,
        };

        let is_conflict = matches!(&error, Error::Server(said) if said.code == CONFLICT);
        if is_conflict
            && self.membership.is_some()
            && !self.has_stayed_in_group().await.unwrap_or(false)
        {
            return Err(Refusal::Unknown(explain(&error)));
        }
        Err(refusal(error))
    }
}

fn columns(row: Row) -> Vec<Option<String>> {
    let text = |value| match value {
        Value::NULL => None,
        value => Some(String::from_utf8_lossy(&from_value::<Vec<u8>>(value)).into_owned()),
    };
    row.unwrap().into_iter().map(text).collect()
}

/// Error numbers after which a statement or a `COMMIT` is undone. The module's comment has the sources.
const UNDONE: &[u16] = &[
    1020, // the row has changed since the transaction read it
    1047, // a Galera node that belongs to no majority
    1054, // an unknown column
    1064, // a syntax error
    1114, // a full table
    1142, // a command that the user may not use
    1146, // an unknown table
    1205, // a lock that was not available in time
    1213, // a deadlock, or a conflict that Galera found
    1290, // a read-only server
    1792, // a read-only transaction
    1836, // a read-only server
    3796, // Group Replication: a consistency level at a member that is not online
    3797, // Group Replication: the wait for earlier transactions failed
    3798, // Group Replication: the same for transactions at the level AFTER
    3799, // Group Replication: the plugin is stopping
    8002, // TiDB: a conflict after SELECT FOR UPDATE
    8005, // TiDB: a write conflict
    8022, // TiDB: a commit that was rolled back
    8028, // TiDB: a table that changed during the transaction
    9007, // TiDB: a write conflict
];

/// Error number of a deadlock, or of a conflict that Galera has found.
const CONFLICT: u16 = 1213;

/// Error number of a row whose key exists.
const DUPLICATE: u16 = 1062;

/// Returns what an error means for a statement that makes changes last.
fn refusal(error: Error) -> Refusal {
    let text = explain(&error);
    match error {
        Error::Server(said) => meaning(said.code, text),
        _ => Refusal::Unknown(text),
    }
}

fn explain(error: &Error) -> String {
    match error {
        Error::Server(said) => format!("{}: {}", said.code, said.message),
        Error::Io(IoError::Io(cause)) => cause.to_string(),
        other => other.to_string(),
    }
}

fn meaning(number: u16, text: String) -> Refusal {
    match number {
        DUPLICATE => Refusal::Duplicate(text),
        number if UNDONE.contains(&number) => Refusal::Undone(text),
        _ => Refusal::Unknown(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_is_undone_only_after_numbers_that_say_so() {
        for number in [1020, 1047, 1205, 1213, 1290, 3796, 8022, 9007] {
            let undone = Refusal::Undone(String::new());
            assert_eq!(meaning(number, String::new()), undone, "{number}");
        }
        assert_eq!(
            meaning(1062, String::new()),
            Refusal::Duplicate(String::new())
        );
        // A server that shuts down, an error of TiKV, an error during COMMIT, a statement that was
        // stopped, commits that a group may have received, and time limits of PD and TiKV.
        for number in [1053, 1105, 1180, 1317, 3100, 3101, 9001, 9002, 9005] {
            let unknown = Refusal::Unknown(String::new());
            assert_eq!(meaning(number, String::new()), unknown, "{number}");
        }
        let lost = std::io::Error::from(std::io::ErrorKind::ConnectionReset);
        assert!(matches!(refusal(lost.into()), Refusal::Unknown(_)));
    }
}
