//! The table of what the probers tried when they looked again at a failing check.

use maud::{Html, html};
use probity_api::SecondLook;

use crate::ui::times::{Now, moment};
use crate::ui::words::{duration, optional, text};

/// Shows the first look, and folds the others. Each has its time, because it can be from the past.
pub(super) fn looks(all: &[SecondLook], now: Now<'_>) -> Html {
    html! {
        @for (place, look) in all.iter().enumerate() {
            details.look open[place == 0] {
                summary {
                    "Second look by " (optional(&look.prober))
                    @if let Some(at) = look.at { ", " (moment(at, now)) }
                }
                @if let Some(finding) = &look.finding { p { b { (text(&finding.sentence)) } } }
                @if !look.tries.is_empty() { (table(look)) }
            }
        }
    }
}

fn table(look: &SecondLook) -> Html {
    html! {
        table.t {
            thead { tr { th { "Test" } th { "Result" } th { "Duration" } } }
            tbody {
                @for tried in &look.tries {
                    tr {
                        td {
                            (text(&tried.step))
                            @if let Some(subject) = &tried.subject { " " (text(subject)) }
                        }
                        td { span.bad-t[tried.failed > 0] { (text(&tried.result())) } }
                        td { (duration(tried.seconds)) }
                    }
                }
            }
        }
    }
}
