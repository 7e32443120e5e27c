//! What people and programs really get: groups, reminders, escalation, digests, the response of a
//! target, and the bodies of the chats.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};

use serde_json::{Value, json};

use crate::alerts::acknowledgements::{WEBHOOK_SECRET, incident_event, sign};
use crate::alerts::receivers::*;
use crate::harness::smtp::mail_server;
use crate::harness::strict::{Accepted, Inbox, strict_server, text};
use crate::harness::{Recorder, Response, free_ports, wait_for};

const SLACK: &str = "/services/T0/B0/x";
const PAGERDUTY: &str = "/v2/enqueue";
const TOKEN: &str = "K9vTq2LmXw81";

pub(super) fn document(kind: &str, metadata: &str, spec: &str) -> String {
    format!(
        "apiVersion: probity/v1\nkind: {kind}\nmetadata: {{{metadata}}}\nspec: {{{spec}}}\n---\n"
    )
}

pub(super) fn probe(metadata: &str, spec: &str) -> String {
    let often = "interval: 1s, timeout: 900ms, alerts: [{downFor: 1s}]";
    document("Probe", metadata, &format!("{often}, {spec}"))
}

/// Waits for the first message to `path` that contains `part`.
fn message(inbox: &Inbox, path: &str, part: &str) -> Accepted {
    wait_for(&format!("{part:?} at {path}"), || {
        inbox.all().into_iter().find(|one| one.path == path && one.text.contains(part))
    })
}

/// Starts a target whose error page has markup, mentions, and the token of the request.
fn broken_shop() -> SocketAddr {
    let page = format!("<!channel> @all \"[db](x)\"\nrefuses {TOKEN}");
    Recorder::answering(move |_| Response::new(503, &page)).address
}

/// Posts a signed webhook of PagerDuty, and returns the answer.
fn post_webhook(port: u16, receiver: &str, body: &str) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("a connection");
    let (signature, length) = (sign(WEBHOOK_SECRET, body), body.len());
    let request = format!(
        "POST /webhooks/default/{receiver} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nConnection: \
         close\r\nX-PagerDuty-Signature: {signature}\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).expect("sent");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer");
    answer
}

#[test]
fn group_is_one_message_that_is_repeated_escalated_acknowledged_and_resolved() {
    let dir = tempfile::tempdir().expect("a directory");
    let (server, inbox) = strict_server("", None);
    let mut secrets = secrets_of_services(server);
    secrets.push(("hook", WEBHOOK_SECRET.to_owned()));
    let cluster = start_with_secrets(dir.path(), &secrets);
    let _prober = cluster.prober("e1", "labels: {zone: eu}");
    let port = free_ports(1)[0];
    let door = format!("target: '127.0.0.1:{port}', tcp: {{}}");
    let pager = format!(
        "pagerduty: {{url: 'http://{server}{PAGERDUTY}', routingKey: {{secretRef: key}}, \
         webhookSecret: {{secretRef: hook}}, apiKey: {{secretRef: genie}}, apiUrl: \
         'http://{server}'}}"
    );
    let route = "receivers: [slack, pager, hook], groupBy: [team], groupWait: 4s, repeatEvery: 2s, \
                 escalate: [{after: 7s, receivers: [teams]}]";
    let resources = [
        services(server),
        receiver("pager", &pager),
        receiver("hook", &format!("webhook: {{url: 'http://{server}/hook'}}")),
        document("Route", "name: pages", route),
        probe("name: cart, labels: {team: shop}", &door),
        probe("name: web, labels: {team: shop}", &door),
    ];
    cluster.client.apply(dir.path(), &resources.concat());

    let first = message(&inbox, SLACK, "");
    for part in ["FIRING: ", " is down", "; also ", "cart", "web", "team=shop"] {
        assert!(text(&first.body, "/text").contains(part), "{part}: {}", first.text);
    }
    let key = message(&inbox, PAGERDUTY, "; also ").body["dedup_key"].clone();
    message(&inbox, SLACK, "STILL FIRING, not acknowledged: ");
    assert_eq!(message(&inbox, PAGERDUTY, "Reminder 1").body["dedup_key"], key);
    let reminder = message(&inbox, "/hook", "\"reminder\":1");
    assert!(text(&reminder.body, "/id").contains("/firing/1@"), "{}", reminder.text);
    message(&inbox, "/workflows/x", "Escalated: not acknowledged within 7 s");

    // PagerDuty names no key, so Probity asks its REST API.
    let alerts = "/incidents/PINC001/alerts?limit=100";
    inbox.answer(alerts, &json!({"alerts": [{"alert_key": key}]}));
    let event = incident_event("incident.acknowledged", "2026-01-01T00:00:00Z", "KEY");
    let answer = post_webhook(cluster.ports[1], "pager", &event.replace("\"KEY\"", "null"));
    assert!(answer.ends_with("accepted\n"), "{answer}");
    assert_eq!(message(&inbox, alerts, "").headers["authorization"], "Token token=genie");
    cluster.client.wait_json("both acknowledgements", &["get", "alerts"], |list| {
        list.to_string().matches("Anna Example").count() == 2
    });

    let door = TcpListener::bind(("127.0.0.1", port)).expect("the port is still free");
    std::thread::spawn(move || door.incoming().take(10_000).count());
    message(&inbox, PAGERDUTY, "\"resolve\"");
    message(&inbox, SLACK, "RESOLVED");
    let events = inbox.all().into_iter().filter(|one| one.path == PAGERDUTY);
    let keys: Vec<Value> = events.map(|event| event.body["dedup_key"].clone()).collect();
    assert!(keys.iter().all(|other| *other == key), "{keys:?}");
}

