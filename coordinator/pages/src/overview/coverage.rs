//! The section of the overview that shows which probes can page, and whether a game day has tested
//! their alerts. Routes are evaluated only for the probes in the table.

use maud::{Html, html};
use probity_api::GameDayPhase;

use super::probe_table::ProbeRow;
use super::triage::Overview;
use crate::ui::marks::with_commands;
use crate::ui::shell::{Site, game_day_path, probe_path};
use crate::ui::times::ago;
use crate::ui::words::{count, optional, text};

/// Additional probes that cannot page are only counted.
const NAMES_MAX: usize = 5;

pub(crate) fn coverage(site: &Site, view: &Overview) -> Html {
    let rows = &view.table.rows;
    let gaps = Vec::from_iter(rows.iter().filter(|probe| !probe.can_page));
    let latest = view.game_days.items.iter().find(|day| day.status.phase == GameDayPhase::Ended);
    html! {
        section #coverage {
            h2 { "Alert coverage" }
            @if !site.is_live { p { "Unknown: this coordinator has no quorum." } }
            @else if !rows.is_empty() {
                p {
                    (rows.len() - gaps.len()) " of " (count(rows.len() as u64, "probe"))
                    @if rows.len() < view.total { " on this page" }
                    " would page someone when down. "
                    @if !gaps.is_empty() { "Not covered: " (links(&gaps)) ". " }
                }
            }
            @if let Some(warning) = &site.status.unnotified_probes {
                p.dim { "Warning: " (with_commands(warning)) }
            }
            p.dim {
                @if let Some(day) = latest {
                    "Latest " a href=(game_day_path(&day.metadata)) { "game day" } ", "
                    (ago(day.status.started_at, site.now())) ": " (optional(&day.status.result)) "."
                } @else {
                    "A " a href="/drills" { "drill" } " shows which failures would page, and a "
                    a href="/gamedays" { "game day" } " whether the page arrives."
                }
            }
        }
    }
}

fn links(probes: &[&ProbeRow]) -> Html {
    html! {
        @for (index, probe) in probes.iter().take(NAMES_MAX).enumerate() {
            @if index > 0 { ", " }
            a href=(probe_path(&probe.metadata.namespace, &probe.metadata.name)) {
                (text(probe.metadata.shown_name()))
            }
        }
        @if probes.len() > NAMES_MAX { " and " (probes.len() - NAMES_MAX) " more" }
    }
}
