//! What a single check has found. Each constructor decides the symptom of one kind of failure.

use std::collections::BTreeSet;
use std::fs::File;
use std::ops::RangeInclusive;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use checker::{AnomalyKind, Violation, terminal};

use crate::failures::anomalies::Loss;
use crate::failures::{Alias, Class, Records, Report, Symptom, incidents, legacy, output, wording};
use records::result::account::{self, Incident};
use records::result::details::Kept;
use records::result::excuse::{Excuse, Excused};
use records::result::failure::keys::{
    IN_PLACE, anomaly_symptom, call_key, obstacle_key, with_cause,
};
use records::result::liveness::{Breach, Rule};
use records::run::assertions::Counterexample;
use records::run::cause::{Cause, End, Kind, LogLine, Obstacle, Sign, Site, Status, Unrecovered};
use records::run::injection::Injection;

/// Length in bytes of the longest line that an entry's pattern sees.
const LONGEST_LINE: usize = 2000;
/// An acknowledgement may reach its client this long after its node has lost power.
const ARRIVES_WITHIN_NS: u64 = 1_000_000_000;
const AFTER_ALL_FAULTS_NS: u64 = u64::MAX;

/// A failure as one check sees it. Other checks may see the same event.
#[derive(Clone, Debug)]
pub struct Detection {
    /// Its service follows later from `node`.
    pub(super) symptom: Symptom,
    pub(super) report: Report,
    /// Name of the node that failed.
    pub(super) node: Option<String>,
    /// When it happened, in nanoseconds since the run began.
    pub(super) time_ns: Option<RangeInclusive<u64>>,
    pub(super) source: Source,
    /// Its kind, node, key, times and evidence. [`incidents::date`] adds what only the history shows.
    pub(super) incident: Incident,
    pub(super) violation: Option<Violation>,
    /// True if an earlier detection of its check has the same cause. The result of the check lists only that one.
    pub(super) is_repeat: bool,
    /// The times in which its writes were lost.
    pub(super) lost_within_ns: Vec<RangeInclusive<u64>>,
    pub(super) excuse: Option<Excuse>,
}

/// What can tie a detection to those of other checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// Operations that contradict each other.
    History {
        loss: Loss,
        /// Events that completed them.
        events: Vec<u64>,
        /// Key or object that they work on.
        object: Option<String>,
        /// Writes that are certainly lost, each as the event that acknowledged it, and its key.
        lost: Vec<(u64, Option<String>)>,
    },
    /// An assertion, and the call in which it failed.
    Assertion {
        message: String,
        call: Option<String>,
    },
    /// A command, with the cause in its output.
    Command { cause: String, call: Option<String> },
    /// The wait for the recovery.
    Recovery,
    /// A panic or a fatal signal at the start.
    Panic,
    /// Nothing does.
    Other,
}

impl Detection {
    fn new(symptom: Symptom, what: &str, explanation: &str) -> Detection {
        let report = Report {
            what: what.into(),
            lines: vec![terminal::shortened(explanation, LONGEST_LINE).into()],
            ..Report::default()
        };

        Detection {
            symptom,
            report,
            node: None,
            time_ns: None,
            source: Source::Other,
            incident: Incident::default(),
            violation: None,
            is_repeat: false,
            lost_within_ns: Vec::new(),
            excuse: None,
        }
    }

    fn of_violation(
        symptom: Symptom,
        kind: fn(String) -> account::Kind,
        violation: &Violation,
    ) -> Detection {
        let mut detection = Detection::new(symptom, &violation.anomaly, &violation.explanation);
        detection.incident.kind = kind(violation.anomaly.clone());
        detection.violation = Some(violation.clone());
        detection
    }

    /// Says where and when it showed, if no operation of a client does.
    #[must_use]
    pub fn seen(mut self, node: Option<String>, time_ns: Option<u64>) -> Detection {
        self.incident.node_id = node;
        self.incident.at_ns = time_ns;
        self.incident.certain_ns = time_ns;
        self
    }

