//! Plants credentials in resources and in responses, and searches each output for them.
//!
//! Each planted value begins with `PLANTED`. Only the requests to the target, and the definitions
//! that an operator gets, may contain that word.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use probity_proto::ResourceKind;
use probity_proto::credentials::hide_in_label;
use serde_json::{Value, json};

use crate::harness::collector::Collector;
use crate::harness::{Cluster, CommandOutput, Recorder, Response, answers_text, skip, wait_for};

const PLANTED: &str = "Planted";
/// A key in a path counts only if it looks random.
const RANDOM: &str = "x7Qm2Lp9Rk4Wz8";
/// Without a login, another user of the host is a viewer.
const VIEWER: u32 = 4711;
const PAGES: &str = "/ /probes /probes/uptime /zones /slos /slos/default/requests /incidents \
    /incidents/default/1 /alerting /gamedays /drills /fleet /status-pages /metrics";
/// The commands that show no definition, also with `-o json`.
const REPORTS: [&str; 12] = [
    "status",
    "zones",
    "events",
    "audit",
    "uptime",
    "get alerts",
    "get episodes",
    "get incidents",
    "get silences",
    "get undelivered",
    "describe incident 1",
    "history several",
];

fn document(kind: &str, name: &str, spec: Value) -> String {
    let metadata = json!({"name": name});
    let all = json!({"apiVersion": "probity/v1", "kind": kind, "metadata": metadata, "spec": spec});
    format!("{all}\n---\n")
}

/// Probes that have a credential in each place that a request sends. `round` changes all values.
fn probes(site: &Recorder, round: u32) -> String {
    let value = |place: &str| format!("{PLANTED}{round}{place}");
    let url = |rest: &str| format!("http://{}/{rest}", site.address);
    let probe = |name: &str, mut spec: Value| {
        spec["interval"] = json!("1s");
        spec["timeout"] = json!("900ms");
        spec["alerts"] = json!([{"downFor": "2s"}]);
        document("Probe", name, spec)
    };
    let post = |field: &str, content: Value| {
        let headers = json!({"X-Api-Key": value("Header")});
        json!({"target": url(""), "http": {"method": "POST", "headers": headers, field: content}})
    };
    let several = [
        url("news"),
        url(&format!("stock?token={}", value("Listed"))),
        url(&format!("ping/{}", value(RANDOM))),
    ];
    let steps = [json!({"url": url(&format!("cart?sig={}", value("Step")))})];
    [
        probe("query", json!({"target": url(&format!("a?api_key={}", value("Query")))})),
        probe("path", json!({"target": url(&format!("a;jsessionid={}", value("Path")))})),
        probe("bot", json!({"target": url(&format!("bot123456:{}/getMe", value(RANDOM)))})),
        probe("several", json!({"targets": several})),
        probe("steps", json!({"target": url(""), "http": {"requests": steps}})),
        probe("body", post("body", json!(json!({"password": value("Body")}).to_string()))),
        probe("json", post("json", json!({"login": {"password": value("Json")}}))),
        probe("form", post("form", json!({"password": value("Form")}))),
    ]
    .concat()
}

/// The probes, and resources of each kind.
fn resources(site: &Recorder, hook: &Recorder, round: u32) -> String {
    let others = include_str!("planted_credentials.yaml")
        .replace("SITE", &site.address.to_string())
        .replace("HOOK", &hook.address.to_string())
        .replace("ROUND", &round.to_string());
    let good = json!({"target": format!("http://{}/", hook.address), "interval": "1s"});
    probes(site, round) + &document("Probe", "good", good) + &others
}

/// A site whose error page quotes the request's parameter, and shows passwords of its own.
fn start_site() -> Recorder {
    Recorder::answering(|request| {
        let quoted = request.path.split_once('=').map_or("", |(_, value)| value);
        let page = format!(
            "rejected {quoted}: postgres://app:{PLANTED}Login@db, password={PLANTED}Pair \
             {{\"token\": \"{PLANTED}Json\"}} Bearer {PLANTED}Bearer curl -u a:{PLANTED}Flag"
        );
        Response::new(500, &page)
    })
}

#[track_caller]
fn assert_clean(what: &str, output: &str) {
    assert!(!output.is_empty(), "{what} is empty");
    let found = Vec::from_iter(output.lines().filter(|line| line.contains(PLANTED)));
    assert!(found.is_empty(), "{what} shows a credential: {found:#?}");
}

