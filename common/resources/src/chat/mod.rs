//! Recognises the service behind a URL, and writes a receiver, a route and a secret for it.
//!
//! `--notify` and the form for receivers share this. The URL is a secret, so no message quotes it.

mod answers;
mod formats;

use probity_proto::secret_uses::{Destinations, Route};
use regex::Regex;
use url::Url;

pub use answers::{Answers, Meaning};
use formats::Via;
pub use formats::{Call, FORM, FORMATS, Format, Request};

/// Limit for the length of a URL. Those of Teams have about 300 bytes.
const URL_BYTES_MAX: usize = 4_096;

/// Why a text does not lead to a receiver.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChatError {
    /// The text is not an HTTP URL.
    #[error("invalid URL: expected https://host/path, of at most {URL_BYTES_MAX} bytes")]
    InvalidUrl,
    /// The text is a mail address.
    #[error("a mail needs a mail server: see `probity explain receiver.spec.email`")]
    Mail,
    /// The URL lacks a part that its service needs.
    #[error("the URL is incomplete for {}: expected {}", .0.title, .0.example)]
    Incomplete(&'static Format),
    /// No service has the given name.
    #[error("unknown format: expected one of {}", format_names())]
    UnknownFormat,
}

fn format_names() -> String {
    let mut names: Vec<&str> = FORMATS.iter().map(|format| format.name).collect();
    names.sort_unstable();
    names.join(", ")
}

/// Where alerts go. The type has no `Debug`, so that logs cannot show it.
pub struct Chat {
    format: &'static Format,
    url: Url,
}

impl Chat {
    /// Reads a URL. Without the name of a format, its host or its path chooses one.
    pub fn parse(text: &str, format: Option<&str>) -> Result<Chat, ChatError> {
        let chosen = format.map(|name| Format::named(name).ok_or(ChatError::UnknownFormat));
        let is_host = |start: &str| start.trim_matches('.').contains('.') && !start.contains('@');
        let lacks_scheme = text.split_once('/').is_some_and(|(start, _)| is_host(start));
        let scheme = if lacks_scheme { "https://" } else { "" };
        let mut url = match Url::parse(&format!("{scheme}{text}")) {
            _ if text.len() > URL_BYTES_MAX => return Err(ChatError::InvalidUrl),
            Ok(url) if matches!(url.scheme(), "http" | "https") => url,
            _ if text.contains('@') && !text.contains('/') => return Err(ChatError::Mail),
            Ok(url) => {
                return Err(Format::named(url.scheme())
                    .map_or(ChatError::InvalidUrl, ChatError::Incomplete));
            }
            Err(_) => return Err(ChatError::InvalidUrl),
        };
        let host = url.host_str().unwrap_or_default().trim_end_matches('.');
        let place = format!("{host}{}?{}", url.path(), url.query().unwrap_or_default());
        let matches = |pattern: &str| Regex::new(pattern).is_ok_and(|p| p.is_match(&place));
        let recognised = || FORMATS.iter().find(|format| matches(format.recognised));
        let format = chosen.transpose()?.or_else(recognised).ok_or(ChatError::InvalidUrl)?;
        if !format.complete.iter().all(|part| matches(part)) || url.path().ends_with("...") {
            return Err(ChatError::Incomplete(format));
        }
        if format.name == "discord" {
            // Older versions of the API ask for pauses in milliseconds.
            let path = url.path().replacen("/api/webhooks/", "/api/v10/webhooks/", 1);
            url.set_path(path.trim_end_matches("/slack"));
        }
        format.tidy(&mut url, format.request().map_or("", |request| request.query));
        Ok(Chat { format, url })
    }

