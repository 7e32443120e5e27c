//! Keeps what a prober knows about the path of one check, and decides what to do and to report.
//! The caller passes the time.
//!
//! A link is traced every 10 minutes. It is traced every minute while its path is new or in doubt,
//! and when the TTL of its replies has changed, or its round trip by a quarter and 1 ms.

use std::net::IpAddr;

use probity_proto::times::MINUTE_US;
use probity_proto::v1::{LossOrigin, PathHop, PathReport, TracedPath};

use super::changes::{KnownPaths, Reach};
use super::loss::RecentLoss;
use crate::run::Hop;

const QUICK_TRACE_US: i64 = MINUTE_US;
const SLOW_TRACE_US: i64 = 10 * MINUTE_US;
const ROUND_TRIP_STEP_MIN_US: u64 = 1_000;
/// A path is reported this often, unless it changes. So the coordinators know its age, and equal-
/// cost paths cause few rows.
const REPORT_US: i64 = 9 * MINUTE_US;
/// The pause between two surveys of a check, in which other checks get their turn.
const SURVEY_PAUSE_US: i64 = 3 * MINUTE_US;

/// What the replies of a run reveal about their path.
#[derive(Debug, Clone, Copy)]
pub(super) struct Replies {
    pub(super) ttl: Option<u8>,
    pub(super) round_trip_us: u64,
}

impl Replies {
    fn differ_from(self, earlier: Replies) -> bool {
        let step_us = (earlier.round_trip_us / 4).max(ROUND_TRIP_STEP_MIN_US);
        self.ttl != earlier.ttl || self.round_trip_us.abs_diff(earlier.round_trip_us) > step_us
    }
}

#[derive(Debug, Default)]
pub(super) struct Watch {
    address: Option<IpAddr>,
    known: KnownPaths,
    reported: Option<TracedPath>,
    /// When the last trace of the link was started, and the replies at that time.
    traced: Option<(i64, Option<Replies>)>,
    recent: RecentLoss,
    surveyed_at_us: Option<i64>,
    /// Whether the coordinators have an origin of the loss from this prober.
    has_origin: bool,
    news: Option<Box<PathReport>>,
}

fn has_passed(length_us: i64, since_us: i64, now_us: i64) -> bool {
    // The cluster time can step back.
    now_us.abs_diff(since_us) >= length_us.unsigned_abs()
}

impl Watch {
    /// Notes the address of a run. The path to another address is not a change.
    pub(super) fn follow(&mut self, address: IpAddr) {
        if self.address.replace(address) != Some(address) {
            self.known = KnownPaths::default();
        }
    }

    pub(super) fn is_about(&self, address: IpAddr) -> bool {
        self.address == Some(address)
    }

    pub(super) fn add_trace(&mut self, hops: &[Hop], at_us: i64) {
        let reach =
            if hops.last().is_some_and(|hop| hop.target) { Reach::Target } else { Reach::Partway };
        // A router that rejects a packet does so whatever its TTL is.
        let passed = hops.iter().filter(|hop| hop.target || hop.error.is_empty());
        let hops = passed.filter_map(|hop| Some(PathHop::new(hop.ttl, *hop.hosts.first()?)));
        let change = self.known.add(TracedPath { hops: hops.collect(), at_us }, reach);
        let Some(present) = self.known.present() else { return };
        let mut reported = self.reported.iter();
        let is_due = reported.all(|reported| has_passed(REPORT_US, reported.at_us, present.at_us));
        if is_due || change.is_some() {
            self.reported = Some(present.clone());
            let report = PathReport { path: self.reported.clone(), change, loss: None };
            self.news.get_or_insert_default().update(report);
        }
    }

    /// Whether a link needs a trace. One that has never had a reply needs none.
    pub(super) fn is_trace_due(&self, replies: Option<Replies>, now_us: i64) -> bool {
        let Some((traced_us, earlier)) = self.traced else { return replies.is_some() };
        let has_changed = match (replies, earlier) {
            (Some(replies), Some(earlier)) => replies.differ_from(earlier),
            (Some(_), None) | (None, Some(_)) => true,
            (None, None) => false,
        };
        let is_suspect = has_changed || self.known.is_unsettled();
        has_passed(if is_suspect { QUICK_TRACE_US } else { SLOW_TRACE_US }, traced_us, now_us)
    }

