//! The judge of game days: generated outages of any start, length and share, against any interval,
//! with the sessions of real probers. It knows the truth, and reads only the result.
//!
//! `PROBITY_OUTAGES` sets the number of outages of each test, and `--nocapture` shows the counts.

mod alerts;
mod guards;
mod moves;
mod rate_limits;
mod reach;
mod report;
mod stays_up;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;

use probity_core::desired;
use probity_proto::v1::GameDayResult::{Failed, Inconclusive, Passed};
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_session::{RunDone, Session, SlotStart};

use crate::common::game_day::*;
use crate::common::*;
use crate::extra_runs::join;

const LIMIT_US: i64 = 30 * S;
const FAULT_US: i64 = 70 * S;
const TIMEOUT_US: i64 = 10 * S;

fn draw(key: impl Hash, range: Range<i64>) -> i64 {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    range.start + (hasher.finish() % range.end.abs_diff(range.start)) as i64
}

#[derive(Debug, Clone)]
struct Truth {
    seed: u64,
    /// Counted from the injection.
    outage: Range<i64>,
    percent: i64,
    /// Whether a request waits for the end of the outage, instead of failing at once.
    hangs: bool,
    /// Why a request fails at once.
    reason: Reason,
    interval_us: i64,
    pace_us: Option<u64>,
    /// Whether each extra run fails.
    is_fragile: bool,
    /// With three zones: how many of them see the outage.
    failing_zones: Option<usize>,
    /// The `Retry-After` of a failure.
    pause_us: u64,
    /// How long a good run takes from the injection on.
    latency_us: i64,
    /// A second outage, which fails at once.
    second_outage: Range<i64>,
}

impl Truth {
    /// A full outage of a default probe.
    fn new(seed: u64, lengths_us: Range<i64>) -> Truth {
        let start_us = draw((seed, "start"), 0..20 * S);
        Truth {
            seed,
            outage: start_us..start_us + draw((seed, "length"), lengths_us),
            percent: 100,
            reason: Reason::ConnectRefused,
            hangs: draw((seed, "hangs"), 0..2) == 0,
            interval_us: 30 * S,
            pace_us: None,
            is_fragile: false,
            failing_zones: None,
            pause_us: 0,
            latency_us: 20_000,
            second_outage: 0..0,
        }
    }

    fn answer(&self, start: &SlotStart, injected_us: Option<i64>) -> RunDone {
        let at_us = injected_us.map_or(-1, |injected_us| start.due_us - injected_us);
        let is_hit = self.outage.contains(&at_us)
            && draw((self.seed, start.assignment, start.n), 0..100) < self.percent;
        let (reason, took_us) = match (is_hit, self.hangs) {
            _ if self.is_fragile && !start.is_planned() => (Reason::ConnectRefused, 0),
            _ if self.second_outage.contains(&at_us) => (self.reason, 0),
            (false, _) if at_us >= 0 => (Reason::Good, self.latency_us),
            (false, _) => (Reason::Good, 20_000),
            (true, false) => (self.reason, 0),
            (true, true) if self.outage.end - at_us < TIMEOUT_US => {
                (Reason::Good, self.outage.end - at_us)
            }
            (true, true) => (Reason::ConnectTimeout, TIMEOUT_US),
        };
        RunDone {
            reason,
            started_at_us: start.due_us,
            duration_us: took_us as u64,
            pause_us: if is_hit { self.pause_us } else { 0 },
            ..RunDone::default()
        }
    }
}

struct Lab {
    truth: Truth,
    stage: Stage,
    sessions: Vec<(String, Session)>,
    under_way: Vec<(usize, SlotStart, RunDone)>,
    extra_runs: usize,
    limit: Option<rate_limits::Limit>,
}

impl Lab {
    fn without_verdict(truth: &Truth) -> Lab {
        let mut world = World::new();
        let names = match truth.failing_zones {
            Some(_) => Vec::from_iter((0..3).map(|n| format!("z{n}-0"))),
            None => Vec::from_iter((0..=truth.seed % 3).map(|n| format!("p{n}"))),
        };
        let sessions = names.into_iter().map(|name| join(&mut world, name)).collect();
        let mut probe =
            probe_with("web", truth.interval_us, Placement::default(), &[("", "shop.example:443")]);
        let Some(Spec::Probe(spec)) = &mut probe.spec else { unreachable!() };
        spec.timeout_us = TIMEOUT_US as u64;
        spec.extra_pace_us = truth.pace_us;
        world.put(vec![probe]);
        let stage = Stage {
            world,
            broken: None,
            has_traffic: true,
            probers_report: false,
            receiver_works: true,
            refusing: None,
        };
        Lab {
            truth: truth.clone(),
            stage,
            sessions,
            under_way: Vec::new(),
            extra_runs: 0,
            limit: None,
        }
    }

    fn new(truth: &Truth) -> Lab {
        let mut lab = Lab::without_verdict(truth);
        while lab.stage.world.verdict("default/web") != Verdict::Up {
            lab.pass(S);
        }
        (0..draw(truth.seed, 0..30)).for_each(|_| lab.pass(S));
        lab.pass(draw(truth.seed, 1..S));
        lab
    }

