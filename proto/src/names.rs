//! Defines which names are valid. There are two kinds of names.
//!
//! A [`Name`] identifies something that operators create, such as a namespace, a resource, an alert
//! rule or a scenario step. It is a DNS label, so keys, paths, labels and file names can contain it
//! without escaping. Hosts and people are identified by the common name in their certificate, and
//! [`check_party`] validates these names.
//!
//! Code validates every name that it receives from a file, a message or a certificate. Each cluster
//! member validates names again when it applies a command, because the leader may be a different
//! version of Probity that accepts different names.

use std::fmt;
use std::ops::Deref;

/// Limit for the bytes of a name. A DNS label has the same limit (RFC 1035). The common name of a
/// certificate can have one byte more (RFC 5280).
pub const NAME_BYTES_MAX: usize = 63;
/// Limit for the bytes of a target's key, which is often a URL.
pub const TARGET_KEY_BYTES_MAX: usize = 1_024;
/// Limit for the number of labels of a resource, a prober or a target.
pub const LABELS_MAX: usize = 200;
/// The longest value of a label, in bytes.
pub const LABEL_BYTES_MAX: usize = 1_024;
/// Limit for the characters of a display name.
pub const DISPLAY_NAME_CHARS_MAX: usize = 100;
/// Probers with the same value of this label share one machine, whatever their zones are.
pub const HOST_LABEL: &str = "host";
/// Limit for the bytes of a request id. A UUID has 36.
pub const REQUEST_ID_BYTES_MAX: usize = 128;
/// The maximum number of characters that an error message quotes from an invalid name.
const SHOWN_CHARS: usize = 64;

/// A valid name for a namespace, a resource, an alert rule or a scenario step.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(String);

impl Name {
    /// Converts `text` to a `Name`. If the text is not a valid name, the error message tells the
    /// user which length and characters are allowed.
    pub fn parse(text: &str) -> Result<Name, String> {
        Name::check(text).map(|()| Name(text.to_owned()))
    }

    /// Checks a name without copying it.
    pub fn check(text: &str) -> Result<(), String> {
        let fine = (1..=NAME_BYTES_MAX).contains(&text.len())
            && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
            && !text.starts_with('-')
            && !text.ends_with('-');
        if fine {
            Ok(())
        } else {
            Err(format!(
                "{} is not a name (expected 1 to {NAME_BYTES_MAX} of a-z, 0-9 and -, no - at the \
                 ends)",
                shown(text)
            ))
        }
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl Deref for Name {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<Name> for String {
    fn from(name: Name) -> String {
        name.0
    }
}

/// Checks that `text` is a valid name for a prober, a coordinator, a person or a program. If not,
/// returns a message that says which names are valid.
pub fn check_party(text: &str) -> Result<(), String> {
    let fine = (1..=NAME_BYTES_MAX).contains(&text.len())
        && !text.starts_with('.')
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-._@".contains(&b));
    if fine {
        Ok(())
    } else {
        Err(format!(
            "{} is not a name of a host or user (expected 1 to {NAME_BYTES_MAX} letters, digits, \
             -, ., _ and @, no . at the start)",
            shown(text)
        ))
    }
}

/// Checks the key of a target. Keys come from an inventory and can be any printable text.
pub fn target_key(text: &str) -> Result<(), String> {
    if text.is_empty() || text.len() > TARGET_KEY_BYTES_MAX {
        return Err(format!(
            "the key of a target has {} bytes (expected 1 to {TARGET_KEY_BYTES_MAX})",
            text.len()
        ));
    }
    match text.chars().find(|c| c.is_control()) {
        Some(c) => Err(format!(
            "the key {} of a target has the control character U+{:04X} (expected none)",
            shown(text),
            c as u32
        )),
        None => Ok(()),
    }
}

/// Checks that a request id is not too long, and has only visible ASCII characters. An empty text
/// is valid: it means that the request has no id.
pub fn request_id(text: &str) -> Result<(), String> {
    if text.len() <= REQUEST_ID_BYTES_MAX && text.bytes().all(|b| b.is_ascii_graphic()) {
        Ok(())
    } else {
        Err(format!(
            "{} is not a request id (expected at most {REQUEST_ID_BYTES_MAX} visible ASCII \
             characters)",
            shown(text)
        ))
    }
}

/// Formats an invalid name for an error message: quoted, escaped and shortened.
fn shown(text: &str) -> String {
    match text.char_indices().nth(SHOWN_CHARS) {
        None => format!("{text:?}"),
        Some((end, _)) => format!("{:?}... ({} bytes)", &text[..end], text.len()),
    }
}

/// The annotation with which the Kubernetes operator marks its resources.
pub const OWNER: &str = "probity.dev/owner";

/// Separates the secret from the server in the name of a grant.
pub const GRANT_SEPARATOR: char = '@';

/// The name of the grants of a secret for one server.
pub fn of_grant(secret: &str, server: &str) -> String {
    if server.is_empty() { secret.to_owned() } else { format!("{secret}{GRANT_SEPARATOR}{server}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_dns_labels() {
        let longest = "a".repeat(NAME_BYTES_MAX);
        for good in ["a", "shop", "eu-1", "9", &longest] {
            assert_eq!(Name::parse(good).as_deref(), Ok(good));
        }
        let too_long = "a".repeat(NAME_BYTES_MAX + 1);
        for bad in ["", "a/b", "a\0", "Shop", "-a", "a-", "a.b", "a b", "a\u{1f}b", "ä", &too_long]
        {
            assert!(Name::parse(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn hosts_and_people_have_names_of_certificates() {
        for good in ["edge-3", "EDGE_3.eu.example.com", "anna@example.com", "9"] {
            assert_eq!(check_party(good), Ok(()), "{good}");
        }
        let too_long = "a".repeat(NAME_BYTES_MAX + 1);
        for bad in ["", ".", "..", "../x", "a/b", "a b", "a\u{1b}[31m", "a\0", "é", &too_long] {
            assert!(check_party(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn keys_of_targets_can_be_shown() {
        for good in ["s1", "https://shop.example.com/a?b=c", "Köln, Dom", "a/b/c"] {
            assert_eq!(target_key(good), Ok(()), "{good}");
        }
        let too_long = "a".repeat(TARGET_KEY_BYTES_MAX + 1);
        for bad in ["", "a\u{1b}]0;x\u{7}", "a\nb", "a\u{1f}b", "a\u{9b}31m", &too_long] {
            assert!(target_key(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn errors_repeat_a_bounded_part_of_a_wrong_name() {
        let said = Name::parse(&"\u{1b}x".repeat(50_000)).expect_err("too long");
        assert!(said.len() < 1_000 && !said.contains('\u{1b}'), "{said}");
        assert!(said.contains("100000 bytes"), "{said}");
        assert!(request_id(&"x".repeat(100_000)).expect_err("too long").len() < 1_000);
        assert_eq!((request_id(""), request_id("r-1:2")), (Ok(()), Ok(())));
    }
}
