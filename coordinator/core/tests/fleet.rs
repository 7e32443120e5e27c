//! Tests how checks are assigned as probers join and leave. No slot may be planned twice, and no
//! planned slot may be forgotten.

mod large_moves;
mod removal;

use probity_core::assign;
use probity_proto::v1::*;

use crate::common::*;

const WEB: &str = "default/web";

/// Three probers in one zone, and one probe that all of them run.
fn three() -> World {
    three_in(["a"; 3])
}

fn three_in(zones: [&str; 3]) -> World {
    let mut world = World::new();
    for (name, zone) in ["p0", "p1", "p2"].into_iter().zip(zones) {
        world.join(name, zone);
    }
    world.put(vec![probe("web", S)]);
    world.pass(10 * S);
    assert_eq!(world.runners(WEB), ["p0", "p1", "p2"]);
    world
}

fn ids(world: &World) -> Vec<u64> {
    assign::of_check(&world.state, WEB).filter(|a| a.until_us == 0).map(|a| a.id).collect()
}

#[test]
fn assignments_continue_after_a_restart_of_the_whole_fleet() {
    let mut world = three();
    let before = ids(&world);
    // The loss of all three probers is noticed at the same time.
    world.leave(&["p0", "p1", "p2"]);
    world.pass(3_600 * S);
    assert_eq!(ids(&world), before, "no other prober can run the check");
    for (name, zone) in [("p1", "a"), ("p0", "a"), ("p2", "a")] {
        world.join(name, zone);
        world.pass(S / 10);
    }
    assert_eq!(ids(&world), before, "the same assignments continue without a waiting time");
    for prober in ["p0", "p1", "p2"] {
        world.report(WEB, prober, Reason::ProberOff);
    }
    let account = world.account();
    assert_eq!((account.missed_total(), account.pending), (account.planned, 0));
}

#[test]
fn no_prober_waits_when_losses_are_noticed_one_by_one() {
    let mut world = three();
    for name in ["p0", "p1", "p2"] {
        world.leave(&[name]);
        world.pass(S);
    }
    for (name, zone) in [("p0", "a"), ("p1", "a"), ("p2", "a")] {
        world.join(name, zone);
        world.pass(S);
    }
    assert_eq!(world.runners(WEB), ["p0", "p1", "p2"]);
}

#[test]
fn absent_probers_lose_their_checks_30_s_after_the_first_return() {
    let mut world = three();
    world.leave(&["p0", "p1", "p2"]);
    world.pass(S);
    world.join("p0", "a");
    assert_eq!(world.runners(WEB), ["p0", "p1", "p2"], "the others may follow");
    world.pass(31 * S);
    assert_eq!(world.runners(WEB), ["p0"]);
    world.join("p1", "a");
    assert_eq!(world.runners(WEB), ["p0", "p1"], "the check lacks probers, so p1 does not wait");
}

#[test]
fn checks_move_in_the_command_that_reports_the_loss() {
    let mut world = three();
    world.join("p3", "a");
    world.join("p4", "a");
    world.pass(5 * S);
    for leaver in ["p0", "p1", "p2", "p3", "p4"] {
        if !world.runners(WEB).contains(&leaver.to_owned()) {
            continue;
        }
        let others: Vec<String> = world.runners(WEB).into_iter().filter(|p| p != leaver).collect();
        world.leave(&[leaver]);
        let now = world.runners(WEB);
        assert!(!now.contains(&leaver.to_owned()));
        assert!(others.iter().all(|p| now.contains(p)), "only its own share moves");
        assert_eq!(now.len(), 3, "another prober takes over");
        break;
    }
}

#[test]
fn waiting_time_doubles_with_each_flap_and_is_reset() {
    let mut world = three();
    world.join("p3", "a");
    let flapper = world.runners(WEB).remove(0);
    for wait in [30, 60, 120, 240, 480, 600, 600] {
        world.leave(&[&flapper]);
        world.join(&flapper, "a");
        world.pass(wait * S - 1);
        assert!(!world.runners(WEB).contains(&flapper), "before {wait} s");
        world.pass(1);
        assert!(world.runners(WEB).contains(&flapper), "after {wait} s");
    }
    world.pass(601 * S);
    world.leave(&[&flapper]);
    world.join(&flapper, "a");
    world.pass(30 * S);
    assert!(world.runners(WEB).contains(&flapper));
}

#[test]
fn last_prober_gets_checks_without_waiting() {
    let mut world = three();
    world.leave(&["p2"]);
    world.join("p2", "a");
    world.leave(&["p0", "p1"]);
    assert_eq!(world.runners(WEB), ["p2"], "no other prober can run the check");
}

