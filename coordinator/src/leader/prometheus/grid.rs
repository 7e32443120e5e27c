//! A range of time that is divided into equal steps.

/// Both ends are multiples of the step. A step includes its end and not its start, because a sample
/// describes the time before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Grid {
    pub(crate) from_us: i64,
    pub(crate) until_us: i64,
    pub(crate) step_us: i64,
}

impl Grid {
    pub(super) fn steps(self) -> usize {
        usize::try_from((self.until_us - self.from_us) / self.step_us).unwrap_or(0)
    }

    /// The number of the step that contains a time. It is negative before the range.
    pub(super) fn number(self, at_us: i64) -> i64 {
        (at_us - self.from_us - 1).div_euclid(self.step_us)
    }

    /// Like `number`, for a time within the range.
    pub(super) fn index(self, at_us: i64) -> Option<usize> {
        usize::try_from(self.number(at_us)).ok().filter(|index| *index < self.steps())
    }

    /// The start of the step with this index.
    pub(super) fn start(self, index: usize) -> i64 {
        self.from_us + index as i64 * self.step_us
    }
}

pub(super) fn floor(at_us: i64, unit_us: i64) -> i64 {
    at_us - at_us.rem_euclid(unit_us)
}

pub(super) fn ceil(at_us: i64, unit_us: i64) -> i64 {
    floor(at_us + unit_us - 1, unit_us)
}
