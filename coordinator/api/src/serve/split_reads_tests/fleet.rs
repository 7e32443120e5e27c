//! A state with many probers, checks and runs.

use probity_core::{State, apply};
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use prost::Message;

pub(super) struct Fleet {
    pub(super) state: State,
    pub(super) index: u64,
    pub(super) time_us: i64,
}

impl Fleet {
    pub(super) fn apply(&mut self, op: Op) {
        self.index += 1;
        self.time_us += 1_000;
        let command =
            Command { version: 1, time_us: self.time_us, op: Some(op), ..Command::default() };
        let result = apply(&mut self.state, self.index, &command);
        assert!(matches!(result.result, Some(command_result::Result::Applied(_))), "{result:?}");
        self.state.take_changes();
    }

    /// Creates or updates the probe `name`, and stores `document_json` as its source document. The
    /// probe has no targets.
    pub(super) fn put_document(&mut self, name: &str, document_json: String) {
        let spec = ProbeSpec { interval_us: 30_000_000, ..ProbeSpec::default() };
        let put = Resource {
            kind: "Probe".to_owned(),
            namespace: "default".to_owned(),
            name: name.to_owned(),
            spec: Some(Spec::Probe(spec)),
            document_json,
            ..Resource::default()
        };
        let base_revision = self.state.meta().resource_revision;
        self.apply(Op::ApplyResources(ApplyResources {
            base_revision,
            put: vec![put],
            ..ApplyResources::default()
        }));
    }

    pub(super) fn put(&mut self, name: &str, targets: std::ops::Range<usize>) {
        let target = |t: usize| Target {
            key: format!("target-{t:06}"),
            address: format!("10.0.0.1:{}", t % 60_000),
            ..Target::default()
        };
        let tcp = TcpCheck { address: "$(target.address)".to_owned(), ..TcpCheck::default() };
        let spec = ProbeSpec {
            interval_us: 30_000_000,
            timeout_us: 1_000_000,
            targets: targets.map(target).collect(),
            kind: Some(CheckKind { kind: Some(Kind::Tcp(tcp)) }),
            ..ProbeSpec::default()
        };
        let put = Resource {
            kind: "Probe".to_owned(),
            namespace: "default".to_owned(),
            name: name.to_owned(),
            spec: Some(Spec::Probe(spec)),
            document_json: "{\"spec\":{}}".to_owned(),
            ..Resource::default()
        };
        let base_revision = self.state.meta().resource_revision;
        self.apply(Op::ApplyResources(ApplyResources {
            base_revision,
            put: vec![put],
            ..ApplyResources::default()
        }));
    }

    pub(super) fn tick(&mut self, seconds: i64) {
        self.time_us += seconds * 1_000_000;
        self.apply(Op::Tick(Tick {}));
    }
}

/// Creates a fleet with a total of `checks` checks. Each probe has `targets` targets. Three probers
/// run each check, and each of them has reported results.
pub(super) fn fleet(probers: usize, checks: usize, targets: usize) -> Fleet {
    let mut fleet = Fleet { state: State::new(), index: 0, time_us: 1_780_000_000_000_000 };
    fleet.apply(Op::InitCluster(InitCluster {
        cluster_id: "c".to_owned(),
        version: 1,
        ..InitCluster::default()
    }));
    fleet.apply(Op::LeaderStarted(LeaderStarted { member: 1, term: 1, command_version: 0 }));
    for n in 0..probers {
        let hello = ProberHello {
            name: format!("p{n:04}"),
            labels: [("zone".to_owned(), format!("z{}", n % 10))].into(),
            ..ProberHello::default()
        };
        fleet.apply(Op::FleetChange(FleetChange {
            joined: vec![ProberJoined { hello: Some(hello) }],
            ..FleetChange::default()
        }));
    }
    for n in 0..checks.div_ceil(targets) {
        fleet.put(&format!("probe-{n:03}"), 0..targets.min(checks - n * targets));
    }
    fleet.tick(100);
    // A change moves checks in several steps.
    while probity_core::next_deadline(&fleet.state).is_some_and(|at| at <= fleet.state.now()) {
        fleet.tick(0);
    }
    let voters: Vec<VoterRecord> =
        fleet.state.assignments.iter().map(|a| said(&a.check, &a.prober)).collect();
    for voter in voters {
        fleet.state.voters.put(voter);
    }
    fleet
}

pub(super) fn said(check: &str, prober: &str) -> VoterRecord {
    let phase = |name: &str| Phase { name: name.to_owned(), start_us: 100, duration_us: 900 };
    let detail = |n: u64| RunDetail {
        n,
        started_at_us: 1_780_000_000_000_000,
        duration_us: 1_000,
        reason: Reason::Good as i32,
        phases: vec![phase("resolve"), phase("connect")],
        trace_id: "0123456789abcdef0123456789abcdef".to_owned(),
        peer: "10.0.0.1:80".to_owned(),
        ..RunDetail::default()
    };
    VoterRecord {
        check: check.to_owned(),
        prober: prober.to_owned(),
        voice: Verdict::Up as i32,
        last_reason: Reason::Good as i32,
        last_at_us: 1_780_000_000_000_000,
        last_duration_us: 1_000,
        recent: vec![OutcomeRun {
            count: 60,
            reason: Reason::Good as i32,
            ..OutcomeRun::default()
        }],
        details: (0..4).map(|n| detail(n).encode_to_vec()).collect(),
        ..VoterRecord::default()
    }
}
