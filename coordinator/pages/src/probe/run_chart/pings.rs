//! The packets of a ping in the chart. The history has them only in buckets, so a cell that is
//! shorter than a step shows the figures of that step.

use maud::{Html, html};
use probity_api::{Packets, Series};
use probity_proto::packets::loss_text;

use super::source::Source;
use crate::ui::charts::{Plot, Shown, lane, pc, readout, round_top, seconds};

const LOSS_PX: u32 = 36;

/// The packets from one zone.
#[derive(Default)]
pub(super) struct Pings {
    /// One value for each cell. Empty if the probe is not a ping.
    pub(super) cells: Vec<Packets>,
    /// All steps that the chart shows, each counted once.
    pub(super) total: Packets,
}

impl Pings {
    pub(super) fn of(source: &Source<'_>, series: &Series, edges: &[f64]) -> Pings {
        let steps = &series.packets;
        if steps.is_empty() {
            return Pings::default();
        }
        let history = source.history;
        let position = |at: f64| (at - seconds(history.from)) / history.step_seconds as f64;
        let total = |first: f64, end: f64| {
            let [first, end] = [first, end].map(|step| (step as usize).min(steps.len()));
            Packets::total(&steps[first..end])
        };
        let cell = |time: &[f64]| {
            let middle = time[0].midpoint(time[1]);
            if time[1] <= source.began || source.pauses.iter().any(|pause| pause.contains(&middle))
            {
                return Packets::default();
            }
            // The steps that begin in the cell, or else the one around it.
            let end = position(time[1]).ceil();
            total(position(time[0]).ceil().min(end - 1.0), end)
        };
        Pings {
            cells: edges.windows(2).map(cell).collect(),
            total: total(position(edges[0]).floor(), position(edges[edges.len() - 1]).ceil()),
        }
    }

    /// One value for each cell.
    pub(super) fn values(&self, read: fn(&Packets) -> Option<f64>) -> Vec<Option<f64>> {
        self.cells.iter().map(read).collect()
    }
}

fn percent(share: f64) -> String {
    loss_text((share * 1e6).round() as u64, 1_000_000)
}

/// One lane for each zone with loss, all on one scale. A zone has its name and its colour's class.
pub(super) fn loss_lanes(zones: &[(String, String, &Pings)]) -> Html {
    let shares = zones.iter().flat_map(|(.., pings)| pings.values(Packets::loss)).flatten();
    let top = round_top(&[shares.reduce(f64::max)]).min(1.0);
    let scale = html! { text.y.scale y=(pc(0.0)) dy="4" { (percent(top)) } };
    let grid = [0.0, top].map(|value| (value, String::new()));
    let plot_of = |steps| Plot { steps, shown: Shown::default(), top, height: LOSS_PX };
    html! {
        @for (name, colour, pings) in zones {
            @if let Some(words) = pings.total.loss_words() {
                @let shares = pings.values(Packets::loss);
                @let plot = plot_of(shares.len());
                @let area = plot.area(&shares, colour);
                @let drawing = plot.draw(&format!("Packets {name}: {words}"), &grid, &area, &scale);
                @let value = readout(&words, &shares, |share| format!("{} loss", percent(share)));
                (lane(&html! {}, &drawing, &html! { (name) " " (value) }))
            }
        }
    }
}