#[track_caller]
fn assert_clean_command(cluster: &Cluster, args: &[&str]) {
    let said = cluster.client.run(args);
    assert!(!said.out.is_empty(), "{args:?}: {said:?}");
    assert_clean(&args.join(" "), &(said.out + &said.err));
}

/// Searches the outputs about each resource. Its definition stays whole in an operator's JSON.
fn assert_clean_resources(cluster: &Cluster) {
    for kind in ResourceKind::ALL {
        assert_clean_command(cluster, &["get", kind.plural(), "-o", "wide"]);
        let list = cluster.client.json(&["get", kind.plural()]).expect("a list");
        let items = list["items"].as_array().expect("items");
        assert!(!items.is_empty(), "the test plants nothing in {}", kind.plural());
        for item in items {
            let name = item["metadata"]["name"].as_str().expect("a name");
            assert_clean(name, &item["status"].to_string());
            let args = ["describe", kind.singular(), name];
            assert_clean_command(cluster, &args);
            assert_clean(name, &cluster.client.json(&args).expect(name)["status"].to_string());
            if kind == ResourceKind::Probe {
                let path = format!("/probes/default/{name}");
                assert_clean(&path, &page(cluster, &path));
            }
        }
    }
}

fn page(cluster: &Cluster, path: &str) -> String {
    answers_text(cluster.http(0).port(), path).expect(path)
}

/// Searches the definitions as a viewer, and applies one of them.
fn assert_clean_definitions(cluster: &Cluster, dir: &Path) {
    if !nix::unistd::geteuid().is_root() {
        return skip("running a command as another user needs root");
    }
    let read = |path: &str| {
        let url = format!("http://127.0.0.1:{}{path}", cluster.http(0).port());
        let mut curl = Command::new("curl");
        curl.args(["-q", "-sSf", "--noproxy", "*", &url]).current_dir("/").uid(VIEWER);
        let said = CommandOutput::from(curl.output().expect("curl runs"));
        assert_eq!(said.code, 0, "{path}: {said:?}");
        assert_clean(path, &said.out);
        said.out
    };
    for kind in ResourceKind::ALL {
        let path = format!("/api/v1/{}", kind.plural());
        let list: Value = serde_json::from_str(&read(&path)).expect("JSON");
        for item in list["items"].as_array().expect("items") {
            let name = item["metadata"]["name"].as_str().expect("a name");
            read(&format!("{path}/default/{name}"));
            if kind == ResourceKind::Probe {
                read(&format!("/probes/default/{name}/edit"));
            }
        }
    }
    let copy = dir.join("copy.json");
    let apply = |name: &str| {
        std::fs::write(&copy, read(&format!("/api/v1/probes/default/{name}"))).expect("a file");
        cluster.client.run(&["apply", "-f", copy.to_str().expect("a path")])
    };
    let said = apply("query");
    assert!(said.code != 0 && said.err.contains("a viewer's copy"), "{said:?}");
    let viewed = serde_json::from_str(&read("/api/v1/probes/default/query")).expect("JSON");
    let exported = probity_resources::as_written(viewed);
    assert_eq!(exported["metadata"]["credentialsHidden"], true, "{exported}");
    let said = apply("good");
    assert!(said.code == 0 && (said.out.clone() + &said.err).contains("unchanged"), "{said:?}");
}

/// Runs a game day whose commands have credentials.
fn assert_clean_game_day(cluster: &Cluster) {
    let observe = "gameday observe good --for 1s --within 2s --undo".split(' ');
    let commands = ["true --token PlantedUndo1", "--", "true", "--password", "PlantedRun1"];
    assert_clean_command(cluster, &Vec::from_iter(observe.chain(commands)));
    let days = cluster.client.json(&["get", "gamedays"]).expect("a list");
    assert_clean("game days", &days.to_string());
    let name = days["items"][0]["metadata"]["name"].as_str().expect("a game day");
    for form in ["json", "markdown", "junit"] {
        assert_clean_command(cluster, &["gameday", "report", name, "-o", form]);
    }
    assert_clean(name, &page(cluster, &format!("/gamedays/default/{name}")));
}

