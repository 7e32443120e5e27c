//! Fuzz entries for the messages that cluster members and probers send.

use std::cell::RefCell;

use probity_core::{State, apply, invariants};
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use prost::Message;

thread_local! {
    static WATCHED: RefCell<(State, u64)> = RefCell::new(watched());
}

pub(crate) fn peer_seeds() -> Vec<Vec<u8>> {
    let entry = RaftEntry {
        entry_type: 0,
        term: 2,
        index: 9,
        data: b"data".to_vec().into(),
        ..RaftEntry::default()
    };
    let change = RaftEntry {
        entry_type: 2,
        data: ConfChangeRecord {
            changes: vec![ConfChangeSingle { change_type: 0, node: 3 }],
            ..Default::default()
        }
        .encode_to_vec()
        .into(),
        ..entry.clone()
    };
    let raft = |msg_type, entries| RaftMessage {
        msg_type,
        term: 2,
        index: 8,
        log_term: 2,
        entries,
        commit: 8,
        ..RaftMessage::default()
    };
    let snapshot =
        RaftMessage { snapshot: Some(SnapshotManifest::default()), ..raft(7, Vec::new()) };
    let peer = |message| {
        PeerMessage { cluster_id: "c".to_owned(), from: 1, to: 2, message: Some(message) }
            .encode_to_vec()
    };
    vec![
        peer(peer_message::Message::Raft(raft(3, vec![entry, change]))),
        peer(peer_message::Message::Raft(raft(8, Vec::new()))),
        peer(peer_message::Message::Raft(snapshot)),
        peer(peer_message::Message::Chunk(SnapshotChunk::default())),
    ]
}

/// Fuzzes how a Raft follower handles a message. The follower's cluster has three members. The
/// sender is always set to one of the other two, so this function does not cover messages from
/// non-members.
pub(crate) fn raft_step(bytes: &[u8]) {
    let Ok(mut peer) = PeerMessage::decode(bytes) else { return };
    let files = probity_replica::StoreFiles::in_memory().expect("a store in memory");
    let mut replica = probity_replica::Replica::open(
        probity_replica::Config { new_id: 1, ..Default::default() },
        files,
        1,
    )
    .expect("it opens");
    let members = (1..=3).map(|id| MemberRecord { id, ..MemberRecord::default() }).collect();
    let formation = Formation { cluster_id: "c".to_owned(), attempt: 1, members };
    replica.form(&formation).expect("a new group");
    "c".clone_into(&mut peer.cluster_id);
    (peer.from, peer.to) = (2 + peer.from % 2, 1);
    for _ in 0..2 {
        if replica
            .step([probity_replica::Input::Peer(peer.clone()), probity_replica::Input::Tick])
            .is_err()
        {
            return;
        }
    }
}

/// Builds the state of a cluster that has two probers and one check. Returns that state and its
/// last log index.
fn watched() -> (State, u64) {
    let mut state = State::new();
    let mut index = 0;
    let mut applied = |op| {
        index += 1;
        apply(
            &mut state,
            index,
            &Command {
                version: 1,
                time_us: 1_780_000_000_000_000 + index as i64 * 5_000_000,
                op: Some(op),
                ..Command::default()
            },
        );
    };
    applied(Op::InitCluster(InitCluster {
        cluster_id: "c".to_owned(),
        cluster_name: "c".to_owned(),
        version: 1,
        members: Vec::new(),
    }));
    applied(Op::LeaderStarted(LeaderStarted { member: 1, term: 1, command_version: 0 }));
    for name in ["p0", "p1"] {
        let hello = ProberHello {
            name: name.to_owned(),
            spool_id: format!("{name}-1"),
            ..ProberHello::default()
        };
        applied(Op::FleetChange(FleetChange {
            joined: vec![ProberJoined { hello: Some(hello) }],
            ..FleetChange::default()
        }));
    }
    let spec = ProbeSpec {
        interval_us: 1_000_000,
        timeout_us: 1_000_000,
        targets: vec![Target { address: "a.test:1".to_owned(), ..Target::default() }],
        kind: Some(CheckKind {
            kind: Some(Kind::Tcp(TcpCheck {
                address: "a.test:1".to_owned(),
                ..TcpCheck::default()
            })),
        }),
        placement: Some(Placement::default()),
        verdict: Some(VerdictRule { quorum: 2, down_after: 2, recover_after: 2 }),
        ..ProbeSpec::default()
    };
    let probe = Resource {
        kind: "Probe".to_owned(),
        namespace: "default".to_owned(),
        name: "web".to_owned(),
        spec: Some(Spec::Probe(spec)),
        ..Resource::default()
    };
    applied(Op::ApplyResources(ApplyResources { put: vec![probe], ..ApplyResources::default() }));
    applied(Op::Tick(Tick {}));
    applied(Op::Tick(Tick {}));
    (state, index)
}

