//! The web page that lists probes, 100 at a time. It shows each probe's target and newest runs.

use jiff::Timestamp;
use maud::{Markup, html};
use probity_api::{Alert, List, Metadata, Outage, Outcome, Voter};
use probity_proto::text::shorten;

use super::table::{Columns, filter, pager};
use crate::attention::Handling;
use crate::controls::add_probe_link;
use crate::fields::result_area;
use crate::marks::{Mark, mark, ticks};
use crate::outages::age;
use crate::shell::{Head, Section, Site, Tone, document, probe_path};
use crate::times::Now;
use crate::words::{count, duration, optional, text, thousands};

/// How many probes a page of the list has.
pub const PROBES_PER_PAGE: usize = 100;
const TARGET_CHARS_MAX: usize = 60;
const COLUMNS: Columns =
    Columns("of-probes", &["Probe", "Target", "Newest runs", "Last run", "For"]);

/// One page of the probes that match a filter.
#[derive(Debug, Clone, Default)]
pub struct ProbeList {
    /// The words of the filter.
    pub words: String,
    /// The number of the page, from 1.
    pub page: usize,
    /// The number of matching probes on all pages together.
    pub total: usize,
    /// How many of the matching probes are up.
    pub up: usize,
    /// How many of the matching probes are down.
    pub down: usize,
    /// The probes of this page, worst first.
    pub rows: Vec<ProbeRow>,
    /// The alerts that are currently active: pending, firing or about to resolve. If any matching
    /// probe is down, the most urgent alert sets the colour of the banner at the top of the page.
    pub alerts: List<Alert>,
}

/// One table row in the list of probes. If a probe has several targets, the table row shows the
/// target with the worst verdict: down is worst, then unknown, then up.
#[derive(Debug, Clone, Default)]
pub struct ProbeRow {
    /// The probe's name and namespace.
    pub metadata: Metadata,
    /// The state of the probe.
    pub state: ProbeState,
    /// When the current verdict began.
    pub since: Option<Timestamp>,
    /// The outage of the target, if it is down.
    pub outage: Option<Outage>,
    /// `http`, `tcp` and so on.
    pub kind: &'static str,
    /// The target.
    pub target: String,
    /// How many targets the probe has.
    pub targets: usize,
    /// One of the target's probers. The table row shows this prober's newest runs. A prober whose
    /// vote matches the target's verdict is preferred. `None` if none of the target's probers has
    /// reported yet.
    pub voter: Option<Voter>,
}

/// The state of a probe in the list. The variants are sorted from worst to best.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProbeState {
    /// A target is down.
    Down,
    /// A target has no verdict.
    #[default]
    Unknown,
    /// A maintenance pauses the probe.
    Paused,
    /// All targets are up.
    Up,
}

impl ProbeState {
    fn title_and_mark(self) -> (&'static str, Mark) {
        match self {
            ProbeState::Down => ("Down", Mark::Down),
            ProbeState::Unknown => ("Unknown", Mark::Unknown),
            ProbeState::Paused => ("Paused", Mark::Unknown),
            ProbeState::Up => ("Up", Mark::Up),
        }
    }
}

/// Builds the list of probes.
pub fn probes(site: &Site, list: &ProbeList) -> String {
    let all = count(list.total as u64, "probe");
    let part = |number: usize, state: &str| {
        let verb = if number == 1 { "is" } else { "are" };
        format!("{} of {all} {verb} {state}.", thousands(number as u64))
    };
    let sentence = match (list.total, list.down) {
        (0, _) if list.words.is_empty() => "There are no probes yet.".to_owned(),
        (0, _) => "No probe matches.".to_owned(),
        (2.., 0) if list.up == list.total => format!("All {all} are up."),
        (_, 0) => part(list.up, "up"),
        (_, down) => part(down, "down"),
    };
    let tones = list.alerts.items.iter().map(|alert| Handling::of(&alert.status).tone());
    let tone = if list.down > 0 { tones.fold(Tone::Finding, Tone::max) } else { Tone::Fine };
    let pages = list.total.div_ceil(PROBES_PER_PAGE);
    let main = html! {
        (result_area("result"))
        (filter("probes", &list.words, list.total))
        @for rows in list.rows.chunk_by(|a, b| a.state == b.state) {
            @let (title, _) = rows[0].state.title_and_mark();
            (COLUMNS.section(title, rows, |probe| row(probe, site.now())))
        }
        (pager(&list.words, list.page, pages))
    };
    let mut head = Head::new(Section::Probes, tone, "probes", sentence);
    head.more = html! {
        @if !site.is_one_host { a href="/zones" { "See them by zone" } ". " }
        a href="/probes/uptime" { "Uptime by month" } "."
    };
    head.actions = add_probe_link(&site.may);
    document(site, &head, &main)
}

fn row(probe: &ProbeRow, now: Now<'_>) -> Markup {
    let Metadata { namespace, name, .. } = &probe.metadata;
    html! {
        tr {
            td {
                a href=(probe_path(namespace, name)) data-row {
                    (mark(probe.state.title_and_mark().1)) (text(probe.metadata.shown_name()))
                }
                " " small {
                    (text(namespace)) @if probe.metadata.shown_name() != name { "/" (text(name)) }
                }
            }
            td.wide {
                small { (probe.kind) } " " (text(&shorten(&probe.target, TARGET_CHARS_MAX)))
                @if probe.targets > 1 { " and " (probe.targets - 1) " more" }
            }
            td { @if let Some(voter) = &probe.voter { (ticks(voter)) } }
            td data-l="last run" {
                @if let Some(voter) = &probe.voter {
                    @match voter.last_duration_seconds.filter(|seconds| *seconds > 0.0) {
                        Some(seconds) if voter.last_reason == Some(Outcome::GOOD) => {
                            (duration(seconds))
                        }
                        _ => (optional(&voter.last_reason)),
                    }
                }
            }
            td.top { (optional(&age(probe.outage.as_ref(), probe.since, now))) }
        }
    }
}
