//! Finds what a good answer will still contain tomorrow.
//!
//! A few seconds of looking do not show what changes daily. So this module trusts only what looks
//! like a name or a state of health, and leaves out numbers, dates and sentences.

use std::sync::LazyLock;

use probity_proto::text::is_active;
use regex::Regex;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A longer part of a title is a headline or a slogan.
const NAME_WORDS_MAX: usize = 4;
const NAME_BYTES_MAX: usize = 48;
const NAMES_MAX: usize = 6;
/// A larger JSON document is not a report of health.
const HEALTH_BYTES_MAX: usize = 64 << 10;
const HEALTH_KEYS: [&str; 5] = ["status", "health", "healthy", "ok", "state"];
const HEALTH_WORDS: [&str; 8] = ["ok", "up", "healthy", "pass", "pong", "alive", "ready", "true"];
const SICK_WORDS: [&str; 13] = [
    "down",
    "unhealthy",
    "fail",
    "failed",
    "failing",
    "failure",
    "error",
    "critical",
    "red",
    "unavailable",
    "out_of_service",
    "nok",
    "false",
];
/// A page with fewer letters says no more than "Loading the application".
const SHELL_LETTERS_MAX: usize = 30;
/// Titles that other sites and error pages have too.
const COMMON_TITLES: [&str; 6] = ["home", "index", "page", "welcome", "untitled", "document"];

static TITLE: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?is)<title(?:\s[^>]*)?>(.*?)</title"));
static SCRIPT: LazyLock<Regex> = LazyLock::new(|| pattern(r"(?i)<script[^>]*\ssrc\s*="));
/// All that a browser with scripts does not show as text.
static MARKUP: LazyLock<Regex> = LazyLock::new(|| {
    let hidden =
        ["script", "style", "noscript", "title"].map(|tag| format!("<{tag}.*?(</{tag}>|$)"));
    pattern(&format!("(?is){}|<!--.*?(-->|$)|<[^>]*(>|$)", hidden.join("|")))
});
/// What stands between the parts of a title.
static SEPARATOR: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"\s[-/~‹›→−]+\s|:+\s|[|｜–—·•»«()\[\]\r\n\t]"));
static DATED: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"(?ix) \b( \d\w* | v\d+ | \w*\d{3}\w* | (mon|tues|wednes|thurs|fri|satur|sun)day | today
        | morning | afternoon | evening | night | january | february | march | april | may | june
        | july | august | september | october | november | december )\b",
    )
});
/// An alert must not fire when such a page is repaired.
static BROKEN: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r"(?i)\b(error|maintenance|unavailable|not found|coming soon|just a moment)")
});

/// Each finds a page that has the name of the site, but is not the site: an error page, a
/// maintenance page, and the page of an expired domain. The words must end a part of the title, and
/// an error must also begin it, because a headline can have them too.
pub(crate) const WRONG_TITLES: [&str; 3] = [
    concat!(
        r"(?i)<title>([^<]*[-|:;–—·»›])?\s*([0-9]+ )?([a-z]+ )?",
        r"((server|database) error|service (temporarily )?unavailable)\s*([|:;<&(.!–—·]|- )"
    ),
    r"(?i)<title>[^<]*(down for|under) maintenance\s*([|:;<&(.!,–—·]|- )",
    r"(?i)<title>[^<]*(domain|[.][a-z]+) (is |may be )?for sale",
];

/// A pattern for a page that has one of the names as it was seen, or in its title in any case.
///
/// In another case, a short name is also a word of foreign pages. And "Acme" must not match the
/// title `acme.test` of a parked domain.
pub(crate) fn any_name(names: &[String]) -> String {
    let any = names.iter().map(|name| literal(name)).collect::<Vec<_>>().join("|");
    any_of(&any)
}

fn any_of(any: &str) -> String {
    format!("{any}|(?i)<title[^<]*[^<a-z0-9.-]({any})[^a-z0-9.-]")
}

