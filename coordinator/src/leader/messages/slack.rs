//! Slack: a message for an incoming webhook.

use probity_proto::text::shorten;
use serde_json::{Value, json};

use super::delivery::{Delivery, Texts};
use crate::leader::limits::SLACK_TEXT_MAX;

/// Builds the Slack message as plain text. An alert can quote untrusted text from a target, so
/// Slack must not interpret markup. For example, `<!channel>` would notify everybody, and
/// `<URL|text>` would hide where a link leads.
pub(super) fn message(delivery: &Delivery, texts: &Texts) -> Value {
    let (subject, namespace) = (delivery.subject(), &delivery.episode.namespace);
    let text = format!("{}\n{}\n({subject} in {namespace})", texts.heading, texts.text);
    let text = shorten(&text.replace("\n\n", "\n"), SLACK_TEXT_MAX);
    let escaped = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    json!({"text": escaped, "mrkdwn": false})
}
