//! The counters of the packets of pings. They are observable, so the series of a check end when
//! its [`PacketSeries`] is dropped.

use std::sync::{Arc, Mutex, Weak};

use opentelemetry::KeyValue;
use probity_proto::v1::PacketCounts;

use super::gauges::seconds;
use super::group::lock;
use super::provider::{Origin, POINTS_MAX, Provider};

/// The packets of one or more ping runs.
#[derive(Debug, Clone, Copy, Default)]
pub struct Packets {
    /// The counts.
    pub counts: PacketCounts,
    /// The sum of the round trips.
    pub round_trip_sum_us: u64,
}

/// A name, a description, and how to read the value.
type Instrument = (&'static str, &'static str, fn(&Packets) -> u64);

const COUNTS: [Instrument; 3] = [
    ("probity.ping.packets.sent", "Echo requests.", |p| p.counts.sent.cast_unsigned()),
    ("probity.ping.packets.received", "Echo requests that got a reply.", |p| {
        p.counts.received.cast_unsigned()
    }),
    ("probity.ping.jitter.pairs", "Pairs of consecutive round trips.", |p| {
        p.counts.jitter_pairs.cast_unsigned()
    }),
];
const TIMES_US: [Instrument; 2] = [
    ("probity.ping.round_trip.time", "The sum of the round trips.", |p| p.round_trip_sum_us),
    ("probity.ping.jitter.time", "The sum of the differences within those pairs.", |p| {
        p.counts.jitter_sum_us.cast_unsigned()
    }),
];
/// The points of this many checks fit into one request.
const CHECKS_MAX: usize = POINTS_MAX / (COUNTS.len() + TIMES_US.len());

/// The packets of one check.
#[derive(Debug)]
pub(super) struct PacketSeries {
    labels: Vec<KeyValue>,
    sums: Mutex<Packets>,
}

impl PacketSeries {
    pub(super) fn add(&self, packets: Packets) {
        let mut sums = lock(&self.sums);
        sums.counts.add(packets.counts, 1);
        sums.round_trip_sum_us += packets.round_trip_sum_us;
    }
}

type SeriesList = Mutex<Vec<Weak<PacketSeries>>>;

/// The series of one request.
#[derive(Debug)]
struct Group {
    series: Arc<SeriesList>,
    provider: Arc<Provider>,
}

impl Group {
    fn new(origin: &Origin) -> Group {
        let series: Arc<SeriesList> = Arc::default();
        let provider = Provider::new(origin);
        for (name, description, read) in COUNTS {
            let observed = series.clone();
            provider
                .meter()
                .u64_observable_counter(name)
                .with_unit("{packet}")
                .with_description(description)
                .with_callback(move |counter| {
                    visit(&observed, |sums, labels| counter.observe(read(sums), labels));
                })
                .build();
        }
        for (name, description, read) in TIMES_US {
            let observed = series.clone();
            provider
                .meter()
                .f64_observable_counter(name)
                .with_unit("s")
                .with_description(description)
                .with_callback(move |counter| {
                    visit(&observed, |sums, labels| counter.observe(seconds(read(sums)), labels));
                })
                .build();
        }
        Group { series, provider }
    }
}

fn visit(list: &SeriesList, observe: impl Fn(&Packets, &[KeyValue])) {
    let all: Vec<_> = lock(list).iter().filter_map(Weak::upgrade).collect();
    for series in all {
        let sums = *lock(&series.sums);
        observe(&sums, &series.labels);
    }
}

/// The packet counters of all checks. A prober without pings has no provider for them.
#[derive(Debug, Default)]
pub(super) struct PacketCounters(Vec<Group>);

impl PacketCounters {
    /// Adds a series to the first group that has room.
    pub(super) fn add(&mut self, origin: &Origin, labels: Vec<KeyValue>) -> Arc<PacketSeries> {
        let place = self.0.iter().position(|group| lock(&group.series).len() < CHECKS_MAX);
        let place = place.unwrap_or_else(|| {
            self.0.push(Group::new(origin));
            self.0.len() - 1
        });
        let series = Arc::new(PacketSeries { labels, sums: Mutex::default() });
        lock(&self.0[place].series).push(Arc::downgrade(&series));
        series
    }

    /// Frees the places of the series that have ended, and returns the providers.
    pub(super) fn providers(&self) -> Vec<Arc<Provider>> {
        for group in &self.0 {
            lock(&group.series).retain(|series| series.strong_count() > 0);
        }
        self.0.iter().map(|group| group.provider.clone()).collect()
    }
}
