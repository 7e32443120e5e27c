//! Uses `up --demo` like a new user: the first screen, a game day, Ctrl-C, and a restart that keeps
//! all data.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

use nix::sys::signal::Signal;

use crate::harness;
use crate::harness::{Client, Cluster, Server, answers_text, assert_account, wait_for};

/// Like `shop-outage` of the demo, but faster.
const QUICK: &str = r#"
apiVersion: probity/v1
kind: Scenario
metadata: {name: quick}
spec:
  maxDuration: 2m
  targets: {proxy: {max: 1}}
  steadyState: [{probe: shop-http, verdict: up}]
  steps:
    - {name: outage, fault: proxy.reset, target: proxy, with: {proxy: shop-http},
       after: 1s, for: 14s, undo: automatic}
  abortIf: [{probe: shop-tcp, verdict: down}]
  expect:
    - {probe: shop-http, verdict: down, within: 10s, recoversWithin: 20s}
    - {alert: shop-availability/page-1m, firesWithin: 14s, resolvesWithin: 30s}
    - {probe: shop-tcp, verdict: up}
"#;

/// Waits until no other demo runs. The shop takes the first free ports, so beside another demo it
/// could come back on other ports after a restart.
fn take_shop_ports() -> MutexGuard<'static, ()> {
    static SHOP_PORTS: Mutex<()> = Mutex::new(());
    SHOP_PORTS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Starts the demo on free ports, because other tests may use the default ones.
fn up(dir: &Path) -> (Server, Client) {
    let data = dir.join("data");
    let log = dir.join("up.log");
    let before = std::fs::read_to_string(&log).unwrap_or_default().len();
    let ports = harness::free_ports(2);
    let (web, grpc) = (ports[0].to_string(), ports[1].to_string());
    let server = Server::start(
        &[
            "up",
            "--demo",
            "--data-dir",
            data.to_str().expect("a path"),
            "--http-port",
            &web,
            "--grpc-port",
            &grpc,
        ],
        &log,
    );
    let screen = wait_for("the first screen", || {
        Some(server.log()[before..].to_owned()).filter(|l| l.contains("Ctrl-C stops everything."))
    });
    for words in [
        "PROBE",
        "shop-http",
        "shop-tcp",
        "shop-dns",
        "SLO shop-availability: 99% over 1d",
        "a full outage pages after 8.6 s",
        "Ready in",
    ] {
        assert!(screen.contains(words), "{words:?} is not in {screen}");
    }
    assert_eq!(screen.contains("shop-ping"), probity_prober::can_ping(), "{screen}");
    assert!(!screen.contains("no prober runs it"), "{screen}");
    let printed = screen
        .split("--server ")
        .nth(1)
        .and_then(|rest| rest.split_whitespace().next())
        .expect("the printed command has an address");
    (server, Client { server: printed.to_owned(), tls_dir: None })
}

#[test]
fn demo_runs_a_game_day_and_remembers_it() {
    let _ports = take_shop_ports();
    let dir = tempfile::tempdir().expect("a directory");
    let (mut server, client) = up(dir.path());
    let status = client
        .wait_json("a healthy status", &["status"], |s| s["checks"]["up"].as_u64() >= Some(3));
    assert_account(&status);
    client.apply(dir.path(), QUICK);

    let day = client.run(&["gameday", "run", "quick", "--yes"]);
    assert_eq!(day.code, 0, "{day:?}");
    for words in [
        "INJECTED",
        "DOWN",
        "FIRING",
        "delivered",
        "UNDONE",
        "verified",
        "RECOVERED",
        "RESOLVED",
        "predicted 8.6 s",
        "PASSED",
    ] {
        assert!(day.out.contains(words), "{words:?} is not in {}", day.out);
    }
    let report = client.json(&["gameday", "report", "quick-1"]).expect("a report");
    for measured in report["status"]["measured"].as_array().expect("measured lines") {
        assert_eq!(measured["ok"], true, "{measured}");
    }
    let episodes = client.json(&["get", "episodes"]).expect("episodes");
    assert_eq!(episodes["items"].as_array().map(Vec::len), Some(1), "{episodes}");
    wait_for("the pager's two lines", || {
        let log = server.log();
        (log.contains("FIRING  shop-availability/page-1m")
            && log.contains("RESOLVED  shop-availability/page-1m"))
        .then_some(())
    });
    assert_account(&client.json(&["status"]).expect("a status"));

    assert_eq!(server.stop_by(Signal::SIGINT), 0, "{}", server.log());

    // The demo restarts within 0.1 s. Only a pause longer than the probes' interval is sure to
    // contain a missed slot.
    std::thread::sleep(std::time::Duration::from_secs(2));
    let (mut server, client) = up(dir.path());
    let report = client.json(&["gameday", "report", "quick-1"]).expect("the report still exists");
    assert_eq!(report["status"]["result"], "passed");
    let off = |s: &serde_json::Value| s["runs"]["missed"]["prober_off"].as_u64() > Some(0);
    let status = client.wait_json("the time it was off in the account", &["status"], off);
    assert_account(&status);
    server.kill9();

    let (mut server, client) = up(dir.path());
    let status = client.wait_json("an account after a crash", &["status"], |s| {
        s["runs"]["good"].as_u64() > Some(0)
    });
    assert_account(&status);
    assert_eq!(server.stop(), 0, "{}", server.log());
    assert!(!server.log().contains("panicked"), "{}", server.log());
}

