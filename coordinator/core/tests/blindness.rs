//! Alerts about Probity's own failures: checks that no working prober runs, and silent members.

use probity_core::{blindness, silent_members};
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

const BLIND: &str = "default ProbityBlind page";
const NOTHING: [&str; 0] = [];

/// Two probers in the zones `a` and `b` run the probe `web`.
fn world() -> World {
    let mut world = World::new();
    world.join("p0", "a");
    world.join("p1", "b");
    world.put(vec![probe("web", 5 * S)]);
    world.pass(10 * S);
    world
}

/// The namespace, the name and the severity of each firing alert.
fn firing(world: &World) -> Vec<String> {
    let open = world.state.episodes.iter().filter(|e| e.resolved_at_us == 0);
    open.map(|e| format!("{} {} {}", e.namespace, e.labels["alertname"], e.labels["severity"]))
        .collect()
}

fn summary(world: &World, source: &str) -> String {
    let episode = world.state.episodes.iter().find(|e| e.slo == source).expect("an episode");
    world.texts(episode)["summary"].clone()
}

fn in_zone(name: &str, zone: &str) -> Resource {
    let selector = Selector { match_labels: [("zone".to_owned(), zone.to_owned())].into() };
    let placement = Placement { selector: Some(selector), ..Placement::default() };
    probe_with(name, 5 * S, placement, &[("", "127.0.0.1:1")])
}

/// Lets time pass while `prober` reports good runs of `web`.
fn work(world: &mut World, prober: &str, seconds: i64) {
    for _ in 0..seconds / 5 {
        world.pass(5 * S);
        world.report("default/web", prober, Reason::Good);
    }
}

fn elect(world: &mut World, member: u64) {
    world.apply(Op::LeaderStarted(LeaderStarted { member, term: 2, command_version: 0 }));
}

#[test]
fn death_of_all_probers_pages_once_until_one_is_back() {
    let mut world = world();
    world.put(vec![probe("shop", 5 * S)]);

    world.leave(&["p0", "p1"]);
    world.pass(100 * S);

    assert_eq!(firing(&world), [BLIND]);
    let text = summary(&world, "fleet:probers");
    assert_eq!(text, "Probity is missing data: 2 checks without results (no working prober)");
    world.delete("Probe", "shop");
    let text = summary(&world, "fleet:probers");
    assert_eq!(text, "Probity is missing data: 1 check without results (no working prober)");
    world.join("p1", "b");
    assert_eq!(firing(&world), [BLIND], "a connection is not a result");
    work(&mut world, "p1", 5);
    let text = summary(&world, "fleet:probers");
    assert!(text.starts_with("resolved after 1 min 50 s: Probity was missing data"), "{text}");
    assert_eq!(firing(&world), NOTHING);
    assert_eq!(blindness::paged(&world.state).count(), 0);
}

#[test]
fn check_is_blind_only_if_none_of_its_probers_works() {
    let mut world = world();
    world.put(vec![in_zone("near", "a")]);

    world.leave(&["p0"]);
    work(&mut world, "p1", 100);

    assert!(blindness::is_blind(&world.state, "default/near"));
    assert!(!blindness::is_blind(&world.state, "default/web"));
    assert_eq!(firing(&world), [BLIND]);
    world.delete("Probe", "near");
    assert_eq!(firing(&world), NOTHING);
}

#[test]
fn sick_probers_leave_their_checks_blind() {
    let mut world = world();
    world.sick("p0", true);
    world.sick("p1", true);

    world.pass(100 * S);

    assert!(firing(&world).contains(&BLIND.to_owned()), "{:?}", firing(&world));
    world.sick("p0", false);
    work(&mut world, "p0", 10);
    assert_eq!(firing(&world), ["default ProbityProberSick ticket"]);
}

#[test]
fn removing_dead_probers_or_changing_the_probe_does_not_end_the_page() {
    let mut world = world();
    world.leave(&["p0", "p1"]);
    world.pass(100 * S);

    world.put(vec![probe("web", 7 * S)]);
    for name in ["p0", "p1"] {
        world.apply(Op::RemoveProber(RemoveProber { name: name.to_owned() }));
    }

    assert!(world.state.probers.is_empty());
    assert_eq!(firing(&world), [BLIND]);
    world.join("p2", "a");
    work(&mut world, "p2", 10);
    assert_eq!(firing(&world), NOTHING);
}

#[test]
fn restart_of_the_probers_does_not_page() {
    let mut world = world();
    work(&mut world, "p0", 5);
    world.leave(&["p0", "p1"]);
    world.pass(45 * S);
    world.join("p0", "a");

    work(&mut world, "p0", 200);

    assert!(world.state.episodes.is_empty());
}