    /// Names the read that first showed a wrong old key. No later fault has taken it.
    #[must_use]
    pub(crate) fn first_read(mut self, node: &str, ended_ns: u64) -> Detection {
        for time_ns in &mut self.lost_within_ns {
            *time_ns = ended_ns.min(*time_ns.start())..=ended_ns;
        }
        self.seen(Some(node.into()), Some(ended_ns))
    }

    /// Notes when a lost old key was last right. A later reply of its node says nothing about that key.
    #[must_use]
    pub(crate) fn right_at(mut self, right_ns: u64) -> Detection {
        self.incident.right_ns = Some(right_ns);
        self
    }

    /// Returns the time of its first sign.
    pub(crate) fn began_ns(&self) -> Option<u64> {
        self.incident.began_ns()
    }

    /// Says in which time a loss of data would explain it.
    #[must_use]
    pub(crate) fn spanning(mut self, time_ns: RangeInclusive<u64>) -> Detection {
        self.time_ns = Some(time_ns);
        self
    }

    fn lasting(mut self, time_ns: RangeInclusive<u64>, words: &str) -> Detection {
        self.incident.at_ns = Some(*time_ns.start());
        self.incident.certain_ns = Some(*time_ns.end());
        self.incident.explanation = Some(words.into());
        self.time_ns = Some(time_ns);
        self
    }

    /// Describes a failure that has neither a violation nor a log line.
    fn unnamed(symptom: Symptom, what: &str, summary: &str) -> Detection {
        let mut detection = Detection::new(symptom, what, summary);
        detection.report.aliases = vec![Alias::Name(legacy::UNNAMED.into())];
        detection
    }

    /// Names the check that found it.
    #[must_use]
    pub fn by(mut self, check: &str) -> Detection {
        self.report.check = check.into();
        self
    }

    /// Notes that an earlier detection of its check has the same cause.
    #[must_use]
    pub(crate) fn repeated(mut self) -> Detection {
        self.is_repeat = true;
        self
    }

    /// Marks it as no failure of the database. An earlier excuse stays.
    pub(crate) fn excuse_with(&mut self, excuse: Option<Excuse>) {
        self.excuse = self.excuse.take().or(excuse);
    }

    /// Returns why it does not count. `None` if it does.
    pub(crate) fn excuse(&self) -> Option<&Excuse> {
        self.excuse.as_ref()
    }

    /// Returns its record in `verdict.json`, if it does not count.
    pub(crate) fn excused(&self) -> Option<Excused> {
        Some(Excused {
            excuse: self.excuse.clone()?,
            check: self.report.check.clone(),
            symptom: self.symptom.clone(),
        })
    }

    /// Returns the violation that the result of its check lists for it.
    pub(crate) fn listed_violation(&self) -> Option<&Violation> {
        if self.is_repeat || self.excuse.is_some() {
            return None;
        }
        self.violation.as_ref()
    }

    pub(crate) fn class(&self) -> Class {
        self.symptom.class
    }

    /// Returns the moment at which it showed, if its check knows that.
    pub(crate) fn at_ns(&self) -> Option<u64> {
        self.incident.at_ns
    }

    /// Returns true if the wait for the recovery has found it.
    pub(crate) fn is_of_recovery(&self) -> bool {
        self.source == Source::Recovery
    }

    /// Adds the place of a command's crash to its key. It may be empty.
    #[must_use]
    pub fn at(mut self, place: &[String]) -> Detection {
        if place.is_empty() {
            return self;
        }

        self.keep_symptom_as_alias();
        self.symptom.key += &in_place(place);
        self.report.site = Some(Site {
            functions: place.to_vec(),
            ..Site::default()
        });
        self
    }

    /// Notes that earlier releases stopped at its present symptom, unless they gave it yet another one.
    pub(super) fn keep_symptom_as_alias(&mut self) {
        let aliases = &mut self.report.aliases;
        if !aliases
            .iter()
            .any(|alias| matches!(alias, Alias::Unplaced(_)))
        {
            aliases.push(Alias::Unplaced(self.symptom.clone()));
        }
    }

    /// Returns the name of the check that found it.
    pub fn check(&self) -> &str {
        &self.report.check
    }

    /// Returns the key of its symptom.
    pub fn key(&self) -> &str {
        &self.symptom.key
    }

