//! E-mail: a message with a plain text and the same text as HTML.
//!
//! Message ids are derived from the episode. So later mails about an episode can refer to the first
//! one, and mail programs show them in one thread.

use std::time::{Duration, UNIX_EPOCH};

use html_escape::encode_double_quoted_attribute as escaped;
use lettre::message::header::{ContentTransferEncoding, ContentType, HeaderName, HeaderValue};
use lettre::message::{Mailbox, MultiPart, SinglePart};
use probity_coordinator_node::dates;
use probity_proto::text::shorten;
use probity_proto::v1::EmailReceiver;

use super::delivery::{Delivery, Event};
use super::kind::*;
use super::texts::Texts;
use crate::notify::failure::Failure;

/// Length limit for a subject. Mail programs show only about 70 characters of it anyway.
const SUBJECT_MAX: usize = 200;
const TEXT_MAX: usize = 64_000;

impl Kind for EmailReceiver {
    fn addresses(&self) -> Vec<Address<'_>> {
        vec![Address::Mail(self)]
    }

    fn message(&self, delivery: &Delivery, texts: &Texts, now_us: i64) -> Result<Message, String> {
        let mail = String::from_utf8(mail(delivery, self, texts, now_us)?);
        let mail = mail.map_err(|e| format!("cannot write the e-mail: {e}"))?;
        Ok(Message::new(texts, "message/rfc822", Body::Text(mail)))
    }

    fn is_final(&self, failure: &Failure) -> bool {
        is_final_in_smtp(failure)
    }

    /// The pause lets alerts that come quickly share a mail.
    fn habits(&self) -> Habits {
        let budget = Some(budget_or(self.budget, 60, 900));
        Habits { budget, pause: Duration::from_secs(1), ..Habits::USUAL }
    }
}

/// Whether a mail server's refusal lasts. Some 5xx answers do not: a missing login (530 to 538, and
/// 5.7.30), a full mailbox (5.2.2), and the daily quotas of Gmail (5.4.5) and Microsoft (5.2.0).
pub(crate) fn is_final_in_smtp(failure: &Failure) -> bool {
    matches!(failure.status, 500..=529 | 539..=599)
        && !["5.7.30", "5.2.2", "5.4.5", "5.2.0"].contains(&failure.code.as_str())
}

/// Returns the whole message, with its headers.
fn mail(
    delivery: &Delivery,
    receiver: &EmailReceiver,
    texts: &Texts,
    now_us: i64,
) -> Result<Vec<u8>, String> {
    let from = mailbox(&receiver.from)?;
    let id = |id: &str| format!("<{id}@{}>", from.email.domain());
    let subject = match receiver.same_subject && !texts.is_digest {
        true => format!("{} (alert {})", texts.footer, delivery.episode.number),
        false => texts.heading.replace('\n', " "),
    };
    let sent_at = UNIX_EPOCH + Duration::from_micros(dates::date_us(now_us).unsigned_abs());
    let mut mail = lettre::Message::builder()
        .from(from.clone())
        .subject(shorten(&subject, SUBJECT_MAX))
        .date(sent_at)
        .message_id(Some(id(&texts.id)))
        // This header tells auto-responders and mailing lists that a program sent the mail.
        .raw_header(HeaderValue::new(
            HeaderName::new_from_ascii_str("Auto-Submitted"),
            "auto-generated".to_owned(),
        ));
    for to in &receiver.to {
        mail = mail.to(mailbox(to)?);
    }
    let first = delivery.id_of(Event::Firing);
    if texts.id != first && !texts.is_digest {
        mail = mail.in_reply_to(id(&first)).references(id(&first));
    }
    let text = shorten(&texts.lines(), TEXT_MAX);
    let end = format!("{}, sent by Probity cluster {}", texts.footer, delivery.cluster);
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
pub(crate) fn mailbox(text: &str) -> Result<Mailbox, String> {
    let (name, address) = match text.strip_suffix('>').and_then(|text| text.rsplit_once('<')) {
        Some((name, address)) => (name.trim().trim_matches('"'), address),
        None => ("", text),
    };
    let address = address.parse::<lettre::Address>();
    let address = address.map_err(|e| format!("invalid address {text:?}: {e}"))?;
    Ok(Mailbox::new((!name.is_empty()).then(|| name.to_owned()), address))
}
