//! What second looks change about pages, and what they must not. The probes run every second.

use probity_core::alerting::words;
use probity_core::assign;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use crate::common::*;
use crate::on_call::*;

const WORKS: Repeats = Repeats { good: 10, failed: 0 };
const DOWN: Repeats = Repeats { good: 0, failed: 5 };
const SHARE: Repeats = Repeats { good: 14, failed: 6 };

fn web() -> OnCall {
    OnCall::new(to(&["pager"]), vec![watched("web", "a", 2, &[])])
}

fn port_closed(address: &str) -> LookFinding {
    let (cause, subjects) = (Cause::PortClosed as i32, names(&[address]));
    LookFinding { cause, subjects, port: 443, ..LookFinding::default() }
}

/// Reports the slots of a check that are due. `is_looked_at` announces a look at the last one.
fn report(world: &mut World, (check, prober): (&str, &str), reason: Reason, is_looked_at: bool) {
    let a = world.open(check, prober).expect("an assignment");
    let end_n = assign::end_n(&a, world.time_us);
    let mut row = world.next_row(prober, a.id, a.next_n, &[((end_n - a.next_n) as u32, reason)]);
    let (n, reason) = (end_n - 1, reason as i32);
    row.details.push(RunDetail { n, reason, is_looked_at, ..RunDetail::default() });
    world.rows(vec![row]);
}

/// Reports a look at the newest run, in a row without outcomes.
fn look(world: &mut World, (check, prober): (&str, &str), look: SecondLook) {
    let a = world.open(check, prober).expect("an assignment");
    let mut row = world.next_row(prober, a.id, a.next_n, &[]);
    row.look = Some(Box::new(SecondLook { n: a.next_n - 1, ..look }));
    world.rows(vec![row]);
}

fn look_at_refusal(repeats: Repeats, finding: Option<LookFinding>) -> SecondLook {
    let reason = Reason::ConnectRefused as i32;
    SecondLook { reason, repeats: Some(repeats), finding, ..SecondLook::default() }
}

/// Plays one run for each letter, and returns the index of the run that has fired an alert.
///
/// | Letter | Run | Look |
/// |---|---|---|
/// | `.`, `f` | good | none, a share fails |
/// | `x`, `b`, `d`, `F`, `?` | bad | none, works, all fail, a share fails, lost |
fn fires_at(world: &mut World, runs: &str) -> Option<usize> {
    let web = ("default/web", "p0");
    runs.chars().position(|run| {
        let reason = if ".f".contains(run) { Reason::Good } else { Reason::ConnectRefused };
        world.pass(S);
        report(world, web, reason, "bdF?".contains(run));
        let repeats = [('b', WORKS), ('d', DOWN), ('F', SHARE), ('f', SHARE)];
        if let Some((_, repeats)) = repeats.into_iter().find(|(letter, _)| *letter == run) {
            let done = SecondLook { reason: reason as i32, ..look_at_refusal(repeats, None) };
            look(world, web, done);
        }
        !world.state.episodes.is_empty()
    })
}

fn open_words(world: &World) -> words::Words {
    words::of(&world.state, world.state.episodes.iter().next().expect("an episode"))
}

#[test]
fn good_look_delays_a_page_by_one_run_and_never_by_more() {
    for (runs, expected) in [
        ("xxxxx", Some(2)),
        ("ddddd", Some(2)),
        ("bbb...", None),
        ("ddb...", None),
        ("bdddd", Some(3)),
        ("bbbbb", Some(3)),
        ("?????", Some(3)),
        ("b...b....b...b....b.......", None),
        ("d...d....d...d", Some(13)),
    ] {
        assert_eq!(fires_at(&mut web().world, runs), expected, "{runs}");
    }
}

#[test]
fn good_looks_do_not_excuse_runs_that_keep_failing() {
    assert_eq!(fires_at(&mut web().world, &"b...".repeat(15)), Some(36), "at the tenth bad run");
}

#[test]
fn lost_look_holds_a_page_back_for_five_seconds() {
    let mut on_call = web();
    assert_eq!(fires_at(&mut on_call.world, "x...x....x...?"), None);

    on_call.world.pass(5 * S);

    assert_eq!(on_call.world.state.episodes.len(), 1);
}

#[test]
fn share_that_looks_measure_pages_although_the_newest_runs_are_good() {
    let mut on_call = web();

    assert_eq!(fires_at(&mut on_call.world, "Ffffff"), Some(3));

    assert_eq!(on_call.run(1), ["pager firing web"]);
    assert_eq!(open_words(&on_call.world).headline, "web is failing");
}

