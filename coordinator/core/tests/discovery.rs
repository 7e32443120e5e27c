//! Tests target discovery. A failed discovery changes nothing. A much smaller set of targets takes
//! effect only after an operator accepts it. A target that comes back keeps its earlier outcome
//! counts.

use std::collections::BTreeSet;

use probity_core::discovery::{self, SHRINK_PERCENT};
use probity_core::{account, assign, checks};
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use proptest::prelude::*;

use crate::common::*;

fn discovering(name: &str, max: u32) -> Resource {
    let mut resource = probe_with(name, S, Placement { count: 1, ..Placement::default() }, &[]);
    let Some(Spec::Probe(spec)) = &mut resource.spec else { unreachable!("a probe") };
    spec.discovery = Some(Box::new(Discovery {
        max,
        plain_labels: true,
        key: "$(target.address)".to_owned(),
        refresh_us: 60_000_000,
        ..Discovery::default()
    }));
    spec.verdict = Some(VerdictRule { quorum: 1, down_after: 1, recover_after: 1 });
    resource
}

fn target(n: usize) -> Target {
    Target { key: format!("t{n:03}"), address: format!("10.0.0.1:{}", n + 1), ..Target::default() }
}

fn world() -> World {
    let mut world = World::new();
    for (name, zone) in [("p0", "a"), ("p1", "b")] {
        world.join(name, zone);
    }
    world.put(vec![discovering("tills", 100)]);
    world
}

fn discover(world: &mut World, targets: Vec<Target>, error: &str) -> command_result::Result {
    let generation = world.state.resources.get("Probe/default/tills").map_or(0, |r| r.generation);
    let op = DiscoverTargets {
        namespace: "default".to_owned(),
        probe: "tills".to_owned(),
        generation,
        targets,
        error: error.to_owned(),
        note: String::new(),
    };
    world.apply(Op::DiscoverTargets(op))
}

fn found(world: &mut World, numbers: impl IntoIterator<Item = usize>) -> command_result::Result {
    let numbers: BTreeSet<usize> = numbers.into_iter().collect();
    discover(world, numbers.into_iter().map(target).collect(), "")
}

fn accept(world: &mut World, revision: u64) -> command_result::Result {
    world.apply(Op::AcceptTargets(AcceptTargets {
        namespace: "default".to_owned(),
        probe: "tills".to_owned(),
        revision,
    }))
}

fn checked(world: &World) -> Vec<String> {
    checks::of_probe(&world.state, "default", "tills")
}

fn record(world: &World) -> DiscoveryRecord {
    discovery::of_probe(&world.state, "default", "tills").expect("discovered").clone()
}

fn refusal(result: command_result::Result) -> RefusalCode {
    match result {
        command_result::Result::Refused(refused) => refused.code(),
        command_result::Result::Applied(_) => panic!("it was applied"),
    }
}

fn alert(world: &World) -> Option<&EpisodeRecord> {
    let alert = world.state.alerts.get("default/targets:tills/held")?;
    world.state.episodes.get(&alert.episode)
}

#[test]
fn smaller_set_of_kubernetes_is_held_only_if_it_is_empty() {
    for (left, expected) in [(1, 1), (0, 3)] {
        let mut world = world();
        let mut probe = discovering("tills", 100);
        let Some(Spec::Probe(spec)) = &mut probe.spec else { unreachable!("a probe") };
        let source = probity_proto::v1::discovery::Source::Kubernetes(Default::default());
        spec.discovery.as_mut().expect("a discovery").source = Some(source);
        world.put(vec![probe]);
        found(&mut world, 0..3);

        found(&mut world, 0..left);

        assert_eq!(checked(&world).len(), expected, "{left} left ");
    }
}

#[test]
fn empty_set_is_held_until_it_is_accepted() {
    let mut world = world();
    found(&mut world, 0..10);
    found(&mut world, 0..2);
    let earlier = record(&world).held_revision;
    found(&mut world, 0..10);
    let (namespace, probe) = ("default".to_owned(), "tills".to_owned());
    let empty = DiscoverTargets { namespace, probe, generation: 1, ..DiscoverTargets::default() };
    assert!(discovery::is_news(&world.state, &empty));

    found(&mut world, []);
    accept(&mut world, earlier);

    assert_eq!((checked(&world).len(), record(&world).failing_since_us), (10, 0));
    assert!(alert(&world).is_some());
    assert!(!discovery::is_news(&world.state, &empty));
    let revision = record(&world).held_revision;
    accept(&mut world, revision);
    assert_eq!((checked(&world).len(), alert(&world)), (0, None));
    assert!(!discovery::is_news(&world.state, &empty));
}

