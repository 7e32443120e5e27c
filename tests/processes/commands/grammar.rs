//! Tests the everyday verbs during an outage, and that commands accept each other's names.

use std::collections::BTreeSet;

use crate::harness::{Client, Cluster, Recorder, Response, quick_slo, run, wait_for};

/// Runs a test while the probes `web` and `db` are down, and the pager is notified.
fn during_outage(test: impl FnOnce(&Client)) {
    let dir = tempfile::tempdir().expect("a directory");
    let site = Recorder::answering(|_| Response::new(503, "database pool exhausted"));
    let pager = Recorder::start();
    let cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("e1", "");
    let document = |kind: &str, name: &str, spec: &str| {
        format!(
            "apiVersion: probity/v1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {{{spec}}}\n"
        )
    };
    let alerts = "interval: 1s, alerts: [{downFor: 1s}]";
    let targets = "targets: {static: [{key: a, address: '127.0.0.1:1'}]}";
    let resources = [
        document("Probe", "web", &format!("{alerts}, target: 'http://{}/'", site.address)),
        document(
            "Probe",
            "db",
            &format!("{alerts}, {targets}, tcp: {{address: $(target.address)}}"),
        ),
        document("Receiver", "pager", &format!("webhook: {{url: 'http://{}/'}}", pager.address)),
        document("Route", "pager", "receivers: [pager]"),
        quick_slo("default", "budget", "web"),
    ];
    cluster.client.apply(dir.path(), &resources.join("\n---\n"));
    for alert in ["web/down", "db/down", "budget/page"] {
        cluster.client.wait_json(alert, &["get", "alert", alert], |alert| {
            alert["status"]["receivers"][0]["delivered"] == true
        });
    }
    test(&cluster.client);
}

fn expect_code(client: &Client, line: &str, code: i32) -> String {
    let said = client.run(&Vec::from_iter(line.split(' ')));
    assert_eq!(said.code, code, "{line}: {said:?}");
    format!("{}{}", said.out, said.err)
}

fn succeed(client: &Client, line: &str) -> String {
    expect_code(client, line, 0)
}

/// Runs each command that an output recommends.
fn follow_advice(client: &Client, output: &str) {
    let commands = Vec::from_iter(output.split('`').filter_map(|s| s.strip_prefix("probity ")));
    assert!(!commands.is_empty(), "{output}");
    for command in commands {
        succeed(client, command);
    }
}

/// The first column of a table.
fn listed(client: &Client, kind: &str) -> Vec<String> {
    let table = succeed(client, &format!("get {kind}"));
    let rows = table.lines().skip(1).filter(|row| row.contains("  ") && !row.starts_with(' '));
    let names = Vec::from_iter(rows.filter_map(|row| row.split(' ').next()).map(String::from));
    assert!(!names.is_empty(), "{table}");
    names
}

#[test]
fn every_printed_name_is_accepted_by_the_commands_that_take_it() {
    during_outage(|client| {
        for (kinds, verbs) in [
            ("alerts episodes incidents slos", "get describe ack silence"),
            ("probes", "get describe history ack silence"),
            ("receivers routes policies probers members silences", "get describe"),
        ] {
            for kind in kinds.split(' ') {
                for name in listed(client, kind) {
                    for verb in verbs.split(' ') {
                        succeed(client, &format!("{verb} {kind} {name}"));
                    }
                    succeed(client, &format!("describe {kind}/{name}"));
                }
            }
        }
        let commands =
            ["describe web", "describe db", "zones -A", "get incidents -o wide", "audit"];
        let printed = commands.map(|line| succeed(client, line)).join("\n");
        let starts = ["default/", "probe:", "incident/", "budget/", "Probe/", "SLO/", "Alert/"];
        let words = printed.split_whitespace().map(|word| word.trim_end_matches([',', ':', '`']));
        let names = BTreeSet::from_iter(words.filter(|w| starts.iter().any(|s| w.starts_with(s))));
        assert!(names.contains("default/db/a"), "{names:?}");
        for name in names {
            for verb in ["get", "describe", "ack"] {
                succeed(client, &format!("{verb} {name}"));
            }
        }
        for line in [
            "ls checks",
            "ack web",
            "alert explain default/probe:web/down",
            "slo explain SLO/budget",
            "receiver test default/pager -n other",
            "annotate deployed --for default/web",
            "maintenance start probe/web",
            "maintenance end Maintenance/web",
        ] {
            succeed(client, line);
        }
    });
}

#[test]
fn describe_and_run_quote_the_response() {
    during_outage(|client| {
        let alert = client.json(&["get", "alert", "web/down"]).expect("the alert");
        let incident = format!("incident/{}", alert["status"]["incident"]);
        for name in ["web", "web/down", incident.as_str()] {
            let text = succeed(client, &format!("describe {name}"));
            // An incident is explained by the probe that failed first, which can be either.
            let error = if name == incident && text.contains("db/a is DOWN") {
                ["connect_refused", "Connection refused"]
            } else {
                ["503", "database pool exhausted"]
            };
            for part in error.into_iter().chain(["xx", "1 of 1 counted", "pager"]) {
                assert!(text.contains(part), "{part}: {text}");
            }
        }
        let alert = succeed(client, "describe alert web/down");
        assert!(!alert.contains("apiVersion") && !alert.starts_with('#'), "{alert}");
        let trial = expect_code(client, "run web", 1);
        assert!(trial.contains("database pool exhausted"), "{trial}");
    });
}

#[test]
fn pauses_and_silences_end_by_their_printed_commands() {
    during_outage(|client| {
        for name in ["web", "db/a"] {
            let paused = succeed(client, &format!("pause {name} --for 2h"));
            let is_paused = || succeed(client, "get probes").contains("pauses it until");
            wait_for("the pause", || is_paused().then_some(()));
            follow_advice(client, &paused);
            assert!(!is_paused(), "{name}");
        }
        expect_code(client, "pause web --for 31d", 2);

        succeed(client, "maintenance start web,db --pause-probing");
        follow_advice(client, &expect_code(client, "resume web", 1));

        let silenced = succeed(client, "silence web --for 5m");
        assert!(silenced.contains("probe=web") && silenced.contains("slo=budget"), "{silenced}");
        follow_advice(client, &silenced);
        assert!(succeed(client, "get silences").contains("no silences"));
    });
}

#[test]
fn delete_never_guesses() {
    during_outage(|client| {
        let ambiguous = expect_code(client, "delete pager", 2);
        assert!(ambiguous.contains("receiver/pager -n default\n  route/pager"), "{ambiguous}");
        expect_code(client, "delete db/a", 2);
        expect_code(client, "delete probe/db probe/nosuch", 1);

        assert!(succeed(client, "delete db").contains("probe/db deleted"));
    });
}

#[test]
fn unknown_command_prints_the_one_that_works() {
    let said = run(&["monitors", "list"]);

    assert_eq!(said.code, 2);
    assert!(said.err.contains("probity get probes`"), "{said:?}");
}
