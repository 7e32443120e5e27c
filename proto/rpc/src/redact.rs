//! Hides secrets in the texts of runs, notifications and target discoveries, and in every line of
//! the log (rule R11).
//!
//! A target can send a credential back, and an error message then quotes it. So each run adds the
//! secrets that it uses to a [`Redactor`], which hides them in its messages.
//!
//! A run hides only its own secrets. Otherwise, an attacker could guess another namespace's secret,
//! make a target send the guess, and see whether the run's message hides it. The process's log is
//! different: there, [`LogWriter`] hides all recently used secrets, because libraries log whole
//! requests.
//!
//! A secret is found in all common encodings (see `forms`), even if some of its characters are
//! escaped (see `unescape`). Fragments ("parts") of at least `PART_BYTES` bytes are found too,
//! because messages truncate long values.
//!
//! Both then pass the text to `probity_proto::credentials`, which finds credentials by syntax.
//!
//! Crates such as `secrecy` do not solve this problem. They keep a program from printing a secret
//! by mistake, but do not find secrets in text that comes from other systems.

mod forms;
mod unescape;

use std::borrow::Cow;
use std::collections::HashMap;
use std::io::{self, Write};
use std::ops::Range;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};

use forms::{PART_BYTES, fold, grams};
pub use probity_proto::credentials::HIDDEN;
use probity_proto::credentials::{self, Scope};

/// A secret of up to this many bytes counts as short. A short secret can occur in ordinary words,
/// as `ok` does in `look`. So it is redacted only where a message seems to quote it:
///
/// - as the whole message
/// - as the last word in quotes, as in `"Bearer ok"`
/// - directly before the `...` that ends a truncated value
const SHORT_BYTES_MAX: usize = 3;
/// How many secrets the process remembers, so that it can hide them in its log. It forgets the
/// least recently used secret first.
///
/// The process may remember fewer secrets if they are long. It stores a hash for each fragment of a
/// secret, and `KNOWN_PARTS_MAX` limits these hashes to 16 MiB.
const KNOWN_MAX: usize = 1_024;
const KNOWN_PARTS_MAX: usize = 4 << 20;
/// The markers at the end of a truncated text.
const CUTS: [&[u8]; 2] = [b"...", "\u{2026}".as_bytes()];

/// The search patterns for one secret. They are computed once, and then used to find the secret in
/// texts that must be redacted.
struct Secret {
    /// The sorted hashes of the secret's fragments. A fragment is any [`PART_BYTES`] consecutive
    /// bytes.
    ///
    /// A lookup first asks `classes`, a Bloom filter of 4,096 bits that quickly rules out hashes
    /// that are not in this list.
    parts: Vec<u32>,
    classes: [u64; 64],
    /// The forms of the secret (plain, base64 and so on) that are shorter than [`PART_BYTES`]. They
    /// are too short to split into fragments, so the search looks for each complete form.
    whole: Vec<Vec<u8>>,
    /// The first few bytes of each form of the secret (plain, base64 and so on). They are used to
    /// find the secret in a truncated message, such as `hunt...` for `hunter2`.
    beginnings: Vec<Vec<u8>>,
}

impl Secret {
    fn new(value: &str) -> Secret {
        let mut secret = Secret {
            parts: Vec::new(),
            classes: [0; 64],
            whole: Vec::new(),
            beginnings: Vec::new(),
        };
        for form in forms::of(value) {
            if form.len() < PART_BYTES {
                secret.whole.push(form.clone());
            }
            secret.parts.extend(grams(&form).map(|(_, hash)| hash));
            secret.beginnings.push(form[..form.len().min(PART_BYTES)].to_vec());
        }
        secret.parts.sort_unstable();
        secret.parts.dedup();
        secret.beginnings.sort_unstable();
        secret.beginnings.dedup();
        for hash in &secret.parts {
            secret.classes[(hash >> 26) as usize] |= 1 << (hash >> 20 & 63);
        }
        secret
    }

    fn has_part(&self, hash: u32) -> bool {
        self.classes[(hash >> 26) as usize] >> (hash >> 20 & 63) & 1 == 1
            && self.parts.binary_search(&hash).is_ok()
    }

