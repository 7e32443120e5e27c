//! Remembers which rows of a table have changed lately, so that a reader outside the core can
//! follow a large table without scanning it. The journal is local to its process.

use std::collections::VecDeque;

use super::row_map::RowId;

#[derive(Debug, Clone, Default)]
pub(super) struct Journal {
    /// The latest changes, oldest first.
    ids: VecDeque<RowId>,
    /// The number of all changes so far.
    end: u64,
}

impl Journal {
    pub(super) fn end(&self) -> u64 {
        self.end
    }

    /// Adds a change, and keeps at most `length_max` of them.
    pub(super) fn add(&mut self, id: RowId, length_max: usize) {
        if length_max == 0 {
            return;
        }
        if self.ids.len() == length_max {
            self.ids.pop_front();
        }
        self.ids.push_back(id);
        self.end += 1;
    }

    /// The changes after `position`, or `None` if some of them are forgotten.
    pub(super) fn since(&self, position: u64) -> Option<impl Iterator<Item = RowId>> {
        let count = usize::try_from(self.end.checked_sub(position)?).ok()?;
        Some(self.ids.range(self.ids.len().checked_sub(count)?..).copied())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reader_that_is_too_far_behind_or_ahead_gets_no_changes() {
        let mut journal = Journal::default();
        (0..5).for_each(|_| journal.add(RowId::FIRST, 3));

        let counts = [1, 2, 5, 6].map(|position| journal.since(position).map(Iterator::count));

        assert_eq!(counts, [None, Some(3), Some(0), None]);
    }
}
