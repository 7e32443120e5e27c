//! Generates random histories of a cluster. A `Witness` computes the expected counts independently
//! of the state.

use std::collections::{BTreeMap, BTreeSet};

use probity_core::{State, assign};
use probity_proto::reason::Class;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use proptest::prelude::*;

use crate::common::*;

const PROBERS: [&str; 5] = ["p0", "p1", "p2", "p3", "p4"];
pub(crate) const PROBES: [&str; 3] = ["web", "db", "mail"];
const REASONS: [Reason; 5] = [
    Reason::Good,
    Reason::ConnectRefused,
    Reason::TlsExpired,
    Reason::ProberOff,
    Reason::NoPermission,
];

/// One action in a randomly generated test case. For example, time passes or a prober joins.
#[derive(Debug, Clone)]
pub(crate) enum Step {
    Pass {
        ms: i64,
    },
    Join {
        prober: usize,
    },
    Leave {
        probers: Vec<usize>,
    },
    Sick {
        prober: usize,
        sick: bool,
    },
    PutProbe {
        probe: usize,
        interval: usize,
        placement: usize,
        targets: usize,
    },
    DeleteProbe {
        probe: usize,
    },
    PutSlo {
        probe: usize,
        limit: usize,
    },
    DeleteSlo {
        probe: usize,
    },
    Row {
        prober: usize,
        pick: usize,
        back: u64,
        skip: u64,
        ahead: u64,
        outcomes: Vec<(u32, usize)>,
        broken: usize,
    },
    Resend {
        prober: usize,
        back: usize,
    },
    NewSpool {
        prober: usize,
    },
    StartDay {
        prober: usize,
    },
    AbortDay,
    Fault {
        state: i32,
    },
    Halt,
    Lift,
    Leader,
    Retry {
        back: usize,
    },
}

fn put_probe_step() -> impl Strategy<Value = Step> {
    (0..3usize, 0..3usize, 0..4usize, 1..3usize).prop_map(
        |(probe, interval, placement, targets)| Step::PutProbe {
            probe,
            interval,
            placement,
            targets,
        },
    )
}

pub(crate) fn step() -> impl Strategy<Value = Step> {
    let row = (
        0..5usize,
        0..8usize,
        0..4u64,
        0..6u64,
        0..3u64,
        prop::collection::vec((0..40u32, 0..5usize), 0..5),
        0..24usize,
    )
        .prop_map(|(prober, pick, back, skip, ahead, outcomes, broken)| Step::Row {
            prober,
            pick,
            back: back.saturating_sub(1),
            skip: skip.saturating_sub(3),
            ahead: ahead.saturating_sub(1) * 4,
            outcomes,
            broken,
        });
    prop_oneof![
        12 => row,
        4 => (1..20_000i64).prop_map(|ms| Step::Pass { ms }),
        1 => (1..40i64).prop_map(|h| Step::Pass { ms: h * 3_600_000 }),
        3 => (0..5usize).prop_map(|prober| Step::Join { prober }),
        2 => prop::collection::vec(0..5usize, 1..4).prop_map(|probers| Step::Leave { probers }),
        1 => (0..5usize, any::<bool>()).prop_map(|(prober, sick)| Step::Sick { prober, sick }),
        2 => put_probe_step(),
        1 => (0..3usize).prop_map(|probe| Step::DeleteProbe { probe }),
        1 => (0..3usize, 0..2usize).prop_map(|(probe, limit)| Step::PutSlo { probe, limit }),
        1 => (0..3usize).prop_map(|probe| Step::DeleteSlo { probe }),
        2 => (0..5usize, 0..5usize).prop_map(|(prober, back)| Step::Resend { prober, back }),
        1 => (0..5usize).prop_map(|prober| Step::NewSpool { prober }),
        1 => (0..5usize).prop_map(|prober| Step::StartDay { prober }),
        1 => Just(Step::AbortDay),
        1 => (1..7i32).prop_map(|state| Step::Fault { state }),
        1 => Just(Step::Halt),
        1 => Just(Step::Lift),
        1 => Just(Step::Leader),
        1 => (0..6usize).prop_map(|back| Step::Retry { back }),
    ]
}

/// An independent observer of a random test. It records the assignments and the reports. The test
/// computes the expected run counts from these records, and compares them with the cluster's
/// counts.
#[derive(Default)]
pub(crate) struct Witness {
    /// The newest version of every assignment that ever existed, by id. Each assignment gives the
    /// time interval in which its runs are planned.
    pub(crate) intervals: BTreeMap<u64, AssignmentRecord>,
    /// The rows that each prober sent.
    pub(crate) sent: BTreeMap<String, Vec<ReportRow>>,
    /// The runs that probers reported: good runs at index 0, bad runs at index 1. Each run is a
    /// pair of assignment id and slot number.
    pub(crate) reported: [BTreeSet<(u64, u64)>; 2],
}