    /// Describes a contradiction in the history.
    pub fn anomaly(violation: &Violation) -> Detection {
        let essential = violation
            .operations
            .iter()
            .filter(|operation| operation.essential);
        let ends_ns = essential.clone().filter_map(|operation| operation.end_ns);
        let events: Vec<u64> = essential
            .filter_map(|operation| operation.complete)
            .collect();

        // The later operations only reveal a loss, and may reveal other bugs too.
        let loss = Loss::shown_by(violation.kind());
        let object = violation.key.as_deref().map(String::from);
        let write = events.iter().min().filter(|_| loss.is_certain());
        let lost = Vec::from_iter(write.map(|event| (*event, object.clone())));

        let kind: fn(String) -> account::Kind = match violation.kind() {
            _ if loss.is_certain() => account::Kind::Undone,
            Some(AnomalyKind::NotLinearizable) => |_| account::Kind::NoOrder,
            _ => account::Kind::Anomaly,
        };

        let symptom = anomaly_symptom(&violation.anomaly);
        Detection {
            time_ns: ends_ns
                .clone()
                .min()
                .zip(ends_ns.max())
                .map(|(first, last)| first..=last),
            source: Source::History {
                loss,
                events,
                object,
                lost,
            },
            ..Detection::of_violation(symptom, kind, violation)
        }
    }

    /// Describes the writes that are missing at the end. The `violations` explain only some.
    pub fn lost_writes(violations: &[Violation], kept: &Kept) -> Vec<Detection> {
        let mut detections: Vec<Detection> = violations.iter().map(Detection::anomaly).collect();
        for detection in &mut detections {
            if matches!(
                detection.source,
                Source::History {
                    loss: Loss::Missing,
                    ..
                }
            ) {
                detection.incident.kind = account::Kind::Gone {
                    lost: kept.lost.len() as u64,
                    acknowledged: kept.acknowledged,
                };
            }
        }

        if let Some(first) = detections.first_mut()
            && let Source::History { lost, .. } = &mut first.source
        {
            lost.extend(
                kept.lost
                    .iter()
                    .map(|write| (write.event, Some(write.key.clone()))),
            );

            // Of all these writes, the fewest faults can have taken the last one.
            let forbidden = kept.lost.iter().filter(|write| write.beyond.is_some());
            let last_ns = forbidden
                .map(|write| write.time_ns.saturating_sub(ARRIVES_WITHIN_NS))
                .max();
            first
                .lost_within_ns
                .extend(last_ns.map(|from_ns| from_ns..=u64::MAX));
        }
        detections
    }

    /// Describes an old key with a wrong answer, which was last written at `written_ns`. The history lacks its operations.
    pub(crate) fn old_key(
        kind: AnomalyKind,
        key: &str,
        written_ns: u64,
        explanation: &str,
    ) -> Detection {
        let loss = Loss::shown_by(Some(kind));
        let mut detection = Detection::new(anomaly_symptom(kind.name()), kind.name(), explanation);

        detection.incident.key = Some(key.into());
        detection.incident.explanation = Some(explanation.into());
        detection
            .lost_within_ns
            .extend(loss.is_certain().then_some(written_ns..=u64::MAX));
        detection.source = Source::History {
            loss,
            events: Vec::new(),
            object: Some(key.into()),
            lost: Vec::new(),
        };
        detection
    }

    /// Notes that the lost write was durable before the first fault. No power loss has taken it, whatever files it damaged.
    #[must_use]
    pub(crate) fn of_durable_write(mut self) -> Detection {
        self.lost_within_ns = vec![AFTER_ALL_FAULTS_NS..=AFTER_ALL_FAULTS_NS];
        self
    }

    /// Describes a violation whose name is its key.
    pub fn named(class: Class, violation: &Violation) -> Detection {
        let symptom = Symptom::new(class, &violation.anomaly);
        let kind = match class {
            Class::Invariant => account::Kind::Invariant,
            _ => account::Kind::Anomaly,
        };
        Detection::of_violation(symptom, kind, violation)
    }

    /// Describes a failure that only the summary of its check explains.
    pub fn summarized(class: Class, key: &str, summary: &str) -> Detection {
        Detection::unnamed(
            Symptom::new(class, key),
            &wording::of_sentence(summary),
            summary,
        )
    }

