//! Tests annotations, which announce changes, with real processes. CI posts an annotation with
//! `curl`, and the next alert mentions it.

use std::path::Path;
use std::process::Command;

use probity_test_support::skip_without;
use serde_json::{Value, json};

use crate::harness::collector::Collector;
use crate::harness::{
    Client, Cluster, Recorder, Server, answers_text, free_ports, quick_slo, wait_for,
};

/// Posts an annotation by curl. Returns the status and the body of the answer.
fn post(url: &str, options: &[&str], body: &Value) -> (String, String) {
    let output = Command::new("curl")
        .args(["--silent", "--show-error", "--write-out", "\n%{http_code}"])
        .args(options)
        .args(["-H", "Content-Type: application/json", "-d", &body.to_string(), url])
        .output()
        .expect("curl runs");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let (body, status) = text.rsplit_once('\n').expect("a status");
    (status.to_owned(), format!("{body}{}", String::from_utf8_lossy(&output.stderr)))
}

fn path(dir: &Path, file: &str) -> String {
    dir.join(file).display().to_string()
}

#[test]
fn ci_announces_changes_with_a_token_or_a_certificate_and_can_do_nothing_else() {
    if skip_without("curl") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let cluster =
        Cluster::builder(dir.path()).members(3).tls(&["--client", "ci=annotator:shop"]).start();
    let tls = cluster.tls.clone().expect("TLS files");
    let created = cluster.client.run(&["token", "create", "deployer", "--role", "annotator:shop"]);
    assert_eq!(created.code, 0, "{created:?}");
    let bearer = format!("Authorization: Bearer {}", created.out.trim());
    let reader = cluster.client.run(&["token", "create", "grafana"]);
    let reading = format!("Authorization: Bearer {}", reader.out.trim());
    let ca = path(&tls, "me/ca.crt");
    let (certificate, key) = (path(&tls, "ci/tls.crt"), path(&tls, "ci/tls.key"));
    let url = |i: usize| format!("https://127.0.0.1:{}/api/v1/annotations", cluster.ports[3 + i]);
    let deploy = json!({"text": "checkout v2 was deployed", "for": "service/checkout"});
    let with_token = ["--cacert", &ca, "-H", &bearer];

    // Each member accepts the annotation: followers forward it to the leader.
    for i in 0..3 {
        let (status, body) = post(&url(i), &with_token, &deploy);
        assert_eq!(status, "201", "{body}");
        assert!(body.contains("\"namespace\":\"shop\""), "{body}");
    }
    let with_certificate = ["--cacert", &ca, "--cert", &certificate, "--key", &key];
    let (status, body) = post(&url(0), &with_certificate, &deploy);
    assert_eq!(status, "201", "{body}");
    let ci = Client { tls_dir: Some(tls.join("ci")), ..cluster.client.clone() };
    let said = ci.run(&["annotate", "search v7", "--rollback", "undo"]);
    assert!(said.code == 0 && said.out.contains("namespace shop"), "{said:?}");

    let refusals = [
        (&with_token[..], json!({"text": "x", "namespace": "search"}), "403", "annotator"),
        (&with_token[..], json!({"text": " "}), "400", "text is missing"),
        (&with_token[..], json!({"text": "x", "fro": "y"}), "400", "unknown field `fro`"),
        (&with_token[..], json!({"text": "x", "for": "web"}), "400", "expected Service/NAME"),
        (&with_token[..], json!({"text": "x", "url": "wiki"}), "400", "invalid URL"),
        (&["--cacert", &ca, "-H", &reading][..], deploy.clone(), "403", "annotator"),
        (&["--cacert", &ca][..], deploy.clone(), "401", "--role annotator"),
    ];
    for (options, body, status, why) in refusals {
        let answer = post(&url(0), options, &body);
        assert!(answer.0 == status && answer.1.contains(why), "{body}: {answer:?}");
    }
    let (status, body) = post(&url(0), &[&with_token[..], &["-X", "GET"]].concat(), &json!({}));
    assert_eq!(status, "403", "the token must not read: {body}");

    let all = cluster.client.json(&["get", "annotations", "-n", "shop"]).expect("annotations");
    let authors: Vec<&str> = all["items"]
        .as_array()
        .expect("a list")
        .iter()
        .rev()
        .filter_map(|item| item["status"]["actor"].as_str())
        .collect();
    assert_eq!(authors, ["deployer", "deployer", "deployer", "ci", "ci"]);
    let audit = cluster.client.run(&["audit", "-n", "shop", "--for", "Service/checkout"]).out;
    assert_eq!(audit.matches("annotate").count(), 4, "{audit}");
}