#[test]
fn start_after_a_long_stop_does_not_page() {
    let mut world = world();
    world.leave(&["p0", "p1"]);
    world.time_us += 300 * S;

    elect(&mut world, 1);
    world.pass(10 * S);
    world.join("p0", "a");
    work(&mut world, "p0", 100);

    assert!(world.state.episodes.is_empty());
}

#[test]
fn paused_probe_is_not_blind_and_misspelt_selector_gives_a_ticket() {
    let mut world = world();
    let pause = MaintenanceSpec {
        names: vec!["web".to_owned()],
        pause_probing: true,
        duration_us: 200 * S as u64,
        ..MaintenanceSpec::default()
    };
    world.put(vec![in_zone("typo", "c"), resource("Maintenance", "m", Spec::Maintenance(pause))]);
    world.leave(&["p0", "p1"]);

    world.pass(190 * S);

    let ticket = "default ProbityBlind ticket";
    assert_eq!(firing(&world), [ticket]);
    assert_eq!(blindness::paged(&world.state).count(), 0, "a typo does not stop the heartbeat");
    world.pass(100 * S);
    assert_eq!(firing(&world), [BLIND, ticket], "the pause is over");
}

#[test]
fn namespace_without_a_route_pages_in_default() {
    let mut world = world();
    world.delete("Probe", "web");
    let route = || resource("Route", "all", Spec::Route(RouteSpec::default()));
    let of = |namespace: &str, r| Resource { namespace: namespace.to_owned(), ..r };
    let probes = ["routed", "one", "two"].map(|namespace| of(namespace, probe("web", 5 * S)));
    world.put([route(), of("routed", route())].into_iter().chain(probes).collect());

    world.leave(&["p0", "p1"]);
    world.pass(100 * S);

    assert_eq!(firing(&world), [BLIND, "routed ProbityBlind page"]);
    world.join("p0", "a");
    world.pass(10 * S);
    for check in ["routed/web", "one/web", "two/web"] {
        world.report(check, "p0", Reason::Good);
    }
    assert_eq!(firing(&world), NOTHING);
}

#[test]
fn page_of_an_older_release_lasts_through_the_upgrade() {
    let mut world = World::stored("version-2-blind");

    world.pass(400 * S);

    assert_eq!((firing(&world), world.state.episodes.len()), (vec![BLIND.to_owned()], 1));
    assert_eq!(blindness::paged(&world.state).count(), 1);
    world.join("p0", "a");
    work(&mut world, "p0", 10);
    assert_eq!(firing(&world), NOTHING);
}

#[test]
fn ticket_of_a_silent_prober_says_what_has_become_of_its_checks() {
    let mut world = world();
    world.put(vec![in_zone("near", "a")]);
    world.leave(&["p0"]);

    world.pass(700 * S);

    let text = summary(&world, "prober:p0");
    assert!(text.contains("No other prober has taken over 1 of its checks."), "{text}");
    world.leave(&["p1"]);
    let text = summary(&world, "prober:p0");
    assert!(text.contains("No other prober is alive."), "{text}");
}

fn with_three_members() -> World {
    let mut world = World::new();
    for id in 1..=3 {
        let name = format!("c{id}");
        let member = MemberRecord {
            id,
            name,
            max_command_version: probity_core::COMMAND_VERSION,
            ..MemberRecord::default()
        };
        world.apply(Op::AddMember(AddMember { member: Some(member) }));
    }
    world
}

fn report_silent(world: &mut World, members: &[u64]) {
    world.apply(Op::MembersSilent(MembersSilent { members: members.to_vec() }));
}

#[test]
fn dead_coordinator_notifies_until_it_answers_or_is_removed() {
    let ends: [fn(&mut World); 2] = [
        |world| report_silent(world, &[]),
        |world| drop(world.apply(Op::RemoveMember(RemoveMember { id: 3 }))),
    ];
    for end in ends {
        let mut world = with_three_members();
        report_silent(&mut world, &[3]);
        world.pass(50 * S);
        elect(&mut world, 2);
        report_silent(&mut world, &[3]);

        world.pass(50 * S);

        assert_eq!(firing(&world), ["default ProbityMemberSilent ticket"]);
        let text = summary(&world, "member:c3");
        assert!(text.contains("2 of 3 coordinators respond"), "{text}");
        end(&mut world);
        assert_eq!(firing(&world), NOTHING);
        assert!(!silent_members::is_silent(&world.state, 3));
    }
}

#[test]
fn rolling_restart_of_the_coordinators_notifies_nobody() {
    let mut world = with_three_members();

    for (member, leader) in [(3, 1), (2, 1), (1, 2)] {
        elect(&mut world, leader);
        report_silent(&mut world, &[member]);
        world.pass(60 * S);
    }
    report_silent(&mut world, &[]);
    world.pass(200 * S);

    assert!(world.state.episodes.is_empty());
}
