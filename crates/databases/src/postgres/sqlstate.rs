//! Maps PostgreSQL's error codes (SQLSTATE) to the outcome of a write.
//!
//! The client `postgres` of the workspace `drivers` compiles this file too, so it imports nothing.
//!
//! The table classifies the errors of a `COMMIT`, or of a statement outside a transaction. A write counts as *not done*
//! (`fail`) only after an error of severity `ERROR`, which [aborts the
//! command](https://www.postgresql.org/docs/current/runtime-config-logging.html#RUNTIME-CONFIG-SEVERITY-LEVELS). Once a
//! transaction has committed, the server panics rather than report an `ERROR` (`RecordTransactionAbort` in `xact.c`).
//!
//! | SQLSTATE | meaning | outcome | source |
//! |---|---|---|---|
//! | none, with a `WARNING` | for example, the server committed locally, then shut down while waiting for its standby | unknown | [synchronous replication](https://www.postgresql.org/docs/current/warm-standby.html#SYNCHRONOUS-REPLICATION) |
//! | `40001`, `40P01`, others of class `40` | a transaction that was rolled back | not done | [CockroachDB](https://www.cockroachlabs.com/docs/stable/transaction-retry-error-reference) agrees |
//! | `40003` | the server does not know whether it committed | unknown | [CockroachDB](https://www.cockroachlabs.com/docs/stable/common-errors#result-is-ambiguous) |
//! | classes `0A`, `22`, `23`, `25`, `42`, `55` | an unsupported feature, invalid data, a constraint violation, a read-only server, an invalid statement, an unavailable lock | not done | |
//! | classes `53`, `54` | a full disk, no memory, a limit of the server | not done | a full WAL disk [causes a panic](https://www.postgresql.org/docs/current/diskusage.html#DISK-FULL), not an `ERROR` |
//! | any, with severity `FATAL` or `PANIC` | the session or the server ended | unknown | |
//! | all others, such as `08`, `57`, `58`, `XX` | lost connections, cancelled statements, system errors, internal errors | unknown | these errors may follow the commit |

/// Classes of the errors that abort a statement or a `COMMIT` before it takes effect. Any other class
/// may come after the commit, or from a database that gives it another meaning.
const UNDONE: &[&str] = &[
    "0A", // an unsupported feature
    "22", // wrong data
    "23", // a constraint
    "25", // a state of the transaction, such as "read only"
    "40", // a rollback
    "42", // syntax and access
    "53", // a full disk, or no memory. A server that cannot write a commit to its log panics instead.
    "54", // a limit of the server
    "55", // a lock that was not available
];

/// The one code of these classes that leaves the outcome open.
const COMPLETION_UNKNOWN: &str = "40003";

/// Returns true if a write has not happened and never will, after an error with this code.
///
/// That holds only if the severity was `ERROR` and the server went on: one that would have to undo a
/// commit reports the error and then panics (`RecordTransactionAbort`).
pub fn is_undone(code: &str) -> bool {
    code != COMPLETION_UNKNOWN && UNDONE.iter().any(|class| code.starts_with(class))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_module_comment_has_the_same_table() {
        let source = include_str!("sqlstate.rs");
        let table = source.split("| SQLSTATE |").nth(1).unwrap();
        let mut listed = Vec::new();
        for row in table.lines().take_while(|row| !row.is_empty()).skip(2) {
            let cells: Vec<&str> = row.split('|').map(str::trim).collect();
            let words = cells[1].split('`').skip(1).step_by(2);
            for code in words.filter(|word| word.len() == 2 || word.starts_with(char::is_numeric)) {
                assert_eq!(is_undone(code), cells[3] == "not done", "{code}");
                listed.push(code);
            }
        }
        let mut known = UNDONE.iter().chain([&COMPLETION_UNKNOWN]);
        assert!(known.all(|code| listed.contains(code)), "{listed:?}");
        assert!(!is_undone("") && !is_undone("ZZZZZ"));
    }
}
