//! Escapes the values of a template, so that a text from a target stays text.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

/// The syntax of the document into which a template writes its values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Escaping {
    /// Plain text.
    None,
    /// The inside of a JSON string.
    Json,
    /// XML or HTML.
    Xml,
    /// A value of a form.
    Form,
}

impl Escaping {
    /// Returns the escaping for a content type, such as `application/json; charset=utf-8`.
    pub fn of(content_type: &str) -> Result<Escaping, String> {
        let is_header = content_type.chars().all(|c| matches!(c, ' '..='~'));
        let name = content_type.split(';').next().filter(|_| is_header).unwrap_or_default();
        match name.trim().to_ascii_lowercase().as_str() {
            "text/plain" => Ok(Escaping::None),
            "application/x-www-form-urlencoded" => Ok(Escaping::Form),
            name if name == "application/json" || name.ends_with("+json") => Ok(Escaping::Json),
            "application/xml" | "text/xml" | "text/html" => Ok(Escaping::Xml),
            name if name.ends_with("+xml") => Ok(Escaping::Xml),
            _ => Err(format!(
                "values cannot be escaped for {content_type:?}: expected application/json, \
                 application/x-www-form-urlencoded, application/xml, text/html or text/plain"
            )),
        }
    }

    /// Escapes a value.
    pub fn apply(self, text: &str) -> String {
        match self {
            Escaping::None => text.to_owned(),
            Escaping::Json => {
                let quoted = serde_json::Value::from(text).to_string();
                quoted[1..quoted.len() - 1].to_owned()
            }
            Escaping::Xml => {
                html_escape::encode_quoted_attribute(text).replace(is_not_xml, "\u{fffd}")
            }
            Escaping::Form => utf8_percent_encode(text, NON_ALPHANUMERIC).to_string(),
        }
    }

    /// Checks that a JSON document is valid.
    pub(super) fn check(self, document: &str) -> Result<(), String> {
        match self {
            Escaping::Json => serde_json::from_str::<serde_json::Value>(document)
                .map(drop)
                .map_err(|error| format!("the body is not JSON: {error}")),
            Escaping::None | Escaping::Xml | Escaping::Form => Ok(()),
        }
    }
}

/// Whether XML 1.0 forbids a character, even as a reference.
fn is_not_xml(c: char) -> bool {
    c < ' ' && !matches!(c, '\t' | '\n' | '\r') || matches!(c, '\u{fffe}' | '\u{ffff}')
}

/// Puts an invisible space after each `@`, which stops a mention such as `@all`.
pub(super) fn no_mentions(text: &str) -> String {
    text.replace('@', "@\u{200b}")
}

/// Escapes a text for the Markdown of chat services. Discord takes a backslash in a URL as a part
/// of the link, so a URL stands between `<` and `>` instead, where it shows its own address.
pub(super) fn markdown(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(c) = rest.chars().next() {
        if let Some(url) = leading_url(rest) {
            let encoded = url.replace('@', "%40").replace('(', "%28").replace(')', "%29");
            escaped.extend(["<", &encoded, ">"]);
            rest = &rest[url.len()..];
            continue;
        }
        if r"\`*_~|[]()<>#-!$".contains(c) {
            escaped.push('\\');
        }
        escaped.push(c);
        rest = &rest[c.len_utf8()..];
    }
    no_mentions(&escaped)
}

/// The URL at the start of a text, without the punctuation of its sentence.
fn leading_url(text: &str) -> Option<&str> {
    if !text.starts_with("http://") && !text.starts_with("https://") {
        return None;
    }
    let word = text.split(|c: char| c.is_whitespace() || "<>|`\"\\".contains(c)).next()?;
    let marks = if word.contains('(') { ".,:;!?" } else { ".,:;!?)" };
    Some(word.trim_end_matches(|c| marks.contains(c)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::template::{render, render_body, try_body};

    #[test]
    fn values_are_escaped_for_the_content_type() {
        let values = json!({"summary": "a\"<b>&c=\\\n\u{e9}"});
        for (content_type, template, body) in [
            ("application/json", r#"["{{ summary }}"]"#, "[\"a\\\"<b>&c=\\\\\\n\u{e9}\"]"),
            ("text/xml", "<a>{{ summary }}</a>", "<a>a&quot;&lt;b&gt;&amp;c=\\\n\u{e9}</a>"),
            (
                "application/x-www-form-urlencoded",
                "a={{ summary }}&b=1",
                "a=a%22%3Cb%3E%26c%3D%5C%0A%C3%A9&b=1",
            ),
            ("Text/Plain; charset=utf-8", "{{ summary }}", "a\"<b>&c=\\\n\u{e9}"),
        ] {
            assert_eq!(render_body(template, content_type, &values).as_deref(), Ok(body));
        }
    }

    #[test]
    fn characters_that_xml_forbids_are_replaced() {
        let body = render_body("{{ summary }}", "text/xml", &json!({"summary": "a\u{ffff}\u{1}"}));
        assert_eq!(body.as_deref(), Ok("a\u{fffd}\u{fffd}"));
    }

    #[test]
    fn body_that_is_not_json_is_found_before_an_alert() {
        let only_resolved = r#"["a"{% if status == "resolved" %},{% endif %}]"#;
        for template in [r#"{"a": {{ summary }} }"#, only_resolved] {
            let error = try_body(template, "application/json");
            assert!(error.is_some_and(|error| error.contains("not JSON")), "{template}");
        }
        assert_eq!(try_body(r#"{"a": "{{ summary }}"}"#, "application/json"), None);
    }

    #[test]
    fn markdown_filter_stops_links_and_mentions() {
        let text = render("{{ summary | markdown }}", &json!({"summary": "[a](b) @all <@1>"}));
        assert_eq!(text.as_deref(), Ok("\\[a\\]\\(b\\) @\u{200b}all \\<@\u{200b}1\\>"));
    }

    #[test]
    fn repeated_escaping_cannot_fill_the_memory() {
        let template = format!("{{{{ summary{} }}}}", " | markdown".repeat(23));
        let text = render(&template, &json!({"summary": "*".repeat(1_000)}));
        assert!(text.is_err_and(|error| error.contains("too long")));
    }
}
