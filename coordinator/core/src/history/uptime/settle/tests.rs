//! Tests the times and the outages that streaks become.

use probity_proto::times::SECOND_US;

use super::Outcome::{Bad, Good};
use super::*;

/// Runs every 5 s, from the first second to the last.
fn streak<'a>(names: [&'a [u8]; 2], outcome: Outcome, runs_s: [i64; 2]) -> Streak<'a> {
    let [prober, zone] = names;
    let [from_us, last_us] = runs_s.map(|s| s * SECOND_US);
    let runs = 1 + runs_s[1].abs_diff(runs_s[0]) / 5;
    let until_us = last_us + 5 * SECOND_US;
    Streak { prober, label: zone, zone, outcome, runs, is_dense: false, from_us, last_us, until_us }
}

/// One prober. Each streak has its outcome and its seconds.
fn record_of(streaks: &[(Outcome, i64, i64)]) -> OpenHistoryRecord {
    let mut latest = Latest::default();
    for &(outcome, from_s, until_s) in streaks {
        latest.add(streak([b"a", b"eu"], outcome, [from_s, until_s - 5]));
    }
    OpenHistoryRecord { timeline: latest.write(), ..OpenHistoryRecord::default() }
}

fn with(mut record: OpenHistoryRecord, streak: Streak<'_>) -> OpenHistoryRecord {
    let mut latest = Latest::read(&record.timeline);
    latest.add(streak);
    record.timeline = latest.write();
    record
}

fn settled(record: OpenHistoryRecord, until_us: i64) -> OpenHistoryRecord {
    let mut state = State::new();
    state.open_history.put(record);
    settle(&mut state, "", until_us);
    state.open_history.get("").expect("the record").clone()
}

#[test]
fn gap_is_read_once_wherever_the_streaks_are_settled() {
    for settled_s in [0, 50, 100, 120, 150, 300] {
        let record = record_of(&[(Bad, 10, 100), (Bad, 150, 200)]);

        let record = settled(record, settled_s * SECOND_US);

        let gap = DownSpan { from_ms: 100_000, until_ms: 150_000, down_ms: 0 };
        assert_eq!(read_open(&record, Tier::HOURS, HOUR_US).gaps, [gap], "{settled_s}");
    }
}

#[test]
fn end_is_unseen_if_no_good_run_follows_within_two_intervals() {
    for (case, next, expected) in [
        ("next run", (Good, 100, 200), &[][..]),
        ("one missing run", (Good, 105, 200), &[]),
        ("restart", (Good, 150, 200), &[100_000]),
        ("long stop", (Good, 5_000, 5_100), &[100_000]),
    ] {
        for settled_s in [0, 50, 100, 120, 6_000] {
            let record = settled(record_of(&[(Bad, 10, 100), next]), settled_s * SECOND_US);

            let times = read_open(&record, Tier::HOURS, 2 * HOUR_US);

            let ends = Vec::from_iter(times.unseen_ends.iter().map(|span| span.until_ms));
            assert_eq!(ends, expected, "{case}, settled until {settled_s} s");
        }
    }
}

#[test]
fn planned_failure_is_maintenance_until_its_window_ends() {
    let planned = Outcome::Planned(100 * SECOND_US);
    let job = Streak { until_us: 400 * SECOND_US, ..streak([b"a", b"eu"], planned, [40, 40]) };
    for (record, down_ms) in [
        (record_of(&[(planned, 40, 100)]), 0),
        (record_of(&[(planned, 40, 100), (Bad, 100, 130)]), 30_000),
        (with(record_of(&[]), job), 300_000),
    ] {
        for settled_s in [0, 50, 120, 500] {
            let record = settled(record.clone(), settled_s * SECOND_US);

            let times = read_open(&record, Tier::HOURS, HOUR_US);

            let planned_ms: i64 = times.maintenance.iter().map(|cell| cell.watched_ms).sum();
            assert_eq!(planned_ms, 60_000, "{settled_s}");
            assert_eq!(times.total.iter().map(|cell| cell.down_ms).sum::<i64>(), down_ms);
        }
    }
}

#[test]
fn long_gap_is_not_stored() {
    let record = settled(record_of(&[(Bad, 10, 100), (Bad, 4_000, 5_000)]), 2 * HOUR_US);

    assert_eq!(read_open(&record, Tier::HOURS, 2 * HOUR_US).gaps, []);
}

#[test]
fn outage_begins_with_one_bad_run_before_a_restart() {
    let record = record_of(&[(Good, 0, 100), (Bad, 100, 105), (Bad, 160, 200)]);

    let times = read_open(&record, Tier::HOURS, HOUR_US);

    assert_eq!(times.outages[0].from_ms, 100_000);
    assert_eq!(times.gaps, [DownSpan { from_ms: 105_000, until_ms: 160_000, down_ms: 0 }]);
}

#[test]
fn one_bad_run_in_each_zone_is_not_an_outage() {
    let mut record = record_of(&[(Good, 0, 100), (Bad, 100, 105), (Good, 105, 200)]);
    for (outcome, runs_s) in [(Good, [2, 97]), (Bad, [102, 102]), (Good, [107, 197])] {
        record = with(record, streak([b"b", b"us"], outcome, runs_s));
    }

    assert_eq!(read_open(&record, Tier::HOURS, HOUR_US).outages, []);
}

