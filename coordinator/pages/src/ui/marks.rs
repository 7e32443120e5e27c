//! Drawings that several pages use. Their positions are percentages, so shapes stretch with the
//! page while text keeps its size.

use maud::{Html, html};
use probity_api::{Outcomes, Voter};
use probity_proto::reason::Class;
use probity_proto::text::printable;

use super::shell::Site;
use super::words::text;

/// Renders a sentence as HTML. Text between backticks becomes code.
///
/// Normal text gets a non-breaking space between a number and its unit. Code keeps its plain
/// spaces, so that a copied command works.
pub(crate) fn with_commands(line: &str) -> Html {
    html! {
        @for (i, part) in line.split('`').enumerate() {
            @if i % 2 == 1 { code { (printable(part)) } } @else { (text(part)) }
        }
    }
}

/// A status icon. Each state is drawn with a different shape.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mark {
    Up,
    Down,
    /// A network path is broken: some probers cannot reach the target, but others can.
    Path,
    /// A problem that is not urgent: a person should look at it soon, but not immediately.
    Soon,
    Degraded,
    Recovering,
    Maintenance,
    /// Too little data.
    Unknown,
    /// A problem that has ended.
    Past,
    /// A game day: a failure that was made on purpose.
    Made,
}

/// Renders a status icon. A hidden text, such as "down", gives the icon's meaning to screen
/// readers.
pub(crate) fn mark(mark: Mark) -> Html {
    let (class, word) = match mark {
        Mark::Up => ("s up", "up"),
        Mark::Down => ("s down", "down"),
        Mark::Path => ("s path", "unreachable from some zones"),
        Mark::Soon => ("s soon", "can wait"),
        Mark::Degraded => ("s soon", "degraded"),
        Mark::Recovering => ("s past", "recovering"),
        Mark::Maintenance => ("s paused", "maintenance"),
        Mark::Unknown => ("s unk", "unknown"),
        Mark::Past => ("s past", "over"),
        Mark::Made => ("s made", "game day"),
    };
    html! { i class=(class) {} span.vh { (word) ": " } }
}

/// The small chart of a prober's newest runs shows at most this many runs.
const RUNS_SHOWN: usize = 30;

/// The outcome of each of a prober's newest runs, oldest first.
fn newest(voter: &Voter) -> Vec<Class> {
    let runs = voter.recent.iter().flat_map(|o: &Outcomes| {
        std::iter::repeat_n(o.reason.class(), (o.count as usize).min(RUNS_SHOWN))
    });
    let all: Vec<Class> = runs.collect();
    all[all.len().saturating_sub(RUNS_SHOWN)..].to_vec()
}

/// Draws the newest runs of a prober: a short stroke for a good run, a tall one for a bad run, and
/// a gap for a missed run.
pub(crate) fn ticks(voter: &Voter) -> Html {
    let shown = newest(voter);
    let (mut good, mut bad) = (String::new(), String::new());
    for (i, class) in shown.iter().enumerate() {
        // The newest run is at the right end.
        let x = (RUNS_SHOWN - shown.len() + i) * 1000 / RUNS_SHOWN + 16;
        match class {
            Class::Good => good += &format!("M{x} 15v-5"),
            Class::Bad => bad += &format!("M{x} 15v-14"),
            Class::Missed => {}
        }
    }
    let label = format!("{}: {}", text(&voter.prober), bad_runs(&shown));
    html! {
        svg.tick viewBox="0 0 1000 16" preserveAspectRatio="none" height="16" role="img"
            aria-label=(label) {
            path.g d=(good) {}
            path.b d=(bad) {}
        }
    }
}

fn bad_runs(runs: &[Class]) -> String {
    let bad = runs.iter().filter(|class| **class == Class::Bad).count();
    format!("{bad} of {} bad", runs.len())
}

/// The newest runs of a target, a row for each prober.
pub(crate) fn runs_by_prober(site: &Site, voters: &[Voter]) -> Html {
    const ROWS: usize = 8;
    // A zone is a better label than a prober's name, unless several probers share the zone.
    let label = |voter: &Voter| match voter.voting_zone() {
        Some(zone) if voters.iter().filter(|v| v.voting_zone() == Some(zone)).count() == 1 => {
            text(zone)
        }
        _ => text(&voter.prober),
    };
    html! {
        ul.zt {
            @for voter in voters.iter().take(ROWS) {
                li {
                    span title=(text(&voter.prober)) { @if !site.is_one_host { (label(voter)) } }
                    (ticks(voter))
                    span { (bad_runs(&newest(voter))) }
                }
            }
            @if voters.len() > ROWS {
                li { span {} span { "and " (voters.len() - ROWS) " more probers" } }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voter(recent: &[(u32, &str)]) -> Voter {
        let outcomes = |(count, reason): &(u32, &str)| Outcomes {
            count: *count,
            reason: (*reason).to_owned().into(),
        };
        Voter {
            prober: "fra-1".to_owned(),
            recent: recent.iter().map(outcomes).collect(),
            ..Voter::default()
        }
    }

    #[test]
    fn newest_runs_are_drawn_by_outcome() {
        let drawn =
            ticks(&voter(&[(40, "good"), (2, "prober_off"), (3, "connect_refused")])).into_string();
        assert!(drawn.contains("aria-label=\"fra-1: 3 of 30 bad\""), "{drawn}");
        assert_eq!(drawn.matches("v-14").count(), 3);
        assert_eq!(drawn.matches("v-5").count(), 25, "missed runs are gaps");
        assert!(drawn.contains("M982 15v-14"), "the newest run is at the right end: {drawn}");
    }
}
