//! Tests of the top of a probe's page. They read the times back from the drawing.

use jiff::Timestamp;
use probity_api::{DownPeriod, History, OutageGap, Packets, Series};
use serde_json::{Value, json};

use super::charts::assert_has;
use super::samples::{self, of, site, zone_runs};
use crate::{ProbePage, Site, Zone, probe};

fn at(clock: &str) -> Timestamp {
    format!("2026-12-23T{clock}Z").parse().expect("a time")
}

/// A probe that is up, with these series, and with buckets from 02:40 on.
fn view(zones: Value, bad: [u64; 7], outages: Vec<DownPeriod>) -> ProbePage {
    let mut sample = samples::probe("checkout", "up");
    sample["status"]["checks"][0]["evaluation"]["zones"] = zones;
    let good = bad.map(|bad| 10 - bad).into();
    let total = Series { zone: "fra".to_owned(), good, bad: bad.into(), ..Series::default() };
    let zones = vec![total.clone()];
    let chosen = History {
        from: at("02:40:00"),
        step_seconds: 300,
        total,
        zones,
        outages,
        ..History::default()
    };
    ProbePage {
        probe: of(sample),
        chosen,
        range: "30m",
        around: samples::around("v2"),
        ..ProbePage::default()
    }
}

fn number(tag: &str, name: &str) -> f64 {
    let (_, rest) = tag.split_once(&format!(" {name}=\"")).expect(name);
    rest.split(['"', '%']).next().and_then(|text| text.parse().ok()).expect(name)
}

/// The start and the end of each shape of a class in the main chart, in seconds after 03:00.
fn drawn(view: &ProbePage, class: &str) -> Vec<[f64; 2]> {
    let page = probe(&site(), view);
    let (chart, _) = page.split_once("id=\"history\"").expect("a section");
    let [from, to] = ["data-from", "data-to"].map(|name| number(chart, name));
    let time = |x: f64| from + x / 100.0 * (to - from) - at("03:00:00").as_second() as f64;
    let start = format!("<rect class=\"{class}\"");
    let ends = |tag: &str| [number(tag, "x"), number(tag, "x") + number(tag, "width")].map(time);
    chart.split(start.as_str()).skip(1).map(ends).collect()
}

#[track_caller]
fn assert_covers(shapes: &[[f64; 2]], from: f64, to: f64) {
    // The gap beside a bar is 3 s wide.
    assert!((shapes[0][0] - from).abs() < 4.0, "{shapes:?}");
    assert!((shapes[shapes.len() - 1][1] - to).abs() < 4.0, "{shapes:?}");
}

#[test]
fn outage_before_the_series_has_its_own_times_and_not_those_of_its_bucket() {
    let outage = DownPeriod {
        start: at("03:02:10"),
        end: at("03:03:10"),
        down_seconds: 60.0,
        ..DownPeriod::default()
    };
    for zones in [json!([]), json!([zone_runs("fra", "....")])] {
        let shown = view(zones, [0, 0, 0, 0, 2, 0, 0], vec![outage.clone()]);

        assert_covers(&drawn(&shown, "band outage"), 130.0, 190.0);
        assert_covers(&drawn(&shown, "r-bad"), 130.0, 190.0);
        assert_covers(&drawn(&shown, "r-good"), -1_080.0, 720.0);
        assert!(drawn(&shown, "r-mixed").is_empty());
    }
}

#[test]
fn single_failed_run_in_the_series_does_not_colour_its_bucket() {
    let shown = view(json!([zone_runs("fra", ".x....")]), [0, 0, 0, 0, 0, 1, 0], Vec::new());

    assert_covers(&drawn(&shown, "r-bad"), 570.0, 600.0);
    assert!(drawn(&shown, "r-mixed").is_empty());
}

#[test]
fn failed_run_without_a_known_time_marks_its_bucket_and_is_not_an_outage() {
    let shown = view(json!([]), [0, 0, 0, 0, 1, 0, 0], Vec::new());

    assert_covers(&drawn(&shown, "r-mixed"), 0.0, 300.0);
    assert!(drawn(&shown, "band outage").is_empty());
}

/// The page of a ping that has sent 100 packets in each bucket, and lost some in the fifth.
fn ping_page(lost: u64) -> String {
    let mut shown = view(json!([]), [0; 7], Vec::new());
    let step = |lost: u64| Packets {
        sent: 100,
        received: 100 - lost,
        p5_seconds: Some(0.007),
        p50_seconds: Some(0.008),
        p95_seconds: Some(0.012),
        ..Packets::default()
    };
    shown.chosen.zones[0].packets = [0, 0, 0, 0, lost, 0, 0].map(step).into();
    probe(&site(), &shown)
}