    /// Why pages may not reach a person, although the URL is complete.
    pub fn warning(&self) -> Option<&'static str> {
        if self.url.host_str().is_some_and(|host| host.ends_with("webhook.office.com")) {
            return Some(
                "the webhooks of Office connectors no longer work: make one with the Workflows app",
            );
        }
        if self.url.host_str().is_some_and(|host| host.ends_with(".logic.azure.com")) {
            return Some(
                "Teams workflows on logic.azure.com were retired in November 2025: unless this is \
                 an Azure Logic App, copy the new URL from the Workflows app",
            );
        }
        let mention = "a page rings in Matrix only if the bot has power level 50 in the room";
        (self.format.name == "matrix").then_some(mention)
    }

    /// Whether a stored secret has this URL. An earlier release may have kept more of it.
    pub fn is_in(&self, secret: &str) -> bool {
        secret == self.secret().trim()
            || Chat::parse(secret, Some(self.format.name)).is_ok_and(|old| old.url == self.url)
    }

    /// The service.
    pub fn format(&self) -> &'static Format {
        self.format
    }

    /// The scheme, the host and the port of the URL.
    pub fn origin(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    /// The service in a sentence.
    pub fn title(&self) -> &'static str {
        self.format.title
    }

    /// A receiver and a route, both called `name`. The caller has checked both names.
    pub fn yaml(&self, name: &str, secret: &str) -> String {
        let secret = format!("{{secretRef: {secret}}}  # a file in the folder for secrets");
        let kind = match self.format.via {
            Via::Slack => format!("slack:\n    url: {secret}"),
            Via::Teams => format!("teams:\n    url: {secret}"),
            Via::CloudEvent => format!("webhook:\n    url: {secret}"),
            Via::Webhook(_) => {
                format!("webhook:\n    url: {secret}\n    format: {}", self.format.name)
            }
            Via::PagerDuty => {
                let url = self.url.origin().ascii_serialization() + "/v2/enqueue";
                format!("pagerduty:\n    routingKey: {secret}\n    url: {url:?}")
            }
        };
        let mut yaml = format!(
            "# Sends all alerts to {title}. `probity receiver test {name}` tries it.
apiVersion: probity/v1
kind: Receiver
metadata: {{name: {name}}}
spec:
  {kind}
---
apiVersion: probity/v1
kind: Route
metadata: {{name: {name}}}
spec:
  receivers: [{name}]
",
            title = self.title()
        );
        if self.format.via != Via::CloudEvent {
            yaml += "  groupBy: [incident]  # one message for each outage\n  groupWait: 5s\n";
        }
        yaml
    }

    /// The text of the secret's file: the URL, or PagerDuty's key.
    pub fn secret(&self) -> String {
        if self.format.via == Via::PagerDuty {
            return format!("{}\n", self.url.path().split('/').nth(2).unwrap_or_default());
        }
        format!("{}\n", self.url)
    }

    /// Where the secret goes, for its `.allow` file.
    pub fn destinations(&self) -> Destinations {
        let route = Route::to_url(&self.url.origin().ascii_serialization(), None);
        let host = self.url.host_str().unwrap_or_default().to_owned();
        Destinations { hosts: [host].into(), routes: [route.into()].into() }
    }
}

impl Format {
    /// Whether a parameter of the URL would compete with the body or the `query` of a message.
    fn is_reserved(&self, name: &str, query: &str) -> bool {
        // ntfy also accepts each parameter with this prefix.
        let name = name.strip_prefix("x-").unwrap_or(name);
        let body = self.request().map_or("", |request| request.body);
        self.dropped.contains(&name)
            || format!("&{query}&{body}").contains(&format!("&{name}="))
            || body.contains(&format!("\"{name}\":"))
    }

    /// Removes the parts of a pasted URL that would spoil each message.
    fn tidy(&self, url: &mut Url, query: &str) {
        let is_dropped =
            |pair: &&str| self.is_reserved(pair.split('=').next().unwrap_or(pair), query);
        let pairs = url.query().unwrap_or_default().split('&');
        let (dropped, kept): (Vec<_>, Vec<_>) = pairs.partition(is_dropped);
        if !dropped.is_empty() {
            let query = kept.join("&");
            url.set_query(Some(query.as_str()).filter(|query| !query.is_empty()));
        }
        if self.name == "ntfy" {
            let topic = url.path().trim_end_matches('/').to_owned();
            url.set_path(&topic);
        }
    }

    /// Makes the URL for a message from a stored one. `query` has the parameters of the message.
    pub fn prepare(&self, url: &mut Url, query: &str) {
        self.tidy(url, query);
        if self.name == "discord" {
            // Otherwise Discord answers before it has saved the message.
            url.query_pairs_mut().append_pair("wait", "true");
        }
    }

    /// What to do after a test message has failed with this HTTP status. 0 stands for no answer.
    pub fn advice(&self, status: u32) -> String {
        match status {
            0 => "Check the host and the port of the URL.".to_owned(),
            429 | 502..=504 => "The service is busy or down: try again later.".to_owned(),
            _ if self.via == Via::CloudEvent => format!(
                "The service is not known, so it got a CloudEvent. If the URL is right, name its \
                 format: {}.",
                format_names()
            ),
            _ => format!("Check each part of the URL: {}", self.example),
        }
    }

    /// The service of a file that is still as [`Chat::yaml`] wrote it.
    pub fn of_unedited(yaml: &str, name: &str, secret: &str) -> Option<&'static Format> {
        FORMATS.iter().find(|format| {
            Url::parse(format.example)
                .is_ok_and(|url| Chat { format, url }.yaml(name, secret) == yaml)
        })
    }
}
