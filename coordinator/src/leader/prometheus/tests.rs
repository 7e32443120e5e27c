//! Tests the parts that need no server. tests/processes/slos/prometheus uses a real one.

use probity_core::slo::feed::{COARSE_STEP_US, REPAIR_US};
use probity_proto::times::{DAY_US, HOUR_US, MINUTE_US, SECOND_US};
use probity_proto::v1::{Comparison, Counting, TimeRange};
use reqwest::StatusCode;

use super::answer::{self, FailureKind, Found, Sample, Series};
use super::cells::{self, Cell, Events, Meaning, Slices};
use super::grid::{Grid, floor};
use super::groups::Roster;
use super::hints::SeenSamples;
use super::schedule::{Pace, Progress};
use super::{counters, impossible, mending, server, workers};

/// Four steps of 30 s.
const GRID: Grid = Grid { from_us: 0, until_us: 120 * SECOND_US, step_us: 30 * SECOND_US };

/// Samples are seconds and values.
fn series(instance: &str, samples: &[(i64, i32)]) -> Series {
    let sample = |&(at, value): &(i64, i32)| Sample { at_us: at * SECOND_US, value: value.into() };
    let labels = [("instance".to_owned(), instance.to_owned())].into();
    Series { group: 0, is_renamed: false, labels, samples: samples.iter().map(sample).collect() }
}

/// The growth in each step, with -1 for no data.
fn growth(found: &[Series]) -> Vec<i32> {
    let mut found = [found.to_vec()];
    mending::mend(&mut found);
    let growth = counters::growth(&found, GRID, counters::Rules::default()).by_group[0].concat();
    growth.into_iter().map(|step| step.map_or(-1, |events| events as i32)).collect()
}

#[test]
fn growth_of_counters_is_exact() {
    let a = series("a", &[(-30, 900), (0, 1_000), (30, 1_100), (60, 1_200), (90, 1_300)]);
    let with_a = |other: Series| vec![a.clone(), other];
    let restarted = series("a", &[(0, 900), (30, 10), (60, 20), (90, 30)]);
    let with_reset = |other: Series| vec![restarted.clone(), other];
    for (what, found, expected) in [
        ("one reset in a sum", with_a(series("b", &[(0, 50), (30, 2)])), [102, 100, 100, 0]),
        ("the first errors", with_a(series("a", &[(60, 7_000)])), [100, 7_100, 100, 0]),
        ("a new pod", with_a(series("b", &[(40, 80), (70, 90)])), [100, 180, 110, 0]),
        ("an old pod", with_a(series("b", &[(40, 80_000), (70, 80_010)])), [100, 100, 110, 0]),
        ("the first scrape", vec![series("a", &[(40, 500), (55, 501)])], [-1, 1, 0, -1]),
        ("slow scrapes", vec![series("a", &[(-70, 1), (-10, 2), (50, 5)])], [0, 3, 0, 0]),
        ("a gap", vec![series("a", &[(-10, 1), (-5, 2), (100, 9)])], [-1, -1, -1, 7]),
        ("back after a restart", with_reset(series("a", &[(0, 5), (90, 8)])), [10, 10, 18, 0]),
        ("a hidden reset", with_reset(series("a", &[(0, 5), (30, 8)])), [18, 10, 10, 0]),
        ("a shared exporter", with_reset(series("a", &[(0, 500), (30, 508)])), [18, 10, 10, 0]),
        ("back with less", with_a(series("a", &[(0, 500), (90, 400)])), [100, 100, 500, 0]),
        ("a dip", with_a(series("a", &[(0, 50), (30, 49), (60, 52)])), [100, 102, 100, 0]),
        ("a crash loop", vec![series("a", &[(0, 90), (30, 60), (60, 40)])], [60, 40, 0, 0]),
        (
            "a new label",
            [with_a(series("a", &[(0, 50), (30, 50)])), vec![series("a", &[(60, 53)])]].concat(),
            [100, 103, 100, 0],
        ),
        ("back without one", with_a(series("a", &[(0, 5), (90, 8)])), [100, 100, 103, 0]),
    ] {
        assert_eq!(growth(&found), expected, "{what}");
    }
}

