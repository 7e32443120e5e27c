//! Reviews everyday edits of one team's files with `--strict`, and follows the advice of each
//! review that fails.

use tempfile::TempDir;

use crate::harness::{Cluster, CommandOutput, Recorder};

/// Each line is a resource: its kind, its name and its `spec`.
const FILES: &str = "\
Probe shop target: 'http://$(params.host)/home', interval: 30s, \
    http: {expect: {status: [2xx], body: [{notContains: Oops}]}}, \
    alerts: [{downFor: 1m, severity: page}, \
    {slowerThan: 1s, percentile: 50, for: 10m, severity: page}]
Probe nodes alerts: [{downFor: 2m, severity: page}], \
    targets: [{key: a, address: 'SITE/a'}, {key: b, address: 'SITE/b'}]
Probe checkout http: {requests: [{url: 'SITE/login'}, {url: 'SITE/checkout'}]}, \
    alerts: [{downFor: 3m, severity: page}]
Probe api target: 'SITE/api', alerts: [{downFor: 3m, severity: page}]
Probe backup push: {every: 1d, grace: 30m, token: {secretRef: job}}, \
    alerts: [{downFor: 4m, severity: page}]
Receiver pager pagerduty: {url: 'SITE/pd', routingKey: {secretRef: duty}}
Receiver second webhook: {url: 'SITE/second'}
Receiver chat slack: {url: {secretRef: room}}
Route urgent match: {team: web, severity: page}, receivers: [pager], \
    escalate: [{after: 5m, receivers: [second]}]
Route all receivers: [chat]
#NEW";

