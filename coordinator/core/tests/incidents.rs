//! Incidents: which alerts they contain, how they are acknowledged, and `dependsOn`.

use probity_core::admission::{self, Change};
use probity_core::alerting::incidents::{self, dependencies};
use probity_proto::v1::command_result::Result as Answer;
use probity_proto::v1::*;

use crate::common::*;
use crate::on_call::*;

/// The probes `web` and `cart`. `web` also has an SLO.
fn shop(receiver: &str, burn_severity: &str) -> OnCall {
    let probes = vec![watched("web", "a", 3, &[]), watched("cart", "a", 3, &[])];
    OnCall::new(to(&[receiver]), [probes, burning("web", burn_severity)].concat())
}

fn length_s(on_call: &OnCall, number: u64) -> i64 {
    let state = &on_call.world.state;
    let incident = incidents::find(state, "default", number).expect("an incident");
    incident.outage(state).expect("an outage").length_us() as i64 / S
}

#[test]
fn one_outage_is_one_incident_and_each_episode_finds_it() {
    let mut on_call = shop("pager", "page");
    on_call.break_(&["web"]);
    assert_eq!(on_call.run(70), ["pager firing web"]);
    on_call.break_(&["web", "cart"]);
    on_call.run(10);
    assert_eq!(on_call.incidents(), ["web,shop", "cart"]);

    on_call.break_(&[]);
    on_call.run(120);
    assert_eq!(on_call.incidents(), ["web,shop resolved", "cart resolved"]);
    assert_eq!([1, 2, 3].map(|number| length_s(&on_call, number)), [80, 80, 10]);
    assert!(incidents::find(&on_call.world.state, "other", 1).is_none());
}

#[test]
fn acknowledging_the_key_in_the_pager_acknowledges_all_its_alerts() {
    let mut on_call = shop("pager", "page");
    on_call.break_(&["web"]);
    on_call.run(20);
    on_call.acknowledge_in("pager", "default/down#1");
    assert_eq!(on_call.incidents(), ["web,shop acknowledged"]);

    on_call.acknowledge("default", 2, true);
    assert!(on_call.world.state.episodes.iter().all(|e| e.acknowledgement.is_none()));
}

#[test]
fn silence_in_alertmanager_is_about_its_alert_only() {
    let mut on_call = shop("am", "page");
    on_call.break_(&["web"]);
    on_call.run(20);
    on_call.acknowledge_in("am", "default/burn#2");
    assert_eq!(on_call.incidents(), ["web,shop"]);
}

#[test]
fn later_alert_takes_the_acknowledgement_unless_it_is_the_first_page() {
    let mut on_call = shop("pager", "page");
    on_call.break_(&["web"]);
    on_call.run(6);
    on_call.acknowledge("default", 1, false);
    let messages = on_call.run(14);
    assert_eq!(messages, ["pager acknowledged web"]);
    assert_eq!(on_call.incidents(), ["web,shop acknowledged"]);

    let resources = [vec![watched("web", "a", 20, &[])], burning("web", "ticket")].concat();
    let mut on_call = OnCall::new(to(&["chat"]), resources);
    on_call.break_(&["web"]);
    on_call.run(15);
    on_call.acknowledge("default", 1, false);
    assert_eq!(on_call.incidents(), ["shop acknowledged"]);
    on_call.run(10);
    assert_eq!(on_call.incidents(), ["shop,web"]);
}

#[test]
fn probe_joins_the_incident_of_what_it_depends_on_in_any_order() {
    for (db_after, web_after) in [(3, 8), (8, 3), (3, 3)] {
        let probes = vec![
            watched("db", "a", db_after, &[]),
            watched("api", "a", 3, &["db"]),
            watched("web", "a", web_after, &["api"]),
        ];
        let mut on_call = OnCall::new(to(&["chat"]), probes);
        on_call.break_(&["db", "web"]);
        on_call.run(12);
        assert_eq!(on_call.incidents(), ["db,web"], "db after {db_after} s");
        assert!(on_call.world.state.episodes.iter().all(|episode| episode.incident == 1));

        on_call.break_(&[]);
        on_call.run(35);
        on_call.break_(&["web"]);
        on_call.run(12);
        assert_eq!(on_call.incidents(), ["db,web resolved", "web"]);
    }
}

