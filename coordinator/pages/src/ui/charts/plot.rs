//! Draws evenly spaced values as lines, areas and strips. A line stops at a missing value.

use std::ops::Range;

use maud::{Html, html};

/// Formats a share as an SVG length in percent.
pub(crate) fn pc(share: f64) -> String {
    format!("{:.2}%", share * 100.0)
}

/// The part of all steps that a chart shows, from 0 to 1. A step can begin before its probe, and
/// end in the future.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Shown(pub(crate) f64, pub(crate) f64);

impl Default for Shown {
    fn default() -> Shown {
        Shown(0.0, 1.0)
    }
}

impl Shown {
    fn view_box(self, width: usize, height: u32) -> String {
        let [x, width] = [self.0, self.1 - self.0].map(|share| (share * width as f64) as f32);
        format!("{x} 0 {width} {height}")
    }
}

/// If `has_value` is true, returns the index range of each stretch of `Some` values. Otherwise
/// returns the index range of each stretch of `None` values.
fn stretches(values: &[Option<f64>], has_value: bool) -> impl Iterator<Item = Range<usize>> {
    let mut end = 0;
    values.chunk_by(|a, b| a.is_some() == b.is_some()).filter_map(move |chunk| {
        end += chunk.len();
        (chunk[0].is_some() == has_value).then_some(end - chunk.len()..end)
    })
}

/// Draws a small chart of bad runs over time. Each entry of `shares` is the fraction of runs that
/// were bad in one time interval.
///
/// The line is flat where no run is bad, and dotted where data is missing. A fraction below
/// `loud_from` gets a low grey bar. Any other fraction gets a red bar, which is taller for larger
/// fractions.
pub(crate) fn strip(
    shares: &[Option<f64>],
    shown: Shown,
    loud_from: f64,
    height: u32,
    name: &str,
) -> Html {
    let base = |has_value| -> String {
        stretches(shares, has_value).map(|r| format!("M{} 19h{}", r.start, r.len())).collect()
    };
    let (mut faint, mut loud, mut bad_steps) = (String::new(), String::new(), 0);
    for (x, share) in shares.iter().enumerate() {
        let Some(share) = share.filter(|share| *share > 0.0) else { continue };
        bad_steps += 1;
        if share < loud_from {
            faint += &format!("M{x} 18v-3h1v3z");
        } else {
            let rise = 6.0 + 14.0 * (share / loud_from / 10.0).min(1.0).sqrt();
            loud += &format!("M{x} 20v-{rise:.0}h1V20z");
        }
    }
    let known = shares.iter().flatten().count();
    html! {
        svg.strip viewBox=(shown.view_box(shares.len().max(1), 20)) preserveAspectRatio="none"
            height=(height) role="img"
            aria-label={ (name) ": bad runs in " (bad_steps) " of " (known) " steps" } {
            @for (class, d) in [("g", base(true)), ("m", base(false)), ("f", faint), ("b", loud)] {
                @if !d.is_empty() { path class=(class) d=(d) {} }
            }
        }
    }
}

/// A small horizontal bar for a table cell. Its width is `share` of the cell.
pub(crate) fn bar(share: f64, class: &str) -> Html {
    let width = pc(share.clamp(0.01, 1.0));
    html! { svg height="12" aria-hidden="true" { rect.w.(class) width=(width) height="12" {} } }
}

/// Returns the top of a chart's scale: a round number above the 99th percentile of the values. The
/// maximum is not used, because one outlier would flatten the rest of the line.
pub(crate) fn round_top(values: &[Option<f64>]) -> f64 {
    let mut sorted: Vec<f64> = values.iter().flatten().copied().collect();
    sorted.sort_by(f64::total_cmp);
    let high = sorted.get(sorted.len() * 99 / 100).map_or(1e-3, |high| high.max(1e-5) * 1.1);
    let decade = 10f64.powf(high.log10().floor());
    let mut round = [2.0, 3.0, 4.0, 6.0].into_iter().map(|factor| factor * decade);
    round.find(|top| *top >= high).unwrap_or(10.0 * decade)
}

/// The size and scale of a chart. The field `steps` is the number of values along the horizontal
/// axis. The vertical axis goes from 0 to `top`.
pub(crate) struct Plot {
    pub(crate) steps: usize,
    pub(crate) shown: Shown,
    pub(crate) top: f64,
    /// The height in pixels.
    pub(crate) height: u32,
}

impl Plot {
    /// The vertical position of a value: 0 at the top, 1 at the bottom.
    pub(crate) fn y(&self, value: f64) -> f64 {
        1.0 - (value / self.top).clamp(0.0, 1.0)
    }

