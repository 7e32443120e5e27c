//! Microsoft Teams: an Adaptive Card for a webhook of the Workflows app.

use std::time::Duration;

use probity_proto::text::shorten;
use probity_proto::v1::TeamsReceiver;
use probity_resources::chat::{Answers, Format};
use serde_json::{Value, json};

use super::delivery::{Delivery, Tone};
use super::kind::*;
use super::texts::Texts;
use crate::notify::failure::Failure;

/// Maximum number of characters in the title of a card.
///
/// Teams accepts messages of up to 28 KB. These three limits together keep a card within that size.
/// They assume four bytes per character, 100 bytes of markup per line, and 1 KB for the rest.
const TITLE_MAX: usize = 500;
const TEXT_MAX: usize = 4_500;
const LINES_MAX: usize = 40;
/// A link also gets a button, while the card has room for it.
const CONTENT_BYTES_MAX: usize = 26_000;

impl Kind for TeamsReceiver {
    fn addresses(&self) -> Vec<Address<'_>> {
        vec![Address::Http(HttpAddress::new(
            Url::Secret(&self.url_secret_ref),
            self.proxy.as_ref(),
        ))]
    }

    fn message(&self, delivery: &Delivery, texts: &Texts, _: i64) -> Result<Message, String> {
        Ok(Message::json(texts, card(delivery, texts)))
    }

    /// A workflow that is switched off or suspended also answers 400.
    fn is_final(&self, failure: &Failure) -> bool {
        self.answers().is_some_and(|answers| failure.is_final_for(answers))
            && failure.code != "WorkflowTriggerIsNotEnabled"
    }

    fn answers(&self) -> Option<&'static Answers> {
        Format::named("teams")?.answers.as_ref()
    }

    /// Teams takes four requests a second. A workflow posts only 25 in 300 s, but accepts more.
    fn habits(&self) -> Habits {
        let budget = Some(budget_or(self.budget, 25, 300));
        Habits { budget, pause: Duration::from_millis(250), ..Habits::USUAL }
    }
}

/// Builds the Adaptive Card. It uses `TextRun`s, which show text literally. A `TextBlock` would
/// interpret Markdown, so a text from a target could hide where a link leads.
fn card(delivery: &Delivery, texts: &Texts) -> Value {
    let color = match delivery.tone() {
        Tone::Test => "accent",
        Tone::Resolved => "good",
        Tone::Page => "attention",
        Tone::Ticket => "warning",
    };
    let block = |run: Value| json!({"type": "RichTextBlock", "spacing": "small", "inlines": [run]});
    let line = |text: &str| block(json!({"type": "TextRun", "text": text}));
    let mut body = vec![block(json!({
        "type": "TextRun", "text": shorten(&texts.heading, TITLE_MAX),
        "size": "medium", "weight": "bolder", "color": color,
    }))];
    let text = shorten(&texts.lines(), TEXT_MAX);
    body.extend(text.splitn(LINES_MAX, '\n').filter(|text| !text.is_empty()).map(line));
    body.push(line(&texts.footer));
    let mut actions = Vec::new();
    let mut bytes = json!(body).to_string().len();
    for (name, url) in &texts.links {
        let action = json!({"type": "Action.OpenUrl", "title": name, "url": url});
        bytes += action.to_string().len();
        if bytes <= CONTENT_BYTES_MAX && url.starts_with("http") {
            actions.push(action);
        }
    }
    json!({
        "type": "message",
        "attachments": [{
            "contentType": "application/vnd.microsoft.card.adaptive",
            "contentUrl": null,
            "content": {
                "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                "type": "AdaptiveCard",
                "version": "1.4",
                "msteams": {"width": "Full"},
                "body": body,
                "actions": actions,
            },
        }],
    })
}
