use super::*;

fn caller(grants: &[&str]) -> Caller {
    let grants = grants.iter().map(|g| Grant::parse(g).expect("a grant")).collect();
    Caller { name: "me".to_owned(), grants, credential: Credential::Absent, origin: String::new() }
}

/// Returns the names of all gRPC methods in `api.proto`, such as `Operator/Apply`. A test uses the
/// list to check that each method has an access rule.
fn methods() -> Vec<String> {
    let dir = env!("CARGO_MANIFEST_DIR");
    let set = protox::compile(
        [format!("{dir}/schema/api.proto")],
        [format!("{dir}/schema"), format!("{dir}/../schema")],
    )
    .expect("the schema");
    let services = set.file.into_iter().flat_map(|f| f.service);
    services
        .flat_map(|s| {
            s.method
                .iter()
                .map(|m| format!("{}/{}", s.name.clone().unwrap_or_default(), m.name()))
                .collect::<Vec<_>>()
        })
        .collect()
}

#[test]
fn every_method_has_one_row() {
    let mut methods = methods();
    let mut rows: Vec<String> = RULES.iter().map(|r| r.method.to_owned()).collect();
    methods.sort();
    rows.sort();
    assert_eq!(rows, methods, "RULES in access.rs must have one row for each method of api.proto");
}

/// Expected access by method and role, written by hand from docs/reference/security.md.
#[test]
fn access_by_method_and_role_is_as_documented() {
    let roles = "coordinator prober viewer operator chaos admin viewer:shop operator:shop \
                 chaos:shop admin:shop annotator annotator:shop";
    let roles: Vec<&str> = roles.split(' ').collect();
    let table = [
        //                        coord prob view oper chaos admin | v:s o:s c:s a:s | ann a:s
        ("Fleet/Session", "        .     y    .    .    .     .       .   .   .   .    .   . "),
        ("Tunnel/Open", "          .     y    .    .    .     .       .   .   .   .    .   . "),
        ("Peer/Deliver", "         y     .    .    .    .     .       .   .   .   .    .   . "),
        ("Peer/Identify", "        y     .    .    .    .     y       .   .   .   .    .   . "),
        ("Peer/Form", "            y     .    .    .    .     .       .   .   .   .    .   . "),
        ("Peer/Relay", "           y     .    .    .    .     .       .   .   .   .    .   . "),
        ("Peer/ReportLateSend", "  y     .    .    .    .     .       .   .   .   .    .   . "),
        ("Peer/Vouch", "           .     y    .    .    .     .       .   .   .   .    .   . "),
        ("Peer/ReadSecret", "      .     y    .    .    .     .       .   .   .   .    .   . "),
        ("Operator/Diagnose", "    .     .    y    y    y     y       y   y   y   y    .   . "),
        ("Operator/AnnounceStop", ".     .    .    .    .     y       .   .   .   .    .   . "),
        ("Operator/RepairCluster", ".     .    .    .    .     y       .   .   .   .    .   . "),
        ("Operator/Apply", "       .     .    .    y    .     y       .   y   .   y    .   . "),
        ("Operator/Delete", "      .     .    .    y    .     y       .   y   .   y    .   . "),
        ("Operator/Read", "        .     .    y    y    y     y       y   y   y   y    .   . "),
        ("Operator/Watch", "       .     .    y    y    y     y       y   y   y   y    .   . "),
        ("Operator/DecideGameDay", ".    .    .    .    y     y       .   .   y   y    .   . "),
        ("Operator/ReportObserved", ".   .    .    .    y     y       .   .   y   y    .   . "),
        ("Operator/StartGameDay", ".     .    .    .    y     y       .   .   y   y    .   . "),
        ("Operator/NoteGameDay", ".     .    .    y    y     y       .   y   y   y    .   . "),
        ("Operator/ContinueGameDay", ".     .    .    .    y     y       .   .   y   y    .   . "),
        ("Operator/AbortGameDay", ".     .    .    y    y     y       .   y   y   y    .   . "),
        ("Operator/Halt", "        .     .    .    y    y     y       .   y   y   y    .   . "),
        ("Operator/LiftHalt", "    .     .    .    .    y     y       .   .   .   .    .   . "),
        ("Operator/StartDrill", "  .     .    .    .    y     y       .   .   y   y    .   . "),
        ("Operator/AbortDrill", "  .     .    .    y    y     y       .   y   y   y    .   . "),
        ("Operator/InitCluster", " .     .    .    .    .     y       .   .   .   .    .   . "),
        ("Operator/RemoveProber", ".     .    .    y    .     y       .   .   .   .    .   . "),
        ("Operator/Annotate", "    .     .    .    y    y     y       .   y   y   y     y   y "),
        ("Operator/SilenceAlerts", ".    .    .    y    .     y       .   y   .   y    .   . "),
        ("Operator/EndSilence", "   .     .    .    y    .     y       .   y   .   y    .   . "),
        ("Operator/Invite", "      .     .    .    .    .     y       .   .   .   .    .   . "),
        ("Operator/DescribeHost", "y     .    .    .    .     y       .   .   .   .    .   . "),
        ("Access/Enrol", "         y     y    y    y    y     y       y   y   y   y    y   y "),
        ("Access/Renew", "         y     y    y    y    y     y       y   y   y   y    y   y "),
        ("Access/CreateToken", "   .     .    .    .    .     y       .   .   .   .    .   . "),
        ("Access/Revoke", "        .     .    .    .    .     y       .   .   .   .    .   . "),
    ];
    for (method, row) in table {
        let rule = rule_of(&format!("/probity.v1.{method}")).expect("a row");
        let wanted: Vec<&str> = row.split_whitespace().collect();
        assert_eq!(wanted.len(), roles.len(), "{method}");
        for (role, wanted) in roles.iter().zip(wanted) {
            assert_eq!(caller(&[role]).admitted(rule).is_ok(), wanted == "y", "{method} by {role}");
            // A grant for one namespace gives no access to another namespace.
            if rule.scope == Scope::Namespace {
                let elsewhere = wanted == "y" && !role.contains(':');
                assert_eq!(
                    caller(&[role]).admitted_in(rule, "search").is_ok(),
                    elsewhere,
                    "{method} by {role} in search"
                );
                assert_eq!(
                    caller(&[role]).admitted_in(rule, "shop").is_ok(),
                    wanted == "y",
                    "{method} by {role} in shop"
                );
            }
        }
    }
}

