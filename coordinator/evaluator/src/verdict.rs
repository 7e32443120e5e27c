//! The three states that a prober, a zone or a check can report, and how a quorum combines them.

/// The state of a target.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Verdict {
    /// There are too few runs or votes.
    #[default]
    Unknown,
    /// The target meets its expectations.
    Up,
    /// The target fails.
    Down,
}

impl Verdict {
    /// Combines the votes of probers. With fewer probers than `quorum`, all of them must agree.
    /// A prober without a vote still counts as a prober.
    pub fn by_quorum(quorum: usize, votes: impl IntoIterator<Item = Verdict>) -> Verdict {
        let mut all = 0;
        let mut up = 0;
        let mut down = 0;
        for vote in votes {
            all += 1;
            up += usize::from(vote == Verdict::Up);
            down += usize::from(vote == Verdict::Down);
        }
        let needed = quorum.min(all).max(1);
        if down >= needed {
            Verdict::Down
        } else if up + down >= needed {
            Verdict::Up
        } else {
            Verdict::Unknown
        }
    }
}
