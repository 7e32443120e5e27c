//! The reports keep the outage of a probe that is renamed, moved and deleted.

use serde_json::Value;

use super::up::{Up, probe, succeed};
use crate::harness::free_ports;

#[test]
fn outage_stays_in_the_reports_after_a_rename_a_move_and_the_deletion() {
    let (up, closed) = (Up::new(), free_ports(1)[0]);
    let with_slo = |metadata: &str| probe(metadata, closed).replace("tcp:", "slo: 99%, tcp:");
    up.write("resources/a.yaml", &with_slo("shop"));
    let server = up.start(&[]);
    let admin = up.admin();
    let month = jiff::Timestamp::now().strftime("%Y-%m").to_string();
    let uptime = ["uptime", "-A", "--month", month.as_str()];
    let start = |report: &Value| report["items"][0]["outages"][0]["start"].clone();
    admin.wait_json("the outage", &uptime, |report| start(report).is_string());
    let first = start(&admin.json(&uptime).expect("a report"));

    up.write("next", &with_slo("store"));
    std::fs::rename(up.path("next"), up.path("resources/a.yaml")).expect("renamed");
    server.wait_for_line("slo/store-availability renamed");
    let moved = with_slo(
        "till, namespace: pay, displayName: Till, labels: {team: pay}, \
         annotations: {probity/formerly: default/store}",
    );
    up.write("till.yaml", &moved);
    let apply = || succeed(&admin, &["apply", "-f", &up.text("till.yaml")]);
    std::fs::remove_file(up.path("resources/a.yaml")).expect("a file");
    assert!(apply().contains("probe/till renamed"));
    assert!(apply().contains("probe/till unchanged"));
    succeed(&admin, &["delete", "probe", "till", "-n", "pay"]);

    let report = admin.json(&uptime).expect("a report");
    assert_eq!(report["items"].as_array().map(Vec::len), Some(1), "{report}");
    assert_eq!(report["items"][0]["metadata"]["name"], "till");
    assert!(report["items"][0]["deletedAt"].is_string(), "{report}");
    assert_eq!(start(&report), first);
    let periods = succeed(&admin, &["slo", "report", "-A"]);
    let row = periods.lines().find(|row| row.contains("till-availability")).expect("a period");
    assert!(row.contains("missed") && row.contains("deleted"), "{periods}");

    let of_team = |team| [&uptime[..], &["-l", team]].concat();
    let own = admin.json(&of_team("team=pay")).expect("a report");
    assert_eq!(own["items"][0]["metadata"]["displayName"], "Till", "{own}");
    assert_eq!(own["slos"][0]["metadata"]["name"], "till-availability", "{own}");
    let tables = succeed(&admin, &of_team("team=pay"));
    assert!(tables.contains("till-availability") && tables.contains("BUDGET SPENT"), "{tables}");
    let other = admin.json(&of_team("team=search")).expect("a report");
    assert!(other["items"][0].is_null() && other["slos"].is_null(), "{other}");
}
