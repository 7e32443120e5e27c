//! A queue that batches proposals.
//!
//! Each batch costs every member one disk write and a message or two, whatever its size. So new
//! proposals wait in the queue while earlier ones are in flight (sent, but not yet answered). The
//! queue is sent once it holds as many proposals as are in flight. A queue of 512 is always sent. A
//! lone caller never waits, and no caller waits longer than a tick.

/// A batch of this size is sent without further waiting.
const BATCH_MAX: usize = 512;

/// The waiting proposals, in the order of their arrival.
#[derive(Debug)]
pub(crate) struct ProposalBatcher<T>(Vec<T>);

impl<T> Default for ProposalBatcher<T> {
    fn default() -> Self {
        ProposalBatcher(Vec::new())
    }
}

impl<T> ProposalBatcher<T> {
    pub(crate) fn push(&mut self, proposal: T) {
        self.0.push(proposal);
    }

    /// Whether the waiting proposals should be sent now. `in_progress` is the number of proposals
    /// that were sent but are not answered yet.
    pub(crate) fn is_due(&self, in_progress: usize) -> bool {
        !self.0.is_empty() && self.0.len() >= in_progress.min(BATCH_MAX)
    }

    /// Removes and returns all waiting proposals if they are due, or if `at_once` is set. Otherwise
    /// returns an empty list.
    pub(crate) fn take(&mut self, in_progress: usize, at_once: bool) -> Vec<T> {
        if at_once || self.is_due(in_progress) { std::mem::take(&mut self.0) } else { Vec::new() }
    }

    /// Puts unsent proposals back at the front of the queue.
    pub(crate) fn put_back(&mut self, rest: impl Iterator<Item = T>) {
        self.0.splice(..0, rest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holding(proposals: &[u32]) -> ProposalBatcher<u32> {
        let mut batcher = ProposalBatcher::default();
        proposals.iter().for_each(|proposal| batcher.push(*proposal));
        batcher
    }

    #[test]
    fn batch_is_sent_when_it_is_as_large_as_what_is_in_progress() {
        assert!(!holding(&[]).is_due(0), "an empty batch is never due");
        assert_eq!(holding(&[1]).take(0, false), [1], "a single caller does not wait");
        assert_eq!(holding(&[1]).take(2, false), [0_u32; 0], "two others are in progress");
        assert_eq!(holding(&[1, 2]).take(2, false), [1, 2]);
        assert!(holding(&[7; BATCH_MAX]).is_due(usize::MAX), "a full batch does not wait");
    }

    #[test]
    fn small_batch_is_sent_at_once_if_asked() {
        assert_eq!(holding(&[1]).take(9, true), [1]);
    }

    #[test]
    fn proposals_that_are_put_back_keep_their_order() {
        let mut batcher = holding(&[1, 2, 3]);
        let mut taken = batcher.take(0, true).into_iter();
        assert_eq!(taken.next(), Some(1));
        batcher.push(4);
        batcher.put_back(taken);
        assert_eq!(batcher.take(0, true), [2, 3, 4]);
    }
}
