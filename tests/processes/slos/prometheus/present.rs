//! An SLO follows a shop that Prometheus scrapes, while the shop, the coordinator and Prometheus
//! fail in turn.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};

use probity_test_support::skip_without;
use serde_json::Value;

use super::server::Prometheus;
use super::{amounts, ratio, slo, try_apply, wait_status};
use crate::harness::{Cluster, Recorder, wait_for};

/// Shows the numbers of good and of bad requests to Prometheus.
struct Shop {
    address: SocketAddr,
    counts: Arc<Mutex<[u32; 2]>>,
}

impl Shop {
    fn start() -> Shop {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let shop = Shop { address: listener.local_addr().expect("a port"), counts: Arc::default() };
        let counts = shop.counts.clone();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
                let [good, bad] = *counts.lock().expect("not poisoned");
                let mut body = format!("requests_total{{code=\"200\"}} {good}\n");
                if bad > 0 {
                    body += &format!("requests_total{{code=\"500\"}} {bad}\n");
                }
                let _ = write!(stream, "HTTP/1.0 200 OK\r\ncontent-type: text/plain\r\n\r\n{body}");
            }
        });
        shop
    }

    fn show(&self, counts: [u32; 2]) {
        *self.counts.lock().expect("not poisoned") = counts;
    }
}

fn resources(pager: &Recorder) -> String {
    let indicator = ratio("bad", "requests_total{code=\"500\"}", "sum(requests_total)");
    format!(
        "{}---\napiVersion: probity/v1\nkind: BurnRatePolicy\nmetadata: {{name: quick}}\nspec: \
         {{rules: [{{name: page, severity: page, burnRate: 14.4, long: 5m, short: 15s}}], \
         noData: {{for: 2s}}}}\n---\n\
         apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: team}}\nspec: {{webhook: {{url: \
         'http://{}/'}}}}\n---\napiVersion: probity/v1\nkind: Route\nmetadata: {{name: all}}\n\
         spec: {{receivers: [team]}}\n",
        slo("shop", &indicator, "", "alertPolicies: [{alertPolicyRef: quick}]"),
        pager.address
    )
}

#[test]
fn each_request_counts_once_through_outages_and_restarts() {
    if skip_without("prometheus") {
        return;
    }
    let (dir, shop, pager) =
        (tempfile::tempdir().expect("a directory"), Shop::start(), Recorder::start());
    let job = format!("{{job_name: shop, static_configs: [{{targets: ['{}']}}]}}", shop.address);
    let mut prometheus = Prometheus::new(dir.path(), &job);
    let mut cluster = Cluster::start(dir.path(), 1);
    let client = cluster.client.clone();
    let counted = |what: &str, expected: [f64; 2]| {
        wait_status(&client, "shop", what, |s| amounts(s) == expected && s["sourceError"].is_null())
    };
    let fails = |with: &str| {
        let says =
            |status: &Value| status["sourceError"].as_str().is_some_and(|e| e.contains(with));
        wait_status(&client, "shop", with, says)
    };

    let said = try_apply(&client, dir.path(), &(prometheus.data_source() + &resources(&pager)));
    let warnings = format!("{}{}", said.out, said.err).matches("cannot be read now").count();
    assert_eq!((said.code, warnings), (0, 1), "{said:?}");
    fails("Connection refused");

    // What the shop served before its first scrape does not belong to that moment.
    shop.show([5_000, 0]);
    prometheus.start(&[]);
    counted("a service without traffic", [0.0, 0.0]);
    shop.show([6_000, 0]);
    counted("good requests", [1_000.0, 0.0]);

    shop.show([6_000, 700]);
    counted("the first errors", [1_000.0, 700.0]);
    let is_page = |page: &Value| page["data"]["labels"]["severity"] == "page";
    wait_for("a page", || pager.bodies().into_iter().find(is_page));

    cluster.server(0).kill9();
    shop.show([30, 0]);
    cluster.run(0);
    counted("a restart of the shop and of the coordinator", [1_030.0, 700.0]);

    prometheus.stop();
    shop.show([50, 5]);
    let status = fails("Connection refused");
    assert_eq!(amounts(&status), [1_030.0, 700.0], "{status}");
    wait_status(&client, "shop", "no data", |status| status["noData"] == true);
    prometheus.start(&[]);
    counted("the requests while Prometheus was down", [1_050.0, 705.0]);

    client.apply(dir.path(), &slo("shop", &ratio("good", "typo_total", "requests_total"), "", ""));
    let status = fails("the query typo_total returned nothing");
    assert_eq!(amounts(&status), [0.0, 0.0], "{status}");
}
