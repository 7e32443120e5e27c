//! Tests that invalid `Receiver` resources are rejected. Most of these errors would stop
//! notifications from arriving. Others would expose a password, for example by putting it in a URL.

use probity_resources::{SourceFile, parse};

/// The problems of a receiver with this YAML in its `spec`.
fn problems(spec: &str) -> Vec<String> {
    let text = format!(
        "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: test}}\nspec: {{{spec}}}\n"
    );
    let parsed = parse(&[SourceFile { name: "r".to_owned(), text }], "default");
    let line = |p: &probity_resources::Problem| {
        let hint = if p.hint.is_empty() { String::new() } else { format!(" ({})", p.hint) };
        format!("{}: {}{hint}", p.path, p.message)
    };
    parsed.problems.iter().map(line).collect()
}

#[test]
fn url_of_an_alertmanager_has_no_path_of_the_api() {
    for fine in ["http://am:9093", "https://am/", "https://example.com/alertmanager/"] {
        assert_eq!(problems(&format!("alertmanager: {{urls: ['{fine}']}}")), [""; 0], "{fine}");
    }
    for (url, use_this) in [
        ("http://am:9093/api/v2/alerts", "http://am:9093"),
        ("http://am:9093/api/v2", "http://am:9093"),
        ("https://am/alertmanager/api/v1/alerts", "https://am/alertmanager"),
    ] {
        assert_eq!(
            problems(&format!("alertmanager: {{urls: ['{url}']}}")),
            [format!(
                "spec.alertmanager.urls[0]: {url:?} contains the path of the API, which Probity \
                 adds itself (use {use_this:?})"
            )]
        );
    }
}

#[test]
fn password_in_a_url_is_refused_and_not_repeated() {
    for receiver in [
        "alertmanager: {urls: ['http://me:hunter2@am:9093']}",
        "webhook: {url: 'https://me:hunter2@example.com/hook'}",
    ] {
        let problems = problems(receiver);
        assert!(
            problems.len() == 1 && problems[0].contains("use auth: {basic: {username, password"),
            "{problems:?}"
        );
        assert!(!problems[0].contains("hunter2"), "{problems:?}");
    }
}

#[test]
fn receiver_authenticates_in_one_way() {
    let secret = "{secretRef: s}";
    let basic = format!("basic: {{username: me, password: {secret}}}");
    let bearer = format!("bearer: {secret}");
    let webhook =
        |rest: &str| problems(&format!("webhook: {{url: 'https://example.com', {rest}}}"));
    for fine in [
        format!("auth: {{{basic}}}, tls: {{ca: {secret}, clientCertificate: {secret}}}"),
        format!("auth: {{{bearer}}}"),
        format!("token: {secret}"),
    ] {
        assert_eq!(webhook(&fine), [""; 0], "{fine}");
    }
    for (wrong, why) in [
        (format!("auth: {{{basic}, {bearer}}}"), "expected exactly one way to authenticate"),
        ("auth: {}".to_owned(), "expected exactly one way to authenticate"),
        (format!("auth: {{{bearer}}}, token: {secret}"), "both token and auth are given"),
        (format!("tls: {{clientKey: {secret}}}"), "clientKey needs clientCertificate"),
    ] {
        let problems = webhook(&wrong);
        assert!(problems.len() == 1 && problems[0].contains(why), "{wrong}: {problems:?}");
    }
}

#[test]
fn receiver_has_exactly_one_kind() {
    let slack = "slack: {url: {secretRef: s}}";
    for wrong in ["template: {title: x}", &format!("{slack}, teams: {{url: {{secretRef: s}}}}")] {
        assert_eq!(
            problems(wrong),
            ["spec: expected exactly one kind of receiver (one of alertmanager, pagerduty, \
              opsgenie, slack, teams, email, webhook)"]
        );
    }
    assert_eq!(problems("opsgenie: {url: 'https://api.eu.opsgenie.com'}").len(), 1);
    let url = "opsgenie: {apiKey: {secretRef: s}, url: 'https://api.opsgenie.com/v2/alerts'}";
    assert!(problems(url)[0].contains("(use \"https://api.opsgenie.com\")"));
}

