//! The spellings of booleans and numbers.
//!
//! Where a file's format expects a boolean or a number, each usual spelling is read. Where any
//! value may stand, as in a JSON body, only the spellings of YAML 1.2 count: `no` stays text there.

use serde_json::{Number, Value};

/// Reads a value that must be a boolean.
pub fn boolean(text: &str) -> Result<bool, String> {
    let is_among = |words: [&str; 4]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    if is_among(["true", "yes", "y", "on"]) {
        Ok(true)
    } else if is_among(["false", "no", "n", "off"]) {
        Ok(false)
    } else {
        Err(format!("invalid boolean {text:?}: expected true or false"))
    }
}

/// Reads a value that must be a whole number, 0 or more, such as `1000`, `1_000` or `0x3e8`.
pub fn whole_number(text: &str) -> Option<u64> {
    let text = text.strip_prefix('+').unwrap_or(text);
    let (radix, digits) = match text.split_at_checked(2) {
        Some(("0x" | "0X", digits)) => (16, digits),
        Some(("0o" | "0O", digits)) => (8, digits),
        Some(("0b" | "0B", digits)) => (2, digits),
        _ => (10, text),
    };
    let is_group = |group: &str| !group.is_empty() && group.chars().all(|c| c.is_digit(radix));
    if !digits.split('_').all(is_group) {
        return None;
    }
    u64::from_str_radix(&digits.replace('_', ""), radix).ok()
}

/// Returns the null, boolean or number that an unquoted text means where any value may stand.
/// Returns `None` if it is just text. `0x2A` is text, because APIs write addresses and hashes so.
pub fn typed(text: &str) -> Option<Value> {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Some(Value::Null),
        "true" | "True" | "TRUE" => Some(true.into()),
        "false" | "False" | "FALSE" => Some(false.into()),
        _ => number(text).map(Value::Number),
    }
}

fn number(text: &str) -> Option<Number> {
    if let Ok(int) = text.parse::<i64>() {
        return Some(int.into());
    }
    if let Ok(int) = text.parse::<u64>() {
        return Some(int.into());
    }
    if !text.starts_with(|c: char| c.is_ascii_digit() || c == '-' || c == '.') {
        return None;
    }
    Number::from_f64(text.parse().ok()?)
}

/// Whether an unquoted text is a whole number that [`typed`] would change to another number.
pub fn loses_digits(text: &str) -> bool {
    let digits = text.trim_start_matches('-').trim_start_matches('0');
    let rounded = number(text).filter(Number::is_f64).and_then(|number| number.as_f64());
    digits.bytes().all(|byte| byte.is_ascii_digit())
        && rounded.is_some_and(|float| float.abs().to_string() != digits)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn booleans_have_the_spellings_of_yaml_1_1() {
        for (yes, no) in [("true", "false"), ("True", "FALSE"), ("yes", "No"), ("On", "off")] {
            assert_eq!((boolean(yes), boolean(no)), (Ok(true), Ok(false)), "{yes} {no}");
        }
        for text in ["", "1", "maybe"] {
            assert!(boolean(text).is_err(), "{text}");
        }
    }

    #[test]
    fn whole_numbers_may_have_a_base_and_separators() {
        for text in ["1000", "+1000", "01000", "1_000", "0x3E8", "0o1750", "0b11_1110_1000"] {
            assert_eq!(whole_number(text), Some(1_000), "{text}");
        }
        for text in ["", "-1", "++1", "1__0", "_1", "1,000", "1.5", "0x", "18446744073709551616"] {
            assert_eq!(whole_number(text), None, "{text}");
        }
    }

    #[test]
    fn any_value_has_the_spellings_of_yaml_1_2() {
        for (text, value) in [
            ("NULL", Value::Null),
            ("True", json!(true)),
            ("+2", json!(2)),
            ("-.5", json!(-0.5)),
            ("18446744073709551615", json!(u64::MAX)),
        ] {
            assert_eq!(typed(text), Some(value), "{text}");
        }
        for text in ["no", "tRUE", "0x2A", "1_000", "1e999", "inf", "-inf", "1.2.3"] {
            assert_eq!(typed(text), None, "{text}");
        }
    }

    #[test]
    fn only_long_whole_numbers_lose_digits() {
        for text in ["18446744073709551617", "-9223372036854775809"] {
            assert!(loses_digits(text), "{text}");
        }
        for text in ["18446744073709551615", "100000000000000000000", "0.1", "1e30", "0", "a"] {
            assert!(!loses_digits(text), "{text}");
        }
    }
}
