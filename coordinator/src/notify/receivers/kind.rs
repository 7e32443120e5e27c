//! The trait that each kind of receiver implements, and the types in its methods.
//!
//! No method does I/O. A kind names its secrets and writes its messages; `endpoints` reads the
//! secrets and sends the messages.

use std::collections::BTreeSet;
use std::time::Duration;

use http::HeaderMap;
use probity_core::alerting::outbox::patience::DOUBLINGS_MAX;
use probity_proto::v1::receiver_auth::Auth;
use probity_proto::v1::{
    EmailReceiver, HttpProxy, MessageBudget, ReceiverAuth, ReceiverEventKind, ReceiverTls,
};
use probity_resources::chat::{Answers, Format};
use serde_json::Value;

use super::delivery::Delivery;
use super::texts::Texts;
use crate::notify::failure::Failure;

/// One kind of receiver.
pub(crate) trait Kind: Sync {
    /// Where the messages go. Several addresses are replicas, and each gets every message.
    fn addresses(&self) -> Vec<Address<'_>>;

    /// Writes a message, within the receiver's limits. If the message is about several alerts,
    /// `texts` describes all of them, and `delivery` is the first.
    fn message(&self, delivery: &Delivery, texts: &Texts, now_us: i64) -> Result<Message, String>;

    /// How long the text of a message can be, so that the receiver shows all of it. The default
    /// leaves room for the title and the links in a message of Slack.
    fn text_chars_max(&self) -> usize {
        3_200
    }

    /// Whether the receiver will never accept the message that failed. After other errors, a
    /// service can recover, or a person can correct a key or a URL.
    fn is_final(&self, failure: &Failure) -> bool;

    /// What the answers of the receiver mean, if it is a known chat.
    fn answers(&self) -> Option<&'static Answers> {
        None
    }

    /// How the receiver wants to be called.
    fn habits(&self) -> Habits;

    /// Returns a corrected message, if a receiver whose clock shows `_now` would misread this one.
    fn for_clock(&self, _message: &Message, _now: jiff::Timestamp) -> Option<Message> {
        None
    }

    /// How to learn the outcome of a message that the receiver accepts before it processes it.
    fn receipt(&self, _message: &Message) -> Option<Receipt> {
        None
    }

    /// How the receiver reports what people do with an alert.
    fn inbound(&self) -> Option<&dyn Inbound> {
        None
    }
}

/// How a kind of receiver wants to be called.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Habits {
    /// The shortest time between two messages.
    pub(crate) pause: Duration,
    /// Limits the messages in a longer period.
    pub(crate) budget: Option<MessageBudget>,
    /// The usual time limit for a request.
    pub(crate) timeout: Duration,
    /// Whether the receiver knows an alert only by its labels, and forgets it unless it is resent.
    pub(crate) needs_refresh: bool,
    /// Whether a message includes the state of the alert's SLO.
    pub(crate) shows_slo: bool,
}

impl Habits {
    /// A request that times out may still be processed, and its retry is then a repeat. So the
    /// time limit is the longest that Standard Webhooks advises.
    pub(super) const USUAL: Habits = Habits {
        pause: Duration::ZERO,
        budget: None,
        timeout: Duration::from_secs(30),
        needs_refresh: false,
        shows_slo: false,
    };
    /// For a receiver that recognises repeats, so that an early retry does no harm.
    pub(super) const QUICK: Habits = Habits { timeout: Duration::from_secs(10), ..Habits::USUAL };
}

/// A receiver's own budget, or else `messages` in `seconds`.
pub(super) fn budget_or(own: Option<MessageBudget>, messages: u32, seconds: u64) -> MessageBudget {
    own.unwrap_or(MessageBudget { messages, per_us: seconds * 1_000_000 })
}

/// One place to which messages go, with the names of its secrets.
pub(crate) enum Address<'a> {
    Http(HttpAddress<'a>),
    Mail(&'a EmailReceiver),
}

pub(crate) struct HttpAddress<'a> {
    pub(crate) url: Url<'a>,
    pub(crate) key: Key<'a>,
    /// The secret that signs each request. Empty: none.
    pub(crate) hmac_secret: &'a str,
    /// Further headers. Their values can name secrets.
    pub(crate) headers: &'a [probity_proto::v1::Header],
    /// The value of X-Scope-OrgID. Empty: none.
    pub(crate) tenant: &'a str,
    pub(crate) tls: Option<&'a ReceiverTls>,
    pub(crate) proxy: Option<&'a HttpProxy>,
    /// The chat behind a webhook.
    pub(crate) chat: Option<&'static Format>,
}

