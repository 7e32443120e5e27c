//! What the core does during and after an upgrade, after a restore, and when states differ.

use probity_core::restore::into_new_cluster;
use probity_core::upgrade::waits_for_upgrade;
use probity_core::{COMMAND_VERSION, state_differences};
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result as Answer;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use prost::Message;
use prost::encoding::{bytes, uint64};

use crate::common::*;

fn member(id: u64, max_command_version: u32) -> MemberRecord {
    MemberRecord { id, name: format!("c{id}"), max_command_version, ..MemberRecord::default() }
}

fn with_members(version: u32, understood: &[u32]) -> World {
    let mut world = World::at_version(version);
    for (id, understood) in (1..).zip(understood) {
        world.apply(Op::AddMember(AddMember { member: Some(member(id, *understood)) }));
    }
    world
}

fn encoded(op: Op) -> Vec<u8> {
    Command { op: Some(op), ..Command::default() }.encode_to_vec()
}

/// Wraps `inner` into messages, in the fields `path`. The first field is the outermost.
fn nested(path: &[u32], inner: Vec<u8>) -> Vec<u8> {
    path.iter().rev().fold(inner, |inner, field| {
        let mut outer = Vec::new();
        bytes::encode(*field, &inner, &mut outer);
        outer
    })
}

#[test]
fn what_the_last_release_cannot_store_waits_for_the_upgrade() {
    let number = |field, value| {
        let mut bytes = Vec::new();
        uint64::encode(field, &value, &mut bytes);
        bytes
    };
    // Command.apply_resources, put, Resource.probe, kind, http
    let http = [13, 2, 20, 5, 1];
    let put = vec![probe("web", S), slo("shop", "web", 0)];
    for (what, command, waits) in [
        (
            "known resources",
            encoded(Op::ApplyResources(ApplyResources { put, ..Default::default() })),
            false,
        ),
        ("a known HTTP version", nested(&http, number(10, 1)), false),
        ("a new HTTP version", nested(&http, number(10, 99)), true),
        ("a new HTTP option", nested(&http, number(999, 1)), true),
        ("a new kind of resource", nested(&[13, 2, 999], Vec::new()), true),
        ("a new operation", nested(&[999], Vec::new()), true),
        ("a game day", encoded(Op::StartGameDay(StartGameDay::default())), true),
        ("a new field in a prober's report", nested(&[15, 1], number(999, 1)), false),
    ] {
        assert_eq!(waits_for_upgrade(&command), waits, "{what}");
    }
}

#[test]
fn refusal_names_the_members_that_are_still_to_upgrade() {
    let mut world = with_members(1, &[1, 2, 1]);
    let op = Some(Op::StartGameDay(StartGameDay::default()));
    let Answer::Refused(refused) = world.command(Command { version: 2, op, ..Command::default() })
    else {
        panic!("the game day was accepted");
    };
    assert_eq!(
        refused.message,
        "finish the upgrade first: this needs command version 2, the cluster runs 1; still to \
         upgrade: c1, c3"
    );
}

#[test]
fn game_day_that_an_upgrade_cuts_is_inconclusive() {
    let leader =
        |command_version| Op::LeaderStarted(LeaderStarted { member: 1, term: 2, command_version });
    let cut = "an upgrade of Probity interrupted it: run it again";
    for (op, result, reason) in [
        (leader(0), GameDayResult::Passed, ""),
        (leader(COMMAND_VERSION), GameDayResult::Inconclusive, cut),
        (
            Op::SetClusterVersion(SetClusterVersion { version: COMMAND_VERSION }),
            GameDayResult::Inconclusive,
            cut,
        ),
    ] {
        // This game day of 0.1.0 expects only that an alert never fires, and is still watching.
        let mut world = World::stored("version-1-game-day");
        world.apply(op.clone());
        world.pass(60 * S);
        let day = world.state.game_days.get("default/calm-1").expect("a game day");
        assert_eq!((day.result(), day.result_reason.as_str()), (result, reason), "{op:?}");
    }
}

