//! The limits of each kind of receiver: how long a text may be, and how often a message may be
//! sent. Most numbers are based on the receiver's documentation. This module also decides which
//! errors are not worth a retry.
//!
//! Lengths are in characters unless the name says bytes.

use std::time::Duration;

use probity_proto::v1::receiver_spec::Receiver;

pub(super) const PAGERDUTY_SUMMARY_MAX: usize = 1_024;
pub(super) const PAGERDUTY_KEY_MAX: usize = 255;
/// Length limit for each value in the details of a PagerDuty event. PagerDuty accepts events of up
/// to 512 KB, and the details are the only long part of an event.
pub(super) const PAGERDUTY_DETAIL_MAX: usize = 8_000;

pub(super) const OPSGENIE_ALIAS_MAX: usize = 512;
pub(super) const OPSGENIE_MESSAGE_MAX: usize = 130;
pub(super) const OPSGENIE_DESCRIPTION_MAX: usize = 15_000;
pub(super) const OPSGENIE_NOTE_MAX: usize = 25_000;
pub(super) const OPSGENIE_SOURCE_MAX: usize = 100;
pub(super) const OPSGENIE_TAGS_MAX: usize = 20;
pub(super) const OPSGENIE_TAG_MAX: usize = 50;
/// Length limit for the `details` field of an Opsgenie alert. All keys and values count together.
pub(super) const OPSGENIE_DETAILS_MAX: usize = 8_000;

/// Slack recommends 4,000 characters, and cuts a message after 40,000.
pub(super) const SLACK_TEXT_MAX: usize = 4_000;

/// Maximum number of characters in the title of a Teams card.
///
/// Teams accepts messages of up to 28 KB. The `TEAMS_*` limits together keep a card within that
/// size. They assume four bytes per character, 100 bytes of markup per line, and 1 KB for the rest
/// of the card.
pub(super) const TEAMS_TITLE_MAX: usize = 500;
pub(super) const TEAMS_TEXT_MAX: usize = 4_500;
pub(super) const TEAMS_LINES_MAX: usize = 40;

/// Length limit for a subject. Mail programs show only about 70 characters of it anyway.
pub(super) const EMAIL_SUBJECT_MAX: usize = 200;
pub(super) const EMAIL_TEXT_MAX: usize = 64_000;

/// The shortest time between two messages to a receiver.
pub(super) fn pause_between_messages(receiver: &Receiver) -> Duration {
    match receiver {
        Receiver::Slack(_) => Duration::from_secs(1),
        // Four requests a second.
        Receiver::Teams(_) => Duration::from_millis(250),
        Receiver::Alertmanager(_)
        | Receiver::Webhook(_)
        | Receiver::Pagerduty(_)
        | Receiver::Opsgenie(_)
        | Receiver::Email(_) => Duration::ZERO,
    }
}

/// Whether a status code means that the receiver will never accept this message. After other
/// errors, the same message can still succeed: a service recovers, or a person corrects a key or a
/// URL.
pub(super) fn is_final(receiver: &Receiver, status: u16) -> bool {
    match receiver {
        Receiver::Pagerduty(_) | Receiver::Slack(_) | Receiver::Teams(_) => {
            matches!(status, 400 | 413)
        }
        Receiver::Opsgenie(_) => matches!(status, 400 | 413 | 422),
        // A refused login (530 to 538) ends when a person corrects the password.
        Receiver::Email(_) => matches!(status, 500..=529 | 539..=599),
        // An Alertmanager answers 400 while clocks differ. A webhook's codes can mean anything.
        Receiver::Alertmanager(_) | Receiver::Webhook(_) => false,
    }
}
