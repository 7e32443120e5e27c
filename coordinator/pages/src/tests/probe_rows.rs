//! Tests of the table of probes on the overview.

use probity_api::{HealthReason, HealthState};
use serde_json::json;

use super::charts::assert_has;
use super::head;
use super::samples::{self, alert, alert_in, site, view, zone_runs};
use crate::{Overview, ProbeRow, ProbeTable, overview};

fn page_with(row: ProbeRow) -> String {
    overview(&site(), &Overview { table: samples::table(vec![row]), ..view(&[(1, "down")], &[]) })
}

#[test]
fn failing_row_has_its_display_name_and_the_response() {
    let mut probe = samples::probe("checkout", "down");
    probe["metadata"]["displayName"] = json!("iOS checkout");

    let page = page_with(samples::row(&probe, HealthState::Down));

    assert_has(&page, &["data-row>iOS checkout<", "HTTP 502: pool exhausted", ">0 of 2<"]);
}

#[test]
fn overview_says_that_no_alert_covers_a_probe() {
    let row = samples::row(&samples::probe("checkout", "down"), HealthState::Down);
    assert!(!page_with(row.clone()).contains("No alert rule"));
    assert!(page_with(ProbeRow { is_unnotified: true, ..row }).contains("No alert rule"));
}

#[test]
fn bar_is_one_run_of_each_zone_and_none_is_good_before_the_first_run() {
    let mut probe = samples::probe("checkout", "down");
    probe["status"]["checks"][0]["evaluation"]["zones"] =
        json!([zone_runs("ams", ".xx"), zone_runs("fra", "..x")]);

    let page = page_with(samples::row(&probe, HealthState::Down));

    let bars = ["good\" d=\"M259 21v-11\"", "mixed\" d=\"M266 21v-15\"", "bad\" d=\"M273 21v-19\""];
    assert_has(&page, &bars);
}

#[test]
fn pager_keeps_the_search_and_the_status() {
    let table = ProbeTable {
        status: Some(HealthState::NoData),
        page: 2,
        pages: 3,
        ..ProbeTable::default()
    };
    let mut shown = Overview { table, ..Overview::default() };
    shown.search.words = "a b".to_owned();

    assert_has(&overview(&site(), &shown), &["q=a%20b&amp;status=no-data&amp;page=3", "No data 0"]);
}

#[test]
fn banner_has_the_word_of_the_worst_row() {
    for (state, tone, sentence) in [
        ("degraded", "warn", "checkout is degraded: the latest run failed."),
        ("maintenance", "ok", "checkout is in maintenance."),
        ("recovering", "ok", "checkout is recovering: no failure since 03:04."),
        ("pending", "ok", "checkout is pending."),
    ] {
        let [class, _, headline, _] =
            head(&overview(&site(), &view(&[(4, "up"), (1, state)], &[])));

        assert_eq!([class, headline], [tone, sentence]);
    }
}

#[test]
fn banner_counts_the_failing_rows_of_all_incidents() {
    let (one, other) =
        (alert("probe:checkout/down", "page"), alert_in(9, "probe:cart/down", "page"));
    let headline =
        |alerts: &[_]| head(&overview(&site(), &view(&[(4, "down")], alerts)))[2].clone();

    assert_eq!(headline(&[&one, &other]), "checkout, cart and 2 more are failing.");
    assert!(headline(&[&one]).ends_with(" 3 other probes are failing."), "{}", headline(&[&one]));
}

#[test]
fn overview_lists_an_incident_exactly_while_it_is_open() {
    let mut past = alert("shop/ticket-3d", "ticket");
    past["status"]["outage"] = samples::outage("ended", 60);
    for (state, is_listed) in [("cooling down", true), ("resolved", false)] {
        let mut whole = samples::whole();
        whole["status"]["state"] = json!(state);
        let incidents = samples::of(json!({"items": [whole]}));

        let page = overview(&site(), &Overview { incidents, ..view(&[(4, "up")], &[&past]) });

        assert_eq!(page.contains("Open incidents"), is_listed, "{state}");
    }
}

#[test]
fn error_names_its_target_if_several_are_down() {
    let mut row = samples::row(&samples::probe("checkout", "down"), HealthState::Down);
    row.check.check = "shop/checkout/eu".to_owned();

    let page = page_with(ProbeRow { targets: 3, targets_down: 2, ..row });

    assert_has(&page, &["2 of 3 targets are down. eu: HTTP 502"]);
}

#[test]
fn edited_probe_whose_alert_fires_is_not_another_problem() {
    let mut own = alert("probe:checkout/down", "page");
    own["status"]["outage"] = samples::outage("recovered", 60);
    let mut shown = view(&[(1, "down")], &[&own, &alert("probe:cart/down", "page")]);
    shown.affected[0].status.health.reason = Some(HealthReason::Edited);

    assert!(!overview(&site(), &shown).contains("not paging"));
}
