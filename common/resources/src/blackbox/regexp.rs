//! Translates Go's regular expressions (RE2 syntax) to the syntax of Rust's `regex` crate.
//!
//! Both use automata without backtracking and share almost all syntax. These rules of Go need a
//! translation:
//!
//! - A `{` that does not begin a repetition is literal.
//! - `\d`, `\w`, `\s` and `\b` only know ASCII.
//! - `\Q...\E` encloses literal text.
//! - Escapes can be octal, and escaped punctuation is literal: `\<` is not a word boundary.
//! - Character classes do not nest, and have no operators.
//! - Flags and the names of groups can repeat, and a name can begin with a digit.
//!
//! Syntax that only Rust knows, such as `(?x)`, stays as it is.

use std::collections::BTreeSet;
use std::fmt::Write;

use super::super::patterns::{check_length, compile};

/// Translates an expression, and checks that the result compiles.
pub fn from_go(pattern: &str) -> Result<String, String> {
    let translated = translated(pattern)?;
    compile(&translated, pattern).map(|_| translated)
}

/// Translates a regular expression from Go's syntax to the syntax of Rust's `regex` crate. Does not
/// check that the result compiles.
pub(super) fn translated(pattern: &str) -> Result<String, String> {
    check_length(pattern)?;
    translate(pattern).map_err(|e| format!("invalid regular expression {pattern:?}: {e}"))
}

/// Whether an expression that was not accepted is only too large. An expression that is too long
/// is not parsed, and counts as well formed.
pub(super) fn is_well_formed(pattern: &str) -> bool {
    let has_valid_syntax = |rust: String| {
        let built = regex::bytes::RegexBuilder::new(&rust).size_limit(0).build();
        !matches!(built, Err(regex::Error::Syntax(_)))
    };
    check_length(pattern).is_err() || translate(pattern).is_ok_and(has_valid_syntax)
}

type Invalid = &'static str;

/// The characters that are not text in UTF-8. Go allows them in a pattern, where they never match.
const SURROGATES: std::ops::RangeInclusive<u32> = 0xd800..=0xdfff;
/// A class without characters.
const NOTHING: &str = r"\P{Any}";

/// What an escape, or an item of a class, stands for.
enum Atom {
    Character(u32),
    /// Anything else, in Rust's syntax.
    Other(String),
}

struct Translator<'p> {
    rest: &'p str,
    out: String,
    group_names: BTreeSet<&'p str>,
}

fn translate(pattern: &str) -> Result<String, Invalid> {
    let mut t = Translator { rest: pattern, out: String::new(), group_names: BTreeSet::new() };
    while let Some(c) = t.next() {
        match c {
            '\\' if t.eat("Q") => {
                let (quoted, rest) = t.rest.split_once(r"\E").unwrap_or((t.rest, ""));
                t.out.push_str(&regex::escape(quoted));
                t.rest = rest;
            }
            '\\' => {
                let atom = t.escape()?;
                t.push(atom);
            }
            '[' => t.class()?,
            '(' if t.eat("?") => t.group(),
            '{' if !is_repetition(t.rest) => t.out.push_str(r"\{"),
            c => t.out.push(c),
        }
    }
    Ok(t.out)
}

/// Whether the text after a `{` makes it a repetition: `n}`, `n,}` or `n,m}`.
fn is_repetition(rest: &str) -> bool {
    let end = rest.find(|c: char| !c.is_ascii_digit() && c != ',').unwrap_or(rest.len());
    let is_number = |t: &str| t == "0" || !t.is_empty() && !t.starts_with('0') && !t.contains(',');
    rest[end..].starts_with('}')
        && match rest[..end].split_once(',') {
            None => is_number(&rest[..end]),
            Some((from, to)) => is_number(from) && (to.is_empty() || is_number(to)),
        }
}

