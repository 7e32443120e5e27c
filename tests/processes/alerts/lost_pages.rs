//! A page that its receiver rejects, as the users of another receiver see it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use super::receivers::{receiver, start_with_secrets};
use crate::harness::{Recorder, Response, free_ports, quick_slo, wait_for};

fn route(severity: &str, receiver: &str) -> String {
    format!(
        "apiVersion: probity/v1\nkind: Route\nmetadata: {{name: {severity}}}\nspec: {{match: \
         {{severity: {severity}}}, receivers: [{receiver}]}}\n---\n"
    )
}

#[test]
fn receiver_of_tickets_is_notified_while_the_pager_rejects_pages() {
    let dir = tempfile::tempdir().expect("a directory");
    let status = Arc::new(AtomicU16::new(400));
    let current = status.clone();
    let pager = Recorder::answering(move |_| {
        Response::new(current.load(Ordering::SeqCst), r#"{"status":"success"}"#)
    });
    let team = Recorder::start();
    let cluster = start_with_secrets(dir.path(), &[("key", "0123456789abcdef".repeat(2))]);
    let _prober = cluster.prober("e1", "");
    let pagerduty = format!(
        "pagerduty: {{url: 'http://{}/v2/enqueue', routingKey: {{secretRef: key}}}}",
        pager.address
    );
    let probe = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: door}}\nspec: {{interval: 500ms, \
         timeout: 400ms, target: \"127.0.0.1:{}\", tcp: {{}}}}\n---\n",
        free_ports(1)[0]
    );
    let resources = [
        receiver("pd", &pagerduty),
        receiver("team", &format!("webhook: {{url: 'http://{}/'}}", team.address)),
        route("page", "pd"),
        route("ticket", "team"),
        probe,
        quick_slo("default", "door", "door"),
    ];
    let find_report = |status: &str| {
        let bodies = team.bodies().into_iter().filter(|body| body["data"]["status"] == status);
        bodies.map(|body| body.to_string()).find(|text| text.contains("ProbityPageUndelivered"))
    };

    cluster.client.apply(dir.path(), &resources.concat());

    let report = wait_for("the alert about the pager", || find_report("firing"));
    assert!(report.contains("did not reach receiver pd: "), "{report}");
    assert!(report.contains(" is failing"), "{report}");

    status.store(202, Ordering::SeqCst);
    let tested = cluster.client.run(&["receiver", "test", "pd"]);

    assert_eq!(tested.code, 0, "{tested:?}");
    wait_for("its resolved notification", || find_report("resolved"));
}