/// Fuzzes how a coordinator handles a prober's message. Decodes `bytes` as the message, applies it
/// to a sample state, and asserts that the state's invariants still hold.
pub(crate) fn prober_message(bytes: &[u8]) {
    let Ok(message) = ProberMessage::decode(bytes) else { return };
    let op = match message.message {
        Some(prober_message::Message::Hello(hello)) => Op::FleetChange(FleetChange {
            joined: vec![ProberJoined { hello: Some(hello) }],
            ..FleetChange::default()
        }),
        Some(prober_message::Message::Rows(rows)) => Op::AcceptRows(AcceptRows { rows: rows.rows }),
        Some(prober_message::Message::Fault(report)) => Op::FaultReports(FaultReports {
            reports: vec![ProberFaultReport { prober: "p0".to_owned(), report: Some(report) }],
        }),
        _ => return,
    };
    let (mut state, index) = WATCHED.with_borrow(Clone::clone);
    let time_us = state.now() + 1_000_000;
    apply(
        &mut state,
        index + 1,
        &Command { version: 1, time_us, op: Some(op), ..Command::default() },
    );
    let broken = invariants::check(&state);
    assert!(broken.is_empty(), "{broken:?}");
}

pub(crate) fn prober_seeds() -> Vec<Vec<u8>> {
    let (state, _) = watched();
    let rows = state.assignments.iter().map(|a| ReportRow {
        prober: a.prober.clone(),
        spool_id: format!("{}-1", a.prober),
        sequence: 1,
        assignment: a.id,
        first_n: a.first_n,
        outcomes: vec![
            OutcomeRun { count: 3, ..OutcomeRun::default() },
            OutcomeRun { count: 2, reason: 1, slower_than: 0 },
        ],
        details: vec![RunDetail {
            n: a.first_n,
            started_at_us: state.now(),
            duration_us: 5,
            ..RunDetail::default()
        }],
        ..ReportRow::default()
    });
    let message = |m| ProberMessage { message: Some(m) }.encode_to_vec();
    let mut seeds: Vec<Vec<u8>> = rows
        .map(|row| message(prober_message::Message::Rows(ReportRows { rows: vec![row] })))
        .collect();
    seeds.push(message(prober_message::Message::Hello(ProberHello {
        name: "p2".to_owned(),
        labels: [("zone".to_owned(), "a".to_owned())].into(),
        spool_id: "x".to_owned(),
        ..ProberHello::default()
    })));
    seeds.push(message(prober_message::Message::Fault(FaultReport {
        fault_id: "f".to_owned(),
        at_us: 1,
        ..FaultReport::default()
    })));
    seeds
}

/// Fuzzes the decoding of protobuf messages and stored records. The first byte selects the type. If
/// the remaining bytes decode as a message, asserts that encoding and decoding it again gives an
/// equal message.
pub(crate) fn protobufs(bytes: &[u8]) {
    fn one<M: Message + Default + PartialEq>(bytes: &[u8]) {
        if let Ok(message) = M::decode(bytes) {
            assert!(
                M::decode(message.encode_to_vec().as_slice()).is_ok_and(|again| again == message),
                "it reads the same again"
            );
        }
    }
    let Some((which, rest)) = bytes.split_first() else { return };
    match which % 8 {
        0 => one::<CoordinatorMessage>(rest),
        1 => one::<Command>(rest),
        2 => one::<BackupPart>(rest),
        3 => one::<StateRows>(rest),
        4 => one::<SnapshotManifest>(rest),
        5 => one::<AssignmentSpec>(rest),
        6 => one::<Resource>(rest),
        _ => {
            // A row of the store. An unreadable row must cause an error, never a panic.
            let table = u32::from(rest.first().copied().unwrap_or(0));
            let _ = State::new().load(table, "key", rest.get(1..).unwrap_or_default());
        }
    }
}

pub(crate) fn protobuf_seeds() -> Vec<Vec<u8>> {
    let resource = Resource {
        kind: "Probe".to_owned(),
        name: "a".to_owned(),
        spec: Some(Spec::Probe(ProbeSpec::default())),
        ..Resource::default()
    };
    let command = Command {
        version: 1,
        op: Some(Op::ApplyResources(ApplyResources {
            put: vec![resource.clone()],
            ..ApplyResources::default()
        })),
        ..Command::default()
    };
    let with = |which: u8, bytes: Vec<u8>| [vec![which], bytes].concat();
    let mut seeds = vec![
        with(1, command.encode_to_vec()),
        with(6, resource.encode_to_vec()),
        with(0, CoordinatorMessage::default().encode_to_vec()),
    ];
    let (state, _) = watched();
    seeds.extend(
        state.rows().map(|(table, _, bytes)| [&[7, table as u8], bytes.as_slice()].concat()),
    );
    seeds
}
