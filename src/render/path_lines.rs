//! Formats the network paths of a check for `describe`.

use probity_api::{Check, ZonePath};
use probity_proto::{path, zone};

use crate::render::cells::ago;
use crate::render::output::Line;

/// For each zone: its present path, the origin of its loss, and its latest changes.
pub(crate) fn lines(check: &Check) -> Vec<Line> {
    check.paths.iter().flat_map(of_zone).map(|line| Line::from(line).indented()).collect()
}

fn of_zone(known: &ZonePath) -> Vec<String> {
    let from = zone::shown(&known.zone);
    let mut lines = vec![match known.traced_at {
        Some(at) => format!("path from {from}, traced {}: {}", ago(at), path::text(&known.hops)),
        None => format!("path from {from}:"),
    }];
    lines.extend(known.loss_finding.iter().map(|finding| format!("  {finding}")));
    for change in &known.changes {
        lines.push(format!("  changed {}", ago(change.at)));
        lines.push(format!("    before: {}", path::text(&change.before)));
        lines.push(format!("    after:  {}", path::text(&change.after)));
    }
    lines
}

#[cfg(test)]
mod tests {
    use probity_api::PathChange;

    use super::*;

    #[test]
    fn change_has_both_paths_with_their_silent_hops() {
        let hops = |router: &str| vec![Some(router.to_owned()), None, Some("10.9.0.1".to_owned())];
        let (before, after) = (hops("10.1.0.2"), hops("10.2.0.2"));
        let changes = vec![PathChange { before, after, ..PathChange::default() }];

        let lines = of_zone(&ZonePath { changes, ..ZonePath::default() });

        assert_eq!(
            lines[2..],
            ["    before: 10.1.0.2 → * → 10.9.0.1", "    after:  10.2.0.2 → * → 10.9.0.1"]
        );
    }
}
