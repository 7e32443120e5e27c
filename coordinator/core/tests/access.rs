//! Tokens and revocations in the replicated state.

use std::collections::BTreeMap;

use probity_core::audit::AUDIT_KEPT;
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result as Answer;
use probity_proto::v1::*;

use crate::common;
use crate::common::{HOUR, S, World};

fn create(world: &mut World, id: &str, kind: TokenUse, valid_us: i64) -> Answer {
    let token = TokenRecord {
        id: id.to_owned(),
        hash: vec![7; 32],
        r#use: kind as i32,
        name: "e1".to_owned(),
        grants: vec!["prober".to_owned()],
        ..TokenRecord::default()
    };
    world.apply(Op::CreateToken(CreateToken { token: Some(token), valid_us: valid_us as u64 }))
}

fn enrol(world: &mut World, id: &str, hash: u8, key: u8) -> Result<TokenRecord, String> {
    let op = UseToken {
        id: id.to_owned(),
        hash: vec![hash; 32],
        key: vec![key; 32],
        serial: "5f".to_owned(),
        name: String::new(),
    };
    match world.command(Command {
        version: 1,
        origin: "10.0.0.1:5".to_owned(),
        op: Some(Op::UseToken(op)),
        ..Command::default()
    }) {
        Answer::Applied(applied) => Ok(*applied.token.expect("the token")),
        Answer::Refused(refused) => Err(refused.message),
    }
}

fn revoke(world: &mut World, what: &str) -> String {
    revoke_as(world, what, "")
}

fn revoke_as(world: &mut World, what: &str, kind: &str) -> String {
    match world.apply(Op::Revoke(Revoke {
        what: what.to_owned(),
        reason: "lost".to_owned(),
        kind: kind.to_owned(),
    })) {
        Answer::Applied(applied) => applied.name,
        Answer::Refused(refused) => refused.message,
    }
}

#[test]
fn token_works_once_until_it_expires_or_is_revoked() {
    let mut world = World::new();
    let Answer::Applied(_) = create(&mut world, "t-1", TokenUse::Enrol, HOUR) else {
        panic!("the token was refused")
    };
    assert!(
        enrol(&mut world, "t-1", 8, 1)
            .expect_err("a wrong secret")
            .contains("is not known here, or its secret is wrong")
    );
    assert!(
        enrol(&mut world, "t-2", 7, 1)
            .expect_err("an unknown id")
            .contains("is not known here, or its secret is wrong")
    );
    assert_eq!(enrol(&mut world, "t-1", 7, 1).expect("the first use").name, "e1");
    assert!(enrol(&mut world, "t-1", 7, 1).is_ok(), "the same key after a lost answer");
    let message = enrol(&mut world, "t-1", 7, 2).expect_err("another key");
    assert!(message.contains("token t-1 was used already, from 10.0.0.1:5"), "{message}");
    world.time_us += HOUR;
    assert!(
        enrol(&mut world, "t-1", 7, 1)
            .expect_err("a retry after an hour")
            .contains("was used already")
    );

    // A retry does not extend the time for retries, and no retry works after a revocation.
    create(&mut world, "t-6", TokenUse::Enrol, HOUR);
    for _ in 0..2 {
        assert!(enrol(&mut world, "t-6", 7, 1).is_ok());
        world.time_us += 10 * 60 * S;
    }
    assert!(
        enrol(&mut world, "t-6", 7, 1)
            .expect_err("a retry after 20 minutes")
            .contains("was used already")
    );
    for what in ["t-7", "e1"] {
        let id = format!("t-{what}");
        create(&mut world, &id, TokenUse::Enrol, HOUR);
        assert!(enrol(&mut world, &id, 7, 1).is_ok());
        world.time_us += S;
        revoke(&mut world, if what == "e1" { what } else { &id });
        assert!(
            enrol(&mut world, &id, 7, 1)
                .expect_err("revoked after its use")
                .contains("was revoked"),
            "{what}"
        );
    }

    create(&mut world, "t-3", TokenUse::Enrol, 60 * S);
    world.time_us += 60 * S;
    assert!(
        enrol(&mut world, "t-3", 7, 1).expect_err("too late").contains("token t-3 has expired")
    );
    create(&mut world, "t-4", TokenUse::Read, HOUR);
    assert!(
        enrol(&mut world, "t-4", 7, 1).expect_err("a read token").contains("is not known here")
    );
    create(&mut world, "t-5", TokenUse::Enrol, HOUR);
    assert_eq!(revoke(&mut world, "t-5"), "token");
    assert!(enrol(&mut world, "t-5", 7, 1).expect_err("revoked").contains("token t-5 was revoked"));
    assert!(
        matches!(create(&mut world, "t-5", TokenUse::Enrol, HOUR), Answer::Refused(_)),
        "the id of a revoked token cannot be used again"
    );
}

