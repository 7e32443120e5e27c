//! Faults whose targets change: a name gets another address, and pods swap their labels.

use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use nix::sched::{CloneFlags, unshare};
use rustls::pki_types::PrivateKeyDer;
use serde_json::json;

use crate::containerd::GATEWAY;
use crate::effects::undo;
use crate::fleet::Fleet;
use crate::harness::{Recorder, Response};
use crate::host::{RunningFault, connect, echo_server, on_own_host, sh, wait_until};
use crate::pods::{answers, with_containerd};

#[test]
fn fault_follows_its_name_but_not_to_loopback() {
    on_own_host(|| {
        let directory = tempfile::tempdir().expect("a directory");
        let hosts = directory.path().join("hosts");
        let point = |to: &str| std::fs::write(&hosts, format!("{to} db.test\n")).expect("written");
        point("10.0.0.7");
        unshare(CloneFlags::CLONE_NEWNS).expect("mounts of its own");
        sh(&format!("mount --make-rprivate / && mount --bind {} /etc/hosts", hosts.display()));
        sh("for n in 7 8 9; do ip address add 10.0.0.$n dev lo; done");
        let [old, new, other] = [7, 8, 9].map(|n| echo_server(&format!("10.0.0.{n}:5432")));
        let is_cut = |address| connect(address, Duration::from_secs(10)).is_err();
        let records = tempfile::tempdir().expect("a directory");
        let start =
            || RunningFault::start(records.path(), "network.reject --to db.test:5432 --for 5m");
        let fault = start();

        point("10.0.0.8");

        assert!(wait_until(|| is_cut(new)), "the fault does not follow");
        assert!(is_cut(old), "the fault has left the earlier address");
        assert!(!is_cut(other), "the fault hits another host");
        undo(fault, "seen: ");

        let fault = start();
        point("127.0.0.1");
        let said = fault.finish().output;
        assert!(said.contains("lost "), "{said}");
    });
}

/// Plays an API server at which only the pod in `replica` has `app=replica`. Returns a wrapper
/// whose command finds this server as it would in a pod.
fn play_kubernetes(account: &Path, replica: Arc<Mutex<&'static str>>) -> Command {
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    for (name, text) in [("ca.crt", &*own.cert.pem()), ("token", "test"), ("namespace", "shop")] {
        std::fs::write(account.join(name), text).expect("written");
    }
    probity_rpc::crypto::install();
    let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
    let tls = probity_rpc::crypto::server_config()
        .with_no_client_auth()
        .with_single_cert(vec![own.cert.der().clone()], key);
    Recorder::listen("127.0.0.1:6443", Some(Arc::new(tls.expect("a server"))), move |request| {
        let replica = *replica.lock().expect("not poisoned");
        let pod = |name: &str| {
            let labels = json!({"app": if name == replica { "replica" } else { "primary" }});
            json!({"metadata": {"namespace": "shop", "name": name, "uid": name, "labels": labels}})
        };
        let one = request.path.strip_prefix("/api/v1/namespaces/shop/pods/");
        Response::new(200, &one.map_or_else(|| json!({"items": [pod(replica)]}), pod).to_string())
    });
    let script = "mount -t tmpfs none /var/run && mkdir -p /var/run/secrets/kubernetes.io && \
                  ln -s \"$0\" /var/run/secrets/kubernetes.io/serviceaccount && \
                  KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT=6443 exec \"$@\"";
    let mut wrapper = Command::new("unshare");
    wrapper.args(["--mount", "sh", "-c", script]).arg(account);
    wrapper
}

#[test]
fn game_day_takes_the_labels_of_pods_from_the_api_server() {
    with_containerd(|containerd, _| {
        let rules = format!("allow: [network.reject]\nruntimeSocket: {}", containerd.socket());
        let mut fleet = Fleet::start(&rules, "allow: []");
        let promoted = containerd.run_pod("db-1", "replica");
        let demoted = containerd.run_pod("db-2", "primary");
        let step = format!("fault: network.reject, with: {{to: {GATEWAY}}}, for: 5m");
        fleet.apply_scenario("cut", "{pods: {matchLabels: {app: replica}}}", &step);
        let replica = Arc::new(Mutex::new("db-2"));
        let account = tempfile::tempdir().expect("a directory");
        fleet.restart_coordinator_in(play_kubernetes(account.path(), replica.clone()));
        let plan = || fleet.run("gameday plan cut");
        assert!(wait_until(|| plan().out.contains("db-2 on a  gets it")), "{:?}", plan());

        let started = fleet.run("gameday run cut --yes --detach");
        fleet.wait_for_day("cut", |day| day["faults"][0]["activeAt"].is_string());

        assert!(!started.out.contains("may have others now"), "{started:?}");
        assert!(wait_until(|| answers(&promoted)), "the primary is disturbed");
        assert!(!answers(&demoted), "the replica is not disturbed");

        *replica.lock().expect("not poisoned") = "db-1";

        let day = fleet.wait_for_day("cut", |day| day["phase"] == "ended");
        assert_eq!(day["reason"], "abortIf: pod shop/db-2 no longer has app=replica", "{day}");
        assert!(wait_until(|| answers(&demoted)), "the fault has not ended");
    });
}
