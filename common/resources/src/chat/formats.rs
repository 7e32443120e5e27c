//! The services that `--notify` and `webhook.format` know. Each is one row.
//!
//! A body is a template like those that users write. Its `truncate` filters keep it within the
//! limits of its service, which the comment above it names.

use super::answers::Answers;
use super::answers::Sign::{self, Has, Is, Says};

/// A service that gets alerts.
#[derive(Debug, PartialEq, Eq)]
pub struct Format {
    /// The value of `--format`, such as `google-chat`.
    pub name: &'static str,
    /// The service in a sentence.
    pub title: &'static str,
    /// What its URL looks like.
    pub example: &'static str,
    /// Recognises the service. Both patterns match `host/path?query`.
    pub(super) recognised: &'static str,
    /// Matches if the URL has all its parts.
    pub(super) complete: &'static [&'static str],
    pub(super) via: Via,
    /// The parameters that spoil a message, besides those that its templates set.
    pub(super) dropped: &'static [&'static str],
    /// What its answers mean. `None` if the service is not a chat.
    pub answers: Option<Answers>,
}

/// The kind of receiver for a service.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Via {
    Slack,
    Teams,
    PagerDuty,
    CloudEvent,
    Webhook(Request),
}

/// How a webhook calls a chat.
#[derive(Debug, PartialEq, Eq)]
pub struct Request {
    /// The method, and the form of the URL.
    pub call: Call,
    /// The type of the body, which decides how its values are escaped.
    pub content_type: &'static str,
    /// The template of the body.
    pub body: &'static str,
    /// The template of further parameters of the URL, as a form. May be empty.
    pub query: &'static str,
    /// The default budget.
    pub messages_per_minute: u32,
    /// The body cuts a longer text.
    pub text_chars_max: usize,
}

/// The method of a request, and the form of its URL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Call {
    /// POST to the URL.
    Post,
    /// PUT to the URL with the message's id at its end, so that the server drops a repeat. The
    /// parameter `access_token` becomes a bearer token.
    PutWithId,
}

/// The content type of a form.
pub const FORM: &str = "application/x-www-form-urlencoded";
const HAS_PATH: &[&str] = &["^[^/]*/[^?]"];

/// A wrong message, a wrong key, a missing right, a deleted channel, or too long a message.
const FINAL: &[u16] = &[400, 401, 403, 404, 410, 413];

const fn answers(refused: &'static [Sign], final_statuses: &'static [u16]) -> Option<Answers> {
    Some(Answers { refused, final_statuses })
}

const fn json(messages_per_minute: u32, text_chars_max: usize, body: &'static str) -> Request {
    Request {
        call: Call::Post,
        content_type: "application/json",
        body,
        query: "",
        messages_per_minute,
        text_chars_max,
    }
}

/// 2,000 characters of content, and 4,096 of description. The flag 4096 makes a message silent.
const DISCORD: &str = r#"{"allowed_mentions": {"parse": []},
"flags": {{ 0 if tone in ["page", "test"] else 4096 }},
"content": "{{ heading | truncate(300) | markdown }}"
{% if text or url %}, "embeds": [{
  "description": "{{ text | truncate(1500) | markdown | truncate(2400) }}
    {%- if response %}\nResponse: {{ response | truncate(200) | markdown }}{% endif %}
    {%- if url %}\n{{ url | truncate(400) }}{% endif %}
    {%- if trace_url %}\nTrace: {{ trace_url | truncate(660) }}{% endif %}",
  "color": {% if tone == "page" %}14687834{% elif tone == "ticket" %}15512110
    {% elif tone == "test" %}3589616{% else %}3061373{% endif %} }]
{% endif %} }"#;

