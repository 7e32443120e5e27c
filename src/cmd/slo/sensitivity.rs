//! The command `slo sensitivity`: the smallest outage of each length that would page.

use probity_api::{List, Object, OutageSensitivity, Sensitivity, Slo, SloUnit};

use crate::render::cells::{duration, optional, percent};
use crate::render::output::{Column, Line, Table};

const COLUMNS: &[Column<OutageSensitivity>] = &[
    ("LENGTH", |o| duration(o.length_seconds)),
    ("PAGES FROM", |o| o.page.as_ref().map_or("never".to_owned(), |page| percent(page.bad_ppm))),
    ("RULE", |o| optional(&o.page.as_ref().map(|page| &page.rule))),
    ("AFTER", |o| duration(o.page.as_ref().map(|page| page.fires_after_seconds))),
    ("BUDGET SPENT", |o| optional(&o.page.as_ref().map(|page| percent(page.spent_ppm as i64)))),
    ("TICKET FROM", |o| o.ticket.as_ref().map_or("never".to_owned(), |t| percent(t.bad_ppm))),
];

pub(super) fn lines(all: &List<Sensitivity>, slo: &Object<Slo>) -> Vec<Line> {
    let mut lines = Vec::new();
    for Object { metadata, status, .. } in &all.items {
        let name = &metadata.name;
        lines.push(Line::from(match status.shortest_paging_seconds {
            Some(s) => format!("A full outage of {name} pages if it lasts {}.", duration(s)),
            None => format!("No outage of {name} pages."),
        }));
        lines.push(Line::default());
        lines.extend(Table::of(COLUMNS, &status.outages).lines());
        lines.push(Line::default());
    }
    let counts_time = all.items.iter().any(|item| item.status.unit == SloUnit::Time);
    let share = if counts_time { "is bad time, or that fails" } else { "fails" };
    lines.push(
        format!(
            "FROM is the percentage that {share}. This assumes even traffic, and no other failures."
        )
        .into(),
    );
    lines.extend(slo.status.silent.iter().flatten().map(Line::from));
    lines
}
