//! Turns the bytes of a file into text.
//!
//! Windows editors begin a UTF-8 file with a byte order mark, and Windows PowerShell's `>` writes
//! UTF-16. Both are read. Other encodings cannot be told apart, so they are refused. An error never
//! quotes the file, which may be a secret.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use encoding_rs::{UTF_8, UTF_16BE, UTF_16LE};

/// Reads a text file of at most `bytes_max` bytes.
pub fn read_file(path: &Path, bytes_max: u64) -> io::Result<String> {
    read(File::open(path)?, bytes_max)
}

/// Reads a text of at most `bytes_max` bytes.
pub fn read(from: impl Read, bytes_max: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    from.take(bytes_max.saturating_add(1)).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > bytes_max {
        let message = format!("expected at most {bytes_max} bytes");
        return Err(io::Error::new(ErrorKind::FileTooLarge, message));
    }
    decode(bytes).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
}

/// The error for bytes that are not text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NotText {
    /// The line of the first invalid byte, starting at 1.
    Line(usize),
    /// The bytes begin like a binary certificate or key, such as a `.p12` file.
    Der,
}

impl std::fmt::Display for NotText {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            NotText::Line(line) => {
                write!(f, "line {line} is not valid UTF-8: save the file as UTF-8")
            }
            NotText::Der => f.write_str(
                "it is binary: convert it to PEM, for a .p12 or .pfx file with `openssl pkcs12 -in \
                 FILE -nodes`",
            ),
        }
    }
}

impl std::error::Error for NotText {}

/// Decodes UTF-8 or UTF-16, and removes a byte order mark.
pub fn decode(bytes: Vec<u8>) -> Result<String, NotText> {
    // Without a byte order mark, the zero byte of a first ASCII character shows UTF-16 (YAML 1.2,
    // section 5.2).
    let encoding = match bytes.as_slice() {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => return Err(NotText::Line(1)),
        [0x30, 0x80..=0x84, ..] => return Err(NotText::Der),
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => UTF_16LE,
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => UTF_16BE,
        _ => UTF_8,
    };
    let (text, has_errors) = encoding.decode_with_bom_removal(&bytes);
    if has_errors {
        let valid = text.chars().take_while(|c| *c != char::REPLACEMENT_CHARACTER);
        return Err(NotText::Line(valid.filter(|c| *c == '\n').count() + 1));
    }
    Ok(text.into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf8_and_utf16_are_read_with_and_without_a_byte_order_mark() {
        let text = "city: Köln 🌧\r\n";
        for written in [text.to_owned(), format!("\u{feff}{text}")] {
            let little = written.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big = written.encode_utf16().flat_map(u16::to_be_bytes).collect();

            for bytes in [little, big, written.into_bytes()] {
                assert_eq!(decode(bytes.clone()).as_deref(), Ok(text), "{bytes:?}");
            }
        }
    }

    #[test]
    fn other_bytes_are_refused_with_their_line() {
        for (bytes, line) in [
            (&b"a: b\ncity: K\xf6ln\n"[..], 2),
            (b"\xff\xfea\0\n\0b", 2),
            (b"\xff\xfe\x00\xd8a\0", 1),
            (b"\xff\xfe\0\0a\0\0\0", 1),
        ] {
            assert_eq!(decode(bytes.to_vec()), Err(NotText::Line(line)), "{bytes:?}");
        }
        assert_eq!(decode(b"\x30\x82\x04\x00".to_vec()), Err(NotText::Der));
    }

    #[test]
    fn size_is_limited() {
        assert_eq!(read(&b"abcd"[..], 4).ok().as_deref(), Some("abcd"));
        assert_eq!(read(&b"abcde"[..], 4).map_err(|e| e.kind()), Err(ErrorKind::FileTooLarge));
    }
}
