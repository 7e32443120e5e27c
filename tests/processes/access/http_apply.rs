//! Applies and deletes resources with curl, at each member of a cluster under mutual TLS.

use std::process::Command;

use probity_test_support::skip_without;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::harness::{Cluster, CommandOutput, wait_for};

const YAML: &str = "Content-Type: application/yaml";
const APPLY: &str = "POST apply?namespace=shop";

fn probe(name: &str) -> String {
    format!(
        "---\napiVersion: probity/v1\nkind: Probe\n\
         metadata: {{name: {name}, labels: {{repo: a}}}}\n\
         spec:\n  parameters: {{port: {{default: 1}}, not: {{default: no}}}}\n  \
         invert: $(params.not)\n  target: http://127.0.0.1:$(params.port)/\n"
    )
}

struct Api {
    cluster: Cluster,
    dir: TempDir,
    /// The member that gets the requests.
    member: usize,
}

impl Api {
    /// Starts a cluster whose requests go to a follower.
    fn start() -> Api {
        let dir = tempfile::tempdir().expect("a directory");
        let people = ["--client", "ci=operator:shop", "--client", "otto=viewer"];
        let cluster = Cluster::builder(dir.path()).members(3).tls(&people).start();
        cluster.wait_for_members(&["c1", "c2", "c3"]);
        Api { member: (cluster.leader() + 1) % 3, cluster, dir }
    }

    /// Sends `METHOD PATH` with the certificate of `who`, or with none if that is empty.
    fn curl(&self, who: &str, request: &str, headers: &[&str], body: &str) -> (u16, Value) {
        let (method, path) = request.split_once(' ').expect("a method and a path");
        let mut curl = Command::new("curl");
        curl.args(["-sS", "-m", "120", "--cacert", "tls/ca.crt", "-w", "\n%{http_code}", "-X"]);
        let port = self.cluster.ports[3 + self.member];
        curl.args([method, &format!("https://127.0.0.1:{port}/api/v1/{path}")]);
        curl.args(headers.iter().flat_map(|header| ["-H", header]));
        if !who.is_empty() {
            let [cert, key] = ["crt", "key"].map(|ending| format!("tls/{who}/tls.{ending}"));
            curl.args(["--cert", &cert, "--key", &key]);
        }
        if method == "POST" {
            std::fs::write(self.dir.path().join("body"), body).expect("a file");
            curl.args(["--data-binary", "@body"]);
        }
        let said = CommandOutput::from(curl.current_dir(&self.dir).output().expect("curl runs"));
        let (answer, status) = said.out.rsplit_once('\n').expect("a status");
        let answer = serde_json::from_str(answer).unwrap_or_else(|_| panic!("{request}: {said:?}"));
        (status.parse().expect("a number"), answer)
    }

    /// Makes a change as `ci`, and returns `NAME ACTION` for each resource.
    fn change(&self, request: &str, body: &str) -> Vec<String> {
        let send = || Some(self.curl("ci", request, &[YAML], body)).filter(|(s, _)| *s != 503);
        let (status, answer) = wait_for("a leader", send);
        assert_eq!(status, 200, "{request}: {answer}");
        let line = |item: &Value| format!("{} {}", item["name"], item["action"]).replace('"', "");
        let mut lines = Vec::from_iter(answer["items"].as_array().expect("items").iter().map(line));
        lines.sort();
        lines
    }

    /// The audit records of the probe `web`.
    fn audit(&self) -> Vec<Value> {
        let args = ["audit", "-n", "shop", "--for", "Probe/web"];
        let audit = self.cluster.client.wait_json("the audit", &args, |_| true);
        audit["items"].as_array().expect("items").clone()
    }
}

