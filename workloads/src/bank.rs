//! Workload `bank`: clients move money between accounts, and read all accounts in one transaction.

use checker::invariants::{Invariant, Invariants};
use checker::{Checker, History, Verdict};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use smol_str::{SmolStr, format_smolstr};

use crate::generator::{Context, Generator, Next, Request, at_every_node};
use crate::op::{Op, ReadWriteTxn, Step};
use crate::translate::{Translated, translate, undecided};
use crate::{Load, Terms, Workload, draw};

/// Workload in which each read of all accounts finds the same total. It needs snapshot isolation.
///
/// Accounts begin empty and may go into debt. So the total is 0, and no database needs to be filled first.
pub struct Bank;

/// Name of the workload and of its check.
pub const NAME: &str = "bank";

/// Maximum number of accounts. One transaction reads them all, and databases limit its length.
const ACCOUNTS: usize = 32;

/// Maximum amount of a transfer. With small amounts, two mistakes would often cancel each other.
const AMOUNT: i64 = 100;

fn accounts(load: &Load) -> Vec<SmolStr> {
    let numbers = 0..load.keys.clamp(2, ACCOUNTS);
    numbers.map(|number| format_smolstr!("a{number}")).collect()
}

fn read(accounts: &[SmolStr]) -> Op {
    ReadWriteTxn(accounts.iter().cloned().map(Step::Read).collect())
}

impl Workload for Bank {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "SQL transactions move money between accounts; each read of all accounts must find the same total"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["txn", "transfer"]
    }

    fn generator(&self, load: &Load) -> Box<dyn Generator> {
        Box::new(Transfers {
            accounts: accounts(load),
            reads: draw::reads(load, 0.5),
            rng: StdRng::seed_from_u64(load.seed),
        })
    }

    fn final_reads(&self, load: &Load) -> Vec<Request> {
        at_every_node([read(&accounts(load))], load)
    }

    fn checkers_under(&self, _terms: &Terms) -> Vec<Box<dyn Checker>> {
        vec![Box::new(Total)]
    }
}

struct Transfers {
    accounts: Vec<SmolStr>,
    reads: f64,
    rng: StdRng,
}

impl Generator for Transfers {
    fn next(&mut self, _context: &Context) -> Next {
        let count = self.accounts.len();
        let from = self.rng.random_range(0..count);
        let to = (from + self.rng.random_range(1..count)) % count;
        let op = match self.rng.random_bool(self.reads) {
            true => read(&self.accounts),
            false => Op::Transfer {
                from: self.accounts[from].clone(),
                to: self.accounts[to].clone(),
                amount: self.rng.random_range(1..=AMOUNT),
            },
        };
        Next::invoke(op)
    }
}

/// Check that each read finds a total of 0.
struct Total;

impl Checker for Total {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, history: &History) -> Verdict {
        match as_bank(history) {
            Ok((bank, true)) => Invariants::of(Invariant::Bank { allows_debts: true }).check(&bank),
            // An empty bank has the right total, too.
            Ok((_, false)) => undecided(NAME, "no read found any money in the accounts"),
            Err(reason) => undecided(NAME, &reason),
        }
    }
}

/// Translates transactions into reads of all balances. Also returns true if any balance was not 0.
fn as_bank(history: &History) -> Result<(History, bool), String> {
    let mut has_money = false;
    let mut bank = translate(history, |operation| {
        let (f, argument, answer) = match history.verb(operation).as_str() {
            "transfer" => {
                let transfer = history.argument(operation).to_value();
                ("transfer", transfer.clone(), transfer)
            }
            "txn" => {
                let steps = history.answer(operation).map(|steps| steps.to_value());
                let steps = steps.iter().filter_map(Value::as_array).flatten();
                let balances = steps.map(|step| {
                    let balance = Some(&step[2]).filter(|balance| !balance.is_null());
                    let balance = balance.cloned().unwrap_or(json!(0));
                    has_money |= balance != 0;
                    (step[1].as_str().unwrap_or_default().to_owned(), balance)
                });
                ("read", Value::Null, Value::Object(balances.collect()))
            }
            _ => return None,
        };
        Some(Translated {
            f,
            key: None,
            argument,
            answer,
        })
    })?;
    bank.begin_with("0")?;
    Ok((bank, has_money))
}
