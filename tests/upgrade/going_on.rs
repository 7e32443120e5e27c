//! Runs today's servers on the data of a cluster with one member, or on a backup.
//!
//! Nothing listens at the address of the fixture's targets, so every new run is bad.

use serde_json::Value;

use crate::answers::{MIGRATED, differences};
use crate::fixture::{Fixture, PROBERS, read_json};
use crate::harness::wait_for;

/// How many bad runs in a row show that a prober has sent all of its older rows.
const NEW_RUNS: u64 = 5;

fn items(list: &Value) -> &[Value] {
    list["items"].as_array().expect("a list")
}

/// Waits until each prober has reported new runs, and returns the counts of the probe `flaky`.
fn wait_for_new_runs(fixture: &Fixture) -> Value {
    let has_new_runs = |prober: &&Value| {
        let newest = prober["recent"].as_array().and_then(|recent| recent.last());
        newest.is_some_and(|runs| {
            runs["reason"] == "connect_refused" && runs["count"].as_u64() >= Some(NEW_RUNS)
        })
    };
    let mut probe = fixture.wait_json("get probe flaky -n other", |probe| {
        let probers = probe["status"]["checks"][0]["probers"].as_array();
        probers.into_iter().flatten().filter(has_new_runs).count() == PROBERS.len()
    });
    probe["status"]["runs"].take()
}

/// Checks the resources, the audit and the finished game days against the release's answers in
/// `earlier`. The alerts must still fire.
fn assert_nothing_lost(commit: &str, fixture: &Fixture, earlier: &Value) {
    let earlier = |kind: &str| items(&earlier[format!("{kind}?stale=true")]);
    let mut found = Vec::new();
    for (kind, parts) in [
        ("probes", &["/spec", "/metadata"][..]),
        ("slos", &["/spec", "/metadata"]),
        ("burnratepolicies", &["/spec", "/metadata"]),
        ("receivers", &["/spec", "/metadata"]),
        ("routes", &["/spec", "/metadata"]),
        ("scenarios", &["/spec", "/metadata"]),
        ("maintenances", &["/spec", "/status/phase", "/status/end"]),
        ("alerts", &["/status/state", "/status/episode", "/status/acknowledged"]),
        ("gamedays", &["/status/result", "/status/measured", "/status/endedAt"]),
        ("audit", &["/status/at", "/status/actor", "/status/action", "/status/subject"]),
    ] {
        let now = fixture.json(&format!("get {kind} -A"));
        let is_lasting = |old: &&Value| kind != "gamedays" || old["status"]["phase"] == "ended";
        for old in earlier(kind).iter().filter(is_lasting) {
            let name = &old["metadata"]["name"];
            let new = items(&now).iter().find(|new| new["metadata"]["name"] == *name);
            let new = new.unwrap_or_else(|| panic!("{kind} lacks {name}: {now}"));
            for part in parts {
                let [old, new] = [old, new].map(|item| item.pointer(part).unwrap_or(&Value::Null));
                let place = format!("{kind}.items[]{}", part.replace('/', "."));
                found.extend(differences(commit, &place, old, new));
            }
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

fn go_on(commit: &str, fixture: &Fixture) {
    let alone = fixture.json("get probe flaky -n other");
    assert_eq!(alone["status"]["runs"]["good"], fixture.answers["goodRunsWithoutSpools"]);

    let _probers = fixture.start_probers();
    let runs = wait_for_new_runs(fixture);

    assert_eq!(runs["good"], fixture.answers["goodRuns"], "the spools hold the rest: {runs}");
    assert_eq!(runs["unexplained"], 0, "{runs}");
    assert_nothing_lost(commit, fixture, &fixture.answers);
    assert_eq!(fixture.pager.bodies(), [Value::Null; 0], "every alert was notified or held before");
}

pub(crate) fn after_stop(commit: &str) {
    let fixture = Fixture::open(commit, "single-stopped");
    let _member = fixture.start_single_member();
    go_on(commit, &fixture);
}

pub(crate) fn after_kill(commit: &str) {
    let fixture = Fixture::open(commit, "single-killed");
    let journal = || std::fs::read_to_string(fixture.path("single-killed/edge-1/faults.journal"));
    let open_fault = journal().expect("a journal");
    let last: Value =
        serde_json::from_str(open_fault.lines().last().expect("a line")).expect("JSON");
    assert_ne!(last["step"], "undone", "the fixture has an open fault");
    let _member = fixture.start_single_member();

    go_on(commit, &fixture);

    let days =
        fixture.wait_json("get gamedays", |days| items(days)[0]["status"]["phase"] == "ended");
    let cut = &items(&days)[0]["status"];
    assert_eq!(cut["faults"][0]["id"], last["fault"], "{cut}");
    assert_eq!(cut["faults"][0]["state"], "undone", "{cut}");
    assert_eq!(cut["result"], "inconclusive", "{cut}");
    assert_eq!(journal().expect("a journal"), "");
}

/// The backup is older than the long window of the SLOs' rule when it is restored.
pub(crate) fn after_restore(commit: &str) {
    let fixture = Fixture::open(commit, "single-killed");
    std::fs::remove_dir_all(fixture.path("single-killed/c1")).expect("the data is lost");

    let restored = fixture.run_as("me", "cluster restore cluster.backup --config c1.yaml");
    assert_eq!(restored.code, 0, "{restored:?}");
    let _servers = (fixture.start_single_member(), fixture.start_probers());

    assert_eq!(wait_for_new_runs(&fixture)["unexplained"], 0);
    // This capture directly follows the backup.
    let capture = read_json(&fixture.path("member-stopped/answers.json"));
    assert_nothing_lost(commit, &fixture, &capture["answers"]);
    for body in fixture.pager.bodies() {
        assert_eq!(body["data"]["reminder"], 1, "a restore only repeats what fires: {body}");
    }
}

#[test]
fn former_words_are_rewritten_and_the_export_applies_unchanged() {
    let fixture = Fixture::open("03790376", "single-killed");
    let _member = fixture.start_single_member();
    fixture.wait_json("status", |status| status["cluster"]["version"] == 8);
    let mut exports = String::new();

    for resource in ["probe monthly", "maintenance mid-month", "scenario old-words"] {
        let exported = fixture.run_as("me", &format!("get {resource} -o yaml")).out;
        std::fs::write(fixture.path("exported.yaml"), &exported).expect("a file");
        let applied = fixture.run_as("me", "apply -f exported.yaml");
        assert!(applied.out.contains(" unchanged"), "{applied:?}");
        exports += &exported;
    }

    for (former, present) in MIGRATED {
        assert!(exports.contains(present) && !exports.contains(former), "{former}: {exports}");
    }
}

#[test]
fn prober_refuses_a_newer_format_and_keeps_its_journal() {
    let fixture = Fixture::open("46b040b8", "single-killed");
    let journal = || std::fs::read(fixture.path("single-killed/edge-1/faults.journal"));
    let before = journal().expect("a journal");
    std::fs::write(fixture.path("single-killed/edge-1/format"), "99\n").expect("a file");

    for command in ["prober --config edge-1.yaml --check", "prober --config edge-1.yaml"] {
        let mut prober = fixture.start(command, command);
        let code = wait_for("the refusal", || prober.ended());

        assert_ne!(code, 0, "{command}");
        assert!(prober.log().contains("has format 99"), "{}", prober.log());
    }
    assert_eq!(journal().expect("a journal"), before);
}
