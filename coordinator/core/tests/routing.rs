//! Routes: the labels of probes, groups, reminders and escalation.

use probity_core::State;
use probity_core::admission::Change;
use probity_core::alerting::matchable;
use probity_core::restore::{INDEX_JUMP, into_new_cluster};
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result as Answer;
use probity_proto::v1::*;

use crate::common::*;
use crate::on_call::*;

const NOTHING: [&str; 0] = [];

/// `web` (with an SLO) and `cart` of the team `shop`, and `db` of the team `data`.
fn teams(route: RouteSpec) -> OnCall {
    let probes = [("web", "shop"), ("cart", "shop"), ("db", "data")];
    let probes = probes.map(|(name, team)| watched(name, team, 3, &[]));
    OnCall::new(route, [probes.into(), burning("web", "page")].concat())
}

fn grouped(by: &str, receivers: &[&str]) -> RouteSpec {
    RouteSpec { group_by: names(&[by]), group_wait_us: 3 * S as u64, ..to(receivers) }
}

fn escalating(route: RouteSpec, after_s: i64) -> RouteSpec {
    let step = Escalation { after_us: (after_s * S) as u64, receivers: names(&["second"]) };
    RouteSpec { escalate: vec![step], ..route }
}

#[test]
fn labels_of_a_probe_reach_its_alerts_but_built_in_ones_win() {
    let own = labels(&[("team", "shop"), ("severity", "info"), ("target", "x"), ("service", "y")]);
    let web = Resource { labels: own, ..watched("web", "", 3, &[]) };
    let resources = [vec![web, watched("db", "data", 3, &[])], burning("web", "page")].concat();
    let route = RouteSpec { r#match: labels(&[("team", "shop")]), ..to(&["chat"]) };
    let mut on_call = OnCall::new(route, resources);
    on_call.break_(&["web", "db"]);
    assert_eq!(on_call.run(20), ["chat firing web"]);
    let notified = on_call.world.state.outbox.iter().map(|row| row.delivered_revision);
    assert_eq!(notified.collect::<Vec<_>>(), [1, 1], "the first message stands for both alerts");
    let burn = on_call.world.state.episodes.iter().find(|e| e.slo == "shop").expect("an episode");
    let values = ["severity", "service", "target"].map(|l| burn.labels.get(l).map(String::as_str));
    assert_eq!(values, [Some("page"), Some("shop"), None]);
}

#[test]
fn group_is_one_message_for_people_and_single_alerts_for_programs() {
    let mut on_call = teams(grouped("team", &["chat", "hook"]));
    on_call.break_(&["web", "cart", "db"]);
    let mut messages = on_call.run(20);
    messages.sort();
    let single = ["cart", "db", "shop", "web"].map(|source| format!("hook firing {source}"));
    assert_eq!(messages[..2], ["chat firing cart,web", "chat firing db"]);
    assert_eq!(messages[2..], single);
}

#[test]
fn failures_that_end_together_get_one_resolve() {
    let mut on_call = teams(grouped("team", &["chat", "pager"]));
    on_call.break_(&["web", "cart"]);
    assert_eq!(on_call.run(20), ["chat firing cart,web", "pager firing cart,web"]);
    on_call.break_(&[]);
    assert_eq!(on_call.run(25), NOTHING);
    assert_eq!(on_call.run(90), ["chat resolved cart,web,shop", "pager resolved cart,web,shop"]);
}

/// An outage is repaired, its burn alert still fires, and a reminder and an escalation are overdue.
fn repaired() -> OnCall {
    let route = RouteSpec { repeat_every_us: 15 * S as u64, ..escalating(to(&["chat"]), 15) };
    let mut on_call = OnCall::new(route, [vec![probe("web", S)], burning("web", "page")].concat());
    on_call.break_(&["web"]);
    assert_eq!(on_call.run(20), ["chat firing shop"]);
    on_call.break_(&[]);
    assert_eq!(on_call.run(8), NOTHING);
    on_call
}

#[test]
fn overdue_reminder_and_escalation_wait_until_the_service_fails_again() {
    let mut on_call = repaired();
    assert_eq!(on_call.run(10), NOTHING);

    on_call.break_(&["web"]);

    assert_eq!(on_call.run(2), ["chat reminder shop", "second escalated shop"]);
}

#[test]
fn missing_runs_after_a_repair_cause_no_reminder() {
    let mut world = repaired().world;
    world.leave(&["p0"]);
    world.pass(20 * S);
    assert!(world.state.episodes.iter().all(|e| e.cooling_since_us == 0), "the alert still fires");
    let rows: Vec<_> = world.state.outbox.iter().map(|r| (&*r.receiver, r.reminders)).collect();
    assert_eq!(rows, [("chat", 0)]);
}

#[test]
fn each_incident_can_be_its_own_group_and_a_short_alert_sends_nothing() {
    let route = RouteSpec { group_wait_us: 10 * S as u64, ..grouped("incident", &["pager"]) };
    let mut on_call = teams(route);
    on_call.break_(&["db"]);
    assert_eq!(on_call.run(6), NOTHING);
    on_call.break_(&[]);
    assert_eq!(on_call.run(35), NOTHING);
    assert_eq!(on_call.incidents(), ["db resolved"]);

    on_call.break_(&["web"]);
    assert_eq!(on_call.run(70), ["pager firing web,shop"]);
    on_call.break_(&["web", "cart"]);
    assert_eq!(on_call.run(20), ["pager firing cart"]);
}

#[test]
fn first_page_of_an_incident_is_sent_although_its_ticket_was() {
    let resources = [vec![watched("web", "a", 20, &[])], burning("web", "ticket")].concat();
    let mut on_call = OnCall::new(grouped("team", &["pager"]), resources);
    on_call.break_(&["web"]);
    assert_eq!(on_call.run(30), ["pager firing shop", "pager firing web"]);
    let groups: Vec<u64> = on_call.world.state.outbox.iter().map(|row| row.group).collect();
    assert_eq!(groups, [2, 1], "under the ticket's key, the pager would stay quiet");
}

#[test]
fn acknowledged_group_takes_no_further_incident() {
    let mut on_call = teams(grouped("namespace", &["pager"]));
    on_call.break_(&["cart"]);
    // Too late for the incident of `cart`, but in the first minute of its key.
    on_call.run(62);
    on_call.break_(&["cart", "db"]);
    assert_eq!(on_call.run(10), ["pager firing db"]);
    on_call.acknowledge("default", 1, false);
    assert_eq!(on_call.run(1), NOTHING, "db has the same key, and needs a person");

    on_call.acknowledge_in("pager", "default/all#1");
    assert_eq!(on_call.incidents(), ["cart acknowledged", "db acknowledged"]);
    on_call.break_(&["cart", "db", "web"]);
    assert_eq!(on_call.run(20), ["pager firing web"]);
    let groups: Vec<u64> = on_call.world.state.outbox.iter().map(|row| row.group).collect();
    assert_eq!(groups, [1, 1, 3, 3]);
}

#[test]
fn waiting_alert_is_sent_when_its_route_is_deleted() {
    let route = RouteSpec { group_wait_us: HOUR as u64, ..grouped("team", &["chat"]) };
    let mut on_call = teams(route);
    on_call.break_(&["db"]);
    assert_eq!(on_call.run(10), NOTHING);
    on_call.world.delete("Route", "all");
    assert_eq!(on_call.run(1), ["chat firing db"]);
}

#[test]
fn reminders_go_on_until_a_person_acknowledges() {
    let route = RouteSpec { repeat_every_us: 20 * S as u64, ..grouped("team", &["am", "chat"]) };
    let mut on_call = teams(route);
    on_call.break_(&["web"]);
    on_call.run(20);
    assert_eq!(on_call.run(40), ["chat reminder web,shop"; 2]);
    on_call.acknowledge("default", 1, false);
    assert_eq!(on_call.run(60), NOTHING);
    on_call.acknowledge("default", 1, true);
    assert_eq!(on_call.run(5), ["chat reminder web,shop"]);

    on_call.break_(&[]);
    assert_eq!(on_call.run(45), ["am resolved web", "chat resolved web,shop"], "all is well");
}

#[test]
fn escalation_counts_from_the_first_alert_and_survives_a_restart() {
    let mut on_call = teams(escalating(to(&["chat"]), 30));
    on_call.break_(&["web"]);
    on_call.run(20);
    let mut loaded = State::default();
    for (table, key, value) in on_call.world.state.rows() {
        loaded.load(table, &key, &value).expect("a stored row");
    }
    on_call.world.state = loaded;
    assert_eq!(on_call.run(10), NOTHING);
    assert_eq!(on_call.run(6), ["second escalated web,shop"]);
    assert_eq!(on_call.run(60), NOTHING);

    on_call.break_(&[]);
    assert_eq!(on_call.run(45), ["chat resolved web,shop", "second resolved web,shop"]);
}

#[test]
fn acknowledgement_silence_and_repair_stop_an_escalation() {
    let silence = AddSilence {
        namespace: "default".to_owned(),
        r#match: labels(&[("team", "shop")]),
        duration_us: 40 * S as u64,
        ..AddSilence::default()
    };
    for case in ["acknowledged", "silenced", "repaired"] {
        let mut on_call = teams(escalating(grouped("team", &["hook"]), 30));
        on_call.break_(&["web"]);
        on_call.run(20);
        match case {
            "acknowledged" => _ = on_call.acknowledge("default", 1, false),
            "silenced" => _ = on_call.world.apply(Op::AddSilence(silence.clone())),
            _ => on_call.break_(&[]),
        }
        let mut escalated = |seconds| {
            let messages = on_call.run(seconds).into_iter();
            messages.filter(|message| message.starts_with("second")).collect::<Vec<_>>()
        };
        assert_eq!(escalated(35), NOTHING, "{case}");
        let later = if case == "silenced" { vec!["second escalated web,shop"] } else { vec![] };
        assert_eq!(escalated(10), later, "{case}");
    }
}

#[test]
fn pager_that_was_unreachable_gets_the_alert_before_its_resolve() {
    for route in [to(&["chat", "pager"]), grouped("team", &["chat", "pager"])] {
        let mut on_call = teams(route);
        on_call.is_unreachable = true;
        on_call.break_(&["db"]);
        on_call.run(10);
        on_call.break_(&[]);
        on_call.run(35);
        on_call.is_unreachable = false;
        assert_eq!(on_call.run(5), ["chat resolved db", "pager firing db", "pager resolved db"]);
        assert!(on_call.world.state.outbox.iter().all(|row| row.undelivered_since_us == 0));
    }
}

#[test]
fn labels_that_no_alert_can_have_are_named() {
    let state = teams(to(&["chat"])).world.state;
    for (wanted, expected) in [
        (&[("team", "shop"), ("slo", "shop"), ("rule", "burn")][..], None),
        (&[("team", "data"), ("severity", "page")], None),
        (&[("prober", "any"), ("rule", "sick")], None),
        (&[("team", "shpo"), ("severity", "page")], Some("`team: shpo`")),
        (&[("probe", "web"), ("target", "x")], Some("`target: x`")),
        (&[("probe", "db"), ("team", "shop")], Some("`probe: db` together with `team: shop`")),
    ] {
        let found = matchable::unmatched(&state, &Change::default(), "default", &labels(wanted));
        let expected = expected.map(|has| format!("no alert of namespace default has {has}"));
        assert_eq!(found.map(|found| found.to_string()), expected);
    }
}

#[test]
fn silence_of_a_target_that_does_not_exist_is_refused() {
    let mut probe = watched("web", "a", 3, &[]);
    if let Some(resource::Spec::Probe(spec)) = &mut probe.spec {
        spec.targets[0].key = "eu".to_owned();
    }
    let mut world = World::new();
    world.put(vec![probe, slo("web", "web", 0)]);
    for (alert, expected) in [
        ("probe:web/eu/down", ""),
        ("web/down", ""),
        ("web/page-1h", ""),
        ("probe:web/us/down", "probe web has no target \"us\" (there are: eu)"),
        ("probe:web/eu/dwn", "web has no alert \"dwn\" (there are: down)"),
        ("probe:wbe/eu/down", "no probe \"wbe\" in namespace default"),
    ] {
        let (namespace, alert) = ("default".to_owned(), alert.to_owned());
        let op = AddSilence { namespace, alert, duration_us: S as u64, ..AddSilence::default() };
        let refusal = match world.apply(Op::AddSilence(op)) {
            Answer::Applied(_) => String::new(),
            Answer::Refused(refused) => refused.message,
        };
        assert_eq!(refusal, expected);
    }
}

#[test]
fn group_keeps_its_cluster_after_a_restore() {
    let mut on_call = teams(grouped("team", &["pager"]));
    on_call.break_(&["cart"]);
    on_call.run(20);
    let world = &mut on_call.world;
    let old = world.state.meta().cluster_id.clone();
    let name = "c1".to_owned();
    let member = MemberRecord {
        id: 1,
        name,
        max_command_version: probity_core::COMMAND_VERSION,
        ..MemberRecord::default()
    };
    into_new_cluster(&mut world.state, world.index, "new", member, world.time_us)
        .expect("restored");
    world.index += INDEX_JUMP;
    world.join("p0", "a");

    on_call.break_(&["cart", "web", "db"]);
    on_call.run(90);

    let cluster_of = |probe: &str| {
        let mut rows = on_call.world.state.outbox.iter();
        rows.find(|row| row.episode.contains(probe))?.group_cluster_id.split('-').next()
    };
    assert_eq!(["cart", "web", "db"].map(cluster_of), [Some(&*old), Some(&*old), Some("new")]);
}

#[test]
fn key_is_new_although_an_old_image_repeats_its_number() {
    let key_after = |seconds| {
        let mut on_call = teams(grouped("team", &["pager"]));
        on_call.run(seconds);
        on_call.break_(&["cart"]);
        on_call.run(90);
        let row = on_call.world.state.outbox.iter().next().expect("a page");
        (row.group, row.group_cluster_id.clone())
    };

    let [lost, new] = [10, 200].map(key_after);

    assert_eq!(lost.0, new.0);
    assert_ne!(lost.1, new.1);
}
