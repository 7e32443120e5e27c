//! The ranges of a probe's chart, and the note about gaps in its history.

use maud::{Html, html};
use probity_api::History;

use crate::ui::words::count;

/// The ranges that a viewer can choose: the key in the URL, the label, and the length in minutes.
pub const RANGES: [(&str, &str, i64); 8] = [
    ("15m", "15\u{a0}minutes", 15),
    ("30m", "30\u{a0}minutes", 30),
    ("1h", "hour", 60),
    ("3h", "3\u{a0}hours", 3 * 60),
    ("24h", "24\u{a0}hours", 24 * 60),
    ("7d", "7\u{a0}days", 7 * 24 * 60),
    ("30d", "30\u{a0}days", 30 * 24 * 60),
    ("90d", "90\u{a0}days", 90 * 24 * 60),
];

/// Shows a note if targets or files are missing from a history.
pub(super) fn gaps(history: &History) -> Html {
    html! {
        @if history.targets_left_out > 0 {
            p.note {
                "Not included: " (count(history.targets_left_out as u64, "more target")) ". "
                code { "probity history --target" } " shows each one."
            }
        }
        @if history.missing_files > 0 {
            p.note.warn-t {
                "This coordinator lacks " (count(history.missing_files as u64, "file"))
                " of this history."
            }
        }
    }
}