impl Witness {
    pub(crate) fn observe(&mut self, state: &State) {
        // An assignment without open slots is removed by the command that ends it.
        for (id, a) in self.intervals.iter_mut().filter(|(_, a)| a.until_us == 0) {
            if state.assignments.get(&probity_core::number_key(*id)).is_none() {
                a.until_us = state.now();
            }
        }
        for a in state.assignments.iter() {
            self.intervals.insert(a.id, a.clone());
        }
    }

    pub(crate) fn send(&mut self, world: &mut World, row: ReportRow) {
        let mut n = row.first_n;
        for run in &row.outcomes {
            let class = probity_proto::reason::from_number(run.reason).class();
            for _ in 0..run.count.min(1_000) {
                match class {
                    Class::Good => self.reported[0].insert((row.assignment, n)),
                    Class::Bad => self.reported[1].insert((row.assignment, n)),
                    Class::Missed => false,
                };
                n = n.saturating_add(1);
            }
        }
        self.sent.entry(row.prober.clone()).or_default().push(row.clone());
        world.rows(vec![row]);
    }

    /// The number of planned slots, counted one by one.
    pub(crate) fn planned(&self) -> u64 {
        self.intervals.values().map(slots_one_by_one).sum()
    }
}

fn slots_one_by_one(a: &AssignmentRecord) -> u64 {
    assert_ne!(a.until_us, 0, "assignment {} is still open", a.id);
    let (interval, phase) = (a.interval_us as i64, a.phase_us as i64);
    let mut n = a.from_us / interval - 1;
    let mut planned = 0;
    while phase + n * interval < a.until_us {
        planned += u64::from(phase + n * interval >= a.from_us);
        n += 1;
    }
    planned
}

fn zone(prober: usize) -> &'static str {
    ["a", "b", "c"][prober % 3]
}

fn put_probe(world: &mut World, probe: usize, interval: usize, placement: usize, targets: usize) {
    let placement = match placement {
        0 => Placement::default(),
        1 => Placement { count: 2, ..Placement::default() },
        2 => Placement { all: true, ..Placement::default() },
        _ => Placement {
            selector: Some(Selector { match_labels: [("zone".to_owned(), "a".to_owned())].into() }),
            ..Placement::default()
        },
    };
    let targets: &[(&str, &str)] = if targets == 1 {
        &[("", "127.0.0.1:1")]
    } else {
        &[("t1", "127.0.0.1:1"), ("t2", "127.0.0.1:2")]
    };
    let interval_us = [1, 2, 7][interval] * S;
    world.put(vec![probe_with(PROBES[probe], interval_us, placement, targets)]);
}

fn send_row(world: &mut World, witness: &mut Witness, step: &Step) {
    let Step::Row { prober, pick, back, skip, ahead, outcomes, broken } = step else {
        unreachable!("only called for rows")
    };
    let name = PROBERS[*prober];
    // Mostly the prober's own assignments, sometimes those of others or removed ones.
    let own: Vec<AssignmentRecord> = assign::of_prober(&world.state, name).cloned().collect();
    let any: Vec<AssignmentRecord> = witness.intervals.values().cloned().collect();
    let from = if *pick < 7 { &own } else { &any };
    let Some(a) = from.get(pick % from.len().max(1)).cloned() else { return };
    if !world.spools.contains_key(name) {
        return;
    }
    let due = assign::end_n(&AssignmentRecord { until_us: 0, ..a.clone() }, world.time_us) + ahead;
    let first_n = (a.next_n + skip).saturating_sub(*back).min(due);
    let mut left = due - first_n;
    let outcomes: Vec<(u32, Reason)> = outcomes
        .iter()
        .map(|(count, reason)| {
            let count = u64::from(*count).min(left);
            left -= count;
            (count as u32, REASONS[*reason])
        })
        .collect();
    let mut row = world.next_row(name, a.id, first_n, &outcomes);
    row.details = vec![RunDetail {
        n: first_n,
        started_at_us: world.time_us,
        duration_us: 1_000,
        ..RunDetail::default()
    }];
    damage(&mut row, *broken);
    witness.send(world, row);
}

/// Makes a row invalid. `how` selects the defect, from 0 to 5. A larger value leaves the row valid.
fn damage(row: &mut ReportRow, how: usize) {
    match how {
        0 => row.first_n = u64::MAX - 1,
        1 => row.outcomes = vec![OutcomeRun { count: u32::MAX, reason: 777, slower_than: 9 }; 3],
        2 => row.first_n += 1_000_000_000,
        3 => row.clock_error_us = u64::MAX,
        4 => row.details[0].started_at_us = i64::MAX,
        5 => row.details[0].duration_us = u64::MAX,
        _ => {}
    }
}

fn abort_game_day(world: &mut World) {
    let name = world
        .state
        .game_days
        .iter()
        .filter(|d| d.ended_at_us == 0)
        .find_map(|d| Some(d.plan.as_ref()?.name.clone()));
    let abort = AbortGameDay {
        namespace: "default".to_owned(),
        name: name.unwrap_or_default(),
        reason: "enough".to_owned(),
    };
    world.apply(Op::AbortGameDay(abort));
}