#[test]
fn open_requests_are_not_failures() {
    let steps = [-3.0, 2.0, 4.0, 500.0].map(|bad| Events { total: 100.0, bad });
    let mut cells = steps.map(|events| Cell::of_events(events, Counting::GoodApart, 1));
    assert_eq!(cells[0].point(1.0).surplus, 3);
    cells::offset(&mut cells, GRID.step_us);
    let split: Vec<_> = cells.iter().map(|cell| (cell.good, cell.bad)).collect();
    assert_eq!(split, [(103.0, 0.0), (98.0, 0.0), (96.0, 3.0), (0.0, 100.0)]);
}

#[test]
fn values_become_good_and_bad_time() {
    let (failures, below) =
        (Meaning::Ratio { is_failure: true }, Meaning::Limit(Comparison::Lt, 2.0));
    for (values, meaning, expected) in [
        (&[0.25][..], failures, Some((75.0, 25.0))),
        (&[0.25], Meaning::Ratio { is_failure: false }, Some((25.0, 75.0))),
        (&[1.01, f64::NAN], failures, Some((0.0, 100.0))),
        (&[f64::NAN], failures, Some((0.0, 0.0))),
        (&[99.9], failures, None),
        (&[], below, None),
        (&[1.0], below, Some((100.0, 0.0))),
        (&[1.0, 2.0], below, Some((0.0, 100.0))),
    ] {
        let cell = cells::of_values(values, meaning, 100).ok();
        assert_eq!(cell.map(|cell| (cell.good, cell.bad)), expected, "{values:?} {meaning:?}");
    }
}

#[test]
fn slice_is_judged_whole_and_spread_over_its_steps_with_data() {
    let cell = |good, bad| Cell { good, bad, covered_us: 10 };
    let (idle, none) = (cell(0.0, 0.0), Cell::default());
    let cells = [cell(9.0, 0.0), cell(0.0, 1.0), cell(8.0, 2.0), none, idle, idle];
    let times = |bad: [f64; 3]| {
        let [first, second, third] = bad.map(|bad| cell(10.0 - bad, bad));
        [first, first, second, none, third, third]
    };
    for (target_ppm, bad) in [(Some(900_000), [0.0, 10.0, 0.0]), (None, [1.0, 2.0, 0.0])] {
        let mut judged = cells;
        cells::judge(&mut judged, 10, Slices { length_us: 20, target_ppm });
        assert_eq!(judged, times(bad), "{target_ppm:?}");
    }
}

