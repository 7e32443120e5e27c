//! Makes periods from the runs of probers. Each character of a history is one run, 10 s after the
//! previous one: `.` is good, `x` bad, and `_` missing.

use probity_evaluator::periods::{Extent, Period, RunHistory, Streak, overlap};

const INTERVAL: i64 = 10_000_000;

/// `|` separates zones, and a space their probers. Each prober runs a second after the previous.
fn run_history(histories: &str) -> RunHistory {
    let zones = histories.split('|').enumerate();
    let probers = zones.flat_map(|(zone, own)| own.split(' ').map(move |runs| (zone, runs)));
    let mut streaks = Vec::new();
    for (prober, (zone, history)) in probers.enumerate() {
        let mut first_us = prober as i64 * 1_000_000;
        for runs in history.as_bytes().chunk_by(|a, b| a == b) {
            let until_us = first_us + runs.len() as i64 * INTERVAL;
            if runs[0] != b'_' {
                streaks.push(Streak {
                    prober,
                    zone,
                    is_bad: runs[0] == b'x',
                    is_confirmed: runs.len() > 1,
                    continues: false,
                    first_us,
                    last_us: until_us - INTERVAL,
                    until_us,
                    runs: runs.len() as u64,
                });
            }
            first_us = until_us;
        }
    }
    RunHistory::of(streaks, INTERVAL as u64)
}

/// Positions of runs. `>` marks a period that lasts, `?` an unseen end, and `~` scattered errors.
fn draw(periods: &[Period]) -> String {
    let one = |period: &Period| {
        let end = match (period.good_us, period.is_end_seen) {
            (None, _) => ">",
            (Some(_), false) => "?",
            (Some(_), true) => "",
        };
        let scattered = if period.is_scattered { "~" } else { "" };
        format!("{}-{}{end}{scattered}", period.start_us / INTERVAL, period.end_us() / INTERVAL)
    };
    Vec::from_iter(periods.iter().map(one)).join(" ")
}

#[test]
fn period_lasts_from_the_first_bad_run_until_a_recovery() {
    for (histories, expected) in [
        ("....", ""),
        (".x..", "1-2"),
        (".xxxx", "1-4>"),
        (".xxxx___xx..", "1-10"),
        (".xxxx___....", "1-4?"),
        (".xxxx.xxxx..", "1-10"),
        (".xxxx...x...", "1-5 8-9"),
        (".x...xxxx...", "1-2 5-9"),
        (".x...xx....x.", "1-12~"),
        (".x.........x.", "1-2 11-12"),
        (".x.x.xxxxx....", "1-10"),
        (".xxxx.......|....xxxxx...|.......xxxx.", "1-11"),
        (".xxxx.......|.....xxxx...", "1-9"),
        (".xxxx_______|............", "1-4>"),
        (".xxxx_______________|....................", "1-4?"),
        (".xxxx... ..xxxx.. .xxxx...", "1-5"),
        (".xxxx. .xxxx .xxxx", "1-4>"),
    ] {
        assert_eq!(draw(&run_history(histories).periods()), expected, "{histories}");
    }
}

#[test]
fn good_run_elsewhere_ends_the_failure_of_a_zone_that_has_lost_the_check() {
    let mut run_history = run_history(".xxx____|____....");
    assert_eq!(draw(&run_history.periods()), "1-3>");

    run_history.add_former_zone(0);

    assert_eq!(draw(&run_history.periods()), "1-3?");
}

#[test]
fn lone_prober_does_not_date_the_failure_of_its_zone() {
    let all = run_history(".....xxxx... .....xxxx... xxxxxxxxxxxx");

    assert_eq!(draw(&all.periods()), "0-11>");
    assert_eq!(draw(&all.without_lone_probers().periods()), "5-9");
}

#[test]
fn single_bad_runs_are_errors_in_any_number_of_zones() {
    for histories in [".x..", ".x..|.x..", ".x.. .x..|.x.."] {
        let run_history = run_history(histories);

        assert!(run_history.failures().iter().all(|f| f.extent == Extent::Errors), "{histories}");
    }
}

#[test]
fn counts_belong_to_their_time_and_zones() {
    let run_history = run_history("..x...x..|.........|....xx...");

    let count = |time_us: std::ops::Range<i64>| {
        [true, false].map(|is_bad| {
            let own = run_history.streaks().iter().filter(|s| s.zone != 1 && s.is_bad == is_bad);
            own.map(|streak| streak.runs_in(&time_us)).sum::<u64>()
        })
    };

    assert_eq!(count(2 * INTERVAL..7 * INTERVAL), [4, 6]);
    assert_eq!(count(7 * INTERVAL..i64::MAX), [0, 4]);
}

#[test]
fn scattered_errors_go_on_until_the_fourth_good_run() {
    for (history, expected) in [(".x.x...", true), (".x.x....", false), (".xx.", false)] {
        let run_history = run_history(history);

        assert_eq!(run_history.keeps_failing(&run_history.periods()[0]), expected, "{history}");
    }
}

