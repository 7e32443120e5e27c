//! Recognises the service behind the URL of `--notify`, and writes a receiver and a route for it.
//!
//! The URL is a secret, so no message quotes it.

use url::Url;

const DISCORD: &str = r#"    budget: {messages: 30, per: 1m}
    body:
      template: |
        {"allowed_mentions": {"parse": []},
         "embeds": [{
           "title": "{{ heading | truncate(120) | markdown }}",
           "description":
             "{{ text | truncate(1500) | markdown }}\n{{ response | markdown }}\n{{ url }}
             {%- if trace_url %}\nTrace: {{ trace_url }}{% endif %}",
           "color": {% if status == "firing" %}14687834{% else %}3061373{% endif %} }]}
"#;
/// Plain text goes to the URL of the topic, so the topic stays in the secret.
const NTFY: &str = "    budget: {messages: 12, per: 1m}
    body:
      contentType: text/plain
      template: |
        {{ heading | truncate(200) }}
        {{ text | truncate(800) }}
        {{ url }}
        {% if trace_url %}Trace: {{ trace_url }}{% endif %}
";
const GOOGLE_CHAT: &str = r#"    budget: {messages: 60, per: 1m}
    body:
      template: |
        {"cardsV2": [{"cardId": "alert", "card": {"sections": [{"widgets": [
          {"textParagraph": {"text": "<b>{{ heading | truncate(300) | html }}</b>"} },
          {"textParagraph": {"text":
            "{{ text | truncate(3000) | html }}\n{{ response | html }}\n{{ url | html }}
            {%- if trace_url %}\nTrace: {{ trace_url | html }}{% endif %}"} }
        ]}]} }]}
"#;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Service {
    Slack,
    Teams,
    Discord,
    Ntfy,
    GoogleChat,
    Webhook,
}

/// Each domain includes its subdomains.
const DOMAINS: [(&str, Service); 9] = [
    ("hooks.slack.com", Service::Slack),
    ("hooks.slack-gov.com", Service::Slack),
    ("webhook.office.com", Service::Teams),
    ("logic.azure.com", Service::Teams),
    ("logic.azure.us", Service::Teams),
    ("api.powerplatform.com", Service::Teams),
    ("discord.com", Service::Discord),
    ("discordapp.com", Service::Discord),
    ("chat.googleapis.com", Service::GoogleChat),
];

/// Where alerts go. The type has no `Debug`, so that logs cannot show it.
pub(super) struct Chat {
    service: Service,
    pub(super) url: Url,
}

impl Chat {
    pub(super) fn parse(text: &str) -> Result<Chat, &'static str> {
        let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let mut url = url.ok_or("invalid URL in --notify: expected https://host/path")?;
        let host = format!(".{}", url.host_str().unwrap_or_default().trim_end_matches('.'));
        let service = match DOMAINS.iter().find(|(domain, _)| host.ends_with(&format!(".{domain}")))
        {
            Some((_, service)) => *service,
            None if host.starts_with(".ntfy.") => Service::Ntfy,
            None => Service::Webhook,
        };
        if service != Service::Webhook && url.path() == "/" || url.path().ends_with("...") {
            return Err("the URL in --notify is incomplete: expected that of a webhook or a topic");
        }
        if service == Service::Discord {
            // Older versions of the API ask for pauses in milliseconds.
            let path = url.path().replacen("/api/webhooks/", "/api/v10/webhooks/", 1);
            url.set_path(path.trim_end_matches("/slack"));
        }
        Ok(Chat { service, url })
    }

    /// The service in a sentence.
    pub(super) fn title(&self) -> &'static str {
        match self.service {
            Service::Slack => "Slack",
            Service::Teams => "Teams",
            Service::Discord => "Discord",
            Service::Ntfy => "ntfy",
            Service::GoogleChat => "Google Chat",
            Service::Webhook => "the webhook",
        }
    }

    /// A receiver and a route, both called `name`.
    pub(super) fn yaml(&self, name: &str, secret: &str) -> String {
        let (kind, more) = match self.service {
            Service::Slack => ("slack", ""),
            Service::Teams => ("teams", ""),
            Service::Discord => ("webhook", DISCORD),
            Service::Ntfy => ("webhook", NTFY),
            Service::GoogleChat => ("webhook", GOOGLE_CHAT),
            Service::Webhook => ("webhook", ""),
        };
        let mut yaml = format!(
            "# Sends all alerts to {title}. `probity receiver test {name}` tries it.
apiVersion: probity/v1
kind: Receiver
metadata: {{name: {name}}}
spec:
  {kind}:
    url: {{secretRef: {secret}}}  # a file in the folder for secrets
{more}---
apiVersion: probity/v1
kind: Route
metadata: {{name: {name}}}
spec:
  receivers: [{name}]
",
            title = self.title()
        );
        if self.service != Service::Webhook {
            yaml += "  groupBy: [incident]  # one message for each outage\n  groupWait: 5s\n";
        }
        yaml
    }

    /// The `.allow` file of the secret. It keeps a probe from sending the URL to another host.
    pub(super) fn allow(&self) -> String {
        format!("hosts: [{:?}]\n", self.url.host_str().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_is_recognised_by_its_host_and_gets_a_valid_file() {
        for (url, title) in [
            ("HTTPS://Hooks.Slack.com/services/T/B/x", "Slack"),
            ("https://prod-1.westus.logic.azure.com:443/workflows/x", "Teams"),
            ("https://a.environment.api.powerplatform.com/x", "Teams"),
            ("https://discord.com/api/webhooks/1/x", "Discord"),
            ("https://ntfy.sh/x", "ntfy"),
            ("https://chat.googleapis.com/v1/spaces/x", "Google Chat"),
            ("https://notdiscord.com/hooks.slack.com", "the webhook"),
            ("https://hooks.slack.com.example.com/x", "the webhook"),
        ] {
            let chat = Chat::parse(url).expect(url);
            let file =
                probity_resources::SourceFile { name: url.into(), text: chat.yaml("a", "b") };

            let parsed = probity_resources::parse(&[file], "default");

            assert_eq!(chat.title(), title);
            assert!(parsed.problems.is_empty() && parsed.warnings.is_empty(), "{parsed:?}");
            assert!(!chat.url.path().starts_with("/api/webhooks"));
        }
    }

    #[test]
    fn each_format_links_to_the_trace_if_there_is_one() {
        use probity_resources::template::{VARIABLES, render_body};
        let json = "application/json";
        for (format, content_type) in [(DISCORD, json), (NTFY, "text/plain"), (GOOGLE_CHAT, json)] {
            let template = format.split_once("template: |\n").expect("a template").1;
            let render = |trace_url: &str| {
                let mut values: serde_json::Value =
                    VARIABLES.iter().map(|(name, _)| (*name, "text")).collect();
                values["trace_url"] = trace_url.into();
                render_body(template, content_type, &values).expect(template)
            };

            let (with, without) = (render("https://my-traces.test/4bf9"), render(""));

            assert!(with.contains("Trace: https://my-traces.test/4bf9"), "{with}");
            assert!(!with.contains("textTrace"), "two links run together: {with}");
            assert!(!without.contains("Trace"), "{without}");
        }
    }

    #[test]
    fn incomplete_url_is_refused() {
        for url in ["slack", "mailto:a@b.test", "https://ntfy.sh", "https://hooks.slack.com/..."] {
            assert!(Chat::parse(url).is_err(), "{url}");
        }
    }
}
