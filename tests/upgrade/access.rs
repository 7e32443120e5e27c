//! The certificates, tokens and contexts of a release give the rights that they gave then.

use serde_json::Value;

use crate::answers::differences;
use crate::fixture::{Fixture, read_json};
use crate::harness::CommandOutput;

pub(crate) fn check(commit: &str) {
    let fixture = Fixture::open(commit, "single-stopped");
    let _member = fixture.start_single_member();
    let enrol = |token: &str| format!("ca enrol --token-file {token}.token --dir tls/{token}");
    for (person, command, is_allowed) in [
        ("me", "get tokens", true),
        ("anna", "delete probe flaky -n other", true),
        ("anna", "get probes -n default", false),
        ("anna", "get tokens", false),
        ("gone", "get probes", false),
        ("nobody", &enrol("used"), false),
        ("nobody", &enrol("unused"), true),
        ("unused", "get probes", true),
    ] {
        let said = fixture.run_as(person, command);
        assert_eq!(said.code == 0, is_allowed, "{person}: {command}: {said:?}");
    }
    check_context(commit, &fixture);
}

/// The context has the read token, which is for the namespace `other`.
fn check_context(commit: &str, fixture: &Fixture) {
    let run = |arguments: &str| -> CommandOutput {
        let mut command = fixture.command(arguments);
        command.env("XDG_CONFIG_HOME", fixture.path("config")).env_remove("PROBITY_SERVER");
        command.output().expect("probity runs").into()
    };
    let listed: Value = serde_json::from_str(&run("context list -o json").out).expect("JSON");
    let found =
        differences(commit, "contexts", &read_json(&fixture.path("contexts.json")), &listed);
    assert!(found.is_empty(), "{}", found.join("\n"));

    let token = std::fs::read_to_string(fixture.path("read.token")).expect("a token");
    std::fs::create_dir(fixture.path("tls/reader")).expect("a directory");
    std::fs::copy(fixture.path("tls/ca.crt"), fixture.path("tls/reader/ca.crt")).expect("a copy");
    for (namespace, is_allowed) in [("other", true), ("default", false)] {
        let mut command =
            fixture.command(&format!("get probes -n {namespace} --tls-dir tls/reader"));
        let said: CommandOutput =
            command.env("PROBITY_TOKEN", token.trim()).output().expect("probity runs").into();
        assert_eq!(said.code == 0, is_allowed, "the read token in {namespace}: {said:?}");
    }
}

/// `pool-1` has joined with the invitation of a pool, and `pool-2` joins now.
pub(crate) fn check_invitation(commit: &str) {
    let fixture = Fixture::open(commit, "single-stopped");
    let _member = fixture.start_single_member();
    for (name, flags) in [("pool-1", ""), ("pool-2", " --token-file pool.token")] {
        let _prober = fixture.start(name, &format!("prober --config {name}.yaml{flags}"));

        let prober = fixture
            .wait_json(&format!("get prober {name}"), |prober| prober["status"]["alive"] == true);

        assert_eq!(prober["status"]["zone"], "z3", "{prober}");
    }
}

/// The release has stored `ca revoke Token/ID` and `ca revoke serial=HEX` as revoked names.
pub(crate) fn check_misread_revocations(commit: &str) {
    let fixture = Fixture::open(commit, "single-stopped");
    let _member = fixture.start_single_member();
    for (person, command) in [
        ("nobody", "ca enrol --token-file misread.token --dir tls/misread"),
        ("serial", "get probes"),
    ] {
        let said = fixture.run_as(person, command);

        assert!(said.code != 0 && said.err.contains("revoked"), "{command}: {said:?}");
    }
}
