//! Formats a second look for `probe` and `describe`.

use probity_api::{LookTry, SecondLook};

use crate::render::cells::{cell, optional, seconds};
use crate::render::output::{Column, Line, Table};

const COLUMNS: &[Column<LookTry>] = &[
    ("TRIED", |tried| cell(&tried.step)),
    ("AT", |tried| optional(&tried.subject)),
    ("RESULT", LookTry::result),
    ("TOOK", |tried| seconds(tried.seconds)),
];

/// The finding, and the table of tries below it.
pub(crate) fn lines(look: &SecondLook) -> Vec<Line> {
    let by = look.prober.as_ref().map(|prober| format!(" by {prober}")).unwrap_or_default();
    let found = look.finding.as_ref().map_or("no cause found", |finding| &finding.sentence);
    let mut lines = vec![Line::from(format!("second look{by}: {found}"))];
    if !look.tries.is_empty() {
        lines.extend(Table::of(COLUMNS, &look.tries).lines().into_iter().map(Line::indented));
    }
    lines.into_iter().map(Line::indented).collect()
}
