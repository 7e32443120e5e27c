//! Cuts a text for people that is too long for the replicated state.

/// Room for the note that a text was cut, and how long it was.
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
