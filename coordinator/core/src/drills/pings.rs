//! Makes the packets of a forecast, and judges the mode `packet_loss`.
//!
//! No prober can lose packets on its way to a mock server. So this mode has no copies: the forecast
//! draws the lost packets, and applies the probe's `maxLoss` and `retries` to them.

use probity_proto::drill_mode::{self, LOST_ONE_IN};
use probity_proto::severity::is_urgent;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::drill_finding::Outcome;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::*;

use super::{records, words};
use crate::alerting::alerts::definitions::rules_of;
use crate::alerting::probe_alerts::packets;
use crate::ranking::mix;
use crate::state::{Rule, State};

/// Any round trip will do: a forecast has no jitter.
const ROUND_TRIP_NS: u64 = 1_000_000;

fn options(spec: &CheckSpec) -> Option<DrilledPing> {
    let Some(Kind::Icmp(check)) = drill_mode::kind(spec) else { return None };
    if spec.invert || check.only_traces() {
        return None;
    }
    let count = check.count.max(1);
    Some(DrilledPing { count, max_loss_ppm: check.max_loss_ppm, retries: spec.retries })
}

/// The finding for packet loss, if the check is a ping.
pub(super) fn finding(state: &State, spec: &CheckSpec) -> Option<DrillFinding> {
    let applies = state.follows(Rule::Packets) && options(spec).is_some();
    applies.then(|| DrillFinding { mode: DrillMode::PacketLoss.into(), ..DrillFinding::default() })
}

pub(super) fn is_lossy(copy: &DrillCopy) -> bool {
    copy.assignments.iter().any(|a| a.mode() == DrillMode::PacketLoss)
}

/// The options of a ping, if its packets can fire an alert.
pub(super) fn of_watched(state: &State, check: &str) -> Option<DrilledPing> {
    packets::rules_in(rules_of(state, check)).next()?;
    options(state.checks.get(check)?.spec.as_ref()?)
}

/// Gives the copy for packet loss the sample that no prober takes: a bad run and a good one.
pub(super) fn assume_sample(copy: &mut DrillCopy, spec: Option<&CheckSpec>, usual_us: u64) {
    let run = |reason: Reason| OutcomeRun { count: 1, reason: reason.into(), slower_than: 0 };
    copy.ping = spec.and_then(options);
    for a in &mut copy.assignments {
        a.sample = vec![run(Reason::IcmpLoss), run(Reason::Good)];
        a.duration_us = usual_us;
    }
}

/// The result of one run, with all its attempts.
pub(super) struct Drawn {
    sent: usize,
    received: usize,
    pub(super) is_bad: bool,
}

/// Draws the lost packets of a run. Equal seeds give equal runs.
pub(super) fn draw(ping: DrilledPing, seed: u64) -> Drawn {
    let count = u64::from(ping.count);
    let mut run = Drawn { sent: 0, received: 0, is_bad: true };
    for attempt in 0..=u64::from(ping.retries) {
        let is_lost = |n: &u64| mix(seed, attempt * count + n + 1).is_multiple_of(LOST_ONE_IN);
        let lost = (0..count).filter(is_lost).count() as u64;
        run.sent += count as usize;
        run.received += (count - lost) as usize;
        run.is_bad = lost == count || lost * 1_000_000 > u64::from(ping.max_loss_ppm) * count;
        if !run.is_bad {
            break;
        }
    }
    run
}

/// The packets of the run `n` in a mode. In other modes than packet loss, a bad run has no reply.
pub(super) fn packets_of(
    ping: DrilledPing,
    mode: DrillMode,
    seed: u64,
    n: u64,
    outcome: Reason,
) -> Option<RunPackets> {
    if mode == DrillMode::DnsFailure {
        return None;
    }
    let mut sent = ping.count as usize;
    let mut received = if outcome == Reason::Good { sent } else { 0 };
    if mode == DrillMode::PacketLoss {
        Drawn { sent, received, .. } = draw(ping, seed);
    }
    Some(RunPackets { n, ..RunPackets::measure(sent, &vec![ROUND_TRIP_NS; received]) })
}

/// Accepts that packet loss does not page, and says what it does instead. The gap stays if the
/// probe has a rule that should page for it, or if it has paged in an earlier drill.
pub(super) fn accept_gap(
    state: &State,
    drill: &mut DrillRecord,
    copy: &DrillCopy,
    spec: &CheckSpec,
) {
    let finding = &drill.findings[copy.finding as usize];
    let Some(Outcome::Gap(gap)) = finding.outcome else { return };
    let should_page = |alert: &ProbeAlert| {
        let Some(Condition::Packets(rule)) = alert.condition else { return false };
        is_urgent(&alert.severity)
            && rule.measure() == PacketMeasure::Loss
            && rule.limit < 1_000_000 / LOST_ONE_IN
    };
    if finding.mode() != DrillMode::PacketLoss
        || drill.have_paged.contains(&records::finding_name(finding))
        || rules_of(state, &drill.check).iter().any(should_page)
    {
        return;
    }
    let Some((mut why, _)) = words::explain(drill, finding, spec) else { return };
    let is_unpaged = gap == DrillGap::Unseen as i32 || gap == DrillGap::NoAlert as i32;
    if is_unpaged && finding.accepted.is_empty() {
        if copy.trials_alerted == 0 {
            why = "no alert fires; `lossAbove: 2%` would raise a ticket".to_owned();
        } else if copy.trials_alerted < copy.trials {
            why = "an alert fires only sometimes, and does not page".to_owned();
        } else if finding.told.is_empty() {
            why += ", and no route matches it";
        }
    }
    drill.findings[copy.finding as usize].accepted = why;
}
