//! Tests that a command with an invalid name is refused when it is applied, even if the leader let
//! it through. Also tests that the keys of different records never collide.

use probity_core::{State, pair_key, path_key};
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result::{Applied, Refused};
use probity_proto::v1::*;

use crate::common::*;

fn in_namespace(namespace: &str, name: &str) -> Resource {
    Resource { namespace: namespace.to_owned(), ..probe(name, S) }
}

fn put(resource: Resource) -> Op {
    Op::ApplyResources(ApplyResources { put: vec![resource], ..ApplyResources::default() })
}

fn hello(name: &str) -> Op {
    let hello = ProberHello { name: name.to_owned(), ..ProberHello::default() };
    Op::FleetChange(FleetChange {
        joined: vec![ProberJoined { hello: Some(hello) }],
        ..FleetChange::default()
    })
}

fn member(name: &str) -> Option<MemberRecord> {
    Some(MemberRecord { id: 7, name: name.to_owned(), ..MemberRecord::default() })
}

fn game_day(namespace: &str, scenario: &str) -> Op {
    let plan = GameDayPlan {
        namespace: namespace.to_owned(),
        scenario: scenario.to_owned(),
        ..GameDayPlan::default()
    };
    Op::StartGameDay(StartGameDay { plan: Some(plan), ..StartGameDay::default() })
}

fn token(name: &str) -> Op {
    let token = TokenRecord {
        id: "t-1".to_owned(),
        hash: vec![1; 32],
        name: name.to_owned(),
        ..TokenRecord::default()
    };
    Op::CreateToken(CreateToken { token: Some(token), valid_us: 1 })
}

#[test]
fn apply_refuses_wrong_names() {
    let mut world = World::new();
    world.put(vec![in_namespace("a", "b")]);
    let huge = "x".repeat(100_000);
    let keyed = |key: &str| {
        put(probe_with("web", S, Placement::default(), &[(key, "h:1"), ("other", "h:2")]))
    };
    for (what, op) in [
        ("a namespace with a slash", put(in_namespace("a/b", "c"))),
        ("an empty namespace", put(in_namespace("", "c"))),
        ("a NUL", put(in_namespace("a\0", "c"))),
        ("a huge namespace", put(in_namespace(&huge, "c"))),
        ("a resource with a slash", put(in_namespace("a", "b/c"))),
        ("a target's key with an escape", keyed("\u{1b}[31m")),
        ("a target without a key among others", keyed("")),
        ("a prober with a slash", hello("a/b")),
        ("a huge prober", hello(&huge)),
        ("a member with a slash", Op::AddMember(AddMember { member: member("a/b") })),
        ("a member's new name", Op::PutMember(PutMember { member: member("a b") })),
        ("a game day in a namespace with a slash", game_day("a/b", "outage")),
        ("a scenario with a slash", game_day("a", "b/outage")),
        ("a token's bearer", token("../x")),
    ] {
        let before = world.state.rows().collect::<Vec<_>>();
        match world.apply(op) {
            Refused(refused) => {
                assert_eq!(refused.code(), RefusalCode::Invalid, "{what}: {}", refused.message);
                assert!(refused.message.len() < 1_000, "{what}: {}", refused.message.len());
            }
            Applied(_) => panic!("{what} was accepted"),
        }
        assert!(world.state.rows().eq(before), "{what} changed the state");
    }
}

#[test]
fn request_ids_of_different_actors_do_not_collide() {
    let mut world = World::new();
    let ask = |actor: &str, id: &str, name: &str| Command {
        version: 1,
        request_id: id.to_owned(),
        actor: actor.to_owned(),
        op: Some(put(probe(name, S))),
        ..Command::default()
    };
    world.command(ask("mallory", "r1", "decoy"));
    assert!(matches!(world.command(ask("anna", "r1", "web")), Applied(a) if a.changes.len() == 1));
    assert!(world.state.checks.get("default/web").is_some(), "anna's change was applied");
    let refused = world.command(ask("mallory", &"r".repeat(100_000), "big"));
    assert!(matches!(refused, Refused(r) if r.code() == RefusalCode::Invalid));
    assert_eq!(world.state.requests.len(), 2, "a request id that is too long is not stored");
}

#[test]
fn keys_with_separators_in_their_parts_do_not_collide() {
    assert_eq!(path_key(["shop", "web"]), "shop/web");
    assert_ne!(path_key(["a/b", "c"]), path_key(["a", "b/c"]));
    assert_ne!(pair_key("a\u{1f}b", "c"), pair_key("a", "b\u{1f}c"));
}

/// The invariants must detect that probes and checks do not match. A bug once caused such a
/// mismatch: before namespaces were validated, deleting a probe in namespace `a/b` removed a check
/// in namespace `a`.
#[test]
fn invariants_notice_a_probe_without_its_check_and_a_check_without_its_probe() {
    let mut world = World::new();
    world.put(vec![in_namespace("a", "b")]);
    let found = |state: &State| -> Vec<String> {
        probity_core::invariants::check(state).into_iter().map(|v| v.detail).collect()
    };
    assert_eq!(found(&world.state), Vec::<String>::new());
    let mut without_check = world.state.clone();
    let check = without_check.checks.remove("a/b").expect("its check");
    assert_eq!(found(&without_check), ["probe a/b has 0 checks for 1 targets"]);
    let mut without_probe = State::new();
    without_probe.checks.put(check.clone());
    assert_eq!(found(&without_probe), ["check \"a/b\" has no probe"]);
    let mut misplaced = world.state.clone();
    misplaced.checks.put(CheckRecord { namespace: "a/b".to_owned(), ..check });
    assert!(
        found(&misplaced).iter().any(|d| d.contains("is stored under the name")),
        "{:?}",
        found(&misplaced)
    );
}