#[test]
fn looks_change_no_count_and_no_vote() {
    let (mut with, mut without) = (web(), web());

    fires_at(&mut with.world, "bf.d.");
    fires_at(&mut without.world, "x..x.");

    assert_eq!(with.world.account(), without.world.account());
    assert_eq!(with.world.verdict("default/web"), Verdict::Up);
    assert_eq!(with.world.state.meta().refused_rows, 0);
}

#[test]
fn finding_leads_the_page_while_it_holds_and_stays_with_the_episode() {
    let mut on_call = web();
    on_call.break_(&["web"]);
    on_call.run(5);
    let found = look_at_refusal(DOWN, Some(port_closed("203.0.113.7")));

    look(&mut on_call.world, ("default/web", "p0"), found);

    let first_line = open_words(&on_call.world).facts[0].to_string();
    assert_eq!(first_line, "Finding: 203.0.113.7 refuses connections to port 443.");
    on_call.world.pass(S);
    report(&mut on_call.world, ("default/web", "p0"), Reason::StatusMismatch, false);
    assert_eq!(open_words(&on_call.world).finding, None, "the runs fail in another way now");
    on_call.break_(&[]);
    on_call.run(60);
    let words = open_words(&on_call.world);
    assert_eq!((words.finding, words.observed.expect("runs").looks.len()), (None, 1));
}

#[test]
fn finding_needs_most_of_the_probers_that_have_one() {
    let sentence = "10.0.0.1 refuses connections to port 443.";
    for (addresses, expected) in [
        (["10.0.0.1"; 3], Some(format!("{sentence} All 3 probers see this."))),
        (
            ["10.0.0.1", "10.0.0.2", "10.0.0.1"],
            Some(format!("From p0, p2: {sentence} 2 of 3 probers see this.")),
        ),
        (["10.0.0.1", "10.0.0.2", "10.0.0.3"], None),
    ] {
        let mut world = World::new();
        let probers = ["p0", "p1", "p2"];
        probers.iter().for_each(|prober| world.join(prober, prober));
        world.put(vec![watched("web", "a", 2, &[])]);
        for _ in 0..10 {
            world.pass(S);
            probers.iter().for_each(|p| world.report("default/web", p, Reason::ConnectRefused));
        }

        for (prober, address) in probers.into_iter().zip(addresses) {
            let found = look_at_refusal(DOWN, Some(port_closed(address)));
            look(&mut world, ("default/web", prober), found);
        }

        assert_eq!(open_words(&world).finding, expected, "{addresses:?}");
    }
}

#[test]
fn outages_with_one_cause_share_an_incident_and_the_later_one_still_pages() {
    for (address, incidents) in [("10.0.0.1", 1), ("10.0.0.2", 2)] {
        let probes = vec![watched("web", "a", 2, &[]), watched("cart", "a", 2, &[])];
        let mut on_call = OnCall::new(to(&["pager"]), probes);
        on_call.break_(&["web"]);
        on_call.run(1);
        let found = look_at_refusal(DOWN, Some(port_closed("10.0.0.1")));
        look(&mut on_call.world, ("default/web", "p0"), found);
        on_call.run(200);
        on_call.acknowledge("default", 1, false);
        on_call.run(5);

        on_call.break_(&["web", "cart"]);
        on_call.run(1);
        let found = look_at_refusal(DOWN, Some(port_closed(address)));
        look(&mut on_call.world, ("default/cart", "p0"), found);

        assert_eq!(on_call.run(40), ["pager firing cart"], "{address}");
        assert_eq!(on_call.incidents().len(), incidents, "{address}");
    }
}

#[test]
fn pending_alert_is_dated_by_a_run_that_failed() {
    let mut on_call = OnCall::new(to(&["pager"]), vec![watched("web", "a", 20, &[])]);
    let world = &mut on_call.world;
    world.pass(3 * S);
    let a = world.open("default/web", "p0").expect("an assignment");
    let outcomes = [(2, Reason::ConnectRefused), (1, Reason::Good)];
    let rows = vec![world.next_row("p0", a.id, a.next_n, &outcomes)];

    world.apply(Op::AcceptRows(AcceptRows { rows }));

    let voter = world.state.voters.iter().next().expect("a vote");
    let alert = world.state.alerts.iter().next().expect("a pending alert");
    assert_eq!(alert.failing_since_us, voter.last_bad_at_us);
}
