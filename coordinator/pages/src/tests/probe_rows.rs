//! Tests of the table of probes on the overview.

use serde_json::json;

use super::charts::assert_has;
use super::head;
use super::samples::{self, alert, site, timeline, view};
use crate::{Overview, ProbeRow, ProbeState, ProbeTable, overview};

fn page_with(row: ProbeRow) -> String {
    overview(&site(), &Overview { table: samples::table(vec![row]), ..view(&[(1, "down")], &[]) })
}

#[test]
fn failing_row_has_its_display_name_and_the_response() {
    let mut probe = samples::probe("checkout", "down");
    probe["metadata"]["displayName"] = json!("iOS checkout");

    let page = page_with(samples::row(&probe, ProbeState::Down));

    assert_has(&page, &["data-row>iOS checkout<", "HTTP 502: pool exhausted", ">0 of 2<"]);
}

#[test]
fn overview_says_that_no_alert_covers_a_probe() {
    let row = samples::row(&samples::probe("checkout", "down"), ProbeState::Down);
    assert!(!page_with(row.clone()).contains("No alert rule"));
    assert!(page_with(ProbeRow { is_unnotified: true, ..row }).contains("No alert rule"));
}

#[test]
fn bar_is_one_run_of_each_zone_and_none_is_good_before_the_first_run() {
    let mut probe = samples::probe("checkout", "down");
    probe["status"]["checks"][0]["evaluation"]["zones"] =
        json!([timeline("ams", ".xx"), timeline("fra", "..x")]);

    let page = page_with(samples::row(&probe, ProbeState::Down));

    let bars = ["good\" d=\"M259 21v-11\"", "mixed\" d=\"M266 21v-15\"", "bad\" d=\"M273 21v-19\""];
    assert_has(&page, &bars);
}

#[test]
fn pager_keeps_the_search_and_the_status() {
    let table =
        ProbeTable { status: Some(ProbeState::NoData), page: 2, pages: 3, ..ProbeTable::default() };
    let mut shown = Overview { table, ..Overview::default() };
    shown.search.words = "a b".to_owned();

    assert_has(&overview(&site(), &shown), &["q=a%20b&amp;status=no-data&amp;page=3", "No data 0"]);
}

#[test]
fn new_probe_is_pending_unless_it_cannot_run() {
    let mut shown = view(&[(1, "unknown")], &[]);
    shown.troubled[0].status.since = None;
    shown.troubled[0].status.last_reason = None;
    assert_eq!(head(&overview(&site(), &shown))[..3], ["ok", "pending", "checkout is pending."]);

    shown.troubled[0].status.nobody = Some("no prober matches".to_owned());
    assert_eq!(head(&overview(&site(), &shown))[0], "warn");
}

#[test]
fn only_an_alert_whose_runs_still_fail_degrades_its_probe() {
    let mut over = alert("probe:cart/down", "page");
    over["status"]["outage"] = samples::outage("recovered", 60);

    let found = view(&[], &[&over, &alert("probe:search/slow", "ticket")]).alerting_probes();

    assert_eq!(Vec::from_iter(found), [("shop".to_owned(), "search".to_owned())]);
}

#[test]
fn error_names_its_target_if_several_are_down() {
    let mut row = samples::row(&samples::probe("checkout", "down"), ProbeState::Down);
    row.check.check = "shop/checkout/eu".to_owned();

    let page = page_with(ProbeRow { targets: 3, targets_down: 2, ..row });

    assert_has(&page, &["2 of 3 targets are down. eu: HTTP 502"]);
}

#[test]
fn edited_probe_whose_alert_fires_is_not_another_problem() {
    let mut own = alert("probe:checkout/down", "page");
    own["status"]["outage"] = samples::outage("recovered", 60);
    let mut shown = view(&[(1, "unknown")], &[&own, &alert("probe:cart/down", "page")]);
    let row = samples::row(&samples::probe("checkout", "unknown"), ProbeState::Down);
    shown.table = samples::table(vec![ProbeRow { targets_down: 1, ..row }]);

    assert!(!overview(&site(), &shown).contains("not paging"));
}
