//! Tests game days with faults on the hosts of a fleet. The example scenarios must pass. A game
//! day's plan must say how each fault is injected, or why it is refused. A fault must end no matter
//! which process dies.

use nix::sys::signal::Signal::{SIGCONT, SIGKILL, SIGSTOP};
use nix::sys::signal::kill;
use probity_proto::v1::UndoClass;
use probity_scenario::host::{KINDS, Kind};
use serde_json::Value;

use crate::authority::Authority;
use crate::fleet::Fleet;
use crate::harness::{Client, Server, probity, run, wait_for};
use crate::host::{on_own_host, on_own_hosts, only_child, packet_filter, wait_until};

const RULES: &str = "allow: [network.latency, network.loss, network.partition, dns.servfail, \
                     cpu.load, process.kill]";

fn has_ended(day: &Value) -> bool {
    day["phase"] == "ended"
}

fn check_example(scenario: &str) {
    let mut fleet = Fleet::start(RULES, RULES);
    fleet.apply_examples();
    // The hosts share their processors with the other tests.
    let load = if scenario == "processor-starved" { " --set load=10%" } else { "" };
    let started =
        fleet.run(&format!("gameday run {scenario} --yes --detach --set length=12s{load}"));
    assert_eq!(started.code, 0, "{started:?}");
    if scenario == "process-killed" {
        fleet.wait_for_day(scenario, |day| day["faults"][0]["state"] == "undone");
        assert!(fleet.shop.ended().is_some(), "the shop was not killed");
        fleet.restart_shop();
    }
    std::thread::sleep(std::time::Duration::from_secs(10));
    let day = fleet.wait_for_day(scenario, has_ended);
    let report = fleet.run(&format!("gameday report {scenario}-1")).out;
    println!("{}{report}", started.out);
    assert_eq!(day["result"], "passed", "{report}");
    assert_eq!(report.contains("asked 10.0 % of all processors, measured"), !load.is_empty());
    for host in [&mut fleet.a, &mut fleet.b] {
        assert_eq!(host.inside(|_| packet_filter()), "", "{scenario}");
    }
}

#[test]
fn the_six_examples_pass() {
    let on_network = ["dependency-slow", "packet-loss-to-zone", "zone-cut-off"];
    let others = ["dns-broken", "processor-starved", "process-killed"];
    on_own_hosts(on_network.into_iter().chain(others), check_example);
}

/// A step with a fault of this kind. Its required parameters have their example values.
fn example_step(kind: &Kind) -> String {
    let needed = kind.parameters().into_iter().filter(|parameter| parameter.default.is_none());
    let with: Vec<String> = needed
        .map(|p| format!("{}: '{}'", p.name, if p.name == "process" { ":8080" } else { p.example }))
        .collect();
    let (fault, name, with) = (kind.name, kind.name.replace('.', "-"), with.join(", "));
    format!("{{name: {name}, target: b, fault: {fault}, with: {{{with}}}, for: 100ms}}")
}

#[test]
fn each_automatic_kind_is_injected_and_undone_by_a_scenario() {
    on_own_host(|| {
        let authority = Authority::new();
        let rules = format!("allow: ['*']\ntestAuthority: {}", authority.path());
        let fleet = Fleet::start("allow: []", &rules);
        let automatic = KINDS.iter().filter(|kind| kind.undo == UndoClass::Automatic);
        let steps: Vec<String> = automatic.map(example_step).collect();
        let scenario = format!(
            "{{apiVersion: probity/v1, kind: Scenario, metadata: {{name: all, namespace: hosts}}, \
             spec: {{targets: {{b: {{}}}}, steps: [{}]}}}}",
            steps.join(", ")
        );
        fleet.client.apply(fleet.directory.path(), &scenario);
        let said = fleet.run("gameday run all --yes");
        for event in ["INJECTED", "UNDONE"] {
            assert_eq!(said.out.matches(event).count(), steps.len(), "{}{}", said.out, said.err);
        }
    });
}

