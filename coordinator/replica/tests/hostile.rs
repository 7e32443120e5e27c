//! Sends invalid messages to members in every role. No member may panic, and the group must keep
//! working.
//!
//! Some tests also send messages that look valid but state something false. Raft believes those
//! messages, so these tests only require that no member panics.
//!
//! `PROBITY_HOSTILE_SEEDS=1000 cargo test -p probity-replica --test replica hostile` tries more
//! seeds.

use probity_proto::v1::command::Op;
use probity_proto::v1::peer_message::Message as Peer;
use probity_proto::v1::*;
use probity_replica::{Fatal, Input, Role, Status};
use prost::Message as _;
use raft::eraftpb::MessageType;

use crate::common::*;

/// Random numbers from a seed (splitmix64).
struct Dice(u64);

impl Dice {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    fn below(&mut self, n: u64) -> u64 {
        self.next() % n
    }

    fn percent(&mut self, n: u64) -> bool {
        self.below(100) < n
    }

    fn pick<T: Clone>(&mut self, of: &[T]) -> T {
        of[self.below(of.len() as u64) as usize].clone()
    }

    /// Returns a number close to one of `near`, or an absurd one.
    fn number(&mut self, near: &[u64]) -> u64 {
        const ABSURD: [u64; 8] = [0, 1, 1 << 32, 1 << 53, 1 << 62, u64::MAX / 2, 1 << 63, u64::MAX];
        if self.percent(25) {
            return self.pick(&ABSURD);
        }
        self.pick(near).wrapping_add(self.below(4)).wrapping_sub(self.pick(&[0, 0, 1, 2]))
    }
}

const TYPES: [MessageType; 19] = [
    MessageType::MsgHup,
    MessageType::MsgBeat,
    MessageType::MsgPropose,
    MessageType::MsgAppend,
    MessageType::MsgAppendResponse,
    MessageType::MsgRequestVote,
    MessageType::MsgRequestVoteResponse,
    MessageType::MsgSnapshot,
    MessageType::MsgHeartbeat,
    MessageType::MsgHeartbeatResponse,
    MessageType::MsgUnreachable,
    MessageType::MsgSnapStatus,
    MessageType::MsgCheckQuorum,
    MessageType::MsgTransferLeader,
    MessageType::MsgTimeoutNow,
    MessageType::MsgReadIndex,
    MessageType::MsgReadIndexResp,
    MessageType::MsgRequestPreVote,
    MessageType::MsgRequestPreVoteResponse,
];

/// The part that a member plays in its Raft group, such as leader or follower, when a test sends it
/// invalid messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    Leads,
    Follows,
    StandsForElection,
    Learns,
    WaitsForItsFirstSnapshot,
    BelongsToNoGroup,
    IsAlone,
}

const PARTS: [Part; 7] = [
    Part::Leads,
    Part::Follows,
    Part::StandsForElection,
    Part::Learns,
    Part::WaitsForItsFirstSnapshot,
    Part::BelongsToNoGroup,
    Part::IsAlone,
];

/// Creates a Raft group, and puts one member into the role that `part` names, such as leader.
/// Returns the group and the id of that member.
fn group(part: Part, dice: &mut Dice) -> (Net, u64) {
    let mut net = Net::formed(if part == Part::IsAlone { &[1] } else { &[1, 2, 3] });
    net.fill(dice.pick(&[0, 20, 250]));
    let leader = net.leader().expect("a leader");
    let follower = (1..=3).find(|id| *id != leader).expect("a follower");
    let join = |net: &mut Net| {
        net.start(4).expect("it opens");
        net.isolate(4, true);
        net.join(record(4, "c4")).expect("it joins");
    };
    let victim = match part {
        Part::Leads | Part::IsAlone => leader,
        Part::Follows => follower,
        Part::StandsForElection => {
            net.isolate(follower, true);
            net.until("it asks for votes", |net| {
                net.member(follower).status().role == Role::Candidate
            });
            follower
        }
        Part::Learns => {
            join(&mut net);
            net.isolate(4, false);
            net.until("it has the state", |net| net.member(4).status().applied > 1);
            net.isolate(4, true);
            4
        }
        Part::WaitsForItsFirstSnapshot => {
            join(&mut net);
            4
        }
        Part::BelongsToNoGroup => {
            net.start(4).expect("it opens");
            4
        }
    };
    (net, victim)
}

