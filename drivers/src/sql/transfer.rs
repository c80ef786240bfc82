//! The verb `transfer`, which moves money between two accounts.

use super::answers::{changed, number};
use super::statements::Statements;
use super::template::{Values, of};
use super::{Client, Connection, Refusal};
use crate::Answer;

impl<C: Connection> Client<C> {
    /// Reads both balances, computes here, and writes both. `SET value = value + 5` would be safe at every isolation
    /// level, and so test none.
    pub(super) async fn move_money(
        &mut self,
        statements: &Statements,
        changes: [(&String, i64); 2],
    ) -> Result<Answer, Refusal> {
        self.begin().await?;
        let mut writes = Vec::new();
        for (key, change) in changes {
            let rows = self.steps(&statements.transfer_read.fill(of(key))).await?;
            let value = Some(
                number(&rows, self.values(key))?
                    .unwrap_or(0)
                    .saturating_add(change),
            );
            writes.push(statements.txn_write.fill(Values {
                value,
                ..self.values(key)
            }));
        }
        for write in writes {
            changed(&self.steps(&write).await?)?;
        }
        self.commit(true).await?;
        Ok(Answer::Done)
    }
}