#[derive(Debug, Clone, Copy)]
enum Failure {
    ProberKilled,
    ProberHangs,
    InjectorKilled,
    InjectorHangs,
    WorkerKilled,
    CoordinatorHangs,
}

fn check_failure(failure: Failure) {
    let mut fleet = Fleet::start("allow: [network.latency]", "allow: []");
    fleet.apply_examples();
    // A prober that wakes after the planned end must not report that the fault lasted until then.
    let hangs = matches!(failure, Failure::ProberHangs);
    let length = if hangs { "20s" } else { "5m" };
    fleet.run(&format!("gameday run dependency-slow --yes --detach --set length={length}"));
    fleet.wait_for_day("dependency-slow", |day| day["faults"][0]["seenAt"].is_string());
    let worker = only_child(fleet.a.injector.server.id());
    match failure {
        Failure::ProberKilled => fleet.a.prober.kill9(),
        Failure::ProberHangs => fleet.a.prober.signal(SIGSTOP),
        Failure::InjectorKilled => fleet.a.inside(|a| a.injector.restart()),
        Failure::InjectorHangs => fleet.a.injector.server.signal(SIGSTOP),
        Failure::WorkerKilled => kill(worker, SIGKILL).expect("it runs"),
        Failure::CoordinatorHangs => fleet.coordinator.signal(SIGSTOP),
    }
    let begin = std::time::Instant::now();
    assert!(wait_until(|| !crate::killed::is_alive(worker)), "{failure:?}: the worker still runs");
    let took = begin.elapsed().as_secs_f64();
    assert!(fleet.a.inside(|_| wait_until(|| packet_filter().is_empty())), "{failure:?}");
    if hangs {
        std::thread::sleep(std::time::Duration::from_secs(17));
    }
    if let Failure::ProberKilled = failure {
        fleet.restart_prober_a();
    }
    for server in [&fleet.a.injector.server, &fleet.a.prober, &fleet.coordinator] {
        server.signal(SIGCONT);
    }
    let day = fleet.wait_for_day("dependency-slow", has_ended);
    println!("{failure:?}: ended after {took:.1} s: {}", day["reason"]);
    assert_eq!(day["result"], "inconclusive", "{failure:?}: {day}");
    assert_eq!(day["faults"][0]["state"], "undone", "{failure:?}: {day}");
}

#[test]
fn fault_ends_and_is_verified_whichever_process_fails() {
    use Failure::*;
    let failures =
        [ProberKilled, ProberHangs, InjectorKilled, InjectorHangs, WorkerKilled, CoordinatorHangs];
    on_own_hosts(failures, check_failure);
}

#[test]
fn plan_names_mechanisms_and_refusals() {
    on_own_host(|| {
        let mut fleet = Fleet::start("allow: [network.partition]\nmaxDuration: 1m", "allow: []");
        let cut = |to: &str, length: &str| {
            format!("fault: network.partition, with: {{to: '{to}'}}, for: {length}")
        };
        fleet.apply_scenario("idle", "{}", &cut("192.0.2.1", "1s"));
        fleet.apply_scenario("long", "{}", &cut("192.0.2.1", "2m"));
        fleet.apply_scenario("control", "{}", &cut("10.0.0.1:7601", "1s"));
        for (command, code, expected) in [
            ("gameday plan idle", 0, "gets it       by nftables, undo automatic"),
            ("gameday plan idle", 0, "would refuse  the owner of this host does not allow it"),
            ("gameday plan long", 1, "a: faults last at most 1m on this host"),
            ("gameday run idle --yes", 5, "network.partition on a had no effect"),
            ("gameday run control --yes", 5, "to: 10.0.0.1:7601 is a coordinator"),
        ] {
            let said = fleet.run(command);
            assert!(said.out.contains(expected) || said.err.contains(expected), "{said:?}");
            assert_eq!(said.code, code, "{said:?}");
        }
        fleet.a.injector.server.stop();
        let is_announced = || fleet.run("gameday plan idle").err.contains("a: no injector listens");
        assert!(wait_until(is_announced), "{:?}", fleet.run("gameday plan idle"));
    });
}

