//! A cluster runs the four main kinds of probe against a real service.

use socket2::{Domain, Protocol, Socket, Type};

use crate::harness::{Cluster, assert_account, free_ports, probity, run};

fn apply_probe(cluster: &Cluster, kind: &str, target: &str, options: &str) {
    let probe = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {kind}}}\n\
         spec: {{interval: 1s, target: '{target}', {kind}: {{{options}}}}}\n"
    );
    cluster.client.apply(&cluster.dir, &probe);
}

fn wait_for_verdict(cluster: &Cluster, probe: &str, verdict: &str) {
    cluster.client.wait_json(verdict, &["get", "probe", probe], |found| {
        found["status"]["verdict"] == verdict
    });
}

#[test]
fn http_tcp_and_dns_probes_follow_their_service() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("e1", "");
    let at: Vec<String> = free_ports(3).iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let shop = probity(&["shop", "--http", &at[0], "--tcp", &at[1], "--dns", &at[2]]);
    let mut shop = cluster.spawn("shop", shop);
    apply_probe(&cluster, "http", &format!("http://{}", at[0]), "");
    apply_probe(&cluster, "tcp", &at[1], "");
    apply_probe(&cluster, "dns", &at[2], "name: shop, type: A");
    for probe in ["http", "tcp", "dns"] {
        wait_for_verdict(&cluster, probe, "up");
    }

    shop.kill9();

    for probe in ["http", "tcp", "dns"] {
        wait_for_verdict(&cluster, probe, "down");
    }
    assert_account(&cluster.client.json(&["status"]).expect("a status"));
}

#[test]
fn ping_works_or_says_how_to_allow_it() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("e1", "");
    let opens = |kind| Socket::new(Domain::IPV4, kind, Some(Protocol::ICMPV4)).is_ok();

    apply_probe(&cluster, "icmp", "127.0.0.1", "count: 1");

    if opens(Type::RAW) || opens(Type::DGRAM) {
        return wait_for_verdict(&cluster, "icmp", "up");
    }
    let status = cluster.client.wait_json("a refused run", &["status"], |status| {
        status["runs"]["missed"]["no_permission"].as_u64() > Some(0)
    });
    assert_eq!(status["runs"]["bad"], 0, "{status}");
    let said = run(&["probe", "ping://127.0.0.1"]);
    assert!(said.out.contains("net.ipv4.ping_group_range"), "{said:?}");
}
