//! Labels above and below an axis. The server does not know the width of the screen, so it computes
//! the layout for two widths. A label that would overlap another only on a phone is hidden on
//! phones.

use std::ops::Range;

use maud::{Html, html};

use super::plot::pc;

/// The narrowest widths of an axis in pixels: on a phone, and on other screens.
const WIDTHS: [f64; 2] = [340.0, 760.0];
const CHARACTER_PX: f64 = 7.2;

/// A label on an axis. `at` is its position as a share of the width.
pub(crate) struct Label {
    pub(crate) at: f64,
    pub(crate) text: String,
    /// Whether the label is centred on its position. If false, the label is drawn beside that
    /// position.
    pub(crate) is_centred: bool,
}

impl Label {
    /// Returns three values that align the label:
    ///
    /// - The SVG `text-anchor`.
    /// - The fraction of the text's width that lies left of the anchor, from 0 to 1.
    /// - The horizontal offset in pixels.
    fn anchor(&self) -> (&'static str, f64, i32) {
        match (self.is_centred, self.at > 0.6) {
            (true, _) => ("middle", 0.5, 0),
            (false, true) => ("end", 1.0, -4),
            (false, false) => ("start", 0.0, 4),
        }
    }

    /// Reserves the label's space on an axis of this width. Returns false if it does not fit.
    fn take_room(&self, width: f64, taken: &mut Vec<Range<f64>>) -> bool {
        let (_, before, distance) = self.anchor();
        let length = self.text.chars().count() as f64 * CHARACTER_PX;
        let start = self.at * width - before * length + f64::from(distance);
        let room = start - 3.0..start + length + 3.0;
        let is_free = room.start > -12.0
            && room.end < width + 12.0
            && taken.iter().all(|other| other.end <= room.start || room.end <= other.start);
        if is_free {
            taken.push(room);
        }
        is_free
    }
}

/// Draws one line of labels. If two collide, only the first one is drawn.
pub(crate) fn labels(all: &[Label]) -> Html {
    let (mut on_phone, mut on_desk) = (Vec::new(), Vec::new());
    html! {
        @for label in all.iter().filter(|label| label.take_room(WIDTHS[1], &mut on_desk)) {
            @let (anchor, _, distance) = label.anchor();
            text.wideonly[!label.take_room(WIDTHS[0], &mut on_phone)] x=(pc(label.at)) y="12"
                dx=(distance) text-anchor=(anchor) { (label.text) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colliding_words_are_left_out_or_hidden_on_a_phone() {
        let label = |(at, text): (f64, &str)| Label { at, text: text.to_owned(), is_centred: true };
        let drawn =
            labels(&[(0.3, "first"), (0.31, "close"), (0.4, "apart")].map(label)).into_string();
        assert!(!drawn.contains("close"), "{drawn}");
        assert!(drawn.contains("class=\"wideonly\" x=\"40.00%\""), "{drawn}");
    }
}
