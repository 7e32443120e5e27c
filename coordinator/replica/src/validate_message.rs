//! Decides which messages of other members reach raft.
//!
//! raft-rs treats an invalid message as a bug of its own, and panics. A member with damaged memory
//! or a damaged disk may send such messages. So [`check`] looks at every field of every message
//! type before raft does. The rules follow the code of raft-rs 0.7: review them when you upgrade
//! that crate. [`conf_problem`] checks the voters in a snapshot. [`TermLimiter`] limits how fast
//! the term grows, so that a huge term cannot use up the numbers that later elections need.
//!
//! Raft trusts its members. A member that lies on purpose, in valid messages, can still:
//! - become the leader or cause endless elections, by raising the term;
//! - spread false entries and snapshots as the leader, and falsely mark entries as committed;
//! - cause the loss of an acknowledged change, by voting twice in a term or by confirming entries
//!   that it has not stored;
//! - give its followers an outdated index for their reads (ReadIndex);
//! - shut down a follower, by repeatedly telling the follower that its log has lost entries
//!   ([`Claim`]);
//! - shut down a member that has no leader, by repeatedly telling that member that it was removed.
//!
//! Remove a lying member with `probity cluster remove`, and revoke its certificate with `probity ca
//! revoke`.

use std::collections::BTreeSet;

use probity_proto::v1::{ConfStateRecord, SnapshotManifest};
use raft::eraftpb::{Message, MessageType};
use raft::{Raft, StateRole, Storage};

/// The highest valid term or index. Raft adds small numbers to terms and indexes, and this limit
/// keeps the sums from overflowing.
pub(crate) const NUMBER_MAX: u64 = u64::MAX / 2;
/// Size limit for the `context` field of a message. This build puts 16 bytes there: the member's
/// incarnation (a number that is new at each start) and the tag of a request. raft's own context,
/// "CampaignTransfer", also has 16 bytes.
const CONTEXT_BYTES_MAX: usize = 16;
/// The maximum number of pieces in a snapshot. At 512 KiB each this is 32 GiB, far more than fits
/// into a coordinator's memory.
const SNAPSHOT_PIECES_MAX: usize = 65_536;
/// The most members in one configuration. Real clusters have at most nine voters.
pub(crate) const MEMBERS_MAX: usize = 64;

/// The largest rise of the Raft term that one message may cause without being rate-limited. A
/// larger rise is called a leap. Normally, the term grows by one with each election.
const LEAP_FROM: u64 = 1_024;
/// The largest amount by which one incoming message may raise this member's Raft term.
const LEAP_MAX: u64 = 1 << 32;
/// The minimum number of ticks between two large jumps of this member's Raft term (half a second).
///
/// Once the term reaches its maximum, elections are impossible. With this pause, a faulty member
/// would need 30 years to push the term that high.
const LEAP_TICKS: u64 = 10;

/// Checks whether raft can handle `m`. The error says why not.
pub(crate) fn check(raft: &Raft<impl Storage>, m: &Message) -> Result<(), String> {
    check_numbers(m)?;
    check_extent(m)?;
    let (log, last) = (&raft.raft_log, raft.raft_log.last_index());
    let leads = raft.state == StateRole::Leader && m.term == raft.term;
    match m.msg_type {
        MessageType::MsgAppend if m.term >= raft.term => check_append(raft, m),
        MessageType::MsgHeartbeat if m.term >= raft.term && m.commit > last => Err(format!(
            "entries up to {} are committed, and the log of this member ends at {last}",
            m.commit
        )),
        // A follower's log came from this leader, so it cannot be longer.
        MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse
            if leads && m.index.max(m.commit).max(m.reject_hint) > last =>
        {
            Err(format!(
                "index {}, commit {} and hint {} go beyond the log of this leader, which ends at \
                 {last}",
                m.index, m.commit, m.reject_hint
            ))
        }
        // This member asks for votes only after its log is on the disk, and raft relies on that
        // order. A follower ignores votes: they are late answers to an election that it has lost.
        MessageType::MsgRequestVoteResponse | MessageType::MsgRequestPreVoteResponse
            if log.persisted != last
                && matches!(raft.state, StateRole::Candidate | StateRole::PreCandidate) =>
        {
            Err("a vote that this member has not asked for yet".to_owned())
        }
        MessageType::MsgSnapshot => check_snapshot(raft, m),
        _ => Ok(()),
    }
}

