//! End-to-end tests of notifications. Real coordinators send them to fake receivers. The fakes
//! enforce the documented rules of services such as PagerDuty and Slack.

use std::io::Write;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use probity_test_support::skip_without;

use crate::harness::smtp::{Mail, mail_server};
use crate::harness::strict::{Accepted, strict_server, text};
use crate::harness::{Cluster, Recorder, Response, free_ports, quick_slo, run, wait_for};

const ROUTING_KEY: &str = "0123456789abcdef0123456789abcdef";

/// Starts a coordinator that has these secrets.
pub(crate) fn start_with_secrets(dir: &Path, secrets: &[(&str, String)]) -> Cluster {
    let mut builder = Cluster::builder(dir);
    for (name, value) in secrets {
        builder = builder.secret(name, value);
    }
    let cluster = builder.start();
    cluster.leader();
    cluster
}

pub(crate) fn receiver(name: &str, spec: &str) -> String {
    format!(
        "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: {name}}}\nspec: \
         {{{spec}}}\n---\n"
    )
}

/// Returns the YAML of four receivers: `pd` (PagerDuty), `genie` (Opsgenie), `slack` and `teams`.
/// They all send to `server`, a fake that enforces the rules of each vendor's API.
pub(crate) fn services(server: SocketAddr) -> String {
    let key = "{secretRef: key}";
    [
        receiver(
            "pd",
            &format!("pagerduty: {{url: 'http://{server}/v2/enqueue', routingKey: {key}}}"),
        ),
        receiver(
            "genie",
            &format!("opsgenie: {{url: 'http://{server}', apiKey: {{secretRef: genie}}}}"),
        ),
        receiver("slack", "slack: {url: {secretRef: slack}}"),
        receiver(
            "teams",
            "teams: {url: {secretRef: teams}}, template: {title: '{{ severity }}: {{ summary }}'}",
        ),
    ]
    .concat()
}

/// Returns the secrets that the PagerDuty, Opsgenie, Slack and Teams receivers need, as (name,
/// value) pairs. The function [`services`] defines these receivers.
pub(crate) fn secrets_of_services(server: SocketAddr) -> Vec<(&'static str, String)> {
    vec![
        ("key", format!("{ROUTING_KEY}\n")),
        ("genie", "genie".to_owned()),
        ("slack", format!("http://{server}/services/T0/B0/x")),
        ("teams", format!("http://{server}/workflows/x")),
    ]
}

#[test]
fn receiver_test_shows_the_answer_of_the_receiver() {
    let dir = tempfile::tempdir().expect("a directory");
    let basic = format!("Basic {}", STANDARD.encode("me:hunter2-hunter2"));
    let (server, inbox) = strict_server(&basic, None);
    let mut secrets = secrets_of_services(server);
    secrets.push(("password", "hunter2-hunter2\n".to_owned()));
    secrets.push(("short-key", "0123".to_owned()));
    let cluster = start_with_secrets(dir.path(), &secrets);
    let auth = "auth: {basic: {username: me, password: {secretRef: password}}}";
    let pagerduty = |key: &str| {
        format!(
            "pagerduty: {{url: 'http://{server}/v2/enqueue', routingKey: {{secretRef: {key}}}}}"
        )
    };
    let receivers = [
        services(server),
        receiver("am", &format!("alertmanager: {{urls: ['http://{server}/base'], {auth}}}")),
        receiver("hook", &format!("webhook: {{url: 'http://{server}/hook'}}")),
        receiver("unknown", &format!("webhook: {{url: 'http://{server}/other'}}")),
        receiver("no-auth", &format!("alertmanager: {{urls: ['http://{server}/base']}}")),
        receiver("bad-key", &pagerduty("short-key")),
        receiver("no-secret", &pagerduty("absent")),
    ];
    cluster.client.apply(dir.path(), &receivers.concat());

    for name in ["am", "pd", "slack", "teams", "genie", "hook"] {
        let said = cluster.client.run(&["receiver", "test", name]);
        assert_eq!(said.code, 0, "{name}: {said:?}");
        assert!(said.out.contains(&format!("test notification to {name} in")), "{said:?}");
    }
    for (name, why) in [
        ("unknown", "the receiver returned 404 Not Found: page not found"),
        ("no-auth", "the receiver returned 401 Unauthorized"),
        ("bad-key", "Length of 'routing_key' is incorrect"),
        ("no-secret", "secret \"absent\" cannot be read"),
        ("absent", "receiver absent does not exist in namespace default"),
    ] {
        let said = cluster.client.run(&["receiver", "test", name]);
        assert_eq!(said.code, 1, "{name}: {said:?}");
        assert!(format!("{}{}", said.out, said.err).contains(why), "{name}: {said:?}");
    }
    let accepted = inbox.all();
    let paths: Vec<&str> = accepted.iter().map(|a| a.path.as_str()).collect();
    assert_eq!(
        paths,
        [
            "/base/api/v2/alerts",
            "/v2/enqueue",
            "/services/T0/B0/x",
            "/workflows/x",
            "/v2/alerts",
            "/hook"
        ]
    );
    for one in &accepted {
        let body = one.body.to_string();
        assert!(body.contains("TEST of receiver"), "a test must be marked: {body}");
    }
    let audit = cluster.client.run(&["audit", "--for", "Receiver/am"]).out;
    assert!(audit.contains("test"), "{audit}");
    let status = cluster.client.wait_json("the missing secret", &["status"], |status| {
        status["degraded"].to_string().contains("receiver default/no-secret cannot be notified")
    });
    let problems = status["degraded"].to_string();
    for receiver in ["bad-key", "no-auth", "unknown"] {
        let remembered = format!("receiver default/{receiver} did not accept its last test");
        assert!(problems.contains(&remembered), "{problems}");
    }
    assert_eq!(status["degraded"].as_array().map(Vec::len), Some(4), "{problems}");
}

