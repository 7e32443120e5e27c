//! Merges the stored time buckets of a probe's history into time steps. The client chooses the
//! length of a step.
//!
//! Counts of runs are added exactly. A zone's durations are averaged over all buckets and targets
//! in a step, weighted by the number of good runs.
//!
//! Durations are not averaged across zones. Instead, the overall series shows the slowest zone of
//! each step, judged by p95. The round trips of pings are treated alike, judged by their median.

use std::collections::BTreeMap;

use probity_api::{Durations, History, Packets, Series};
use probity_coordinator_node::dates;
use probity_core::history::{Cell, Counts, PHASES, PacketSums, Piece, duration_us};

use super::period::Steps;
use crate::read::packets::figures;

/// Maximum number of named zones in an answer. Further zones are merged into one without a name.
const ZONES_MAX: usize = 16;

#[derive(Debug, Clone, Copy, Default)]
struct Step {
    counts: Counts,
    weight: f64,
    /// Weighted sums of durations, for computing averages. The weight of a time bucket is its
    /// number of good runs.
    ///
    /// The first three elements are for p50, p95 and p99. The other five are for the `PHASES` of a
    /// run, such as connect and TLS.
    weighted_us: [f64; 8],
    packets: PacketSums,
}

impl Step {
    fn seconds(&self, column: usize) -> Option<f64> {
        (self.weight > 0.0).then(|| (self.weighted_us[column] / self.weight).round() / 1e6)
    }
}

/// The totals for one probe's history. Each zone has a list with one total per time interval.
#[derive(Debug, Default)]
pub(super) struct Sums(BTreeMap<String, Vec<Step>>);

impl Sums {
    /// Adds a piece of a check's history. `pools` renames stored zones.
    pub(super) fn add(&mut self, steps: Steps, piece: Piece<'_>, pools: &BTreeMap<String, String>) {
        match piece {
            Piece::Runs(label, cells) => {
                add_runs(self.find_zone(steps, label, pools), steps, cells)
            }
            Piece::Packets(label, cells) => {
                let sums = self.find_zone(steps, label, pools);
                for cell in cells {
                    let Some(step) = find_step(sums, steps, cell.index) else { continue };
                    step.packets.add(cell);
                }
            }
            Piece::Times(_) => {}
        }
    }

    fn find_zone(
        &mut self,
        steps: Steps,
        label: &str,
        pools: &BTreeMap<String, String>,
    ) -> &mut [Step] {
        let zone = pools.get(label).map_or(label, String::as_str);
        let zone = if self.0.len() < ZONES_MAX || self.0.contains_key(zone) { zone } else { "" };
        self.0.entry(zone.to_owned()).or_insert_with(|| vec![Step::default(); steps.count])
    }

    pub(super) fn into_history(self, steps: Steps) -> History {
        let mut total = vec![Step::default(); steps.count];
        for zone in self.0.values() {
            for (sum, step) in total.iter_mut().zip(zone) {
                sum.counts.add(step.counts, 1);
                if step.seconds(1) > sum.seconds(1) {
                    *sum = Step { counts: sum.counts, packets: sum.packets, ..*step };
                }
                sum.packets = with_slower_round_trips(sum.packets, step.packets);
            }
        }
        History {
            from: dates::of_ledger(steps.from_us),
            step_seconds: steps.step_us / 1_000_000,
            total: series(String::new(), &total),
            zones: self.0.into_iter().map(|(zone, steps)| series(zone, &steps)).collect(),
            ..History::default()
        }
    }
}

fn find_step(sums: &mut [Step], steps: Steps, index: i64) -> Option<&mut Step> {
    sums.get_mut(((index * steps.tier.width_us - steps.from_us) / steps.step_us) as usize)
}

fn add_runs(sums: &mut [Step], steps: Steps, cells: &[Cell]) {
    for cell in cells {
        let Some(step) = find_step(sums, steps, cell.index) else { continue };
        step.counts.add(cell.counts, 1);
        if cell.counts.good > 0 && cell.quantiles[0] > 0 {
            let weight = cell.counts.good as f64;
            step.weight += weight;
            let codes = cell.quantiles.iter().chain(&cell.phases);
            for (sum, code) in step.weighted_us.iter_mut().zip(codes) {
                *sum += weight * duration_us(*code).unwrap_or(0) as f64;
            }
        }
    }
}

/// Adds the counts of two zones, and keeps the round trips with the higher median.
fn with_slower_round_trips(a: PacketSums, b: PacketSums) -> PacketSums {
    let median = |sums: &PacketSums| sums.round_trips_us().map(|[_, median, _]| median);
    let (mut slower, other) = if median(&b) > median(&a) { (b, a) } else { (a, b) };
    slower.counts.add(other.counts, 1);
    slower
}

fn packets(steps: &[Step]) -> Vec<Packets> {
    if steps.iter().all(|step| step.packets.counts.sent <= 0) {
        return Vec::new();
    }
    steps.iter().map(|step| figures(&step.packets)).collect()
}

fn series(zone: String, steps: &[Step]) -> Series {
    let counts = |of: fn(Counts) -> i64| steps.iter().map(|s| of(s.counts).max(0) as u64).collect();
    let seconds = |column: usize| steps.iter().map(|s| s.seconds(column)).collect::<Durations>();
    let occurs = |column: usize| steps.iter().any(|step| step.weighted_us[column] > 0.0);
    let phases = PHASES.into_iter().zip(3..).filter(|(_, column)| occurs(*column));
    Series {
        zone,
        good: counts(|c| c.good),
        bad: counts(|c| c.bad),
        missed: counts(|c| c.missed),
        excused: counts(|c| c.excused),
        p50_seconds: seconds(0),
        p95_seconds: seconds(1),
        p99_seconds: seconds(2),
        phase_seconds: phases.map(|(name, column)| (name.to_owned(), seconds(column))).collect(),
        packets: packets(steps),
        ..Series::default()
    }
}

#[cfg(test)]
mod tests {
    use probity_core::history::PacketCell;
    use probity_proto::v1::PacketCounts;

    use super::*;

    #[test]
    fn total_adds_the_packets_and_shows_the_slower_zone() {
        let zone = |sent, received, code| {
            let counts = PacketCounts { sent, received, ..PacketCounts::default() };
            let mut sums = PacketSums::default();
            sums.add(&PacketCell { index: 0, counts, quantiles: [code; 3] });
            sums
        };
        let (near, far) = (zone(990, 990, 160), zone(10, 5, 240));

        let total = figures(&with_slower_round_trips(near, far));

        assert_eq!(total.loss_percent().as_deref(), Some("0.5 %"));
        assert_eq!(total.p50_seconds, figures(&far).p50_seconds);
    }
}
