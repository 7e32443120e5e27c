//! Shows the text of a news item with its lines and links. There is no markup: a link is a web
//! address that is written out, so readers always see where it leads.

use maud::{Html, html};
use probity_proto::text::is_active;

use crate::ui::words::text;

pub(super) fn with_links(written: &str) -> Html {
    let mut parts = Vec::new();
    for (number, mut rest) in written.trim().lines().enumerate() {
        parts.push(html! { @if number > 0 { br; } });
        while let Some((before, url, after)) = first_link(rest) {
            parts.push(html! {
                (text(before)) a href=(url) rel="nofollow noreferrer" target="_top" { (url) }
            });
            rest = after;
        }
        parts.push(html! { (text(rest)) });
    }
    html! { @for part in parts { (part) } }
}

/// Splits a line around its first web address.
fn first_link(line: &str) -> Option<(&str, &str, &str)> {
    line.match_indices("http").find_map(|(start, _)| {
        let (before, rest) = line.split_at(start);
        let ends = |c: char| c.is_whitespace() || is_active(c) || "<>\"“”".contains(c);
        let url = without_punctuation(rest.split(ends).next()?);
        let host = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"))?;
        host.starts_with(char::is_alphanumeric).then(|| (before, url, &rest[url.len()..]))
    })
}

/// A closing bracket belongs to an address only if that also has an opening one.
fn without_punctuation(url: &str) -> &str {
    let has_bracket = url.contains('(');
    url.trim_end_matches(|c| ".,;:!?'’]".contains(c) || c == ')' && !has_bracket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_and_web_addresses_are_kept_and_all_else_stays_text() {
        let link =
            |url| format!(r#"<a href="{url}" rel="nofollow noreferrer" target="_top">{url}</a>"#);
        for (written, shown) in [
            ("a\r\n\n<b>\n", "a<br><br>&lt;b&gt;".to_owned()),
            ("(see https://a.test/?b&c).", format!("(see {}).", link("https://a.test/?b&amp;c"))),
            ("http://a.test/b_(c), d", format!("{}, d", link("http://a.test/b_(c)"))),
            ("https://a.test\"b", format!("{}&quot;b", link("https://a.test"))),
            ("javascript:a() https:// http", "javascript:a() https:// http".to_owned()),
        ] {
            assert_eq!(with_links(written).into_string(), shown);
        }
    }
}