#[test]
fn ping_shows_its_median_its_spread_and_the_loss_of_all_its_packets() {
    let page = ping_page(35);

    assert_has(&page, &["Round trips", "class=\"spread z0\"", "8.0", "Packets fra: 5 % loss"]);
    assert!(!page.contains("No packet was lost"));
}

#[test]
fn ping_without_loss_says_so_and_has_no_lane_for_it() {
    let page = ping_page(0);

    assert_has(&page, &["No packet was lost."]);
    assert!(!page.contains("% loss"));
}

#[test]
fn runs_of_a_bucket_are_not_drawn_in_a_pause() {
    let mut shown = view(json!([]), [0; 7], Vec::new());
    let (from, to) = (at("03:01:00"), Some(at("03:04:00")));
    let kind = crate::ui::surroundings::EventKind::Maintenance;
    let pause =
        crate::ui::surroundings::Event { kind, from, to, is_pause: true, ..Default::default() };
    shown.around.events = vec![pause];

    let bars = drawn(&shown, "r-good");

    assert_covers(&bars, -1_080.0, 720.0);
    assert!(bars.iter().all(|[from, to]| *to < 61.0 || *from > 239.0), "{bars:?}");
}

#[test]
fn current_outage_is_drawn_before_the_history_has_it() {
    let mut shown = view(json!([zone_runs("fra", "xx")]), [0; 7], Vec::new());
    let checks = shown.probe.status.checks.as_mut().expect("checks");
    checks[0].outage = Some(of(samples::outage("failing", 480)));

    assert_covers(&drawn(&shown, "band outage"), 240.0, 720.0);
    assert_has(&probe(&site(), &shown), &["Down since 03:04:00"]);
}

#[test]
fn probe_explains_its_failure_and_its_alert_in_the_time_zone_of_the_viewer() {
    let alerts = of(json!({"items": [samples::alert("probe:checkout/down", "page")]}));
    let shown =
        ProbePage { probe: of(samples::probe("checkout", "down")), alerts, ..ProbePage::default() };
    let zone = Zone::from(jiff::tz::TimeZone::fixed(jiff::tz::offset(9)));

    let page = probe(&Site { zone, ..site() }, &shown);

    assert_has(
        &page,
        &[
            "<h1>checkout</h1>",
            "<code>pool exhausted</code>",
            "the last 6 runs failed",
            "probe:checkout/down fired at 12:04:00",
            "delivered to oncall at 12:04:00",
        ],
    );
}

#[test]
fn recovered_probe_still_shows_its_latest_failure() {
    let mut sample = samples::probe("checkout", "up");
    for voter in sample["status"]["checks"][0]["probers"].as_array_mut().expect("a list") {
        voter["lastReason"] = json!("good");
    }

    let page = probe(&site(), &ProbePage { probe: of(sample), ..ProbePage::default() });

    assert_has(&page, &["<code>pool exhausted</code>", "<dt>Time</dt>"]);
}

#[test]
fn full_outage_across_a_restart_is_one_red_band() {
    let outage = DownPeriod {
        start: at("03:01:00"),
        end: at("03:06:00"),
        down_seconds: 180.0,
        gaps: vec![OutageGap { start: at("03:03:00"), end: at("03:05:00") }],
        ..DownPeriod::default()
    };
    // After an edit, the period of the zone begins later than the outage.
    for start in ["03:01:00", "03:02:30"] {
        let mut zone = zone_runs("fra", "....");
        zone["failingPeriods"] = json!([{"start": at(start), "end": at("03:06:10")}]);
        let shown = view(json!([zone]), [0, 0, 0, 0, 4, 2, 0], vec![outage.clone()]);

        let page = probe(&site(), &shown).replace('\u{a0}', " ");

        assert_covers(&drawn(&shown, "band outage"), 60.0, 360.0);
        assert!(page.contains("Down for at least 3 min"), "{page}");
        assert!(!page.contains("Degraded for"), "{page}");
    }
}

#[test]
fn outage_that_ends_in_a_restart_has_a_least_length() {
    let outage = DownPeriod {
        start: at("03:01:00"),
        end: at("03:03:00"),
        down_seconds: 120.0,
        end_unseen: true,
        ..DownPeriod::default()
    };
    let shown = view(json!([zone_runs("fra", "....")]), [0, 4, 4, 0, 0, 0, 0], vec![outage]);

    let page = probe(&site(), &shown).replace('\u{a0}', " ");

    assert!(page.contains("Down for at least 2 min"), "{page}");
}