    /// Describes a failure of which a check says nothing but its summary. That gives the key too.
    pub(crate) fn unexplained(class: Class, summary: &str) -> Detection {
        Detection::summarized(class, &wording::of_sentence(summary), summary)
    }

    /// Describes a counterexample of the assertion with this message.
    pub fn assertion(message: &str, example: &Counterexample, violation: &Violation) -> Detection {
        let cause = output::cause_in_details(&example.details);
        let key = with_cause(&wording::with_secrets_as_data(message), &cause);
        let symptom = Symptom::new(Class::Assertion, key);

        Detection {
            node: example.origin.node.clone(),
            source: Source::Assertion {
                message: message.into(),
                call: example.origin.call.clone(),
            },
            ..Detection::of_violation(symptom, account::Kind::OwnTest, violation)
                .seen(example.origin.node.clone(), Some(example.time_ns))
        }
    }

    /// Describes a failed call, which is the operation of `violation`.
    pub fn call(violation: &Violation, output: &str) -> Detection {
        let cause = output::cause_in_output(output);
        let symptom = Symptom::new(Class::Command, call_key(&violation.anomaly, &cause));
        let call = violation.operations.first();

        Detection {
            node: call.and_then(|call| call.node.as_deref()).map(String::from),
            time_ns: call.and_then(|call| Some(call.start_ns..=call.end_ns?)),
            source: Source::Command {
                cause,
                call: call.and_then(|call| call.words.clone()),
            },
            ..Detection::of_violation(symptom, account::Kind::OwnTest, violation)
        }
        .formerly(call_key(
            &violation.anomaly,
            &output::former_cause_in_output(output),
        ))
    }

    /// Notes the key that earlier releases gave it.
    fn formerly(mut self, key: String) -> Detection {
        if key != self.symptom.key {
            let symptom = Symptom::new(self.symptom.class, key);
            self.report.aliases.push(Alias::Unplaced(symptom));
        }
        self
    }

    /// Describes a failed command of the table `checks`.
    pub fn own_check(name: &str, output: &str, summary: &str) -> Detection {
        let cause = output::cause_in_output(output);
        let key = with_cause(name, &cause);

        Detection {
            source: Source::Command { cause, call: None },
            ..Detection::summarized(Class::Command, &key, summary)
        }
        .formerly(with_cause(name, &output::former_cause_in_output(output)))
    }

    /// Describes why a node ended or did not recover. `None` if it still runs, and has logged no error.
    pub fn cause(cause: &Cause, directory: &Path) -> Option<Detection> {
        let end = cause
            .end
            .clone()
            .or_else(|| legacy::end_of(cause.exit.as_deref()?));

        let line = cause
            .line
            .as_ref()
            .filter(|line| is_reason(line, end.as_ref()));
        let symptom = placed_symptom(end.as_ref(), cause.line.as_ref(), &cause.site.functions)?;

        let probed_line = cause
            .probed
            .as_ref()
            .map_or(&cause.line, |probed| &probed.line);
        let probed_symptom = placed_symptom(end.as_ref(), probed_line.as_ref(), &[]);

        // Entries without a class have the words of the line that earlier releases quoted.
        let former = legacy::FormerCause::of(cause, end.as_ref());
        let former_line = former.line.filter(|_| !former.is_survived);
        let name = |line: Option<&LogLine>| {
            line.map(|line| wording::normalized(&line.message))
                .or(cause.exit.clone())
        };
        let what = name(line.or(former_line))?;
        let former_name = if former.is_survived {
            None
        } else {
            legacy::former_name(cause.kind, former_line).or_else(|| name(former_line))
        };

        let lines = Vec::from_iter(
            [
                line,
                former_line.filter(|former| line.is_none_or(|line| line.offset != former.offset)),
            ]
            .into_iter()
            .flatten()
            .flat_map(|line| quoted_and_raw(line, directory)),
        );

        let aliases = [
            former_name
                .filter(|former| *former != what)
                .map(Alias::Name),
            former.alias_beside(&symptom),
            probed_symptom
                .filter(|probed| *probed != symptom)
                .map(Alias::Placed),
        ];

        let routine = former_line.filter(|_| line.is_none());
        let report = Report {
            aliases: aliases.into_iter().flatten().collect(),
            site: Some(cause.site.clone()),
            what,
            exit: cause.exit.clone(),
            shown: end
                .as_ref()
                .zip(routine)
                .map(|(end, line)| format!("{end}, and last printed: {}", line.text)),
            status: end.map(|end| end.to_string()),
            lines,
            ..Report::default()
        };

        Some(Detection {
            symptom,
            report,
            incident: incidents::of_cause(cause),
            violation: None,
            is_repeat: false,
            lost_within_ns: Vec::new(),
            excuse: None,
            node: Some(cause.node.clone()),
            time_ns: Some(cause.time_ns..=cause.time_ns),
            source: if cause.kind == Kind::FailedRecovery {
                Source::Recovery
            } else {
                Source::Other
            },
        })
    }