#[test]
fn revocation_covers_a_name_or_a_serial_number() {
    let mut world = World::new();
    let before = world.state.meta().access_revision;
    assert_eq!(revoke(&mut world, "edge-1"), "name");
    assert_eq!(revoke(&mut world, "5f0c5f0c5f0c5f0c5f0c"), "serial");
    let error = revoke(&mut world, "");
    assert!(error.starts_with("expected a name, a serial number or the id of a token"), "{error}");
    assert_eq!(world.state.meta().access_revision, before + 2);
    // Other certificate authorities may issue short serial numbers, and a name may look like a long
    // one. The stated kind decides in such cases.
    assert_eq!(revoke_as(&mut world, "01", "serial"), "serial");
    assert_eq!(revoke_as(&mut world, "deadbeefdeadbeef", "name"), "name");
    let subjects: Vec<&str> = world.state.revocations.iter().map(|r| r.subject.as_str()).collect();
    assert_eq!(
        subjects,
        ["name/deadbeefdeadbeef", "name/edge-1", "serial/01", "serial/5f0c5f0c5f0c5f0c5f0c"]
    );
    let audit: Vec<(String, String)> =
        world.state.audit.iter().map(|a| (a.action.clone(), a.subject.clone())).collect();
    assert!(audit.contains(&("revoke".to_owned(), "Certificate/edge-1".to_owned())), "{audit:?}");
}

fn revoked_ids(world: &World) -> Vec<&str> {
    let revoked = world.state.tokens.iter().filter(|token| token.revoked_at_us != 0);
    revoked.map(|token| token.id.as_str()).collect()
}

#[test]
fn revoked_name_loses_its_tokens_of_each_kind_but_not_a_later_one() {
    let mut world = World::new();
    create(&mut world, "t-1", TokenUse::Enrol, HOUR);
    create(&mut world, "t-2", TokenUse::Read, HOUR);
    create(&mut world, "t-3", TokenUse::Annotate, HOUR);
    create(&mut world, "t-4", TokenUse::Login, HOUR);
    revoke(&mut world, "e2");
    assert_eq!(revoked_ids(&world), [""; 0], "after the revocation of another name");

    revoke(&mut world, "e1");
    create(&mut world, "t-5", TokenUse::Enrol, HOUR);

    assert_eq!(revoked_ids(&world), ["t-1", "t-2", "t-3", "t-4"]);
    assert!(enrol(&mut world, "t-5", 7, 1).is_ok());
}

#[test]
fn upgrade_revokes_the_tokens_that_a_revoked_name_has_kept() {
    let mut world = World::at_version(7);
    create(&mut world, "t-1", TokenUse::Read, HOUR);
    revoke(&mut world, "e1");
    world.time_us += S;
    create(&mut world, "t-2", TokenUse::Read, HOUR);
    assert_eq!(revoked_ids(&world), [""; 0], "as in 0.7.0");

    world.apply(Op::SetClusterVersion(SetClusterVersion { version: 8 }));

    assert_eq!(revoked_ids(&world), ["t-1"]);
}

/// A certificate can be revoked while its renewal is admitted but not yet committed, or right after
/// the commit. In both cases, the renewal must not survive.
#[test]
fn renewal_does_not_survive_a_revocation() {
    let renew = |world: &mut World, serial: &str, not_before_s: i64| {
        let shown_issuers = vec!["1551".to_owned()];
        let op = RecordIssue {
            name: "e1".to_owned(),
            serial: "60".to_owned(),
            shown_serial: serial.to_owned(),
            shown_issuers,
            shown_not_before_s: not_before_s,
            ..RecordIssue::default()
        };
        match world.apply(Op::RecordIssue(op)) {
            Answer::Applied(applied) => Ok((applied.owed_since_us, applied.name_revoked_us)),
            Answer::Refused(refused) => Err(refused.message),
        }
    };
    let mut world = World::new();
    let early = world.time_us / S;
    // `owed_since_us` is the time of the entry. A later revocation of the name covers a certificate
    // that begins at that time.
    assert_eq!(renew(&mut world, "5f", early), Ok((world.state.now(), 0)));
    world.time_us += 10 * S;
    let revoked_at = world.time_us;
    assert_eq!(revoke(&mut world, "e1"), "name");
    for not_before in [early, revoked_at / S] {
        assert!(
            renew(&mut world, "5f", not_before)
                .expect_err("revoked after it was issued")
                .contains("was revoked")
        );
    }
    world.time_us += 10 * S;
    assert_eq!(
        renew(&mut world, "61", revoked_at / S + 1),
        Ok((world.state.now(), revoked_at)),
        "enrolled again after the revocation"
    );
    for serial in ["61", "1551"] {
        revoke_as(&mut world, serial, "serial");
        let now_s = world.time_us / S;
        assert!(
            renew(&mut world, "61", now_s)
                .expect_err("revoked by serial number")
                .contains("was revoked"),
            "{serial}"
        );
    }
    let renewals = world.state.audit.iter().filter(|a| a.action == "renew").count();
    assert_eq!(renewals, 2, "a refused renewal has no audit record");
}

