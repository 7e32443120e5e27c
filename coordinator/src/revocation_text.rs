//! Reads the argument of a revocation in the forms that Probity and openssl print, such as
//! `Token/ID` in the audit log, or `serial=HEX`.
//!
//! The core would revoke such a text as an unknown name, and the credential would stay valid. So
//! the leader reads each request with this module, and the command uses it to find the token that
//! it reports on. The names of another authority can have spaces, so a label before a space counts
//! only before digits.

use probity_core::token_text::{REDACTED, find_quoted_id};

const SERIAL: &str = "serial";
const NAME: &str = "name";

/// Returns the `what` and the `kind` of a request without the label of a printed form. A text with
/// the kind `name` stays as it is, and no other given kind changes.
pub fn normalize(what: &str, kind: &str) -> (String, String) {
    if kind == NAME {
        return (what.to_owned(), kind.to_owned());
    }
    let text = unquote(what);
    let text = text.strip_suffix(REDACTED).and_then(|id| id.strip_suffix('.')).unwrap_or(text);
    let found = remove_label(text).or_else(|| Some((find_quoted_id(text)?, "")));
    let (what, implied) = found.unwrap_or_else(|| (text.to_owned(), ""));
    (what, if kind.is_empty() { implied } else { kind }.to_owned())
}

/// Returns the value after a known label, and the kind that this label implies.
fn remove_label(text: &str) -> Option<(String, &'static str)> {
    let (label, rest) = text.split_once(['/', '=', ':', ' '])?;
    let is_sentence = text[label.len()..].starts_with(' ');
    let value = unquote(rest);
    match unquote(label).to_ascii_lowercase().trim_end_matches('s') {
        "serial" if is_sentence => {
            // `openssl x509 -text` prints "Serial Number:".
            let digits = value.strip_prefix("Number:").map(str::trim);
            let digits = digits.or(is_hexadecimal(value).then_some(value))?;
            Some((digits.to_owned(), SERIAL))
        }
        "serial" => Some((value.to_owned(), SERIAL)),
        "certificate" if is_sentence => {
            // The audit log adds the roles, or the member that forwarded the request.
            let end = value.find(" (").or_else(|| value.find(" by way of "));
            let digits = &value[..end.unwrap_or(value.len())];
            is_hexadecimal(digits).then(|| (digits.to_owned(), SERIAL))
        }
        // These are followed by a name or by a serial number.
        "certificate" | "revocation" if !is_sentence => Some((value.to_owned(), "")),
        "name" | "prober" | "member" if !is_sentence => Some((value.to_owned(), NAME)),
        _ => None,
    }
}

/// Removes the space, the quotes and the brackets that are easily copied with a value.
fn unquote(text: &str) -> &str {
    let text = text.trim().trim_end_matches(',').trim_matches('"');
    text.strip_prefix('(').and_then(|inner| inner.strip_suffix(')')).unwrap_or(text)
}

fn is_hexadecimal(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b':')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_forms_lose_their_label() {
        let id = "t-1a2b3c4d";
        for (text, what, kind) in [
            ("Token/t-1a2b3c4d", id, ""),
            ("tokens/t-1a2b3c4d\n", id, ""),
            ("TOKEN/T-1A2B3C4D", id, ""),
            ("token t-1a2b3c4d", id, ""),
            ("token \"t-1a2b3c4d\"", id, ""),
            ("invitation t-1a2b3c4d", id, ""),
            ("token t-1a2b3c4d for anna (operator), valid until 2027-04-04T16:37:39Z", id, ""),
            ("t-1a2b3c4d  login  anna  operator", id, ""),
            ("`t-1a2b3c4d`.", id, ""),
            ("t-1a2b3c4d.[redacted]", id, ""),
            ("Token/t-1a2b3c4d-c", "t-1a2b3c4d-c", ""),
            ("serial=5F0C", "5F0C", SERIAL),
            ("serial=\"5f0c\"", "5f0c", SERIAL),
            ("\"serial\":\"5f0c\",", "5f0c", SERIAL),
            ("serial/5f0c", "5f0c", SERIAL),
            ("Serial Number:\n    5f:0c", "5f:0c", SERIAL),
            ("Serial Number: 4096 (0x1000)", "4096 (0x1000)", SERIAL),
            ("certificate 5f0c", "5f0c", SERIAL),
            ("certificate 5f0c (viewer, operator:shop)", "5f0c", SERIAL),
            ("certificate 5f0c by way of c2", "5f0c", SERIAL),
            ("(5f0c5f0c5f0c5f0c)", "5f0c5f0c5f0c5f0c", ""),
            ("Certificate/Anna", "Anna", ""),
            ("revocation/anna", "anna", ""),
            ("Prober/edge-1", "edge-1", NAME),
            ("member/c1", "c1", NAME),
        ] {
            assert_eq!(normalize(text, ""), (what.to_owned(), kind.to_owned()), "{text}");
        }
    }

    #[test]
    fn names_and_given_kinds_stay() {
        for name in [
            "T-12345678",
            "t-12345678.example.com",
            "Token Service",
            "Member Services",
            "ci/deploy",
            "CA:FE",
            "",
        ] {
            assert_eq!(normalize(name, ""), (name.to_owned(), String::new()));
        }
        assert_eq!(normalize("serial=5f", NAME).0, "serial=5f");
        assert_eq!(normalize("Token/t-1a2b3c4d", "invitation").1, "invitation");
    }
}