/// When a receiver answers with an error, Probity must show only the beginning of that answer. An
/// operator can point a receiver at any host that the coordinators reach
/// (docs/design/threat-model.md). Showing the whole answer would let the operator read internal web
/// pages.
#[test]
fn only_the_beginning_of_an_error_page_is_repeated() {
    let dir = tempfile::tempdir().expect("a directory");
    let (server, _) = strict_server("", None);
    let cluster = Cluster::start(dir.path(), 1);
    let url = format!("webhook: {{url: 'http://{server}/internal'}}");
    cluster.client.apply(dir.path(), &receiver("internal", &url));

    let said = cluster.client.run(&["receiver", "test", "internal"]);

    let text = format!("{}{}", said.out, said.err);
    assert!(text.contains("the receiver returned 403 Forbidden: xxx"), "{said:?}");
    assert!(!text.contains("private"), "{said:?}");
}

#[test]
fn receiver_can_demand_tls_a_client_certificate_and_a_token() {
    let dir = tempfile::tempdir().expect("a directory");
    let tls = certificates(dir.path());
    let read = |file: &str| std::fs::read_to_string(tls.join(file)).expect("a file");
    let (server, inbox) = strict_server("Bearer token-token", Some(&tls));
    let secrets = [
        ("ca", read("c1/ca.crt")),
        ("certificate", read("me/tls.crt")),
        ("key", read("me/tls.key")),
        ("token", "token-token".to_owned()),
    ];
    let cluster = start_with_secrets(dir.path(), &secrets);
    let hook = |name: &str, tls: &str| {
        let auth = "auth: {bearer: {secretRef: token}}";
        receiver(name, &format!("webhook: {{url: 'https://{server}/secured', {auth}{tls}}}"))
    };
    let ca = "ca: {secretRef: ca}";
    let client = "clientCertificate: {secretRef: certificate}, clientKey: {secretRef: key}";
    let receivers = [
        hook("both", &format!(", tls: {{{ca}, {client}}}")),
        hook("no-client", &format!(", tls: {{{ca}}}")),
        hook("no-ca", ""),
    ];
    cluster.client.apply(dir.path(), &receivers.concat());

    for (name, code) in [("both", 0), ("no-client", 1), ("no-ca", 1)] {
        let said = cluster.client.run(&["receiver", "test", name]);
        assert_eq!(said.code, code, "{name}: {said:?}");
    }

    assert_eq!(inbox.all().len(), 1);
}

/// Creates the certificates of a test cluster, and returns their directory.
pub(crate) fn certificates(dir: &Path) -> PathBuf {
    let tls = dir.join("tls");
    let at = tls.display().to_string();
    let made = run(&["ca", "init", "--dir", &at, "--coordinator", "c1=127.0.0.1", "--admin", "me"]);
    assert_eq!(made.code, 0, "{made:?}");
    tls
}

/// A probe of a port, and an SLO whose alert goes to these receivers.
fn outage(port: u16, receivers: &str) -> String {
    format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: door}}\nspec: {{interval: 500ms, \
         timeout: 400ms, target: \"127.0.0.1:{port}\", tcp: {{}}}}\n---\n{}---\napiVersion: \
         probity/v1\nkind: Route\nmetadata: {{name: all}}\nspec: {{receivers: [{receivers}]}}\n",
        quick_slo("default", "door", "door")
    )
}

