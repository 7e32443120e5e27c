//! Recognises the sentences in which 0.7.0 has the facts that have their own fields today.

use crate::v1::*;
use crate::verdict_line::VerdictLine;

/// Whether `error` says that a chat has taken a message without its usual confirmation. Only 0.7.0
/// writes this, and counts the message as accepted.
pub fn is_unconfirmed(error: &str) -> bool {
    error.starts_with("unconfirmed: ")
}

impl OutboxRecord {
    /// Whether 0.7.0 has sent the message to a chat that did not confirm it.
    pub fn is_unconfirmed(&self) -> bool {
        is_unconfirmed(&self.last_error)
    }
}

/// Returns the requests of a drill's copy that did not notice its fault.
pub fn unnoticing_requests(copy: &DrillAssignment) -> Option<&str> {
    if copy.unnoticing_requests.is_empty() {
        return copy.message.strip_prefix("not noticed by ");
    }
    Some(&copy.unnoticing_requests)
}

/// Returns what is wrong with the source of an SLO.
pub fn source_trouble(missing: &alert_evidence::NoData) -> SourceTrouble {
    if missing.source_error.starts_with("the answers are partial") {
        SourceTrouble::Partial
    } else if missing.source_error.starts_with("the counts cannot be right") {
        SourceTrouble::Impossible
    } else {
        missing.trouble()
    }
}

/// Returns the expectation that a line about `probe` has in the words `what`.
pub fn verdict_line(what: &str, probe: &str) -> Option<VerdictLine> {
    let (reaches, stays) = (VerdictLine::Reaches, VerdictLine::Stays);
    Some(match what.strip_prefix(&format!("{probe} ")).unwrap_or(what) {
        "stays up" => stays(Verdict::Up),
        "stays down" => stays(Verdict::Down),
        "stays unknown" => stays(Verdict::Unknown),
        "must survive" => VerdictLine::MustSurvive,
        "must recover" => VerdictLine::MustRecover,
        "is explored" => VerdictLine::IsExplored,
        _ => match what {
            "up after injection" => reaches(Verdict::Up),
            "down after injection" => reaches(Verdict::Down),
            "unknown after injection" => reaches(Verdict::Unknown),
            "share of errors" => VerdictLine::ShareOfErrors,
            _ => return None,
        },
    })
}

/// Fills the typed fields of a game day's line from its texts.
pub fn type_line(line: &mut Measured) {
    if let Some(expectation) = verdict_line(&line.what, &line.subject) {
        expectation.store(line);
    }
    if line.ok || line.unknown {
        return;
    }
    let never_began = ["there was no lasting outage to end", "the alert did not fire"];
    if line.note.contains("not back while the fault was active") {
        line.set_miss(Miss::NotBack);
    } else if never_began.iter().any(|note| line.note.contains(note)) {
        line.set_miss(Miss::NeverBegan);
    } else if line.text.ends_with("errors") {
        line.set_miss(Miss::ErrorRate);
    }
}

/// Removes the fields that 0.7.0 cannot store from a game day's line.
pub fn untype_line(line: &mut Measured) {
    line.set_demand(VerdictDemand::Unspecified);
    line.set_verdict(Verdict::Unknown);
    line.set_miss(Miss::Unspecified);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_released_expectation_is_recognised() {
        for (what, probe, expected) in [
            ("web stays up", "web", Some(VerdictLine::Stays(Verdict::Up))),
            ("web stays down", "web", Some(VerdictLine::Stays(Verdict::Down))),
            ("web stays unknown", "web", Some(VerdictLine::Stays(Verdict::Unknown))),
            ("up after injection", "up", Some(VerdictLine::Reaches(Verdict::Up))),
            ("down after injection", "web", Some(VerdictLine::Reaches(Verdict::Down))),
            ("unknown after injection", "web", Some(VerdictLine::Reaches(Verdict::Unknown))),
            ("share of errors", "share", Some(VerdictLine::ShareOfErrors)),
            ("web must survive", "web", Some(VerdictLine::MustSurvive)),
            ("web must recover", "web", Some(VerdictLine::MustRecover)),
            ("web is explored", "web", Some(VerdictLine::IsExplored)),
            ("web stays up", "pay", None),
            ("paged after injection", "web", None),
        ] {
            let mut line =
                Measured { what: what.into(), subject: probe.into(), ..Measured::default() };

            type_line(&mut line);

            assert_eq!(VerdictLine::of(&line), expected, "{what}");
        }
    }

    #[test]
    fn each_released_miss_is_recognised() {
        for (text, note, ok, expected) in [
            ("12% errors", "", false, Miss::ErrorRate),
            ("0% errors", "", true, Miss::Unspecified),
            ("", "not back while the fault was active", false, Miss::NotBack),
            ("never", "there was no lasting outage to end", false, Miss::NeverBegan),
            ("never", "the alert did not fire", false, Miss::NeverBegan),
            ("never", "", false, Miss::Unspecified),
        ] {
            let mut line =
                Measured { text: text.into(), note: note.into(), ok, ..Measured::default() };

            type_line(&mut line);

            assert_eq!(line.miss(), expected, "{text}, {note}");
        }
    }
}
