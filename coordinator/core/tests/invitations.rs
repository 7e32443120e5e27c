//! Whom an invitation admits, and on which terms.

use probity_core::{invitations, invited};
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result as Answer;
use probity_proto::v1::*;

use crate::common::{HOUR, S, World, probe};

fn invitation(id: &str, terms: Invitation) -> Op {
    let labels = [("zone".to_owned(), "sin".to_owned())].into();
    creation(id, "sin", Some(Invitation { labels, ..terms }))
}

fn creation(id: &str, name: &str, invitation: Option<Invitation>) -> Op {
    let token = TokenRecord {
        id: id.to_owned(),
        hash: vec![7; 32],
        r#use: TokenUse::Enrol.into(),
        name: name.to_owned(),
        invitation,
        ..TokenRecord::default()
    };
    Op::CreateToken(CreateToken { token: Some(token), valid_us: HOUR as u64 })
}

/// A cluster with the prober `home`, and the invitation `t-1`.
fn with_pool(pool: u32) -> World {
    let mut world = World::new();
    world.join("home", "office");
    world.apply(invitation("t-1", Invitation { pool, ..Invitation::default() }));
    world
}

/// Returns the name that the host gets, or the refusal.
fn enrol(world: &mut World, id: &str, name: &str, key: u8) -> String {
    let op = UseToken {
        id: id.to_owned(),
        hash: vec![7; 32],
        key: vec![key; 32],
        serial: "5f".to_owned(),
        name: name.to_owned(),
    };
    match world.apply(Op::UseToken(op)) {
        Answer::Applied(applied) => applied.token.expect("the token").name,
        Answer::Refused(refused) => refused.message,
    }
}

fn join(world: &mut World, name: &str, key: u8) {
    assert_eq!(enrol(world, "t-1", name, key), name);
    world.join(name, "office");
}

#[track_caller]
fn assert_refused(world: &mut World, name: &str, why: &str) {
    let said = enrol(world, "t-1", name, 99);
    assert!(said.contains(why), "{name}: {said}");
}

/// What the leader commits for a certificate of the zone `sin` that the state does not know.
pub(crate) fn recovery(id: &str, prober: &str) -> Op {
    let labels = [("zone".to_owned(), "sin".to_owned())].into();
    let terms = Some(Invitation { labels, ..Invitation::default() });
    let invitation = Some(CertifiedInvitation { id: id.to_owned(), terms });
    Op::RecoverInvitation(RecoverInvitation { prober: prober.to_owned(), invitation })
}

pub(crate) fn revocation(what: &str, kind: &str) -> Op {
    Op::Revoke(Revoke { what: what.to_owned(), kind: kind.to_owned(), ..Revoke::default() })
}

fn has_ticket(world: &World, prober: &str) -> bool {
    world.state.alerts.iter().any(|alert| format!("{}/{}", alert.slo, alert.rule).contains(prober))
}

#[test]
fn invitation_works_once_and_takes_no_name_in_use() {
    let mut world = with_pool(0);
    world.apply(creation("t-2", "anna", None));

    assert_refused(&mut world, "home", "is in use");
    assert_refused(&mut world, "anna", "is in use");
    assert_refused(&mut world, "../x", "is not a name");
    assert_eq!(enrol(&mut world, "t-1", "vps", 1), "vps");
    assert_eq!(enrol(&mut world, "t-1", "other", 1), "vps", "a retry after a lost answer");
    assert_refused(&mut world, "second", "works once");
}

#[test]
fn terms_hold_for_as_long_as_the_certificate() {
    let mut world = with_pool(2);
    enrol(&mut world, "t-1", "vps", 1);
    enrol(&mut world, "t-1", "gone", 2);
    world.time_us += 20 * 24 * HOUR;
    world.apply(Op::RecordIssue(RecordIssue { name: "vps".to_owned(), ..Default::default() }));
    world.time_us += 20 * 24 * HOUR;

    world.apply(invitation("t-2", Invitation { kubernetes_secrets: true, ..Default::default() }));
    world.join("vps", "office");

    assert_refused(&mut world, "late", "has expired");
    assert_eq!(world.state.probers.get("vps").expect("joined").labels["zone"], "sin");
    assert_eq!(enrol(&mut world, "t-2", "gone", 3), "gone");
    for (name, gets) in [("vps", false), ("gone", true), ("home", true)] {
        assert_eq!(invited::gets_kubernetes_secrets(&world.state, name), gets, "{name}");
    }
}

