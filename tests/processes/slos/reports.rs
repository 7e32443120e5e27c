//! The reports about an SLO on a probe, as their users see them after an outage.

use std::net::TcpListener;

use serde_json::Value;

use crate::harness::{Client, Cluster, free_ports, quick_slo};

fn assert_says(client: &Client, command: &str, code: i32, words: &str) {
    let said = client.run(&command.split(' ').collect::<Vec<_>>());
    assert_eq!(said.code, code, "{command}: {said:?}");
    assert!(said.out.contains(words) || said.err.contains(words), "{command}: {said:?}");
}

/// Checks that the parts of a budget add up, and returns their kinds.
fn kinds_of_parts(budget: &Value) -> Vec<&str> {
    let status = &budget["items"][0]["status"];
    let parts = status["parts"].as_array().expect("parts");
    let sum = |field: &str| parts.iter().filter_map(|part| part[field].as_f64()).sum::<f64>();
    assert_eq!(Some(sum("spentPpm")), status["slo"]["budget"]["spentPpm"].as_f64(), "{status}");
    assert_eq!(Some(sum("bad")), status["slo"]["amounts"]["bad"].as_f64(), "{status}");
    parts.iter().filter_map(|part| part["kind"].as_str()).collect()
}

#[test]
fn outage_is_in_the_budget_the_gate_the_report_and_the_history() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let (client, port) = (&cluster.client, free_ports(1)[0]);
    let service = TcpListener::bind(("127.0.0.1", port)).expect("the port is free");
    let probe = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: door}}\nspec: {{interval: 500ms, \
         timeout: 400ms, target: \"127.0.0.1:{port}\", tcp: {{}}}}\n---\n"
    );
    let slo = quick_slo("default", "door", "door").replace("availability", r#"'=1+"a"'"#);
    client.apply(dir.path(), &(probe + &slo));
    assert_says(client, "slo budget door --min-left 0%", 1, "No: the budget of door is not known");
    assert_says(client, "slo verify door", 1, "no run has been counted yet");

    let _prober = cluster.prober("e1", "");
    client.wait_json("good runs", &["get", "probe", "door"], |p| p["status"]["verdict"] == "up");
    assert_says(client, "slo budget door --min-left 90%", 0, "Yes:");
    drop(service);
    client.wait_json("the incident", &["get", "incidents"], |all| all["items"][0].is_object());

    let budget = client.json(&["slo", "budget", "door"]).expect("a budget");
    assert_eq!(kinds_of_parts(&budget), ["incident", "rest"]);
    assert_says(client, "slo budget door --min-left 100%", 1, "but 100% is required");
    assert_says(client, "slo verify door", 0, "Equal: door agrees with the history of probe door");
    assert_says(client, "slo report", 0, "still open");
    assert_says(client, "slo report door -o csv", 0, r#""default","door","'=1+""a""","#);
    assert_says(client, "slo report --month 2020-01", 0, "No period has data.");
    assert_says(client, "slo sensitivity door", 0, "pages if it lasts 8.6 s.");
    let month = jiff::Timestamp::now().strftime("%Y-%m").to_string();
    client.wait_json("the outage", &["uptime", "--month", &month], |report| {
        report["items"][0]["outageCount"].as_u64() > Some(0)
    });
    assert_says(client, &format!("uptime --month {month}"), 0, "1 probe had an outage");
    assert_says(client, &format!("uptime --month {month}"), 0, "Longest incidents:");
    assert_says(client, &format!("uptime --month {month} -o csv"), 0, r#""UTC",0."#);
    assert_says(client, &format!("uptime --month {month} --outages -o csv"), 0, r#""door",20"#);
    for (command, code, words) in [
        ("uptime --month 2020-01", 0, "No probe has results in 2020-01."),
        ("slo report --month 2026-13", 2, "expected YYYY-MM"),
        ("slo budget door -o csv", 2, "-o csv is for slo report"),
        ("slo budget door --min-left 20", 2, "expected for example 50%"),
        ("slo budget gate --min-left 20%", 1, "\"gate\" in namespace \"default\""),
        ("slo report gate", 1, "\"gate\" in namespace \"default\""),
    ] {
        assert_says(client, command, code, words);
    }
}

#[test]
fn viewer_of_one_namespace_gets_no_report_about_another() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::builder(dir.path()).tls(&["--client", "anna=viewer:shop"]).start();
    for namespace in ["shop", "search"] {
        let probe = format!(
            "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: door, namespace: \
             {namespace}}}\nspec: {{target: \"127.0.0.1:9\", tcp: {{}}}}\n---\n"
        );
        let slo = quick_slo(namespace, "door", "door");
        cluster.client.apply(dir.path(), &(probe + &slo));
    }
    let tls_dir = cluster.tls.as_ref().map(|tls| tls.join("anna"));
    let viewer = Client { server: cluster.client.server.clone(), tls_dir };

    let all =
        viewer.wait_json("a period", &["slo", "report", "-A"], |all| all["items"][0].is_object());

    let items = all["items"].as_array().expect("a list");
    let seen: Vec<_> = items.iter().map(|item| &item["metadata"]["namespace"]).collect();
    assert_eq!(seen, ["shop"]);
    for command in ["budget door", "report door", "report", "sensitivity door", "verify door"] {
        assert_says(&viewer, &format!("slo {command} -n search"), 1, "may not read this");
    }
}
