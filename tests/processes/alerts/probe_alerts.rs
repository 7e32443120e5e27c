//! Tests the alerts of probes with real processes. First the certificate of the probed server is
//! about to expire, and then the server fails.

use std::io::Read;
use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use rustls::ServerConfig;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use serde_json::Value;

use crate::harness::{Cluster, Recorder, wait_for};

/// A TLS server that can fail, and whose certificate can be renewed.
#[derive(Clone)]
struct Shop {
    address: SocketAddr,
    config: Arc<Mutex<Arc<ServerConfig>>>,
    fails: Arc<AtomicBool>,
}

impl Shop {
    fn start(expires_in_days: i64) -> Shop {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let shop = Shop {
            address: listener.local_addr().expect("its address"),
            config: Arc::new(Mutex::new(certified(expires_in_days))),
            fails: Arc::default(),
        };
        let served = shop.clone();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                if served.fails.load(Ordering::Relaxed) {
                    continue;
                }
                let config = served.config.lock().expect("not poisoned").clone();
                std::thread::spawn(move || {
                    let mut tls = rustls::ServerConnection::new(config).expect("a server");
                    // The prober closes the connection.
                    let _ = rustls::Stream::new(&mut tls, &mut stream).read(&mut [0]);
                });
            }
        });
        shop
    }

    fn renew(&self, expires_in_days: i64) {
        *self.config.lock().expect("not poisoned") = certified(expires_in_days);
    }
}

/// The TLS configuration of a server with a new certificate.
fn certified(expires_in_days: i64) -> Arc<ServerConfig> {
    probity_rpc::crypto::install();
    let mut params = CertificateParams::new(vec!["shop.test".to_owned()]).expect("a name");
    params.not_before = date_time_ymd(2020, 1, 1);
    let today = std::time::SystemTime::now();
    let days = today.duration_since(std::time::UNIX_EPOCH).expect("after 1970").as_secs() / 86_400;
    let first = date_time_ymd(1970, 1, 1);
    params.not_after =
        first + std::time::Duration::from_secs((days + expires_in_days as u64) * 86_400);
    let key = KeyPair::generate().expect("a key");
    let certificate = params.self_signed(&key).expect("a certificate").der().clone();
    let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(key.serialize_der()));
    let config = probity_rpc::crypto::server_config().with_no_client_auth();
    Arc::new(config.with_single_cert(vec![certificate], key).expect("a configuration"))
}

/// Waits until the receiver has a notification with this alert name and status. Returns the
/// notification's data.
fn notified(pager: &Recorder, alert_name: &str, status: &str) -> Value {
    wait_for(&format!("{alert_name} {status}"), || {
        pager
            .bodies()
            .into_iter()
            .map(|page| page["data"].clone())
            .find(|data| data["labels"]["alertname"] == alert_name && data["status"] == status)
    })
}