#[test]
fn storm_reaches_people_as_digests() {
    let dir = tempfile::tempdir().expect("a directory");
    let (server, inbox) = strict_server("", None);
    let cluster = start_with_secrets(dir.path(), &secrets_of_services(server));
    let _prober = cluster.prober("e1", "labels: {zone: eu}");
    let closed = free_ports(1)[0];
    let targets = (0..40).map(|n| format!("{{address: 'http://127.0.0.1:{closed}/{n}'}}"));
    let targets = targets.collect::<Vec<_>>().join(", ");
    let resources = [
        services(server),
        document("Route", "name: all", "receivers: [slack, pd]"),
        probe("name: branches", &format!("http: {{}}, targets: {{static: [{targets}]}}")),
    ];
    cluster.client.apply(dir.path(), &resources.concat());

    let count = |path: &str| inbox.all().iter().filter(|one| one.path == path).count();
    cluster.client.wait_json("each alert at both receivers", &["get", "alerts"], |list| {
        list.to_string().matches("\"firstDeliveredAt\":\"").count() == 80
    });

    message(&inbox, SLACK, " sites are down: branches (");
    assert!(count(SLACK) < 20, "{} messages", count(SLACK));
    let events = inbox.all().into_iter().filter(|one| one.path == PAGERDUTY);
    let mut keys: Vec<_> = events.map(|one| one.body["dedup_key"].to_string()).collect();
    keys.dedup();
    assert_eq!(keys.len(), 1, "{keys:?}");
}

fn chat_receiver(format: &str) -> String {
    receiver(format, &format!("webhook: {{url: {{secretRef: {format}-url}}, format: {format}}}"))
}

#[test]
fn response_of_a_target_arrives_as_text_without_secrets() {
    let dir = tempfile::tempdir().expect("a directory");
    let (server, inbox) = strict_server("", None);
    let mut secrets = secrets_of_services(server);
    let chats = ["discord", "telegram", "gotify", "mattermost", "google-chat"];
    inbox.answer("/discord?wait=true", &json!({"id": "1"}));
    let names = chats.map(|chat| format!("{chat}-url"));
    for (chat, name) in chats.iter().zip(&names) {
        inbox.answer(&format!("/{chat}"), &json!({}));
        secrets.push((name, format!("http://{server}/{chat}")));
    }
    let cluster = start_with_secrets(dir.path(), &secrets);
    let _prober = cluster.prober("e1", "labels: {zone: eu}");
    let shop = broken_shop();
    let http = format!("http: {{url: 'http://{shop}/health', headers: {{X-Api-Key: {TOKEN}}}}}");
    let route = format!("receivers: [slack, pd, {}]", chats.join(", "));
    let resources = [
        services(server),
        chats.map(chat_receiver).concat(),
        document("Route", "name: all", &route),
        probe("name: shop", &http),
    ];
    cluster.client.apply(dir.path(), &resources.concat());

    let plain = "<!channel> @all \"[db](x)\" refuses [secret]";
    let details = &message(&inbox, PAGERDUTY, "").body["payload"]["custom_details"];
    assert_eq!(details["target"], format!("http://{shop}/health"));
    assert_eq!(details["http_status"], "503");
    assert_eq!(details["response"], plain);
    let slack = message(&inbox, SLACK, "").body;
    assert!(text(&slack, "/blocks/0/text/text").ends_with("(status 503)"), "{slack}");
    assert_eq!(
        slack["attachments"][0]["blocks"][1]["text"],
        json!({
            "type": "plain_text", "emoji": false,
            "text": "Response: &lt;!channel&gt; @all \"[db](x)\" refuses [secret]",
        })
    );
    let markdown = "\\<\\!channel\\> @\u{200b}all \"\\[db\\]\\(x\\)\" refuses \\[secret\\]";
    let html = "&lt;!channel&gt; @all &quot;[db](x)&quot; refuses [secret]";
    for (path, pointer, response) in [
        ("/discord?wait=true", "/embeds/0/description", markdown),
        ("/telegram", "/text", html),
        ("/gotify", "/message", plain),
        ("/mattermost", "/text", markdown),
        ("/google-chat", "/cardsV2/0/card/sections/0/widgets/0/textParagraph/text", html),
    ] {
        let sent = message(&inbox, path, "shop is down");
        assert_eq!(sent.headers["content-type"], "application/json");
        assert!(text(&sent.body, pointer).contains(response), "{path}: {}", sent.text);
    }
    assert!(inbox.all().iter().all(|one| !one.text.contains(TOKEN)));
}