#[test]
fn outage_is_full_only_while_all_zones_fail() {
    let mut record = record_of(&[(Bad, 0, 100), (Good, 100, 300)]);
    for (outcome, runs_s) in [(Good, [0, 75]), (Bad, [80, 195]), (Good, [200, 295])] {
        record = with(record, streak([b"b", b"us"], outcome, runs_s));
    }

    let times = read_open(&record, Tier::HOURS, HOUR_US);

    assert_eq!(times.outages, [DownSpan { from_ms: 0, until_ms: 200_000, down_ms: 110_000 }]);
    let partial = times.partial.iter().map(|span| [span.from_ms, span.until_ms]);
    assert_eq!(Vec::from_iter(partial), [[0, 80_000], [100_000, 200_000]]);
}

#[test]
fn zone_that_returns_with_a_good_run_keeps_an_outage_partial() {
    for (outcome, expected) in [(Good, &[[10_000, 100_000]][..]), (Bad, &[])] {
        let record = record_of(&[(Bad, 10, 100)]);
        let record = with(record, streak([b"b", b"us"], outcome, [50, 95]));

        let times = read_open(&record, Tier::HOURS, HOUR_US);

        let partial = times.partial.iter().map(|span| [span.from_ms, span.until_ms]);
        assert_eq!(Vec::from_iter(partial), expected);
    }
}

#[test]
fn only_a_good_run_of_another_zone_makes_a_gap_partial() {
    for (outcome, expected) in [(Good, true), (Bad, false)] {
        let record = record_of(&[(Bad, 10, 100), (Bad, 150, 200)]);
        let record = with(record, streak([b"b", b"us"], outcome, [140, 140]));

        let times = read_open(&record, Tier::HOURS, HOUR_US);

        assert_eq!(!times.partial.is_empty(), expected, "{outcome:?}");
    }
}

#[test]
fn silent_zone_keeps_an_outage_partial_only_if_it_has_worked_in_it() {
    for (last_good_s, expected) in [(50, [10_000, 100_000]), (8, [10_000, 13_000])] {
        let record = record_of(&[(Bad, 10, 100)]);
        let record = with(record, streak([b"b", b"us"], Good, [0, last_good_s]));

        let times = read_open(&record, Tier::HOURS, HOUR_US);

        let partial = times.partial.iter().map(|span| [span.from_ms, span.until_ms]);
        assert_eq!(Vec::from_iter(partial), [expected]);
    }
}

#[test]
fn outage_is_ongoing_until_a_good_run_or_a_long_silence() {
    let failing = record_of(&[(Bad, 10, 100)]);
    let recovered = record_of(&[(Bad, 10, 100), (Good, 100, 105)]);
    for (record, now_s, expected) in [
        (&failing, 98, true),
        (&failing, 110, true),
        (&failing, 300, true),
        (&failing, 4_000, false),
        (&recovered, 102, false),
    ] {
        let times = read_open(record, Tier::HOURS, now_s * SECOND_US);

        assert_eq!(times.is_ongoing, expected, "at {now_s} s");
    }
}

#[test]
fn first_run_after_a_restart_or_an_edit_decides_whether_the_outage_lasts() {
    for (case, prober, zone, outcome, runs_s, expected) in [
        ("restart", b"a", b"eu", Bad, [115, 115], (true, 117)),
        ("long restart", b"a", b"eu", Bad, [900, 900], (true, 902)),
        ("recovery in a restart", b"a", b"eu", Good, [115, 115], (false, 100)),
        ("new prober fails", b"b", b"eu", Bad, [100, 100], (true, 102)),
        ("new prober succeeds", b"b", b"eu", Good, [100, 100], (false, 100)),
        ("good zone reports first", b"b", b"us", Good, [900, 900], (true, 100)),
        ("only a good zone is left", b"b", b"us", Good, [0, 300], (false, 100)),
    ] {
        let record = with(record_of(&[(Bad, 10, 100)]), streak([prober, zone], outcome, runs_s));

        let times = read_open(&record, Tier::HOURS, (runs_s[1] + 2) * SECOND_US);

        let end_s = times.outages.last().expect("an outage").until_ms / 1_000;
        assert_eq!((times.is_ongoing, end_s), expected, "{case}");
    }
}

#[test]
fn single_bad_run_after_a_recovery_does_not_resume_the_outage() {
    let record = record_of(&[(Bad, 10, 100), (Good, 100, 105), (Bad, 120, 125)]);

    let times = read_open(&record, Tier::HOURS, 122 * SECOND_US);

    assert_eq!((times.is_ongoing, times.outages.len()), (false, 1));
}

#[test]
fn recurring_errors_are_one_partial_outage_wherever_the_streaks_are_settled() {
    let mut streaks = vec![(Good, 0, 100)];
    for from_s in [100, 125, 150, 175] {
        streaks.extend([(Bad, from_s, from_s + 10), (Good, from_s + 10, from_s + 25)]);
    }
    streaks.push((Good, 200, 300));
    for settled_s in [0, 105, 115, 165, 250] {
        let mut state = State::new();
        state.meta_mut().version = u32::MAX;
        state.open_history.put(record_of(&streaks));
        settle(&mut state, "", settled_s * SECOND_US);

        let times = read_open(state.open_history.get("").expect("a record"), Tier::HOURS, HOUR_US);

        let whole = DownSpan { from_ms: 100_000, until_ms: 185_000, down_ms: 40_000 };
        assert_eq!(times.outages, [whole], "{settled_s}");
        assert_eq!(times.errors, [DownSpan { down_ms: 850 * 47, ..whole }], "{settled_s}");
        let partial = times.partial.iter().map(|span| [span.from_ms, span.until_ms]);
        assert_eq!(Vec::from_iter(partial), [[100_000, 185_000]], "{settled_s}");
    }
}
