//! Checks that the regular expressions in resources compile, within limits of memory and time.
//!
//! An expression that needs more memory also takes longer to compile, up to 20 ms. So a limit on
//! memory also limits the time. All expressions in one `probity apply` share that limit, and a
//! repeated expression counts only once. Character classes such as `\pL` are slow to parse,
//! especially if case is ignored, so each class uses up an extra part of the limit.

use std::collections::BTreeMap;

use regex::bytes::RegexBuilder;

/// Limit for the bytes of one expression, as written.
const PATTERN_BYTES_MAX: usize = 4_096;
/// Three memory limits for compiling one regular expression. They are tried from small to large,
/// and the first one that suffices is taken as the expression's size. For example, `\w` needs about
/// 60 KiB, so it counts as 128 KiB.
const SIZES: [usize; 3] = [8 << 10, 128 << 10, 1 << 20];
/// Limit for the total memory of all compiled regular expressions in one `probity apply`. It also
/// bounds the time: compiling this much takes up to 5 s.
const ALL_BYTES_MAX: usize = 256 << 20;
/// The extra bytes that each character class, such as `\pL`, adds to the counted size of a regular
/// expression. The size serves as an estimate of compile time, and classes are slow to parse. The
/// extra bytes count towards `ALL_BYTES_MAX`.
const CLASS_BYTES: usize = 16 << 10;
/// The extra bytes that each character class, such as `\pL`, adds to the counted size of a
/// case-insensitive regular expression. The size serves as an estimate of compile time, and counts
/// towards `ALL_BYTES_MAX`. Ignoring case makes a class slow to compile (200 us), so this value is
/// higher than `CLASS_BYTES`.
const FOLDED_CLASS_BYTES: usize = 256 << 10;

/// Remembers the regular expressions found in resources, so that each is compiled only once. Also
/// adds up their sizes, because they share one limit.
#[derive(Debug, Default)]
pub(super) struct Patterns {
    /// The names of the capture groups, by regular expression.
    known: BTreeMap<String, Vec<String>>,
    bytes: usize,
}

/// The facts learnt by compiling a regular expression: its size and the names of its groups.
pub(super) struct Compiled {
    /// The memory size of the compiled expression, rounded up to one of [`SIZES`].
    size: usize,
    group_names: Vec<String>,
}

impl Patterns {
    /// Checks that the regular expression `pattern` is valid, by compiling it. An expression that
    /// has already passed is not compiled again.
    ///
    /// Errors quote `written`, the text that the user wrote. It can differ from `pattern`, because
    /// expressions in Go's syntax are first translated to Rust's.
    pub(super) fn check(&mut self, pattern: &str, written: &str) -> Result<(), String> {
        if self.known.contains_key(pattern) {
            return Ok(());
        }
        if self.bytes > ALL_BYTES_MAX {
            return Err(format!(
                "too many regular expressions: expected at most {} MiB in total when compiled \
                 (use simpler ones, or apply fewer files at a time)",
                ALL_BYTES_MAX >> 20
            ));
        }
        let compiled = compile(pattern, written);
        // An expression that fails counts as the largest allowed size, because it may have taken as
        // much work.
        self.bytes += compiled.as_ref().map_or(SIZES[2], |c| c.size) + class_bytes(pattern);
        self.known.insert(pattern.to_owned(), compiled?.group_names);
        Ok(())
    }

    /// The names of the capture groups of a regular expression that has passed `check`.
    pub(super) fn group_names(&self, pattern: &str) -> &[String] {
        self.known.get(pattern).map_or(&[], Vec::as_slice)
    }
}

/// Checks the length of an expression. Called before any other work on it.
pub(super) fn check_length(written: &str) -> Result<(), String> {
    if written.len() <= PATTERN_BYTES_MAX {
        return Ok(());
    }
    let length = written.len();
    Err(format!("a regular expression of {length} bytes: expected at most {PATTERN_BYTES_MAX}"))
}

/// Compiles an expression. The error says why it does not compile.
pub(super) fn compile(pattern: &str, written: &str) -> Result<Compiled, String> {
    check_length(written)?;
    let mut too_large = String::new();
    // An expression with many classes takes long to parse, so only the largest limit is tried.
    let sizes = if class_bytes(pattern) > SIZES[2] { &SIZES[2..] } else { &SIZES };
    for size in sizes.iter().copied() {
        match RegexBuilder::new(pattern).size_limit(size).build() {
            Ok(regex) => {
                let group_names = regex.capture_names().flatten().map(str::to_owned).collect();
                return Ok(Compiled { size, group_names });
            }
            Err(error @ regex::Error::CompiledTooBig(_)) => too_large = error.to_string(),
            Err(error) => return Err(reason(written, &error.to_string())),
        }
    }
    Err(reason(written, &too_large))
}

/// Returns a penalty, in bytes, for the character classes in `pattern`, such as `\pL`. Classes are
/// slow to parse, but the compiled size does not show that. So the penalty is added to the size,
/// and counts towards `ALL_BYTES_MAX`.
fn class_bytes(pattern: &str) -> usize {
    let flags = |group: &str| group.chars().take_while(char::is_ascii_alphabetic).any(|c| c == 'i');
    let folded = pattern.split("(?").skip(1).any(flags);
    // Every backslash counts as a class. Other escapes are rare, so the estimate stays close.
    pattern.matches('\\').count() * if folded { FOLDED_CLASS_BYTES } else { CLASS_BYTES }
}

fn reason(written: &str, error: &str) -> String {
    let line = error.lines().last().unwrap_or_default().trim();
    format!("invalid regular expression {written:?}: {line}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_share_a_limit_and_repeated_ones_are_free() {
        let mut patterns = Patterns { bytes: ALL_BYTES_MAX - SIZES[0], ..Patterns::default() };

        let checks = ["a", "(?P<b>b)", "a", "c"].map(|p| patterns.check(p, p));

        assert_eq!(&checks[..3], [Ok(()), Ok(()), Ok(())]);
        assert!(checks[3].as_ref().is_err_and(|m| m.starts_with("too many regular expressions")));
        assert_eq!(patterns.group_names("(?P<b>b)"), ["b"]);
    }

    #[test]
    fn expression_above_the_limit_counts_as_the_largest() {
        let mut patterns = Patterns::default();

        let refused = patterns.check(r"\pL{200}", r"\pL{200}");

        assert!(refused.is_err_and(|m| m.ends_with("exceeds size limit of 1048576 bytes.")));
        assert_eq!(patterns.bytes, SIZES[2] + CLASS_BYTES);
        assert!(patterns.check("a", &"a".repeat(5_000)).is_err_and(|m| m.contains("5000 bytes")));
    }
}