#[test]
fn failed_discovery_keeps_the_old_targets() {
    let mut world = world();
    found(&mut world, 0..10);
    assert_eq!(checked(&world).len(), 10);
    discover(&mut world, vec![], "the server returned 500");
    assert_eq!(
        (checked(&world).len(), record(&world).error.as_str()),
        (10, "the server returned 500")
    );
    let since = record(&world).failing_since_us;
    world.pass(60 * S);
    discover(&mut world, vec![], "timed out");
    assert_eq!((checked(&world).len(), record(&world).error.as_str()), (10, "timed out"));
    assert_eq!(record(&world).failing_since_us, since, "the failure started with the first error");
    found(&mut world, 0..11);
    assert_eq!((checked(&world).len(), record(&world).failing_since_us), (11, 0));
    let events: Vec<String> = world
        .state
        .events
        .iter()
        .filter(|e| e.kind == "discovery")
        .map(|e| e.message.clone())
        .collect();
    assert_eq!(
        events,
        [
            "10 targets: 10 added, 0 removed, 0 changed",
            "discovery fails, 10 targets are kept: the server returned 500",
            "discovery works again: 11 targets",
            "11 targets: 1 added, 0 removed, 0 changed",
        ]
    );
}

#[test]
fn much_smaller_set_is_held_until_it_is_accepted() {
    let mut world = world();
    let route = RouteSpec {
        r#match: [("alertname".to_owned(), "ProbityTargetsHeld".to_owned())].into(),
        receivers: vec!["oncall".to_owned()],
        ..RouteSpec::default()
    };
    let receiver = ReceiverSpec {
        receiver: Some(receiver_spec::Receiver::Webhook(WebhookReceiver {
            url: "http://pager.test/".to_owned(),
            ..WebhookReceiver::default()
        })),
        ..ReceiverSpec::default()
    };
    world.put(vec![
        resource("Receiver", "oncall", Spec::Receiver(receiver)),
        resource("Route", "all", Spec::Route(route)),
    ]);
    found(&mut world, 0..10);
    // The limit is 30 %, and exactly 30 % is allowed.
    found(&mut world, 0..7);
    assert_eq!((checked(&world).len(), alert(&world)), (7, None));
    found(&mut world, 0..4);
    assert_eq!(
        (checked(&world).len(), record(&world).held.len(), record(&world).held_revision),
        (7, 4, 1)
    );
    let episode = alert(&world).expect("an alert").clone();
    assert_eq!(episode.labels["probe"], "tills");
    assert_eq!(world.state.outbox.len(), 1, "the route notifies the receiver");
    // Finding the same set again changes nothing. Another set gets a new revision.
    let before = record(&world);
    found(&mut world, 0..4);
    assert_eq!(record(&world), before);
    found(&mut world, 0..3);
    assert_eq!(
        refusal(accept(&mut world, 1)),
        RefusalCode::Conflict,
        "the operator accepted an older set"
    );
    let audited = world.state.audit.len();
    accept(&mut world, 2);
    assert_eq!((checked(&world).len(), record(&world).held.len(), alert(&world)), (3, 0, None));
    assert_eq!(world.state.audit.len(), audited + 1);
    let over = world.state.episodes.get(&episode.id).expect("kept");
    assert!(
        over.resolved_at_us > 0
            && world.texts(over)["summary"].starts_with("the alert for tills has resolved"),
        "{over:?}"
    );
    assert_eq!(refusal(accept(&mut world, 2)), RefusalCode::NotFound);
}

#[test]
fn set_that_grows_back_is_no_longer_held() {
    let mut world = world();
    found(&mut world, 0..10);
    found(&mut world, 0..2);
    assert!(alert(&world).is_some());
    // A failed discovery does not change the held set.
    discover(&mut world, vec![], "no answer");
    assert!(alert(&world).is_some());
    found(&mut world, 1..9);
    assert_eq!((checked(&world).len(), alert(&world), record(&world).held_since_us), (8, None, 0));
}

#[test]
fn new_targets_of_a_held_set_are_probed_up_to_max() {
    for (version, max, expected) in [(8, 100, 12), (8, 11, 11), (7, 100, 10)] {
        let mut world = World::at_version(version);
        world.put(vec![discovering("tills", max)]);
        found(&mut world, 0..10);

        found(&mut world, [0, 20, 21]);

        assert_eq!(checked(&world).len(), expected, "version {version}, max {max}");
        assert!(alert(&world).is_some());
        found(&mut world, 0..7);
        assert_eq!((checked(&world).len(), alert(&world)), (7, None), "7 of the accepted 10");
    }
}

