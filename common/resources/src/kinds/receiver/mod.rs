//! Defines the resource kind `Receiver`: the fields of each kind of receiver.

mod email;
mod message_budget;
mod webhook_headers;

use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::*;

use crate::credentials::{self, secret, tenant};
use crate::define::*;
use crate::template;
use crate::urls::{http_url, service_url};
use message_budget::budget;

fields! {
    struct KindFields {
        /// An Alertmanager (API v2).
        alertmanager: Option<Receiver> = object(alertmanager),
        /// A PagerDuty service (Events API v2).
        pagerduty: Option<Receiver> = object(pagerduty),
        /// An Opsgenie integration (Alert API v2).
        opsgenie: Option<Receiver> = object(opsgenie),
        /// A Slack channel, through an incoming webhook.
        slack: Option<Receiver> = object(slack),
        /// A Microsoft Teams channel or chat, through a Workflows webhook.
        teams: Option<Receiver> = object(teams),
        /// E-mail through an SMTP server. All recipients get the same message.
        email: Option<Receiver> = email::spec(),
        /// A URL that receives CloudEvents 1.0 as structured JSON.
        webhook: Option<Receiver> = object(webhook),
    }
}

fn kind(f: KindFields, _: &mut ValidationErrors) -> Option<Receiver> {
    f.alertmanager.or(f.pagerduty).or(f.opsgenie).or(f.slack).or(f.teams).or(f.email).or(f.webhook)
}

fields! {
    struct ReceiverFields {
        kind: Option<Receiver> = inline(kind),
        /// The time zone of the times in texts. Without it they are in UTC.
        time_zone: String = text_like("Europe/Berlin"),
        /// Custom notification texts, in Jinja syntax (values, if blocks and for loops). The values
        /// are status, summary, description, next_step, severity, alertname, namespace, service,
        /// slo, rule, labels, annotations, starts_at, ends_at, cluster, receiver, heading, text,
        /// target, http_status, response, url, trace_url and tone.
        template: Option<MessageTemplate> =
            object(|f: TemplateFields, _| MessageTemplate { title: f.title, text: f.text }),
    }
    rules [Rule::one_of("kind of receiver", &KindFields::shape().keys())]
}

/// The `spec` of a receiver.
pub(crate) fn spec() -> Type<ReceiverSpec> {
    object(|f: ReceiverFields, _| ReceiverSpec {
        receiver: f.kind,
        template: f.template,
        time_zone: f.time_zone,
    })
}

fields! {
    struct TemplateFields {
        /// The short text, such as '{{ severity }}: {{ summary }}'.
        title: String = message_template("{{ summary }}"),
        /// The long text.
        text: String = message_template("{{ summary }}"),
    }
}

fn message_template(example: &'static str) -> Type<String> {
    text_like(example).then(|text, at, errors| {
        for problem in template::check(&text) {
            let (line, column) = (problem.line, problem.column);
            let message = format!("line {line}, column {column}: {}", problem.message);
            at.reject(errors, message, problem.hint);
        }
        Some(text)
    })
}

fields! {
    struct AlertmanagerSourceFields {
        // The leader asks each of them once a second.
        /// The URLs of its replicas, without /api/v2/alerts.
        urls: Vec<String> =
            list_of(1..=5, "URLs", service_url(url_without_api, "http://alertmanager:9093"))
                .required(),
        /// Authentication.
        auth: Option<ReceiverAuth> = auth(),
        /// TLS options.
        tls: Option<ReceiverTls> = tls_options(),
        /// An HTTP proxy for this source, instead of the one in coordinator.yaml.
        proxy: Option<HttpProxy> = proxy(),
        /// The tenant in Mimir or Cortex. It is sent as X-Scope-OrgID.
        tenant: String = tenant(),
    }
}

/// An Alertmanager whose alerts a scenario reads.
pub(crate) fn alertmanager_source() -> Type<AlertmanagerReceiver> {
    object(|AlertmanagerSourceFields { urls, auth, tls, proxy, tenant, .. }, _| {
        AlertmanagerReceiver { urls, auth, tls, proxy, tenant }
    })
}

fields! {
    struct AlertmanagerFields {
        /// The URLs of all its replicas, without /api/v2/alerts.
        urls: Vec<String> =
            list(service_url(url_without_api, "http://alertmanager:9093")).required(),
        /// Authentication.
        auth: Option<ReceiverAuth> = auth(),
        /// TLS options.
        tls: Option<ReceiverTls> = tls_options(),
        /// An HTTP proxy for this receiver, instead of the one in coordinator.yaml.
        proxy: Option<HttpProxy> = proxy(),
        /// The tenant in Mimir or Cortex. It is sent as X-Scope-OrgID.
        tenant: String = tenant(),
    }
}