impl<'a> HttpAddress<'a> {
    /// An address without credentials.
    pub(crate) fn new(url: Url<'a>, proxy: Option<&'a HttpProxy>) -> HttpAddress<'a> {
        HttpAddress {
            url,
            key: Key::None,
            hmac_secret: "",
            headers: &[],
            tenant: "",
            tls: None,
            proxy,
            chat: None,
        }
    }
}

pub(crate) enum Url<'a> {
    Open(String),
    /// The name of the secret that holds the URL.
    Secret(&'a str),
}

/// Which secret a request carries, and where.
#[derive(Clone, Copy)]
pub(crate) enum Key<'a> {
    None,
    Auth(&'a Auth),
    Bearer(&'a str),
    /// In the header `Authorization`, after `prefix`.
    Header {
        prefix: &'static str,
        secret: &'a str,
    },
    /// In a field of the JSON body.
    Field {
        name: &'static str,
        secret: &'a str,
    },
}

impl<'a> Key<'a> {
    pub(crate) fn of(auth: Option<&'a ReceiverAuth>) -> Key<'a> {
        auth.and_then(|auth| auth.auth.as_ref()).map_or(Key::None, Key::Auth)
    }
}

/// A notification in the form that its receiver expects.
#[derive(Debug, Clone)]
pub(crate) struct Message {
    /// Identifies the notification. A repeat has the same id.
    pub(crate) id: String,
    /// The path or the query that is added to the URL of the receiver.
    pub(crate) path: String,
    pub(crate) content_type: String,
    pub(crate) body: Body,
    /// For a receiver that knows the state of an alert only from its dates.
    pub(crate) is_firing: bool,
    /// How often the usual time limit is doubled, because the receiver has been slow.
    pub(crate) doublings: u32,
    /// Whether so many messages follow that they share their connections.
    pub(crate) is_in_storm: bool,
}

#[derive(Debug, Clone)]
pub(crate) enum Body {
    Json(Value),
    /// A body from a template, or a complete e-mail with its headers.
    Text(String),
}

impl Message {
    pub(super) fn new(texts: &Texts, content_type: &str, body: Body) -> Message {
        let (id, content_type) = (texts.id.clone(), content_type.to_owned());
        Message {
            id,
            path: String::new(),
            content_type,
            body,
            is_firing: false,
            doublings: 0,
            is_in_storm: false,
        }
    }

    /// The time limit for the request.
    pub(crate) fn timeout(&self, habits: Habits) -> Duration {
        habits.timeout * (1 << self.doublings.min(DOUBLINGS_MAX))
    }

    pub(super) fn json(texts: &Texts, body: Value) -> Message {
        Message::new(texts, "application/json", Body::Json(body))
    }
}

/// The answer of a receiver that accepted a message.
#[derive(Debug, Clone, Default)]
pub(crate) struct Accepted {
    pub(crate) status: u16,
    /// The error, if some replicas or recipients did not get the message.
    pub(crate) partial_error: Option<String>,
    /// Set if a recipient has deferred the message: the recipients that need no further attempt.
    pub(crate) unfinished: Option<BTreeSet<String>>,
}

/// Finds the outcome of a message that a receiver processes later.
pub(crate) struct Receipt {
    /// Returns the URL of the outcome, from the receiver's URL and its answer.
    pub(crate) url: fn(&str, &Value) -> Option<String>,
    /// Returns the error that the document at that URL reports.
    pub(crate) outcome: fn(&Value) -> Result<(), String>,
}

/// A receiver that reports by webhook what people do with an alert.
pub(crate) trait Inbound: Sync {
    /// The name of the secret that a webhook must know. Empty: webhooks are refused.
    fn secret(&self) -> &str;

    /// The limit for the length of an alert's key.
    fn key_bytes_max(&self) -> usize;

    /// Whether a request proves that its sender knows `secret`.
    fn is_authentic(&self, headers: &HeaderMap, body: &[u8], secret: &str) -> bool;

    /// Reads what a person did. Returns `None` for other events.
    fn parse(&self, body: &Value, now_us: i64) -> Option<News<'_>>;
}

/// What a person did with an alert.
pub(crate) struct News<'a> {
    pub(crate) about: About<'a>,
    pub(crate) kind: ReceiverEventKind,
    pub(crate) person: String,
    pub(crate) at_us: i64,
}

/// The alerts that a webhook is about.
pub(crate) enum About<'a> {
    Key(String),
    /// The document at `address` has the keys of the alerts.
    Listed {
        address: HttpAddress<'a>,
        keys: fn(&Value) -> Vec<String>,
    },
    /// The alerts cannot be found. The text says why.
    Unknown(&'static str),
}
