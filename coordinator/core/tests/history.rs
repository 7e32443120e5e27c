//! Tests the stored history of outcomes. Its counts must equal each check's own totals. It must
//! lose nothing when its buckets move into segments, and it must stay within its size limits.

use std::collections::BTreeMap;

use probity_core::checks::details;
use probity_core::history::{self, Cell, Counts, Selection, Tier, duration_us};
use probity_core::{State, apply, assign};
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

const WEB: &str = "default/web";
type Files = BTreeMap<u64, Vec<u8>>;

fn world() -> World {
    let mut world = World::new();
    world.pass(24 * HOUR - START % (24 * HOUR));
    world.join("p0", "a");
    world.join("p1", "b");
    world.put(vec![probe("web", 10 * S)]);
    world
}

fn store(state: &mut State, files: &mut Files) {
    files.extend(history::take_sealed(state).into_iter().map(|s| (s.hash, s.data)));
}

fn cells(world: &World, files: &Files, tier: Tier, zone: &str) -> Vec<Cell> {
    let mut found = Vec::new();
    let selection = Selection::of(&world.state, tier, [WEB.to_owned()].into(), 0..i64::MAX);
    let missing = selection.read(
        |hash| files.get(&hash).cloned(),
        |_, name, cells| found.extend(cells.iter().filter(|_| name == zone)),
    );
    assert_eq!(missing, 0, "missing files");
    found
}

fn sum(cells: &[Cell]) -> Counts {
    let mut sum = Counts::default();
    cells.iter().for_each(|cell| sum.add(cell.counts, 1));
    sum
}

/// Makes a row of good runs with the durations in `runs`. `phases_us` gives the duration of each
/// phase of the newest run.
fn timed_row(
    world: &mut World,
    a: &AssignmentRecord,
    runs: &[u64],
    phases_us: [u64; 5],
) -> ReportRow {
    let mut row = world.next_row(&a.prober, a.id, a.next_n, &[(runs.len() as u32, Reason::Good)]);
    let code = |us: &u64| 16 * us.ilog2() + ((us << 4 >> us.ilog2()) & 15) as u32;
    row.latency =
        Some(LatencySketch { index: runs.iter().map(code).collect(), count: vec![1; runs.len()] });
    let phase = |(name, duration_us): (&str, u64)| Phase {
        name: name.to_owned(),
        start_us: 0,
        duration_us,
    };
    let phases = history::PHASES.into_iter().zip(phases_us).map(phase).collect();
    row.details =
        vec![RunDetail { n: a.next_n + runs.len() as u64 - 1, phases, ..Default::default() }];
    row
}

#[test]
fn counts_equal_the_account_with_late_reports_and_a_sick_prober() {
    let (mut world, mut files) = (world(), Files::new());
    for round in 0..220 {
        world.pass(420 * S);
        let reason = if round % 5 == 0 { Reason::ConnectRefused } else { Reason::Good };
        world.report(WEB, "p0", reason);
        // This prober reports after the sweep of its buckets.
        if round % 20 == 19 {
            world.report(WEB, "p1", Reason::Good);
        }
        if round == 60 || round == 63 {
            world.sick_since("p0", round == 60, world.time_us - 500 * S);
        }
        store(&mut world.state, &mut files);
    }

    assert!(files.len() > 25, "{} segments", files.len());
    for (prober, zone) in [("p0", "a"), ("p1", "b")] {
        let a = world.open(WEB, prober).expect("it runs");
        let [good, bad, missed] = [a.good, a.bad, a.missed.values().sum()].map(|n| n as i64);
        for tier in Tier::ALL {
            let counted = sum(&cells(&world, &files, tier, zone));
            assert_eq!(counted, Counts { good, bad, missed, excused: 0 }, "{zone} {tier:?}");
        }
    }
    let late = cells(&world, &files, Tier::MINUTES, "b");
    assert_eq!(
        late.iter().map(|cell| cell.counts.good).max(),
        Some(30),
        "slots stay in their time"
    );
}

#[test]
fn percentiles_of_an_hour_are_those_of_its_runs() {
    let mut world = world();
    for tens in 0..10 {
        world.pass(300 * S);
        let a = world.open(WEB, "p0").expect("it runs");
        let runs: Vec<u64> = (1..=10).map(|ones| (10 * tens + ones) * 1_000).collect();
        let row = timed_row(&mut world, &a, &runs, [0, 2_000 * tens, 0, 0, 0]);
        world.rows(vec![row]);
    }

    let hour = cells(&world, &Files::new(), Tier::HOURS, "a")[0];

    let codes = hour.quantiles.into_iter().chain([hour.phases[1]]);
    for (code, us) in codes.zip([50_000, 95_000, 99_000, 9_000]) {
        let kept = duration_us(code).expect("a duration");
        assert!(kept.abs_diff(us) < us / 25, "{us} became {kept}");
    }
}

#[test]
fn bad_runs_during_an_excluded_maintenance_are_excused() {
    let mut world = world();
    world.pass(60 * S);
    let spec = MaintenanceSpec {
        names: vec!["web".to_owned()],
        exclude_budget: true,
        duration_us: 100 * S as u64,
        ..MaintenanceSpec::default()
    };
    world.put(vec![resource("Maintenance", "patch", Spec::Maintenance(spec))]);
    world.pass(600 * S);
    world.report(WEB, "p0", Reason::ConnectRefused);

    let counted = sum(&cells(&world, &Files::new(), Tier::HOURS, "a"));

    assert_eq!((counted.excused, counted.bad), (10, world.account().bad as i64 - 10));
    assert_eq!(world.state.past_maintenance.len(), 1, "charts can show the window");
}

