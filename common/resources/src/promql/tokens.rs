//! Splits a query into tokens. Each token knows its place, for errors and to cut parts out of the
//! query as they were written.

use std::ops::Range;

/// Longer symbols come first, so that `<=` is not read as `<`.
const SYMBOLS: [&str; 26] = [
    "==", "!=", "=~", "!~", "<=", ">=", "</", ">/", "<", ">", "=", "+", "-", "*", "/", "%", "^",
    "(", ")", "{", "}", "[", "]", ",", ":", "@",
];
/// The units of a duration in milliseconds, in the order in which they are written.
const UNITS: [(&str, f64); 7] = [
    ("y", 365.0 * 86_400_000.0),
    ("w", 7.0 * 86_400_000.0),
    ("d", 86_400_000.0),
    ("h", 3_600_000.0),
    ("m", 60_000.0),
    ("s", 1_000.0),
    ("ms", 1.0),
];

/// What is wrong with a query, and at which byte.
pub(super) struct ValidationError {
    pub(super) at: usize,
    pub(super) message: String,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Kind {
    Name,
    /// A number, or a duration in seconds.
    Number(f64),
    Quoted,
    /// Sloth's `{{.window}}`.
    Window,
    Symbol,
    End,
}

#[derive(Debug, Clone)]
pub(super) struct Token {
    pub(super) kind: Kind,
    pub(super) span: Range<usize>,
}

/// Returns the tokens without spaces and comments. The last one is `End`.
pub(super) fn split(query: &str) -> Result<Vec<Token>, ValidationError> {
    let (mut tokens, mut at, mut in_brackets) = (Vec::new(), 0, false);
    while let Some(first) = query[at..].chars().next() {
        let rest = &query[at..];
        if first.is_ascii_whitespace() || first == '#' {
            at += if first == '#' { rest.find('\n').unwrap_or(rest.len()) } else { 1 };
            continue;
        }
        let (kind, bytes) =
            read(rest, first, in_brackets).map_err(|message| ValidationError { at, message })?;
        in_brackets = first == '[' || (in_brackets && first != ']');
        tokens.push(Token { kind, span: at..at + bytes });
        at += bytes;
    }
    let end = tokens.last().map_or(0, |last| last.span.end);
    tokens.push(Token { kind: Kind::End, span: end..end });
    Ok(tokens)
}

/// Reads the token at the start of `rest`, and returns its length. A colon belongs to a name,
/// except in the brackets of a subquery.
fn read(rest: &str, first: char, in_brackets: bool) -> Result<(Kind, usize), String> {
    let in_name = |c: char| c.is_ascii_alphanumeric() || c == '_' || (c == ':' && !in_brackets);
    if let Some(inside) = rest.strip_prefix("{{") {
        return match inside.split_once("}}") {
            Some((name, _)) if name.trim_matches([' ', '-']) == ".window" => {
                Ok((Kind::Window, name.len() + 4))
            }
            _ => Err("the only placeholder is {{.window}}".to_owned()),
        };
    }
    if first.is_ascii_digit() || first == '.' {
        return read_number(rest);
    }
    if in_name(first) {
        return Ok((Kind::Name, rest.find(|c| !in_name(c)).unwrap_or(rest.len())));
    }
    if matches!(first, '"' | '\'' | '`') {
        return read_quoted(rest, first).map(|bytes| (Kind::Quoted, bytes));
    }
    match SYMBOLS.iter().find(|symbol| rest.starts_with(**symbol)) {
        Some(symbol) => Ok((Kind::Symbol, symbol.len())),
        None if first == '$' => {
            Err("variables such as Grafana's are not replaced; for a range, write {{.window}}"
                .to_owned())
        }
        None => Err(format!("unexpected character {first:?}")),
    }
}

fn read_number(rest: &str) -> Result<(Kind, usize), String> {
    let is_hex = rest.starts_with("0x") || rest.starts_with("0X");
    let is_end = |&(i, c): &(usize, char)| {
        let is_exponent = matches!(c, '+' | '-') && !is_hex && rest[..i].ends_with(['e', 'E']);
        !(c.is_ascii_alphanumeric() || c == '.' || c == '_' || is_exponent)
    };
    let bytes = rest.char_indices().find(is_end).map_or(rest.len(), |(i, _)| i);
    let digits = rest[..bytes].replace('_', "");
    let value = if is_hex {
        u64::from_str_radix(&digits[2..], 16).ok().map(|number| number as f64)
    } else {
        digits.parse().ok().or_else(|| seconds(&digits))
    };
    let invalid = || format!("{:?} is not a number or a duration such as 5m", &rest[..bytes]);
    value.map(|value| (Kind::Number(value), bytes)).ok_or_else(invalid)
}

/// Reads a duration such as `1h30m`.
pub(super) fn seconds(duration: &str) -> Option<f64> {
    let (mut rest, mut units, mut sum_ms) = (duration, UNITS.iter(), 0.0);
    loop {
        let (count, tail) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit())?);
        let (unit, tail) =
            tail.split_at(tail.find(|c: char| c.is_ascii_digit()).unwrap_or(tail.len()));
        sum_ms += count.parse::<f64>().ok()? * units.find(|(name, _)| *name == unit)?.1;
        if tail.is_empty() {
            return Some(sum_ms / 1_000.0);
        }
        rest = tail;
    }
}

fn read_quoted(rest: &str, quote: char) -> Result<usize, String> {
    let mut chars = rest.char_indices().skip(1);
    while let Some((i, c)) = chars.next() {
        match c {
            _ if c == quote => return Ok(i + 1),
            _ if quote == '`' => {}
            '\n' => break,
            '\\' => match chars.next() {
                Some((_, next)) if next == quote || "abfnrtv\\xuU01234567".contains(next) => {}
                Some((_, next)) => {
                    let next = next.escape_debug();
                    return Err(format!("unknown escape \\{next}; write \\\\{next}"));
                }
                None => break,
            },
            _ => {}
        }
    }
    Err(format!("this string has no closing {quote}"))
}