#[test]
fn held_set_of_another_source_adds_no_target() {
    let mut world = world();
    found(&mut world, 0..10);
    let mut probe = discovering("tills", 100);
    let Some(Spec::Probe(spec)) = &mut probe.spec else { unreachable!("a probe") };
    let source = probity_proto::v1::discovery::Source::File(Default::default());
    spec.discovery.as_mut().expect("a discovery").source = Some(source);
    world.put(vec![probe]);

    found(&mut world, [0, 20]);

    assert_eq!((checked(&world).len(), record(&world).held.len()), (10, 2));
}

#[test]
fn returned_target_keeps_its_account() {
    let mut world = world();
    found(&mut world, 0..10);
    world.pass(5 * S);
    let check = "default/tills/t003".to_owned();
    let prober = world.runners(&check)[0].clone();
    world.report(&check, &prober, Reason::Good);
    let before = account::of_check(&world.state, &check, world.state.now());
    assert!(before.good >= 4);
    let whole = world.account().planned;
    found(&mut world, (0..10).filter(|n| *n != 3));
    assert!(world.state.checks.get(&check).is_none());
    assert!(
        account::of_probe(&world.state, "default", "tills", world.state.now()).good >= before.good,
        "the probe's account still contains the target"
    );
    assert!(world.account().planned >= whole);
    // Slots that were due before the target disappeared can still be reported.
    world.pass(3_600 * S);
    found(&mut world, 0..10);
    world.pass(5 * S);
    let prober = world.runners(&check)[0].clone();
    world.report(&check, &prober, Reason::Good);
    let after = account::of_check(&world.state, &check, world.state.now());
    assert!(
        after.good >= before.good + 4 && after.planned < before.planned + 20,
        "{before:?} {after:?}"
    );
    let record = world.state.checks.get(&check).expect("a check");
    assert_eq!(
        (record.generation, record.created_at_us),
        (2, world.state.checks.get("default/tills/t001").expect("a check").created_at_us)
    );
    // Deleting the probe removes its retired checks and discovery. The cluster's account keeps
    // their sums.
    let good = world.account().good;
    world.delete("Probe", "tills");
    assert_eq!(
        (world.state.retired_checks.len(), world.state.discoveries.len(), world.account().good),
        (0, 0, good)
    );
}

#[test]
fn late_runs_of_a_removed_target_count_for_its_slo() {
    let mut world = world();
    world.put(vec![slo("tills", "tills", 0)]);
    found(&mut world, 0..10);
    world.pass(5 * S);
    let check = "default/tills/t003".to_owned();
    let prober = world.runners(&check)[0].clone();
    let open = world.open(&check, &prober).expect("assigned");
    found(&mut world, (0..10).filter(|n| *n != 3));
    world.pass(2 * S);
    let ended = assign::of_check(&world.state, &check)
        .find(|a| a.id == open.id)
        .expect("not reported yet")
        .clone();
    let due = (assign::last_end_n(&ended) - ended.next_n) as u32;
    assert!(due >= 4);
    let row = world.next_row(&prober, open.id, ended.next_n, &[(due, Reason::ConnectRefused)]);
    world.rows(vec![row]);
    world.pass(2 * S);
    let account = account::of_probe(&world.state, "default", "tills", world.state.now());
    assert_eq!(account.bad, u64::from(due));
    for series in &world.state.ledgers.get("default/tills").expect("a ledger").series {
        let bad: u64 = series.buckets.iter().map(|b| b.bad).sum();
        assert_eq!(bad, account.bad, "in buckets of {} us", series.width_us);
    }
}

