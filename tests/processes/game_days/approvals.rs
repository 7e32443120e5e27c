//! Tests a game day in a namespace with rules: who may schedule it, who may approve it, and where
//! its notifications go.

use std::path::Path;

use crate::harness::{Client, Cluster, Recorder, Server, free_ports, wait_for};

const PEOPLE: [&str; 6] =
    ["--client", "anna=operator,chaos", "--client", "otto=operator", "--prober", "p1"];

fn document(kind: &str, name: &str, spec: &str) -> String {
    format!(
        "---\napiVersion: probity/v1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {{{spec}}}\n"
    )
}

fn scenario(more: &str) -> String {
    let spec = "targets: {proxy: {max: 1}}, \
        steps: [{name: cut, fault: proxy.reset, target: proxy, with: {proxy: shop}, for: 5m}]";
    document("Scenario", "outage", &format!("{spec}, {more}"))
}

fn client(cluster: &Cluster, name: &str) -> Client {
    Client { tls_dir: cluster.tls.as_ref().map(|tls| tls.join(name)), ..cluster.client.clone() }
}

fn assert_refused(client: &Client, args: &[&str], reason: &str) {
    let said = client.run(args);
    assert_ne!(said.code, 0, "{said:?}");
    assert!(said.err.contains(reason) || said.out.contains(reason), "{said:?}");
}

#[test]
fn operator_can_neither_schedule_faults_nor_lift_the_policy() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::builder(dir.path()).tls(&PEOPLE).start();
    let (anna, otto) = (client(&cluster, "anna"), client(&cluster, "otto"));
    let file = dir.path().join("refused.yaml").display().to_string();
    let refuse = |client: &Client, text: &str, reason: &str| {
        std::fs::write(&file, text).expect("a file");
        assert_refused(client, &["apply", "-f", &file], reason);
    };
    let yearly = scenario("schedule: {cron: 0 10 1 1 *}");
    let policy = document("GameDayPolicy", "rules", "approval: required");
    cluster.client.apply(dir.path(), &policy);

    refuse(&otto, &yearly, "may not start game days");
    refuse(&anna, &yearly.replace("1 1 *", "30 2 *"), "spec.schedule.cron");
    anna.apply(dir.path(), &yearly);
    otto.apply(dir.path(), &format!("{yearly}{policy}"));
    let get = ["get", "scenario", "outage"];
    let planned = otto.wait_json("the next time", &get, |s| s["status"]["nextAt"].is_string());
    assert_eq!(planned["status"]["scheduledBy"], "anna");
    refuse(&otto, &yearly.replace("5m", "9m"), "may not start game days");
    otto.apply(dir.path(), &scenario("budget: count"));

    refuse(&anna, &policy.replace("required", "none"), "needs admin");
    assert_refused(&anna, &["delete", "gamedaypolicy", "rules"], "needs admin");
}

/// Starts a shop, and a prober with a fault proxy in front of it. Returns the proxy's address too.
fn start_shop(dir: &Path, cluster: &Cluster) -> (Server, Server, String) {
    let at: Vec<String> = free_ports(4).iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let args = ["shop", "--http", &at[0], "--tcp", &at[1], "--dns", &at[2]];
    let shop = Server::start(&args, &dir.join("shop.log"));
    let config = format!(
        "faults: {{allow: [proxy.reset]}}\n\
         proxies: [{{name: shop, listen: {:?}, upstream: {:?}}}]",
        at[3], at[0]
    );
    (shop, cluster.prober("p1", &config), at[3].clone())
}

#[test]
fn approved_game_day_is_diverted_until_its_outage_outlasts_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::builder(dir.path()).tls(&PEOPLE).start();
    let (mut shop, _prober, proxy) = start_shop(dir.path(), &cluster);
    let (admin, anna) = (&cluster.client, client(&cluster, "anna"));
    let (oncall, drills) = (Recorder::start(), Recorder::start());
    let hook = |pager: &Recorder| format!("webhook: {{url: \"http://{}\"}}", pager.address);
    let probe = format!("interval: 1s, target: \"http://{proxy}\", alerts: [{{downFor: 1s}}]");
    admin.apply(dir.path(), &document("Probe", "shop", &probe));
    admin.wait_json("the shop", &["get", "probe", "shop"], |p| p["status"]["verdict"] == "up");
    let documents = [
        document("Receiver", "oncall", &hook(&oncall)),
        document("Receiver", "drills", &format!("{}, template: {{title: mine}}", hook(&drills))),
        document("Route", "all", "receivers: [oncall]"),
        document("GameDayPolicy", "rules", "approval: required"),
        scenario(
            "notifications: {divert: {receiver: drills}}, \
             expect: [{probe: shop, verdict: down, within: 1m}]",
        ),
    ];
    admin.apply(dir.path(), &documents.concat());

    let command = anna.command(&["gameday", "run", "outage", "--yes"]);
    let mut run = Server::spawn(command, &dir.path().join("run.log"));
    wait_for("the request", || run.log().contains("waits for a second user").then_some(()));
    let approve = ["gameday", "approve", "outage", "--yes"];
    assert_refused(&anna, &approve, "another user must approve it");
    assert_refused(&client(&cluster, "otto"), &approve, "needs chaos or admin");
    let said = admin.run(&approve);
    assert!(said.out.contains("outage-1 started"), "{said:?}");

    let diverted = wait_for("the diverted page", || drills.bodies().pop()).to_string();
    assert!(diverted.contains("[game day] mine"), "{diverted}");
    assert!(oncall.bodies().is_empty(), "{:?}", oncall.bodies());

    wait_for("the command to follow", || run.log().contains("INJECTED").then_some(()));
    shop.kill9();
    assert_eq!(run.stop_by(nix::sys::signal::Signal::SIGINT), 4, "{}", run.log());
    let real = wait_for("the real page", || oncall.bodies().pop()).to_string();
    assert!(!real.contains("[game day]") && !real.contains("game_day"), "{real}");
}
