//! Sentences about faults and steps: their counts, their effects, and their times beside that of the failure.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use super::{BOTH, Kind, PAGE, Run, Sentence, TERMINAL, Time};
use crate::samples::raw::{Fault, Raw, number};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        pattern: r"faults: #all# injected, #acted# with a measured effect",
        places: TERMINAL,
        is_true: faults_were_counted,
    },
    Kind {
        pattern: r"^Faults that acted #acted# of #all#",
        places: PAGE,
        is_true: faults_were_counted,
    },
    Kind {
        pattern: r"#idle# of #all# faults? had no effect",
        places: BOTH,
        is_true: faults_were_idle,
    },
    Kind {
        pattern: r"(?:: |; |^)(?<name>[\w-]+)(?: \(.*?\))? never had a measured effect",
        places: BOTH,
        is_true: fault_never_acted,
    },
    Kind {
        pattern: r"from <from> to <to>, no fault had a measured effect",
        places: BOTH,
        is_true: no_fault_acted_between,
    },
    Kind {
        pattern: r", without any fault|None: no fault acted in this run",
        places: BOTH,
        is_true: no_fault_acted,
    },
    Kind {
        pattern: r"^Suspect (?<name>[\w-]+) at <at>",
        places: PAGE,
        is_true: suspect_began_before_the_failure,
    },
    Kind {
        pattern: r"(?:^[^:\n]*|the write) at <at>(?: on [\w-]+)?(?: \(key \S+\))? while (?<fault>.+)",
        places: TERMINAL,
        is_true: fault_was_in_force,
    },
    Kind {
        pattern: r"at <at>, <distance> before (?<fault>.+)",
        places: TERMINAL,
        is_true: fault_came_later,
    },
    Kind {
        pattern: r"at <at>(?: on [\w-]+)?(?: \(key \S+\))?, <distance> after the end of a fault \((?<fault>.+)\)",
        places: TERMINAL,
        is_true: fault_had_ended,
    },
    Kind {
        pattern: r"the power loss of {node} at <at> discarded",
        places: TERMINAL,
        is_true: node_lost_power,
    },
    Kind {
        pattern: r"these steps led to the failure.*:\n +step .*\n(?: +before.*\n)?(?: +!? +#last#  .*\n)+",
        places: TERMINAL,
        is_true: steps_began_before_the_failure,
    },
    Kind {
        pattern: r"[Ff]irst wrong:? [Aa]fter step #step# \(.*\), the value read at {node}\.",
        places: BOTH,
        is_true: read_ended_in_step,
    },
];

/// Returns true if a fault has a measured effect, or if one of its steps has.
fn has_acted(raw: &Raw, injury: &Value) -> bool {
    let mut steps = raw.steps().into_iter();

    !injury["effect"].is_null()
        || steps.any(|step| {
            step["fault"] == injury["id"] && !step["acts_as"].is_null() && !step["effect"].is_null()
        })
}

fn faults_were_counted(run: &Run, sentence: &Sentence<'_>) -> bool {
    let mut injected = Vec::from_iter(&run.raw.injuries);
    injected.retain(|injury| injury["shape"] != "left-out");
    let acted = injected.iter().filter(|injury| has_acted(&run.raw, injury));

    sentence.count("acted") == acted.count() && sentence.count("all") == injected.len()
}

/// A fault that could not be injected has a sentence of its own.
fn faults_were_idle(run: &Run, sentence: &Sentence<'_>) -> bool {
    let all = &run.raw.injuries;
    let idle = all
        .iter()
        .filter(|injury| !has_acted(&run.raw, injury) && injury["error"].is_null());

    sentence.count("idle") == idle.count() && sentence.count("all") == all.len()
}

fn fault_never_acted(run: &Run, sentence: &Sentence<'_>) -> bool {
    let mut all = run.raw.injuries.iter();
    !all.any(|injury| injury["fault"] == sentence.text("name") && has_acted(&run.raw, injury))
}

fn no_fault_acted_between(run: &Run, sentence: &Sentence<'_>) -> bool {
    !run.raw.faults().iter().any(|fault| {
        fault.has_effect
            && fault.time_ns.start < sentence.time("to").earliest_ns()
            && fault.time_ns.end > sentence.time("from").latest_ns()
    })
}

fn no_fault_acted(run: &Run, _: &Sentence<'_>) -> bool {
    !run.raw
        .injuries
        .iter()
        .any(|injury| has_acted(&run.raw, injury))
}

