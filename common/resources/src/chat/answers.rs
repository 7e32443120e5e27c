//! How a chat says that it has taken a message, or that it never will.
//!
//! A status of 2xx is not enough: a login page answers so too, and some services refuse with it.

use serde_json::Value;

/// What the answers of one service mean.
#[derive(Debug, PartialEq, Eq)]
pub struct Answers {
    /// Any of these confirms a message.
    pub(super) confirmed: &'static [Sign],
    /// Any of these refuses a message, in spite of its status.
    pub(super) refused: &'static [Sign],
    /// The statuses after which an early retry cannot help.
    pub(super) final_statuses: &'static [u16],
}

/// A feature of an answer.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Sign {
    Status(u16),
    /// The whole body.
    Body(&'static str),
    /// A part of the body. Only for services that do not quote the message.
    Says(&'static str),
    /// A field of the JSON object.
    Has(&'static str),
    /// A field, and its value as JSON.
    Is(&'static str, &'static str),
}

/// The meaning of an answer with a status of 2xx.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Meaning {
    /// The service has the message.
    Confirmed,
    /// The message may have arrived, so a retry could repeat it.
    Unconfirmed,
    /// The message reaches nobody.
    Refused,
}

impl Answers {
    /// Reads an answer with a status of 2xx.
    pub fn read(&self, status: u16, body: &str) -> Meaning {
        let json: Value = serde_json::from_str(body).unwrap_or_default();
        let shows = |sign: &Sign| match *sign {
            Sign::Status(expected) => status == expected,
            Sign::Body(expected) => body.trim() == expected,
            Sign::Says(words) => body.contains(words),
            Sign::Has(field) => !json[field].is_null(),
            Sign::Is(field, value) => value.parse::<Value>().is_ok_and(|v| json[field] == v),
        };
        if self.refused.iter().any(shows) {
            return Meaning::Refused;
        }
        if self.confirmed.iter().any(shows) { Meaning::Confirmed } else { Meaning::Unconfirmed }
    }

    /// Whether a failure with this status lasts until a user acts, if it comes from the service.
    pub fn is_final(&self, status: u16) -> bool {
        (200..300).contains(&status) || self.final_statuses.contains(&status)
    }
}
