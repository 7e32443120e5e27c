//! Why a notification was not delivered, and when another attempt makes sense.

use std::time::Duration;

use probity_error::Error;
use probity_resources::chat::Answers;

/// The `code` of a failure in which a web page has responded in place of a chat.
const WEB_PAGE: &str = "WebPage";

/// What is known about a message whose delivery failed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Fate {
    /// It may have arrived, for example before a connection broke.
    #[default]
    Unknown,
    /// The receiver was not reached, or has rejected it.
    NotTaken,
    /// It was sent, and the answer did not come in time.
    Unanswered,
}

/// A delivery that failed.
#[derive(Debug, Clone, Default)]
pub(crate) struct Failure {
    /// The status code of HTTP or SMTP; 0 without an answer.
    pub(crate) status: u16,
    /// The receiver's own name for the error, such as `5.4.5` in SMTP or `error.code` in JSON.
    pub(crate) code: String,
    /// A text for people. It never contains the URL, which may be a secret.
    pub(crate) text: String,
    /// The delay that the receiver requests before the next attempt.
    pub(crate) retry_after: Option<Duration>,
    pub(crate) fate: Fate,
}

impl Failure {
    /// A failure before the message was sent.
    pub(super) fn not_taken(failure: impl Into<Failure>) -> Failure {
        Failure { fate: Fate::NotTaken, ..failure.into() }
    }

    /// A chat's URL has returned HTML with a status of 2xx. `quote` describes the response.
    pub(super) fn web_page(status: u16, quote: &str) -> Failure {
        let text = format!("a web page responded instead of the chat: {quote}");
        Failure { status, code: WEB_PAGE.to_owned(), ..text.into() }
    }

    /// Whether a chat's error lasts until a user acts. A gateway's page can end at any time.
    pub(super) fn is_final_for(&self, chat: &Answers) -> bool {
        self.code != WEB_PAGE && chat.is_final(self.status)
    }
}

/// Turns an error message into a failure with status 0, which means that the receiver sent no
/// response.
impl From<String> for Failure {
    fn from(text: String) -> Failure {
        Failure { text, ..Failure::default() }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        error.to_string().into()
    }
}
