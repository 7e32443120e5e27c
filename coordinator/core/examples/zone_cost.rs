//! Measures what a run costs the core in several zones, and what the loss of a zone causes:
//! `cargo run --release -p probity-core --example zone_cost -- [ZONES] [COMMAND_VERSION] [PROBES]`.
//!
//! It runs one replica in memory, with one prober in each zone and a run every 30 s. Memory is that
//! of the process, so each set-up needs a call of its own. It asserts nothing.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use probity_core::{COMMAND_VERSION, State, apply, assign, next_deadline};
use probity_proto::times::SECOND_US;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::command::Op;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

/// How often a prober reports.
const STEP_S: i64 = 5;

#[derive(Default)]
struct Bench {
    state: State,
    index: u64,
    time_us: i64,
    /// The last row of each prober that is alive.
    sequences: BTreeMap<String, u64>,
    failing: &'static str,
    runs: u64,
    spent: Duration,
    longest: Duration,
}

impl Bench {
    fn apply(&mut self, op: Op) {
        self.index += 1;
        let command = Command { time_us: self.time_us, op: Some(op), ..Command::default() };
        let began = Instant::now();
        apply(&mut self.state, self.index, &command);
        self.spent += began.elapsed();
        self.longest = self.longest.max(began.elapsed());
    }

    fn set_up(&mut self, zones: usize, version: u32, probes: usize) {
        self.apply(Op::InitCluster(InitCluster {
            cluster_id: "zones".to_owned(),
            version,
            ..Default::default()
        }));
        for name in (0..zones).map(|zone| format!("z{zone}")) {
            let labels = [("zone".to_owned(), name.clone())].into();
            self.sequences.insert(name.clone(), 0);
            let joined = vec![ProberJoined {
                hello: Some(ProberHello { name, labels, ..Default::default() }),
            }];
            self.apply(Op::FleetChange(FleetChange { joined, ..FleetChange::default() }));
        }
        for first in (0..probes).step_by(500) {
            let put = (first..probes.min(first + 500)).map(probe).collect();
            let base_revision = self.state.meta().resource_revision;
            self.apply(Op::ApplyResources(ApplyResources {
                base_revision,
                put,
                ..Default::default()
            }));
        }
    }

    fn due_rows(&mut self) -> Vec<ReportRow> {
        let mut rows = Vec::new();
        for a in self.state.assignments.iter().filter(|a| assign::end_n(a, self.time_us) > a.next_n)
        {
            let Some(sequence) = self.sequences.get_mut(&a.prober) else { continue };
            *sequence += 1;
            let reason =
                if a.check == self.failing { Reason::ConnectRefused } else { Reason::Good } as i32;
            rows.push(ReportRow {
                prober: a.prober.clone(),
                spool_id: a.prober.clone(),
                sequence: *sequence,
                assignment: a.id,
                first_n: a.next_n,
                outcomes: vec![OutcomeRun { count: 1, reason, slower_than: 0 }],
                details: vec![RunDetail { n: a.next_n, reason, ..RunDetail::default() }],
                ..ReportRow::default()
            });
        }
        rows
    }

    fn run(&mut self, seconds: i64) {
        for _ in 0..seconds / STEP_S {
            self.time_us += STEP_S * SECOND_US;
            for rows in self.due_rows().chunks(500) {
                self.runs += rows.len() as u64;
                self.apply(Op::AcceptRows(AcceptRows { rows: rows.to_vec() }));
            }
            while next_deadline(&self.state).is_some_and(|at_us| at_us <= self.time_us) {
                self.time_us += 1;
                self.apply(Op::Tick(Tick {}));
            }
        }
    }
}

fn probe(number: usize) -> Resource {
    let tcp = TcpCheck { address: format!("site-{number}.example:443"), ..TcpCheck::default() };
    let condition = Some(Condition::DownForUs(60_000_000));
    let spec = ProbeSpec {
        interval_us: 30_000_000,
        timeout_us: 1_000_000,
        targets: vec![Target::default()],
        kind: Some(CheckKind { kind: Some(Kind::Tcp(tcp)) }),
        verdict: Some(VerdictRule { quorum: 2, down_after: 2, recover_after: 2 }),
        alerts: vec![ProbeAlert { name: "down".into(), severity: "page".into(), condition }],
        ..ProbeSpec::default()
    };
    Resource {
        kind: "Probe".to_owned(),
        namespace: "default".to_owned(),
        name: format!("site-{number}"),
        spec: Some(Spec::Probe(spec)),
        ..Resource::default()
    }
}

fn main() {
    let number = |place: usize, default: usize| {
        std::env::args().nth(place).map_or(default, |text| text.parse().expect("a number"))
    };
    let time_us = 1_780_000_000 * SECOND_US;
    let mut bench = Bench { state: State::new(), time_us, ..Bench::default() };
    bench.set_up(number(1, 6), number(2, COMMAND_VERSION as usize) as u32, number(3, 10_000));
    bench.run(90);
    let (spent, runs) = (bench.spent, bench.runs);
    bench.run(90);
    println!("time for each run: {:.1?}", (bench.spent - spent) / (bench.runs - runs) as u32);
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let memory = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap_or("unknown");
    println!("memory: {} for {} assignments", memory.trim(), bench.state.assignments.len());

    let lost_us = bench.time_us;
    bench.longest = Duration::ZERO;
    bench.sequences.remove("z0");
    bench.apply(Op::FleetChange(FleetChange { left: vec!["z0".into()], ..Default::default() }));
    bench.failing = "default/site-9";
    bench.run(610);
    println!("a zone is lost as a site fails; the longest command takes {:.0?}", bench.longest);
    for episode in bench.state.episodes.iter() {
        println!("{:>5} s  {}", (episode.fired_at_us - lost_us) / SECOND_US, episode.id);
    }
}