#[test]
fn probers_own_traffic_does_not_prove_that_a_service_survives() {
    let cases = [
        (
            "dns.servfail, with: {name: shop.example.com}",
            "dig +tries=1 @10.0.0.53 shop.example.com",
        ),
        ("network.reject, with: {to: '10.0.0.7:5432'}", "curl -m 1 --noproxy '*' 10.0.0.7:5432"),
    ];
    on_own_hosts(cases, |(fault, request)| {
        let mut fleet = Fleet::start("allow: [dns.*, network.reject]", "allow: []");
        fleet.apply_examples();
        for (name, request, expected) in [
            ("idle", "dig +tries=1 @10.0.0.53 other.example.com", "inconclusive"),
            ("used", request, "passed"),
        ] {
            let scenario = format!(
                "{{apiVersion: probity/v1, kind: Scenario, metadata: {{name: {name}, namespace: \
                 hosts}}, spec: {{targets: {{a: {{selector: {{matchLabels: {{zone: a}}}}}}}}, \
                 expect: [{{probe: shop, verdict: up}}], \
                 steps: [{{name: s, target: a, fault: {fault}, for: 12s}}]}}}}"
            );
            fleet.client.apply(fleet.directory.path(), &scenario);

            fleet.run(&format!("gameday run {name} --yes --detach"));
            fleet.wait_for_day(name, |day| day["faults"][0]["activeAt"].is_string());
            fleet.a.inside(|_| crate::host::sh(&format!("{request} || true")));

            let day = fleet.wait_for_day(name, has_ended);
            assert_eq!(day["result"], expected, "{fault}: {day}");
            assert_eq!(day["reason"].to_string().contains("prober's own"), name == "idle", "{day}");
        }
    });
}

#[test]
fn pings_show_latency_and_loss() {
    on_own_host(|| {
        let fleet = Fleet::start("allow: []", "allow: []");
        let watch = |fault: &str| {
            let records = fleet.directory.path().join("records");
            let command = format!(
                "fault run {fault} --to 10.0.2.1 --watch 10.0.2.1 --for 6s -o json --records {}",
                records.display()
            );
            let said = run(&command.split(' ').collect::<Vec<_>>());
            serde_json::from_str::<Value>(&said.out).expect(&said.err)["connect"].take()
        };
        let pings = watch("network.latency --delay 80ms");
        assert!(pings["during"]["seconds"].as_f64() >= Some(0.08), "{pings}");
        let pings = watch("network.loss --percent 50 --direction in");
        assert!(matches!(pings["during"]["lost"].as_u64(), Some(5..=45)), "{pings}");
        assert_eq!(pings["after"]["lost"], 0, "{pings}");
    });
}

#[test]
fn up_starts_an_injector_of_its_own() {
    on_own_host(|| {
        let directory = tempfile::tempdir().expect("a directory");
        let mut command = probity(&["up", "--demo", "--allow-faults", "http.*", "--records", "r"]);
        command.current_dir(&directory);
        let mut up = Server::spawn(command, &directory.path().join("log"));
        wait_for("the demo", || up.log().contains("Ready in").then_some(()));
        let client = Client { server: "127.0.0.1:7601".to_owned(), tls_dir: None };
        client.apply(
            directory.path(),
            "{apiVersion: probity/v1, kind: Scenario, metadata: {name: errors}, spec: {
              targets: {all: {}}, expect: [{probe: shop-http, verdict: down, within: 1m}], steps: [
              {name: s, target: all, fault: http.abort, with: {to: '127.0.0.1:18080'}, for: 6s}]}}",
        );
        let said = client.run(&["gameday", "run", "errors", "--yes"]);
        assert_eq!(said.code, 0, "{said:?}");
        assert_eq!(up.stop(), 0, "{}", up.log());
    });
}
