//! E-mail: a message with a plain text and the same text as HTML.
//!
//! Message ids are derived from the episode. So later mails about an episode can refer to the first
//! one, and mail programs show them in one thread.

use std::time::{Duration, UNIX_EPOCH};

use lettre::Address;
use lettre::message::header::{ContentTransferEncoding, ContentType, HeaderName, HeaderValue};
use lettre::message::{Mailbox, MultiPart, SinglePart};
use probity_proto::text::shorten;
use probity_proto::v1::EmailReceiver;

use super::delivery::{Delivery, Event, Texts};
use crate::leader::limits::{EMAIL_SUBJECT_MAX, EMAIL_TEXT_MAX};

/// Returns the whole message, with its headers.
pub(super) fn mail(
    delivery: &Delivery,
    receiver: &EmailReceiver,
    texts: &Texts,
    now_us: i64,
) -> Result<Vec<u8>, String> {
    let from = mailbox(&receiver.from)?;
    let id = |event| format!("<{}@{}>", delivery.id_of(event), from.email.domain());
    let sent_at = UNIX_EPOCH + Duration::from_micros(now_us.unsigned_abs());
    let mut mail = lettre::Message::builder()
        .from(from.clone())
        .subject(shorten(&texts.heading.replace('\n', " "), EMAIL_SUBJECT_MAX))
        .date(sent_at)
        .message_id(Some(id(delivery.event())))
        // This header tells auto-responders and mailing lists that a program sent the mail.
        .raw_header(HeaderValue::new(
            HeaderName::new_from_ascii_str("Auto-Submitted"),
            "auto-generated".to_owned(),
        ));
    for to in &receiver.to {
        mail = mail.to(mailbox(to)?);
    }
    match delivery.event() {
        Event::Firing => {}
        Event::Acknowledged | Event::Unacknowledged | Event::Resolved => {
            mail = mail.in_reply_to(id(Event::Firing)).references(id(Event::Firing));
        }
    }
    let (subject, namespace) = (delivery.subject(), &delivery.episode.namespace);
    let text = shorten(&texts.text, EMAIL_TEXT_MAX);
    let end = format!("{subject} in {namespace}, sent by Probity cluster {}", delivery.cluster);
    let plain = format!("{}\n\n{text}\n\n-- \n{end}\n", texts.heading);
    let html = format!(
        "<!DOCTYPE html><html><body><p><b>{}</b></p><p>{}</p><p><i>{}</i></p></body></html>",
        escaped(&texts.heading),
        escaped(&text).replace('\n', "<br>\n"),
        escaped(&end)
    );
    let parts = MultiPart::alternative()
        .singlepart(part(ContentType::TEXT_PLAIN, plain))
        .singlepart(part(ContentType::TEXT_HTML, html));
    let mail = mail.multipart(parts).map_err(|e| format!("cannot write the e-mail: {e}"))?;
    Ok(mail.formatted())
}

/// Builds one MIME part of an e-mail. The text is encoded as quoted-printable, so each line is pure
/// ASCII and at most 76 characters long.
fn part(content_type: ContentType, text: String) -> SinglePart {
    SinglePart::builder()
        .header(content_type)
        .header(ContentTransferEncoding::QuotedPrintable)
        .body(text)
}

/// Reads an address, or a name with an address in angle brackets.
pub(in crate::leader) fn mailbox(text: &str) -> Result<Mailbox, String> {
    let (name, address) = match text.strip_suffix('>').and_then(|text| text.rsplit_once('<')) {
        Some((name, address)) => (name.trim().trim_matches('"'), address),
        None => ("", text),
    };
    let address = address.parse::<Address>();
    let address = address.map_err(|e| format!("invalid address {text:?}: {e}"))?;
    Ok(Mailbox::new((!name.is_empty()).then(|| name.to_owned()), address))
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