#[test]
fn page_says_what_is_broken_and_what_to_do() {
    let dir = tempfile::tempdir().expect("a directory");
    let tls = certificates(dir.path());
    let (server, inbox) = strict_server("", None);
    let (mail, mailbox) = mail_server(&tls);
    let mut secrets = secrets_of_services(server);
    secrets.push(("password", "hunter2-hunter2".to_owned()));
    secrets.push(("ca", std::fs::read_to_string(tls.join("c1/ca.crt")).expect("a file")));
    let cluster = start_with_secrets(dir.path(), &secrets);
    let _prober = cluster.prober("e1", "labels: {zone: eu}");
    let port = free_ports(1)[0];
    let login = "auth: {basic: {username: probity, password: {secretRef: password}}}";
    let people = "from: Proby <probity@example.com>, to: [a@example.com, B <b@example.com>]";
    let email = format!("email: {{server: '{mail}', {people}, {login}, ca: {{secretRef: ca}}}}");
    let receivers =
        [services(server), receiver("mail", &email), outage(port, "pd, genie, slack, teams, mail")];
    cluster.client.apply(dir.path(), &receivers.concat());
    let messages = |count: usize| {
        wait_for("the notifications", || {
            let (all, mails) = (inbox.all(), mailbox.all());
            (all.len() >= 4 * count && mails.len() >= count).then_some((all, mails))
        })
    };
    let find = |all: &[Accepted], path: &str, pointer: &str| {
        let one = all.iter().rfind(|one| one.path.starts_with(path)).expect("a message");
        text(&one.body, pointer).to_owned()
    };

    let (firing, mails) = messages(1);
    let summary = find(&firing, "/v2/enqueue", "/payload/summary");
    assert!(summary.starts_with("door is failing: "), "{summary}");
    assert!(summary.ends_with(" % of runs in the last 5 s (connect_refused)"), "{summary}");
    assert_eq!(find(&firing, "/v2/alerts", "/message"), summary);
    let title = "/attachments/0/content/body/0/inlines/0/text";
    assert_eq!(find(&firing, "/workflows/x", title), format!("page: {summary}"));
    let slack = find(&firing, "/services/T0/B0/x", "/text");
    let order =
        ["FIRING: door is failing", "Since: ", "Impact: ", "Seen from: 1 of 1 probers, in eu"];
    let order = [order.as_slice(), &["Target: ", "Next step: `probity"]].concat();
    for text in [&slack, &mails[0].body] {
        let places: Vec<Option<usize>> = order.iter().map(|part| text.find(part)).collect();
        assert!(places.iter().all(Option::is_some) && places.is_sorted(), "{places:?} in {text}");
    }
    assert_eq!(mails[0].header("Subject"), format!("FIRING: {summary}"));
    assert_eq!(mails[0].to, ["a@example.com", "b@example.com"]);

    let _door = TcpListener::bind(("127.0.0.1", port)).expect("the port is still free");
    let (resolved, mails) = messages(2);
    let slack = find(&resolved, "/services/T0/B0/x", "/text");
    assert!(slack.starts_with("RESOLVED after "), "{slack}");
    assert!(slack.contains(" s: door was failing: ") && !slack.contains("Next step"), "{slack}");
    assert_eq!(find(&resolved, "/v2/enqueue", "/event_action"), "resolve");
    assert!(find(&resolved, "/v2/alerts", "/note").starts_with("RESOLVED after "));
    let first = mails[0].header("Message-ID");
    assert!(!first.is_empty());
    assert_eq!(mails[1].header("References"), first, "mail programs show both in one thread");
}