#[test]
fn recovered_invitation_binds_its_prober_and_admits_no_other() {
    for (mut world, why) in [(World::new(), "is not known"), (with_pool(0), "works once")] {
        world.apply(recovery("t-1", "vps"));
        world.join("vps", "office");

        assert_eq!(world.state.probers.get("vps").expect("joined").labels["zone"], "sin");
        assert!(!invited::gets_kubernetes_secrets(&world.state, "vps"));
        assert_refused(&mut world, "second", why);
    }
}

#[test]
fn ordinary_token_ends_the_terms_only_after_a_revocation() {
    let mut world = with_pool(0);
    join(&mut world, "vps", 1);

    for (id, is_bound) in [("t-2", true), ("t-3", false)] {
        world.apply(creation(id, "vps", None));
        enrol(&mut world, id, "", 2);
        assert_eq!(invited::terms(&world.state, "vps").is_some(), is_bound, "{id}");
        world.apply(revocation("vps", ""));
    }
}

#[test]
fn pool_has_no_more_probers_at_a_time_than_its_number() {
    let mut world = with_pool(2);
    join(&mut world, "vm", 1);
    assert_eq!(enrol(&mut world, "t-1", "vm", 2), "vm-020202");
    assert_refused(&mut world, "third", "is full");
    world.join("vm-020202", "sin");

    world.leave(&["vm"]);
    join(&mut world, "third", 3);
    world.join("vm", "sin");

    assert!(!world.state.probers.get("vm").expect("known").alive);
}

#[test]
fn only_the_last_prober_of_a_pool_gets_a_ticket() {
    let mut world = with_pool(2);
    join(&mut world, "vm-1", 1);
    join(&mut world, "vm-2", 2);
    world.put(vec![probe("web", 60 * S)]);

    for (name, is_missed) in [("vm-1", false), ("vm-2", true)] {
        world.leave(&[name]);
        world.pass(601 * S);
        assert_eq!(has_ticket(&world, name), is_missed, "{name}");
        assert_eq!(world.state.probers.get(name).is_some(), is_missed, "{name}");
    }
    join(&mut world, "vm-3", 3);

    assert!(!has_ticket(&world, "vm-2"));
    assert_eq!(world.account().unexplained, 0);
}

#[test]
fn revoked_probers_leave_without_a_ticket() {
    for (kind, is_missed) in [("", true), (invitations::WITH_PROBERS, false)] {
        let mut world = with_pool(2);
        join(&mut world, "vps", 1);

        world.apply(revocation("t-1", kind));
        world.leave(&["vps"]);
        world.pass(601 * S);

        assert_refused(&mut world, "next", "was revoked");
        assert_eq!(has_ticket(&world, "vps"), is_missed, "{kind}");
    }
}

#[test]
fn single_host_keeps_its_name_for_a_year() {
    let mut world = with_pool(0);
    enrol(&mut world, "t-1", "vps", 1);

    for (id, is_kept) in [("t-2", true), ("t-3", false)] {
        world.time_us += 200 * 24 * HOUR;
        world.apply(invitation(id, Invitation::default()));
        assert_eq!(invited::is_bound(&world.state, "vps", "t-1"), is_kept, "{id}");
    }
}

#[test]
fn invitation_for_a_name_replaces_only_a_disconnected_prober() {
    let mut world = with_pool(0);
    join(&mut world, "vps", 1);
    world.apply(invitation("t-2", Invitation { name: "vps".to_owned(), ..Default::default() }));
    let said = enrol(&mut world, "t-2", "host", 2);
    assert!(said.contains("is connected"), "{said}");
    world.leave(&["vps"]);

    assert_eq!(enrol(&mut world, "t-2", "host", 2), "vps");

    assert!(invited::is_bound(&world.state, "vps", "t-2"));
}

#[test]
fn revoked_invitation_outlasts_the_certificate_of_a_replaced_prober() {
    let mut world = with_pool(0);
    enrol(&mut world, "t-1", "vps", 1);
    world.apply(revocation("t-1", invitations::WITH_PROBERS));
    world.apply(invitation("t-2", Invitation { name: "vps".to_owned(), ..Default::default() }));
    enrol(&mut world, "t-2", "host", 2);

    for (id, is_kept) in [("t-3", true), ("t-4", false)] {
        for days in [200, 2] {
            world.time_us += days * 24 * HOUR;
            world.apply(Op::Tick(Tick {}));
        }
        world.apply(invitation(id, Invitation::default()));
        assert_eq!(world.state.tokens.get("t-1").is_some(), is_kept, "{id}");
    }
}
