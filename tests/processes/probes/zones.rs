//! What people see of a fleet in several zones. A secret tells the target where a request is from.

use std::sync::{Arc, Mutex};

use tempfile::TempDir;

use crate::harness::{Cluster, Recorder, Response, Server, answers_text, free_ports, wait_for};

struct Fleet {
    cluster: Cluster,
    probers: Vec<Server>,
    /// The zones that get 503.
    failing: Arc<Mutex<&'static str>>,
    target: Recorder,
    public_port: u16,
    dir: TempDir,
}

impl Fleet {
    /// The shop works in three zones, and has never worked in `geo`.
    fn start() -> Fleet {
        let dir = tempfile::tempdir().expect("a directory");
        let public_port = free_ports(1)[0];
        let page = format!(
            "statusPage: {{listen: '127.0.0.1:{public_port}', title: Shop, regions: {{sin: Asia, \
             fra: Europe, geo: Blocked}}, services: [{{name: Web, probes: [default/shop]}}]}}"
        );
        let cluster = Cluster::builder(dir.path()).config(&page).start();
        let failing = Arc::new(Mutex::new(""));
        let known = failing.clone();
        let target = Recorder::answering(move |request| match request.header("x-zone") {
            "geo" => Response::new(403, ""),
            zone if known.lock().expect("not poisoned").contains(zone) => Response::new(503, ""),
            _ => Response::new(200, ""),
        });
        let mut fleet = Fleet { cluster, probers: Vec::new(), failing, target, public_port, dir };
        for zone in ["fra", "sin", "office"] {
            fleet.join(zone, "");
        }
        fleet.join("chaos", "faultsOnly: true");
        fleet.apply("shop", "zones: all");
        fleet.await_cells("shop", "fra=up office=up sin=up");
        fleet.join("geo", "");
        fleet.await_cells("shop", "fra=up geo=never worked office=up sin=up");
        fleet
    }

    fn join(&mut self, zone: &str, more: &str) {
        let secrets = self.dir.path().join(format!("secrets-{zone}"));
        std::fs::create_dir(&secrets).expect("a directory");
        std::fs::write(secrets.join("zone"), zone).expect("a secret");
        let lines =
            format!("labels: {{zone: {zone}}}\nsecretsDir: {}\n{more}\n", secrets.display());
        self.probers.push(self.cluster.prober(&format!("{zone}-1"), &lines));
    }

    fn apply(&self, name: &str, placement: &str) {
        let text = format!(
            "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {name}}}\nspec: {{target: \
             'http://{}/', interval: 1s, placement: {{{placement}}}, alerts: [{{downFor: 1s}}], \
             http: {{headers: {{x-zone: $(secrets.zone)}}}}}}\n",
            self.target.address
        );
        self.cluster.client.apply(self.dir.path(), &text);
    }

    fn await_cells(&self, probe: &str, wanted: &str) {
        self.cluster.client.wait_json(wanted, &["zones", probe], |table| {
            let cells = table["rows"][0]["cells"].as_array().into_iter().flatten();
            let cells = cells.map(|cell| format!("{}={}", cell["zone"], cell["condition"]));
            Vec::from_iter(cells).join(" ").replace('"', "") == wanted
        });
    }

    fn await_output(&self, command: &str, part: &str) -> String {
        let args = Vec::from_iter(command.split(' '));
        wait_for(part, || Some(self.cluster.client.run(&args).out).filter(|out| out.contains(part)))
    }

    fn fail(&self, zones: &'static str) {
        *self.failing.lock().expect("not poisoned") = zones;
    }
}

#[test]
fn only_a_missing_zone_that_counts_degrades_the_status() {
    let fleet = Fleet::start();
    fleet.apply("near", "selector: {matchLabels: {zone: chaos}}");
    fleet.apply("listed", "zones: [fra, mars]");
    fleet.await_cells("near", "chaos=up");
    fleet.await_cells("listed", "fra=up mars=no prober");

    let status = fleet.await_output("status", "zone geo does not count for default/shop");

    let (_, degraded) = status.split_once("degraded").expect("problems");
    assert!(degraded.contains("zone mars is missing for default/listed"), "{status}");
    assert!(!degraded.contains("geo"), "{status}");
}

#[test]
fn regional_outage_names_its_zones_everywhere() {
    let fleet = Fleet::start();
    let await_page = |port, path, part| {
        wait_for(part, || answers_text(port, path).filter(|page| page.contains(part)))
    };

    fleet.fail("fra sin");
    fleet.await_output("status", "default/shop is down from fra, sin");
    fleet.await_output("zones", "1 of 1 check fails in fra and sin.");
    await_page(fleet.cluster.http(0).port(), "/zones", "never worked");
    await_page(fleet.public_port, "/", "Down in Asia and Europe<");

    fleet.fail("office");
    await_page(fleet.public_port, "/", "Down in some regions");
}

#[test]
fn ticket_of_one_zone_is_handled_by_its_name() {
    let fleet = Fleet::start();
    let client = &fleet.cluster.client;

    fleet.fail("sin");
    let listed = fleet.await_output("get incidents", "from sin");

    let row = listed.lines().find(|row| row.contains("from sin")).expect("the incident");
    let shown = client.run(&["describe", "incident", row.split(' ').next().expect("a number")]);
    assert!(shown.out.contains("prober geo-1 in zone geo"), "{shown:?}");
    for (command, part) in [
        ("get alerts", "shop/down:zone"),
        ("ack shop/down:zone", "acknowledged"),
        ("alert explain shop/down:zone", "severity=ticket"),
        ("silence shop/down:zone --for 1h --reason known", "extent=zone"),
        ("status", "is suppressed by"),
    ] {
        let said = client.run(&Vec::from_iter(command.split(' ')));
        assert!(said.out.contains(part), "{command}: {said:?}");
    }
}