fn entries(dice: &mut Dice, after: u64, term: u64) -> Vec<RaftEntry> {
    let halt = Op::SetHalt(SetHalt { reason: "a lie".to_owned() });
    let command = Command { version: 1, op: Some(halt), ..Command::default() }.encode_to_vec();
    let change = |context: Vec<u8>, dice: &mut Dice| {
        let single = ConfChangeSingle { change_type: dice.below(4) as u32, node: dice.below(6) };
        let changes = vec![single; dice.below(3) as usize];
        ConfChangeRecord { transition: dice.below(4) as u32, changes, context }.encode_to_vec()
    };
    let entry = |i: u64, dice: &mut Dice| {
        let data = match dice.below(5) {
            0 => Vec::new(),
            1 => vec![0xff; 40],
            2 => change(command.clone(), dice),
            3 => change(vec![0xff; 4], dice),
            _ => command.clone(),
        };
        RaftEntry {
            entry_type: dice.pick(&[0, 0, 0, 2, 2, 1, 7]),
            term: if dice.percent(90) { term } else { dice.number(&[term]) },
            index: if dice.percent(90) { after.wrapping_add(i) } else { dice.number(&[after]) },
            data: data.into(),
            context: vec![1; dice.pick(&[0, 16, 17])].into(),
        }
    };
    (1..=dice.pick(&[0, 1, 1, 3])).map(|i| entry(i, dice)).collect()
}

fn manifest(dice: &mut Dice, status: &Status) -> SnapshotManifest {
    let ids = |dice: &mut Dice| -> Vec<u64> { (0..dice.below(4)).map(|_| dice.below(6)).collect() };
    let conf = ConfStateRecord {
        voters: ids(dice),
        learners: ids(dice),
        voters_outgoing: if dice.percent(50) { Vec::new() } else { ids(dice) },
        learners_next: if dice.percent(50) { Vec::new() } else { ids(dice) },
        auto_leave: dice.percent(20),
    };
    SnapshotManifest {
        index: dice.number(&[status.commit, status.last, status.applied]),
        term: dice.number(&[status.term]),
        conf_state: Some(conf),
        state_hash: 0,
        // The checksum of an empty piece is 0.
        chunk_crc32c: vec![0; dice.pick(&[0, 1, 2, 100_000])],
        id: dice.below(3),
    }
}

fn raft_message(dice: &mut Dice, status: &Status) -> RaftMessage {
    let msg_type = dice.pick(&TYPES);
    let index = dice.number(&[status.last, status.commit]);
    let term = dice.number(&[status.term]);
    let log_term = dice.number(&[status.term, 1]);
    let fits = dice.percent(80);
    let takes = |kinds: &[MessageType]| kinds.contains(&msg_type) == fits;
    RaftMessage {
        msg_type: if dice.percent(98) { msg_type as u32 } else { 99 },
        term: if msg_type == MessageType::MsgReadIndex && fits { 0 } else { term },
        log_term,
        index,
        entries: if takes(&[MessageType::MsgAppend]) {
            entries(dice, index, log_term)
        } else if takes(&[MessageType::MsgReadIndex, MessageType::MsgReadIndexResp]) {
            let data = vec![7; dice.pick(&[16, 16, 0, 17])].into();
            vec![RaftEntry { data, ..RaftEntry::default() }; dice.pick(&[1, 1, 0, 2])]
        } else {
            Vec::new()
        },
        commit: dice.number(&[status.commit, status.last]),
        commit_term: dice.number(&[status.term]),
        snapshot: takes(&[MessageType::MsgSnapshot]).then(|| manifest(dice, status)),
        request_snapshot: if dice.percent(90) { 0 } else { dice.number(&[status.last]) },
        reject: dice.percent(40),
        reject_hint: dice.number(&[status.last]),
        context: dice.pick(&[Vec::new(), b"CampaignTransfer".to_vec(), vec![7; 16], vec![7; 100]]),
        priority: dice.pick(&[0, 0, i64::MAX, i64::MIN]),
    }
}

