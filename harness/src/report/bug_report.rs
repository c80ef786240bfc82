//! A finding as a bug report in Markdown.

use crate::findings::{Claim, Finding};
use crate::util::markdown::cell;

/// Returns the report.
pub fn bug_report(finding: &Finding) -> String {
    let mut paragraphs = vec![
        finding.symptom().title(),
        finding.example().evidence().into(),
    ];
    paragraphs.extend(finding.reproduction());
    paragraphs.extend(finding.examination.claims().iter().map(Claim::sentence));

    format!(
        "# {}\n",
        Vec::from_iter(paragraphs.iter().map(|text| cell(text))).join("\n\n")
    )
}
