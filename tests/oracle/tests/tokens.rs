//! Splits a line into lower-case words, names, times, lengths and numbers. Punctuation, dates and
//! the time zone are dropped: a history has one day, in UTC.

use probity_proto::times::{DAY_US, HOUR_US, MINUTE_US, SECOND_US};

use crate::claims::Between;
use crate::history::{EPOCH_US, History, TARGETS, ZONES};

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Token {
    Word(String),
    Probe(usize),
    Target(usize),
    Zone(usize),
    Time(Between),
    Length(Between),
    Number(usize),
    /// In parts per million.
    Percent(Between),
}

impl Token {
    pub(crate) fn is(&self, word: &str) -> bool {
        matches!(self, Token::Word(own) if own == word)
    }
}

/// The first token is the word `^`.
pub(crate) fn split(line: &str, history: &History) -> Vec<Token> {
    let words = words(line);
    let words = Vec::from_iter(words.iter().map(String::as_str));
    let (mut tokens, mut rest) = (vec![Token::Word("^".to_owned())], words.as_slice());
    while let [word, ..] = rest {
        let (token, used) = length(rest)
            .or_else(|| percent(rest))
            .unwrap_or_else(|| (name_or_number(word, history), 1));
        tokens.push(token);
        rest = &rest[used..];
    }
    tokens
}

fn words(line: &str) -> Vec<String> {
    let chars = Vec::from_iter(line.to_lowercase().chars());
    let is_digit = |at: usize| chars.get(at).is_some_and(char::is_ascii_digit);
    let mut spaced = String::new();
    for (at, c) in chars.iter().copied().enumerate() {
        let follows_digit = at > 0 && is_digit(at - 1);
        let joins_digits = ".:-".contains(c) && follows_digit && is_digit(at + 1);
        let is_unit = c.is_alphabetic() || c == '%';
        // `9m4s` is read like `9 m 4 s`.
        if follows_digit && is_unit || is_digit(at) && at > 0 && chars[at - 1].is_alphabetic() {
            spaced.push(' ');
        }
        spaced.push(if c.is_alphanumeric() || c == '%' || joins_digits { c } else { ' ' });
    }
    let mut words: Vec<String> = Vec::new();
    for word in spaced.split_whitespace() {
        match word {
            "jun" | "june" => words.truncate(words.len().saturating_sub(1)),
            "utc" | "https" | "www" | "example" | "default" => {}
            _ if word.starts_with("2026-") => {}
            _ => words.push(word.to_owned()),
        }
    }
    words
}

fn name_or_number(word: &str, history: &History) -> Token {
    let probe = history.probes.iter().position(|probe| probe.names().contains(&word));
    let among = |all: [&str; 3]| all.iter().position(|name| *name == word);
    probe
        .map(Token::Probe)
        .or_else(|| among(TARGETS).map(Token::Target))
        .or_else(|| among(ZONES).map(Token::Zone))
        .or_else(|| word.parse().ok().map(Token::Number))
        .or_else(|| time(word).map(Token::Time))
        .unwrap_or_else(|| Token::Word(word.to_owned()))
}

fn time(word: &str) -> Option<Between> {
    let parts = word.split(':').map(|part| part.parse().ok()).collect::<Option<Vec<i64>>>()?;
    let (of_day_us, precision_us) = match parts[..] {
        [hour, minute] => (hour * HOUR_US + minute * MINUTE_US, MINUTE_US),
        [hour, minute, second] => {
            (hour * HOUR_US + minute * MINUTE_US + second * SECOND_US, SECOND_US)
        }
        _ => return None,
    };
    let at_us = of_day_us - EPOCH_US % DAY_US;
    Some(Between(at_us, at_us + precision_us))
}

/// Returns the length at the start of `words`, and how many words it has.
fn length(words: &[&str]) -> Option<(Token, usize)> {
    let prefix: &[&str] = match words {
        ["at", "least", ..] => &words[..2],
        ["about", ..] => &words[..1],
        _ => &[],
    };
    let (mut used, mut sum_us, mut last_us) = (prefix.len(), 0, i64::MAX);
    while let [number, unit, ..] = words[used..] {
        let unit_us = match unit {
            "ms" => 1_000,
            "s" => SECOND_US,
            "min" | "m" => MINUTE_US,
            "h" => HOUR_US,
            "d" => DAY_US,
            _ => break,
        };
        let Some(number) = number.parse::<f64>().ok().filter(|_| unit_us < last_us) else { break };
        sum_us += (number * unit_us as f64) as i64;
        last_us = unit_us;
        used += 2;
    }
    if used == prefix.len() {
        return None;
    }
    let precision_us = if sum_us < 10 * MINUTE_US { SECOND_US } else { last_us };
    let range = match (prefix, &words[used..]) {
        (["at", "least"], _) | (_, ["in", _, "outages", ..]) => Between(sum_us, DAY_US),
        (["about"], _) => Between(sum_us - last_us, sum_us + last_us),
        _ => Between(sum_us - SECOND_US, sum_us + precision_us),
    };
    Some((Token::Length(range), used))
}

fn percent(words: &[&str]) -> Option<(Token, usize)> {
    let [number, "%", ..] = words else { return None };
    let ppm = (number.parse::<f64>().ok()? * 10_000.0) as i64;
    let decimals = number.split_once('.').map_or(0, |(_, decimals)| decimals.len());
    let precision = 10_000 / 10_i64.pow(decimals as u32);
    Some((Token::Percent(Between(ppm - precision, ppm + precision)), 2))
}
