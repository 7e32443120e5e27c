//! Rule R18: one trouble wakes a person once, while it lasts. The probes run every second.

use probity_core::admission::Change;
use probity_core::alerting::{matchable, words};
use probity_core::{COMMAND_VERSION, LAST_RELEASE_VERSION};
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;
use crate::on_call::*;

const NOTHING: [&str; 0] = [];

fn web(route: RouteSpec) -> OnCall {
    OnCall::new(route, vec![watched("web", "a", 2, &[])])
}

/// Lets `web` fail in each second for which `pattern` has an `x`.
fn follow(on_call: &mut OnCall, pattern: &str) -> Vec<String> {
    let mut messages = Vec::new();
    for run in pattern.chars() {
        on_call.break_(if run == 'x' { &["web"] } else { &[] });
        messages.extend(on_call.run(1));
    }
    messages
}

#[test]
fn down_for_needs_its_length_in_a_row_or_in_three_failures() {
    for (pattern, pages) in [
        ("xx....", 0),
        ("xxx", 1),
        ("xx......xx....", 0),
        ("x....x.....x....", 0),
        ("x...xx.....x", 1),
        ("x...xx................x....", 0),
    ] {
        assert_eq!(follow(&mut web(to(&["pager"])), pattern).len(), pages, "{pattern}");
    }
}

#[test]
fn outage_stays_open_while_it_goes_on_failing() {
    let mut on_call = web(to(&["chat"]));
    assert_eq!(follow(&mut on_call, "xxxx"), ["chat firing web"]);

    assert_eq!(follow(&mut on_call, &"........x".repeat(40)), NOTHING);

    on_call.break_(&[]);
    assert_eq!(on_call.run(290), NOTHING, "the calm time has grown to ten times 30 s");
    assert_eq!(on_call.run(15), ["chat resolved web,web"]);
}

#[test]
fn rare_failures_do_not_keep_an_outage_open() {
    let mut on_call = web(to(&["chat"]));
    follow(&mut on_call, "xxxx");
    assert_eq!(follow(&mut on_call, &"...............x".repeat(3)), ["chat resolved web"]);
}

#[test]
fn missing_results_stop_the_recovery_period() {
    let mut on_call = web(to(&["chat"]));
    follow(&mut on_call, "xxxx..........");
    for _ in 0..40 {
        on_call.world.pass(S);
        on_call.world.report("default/web", "p0", Reason::Overloaded);
    }
    assert_eq!(on_call.run(15), NOTHING);
    assert_eq!(on_call.run(10), ["chat resolved web"]);
}

#[test]
fn one_broken_path_does_not_keep_an_outage_open() {
    let mut world = World::new();
    let probers = ["p0", "p1", "p2"];
    probers.iter().for_each(|prober| world.join(prober, prober));
    world.put(vec![watched("web", "a", 2, &[])]);
    for second in 0..120 {
        world.pass(S);
        for prober in probers {
            let fails = second >= 60 && (second < 70 || prober == "p2");
            let reason = if fails { Reason::ConnectRefused } else { Reason::Good };
            world.report("default/web", prober, reason);
        }
    }
    assert_eq!(Vec::from_iter(world.state.episodes.iter().map(|e| &e.rule)), ["down", "down:zone"]);
    let open = world.state.outages.iter().flat_map(|outage| &outage.subject);
    assert_eq!(Vec::from_iter(open.map(|subject| &subject.rule)), ["down:zone"]);
}

