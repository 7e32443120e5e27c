//! The error for a failure that callers only report, such as an unreadable file.
//!
//! An [`Error`] keeps its source. Unlike the error of `anyhow`, it always displays its causes too,
//! because most of these errors end as one line in a status, a notification or a response. A
//! failure on which a caller decides has a type of its own.

use std::error::Error as StdError;
use std::fmt;
use std::sync::Arc;

type Source = Box<dyn StdError + Send + Sync>;

/// A complete message, and the error that caused it.
#[derive(Clone)]
pub struct Error {
    message: String,
    source: Option<Arc<dyn StdError + Send + Sync>>,
}

impl Error {
    /// Creates an error whose message already describes `source`.
    pub fn new(message: impl Into<String>, source: impl Into<Source>) -> Error {
        Error { message: message.into(), source: Some(source.into().into()) }
    }

    /// Creates an error with the message of `source`.
    pub fn from_source(source: impl Into<Source>) -> Error {
        let source = source.into();
        Error::new(source.to_string(), source)
    }
}

impl From<String> for Error {
    fn from(message: String) -> Error {
        Error { message, source: None }
    }
}

impl From<&str> for Error {
    fn from(message: &str) -> Error {
        message.to_owned().into()
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// Shows only the message. A source can contain a secret that the message leaves out.
impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.message, f)
    }
}

/// Compares the messages, because a source cannot be compared.
impl PartialEq for Error {
    fn eq(&self, other: &Error) -> bool {
        self.message == other.message
    }
}

impl StdError for Error {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        Some(self.source.as_deref()?)
    }
}

/// Adds to an error what has failed.
pub trait Context<T> {
    /// Replaces an error with `WHAT: ERROR`, and keeps it as the source.
    fn context(self, what: impl fmt::Display) -> Result<T, Error>;
}

impl<T, E: Into<Source>> Context<T> for Result<T, E> {
    fn context(self, what: impl fmt::Display) -> Result<T, Error> {
        self.map_err(|error| {
            let source = error.into();
            Error::new(format!("{what}: {source}"), source)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn message_has_each_cause_once_and_the_source_keeps_its_type() {
        let read: io::Result<()> = Err(io::Error::new(io::ErrorKind::NotFound, "no such file"));

        let error = read.context("cannot read a").context("receiver b").unwrap_err();

        assert_eq!(error.to_string(), "receiver b: cannot read a: no such file");
        let root = error.source().and_then(StdError::source).unwrap();
        assert_eq!(root.downcast_ref::<io::Error>().unwrap().kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn formatting_never_shows_the_source() {
        let error = Error::new("the request failed", "https://chat.test/secret");

        assert_eq!(format!("{error} {error:#} {error:?}").matches("secret").count(), 0);
    }
}