/// 4,096 characters without the markup.
const TELEGRAM: &str = r#"{"parse_mode": "HTML", "link_preview_options": {"is_disabled": true},
"disable_notification": {{ "false" if tone in ["page", "test"] else "true" }},
"text": "<b>{{ heading | truncate(300) | no_mentions | truncate(300) | html }}</b>
  {%- if text %}\n{{ text | truncate(2200) | no_mentions | truncate(2200) | html }}{% endif %}
  {%- if response %}\nResponse: <code>{{ response | truncate(256) | html }}</code>{% endif %}
  {%- if url %}\n{{ url | truncate(400) | html }}{% endif %}
  {%- if trace_url %}\nTrace: {{ trace_url | truncate(900) | html }}{% endif %}"}"#;

/// 4,096 bytes. Plain text goes to the URL of the topic, so the topic stays in the secret.
const NTFY: &str = "{{ text | default(heading) | truncate(800) }}
{% if response %}
Response: {{ response | truncate(200) }}
{% endif %}
{% if trace_url %}Trace: {{ trace_url | truncate(900) }}{% endif %}";
/// A title has 1 KB. Priorities up to 2 make no sound.
const NTFY_QUERY: &str = r#"title={{ heading | truncate(200) -}}
&priority={{ 5 if tone in ["page", "test"] else 2 }}{% if url %}&click={{ url }}{% endif %}"#;

/// 250 characters of title, 1,024 of message and 512 of URL. Priority 1 rings in quiet hours too.
const PUSHOVER: &str = r#"title={{ heading | truncate(250) -}}
&priority={{ 1 if tone in ["page", "test"] else -1 -}}
&message={{ text | default(heading) | truncate(700 if trace_url else 1024) }}
{%- if trace_url and trace_url == trace_url | truncate(300) %}%0ATrace:+{{ trace_url }}{% endif %}
{%- if url %}&url={{ url | truncate(512) }}{% endif %}"#;

/// The app makes a sound from priority 4, and vibrates from 8.
const GOTIFY: &str = r#"{"title": "{{ heading | truncate(300) }}",
"priority": {{ 8 if tone in ["page", "test"] else 2 }},
{% if url %}"extras": {"client::notification": {"click": {"url": "{{ url }}"} } },{% endif %}
"message": "{{ text | default(heading) | truncate(4000) }}
  {%- if response %}\nResponse: {{ response }}{% endif %}
  {%- if url %}\n{{ url }}{% endif %}
  {%- if trace_url %}\nTrace: {{ trace_url }}{% endif %}"}"#;

/// 16,383 characters. By default, only a mention reaches a phone.
const MATTERMOST: &str = r#"{"text": "{{ "@channel " if tone == "page" else "" -}}
  **{{ heading | truncate(300) | markdown }}**\n{{ text | truncate(4000) | markdown }}
  {%- if response %}\nResponse: {{ response | markdown }}{% endif %}
  {%- if url %}\n{{ url }}{% endif %}
  {%- if trace_url %}\nTrace: {{ trace_url }}{% endif %}"}"#;

/// 65,536 bytes. The default push rules are silent for a notice.
const MATRIX: &str = r#"{"m.mentions": { {% if tone == "page" %}"room": true{% endif %} },
"msgtype": "{{ "m.text" if tone in ["page", "test"] else "m.notice" }}",
"body": "{{ heading | truncate(300) }}\n{{ text | truncate(4000) }}
  {%- if response %}\nResponse: {{ response }}{% endif %}
  {%- if url %}\n{{ url }}{% endif %}
  {%- if trace_url %}\nTrace: {{ trace_url }}{% endif %}"}"#;