#[test]
fn former_prober_still_reports_the_slots_of_its_assignment() {
    let mut world = three();
    let old = world.open(WEB, "p2").expect("runs");
    let due = assign::end_n(&old, world.time_us);
    world.leave(&["p2"]);
    world.pass(S);
    // The isolated prober continued for a while. Its runs after the end of the assignment are
    // extra, its missed slots there do not count.
    let rows = [(due - old.next_n) as u32, 5, 2];
    let row = world.next_row(
        "p2",
        old.id,
        old.next_n,
        &[(rows[0], Reason::Good), (rows[1], Reason::Good), (rows[2], Reason::ProberOff)],
    );
    world.rows(vec![row]);
    let account = world.account();
    assert_eq!((account.good, account.extra), (u64::from(rows[0]), 5));
    assert!(
        world.state.assignments.get(&probity_core::number_key(old.id)).is_none(),
        "all slots are known, so the assignment is folded"
    );
    assert_eq!(
        account,
        probity_core::account::of_probe(&world.state, "default", "web", world.state.now())
    );
}

#[test]
fn unsuitable_prober_stops_even_without_a_successor() {
    let mut world = three();
    let nowhere = Placement {
        selector: Some(Selector { match_labels: [("zone".to_owned(), "mars".to_owned())].into() }),
        ..Placement::default()
    };
    world.put(vec![probe_with("web", S, nowhere, &[("", "127.0.0.1:1")])]);
    assert!(world.runners(WEB).is_empty());
    assert_eq!(world.verdict(WEB), Verdict::Unknown);
}

#[test]
fn selector_can_use_labels_of_the_target() {
    let mut world = three_in(["a", "b", "c"]);
    let mut tills =
        probe_with("tills", S, Placement::default(), &[("t1", "10.0.0.1:1"), ("t2", "10.0.0.2:1")]);
    let Some(resource::Spec::Probe(spec)) = &mut tills.spec else { unreachable!("made above") };
    spec.placement = Some(Placement {
        selector: Some(Selector {
            match_labels: [("zone".to_owned(), "$(target.labels.zone)".to_owned())].into(),
        }),
        ..Placement::default()
    });
    for (target, zone) in spec.targets.iter_mut().zip(["a", "c"]) {
        target.labels.insert("zone".to_owned(), zone.to_owned());
    }
    world.put(vec![tills]);
    assert_eq!(world.runners("default/tills/t1"), ["p0"]);
    assert_eq!(world.runners("default/tills/t2"), ["p2"]);
}

#[test]
fn unreported_slots_are_lost_after_the_spool_limit() {
    let mut world = three();
    world.leave(&["p2"]);
    let owed = world.account().pending;
    world.delete("Probe", "web");
    world.pass(24 * HOUR);
    assert_eq!(world.account().pending, owed, "the spool may still deliver rows");
    world.pass(2 * HOUR);
    let account = world.account();
    assert_eq!(account.missed, [(Reason::ProberLost as u32, owed)].into());
    assert_eq!((account.pending, world.state.assignments.len()), (0, 0));
}

#[test]
fn reason_is_given_when_no_prober_can_run_a_check() {
    use probity_core::placement::explain_unplaceable;
    let mut world = three_in(["a", "b", "c"]);
    let placement = |zone: &str, needs: &[&str]| Placement {
        selector: Some(Selector { match_labels: [("zone".to_owned(), zone.to_owned())].into() }),
        needs: needs.iter().map(|n| (*n).to_owned()).collect(),
        ..Placement::default()
    };
    assert_eq!(explain_unplaceable(&world.state, &placement("a", &[])), None);
    assert_eq!(
        explain_unplaceable(&world.state, &placement("mars", &[])).as_deref(),
        Some("no prober has the labels zone=mars")
    );
    let http3 = placement("a", &["probe/http3"]);
    let why = "none of the 1 selected probers supports probe/http3: upgrade a prober to this \
               release, with --features full if you build it";
    assert_eq!(explain_unplaceable(&world.state, &http3).as_deref(), Some(why));
    assert_eq!(
        explain_unplaceable(&probity_core::State::new(), &http3).as_deref(),
        Some("no prober has joined the cluster yet")
    );

    // A prober that is upgraded gets the checks that it supports now.
    let mut web = probe_with("web3", S, placement("a", &[]), &[("", "127.0.0.1:1")]);
    let Some(resource::Spec::Probe(spec)) = &mut web.spec else { unreachable!("made above") };
    let http = HttpCheck {
        url: "https://127.0.0.1:1/".to_owned(),
        version: HttpVersion::HttpVersion3 as i32,
        ..HttpCheck::default()
    };
    spec.kind = Some(CheckKind { kind: Some(check_kind::Kind::Http(http)) });
    world.put(vec![web]);
    assert!(world.runners("default/web3").is_empty());
    let able =
        Capability { name: "probe/http3".to_owned(), available: true, ..Capability::default() };
    let hello = ProberHello {
        name: "p0".to_owned(),
        labels: [("zone".to_owned(), "a".to_owned())].into(),
        spool_id: world.spools["p0"].0.clone(),
        capabilities: vec![able],
        ..ProberHello::default()
    };
    world.apply(probity_proto::v1::command::Op::FleetChange(FleetChange {
        joined: vec![ProberJoined { hello: Some(hello) }],
        ..FleetChange::default()
    }));
    assert_eq!(world.runners("default/web3"), ["p0"]);
}
