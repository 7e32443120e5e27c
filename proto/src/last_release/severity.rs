//! Reads the severities that 0.1.0 has stored as numbers. Releases up to 0.7.0 never rewrote them.

use crate::severity::{PAGE, TICKET};
use crate::v1::{AlertRecord, BurnRateRule, EpisodeRecord, NoDataRule, Severity};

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

            /// Whether the record has its severity as a number.
            #[allow(deprecated)]
            pub fn has_numeric_severity(&self) -> bool {
                self.severity != 0
            }

            /// Stores the severity as text only.
            #[allow(deprecated)]
            pub fn spell_severity(&mut self) {
                self.severity_text = self.severity_text().to_owned();
                self.severity = 0;
            }
        }
    )*};
}
severity_text!(AlertRecord BurnRateRule EpisodeRecord NoDataRule);

#[cfg(test)]
mod tests {
    use super::*;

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
