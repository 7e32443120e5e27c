//! What a line of the kind `Verdict` in the report of a game day expects.
//! The line has it as typed fields, and in words for people.

use crate::v1::{Measured, Verdict, VerdictDemand};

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
    /// The expectation of a line. `None` for a line of another kind.
    pub fn of(line: &Measured) -> Option<VerdictLine> {
        Some(match line.demand() {
            VerdictDemand::Unspecified => return None,
            VerdictDemand::Stays => Self::Stays(line.verdict()),
            VerdictDemand::Reaches => Self::Reaches(line.verdict()),
            VerdictDemand::FewErrors => Self::ShareOfErrors,
            VerdictDemand::Survives => Self::MustSurvive,
            VerdictDemand::Recovers => Self::MustRecover,
            VerdictDemand::MayFail => Self::IsExplored,
        })
    }

    /// Writes the typed fields of a line.
    pub fn store(self, line: &mut Measured) {
        let (demand, verdict) = match self {
            Self::Stays(verdict) => (VerdictDemand::Stays, verdict),
            Self::Reaches(verdict) => (VerdictDemand::Reaches, verdict),
            Self::ShareOfErrors => (VerdictDemand::FewErrors, Verdict::Unknown),
            Self::MustSurvive => (VerdictDemand::Survives, Verdict::Unknown),
            Self::MustRecover => (VerdictDemand::Recovers, Verdict::Unknown),
            Self::IsExplored => (VerdictDemand::MayFail, Verdict::Unknown),
        };
        line.set_demand(demand);
        line.set_verdict(verdict);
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