/// Sends a report for every fault, on behalf of its prober. Each report says that the fault is now
/// in `state`.
fn report_faults(world: &mut World, state: i32) {
    let reports = world.state.faults.iter().map(|f| ProberFaultReport {
        prober: f.prober.clone(),
        report: Some(FaultReport {
            fault_id: f.id.clone(),
            state,
            at_us: world.time_us,
            ..FaultReport::default()
        }),
    });
    let reports = reports.collect();
    world.apply(Op::FaultReports(FaultReports { reports }));
}

fn apply_step(world: &mut World, witness: &mut Witness, step: &Step) {
    match step {
        Step::Pass { ms } => {
            world.time_us += ms * 1_000;
            world.apply(Op::Tick(Tick {}));
        }
        Step::Join { prober } => world.join(PROBERS[*prober], zone(*prober)),
        Step::Leave { probers } => {
            world.leave(&probers.iter().map(|p| PROBERS[*p]).collect::<Vec<_>>())
        }
        Step::Sick { prober, sick } => world.sick(PROBERS[*prober], *sick),
        Step::PutProbe { probe, interval, placement, targets } => {
            put_probe(world, *probe, *interval, *placement, *targets);
        }
        Step::DeleteProbe { probe } => drop(world.delete("Probe", PROBES[*probe])),
        Step::PutSlo { probe, limit } => {
            drop(world.put(vec![slo(PROBES[*probe], PROBES[*probe], [0, 300_000][*limit])]))
        }
        Step::DeleteSlo { probe } => drop(world.delete("SLO", PROBES[*probe])),
        Step::Row { .. } => send_row(world, witness, step),
        Step::Resend { prober, back } => {
            let old = witness
                .sent
                .get(PROBERS[*prober])
                .and_then(|rows| rows.iter().rev().nth(*back))
                .cloned();
            if let Some(row) = old {
                witness.send(world, row);
            }
        }
        Step::NewSpool { prober } => {
            if let Some((id, sequence)) = world.spools.get_mut(PROBERS[*prober]) {
                let number: u64 = id.rsplit('-').next().and_then(|n| n.parse().ok()).unwrap_or(0);
                *id = format!("{}-{}", PROBERS[*prober], number + 1);
                *sequence = 0;
            }
        }
        Step::StartDay { prober } => drop(world.apply(Op::StartGameDay(StartGameDay {
            plan: Some(plan(PROBERS[*prober])),
            trace_id: "t".to_owned(),
        }))),
        Step::AbortDay => abort_game_day(world),
        Step::Fault { state } => report_faults(world, *state),
        Step::Halt => drop(world.apply(Op::SetHalt(SetHalt { reason: "stop".to_owned() }))),
        Step::Lift => drop(world.apply(Op::LiftHalt(LiftHalt {}))),
        Step::Leader => drop(world.apply(Op::LeaderStarted(LeaderStarted {
            member: 1,
            term: world.index,
            command_version: 0,
        }))),
        Step::Retry { back } => {
            let id = format!(
                "request-{}",
                world.index as usize / 4 - (*back).min(world.index as usize / 4)
            );
            world.command(Command {
                version: 1,
                request_id: id,
                op: Some(Op::SetHalt(SetHalt { reason: "again".to_owned() })),
                ..Command::default()
            });
        }
    }
    witness.observe(&world.state);
}

fn plan(prober: &str) -> GameDayPlan {
    GameDayPlan {
        namespace: "default".to_owned(),
        scenario: "outage".to_owned(),
        max_duration_us: 60 * S as u64,
        steps: vec![PlannedStep {
            name: "cut".to_owned(),
            hold_us: 5 * S as u64,
            faults: vec![PlannedFault {
                fault_id: "f1".to_owned(),
                prober: prober.to_owned(),
                spec: Some(FaultSpec { kind: "proxy.reset".to_owned(), ..FaultSpec::default() }),
            }],
            ..PlannedStep::default()
        }],
        expect: vec![Expectation {
            step: String::new(),
            expect: Some(expectation::Expect::Verdict(VerdictExpectation {
                errors_max_ppm: None,
                probe: "web".to_owned(),
                verdict: Verdict::Down as i32,
                within_us: 5 * S as u64,
                recovers_within_us: 5 * S as u64,
                ..Default::default()
            })),
        }],
        ..GameDayPlan::default()
    }
}

pub(crate) fn history(steps: &[Step]) -> (World, Witness) {
    // Half of the histories split work into very small pieces, to reach the code that continues it.
    probity_proto::bugs::set_small_batches(steps.len() % 2 == 1);
    let mut world = World::new();
    let mut witness = Witness::default();
    for (i, prober) in PROBERS.iter().enumerate().take(3) {
        world.join(prober, zone(i));
    }
    world.put(vec![probe("web", S), slo("web", "web", 0)]);
    witness.observe(&world.state);
    for step in steps {
        apply_step(&mut world, &mut witness, step);
    }
    (world, witness)
}
