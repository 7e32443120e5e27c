//! Tests the checks of requests for tokens, renewals and revocations.

use probity_rpc::tls::Certified;

use super::*;

#[test]
fn revocation_kind_is_explicit_or_guessed_from_the_text() {
    let read = |what: &str, kind: &str| {
        to_revocation(RevokeRequest {
            what: what.to_owned(),
            kind: kind.to_owned(),
            ..RevokeRequest::default()
        })
        .map(|r| (r.what, r.kind))
        .map_err(|s| s.message().to_owned())
    };
    let long = "5f0c5f0c5f0c5f0c";
    for (what, kind, wanted) in [
        ("e1", "", ("e1", "")),
        ("t-12345678", "", ("t-12345678", "")),
        ("5F:0C", "", ("5f0c", "serial")),
        ("5F0C5F0C5F0C5F0C", "", (long, "serial")),
        (&format!("00{long}"), "", (long, "serial")),
        ("1", "serial", ("01", "serial")),
        ("0A1", "serial", ("a1", "serial")),
        (long, "name", (long, "name")),
        ("cafe", "", ("cafe", "")),
        ("serial=0A1\n", "", ("a1", "serial")),
    ] {
        assert_eq!(
            read(what, kind),
            Ok((wanted.0.to_owned(), wanted.1.to_owned())),
            "{what} {kind}"
        );
    }
    assert!(read("edge-1", "serial").is_err_and(|m| m.contains("is not a serial number")));
    assert!(read("e1", "prober").is_err_and(|m| m.contains("invalid kind")));
}

#[test]
fn renewal_that_would_not_last_longer_is_refused() {
    let own = |not_after_s: i64, lifetime_s: i64| Certified {
        name: "e1".to_owned(),
        grants: Vec::new(),
        hosts: Vec::new(),
        serial: String::new(),
        issuer_serials: Vec::new(),
        not_before_s: 0,
        not_after_s,
        lifetime_s,
        invitation: None,
        revocation_id: 0,
    };
    assert!(
        !would_not_last_longer(&own(1_000, 1_000), 100_000, 700),
        "an issuer with a long validity"
    );
    assert!(
        !would_not_last_longer(&own(1_000, 1_000), 1_200, 700),
        "the issuer expires soon, but a renewal still lasts longer"
    );
    assert!(
        would_not_last_longer(&own(1_200, 1_000), 1_200, 800),
        "issuer and certificate expire together"
    );
    assert!(!would_not_last_longer(&own(1_000, 1_000), 2_000, 10), "an early renewal");
}

#[test]
fn token_requests_are_checked() {
    let asked = |name: &str, kind: TokenUse, grants: &[&str], hosts: &[&str], valid_s: u64| {
        check_token_request(&CreateTokenRequest {
            r#use: kind as i32,
            name: name.to_owned(),
            grants: grants.iter().map(|g| (*g).to_owned()).collect(),
            hosts: hosts.iter().map(|h| (*h).to_owned()).collect(),
            valid_us: valid_s * 1_000_000,
            ..CreateTokenRequest::default()
        })
        .map_err(|s| s.message().to_owned())
    };
    use TokenUse::{Annotate, Enrol, Read};
    for fine in [
        asked("e1", Enrol, &["prober"], &[], 60),
        asked("c4", Enrol, &["coordinator"], &["c4.example.com", "10.0.0.4"], 60),
        asked("me@example.com", Enrol, &["viewer", "operator:shop", "chaos:shop"], &[], 60),
        asked("grafana", Read, &["viewer:shop"], &[], 86_400 * 365),
        asked("ci", Annotate, &["annotator:shop"], &[], 86_400 * 365),
    ] {
        assert!(fine.is_ok(), "{fine:?}");
    }
    for (bad, why) in [
        (asked("", Enrol, &["prober"], &[], 60), "is not a name"),
        (asked("../x", Enrol, &["prober"], &[], 60), "is not a name"),
        (asked("e1", Enrol, &[], &[], 60), "no role"),
        (asked("e1", Enrol, &["root"], &[], 60), "invalid role"),
        (asked("e1", Enrol, &["prober", "admin"], &[], 60), "has exactly one role"),
        (asked("e1", Read, &["prober"], &[], 60), "cannot have the role prober"),
        (asked("ci", Read, &["annotator"], &[], 60), "cannot have the role annotator"),
        (asked("ci", Annotate, &["operator"], &[], 60), "expected annotator"),
        (asked("e1", Enrol, &["prober"], &["h"], 60), "has hosts"),
        (asked("c4", Enrol, &["coordinator"], &[], 60), "has hosts"),
        (asked("e1", Enrol, &["prober"], &[], 0), "1 s to 7 days"),
        (asked("e1", Enrol, &["prober"], &[], 86_400 * 8), "1 s to 7 days"),
    ] {
        let said = bad.expect_err(why);
        assert!(said.contains(why), "{why:?} is not in {said:?}");
    }
}

#[test]
fn only_pools_and_chosen_lifetimes_differ_from_a_year() {
    for (pool, stored_days, days) in
        [(None, 0, 365), (None, 30, 30), (Some(0), 30, 365), (Some(5), 30, 30)]
    {
        let token = TokenRecord {
            invitation: pool.map(|pool| Invitation { pool, ..Invitation::default() }),
            lifetime_us: stored_days * 86_400_000_000,
            ..TokenRecord::default()
        };
        assert_eq!(lifetimes::of_token(&token).as_secs() / 86_400, days, "{token:?}");
    }
}