fn message(dice: &mut Dice, victim: u64, status: &Status) -> PeerMessage {
    let message = match dice.below(20) {
        0 => {
            let applied = dice.number(&[status.applied]);
            Peer::NotMember(NotMember { applied })
        }
        1 => Peer::Pull(SnapshotPull { snapshot: dice.below(3), chunk: dice.next() as u32 }),
        2 => {
            let (snapshot, chunk) = (dice.below(3), dice.below(3) as u32);
            Peer::Chunk(SnapshotChunk { snapshot, chunk, gone: dice.percent(10), data: Vec::new() })
        }
        3 => Peer::Persistence(PersistenceReport { p99_us: dice.number(&[1_000]) }),
        4 => Peer::ClockRequest(ClockRequest {
            off_us: i64::MIN,
            term: dice.number(&[status.term]),
            sent_us: dice.next(),
        }),
        5 => {
            let term = dice.number(&[status.term]);
            Peer::ClockReply(ClockReply { term, sent_us: dice.next(), wall_us: dice.next() as i64 })
        }
        _ => Peer::Raft(raft_message(dice, status)),
    };
    PeerMessage {
        cluster_id: status.identity.cluster_id.clone(),
        // Usually another member. Sometimes id 0, an unknown id, or the attacked member itself.
        from: dice.pick(&[1, 2, 3, 1, 2, 3, 4, 0, 77]),
        to: victim,
        message: Some(message),
    }
}

/// Whether the message is false but valid, so that raft believes it. Then the group may lose data,
/// as the header of validate_message.rs explains.
fn is_plausible_lie(message: &PeerMessage, status: &Status) -> bool {
    use MessageType::*;
    let m = match &message.message {
        Some(Peer::Raft(m)) => m,
        // A member without a leader believes this if it is repeated.
        Some(Peer::NotMember(notice)) => return notice.applied >= status.applied,
        _ => return false,
    };
    let is = |t: MessageType| m.msg_type == t as u32;
    let claims_commit = m.commit > status.commit && m.commit <= status.last;
    is(MsgAppend)
        && (1..=status.last).contains(&m.index)
        && (claims_commit || !m.entries.is_empty())
        || is(MsgHeartbeat) && claims_commit
        || is(MsgReadIndexResp) && m.index > status.commit && m.index <= status.last
        || is(MsgAppendResponse) && !m.reject && m.index <= status.last
        || is(MsgRequestVoteResponse) && !m.reject
        || (is(MsgRequestVote)
            || is(MsgRequestPreVote)
            || is(MsgRequestVoteResponse)
            || is(MsgRequestPreVoteResponse))
            && claims_commit
}

/// Sends a few hundred random, hostile messages to `victim`, in small batches mixed with ticks. If
/// `lies` is true, they include false messages that look valid to raft.
fn attack(net: &mut Net, victim: u64, dice: &mut Dice, lies: bool) {
    for _ in 0..100 {
        let Some(member) = net.members.get(&victim) else { return };
        let status = member.status();
        let mut inputs = Vec::new();
        for _ in 0..1 + dice.below(6) {
            let message = message(dice, victim, &status);
            if lies || !is_plausible_lie(&message, &status) {
                inputs.push(Input::Peer(message));
            }
            if dice.percent(10) {
                inputs.extend((0..dice.below(25)).map(|_| Input::Tick));
            }
        }
        net.step_all(victim, inputs);
        if dice.percent(30) {
            net.tick();
        }
    }
}

fn seeds() -> u64 {
    std::env::var("PROBITY_HOSTILE_SEEDS").map_or(12, |n| n.parse().expect("a number"))
}

/// Prints how to repeat a run if it panics.
struct Repeat(u64, Part);

impl Drop for Repeat {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("seed {}, the victim: {:?}", self.0, self.1);
        }
    }
}

/// Runs `test` for every situation and seed.
fn for_all(test: impl Fn(Part, &mut Dice)) {
    for (seed, part) in (0..seeds()).flat_map(|seed| PARTS.map(|part| (seed, part))) {
        let _repeat = Repeat(seed, part);
        test(part, &mut Dice(seed << 8 | part as u64));
    }
}

#[test]
fn no_message_makes_a_member_panic() {
    for_all(|part, dice| {
        let (mut net, victim) = group(part, dice);
        attack(&mut net, victim, dice, true);
        net.cut.clear();
        net.ticks(60);
    });
}