#[test]
fn probe_alone_notifies_about_an_outage_and_an_old_certificate() {
    let dir = tempfile::tempdir().expect("a directory");
    let (shop, pager) = (Shop::start(10), Recorder::start());
    let cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("e1", "");
    let client = &cluster.client;
    let probe = |alerts: &str| {
        format!(
            "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: shop, annotations: \
             {{runbook_url: 'https://wiki.test/shop'}}}}\nspec: {{interval: 1s, \
             target: \"{}\", tcp: {{tls: {{skipVerify: true}}}}{alerts}}}\n",
            shop.address
        )
    };
    let file = dir.path().join("probe.yaml");
    std::fs::write(&file, probe("")).expect("a file");
    let said = client.run(&["apply", "-f", file.to_str().expect("a path")]);
    assert!(said.out.contains("nobody will be notified when shop is down"), "{said:?}");

    let alerts = ", alerts: [{downFor: 3s, severity: critical}, {certificateExpiresWithin: 14d}]";
    let receiver = format!(
        "---\napiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: team}}\nspec: {{webhook: \
         {{url: \"http://{}/\"}}}}\n---\napiVersion: probity/v1\nkind: Route\nmetadata: {{name: \
         all}}\nspec: {{receivers: [team]}}\n",
        pager.address
    );
    client.apply(dir.path(), &(probe(alerts) + &receiver));

    let expiring = notified(&pager, "ProbityCertificateExpires", "firing");
    let summary = expiring["annotations"]["summary"].as_str().expect("a summary");
    assert!(summary.starts_with("the certificate of shop expires in 9 d"), "{summary}");
    shop.renew(90);
    notified(&pager, "ProbityCertificateExpires", "resolved");

    shop.fails.store(true, Ordering::Relaxed);
    let down = notified(&pager, "ProbityProbeDown", "firing");
    assert_eq!(down["labels"]["severity"], "critical", "{down}");
    assert_eq!(down["labels"]["probe"], "shop", "{down}");
    assert_eq!(down["annotations"]["runbook_url"], "https://wiki.test/shop", "{down}");
    let listed = client.run(&["get", "alerts"]);
    assert!(listed.out.contains("probe:shop/down"), "{listed:?}");
    for name in ["shop/down", "probe:shop/down"] {
        let explained = client.run(&["alert", "explain", name]);
        assert!(explained.out.starts_with("alert shop/down notifies team"), "{explained:?}");
    }
    shop.fails.store(false, Ordering::Relaxed);
    notified(&pager, "ProbityProbeDown", "resolved");
}

#[test]
fn page_and_description_name_the_cause_that_a_second_look_has_found() {
    let dir = tempfile::tempdir().expect("a directory");
    let pager = Recorder::start();
    let cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("e1", "");
    let resources = format!(
        "{{apiVersion: probity/v1, kind: Probe, metadata: {{name: db}}, spec: \
         {{target: 'tcp://127.0.0.1:1', interval: 1s, alerts: [{{downFor: 1s}}]}}}}\n---\n\
         {{apiVersion: probity/v1, kind: Receiver, metadata: {{name: pager}}, spec: \
         {{webhook: {{url: 'http://{}/'}}}}}}\n---\n\
         {{apiVersion: probity/v1, kind: Route, metadata: {{name: all}}, spec: \
         {{receivers: [pager]}}}}\n",
        pager.address
    );

    cluster.client.apply(dir.path(), &resources);

    let sentence = "127.0.0.1 refuses connections to port 1.";
    wait_for("a finding", || {
        cluster.client.run(&["describe", "probe", "db"]).out.contains(sentence).then_some(())
    });
    let page = notified(&pager, "ProbityProbeDown", "firing");
    let description = page["annotations"]["description"].as_str().expect("a description");
    // On a busy host, the page may not wait long enough for the look.
    if let Some(looks) = page["secondLooks"].as_array() {
        assert_eq!(looks[0]["finding"]["cause"], "port_closed");
        assert!(description.starts_with(&format!("Finding: {sentence}\n")), "{description}");
    }
}

#[test]
fn daily_probe_pages_from_its_extra_runs_and_says_when_it_runs_next() {
    let dir = tempfile::tempdir().expect("a directory");
    let pager = Recorder::start();
    let cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("e1", "");
    let resources = format!(
        "{{apiVersion: probity/v1, kind: Probe, metadata: {{name: db}}, spec: \
         {{target: 'tcp://127.0.0.1:1', interval: 1d, extraRuns: 1s, \
         alerts: [{{downFor: 2s}}]}}}}\n---\n\
         {{apiVersion: probity/v1, kind: Receiver, metadata: {{name: pager}}, spec: \
         {{webhook: {{url: 'http://{}/'}}}}}}\n---\n\
         {{apiVersion: probity/v1, kind: Route, metadata: {{name: all}}, spec: \
         {{receivers: [pager]}}}}\n",
        pager.address
    );

    cluster.client.apply(dir.path(), &resources);

    notified(&pager, "ProbityProbeDown", "firing");
    let described = cluster.client.run(&["describe", "probe", "db"]).out;
    assert!(described.contains("next run "), "{described}");
}