#[test]
fn failures_that_begin_together_are_one_page_for_each_team() {
    let probes = [("web", "a"), ("cart", "a"), ("db", "b")];
    let mut resources = probes.map(|(name, team)| watched(name, team, 3, &[])).to_vec();
    let of_b = RouteSpec { r#match: labels(&[("team", "b")]), ..to(&["second"]) };
    resources.push(resource("Route", "b", Spec::Route(of_b)));
    let of_a = RouteSpec { r#match: labels(&[("team", "a")]), ..to(&["chat", "pager"]) };
    let mut on_call = OnCall::new(of_a, resources);

    on_call.break_(&["web", "db"]);
    on_call.run(1);
    on_call.break_(&["web", "cart", "db"]);
    let mut messages = on_call.run(10);

    messages.sort();
    assert_eq!(messages, ["chat firing cart,web", "pager firing cart,web", "second firing db"]);
    assert_eq!(on_call.incidents(), ["db", "web,cart"]);
}

#[test]
fn open_ticket_of_one_probe_does_not_split_a_page() {
    let probes = ["web", "cart"].map(|name| watched(name, "a", 20, &[]));
    let pages = RouteSpec { r#match: labels(&[("severity", "page")]), ..to(&["pager"]) };
    let mut on_call = OnCall::new(pages, [probes.into(), burning("web", "ticket")].concat());
    assert_eq!(follow(&mut on_call, &"x..".repeat(40)), NOTHING);

    on_call.break_(&["web", "cart"]);

    on_call.run(25);
    assert_eq!(on_call.incidents().len(), 1);
}

#[test]
fn route_that_groups_by_probe_gives_each_probe_its_page() {
    let route = RouteSpec { group_by: names(&["probe"]), ..to(&["pager"]) };
    let probes = ["web", "cart"].map(|name| watched(name, "a", 3, &[]));
    let mut on_call = OnCall::new(route, probes.into());
    on_call.break_(&["web", "cart"]);
    assert_eq!(on_call.run(10), ["pager firing cart", "pager firing web"]);
}

#[test]
fn outage_that_is_over_before_its_message_wakes_nobody_and_is_reported_once() {
    let (group_by, group_wait_us) = (names(&["incident"]), 10 * S as u64);
    let mut on_call = web(RouteSpec { group_by, group_wait_us, ..to(&["chat", "pager"]) });
    follow(&mut on_call, "xxxx.");
    assert_eq!(on_call.run(60), ["chat resolved web"]);
}

#[test]
fn burn_alert_that_fires_again_pages_only_if_the_new_failures_would_fire_it_alone() {
    let mut resources = [vec![probe("web", S)], burning("web", "page")].concat();
    if let Some(Spec::BurnRatePolicy(policy)) = &mut resources[1].spec {
        (policy.rules[0].long_us, policy.rules[0].short_us) = (300 * S as u64, 12 * S as u64);
    }
    let mut on_call = OnCall::new(to(&["pager"]), resources);
    assert_eq!(follow(&mut on_call, &"x".repeat(100)), ["pager firing shop"]);
    assert_eq!(follow(&mut on_call, &".".repeat(40)), ["pager resolved shop"]);

    assert_eq!(follow(&mut on_call, &"x".repeat(30)), NOTHING);

    assert_eq!(on_call.run(20), ["pager firing shop"]);
    assert_eq!(on_call.incidents(), ["shop resolved", "shop"]);
}

#[test]
fn page_about_a_coordinator_reaches_the_teams_if_no_route_matches_it() {
    let route = RouteSpec { r#match: labels(&[("team", "a")]), ..to(&["pager"]) };
    let mut on_call = web(route);
    let member = MemberRecord { id: 2, name: "c2".to_owned(), ..MemberRecord::default() };
    on_call.world.state.members.put(member);

    let differing = vec![FoundDifference { member: 2, index: 7, has_majority: true }];
    on_call.world.apply(Op::StatesCompared(StatesCompared { differing, equal: Vec::new() }));

    assert_eq!(on_call.run(1), ["pager firing member:c2"]);
}

#[test]
fn route_can_match_the_ticket_about_a_past_outage() {
    let state = web(to(&["chat"])).world.state;
    let wanted = labels(&[("alertname", "ProbityPastOutage"), ("team", "a")]);
    assert_eq!(matchable::unmatched(&state, &Change::default(), "default", &wanted), None);
}

#[test]
fn slo_of_a_list_pages_for_a_target_that_has_one_prober() {
    let mut world = World::new();
    ["p0", "p1", "p2"].iter().for_each(|prober| world.join(prober, prober));
    let targets = ["a", "b", "c", "d"].map(|key| (key, "127.0.0.1:1"));
    let list = probe_with("list", S, Placement { count: 1, ..Placement::default() }, &targets);
    let mut resources = [vec![list], burning("list", "page")].concat();
    if let Some(Spec::BurnRatePolicy(policy)) = &mut resources[1].spec {
        policy.evidence = Some(Evidence { bad_runs: 2, probers: 2 });
    }
    world.put(resources);
    for _ in 0..60 {
        world.pass(S);
        for (key, _) in targets {
            let check = format!("default/list/{key}");
            let reason = if key == "a" { Reason::ConnectRefused } else { Reason::Good };
            world.runners(&check).iter().for_each(|prober| world.report(&check, prober, reason));
        }
    }
    assert_eq!(world.state.episodes.len(), 1);
}

fn two_probes(route: RouteSpec) -> OnCall {
    OnCall::new(route, ["web", "cart"].map(|name| watched(name, "a", 3, &[])).into())
}

#[test]
fn pager_that_returns_gets_only_the_outage_of_a_page_that_goes_on() {
    let mut on_call = two_probes(to(&["pager"]));
    on_call.is_unreachable = true;
    on_call.break_(&["web", "cart"]);
    on_call.run(10);
    on_call.break_(&["cart"]);
    on_call.run(40);

    on_call.is_unreachable = false;

    assert_eq!(on_call.run(5), ["pager firing cart"]);
}

#[test]
fn muted_outage_gets_a_key_of_its_own_and_no_acknowledgement_of_another() {
    let mut on_call = two_probes(to(&["pager"]));
    let (namespace, alert) = ("default".to_owned(), "web".to_owned());
    let duration_us = 30 * S as u64;
    let silence = AddSilence { namespace, alert, duration_us, ..AddSilence::default() };
    on_call.world.apply(Op::AddSilence(silence));
    on_call.break_(&["web", "cart"]);
    assert_eq!(on_call.run(10), ["pager firing cart"]);
    on_call.acknowledge_in("pager", "default/down#1");

    assert_eq!(on_call.run(30), ["pager firing web"]);
    assert_eq!(on_call.incidents(), ["cart acknowledged", "web"]);
}

#[test]
fn later_page_of_an_incident_has_its_own_time_to_escalate() {
    let step = Escalation { after_us: 100 * S as u64, receivers: names(&["second"]) };
    let probes = vec![watched("db", "a", 3, &[]), watched("web", "a", 3, &["db"])];
    let mut on_call = OnCall::new(RouteSpec { escalate: vec![step], ..to(&["pager"]) }, probes);
    on_call.break_(&["db"]);
    assert_eq!(on_call.run(110), ["pager firing db", "second escalated db"]);

    on_call.break_(&["db", "web"]);

    assert_eq!(on_call.run(90), ["pager firing web"]);
    assert_eq!(on_call.run(20), ["second escalated web"]);
}

#[test]
fn ticket_does_not_say_firing() {
    let mut on_call =
        OnCall::new(to(&["chat"]), [vec![probe("web", S)], burning("web", "ticket")].concat());
    follow(&mut on_call, &"x".repeat(15));
    let state = &on_call.world.state;
    let heading = words::of(state, state.episodes.iter().next().expect("a ticket")).heading;
    assert!(heading.starts_with("NOTICE: shop is failing"), "{heading}");
}

#[test]
fn upgrade_keeps_open_pages_and_their_acknowledgements() {
    let resources = [vec![watched("web", "a", 3, &[])], burning("web", "page")].concat();
    let route = RouteSpec { repeat_every_us: 20 * S as u64, ..to(&["pager"]) };
    let mut on_call = OnCall::in_world(World::at_version(LAST_RELEASE_VERSION), route, resources);
    follow(&mut on_call, &"x".repeat(15));
    on_call.acknowledge("default", 1, false);
    on_call.run(1);

    on_call.world.apply(Op::SetClusterVersion(SetClusterVersion { version: COMMAND_VERSION }));

    assert_eq!(on_call.run(60), NOTHING);
    on_call.break_(&[]);
    assert_eq!(on_call.run(40), ["pager resolved web,shop"]);
}