#[test]
fn failure_reaches_back_across_zones_but_not_to_an_old_problem() {
    let run_history = run_history("xxxxxxxxxxxx|...xxxx.....|.......xxxxx");

    assert_eq!(run_history.start_of(8 * INTERVAL, INTERVAL) / INTERVAL, 3);
    assert_eq!(run_history.start_of_outage(8 * INTERVAL, 2) / INTERVAL, 3);
    assert_eq!(run_history.start_of_outage(8 * INTERVAL, 1), 0);
}

#[test]
fn failure_reaches_back_across_missing_runs_but_not_across_a_good_one() {
    for (history, expected) in [(".x___xxx", 1), (".x._xxxx", 4)] {
        assert_eq!(
            run_history(history).start_of(6 * INTERVAL, 0) / INTERVAL,
            expected,
            "{history}"
        );
    }
}

#[test]
fn recurring_errors_begin_with_the_first_of_them() {
    for (history, expected) in [
        (".x..x...x..x.", 1),
        (".x..x.__x..x.", 1),
        // Two errors do not recur, and a lasting failure is an outage of its own.
        ("....x...x....", 8),
        (".x.x.x..xxxxx", 8),
    ] {
        let start_us = run_history(history).start_of(8 * INTERVAL, 0);

        assert_eq!(start_us / INTERVAL, expected, "{history}");
    }
}

#[test]
fn scattered_errors_go_on_while_one_prober_has_only_bad_runs() {
    let run_history = run_history(".x.x...x. ..xxxxxxx .x..x....").without_lone_probers();

    let periods = run_history.periods();
    assert_eq!(draw(&periods), "1-8~");
    assert!(run_history.keeps_failing(&periods[0]));
}

#[test]
fn failure_gets_worse_only_when_another_zone_begins_to_fail() {
    for (histories, expected) in [(".xxxxxxx|....xx_x", Some(4)), (".xxxx_xx|.xxxx_xx", None)] {
        let onset_us = run_history(histories).latest_onset_us(INTERVAL..7 * INTERVAL);

        assert_eq!(onset_us.map(|at_us| at_us / INTERVAL), expected, "{histories}");
    }
}

#[test]
fn union_joins_periods_that_overlap() {
    let of = |histories: [&str; 2]| histories.map(|one| run_history(one).periods()).concat();

    assert_eq!(draw(&Period::union(of([".xxxx.....", "...xxxxx.."]))), "1-8");
    assert_eq!(draw(&Period::union(of([".xxxx.......", "........xxxx"]))), "1-5 8-11>");
    assert_eq!(draw(&Period::union(of([".xxxx______.", "........xxxx"]))), "1-11>");
}

#[test]
fn union_has_the_last_bad_run_of_any_period() {
    let first = run_history(".xxxx.....").periods()[0];
    let later_run = Period { last_bad_us: first.last_bad_us + INTERVAL / 2, ..first };

    for periods in [[first, later_run], [later_run, first]] {
        assert_eq!(Period::union(periods.into()), [later_run]);
    }
}

#[test]
fn overlap_has_the_times_with_enough_weight() {
    let spans = [(0..50, 1), (40..90, 1), (90..95, 2)];

    assert_eq!(overlap(spans, 2), [40..50, 90..95]);
}

#[test]
fn failure_that_begins_as_an_outage_is_found_over_belongs_to_the_next_one() {
    for (histories, expected) in [
        (".xxxx.............xx", "1-5"),
        (".xxxx...........xxxx", "1-5 16-19>"),
        (".xxxx.........xxxx..", "1-5 14-18"),
        (".xxxx.............xx|..............xxxxxx", "1-5 14-19>"),
    ] {
        let run_history =
            run_history(histories).without_next_outage(&(7 * INTERVAL..195 * INTERVAL / 10));
        assert_eq!(draw(&run_history.periods()), expected, "{histories}");
    }
}

#[test]
fn single_errors_after_a_resolve_count_only_before_a_later_failure() {
    for (histories, zones) in [
        (".xxxx........|........x....", &[0][..]),
        (".xxxx.....xx.|........x....", &[0, 0, 1]),
        (".xxxx...xx...|...........x.", &[0, 0]),
    ] {
        let run_history = run_history(histories).without_errors_after(7 * INTERVAL);

        let found = Vec::from_iter(run_history.failures().iter().map(|failure| failure.zone));
        assert_eq!(found, zones, "{histories}");
    }
}

#[test]
fn recurring_errors_have_one_time_and_a_rate() {
    for (runs, expected) in [
        ("..x..xxx...x..x......", &[(2, 15, 46)][..]),
        ("..x..x..x......|...............", &[(2, 9, 43)]),
        ("..xx...xx......", &[]),
        ("..xx_xx_xx.....", &[]),
        ("..xxxxxxxx.x.x.....", &[]),
        ("..x..x..x...... ............... ...............", &[]),
    ] {
        let errors = run_history(runs).errors();

        let found = errors
            .iter()
            .map(|e| (e.time_us.start / INTERVAL, e.time_us.end / INTERVAL, e.percent));
        assert_eq!(Vec::from_iter(found), expected, "{runs}");
    }
}