/// Stopping the demo must not cause failed runs. The demo's parts stop one after another. If the
/// shop or its fault proxy stopped too early, the last runs would fail to reach the shop.
#[test]
fn stopping_the_demo_fails_no_run() {
    let _ports = take_shop_ports();
    let _processors = crate::harness::take_processors();
    let dir = tempfile::tempdir().expect("a directory");
    let (mut server, client) = up(dir.path());
    let probe = client.json(&["get", "probe", "shop-http"]).expect("the probe");
    let shop = probe["status"]["target"].as_str().expect("its target").trim_end_matches('/');
    // Use enough checks that some runs are in progress at every moment.
    let targets: Vec<String> = (0..60).map(|i| format!("{{address: '{shop}/{i}'}}")).collect();
    client.apply(
        dir.path(),
        &format!(
            "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: many}}\nspec: {{interval: 1s, \
             targets: {{static: [{}]}}, http: {{}}}}\n",
            targets.join(", ")
        ),
    );
    client.wait_json("runs of all checks", &["get", "probe", "many"], |probe| {
        probe["status"]["runs"]["good"].as_u64() > Some(60 * 3 * 2)
    });

    assert_eq!(server.stop(), 0, "{}", server.log());

    let (_server, client) = up(dir.path());
    let probe = client.wait_json("the results", &["get", "probe", "many"], |probe| {
        probe["status"]["runs"]["missed"]["prober_off"].as_u64() > Some(0)
    });
    let text = probe.to_string();
    for reason in ["connect_refused", "connection_closed", "connection_reset"] {
        assert!(!text.contains(reason), "{reason} is in {text}");
    }
}

#[test]
fn abort_interrupt_and_halt_undo_faults_at_once() {
    let _ports = take_shop_ports();
    let dir = tempfile::tempdir().expect("a directory");
    let (mut server, client) = up(dir.path());
    client.apply(
        dir.path(),
        &QUICK.replace("name: quick", "name: long").replace("for: 14s", "for: 90s"),
    );
    let wait_until_up = || {
        client.wait_json("a shop that is up", &["get", "probe", "shop-http"], |p| {
            p["status"]["verdict"] == "up"
        });
    };
    let running = |name: &str| {
        let phase = |d: &serde_json::Value| {
            d["status"]["faults"]
                .as_array()
                .is_some_and(|f| f.iter().any(|f| f["state"] == "seen" || f["state"] == "active"))
        };
        client.wait_json("the fault", &["gameday", "report", name], phase);
    };
    let undone = |name: &str, reason: &str| {
        let day = client.wait_json("the end", &["gameday", "report", name], |d| {
            d["status"]["phase"] == "ended"
        });
        assert_eq!(day["status"]["result"], "aborted", "{day}");
        assert!(day["status"]["reason"].as_str().is_some_and(|r| r.contains(reason)), "{day}");
        for fault in day["status"]["faults"].as_array().expect("faults") {
            assert_eq!(fault["state"], "undone", "{day}");
        }
        wait_until_up();
    };

    wait_until_up();
    assert_eq!(client.run(&["gameday", "run", "long", "--yes", "--detach"]).code, 0);
    running("long-1");
    assert_eq!(client.run(&["gameday", "abort", "long-1", "--reason", "enough"]).code, 0);
    undone("long-1", "enough");

    let log = dir.path().join("run.log");
    let args = ["gameday", "run", "long", "--yes", "--server", &client.server];
    let follower = Server::start(&args, &log);
    running("long-2");
    follower.signal(Signal::SIGINT);
    undone("long-2", "interrupted");

    assert_eq!(client.run(&["gameday", "run", "long", "--yes", "--detach"]).code, 0);
    running("long-3");
    assert_eq!(client.run(&["halt", "--reason", "real incident"]).code, 0);
    undone("long-3", "halted");
    let refused = client.run(&["gameday", "run", "long", "--yes"]);
    assert!(refused.code == 1 && refused.err.contains("halted"), "{refused:?}");
    assert_eq!(client.run(&["halt", "lift"]).code, 0);
    assert_eq!(server.stop(), 0, "{}", server.log());
}