#[test]
fn group_keeps_working_after_invalid_messages() {
    for_all(|part, dice| {
        let (mut net, victim) = group(part, dice);
        attack(&mut net, victim, dice, false);
        net.cut.clear();
        assert!(net.ended.is_empty(), "{:?}", net.ended);
        if part == Part::BelongsToNoGroup {
            net.join(record(victim, "c4")).expect("it joins");
        }
        let members: Vec<u64> = net.members.keys().copied().collect();
        net.until("everybody votes", |net| net.voters() == members);
        // If a message raised the term, some elections are needed until all members agree on one
        // term.
        net.until("all members to follow one leader", |net| {
            let view = |id: u64| (net.member(id).status().leader, net.member(id).status().term);
            net.leader().is_some_and(|leader| members.iter().all(|id| view(*id) == view(leader)))
        });
        net.write("after the attack");
        net.assert_equal();
    });
}

/// Sends a raft message to a follower in the name of its leader.
fn send(net: &mut Net, from: u64, to: u64, m: RaftMessage) {
    let message = Some(Peer::Raft(m));
    net.step(to, Input::Peer(PeerMessage { cluster_id: CLUSTER.to_owned(), from, to, message }));
}

#[test]
fn entries_after_an_index_without_a_term_are_dropped() {
    let mut net = Net::formed(&[1, 2, 3]);
    let leader = net.leader().expect("a leader");
    let follower = (1..=3).find(|id| *id != leader).expect("a follower");
    let term = net.member(leader).status().term;
    let m = RaftMessage {
        msg_type: MessageType::MsgAppend as u32,
        term,
        index: 1 << 53,
        commit: 1 << 53,
        ..RaftMessage::default()
    };
    send(&mut net, leader, follower, m);
    net.write("the group still works");
    net.assert_equal();
}

#[test]
fn single_message_does_not_end_a_member() {
    let mut net = Net::formed(&[1, 2, 3]);
    let leader = net.leader().expect("a leader");
    let follower = (1..=3).find(|id| *id != leader).expect("a follower");
    let term = net.member(leader).status().term;
    // The messages say "you were removed" and "you had stored more entries than that".
    for applied in [1 << 20, 1 << 63] {
        let message = Some(Peer::NotMember(NotMember { applied }));
        let cluster_id = CLUSTER.to_owned();
        let notice = PeerMessage { cluster_id, from: leader, to: follower, message };
        net.step(follower, Input::Peer(notice));
    }
    let m = RaftMessage {
        msg_type: MessageType::MsgHeartbeat as u32,
        term,
        commit: 1 << 20,
        ..RaftMessage::default()
    };
    send(&mut net, leader, follower, m);
    assert!(net.ended.is_empty(), "{:?}", net.ended);
    net.write("the group still works");
    net.assert_equal();
}

#[test]
fn member_without_a_leader_believes_a_repeated_removal() {
    let mut net = Net::formed(&[1, 2, 3]);
    let leader = net.leader().expect("a leader");
    let follower = (1..=3).find(|id| *id != leader).expect("a follower");
    net.isolate(follower, true);
    net.ticks(30);
    let tell = |net: &mut Net| {
        let message = Some(Peer::NotMember(NotMember { applied: 1 << 20 }));
        let cluster_id = CLUSTER.to_owned();
        let notice = PeerMessage { cluster_id, from: leader, to: follower, message };
        net.step(follower, Input::Peer(notice));
    };
    for _ in 0..4 {
        tell(&mut net);
        assert!(net.ended.is_empty(), "too early: {:?}", net.ended);
        net.ticks(10);
    }
    net.ticks(10);
    tell(&mut net);
    assert!(matches!(net.ended.get(&follower), Some(Fatal::Removed { .. })), "{:?}", net.ended);
}

#[test]
fn absurd_term_does_not_block_elections() {
    let mut net = Net::formed(&[1, 2, 3]);
    for term in [u64::MAX, 1 << 63, u64::MAX / 2, 1 << 62, 1 << 40] {
        let leader = net.leader().expect("a leader");
        let follower = (1..=3).find(|id| *id != leader).expect("a follower");
        let msg_type = MessageType::MsgHeartbeat as u32;
        send(&mut net, leader, follower, RaftMessage { msg_type, term, ..RaftMessage::default() });
        net.ticks(30);
        net.until("a leader", |net| net.leader().is_some());
        net.write("the group still works");
    }
    assert!(net.member(1).status().term < 1 << 40, "{:?}", net.member(1).status());
    net.assert_equal();
}
