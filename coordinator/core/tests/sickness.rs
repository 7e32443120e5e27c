//! Tests sick probers: how they are detected, how their runs are counted, and which alert they
//! raise.

use probity_core::account;
use probity_core::verdict::{Finding, findings};
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

const SICK: u32 = Reason::ProberSick as u32;

/// Creates a test cluster with four checks. Every prober runs every check, and all verdicts are
/// "up". The first check has an SLO.
///
/// `zones` lists the probers to create, as (name, zone).
fn watched(zones: &[(&str, &str)]) -> World {
    let mut world = World::new();
    for (name, zone) in zones {
        world.join(name, zone);
    }
    let all = Placement { all: true, ..Placement::default() };
    world.put(
        CHECKS.iter().map(|c| probe_with(c, S, all.clone(), &[("", "127.0.0.1:1")])).collect(),
    );
    world.put(vec![slo("web-slo", "web", 0)]);
    world.pass(S);
    let names: Vec<&str> = zones.iter().map(|(name, _)| *name).collect();
    seconds(&mut world, 4, &names, Reason::Good, &CHECKS);
    assert!(CHECKS.iter().all(|c| world.verdict(&format!("default/{c}")) == Verdict::Up));
    world
}

const CHECKS: [&str; 4] = ["web", "db", "mail", "dns"];
const POOL: [(&str, &str); 3] = [("p0", "a"), ("p1", "a"), ("p2", "a")];
const THREE: [(&str, &str); 3] = [("p0", "a"), ("p1", "b"), ("p2", "c")];

fn report(world: &mut World, probers: &[&str], reason: Reason, checks: &[&str]) {
    for prober in probers {
        for check in checks {
            world.report(&format!("default/{check}"), prober, reason);
        }
    }
}

fn seconds(world: &mut World, seconds: usize, probers: &[&str], reason: Reason, checks: &[&str]) {
    for _ in 0..seconds {
        world.pass(S);
        report(world, probers, reason, checks);
    }
}

fn is_sick(world: &World, prober: &str) -> bool {
    let prober = world.state.probers.get(prober).expect("joined");
    prober.sick || prober.lonely
}

#[test]
fn prober_that_fails_alone_is_sick_from_its_first_failure() {
    let mut world = watched(&POOL);
    let before = world.account();
    for _ in 0..3 {
        world.pass(S);
        report(&mut world, &["p0"], Reason::ConnectTimeout, &CHECKS);
        report(&mut world, &["p1", "p2"], Reason::Good, &CHECKS);
    }
    assert!(is_sick(&world, "p0") && !is_sick(&world, "p1"));
    let account = world.account();
    assert_eq!(account.bad, before.bad, "runs from before the detection become missed too");
    assert_eq!(account.missed.get(&SICK), Some(&12));
    let ledger = world.state.ledgers.get("default/web-slo").expect("a ledger");
    assert!(ledger.series.iter().flat_map(|s| &s.buckets).all(|b| b.bad == 0), "{ledger:?}");
    assert_eq!(world.verdict("default/web"), Verdict::Up);
    // The prober counts again when its checks are up here too. Its runs during the sickness stay
    // missed.
    seconds(&mut world, 4, &["p0", "p1", "p2"], Reason::Good, &CHECKS);
    assert!(!is_sick(&world, "p0"));
    seconds(&mut world, 1, &["p0", "p1", "p2"], Reason::ConnectRefused, &["web"]);
    assert_eq!(
        account::of_check(&world.state, "default/web", world.time_us).bad,
        3,
        "its runs count again"
    );
}

#[test]
fn broken_path_does_not_make_a_prober_sick() {
    let mut world = watched(&THREE);
    for _ in 0..10 {
        world.pass(S);
        report(&mut world, &["p0"], Reason::ConnectTimeout, &["web", "db"]);
        report(&mut world, &["p0"], Reason::Good, &["mail", "dns"]);
        report(&mut world, &["p1", "p2"], Reason::Good, &CHECKS);
    }
    assert!(!is_sick(&world, "p0"), "only half of its checks fail");
    assert_eq!(account::of_check(&world.state, "default/web", world.time_us).bad, 10);
}

