//! Notifications that wait for a budget or for the hours of a route, and what users see meanwhile.

use super::messages::{document, probe};
use crate::harness::{Cluster, Recorder, Response, answers_text, free_ports, wait_for};

#[test]
fn undelivered_lists_what_waits_for_a_budget_or_for_hours() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("e1", "");
    let hook = Recorder::start();
    let webhook = |name: &str, more: &str| {
        let spec = format!("webhook: {{url: 'http://{}/{name}', {more}}}", hook.address);
        document("Receiver", &format!("name: {name}"), &spec)
    };
    let office = |days: &str| {
        let spec = format!("receivers: [office], hours: {{days: [{days}], timeZone: UTC}}");
        document("Route", "name: office", &spec)
    };
    let later = jiff::Timestamp::now() + jiff::SignedDuration::from_hours(72);
    let chat = "budget: {messages: 4, per: 2m}, body: {template: down, contentType: text/plain}";
    let mut resources = webhook("chat", chat) + &webhook("office", "");
    resources += &office(&later.strftime("%a").to_string());
    resources += &document("Route", "name: chat", "receivers: [chat]");
    cluster.client.apply(dir.path(), &resources);
    let door = format!("target: '127.0.0.1:{}', tcp: {{}}", free_ports(1)[0]);
    assert_eq!(cluster.client.run(&["receiver", "test", "chat"]).code, 0);

    cluster.client.apply(dir.path(), &probe("name: first", &door));
    wait_for("a page from the reserve", || (hook.count("/chat") == 2).then_some(()));
    cluster.client.apply(dir.path(), &probe("name: second", &door));

    wait_for("all that waits", || {
        let list = cluster.client.run(&["get", "undelivered"]).out;
        let counts = ["its turn", "hours of route office"].map(|why| list.matches(why).count());
        (counts == [1, 2]).then_some(())
    });
    assert_eq!(hook.count("/office"), 0);
    cluster.client.apply(dir.path(), &office("mon-sun"));
    wait_for("the morning", || (hook.count("/office") >= 2).then_some(()));
    assert_eq!(hook.count("/chat"), 2);
}

#[test]
fn status_page_shows_a_service_that_is_up_but_pages() {
    let dir = tempfile::tempdir().expect("a directory");
    let port = free_ports(1)[0];
    let page = format!(
        "statusPage: {{listen: '127.0.0.1:{port}', title: Shop, services: \
         [{{name: Search, probes: [default/search]}}]}}"
    );
    let cluster = Cluster::builder(dir.path()).members(1).config(&page).start();
    let _prober = cluster.prober("e1", "");
    let slow = Recorder::answering(|_| {
        std::thread::sleep(std::time::Duration::from_millis(20));
        Response::new(200, "")
    });
    let spec = format!(
        "target: 'http://{}/', interval: 1s, \
         alerts: [{{slowerThan: 10ms, for: 6s, severity: page}}]",
        slow.address
    );

    cluster.client.apply(dir.path(), &document("Probe", "name: search", &spec));

    wait_for("the status page", || {
        answers_text(port, "/").filter(|page| page.contains("Search is degraded."))
    });
}
