//! Tests of the import of Gatus. `tests/system/gatus/run` compares the probes' results with
//! Gatus itself.

use probity_resources::import::{Imported, gatus};
use probity_resources::{SourceFile, parse, parse_with};
use serde_json::{Value, json};

use crate::import_slos::assert_noted;

pub(crate) const SAMPLE: &str = include_str!("imports/gatus.yaml");

fn file(name: &str, text: &str) -> SourceFile {
    SourceFile { name: name.to_owned(), text: text.to_owned() }
}

pub(crate) fn imported(text: &str) -> Imported {
    gatus::import(&[file("g.yaml", text)]).expect("YAML")
}

/// Imports the endpoint `a`, whose fields stand in line 2.
pub(crate) fn endpoint(fields: &str) -> Imported {
    imported(&format!("endpoints:\n- {{name: a, {fields}}}"))
}

fn with_condition(url: &str, condition: &str) -> Imported {
    endpoint(&format!("url: '{url}', conditions: [{}]", json!(condition)))
}

fn with_provider(kind: &str, settings: &str) -> Imported {
    imported(&format!(
        "alerting: {{{kind}: {{{settings}}}}}\nendpoints: [{{name: a, url: 'tcp://a.test:1', \
         conditions: ['[CONNECTED] == true'], alerts: [{{type: {kind}}}]}}]"
    ))
}

#[track_caller]
fn document<'i>(imported: &'i Imported, kind: &str, name: &str) -> &'i Value {
    let is_wanted = |d: &&Value| d["kind"] == kind && d["metadata"]["name"] == name;
    imported.documents.iter().find(is_wanted).unwrap_or_else(|| panic!("{name}: {imported:#?}"))
}

#[track_caller]
fn spec<'i>(imported: &'i Imported, kind: &str, name: &str) -> &'i Value {
    &document(imported, kind, name)["spec"]
}

fn losses(imported: &Imported) -> [usize; 3] {
    [imported.left_out, imported.incomplete, imported.lost_settings]
}

#[test]
fn sample_is_complete_and_needs_its_parameter() {
    let imported = imported(SAMPLE);

    assert_eq!((imported.converted, losses(&imported)), (5, [0, 0, 0]), "{:#?}", imported.notes);
    assert_noted(&imported, "pass --set DOMAIN=VALUE");
    let files: Vec<_> = imported.documents.iter().map(|d| file("p", &d.to_string())).collect();
    let values = [("DOMAIN".to_owned(), "shop.test".to_owned())].into();
    assert_eq!(parse_with(&files, "default", &values).problems, []);
    assert_eq!(parse(&files, "default").problems[0].message, "$(params.DOMAIN) has no value");
}

#[test]
fn endpoint_keeps_its_request_and_its_conditions() {
    let imported = imported(SAMPLE);

    let probe = spec(&imported, "Probe", "shop-front-page");
    let target =
        "https://$(params.DOMAIN)/health?api_key=$(secrets.shop-front-page-api-key)&full=1";
    assert_eq!(probe["target"], target);
    assert_eq!([&probe["interval"], &probe["maxDuration"]], ["30s", "800ms"]);
    let http = json!({
        "expect": {"status": [200], "body": [{"jsonPath": "$.status", "equals": "UP"}]},
        "followRedirects": 10,
        "headers": {"Authorization": "Bearer $(secrets.shop-token)"},
        "maxBodyBytes": "10MiB",
        "tls": {"minDays": 2},
    });
    assert_eq!(probe["http"], http);
    let domain = spec(&imported, "Probe", "registration-domain");
    assert_eq!([&domain["target"], &domain["domain"]["warnWithin"]], ["example.com", "30d"]);
    assert_eq!(spec(&imported, "Probe", "data-backup")["push"]["every"], "1d");
}

#[test]
fn each_threshold_reaches_only_its_own_provider() {
    let imported = imported(SAMPLE);

    let probe = document(&imported, "Probe", "shop-front-page");
    let alerts =
        json!([{"downFor": "30s", "name": "after-2"}, {"downFor": "5m", "name": "after-11"}]);
    assert_eq!(probe["spec"]["alerts"], alerts);
    let label = "notify_pagerduty_after_11_every_1h";
    let labels = json!({"group": "shop", "notify_slack_after_2": "true", label: "true"});
    assert_eq!(probe["metadata"]["labels"], labels);
    assert_eq!(
        *spec(&imported, "Route", "pagerduty-after-11-every-1h"),
        json!({"match": {label: "true", "rule": "after-11"}, "receivers": ["pagerduty"],
            "repeatEvery": "1h"})
    );
    let database = document(&imported, "Probe", "data-database");
    assert_eq!(database["spec"]["verdict"], json!({"downAfter": 1, "recoverAfter": 4}));
    assert_eq!(database["spec"]["secondLook"], "none");
    assert_eq!(database["metadata"]["labels"]["notify_slack_data"], "true");
    let receiver = spec(&imported, "Receiver", "slack-data");
    assert_eq!(receiver["slack"]["url"]["secretRef"], "data-webhook");
}