#[test]
fn audit_record_has_actor_credential_and_origin() {
    let mut world = World::new();
    let base_revision = world.state.meta().resource_revision;
    let put = vec![common::probe("a", S)];
    world.command(Command {
        version: 1,
        actor: "me".to_owned(),
        origin: "10.0.0.9:1234".to_owned(),
        credential: "certificate 5f".to_owned(),
        op: Some(Op::ApplyResources(ApplyResources {
            base_revision,
            put,
            ..ApplyResources::default()
        })),
        ..Command::default()
    });
    let last = world.state.audit.iter().next_back().expect("a record");
    assert_eq!(
        (last.actor.as_str(), last.origin.as_str(), last.credential.as_str()),
        ("me", "10.0.0.9:1234", "certificate 5f")
    );
    assert_eq!(
        (last.namespace.as_str(), last.action.as_str(), last.subject.as_str()),
        ("default", "created", "Probe/a")
    );
    assert!(last.before_json.is_empty() && !last.after_json.is_empty());

    create(&mut world, "t-1", TokenUse::Enrol, HOUR);
    enrol(&mut world, "t-1", 7, 1).expect("enrolled");
    let last = world.state.audit.iter().next_back().expect("a record");
    assert_eq!(
        (last.actor.as_str(), last.action.as_str(), last.subject.as_str()),
        ("e1", "enrol", "Certificate/e1")
    );
    // Audit records contain neither the secret nor its hash.
    assert!(world.state.audit.iter().all(|a| !a.after_json.contains("0707")));

    let huge = Resource { document_json: "ä".repeat(40_000), ..common::probe("b", S) };
    world.put(vec![huge]);
    let last = world.state.audit.iter().next_back().expect("a record");
    assert!(
        last.after_json.ends_with("... (80000 bytes)\"") && last.after_json.len() < 200,
        "{}",
        last.after_json.len()
    );
}

#[test]
fn audit_of_a_namespace_survives_many_changes_in_another() {
    let mut world = World::new();
    let mut change = |namespace: &str, name: &str, count: usize| {
        let receiver = |n: usize| Resource {
            kind: "Receiver".to_owned(),
            namespace: namespace.to_owned(),
            name: format!("{name}-{n}"),
            ..Resource::default()
        };
        let put = (0..count).map(receiver).collect();
        world.apply(Op::ApplyResources(ApplyResources { put, ..ApplyResources::default() }));
        let mut kept = BTreeMap::<String, Vec<String>>::new();
        for record in world.state.audit.iter() {
            kept.entry(record.namespace.clone()).or_default().push(record.subject.clone());
        }
        kept
    };
    change("search", "old", 100);
    let first = change("shop", "old", 1);
    // `World` checks that the index is the same as after a restart.
    let kept = change("shop", "new", 3 * AUDIT_KEPT);
    assert_eq!((&kept[""], &kept["search"]), (&first[""], &first["search"]));
    assert_eq!(kept.values().map(Vec::len).sum::<usize>(), AUDIT_KEPT);
    assert_eq!(kept["shop"].last(), Some(&format!("Receiver/new-{}", 3 * AUDIT_KEPT - 1)));
    assert!(!kept["shop"].contains(&"Receiver/old-0".to_owned()), "the oldest one of shop is gone");
    // Two large namespaces share the space.
    let kept = change("search", "new", 3 * AUDIT_KEPT);
    assert!(kept["shop"].len().abs_diff(kept["search"].len()) <= 1, "{:?}", kept["shop"].len());

    // Every user with a role in one namespace may halt all faults.
    for n in 0..AUDIT_KEPT {
        let op = Some(Op::SetHalt(SetHalt { reason: n.to_string() }));
        probity_core::apply(&mut world.state, 1, &Command { op, ..Command::default() });
    }
    let first = world.state.audit.iter().next().expect("a record");
    assert_eq!(first.action, "init", "halts do not remove other records of the cluster");
}