    /// Finds this secret in `text`, and adds the range of each match to `found`. The caller
    /// prepares the other arguments:
    ///
    /// - `text` is normalised with `forms::fold`, so that case is ignored.
    /// - `grams` lists the 8-byte fragments of `text`, each as a position and a hash.
    /// - `cuts` lists the positions of `...` markers, where a value may have been truncated.
    fn mark(
        &self,
        text: &[u8],
        grams: &[(usize, u32)],
        cuts: &[usize],
        found: &mut Vec<Range<usize>>,
    ) {
        let parts = grams.iter().filter(|(_, hash)| self.has_part(*hash));
        found.extend(parts.map(|(at, _)| *at..at + PART_BYTES));
        for form in &self.whole {
            let places = text.windows(form.len()).enumerate().filter(|(_, w)| w == form);
            found.extend(
                places
                    .map(|(at, _)| at..at + form.len())
                    .filter(|place| form.len() > SHORT_BYTES_MAX || ends_a_quotation(text, place)),
            );
        }
        for &cut in cuts {
            let left = self.beginnings.iter().filter_map(|beginning| {
                (1..=beginning.len()).rev().find(|n| text[..cut].ends_with(&beginning[..*n]))
            });
            found.extend(left.max().map(|n| cut - n..cut));
        }
    }
}

/// Whether the bytes at `place` are the last word before a double quote. Also returns true if they
/// are the whole `text`.
///
/// A short secret can occur by chance, so the caller uses this test to decide whether to hide a
/// match. For example, the secret `ok` is hidden in `"Bearer ok"`, but not in `look`.
fn ends_a_quotation(text: &[u8], place: &Range<usize>) -> bool {
    let before = place.start.checked_sub(1).map(|i| text[i]);
    let begins = before.is_none_or(|b| !b.is_ascii_alphanumeric());
    begins && (text.get(place.end) == Some(&b'"') || place.len() == text.len())
}

/// The positions of the truncation markers (`CUTS`) in a text.
fn cuts(text: &[u8]) -> impl Iterator<Item = usize> {
    CUTS.iter().flat_map(|mark| {
        text.windows(mark.len()).enumerate().filter(move |(_, w)| w == mark).map(|(at, _)| at)
    })
}

/// Returns the ranges of `text` that contain secrets. The caller must first normalise `text` with
/// `forms::fold`.
///
/// The search looks up each [`PART_BYTES`]-byte fragment of `text` in the secrets. The callback
/// `is_new` can return false to skip a fragment that an earlier search has already covered.
fn places(
    text: &[u8],
    secrets: &[Arc<Secret>],
    is_new: impl Fn(&Range<usize>) -> bool,
) -> Vec<Range<usize>> {
    let grams: Vec<(usize, u32)> =
        grams(text).filter(|(at, _)| is_new(&(*at..at + PART_BYTES))).collect();
    let cuts: Vec<usize> = cuts(text).collect();
    let mut found = Vec::new();
    secrets.iter().for_each(|secret| secret.mark(text, &grams, &cuts, &mut found));
    found
}

fn hide<'t>(text: &'t str, secrets: &[Arc<Secret>]) -> Cow<'t, str> {
    if secrets.is_empty() || text.is_empty() {
        return Cow::Borrowed(text);
    }
    let folded: Vec<u8> = text.bytes().map(fold).collect();
    let mut found = places(&folded, secrets, |_| true);
    for layer in unescape::layers(&folded) {
        // Parts without escapes were searched before.
        let is_new = |part: &Range<usize>| layer.original(part).len() > part.len();
        let places = places(&layer.bytes, secrets, is_new);
        found.extend(places.iter().map(|place| layer.original(place)));
    }
    if found.is_empty() {
        return Cow::Borrowed(text);
    }
    found.sort_unstable_by_key(|place| place.start);
    let mut hidden = String::with_capacity(text.len());
    let mut shown_to = 0;
    for place in found {
        // A place can begin or end within a character.
        let start = text.floor_char_boundary(place.start);
        let end = text.ceil_char_boundary(place.end);
        if start > shown_to || hidden.is_empty() {
            hidden.push_str(&text[shown_to..start]);
            hidden.push_str(HIDDEN);
        }
        shown_to = shown_to.max(end);
    }
    hidden.push_str(&text[shown_to..]);
    Cow::Owned(hidden)
}

