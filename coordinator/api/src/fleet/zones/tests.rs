//! The table and the gaps of a large fleet, and the names of the probers of `up`.

use probity_core::State;
use probity_proto::v1::*;
use probity_rpc::access::{Caller, Grant};
use serde_json::Value;

use super::names::pools_by_label;
use crate::{FixedState, Scope};

/// 10,000 checks in 16 silent zones. The last one was failing in `z9`.
fn fleet() -> FixedState {
    let mut state = State::new();
    for number in 0..10_000 {
        let zone = |zone| ZoneRecord {
            name: format!("z{zone:x}"),
            is_placed: true,
            worked_at_us: 1,
            failing_since_us: i64::from((number, zone) == (9_999, 9)),
            ..ZoneRecord::default()
        };
        let zones = CheckZones { all: (0..16).map(zone).collect(), ..CheckZones::default() };
        state.checks.put(CheckRecord {
            check: format!("shop/p{number:04}"),
            namespace: "shop".to_owned(),
            verdict: Verdict::Up as i32,
            zones: Some(Box::new(zones)),
            ..CheckRecord::default()
        });
    }
    FixedState::of(state)
}

fn read(fleet: &FixedState, path: &str, grant: &str) -> Value {
    let grants = [Grant::parse(grant).expect("a grant")].into_iter().collect();
    let scope = Scope::of(&Caller { grants, ..Caller::local(String::new()) });
    fleet.read(&format!("/api/v1/{path}"), &scope).expect(path)
}

#[test]
fn large_table_has_pages_and_begins_with_failure() {
    let fleet = fleet();
    for (query, first, rows) in
        [("", "p9999", 100), ("page=999", "p9899", 100), ("q=p012", "p0120", 10)]
    {
        let table = read(&fleet, &format!("zones?{query}"), "viewer");
        assert_eq!(table["rows"][0]["name"], first, "{query}");
        assert_eq!(table["rows"].as_array().map(Vec::len), Some(rows), "{query}");
    }
}

#[test]
fn silent_zone_that_was_failing_lacks_results() {
    let table = read(&fleet(), "zones", "viewer");

    assert_eq!(table["failing"], 0);
    assert_eq!(table["rows"][0]["state"], "no data");
}

#[test]
fn status_has_one_line_for_each_zone() {
    let gaps = &read(&fleet(), "status", "viewer")["zoneGaps"];
    assert_eq!(gaps.as_array().map(Vec::len), Some(16));
    let line =
        "zone z0 is missing for shop/p0000, shop/p0001 and 9998 more: its probers are silent";
    assert_eq!(gaps[0]["message"], line);
}

#[test]
fn checks_of_other_namespaces_are_hidden() {
    let fleet = fleet();
    assert_eq!(read(&fleet, "zones", "viewer:search")["total"], 0);
    assert_eq!(read(&fleet, "status", "viewer:search")["zoneGaps"], Value::Null);
}

#[test]
fn label_of_up_stands_for_its_host_unless_another_prober_has_it() {
    let mut state = State::new();
    for (name, zone) in [("local-a", "a"), ("local-b", "b"), ("edge", "a")] {
        let labels = [("zone", zone), ("host", "office")].map(|(k, v)| (k.into(), v.into())).into();
        state.probers.put(ProberRecord { name: name.to_owned(), labels, ..Default::default() });
    }
    assert_eq!(pools_by_label(&state), [("b".to_owned(), "office".to_owned())].into());
}

#[test]
fn links_of_a_mesh_are_a_matrix_and_not_rows() {
    let mut state = State::new();
    for (from, to, obstacle) in [("ams", "lon", Reason::IcmpNoReply), ("lon", "ams", Reason::Good)]
    {
        let link = MeshLink { from: from.to_owned(), to: to.to_owned() };
        let zone = ZoneRecord {
            name: from.to_owned(),
            is_placed: true,
            obstacle: obstacle as i32,
            ..ZoneRecord::default()
        };
        state.checks.put(CheckRecord {
            check: format!("net/sites/{}", link.key()),
            namespace: "net".to_owned(),
            probe: "sites".to_owned(),
            target_key: link.key(),
            zones: Some(Box::new(CheckZones {
                all: vec![zone],
                link: Some(Box::new(link)),
                ..CheckZones::default()
            })),
            ..CheckRecord::default()
        });
    }
    let fleet = FixedState::of(state);

    let table = read(&fleet, "zones", "viewer");

    assert_eq!(table["total"], 0);
    let mesh = &table["meshes"][0];
    assert_eq!(mesh["zones"], serde_json::json!(["ams", "lon"]));
    assert_eq!([0, 1].map(|link| mesh["links"][link]["neverWorked"] == true), [true, false]);
    assert_eq!(read(&fleet, "zones", "viewer:shop")["meshes"], Value::Null);
}
