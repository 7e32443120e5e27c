//! What a line of the kind `Verdict` in the report of a game day expects.
//!
//! Released stores and replies have that only as the text `what`, so this module both writes and
//! recognises it.

use crate::v1::Verdict;

/// An expectation about the verdict of a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VerdictLine {
    /// The probe has this verdict during the fault.
    Stays(Verdict),
    /// The probe has this verdict soon after the injection.
    Reaches(Verdict),
    /// Few of its runs fail.
    ShareOfErrors,
    /// An explored probe stays up.
    MustSurvive,
    /// An explored probe is up again after the undo.
    MustRecover,
    /// An explored probe may fail.
    IsExplored,
}

impl VerdictLine {
    fn all() -> impl Iterator<Item = VerdictLine> {
        let verdicts = [Verdict::Up, Verdict::Down, Verdict::Unknown].into_iter();
        let others = [Self::ShareOfErrors, Self::MustSurvive, Self::MustRecover, Self::IsExplored];
        verdicts.flat_map(|verdict| [Self::Stays(verdict), Self::Reaches(verdict)]).chain(others)
    }

    /// The expectation of a line about `probe`. `None` if only a later release knows it.
    pub fn of(what: &str, probe: &str) -> Option<VerdictLine> {
        VerdictLine::all().find(|line| line.what(probe) == what)
    }

    /// The expectation in words.
    pub fn what(self, probe: &str) -> String {
        match self {
            Self::Stays(verdict) => format!("{probe} stays {}", word(verdict)),
            Self::Reaches(verdict) => format!("{} after injection", word(verdict)),
            Self::ShareOfErrors => "share of errors".to_owned(),
            Self::MustSurvive => format!("{probe} must survive"),
            Self::MustRecover => format!("{probe} must recover"),
            Self::IsExplored => format!("{probe} is explored"),
        }
    }
}

/// A verdict as a word for people.
pub fn word(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Up => "up",
        Verdict::Down => "down",
        Verdict::Unknown => "unknown",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_released_text_is_recognised() {
        let released = [
            "web stays up",
            "up after injection",
            "web stays down",
            "down after injection",
            "web stays unknown",
            "unknown after injection",
            "share of errors",
            "web must survive",
            "web must recover",
            "web is explored",
        ];

        let found = released.map(|what| VerdictLine::of(what, "web"));

        assert_eq!(found.to_vec(), Vec::from_iter(VerdictLine::all().map(Some)));
        assert_eq!(VerdictLine::of("web stays up", "pay"), None);
    }
}