    fn pass(&mut self, us: i64) {
        let world = &mut self.stage.world;
        world.pass(us);
        let now = world.time_us;
        let injected_us = world
            .state
            .faults
            .iter()
            .next()
            .map(|fault| fault.active_at_us)
            .filter(|at_us| *at_us != 0);
        let mut rows = Vec::new();
        for (index, (name, session)) in self.sessions.iter_mut().enumerate() {
            session
                .on_desired(desired::desired_since(&world.state, name, session.revision(), 0), now);
            for start in session.due(now) {
                self.extra_runs += usize::from(!start.is_planned());
                let is_spared = self.truth.failing_zones.is_some_and(|zones| index >= zones);
                let mut run = self.truth.answer(&start, if is_spared { None } else { injected_us });
                moves::fail_as_standby(&start, injected_us, &mut run);
                if self.limit.as_mut().is_some_and(|accepts| !accepts(now)) {
                    run.reason = Reason::StatusMismatch;
                    run.http_status = 503;
                }
                self.under_way.push((index, start, run));
            }
            let is_done = |(of, _, run): &mut (usize, SlotStart, RunDone)| {
                *of == index && run.started_at_us + run.duration_us as i64 <= now
            };
            for (_, start, run) in self.under_way.extract_if(.., is_done) {
                session.on_run_done(start.assignment, start.n, run, now);
            }
            session.close_everything(now);
            session.commit().expect("stored");
            for row in session.rows_to_send() {
                session.on_ack(&RowsAck { spool_id: name.clone(), sequence: row.sequence });
                rows.push(row);
            }
        }
        world.rows(rows);
        self.stage.follow_orders();
        self.stage.deliver();
    }

    fn run(&mut self, expected: VerdictExpectation) -> GameDayRecord {
        self.run_all(vec![expected])
    }

    fn run_all(&mut self, expected: Vec<VerdictExpectation>) -> GameDayRecord {
        let expect = expected.into_iter().map(Expect::Verdict).collect();
        self.run_plan(plan(vec![step("cut", "db", (FAULT_US / S) as u64)], expect))
    }

    fn run_plan(&mut self, plan: GameDayPlan) -> GameDayRecord {
        self.stage.start(plan);
        for _ in 0..1_000 {
            self.pass(S);
            if probity_core::gameday::running(&self.stage.world.state).is_empty() {
                return self.stage.day();
            }
        }
        panic!("the game day does not end: {:?}", self.truth);
    }
}

fn up() -> VerdictExpectation {
    VerdictExpectation {
        probe: "web".to_owned(),
        verdict: Verdict::Up.into(),
        ..Default::default()
    }
}

fn short_outage() -> VerdictExpectation {
    VerdictExpectation { outage_max_us: LIMIT_US as u64, ..up() }
}

fn recovers() -> VerdictExpectation {
    VerdictExpectation {
        verdict: Verdict::Down.into(),
        recovers_within_us: LIMIT_US as u64,
        ..up()
    }
}

/// Plays the outages that `make` gives for the seeds, and prints how they have ended.
fn play(
    what: &str,
    usual: u64,
    expected: &VerdictExpectation,
    make: impl Fn(u64) -> Truth,
) -> Vec<(Truth, GameDayRecord)> {
    let count = std::env::var("PROBITY_OUTAGES").map_or(usual, |n| n.parse().expect("a number"));
    let play_one = |truth: Truth| {
        let day = Lab::new(&truth).run(expected.clone());
        (truth, day)
    };
    let all = Vec::from_iter((0..count).map(make).map(play_one));
    let counts = [Passed, Inconclusive, Failed]
        .map(|r| (r, all.iter().filter(|(_, day)| day.result() == r).count()));
    println!("{what}: {counts:?}");
    all
}

fn with_any_interval(truth: Truth) -> Truth {
    let interval_us = [1, 2, 5, 10, 20, 30, 60][draw((truth.seed, "interval"), 0..7) as usize] * S;
    let pace_us = [None, Some(0), Some(3 * S as u64)][draw((truth.seed, "pace"), 0..3) as usize];
    Truth { interval_us, pace_us, ..truth }
}

/// Half of these are beyond the limit by less than a second.
fn too_long(seed: u64) -> Truth {
    let excess_us = if seed.is_multiple_of(2) { S } else { 40 * S };
    with_any_interval(Truth::new(seed, LIMIT_US + 1..LIMIT_US + excess_us))
}

#[test]
fn no_full_outage_or_recovery_beyond_its_limit_passes() {
    let ending_after = |from_us: i64| {
        move |seed| {
            let truth = too_long(seed);
            let Range { start, end } = truth.outage;
            Truth { outage: start..from_us + end - start, ..truth }
        }
    };
    let back = VerdictExpectation { within_us: LIMIT_US as u64, ..up() };
    for (truth, day) in [
        play("long outages", 3, &short_outage(), too_long),
        play("late recoveries", 1, &recovers(), ending_after(FAULT_US + S)),
        play("late failovers", 1, &back, |seed| {
            let truth = ending_after(0)(seed);
            Truth { outage: 0..truth.outage.end, ..truth }
        }),
    ]
    .concat()
    {
        assert_ne!(day.result(), Passed, "{truth:?} {:?}", day.measured);
    }
}