/// Hides the secrets of one run, notification or discovery. Clones share the secrets.
#[derive(Clone, Default)]
pub struct Redactor(Arc<Mutex<Vec<Arc<Secret>>>>);

/// Debug output must not show the secrets.
impl std::fmt::Debug for Redactor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Redactor").finish_non_exhaustive()
    }
}

impl Redactor {
    fn secrets(&self) -> MutexGuard<'_, Vec<Arc<Secret>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers `value` as a secret, so that this `Redactor` removes it from texts. Also adds
    /// `value` to a process-wide list of secrets, which are redacted from the log output.
    pub fn add(&self, value: &str) {
        if value.is_empty() {
            return;
        }
        let secret = note(value);
        let mut secrets = self.secrets();
        if !secrets.iter().any(|known| Arc::ptr_eq(known, &secret)) {
            secrets.push(secret);
        }
    }

    /// Whether there are no secrets.
    pub fn is_empty(&self) -> bool {
        self.secrets().is_empty()
    }

    /// Whether a text contains one of the secrets.
    pub fn is_in(&self, text: &str) -> bool {
        matches!(hide(text, &self.secrets()), Cow::Owned(_))
    }

    /// Replaces the secrets in a text, and the values that the text itself calls credentials.
    pub fn text(&self, text: String) -> String {
        let hidden = match hide(&text, &self.secrets()) {
            Cow::Borrowed(_) => None,
            Cow::Owned(hidden) => Some(hidden),
        };
        credentials::hide_owned(hidden.unwrap_or(text), Scope::Text)
    }
}

/// The secrets that this process used recently.
#[derive(Default)]
struct Known {
    secrets: HashMap<String, (Arc<Secret>, u64)>,
    uses: u64,
    parts: usize,
}

static KNOWN: LazyLock<Mutex<Known>> = LazyLock::new(Mutex::default);

fn known() -> MutexGuard<'static, Known> {
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Registers `value` as a secret, so that it is redacted from this process's log output from now
/// on.
pub fn note_for_log(value: &str) {
    if !value.is_empty() {
        note(value);
    }
}

fn note(value: &str) -> Arc<Secret> {
    let mut known = known();
    known.uses += 1;
    let now = known.uses;
    if let Some((secret, used)) = known.secrets.get_mut(value) {
        *used = now;
        return secret.clone();
    }
    let secret = Arc::new(Secret::new(value));
    known.parts += secret.parts.len();
    known.secrets.insert(value.to_owned(), (secret.clone(), now));
    while known.secrets.len() > KNOWN_MAX || known.parts > KNOWN_PARTS_MAX {
        let oldest = known.secrets.iter().min_by_key(|(_, (_, used))| *used);
        let Some(oldest) = oldest.map(|(value, _)| value.clone()) else { break };
        if let Some((secret, _)) = known.secrets.remove(&oldest) {
            known.parts -= secret.parts.len();
        }
    }
    secret
}

/// Redacts `text` before it is logged or printed to the terminal. Every secret that this process
/// has used recently is replaced with `[secret]`, and so is each credential in a URL.
pub fn for_log(text: &str) -> Cow<'_, str> {
    let secrets: Vec<Arc<Secret>> =
        known().secrets.values().map(|(secret, _)| secret.clone()).collect();
    match hide(text, &secrets) {
        Cow::Borrowed(text) => credentials::hide(text, Scope::Urls),
        Cow::Owned(text) => credentials::hide_owned(text, Scope::Urls).into(),
    }
}

/// A writer for log lines that replaces secrets. Each write must consist of whole lines, as those
/// of `tracing_subscriber` do.
#[derive(Debug)]
pub struct LogWriter<W>(pub W);

impl<W: Write> Write for LogWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write_all(for_log(&String::from_utf8_lossy(bytes)).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests;
