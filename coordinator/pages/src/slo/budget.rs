//! The budget of an SLO: its history, its forecast, and the failures that spent it.

use jiff::{SignedDuration, Timestamp};
use maud::{Html, html};
use probity_api::{Slo, SloUnit};

use super::words::{amount, bad_amount, counted, left_share, window};
use crate::health::outage_cells::{cells, headers, link};
use crate::ui::charts::{Axis, Label, Plot, labels, lane, pc, readout, seconds};
use crate::ui::surroundings::{Event, EventKind, Spending, Surroundings};
use crate::ui::times::{Now, moment};
use crate::ui::words::{capitalized, duration, percent};

/// The number of time steps that the budget chart uses for the past. The past covers one SLO
/// window, such as the last 30 days. The forecast covers 1.1 windows, so it has 264 steps.
const STEPS: usize = 240;
/// The SLO page lists at most this many incidents and game days, and picks those that spent the
/// most budget. Each one gets a letter (A, B, ...), which identifies it in the charts and in the
/// table.
const SPENDERS_MAX: usize = 10;

/// A failure that spent a part of the budget.
struct Spender<'a> {
    event: &'a Event,
    letter: char,
    /// The bad count, in the unit of the ledger.
    bad: f64,
    share: f64,
    /// When this part of the budget comes back, because the failure's end leaves the SLO
    /// window, or because a new period begins.
    comes_back: Timestamp,
}

impl Spender<'_> {
    fn class(&self) -> &'static str {
        if self.event.kind == EventKind::GameDay { "gd" } else { "sp" }
    }
}

pub(super) fn budget(slo: &Slo, spending: &Spending, around: &Surroundings, now: Now<'_>) -> Html {
    let mut costs = spending.costs(around, now.at);
    costs.sort_by(|a, b| b.1.total_cmp(&a.1));
    costs.truncate(SPENDERS_MAX);
    costs.sort_by_key(|(event, _)| event.from);
    let mut spenders = Vec::new();
    for ((event, bad), letter) in costs.into_iter().zip('A'..) {
        let hour = event.to.unwrap_or(now.at).as_second() / 3_600 + spending.window_hours;
        let comes_back =
            Timestamp::from_duration(SignedDuration::from_hours(hour)).unwrap_or(now.at);
        let comes_back = slo.period.as_ref().map_or(comes_back, |period| period.end);
        let share = bad * spending.share_of_count;
        spenders.push(Spender { event, letter, bad, share, comes_back });
    }
    let amounts = slo.amounts.clone().unwrap_or_default();
    let allowed = slo.budget.total.filter(|_| slo.unit != SloUnit::Time);
    html! {
        section.first {
            h2 {
                "Budget left"
                small {
                    "of " @if let Some(bad) = allowed { (bad_amount(&slo.unit, bad)) ", or " }
                    (duration(slo.budget.total_seconds)) " of full outage, " (window(slo)) ". "
                    @if let Some(period) = &slo.period {
                        "A new budget begins " (moment(period.end, now))
                    } @else {
                        "After " (duration(slo.window_seconds))
                        " a failure no longer counts: + marks recovered budget"
                    }
                }
            }
            (chart(slo, spending, &spenders, now))
            @if slo.period.is_none() && slo.unit != SloUnit::Runs {
                p.note { "Past values omit the failures that have since left the window." }
            } @else if slo.period.is_none() && spending.limits_duration {
                p.note { "Past values omit slow runs that have since left the window." }
            }
        }
        section {
            h2 { "Budget consumption" }
            @if slo.budget.estimated {
                p.note { "The budget also counts failures that may have just left the window." }
            }
            @if amounts.bad <= 0.0 {
                p.dim { "No failure counts in this window." }
            } @else {
                (shares(slo, &spenders))
                (table(slo, spending, &spenders, now))
            }
            @if amounts.excluded > 0.0 {
                p.note {
                    "Maintenance excludes " (amount(&slo.unit, amounts.excluded))
                    @if slo.unit != SloUnit::Time { " of the " (counted(&slo.unit)) } "."
                }
            }
        }
    }
}

fn chart(slo: &Slo, spending: &Spending, spenders: &[Spender<'_>], now: Now<'_>) -> Html {
    let (now_s, window_s) = (seconds(now.at), spending.window_hours as f64 * 3_600.0);
    let plot =
        Plot { steps: 2 * STEPS + STEPS / 10, shown: Default::default(), top: 1.0, height: 230 };
    let (from_s, until_s) = match &slo.period {
        Some(period) => (seconds(period.start), seconds(period.end)),
        None => (now_s - window_s, now_s + 1.1 * window_s),
    };
    let step_s = (until_s - from_s) / plot.steps as f64;
    let past_steps = (((now_s - from_s) / step_s).round() as usize).clamp(1, plot.steps);
    // Use the end of each step, so that the last step of the past shows the current budget.
    let time = |step: usize| now_s + (step as f64 + 1.0 - past_steps as f64) * step_s;
    let mut axis = Axis::new(from_s, until_s);
    axis.add_band(now_s, axis.to, "ahead");
    axis.add_mark(now_s, "solid");
    axis.add_word(now_s, "if nothing else fails".to_owned());
    let left_at = |at: f64| (at >= seconds(spending.since)).then(|| spending.left_at(at));
    let left: Vec<Option<f64>> = (0..plot.steps).map(time).map(left_at).collect();
    let (past, ahead) =
        (&left[..past_steps], [&vec![None; past_steps], &left[past_steps..]].concat());
    let paths = html! {
        (plot.area(past, "left")) (plot.line(past, "l1")) (plot.line(&ahead, "l1 dash"))
    };
    let back = |spender: &Spender<'_>| Label {
        at: axis.x(seconds(spender.comes_back)),
        text: format!("+{:.0} {}", (spender.share * 100.0).max(1.0), spender.letter),
        is_centred: true,
    };
    let over = html! {
        (keys(&axis, &plot, spending, spenders))
        @if slo.period.is_none() {
            svg.back y="91%" { (labels(&spenders.iter().rev().map(back).collect::<Vec<_>>())) }
        }
    };
    let grid = [0.0, 0.25, 0.5, 0.75, 1.0].map(|share| (share, percent(share)));
    let title = match slo.period {
        Some(_) => "Budget left in this period",
        None => "Budget left, one window back and one ahead",
    };
    let drawing = plot.draw(title, &grid, &paths, &over);
    let newest = left_share(slo);
    let value = html! { (readout(&newest, &left, percent)) " left" };
    axis.draw(now, "wide", &lane(&html! {}, &drawing, &value))
}