fn assert_clean_reports(cluster: &Cluster, next: &Path) {
    let reports = REPORTS.map(|command| Vec::from_iter(command.split(' ')));
    let diff = vec!["diff", "-f", next.to_str().expect("a path")];
    assert_clean_command(cluster, &[&diff[..], &["-o", "markdown"][..]].concat());
    for args in reports.into_iter().chain([diff]) {
        assert_clean_command(cluster, &args);
        assert_clean_command(cluster, &[&args[..], &["-o", "json"][..]].concat());
    }
    assert_clean_command(cluster, &["slo", "explain", "requests"]);
}

/// Runs the commands that address one target, with its key as JSON shows it and with its URL.
fn assert_target_has_both_names(cluster: &Cluster, url: &str) {
    let shown = hide_in_label(url).into_owned();
    let alert = format!("probe:several/{shown}/down");
    cluster.client.wait_json(&alert, &["get", "alerts"], |list| {
        let mut items = list["items"].as_array().into_iter().flatten();
        items.any(|item| item["metadata"]["name"] == alert && item["status"]["state"] == "firing")
    });
    assert_clean_command(cluster, &["describe", "alert", &alert]);
    for key in [shown.as_str(), url] {
        let name = format!("probe/several/{key}");
        for command in ["describe", "history", "ack"] {
            assert_clean_command(cluster, &[command, &name]);
        }
    }
    let name = format!("probe/several/{shown}");
    let silenced = cluster.client.run(&["silence", &name, "--for", "1h", "--reason", "test"]);
    assert_eq!(silenced.code, 0, "{silenced:?}");
    assert!(!silenced.err.contains("matches no alert"), "{silenced:?}");
    assert_clean_command(cluster, &["pause", &name, "--for", "1h", "--reason", "test"]);
    let resumed = cluster.client.run(&["resume", &name]);
    assert!(resumed.out.contains("runs again"), "{resumed:?}");
}

#[test]
fn no_output_shows_a_planted_credential() {
    let (dir, collector) = (tempfile::tempdir().expect("a directory"), Collector::start());
    let mut cluster = Cluster::builder(dir.path()).environment(collector.environment()).start();
    let prober = cluster.prober("p1", "");
    let (site, hook) = (start_site(), Recorder::start());
    let next = dir.path().join("next.yaml");
    std::fs::write(&next, resources(&site, &hook, 2)).expect("a file");
    let notified = || {
        let bodies = hook.requests().into_iter().map(|request| request.body);
        String::from_utf8_lossy(&Vec::from_iter(bodies).join(&b'\n')).into_owned()
    };
    let exported = || String::from_utf8_lossy(&collector.bytes()).into_owned();

    cluster.client.apply(dir.path(), &resources(&site, &hook, 1));

    for part in ["stock?token=", "/ping/", "password="] {
        wait_for(part, || notified().find(part));
    }
    for probe in ["query", "path", "bot", "steps", "form"] {
        wait_for(probe, || notified().find(&format!("\"{probe}\"")));
    }
    for part in ["api_key=", "jsessionid=", "stock?token=", "bot123456:"] {
        wait_for(part, || exported().find(part));
    }
    assert_ne!(site.count("/a?api_key=Planted1Query"), 0, "the site gets its key");
    let listed = format!("http://{}/stock?token=Planted1Listed", site.address);
    assert_target_has_both_names(&cluster, &listed);
    let undo = "curl -u a:PlantedRollback1 a.test";
    let said = cluster.client.run(&["annotate", "new token=PlantedText1", "--rollback", undo]);
    assert_eq!(said.code, 0, "{said:?}");
    assert_clean("annotations", &page(&cluster, "/api/v1/annotations"));
    assert_clean_resources(&cluster);
    assert_clean_definitions(&cluster, dir.path());
    assert_clean_game_day(&cluster);
    assert_clean_reports(&cluster, &next);
    for path in PAGES.split(' ') {
        assert_clean(path, &page(&cluster, path));
    }
    cluster.client.apply(dir.path(), &resources(&site, &hook, 2));
    assert_clean_command(&cluster, &["audit"]);
    assert_clean_command(&cluster, &["audit", "-o", "json"]);
    assert_clean("notifications", &notified());
    assert_clean("telemetry", &exported());
    assert_clean("the prober's log", &prober.log());
    assert_clean("the coordinator's log", &cluster.server(0).log());
    let definition = cluster.client.run(&["get", "probe", "query", "-o", "yaml"]).out;
    assert!(definition.contains("api_key=Planted2Query"), "{definition}");
}
