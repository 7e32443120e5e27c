//! The first commands of a new user lead to monitoring, and to no false message.

use probity_test_support::{Recorder, Response};
use serde_json::json;

use super::one_command::run_beside;
use super::up::{Up, succeed};
use crate::harness::{Server, wait_for};

#[test]
fn plain_up_applies_what_add_writes_and_ignores_files_of_other_tools() {
    let up = Up::new();
    let site = Recorder::start();
    let server = Server::spawn(up.command(&[]), &up.path("up.log"));
    server.wait_for_line("Ctrl-C stops");
    let port = site.address.port();
    up.write("hosts.csv", &format!("Name,Host,Port,Owner\nOur Shop,127.0.0.1,{port},Ann\n"));
    std::fs::create_dir(up.path("monitoring")).expect("a directory");
    up.write("monitoring/prometheus.yml", "scrape_configs: []\n");
    up.write("monitoring/web.yaml", &up.probe("web"));
    server.wait_for_line("probe/web created");
    std::fs::remove_file(up.path("monitoring/prometheus.yml")).expect("a file");

    let own = up.admin().server;
    let (_, said) = run_beside(&up, &["add", "hosts.csv", "--server", &own]);

    assert!(said.contains("columns are not used: Owner"), "{said}");
    server.wait_for_line("probe/our-shop created");
    let probes = succeed(&up.admin(), &["get", "probes"]);
    assert!(probes.contains(&format!("http://{}", site.address)), "{probes}");
}

#[test]
fn demo_leaves_data_that_also_has_real_probes() {
    let up = Up::new();
    let mut demo = up.start(&["--demo"]);
    up.admin().apply(up.dir.path(), &(up.probe("mine") + &up.probe("shop-ping")));
    demo.stop();

    let server = up.start(&[]);

    let exists = |name| up.admin().run(&["get", "probe", name]).code == 0;
    let left = ["mine", "shop-ping", "shop-http", "shop-tcp", "sites"].map(exists);
    assert_eq!(left, [true, true, false, false, false], "{}", server.log());
    assert!(!server.log().contains("stays"), "{}", server.log());
    succeed(&up.admin(), &["apply", "-f", &up.text("data/removed-demo.yaml")]);
}

#[test]
fn corrected_notify_replaces_only_the_receiver_that_fails() {
    let up = Up::new();
    let chat =
        Recorder::answering(|got| Response::new(if got.path == "/typo" { 404 } else { 200 }, ""));
    let run = |path: &str, more: &[&str]| {
        let url = format!("http://{}/{path}", chat.address);
        let mut server = up.start(&[&["--notify", &*url], more].concat());
        server.stop();
        server.log()
    };

    for (path, more, line) in [
        ("typo", &[][..], "name its format: discord, "),
        ("topic", &[], "Removed receiver notify,"),
        ("topic", &["--format", "ntfy"], "Sent a test message to ntfy."),
        ("second", &[], "Alerts also go to ntfy"),
    ] {
        let log = run(path, more);
        assert!(log.contains(line), "{log}");
    }

    assert!(chat.requests().iter().any(|got| got.path.starts_with("/topic?title=TEST")));
}

#[test]
fn ending_domain_reaches_matrix_as_a_quiet_notice() {
    let up = Up::new();
    let chat = Recorder::start();
    let end = jiff::Timestamp::now() + jiff::SignedDuration::from_hours(100);
    let events = [json!({"eventAction": "expiration", "eventDate": end.to_string()})];
    let answer = json!({"objectClassName": "domain", "events": events}).to_string();
    let registry = Recorder::answering(move |_| Response::new(200, &answer));
    let target = format!("target: 'domain://shop.test?server=http://{}'", registry.address);
    let head = "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: shop}";
    let spec = format!("spec: {{{target}, interval: 5s, alerts: [{{warningFor: 0s}}]}}");
    up.write("resources/shop.yaml", &format!("{head}\n{spec}"));
    let path = "/_matrix/client/v3/rooms/!a:b/send/m.room.message";

    let _server =
        up.start(&["--notify", &format!("http://{}{path}?access_token=k3y", chat.address)]);

    let notice = wait_for("the notice", || {
        chat.requests().into_iter().find(|got| got.json()["msgtype"] == "m.notice")
    });
    assert!(notice.json().to_string().contains("the registration of shop.test ends on"));
    assert_eq!((&*notice.method, notice.header("authorization")), ("PUT", "Bearer k3y"));
    assert!(notice.path.starts_with(&format!("{path}/")) && !notice.path.contains('?'));
}
