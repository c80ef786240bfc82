//! Numbers in a readable form: counts with separators, durations in a suitable unit, times in
//! seconds.

pub use console::counts::{count, counted};
pub use console::excerpt::shortened;

/// Joins items for a sentence: `a, b and c`.
pub fn enumeration(items: &[String]) -> String {
    match items {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => items.concat(),
    }
}

/// Formats a duration in a suitable unit: `340 µs`, `8.12 ms`, `1.24 s`, `2 min 5 s`. Durations of
/// less than two minutes are rounded to three digits.
pub fn duration(ns: u64) -> String {
    let three = |value: f64, unit: &str| {
        let decimals = match value {
            v if v >= 99.95 => 0,
            v if v >= 9.995 => 1,
            _ => 2,
        };
        format!("{value:.decimals$} {unit}")
    };
    match ns {
        0 => "0 s".into(),
        1..1_000 => format!("{ns} ns"),
        // The bounds are where three digits round up to the next unit.
        1_000..999_500 => three(ns as f64 / 1e3, "µs"),
        999_500..999_500_000 => three(ns as f64 / 1e6, "ms"),
        999_500_000..120_000_000_000 => three(ns as f64 / 1e9, "s"),
        _ => {
            let seconds = (ns as f64 / 1e9).round() as u64;
            match (seconds / 3600, seconds / 60 % 60, seconds % 60) {
                (0, minutes, 0) => format!("{minutes} min"),
                (0, minutes, rest) => format!("{minutes} min {rest} s"),
                (hours, minutes, _) => format!("{hours} h {minutes} min"),
            }
        }
    }
}

/// Formats a round duration without trailing zeros after the decimal point: `1 s`, `200 ms`.
pub fn round(ns: u64) -> String {
    let words = duration(ns);
    match words.split_once(' ') {
        Some((number, unit)) if number.contains('.') => {
            let number = number.trim_end_matches('0').trim_end_matches('.');
            format!("{number} {unit}")
        }
        _ => words,
    }
}

/// Formats a time of the run in seconds, rounded to milliseconds: `12.204 s`.
pub fn moment(ns: u64) -> String {
    // The checker's explanations round times in the same way.
    let ms = ns.saturating_add(500_000) / 1_000_000;
    format!("{}.{:03} s", count(ms / 1_000), ms % 1_000)
}

/// Formats a size: `512 bytes`, `2.0 kB`, `1.3 GB`.
pub fn bytes(bytes: u64) -> String {
    let units = [(1e9, "GB"), (1e6, "MB"), (1e3, "kB")];
    match units.iter().find(|(size, _)| bytes as f64 >= *size) {
        Some((size, unit)) => format!("{:.1} {unit}", bytes as f64 / size),
        None => counted(bytes, "byte"),
    }
}

/// Formats a share in percent. Only the whole is shown as 100 %, and only nothing as 0 %.
pub fn percent(part: u64, whole: u64) -> String {
    match (part, whole) {
        (_, 0) => "–".into(),
        (0, _) => "0 %".into(),
        (part, whole) if part >= whole => "100 %".into(),
        (part, whole) => {
            let share = (100.0 * part as f64 / whole as f64).clamp(0.01, 99.99);
            let decimals = if (1.0..=99.0).contains(&share) { 1 } else { 2 };
            format!("{share:.decimals$} %")
        }
    }
}

/// Formats a rate in operations per second: `341/s`, `3.4/s`.
pub fn rate(number: u64, ns: u64) -> String {
    if ns == 0 {
        return "–".into();
    }
    let rate = number as f64 * 1e9 / ns as f64;
    if rate >= 10.0 {
        format!("{}/s", count(rate.round() as u64))
    } else {
        format!("{rate:.1}/s")
    }
}

/// Groups the digits of the counts in a stored sentence, such as the summary of a check that passed.
/// The summary of a failure may quote values and logs, which must stay as they are.
pub fn with_separators(summary: &str) -> String {
    /// A number after one of these is a name, for which a reader may search.
    const NAMING: [&str; 7] = [
        "entry", "event", "index", "key", "port", "revision", "value",
    ];

    let mut words: Vec<String> = Vec::new();
    for word in summary.split(' ') {
        let digits = word
            .trim_start_matches('(')
            .trim_end_matches([')', ',', ';', '.']);
        let is_name = words
            .last()
            .is_some_and(|last| NAMING.contains(&last.as_str()));

        words.push(match digits.parse() {
            Ok(number) if !is_name && !digits.starts_with(['0', '+']) => {
                word.replace(digits, &count(number))
            }
            _ => word.into(),
        });
    }
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_read_as_people_write_them() {
        assert_eq!(count(0), "0");
        assert_eq!(count(999), "999");
        assert_eq!(count(1_000), "1,000");
        assert_eq!(count(1_234_567), "1,234,567");
        assert_eq!(counted(1, "fault"), "1 fault");
        assert_eq!(moment(12_204_400_000), "12.204 s");
        assert_eq!(moment(12_999_500_000), "13.000 s");
        assert_eq!(rate(1_000, 2_000_000_000), "500/s");
        assert_eq!(rate(1_000, 0), "–");
    }

    #[test]
    fn only_the_counts_of_a_summary_get_separators() {
        assert_eq!(
            with_separators("all 282349 reads (1502 late) of 2000."),
            "all 282,349 reads (1,502 late) of 2,000."
        );

        let names = "key 12345 and k12345 at 0.12345 s, mode 0644, entry 1234@5";
        assert_eq!(with_separators(names), names);
    }

    #[test]
    fn a_duration_takes_the_unit_that_fits() {
        assert_eq!(duration(0), "0 s");
        assert_eq!(duration(512), "512 ns");
        assert_eq!(duration(340_000), "340 µs");
        assert_eq!(duration(8_120_000), "8.12 ms");
        assert_eq!(duration(999_700_000), "1.00 s");
        assert_eq!(duration(1_240_000_000), "1.24 s");
        assert_eq!(duration(125_000_000_000), "2 min 5 s");
        assert_eq!(duration(300_000_000_000), "5 min");
        assert_eq!(round(1_000_000_000), "1 s");
        assert_eq!(round(10_000_000), "10 ms");
        assert_eq!(round(120_000_000_000), "2 min");
        assert_eq!(duration(7_260_000_000_000), "2 h 1 min");
    }

    #[test]
    fn a_share_is_never_rounded_to_all_or_nothing() {
        assert_eq!(percent(0, 10), "0 %");
        assert_eq!(percent(1, 1_000_000), "0.01 %");
        assert_eq!(percent(999_999, 1_000_000), "99.99 %");
        assert_eq!(percent(10, 10), "100 %");
        assert_eq!(percent(1, 4), "25.0 %");
        assert_eq!(percent(0, 0), "–");
    }
}
