//! Tests the parts that need no server. tests/processes/slos/prometheus uses a real one.

use probity_core::slo::feed::{COARSE_STEP_US, REPAIR_US};
use probity_proto::times::{DAY_US, HOUR_US, MINUTE_US, SECOND_US};
use probity_proto::v1::Comparison;
use reqwest::StatusCode;

use super::answer::{self, FailureKind, Sample, Series};
use super::cells::{self, Cell, Events, Meaning, Slices};
use super::counters;
use super::grid::{Grid, floor};
use super::schedule::{Pace, Progress};

/// Four steps of 30 s.
const GRID: Grid = Grid { from_us: 0, until_us: 120 * SECOND_US, step_us: 30 * SECOND_US };

/// Samples are seconds and values.
fn series(instance: &str, samples: &[(i64, i32)]) -> Series {
    let sample = |&(at, value): &(i64, i32)| Sample { at_us: at * SECOND_US, value: value.into() };
    let labels = [("instance".to_owned(), instance.to_owned())].into();
    Series { labels, samples: samples.iter().map(sample).collect() }
}

/// The growth in each step, with -1 for no data.
fn growth(found: &[Series]) -> Vec<i32> {
    let growth = counters::growth(&[found.to_vec()], GRID).by_counter.concat();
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
        ("back without one", with_a(series("a", &[(0, 5), (90, 8)])), [100, 100, 103, 0]),
    ] {
        assert_eq!(growth(&found), expected, "{what}");
    }
}

#[test]
fn open_requests_are_not_failures() {
    let steps = [-3.0, 2.0, 4.0, 500.0].map(|bad| Some(Events { total: 100.0, bad }));
    let cells = cells::of_events(&steps, GRID);
    let split: Vec<_> = cells.iter().map(|cell| (cell.good, cell.bad)).collect();
    assert_eq!(split, [(100.0, 0.0), (100.0, 0.0), (97.0, 3.0), (0.0, 100.0)]);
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
fn answers_that_may_lack_data_are_failures() {
    let ok = |more: &str| format!(r#"{{"status":"success","data":{{"result":[]}}{more}}}"#);
    let error = |kind: &str, text: &str| {
        format!(r#"{{"status":"error","errorType":"{kind}","error":"{text}"}}"#)
    };
    let (large, later) = (Err(FailureKind::TooLarge), Err(FailureKind::Unavailable));
    for (status, body, expected) in [
        (200, ok(""), Ok(0)),
        (200, ok(r#","warnings":["PromQL info: metric might not be a counter"]"#), Ok(0)),
        (200, r#"{"status":"success","data":{"result":[1.5,"+Inf"]}}"#.to_owned(), Ok(1)),
        (200, ok(r#","warnings":["store 2 is down"]"#), later),
        (200, ok(r#","isPartial":true"#), later),
        (200, "<html>Log in</html>".to_owned(), later),
        (401, "no org id".to_owned(), later),
        (429, error("too_many_requests", "rate limit exceeded"), later),
        (422, error("execution", "would load too many samples into memory"), large),
        (503, error("timeout", "query timed out"), large),
        (400, error("bad_data", "1:1: parse error: unknown function"), Err(FailureKind::Invalid)),
    ] {
        let status = StatusCode::from_u16(status).expect("a status");
        let parsed = answer::parse(status, body.as_bytes(), &|text| text);
        assert_eq!(parsed.map(|found| found.len()).map_err(|f| f.kind), expected, "{body}");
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
    let grows = range.from_us < read_from_us || range.until_us > read_until_us;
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
            assert_eq!(progress.read_until_us, pace.over_until(now_us), "{pace:?}");
            assert!(progress.read_from_us <= progress.since_us, "{pace:?}: {progress:?}");
        }
    }
}
