//! The overview as plain text, for `probity top`. It has the same headline as the web page, and
//! lists problems in the same order.

use probity_api::{HealthState, Metadata, Object};

use super::open_incidents::problem;
use super::page::{head, remarks};
use super::triage::{Findings, Firing, Overview};
use crate::health::outage_words::state_age;
use crate::probe::problem_summary::what;
use crate::ui::shell::{Site, Tone};
use crate::ui::times::{Now, ago};
use crate::ui::words::{count, names_of, thousands};

type Rows = Vec<Vec<String>>;

/// The content of the dashboard's overview page as plain text. `probity top` shows this text in a
/// terminal.
#[derive(Debug, Clone)]
pub struct Digest {
    /// How much attention the overall state needs.
    pub tone: Tone,
    /// The headline: the overall state in one sentence.
    pub sentence: String,
    /// The time, and the counts of probes and probers.
    pub facts: String,
    /// The tables to print, with the most urgent table first. Each table is a pair: its column
    /// headers and its rows.
    pub tables: Vec<(&'static [&'static str], Rows)>,
}

/// Builds the text of the overview for a terminal.
pub fn digest(site: &Site, view: &Overview) -> Digest {
    let (now, found) = (site.now(), Findings::of(view));
    let (head, probers) = (head(site, view, &found), &site.status.probers);
    let up = view.table.count(&HealthState::Up);
    let facts = format!(
        "{}   {} of {} up   {} of {} healthy",
        now.format(now.at, "%T %Z"),
        thousands(up as u64),
        count(view.total as u64, "probe"),
        probers.alive.saturating_sub(probers.sick),
        count(probers.total, "prober"),
    );
    let groups = view.groups.iter().filter(|(_, group)| group.count > 0).map(|(name, group)| {
        let first: Vec<&str> = group.first.iter().map(|(_, name)| name.as_str()).collect();
        vec![name.clone(), names_of(&first, group.count)]
    });
    let changes = view.changes.items.iter();
    let changes = changes.map(|c| vec![ago(c.status.at, now).to_string(), c.status.text.clone()]);
    let mut remarks: Rows = remarks(site, view).iter().map(|line| vec![line.to_string()]).collect();
    if found.elsewhere > 0 {
        let alerts = count(found.elsewhere as u64, "urgent alert");
        remarks.insert(0, vec![format!("{alerts} outside this search")]);
    }
    let tables: Vec<(&[&str], Rows)> = vec![
        (&["PAGING", "FOR", "HANDLED BY", "WHAT"], paging(&found, now)),
        (&["NOT PAGING", "STATE", "FOR", "WHAT"], not_paging(&found, now)),
        (&["TO BE REPAIRED"], remarks),
        (&["CHANGED", "WHAT"], changes.collect()),
        (&["NAMESPACE", "UP"], groups.collect()),
    ];
    Digest { tone: head.tone, sentence: head.sentence, facts, tables }
}

fn paging(found: &Findings<'_>, now: Now<'_>) -> Rows {
    let row = |firing: &Firing<'_>| {
        let status = &firing.alert.status;
        let who = match (&status.acknowledged, status.held_by.first()) {
            (Some(taken), _) => &taken.by,
            (None, Some(hold)) if firing.handling().tone() == Tone::Taken => &hold.what,
            (None, _) => "nobody",
        };
        vec![subject(firing), firing.age(now), who.to_owned(), problem(now, firing)]
    };
    found.urgent.iter().map(row).collect()
}

fn subject(firing: &Firing<'_>) -> String {
    format!("{}/{}", firing.alert.metadata.namespace, firing.subject())
}

fn not_paging(found: &Findings<'_>, now: Now<'_>) -> Rows {
    let mut rows = Rows::new();
    for Object { metadata: Metadata { namespace, name, .. }, status, .. } in
        found.probes.iter().chain(&found.harmless)
    {
        let name = format!("{namespace}/{name}");
        let health = &status.health;
        let age = state_age(health, now).unwrap_or_else(|| "-".to_owned());
        rows.push(vec![name, health.state.to_string(), age, what(status, now)]);
    }
    for ticket in found.other_tickets() {
        let age = ticket.age(now);
        rows.push(vec![subject(ticket), "firing".to_owned(), age, ticket.sentence(now)]);
    }
    if found.probes_more > 0 {
        let more = format!("and {} more", found.probes_more);
        rows.push(vec![more, String::new(), String::new(), String::new()]);
    }
    rows
}