    /// Describes a line that fails a run although its node went on.
    pub fn forbidden_line(cause: &Cause, directory: &Path) -> Option<Detection> {
        let mut detection = Detection::cause(cause, directory)?;
        detection.symptom.class = Class::Logged;

        // No earlier release has reported it.
        let aliases = &mut detection.report.aliases;
        aliases.retain(|alias| matches!(alias, Alias::Placed(_)));
        Some(detection)
    }

    /// Describes a failed recovery: by the errors in the logs, or else by the state of the cluster.
    pub fn failed_recovery(causes: &[Cause], summary: &str, run: Records<'_>) -> Vec<Detection> {
        let with_incident = |mut detection: Detection| {
            detection.incident =
                incidents::of_failed_recovery(detection.node.as_ref(), causes, run);
            detection
        };

        let explained: Vec<Detection> = causes
            .iter()
            .filter_map(|cause| Detection::cause(cause, run.directory))
            .map(with_incident)
            .collect();
        if !explained.is_empty() {
            return explained;
        }

        let problem = run
            .ending
            .and_then(|ending| ending.not_recovered.as_deref());
        let what = wording::of_sentence(problem.unwrap_or(legacy::UNNAMED));
        let obstacles = match run.ending {
            Some(ending) if !ending.obstacles.is_empty() => ending.obstacles.clone(),
            ending => vec![Obstacle {
                node: ending.and_then(|ending| ending.silent.first().cloned()),
                ..legacy::obstacle_in(problem.unwrap_or(summary))
            }],
        };

        let former = causes
            .iter()
            .find_map(|cause| legacy::FormerCause::of(cause, None).symptom);
        let describe = |obstacle: &Obstacle| {
            let symptom = Symptom::new(Class::NoRecovery, obstacle_key(obstacle));
            let mut detection = Detection::unnamed(symptom, &what, summary);

            detection.node.clone_from(&obstacle.node);
            detection.source = Source::Recovery;
            let aliases = &mut detection.report.aliases;
            aliases.extend(former.clone().map(Alias::Survived));
            if obstacle.state == Unrecovered::Refuses {
                let silent = Symptom::new(Class::NoRecovery, Unrecovered::Silent.to_string());
                aliases.push(Alias::Placed(silent));
            }
            detection
        };
        obstacles.iter().map(describe).map(with_incident).collect()
    }

    /// Describes a time in which a connected majority served nobody.
    pub fn outage(time_ns: RangeInclusive<u64>, summary: &str, run: Records<'_>) -> Detection {
        let mut outage =
            Detection::unnamed(Symptom::only(Class::Outage), "", summary).lasting(time_ns, summary);
        outage.report.what = legacy::name_of_outage(outage.faults_meanwhile(run));
        outage
    }

    /// Describes a time in which a healthy core broke a promise. Without a `key` it is a plain outage.
    pub fn breach(
        breach: &Breach,
        key: Option<&str>,
        summary: &str,
        run: Records<'_>,
    ) -> Detection {
        let time_ns = breach.from_ns..=breach.to_ns;
        let Some(key) = key else {
            return Detection::outage(time_ns.clone(), summary, run)
                .lasting(time_ns, &breach.words);
        };

        let class = match breach.rule {
            Rule::Serves => Class::Outage,
            // The same bug fails the recovery if it strikes at the end of a run.
            Rule::CatchesUp => Class::NoRecovery,
            Rule::LeaderStays | Rule::ActionWorks => Class::Calm,
        };
        Detection::new(Symptom::new(class, key), key, summary).lasting(time_ns, &breach.words)
    }