#[test]
fn answers_are_complete_or_partial_or_failures() {
    let ok = |more: &str| format!(r#"{{"status":"success","data":{{"result":[]}}{more}}}"#);
    let error = |kind: &str, text: &str| {
        format!(r#"{{"status":"error","errorType":"{kind}","error":"{text}"}}"#)
    };
    let (large, later) = (Err(FailureKind::TooLarge), Err(FailureKind::Unavailable));
    for (status, body, expected) in [
        (200, ok(""), Ok((0, false))),
        (200, ok(r#","warnings":["PromQL info: metric might not be a counter"]"#), Ok((0, false))),
        (200, r#"{"status":"success","data":{"result":[1.5,"+Inf"]}}"#.to_owned(), Ok((1, false))),
        (200, ok(r#","warnings":["store 2 is down"]"#), Ok((0, true))),
        (200, ok(r#","isPartial":true"#), Ok((0, true))),
        (200, "<html>Log in</html>".to_owned(), later),
        (504, "Gateway Timeout".to_owned(), large),
        (401, "no org id".to_owned(), later),
        (429, error("too_many_requests", "rate limit exceeded"), later),
        (422, error("execution", "would load too many samples into memory"), large),
        (503, error("timeout", "query timed out"), large),
        (400, error("bad_data", "1:1: parse error: unknown function"), Err(FailureKind::Invalid)),
    ] {
        let status = StatusCode::from_u16(status).expect("a status");
        let parsed = answer::parse(status, body.as_bytes(), &|text| text);
        assert_eq!(
            parsed.map(|found| (found.series.len(), !found.partial.is_empty())).map_err(|f| f.kind),
            expected,
            "{body}"
        );
    }
}

/// Takes a range as the core does, and fails where the core would drop it.
fn take(progress: &mut Progress, range: Grid, pace: Pace, now_us: i64) {
    let Progress { read_from_us, read_until_us, .. } = *progress;
    let is_kept = |at_us: i64| {
        at_us % HOUR_US == 0 || range.step_us == pace.step_us && at_us >= read_until_us - REPAIR_US
    };
    let is_coarse = range.step_us == COARSE_STEP_US as i64;
    let touches = range.from_us <= read_until_us && range.until_us >= read_from_us;
    let grows = range.from_us < read_from_us
        || range.until_us > read_until_us
        || progress.partial.is_some_and(|time| range.until_us >= time.until_us);
    let context = format!("{range:?} with {pace:?} after {progress:?}");
    assert!(is_kept(range.from_us) && is_kept(range.until_us), "{context}");
    assert!((touches || read_until_us == 0) && grows, "{context}");
    assert!(range.from_us % range.step_us == 0 && range.until_us % range.step_us == 0, "{context}");
    assert!(range.until_us <= floor(now_us, pace.unit_us), "{context}");
    assert!(!is_coarse || range.until_us <= progress.fine_since_us, "{context}");
    assert!(range.steps() <= probity_core::bounds::POINTS_MAX, "{context}");
    progress.read_until_us = read_until_us.max(range.until_us);
    if read_until_us == 0 || range.from_us < read_from_us {
        progress.read_from_us = range.from_us;
    }
}

#[test]
fn ranges_grow_without_gaps_until_they_hold_the_window() {
    let pauses_us = [SECOND_US, 31 * SECOND_US, 59 * MINUTE_US, 5 * HOUR_US + 7, 9 * DAY_US];
    for (step, unit) in [(1, 1), (1, 3_600), (30, 30), (30, 1_200), (30, 3_600), (60, 86_400)] {
        let pace = Pace { step_us: step * SECOND_US, unit_us: unit * SECOND_US };
        let (mut progress, mut now_us) = (Progress::default(), 20_000 * DAY_US + 12_345_678);
        for pause_us in pauses_us.into_iter().cycle().take(40) {
            now_us += pause_us;
            progress.since_us = floor(now_us - 30 * DAY_US, HOUR_US);
            progress.fine_since_us = floor(now_us - 7 * HOUR_US, HOUR_US);
            while let Some(range) = pace.present(progress, now_us).or(pace.history(progress)) {
                take(&mut progress, range, pace, now_us);
            }
            let until_us = progress.read_until_us - pace.step_us;
            progress.partial = Some(TimeRange { from_us: until_us - pause_us, until_us });
            while let Some(range) = pace.repair(progress) {
                take(&mut progress, range, pace, now_us);
                let left = TimeRange { from_us: until_us - pause_us, until_us: range.from_us };
                progress.partial = (left.from_us < left.until_us).then_some(left);
            }
            assert_eq!(progress.partial, None, "{pace:?}");
            assert_eq!(progress.read_until_us, pace.over_until(now_us), "{pace:?}");
            assert!(progress.read_from_us <= progress.since_us, "{pace:?}: {progress:?}");
        }
    }
}

#[test]
fn gauge_is_distinguished_from_a_counter_that_keeps_crashing() {
    for (values, expected) in [
        ([50, 52, 49, 51, 48, 50, 47, 50], true),
        ([90, 20, 80, 10, 70, 30, 95, 15], false),
        ([50, 60, 59, 70, 69, 80, 79, 90], false),
        ([50; 8], false),
    ] {
        let samples: Vec<_> = (0..).step_by(15).zip(values).collect();
        assert_eq!(impossible::are_gauges(&[series("a", &samples)]), expected, "{values:?}");
    }
}

#[test]
fn gauge_is_found_although_it_repeats_its_values() {
    let values = [50, 52, 49, 51, 48, 50, 47, 50].into_iter().flat_map(|value| [value; 4]);
    let samples: Vec<_> = (0..).step_by(15).zip(values).collect();
    assert!(impossible::are_gauges(&[series("a", &samples)]));
}

#[test]
fn gauge_that_holds_its_values_is_distinguished_from_idle_workers() {
    use rand::{RngExt, SeedableRng};
    let has_workers = |values: Vec<i32>| {
        let samples: Vec<_> = (0..).step_by(15).zip(values).collect();
        workers::separate(&mut [vec![series("a", &samples)]]).is_some()
    };
    for seed in 0..200 {
        let mut dice = rand::rngs::StdRng::seed_from_u64(seed);
        for scrapes in [2, 4, 8] {
            let gauge = (0..35).flat_map(|_| vec![dice.random_range(500..700); scrapes]);
            assert!(!has_workers(gauge.collect()), "seed {seed}, held for {scrapes} scrapes");
        }
        let idle = (0..70).map(|_| dice.random_range(4..8) * 10_000);
        assert!(has_workers(idle.collect()), "seed {seed}");
    }
}

#[test]
fn workers_are_distinguished_from_restarts_and_dips() {
    type ValueAt = fn(i32) -> i32;
    let shapes: [(ValueAt, _); 8] = [
        (|n| 1_000 + n * 7 % 4 * 50_000 + 10 * n, Some(1_000.0 + 4.0 * 360.0)),
        (|n| 1_000 + n / 2 % 3 * 50_000, Some(1_000.0)),
        (|n| 150 + n % 2 * 150, None),
        (|n| (1 + n % 2) * if n < 30 { 3_000 + n } else { 180 }, None),
        (|n| n % 3 * 100 + n * n % 7, None),
        (|n| n % 5 * 100, None),
        (|n| 1_000 + 10 * n - i32::from(n % 6 == 0) * 11, None),
        (|n| 10 * n, None),
    ];
    for (row, (value, expected)) in shapes.into_iter().enumerate() {
        let samples: Vec<_> = (0..40).map(|n| (i64::from(n) * 15, value(n))).collect();
        let mut found = [vec![series("a", &samples)]];
        let grown = workers::separate(&mut found).map(|_| found[0][0].samples[39].value);
        assert_eq!(grown, expected, "row {row}");
    }
}

#[test]
fn only_a_lasting_surplus_is_impossible() {
    let cell = |bad| Cell { good: 100.0 - bad, bad, covered_us: 1 };
    let seen = |bad: &[f64]| {
        impossible::surplus(&bad.iter().copied().map(cell).collect::<Vec<_>>(), GRID.step_us)
    };
    assert!(
        seen(&[-8.0; 60]).expect("seen").text.starts_with("good stays above total: 5400 of 5000")
    );
    assert!(seen(&[108.0; 60]).expect("seen").text.starts_with("bad stays above total"));
    assert_eq!(seen(&[-8.0; 20]), None, "too short");
    assert_eq!(seen(&[[-8.0; 30], [0.0; 30]].concat()), None, "a queue has drained");
    assert_eq!(seen(&[-8.0, 8.0].repeat(30)), None, "open requests");
    let evening = (0..60).map(|n| Cell { good: f64::from(2_000 - 2 * n), ..cell(-1.0) });
    assert_eq!(impossible::surplus(&evening.collect::<Vec<_>>(), GRID.step_us), None, "late good");
}

#[test]
fn busiest_values_get_the_room_and_the_others_share_a_group() {
    let all = [("a", 1), ("b", 9), ("c", 2)].map(|(name, events)| series(name, &[(0, events)]));
    let mut found = [all.to_vec()];
    let mut roster = Roster::of(&Default::default(), 1);

    let groups = roster.assign(&["instance".to_owned()], &mut found, |s| s.samples[0].value);

    assert_eq!(groups, [None, Some(all[1].labels.clone()), Some(Default::default())]);
    assert_eq!(found[0].iter().map(|series| series.group).collect::<Vec<_>>(), [2, 1, 2]);
}

#[test]
fn packed_answer_has_the_limit_of_a_plain_one() {
    let mut packer = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    std::io::Write::write_all(&mut packer, &vec![b' '; 1 << 20]).expect("memory");
    let packed = packer.finish().expect("memory");
    let length = |mib| server::unpack(&packed.repeat(mib)).map(|b| b.len()).map_err(|f| f.kind);
    assert_eq!([length(1), length(33)], [Ok(1 << 20), Err(FailureKind::TooLarge)]);
}

#[test]
fn empty_answer_is_partial_while_it_lacks_known_samples() {
    let mut seen = SeenSamples::default();
    let mut is_partial = |range, series| {
        let mut found = Found { series, partial: String::new() };
        seen.check(0, range, &mut found);
        !found.partial.is_empty()
    };
    assert!(!is_partial(GRID, Vec::new()), "before the first error");
    assert!(!is_partial(GRID, vec![series("a", &[(60, 1)])]));
    assert!(is_partial(GRID, Vec::new()));
    assert!(!is_partial(Grid { from_us: MINUTE_US, ..GRID }, Vec::new()), "after its end");
    assert!(!is_partial(Grid { until_us: HOUR_US, ..GRID }, Vec::new()), "after its deletion");
}