#[test]
fn clear_successes_of_default_probes_pass_with_their_true_length() {
    for (truth, day) in
        play("short outages", 3, &short_outage(), |seed| Truth::new(seed, 0..25 * S))
    {
        assert_eq!(day.result(), Passed, "{truth:?} {}", day.result_reason);
        let error_us = day
            .measured
            .iter()
            .find(|m| m.kind() == MeasuredKind::Outage)
            .expect("a line")
            .measured_us
            - (truth.outage.end - truth.outage.start);
        assert!(error_us.abs() <= if truth.hangs { 3 * S } else { 2 * S }, "{truth:?} {error_us}");
    }
    let quick =
        |seed| Truth { outage: 0..FAULT_US + draw(seed, 0..25 * S), ..Truth::new(seed, 0..1) };
    for (truth, day) in play("quick recoveries", 1, &recovers(), quick) {
        assert_eq!(day.result(), Passed, "{truth:?} {}", day.result_reason);
    }
}

#[test]
fn share_of_failures_until_the_undo_does_not_pass() {
    for percent in [33, 10, 2] {
        let make =
            |seed| Truth { outage: 0..FAULT_US, percent, hangs: false, ..Truth::new(seed, 0..1) };
        // The small shares are only counted, for the manual.
        let usual = u64::from(percent == 33);
        for (truth, day) in play(&format!("{percent}% fail"), usual, &short_outage(), make) {
            assert!(day.result() != Passed || percent < 33, "{truth:?} {:?}", day.measured);
        }
    }
}

#[test]
fn extra_runs_change_no_verdict_or_count_and_end_with_the_game_day() {
    let truth = Truth { outage: S..20 * S, hangs: false, ..Truth::new(0, 0..1) };
    let mut lab = Lab::new(&truth);

    let day = lab.run(short_outage());

    assert!(day.timeline.iter().all(|entry| entry.what != "down"), "{:?}", day.timeline);
    assert!(lab.stage.world.account().bad <= 1);
    let before = lab.extra_runs;
    (0..10).for_each(|_| lab.pass(S));
    assert_eq!(lab.extra_runs, before);
}

#[test]
fn target_that_fails_under_extra_runs_is_spared_and_proves_no_share() {
    for (is_fragile, result) in [(false, Passed), (true, Inconclusive)] {
        let mut lab = Lab::new(&Truth { is_fragile, ..Truth::new(0, 0..1) });

        let day = lab.run(VerdictExpectation { errors_max_ppm: Some(10_000), ..up() });

        assert_eq!(day.result(), result, "{}", day.result_reason);
        assert_eq!(day.result_reason.starts_with("maxErrors needs 10 runs"), is_fragile);
        assert_eq!(lab.extra_runs < 5, is_fragile, "{}", lab.extra_runs);
    }
}

#[test]
fn target_without_a_verdict_is_spared_too() {
    let mut lab = Lab::without_verdict(&Truth { is_fragile: true, ..Truth::new(0, 0..1) });

    let day = lab.run(short_outage());

    assert!(day.timeline.iter().any(|entry| entry.what == "extra_runs"), "{:?}", day.timeline);
}

#[test]
fn probe_does_not_stay_up_through_an_outage_between_its_planned_runs() {
    for (end_us, result) in [(2 * S, Passed), (12 * S, Failed)] {
        let truth = Truth { outage: S..end_us, hangs: false, ..Truth::new(0, 0..1) };

        let day = Lab::new(&truth).run(up());

        assert_eq!(day.result(), result, "{}", day.result_reason);
    }
}

#[test]
fn single_bad_run_of_a_probe_without_extra_runs_proves_neither_result() {
    for seed in [0, 3, 6] {
        let truth = Truth {
            outage: 30 * S..60 * S,
            hangs: false,
            pace_us: Some(0),
            ..Truth::new(seed, 0..1)
        };
        for expected in [up(), short_outage()] {
            let day = Lab::new(&truth).run(expected);

            assert_ne!(day.result(), Passed, "{truth:?} {:?}", day.measured);
            assert!(!day.result_reason.contains("not back"), "{}", day.result_reason);
            let bounds = day.evidence.expect("evidence").outages[0].bounds.expect("bounds");
            assert!((bounds.least_us..bounds.greatest_us).contains(&(30 * S as u64)), "{bounds:?}");
        }
    }
}

#[test]
fn requests_that_hang_until_they_succeed_count_towards_the_limit() {
    let truth = Truth { outage: 2 * S..11 * S, hangs: true, ..Truth::new(0, 0..1) };

    let day = Lab::new(&truth).run(VerdictExpectation { outage_max_us: 5 * S as u64, ..up() });

    assert_eq!(day.result(), Failed, "{}", day.result_reason);
    assert!(day.result_reason.starts_with("web gave no response for"), "{}", day.result_reason);
}