#[test]
fn prober_is_sick_only_when_its_failed_checks_recover_elsewhere() {
    let mut world = watched(&POOL);
    seconds(&mut world, 5, &["p0", "p1", "p2"], Reason::ConnectRefused, &CHECKS);
    assert!(["p0", "p1", "p2"].iter().all(|p| !is_sick(&world, p)));
    assert_eq!(world.verdict("default/web"), Verdict::Down);
    for _ in 0..4 {
        world.pass(S);
        report(&mut world, &["p0"], Reason::ConnectRefused, &CHECKS);
        report(&mut world, &["p1", "p2"], Reason::Good, &CHECKS);
    }
    assert!(is_sick(&world, "p0"), "its checks are up elsewhere but still fail here");
}

#[test]
fn two_probers_are_too_few_to_detect_a_sick_one() {
    let mut world = watched(&THREE[..2]);
    for _ in 0..5 {
        world.pass(S);
        report(&mut world, &["p0"], Reason::ConnectTimeout, &CHECKS);
        report(&mut world, &["p1"], Reason::Good, &CHECKS);
    }
    assert!(!is_sick(&world, "p0") && !is_sick(&world, "p1"));
}

#[test]
fn failure_of_a_whole_zone_makes_no_prober_sick() {
    let mut world = watched(&[("p0", "a"), ("p1", "a"), ("p2", "b"), ("p3", "b"), ("p4", "c")]);
    for _ in 0..5 {
        world.pass(S);
        report(&mut world, &["p0", "p1"], Reason::ConnectTimeout, &CHECKS);
        report(&mut world, &["p2", "p3", "p4"], Reason::Good, &CHECKS);
    }
    assert!(!is_sick(&world, "p0") && !is_sick(&world, "p1"));
    assert!(world.account().bad > 0, "users of that zone notice the failure, so the runs count");
}

#[test]
fn failed_self_check_counts_from_its_onset() {
    let mut world = watched(&THREE);
    seconds(&mut world, 3, &["p0"], Reason::ConnectTimeout, &["web"]);
    let onset = world.time_us - 2 * S;
    world.sick_since("p0", true, onset);
    let web = |world: &World| account::of_check(&world.state, "default/web", world.time_us);
    assert_eq!((web(&world).bad, web(&world).missed.get(&SICK)), (1, Some(&2)));
    world.pass(S);
    world.sick("p0", false);
    let recovered_at = world.time_us;
    report(&mut world, &["p0"], Reason::ConnectTimeout, &["web"]);
    assert_eq!(web(&world).missed.get(&SICK), Some(&3));
    world.pass(S);
    report(&mut world, &["p0"], Reason::ConnectTimeout, &["web"]);
    world.sick_since("p0", true, onset);
    assert_eq!(web(&world).missed.get(&SICK), Some(&4));
    assert_eq!(world.state.probers.get("p0").expect("joined").sick_since_us, recovered_at);
}

#[test]
fn sick_prober_raises_its_own_alert() {
    let mut world = watched(&THREE);
    let pager = ReceiverSpec {
        receiver: Some(receiver_spec::Receiver::Webhook(WebhookReceiver::default())),
        ..ReceiverSpec::default()
    };
    let route = RouteSpec {
        r#match: [("alertname".to_owned(), "ProbityProberSick".to_owned())].into(),
        receivers: vec!["ops".to_owned()],
        ..RouteSpec::default()
    };
    world.put(vec![
        resource("Receiver", "ops", Spec::Receiver(pager)),
        resource("Route", "sick", Spec::Route(route)),
    ]);
    world.sick("p0", true);
    let episode = world.state.episodes.iter().next().expect("an episode").clone();
    assert_eq!(episode.labels["prober"], "p0");
    assert!(world.texts(&episode)["summary"].contains("no default route"), "{episode:?}");
    let notifications = |world: &World| {
        world
            .state
            .outbox
            .iter()
            .map(|o| (o.receiver.clone(), o.resolved || o.resolve_follows))
            .collect::<Vec<_>>()
    };
    assert_eq!(notifications(&world), [("ops".to_owned(), false)]);
    // The alert belongs to no SLO. Neither a changed SLO nor a new leader ends it.
    world.put(vec![slo("other", "db", 0)]);
    world.apply(Op::LeaderStarted(LeaderStarted { member: 2, term: 2, command_version: 0 }));
    assert_eq!(notifications(&world), [("ops".to_owned(), false)]);
    world.sick("p0", false);
    assert_eq!(notifications(&world), [("ops".to_owned(), true)]);
    assert!(world.state.alerts.iter().all(|a| a.state() != AlertState::Firing));
    world.sick("p0", true);
    assert_eq!(world.state.episodes.len(), 2, "each sickness is an episode");
}

