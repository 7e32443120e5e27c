//! Pasted tokens and `cluster grow` lines in revocations, and their repair at the upgrade.

use probity_core::restore::into_new_cluster;
use probity_core::{COMMAND_VERSION, access, token_text};
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result as Answer;
use probity_proto::v1::*;

use crate::common::{HOUR, World};
use crate::invitations::revocation;

const ID: &str = "t-1a2b3c4d";
const PAIRED: &str = "t-1a2b3c4d-c";
const SECRET: &str = "q7Zk-Xw3_LmP0aRt9VbNcE5yHs2JdGf8UoIi4TxKe1A";

/// A cluster with a `cluster grow` line, and an unrelated token.
fn with_grow_line(version: u32) -> World {
    let mut world = World::at_version(version);
    for (id, invitation) in
        [(ID, Some(Invitation::default())), (PAIRED, None), ("t-1a2b0000", None)]
    {
        let token = TokenRecord {
            id: id.to_owned(),
            hash: vec![7; 32],
            r#use: TokenUse::Enrol.into(),
            name: "b".to_owned(),
            invitation,
            ..TokenRecord::default()
        };
        world.apply(Op::CreateToken(CreateToken { token: Some(token), valid_us: HOUR as u64 }));
    }
    world
}

fn enrolment(id: &str) -> UseToken {
    UseToken { id: id.to_owned(), hash: vec![7; 32], name: "vps".to_owned(), ..UseToken::default() }
}

fn upgrade(world: &mut World) {
    world.apply(Op::SetClusterVersion(SetClusterVersion { version: COMMAND_VERSION }));
}

fn revoked_ids(world: &World) -> Vec<&str> {
    world.state.tokens.iter().filter(|t| t.revoked_at_us != 0).map(|t| t.id.as_str()).collect()
}

fn stores_secret(world: &World) -> bool {
    let mut rows = world.state.rows();
    rows.any(|(_, key, value)| {
        format!("{key}{}", String::from_utf8_lossy(&value)).contains(&SECRET[10..30])
    })
}

fn pasted_forms() -> Vec<String> {
    let root = "ab".repeat(32);
    vec![
        format!("probity-login-{ID}.{SECRET}"),
        format!("probity-annotate-{ID}.{SECRET}\n"),
        format!("Authorization: Bearer probity-read-{ID}.{SECRET}"),
        format!("probity join https://example.com/ probity-join-{ID}.{SECRET}.{root} --name b"),
        format!("“{ID}.{SECRET}”"),
        format!("robity-login-{ID}.{SECRET}"),
        format!("probity-login-{ID}{SECRET}"),
        format!("probity-login-{ID}.\n  {SECRET}"),
        format!("probity-login-{ID}.{}", &SECRET[..30]),
        format!("probity-login-t-1a2b3c4.{SECRET}"),
        format!("probity-login-t-1ab23c4d.{SECRET}"),
        format!("probity-login-t1a2b3c4d.{SECRET}"),
        format!("PROBITY-LOGIN-T-1A2B3C4D.{SECRET}"),
    ]
}

#[test]
fn names_and_ids_are_not_taken_for_tokens() {
    for text in [
        ID,
        PAIRED,
        "probity-read-replica.example.com",
        "host-20240101.example.com",
        "Prod-EU-West-Frankfurt-Host-20240101",
        "t-1a2b3c4d.[redacted]",
        &format!("see https://example.com/document/{SECRET}/edit, Jürgen"),
    ] {
        assert_eq!(token_text::find(text).count(), 0, "{text}");
        assert_eq!(token_text::redact(text), text);
    }
}

#[test]
fn either_id_revokes_the_whole_grow_line() {
    for (what, kind) in [(ID, ""), (ID, "invitation"), (PAIRED, "")] {
        let mut world = with_grow_line(COMMAND_VERSION);

        world.apply(revocation(what, kind));

        assert_eq!(revoked_ids(&world), [ID, PAIRED], "{what} {kind}");
        for id in [ID, PAIRED] {
            let result = world.apply(Op::UseToken(enrolment(id)));
            let is_revoked = matches!(&result, Answer::Refused(r) if r.message.contains("revoked"));
            assert!(is_revoked, "{result:?}");
        }
    }
}

#[test]
fn half_revoked_grow_line_is_rejected_before_the_upgrade_and_revoked_by_it() {
    for (what, other) in [(ID, PAIRED), (PAIRED, ID)] {
        let mut world = with_grow_line(5);
        world.state.tokens.get_mut(what).expect("a token").revoked_at_us = world.time_us;

        let checked = access::check_request(&world.state, &enrolment(other), world.time_us);
        upgrade(&mut world);

        assert!(checked.is_err_and(|refused| refused.message.contains("was revoked")), "{what}");
        assert_eq!(revoked_ids(&world), [ID, PAIRED]);
    }
}

#[test]
fn upgrade_revokes_and_redacts_pasted_tokens() {
    for text in pasted_forms() {
        let in_reason =
            Revoke { what: "anna".to_owned(), reason: text.clone(), kind: String::new() };
        for op in [revocation(&text, ""), Op::Revoke(in_reason)] {
            let mut world = with_grow_line(5);
            world.apply(op);
            assert!(stores_secret(&world), "{text}");

            upgrade(&mut world);

            assert_eq!(revoked_ids(&world), [ID, PAIRED], "{text}");
            assert!(!stores_secret(&world), "{text}");
            assert_eq!(world.state.revocations.len(), 1, "{text}");
        }
    }
}

#[test]
fn upgrade_completes_revocations_that_were_taken_for_names() {
    let mut world = with_grow_line(6);
    for text in [&format!("Token/{ID}"), "serial=0A1B", "serial=none", "Token/t-99999999"] {
        world.apply(revocation(text, ""));
    }
    assert!(revoked_ids(&world).is_empty());

    upgrade(&mut world);

    assert_eq!(revoked_ids(&world), [ID, PAIRED]);
    assert!(access::is_revoked(&world.state, "anna", 0, 0, "0a1b", &[]));
    assert_eq!(world.state.revocations.prefix("serial/").count(), 1);
}

#[test]
fn upgrade_revokes_an_id_only_if_it_is_a_word_of_the_revoked_name() {
    for (text, is_revoked) in
        [(format!("token {ID} for b"), true), (format!("{ID}.example.com"), false)]
    {
        let mut world = with_grow_line(6);
        world.apply(revocation(&text, ""));

        upgrade(&mut world);

        assert_eq!(revoked_ids(&world).contains(&ID), is_revoked, "{text}");
    }
}

#[test]
fn upgrade_redacts_unknown_tokens_and_stored_errors() {
    for kind in ["name", "invitation"] {
        let mut world = with_grow_line(5);
        let op = Some(revocation(&format!("probity-read-t-99999999.{SECRET}"), kind));
        world.command(Command { request_id: "r-1".to_owned(), op, ..Command::default() });
        assert!(stores_secret(&world), "{kind}");

        upgrade(&mut world);

        assert!(!stores_secret(&world), "{kind}");
        assert!(revoked_ids(&world).is_empty(), "{kind}");
    }
}

#[test]
fn restore_of_an_older_backup_revokes_and_redacts_pasted_tokens() {
    let mut world = with_grow_line(5);
    world.apply(revocation(&pasted_forms()[0], ""));
    let member = MemberRecord { id: 1, max_command_version: COMMAND_VERSION, ..Default::default() };

    into_new_cluster(&mut world.state, world.index, "c2", member, world.time_us).expect("restored");

    assert_eq!(revoked_ids(&world), [ID, PAIRED]);
    assert!(!stores_secret(&world));
}