#[test]
fn exploring_the_demo_finds_that_the_shop_needs_its_stock() {
    let _ports = take_shop_ports();
    let dir = tempfile::tempdir().expect("a directory");
    let (_server, client) = up(dir.path());
    client
        .wait_json("the shop", &["get", "probes", "shop-http"], |p| p["status"]["verdict"] == "up");
    let explore = |flags: &str| {
        client.run(&format!("gameday explore shop {flags}").split(' ').collect::<Vec<_>>())
    };

    let listed = explore("--list");
    let said = explore("--probe shop-http --only stock --delays 2s --yes");

    assert!(listed.out.contains("reviews") && !listed.out.contains("shop-http"), "{listed:?}");
    for words in ["shop-http down at 2 s", "demo-pager", "shop-http needs stock", "PASSED"] {
        assert!(said.out.contains(words), "{words:?} is not in {said:?}");
    }
    assert!(!client.run(&["get", "scenarios"]).out.contains("explore"));
}

const BUTTON_PATH: &str = "/api/v1/demo-starts";
const JSON: &str = "Content-Type: application/json";

fn web_port(server: &Server) -> u16 {
    let line = server.wait_for_line("web   http://127.0.0.1:");
    let (_, rest) = line.split_once("http://127.0.0.1:").expect("an address");
    rest.split_whitespace().next().and_then(|port| port.parse().ok()).expect("a port")
}

/// Returns the status code of the response.
fn post(port: u16, path: &str, headers: &str, body: &str) -> u16 {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("a connection");
    let request = format!(
        "POST {path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\n{headers}\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).expect("a request");
    let mut start = [0; "HTTP/1.1 200".len()];
    stream.read_exact(&mut start).expect("a response");
    String::from_utf8_lossy(&start[9..]).parse().expect("a status code")
}

#[test]
fn button_starts_the_game_day_only_from_the_page_of_the_demo() {
    let _ports = take_shop_ports();
    let dir = tempfile::tempdir().expect("a directory");
    let (server, client) = up(dir.path());
    let port = web_port(&server);
    let overview = || answers_text(port, "/").expect("the overview");
    assert!(overview().contains(BUTTON_PATH), "{}", overview());

    let foreign = format!("{JSON}\r\nSec-Fetch-Site: cross-site");
    for (headers, body, expected) in [
        ("Content-Type: text/plain", "{}", 415),
        (foreign.as_str(), "{}", 403),
        (JSON, r#"{"scenario": "shop-cut"}"#, 400),
    ] {
        assert_eq!(post(port, BUTTON_PATH, headers, body), expected, "{headers} {body}");
    }
    let days = client.json(&["get", "gamedays"]).expect("a list");
    assert!(days["items"][0].is_null(), "{days}");

    assert_eq!(post(port, BUTTON_PATH, JSON, "{}"), 201);

    let has_link = |page: &String| page.contains("/gamedays/default/shop-outage-1");
    let page = wait_for("the running game day", || answers_text(port, "/").filter(has_link));
    assert!(!page.contains(BUTTON_PATH), "{page}");
}

#[test]
fn button_and_its_route_do_not_exist_outside_the_demo() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let port = cluster.http(0).port();

    for path in [BUTTON_PATH, "/api/v1/no-such-route"] {
        assert_eq!(post(port, path, JSON, "{}"), 405, "{path}");
    }
    let page = answers_text(port, "/").expect("the overview");
    assert!(!page.contains(BUTTON_PATH), "{page}");
}

#[test]
fn demo_starts_without_warnings() {
    let _ports = take_shop_ports();
    let dir = tempfile::tempdir().expect("a directory");
    let (server, client) = up(dir.path());

    wait_for("a clean status", || client.run(&["status"]).out.find("all well"));

    for text in [server.log(), answers_text(web_port(&server), "/").expect("the overview")] {
        for warning in ["warning:", "never notified", "will be notified", "To be repaired"] {
            assert!(!text.contains(warning), "{warning:?} is in {text}");
        }
    }
}