#[test]
fn findings_separate_target_path_and_prober() {
    let probers = [("p0", "a"), ("p1", "a"), ("p2", "b"), ("p3", "b"), ("p4", "c")];
    let mut world = watched(&probers);
    let names = |names: &[&str]| names.iter().map(|n| (*n).to_owned()).collect::<Vec<_>>();
    assert_eq!(findings(&world.state, "default/web"), []);
    // The target fails from all probers of one zone.
    for _ in 0..3 {
        world.pass(S);
        report(&mut world, &["p0", "p1"], Reason::ConnectTimeout, &["web"]);
        report(&mut world, &["p2", "p3", "p4"], Reason::Good, &["web"]);
    }
    // Two of five probers would be a quorum here, so the rule asks for three.
    let mut web = probe_with(
        "web",
        S,
        Placement { all: true, ..Placement::default() },
        &[("", "127.0.0.1:1")],
    );
    let Some(Spec::Probe(spec)) = &mut web.spec else { unreachable!("made above") };
    spec.verdict = Some(VerdictRule { quorum: 3, down_after: 2, recover_after: 2 });
    world.put(vec![web]);
    assert_eq!(
        findings(&world.state, "default/web"),
        [Finding::PathBroken { zones: names(&["a"]), probers: names(&["p0", "p1"]) }]
    );
    world.sick("p4", true);
    let sick = Finding::ProberSick {
        prober: "p4".to_owned(),
        reason: "its self-check fails: no default route".to_owned(),
    };
    assert_eq!(findings(&world.state, "default/web")[1], sick);
    for _ in 0..3 {
        world.pass(S);
        report(&mut world, &["p0", "p1", "p2"], Reason::ConnectTimeout, &["web"]);
        report(&mut world, &["p3"], Reason::Good, &["web"]);
    }
    assert_eq!(
        findings(&world.state, "default/web"),
        [Finding::TargetDown { probers: names(&["p0", "p1", "p2"]) }, sick]
    );
}

#[test]
fn first_prober_to_see_an_outage_is_not_sick() {
    let mut world = watched(&THREE);

    seconds(&mut world, 4, &["p0", "p1", "p2"], Reason::ConnectRefused, &CHECKS);

    assert_eq!(world.account().missed.get(&SICK), None);
}

#[test]
fn outlier_keeps_its_votes_and_spares_only_the_checks_that_a_peer_passes() {
    let mut world = watched(&POOL);
    for _ in 0..90 {
        world.pass(S);
        report(&mut world, &["p0"], Reason::StatusMismatch, &CHECKS);
        report(&mut world, &["p1", "p2"], Reason::Good, &CHECKS);
    }
    assert!(world.state.alerts.iter().any(|alert| alert.rule == "sick"), "it has a ticket");

    seconds(&mut world, 2, &["p1", "p0"], Reason::StatusMismatch, &["db"]);
    seconds(&mut world, 1, &["p2", "p1", "p0"], Reason::StatusMismatch, &["web"]);

    let probers = vec!["p0".to_owned(), "p1".to_owned()];
    assert_eq!(findings(&world.state, "default/db"), [Finding::TargetDown { probers }]);
    let bad = |check| account::of_check(&world.state, check, world.time_us).bad;
    assert_eq!(bad("default/db"), 2, "p2 still passes this check");
    assert_eq!(bad("default/web"), 9, "no prober passes this check");
}