fn alertmanager(f: AlertmanagerFields, errors: &mut ValidationErrors) -> Receiver {
    if f.urls.is_empty() && f.here.has("urls") {
        let (path, place) = f.here.at().locate("urls");
        errors.warn(&path, place, "is empty, so no alert is delivered", "add a URL");
    }
    Receiver::Alertmanager(AlertmanagerReceiver {
        urls: f.urls,
        auth: f.auth,
        tls: f.tls,
        proxy: f.proxy,
        tenant: f.tenant,
    })
}

fields! {
    struct PagerDutyFields {
        /// The integration key of the service.
        routing_key: String = secret().required(),
        /// Needed outside the US region: https://events.eu.pagerduty.com/v2/enqueue.
        url: String = service_url(http_url, "https://events.eu.pagerduty.com/v2/enqueue"),
        /// With this secret, acknowledgements in PagerDuty come back to Probity.
        webhook_secret: String = secret(),
        /// A read-only key of the REST API. Probity needs it for an acknowledgement whose webhook
        /// has no incident_key.
        api_key: String = secret(),
        /// The URL of the REST API. By default, the API in the same region as url.
        api_url: String = service_url(http_url, "https://api.eu.pagerduty.com"),
        /// An HTTP proxy for this receiver, instead of the one in coordinator.yaml.
        proxy: Option<HttpProxy> = proxy(),
    }
    rules [Rule::need(&["apiUrl"], "apiKey")]
}

fn pagerduty(f: PagerDutyFields, errors: &mut ValidationErrors) -> Receiver {
    if f.webhook_secret.is_empty() {
        f.here.warn_unused(errors, &["apiKey"], "without webhookSecret");
    }
    Receiver::Pagerduty(PagerDutyReceiver {
        routing_key_secret_ref: f.routing_key,
        api_key_secret_ref: f.api_key,
        api_url: f.api_url,
        url: f.url,
        webhook_secret_ref: f.webhook_secret,
        proxy: f.proxy,
    })
}

fields! {
    struct OpsgenieFields {
        /// The API key of the integration.
        api_key: String = secret().required(),
        /// Needed outside the US region: https://api.eu.opsgenie.com.
        url: String = service_url(url_without_api, "https://api.eu.opsgenie.com"),
        /// With this secret, acknowledgements in Opsgenie come back to Probity.
        webhook_secret: String = secret(),
        /// An HTTP proxy for this receiver, instead of the one in coordinator.yaml.
        proxy: Option<HttpProxy> = proxy(),
    }
}

fn opsgenie(f: OpsgenieFields, errors: &mut ValidationErrors) -> Receiver {
    let host = f.url.split('/').nth(2).unwrap_or_default();
    if f.url.is_empty() || host.ends_with(".opsgenie.com") {
        let (path, place) = f.here.at().locate("url");
        let hint = "for Jira Service Management, set url to \
                    https://api.atlassian.com/jsm/ops/integration";
        errors.warn(&path, place, "Opsgenie's own API ends on 5 April 2027", hint);
    }
    Receiver::Opsgenie(OpsgenieReceiver {
        api_key_secret_ref: f.api_key,
        url: f.url,
        webhook_secret_ref: f.webhook_secret,
        proxy: f.proxy,
    })
}

fields! {
    struct ChatFields {
        /// The URL of the webhook.
        url: String = secret().required(),
        /// Limits the messages. By default, Slack gets 60 per 1m, and Teams 25 per 5m.
        budget: Option<MessageBudget> = budget(),
        /// An HTTP proxy for this receiver, instead of the one in coordinator.yaml.
        proxy: Option<HttpProxy> = proxy(),
    }
}

fn slack(f: ChatFields, _: &mut ValidationErrors) -> Receiver {
    Receiver::Slack(SlackReceiver { url_secret_ref: f.url, budget: f.budget, proxy: f.proxy })
}

fn teams(f: ChatFields, _: &mut ValidationErrors) -> Receiver {
    Receiver::Teams(TeamsReceiver { url_secret_ref: f.url, budget: f.budget, proxy: f.proxy })
}

