//! Severities of alerts. They are free text, so that alerts match the routes that a team already
//! has in Alertmanager or PagerDuty. Probity's own defaults are [`PAGE`] and [`TICKET`].

use crate::text;
use crate::v1::{AlertRecord, BurnRateRule, EpisodeRecord, NoDataRule, Severity};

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

/// Adds the method `severity_text` to each listed record type. The method returns the severity as
/// text. It reads both newer data, which stores text, and older data, which stores a number.
macro_rules! severity_text {
    ($($record:ident)*) => {$(
        impl $record {
            /// The severity as text. Older data stores a number, which this method converts.
            #[allow(deprecated)]
            pub fn severity_text(&self) -> &str {
                match (self.severity_text.as_str(), self.severity()) {
                    ("", Severity::Page) => PAGE,
                    ("", Severity::Ticket | Severity::Unspecified) => TICKET,
                    (text, _) => text,
                }
            }
        }
    )*};
}
severity_text!(AlertRecord BurnRateRule EpisodeRecord NoDataRule);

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

    #[test]
    #[allow(deprecated)]
    fn severity_of_older_data_is_read() {
        let severity_of = |severity: Severity, text: &str| {
            let severity_text = text.to_owned();
            let rule =
                BurnRateRule { severity: severity as i32, severity_text, ..Default::default() };
            rule.severity_text().to_owned()
        };
        assert_eq!(severity_of(Severity::Page, ""), "page");
        assert_eq!(severity_of(Severity::Ticket, ""), "ticket");
        assert_eq!(severity_of(Severity::Unspecified, "critical"), "critical");
    }
}