#[test]
fn e_mail_needs_a_server_and_addresses() {
    let email = |server: &str, from: &str, to: &str, more: &str| {
        problems(&format!("email: {{server: '{server}', from: '{from}', to: {to}{more}}}"))
    };
    for (server, from, more) in [
        ("smtp.example.com", "me@example.com", ""),
        ("smtp.example.com:587", "M. \u{fc}ller <m.e+x@example.com>", ", tls: implicit"),
        ("[::1]:25", "me@localhost", ", tls: none"),
        ("10.0.0.1", "me@example.com", ", tls: none, allowPlainText: true"),
    ] {
        assert_eq!(email(server, from, "[a@example.com]", more), [""; 0], "{server} {from}");
    }
    for (server, from, to, more, why) in [
        ("http://smtp", "a@b.c", "[a@b.c]", "", "expected HOST:PORT"),
        ("smtp:0", "a@b.c", "[a@b.c]", "", "expected HOST:PORT"),
        ("smtp", "probity", "[a@b.c]", "", "invalid address \"probity\""),
        ("smtp", "a@b.c", "[a b@b.c]", "", "invalid address \"a b@b.c\""),
        ("smtp", "a@b.c", "['a@b.c>\\r\\nRCPT TO:<x@b.c']", "", "invalid address"),
        ("smtp", "a@b.c", "[]", "", "0 addresses are given (expected 1 to 50)"),
        ("smtp", "a@b.c", "[a@b.c]", ", tls: none", "or add allowPlainText: true"),
        ("smtp", "a@b.c", "[a@b.c]", ", tls: maybe", "expected starttls, implicit, none"),
    ] {
        let problems = email(server, from, to, more);
        assert!(problems.len() == 1 && problems[0].contains(why), "{problems:?}");
    }
}

#[test]
fn error_in_a_template_has_its_place() {
    let text = "apiVersion: probity/v1\nkind: Receiver\nmetadata: {name: test}\nspec:\n  slack: \
                {url: {secretRef: s}}\n  template:\n    title: '{{ severity }}: {{ sumary }}'\n    \
                text: |\n      {{ summary }}\n      {% if x %}\n";
    let file = SourceFile { name: "r".to_owned(), text: text.to_owned() };
    let found = parse(&[file], "default").problems;
    let line = |p: &probity_resources::Problem| {
        format!("{}:{} {} {}", p.line, p.column, p.message, p.hint)
    };
    let lines: Vec<String> = found.iter().map(line).collect();
    assert_eq!(lines.len(), 2, "{lines:?}");
    assert_eq!(
        lines[0],
        "7:12 line 1, column 20: unknown variable \"sumary\" did you mean \"summary\"?"
    );
    assert!(lines[1].starts_with("9:7 line 2, column "), "{lines:?}");
}

#[test]
fn body_proxy_and_token_login_are_checked() {
    let hook = |rest: &str| format!("webhook: {{url: 'https://example.com', {rest}}}");
    let mail = "email: {server: m, from: a@example.com, to: [b@example.com], auth: {oauth2: {}}}";
    for (spec, path, part) in [
        (hook("body: {template: '[{{ summary }}]'}"), "body.template", "between quotes"),
        (hook("body: {template: x, contentType: image/png}"), "contentType", "cannot be escaped"),
        (hook("proxy: {url: 'socks5://p:1080'}"), "proxy.url", "expected http://host:port"),
        (hook("proxy: {url: 'http://p:3128', username: me}"), "proxy", "password"),
        (mail.to_owned(), "auth.oauth2", "tokenUrl"),
    ] {
        let problems = problems(&spec);
        assert!(problems.iter().any(|p| p.contains(path) && p.contains(part)), "{problems:?}");
    }
}