fn route(namespace: &str, severity: &str) -> Vec<Resource> {
    let r#match = [("severity".to_owned(), severity.to_owned())].into();
    let route = RouteSpec { r#match, receivers: vec!["pager".to_owned()], ..RouteSpec::default() };
    let receiver = resource("Receiver", "pager", Spec::Receiver(ReceiverSpec::default()));
    let resources = [receiver, resource("Route", "pages", Spec::Route(route))];
    resources.map(|r| Resource { namespace: namespace.to_owned(), ..r }).into()
}

/// Returns the namespace of each notification, and whether it says "resolved".
fn notifications(world: &World) -> Vec<(&str, bool)> {
    let sent = world.state.outbox.iter().filter(|row| !row.suppressed);
    sent.map(|row| (row.namespace.as_str(), row.resolved)).collect()
}

fn differs(member: u64) -> Op {
    let found = FoundDifference { member, index: 7, has_majority: true };
    Op::StatesCompared(StatesCompared { differing: vec![found], equal: Vec::new() })
}

#[test]
fn difference_pages_and_resolves_only_when_it_is_over() {
    let equal = Op::StatesCompared(StatesCompared { differing: Vec::new(), equal: vec![2] });
    for end in [equal, Op::RemoveMember(RemoveMember { id: 2 })] {
        let mut world = with_members(COMMAND_VERSION, &[COMMAND_VERSION; 3]);
        world.put(route("default", "page"));
        world.apply(differs(2));
        world.pass(HOUR);
        assert_eq!(notifications(&world), [("default", false)]);
        world.apply(differs(2));
        world.apply(end);
        assert_eq!(state_differences::of_member(&world.state, 2), None);
        world.pass(4 * 60 * S);
        assert_eq!(notifications(&world), [("default", false)], "a person must get to see it");
        world.pass(2 * 60 * S);
        assert_eq!(notifications(&world), [("default", true)]);
    }
}

#[test]
fn difference_pages_through_another_namespace_if_default_has_no_route_for_it() {
    for (default_severity, paged) in [("page", "default"), ("ticket", "shop")] {
        let mut world = with_members(COMMAND_VERSION, &[COMMAND_VERSION; 3]);
        world.put([route("default", default_severity), route("shop", "page")].concat());
        world.apply(differs(3));
        assert_eq!(notifications(&world), [(paged, false)]);
    }
}

/// A cluster whose SLO has paged for an outage, with a rule over one minute.
fn paged_for_an_outage(version: u32) -> World {
    let mut world = World::at_version(version);
    world.join("p0", "a");
    let rule = paging_rule("page", 20 * S);
    let policy = BurnRatePolicySpec { rules: vec![rule], ..BurnRatePolicySpec::default() };
    let mut slo = slo("shop", "web", 0);
    if let Some(Spec::Slo(spec)) = &mut slo.spec {
        spec.policy = "quick".to_owned();
    }
    let policy = resource("BurnRatePolicy", "quick", Spec::BurnRatePolicy(policy));
    world.put([vec![probe("web", S), slo, policy], route("default", "page")].concat());
    run(&mut world, 30, Reason::ConnectRefused);
    assert_eq!(notifications(&world), [("default", false)]);
    world
}

fn run(world: &mut World, seconds: i64, reason: Reason) {
    for _ in 0..seconds {
        world.pass(S);
        world.report("default/web", "p0", reason);
    }
}

#[test]
fn restore_keeps_an_alert_firing_while_the_target_stays_down() {
    for version in 1..=COMMAND_VERSION {
        let mut world = paged_for_an_outage(version);
        world.time_us += HOUR;
        let (member, now) = (member(9, COMMAND_VERSION), world.time_us);
        into_new_cluster(&mut world.state, world.index, "new", member, now).expect("restored");
        let halt = world.state.meta().halt.as_ref().map(|halt| halt.at_us);
        let audit = world.state.audit.iter().last().map(|record| record.at_us);
        assert_eq!((halt, audit), (Some(now), Some(now)), "the restore has its own time");
        world.apply(Op::LeaderStarted(LeaderStarted {
            member: 9,
            term: 2,
            command_version: COMMAND_VERSION,
        }));
        let lost = world.account().missed[&(Reason::ProberLost as u32)];
        assert_eq!(lost, 3_600, "each run since the backup is lost");
        run(&mut world, 90, Reason::ConnectRefused);
        assert_eq!(notifications(&world), [("default", false)], "backup of version {version}");
        run(&mut world, 90, Reason::Good);
        assert_eq!(notifications(&world), [("default", true)]);
    }
}

#[test]
fn outstanding_reports_do_not_resolve_an_alert() {
    let mut world = paged_for_an_outage(COMMAND_VERSION);
    world.join("p1", "b");
    world.time_us += HOUR;
    world.pass(S);
    // Of all the runs in the rule's windows, only the newest one is reported, and it is bad.
    let a = world.open("default/web", "p1").expect("an assignment");
    let newest = probity_core::assign::end_n(&a, world.time_us) - 1;
    let row = world.next_row("p1", a.id, newest, &[(1, Reason::ConnectRefused)]);
    world.rows(vec![row]);
    world.pass(S);
    assert_eq!(notifications(&world), [("default", false)]);
}
