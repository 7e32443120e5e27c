//! Parses untrusted JSON into a tree, within a memory limit.
//!
//! A short text can need a lot of memory: `{"a":0}` takes about 700 bytes once it is parsed. So
//! this module first scans the text and estimates the memory. If the estimate exceeds the limit,
//! the text is rejected without being parsed.

pub mod path;
pub mod schema;

use serde_json::Value;

/// Limit for the memory of one tree.
const TREE_BYTES_MAX: usize = 256 << 20;
/// The estimated memory of one parsed JSON object. The number is high because even an object with
/// one entry allocates room for 11 entries.
const OBJECT_BYTES: usize = 700;
/// The estimated memory of one item in a parsed JSON list. A list doubles its capacity when it is
/// full, so the estimate also covers one unused place per item.
const VALUE_BYTES: usize = 64;

/// Parses one JSON document.
pub fn parse(text: &[u8]) -> Result<Value, String> {
    let bytes = tree_bytes(text);
    if bytes > TREE_BYTES_MAX {
        return Err(format!(
            "too many values: they would take {} MiB of memory, expected at most {} MiB",
            bytes >> 20,
            TREE_BYTES_MAX >> 20
        ));
    }
    serde_json::from_slice(text).map_err(|e| e.to_string())
}

/// Estimates how many bytes the JSON text takes in memory once it is parsed. The estimate errs on
/// the high side.
pub fn tree_bytes(text: &[u8]) -> usize {
    let mut bytes = text.len();
    let mut rest = text.iter();
    while let Some(byte) = rest.next() {
        match byte {
            b'{' => bytes += OBJECT_BYTES,
            b'[' | b',' => bytes += VALUE_BYTES,
            b'"' => skip_string(&mut rest),
            _ => {}
        }
    }
    bytes
}

fn skip_string(rest: &mut std::slice::Iter<'_, u8>) {
    while let Some(byte) = rest.next() {
        match byte {
            b'"' => return,
            b'\\' => drop(rest.next()),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_of_many_small_objects_is_refused() {
        let objects = |count| format!("[{}{{}}]", "{\"a\":0},".repeat(count));

        let few = parse(objects(10_000).as_bytes()).map(|v| v.as_array().map(Vec::len));
        let many = parse(objects(400_000).as_bytes()).map(drop);

        assert_eq!(few, Ok(Some(10_001)));
        assert!(many.as_ref().is_err_and(|m| m.ends_with("expected at most 256 MiB")), "{many:?}");
    }

    #[test]
    fn brackets_in_strings_are_text() {
        let text = format!("\"{}\\\"{{\"", "{[,".repeat(1_000_000));

        assert_eq!(tree_bytes(text.as_bytes()), text.len());
        assert!(parse(text.as_bytes()).is_ok_and(|v| v.is_string()));
    }
}