/// Returns the time by which the first failure on the terminal was certain. For a failed recovery, that is the end of the run.
pub(super) fn failed_by_ns(run: &Run) -> u64 {
    static TIME: LazyLock<Regex> = LazyLock::new(|| {
        let before = r"^ +! +(?:[\d,.]+ – )?|: [\w-]+ (?:answered|acknowledged) \x22[^\x22]*\x22 at |crashed at |applied index at |served no request from \S+ s to ";
        Regex::new(&format!(r"(?m)(?:{before})([\d,.]+) s")).expect("a pattern")
    });

    let first_check = run.terminal.split("\n  XX ").nth(1).unwrap_or_default();
    let time = TIME.captures(first_check);
    time.map_or(u64::MAX, |time| Time::parse(&time[1]).latest_ns())
}

fn suspect_began_before_the_failure(run: &Run, sentence: &Sentence<'_>) -> bool {
    let at = sentence.time("at");

    // The sentence names the fault's start, or the request that the fault has hit.
    run.raw.faults().iter().any(|fault| {
        fault.name == sentence.text("name")
            && is_in_force(fault, at)
            && fault.time_ns.start <= failed_by_ns(run)
    })
}

fn is_in_force(fault: &Fault<'_>, at: Time) -> bool {
    fault.time_ns.start <= at.latest_ns() && at.earliest_ns() <= fault.time_ns.end
}

/// Returns the faults that have the description in a sentence. A step's description is followed by its position.
fn described<'a>(run: &'a Run, sentence: &Sentence<'_>) -> Vec<Fault<'a>> {
    let words = sentence.text("fault").split(' ');
    let words = Vec::from_iter(words.map(|word| run.node(word))).join(" ");

    let mut faults = run.raw.faults();
    faults.retain(|fault| {
        words.starts_with(fault.description)
            || sentence.text("fault").starts_with(fault.description)
    });
    faults
}

fn fault_was_in_force(run: &Run, sentence: &Sentence<'_>) -> bool {
    let faults = described(run, sentence);
    faults
        .iter()
        .any(|fault| is_in_force(fault, sentence.time("at")))
}

/// The distance ends at the harm, which may come a little after the injection has begun.
fn fault_came_later(run: &Run, sentence: &Sentence<'_>) -> bool {
    let at = sentence.time("at");
    let distance = sentence.time("distance");
    let harmed = Time {
        ns: at.ns + distance.ns,
        rounding_ns: at.rounding_ns + distance.rounding_ns,
    };

    let faults = described(run, sentence);
    faults.iter().any(|fault| is_in_force(fault, harmed))
}

fn fault_had_ended(run: &Run, sentence: &Sentence<'_>) -> bool {
    let at = sentence.time("at");
    let distance = sentence.time("distance");
    let ended = Time {
        ns: at.ns.saturating_sub(distance.ns),
        rounding_ns: at.rounding_ns + distance.rounding_ns,
    };

    let faults = described(run, sentence);
    faults.iter().any(|fault| ended.is(fault.time_ns.end))
}

fn node_lost_power(run: &Run, sentence: &Sentence<'_>) -> bool {
    run.raw.observed("power-loss").any(|loss| {
        let time_ns = number(&loss["time_ns"]);
        loss["node"] == sentence.node("node") && sentence.time("at").is(time_ns)
    })
}

fn steps_began_before_the_failure(run: &Run, sentence: &Sentence<'_>) -> bool {
    let failed_ns = failed_by_ns(run);
    let last_begun = run.raw.injuries.iter().rfind(|injury| {
        injury["fault"] == "sequence" && number(&injury["injected_ns"][0]) <= failed_ns
    });
    let Some(sequence) = last_begun else {
        return false;
    };

    let steps = run.raw.steps();
    let last_listed = sentence.count("last");
    let later = steps
        .iter()
        .find(|step| step["fault"] == sequence["id"] && step["position"] == last_listed);

    // The repairs at the end of a sequence have no position.
    later.is_none_or(|step| number(&step["time_ns"]) <= failed_ns)
}

/// The wrong reply is at that node, and came before the next step of a sequence.
fn read_ended_in_step(run: &Run, sentence: &Sentence<'_>) -> bool {
    let failed_ns = failed_by_ns(run);
    let mut steps = run.raw.steps();
    steps.retain(|step| number(&step["time_ns"]) <= failed_ns);
    let last = steps.iter().max_by_key(|step| number(&step["time_ns"]));

    let wrong_row = format!(
        r"(?m)^ +! .* s  {0} |: {0} answered ",
        sentence.text("node")
    );
    let is_at_node = failed_ns == u64::MAX
        || Regex::new(&wrong_row)
            .expect("a pattern")
            .is_match(&run.terminal);
    is_at_node
        && last.is_none_or(|last| {
            last["position"].is_null() || last["position"] == sentence.count("step")
        })
}
