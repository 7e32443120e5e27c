//! Slack: a message for an incoming webhook, with blocks beside a coloured bar.
//!
//! An alert quotes untrusted text from a target, so Slack must not interpret markup. For example,
//! `<!channel>` would notify everybody, and `<URL|text>` would hide where a link leads. All text is
//! `plain_text`, and only the links are `mrkdwn`.

use std::time::Duration;

use probity_proto::text::shorten;
use probity_proto::v1::SlackReceiver;
use probity_resources::chat::{Answers, Format};
use serde_json::{Value, json};

use super::delivery::{Delivery, Tone};
use super::kind::*;
use super::texts::{Texts, join_lines};
use crate::notify::failure::Failure;

/// Slack recommends 4,000 characters, and cuts a message after 40,000.
const TEXT_MAX: usize = 4_000;
/// The limit for the text of one block, after escaping.
const BLOCK_MAX: usize = 3_000;
const HEADING_MAX: usize = 500;

impl Kind for SlackReceiver {
    fn addresses(&self) -> Vec<Address<'_>> {
        vec![Address::Http(HttpAddress::new(
            Url::Secret(&self.url_secret_ref),
            self.proxy.as_ref(),
        ))]
    }

    fn message(&self, delivery: &Delivery, texts: &Texts, _: i64) -> Result<Message, String> {
        let color = match delivery.tone() {
            Tone::Test => "#36c5f0",
            Tone::Resolved => "#2eb67d",
            Tone::Page => "#e01e5a",
            Tone::Ticket => "#ecb22e",
        };
        let heading = shorten(&texts.heading, HEADING_MAX);
        // Slack shows `text` only in notifications. Services that imitate Slack show nothing else,
        // and some read Markdown in it, so it does not quote the response.
        let footer = format!("({})", texts.footer);
        let text =
            join_lines(&[texts.heading.clone(), texts.text.clone(), texts.link_lines(), footer]);
        let bar = json!({"color": color, "fallback": escaped(&heading), "blocks": details(texts)});
        let body = json!({
            "text": escaped(&shorten(&text.replace("\n\n", "\n"), TEXT_MAX)),
            "mrkdwn": false,
            "unfurl_links": false,
            "blocks": sections(&heading),
            "attachments": [bar],
        });
        Ok(Message::json(texts, body))
    }

    fn is_final(&self, failure: &Failure) -> bool {
        self.answers().is_some_and(|answers| failure.is_final_for(answers))
    }

    fn answers(&self) -> Option<&'static Answers> {
        Format::named("slack")?.answers.as_ref()
    }

    fn habits(&self) -> Habits {
        let budget = Some(budget_or(self.budget, 60, 60));
        Habits { budget, pause: Duration::from_secs(1), ..Habits::USUAL }
    }
}

fn details(texts: &Texts) -> Vec<Value> {
    let mut blocks = sections(&shorten(&texts.text, TEXT_MAX));
    if !texts.response.is_empty() {
        blocks.extend(sections(&format!("Response: {}", texts.response)));
    }
    let links = texts
        .links
        .iter()
        .map(|(name, url)| format!("<{}|{name}>", escaped(url).replace('|', "%7C")));
    let links = links.filter(|link| link.len() <= BLOCK_MAX);
    let mut elements: Vec<Value> =
        links.map(|link| json!({"type": "mrkdwn", "text": link, "verbatim": true})).collect();
    elements.push(plain(&escaped(&shorten(&texts.footer, HEADING_MAX))));
    blocks.push(json!({"type": "context", "elements": elements}));
    blocks
}

/// Spreads a text over as many blocks as it needs, at the ends of lines if possible.
fn sections(text: &str) -> Vec<Value> {
    let (text, mut blocks) = (escaped(text), Vec::new());
    let mut rest = text.trim();
    while !rest.is_empty() {
        let mut end = rest.len();
        if end > BLOCK_MAX {
            end = rest.floor_char_boundary(BLOCK_MAX);
            let before = |c: char| rest[..end].rfind(c).filter(|at| *at > BLOCK_MAX / 4);
            // A cut before an ampersand never splits an escape.
            end = before('\n').or_else(|| before('&')).unwrap_or(end);
        }
        blocks.push(json!({"type": "section", "text": plain(&rest[..end])}));
        rest = rest[end..].trim_start();
    }
    blocks
}

fn plain(escaped: &str) -> Value {
    json!({"type": "plain_text", "text": escaped, "emoji": false})
}

fn escaped(text: &str) -> String {
    html_escape::encode_text(text).into_owned()
}