    pub(super) fn begin_trace(&mut self, replies: Option<Replies>, now_us: i64) {
        self.traced = Some((now_us, replies));
    }

    pub(super) fn add_packets(&mut self, sent: u64, lost: u64, now_us: i64) {
        self.recent.add(sent, lost);
        if self.recent.is_over() {
            self.set_origin(None, now_us);
        }
    }

    pub(super) fn is_survey_due(&self, now_us: i64) -> bool {
        self.recent.needs_survey()
            && self.surveyed_at_us.is_none_or(|at_us| has_passed(SURVEY_PAUSE_US, at_us, now_us))
    }

    pub(super) fn end_survey(&mut self, now_us: i64) {
        self.surveyed_at_us = Some(now_us);
    }

    /// Reports where the loss begins, or withdraws the last such report.
    pub(super) fn set_origin(&mut self, origin: Option<LossOrigin>, at_us: i64) {
        let origin = origin.filter(|_| !self.recent.is_over());
        if origin.is_some() || self.has_origin {
            self.has_origin = origin.is_some();
            let loss = LossOrigin { at_us, ..origin.unwrap_or_default() };
            self.news.get_or_insert_default().loss = Some(loss);
        }
    }

    pub(super) fn take_news(&mut self) -> Option<Box<PathReport>> {
        self.news.take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const USUAL: Option<Replies> = Some(Replies { ttl: Some(62), round_trip_us: 8_000 });

    /// Traces the address `10.0.0.TARGET` through one router, and returns the report.
    fn trace(watch: &mut Watch, [router, target]: [u8; 2], minute: i64) -> Option<Box<PathReport>> {
        let hop = |ttl: u32, last: u8| {
            let hosts = vec![[10, 0, 0, last].into()];
            Hop { ttl, hosts, target: ttl == 2, ..Hop::default() }
        };
        watch.follow([10, 0, 0, target].into());
        watch.begin_trace(USUAL, minute * MINUTE_US);
        watch.add_trace(&[hop(1, router), hop(2, target)], minute * MINUTE_US);
        watch.take_news()
    }

    fn settled() -> Watch {
        let mut watch = Watch::default();
        for minute in 0..=30 {
            trace(&mut watch, [1, 9], minute);
        }
        watch
    }

    #[test]
    fn unchanged_path_is_reported_rarely() {
        let mut watch = Watch::default();

        let reported = (0..20).filter(|minute| trace(&mut watch, [1, 9], *minute).is_some());

        assert_eq!(Vec::from_iter(reported), [0, 9, 18]);
    }

    #[test]
    fn path_to_another_address_is_not_a_change() {
        for (path, expected) in [([2, 9], 1), ([2, 8], 0)] {
            let mut watch = settled();

            let changes = (31..50).filter_map(|minute| trace(&mut watch, path, minute)?.change);

            assert_eq!(changes.count(), expected, "{path:?}");
        }
    }

    #[test]
    fn settled_link_is_traced_rarely_unless_its_replies_change() {
        let replies = |ttl, round_trip_us| Some(Replies { ttl: Some(ttl), round_trip_us });
        for (replies, expected) in [
            (replies(62, 8_900), 40),
            (replies(61, 8_000), 31),
            (replies(62, 12_000), 31),
            (None, 31),
        ] {
            let watch = settled();

            let due = (30_i64..60).find(|minute| watch.is_trace_due(replies, minute * MINUTE_US));

            assert_eq!(due, Some(expected), "{replies:?}");
        }
    }

    #[test]
    fn origin_is_withdrawn_once_when_the_loss_ends() {
        let mut watch = Watch::default();
        let first_lossy = Some(PathHop::new(1, [10, 0, 0, 1].into()));
        watch.set_origin(Some(LossOrigin { first_lossy, ..LossOrigin::default() }), 0);
        watch.take_news();

        let reports = (1..30).filter_map(|run| {
            watch.add_packets(20, 0, run);
            watch.take_news()?.loss
        });

        assert_eq!(Vec::from_iter(reports), [LossOrigin { at_us: 10, ..LossOrigin::default() }]);
    }
}