#[test]
fn each_alert_of_a_domain_reaches_all_providers() {
    let imported = imported(&SAMPLE.replace("[CERTIFICATE_EXPIRATION]", "[DOMAIN_EXPIRATION]"));

    let labels =
        json!({"group": "shop", "notify_slack": "true", "notify_pagerduty_every_1h": "true"});
    assert_eq!(
        document(&imported, "Probe", "shop-front-page-domain")["metadata"]["labels"],
        labels
    );
    assert_eq!(spec(&imported, "Route", "slack")["match"], json!({"notify_slack": "true"}));
}

#[test]
fn groups_become_sections_and_windows_become_schedules() {
    let imported = imported(SAMPLE);

    assert_eq!(
        spec(&imported, "StatusPage", "status")["services"][0],
        json!({"name": "Front page", "probes": ["shop-front-page"], "section": "shop"})
    );
    assert_eq!(
        *spec(&imported, "Maintenance", "maintenance"),
        json!({"selector": {"names": ["*"]},
            "schedule": {"cron": "30 23 * * MON,THU", "duration": "1h",
                "timeZone": "Europe/Berlin"}})
    );
    let own = spec(&imported, "Maintenance", "data-database-maintenance");
    assert_eq!(own["selector"]["names"], json!(["data-database"]));
}

