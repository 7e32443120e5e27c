//! Reads the resource kind `Receiver`: one function for each kind of receiver.

use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::*;

use super::mistakes::Mistakes;
use super::probe::{basic, bearer, http_url, secret_field, secret_ref};
use super::read::{At, Fields};
use super::template;

/// Limit for the recipients of one e-mail receiver. For more, use a mailing list.
const RECIPIENTS_MAX: usize = 50;
/// Limit for the length of an e-mail address. The next constant limits the part before the `@`.
/// Both limits come from RFC 5321.
const ADDRESS_BYTES_MAX: usize = 254;
const LOCAL_PART_BYTES_MAX: usize = 64;

const EMAIL_TLS: &[(&str, EmailTls)] =
    &[("starttls", EmailTls::Starttls), ("implicit", EmailTls::Implicit), ("none", EmailTls::None)];

pub(super) fn receiver(mut f: Fields<'_>, mistakes: &mut Mistakes) -> Option<ReceiverSpec> {
    type Read = fn(Fields<'_>, &mut Mistakes) -> Receiver;
    let kinds: [(&'static str, Read); 7] = [
        ("alertmanager", alertmanager),
        ("pagerduty", pagerduty),
        ("opsgenie", opsgenie),
        ("slack", slack),
        ("teams", teams),
        ("email", email),
        ("webhook", webhook),
    ];
    let mut found = Vec::new();
    for (key, read) in kinds {
        if let Some(fields) = f.get(key).and_then(|at| at.fields(mistakes)) {
            found.push(read(fields, mistakes));
        }
    }
    if found.len() != 1 {
        mistakes.add(
            &f.path,
            f.place(),
            "expected exactly one kind of receiver",
            format!("one of {}", kinds.map(|(key, _)| key).join(", ")),
        );
    }
    let template = f.get("template").and_then(|at| at.fields(mistakes));
    let template = template.map(|fields| message_template(fields, mistakes));
    f.finish(mistakes);
    Some(ReceiverSpec { receiver: found.pop(), template })
}

fn alertmanager(mut f: Fields<'_>, mistakes: &mut Mistakes) -> Receiver {
    let urls = f.required("urls", mistakes).map(|at| at.items(mistakes)).unwrap_or_default();
    let urls = urls.iter().filter_map(|at| at.parsed(mistakes, url_without_api)).collect();
    let (auth, tls) = (receiver_auth(&mut f, mistakes), receiver_tls(&mut f, mistakes));
    f.finish(mistakes);
    Receiver::Alertmanager(AlertmanagerReceiver { urls, auth, tls })
}

fn pagerduty(mut f: Fields<'_>, mistakes: &mut Mistakes) -> Receiver {
    let url = f.get("url").and_then(|at| at.parsed(mistakes, http_url)).unwrap_or_default();
    let routing_key_secret_ref = needed_secret(&mut f, "routingKey", mistakes);
    let webhook_secret_ref = secret_field(&mut f, "webhookSecret", mistakes);
    f.finish(mistakes);
    Receiver::Pagerduty(PagerDutyReceiver { routing_key_secret_ref, url, webhook_secret_ref })
}

fn opsgenie(mut f: Fields<'_>, mistakes: &mut Mistakes) -> Receiver {
    let url = f.get("url").and_then(|at| at.parsed(mistakes, url_without_api)).unwrap_or_default();
    let api_key_secret_ref = needed_secret(&mut f, "apiKey", mistakes);
    let webhook_secret_ref = secret_field(&mut f, "webhookSecret", mistakes);
    f.finish(mistakes);
    Receiver::Opsgenie(OpsgenieReceiver { api_key_secret_ref, url, webhook_secret_ref })
}

fn slack(mut f: Fields<'_>, mistakes: &mut Mistakes) -> Receiver {
    let url_secret_ref = needed_secret(&mut f, "url", mistakes);
    f.finish(mistakes);
    Receiver::Slack(SlackReceiver { url_secret_ref })
}

fn teams(mut f: Fields<'_>, mistakes: &mut Mistakes) -> Receiver {
    let url_secret_ref = needed_secret(&mut f, "url", mistakes);
    f.finish(mistakes);
    Receiver::Teams(TeamsReceiver { url_secret_ref })
}

fn email(mut f: Fields<'_>, mistakes: &mut Mistakes) -> Receiver {
    let tls = f.choice("tls", EMAIL_TLS, mistakes).unwrap_or_default();
    let allow_plain_text = f.flag("allowPlainText", mistakes).unwrap_or(false);
    let mut server = String::new();
    if let Some(at) = f.required("server", mistakes) {
        server = at.parsed(mistakes, |text| mail_server(text, tls)).unwrap_or_default();
        if tls == EmailTls::None && !allow_plain_text && !is_loopback(&server) {
            mistakes.add(
                &f.path_of("tls"),
                at.place(),
                "without TLS, anyone on the path to the mail server can read the alerts",
                "use starttls or implicit, or add allowPlainText: true",
            );
        }
    }
    let from = f.required("from", mistakes).and_then(|at| at.parsed(mistakes, mailbox));
    let recipients = f.required("to", mistakes);
    let items = recipients.as_ref().map(|at| at.items_up_to(RECIPIENTS_MAX, "addresses", mistakes));
    let to: Vec<String> =
        items.iter().flatten().filter_map(|at| at.parsed(mistakes, mailbox)).collect();
    if let (Some(at), Some([])) = (&recipients, items.as_deref()) {
        mistakes.add(&at.path, at.place(), "is empty", "give at least one address");
    }
    let mut auth = f.get("auth").and_then(|at| at.fields(mistakes));
    let basic = auth.as_mut().and_then(|auth| basic(auth, mistakes));
    if let Some(auth) = auth {
        auth.finish(mistakes);
    }
    let ca_secret_ref = secret_field(&mut f, "ca", mistakes);
    f.finish(mistakes);
    let (from, tls) = (from.unwrap_or_default(), tls as i32);
    Receiver::Email(EmailReceiver { server, from, to, auth: basic, tls, ca_secret_ref })
}

fn webhook(mut f: Fields<'_>, mistakes: &mut Mistakes) -> Receiver {
    let mut webhook = WebhookReceiver::default();
    if let Some(at) = f.required("url", mistakes) {
        if at.is_mapping() {
            webhook.url_secret_ref = nested_secret(&at, mistakes);
        } else {
            webhook.url = at.parsed(mistakes, http_url).unwrap_or_default();
        }
    }
    webhook.token_secret_ref = secret_field(&mut f, "token", mistakes);
    webhook.hmac_secret_ref = secret_field(&mut f, "hmac", mistakes);
    webhook.auth = receiver_auth(&mut f, mistakes);
    webhook.tls = receiver_tls(&mut f, mistakes);
    if webhook.auth.is_some() && !webhook.token_secret_ref.is_empty() {
        let path = f.path_of("token");
        mistakes.add(&path, f.place(), "both token and auth are given", "keep one");
    }
    f.finish(mistakes);
    Receiver::Webhook(webhook)
}

fn message_template(mut f: Fields<'_>, mistakes: &mut Mistakes) -> MessageTemplate {
    let mut read = |key| {
        let Some(at) = f.get(key) else { return String::new() };
        let Some(text) = at.text(mistakes) else { return String::new() };
        for problem in template::check(&text) {
            let (line, column) = (problem.line, problem.column);
            let message = format!("line {line}, column {column}: {}", problem.message);
            mistakes.add(&at.path, at.place(), message, problem.hint);
        }
        text
    };
    let (title, text) = (read("title"), read("text"));
    f.finish(mistakes);
    MessageTemplate { title, text }
}

/// Checks a base URL, to which Probity appends the path of the receiver's API. The URL may have a
/// path prefix, such as the one set by Alertmanager's `--web.route-prefix`.
fn url_without_api(text: &str) -> Result<String, String> {
    let url = http_url(text)?;
    if let Some(at) = url.find(['?', '#']) {
        return Err(format!("{url:?} must end before {:?}", &url[at..]));
    }
    // Alertmanager's API has been at /api/v1 and /api/v2, and Opsgenie's is at /v2/alerts.
    match url.find("/api/v").or_else(|| url.find("/v2/alerts")) {
        Some(at) => Err(format!(
            "{url:?} contains the path of the API, which Probity adds itself (use {:?})",
            &url[..at]
        )),
        None => Ok(url.trim_end_matches('/').to_owned()),
    }
}

/// Reads HOST or HOST:PORT. The default port depends on `tls`.
fn mail_server(text: &str, tls: EmailTls) -> Result<String, String> {
    let (host, port) = match text.rsplit_once(':') {
        // An IPv6 address without a port ends with a bracket.
        Some((host, port)) if !text.ends_with(']') => (host, port.parse().unwrap_or(0)),
        Some(_) | None => (text, default_port(tls)),
    };
    let is_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    let address = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let is_host = match address {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
        None => !host.is_empty() && host.chars().all(is_name),
    };
    if !is_host || port == 0 {
        return Err(format!("invalid mail server {text:?}: expected HOST:PORT"));
    }
    Ok(format!("{host}:{port}"))
}

fn default_port(tls: EmailTls) -> u16 {
    match tls {
        EmailTls::Starttls => 587,
        EmailTls::Implicit => 465,
        EmailTls::None => 25,
    }
}

fn is_loopback(server: &str) -> bool {
    let host = server.rsplit_once(':').map_or(server, |(host, _)| host);
    let address = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

/// Checks a mailbox: an address, or a name with an address in angle brackets.
fn mailbox(text: &str) -> Result<String, String> {
    let text = text.trim();
    let address = match text.strip_suffix('>').and_then(|text| text.rsplit_once('<')) {
        Some((_, address)) => address,
        None => text,
    };
    let is_valid = address.rsplit_once('@').is_some_and(|(local, domain)| {
        let is_local = |c: char| c.is_ascii_graphic() && !"()<>[]:;@\\,\"".contains(c);
        let is_domain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-');
        (1..=LOCAL_PART_BYTES_MAX).contains(&local.len())
            && local.split('.').all(|part| !part.is_empty() && part.chars().all(is_local))
            && domain.split('.').all(|part| !part.is_empty() && part.chars().all(is_domain))
    });
    if !is_valid || address.len() > ADDRESS_BYTES_MAX || text.contains(char::is_control) {
        return Err(format!(
            "invalid address {text:?}: expected for example oncall@example.com or On Call \
             <oncall@example.com>"
        ));
    }
    Ok(text.to_owned())
}

fn receiver_auth(f: &mut Fields<'_>, mistakes: &mut Mistakes) -> Option<ReceiverAuth> {
    use receiver_auth::Auth;
    let mut auth = f.get("auth").and_then(|at| at.fields(mistakes))?;
    let (path, place) = (auth.path.clone(), auth.place());
    let bearer = bearer(&mut auth, mistakes).map(Auth::BearerSecretRef);
    let basic = basic(&mut auth, mistakes).map(Auth::Basic);
    auth.finish(mistakes);
    if bearer.is_some() == basic.is_some() {
        mistakes.add(&path, place, "expected exactly one way to authenticate", "bearer or basic");
    }
    Some(ReceiverAuth { auth: bearer.or(basic) })
}

fn receiver_tls(f: &mut Fields<'_>, mistakes: &mut Mistakes) -> Option<ReceiverTls> {
    let mut f = f.get("tls").and_then(|at| at.fields(mistakes))?;
    let tls = ReceiverTls {
        ca_secret_ref: secret_field(&mut f, "ca", mistakes),
        client_certificate_secret_ref: secret_field(&mut f, "clientCertificate", mistakes),
        client_key_secret_ref: secret_field(&mut f, "clientKey", mistakes),
    };
    if tls.client_certificate_secret_ref.is_empty() && !tls.client_key_secret_ref.is_empty() {
        let path = f.path_of("clientKey");
        mistakes.add(&path, f.place(), "clientKey needs clientCertificate", "");
    }
    f.finish(mistakes);
    Some(tls)
}

/// Reads `KEY: {secretRef: NAME}`, and reports a mistake if the key is missing.
fn needed_secret(f: &mut Fields<'_>, key: &'static str, mistakes: &mut Mistakes) -> String {
    f.required(key, mistakes);
    secret_field(f, key, mistakes)
}

/// Reads `{secretRef: NAME}`, and returns the name.
fn nested_secret(at: &At<'_>, mistakes: &mut Mistakes) -> String {
    let Some(mut f) = at.fields(mistakes) else { return String::new() };
    let secret = secret_ref(&mut f, "secretRef", mistakes);
    f.finish(mistakes);
    secret
}
