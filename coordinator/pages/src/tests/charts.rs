//! Tests of how the pages draw histories, events and budgets.

use probity_api::List;

use super::samples::{self, of, site};
use crate::*;

#[track_caller]
pub(super) fn assert_has(page: &str, parts: &[&str]) {
    let page = page.replace('\u{a0}', " ");
    for part in parts {
        assert!(page.contains(part), "{part} is not in {page}");
    }
}

#[test]
fn probe_shows_three_figures_and_the_details_of_bad_runs() {
    let view = ProbePage {
        probe: of(samples::probe("checkout", "down")),
        around: samples::around("v2"),
        hours: samples::history("fra"),
        chosen: samples::history("fra"),
        ..ProbePage::default()
    };
    let expected = [
        "<b>96 %</b><small>down about 8 min, data of 3 h 20 min",
        "<dt>Latency</dt>",
        "<dt>Certificate</dt>",
        "16 Feb 2027",
        "<div>1 10.0.0.1 2ms</div><div>2 *</div>",
        "href=\"https://traces.example.com/4bf9\"",
    ];
    assert_has(&probe(&site(), &view), &expected);
}

#[test]
fn slo_says_what_spent_the_budget_and_when_it_is_gone() {
    let page = slo(&site(), &samples::slo_page("outage"));
    assert_has(&page, &["it is gone at 06:55.", "<b>69 %</b>", ">+69 A<", "22 Jan, 03:00"]);
}

#[test]
fn incident_offers_the_rollback_of_the_last_deploy_before_it_and_then_the_steps() {
    let page = incident(&site(), &samples::incident("v2"));
    let expected = [
        "<ol class=\"do\"><li><b>If this change is the cause, roll back.</b> V2, 20 s before the",
        "<code>undo a &amp; b</code>",
        "</pre></li><li>Look at <code>v2</code></li><li>Call anna</li><li>Run <code>describe<",
        "<dt>Budget impact</dt><dd><b>69 %</b>",
    ];
    assert_has(&page, &expected);
}

#[test]
fn report_has_the_chart_of_the_page_and_needs_no_other_file() {
    let day = of(samples::game_day());
    let report = gameday_report(&day, &List::default(), site().now().at);
    for page in [&report, &gameday(&site(), &day, &List::default())] {
        assert_has(page, &["d=\"M0 9v-8M50 9v-8M100 9v-8\"", "limit 14.4x", "up to 50x"]);
    }
    assert_has(&report, &[".axis {"]);
    for reference in ["<script", "src=", "href=\"/", "@import"] {
        assert!(!report.contains(reference), "the report has {reference}");
    }
}

#[test]
fn page_and_report_of_a_game_day_link_to_its_trace() {
    let mut day = samples::game_day();
    day["status"]["traceUrl"] = "https://traces.example.com/4bf9".into();
    let day = of(day);

    for page in [
        gameday_report(&day, &List::default(), site().now().at),
        gameday(&site(), &day, &List::default()),
    ] {
        assert_has(&page, &["href=\"https://traces.example.com/4bf9\">Trace</a>"]);
    }
}

#[test]
fn overview_names_the_zone_that_cannot_reach_a_probe() {
    let mut cut_off = samples::probe("search", "up");
    let health = serde_json::json!({
        "state": "degraded", "reason": "broken path",
        "failingZones": ["ams"], "workingZones": ["fra"],
    });
    cut_off["status"]["health"] = health.clone();
    let check = &mut cut_off["status"]["checks"][0];
    check["health"] = health;
    check["evaluation"]["zones"][1] = samples::zone_runs("fra", ".....");
    let table = samples::table(vec![samples::row(&cut_off, probity_api::HealthState::Degraded)]);
    let view = Overview { total: 1, table, affected: vec![of(cut_off)], ..Overview::default() };
    assert_has(
        &overview(&site(), &view),
        &["search is degraded: runs fail from ams.", "From ams: HTTP 502", ">1 of 2<"],
    );
}