/// Checks that the terms and log indexes in a message are consistent, and small enough that raft's
/// arithmetic cannot overflow.
fn check_numbers(m: &Message) -> Result<(), String> {
    // raft forwards reads without a term. It treats any other message without a term as a local
    // one, and skips its checks.
    let forwarded = m.msg_type == MessageType::MsgReadIndex;
    if forwarded != (m.term == 0) || m.term > NUMBER_MAX {
        return Err(format!("a message of type {:?} has term {}", m.msg_type, m.term));
    }
    if !forwarded && m.log_term.max(m.commit_term) > m.term {
        return Err(format!(
            "log term {} and commit term {} are newer than term {}",
            m.log_term, m.commit_term, m.term
        ));
    }
    let indexes = [("index", m.index), ("commit", m.commit), ("reject hint", m.reject_hint)];
    if let Some((name, value)) = indexes.into_iter().find(|(_, value)| *value > NUMBER_MAX) {
        return Err(format!("{name} {value} is out of range"));
    }
    if m.request_snapshot != 0 {
        return Err("it requests a snapshot, but members never do".to_owned());
    }
    Ok(())
}

/// Checks the payload of a message. The `context` field must not be too large. Entries and
/// snapshots must suit the message type: for example, a heartbeat must not carry entries.
fn check_extent(m: &Message) -> Result<(), String> {
    if m.context.len() > CONTEXT_BYTES_MAX {
        return Err(format!("a context of {} bytes", m.context.len()));
    }
    if (m.msg_type == MessageType::MsgSnapshot) != m.snapshot.is_some() {
        return Err(format!(
            "a message of type {:?} and a snapshot do not belong together",
            m.msg_type
        ));
    }
    match m.msg_type {
        MessageType::MsgAppend => Ok(()),
        // A read has one entry, whose data is the context of the read.
        MessageType::MsgReadIndex | MessageType::MsgReadIndexResp => match m.entries.as_ref() {
            [read] if read.data.len() == CONTEXT_BYTES_MAX => Ok(()),
            entries => Err(format!("a read with {} entries", entries.len())),
        },
        _ if m.entries.is_empty() => Ok(()),
        _ => Err(format!("a message of type {:?} has {} entries", m.msg_type, m.entries.len())),
    }
}

/// Checks that entries are consecutive and do not change committed ones.
fn check_append(raft: &Raft<impl Storage>, m: &Message) -> Result<(), String> {
    // Every log begins after an entry with a term. For an index that it does not have, raft returns
    // term 0, so a message with term 0 would seem to match.
    if m.log_term == 0 {
        return Err(format!("entries follow index {}, which has no term", m.index));
    }
    let (mut index, mut term) = (m.index, m.log_term);
    for entry in &m.entries {
        if entry.index != index + 1 || entry.term < term || entry.term > m.term {
            return Err(format!(
                "entry {} of term {} after entry {index} of term {term}",
                entry.index, entry.term
            ));
        }
        (index, term) = (entry.index, entry.term);
    }
    let log = &raft.raft_log;
    if !log.match_term(m.index, m.log_term) {
        return Ok(());
    }
    let mut committed = m.entries.iter().take_while(|e| e.index <= log.committed);
    match committed.find(|e| !log.match_term(e.index, e.term)) {
        Some(entry) => Err(format!("entry {} differs from the committed one", entry.index)),
        None => Ok(()),
    }
}