/// 32,000 bytes. A card cannot mention people, and phones show `fallbackText` for it.
const GOOGLE_CHAT: &str = r#"{"fallbackText": "{{ heading | truncate(300) }}",
"cardsV2": [{"cardId": "alert", "card": {"sections": [{"widgets": [{"textParagraph": {"text":
  "<b>{{ heading | truncate(300) | html }}</b>\n{{ text | truncate(3000) | html }}
  {%- if response %}\nResponse: {{ response | html }}{% endif %}
  {%- if url %}\n{{ url | html }}{% endif %}
  {%- if trace_url %}\nTrace: {{ trace_url | html }}{% endif %}"} }]}]} }]}"#;

/// A workflow takes only flat variables.
const SLACK_WORKFLOW: &str = r#"{"text":
  "{{ heading | truncate(300) | no_mentions | truncate(300) }}
  {%- if text %}\n{{ text | truncate(2500) | no_mentions | truncate(2500) }}{% endif %}
  {%- if url %}\n{{ url }}{% endif %}
  {%- if trace_url %}\nTrace: {{ trace_url }}{% endif %}"}"#;

/// `--notify` of 0.3.0 wrote a template instead of a format. These parts identify each one.
const WRITTEN_TEMPLATES: [(&str, &str); 3] = [
    ("discord", "\"embeds\": [{\n   \"title\": \"{{ heading | truncate(120) | markdown }}\","),
    ("ntfy", "{{ heading | truncate(200) }}\n{{ text | truncate(800) }}\n{{ url }}"),
    ("google-chat", r#"{"cardsV2": [{"cardId": "alert", "card": {"sections": [{"widgets": ["#),
];

/// All services. The first row that recognises a URL counts, and the last one recognises all.
pub static FORMATS: [Format; 13] = [
    Format {
        name: "slack-workflow",
        title: "the Slack workflow",
        example: "https://hooks.slack.com/triggers/TEAM/ID/KEY",
        recognised: r"^hooks\.slack(-gov)?\.com/(triggers|workflows)/",
        complete: HAS_PATH,
        via: Via::Webhook(json(10, 2_500, SLACK_WORKFLOW)),
        dropped: &[],
        answers: answers(&[Is("ok", "false")], FINAL),
    },
    Format {
        name: "slack",
        title: "Slack",
        example: "https://hooks.slack.com/services/TEAM/ID/KEY",
        recognised: r"^([^/]*\.)?hooks\.slack(-gov)?\.com/",
        complete: HAS_PATH,
        via: Via::Slack,
        dropped: &[],
        answers: answers(&[Is("ok", "false")], FINAL),
    },
    Format {
        name: "teams",
        title: "Teams",
        example: "https://NAME.api.powerplatform.com/PATH",
        recognised: concat!(
            r"^([^/]*\.)?",
            r"((webhook\.office|api\.powerplatform)\.com|logic\.azure\.(com|us))/"
        ),
        complete: HAS_PATH,
        via: Via::Teams,
        dropped: &[],
        answers: answers(&[Says("delivery failed"), Says("returned HTTP error")], &[400, 413]),
    },
    Format {
        name: "discord",
        title: "Discord",
        example: "https://discord.com/api/webhooks/ID/TOKEN",
        recognised: r"^([^/]*\.)?discord(app)?\.com/",
        complete: &["/webhooks/[^/]+/[^/?]"],
        via: Via::Webhook(json(30, 1_500, DISCORD)),
        dropped: &["wait"],
        answers: answers(&[], FINAL),
    },
    Format {
        name: "google-chat",
        title: "Google Chat",
        example: "https://chat.googleapis.com/v1/spaces/ID/messages?key=KEY&token=TOKEN",
        recognised: r"^chat\.googleapis\.com/",
        complete: HAS_PATH,
        via: Via::Webhook(json(60, 3_000, GOOGLE_CHAT)),
        dropped: &[],
        answers: answers(&[Has("error")], FINAL),
    },
    Format {
        name: "telegram",
        title: "Telegram",
        example: "https://api.telegram.org/botTOKEN/sendMessage?chat_id=ID",
        recognised: r"^(([^/]*\.)?telegram\.org|t\.me)/|/bot[0-9]+:[^/]+/sendMessage",
        complete: &[r"/bot[^/]+/(?i:sendMessage)\?", "[?&]chat_id=[^&]"],
        via: Via::Webhook(json(20, 2_200, TELEGRAM)),
        dropped: &["entities"],
        answers: answers(&[Is("ok", "false")], FINAL),
    },
    Format {
        name: "ntfy",
        title: "ntfy",
        example: "https://ntfy.sh/TOPIC",
        recognised: r"^ntfy\.",
        complete: HAS_PATH,
        via: Via::Webhook(Request {
            content_type: "text/plain",
            query: NTFY_QUERY,
            ..json(12, 800, NTFY)
        }),
        dropped: &["message", "m", "title", "t"],
        answers: answers(&[Has("error")], FINAL),
    },
    Format {
        name: "pushover",
        title: "Pushover",
        example: "https://api.pushover.net/1/messages.json?token=TOKEN&user=KEY",
        recognised: r"^([^/]*\.)?pushover\.net/",
        complete: &[r"/messages\.json\?", "[?&]token=[^&]", "[?&]user=[^&]"],
        via: Via::Webhook(Request { content_type: FORM, ..json(12, 700, PUSHOVER) }),
        dropped: &[],
        // 429 means that the quota of the month is used up.
        answers: answers(
            &[Is("status", "0"), Says("no active devices")],
            &[400, 401, 403, 404, 410, 413, 429],
        ),
    },
    Format {
        name: "gotify",
        title: "Gotify",
        example: "https://HOST/message?token=TOKEN",
        recognised: r"^gotify\.|/message\?token=",
        complete: &[r"/message\?", "[?&]token=[^&]"],
        via: Via::Webhook(json(30, 4_000, GOTIFY)),
        dropped: &[],
        answers: answers(&[Has("error")], FINAL),
    },
    Format {
        name: "mattermost",
        title: "Mattermost",
        example: "https://HOST/hooks/KEY",
        recognised: r"^([^/]*\.)?mattermost\.|/hooks/[a-z0-9]{26}\?",
        complete: &["/hooks/[^/?]"],
        via: Via::Webhook(json(60, 4_000, MATTERMOST)),
        dropped: &[],
        answers: answers(&[], FINAL),
    },
    Format {
        name: "matrix",
        title: "Matrix",
        example: "https://HOST/_matrix/client/v3/rooms/ID/send/m.room.message?access_token=TOKEN",
        recognised: r"^matrix\.to/|/_matrix/client/",
        complete: &[r"/rooms/(!|%21)[^/]+/send/m\.room\.message/?\?", "[?&]access_token=[^&]"],
        via: Via::Webhook(Request { call: Call::PutWithId, ..json(12, 4_000, MATRIX) }),
        dropped: &[],
        answers: answers(&[Has("errcode")], FINAL),
    },
    Format {
        name: "pagerduty",
        title: "PagerDuty",
        example: "https://events.pagerduty.com/integration/KEY/enqueue",
        recognised: r"^([^/]*\.)?pagerduty\.com/",
        complete: &["^[^/]*/integration/[A-Za-z0-9]+/enqueue"],
        via: Via::PagerDuty,
        dropped: &[],
        answers: None,
    },
    Format {
        name: "webhook",
        title: "the webhook",
        example: "https://HOST/PATH",
        recognised: r"",
        complete: &[],
        via: Via::CloudEvent,
        dropped: &[],
        answers: None,
    },
];

impl Format {
    /// The service with this name.
    pub fn named(name: &str) -> Option<&'static Format> {
        FORMATS.iter().find(|format| format.name.eq_ignore_ascii_case(name))
    }

    /// The service for which an earlier `--notify` has written this template.
    pub fn of_template(template: &str) -> Option<&'static Format> {
        Format::named(WRITTEN_TEMPLATES.iter().find(|(_, part)| template.contains(part))?.0)
    }

    /// The request for a value of `webhook.format`. The other services have their own receivers.
    pub fn request(&self) -> Option<&Request> {
        match &self.via {
            Via::Webhook(request) => Some(request),
            Via::Slack | Via::Teams | Via::PagerDuty | Via::CloudEvent => None,
        }
    }
}
