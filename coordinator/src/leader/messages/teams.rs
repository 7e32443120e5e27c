//! Microsoft Teams: an Adaptive Card for a webhook of the Workflows app.

use probity_proto::text::shorten;
use serde_json::{Value, json};

use super::delivery::{Delivery, Event, Texts};
use crate::leader::limits::{TEAMS_LINES_MAX, TEAMS_TEXT_MAX, TEAMS_TITLE_MAX};

/// Builds the Adaptive Card. It uses `TextRun`s, which show text literally. A `TextBlock` would
/// interpret Markdown, so a text from a target could hide where a link leads.
pub(super) fn card(delivery: &Delivery, texts: &Texts) -> Value {
    let color = match (delivery.event(), delivery.is_urgent()) {
        (Event::Resolved, _) => "good",
        (Event::Firing | Event::Acknowledged | Event::Unacknowledged, true) => "attention",
        (Event::Firing | Event::Acknowledged | Event::Unacknowledged, false) => "warning",
    };
    let block = |run: Value| json!({"type": "RichTextBlock", "spacing": "small", "inlines": [run]});
    let line = |text: &str| block(json!({"type": "TextRun", "text": text}));
    let mut body = vec![block(json!({
        "type": "TextRun", "text": shorten(&texts.heading, TEAMS_TITLE_MAX),
        "size": "medium", "weight": "bolder", "color": color,
    }))];
    let text = shorten(&texts.text, TEAMS_TEXT_MAX);
    body.extend(text.splitn(TEAMS_LINES_MAX, '\n').filter(|text| !text.is_empty()).map(line));
    body.push(line(&format!("{} in {}", delivery.subject(), delivery.episode.namespace)));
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
            },
        }],
    })
}