#[test]
fn invalid_target_sets_are_refused() {
    let mut world = world();
    assert_eq!(refusal(found(&mut world, 0..101)), RefusalCode::Invalid);
    assert_eq!(refusal(discover(&mut world, vec![target(2), target(1)], "")), RefusalCode::Invalid);
    assert_eq!(refusal(discover(&mut world, vec![target(1), target(1)], "")), RefusalCode::Invalid);
    let op = DiscoverTargets {
        namespace: "default".to_owned(),
        probe: "tills".to_owned(),
        generation: 7,
        targets: vec![target(1)],
        ..Default::default()
    };
    assert_eq!(refusal(world.apply(Op::DiscoverTargets(op.clone()))), RefusalCode::Conflict);
    world.put(vec![probe("tills", S)]);
    assert_eq!(refusal(world.apply(Op::DiscoverTargets(op))), RefusalCode::NotFound);
    assert!(world.state.discoveries.is_empty(), "a probe with static targets has no discovery");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

    /// Takes random steps: a discovery succeeds or fails, an operator accepts a set of targets,
    /// probers report runs, a prober joins or leaves. After each step:
    ///
    /// - The checked targets are the latest result, and those whose removal is held.
    /// - The accepted set has shrunk by at most `SHRINK_PERCENT`, unless an operator accepted the
    ///   smaller set.
    /// - Every planned run is accounted for (`World` asserts this after each command).
    /// - An alert fires exactly while a smaller set waits to be accepted.
    #[test]
    fn targets_are_never_lost_silently(
        steps in proptest::collection::vec(
            (0..7u8, proptest::collection::btree_set(0..40usize, 0..30)),
            1..30
        )
    ) {
        let mut world = world();
        for (what, numbers) in steps {
            let before = checked(&world);
            let added = discovery::of_probe(&world.state, "default", "tills")
                .map_or(0, |r| r.added_while_held);
            let accepted = before.len() - added as usize;
            match what {
                0 => { discover(&mut world, vec![], "no answer"); }
                1 => {
                    let revision = discovery::of_probe(&world.state, "default", "tills")
                        .map_or(0, |r| r.held_revision);
                    accept(&mut world, revision);
                }
                2 => {
                    world.pass(2 * S);
                    for check in checked(&world) {
                        for prober in world.runners(&check) {
                            world.report(&check, &prober, Reason::Good);
                        }
                    }
                }
                3 => { world.leave(&["p1"]); }
                4 => world.join("p1", "b"),
                _ => { found(&mut world, numbers.iter().copied()); }
            }
            let after = checked(&world);
            if what != 1 {
                let (old, new) = (accepted, after.len());
                prop_assert!(new * 100 >= old * (100 - SHRINK_PERCENT), "{} -> {}", old, new);
            }
            let is_held = discovery::shrinks_too_much(accepted, numbers.len());
            if what >= 5 {
                let mut wanted: BTreeSet<String> =
                    numbers.iter().map(|n| format!("default/tills/t{n:03}")).collect();
                if is_held {
                    wanted.extend(before);
                }
                prop_assert_eq!(&after, &Vec::from_iter(wanted));
            }
            let known =
                discovery::of_probe(&world.state, "default", "tills").cloned().unwrap_or_default();
            let keys: Vec<String> =
                known.targets.iter().map(|t| format!("default/tills/{}", t.key)).collect();
            prop_assert_eq!(after, keys);
            prop_assert_eq!(alert(&world).is_some(), known.held_since_us != 0);
        }
    }
}

/// Lets some minutes pass. Returns the description of the ticket about a blind discovery.
fn blind_ticket_after(world: &mut World, minutes: i64) -> Option<String> {
    for _ in 0..minutes * 12 {
        world.pass(5 * S);
        for check in checked(world) {
            for prober in world.runners(&check) {
                world.report(&check, &prober, Reason::Good);
            }
        }
    }
    let alert = world.state.alerts.get("default/fleet:probers/blind-ticket")?;
    world.texts(world.state.episodes.get(&alert.episode)?).remove("description")
}

#[test]
fn discovery_that_never_finds_a_target_or_keeps_failing_opens_a_ticket() {
    let mut world = world();
    for (error, said) in [("", "(tills: no target was ever found)"), ("403", "(tills: 403)")] {
        discover(&mut world, Vec::new(), error);
        assert!(probity_core::next_deadline(&world.state) <= Some(world.time_us + 10 * S));
        assert_eq!(blind_ticket_after(&mut world, 4), None);

        let ticket = blind_ticket_after(&mut world, 2).expect("a ticket");

        assert!(ticket.contains(said), "{ticket}");
        found(&mut world, [1]);
        assert_eq!(blind_ticket_after(&mut world, 1), None);
    }
}

#[test]
fn skipped_target_opens_a_ticket_from_version_8_on() {
    let mut world = World::at_version(7);
    world.join("p0", "a");
    world.put(vec![discovering("tills", 100)]);
    world.apply(Op::DiscoverTargets(DiscoverTargets {
        namespace: "default".to_owned(),
        probe: "tills".to_owned(),
        generation: 1,
        targets: vec![target(1)],
        error: String::new(),
        note: "b:2: cannot build the key".to_owned(),
    }));
    assert_eq!(blind_ticket_after(&mut world, 6), None, "as in 0.7.0");

    world.apply(Op::SetClusterVersion(SetClusterVersion { version: 8 }));

    let ticket = blind_ticket_after(&mut world, 6).expect("a ticket");
    assert!(ticket.contains("(tills: b:2: cannot build the key)"), "{ticket}");
    found(&mut world, [1, 2]);
    assert_eq!(blind_ticket_after(&mut world, 1), None);
}

#[test]
fn accepted_empty_set_is_not_blind_and_the_ticket_ends_with_the_discovery() {
    let mut world = world();
    found(&mut world, [1]);
    found(&mut world, []);
    accept(&mut world, 1);
    assert_eq!(blind_ticket_after(&mut world, 6), None);

    discover(&mut world, Vec::new(), "403");
    assert!(blind_ticket_after(&mut world, 6).is_some());
    world.put(vec![probe("tills", S)]);

    assert_eq!(blind_ticket_after(&mut world, 0), None);
}