/// Checks that a snapshot does not contradict what is committed here.
fn check_snapshot(raft: &Raft<impl Storage>, m: &Message) -> Result<(), String> {
    let meta = m.get_snapshot().get_metadata();
    let (index, term, log) = (meta.index, meta.term, &raft.raft_log);
    if index == 0 || index > NUMBER_MAX || term == 0 || term > m.term {
        return Err(format!("a snapshot of index {index} and term {term}"));
    }
    if index == log.committed && !log.match_term(index, term) {
        return Err(format!("a snapshot whose entry {index} differs from the committed one"));
    }
    Ok(())
}

/// Checks whether a snapshot with this manifest can be pulled and restored.
pub(crate) fn check_manifest(manifest: &SnapshotManifest) -> Result<(), String> {
    let pieces = manifest.chunk_crc32c.len();
    if pieces > SNAPSHOT_PIECES_MAX {
        return Err(format!("a snapshot of {pieces} pieces"));
    }
    let conf = manifest.conf_state.clone().unwrap_or_default();
    conf_problem(&conf)
        .map_or(Ok(()), |problem| Err(format!("a snapshot of a group with {problem}")))
}

/// Returns the reason why a configuration is invalid, or `None` if it is valid. A configuration is
/// invalid if raft cannot restore it, or if it has more than `MEMBERS_MAX` members.
pub(crate) fn conf_problem(conf: &ConfStateRecord) -> Option<String> {
    let set = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
    let lists = [&conf.voters, &conf.learners, &conf.voters_outgoing, &conf.learners_next];
    if lists.iter().map(|ids| ids.len()).sum::<usize>() > MEMBERS_MAX {
        return Some(format!("more than {MEMBERS_MAX} members"));
    }
    if lists.iter().any(|ids| ids.contains(&0) || set(ids).len() != ids.len()) {
        return Some("a member without an id, or one that is named twice".to_owned());
    }
    let [voters, learners, outgoing, next] = lists.map(|ids| set(ids));
    if voters.is_empty() {
        return Some("no voters".to_owned());
    }
    if !learners.is_disjoint(&voters)
        || !learners.is_disjoint(&outgoing)
        || !next.is_disjoint(&voters)
    {
        return Some("a learner that votes".to_owned());
    }
    // These two sets exist only during a change.
    if !next.is_subset(&outgoing) || conf.auto_leave && outgoing.is_empty() {
        return Some("an incomplete change of voters".to_owned());
    }
    None
}

/// Limits how fast incoming messages raise this member's Raft term. Without a limit, one faulty
/// message could raise the term to its maximum, and leave no numbers for later elections.
#[derive(Debug, Default)]
pub(crate) struct TermLimiter {
    next_at: u64,
}

/// What to do about the term of a message.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Term {
    /// Pass the message to raft. This applies in three cases:
    ///
    /// - The message's term is at most slightly ahead of ours.
    /// - The message's term is far ahead, but we may catch up now. Such large rises are
    ///   rate-limited.
    /// - The message requests or grants a pre-vote, so raft will not adopt the term.
    Near,
    /// The sender's term is too far ahead to reach in one jump. Drop the message, and raise our
    /// term only part of the way, to the given value. Each time the sender retries, our term can
    /// move closer.
    Leap(u64),
    /// Drop the message, and keep our term. The message would raise our term by a large amount, and
    /// that is not allowed in two cases:
    ///
    /// - Our term had a large rise very recently.
    /// - The message is a vote request.
    Far,
}

impl TermLimiter {
    /// Decides what to do with a message whose Raft term may be higher than this member's term,
    /// `own`. Messages that would raise the term by a large amount are rate-limited. Vote requests
    /// that would do so are always dropped.
    pub(crate) fn check_term(&mut self, own: u64, m: &Message, now: u64) -> Term {
        use MessageType::{MsgRequestPreVote, MsgRequestPreVoteResponse, MsgRequestVote};
        let ahead = m.term.saturating_sub(own);
        // raft does not adopt a term from these two message types.
        let adopted = !(m.msg_type == MsgRequestPreVote
            || m.msg_type == MsgRequestPreVoteResponse && !m.reject);
        if ahead <= LEAP_FROM || !adopted {
            return Term::Near;
        }
        if now < self.next_at || m.msg_type == MsgRequestVote {
            return Term::Far;
        }
        self.next_at = now + LEAP_TICKS;
        if ahead <= LEAP_MAX { Term::Near } else { Term::Leap(own + LEAP_MAX) }
    }
}

