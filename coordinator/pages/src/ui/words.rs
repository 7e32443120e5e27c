//! Writes numbers, durations and names as people say them: `8 min`, `a, b and 2 more`.

use jiff::Timestamp;
use probity_api::Series;
use probity_proto::credentials::{Scope, hide};
use probity_proto::text::printable;
use probity_proto::times::SECOND_US;
use probity_proto::v1::Reason;
use probity_proto::{percent, times};

/// A non-breaking space. It prevents a line break between a number and its unit.
const NO_BREAK: &str = "\u{a0}";
const UNITS: [&str; 9] = ["ms", "s", "min", "h", "d", "%", "µs", "probers", "zones"];

/// Prepares an external text for display. Hides credentials in URLs, escapes control characters,
/// joins a number and its unit with a non-breaking space, and turns a reason like `connect_refused`
/// into `connect refused`.
pub(crate) fn text(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for (i, word) in printable(&hide(text, Scope::Urls)).split(' ').enumerate() {
        let bare = word.trim_matches(['(', ',', '.', ';', ':', ')']);
        let follows_number = out.ends_with(|c: char| c.is_ascii_digit());
        let space = if UNITS.contains(&bare) && follows_number { NO_BREAK } else { " " };
        out.push_str(if i == 0 { "" } else { space });
        match bare.contains('_') && reason(bare).is_some() {
            true => out.push_str(&word.replace('_', " ")),
            false => out.push_str(word),
        }
    }
    out
}

/// Like [`text`], for a value that can be absent. The text is then empty.
pub(crate) fn optional(value: &Option<impl ToString>) -> String {
    value.as_ref().map(|value| text(&value.to_string())).unwrap_or_default()
}

/// The name of the zone that a series of a history belongs to.
pub(crate) fn zone_name(series: &Series) -> String {
    if series.zone.is_empty() { "no zone".to_owned() } else { text(&series.zone) }
}

/// Parses a label such as `connect_refused` into a `Reason`.
fn reason(label: &str) -> Option<Reason> {
    Reason::from_str_name(&format!("REASON_{}", label.to_ascii_uppercase()))
}

/// A duration: `52 s`, `8 min`, `2 h 51 min`.
pub(crate) fn duration(seconds: f64) -> String {
    text(&times::measured(seconds))
}

/// Formats the time between two moments. The minimum is 1 s, even if `from` is after `to`.
pub(crate) fn between(from: Timestamp, to: impl Into<Timestamp>) -> String {
    let us = to.into().as_microsecond().saturating_sub(from.as_microsecond()).max(SECOND_US);
    text(&times::duration(us.cast_unsigned()))
}

/// At most two names, then a number: `a, b and 2 more`.
pub(crate) fn names<'a>(all: impl IntoIterator<Item = &'a str>) -> String {
    let all: Vec<&str> = all.into_iter().collect();
    names_of(&all, all.len())
}

/// Formats a list of names as `a, b and 3 more`. The caller passes only the start of the list in
/// `first`, and the list's full length in `total`.
pub(crate) fn names_of(first: &[&str], total: usize) -> String {
    match first {
        [] => String::new(),
        [one, ..] if total <= 1 => text(one),
        [one] => format!("{} and {} more", text(one), total - 1),
        [one, two, ..] if total == 2 => format!("{} and {}", text(one), text(two)),
        [one, two, ..] => format!("{}, {} and {} more", text(one), text(two), total - 2),
    }
}

/// A count with its noun: `1 probe`, `26 probes`, `4,318,207 runs`.
pub(crate) fn count(number: u64, noun: &str) -> String {
    let plural = if number == 1 { "" } else { "s" };
    format!("{}{NO_BREAK}{noun}{plural}", thousands(number))
}

/// A number with commas: `4,318,207`.
pub(crate) fn thousands(number: u64) -> String {
    let digits = number.to_string();
    let mut out = String::new();
    for (i, digit) in digits.chars().enumerate() {
        if i > 0 && (digits.len() - i).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// Formats a share: `97 %`, `99.19 %`. A share below 1 is never shown as 100 %.
pub(crate) fn percent(share: f64) -> String {
    let digits = match share * 100.0 {
        p if p >= 100.0 || (10.0..99.0).contains(&p) || p <= 0.0 => 0,
        p if p >= 99.0 => 2,
        _ => 1,
    };
    format!("{}{NO_BREAK}%", percent::number((share * 1e6) as i64, digits))
}

/// Makes the first letter upper case, so that a name can begin a sentence.
pub(crate) fn capitalized(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map_or_else(String::new, |first| first.to_uppercase().chain(chars).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_stay_with_their_units() {
        assert_eq!(
            text("62 % of runs in 5 min, from 3 of 3"),
            "62\u{a0}% of runs in 5\u{a0}min, from 3 of 3"
        );
        assert_eq!(text("a\u{1b}[2Jb"), printable("a\u{1b}[2Jb"));
        assert_eq!(text("down (connect_refused), a_b"), "down (connect refused), a_b");
    }

    #[test]
    fn names_are_counted_after_the_second() {
        assert_eq!(names(["a"]), "a");
        assert_eq!(names(["a", "b"]), "a and b");
        assert_eq!(names(["a", "b", "c", "d"]), "a, b and 2 more");
        assert_eq!(names_of(&["a", "b"], 100), "a, b and 98 more");
    }

    #[test]
    fn only_the_whole_is_a_hundred_percent() {
        for (share, text) in [
            (1.0, "100"),
            (0.999_999, "99.99"),
            (0.9919, "99.19"),
            (0.99, "99"),
            (0.999, "99.9"),
            (0.31, "31"),
            (0.058, "5.8"),
            (0.0, "0"),
        ] {
            assert_eq!(percent(share), format!("{text}\u{a0}%"));
        }
    }

    #[test]
    fn durations_are_as_exact_as_people_need() {
        for (seconds, text) in [
            (0.000_103, "103 µs"),
            (0.0021, "2.1 ms"),
            (0.402, "402 ms"),
            (3.0, "3 s"),
            (8.64, "8.6 s"),
            (52.3, "52 s"),
            (500.0, "8 min 20 s"),
        ] {
            assert_eq!(duration(seconds).replace('\u{a0}', " "), text);
        }
    }

    #[test]
    fn counts_have_commas_and_a_plural() {
        assert_eq!(count(1, "probe"), "1\u{a0}probe");
        assert_eq!(count(4_318_207, "run"), "4,318,207\u{a0}runs");
    }
}