/// A pattern for a text. Its references stay, and are escaped when they are filled in.
fn literal(text: &str) -> String {
    static REFERENCE: LazyLock<Regex> =
        LazyLock::new(|| pattern(r"\\\$\\\((target|captures|run)\\\.[^()]+\)"));
    let restore = |found: &regex::Captures<'_>| unescaped(&found[0]);
    REFERENCE.replace_all(&regex::escape(text), restore).into_owned()
}

fn unescaped(escaped: &str) -> String {
    Vec::from_iter(escaped.split(r"\\").map(|part| part.replace('\\', ""))).join(r"\")
}

/// A pattern for a body that is this text, apart from space around it.
pub(crate) fn whole_text(text: &str) -> String {
    format!(r"(?<equals>)\A\s*{}\s*\z", literal(text.trim()))
}

/// A pattern for a value that contains this text.
pub(crate) fn any_place(text: &str) -> String {
    format!("(?<contains>){}", literal(text))
}

/// Writes a pattern for a message. Those of this file become what they mean.
pub fn pattern_words(pattern: &str) -> String {
    if WRONG_TITLES.contains(&pattern) {
        return "the title of an error, maintenance or parking page".to_owned();
    }
    let whole = pattern.strip_prefix(r"(?<equals>)\A\s*").and_then(|p| p.strip_suffix(r"\s*\z"));
    if let Some(text) = whole {
        return format!("exactly {:?}", unescaped(text));
    }
    if let Some(text) = pattern.strip_prefix("(?<contains>)") {
        return format!("{:?}", unescaped(text));
    }
    let Some(names) = names_of(pattern) else {
        return format!("{pattern:?}");
    };
    let names = names.replace(r"\|", "\0");
    let quote = |name| format!("{:?}", unescaped(name).replace('\0', "|"));
    Vec::from_iter(names.split('|').map(quote)).join(" or ")
}

/// The alternatives of a pattern that [`any_name`] has made.
fn names_of(pattern: &str) -> Option<&str> {
    pattern.split("|(?i)<title").next().filter(|names| any_of(names) == pattern)
}

/// Whether a pattern stands for `title` or `errorPage`. These fields are stored and sent as
/// patterns, which probers of all releases can run.
pub fn is_title_pattern(pattern: &str) -> bool {
    WRONG_TITLES.contains(&pattern) || names_of(pattern).is_some()
}

/// The title of an HTML page, as it is written there.
pub fn page_title(page: &str) -> Option<&str> {
    Some(TITLE.captures(page)?.get(1)?.as_str())
}

/// The pieces of text that a browser shows of an HTML page, as they are written there.
pub fn page_texts(page: &str) -> impl Iterator<Item = &str> {
    MARKUP.split(page)
}

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("a valid pattern")
}

/// What a probe could expect of a body.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// Nothing: the body is empty, or was not read.
    #[default]
    Unknown,
    /// Only that the body is not empty.
    Bytes,
    /// The parts of a page's title that may be the name of its site.
    Names(Vec<String>),
    /// The title of the page says that something is wrong.
    ErrorPage,
    /// The whole body is a word such as `ok`.
    Word(String),
    /// Any JSON document.
    Json,
    /// A JSON document with this key and this value, such as `status` and `"ok"`.
    Health(String, Value),
    /// The whole body is a word such as `DOWN`.
    SickWord(String),
    /// Like `Health`, with a value such as `"DOWN"`.
    Sick(String, Value),
}

impl Content {
    /// Describes a decoded body.
    pub fn of(text: &str) -> Content {
        let text = text.trim_start_matches('\u{feff}').trim();
        if text.is_empty() {
            return Content::Unknown;
        }
        if is_healthy(text) {
            return Content::Word(text.to_owned());
        }
        if is_sick(text) {
            return Content::SickWord(text.to_owned());
        }
        if text.starts_with(['{', '['])
            && serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok()
        {
            return health(text).unwrap_or(Content::Json);
        }
        let Some(title) = TITLE.captures(text) else { return Content::Bytes };
        let title = html_escape::decode_html_entities(&title[1]).replace('\u{a0}', " ");
        if BROKEN.is_match(&title) {
            return Content::ErrorPage;
        }
        Content::Names(names(&title))
    }