#[test]
fn each_rule_needs_a_role_and_allows_one() {
    for rule in RULES.iter().filter(|r| r.scope != Scope::Open) {
        assert!(caller(&[]).admitted(rule).is_err(), "{} by nobody", rule.method);
        assert!(!rule.roles.is_empty(), "{}", rule.method);
    }
}

#[test]
fn refusal_names_the_missing_role() {
    let apply = rule_of("/probity.v1.Operator/Apply").expect("a row");
    let said =
        caller(&["viewer", "operator:shop"]).admitted_in(apply, "search").expect_err("not there");
    assert_eq!(
        said,
        "me (viewer, operator:shop) may not do this: it needs operator or admin in namespace \
         \"search\""
    );
    assert_eq!(rule_of("/probity.v1.Operator/Nonsense"), None);
    assert_eq!(rule_of("/grpc.health.v1.Health/Check"), None);
}

#[test]
fn refusal_says_how_a_certificate_gets_a_role() {
    let nobody = Caller { credential: Credential::certificate("5f"), ..caller(&[]) };
    let apply = rule_of("/probity.v1.Operator/Apply").expect("a row");
    for (said, unit) in [
        (nobody.admitted(apply), "\"probity:operator\""),
        (nobody.admitted_in(apply, "shop"), "\"probity:operator:shop\""),
    ] {
        let said = said.expect_err("no role");
        assert!(said.contains("me (no role)") && said.contains(unit), "{said}");
    }
}

#[test]
fn only_whole_values_with_the_prefix_are_roles() {
    for text in ["viewer", "operator:shop", "admin", "prober", "coordinator"] {
        let grant = Grant::parse(text).expect("a grant");
        assert_eq!(Grant::of_certificate(&grant.in_certificate()), Some(grant));
    }
    for none in [
        "admin",
        "Database admin",
        "admin,viewer",
        "operator:shop",
        "probity: admin",
        "probity:admin ",
        "probity:admin viewer",
        "probity:viewer,probity:admin",
        "x probity:admin",
        "Probity:admin",
        "probity:",
        "probity:prober:shop",
        "probity:admin:a/b",
    ] {
        assert_eq!(Grant::of_certificate(none), None, "{none}");
    }
}

#[test]
fn grants_survive_a_round_trip() {
    for text in ["viewer", "operator:shop", "admin", "chaos:a-1", "prober"] {
        assert_eq!(Grant::parse(text).expect(text).to_string(), text);
    }
    for bad in [
        "",
        "root",
        "operator:",
        "prober:shop",
        "viewer:Shop",
        "viewer:a b",
        ":shop",
        "viewer:a/b",
        "viewer:-a",
    ] {
        assert!(Grant::parse(bad).is_err(), "{bad}");
    }
    let mixed = caller(&["viewer:a", "operator:b", "chaos:c"]);
    assert_eq!(mixed.namespaces(READ), Some(["a", "b", "c"].map(str::to_owned).into()));
    assert_eq!(mixed.namespaces(CHANGE), Some(["b".to_owned()].into()));
    assert_eq!(caller(&["viewer", "operator:b"]).namespaces(READ), None);
}