    fn path_y(&self, value: Option<f64>) -> i32 {
        (self.y(value.unwrap_or(0.0)) * 200.0).round() as i32
    }

    /// The SVG path of the values in `range`, with a point in the middle of each step. The path
    /// extends to the outer edges of the first and last step, so that even a single value is
    /// visible.
    fn path(&self, values: &[Option<f64>], range: &Range<usize>) -> String {
        let y = |x: usize| self.path_y(values[x]);
        let rest = range.clone().skip(1).map(|x| format!("l2 {}", y(x) - y(x - 1)));
        format!("M{} {}h1{}h1", 2 * range.start, y(range.start), rest.collect::<String>())
    }

    pub(crate) fn line(&self, values: &[Option<f64>], class: &str) -> Html {
        let d: String = stretches(values, true).map(|range| self.path(values, &range)).collect();
        html! { path class=(class) d=(d) {} }
    }

    /// The area between a line and 0.
    pub(crate) fn area(&self, values: &[Option<f64>], class: &str) -> Html {
        let closed = |r: Range<usize>| format!("{}V200H{}z", self.path(values, &r), 2 * r.start);
        html! { path.area.(class) d=(stretches(values, true).map(closed).collect::<String>()) {} }
    }

    /// The area between two lines of equal length.
    pub(crate) fn spread(&self, lows: &[Option<f64>], highs: &[Option<f64>], class: &str) -> Html {
        let y = |x: usize| self.path_y(lows[x]);
        let closed = |r: Range<usize>| {
            let back = (r.start..r.end - 1).rev().map(|x| format!("l-2 {}", y(x) - y(x + 1)));
            format!("{}V{}h-1{}h-1z", self.path(highs, &r), y(r.end - 1), back.collect::<String>())
        };
        html! { path.spread.(class) d=(stretches(highs, true).map(closed).collect::<String>()) {} }
    }

    /// Draws the chart as SVG, in three layers from back to front:
    ///
    /// - `grid`: horizontal lines, each given as (value, label).
    /// - `paths`: the curves, which stretch with the chart.
    /// - `over`: extras such as labels, which do not stretch.
    pub(crate) fn draw(
        &self,
        name: &str,
        grid: &[(f64, String)],
        paths: &Html,
        over: &Html,
    ) -> Html {
        html! {
            svg.plot height=(self.height) role="img" aria-label=(name) {
                @for y in grid.iter().map(|(value, _)| pc(self.y(*value))) {
                    line.grid x2="100%" y1=(y) y2=(y) {}
                }
                svg viewBox=(self.shown.view_box(2 * self.steps.max(1), 200))
                    preserveAspectRatio="none" width="100%" height="100%" { (paths) }
                @for (value, text) in grid.iter().filter(|(_, text)| !text.is_empty()) {
                    @let y = self.y(*value);
                    text.y y=(pc(y)) dy=(if y < 0.05 { 13 } else { -3 }) { (text) }
                }
                (over)
            }
        }
    }
}

/// The text beside a chart. It normally shows `usual`. While the pointer is over the chart, the
/// page's script shows the value under the pointer instead.
pub(crate) fn readout(usual: &str, values: &[Option<f64>], write: impl Fn(f64) -> String) -> Html {
    let texts: Vec<String> = values.iter().map(|v| v.map(&write).unwrap_or_default()).collect();
    html! { b data-values=(texts.join("|")) { (usual) } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_stops_where_there_is_no_value() {
        let plot = Plot { steps: 4, shown: Shown::default(), top: 10.0, height: 50 };
        let drawn = plot.line(&[Some(0.0), Some(5.0), None, Some(99.0)], "l1").into_string();
        assert!(drawn.contains("d=\"M0 200h1l2 -100h1M6 0h1h1\""), "{drawn}");
    }

    #[test]
    fn spread_follows_the_upper_line_and_returns_on_the_lower_one() {
        let plot = Plot { steps: 2, shown: Shown::default(), top: 10.0, height: 50 };
        let drawn = plot.spread(&[Some(1.0), Some(2.0)], &[Some(5.0); 2], "z0").into_string();
        assert!(drawn.contains("d=\"M0 100h1l2 0h1V160h-1l-2 20h-1z\""), "{drawn}");
    }

    #[test]
    fn strip_tells_no_data_from_good_and_few_bad_runs_from_many() {
        let drawn =
            strip(&[None, Some(0.0), Some(0.05), Some(1.0)], Shown::default(), 0.1, 20, "web")
                .into_string();
        for part in ["m\" d=\"M0 19h1", "g\" d=\"M1 19h3", "f\" d=\"M2 ", "b\" d=\"M3 20v-20"] {
            assert!(drawn.contains(part), "{part} is not in {drawn}");
        }
    }
}