#[test]
fn mail_logs_in_with_a_token_and_opsgenie_reports_a_later_failure() {
    let dir = tempfile::tempdir().expect("a directory");
    let tls = certificates(dir.path());
    let ((server, inbox), (mail, mailbox)) = (strict_server("", None), mail_server(&tls));
    let mut secrets = secrets_of_services(server);
    secrets.push(("client", "s3cret&more".to_owned()));
    secrets.push(("ca", std::fs::read_to_string(tls.join("c1/ca.crt")).expect("a file")));
    let cluster = start_with_secrets(dir.path(), &secrets);
    let email = format!(
        "email: {{server: '{mail}', from: me@example.com, to: [a@example.com], ca: {{secretRef: \
         ca}}, auth: {{oauth2: {{username: probity, tokenUrl: 'http://{server}/token', clientId: \
         app, clientSecret: {{secretRef: client}}, scopes: [mail]}}}}}}"
    );
    cluster.client.apply(dir.path(), &[services(server), receiver("mail", &email)].concat());
    let test = |name: &str| cluster.client.run(&["receiver", "test", name]);

    inbox.answer("/token", &json!({"access_token": "revoked-token", "expires_in": 3_600}));
    let refused = test("mail");
    inbox.answer("/token", &json!({"access_token": "mail-token", "expires_in": 3_600}));
    // The regular check may have fetched the revoked token again.
    wait_for("a mail", || (test("mail").code == 0).then_some(()));
    let fetched = inbox.all().len();
    let codes = [test("mail").code, test("mail").code];

    assert!(refused.out.contains("the login failed"), "{refused:?}");
    assert_eq!((codes, mailbox.all().len()), ([0, 0], 3));
    let forms: Vec<String> = inbox.all().into_iter().map(|one| one.text).collect();
    let form = "grant_type=client_credentials&client_id=app&client_secret=s3cret%26more&scope=mail";
    assert_eq!(forms, vec![form; fetched], "a token that works is kept");

    inbox.answer("/v2/alerts", &json!({"requestId": "r1"}));
    let outcome = json!({"data": {"isSuccess": false, "status": "Integration is disabled"}});
    inbox.answer("/v2/alerts/requests/r1", &outcome);
    let said = test("genie");
    assert!(said.code == 1 && said.out.contains("Integration is disabled"), "{said:?}");
}

#[test]
fn new_refresh_token_survives_a_restart_and_the_check_finds_a_refusal() {
    let dir = tempfile::tempdir().expect("a directory");
    let issuer = Recorder::answering(|request| match request.body.ends_with(b"=first-token") {
        true => {
            Response::new(200, r#"{"access_token": "mail-token", "refresh_token": "next-token"}"#)
        }
        false => Response::new(401, "the client of next-token has expired"),
    });
    let secrets = [("client", "s3cret".to_owned()), ("refresh", "first-token".to_owned())];
    let mut cluster = start_with_secrets(dir.path(), &secrets);
    let email = format!(
        "email: {{server: '127.0.0.1:{}', from: me@example.com, to: [a@example.com], auth: \
         {{oauth2: {{username: probity, tokenUrl: 'http://{}/', clientId: app, clientSecret: \
         {{secretRef: client}}, refreshToken: {{secretRef: refresh}}}}}}}}",
        free_ports(1)[0],
        issuer.address
    );
    cluster.client.apply(dir.path(), &receiver("mail", &email));
    cluster.client.run(&["receiver", "test", "mail"]);

    cluster.server(0).kill9();
    cluster.run(0);

    let status = wait_for("the refusal", || {
        Some(cluster.client.run(&["status"]).out).filter(|out| out.contains("has expired"))
    });
    assert!(!status.contains("next-token"), "{status}");
    let last = String::from_utf8(issuer.requests().pop().expect("a request").body).expect("a form");
    assert!(last.ends_with("&refresh_token=next-token"), "{last}");
}
