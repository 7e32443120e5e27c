//! A job reports with curl to real coordinators, also while their leader dies.

use std::process::Command;

use serde_json::Value;

use crate::harness::{Cluster, Recorder, answers_text, wait_for};

const TOKEN: &str = "4f1c9a7e5b2d8c3f6a0e";

fn start(dir: &std::path::Path) -> Cluster {
    Cluster::builder(dir).members(3).secret("backup-token", &format!("{TOKEN}\n")).start()
}

fn resources(schedule: &str, pager: &Recorder) -> String {
    format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: backup}}\n\
         spec: {{push: {{{schedule}, token: {{secretRef: backup-token}}}}, \
         alerts: [{{downFor: 1s}}]}}\n---\n\
         apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: pager}}\n\
         spec: {{webhook: {{url: \"http://{}/\"}}}}\n---\n\
         apiVersion: probity/v1\nkind: Route\nmetadata: {{name: all}}\n\
         spec: {{match: {{}}, receivers: [pager]}}\n",
        pager.address
    )
}

/// Calls `/push/PATH` of a member, and returns the status. Like a job, it retries after a 503.
fn curl(cluster: &Cluster, member: usize, path: &str, options: &[&str]) -> String {
    let url = format!("http://127.0.0.1:{}/push/{path}", cluster.ports[3 + member]);
    let quiet = ["-s", "--noproxy", "*", "--retry", "5", "-o", "/dev/null", "-w", "%{http_code}"];
    let output = Command::new("curl").args(quiet).args(options).arg(url).output();
    String::from_utf8_lossy(&output.expect("curl runs").stdout).into_owned()
}

fn status(cluster: &Cluster, what: &str, wanted: impl Fn(&Value) -> bool) -> Value {
    let args = ["describe", "probe", "backup"];
    cluster.client.wait_json(what, &args, |probe| wanted(&probe["status"]))["status"].clone()
}

#[test]
fn job_reports_to_any_coordinator_and_across_a_killed_leader() {
    if probity_test_support::skip_without("curl") {
        return;
    }
    let (dir, pager) = (tempfile::tempdir().expect("a directory"), Recorder::start());
    let mut cluster = start(dir.path());
    cluster
        .client
        .apply(dir.path(), &resources("cron: 0 2 29 2 *, timeZone: UTC, grace: 1h", &pager));
    let large = dir.path().join("large");
    std::fs::write(&large, vec![b'x'; 3 << 20]).expect("a file");
    let (large, output) = (format!("@{}", large.display()), format!("{TOKEN}: disk full"));

    for (member, suffix, options, wanted) in [
        (0, "", &[][..], "200"),
        (1, "/start", &["--head"], "200"),
        (2, "/0", &["-X", "POST"], "200"),
        (0, "x", &[], "404"),
        (1, "/1.5", &[], "400"),
        (2, "", &["-X", "DELETE"], "405"),
        (2, "", &["-A", "Slackbot-LinkExpanding 1.0"], "403"),
        (2, "?status=down", &["-X", "PUT"], "200"),
        (0, "/fail", &["--data-binary", &large], "200"),
        (1, "/3", &["-d", &output], "200"),
    ] {
        let got = curl(&cluster, member, &format!("{TOKEN}{suffix}"), options);
        assert_eq!(got, wanted, "{suffix} {options:?}");
    }

    let probe = status(&cluster, "the next time", |s| s["push"]["expectedAt"].is_string());
    assert_eq!((&probe["runs"]["good"], &probe["runs"]["bad"]), (&2.into(), &3.into()), "{probe}");
    assert_eq!(probe["lastMessage"], "exit status 3: [secret]: disk full");
    wait_for("the page", || pager.bodies().first().cloned());

    let leader = cluster.leader();
    cluster.server(leader).kill9();
    assert_eq!(curl(&cluster, (leader + 1) % 3, TOKEN, &[]), "200");
    status(&cluster, "the recovery", |s| s["verdict"] == "up");
    for survivor in [(leader + 1) % 3, (leader + 2) % 3] {
        wait_for("a page that counts the dead coordinator", || {
            answers_text(cluster.ports[3 + survivor], "/")
                .filter(|page| page.contains("2 of 3\u{a0}coord"))
        });
    }

    cluster.client.apply(dir.path(), &resources("every: 1s, grace: 1s, postOnly: true", &pager));
    status(&cluster, "a silence", |s| s["verdict"] == "down" && s["lastReason"] == "job_silent");
    wait_for("a refused GET", || {
        (curl(&cluster, (leader + 1) % 3, TOKEN, &[]) == "405").then_some(())
    });
    let mut folders = vec![dir.path().to_owned()];
    while let Some(folder) = folders.pop() {
        for path in std::fs::read_dir(folder).expect("a folder").flatten().map(|e| e.path()) {
            let bytes = std::fs::read(&path).unwrap_or_default();
            assert!(!String::from_utf8_lossy(&bytes).contains(TOKEN), "{path:?} has the token");
            folders.extend(Some(path).filter(|path| path.is_dir() && !path.ends_with("secrets")));
        }
    }
}