/// Starts a coordinator whose notifications have links, and a prober that exports traces.
fn start_with_links(dir: &Path, environment: &[(String, String)]) -> (Cluster, Server) {
    let ports = free_ports(2);
    let mut cluster = Cluster::builder(dir)
        .ports(&ports)
        .config(&format!("externalUrl: http://127.0.0.1:{}/", ports[1]))
        .config("traceUrl: 'https://jaeger.example.com/trace/{traceId}'")
        .start();
    cluster.leader();
    cluster.environment = environment.to_vec();
    let prober = cluster.prober("e1", "");
    (cluster, prober)
}

#[test]
fn alert_links_to_a_page_that_says_the_same_and_names_the_change() {
    let dir = tempfile::tempdir().expect("a directory");
    let collector = Collector::start();
    let (cluster, _prober) = start_with_links(dir.path(), &collector.environment());
    let (hook, alertmanager) = (Recorder::start(), Recorder::start());
    let port = free_ports(1)[0];
    let policy = "annotations: {runbook_url: 'https://wiki.example.com/door'}, rules:";
    let outage = [
        format!(
            "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: hook}}\nspec: {{webhook: \
             {{url: 'http://{}/'}}}}\n---\napiVersion: probity/v1\nkind: Receiver\nmetadata: \
             {{name: am}}\nspec: {{alertmanager: {{urls: ['http://{}']}}}}\n---\napiVersion: \
             probity/v1\nkind: Route\nmetadata: {{name: all}}\nspec: {{receivers: [hook, \
             am]}}\n---\napiVersion: probity/v1\nkind: Probe\nmetadata: {{name: door}}\nspec: \
             {{interval: 500ms, timeout: 400ms, target: \"127.0.0.1:{port}\", tcp: {{}}}}\n---\n",
            hook.address, alertmanager.address
        ),
        quick_slo("default", "door", "door").replace("rules:", policy),
    ];
    let url = format!("http://127.0.0.1:{}/api/v1/annotations", cluster.ports[1]);
    let deploy = json!({
        "text": "door v2 <b>was</b> deployed", "for": "probe/door", "rollback": "undo-door",
    });
    let (status, body) = post(&url, &[], &deploy);
    assert_eq!(status, "201", "{body}");

    cluster.client.apply(dir.path(), &outage.concat());
    let first = |pager: &Recorder| wait_for("a notification", || pager.bodies().first().cloned());
    let (event, alert) = (first(&hook)["data"].clone(), first(&alertmanager)[0].clone());

    let link = event["url"].as_str().expect("a link");
    assert_eq!(alert["generatorURL"], link);
    let trace = event["traceUrl"].as_str().expect("a trace");
    assert!(trace.starts_with("https://jaeger.example.com/trace/"), "{trace}");
    let annotations = &alert["annotations"];
    assert_eq!(annotations["runbook_url"], "https://wiki.example.com/door");
    let said = annotations["description"].as_str().expect("a description");
    assert!(said.contains("Changed: door v2 <b>was</b> deployed (local, "), "{said}");
    let next = annotations["next_step"].as_str().expect("a next step");
    assert!(next.starts_with("if the change is the cause, roll back: `undo-door`\n"), "{next}");

    let page = link.split_once(&format!(":{}", cluster.ports[1])).expect("our page").1;
    let html = answers_text(cluster.ports[1], page).expect("an answer");
    let summary = annotations["summary"].as_str().expect("a summary");
    // The numbers after the headline change with each run.
    assert!(summary.starts_with("door is failing: "), "{summary}");
    let title = "<title>door is failing – Probity</title>";
    assert!(html.starts_with("HTTP/1.1 200") && html.contains(title), "{html}");
    assert!(html.contains("door v2 &lt;b&gt;was&lt;/b&gt; deployed"), "{html}");
    assert!(html.contains("hook: delivered at "), "{html}");
}
