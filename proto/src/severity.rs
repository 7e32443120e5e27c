//! Severities of alerts. They are free text, so that alerts match the routes that a team already
//! has in Alertmanager or PagerDuty. Probity's own defaults are [`PAGE`] and [`TICKET`].

use crate::text;

/// The default severity of alerts that need a person at once.
pub const PAGE: &str = "page";
/// The default severity of alerts that can wait for working hours.
pub const TICKET: &str = "ticket";
/// Limit for the length of a severity. Each alert and notification has a copy.
const BYTES_MAX: usize = 64;

/// Common severities that do not need immediate attention.
const CAN_WAIT: [&str; 12] = [
    TICKET,
    "warning",
    "warn",
    "minor",
    "moderate",
    "low",
    "notice",
    "info",
    "informational",
    "information",
    "debug",
    "none",
];

/// Validates an alert severity that a user wrote, and returns it unchanged. The error message tells
/// the user what is wrong, and gives valid examples.
pub fn parse(text: &str) -> Result<String, String> {
    let problem = if text.is_empty() {
        "is empty".to_owned()
    } else if text.len() > BYTES_MAX {
        format!("has {} bytes", text.len())
    } else if text.contains(text::is_active) {
        format!("contains a control character: {text:?}")
    } else if text.trim() != text {
        format!("begins or ends with a space: {text:?}")
    } else {
        return Ok(text.to_owned());
    };
    Err(format!("{problem} (expected a short word, such as page, ticket, critical or warning)"))
}

/// Whether an alert of this severity needs a person at once. An unknown severity counts as urgent:
/// a needless page does less harm than one that is missing.
pub fn is_urgent(severity: &str) -> bool {
    !CAN_WAIT.iter().any(|word| word.eq_ignore_ascii_case(severity))
}

/// Converts a severity to one of the four that PagerDuty accepts: `critical`, `error`, `warning` or
/// `info`.
pub fn for_pagerduty(severity: &str) -> &'static str {
    let same = ["critical", "error", "warning", "info"];
    match same.into_iter().find(|word| word.eq_ignore_ascii_case(severity)) {
        Some(word) => word,
        None if is_urgent(severity) => "critical",
        None => "warning",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn severity_is_a_short_printable_text() {
        for good in ["page", "ticket", "critical", "P1", "Sev 2", "hoch", "緊急"] {
            assert_eq!(parse(good).as_deref(), Ok(good));
        }
        for (bad, problem) in [
            ("", "is empty"),
            (" page", "begins or ends with a space"),
            ("a\nb", "contains a control character"),
            ("a\u{202e}b", "contains a control character"),
            (&"x".repeat(65), "has 65 bytes"),
        ] {
            let error = parse(bad).expect_err(bad);
            assert!(error.starts_with(problem), "{error}");
        }
    }

    #[test]
    fn urgency_decides_the_severity_at_pagerduty() {
        for (severity, urgent, pagerduty) in [
            ("page", true, "critical"),
            ("critical", true, "critical"),
            ("error", true, "error"),
            ("P1", true, "critical"),
            ("ticket", false, "warning"),
            ("Warning", false, "warning"),
            ("info", false, "info"),
        ] {
            assert_eq!((is_urgent(severity), for_pagerduty(severity)), (urgent, pagerduty));
        }
    }
}
