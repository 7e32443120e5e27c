//! The section "What to do" of an incident's page. A rollback comes first, because it helps even
//! before the cause is understood. Then come the steps that the service's owners wrote.

use jiff::Timestamp;
use maud::{Markup, html};
use probity_proto::text::printable;

use crate::marks::with_commands;
use crate::surroundings::{EventKind, Surroundings};
use crate::words::{between, capitalized, text};

/// The section "What to do" shows at most this many custom instructions in total. Operators write
/// these instructions in the `steps` annotation of a probe, SLO or policy.
const STEPS_MAX: usize = 12;

/// The data needed to render the section "What to do" on an incident's page.
pub(super) struct Advice<'a> {
    pub(super) around: &'a Surroundings,
    pub(super) first_bad: Timestamp,
    /// The texts of the `steps` annotations, with one instruction per line.
    pub(super) steps: &'a [String],
    /// The advice in the alert's notification.
    pub(super) next_step: &'a str,
    pub(super) runbook: Option<&'a str>,
}

impl Advice<'_> {
    pub(super) fn draw(&self) -> Markup {
        let mut events = self.around.events.iter();
        let game_day = events.find(|e| e.kind == EventKind::GameDay && e.to.is_none());
        let change = self
            .around
            .change_before(self.first_bad)
            .filter(|c| c.kind == EventKind::Deploy && !c.rollback.is_empty());
        let lines = self.steps.iter().flat_map(|steps| steps.lines()).map(without_bullet);
        let lines: Vec<&str> = lines.filter(|line| !line.is_empty()).take(STEPS_MAX).collect();
        // Skip the lines of the notification that repeat what the page already shows.
        let is_new = |line: &&str| {
            (change.is_none() || !line.contains("go back: `"))
                && self.runbook.is_none_or(|url| !line.contains(url))
                && (lines.is_empty() || !line.contains("`probity describe"))
        };
        html! {
            section.first {
                h2 { "What to do" }
                ol.do {
                    @if let Some(day) = game_day {
                        li {
                            b { "This may be on purpose: " } a href=(day.path) { (text(&day.name)) }
                            " is running. Abort it to end its faults."
                        }
                    }
                    @if let Some(change) = change {
                        li {
                            b { "Roll back." } " " (capitalized(&text(&change.name))) ", "
                            (between(change.from, self.first_bad)) " before the first bad run. "
                            small { "Sent by " (text(&change.sender)) }
                            pre.command {
                                code { (printable(&change.rollback)) } button.link.copy { "Copy" }
                            }
                        }
                    }
                    @let notified = self.next_step.lines().filter(is_new);
                    @for line in lines.iter().copied().chain(notified) {
                        li { (with_commands(&capitalized(line))) }
                    }
                    @if let Some(url) = self.runbook {
                        li { "Follow the " a href=(url) { "runbook" } "." }
                    }
                }
                @if lines.is_empty() && self.runbook.is_none() {
                    p.note {
                        "To show your own steps here, add the annotation " code { "steps" }
                        " to the probe, SLO or policy."
                    }
                }
            }
        }
    }
}

/// Removes `- ` or `1. `, because the page numbers the steps.
fn without_bullet(line: &str) -> &str {
    let line = line.trim();
    let numbered = line.trim_start_matches(|c: char| c.is_ascii_digit()).strip_prefix(". ");
    numbered.or_else(|| line.strip_prefix("- ")).unwrap_or(line)
}