#[test]
fn newest_bad_run_outlasts_the_good_runs_after_it() {
    let mut world = world();
    for round in 0..9 {
        world.pass(20 * S);
        let a = world.open(WEB, "p0").expect("it runs");
        let reason = if round < 2 { Reason::ConnectRefused } else { Reason::Good };
        let mut row = world.next_row("p0", a.id, a.next_n, &[(1, reason)]);
        let (n, reason) = (a.next_n, reason as i32);
        row.details = vec![RunDetail { n, reason, duration_us: round, ..RunDetail::default() }];
        world.rows(vec![row]);
    }

    let runs = world.state.voters.iter().flat_map(details::of);
    assert_eq!(runs.map(|run| run.duration_us).collect::<Vec<_>>(), [1, 6, 7, 8]);
}

#[test]
fn each_tier_is_forgotten_after_its_time() {
    let (mut world, mut files) = (world(), Files::new());
    world.pass(600 * S);
    world.report(WEB, "p0", Reason::Good);
    world.report(WEB, "p1", Reason::Good);
    world.delete("Probe", "web");
    for (hours, expected) in [
        (2, [true, true]),
        (45, [true, true]),
        (4, [false, true]),
        (762 * 24, [false, true]),
        (42 * 24, [false, false]),
    ] {
        // A long gap in the log would delete nothing for a day.
        let step_us = if hours < 48 { HOUR / 2 } else { 6 * HOUR };
        (0..hours * HOUR / step_us).for_each(|_| world.pass(step_us));
        store(&mut world.state, &mut files);
        let kept = Tier::ALL.map(|tier| !cells(&world, &files, tier, "a").is_empty());
        assert_eq!(kept, expected, "after {hours} more hours");
        let pruned = Tier::ALL.map(|tier| history::pruned_until_us(&world.state, tier).is_some());
        assert_eq!(pruned, expected.map(|is_kept| !is_kept), "after {hours} more hours");
    }
    assert!(world.state.open_history.is_empty());
}

/// Reports the due runs of all assignments. Durations vary by a factor of 2, and one run in 32
/// takes five times as long. The invariants are not checked, because that takes too long for a
/// large state.
fn report_all(world: &mut World, random: &mut u64, files: &mut Files) {
    let mut around = |us: u64| {
        *random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (us + (*random >> 33) % us) * if *random >> 59 == 0 { 5 } else { 1 }
    };
    let all: Vec<AssignmentRecord> = world.state.assignments.iter().cloned().collect();
    for some in all.chunks(all.len().div_ceil(100)) {
        world.time_us += 3 * S;
        let mut rows = Vec::new();
        for a in some {
            let due = a.next_n..assign::end_n(a, world.time_us);
            let runs: Vec<u64> = due.map(|_| around(40_000)).collect();
            if !runs.is_empty() {
                let phases = [2_000, 8_000, 9_000, 20_000, 600].map(&mut around);
                rows.push(timed_row(world, a, &runs, phases));
            }
        }
        let op = Some(Op::AcceptRows(AcceptRows { rows }));
        apply(&mut world.state, 0, &Command { time_us: world.time_us, op, ..Command::default() });
        store(&mut world.state, files);
    }
}

/// Simulates one day with 200 checks (or `PROBITY_CHECKS`), and scales the result to 10,000 checks.
/// `--nocapture` shows the numbers of docs/reference/benchmarks.md.
#[test]
fn ten_thousand_checks_fit_into_the_limits() {
    let checks: u64 = std::env::var("PROBITY_CHECKS").map_or(200, |n| n.parse().expect("a number"));
    let (mut world, mut files) = (world(), Files::new());
    world.join("p2", "eu-central-1");
    world.put((1..checks).map(|n| probe(&format!("checkout-{n}"), 30 * S)).collect());
    world.pass(200 * S);
    let (end_us, mut random, mut open_bytes) = (world.time_us + 24 * HOUR, 1, 0);
    let heap = |copy: &dyn Fn()| allocation_counter::measure(copy).bytes_max;
    while world.time_us < end_us + 300 * S {
        report_all(&mut world, &mut random, &mut files);
        open_bytes = open_bytes.max(heap(&|| drop(world.state.open_history.clone())));
    }

    let segments = &world.state.history_segments;
    let (mut disk, mut count) = (0, 0);
    for (tier, sweep) in Tier::ALL.into_iter().zip(world.state.history_sweeps.iter().rev()) {
        let days = (tier.span_us_max / (24 * HOUR)) as u64;
        let bytes = sweep.disk_bytes * days * 10_000 / checks;
        assert!((1..tier.disk_bytes_max).contains(&bytes), "{bytes} bytes in {tier:?}");
        disk += bytes;
        count += sweep.next_number * days * 10_000 / checks;
    }
    let list_bytes = heap(&|| drop(segments.clone())) / segments.len() as u64 * count;
    let memory = open_bytes * 10_000 / checks + list_bytes;
    println!("{} MiB in {count} files, {} KiB of memory", disk >> 20, memory >> 10);
    assert!(memory < 20 << 20, "{memory} bytes of memory");
}
