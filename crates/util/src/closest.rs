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
