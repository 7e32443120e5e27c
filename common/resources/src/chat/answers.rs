//! How a chat says that it has taken a message, or that it never will.
//!
//! A status of 2xx is not enough: a login page returns it too, and some services reject with it.
//! Only the body shows HTML, because Slack sends its `ok` as `text/html`.

use serde_json::Value;

/// What the answers of one service mean.
#[derive(Debug, PartialEq, Eq)]
pub struct Answers {
    /// Any of these refuses a message, in spite of its status.
    pub(super) refused: &'static [Sign],
    /// The statuses after which an early retry cannot help.
    pub(super) final_statuses: &'static [u16],
}

/// A feature of an answer.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Sign {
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
    /// A web page, such as the login of a gateway, has responded in place of the service.
    Html,
    /// The message reaches nobody.
    Refused,
}

impl Answers {
    /// Reads an answer with a status of 2xx.
    pub fn read(&self, body: &str) -> Meaning {
        let json: Value = serde_json::from_str(body).unwrap_or_default();
        // A service can quote a message with markup in its JSON.
        if json.is_null() && is_html(body) {
            return Meaning::Html;
        }
        let shows = |sign: &Sign| match *sign {
            Sign::Says(words) => body.contains(words),
            Sign::Has(field) => !json[field].is_null(),
            Sign::Is(field, value) => value.parse::<Value>().is_ok_and(|v| json[field] == v),
        };
        if self.refused.iter().any(shows) { Meaning::Refused } else { Meaning::Confirmed }
    }

    /// Whether a failure with this status lasts until a user acts, if it comes from the service.
    pub fn is_final(&self, status: u16) -> bool {
        (200..300).contains(&status) || self.final_statuses.contains(&status)
    }
}

fn is_html(body: &str) -> bool {
    let text = body.trim_start_matches('\u{feff}').trim_start().to_ascii_lowercase();
    text.contains("<html") || text.starts_with('<') && !text.starts_with("<?xml")
}