#[test]
fn namespace_that_only_joined_an_incident_cannot_acknowledge_the_rest() {
    let probes = vec![watched("edge/lb", "a", 3, &[]), watched("web", "a", 5, &["edge/lb"])];
    let mut on_call = OnCall::new(to(&["chat"]), probes);
    on_call.break_(&["edge/lb", "web"]);
    on_call.run(10);
    assert!(matches!(on_call.acknowledge("other", 1, false), Answer::Refused(_)));
    assert!(matches!(on_call.acknowledge("default", 1, false), Answer::Applied(_)));
    assert_eq!(on_call.incidents(), ["lb,web"]);
    let whole = incidents::find(&on_call.world.state, "default", 2).expect("an incident");
    let own = whole.within(|namespace| namespace == "default").expect("a part");
    assert_eq!((own.lead().number, own.acknowledgement().is_some()), (2, true));

    on_call.acknowledge("default", 2, true);
    on_call.acknowledge("edge", 1, false);
    assert_eq!(on_call.incidents(), ["lb,web acknowledged"]);
}

#[test]
fn cycles_and_missing_dependencies_are_refused() {
    let mut world = World::new();
    world.put(vec![watched("db", "a", 3, &[]), watched("api", "a", 3, &["db"]), probe("mute", S)]);
    let problems = |puts: &[Resource], deletes: &[ResourceKey]| {
        let problems = admission::problems(&world.state, puts, deletes).into_iter();
        problems.map(|problem| problem.message).collect::<Vec<_>>().join("; ")
    };
    let cycle = "the dependencies form a cycle";
    for (puts, expected) in [
        (vec![watched("db", "a", 3, &["db"])], format!("{cycle}: db -> db")),
        (vec![watched("db", "a", 3, &["default/api"])], format!("{cycle}: db -> api -> db")),
        (vec![watched("web", "a", 3, &["dv"])], "no Probe \"dv\" is defined".to_owned()),
        (vec![watched("web", "a", 3, &["db", "api", "edge/later"])], String::new()),
    ] {
        assert_eq!(problems(&puts, &[]), expected);
    }
    let (kind, namespace, name) = ("Probe".to_owned(), "default".to_owned(), "db".to_owned());
    let deleted = problems(&[], &[ResourceKey { kind, namespace, name }]);
    assert_eq!(deleted, "Probe \"api\" still refers to it at spec.dependsOn[0]");

    let web = watched("web", "a", 3, &["db", "mute", "edge/lb", "secret/lb"]);
    let warnings =
        dependencies::warnings(&world.state, &Change::default(), &web, |of| of != "secret");
    assert_eq!(
        probity_core::notes::fold(&warnings),
        [
            "probe web depends on default/mute, which has no alerts, and so no incident to join",
            "probe web depends on edge/lb, which does not exist",
        ]
    );
}

#[test]
fn cause_keeps_its_own_length_beside_the_longer_outage_of_its_dependant() {
    let probes = vec![watched("db", "a", 3, &[]), watched("web", "a", 3, &["db"])];
    let mut on_call = OnCall::new(to(&["chat"]), probes);
    for broken in [&["db", "web"][..], &["web"], &["web"], &[]] {
        on_call.break_(broken);
        on_call.run(10);
    }
    let state = &on_call.world.state;
    let incident = incidents::find(state, "default", 1).expect("an incident");
    let summary = incidents::Summary::of(state, &incident);
    let outages = ["db", "web"].map(|probe| summary.outage_of_probe(("default", probe)));
    let lengths = outages.map(|outage| outage.expect("an outage").length_text());
    assert_eq!(lengths, ["10 s", "30 s"]);
}