#[test]
fn mail_goes_to_the_recipients_that_the_server_accepts() {
    let dir = tempfile::tempdir().expect("a directory");
    let tls = certificates(dir.path());
    let (server, mailbox) = mail_server(&tls);
    let ca = std::fs::read_to_string(tls.join("c1/ca.crt")).expect("a file");
    let secrets = [
        ("password", "hunter2-hunter2".to_owned()),
        ("wrong", "hunter3-hunter3".to_owned()),
        ("ca", ca),
    ];
    let cluster = start_with_secrets(dir.path(), &secrets);
    let mail = |name: &str, to: &str, password: &str, more: &str| {
        let login =
            format!("auth: {{basic: {{username: probity, password: {{secretRef: {password}}}}}}}");
        let email = format!("server: '{server}', from: me@example.com, to: [{to}], {login}{more}");
        receiver(name, &format!("email: {{{email}}}"))
    };
    let ca = ", ca: {secretRef: ca}";
    let receivers = [
        mail("one", "gone@example.com, b@example.com", "password", ca),
        mail("none", "gone@example.com", "password", ca),
        mail("wrong", "b@example.com", "wrong", ca),
        mail("no-ca", "b@example.com", "password", ""),
        mail("plain", "b@example.com", "password", ", tls: none"),
    ];
    cluster.client.apply(dir.path(), &receivers.concat());

    for (name, code, why) in [
        ("one", 1, "gone@example.com: the mail server returned 550 5.1.1 no such user"),
        ("none", 1, "gone@example.com: the mail server returned 550"),
        ("wrong", 1, "the mail server returned 535 5.7.8 wrong password"),
        ("no-ca", 1, "the mail server cannot be used: "),
        ("plain", 1, "No compatible authentication mechanism was found"),
    ] {
        let said = cluster.client.run(&["receiver", "test", name]);
        assert_eq!(said.code, code, "{name}: {said:?}");
        assert!(said.out.contains(why), "{name}: {said:?}");
        assert!(!said.out.contains("hunter"), "{said:?}");
    }

    let mails: Vec<Mail> = mailbox.all();
    assert_eq!(mails.len(), 1, "{mails:?}");
    assert_eq!(mails[0].to, ["b@example.com"]);
    assert!(mails[0].body.contains("TEST of receiver one"), "{}", mails[0].body);

    let _prober = cluster.prober("e1", "labels: {zone: eu}");
    cluster.client.apply(dir.path(), &outage(free_ports(1)[0], "one"));
    cluster.client.wait_json("the rejected recipient of a page", &["status"], |status| {
        status.to_string().contains("all recipients of its last mail: gone@example.com")
    });
    let undelivered = cluster.client.json(&["get", "undelivered"]).expect("a list");
    assert_eq!(undelivered["items"].as_array().map(Vec::len), Some(0), "nothing is sent again");
}

