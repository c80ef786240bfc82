//! Workload `wr`: transactions that write registers and read them. No value is written twice.

use checker::Checker;

use crate::append::{Append, Mix};
use crate::generator::{Generator, Request};
use crate::op::Step;
use crate::{Load, Terms, Workload};

/// Workload in which transactions on registers must take effect one after the other, in real time.
/// A read shows only one value, so the check finds less than that of [`Append`].
pub struct Wr;

impl Workload for Wr {
    fn name(&self) -> &'static str {
        "wr"
    }

    fn about(&self) -> &'static str {
        "transactions of up to four steps that write registers and read them, for databases without lists, checked as strictly serializable"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["txn"]
    }

    fn generator(&self, settings: &Load) -> Box<dyn Generator> {
        Box::new(Mix::new(settings, Step::Write, None))
    }

    fn final_reads(&self, settings: &Load) -> Vec<Request> {
        Append.final_reads(settings)
    }

    fn checkers_under(&self, terms: &Terms) -> Vec<Box<dyn Checker>> {
        Append.checkers_under(terms)
    }
}