fields! {
    struct WebhookFields {
        /// The URL, as a text or as {secretRef: NAME}.
        url: (String, String) = either(
            service_url(http_url, "https://example.com/hook").map(|url| (url, String::new())),
            secret().map(|name| (String::new(), name)),
        )
        .required(),
        /// Authentication.
        auth: Option<ReceiverAuth> = auth(),
        /// Short for auth.bearer.
        token: String = secret(),
        /// Additional headers. A value can be {secretRef: NAME}, or contain $(secrets.NAME).
        headers: Vec<Header> = webhook_headers::headers(),
        /// Signs each request as in Standard Webhooks.
        hmac: String = secret(),
        /// A chat service. The webhook then sends that service's format instead of a CloudEvent,
        /// and uses that service's rate limit (budget).
        format: String = word(&message_budget::chat_formats()),
        /// A request body of your own, instead of the CloudEvent.
        body: Option<WebhookBody> = object(body),
        /// Limits the messages. The webhook then counts as a chat, and gets digests and groups.
        budget: Option<MessageBudget> = budget(),
        /// TLS options.
        tls: Option<ReceiverTls> = tls_options(),
        /// An HTTP proxy for this receiver, instead of the one in coordinator.yaml.
        proxy: Option<HttpProxy> = proxy(),
    }
    rules [
        Rule::excludes("auth", &["token"]).at("token"),
        Rule::excludes("format", &["body"]),
        Rule::need(&["budget"], "body").without("format"),
    ]
}

fn webhook(f: WebhookFields, errors: &mut ValidationErrors) -> Receiver {
    webhook_headers::check(&f.headers, &f.here, errors);
    let (url, url_secret_ref) = f.url;
    Receiver::Webhook(WebhookReceiver {
        url,
        url_secret_ref,
        token_secret_ref: f.token,
        hmac_secret_ref: f.hmac,
        headers: f.headers,
        auth: f.auth,
        tls: f.tls,
        proxy: f.proxy,
        body: f.body,
        budget: f.budget.or_else(|| message_budget::of_chat(&f.format)),
        format: f.format,
    })
}

fields! {
    struct BodyFields {
        /// The body, with the syntax and the values of the receiver's template. Each value is
        /// escaped for contentType. In JSON, write it between quotes.
        template: String = message_template(r#"{"text": "{{ summary }}"}"#).required(),
        /// JSON, XML, HTML, a form or plain text.
        content_type: String = string(content_type, "text/plain").or("application/json"),
    }
}

fn body(f: BodyFields, errors: &mut ValidationErrors) -> WebhookBody {
    if let Some(error) = template::try_body(&f.template, &f.content_type) {
        let hint = r#"write each value between quotes, as in {"text": "{{ summary }}"}"#;
        f.here.reject(errors, "template", error, hint);
    }
    WebhookBody { template: f.template, content_type: f.content_type }
}

fn content_type(text: &str) -> Result<String, String> {
    template::Escaping::of(text).map(|_| text.to_owned())
}

fields! {
    struct ProxyFields {
        /// http://host:port.
        url: String = string(http_proxy_url, "http://proxy:3128").required(),
        /// The user's name at the proxy.
        username: String = text(),
        /// The password at the proxy.
        password: String = secret(),
    }
    rules [Rule::need(&["username"], "password"), Rule::need(&["password"], "username")]
}

pub(crate) fn proxy() -> Type<HttpProxy> {
    object(|f: ProxyFields, _| HttpProxy {
        url: f.url,
        username: f.username,
        password_secret_ref: f.password,
    })
}

/// Checks the URL of a proxy that a coordinator uses.
pub fn http_proxy_url(text: &str) -> Result<String, String> {
    crate::kinds::probe::proxy_url(text).ok().filter(|url| url.starts_with("http://")).ok_or_else(
        || {
            format!(
                "invalid proxy URL {text:?}: expected http://host:port (set username and password \
             separately)"
            )
        },
    )
}

pub(crate) fn auth() -> Type<ReceiverAuth> {
    credentials::auth().map(|auth| ReceiverAuth { auth: Some(auth) })
}

fields! {
    struct TlsFields {
        /// Certificate authorities, in PEM.
        ca: String = secret(),
        /// The client certificate chain, in PEM.
        client_certificate: String = secret(),
        /// The client key in PEM, unless clientCertificate contains it.
        client_key: String = secret(),
    }
    rules [Rule::need(&["clientKey"], "clientCertificate")]
}

pub(crate) fn tls_options() -> Type<ReceiverTls> {
    object(|f: TlsFields, _| ReceiverTls {
        ca_secret_ref: f.ca,
        client_certificate_secret_ref: f.client_certificate,
        client_key_secret_ref: f.client_key,
    })
}

/// Checks a base URL, to which Probity appends the path of the receiver's API. The URL may have a
/// path prefix, such as the one set by Alertmanager's `--web.route-prefix`.
pub(crate) fn url_without_api(text: &str) -> Result<String, String> {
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