/// Runs the example of docs/how-to/receivers.md that verifies a signature. Returns `None` without
/// Python.
fn run_documented_example(secret: &str, request: &Accepted, body: &str) -> Option<String> {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/how-to/receivers.md");
    let docs = std::fs::read_to_string(docs).expect("the page");
    let (_, example) = docs.split_once("```python\n").expect("an example");
    let (example, _) = example.split_once("```").expect("its end");
    let headers = serde_json::to_string(&request.headers).expect("JSON");
    let call = format!("is_from_probity({secret:?}, {headers}, sys.stdin.buffer.read())");
    let program = format!("{example}\nimport sys\nprint({call})");
    if skip_without("python3") {
        return None;
    }
    let mut python = Command::new("python3")
        .args(["-c", &program])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("Python starts");
    python.stdin.take().expect("piped").write_all(body.as_bytes()).expect("written");
    let output = python.wait_with_output().expect("it ends");
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[test]
fn documented_example_verifies_the_signature_of_a_webhook() {
    let dir = tempfile::tempdir().expect("a directory");
    let (server, inbox) = strict_server("", None);
    let (old, new) = (STANDARD.encode([7; 32]), format!("whsec_{}", STANDARD.encode([8; 32])));
    let secrets = [("keys", format!("{new}\n{old}\n")), ("password", "hunter2".to_owned())];
    let cluster = start_with_secrets(dir.path(), &secrets);
    let hook = |name: &str, key: &str| {
        receiver(
            name,
            &format!("webhook: {{url: 'http://{server}/hook', hmac: {{secretRef: {key}}}}}"),
        )
    };
    cluster.client.apply(dir.path(), &[hook("signed", "keys"), hook("bad", "password")].concat());

    let signed = cluster.client.run(&["receiver", "test", "signed"]);
    let bad = cluster.client.run(&["receiver", "test", "bad"]);

    assert_eq!((signed.code, bad.code), (0, 1), "{signed:?} {bad:?}");
    assert!(bad.out.contains("the secret of hmac is not a key"), "{bad:?}");
    let request = &inbox.all()[0];
    let changed = request.text.replace("TEST", "test");
    for (secret, body, is_valid) in [
        (&new, &request.text, "True"),
        (&old, &request.text, "True"),
        (&new, &changed, "False"),
        (&STANDARD.encode([9; 32]), &request.text, "False"),
    ] {
        if let Some(said) = run_documented_example(secret, request, body) {
            assert_eq!(said, is_valid);
        }
    }
}

#[test]
fn undelivered_notifications_are_listed_until_the_receiver_accepts_them() {
    let dir = tempfile::tempdir().expect("a directory");
    let (server, inbox) = strict_server("", None);
    let cluster = start_with_secrets(dir.path(), &[("key", "too-short".to_owned())]);
    inbox.throttle("/hook", 1);
    let _prober = cluster.prober("e1", "labels: {zone: eu}");
    let closed = free_ports(1)[0];
    let receivers = [
        receiver(
            "pd",
            &format!(
                "pagerduty: {{url: 'http://{server}/v2/enqueue', routingKey: {{secretRef: key}}}}"
            ),
        ),
        receiver("busy", &format!("webhook: {{url: 'http://{server}/hook'}}")),
        receiver("away", &format!("webhook: {{url: 'http://127.0.0.1:{closed}/'}}")),
        outage(closed, "pd, busy, away"),
    ];
    cluster.client.apply(dir.path(), &receivers.concat());

    let is_listed = |list: &serde_json::Value, receiver: &str, given_up: bool| {
        let items = list["items"].as_array().cloned().unwrap_or_default();
        items.iter().any(|item| {
            let status = &item["status"];
            status["receiver"] == receiver
                && status["givenUp"] == given_up
                && status["nextAttemptAt"].is_string() != given_up
                && status["since"].is_string()
                && !text(status, "/reason").is_empty()
        })
    };
    let list = ["get", "undelivered"];
    cluster.client.wait_json("both receivers", &list, |list| {
        is_listed(list, "pd", true) && is_listed(list, "away", false)
    });
    let table = cluster.client.run(&list).out;
    assert!(table.contains("after `probity receiver test`"), "{table}");
    assert!(table.contains("Length of 'routing_key' is incorrect"), "{table}");
    let status = cluster.client.json(&["status"]).expect("a status");
    assert!(status["degraded"].to_string().contains("`probity get undelivered -A`"), "{status}");

    std::fs::write(dir.path().join("secrets/key"), ROUTING_KEY).expect("written");
    let said = cluster.client.run(&["receiver", "test", "pd"]);
    assert_eq!(said.code, 0, "{said:?}");

    let page = wait_for("the page", || {
        let page = inbox.all().into_iter().rfind(|one| one.path == "/v2/enqueue");
        page.filter(|page| text(&page.body, "/payload/summary").starts_with("door is"))
    });
    assert_eq!(text(&page.body, "/event_action"), "trigger");
    wait_for("the throttled message", || {
        inbox.all().iter().find(|one| one.path == "/hook").cloned()
    });
    assert_eq!(inbox.violations(), [""; 0]);
    cluster.client.wait_json("only one receiver", &list, |list| {
        !is_listed(list, "pd", true) && is_listed(list, "away", false)
    });
}

#[test]
fn refused_page_follows_a_new_secret_and_is_retried_behind_a_login_page() {
    let dir = tempfile::tempdir().expect("a directory");
    let has_login = std::sync::Arc::new(std::sync::atomic::AtomicBool::new(true));
    let order = std::sync::atomic::Ordering::SeqCst;
    let gateway = has_login.clone();
    let chat = Recorder::listen("127.0.0.1:0", None, move |request| {
        match (request.path.contains("old"), gateway.load(order)) {
            (true, _) => Response::new(400, r#"{"ok": false}"#),
            (false, true) => Response::new(200, "<html>Please log in</html>"),
            (false, false) => Response::new(200, "queued"),
        }
    });
    let url = |bot: &str| format!("http://{}/{bot}/sendMessage?chat_id=1", chat.address);
    let cluster = start_with_secrets(dir.path(), &[("url", url("old"))]);
    let _prober = cluster.prober("e1", "labels: {zone: eu}");
    let telegram = receiver("chat", "webhook: {url: {secretRef: url}, format: telegram}");
    cluster.client.apply(dir.path(), &(telegram + &outage(free_ports(1)[0], "chat")));
    cluster.client.wait_json("a final error", &["get", "undelivered"], |list| {
        let status = &list["items"][0]["status"];
        status["givenUp"] == true && status["nextAttemptAt"].is_string()
    });

    std::fs::write(dir.path().join("secrets/url"), url("new")).expect("written");

    cluster.client.wait_json("the login page", &["get", "undelivered"], |list| {
        let status = &list["items"][0]["status"];
        status.to_string().contains("Please log in") && status["givenUp"] != true
    });
    let said = cluster.client.run(&["receiver", "test", "chat"]);
    assert!(said.code == 1 && said.out.contains("a web page responded"), "{said:?}");
    has_login.store(false, order);
    cluster
        .client
        .wait_json("the retry", &["status"], |status| status["notifications"]["undelivered"] == 0);
}
