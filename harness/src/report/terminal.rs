//! The verdict of a run as text on standard output.

use std::io::Write;
use std::path::Path;

use checker::{Valid, Verdict};

use crate::checks::plain;
use crate::metrics::fault_windows::Window;
use crate::report::incident;
use crate::report::{self, Run, power_loss};
use crate::store;
use crate::util::exit::RunVerdict;
use crate::util::program;
use crate::util::stdout::shown;
use crate::util::terminal::{Colour, paint};

/// Prints the verdict, the result of each check, and the path of the report.
pub(crate) fn print(run: &Run, folder: &Path) {
    // Printing fails if the reader has closed the pipe. The verdict is also in its file and in the
    // exit code.
    let _ = write_verdict(run, folder, &mut std::io::stdout().lock());
}

/// Says what went wrong first in a run, when, and under which fault.
pub fn first_incident(run: &Run) -> Option<String> {
    let windows = Window::all(&run.injections, u64::MAX);
    Some(incident::first(run, &incident::all(run))?.clause(&windows))
}

pub(super) fn write_verdict(run: &Run, folder: &Path, out: &mut impl Write) -> std::io::Result<()> {
    let (word, colour) = match run.verdict {
        RunVerdict::Valid => ("VALID", Colour::Good),
        RunVerdict::Invalid => ("INVALID", Colour::Bad),
        RunVerdict::Unknown => ("UNKNOWN", Colour::Doubtful),
        RunVerdict::NotLive => ("SERVICE LEVEL OR RECOVERY BROKEN", Colour::Bad),
        RunVerdict::NodeFailed => ("NODE FAILED", Colour::Bad),
        RunVerdict::Aborted(_) => ("FAILED", Colour::Bad),
    };
    writeln!(out, "{}", paint(word, colour))?;
    let incidents = incident::all(run);
    let windows = Window::all(&run.injections, u64::MAX);
    let first = incident::first(run, &incidents);
    for note in &run.notes {
        line(out, &format!("  {note}"))?;
    }
    if !run.plan.target.bugs.is_empty() {
        let valid = run
            .verdicts
            .iter()
            .map(|verdict| verdict.valid)
            .max()
            .unwrap_or(Valid::Unknown);
        line(out, &format!("  {}", report::planted(&run.plan, valid)))?;
    }
    let mut verdicts: Vec<&Verdict> = run.verdicts.iter().collect();
    verdicts.sort_by_key(|verdict| !first.is_some_and(|one| std::ptr::eq(one.verdict, *verdict)));
    for verdict in verdicts {
        let mark = match verdict.valid {
            // This check only reports figures, so it can neither pass nor fail.
            Valid::Yes if verdict.checker == "availability" => "--",
            Valid::Yes => "ok",
            Valid::Unknown => "??",
            Valid::No => "XX",
        };
        let (checker, summary) = (&verdict.checker, plain(&verdict.summary));
        line(out, &format!("  {mark} {checker}: {summary}"))?;
        // Of many violations the simplest is enough. Each node that is down has its own cause.
        let mut own = (incidents.iter()).filter(|one| std::ptr::eq(one.verdict, verdict));
        let most = if verdict.violations.is_empty() {
            usize::MAX
        } else {
            1
        };
        for incident in own.clone().take(most) {
            if incident.at_ns.is_some() {
                line(out, &format!("     {}", incident.clause(&windows)))?;
            }
            if let Some(loss) = power_loss::behind(run, incident).first() {
                line(out, &format!("     {}", loss.sentence(incident.said())))?;
            }
        }
        let simplest = own.find_map(|incident| incident.violation());
        if let Some(violation) = simplest.or(verdict.violations.first()) {
            let (anomaly, explanation) = (&violation.anomaly, &violation.explanation);
            for part in format!("{anomaly}: {explanation}").lines() {
                line(out, &format!("     {part}"))?;
            }
        }
    }
    let acted = run
        .injections
        .iter()
        .filter(|injection| injection.effect.is_some())
        .count();
    writeln!(
        out,
        "  faults: {} injected, {acted} with a measured effect",
        run.injections.len()
    )?;
    for untested in &run.not_tested {
        line(out, &format!("  not tested: {untested}"))?;
    }
    let report = folder.join(store::REPORT);
    // A path that is not valid UTF-8 must be quoted, or users could not paste it into a shell.
    let report = match report.to_str() {
        Some(text) => text.to_owned(),
        None => program::quoted_path(&report),
    };
    line(out, &format!("  report: {report}"))?;
    line(out, &format!("  repeat: {}", run.plan.origin.command))
}

/// Prints a line. It can contain keys, names and errors from outside, so it is made safe for
/// terminals.
fn line(out: &mut impl Write, text: &str) -> std::io::Result<()> {
    writeln!(out, "{}", shown(text))
}
