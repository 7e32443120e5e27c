//! Tests game days whose fault is a command, and the formats of their reports.
//!
//! The fault stops the process of a real service. The kernel says whether it was undone, and the
//! parsers of other people read the reports.

use std::path::Path;

use nix::sys::signal::Signal;
use pulldown_cmark::{Event, Options, Parser};

use crate::harness::{Cluster, CommandOutput, Recorder, Server, free_ports, wait_for};

const MARKUP: &str = "<b>a</b> | *b* ]]> &amp; \"c\" `d` [e](f) \\";

/// A cluster with TLS, one prober, and a service.
struct System {
    cluster: Cluster,
    shop: Server,
    _prober: Server,
    pager: Recorder,
}

impl System {
    fn start(dir: &Path) -> System {
        let cluster = Cluster::builder(dir).tls(&["--prober", "p1"]).start();
        let at: Vec<String> = free_ports(3).iter().map(|p| format!("127.0.0.1:{p}")).collect();
        let args = ["shop", "--http", &at[0], "--tcp", &at[1], "--dns", &at[2]];
        let (shop, pager) = (Server::start(&args, &dir.join("shop.log")), Recorder::start());
        let pid = shop.id();
        let commands = format!("[sh -c 'kill -STOP {pid}', sh -c 'kill -CONT {pid}']");
        let _prober = cluster.prober("p1", &format!("faults: {{commands: {commands}}}"));
        let resource = |kind: &str, spec: String| {
            format!("apiVersion: probity/v1\nkind: {kind}\nmetadata: {{name: shop}}\n{spec}\n---\n")
        };
        let scenario = format!(
            "spec:\n  parameters: {{signal: {{default: STOP}}}}\n  targets: {{ops: {{max: 1}}}}\n  \
             steps: [{{name: stop, target: ops, for: 5m, undoBy: [sh, -c, kill -CONT {pid}], \
             run: [sh, -c, kill -$(params.signal) {pid}]}}]\n  \
             expect: [{{probe: shop, verdict: down, within: 1m}}]"
        );
        let probe = "interval: 500ms, alerts: [{downFor: 1s}]";
        let resources = [
            resource("Probe", format!("spec: {{target: 'http://{}', {probe}}}", at[0])),
            resource("Receiver", format!("spec: {{webhook: {{url: 'http://{}'}}}}", pager.address)),
            resource("Route", "spec: {receivers: [shop]}".to_owned()),
            resource("Scenario", scenario),
        ];
        cluster.client.apply(dir, &resources.concat());
        cluster
            .client
            .wait_json("up", &["get", "probe", "shop"], |p| p["status"]["verdict"] == "up");
        System { cluster, shop, _prober, pager }
    }

    fn gameday(&self, args: &[&str]) -> CommandOutput {
        self.cluster.client.run(&[&["gameday"], args].concat())
    }

    /// Starts a command, and returns when it has stopped the service.
    fn inject(&self, dir: &Path, args: &[&str]) -> Server {
        let command = self.cluster.client.command(&[&["gameday"], args].concat());
        let run = Server::spawn(command, &dir.join("run.log"));
        wait_for("the fault", || {
            (run.log().contains("INJECTED") && self.is_stopped()).then_some(())
        });
        run
    }

    fn is_stopped(&self) -> bool {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.shop.id()));
        stat.expect("the shop runs").contains(") T ")
    }
}

/// Each test case of a JUnit report, with the name of the element in it.
fn cases(xml: &str) -> Vec<String> {
    let document = roxmltree::Document::parse(xml).expect(xml);
    let case = |node: roxmltree::Node<'_, '_>| {
        let content = node.first_element_child()?.tag_name().name();
        Some(format!("{} = {content}", node.attribute("name")?))
    };
    document.descendants().filter(|n| n.has_tag_name("testcase")).filter_map(case).collect()
}

#[test]
fn sigterm_undoes_a_step_and_each_format_reports_the_page() {
    let dir = tempfile::tempdir().expect("a directory");
    let system = System::start(dir.path());
    let refused = system.gameday(&["run", "shop", "--yes", "--set", "signal=KILL"]);
    assert!(refused.err.contains("is not allowed on this host"), "{refused:?}");
    let mut run = system.inject(dir.path(), &["run", "shop", "--yes"]);
    system.cluster.client.wait_json("the page", &["get", "gameday", "shop-1"], |day| {
        day["status"]["pages"][0]["toldAt"].is_string()
    });
    assert_eq!(system.gameday(&["note", "shop-1", MARKUP]).code, 0);

    assert_eq!(run.stop(), 4, "{}", run.log());

    assert!(!system.is_stopped());
    assert!(!system.pager.bodies().is_empty());
    assert!(run.log().contains("report  https://127.0.0.1:"), "{}", run.log());
    let [terminal, xml, markdown] =
        ["table", "junit", "markdown"].map(|o| system.gameday(&["report", "shop-1", "-o", o]).out);
    assert_eq!(
        cases(&xml),
        ["stop: shop: detected after injection = system-out", "result = error"]
    );
    let document = roxmltree::Document::parse(&xml).expect("XML");
    let xml = document.descendants().filter_map(|n| n.text().or(n.attribute("value"))).collect();
    let text = |event| if let Event::Text(text) = event { text.to_string() } else { "\n".into() };
    let markdown = Parser::new_ext(&markdown, Options::ENABLE_TABLES).map(text).collect();
    for report in [terminal, xml, markdown] {
        for part in [MARKUP, "shop/down (page, expected)", "signal=STOP", "p1", "kill -CONT"] {
            assert!(report.contains(part), "{part} in {report}");
        }
    }
}

#[test]
fn observe_passes_only_if_its_commands_succeed_and_the_probe_agrees() {
    let dir = tempfile::tempdir().expect("a directory");
    let system = System::start(dir.path());
    let stop = format!("kill -STOP {}", system.shop.id());
    let go_on = format!("sh -c 'kill -CONT {}'", system.shop.id());
    for (run, undo, hold, code, result, unsaid) in [
        ("false", "true", "5m", 5, "result = error", "INJECTED"),
        ("true", "false", "100ms", 5, "result = error", "UNDONE"),
        (&stop, &go_on, "4s", 0, "result = system-out", "FAILED"),
    ] {
        let options = ["observe", "shop", "-o", "junit", "--within", "1m", "--for", hold];
        let said =
            system.gameday(&[&options[..], &["--undo", undo, "--", "sh", "-c", run]].concat());

        assert_eq!(said.code, code, "{said:?}");
        assert_eq!(cases(&said.out).pop().as_deref(), Some(result), "{said:?}");
        assert!(!said.err.contains(unsaid), "{said:?}");
    }

    let args = ["observe", "shop", "--for", "5m", "--undo", &go_on, "--", "sh", "-c", &stop];
    let mut run = system.inject(dir.path(), &args);
    assert_eq!(run.stop_by(Signal::SIGINT), 4, "{}", run.log());
    assert!(!system.is_stopped());
    assert_eq!(system.gameday(&["trend", "observe-shop"]).code, 5);
}