/// A part of the files, its replacement, and a part of the review.
type Edit = (&'static str, &'static str, &'static str);

const FAILING: &[Edit] = &[
    ("downFor: 1m", "downFor: 45m", "shop would page too late"),
    ("1m, severity: page", "1m, severity: critical", "--accept probe/shop"),
    ("shop, labels: {team: web", "shop, labels: {team: ops", "--accept probe/shop"),
    ("Probe api", "#", "api would no longer page anyone"),
    (", {key: b, address: 'SITE/b'}", "", "--accept probe/nodes/b"),
    ("[pager]", "[pager], hours: {days: [mon-fri], timeZone: UTC}", "be sure to page"),
    ("secretRef: duty", "secretRef: typo", "--accept change/"),
    ("Probe api", "Probe api interval: 30m,", "api would page too late"),
    ("grace: 30m", "grace: 30h", "backup would page too late"),
    ("interval: 30s", "placement: {zones: [mars]}", "shop would no longer page anyone"),
    ("slowerThan: 1s", "slowerThan: 9s", "if it is slow"),
    ("[2xx]", "[2xx, 5xx]", "if it returns 500"),
    (", body: [{notContains: Oops}]", "", "an assertion is removed"),
    (
        "#NEW",
        "Maintenance daily selector: {names: ['*']}, \
         schedule: {cron: 0 2 * * *, duration: 20h, timeZone: UTC}",
        "84% of the time",
    ),
    ("[pager]", "[pager], groupBy: [probe], groupWait: 30m", "would page too late"),
    (", escalate: [{after: 5m, receivers: [second]}]", "", "second, by escalation"),
    ("after: 5m", "after: 50m", "would page too late"),
    ("Probe api", "Probe api invert: true,", "the runs count as good"),
    ("checkout", "search", "checkout would no longer page anyone"),
    // A new name with a new path cannot be told from a deleted probe and an unrelated new one.
    ("api target: 'SITE/api'", "rest target: 'SITE/rest'", "--accept probe/api"),
    // The warning about partial errors must not hide the failure.
    ("http: {expect: {status: [2xx", "retries: 1, http: {expect: {status: [2xx, 503", "503"),
    ("alerts: [{downFor: 1m", "drill: {accept: {slow: x}}, alerts: [{downFor: 45m", "too late"),
];

const PASSING: &[Edit] = &[
    ("Probe shop", "#\nProbe shop", "No page is lost."),
    ("second", "deputy", "Not verified: Receiver deputy"),
    ("Probe shop", "Probe store", "No page is lost."),
    ("Probe backup", "Probe dump", "No page is lost."),
    ("team: web", "team: ops", "No page is lost."),
    ("severity: page", "severity: critical", "No page is lost."),
    ("interval: 30s", "interval: 15s", "PASSED"),
    ("{name: shop,", "{name: shop, annotations: {runbook: 'SITE/help'},", "No page is lost."),
    ("'SITE/b'}", "'SITE/b'}, {key: c, address: 'SITE/c'}", "No page is lost."),
    (
        ", {key: b,",
        "]\nProbe more alerts: [{downFor: 2m, severity: page}], targets: [{key: b,",
        "more/b (was nodes/b)",
    ),
    ("interval: 30s", "interval: 30s, slo: 99.9%", "PASSED"),
    ("[pager]", "[pager], groupBy: [probe]", "PASSED"),
    ("[chat]", "[chat], match: {severity: ticket}", "No page is lost."),
    ("interval: 30s", "retries: 1", "PASSED"),
    ("interval: 30s", "interval: 60s", "PASSED"),
    ("downFor: 1m", "downFor: 5m", "PASSED"),
    ("alerts: [{downFor: 1m", "drill: {pageWithin: 1h}, alerts: [{downFor: 45m", "PASSED"),
    ("[2xx]", "[2xx, 304]", "only a warning"),
    ("Oops", "Sorry", "http.expect.body[0].notContains changes from Oops to Sorry"),
    (
        "#NEW",
        "Maintenance weekly selector: {names: ['*']}, \
         schedule: {cron: 0 2 * * SUN, duration: 2h, timeZone: UTC}",
        "only a warning",
    ),
    // This edit is harmful, but only its reader can know which host is production.
    (
        "target: 'http://$(params.host)/",
        "target: 'http://127.0.0.1:1/",
        "Not verified: shop: target changes from SITE/home to http://127.0.0.1:1/home",
    ),
];

struct Team {
    cluster: Cluster,
    site: Recorder,
    dir: TempDir,
}

impl Team {
    fn with_site(&self, text: &str) -> String {
        text.replace("SITE", &format!("http://{}", self.site.address))
    }

    fn apply(&self, yaml: &str, flags: &str) -> CommandOutput {
        let path = self.dir.path().join("a.yaml");
        std::fs::write(&path, self.with_site(yaml)).expect("a file");
        let mut words = format!("apply -f {} --strict --prune -l repo=a {flags}", path.display());
        if yaml.contains("$(params.host)") {
            words += &format!(" --set host={}", self.site.address);
        }
        self.cluster.client.run(&Vec::from_iter(words.split_whitespace()))
    }
}

/// Runs a test on a cluster that has applied `FILES`.
fn with_team(test: impl FnOnce(&Team)) {
    let dir = tempfile::tempdir().expect("a directory");
    let site = Recorder::start();
    let cluster = Cluster::builder(dir.path())
        .members(1)
        .secret("duty", "0123456789abcdef0123456789abcdef")
        .secret("job", "fedcba9876543210fedcba9876543210")
        .secret("room", &format!("http://{}/room", site.address))
        .start();
    let team = Team { cluster, site, dir };
    let _prober = team.cluster.prober("e1", "");
    team.cluster.client.wait_json("the prober", &["status"], |all| all["probers"]["alive"] == 1);
    let applied = team.apply(&edited("#NEW", "#"), "");
    assert_eq!(applied.code, 0, "{applied:?}");
    test(&team);
}

/// The files as YAML, with a replacement in their lines and in their metadata.
fn edited(old: &str, new: &str) -> String {
    let mut yaml = String::new();
    for line in FILES.replace(old, new).lines().filter(|line| !line.starts_with('#')) {
        let (kind, rest) = line.split_once(' ').expect("a kind");
        let (name, spec) = rest.split_once(' ').expect("a name");
        let about = format!("{{name: {name}, labels: {{team: web, repo: a}}}}").replace(old, new);
        yaml += &format!("---\napiVersion: probity/v1\nkind: {kind}\n");
        yaml += &format!("metadata: {about}\nspec: {{{spec}}}\n");
    }
    yaml
}

#[test]
fn harmful_edit_fails_until_the_printed_flags_accept_it() {
    with_team(|team| {
        for (old, new, words) in FAILING {
            let ran = team.apply(&edited(old, new), "--dry-run");

            assert_eq!(ran.code, 1, "{old} to {new}: {ran:?}");
            assert!(ran.out.contains(words), "{old} to {new}: {ran:?}");
            let (_, flags) = ran.out.split_once("intended, add:").expect("advice");
            let accepted = team.apply(&edited(old, new), &format!("--dry-run {flags}"));
            assert_eq!(accepted.code, 0, "{old} to {new}: {accepted:?}");
        }
    });
}

#[test]
fn harmless_edit_passes() {
    with_team(|team| {
        for (old, new, words) in PASSING {
            let ran = team.apply(&edited(old, new), "--dry-run");

            assert_eq!(ran.code, 0, "{old} to {new}: {ran:?}");
            assert!(ran.out.contains(&team.with_site(words)), "{old} to {new}: {ran:?}");
            let has_doubt = ran.out.contains("Not verified") || ran.out.contains("only a warning");
            assert_ne!(ran.out.contains("No page is lost"), has_doubt, "{old} to {new}: {ran:?}");
        }
    });
}

#[test]
fn accept_covers_one_loss_once() {
    with_team(|team| {
        let retired = edited(", {key: b, address: 'SITE/b'}", "");
        let disarmed = retired.replace("{downFor: 2m, severity: page}", "");

        for (yaml, code, words) in [
            (&disarmed, 1, "add: --accept probe/nodes/a"),
            (&retired, 0, "Each loss is accepted"),
            (&retired, 1, "matches no loss"),
            (&disarmed, 1, "nodes/a would no longer page anyone"),
        ] {
            let ran = team.apply(yaml, "--accept probe/nodes/b");

            assert!(ran.code == code && ran.out.contains(words), "{words}: {ran:?}");
        }
    });
}