    /// Describes each limit of the service level that a run has broken.
    pub fn broken_limits(limits: &BTreeSet<String>, summary: &str) -> Vec<Detection> {
        let what = format!(
            "{} beyond the limit",
            Vec::from_iter(limits.clone()).join(" and ")
        );
        let of_limit = |limit: &String| {
            Detection::unnamed(Symptom::new(Class::ServiceLevel, limit), &what, summary)
        };

        limits.iter().map(of_limit).collect()
    }

    /// Returns the faults that were active in the middle of its time.
    pub(super) fn faults_meanwhile<'a>(
        &self,
        run: Records<'a>,
    ) -> impl Iterator<Item = &'a Injection> + use<'a> {
        let middle_ns = self
            .time_ns
            .as_ref()
            .map_or(0, |time| time.start().midpoint(*time.end()));

        run.injections.iter().filter(move |injection| {
            injection
                .injected_ns
                .is_some_and(|[began, _]| began <= middle_ns)
                && injection
                    .healed_ns
                    .is_none_or(|[_, ended]| middle_ns <= ended)
        })
    }
}

fn in_place(place: &[String]) -> String {
    format!("{IN_PLACE}{}", place.join(", called by "))
}

/// Returns the symptom of a node with its place: these `functions`, or else those in the trace of its line.
fn placed_symptom(
    end: Option<&End>,
    line: Option<&LogLine>,
    functions: &[String],
) -> Option<Symptom> {
    let traced = line.map_or(&[][..], |line| &line.place);
    let reason = line.filter(|line| is_reason(line, end)).map(|line| {
        (
            line.sign,
            wording::key_of_cause(&line.message, !traced.is_empty()),
        )
    });
    let mut symptom = node_symptom(end, reason)?;

    let place = if functions.is_empty() {
        traced
    } else {
        functions
    };
    if !place.is_empty() {
        symptom.key += &in_place(place);
    }
    Some(symptom)
}

/// Returns true if a line says why a node has ended, or why it does not work.
fn is_reason(line: &LogLine, end: Option<&End>) -> bool {
    // A program that exits says why in its last line. Any other was in the middle of something, which is chance.
    let has_exited = end
        .is_some_and(|end| matches!(end.status, Status::Code(_)) && end.status.signal().is_none());

    line.sign >= Sign::Error || has_exited && line.sign >= Sign::LastLine
}

/// Returns the symptom of a node that has ended or does not work. `reason` has the sign and the key of its line.
pub(super) fn node_symptom(end: Option<&End>, reason: Option<(Sign, String)>) -> Option<Symptom> {
    Some(match (end, reason) {
        (Some(end), None) => Symptom::new(Class::Crash, end.to_string()),
        (Some(end), Some((Sign::LastLine, key))) => {
            Symptom::new(Class::Crash, with_cause(&end.to_string(), &key))
        }
        (Some(_), Some((_, key))) => Symptom::new(Class::Crash, key),
        (None, Some((sign, key))) if sign >= Sign::Fatal => Symptom::new(Class::Stuck, key),
        (None, Some((_, key))) => Symptom::new(Class::NoRecovery, key),
        (None, None) => return None,
    })
}

/// Returns the quote of a line, and the line as the log has it, unless that is the same or the log is gone.
fn quoted_and_raw(line: &LogLine, directory: &Path) -> Vec<String> {
    let mut bytes = [0; LONGEST_LINE];
    let length =
        File::open(directory.join(&line.log)).and_then(|log| log.read_at(&mut bytes, line.offset));
    let text = String::from_utf8_lossy(&bytes[..length.unwrap_or(0)]);
    let raw = text.lines().next().filter(|raw| *raw != line.text);

    [line.text.as_str()]
        .into_iter()
        .chain(raw)
        .map(String::from)
        .collect()
}
