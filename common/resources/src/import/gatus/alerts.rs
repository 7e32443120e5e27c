//! Converts the alerts of an endpoint to those of its probe, and their providers to receivers.
//!
//! A route selects the probes that have its label, such as `notify_slack: "true"`. If the alerts of
//! an endpoint have different thresholds, their routes also select the rule.

use std::collections::BTreeSet;

use probity_input::Node;
use probity_proto::ResourceKind;
use probity_proto::secret_refs::START;
use probity_proto::units::format_duration;
use serde_json::{Value, json};

use super::conversion::{Conversion, has_word};
use super::source::{keys, overlay};
use crate::import::nodes::{
    Refusal, duration, flag, given, list, mapping, parsed, required, text, text_of,
};
use crate::import::report::Document;

/// The keys that an alert can inherit from `default-alert`.
const ALERT_KEYS: &str = "enabled failure-threshold success-threshold description \
    send-on-resolved minimum-reminder-interval";
const WITHOUT_OVERRIDES: &str = "gotify opsgenie pushover";

/// The providers that have a receiver. Each has the keys that are kept, of which the first has the
/// credential. If the receiver's URL is composed of several keys, its form follows.
const PROVIDERS: [(&str, &str, &str); 15] = [
    ("slack", "webhook-url", ""),
    ("teams", "webhook-url", ""),
    ("teams-workflows", "webhook-url", ""),
    ("discord", "webhook-url", ""),
    ("googlechat", "webhook-url", ""),
    ("mattermost", "webhook-url", ""),
    ("pagerduty", "integration-key", ""),
    ("opsgenie", "api-key", ""),
    ("email", "from username password host port to", ""),
    ("custom", "url method body headers placeholders", ""),
    (
        "telegram",
        "token id api-url",
        "<api-url, or else https://api.telegram.org>/bot<token>/sendMessage?chat_id=<id>",
    ),
    ("ntfy", "topic url token", "<url, or else https://ntfy.sh>/<topic>"),
    ("gotify", "token server-url", "<server-url>/message?token=<token>"),
    (
        "pushover",
        "application-token user-key",
        "https://api.pushover.net/1/messages.json?token=<application-token>&user=<user-key>",
    ),
    (
        "matrix",
        "access-token server-url internal-room-id",
        "<server-url, or else https://matrix-client.matrix.org>/_matrix/client/v3/rooms/\
         <internal-room-id>/send/m.room.message?access_token=<access-token>",
    ),
];

/// The other providers of Gatus. It ignores any further key under `alerting`.
const OTHER_PROVIDERS: &str = "aws-ses clickup datadog gitea github gitlab homeassistant ifttt \
    ilert incident-io line messagebird n8n newrelic plivo rocketchat sendgrid signal signl4 splunk \
    squadcast twilio vonage webex zapier zulip";

pub(super) struct Alert {
    /// Its settings, over the provider's `default-alert`.
    node: Node,
    failures: u64,
    successes: u64,
    reminder_us: Option<u64>,
    receiver: Option<String>,
}