/// Labels the drops in the budget chart. Each label is a letter (A, B, ...) that identifies the
/// incident or game day behind the drop. If two labels would overlap, the later label moves down.
fn keys(axis: &Axis, plot: &Plot, spending: &Spending, spenders: &[Spender<'_>]) -> Html {
    let mut places: Vec<(f64, f64)> = Vec::new();
    for spender in spenders {
        let at = seconds(spender.event.from);
        let x = axis.x(at);
        let mut y = plot.y(spending.left_at(at - 3_600.0)).min(0.8);
        while places.iter().any(|other| x - other.0 < 0.05 && (y - other.1).abs() < 0.08) {
            y += 0.02;
        }
        places.push((x, y));
    }
    html! {
        @for (spender, (x, y)) in spenders.iter().zip(places) {
            // Keep the left edge free for the labels of the grid.
            @if x > 0.05 && y < 0.92 {
                svg.key.wideonly[x < 0.17] x=(pc(x)) y=(pc(y)) width="1" height="1" {
                    circle.(spender.class()) cx="-11" cy="11" r="9" {}
                    text x="-11" y="15" text-anchor="middle" { (spender.letter) }
                }
            }
        }
    }
}

/// Draws a bar that shows how the budget was spent. Each incident or game day in `spenders` gets
/// its own part of the bar. One more part stands for all other bad runs, and the last part is the
/// remaining budget.
fn shares(slo: &Slo, spenders: &[Spender<'_>]) -> Html {
    let left = slo.left().unwrap_or_default();
    let (spent, left) = (1.0 - left, left.max(0.0));
    let named = spenders.iter().map(|s| (s.share, s.class(), s.letter.to_string()));
    let other = (spent - spenders.iter().map(|s| s.share).sum::<f64>()).max(0.0);
    let label = format!("{}{} left", probity_api::AtLeast(slo.budget.estimated), percent(left));
    let bound = if slo.budget.estimated { "at most " } else { "" };
    let summary = format!("{bound}{} of the budget is spent", percent(spent));
    let rest = [(other, "al", String::new()), (left, "lf", label)];
    let mut end = 0.0;
    let parts = named.chain(rest).map(|(share, class, text)| {
        let width = share / spent.max(1.0);
        end += width;
        (end - width, width, class, text)
    });
    html! {
        svg.spent height="26" role="img" aria-label=(summary) {
            @for (x, width, class, text) in parts {
                rect class=(class) x=(pc(x)) width=(pc(width)) height="26" {}
                @if width > 0.01 + 0.022 * text.len() as f64 {
                    text class=(class) x=(pc(x + width / 2.0)) y="18" text-anchor="middle" {
                        (text)
                    }
                }
            }
        }
    }
}

fn table(slo: &Slo, spending: &Spending, spenders: &[Spender<'_>], now: Now<'_>) -> Html {
    let all = slo.amounts.as_ref().map_or(0.0, |amounts| amounts.bad) / spending.amount_of_count;
    let other = all - spenders.iter().map(|s| s.bad).sum::<f64>();
    let what = format!("bad {}", counted(&slo.unit));
    let cost = |bad: f64, is_estimated: bool| {
        html! {
            td.num.top { b { (percent(bad * spending.share_of_count)) } }
            td.num data-l=(capitalized(&what)) {
                @if is_estimated { "about " }
                (amount(&slo.unit, bad * spending.amount_of_count))
            }
        }
    };
    html! {
        table.t {
            thead { tr {
                th { "Event" } th.num { "Budget" } th.num { (capitalized(&what)) } (headers())
                th { "Recovery" }
            } }
            tbody {
                @for spender in spenders.iter().rev() {
                    tr {
                        td { i.kk.(spender.class()) { (spender.letter) } " " (link(spender.event)) }
                        (cost(spender.bad, spender.event.is_estimated))
                        (cells(spender.event, now))
                        td.nw data-l="Recovery" { (moment(spender.comes_back, now)) }
                    }
                }
                @if other >= 0.5 {
                    tr { td { "Other " (what) } (cost(other, false)) td colspan="5" {} }
                }
            }
        }
    }
}
