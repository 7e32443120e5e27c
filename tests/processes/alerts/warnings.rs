//! A member's warning is an alert, a metric and a line in `status`, and its advice ends it.

use super::any_member::{route, wait_until_notified};
use crate::harness::small::SmallDisk;
use crate::harness::{Cluster, Recorder, Response, answers_text, probity};

fn route_all(cluster: &Cluster) -> Recorder {
    let pager = Recorder::start();
    cluster.client.apply(&cluster.dir, &route("all", "", &format!("http://{}/", pager.address)));
    pager
}

#[test]
fn failing_backup_and_heartbeat_give_tickets_until_they_work() {
    let dir = tempfile::tempdir().expect("a directory");
    let switch =
        Recorder::answering(|r| Response::new(if r.path == "/right" { 200 } else { 404 }, ""));
    let Some(_disk) = SmallDisk::with_room(&dir.path().join("disk")) else { return };
    let backups = dir.path().join("disk/backups");
    std::fs::write(&backups, "a file is in the way").expect("a file");
    let cluster = Cluster::builder(dir.path())
        .secret("switch", &format!("http://{}/hush", switch.address))
        .config("heartbeat: {url: {secretRef: switch}, every: 1s}")
        .config(&format!("backups: {{dir: {}, every: 2s}}", backups.display()))
        .start();
    let pager = route_all(&cluster);

    for (alert, kind, advice) in [
        ("ProbityBackupFails", "backup-fails", "make that directory writable"),
        ("ProbityHeartbeatFails", "heartbeat-fails", "correct the URL"),
    ] {
        let ticket = wait_until_notified(&pager, alert, "firing");
        assert_eq!(ticket["labels"]["severity"], "ticket");
        assert!(!ticket.to_string().contains("hush"), "{ticket}");
        let status = cluster.client.run(&["status"]);
        assert!(status.code == 1 && status.out.contains(advice), "{status:?}");
        let metrics = answers_text(cluster.http(0).port(), "/metrics").expect("metrics");
        assert!(metrics.contains(&format!("member_warning{{kind=\"{kind}\"}} 1")), "{metrics}");
    }

    std::fs::remove_file(backups).expect("removed");
    let url = format!("http://{}/right", switch.address);
    std::fs::write(dir.path().join("secrets/switch"), url).expect("a file");
    wait_until_notified(&pager, "ProbityBackupFails", "resolved");
    wait_until_notified(&pager, "ProbityHeartbeatFails", "resolved");
}

fn ca(cluster: &Cluster, words: &str) {
    let output = probity(&["ca"]).args(words.split(' ')).current_dir(&cluster.dir).output();
    assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
}

#[test]
fn issuer_in_its_last_week_pages_until_it_is_signed_again() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::builder(dir.path()).tls(&[]).start();
    let pager = route_all(&cluster);
    let sign = |days: u32| {
        ca(&cluster, &format!("sign --name c1 --csr tls/c1/issuer.crt --out new --days {days}"));
        std::fs::rename(dir.path().join("new"), dir.path().join("tls/c1/issuer.crt"))
            .expect("moved");
    };

    sign(2);
    let page = wait_until_notified(&pager, "ProbityIssuerEnds", "firing");
    assert_eq!(page["labels"]["severity"], "page");

    sign(365);
    wait_until_notified(&pager, "ProbityIssuerEnds", "resolved");
}

#[test]
fn root_in_its_last_month_gives_a_ticket_until_it_is_replaced() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::builder(dir.path()).tls(&["--days", "2"]).start();
    let pager = route_all(&cluster);

    let ticket = wait_until_notified(&pager, "ProbityRootEnds", "firing");
    assert_eq!(ticket["labels"]["severity"], "ticket");
    assert!(ticket.to_string().contains("Replace the root"), "{ticket}");

    cluster.server(0).stop();
    std::fs::remove_dir_all(dir.path().join("tls")).expect("removed");
    ca(&cluster, "init --coordinator c1=127.0.0.1 --admin me");
    cluster.run(0);
    wait_until_notified(&pager, "ProbityRootEnds", "resolved");
}