/// Tracks another member's claim that this member must stop, for example because it was removed.
/// One message is not enough: the claim has to be repeated in later ticks, and nothing may refute
/// it in between.
#[derive(Debug, Default)]
pub(crate) struct Claim {
    /// When this member received the claim, as (first tick, latest tick).
    heard: Option<(u64, u64)>,
    times: u32,
}

/// How many times a member must be told to shut down before it obeys, for example after its removal
/// from the cluster. A single message could be false. Messages that arrive in the same tick count
/// as one.
const CLAIM_TIMES: u32 = 3;

impl Claim {
    /// Records a message that tells this member to shut down. Returns true if the member should now
    /// obey, which requires both of these:
    ///
    /// - The member has received at least `CLAIM_TIMES` messages. Messages in the same tick count
    ///   as one.
    /// - The time from the first message to the latest is at least `ticks`.
    ///
    /// A pause longer than `forgotten` restarts the count. All times are measured in ticks.
    pub(crate) fn record(&mut self, now: u64, ticks: u64, forgotten: u64) -> bool {
        match &mut self.heard {
            Some((_, last)) if now.saturating_sub(*last) <= forgotten => {
                self.times += u32::from(now > *last);
                *last = now;
            }
            heard => (*heard, self.times) = (Some((now, now)), 1),
        }
        let stood = self.heard.map_or(0, |(first, last)| last - first);
        self.times >= CLAIM_TIMES && stood >= ticks
    }

    /// Whether another member has recently told this member to shut down. Such a message expires
    /// once its age, in ticks, exceeds `forgotten`.
    pub(crate) fn is_recent(&self, now: u64, forgotten: u64) -> bool {
        self.heard.is_some_and(|(_, last)| now.saturating_sub(last) <= forgotten)
    }

