//! Truncates human-readable text that is too long for the replicated state.

/// Bytes reserved for the note that ends a truncated text and gives its original length.
const CUT_MARK_BYTES: usize = 40;

/// Returns at most `max` bytes of a text: its beginning, and a note of how long it was.
pub(crate) fn shortened(text: &str, max: usize) -> String {
    if text.len() <= max {
        return text.to_owned();
    }
    let mut end = max - CUT_MARK_BYTES;
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    format!("{}... ({} bytes)", &text[..end], text.len())
}
