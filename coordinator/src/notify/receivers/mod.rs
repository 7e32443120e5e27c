//! The kinds of receivers. Each kind is one module that implements [`Kind`]: where its messages go,
//! what they look like, and which of its errors are final. The rest of the leader does not know the
//! kinds.

mod alertmanager;
mod delivery;
mod digest;
mod email;
mod inbound;
mod kind;
mod opsgenie;
mod other_errors;
mod pagerduty;
mod slack;
mod teams;
mod texts;
mod titles;
mod webhook;

use probity_proto::v1::receiver_spec::Receiver;

pub(crate) use alertmanager::labels as alertmanager_labels;
pub(crate) use delivery::{Delivery, hide_credentials, key};
pub(super) use digest::{Notification, Part, fitting_parts};
pub(super) use email::{is_final_in_smtp, mailbox};
pub(crate) use kind::*;

/// Returns the behaviour of a receiver.
pub(crate) fn kind(receiver: &Receiver) -> &dyn Kind {
    match receiver {
        Receiver::Alertmanager(kind) => kind,
        Receiver::Email(kind) => kind,
        Receiver::Opsgenie(kind) => kind,
        Receiver::Pagerduty(kind) => kind,
        Receiver::Slack(kind) => kind,
        Receiver::Teams(kind) => kind,
        Receiver::Webhook(kind) => kind,
    }
}

/// Writes a notification in the form that its receiver expects.
pub(super) fn message(notification: &Notification, now_us: i64) -> Result<Message, String> {
    let lead = notification.lead();
    let kind = kind(&lead.receiver);
    kind.message(lead, &notification.texts(kind.text_chars_max(), now_us), now_us)
}

#[cfg(test)]
mod tests;
