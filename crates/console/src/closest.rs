//! Suggestions ("did you mean …?") for unknown names.

/// Returns an error message for an unknown name. It suggests the closest known name, if one is
/// close enough, and lists all of them.
pub fn no_such(what: &str, name: &str, known: &[&str]) -> String {
    let all = known.join(", ");
    match closest(name, known) {
        Some(meant) => {
            format!("there is no {what} named '{name}': did you mean '{meant}'? Choose from {all}")
        }
        None => format!("there is no {what} named '{name}': choose from {all}"),
    }
}

/// Shortens serde's error about an unknown field to the field that the user probably meant. Other errors stay as they are.
///
/// serde has the known fields only in its text: ``unknown field `a`, expected one of `b`, `c` ``.
pub fn with_nearest_field(error: &str) -> String {
    let suggestion = || {
        let (name, expected) = error
            .strip_prefix("unknown field `")?
            .split_once("`, expected ")?;
        let known: Vec<&str> = expected.split('`').skip(1).step_by(2).collect();

        // Names are compared with dashes, but fields have underscores.
        let dashed: Vec<String> = known.iter().map(|field| field.replace('_', "-")).collect();
        let dashed: Vec<&str> = dashed.iter().map(String::as_str).collect();
        let nearest = closest(name, &dashed)?;
        let meant = known[dashed.iter().position(|field| *field == nearest)?];

        Some(format!("unknown field `{name}`: did you mean `{meant}`?"))
    };
    suggestion().unwrap_or_else(|| error.into())
}

/// Returns the known name that the user probably meant. `None` if no known name is close enough.
pub fn closest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let name = name.to_lowercase().replace([' ', '_'], "-");
    let begins = |one: &str, other: &str| other.len() >= 3 && one.starts_with(other);
    let scored = known.iter().map(|known| {
        let score = match begins(known, &name) || begins(&name, known) {
            true => 1,
            false => strsim::osa_distance(&name, known),
        };
        (score, *known)
    });
    let (score, found) = scored.min_by_key(|(score, _)| *score)?;
    // The shorter the name, the fewer typing errors are accepted.
    (score <= 1 + name.chars().count() / 4 && score < found.len()).then_some(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_field_gets_the_nearest_one_or_else_the_whole_list() {
        let error = |name| {
            format!("unknown field `{name}`, expected one of `command`, `ready_log_line`, `env`")
        };

        for (name, meant) in [("comand", "command"), ("ready_log_lin", "ready_log_line")] {
            let expected = format!("unknown field `{name}`: did you mean `{meant}`?");
            assert_eq!(with_nearest_field(&error(name)), expected);
        }
        assert_eq!(with_nearest_field(&error("zebra")), error("zebra"));
    }

    #[test]
    fn what_was_meant_is_found_and_nothing_is_made_up() {
        let known = [
            "kill",
            "partition",
            "client-partition",
            "clock-skew",
            "pause",
        ];
        for (name, meant) in [
            ("partion", Some("partition")),
            ("part", Some("partition")),
            ("partitions", Some("partition")),
            ("Kill", Some("kill")),
            ("klil", Some("kill")),
            ("clock_skew", Some("clock-skew")),
            ("puase", Some("pause")),
            ("comet", None),
            ("", None),
            ("x", None),
        ] {
            assert_eq!(closest(name, &known), meant, "{name}");
        }
    }
}