impl Conversion<'_> {
    /// The enabled alerts of an endpoint.
    pub(super) fn alerts(&mut self, endpoint: &Node) -> Result<Vec<Alert>, Refusal> {
        let mut alerts = Vec::new();
        for node in list(endpoint, "alerts")? {
            match self.alert(node, text_of(endpoint, "group")?) {
                Ok(alert) => alerts.extend(alert),
                Err(why) => self.lose(why.place, &format!("an alert: {}", why.message)),
            }
        }
        Ok(alerts)
    }

    /// Gives the probe its alerts, and the labels of their routes.
    pub(super) fn add_alerts(
        &mut self,
        alerts: &[Alert],
        interval_us: u64,
        probe: &mut Document<Value>,
    ) -> Result<(), Refusal> {
        let thresholds: BTreeSet<u64> = alerts.iter().map(|alert| alert.failures).collect();
        let rule = |failures: u64| (thresholds.len() > 1).then(|| format!("after-{failures}"));
        let conditions = thresholds.iter().map(|&failures| {
            // The first failure is at the start of this time.
            let down_for = format_duration(interval_us.saturating_mul(failures - 1));
            match rule(failures) {
                Some(name) => json!({"downFor": down_for, "name": name}),
                None => json!({"downFor": down_for}),
            }
        });
        let Some(successes) = alerts.iter().map(|alert| alert.successes).max() else {
            return Ok(());
        };
        probe.spec["alerts"] = conditions.collect();
        let is_push = probe.spec.get("push").is_some();
        let recover_after = if is_push { 1 } else { successes.min(100) };
        if let Some(other) = alerts.iter().find(|alert| alert.successes != recover_after) {
            let message = format!("differs: the probe's one success-threshold is {recover_after}");
            self.note(other.node.place(), &message);
        }
        if is_push {
            if let Some(late) = alerts.iter().find(|alert| alert.failures > 1 && interval_us > 0) {
                let message = "differs: failure-threshold counts intervals of the heartbeat, so a \
                    job that reports more often alerts later (shorten downFor)";
                self.note(late.node.place(), message);
            }
        } else {
            if thresholds.contains(&1) {
                // Other probers would outvote a single failure, and a second look would excuse it.
                probe.spec["verdict"]["downAfter"] = 1.into();
                probe.spec["placement"] = json!({"count": 1});
                probe.spec["secondLook"] = "none".into();
            }
            if recover_after != 2 {
                probe.spec["verdict"]["recoverAfter"] = recover_after.into();
            }
        }
        let mut descriptions = BTreeSet::new();
        for alert in alerts {
            self.add_route(alert, rule(alert.failures), probe)?;
            let description = text_of(&alert.node, "description")?;
            if self.is_private(description) {
                let what = "a description, because it may contain a credential";
                self.lose_setting(alert.node.place_of("description"), what);
            } else if !description.is_empty() {
                descriptions.insert(description);
            }
        }
        if !descriptions.is_empty() {
            let description = Vec::from_iter(descriptions).join("; ");
            probe.metadata.annotations.insert("description".to_owned(), description);
        }
        Ok(())
    }

    /// Returns `None` for an alert that is disabled.
    fn alert(&mut self, own: &Node, group: &str) -> Result<Option<Alert>, Refusal> {
        let kind = text(required(own, "type")?)?;
        self.alert_types.insert(kind.to_owned());
        let is_known = has_word(OTHER_PROVIDERS, kind) || PROVIDERS.iter().any(|row| row.0 == kind);
        let providers = given(&self.source.root, "alerting");
        let provider = providers.and_then(|all| given(all, kind).filter(|_| is_known));
        let defaults = provider.and_then(|provider| given(provider, "default-alert"));
        let node = overlay(&[Some(own), defaults], own.place());
        self.ignore_other_keys(own, &format!("{ALERT_KEYS} type provider-override"));
        if let Some(defaults) = defaults {
            self.ignore_other_keys(defaults, ALERT_KEYS);
        }
        if flag(&node, "enabled")? == Some(false) {
            self.note(own.place(), "ignored: an alert that is disabled");
            return Ok(None);
        }
        let count = |key: &str, default: u64| {
            let number = |text: &str| text.parse::<u32>().or(Err("expected a number".to_owned()));
            Ok(parsed(&node, key, number)?.filter(|n| *n > 0).map_or(default, u64::from))
        };
        let failures = count("failure-threshold", 3)?;
        let successes = count("success-threshold", 2)?;
        let reminder_us = duration(&node, "minimum-reminder-interval")?.filter(|us| *us > 0);
        if flag(&node, "send-on-resolved")? != Some(true) {
            self.note(own.place(), "differs: receivers are also notified when an alert resolves");
        }
        let receiver = match provider.map(|provider| self.receiver(own, provider, group)) {
            Some(Ok(name)) => {
                self.report.advise(
                    "differs: a chat, pager or e-mail gets the resolve after a recovery period of \
                     3 min or more (30 intervals, if shorter); a new outage within it alerts later",
                );
                Some(name)
            }
            Some(Err(why)) => {
                self.lose(why.place, &format!("the notification by {kind}: {}", why.message));
                None
            }
            None => {
                let message = format!("Gatus has no provider {kind}, so the alert has no route");
                self.note(own.place(), &message);
                None
            }
        };
        Ok(Some(Alert { node, failures, successes, reminder_us, receiver }))
    }

    /// Sends the probe's alerts to the receiver of `alert`: those of one rule, or else all.
    pub(super) fn add_route(
        &mut self,
        alert: &Alert,
        rule: Option<String>,
        probe: &mut Document<Value>,
    ) -> Result<(), Refusal> {
        if let Some(receiver) = &alert.receiver {
            probe.metadata.labels.insert(self.route(alert, receiver, rule)?, "true".to_owned());
        }
        Ok(())
    }

    /// Returns the label that selects the route.
    fn route(
        &mut self,
        alert: &Alert,
        receiver: &str,
        rule: Option<String>,
    ) -> Result<String, Refusal> {
        let mut spec = json!({"receivers": [receiver]});
        let mut words = receiver.to_owned();
        if let Some(rule) = rule {
            words += &format!(" {rule}");
            spec["match"]["rule"] = rule.into();
        }
        if let Some(every) = alert.reminder_us.map(format_duration) {
            words += &format!(" every {every}");
            spec["repeatEvery"] = every.into();
        }
        if let Some(label) = self.routes.get(&words) {
            return Ok(label.clone());
        }
        let name = self.name(&alert.node, "route", &words);
        let label = format!("notify_{}", name.replace('-', "_"));
        spec["match"][&label] = "true".into();
        self.add(&alert.node, &Document::new(ResourceKind::Route, &name, None, spec))?;
        self.routes.insert(words, label.clone());
        Ok(label)
    }

    /// Returns the name of the receiver of an alert. Each override has a receiver of its own.
    fn receiver(&mut self, alert: &Node, provider: &Node, group: &str) -> Result<String, Refusal> {
        let kind = text_of(alert, "type")?;
        let (_, kept, url_form) = (PROVIDERS.into_iter().find(|row| row.0 == kind))
            .ok_or_else(|| Refusal::at(alert, "Probity has no such receiver"))?;
        let of_alert = mapping(alert, "provider-override")?;
        let is_of_group = |node: &&Node| given(node, "group").and_then(Node::text) == Some(group);
        let of_group = overrides_of(kind, provider)?.iter().find(is_of_group);
        self.used_overrides.extend(of_group.map(Node::place));
        let layers = [of_alert, of_group, Some(provider)];
        for (layer, own_keys) in layers.into_iter().zip(["", "group", "default-alert overrides"]) {
            if let Some(layer) = layer {
                self.lose_other_settings(layer, &format!("{kept} {own_keys}"));
            }
        }
        let node = overlay(&layers, provider.place());
        let values = kept.split(' ').map(|key| given(&node, key).map(Node::json));
        let identity = json!([kind, values.collect::<Vec<_>>()]).to_string();
        if let Some(name) = self.receivers.get(&identity) {
            return Ok(name.clone());
        }
        let overrides = |layer: Option<&Node>| {
            layer.is_some_and(|layer| keys(layer).any(|(key, _)| has_word(kept, key)))
        };
        let suffix = if overrides(of_alert) || overrides(of_group) { group } else { "" };
        let credential = required(&node, kept.split(' ').next().unwrap_or_default())?;
        // A custom provider can be rejected, and must not use up a name each time.
        let custom = (kind == "custom").then(|| self.custom(&node)).transpose()?;
        let name = self.name(credential, "receiver", &format!("{kind} {suffix}"));
        let spec = if kind == "email" {
            json!({"email": self.email(&node, &name)?})
        } else {
            let secret = match url_form {
                "" => self.secret_ref(credential, &name)?,
                form => {
                    json!({"secretRef": self.new_secret(credential, &format!("{name} url"), form)})
                }
            };
            let mut webhook = custom.unwrap_or(json!({"format": kind.replace("chat", "-chat")}));
            webhook["url"] = secret.clone();
            if let ("ntfy", Some(token)) = (kind, given(&node, "token")) {
                webhook["token"] = self.secret_ref(token, &format!("{name} token"))?;
            }
            match kind {
                "slack" => json!({"slack": {"url": secret}}),
                "teams" | "teams-workflows" => json!({"teams": {"url": secret}}),
                "pagerduty" => json!({"pagerduty": {"routingKey": secret}}),
                "opsgenie" => json!({"opsgenie": {"apiKey": secret}}),
                _ => json!({"webhook": webhook}),
            }
        };
        self.add(&node, &Document::new(ResourceKind::Receiver, &name, None, spec))?;
        self.receivers.insert(identity, name.clone());
        Ok(name)
    }

    /// Names the providers and the overrides that no alert has used.
    pub(super) fn note_unused_providers(&mut self) {
        let Some(providers) = given(&self.source.root, "alerting") else { return };
        for (kind, place) in keys(providers) {
            if !self.alert_types.contains(kind) {
                self.note(place, &format!("ignored: {kind}, which no imported alert uses"));
                continue;
            }
            let all = providers.get(kind).and_then(|provider| list(provider, "overrides").ok());
            for node in all.unwrap_or_default() {
                if !self.used_overrides.contains(&node.place()) {
                    self.note(node.place(), "ignored: an override that applies to no receiver");
                }
            }
        }
    }

    fn email(&mut self, node: &Node, name: &str) -> Result<Value, Refusal> {
        let field = |key: &str| text(required(node, key)?);
        let (from, port) = (field("from")?, field("port")?);
        let to: Vec<&str> = field("to")?.split(',').map(str::trim).collect();
        let mut email =
            json!({"server": format!("{}:{port}", field("host")?), "from": from, "to": to});
        if port == "465" {
            email["tls"] = "implicit".into();
        } else if port != "587" {
            let message = "differs: the mail server must offer STARTTLS, unless you set email.tls";
            self.note(node.place_of("port"), message);
        }
        if let Some(password) = given(node, "password").filter(|node| node.text() != Some("")) {
            let username = given(node, "username").map_or(Ok(from), text)?;
            if password.text() == Some(username) {
                let message = "its username is its password, but cannot be a secret";
                return Err(Refusal::at(password, message));
            }
            let password = self.secret_ref(password, &format!("{name} password"))?;
            email["auth"]["basic"] = json!({"username": username, "password": password});
        }
        Ok(email)
    }

    /// The options of a webhook with the provider's own body, except for its URL.
    fn custom(&mut self, node: &Node) -> Result<Value, Refusal> {
        let url = required(node, "url")?;
        if ["[ALERT_", "[ENDPOINT_", "[RESULT_"]
            .iter()
            .any(|p| url.text().is_some_and(|url| url.contains(p)))
        {
            return Err(Refusal::at(url, "the URL of a webhook cannot have placeholders"));
        }
        if !text_of(node, "method")?.eq_ignore_ascii_case("POST") {
            return Err(Refusal::at(node, "a webhook always uses the method POST"));
        }
        let at = required(node, "body")?;
        let body = self.public_body(at, text(at)?).filter(|body| !body.contains(START));
        let why = "a webhook's body cannot have a credential, or a variable that may hold one";
        let body = body.ok_or_else(|| Refusal::at(at, why))?;
        if ["{{", "{%", "{#"].iter().any(|start| body.contains(start)) {
            return Err(Refusal::at(at, "a webhook would take this body's {{ for a template"));
        }
        if body.contains("[ENDPOINT_NAME]") || body.contains("[ALERT_DESCRIPTION]") {
            self.note(at.place(), "differs: the body has the probe's name and Probity's summary");
        }
        let status = self.status_template(node);
        let mut template = body.trim().to_owned();
        let content_type =
            if template.starts_with('{') { "application/json" } else { "text/plain" };
        for (placeholder, value) in [
            ("[ALERT_DESCRIPTION]", "{{ summary }}"),
            ("[ENDPOINT_NAME]", "{{ labels.probe }}"),
            ("[ENDPOINT_GROUP]", "{{ labels.group }}"),
            ("[ENDPOINT_URL]", "{{ target }}"),
            ("[RESULT_ERRORS]", "{{ description }}"),
            ("[RESULT_CONDITIONS]", "{{ description }}"),
            ("[ALERT_TRIGGERED_OR_RESOLVED]", &status),
        ] {
            template = template.replace(placeholder, value);
        }
        let mut headers = self.headers(node, "custom")?;
        let own = headers.keys().find(|name| name.eq_ignore_ascii_case("content-type")).cloned();
        let content_type =
            own.and_then(|name| headers.remove(&name)).unwrap_or(content_type.into());
        Ok(json!({"headers": headers, "body": {"template": template, "contentType": content_type}}))
    }

    /// The template for `[ALERT_TRIGGERED_OR_RESOLVED]`.
    fn status_template(&mut self, provider: &Node) -> String {
        const KEY: &str = "ALERT_TRIGGERED_OR_RESOLVED";
        let placeholders = given(provider, "placeholders");
        let words = placeholders.and_then(|all| all.get(KEY));
        for (node, known) in [(placeholders, KEY), (words, "TRIGGERED RESOLVED")] {
            if let Some(node) = node {
                self.ignore_other_keys(node, known);
            }
        }
        let [firing, resolved] = ["TRIGGERED", "RESOLVED"]
            .map(|word| words.and_then(|words| words.get(word)?.text()).unwrap_or(word));
        // An alert also resolves when another one replaces it in the middle of an outage.
        let fails = "status == 'firing' or 'REPLACED: ' in heading";
        format!("{{% if {fails} %}}{firing:.200}{{% else %}}{resolved:.200}{{% endif %}}")
    }
}

/// The overrides of a provider that Gatus reads.
fn overrides_of<'n>(kind: &str, provider: &'n Node) -> Result<&'n [Node], Refusal> {
    if has_word(WITHOUT_OVERRIDES, kind) { Ok(&[]) } else { list(provider, "overrides") }
}