#[test]
fn each_member_applies_and_deletes_in_the_name_of_the_caller() {
    if skip_without("curl") {
        return;
    }
    let mut api = Api::start();
    let (two, three) = (probe("db") + &probe("web"), probe("db") + &probe("old") + &probe("web"));
    for member in 0..3 {
        api.member = member;
        assert_eq!(api.change(&format!("{APPLY}&dryRun=true&diff=true"), &three).len(), 3);
        assert_eq!(api.change(APPLY, &three), ["db created", "old created", "web created"]);
        let (_, stored) = api.curl("ci", "GET probes/shop/web", &[], "");
        assert_eq!(stored["spec"]["invert"], "$(params.not)");
        assert_eq!(api.change("POST apply", &stored.to_string()), ["web unchanged"]);
        let pruned = api.change(&format!("{APPLY}&prune=true&selector=repo=a"), &two);
        assert_eq!(pruned, ["db unchanged", "old deleted", "web unchanged"]);
        assert_eq!(api.change("POST delete?namespace=shop", &probe("db")), ["db deleted"]);
        assert_eq!(api.change("DELETE probes/shop/web", ""), ["web deleted"]);
    }

    let audit = api.audit();
    assert_eq!(audit.len(), 6, "{audit:?}");
    for record in audit.iter().map(Value::to_string) {
        assert!(record.contains(r#""actor":"ci""#), "{record}");
        assert!(record.contains(r#""credential":"certificate "#), "{record}");
    }
}

#[test]
fn login_token_counts_in_a_header_and_not_in_a_cookie() {
    if skip_without("curl") {
        return;
    }
    let api = Api::start();
    let token = api.cluster.client.run(&["token", "create", "job", "--role", "operator:shop"]).out;
    let [cookie, bearer] = ["Cookie: __Host-probity-session-0=", "Authorization: Bearer "]
        .map(|start| format!("{start}{}", token.trim()));
    let send = |request, header| api.curl("", request, &[YAML, header], &probe("web")).0;
    wait_for("the login", || (send("GET status", &cookie) == 200).then_some(()));

    assert_eq!(send(APPLY, &cookie), 401);
    assert_eq!(send(APPLY, &bearer), 200);

    let record = api.audit()[0].to_string();
    assert!(record.contains(r#""actor":"job""#), "{record}");
}

#[test]
fn refused_requests_change_nothing() {
    if skip_without("curl") {
        return;
    }
    let api = Api::start();
    api.change(APPLY, &probe("web"));
    let changed = probe("web") + "  interval: 1m\n";
    let token = api.cluster.client.run(&["token", "create", "wall"]).out;
    let reader = format!("Authorization: Bearer {}", token.trim());
    wait_for("the token", || (api.curl("", "GET status", &[&reader], "").0 == 200).then_some(()));
    for request in [APPLY, "POST delete?namespace=shop", "DELETE probes/shop/web"] {
        for (who, header, expected) in [
            ("", "Accept: */*", 401),
            ("", &reader, 403),
            ("otto", "Accept: */*", 403),
            ("ci", "Origin: https://other.test", 403),
            ("ci", "Sec-Fetch-Site: cross-site", 403),
            ("ci", "Host: rebound.test", 421),
        ] {
            let (status, answer) = api.curl(who, request, &[YAML, header], &changed);
            assert_eq!(status, expected, "{request} by {who:?} with {header}: {answer}");
        }
        assert_eq!(api.curl("ci", &request.replace("shop", "bank"), &[YAML], &changed).0, 403);
    }
    for (request, headers, body, expected) in [
        (APPLY, &[][..], changed.as_str(), 415),
        (APPLY, &["Content-Type: text/plain"], &changed, 415),
        ("OPTIONS apply", &[], "", 405),
        ("DELETE alerts/shop/web", &[], "", 405),
        ("DELETE probes/shop/web?dryRun=true", &[], "", 400),
        ("DELETE probes/shop/other", &[], "", 404),
        ("POST delete?namespace=shop", &[YAML], &(probe("web") + &probe("other")), 404),
        (&format!("{APPLY}&dryrun=true"), &[YAML], &changed, 400),
        (&format!("{APPLY}&prune=true"), &[YAML], &probe("db"), 400),
        (&format!("{APPLY}&prune=true&selector=,"), &[YAML], &probe("db"), 400),
        (&format!("{APPLY}&prune=true&selector=repo=a"), &[YAML], "# nothing", 400),
        (APPLY, &[YAML], "# nothing", 400),
        (APPLY, &[YAML], &"#".repeat(9 << 20), 413),
    ] {
        let (status, answer) = api.curl("ci", request, headers, body);
        assert_eq!(status, expected, "{request}: {answer}");
    }
    let (status, answer) = api.curl("ci", APPLY, &[YAML], &(changed + &probe("db") + "  x: 1"));
    let problem = &answer["problems"][0];
    assert_eq!(json!([status, problem["line"], problem["path"]]), json!([400, 18, "spec.x"]));

    assert_eq!(api.audit().len(), 1);
}
