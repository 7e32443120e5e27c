//! Composite keys: several parts in one text. Different lists of parts always have different keys.
//!
//! If a part contains the separator or a percent sign, that character is percent-encoded. Valid
//! names contain neither, so their keys are readable: `shop/web`. Other texts can contain both, for
//! example a target's key or the name of a prober from an old build. The encoding keeps such a text
//! from being read as two parts.

use std::fmt;

/// Separates the parts of a human-readable key, as in `shop/web`.
pub const SLASH: char = '/';
/// The ASCII "unit separator" character. It joins whole keys into a longer key: `shop/web` and `e1`
/// become `shop/web\u{1f}e1`. This way, the slash in `shop/web` needs no escaping.
pub const UNIT: char = '\u{1f}';

/// Writes the parts, with `separator` between them.
pub fn write(out: &mut impl fmt::Write, separator: char, parts: &[&str]) -> fmt::Result {
    for (i, part) in parts.iter().enumerate() {
        if i > 0 {
            out.write_char(separator)?;
        }
        write_part(out, separator, part)?;
    }
    Ok(())
}

fn write_part(out: &mut impl fmt::Write, separator: char, part: &str) -> fmt::Result {
    // The loop has no early exit, so that the compiler can check many bytes at a time.
    let special = part.bytes().fold(false, |found, b| found | (b == separator as u8) | (b == b'%'));
    if !special {
        return out.write_str(part);
    }
    for c in part.chars() {
        if c == separator || c == '%' {
            write!(out, "%{:02X}", c as u32)?;
        } else {
            out.write_char(c)?;
        }
    }
    Ok(())
}

/// Returns a key whose parts are separated by slashes: `shop/web`.
pub fn joined(parts: &[&str]) -> String {
    let mut key = String::with_capacity(parts.iter().map(|part| part.len() + 1).sum());
    let _ = write(&mut key, SLASH, parts);
    key
}

/// Joins `parts` with slashes, and adds a final slash. For example, `["shop", "web"]` becomes
/// `shop/web/`. The result is a prefix for finding longer keys, such as `shop/web/x`.
pub fn prefix(parts: &[&str]) -> String {
    let mut prefix = joined(parts);
    prefix.push(SLASH);
    prefix
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_separators_are_escaped() {
        for (parts, key) in [
            (&["shop", "web"][..], "shop/web"),
            (&["a/b", "c"], "a%2Fb/c"),
            (&["a", "b/c"], "a/b%2Fc"),
            (&["a%2Fb", "c"], "a%252Fb/c"),
            (&["", "a"], "/a"),
            (&["ä", "b"], "ä/b"),
        ] {
            assert_eq!(joined(parts), key);
        }
        let mut key = String::new();
        write(&mut key, UNIT, &["shop/web/x\u{1f}y", "e1"]).expect("written");
        assert_eq!(key, "shop/web/x%1Fy\u{1f}e1");
    }

    #[test]
    fn different_parts_make_different_keys() {
        let words = ["", "a", "/", "a/", "/a", "%", "%2F", "a/a", "\u{1f}"];
        let mut seen = std::collections::BTreeMap::new();
        for a in words {
            for b in words {
                for c in words {
                    let parts = [a, b, c];
                    let other = seen.insert(joined(&parts), parts);
                    assert_eq!(other, None, "{parts:?}");
                }
            }
        }
    }
}
