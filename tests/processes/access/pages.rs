//! Tests the web pages of a real cluster: who may see them, their Content Security Policy, and
//! acknowledging an alert from a page. tests/pages/run opens the pages in a browser.

use std::path::Path;
use std::process::Command;

use probity_test_support::skip_without;

use crate::harness::{Cluster, Recorder, Server, free_ports, wait_for};

/// A test cluster in which a probe with two alerts is failing. The cluster has one
/// coordinator and one prober, and both use TLS.
struct Outage {
    cluster: Cluster,
    _prober: Server,
}

impl Outage {
    fn start(dir: &Path, pager: &Recorder) -> Outage {
        let people = ["--client", "otto=viewer", "--client", "olga=operator:default"];
        let who = [&["--prober", "e1"][..], &people].concat();
        let cluster = Cluster::builder(dir).tls(&who).start();
        let prober = cluster.prober("e1", "");
        cluster.client.apply(
            dir,
            &format!(
                "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: hook}}\nspec: \
                 {{webhook: {{url: 'http://{}/'}}}}\n---\napiVersion: probity/v1\nkind: \
                 Route\nmetadata: {{name: all}}\nspec: {{receivers: [hook]}}\n---\napiVersion: \
                 probity/v1\nkind: Probe\nmetadata: {{name: door}}\nspec: {{interval: 500ms, \
                 timeout: 400ms, target: \"127.0.0.1:{}\", tcp: {{}}, alerts: [{{downFor: 1s, \
                 severity: page}}, {{name: long, downFor: 2s, severity: page}}]}}\n",
                pager.address,
                free_ports(1)[0]
            ),
        );
        wait_for("a notification", || pager.bodies().first().cloned());
        Outage { cluster, _prober: prober }
    }

    /// Sends a request by curl with the certificate of a person. Returns the status and the answer
    /// with its headers.
    fn request(&self, person: &str, path: &str, options: &[&str]) -> (String, String) {
        let tls = self.cluster.tls.as_ref().expect("TLS files");
        let file = |name: &str| tls.join(person).join(name).display().to_string();
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--include", "--write-out", "\n%{http_code}"]);
        curl.arg("--cacert").arg(tls.join("me/ca.crt"));
        if !person.is_empty() {
            curl.args(["--cert", &file("tls.crt"), "--key", &file("tls.key")]);
        }
        let url = format!("https://127.0.0.1:{}{path}", self.cluster.ports[1]);
        let output = curl.args(options).arg(url).output().expect("curl runs");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let (answer, status) = text.rsplit_once('\n').expect("a status");
        (status.to_owned(), answer.to_owned())
    }

    fn acknowledge(&self, person: &str, content_type: &str, alert: &str) -> (String, String) {
        let header = format!("Content-Type: {content_type}");
        let body = format!("{{\"namespace\": \"default\", \"alert\": \"{alert}\"}}");
        self.request(person, "/api/v1/acknowledgements", &["-H", &header, "-d", &body])
    }
}

#[test]
fn people_read_the_pages_and_acknowledge_what_they_may() {
    if skip_without("curl") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let pager = Recorder::start();
    let outage = Outage::start(dir.path(), &pager);
    let incident = "/incidents/default/1";

    for (status, paths) in [
        ("200", &["/", "/?by=team&q=x", "/slos", "/incidents", "/gamedays", incident][..]),
        ("200", &["/probes?q=door&page=9", "/?status=down", "/probes/default/door"]),
        (
            "404",
            &[
                "/probes/default/none",
                "/slos/default/none",
                "/gamedays/default/none",
                "/incidents/default/99",
                "/incidents/default/x",
            ],
        ),
    ] {
        for path in paths {
            let (found, answer) = outage.request("otto", path, &[]);
            assert_eq!(found, status, "{path}: {answer}");
            assert!(answer.contains("\r\ncontent-type: text/html"), "{path}: {answer}");
            let policy = "\r\ncontent-security-policy: default-src 'none'; style-src 'self'";
            assert!(answer.contains(policy) && !answer.contains("unsafe"), "{path}: {answer}");
        }
    }
    assert_eq!(outage.request("", "/", &[]).0, "401", "a page needs a credential");

    let json = "application/json";
    for (person, content_type, alert, status, why) in [
        // A page of another site can send only simple content types, such as this one.
        ("olga", "text/plain", "door/down", "415", "invalid content type"),
        ("otto", json, "door/down", "403", "operator"),
        ("olga", json, "door/none", "404", "door/none"),
        ("", json, "door/down", "401", "a client certificate"),
    ] {
        let (found, answer) = outage.acknowledge(person, content_type, alert);
        assert!(found == status && answer.contains(why), "{person}: {found} {answer}");
    }
    let (_, page) = outage.request("otto", incident, &[]);
    assert!(page.contains("<body class=\"bad\""), "{page}");
    assert!(!page.contains("Acknowledge"), "a viewer gets no button: {page}");
    let second = "/incidents/default/2";
    wait_for("the second alert", || (outage.request("otto", second, &[]).0 == "200").then_some(()));
    let (_, list) = outage.request("otto", "/incidents", &[]);
    assert!(list.contains("One incident is open."), "{list}");

    let (status, answer) = outage.acknowledge("olga", json, "door/down");
    assert_eq!(status, "201", "{answer}");
    for path in ["/", incident, second] {
        let (_, page) = outage.request("otto", path, &[]);
        assert!(page.contains("<body class=\"taken\""), "{page}");
        assert!(page.contains("olga acknowledged it at "), "{page}");
    }
    let audit = outage.cluster.client.run(&["audit", "-n", "default"]).out;
    assert!(audit.lines().any(|l| l.contains("olga") && l.contains("acknowledge")), "{audit}");
}
