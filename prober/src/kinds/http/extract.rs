//! Takes the value of a capture from a response. A value from HTML is decoded as by a browser.

use probity_proto::v1::{Capture, Reason};
use serde_json::Value;

use super::assert;
use super::page::Page;
use super::step::Answer;
use crate::run::Failure;
use crate::run::capture::Captured;
use crate::run::patterns::{Patterns, to_utf8};

pub(super) fn capture(
    patterns: &Patterns,
    capture: &Capture,
    answer: &Answer,
) -> Result<Captured, Failure> {
    let missing = |what: String| {
        Failure::new(
            Reason::CaptureMissing,
            format!("nothing to capture as {:?}: {what}", capture.name),
        )
    };
    let page = Page::new(&answer.headers, &answer.body);
    let values = if !capture.json_path.is_empty() {
        let document = probity_resources::json::parse(assert::without_bom(page.data()))
            .map_err(|e| missing(format!("the body is not JSON: {e}")))?;
        let path = patterns.path(&capture.json_path)?;
        let found =
            path.query(&document).map_err(|e| missing(format!("{} {e}", capture.json_path)))?;
        let first = found
            .first()
            .ok_or_else(|| missing(format!("{} selects nothing", capture.json_path)))?;
        vec![(*first).clone()]
    } else if !capture.header.is_empty() {
        let all = answer.headers.get_all(&capture.header).iter();
        let mut all: Vec<Value> =
            all.map(|value| String::from_utf8_lossy(value.as_bytes()).into()).collect();
        if capture.header.eq_ignore_ascii_case("set-cookie") {
            all.extend(answer.redirect_cookies.iter().cloned().map(Value::String));
        }
        all
    } else {
        vec![Value::Null]
    };
    let first = values.first().ok_or_else(|| missing(format!("no header {:?}", capture.header)))?;
    if capture.pattern.is_empty() {
        return Ok(first.clone().into());
    }
    let pattern = patterns.regex(&capture.pattern)?;
    let search = |text: &[u8], is_html: bool| {
        let found = pattern.captures(text)?;
        let found = found.get(1).or(found.get(0))?;
        let written = String::from_utf8_lossy(found.as_bytes());
        // A browser decodes neither a piece of markup nor a script as a whole.
        let has_entities = is_html && written.contains('&') && !written.contains('<');
        if !has_entities || is_in_script(&text[..found.start()]) {
            return Some(Value::from(written).into());
        }
        let value = html_escape::decode_html_entities(&written).into();
        Some(Captured { value, in_html: Some(written.into_owned()) })
    };
    let found = values.iter().find_map(|value| match value {
        Value::Null => search(&to_utf8(page.data()), page.is_html())
            .or_else(|| search(page.bytes, page.is_html())),
        Value::String(text) => search(text.as_bytes(), false),
        other => search(other.to_string().as_bytes(), false),
    });
    found.ok_or_else(|| missing(format!("{:?} does not match", capture.pattern)))
}

/// Whether the text after this start of a page is the content of a script.
fn is_in_script(start: &[u8]) -> bool {
    let last = |tag: &[u8]| start.windows(tag.len()).rposition(|at| at.eq_ignore_ascii_case(tag));
    last(b"<script").is_some_and(|at| start[at..].contains(&b'>') && last(b"</script") < Some(at))
}