    /// Forgets the claim that this member must shut down. Call this when the claim proves false.
    ///
    /// For example, another member claims that this member was removed from the cluster. If this
    /// member then finds a leader, the claim was false.
    pub(crate) fn refute(&mut self) {
        self.heard = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conf(voters: &[u64], learners: &[u64], outgoing: &[u64], next: &[u64]) -> ConfStateRecord {
        ConfStateRecord {
            voters: voters.to_vec(),
            learners: learners.to_vec(),
            voters_outgoing: outgoing.to_vec(),
            learners_next: next.to_vec(),
            auto_leave: false,
        }
    }

    /// Whether raft itself restores a snapshot with this configuration. raft panics if it cannot,
    /// so this function catches the panic.
    #[allow(clippy::disallowed_methods, reason = "a test is not a server")]
    fn raft_restores(conf: &ConfStateRecord) -> bool {
        let storage = raft::storage::MemStorage::new();
        let config = raft::Config { id: 1, ..raft::Config::default() };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let mut raft = Raft::new(&config, storage, &logger).expect("a new member");
        let mut snapshot = raft::eraftpb::Snapshot::default();
        (snapshot.mut_metadata().index, snapshot.mut_metadata().term) = (5, 1);
        snapshot.mut_metadata().set_conf_state(crate::convert::to_conf_state(conf));
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| raft.restore(snapshot)))
            .unwrap_or(false)
    }

    #[test]
    fn configurations_that_raft_cannot_restore_are_refused() {
        let none: &[u64] = &[];
        let table = [
            (conf(&[1, 2, 3], none, none, none), ""),
            (conf(&[1, 2, 3], &[4], none, none), ""),
            (conf(&[1, 2], &[5], &[1, 2, 4, 6], &[4]), ""),
            (conf(none, &[1], none, none), "no voters"),
            (conf(&[1, 1], none, none, none), "named twice"),
            (conf(&[1, 0], none, none, none), "without an id"),
            (conf(&[1, 2], &[2], none, none), "a learner that votes"),
            (conf(&[1, 2], &[3], &[1, 3], none), "a learner that votes"),
            (conf(&[1, 2], none, none, &[3]), "incomplete change"),
            (conf(&[1, 2], none, &[1, 2], &[2]), "a learner that votes"),
            (
                ConfStateRecord { auto_leave: true, ..conf(&[1], none, none, none) },
                "incomplete change",
            ),
        ];
        for (conf, problem) in table {
            let found = conf_problem(&conf).unwrap_or_default();
            assert!(
                found.contains(problem) && found.is_empty() == problem.is_empty(),
                "{conf:?}: {found:?}"
            );
            assert!(!found.is_empty() || raft_restores(&conf), "raft panics over {conf:?}");
        }
        let many: Vec<u64> = (1..=MEMBERS_MAX as u64 + 1).collect();
        assert!(conf_problem(&conf(&many, none, none, none)).is_some());
    }

    #[test]
    fn late_vote_is_valid_for_a_follower_that_has_just_received_entries() {
        let storage = raft::storage::MemStorage::new_with_conf_state((vec![1, 2, 3], vec![]));
        let config = raft::Config { id: 1, ..raft::Config::default() };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let mut raft = Raft::new(&config, storage, &logger).expect("a new member");
        raft.become_follower(2, 3);
        raft.raft_log.append(&[raft::eraftpb::Entry { index: 1, term: 2, ..Default::default() }]);
        let msg_type = MessageType::MsgRequestVoteResponse;
        let vote = Message { msg_type, term: 2, from: 2, to: 1, ..Message::default() };

        assert_eq!(check(&raft, &vote), Ok(()));
        raft.become_candidate();
        assert!(check(&raft, &vote).is_err(), "a candidate's log is on the disk before it asks");
    }

    #[test]
    fn term_leaps_are_limited_in_size_and_rate() {
        let message = |msg_type, term| Message { msg_type, term, ..Message::default() };
        let heartbeat = |term| message(MessageType::MsgHeartbeat, term);
        let mut leaps = TermLimiter::default();
        assert_eq!(leaps.check_term(5, &heartbeat(6), 0), Term::Near);
        assert_eq!(leaps.check_term(5, &heartbeat(NUMBER_MAX), 0), Term::Leap(5 + LEAP_MAX));
        assert_eq!(leaps.check_term(5, &heartbeat(1_000_000), 1), Term::Far);
        assert_eq!(leaps.check_term(5, &heartbeat(6), 1), Term::Near);
        assert_eq!(
            leaps.check_term(5, &message(MessageType::MsgRequestPreVote, NUMBER_MAX), 1),
            Term::Near
        );
        assert_eq!(leaps.check_term(5, &heartbeat(1_000_000), LEAP_TICKS), Term::Near);
        assert_eq!(
            leaps.check_term(5, &message(MessageType::MsgRequestVote, 1_000_000), 100),
            Term::Far
        );
    }

    #[test]
    fn claim_is_believed_when_repeated_and_never_refuted() {
        let mut claim = Claim::default();
        assert!(
            !claim.record(1, 0, 20) && !claim.record(1, 0, 20) && !claim.record(1, 0, 20),
            "one tick"
        );
        assert!(!claim.record(2, 0, 20) && claim.record(3, 0, 20));
        claim.refute();
        assert!(!claim.record(4, 0, 20) && !claim.record(5, 0, 20));
        assert!(!claim.record(50, 0, 20), "the first repetitions are forgotten");
        assert!(!claim.record(51, 5, 20) && !claim.record(52, 5, 20) && claim.record(60, 5, 20));
        assert!(claim.is_recent(60, 20) && !claim.is_recent(90, 20));
    }
}
