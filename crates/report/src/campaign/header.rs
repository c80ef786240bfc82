//! The top of the page: the result of the night in one line.

use maud::{Output, ToHtml, html};

use crate::campaign::{CampaignPage, Search, tally, work};
use crate::story;
use console::counts::counted;
use console::excerpt::excerpt;
use console::exit::RunVerdict;
use verdict::findings::{State, Summary, Tolerance};

/// The result of a night for which [`why_too_early`] has a reason.
pub const TOO_EARLY: &str = "too early to tell";

/// Most characters of a run's sentence in the heading.
const LONGEST_REASON: usize = 240;

pub(super) struct Header<'a> {
    page: &'a CampaignPage<'a>,
    /// Class of the page's body, which colours it.
    pub(super) tone: &'static str,
    result: String,
    reason: String,
}

impl<'a> Header<'a> {
    pub(super) fn of(page: &'a CampaignPage<'a>) -> Header<'a> {
        let summary = page.summary;
        let header = |tone, result: &str, reason: String| Header {
            page,
            tone,
            result: result.into(),
            reason,
        };

        let failing: Vec<_> = summary
            .findings
            .iter()
            .filter(|finding| summary.fails(finding))
            .collect();
        if let [gravest, others @ ..] = failing.as_slice() {
            let more = match others.len() {
                0 => String::new(),
                count => format!(", and {}", counted(count, "more finding")),
            };
            let room = story::LONGEST_HEADLINE - format!("{}: {more}", gravest.state()).len();
            let title = story::clipped(&gravest.title(), room) + &more;
            return header("invalid", &gravest.state().to_string(), title);
        }

        let verdict = summary.verdict(Tolerance::Half);
        if verdict != RunVerdict::Valid {
            let tone = if verdict == RunVerdict::Unknown {
                "unknown"
            } else {
                "invalid"
            };
            let reason = match (summary.deciding_run(verdict), &summary.undecided) {
                (Some(run), _) => run.sentence.clone(),
                (None, Some(undecided)) => undecided.to_string(),
                (None, None) => "no run has a verdict".into(),
            };
            return header(tone, verdict.word(), excerpt(&reason, LONGEST_REASON));
        }

        if let Some(unproven) = summary.unproven().filter(|_| page.is_strict) {
            return header("unknown", "unknown", format!("nothing new, but {unproven}"));
        }

        if let Some(unfinished) = summary.unfinished_recovery() {
            return header(
                "unknown",
                "nothing new",
                excerpt(&unfinished, LONGEST_REASON),
            );
        }

        if let Some(reason) = why_too_early(summary, &Search::all(summary, page.cards)) {
            return header("unknown", TOO_EARLY, reason);
        }

        let runs = counted(summary.runs.len(), "run");
        match open_findings(summary) {
            0 if summary.findings.iter().any(|finding| finding.is_seen()) => header(
                "valid",
                "nothing new",
                format!("only known failures in {runs}"),
            ),
            0 => header("valid", "nothing found", format!("no failure in {runs}")),
            count => header(
                "unknown",
                "nothing new",
                format!("{} did not show in {runs}", counted(count, "open finding")),
            ),
        }
    }

    /// Returns `Campaign nightly: 12 valid, 1 invalid`.
    pub(super) fn title(&self) -> String {
        format!("{}: {}", self.name(), tally(&self.page.summary.runs))
    }

    fn name(&self) -> String {
        match self.page.shard {
            Some(shard) => format!("Campaign {}, part {shard}", self.page.name),
            None => format!("Campaign {}", self.page.name),
        }
    }
}

/// Says why a night without a new failure has tested too little to mean much. `None` if it has another result.
pub fn why_too_early(summary: &Summary<'_>, searches: &[Search<'_>]) -> Option<String> {
    let has_other_result = summary
        .findings
        .iter()
        .any(|finding| summary.fails(finding))
        || summary.verdict(Tolerance::Half) != RunVerdict::Valid
        || open_findings(summary) > 0;
    if has_other_result {
        return None;
    }

    let missing = Search::missing_basics(searches)?;
    let runs = counted(summary.runs.len(), "run");
    Some(format!("no new failure in {runs}, but {missing}"))
}

/// Counts the open findings that are not known.
fn open_findings(summary: &Summary<'_>) -> usize {
    let findings = summary.findings.iter();
    findings
        .filter(|finding| finding.state() == State::Open && finding.entry(summary.known).is_none())
        .count()
}

impl ToHtml for Header<'_> {
    fn append_html_to(&self, output: &mut Output) {
        let summary = self.page.summary;
        let systems = super::grouped(&summary.runs, |run| summary.name_of(&run.system));
        let name = self.name();
        let about: Vec<&str> = systems.into_keys().chain([name.as_str()]).collect();

        output.push(html! {
            header.verdict {
                p.run { (about.join(" · ")) }
                h1 { strong { (self.result) ":" } " " (self.reason) }
                p { (self.page.state) }
                @if let Some(work) = work(&summary.runs) { p { "Tested: " (work) "." } }
                @if let Some(lines) = summary.fatal_lines() { p { (lines) } }
            }
        });
    }
}
