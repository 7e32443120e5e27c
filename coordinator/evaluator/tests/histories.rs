//! From the runs of one prober to its vote: `.` is a good run, `x` a bad one, and `?` a missed one.

use probity_evaluator::Verdict::{self, Down, Unknown, Up};
use probity_evaluator::{Outcome, Streaks, VoteRule};

const USUAL: VoteRule = VoteRule { down_after: 2, recover_after: 2 };
const RUNS_MAX: u32 = 9;

/// Each batch has runs with one outcome.
fn vote_in_batches<'a>(rule: VoteRule, batches: impl Iterator<Item = &'a [u8]>) -> Verdict {
    let mut streaks = Streaks::default();
    batches.fold(Unknown, |vote, batch| {
        let outcome = match batch[0] {
            b'.' => Outcome::Good,
            b'x' => Outcome::Bad,
            _ => Outcome::Missed,
        };
        streaks.add(rule, outcome, batch.len() as u32).map_or(vote, |(new, _)| new)
    })
}

fn vote(rule: VoteRule, history: &str) -> Verdict {
    vote_in_batches(rule, history.as_bytes().chunks(1))
}

fn all_histories() -> impl Iterator<Item = String> {
    let run = |number: usize, place| ['.', 'x', '?'][number / 3usize.pow(place) % 3];
    (0..3usize.pow(RUNS_MAX)).map(move |n| (0..RUNS_MAX).map(|place| run(n, place)).collect())
}

#[test]
fn vote_needs_consecutive_runs() {
    for (history, expected) in [
        (".", Unknown),
        (".x.x.x", Unknown),
        ("..x.x", Up),
        ("..xx.x", Down),
        ("..x??x", Down),
        ("xx???", Unknown),
        ("xx..", Up),
    ] {
        assert_eq!(vote(USUAL, history), expected, "{history}");
    }
}

#[test]
fn after_any_history_a_streak_decides_and_no_vote_lacks_one() {
    for (down_after, recover_after) in [(1, 1), (2, 2), (3, 1), (1, 3)] {
        let rule = VoteRule { down_after, recover_after };
        let bad = "x".repeat(down_after as usize);
        let good = ".".repeat(recover_after as usize);
        for history in all_histories() {
            assert_eq!(vote(rule, &format!("{history}{bad}")), Down, "{history}, {rule:?}");
            assert_eq!(vote(rule, &format!("{history}{good}")), Up, "{history}, {rule:?}");
            let runs = history.replace('?', "");
            match vote(rule, &history) {
                Down => assert!(runs.rfind(&bad) > runs.rfind(&good), "{history}, {rule:?}"),
                Up => assert!(runs.rfind(&good) > runs.rfind(&bad), "{history}, {rule:?}"),
                Unknown => {}
            }
        }
    }
}

#[test]
fn batching_changes_no_vote() {
    for history in all_histories() {
        let batches = history.as_bytes().chunk_by(|a, b| a == b);
        assert_eq!(vote_in_batches(USUAL, batches), vote(USUAL, &history), "{history}");
    }
}

#[test]
fn verdict_needs_a_quorum_of_votes() {
    let cases: &[(usize, &[Verdict], Verdict)] = &[
        (2, &[Up, Up, Up], Up),
        (2, &[Up, Up, Down], Up),
        (2, &[Up, Down, Down], Down),
        (2, &[Unknown, Unknown, Up], Unknown),
        (2, &[Unknown, Up, Down], Up),
        (2, &[Up], Up),
        (2, &[Down], Down),
        (1, &[Up, Down], Down),
        (2, &[], Unknown),
    ];
    for (quorum, votes, expected) in cases {
        let verdict = Verdict::by_quorum(*quorum, votes.iter().copied());
        assert_eq!(verdict, *expected, "{quorum} of {votes:?}");
    }
}
