//! Drawings that several pages use. Their positions are percentages, so shapes stretch with the
//! page while text keeps its size.

use jiff::Timestamp;
use maud::{Markup, html};
use probity_api::{Outcomes, Voter};
use probity_proto::reason::Class;
use probity_proto::text::{printable, shorten};

use crate::shell::Site;
use crate::times::Now;
use crate::words::text;

/// Renders a sentence as HTML. Text between backticks becomes code.
///
/// Normal text gets a non-breaking space between a number and its unit. Code keeps its plain
/// spaces, so that a copied command works.
pub(crate) fn with_commands(line: &str) -> Markup {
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
    /// Too little data.
    Unknown,
    /// A problem that has ended.
    Past,
    /// A game day: a failure that was made on purpose.
    Made,
}

/// Renders a status icon. A hidden text, such as "down", gives the icon's meaning to screen
/// readers.
pub(crate) fn mark(mark: Mark) -> Markup {
    let (class, word) = match mark {
        Mark::Up => ("s up", "up"),
        Mark::Down => ("s down", "down"),
        Mark::Path => ("s path", "unreachable from some places"),
        Mark::Soon => ("s soon", "can wait"),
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
pub(crate) fn ticks(voter: &Voter) -> Markup {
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
pub(crate) fn runs_by_prober(site: &Site, voters: &[Voter]) -> Markup {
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

/// Something with a beginning and an end on a time axis.
pub(crate) struct Bar {
    pub(crate) from: Timestamp,
    pub(crate) to: Timestamp,
    /// The bar's CSS class: `down` for an outage or an urgent alert, `path` for another alert,
    /// `plan` for a maintenance, or `made` for a game day.
    pub(crate) class: &'static str,
    pub(crate) name: String,
}

const HOUR_S: i64 = 3_600;
/// How far back the timeline of recent events goes.
pub(crate) const HORIZON_S: i64 = 12 * HOUR_S;

/// The distances between the labels of a shorter timeline.
const TICKS_S: [i64; 6] = [60, 120, 300, 600, 1_800, HOUR_S];

/// The vertical space for each bar on the timeline of recent events, in pixels.
const ROW: usize = 17;
/// Maximum number of characters in the label of a bar.
const NAME_MAX: usize = 32;

/// Draws a timeline of the last 12 hours, or of the time since the first probe or event.
///
/// - `watched_since` is when the first probe was created. The line before it is dotted.
/// - `bars` are the problems, maintenances and game days. Each bar gets its own line.
/// - `changes` are the times of changes, such as deployments. They appear as small triangles.
pub(crate) fn horizon(
    now: Now<'_>,
    watched_since: Timestamp,
    bars: &[Bar],
    changes: &[Timestamp],
) -> Markup {
    let times = bars.iter().map(|bar| bar.from).chain(changes.iter().copied());
    let oldest = times.fold(watched_since, Timestamp::min);
    let length_s = (now.at.as_second() - oldest.as_second()).clamp(1, HORIZON_S);
    let start = now.at.as_second() - length_s;
    let x = |at: Timestamp| {
        ((at.as_second() - start) as f64 / length_s as f64 * 100.0).clamp(0.0, 100.0)
    };
    let mut height = 0;
    let drawn: Vec<_> = bars.iter().map(|b| draw(b, x(b.from), x(b.to), &mut height)).collect();
    let offset_s = i64::from(now.local(now.at).offset().seconds());
    let step_s = TICKS_S.into_iter().find(|step_s| 6 * step_s >= length_s).unwrap_or(2 * HOUR_S);
    let first_tick = ((start + offset_s) / step_s + 1) * step_s - offset_s;
    // No label may collide with "now" or the edge.
    let room = start + length_s / 16 + 1..now.at.as_second() - length_s / 7;
    let ticks = (0..6).map(|i| first_tick + i * step_s).filter(|at| room.contains(at));
    let names: Vec<&str> = bars.iter().map(|bar| bar.name.as_str()).collect();
    let period = match watched_since.as_second() > now.at.as_second() - HORIZON_S {
        true => format!("Since {}", now.format(watched_since, "%R")),
        false => "The last 12 hours".to_owned(),
    };
    let label = match names.is_empty() {
        true => format!("{period}: nothing happened"),
        false => format!("{period}: {}", names.join(", ")),
    };
    let watched_from = format!("{:.2}%", x(watched_since));
    html! {
        figure.horizon {
            svg.words height=(height + 24) role="img" aria-label=(label) {
                line.m x2=(watched_from) y1=(height) y2=(height) {}
                line.g x1=(watched_from) x2="100%" y1=(height) y2=(height) {}
                @for bar in drawn { (bar) }
                @for at in changes {
                    svg.dep x=(format!("{:.2}%", x(*at))) y=(height) width="1" height="8" {
                        path d="M0 0l4 7h-8z" {}
                    }
                }
                @for at in ticks {
                    @let at = Timestamp::from_second(at).unwrap_or_default();
                    text x=(format!("{:.1}%", x(at))) y=(height + 21) text-anchor="middle" {
                        (now.format(at, "%R").to_string())
                    }
                }
                text x="100%" y=(height + 21) text-anchor="end" { "now" }
            }
        }
    }
}

/// Draws a bar between `from` and `to`, which are percentages of the axis width. The bar's name is
/// written on the side with more room, or above a long bar. Moves `y` below the bar.
fn draw(bar: &Bar, from: f64, to: f64, y: &mut usize) -> Markup {
    const WIDTH_MIN: f64 = 0.4;
    let width = (to - from).max(WIDTH_MIN);
    let from = from.min(100.0 - width);
    let (at, dx, anchor, rows) = match (from < 45.0, from + width < 55.0) {
        (true, true) => (from + width, "6", "start", 1),
        (true, false) => (from, "0", "start", 2),
        (false, _) => (from, "-6", "end", 1),
    };
    let name_y = *y + 12;
    *y += rows * ROW;
    let (top, height) = if bar.class == "path" { (*y - 11, 5) } else { (*y - 14, 10) };
    html! {
        rect class=(format!("h {}", bar.class)) x=(format!("{from:.2}%")) y=(top)
            width=(format!("{width:.2}%")) height=(height) {}
        text x=(format!("{at:.2}%")) dx=(dx) y=(name_y) text-anchor=(anchor) {
            (shorten(&bar.name, NAME_MAX))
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

    #[test]
    fn horizon_has_a_row_for_each_event_and_a_name_beside_it() {
        let at = Timestamp::from_second(1_798_013_304).expect("a time");
        let now = Now { at, zone: &Default::default() };
        let from = Timestamp::from_second(now.at.as_second() - 6 * HOUR_S).expect("a time");
        let bar = Bar { from, to: at, class: "down", name: "shop <b>".to_owned() };
        let drawn = horizon(now, Timestamp::UNIX_EPOCH, &[bar], &[from]).into_string();
        assert!(drawn.contains("x=\"50.00%\"") && drawn.contains("width=\"50.00%\""), "{drawn}");
        assert!(drawn.contains("shop &lt;b&gt;"), "{drawn}");
        let whole = Bar { from, to: at, class: "down", name: "shop".to_owned() };
        let drawn = horizon(now, from, &[whole], &[]).into_string();
        assert!(drawn.contains("width=\"100.00%\""), "it begins with the probe: {drawn}");
        let just_now = Bar { from: at, to: at, class: "down", name: "shop".to_owned() };
        let drawn = horizon(now, from, &[just_now], &[]).into_string();
        assert!(drawn.contains("x=\"99.60%\"") && drawn.contains("width=\"0.40%\""), "{drawn}");
    }
}
