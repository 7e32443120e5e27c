//! Reads a body as the text that a browser would show.
//!
//! The charset comes from a byte order mark, from `Content-Type`, or from the document's start, in
//! this order. Searches also try the bytes as they are, because servers declare wrong charsets.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::sync::LazyLock;

use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};
use http::HeaderMap;
use http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use memchr::memmem;
use probity_resources::proposal::{is_title_pattern, page_title};
use regex::bytes::Regex;

use super::coding;
use super::http1::list_items;
use crate::run::excerpt;
use crate::run::patterns::{is_match, to_utf8};

/// The standard asks for 1,024 bytes, but browsers find a later declaration too.
const DECLARATION_BYTES_MAX: usize = 8 << 10;

static IN_HEADER: LazyLock<Regex> = LazyLock::new(|| label_after(r";\s*charset"));
static IN_DOCUMENT: LazyLock<Regex> = LazyLock::new(|| {
    label_after(r"(?s:<!--.*?-->)|(?:<meta\s[^>]*?charset|^<\?xml\s[^>]*?encoding)")
});

fn label_after(start: &str) -> Regex {
    Regex::new(&format!(r#"(?i-u){start}\s*=\s*["']?([\w.:-]+)"#)).expect("a valid pattern")
}

/// A decompressed body. It is decoded only when a search needs that.
pub(crate) struct Page<'a> {
    headers: &'a HeaderMap,
    pub(super) bytes: &'a [u8],
    text: OnceCell<Cow<'a, [u8]>>,
}

impl<'a> Page<'a> {
    pub(crate) fn new(headers: &'a HeaderMap, bytes: &'a [u8]) -> Page<'a> {
        Page { headers, bytes, text: OnceCell::new() }
    }

    fn content_type(&self) -> &[u8] {
        self.headers.get_all(CONTENT_TYPE).iter().next_back().map_or(&[], |value| value.as_bytes())
    }

    pub(super) fn is_html(&self) -> bool {
        memmem::find(&self.content_type().to_ascii_lowercase(), b"html").is_some()
    }

    fn declared(&self) -> Option<&'static Encoding> {
        let find = |pattern: &Regex, text: &[u8]| {
            let mut labels = pattern.captures_iter(text).filter_map(|found| found.get(1));
            labels.find_map(|label| Encoding::for_label_no_replacement(label.as_bytes()))
        };
        let start = &self.bytes[..self.bytes.len().min(DECLARATION_BYTES_MAX)];
        Encoding::for_bom(self.bytes)
            .map(|(encoding, _)| encoding)
            .or_else(|| find(&IN_HEADER, self.content_type()))
            // A declaration that could be read as ASCII is not in UTF-16, whatever it says.
            .or_else(|| find(&IN_DOCUMENT, start).map(Encoding::output_encoding))
    }

    /// The body in UTF-8.
    pub(crate) fn text(&self) -> &[u8] {
        self.text.get_or_init(|| {
            let encoding = match self.declared() {
                Some(encoding) if encoding != UTF_8 => encoding,
                None if !self.is_mostly_utf8() => WINDOWS_1252,
                Some(_) | None => return to_utf8(self.bytes),
            };
            match encoding.decode_with_bom_removal(self.bytes).0 {
                Cow::Borrowed(text) => Cow::Borrowed(text.as_bytes()),
                Cow::Owned(text) => Cow::Owned(text.into_bytes()),
            }
        })
    }

    /// The body from which values are taken. Valid UTF-8 is hardly ever meant as something else.
    pub(super) fn data(&self) -> &[u8] {
        let is_utf8 =
            str::from_utf8(self.bytes).is_ok() && memchr::memchr2(0, 0x1b, self.bytes).is_none();
        if is_utf8 || self.declared().is_none_or(|encoding| encoding == UTF_8) {
            return self.bytes;
        }
        self.text()
    }

    fn is_mostly_utf8(&self) -> bool {
        if str::from_utf8(self.bytes).is_ok() {
            return true;
        }
        let balance = self.bytes.utf8_chunks().map(|chunk| {
            let valid = chunk.valid().chars().filter(|c| !c.is_ascii()).count();
            valid as i64 - chunk.invalid().len() as i64
        });
        balance.sum::<i64>() >= 0
    }

    /// Whether `finds` accepts an HTML page with `é` for `&eacute;`. A search for markup must not
    /// find text that the page has escaped.
    fn shows(&self, wanted: &str, finds: impl Fn(&[u8]) -> bool) -> bool {
        if !self.is_html() || wanted.contains(['<', '>', '=']) {
            return false;
        }
        let text = String::from_utf8_lossy(self.text());
        finds(html_escape::decode_html_entities(&text).replace('\u{a0}', " ").as_bytes())
    }

    pub(super) fn contains(&self, wanted: &str) -> bool {
        let finds = |body: &[u8]| memmem::find(body, wanted.as_bytes()).is_some();
        finds(self.bytes)
            || finds(self.text())
            || !wanted.is_ascii() && finds(&to_utf8(self.bytes))
            || self.shows(wanted, finds)
    }

    pub(super) fn matches(&self, pattern: &Regex) -> bool {
        let finds = |body: &[u8]| body != self.bytes && pattern.is_match(body);
        is_match(pattern, self.bytes)
            || finds(self.text())
            || self.shows(pattern.as_str(), finds)
            || self.title_matches(pattern)
    }

    /// Whether the pattern of `title` or `errorPage` matches the title that a browser shows.
    fn title_matches(&self, pattern: &Regex) -> bool {
        if !is_title_pattern(pattern.as_str()) {
            return false;
        }
        let text = String::from_utf8_lossy(self.text());
        let Some(title) = page_title(&text) else { return false };
        pattern.is_match(format!("<title>{}</title>", excerpt::decoded(title)).as_bytes())
    }

    /// Says why the page may have `wanted` although a search does not find it.
    pub(super) fn doubt(&self, wanted: &str) -> Option<String> {
        if self.is_mostly_utf8() {
            return None;
        }
        for name in list_items(self.headers, CONTENT_ENCODING) {
            let name = String::from_utf8_lossy(name).to_ascii_lowercase();
            let is_plain = matches!(name.as_str(), "" | "identity" | "none")
                || Encoding::for_label(name.as_bytes()).is_some();
            if !is_plain && !coding::KNOWN.contains(&name.as_str()) {
                return Some(format!("its content coding {name:?} is unknown"));
            }
        }
        let (.., is_beyond_latin) = WINDOWS_1252.encode(wanted);
        if self.declared().is_none()
            && (is_beyond_latin || IN_HEADER.is_match(self.content_type()) && !wanted.is_ascii())
        {
            return Some("it is not UTF-8, and declares no known charset".to_owned());
        }
        None
    }
}