#[test]
fn conditions_become_expectations() {
    let status = |all: Value| json!({"status": all});
    let body = |one: Value| json!({"status": ["100-599"], "body": [one]});
    let forbids = |test: &str| {
        let filter = json!({"jsonPath": format!("$[?{test}]"), "exists": false});
        json!({"status": ["100-599"], "body": [filter, {"matches": r"^\s*\{"}]})
    };
    for (condition, expected) in [
        ("[STATUS] < 400", status(json!(["100-399"]))),
        ("400 <= [status]", status(json!(["400-599"]))),
        ("[STATUS] == any(200, 429)", status(json!([200, 429]))),
        ("[STATUS] >= 200 && [STATUS] < 400", status(json!(["200-399"]))),
        ("[BODY] == pat(*a && b*)", body(json!({"contains": "a && b"}))),
        ("[STATUS] != pat(4*)", status(json!(["100-399", "500-599"]))),
        ("[CONNECTED] == false", status(json!(["100-599"]))),
        ("[BODY] == ok", body(json!({"equals": "ok"}))),
        ("[BODY] != pat(*a.b*)", body(json!({"notContains": "a.b"}))),
        ("[BODY] == pat(v[1-3].?*)", body(json!({"matches": r"(?s)^\s*v[1-3]\...*\s*$"}))),
        ("[BODY][0].a-b == true", body(json!({"jsonPath": "$[0][\"a-b\"]", "matches": "^true$"}))),
        ("[BODY].a != x", forbids(r#"$.a == "x""#)),
        ("[BODY].a.b != 5", forbids(r#"$.a.b == 5 || $.a.b == "5" || $.a == 5"#)),
        ("has([BODY].a) == false", forbids("$.a && $.a != null")),
        (
            "[BODY].a == 5",
            body(json!({"jsonPath": "$[?$.a == 5 || $.a == \"5\"]", "exists": true})),
        ),
        ("[BODY].a > 5", body(json!({"jsonPath": "$.a", "atLeast": 6}))),
        ("[BODY].a <= 5", body(json!({"jsonPath": "$.a", "below": 6}))),
        ("has([BODY].a) == true", body(json!({"jsonPath": "$.a", "notEquals": null}))),
        ("len([BODY].a) < 3", body(json!({"jsonPath": "$[?length($.a) < 3]", "exists": true}))),
    ] {
        let imported = with_condition("http://a.test", condition);

        assert_eq!(spec(&imported, "Probe", "a")["http"]["expect"], expected, "{condition}");
        assert_eq!(losses(&imported), [0, 0, 0], "{condition}");
    }
}

#[test]
fn each_scheme_has_its_kind() {
    for (url, key, options) in [
        ("icmp://a.test", "icmp", json!({})),
        ("ssh://a.test", "tcp", json!({})),
        ("tls://a.test:443", "tls", json!({"minDays": 0})),
        ("starttls://a.test:25", "tls", json!({"minDays": 0, "starttls": "smtp"})),
        (
            "wss://a.test/feed",
            "websocket",
            json!({"headers": {"Origin": "http://localhost/"}, "send": "", "expect": "^"}),
        ),
    ] {
        let imported = with_condition(url, "[CONNECTED] == true");

        assert_eq!(spec(&imported, "Probe", "a")[key], options, "{url}");
    }
}

#[test]
fn condition_without_an_equivalent_is_reported_with_its_line() {
    for (url, condition, why) in [
        ("http://a.test", "[IP] == 192.0.2.1", "a probe of this kind has no equivalent"),
        ("http://a.test", "[STATUS] == 200 || [STATUS] == 401", "Gatus has no ||"),
        ("http://a.test", "[STATUS]==200", "it has no operator"),
        ("http://a.test", "[STATUS] == 999", "no response can"),
        ("http://a.test", "[STATUS] == ${CODE}", "a variable cannot"),
        ("http://a.test", "[BODY].a != ${CODE}", "a variable cannot"),
        ("http://a.test", "[BODY].a == db://u:p@a.test", "it may contain a credential"),
        ("http://a.test", "[BODY].a != any([], x)", "a probe of this kind"),
        ("http://a.test", "[BODY].a == [BODY].b", "it compares two"),
        ("http://a.test", "len([BODY]) == 3", "it can count bytes or items"),
        ("http://a.test", "[CERTIFICATE_EXPIRATION] > 1h", "a run without a redirect"),
        ("tcp://a.test:1", "[STATUS] == 200", "no response can"),
        ("tcp://a.test:1", "[BODY] == hi", "a probe of this kind"),
    ] {
        let imported = with_condition(url, condition);

        let start = format!("not kept: this condition, because {why}");
        let note = imported.notes.iter().find(|note| note.contains(&start));
        assert!(note.is_some_and(|n| n.starts_with("g.yaml:2:")), "{condition}: {imported:#?}");
        assert_eq!(losses(&imported), [0, 1, 0], "{condition}");
    }
}

#[test]
fn probe_that_accepts_more_than_gatus_is_incomplete() {
    for (fields, condition, missing) in [
        ("url: a.test, dns: {query-name: a, query-type: A}", "[BODY] == 192.0.2.1", "the last DNS"),
        ("url: 'http://a.test'", "has([BODY].e.m) == false", "has() also finds an empty list"),
        ("url: 'ws://a.test'", "[BODY] == hi", "the first reply"),
        ("url: 'udp://a.test:1', body: hi", "[BODY] == hi", "the first reply"),
        ("url: 'http://a.test'", "[BODY] != pat(*</error>*)", "pat() also finds"),
        ("url: 'http://a.test'", "[STATUS] == 200 && [BODY] == hi", "Gatus has no &&"),
    ] {
        let imported = endpoint(&format!("{fields}, conditions: ['{condition}']"));

        assert_noted(&imported, &format!("not kept: that {missing}"));
        assert_eq!(losses(&imported), [0, 1, 0], "{fields}");
    }
}

#[test]
fn thresholds_that_a_probe_cannot_have_are_noted() {
    let imported = imported(&SAMPLE.replace("failure-threshold: 1}", "failure-threshold: 2}"));

    assert_noted(&imported, "differs: failure-threshold counts intervals of the heartbeat");
    assert_noted(&imported, "differs: the probe's one success-threshold is 1");
}

#[test]
fn other_losses_are_counted() {
    for (fields, note, expected) in [
        ("url: 'sctp://a.test:1'", "\"a\" is left out: no kind of probe", [1, 0, 0]),
        ("url: 'udp://a.test:1'", "Gatus sends no datagram", [1, 0, 0]),
        ("url: 'http://a.test', method: PURGE", "left out: Probe spec.http.method", [1, 0, 0]),
        ("url: 'ssh://a.test', ssh: {username: u, password: p}", "not kept: the login", [0, 1, 0]),
        ("url: 'http://a.test', client: {tunnel: t}", "not kept: tunnel", [0, 1, 0]),
        ("url: 'http://a.test', client: {store-cookies: true}", "not kept: store-", [0, 1, 0]),
        ("url: 'http://a.test', ui: {badge: {a: b}}", "not kept: badge", [0, 0, 1]),
        (
            "url: 'http://a.test', ui: {hide-url: true, hide-port: false}",
            "kept: hide-url",
            [0, 0, 1],
        ),
        ("url: 'http://a.test', timeout: 1s", "ignored: timeout", [0, 0, 0]),
        ("url: 'http://a.test', enabled: false", "ignored: an endpoint that", [0, 0, 0]),
        ("url: 'http://a.test/${A:-b}'", "Gatus removes this $", [0, 0, 0]),
    ] {
        let imported = endpoint(&format!("conditions: ['[CONNECTED] == true'], {fields}"));

        assert_noted(&imported, note);
        assert_eq!(losses(&imported), expected, "{fields}");
    }
}

#[test]
fn one_prober_sends_an_unsafe_request_or_sees_a_single_failure() {
    for (fields, is_alone) in [
        ("url: 'http://a.test', method: post", true),
        ("url: 'tcp://a.test:1', body: hi", true),
        ("url: 'http://a.test', alerts: [{type: slack, failure-threshold: 1}]", true),
        ("url: 'http://a.test', alerts: [{type: slack, failure-threshold: 2}]", false),
        ("url: 'http://a.test', body: hi", false),
        ("url: 'tcp://a.test:1'", false),
    ] {
        let imported = endpoint(&format!("conditions: ['[CONNECTED] == true'], {fields}"));

        assert_eq!(spec(&imported, "Probe", "a")["placement"]["count"] == 1, is_alone, "{fields}");
        let is_noted = imported.notes.iter().any(|note| note.contains("three times the requests"));
        assert_eq!(is_noted, !is_alone, "{fields}");
    }
}

#[test]
fn differences_of_all_probes_are_noted_once() {
    let imported = imported(SAMPLE);

    for words in ["three times the requests", "after a recovery period"] {
        assert_eq!(imported.notes.iter().filter(|note| note.contains(words)).count(), 1, "{words}");
    }
}

/// The keys are those of Gatus 5.36 that have a text as their value, or that have no equivalent.
#[test]
fn each_key_of_a_provider_is_kept_or_noted() {
    for (kind, needed, others) in [
        ("slack", "webhook-url: u", "title group"),
        ("teams", "webhook-url: u", "title client"),
        ("teams-workflows", "webhook-url: u", "title"),
        ("discord", "webhook-url: u", "title message-content"),
        ("googlechat", "webhook-url: u", "client"),
        ("mattermost", "webhook-url: u", "channel client"),
        ("opsgenie", "api-key: u", "priority source entity-prefix alias-prefix tags"),
        ("email", "from: a@a.test, to: b@a.test, host: m, port: 587", "password client"),
        ("custom", "url: u, method: POST, body: b", "client"),
        ("telegram", "token: u", "id topic-id api-url client"),
        ("ntfy", "topic: u", "url priority token email click disable-firebase disable-cache"),
        ("gotify", "token: u", "server-url priority title"),
        ("pushover", "application-token: u", "user-key title priority resolved-priority sound"),
        ("pushover", "application-token: u", "ttl device"),
        ("matrix", "access-token: u", "server-url internal-room-id"),
    ] {
        for key in others.split(' ') {
            let notes = with_provider(kind, &format!("{needed}, {key}: x")).notes.join("\n");

            let forms = [format!("kept: {key}"), format!("<{key}"), format!("{kind}-{key}:")];
            assert!(forms.iter().any(|form| notes.contains(form)), "{kind} {key}: {notes}");
        }
    }
}

#[test]
fn key_that_gatus_does_not_read_is_noted() {
    for (kind, settings, note) in [
        ("gotify", "token: t, overrides: [{group: '', token: u}]", "ignored: an override"),
        ("slack", "webhook-url: u, overrides: [{group: b}]", "ignored: an override"),
        (
            "slack",
            "webhook-url: u, default-alert: {provider-override: {a: b}}",
            "ignored: provider-",
        ),
        ("custom", "url: u, method: POST, body: b, placeholders: {A: {B: c}}", "ignored: A"),
    ] {
        assert_noted(&with_provider(kind, settings), note);
    }
    assert_noted(&imported(&SAMPLE.replace("{interval: 24h}", "{grace: 1h}")), "ignored: grace");
}

#[test]
fn replaced_alert_is_no_recovery_for_a_custom_provider() {
    let imported =
        with_provider("custom", "url: u, method: POST, body: '[ALERT_TRIGGERED_OR_RESOLVED]'");

    assert_eq!(
        spec(&imported, "Receiver", "custom")["webhook"]["body"]["template"],
        "{% if status == 'firing' or 'REPLACED: ' in heading %}TRIGGERED\
         {% else %}RESOLVED{% endif %}"
    );
}

#[test]
fn providers_become_receivers() {
    for (kind, settings, kept) in [
        ("teams-workflows", "webhook-url: hush", r#"{"teams":{"url""#),
        ("googlechat", "webhook-url: hush", r#""format":"google-chat""#),
        ("opsgenie", "api-key: hush", r#"{"apiKey":{"secretRef":"opsgenie"}}"#),
        ("telegram", "token: hush, id: 7", r#""url":{"secretRef":"telegram-url"}"#),
        ("ntfy", "topic: hush, token: hush", r#""token":{"secretRef":"ntfy-token"}"#),
        (
            "email",
            "from: a@a.test, to: '${TO}', host: m.test, port: 465, password: hush",
            "implicit",
        ),
        (
            "custom",
            "url: hush, method: POST, body: '{\"a\": \"[ALERT_TRIGGERED_OR_RESOLVED] \
             [ENDPOINT_GROUP] [ENDPOINT_NAME]\"}'",
            "{{ labels.probe }}",
        ),
    ] {
        let imported = with_provider(kind, settings);

        let receiver = spec(&imported, "Receiver", kind).to_string();
        assert!(receiver.contains(kept), "{receiver}");
        assert!(!format!("{imported:?}").contains("hush"), "{imported:#?}");
        assert_eq!(spec(&imported, "Probe", "a")["alerts"], json!([{"downFor": "2m"}]));
        assert_eq!(losses(&imported), [0, 0, 0], "{kind}");
    }
}

#[test]
fn provider_without_a_receiver_makes_its_endpoints_incomplete() {
    for (kind, settings) in [
        ("github", "token: t"),
        ("email", "from: a@a.test, to: b@a.test, host: m, port: 25, username: t, password: t"),
        ("custom", "url: 'http://a.test'"),
        ("custom", "url: 'http://a.test', method: POST, body: '{{ status }}'"),
    ] {
        let imported = with_provider(kind, settings);

        assert_noted(&imported, &format!("not kept: the notification by {kind}"));
        assert_eq!(losses(&imported), [0, 1, 0], "{kind}");
    }
}

#[test]
fn provider_that_gatus_lacks_is_not_a_loss() {
    let imported = with_provider("ntfy-urgent", "topic: t");

    assert_noted(&imported, "Gatus has no provider ntfy-urgent");
    assert_eq!(losses(&imported), [0, 0, 0]);
}

#[test]
fn emoji_stays_only_in_the_display_name() {
    let imported = imported(&SAMPLE.replace("name: Zone", "name: 🌐 Zone"));

    assert_eq!(document(&imported, "Probe", "zone")["metadata"]["displayName"], "🌐 Zone");
}

#[test]
fn files_are_merged_and_keep_their_lines() {
    let second = "alerting: {slack: {default-alert: {failure-threshold: 7}}}\nendpoints:\n\
        - {name: b, url: 'tcp://b.test:1', conditions: ['[IP] == 1'], alerts: [{type: slack}]}";
    let first = SAMPLE.replace("failure-threshold: 2, ", "");

    let merged = gatus::import(&[file("a.yaml", &first), file("b.yaml", second)]).expect("merged");
    let twice =
        gatus::import(&[file("a.yaml", SAMPLE), file("b.yaml", second)]).expect_err("twice");

    assert_eq!(merged.converted, 6);
    assert_eq!(spec(&merged, "Probe", "b")["alerts"], json!([{"downFor": "6m"}]));
    assert_noted(&merged, "b.yaml:3:49: not kept: this condition");
    assert_eq!(twice.to_string(), "b.yaml:1:55: an earlier file sets this value too (keep one)");
}

#[test]
fn only_the_first_document_of_a_file_is_read() {
    let imported = imported(&format!("{SAMPLE}---\n{SAMPLE}"));

    assert_eq!(imported.converted, 5);
    assert_noted(&imported, "g.yaml:48:1: ignored: a further document");
}

#[test]
fn parser_of_resources_names_the_import() {
    let problems = parse(&[file("g.yaml", SAMPLE)], "default").problems;

    assert_eq!(problems.len(), 1, "{problems:#?}");
    assert_eq!(problems[0].hint, "convert it with `probity import gatus g.yaml`");
}