impl Translator<'_> {
    fn next(&mut self) -> Option<char> {
        let c = self.rest.chars().next()?;
        self.rest = &self.rest[c.len_utf8()..];
        Some(c)
    }

    /// Skips `prefix` if it comes next.
    fn eat(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).inspect(|rest| self.rest = rest).is_some()
    }

    fn push(&mut self, atom: Atom) {
        match atom {
            Atom::Other(text) => self.out.push_str(&text),
            Atom::Character(code) if SURROGATES.contains(&code) => self.out.push_str(NOTHING),
            Atom::Character(code) => match char::from_u32(code).filter(char::is_ascii_graphic) {
                Some(c) => self.out.push_str(&regex::escape(c.encode_utf8(&mut [0; 4]))),
                None => drop(write!(self.out, r"\x{{{code:x}}}")),
            },
        }
    }

    /// Translates what follows `(?`.
    fn group(&mut self) {
        let named = self.rest.strip_prefix("P<").or_else(|| self.rest.strip_prefix('<'));
        if let Some((name, rest)) = named.and_then(|rest| rest.split_once('>'))
            && !name.is_empty()
            && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_')
        {
            self.rest = rest;
            if !name.starts_with(|c: char| c.is_ascii_digit()) && self.group_names.insert(name) {
                let _ = write!(self.out, "(?P<{name}>");
            } else {
                self.out.push('(');
            }
            return;
        }
        let end = self.rest.find(|c| !"imsU-".contains(c)).unwrap_or(self.rest.len());
        let (flags, rest) = self.rest.split_at(end);
        let (set, cleared) = flags.split_once('-').unwrap_or((flags, ""));
        self.rest = rest;
        if flags.is_empty() && self.eat(")") {
            return;
        }
        self.out.push_str("(?");
        self.out.extend("imsU".chars().filter(|f| set.contains(*f) && !cleared.contains(*f)));
        self.out.extend(flags.chars().filter(|c| *c == '-'));
        self.out.extend("imsU".chars().filter(|f| cleared.contains(*f)));
    }

    /// Translates what follows `[`.
    fn class(&mut self) -> Result<(), Invalid> {
        let opening = if self.eat("^") { "[^" } else { "[" };
        self.out.push_str(opening);
        // As the first character of a class, `]` is literal.
        loop {
            match self.class_item()? {
                Atom::Character(low)
                    if self.rest.starts_with('-') && !self.rest.starts_with("-]") =>
                {
                    self.next();
                    let Atom::Character(high) = self.class_character()? else {
                        return Err("a range ends with a class");
                    };
                    self.push_range(low, high);
                }
                item => self.push(item),
            }
            if self.eat("]") {
                self.out.push(']');
                return Ok(());
            }
        }
    }

    fn push_range(&mut self, low: u32, high: u32) {
        if SURROGATES.contains(&low) && SURROGATES.contains(&high) {
            return self.out.push_str(NOTHING);
        }
        let or =
            |code, other| Atom::Character(if SURROGATES.contains(&code) { other } else { code });
        self.push(or(low, SURROGATES.end() + 1));
        self.out.push('-');
        self.push(or(high, SURROGATES.start() - 1));
    }

    fn class_item(&mut self) -> Result<Atom, Invalid> {
        const NAMES: [&str; 14] = [
            "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print",
            "punct", "space", "upper", "word", "xdigit",
        ];
        let posix = self.rest.strip_prefix("[:").and_then(|rest| rest.split_once(":]"));
        let Some((name, rest)) = posix else { return self.class_character() };
        if !NAMES.contains(&name.strip_prefix('^').unwrap_or(name)) {
            return Err("unknown name of a class");
        }
        self.rest = rest;
        Ok(Atom::Other(format!("[:{name}:]")))
    }

    fn class_character(&mut self) -> Result<Atom, Invalid> {
        match self.next().ok_or("unclosed character class")? {
            '\\' => self.escape(),
            c => Ok(Atom::Character(c.into())),
        }
    }

    /// Translates what follows a backslash. Rust allows a class inside a class, so the result is
    /// valid in both places.
    fn escape(&mut self) -> Result<Atom, Invalid> {
        let c = self.next().ok_or("it ends with a backslash")?;
        let other = |text: &str| Ok(Atom::Other(text.to_owned()));
        match c {
            'd' => other("[0-9]"),
            'D' => other("[^0-9]"),
            'w' => other("[0-9A-Za-z_]"),
            'W' => other("[^0-9A-Za-z_]"),
            's' => other(r"[\t\n\f\r ]"),
            'S' => other(r"[^\t\n\f\r ]"),
            'b' | 'B' => other(&format!(r"(?-u:\{c})")),
            'C' => Err(r"\C (any byte) is not supported"),
            'p' | 'P' => {
                let name = self.argument(1).ok_or("unclosed name of a class")?;
                let (negated, name) = name.strip_prefix('^').map_or((false, &*name), |n| (true, n));
                let letter = if negated == (c == 'p') { 'P' } else { 'p' };
                other(&format!(r"\{letter}{{{name}}}"))
            }
            'x' | 'u' | 'U' => {
                let digits = self.argument(if c == 'x' {
                    2
                } else if c == 'u' {
                    4
                } else {
                    8
                });
                let code = digits.and_then(|digits| u32::from_str_radix(&digits, 16).ok());
                code.map(Atom::Character).ok_or("invalid hexadecimal escape")
            }
            '0'..='7' => self.octal(c),
            'a' => Ok(Atom::Character(7)),
            't' => Ok(Atom::Character(9)),
            'n' => Ok(Atom::Character(10)),
            'v' => Ok(Atom::Character(11)),
            'f' => Ok(Atom::Character(12)),
            'r' => Ok(Atom::Character(13)),
            c if c.is_ascii() && !c.is_ascii_alphanumeric() => Ok(Atom::Character(c.into())),
            c => other(&format!(r"\{c}")),
        }
    }

    /// Reads the text in braces, or without braces `length` characters.
    fn argument(&mut self, length: usize) -> Option<String> {
        if !self.eat("{") {
            return (0..length).map(|_| self.next()).collect();
        }
        let (inside, rest) = self.rest.split_once('}')?;
        self.rest = rest;
        Some(inside.to_owned())
    }

    fn octal(&mut self, first: char) -> Result<Atom, Invalid> {
        let more = self.rest.bytes().take(2).take_while(|b| (b'0'..=b'7').contains(b)).count();
        if first != '0' && more == 0 {
            return Err(r"a backreference (\1) is not supported");
        }
        let (digits, rest) = self.rest.split_at(more);
        self.rest = rest;
        let digits = std::iter::once(first).chain(digits.chars()).filter_map(|d| d.to_digit(8));
        Ok(Atom::Character(digits.fold(0, |code, digit| code * 8 + digit)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn translated_expressions_match_as_in_go() {
        for (go, text, matches) in [
            (r#"{"status":"ok"}"#, r#"{"status":"ok"}"#, true),
            (r"a{2}", "aa", true),
            (r"a{2,}", "a", false),
            (r"a{,2}", "a{,2}", true),
            (r"{{.*}}", "{{x}}", true),
            (r"^\d+$", "12", true),
            (r"^\d$", "\u{0663}", false),
            (r"^\w$", "ä", false),
            (r"^[\w.]+$", "a.b_9", true),
            (r"^[^\d]$", "ä", true),
            (r"\bok\b", "is ok.", true),
            (r"[[]x", "[x", true),
            (r"[]x]+$", "x]", true),
            (r"^[[:alpha:]]+[0-9]$", "ab1", true),
            (r"^[a&&b]+$", "a&b", true),
            (r"^[+--]$", ",", true),
            (r"^[--/]$", ".", true),
            (r"\Q1+1=2\E!", "1+1=2!", true),
            (r"\101\x42", "AB", true),
            (r"(?i)^ssh-2\.0-", "SSH-2.0-x", true),
            (r"(?s)a.b$", "a\nb", true),
            (r"a.b", "a\nb", false),
            (r"^\+OK", "+OK", true),
            (r"^\<b\>x\</b\>$", "<b>x</b>", true),
            (r"^[\<\>\_\ ]+$", "<_ >", true),
            (r"^[\w-.]+$", "a-b.c", true),
            (r"^[\d-z]$", "a", false),
            (r"^[\s-]$", "-", true),
            (r"^[a-c-e]$", "d", false),
            (r"^[:alpha:]$", "b", false),
            (r"^[[:a]$", "[", true),
            (r"^[[:^digit:]x]$", "1", false),
            (r"^[^\D]$", "1", true),
            (r"^\p{Greek}\p{^Greek}\pL$", "αaä", true),
            (r"^\x{e4}{2}\xe4$", "äää", true),
            (r"^[^\x{d800}-\x{dfff}]$", "a", true),
            (r"^a{01}$", "a{01}", true),
            (r"^a{1, 2}$", "a{1, 2}", true),
            (r"(?ii)A(?)(?i-i:b)", "ab", true),
            (r"(?i-i)A", "a", false),
            (r"(?P<1>a)(?<n>b)|(?P<n>c)", "c", true),
            (r"PING :([^ ]+)", "PING :x y", true),
        ] {
            let rust = from_go(go).unwrap_or_else(|e| panic!("{go}: {e}"));
            let regex = regex::bytes::Regex::new(&rust).expect("compiled before");
            assert_eq!(regex.is_match(text.as_bytes()), matches, "{go} is {rust}, on {text:?}");
        }
        for wrong in [r"\C", r"(a)\1", "(", r"x\", "a{2,1}", r"(?=x)"] {
            assert!(from_go(wrong).is_err(), "{wrong}");
        }
    }
}