    /// What two answers have in common.
    pub(super) fn shared_with(self, other: &Content) -> Content {
        use Content::{Bytes, Health, Json, Names, Sick, SickWord, Unknown, Word};
        match (self, other) {
            (same, _) if same == *other => same,
            (Unknown, _) | (_, Unknown) => Unknown,
            (good @ Health(..), Sick(..)) | (good @ Word(_), SickWord(_)) => good,
            (Sick(..), Health(..)) | (SickWord(_), Word(_)) => other.clone(),
            (Json | Health(..) | Sick(..), Json | Health(..) | Sick(..)) => Json,
            (Names(mut names), Names(others)) => {
                names.retain(|name| others.contains(name));
                Names(names)
            }
            _ => Bytes,
        }
    }
}

/// Whether a page has almost no text until its script has run.
pub fn is_only_script(page: &str) -> bool {
    let mut letters = MARKUP.split(page).flat_map(str::chars).filter(|c| c.is_alphanumeric());
    SCRIPT.is_match(page) && letters.nth(SHELL_LETTERS_MAX).is_none()
}

fn is_sick(text: &str) -> bool {
    SICK_WORDS.iter().any(|word| word.eq_ignore_ascii_case(text))
}

fn is_healthy(text: &str) -> bool {
    HEALTH_WORDS.iter().any(|word| word.eq_ignore_ascii_case(text))
}

fn health(text: &str) -> Option<Content> {
    if text.len() > HEALTH_BYTES_MAX {
        return None;
    }
    let document = crate::json::parse(text.as_bytes()).ok()?;
    let is_bad = |key: &&str| document[key] == false || document[key].as_str().is_some_and(is_sick);
    if let Some(key) = HEALTH_KEYS.into_iter().find(is_bad) {
        return Some(Content::Sick(key.to_owned(), document[key].clone()));
    }
    let is_good =
        |key: &&str| document[key] == true || document[key].as_str().is_some_and(is_healthy);
    let key = HEALTH_KEYS.into_iter().find(is_good)?;
    Some(Content::Health(key.to_owned(), document[key].clone()))
}

/// The parts of a title, if one of them looks like a name. None is left out, because a short
/// headline can stand beside a long name.
fn names(title: &str) -> Vec<String> {
    let is_common = |part: &str| COMMON_TITLES.iter().any(|word| word.eq_ignore_ascii_case(part));
    let parts = SEPARATOR.split(title);
    let parts = Vec::from_iter(parts.map(|part| Vec::from_iter(part.split_whitespace()).join(" ")));
    let parts = parts.iter().map(String::as_str);
    let parts = parts.filter(|part| part.contains(char::is_alphabetic) && !is_common(part));
    let parts: Vec<&str> = parts.take(NAMES_MAX + 1).collect();
    if parts.len() > NAMES_MAX || !parts.iter().all(is_searchable) || !parts.iter().any(is_name) {
        return Vec::new();
    }
    parts.iter().map(|part| part.chars().take(NAME_BYTES_MAX).collect()).collect()
}

fn is_searchable(part: &&str) -> bool {
    part.len() >= 3 && !part.contains(|c| is_active(c) || c == char::REPLACEMENT_CHARACTER)
}

fn is_name(part: &&str) -> bool {
    part.len() <= NAME_BYTES_MAX
        && part.split_whitespace().count() <= NAME_WORDS_MAX
        && !DATED.is_match(part)
        && !is_sentence(part)
}

/// "Storm hits coast" is a sentence, and "Bank of England" is not.
fn is_sentence(part: &str) -> bool {
    let last_word = part.split_whitespace().next_back().unwrap_or_default();
    part.starts_with(char::is_uppercase) && last_word.starts_with(char::is_lowercase)
}

/// The name that is also a label of the host, as "Example" is of `shop.example.com`.
pub(super) fn name_of_host<'n>(names: &'n [String], host: &str) -> Option<&'n String> {
    let letters = |text: &str| text.to_lowercase().replace(|c: char| !c.is_alphanumeric(), "");
    names.iter().find(|name| host.split('.').any(|label| letters(label) == letters(name)))
}
