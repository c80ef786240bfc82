//! Meaning of PostgreSQL's errors for the outcome of a statement: certainly undone, or unknown.

use crate::postgres::{sqlstate, wire};
use cluster::deployment::Error;

/// Returns the outcome of a statement that ended with `error`. Every statement is a transaction of
/// its own.
pub(super) fn after(error: wire::Error) -> Error {
    match error {
        wire::Error::NotConnected(why) => Error::Definite(why),
        wire::Error::Refused(refusal) => {
            match refusal.of_statement && sqlstate::is_undone(&refusal.code) {
                true => Error::Definite(refusal.to_string()),
                false => Error::Indefinite(refusal.to_string()),
            }
        }
        wire::Error::Lost(why) => Error::Indefinite(why),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::Refusal;

    #[test]
    fn an_error_is_certain_only_where_the_statement_is_undone() {
        let said = |code: &str, of_statement: bool| {
            let refusal = Refusal {
                code: code.into(),
                text: String::new(),
                of_statement,
            };
            matches!(after(wire::Error::Refused(refusal)), Error::Definite(_))
        };
        // These errors come from a read-only standby, a deadlock and a full disk.
        for code in ["25006", "40P01", "53100"] {
            assert!(said(code, true), "{code}");
            // If the disk is full while the server writes a commit to its log, the error is a
            // PANIC.
            assert!(!said(code, false), "{code}");
        }
        for code in ["08006", "08007", "40003", "57014", "57P01", "XX000", ""] {
            assert!(!said(code, true), "{code}");
        }
        let lost = after(wire::Error::Lost(String::new()));
        assert!(matches!(lost, Error::Indefinite(_)));
    }
}
