//! The context of a probe: the events that the probe's charts show as bands, and facts that help to
//! explain an incident.

use jiff::Timestamp;
use probity_api::{Outage, OutageState};

/// Background on one probe that helps to explain its failures, such as its incidents, maintenances
/// and recent deployments.
#[derive(Debug, Clone, Default)]
pub struct Surroundings {
    /// Its events, newest first.
    pub events: Vec<Event>,
    /// The time between two runs of the probe on one prober.
    pub interval_seconds: f64,
    /// Other probes in the same namespace that test the same address and are up. Empty unless this
    /// probe is down.
    pub fine_neighbours: Vec<String>,
    /// The URL template for traces, with `{traceId}` in place of the id. Empty if not configured.
    pub trace_url: String,
}

/// An incident, warning, game day, maintenance or change, with its time.
#[derive(Debug, Clone, Default)]
pub struct Event {
    /// What it is.
    pub kind: EventKind,
    /// When it began.
    pub from: Timestamp,
    /// When it ended. `None` while it lasts.
    pub to: Option<Timestamp>,
    /// For a game day: when it ended. After `to`, it still waits for the recovery.
    pub ended_at: Option<Timestamp>,
    /// The incidents that the event stands for. A game day stands for those that it caused.
    pub incidents: Vec<u64>,
    /// For an incident: its outage, with the number of bad runs of this probe alone.
    pub outage: Option<Outage>,
    /// For a game day: the bad runs of the incidents that it caused.
    pub caused_bad_runs: u64,
    /// Around an SLO: how much failed in this event and is not excluded, in the unit of the SLO's
    /// ledger.
    pub counted: Option<u64>,
    /// Whether `counted` is a share of time buckets, and not the event's own count.
    pub is_estimated: bool,
    /// Around an SLO: how much failed in this event, and is excluded from the budget.
    pub excluded: u64,
    /// Whether it is a maintenance window that stopped the runs of all targets.
    pub is_pause: bool,
    /// What happened, in words.
    pub name: String,
    /// The name of the game day or the maintenance. Empty for other kinds of events.
    pub resource: String,
    /// The URL path of the web page about this event. Empty if the event does not have a page.
    pub path: String,
    /// When the first alert about this event fired. `None` if no alert fired, and always `None` for
    /// a maintenance or a change.
    pub fired_at: Option<Timestamp>,
    /// When a person acknowledged an alert.
    pub acknowledged_at: Option<Timestamp>,
    /// For a change, the command that undoes it.
    pub rollback: String,
    /// The user or program that reported this change to Probity. Empty for other kinds of events.
    ///
    /// The incident page shows the sender next to the `rollback` command, so that a person can
    /// decide whether to trust that command.
    pub sender: String,
}

impl Event {
    /// How much failed in the event. `None` if that was not counted.
    fn bad(&self) -> Option<u64> {
        self.counted.or(self.outage.as_ref().map(|outage| outage.bad_runs).filter(|bad| *bad > 0))
    }

    /// Whether the event lasts, or an alert about it has not resolved yet.
    pub(crate) fn is_open(&self) -> bool {
        self.outage.as_ref().map_or(self.to.is_none(), |outage| outage.state != OutageState::Ended)
    }
}

/// The kinds of events.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum EventKind {
    /// One or several alerts about the same failure.
    #[default]
    Incident,
    /// An alert without bad runs, for example about a certificate that expires soon.
    Warning,
    /// A game day, with the alerts that it caused.
    GameDay,
    /// A window of a maintenance.
    Maintenance,
    /// A change, typically a deployment, that was recorded with `probity annotate`. The change
    /// concerns one specific probe, service or SLO, rather than a whole namespace.
    Deploy,
    /// An announced change that applies to the probe's whole namespace.
    NamespaceChange,
}

impl EventKind {
    /// The kinds that can spend budget. Where they overlap, the first one pays.
    pub const SPENDING: [EventKind; 3] =
        [EventKind::Incident, EventKind::GameDay, EventKind::Maintenance];

    /// Whether this is an incident or a game day. These events can explain the bad runs that spent
    /// a budget.
    pub fn is_failure(self) -> bool {
        matches!(self, EventKind::Incident | EventKind::GameDay)
    }

    pub(crate) fn is_change(self) -> bool {
        matches!(self, EventKind::Deploy | EventKind::NamespaceChange)
    }
}

impl Surroundings {
    /// The incidents and game days, newest first.
    pub(crate) fn failures(&self) -> impl Iterator<Item = &Event> {
        self.events.iter().filter(|event| event.kind.is_failure())
    }

    /// Returns the newest deployment in the 24 hours before `at`. If there was none, returns the
    /// newest namespace-wide change in those hours.
    pub(crate) fn change_before(&self, at: Timestamp) -> Option<&Event> {
        let is_before = |e: &&Event| e.from <= at && at.as_second() - e.from.as_second() < 86_400;
        let last = |kind| self.events.iter().filter(is_before).find(|event| event.kind == kind);
        last(EventKind::Deploy).or_else(|| last(EventKind::NamespaceChange))
    }
}

/// The history of an SLO's budget: the bad count of each hour, in the unit of its ledger.
#[derive(Debug, Clone, Default)]
pub struct Spending {
    /// When the SLO began to count.
    pub since: Timestamp,
    /// The share of the budget that one bad count spends.
    pub share_of_count: f64,
    /// The runs, events or seconds that one count stands for.
    pub amount_of_count: f64,
    /// The hours that had failures. Each pair is an hour (counted since 1970) and its bad count.
    /// The list goes back up to twice the SLO's window, for example 60 days for a 30-day SLO.
    pub hours: Vec<(i64, u64)>,
    /// The length of the window in hours.
    pub window_hours: i64,
    /// For a calendar window: the start of its present period.
    pub period_start: Option<Timestamp>,
    /// Whether a slow run counts as bad.
    pub limits_duration: bool,
}

impl Spending {
    /// Returns the entries of `hours` that count against the budget at the time `at_s` (seconds
    /// since 1970). For a 30-day SLO, these are the entries from the preceding 30 days. Each entry
    /// is an hour and its number of bad runs.
    fn window_at(&self, at_s: f64) -> impl Iterator<Item = &(i64, u64)> {
        let newest = at_s as i64 / 3_600;
        let oldest = match self.period_start {
            Some(start) => start.as_second() / 3_600,
            None => newest + 1 - self.window_hours,
        };
        self.hours.iter().filter(move |(hour, _)| (oldest..=newest).contains(hour))
    }

    /// Returns the fraction of the budget that remains. `at_s` is the time to compute it for, in
    /// seconds since 1970. For a time in the future, the result assumes that no more runs fail.
    pub(crate) fn left_at(&self, at_s: f64) -> f64 {
        1.0 - self.window_at(at_s).map(|(_, bad)| *bad).sum::<u64>() as f64 * self.share_of_count
    }

    /// Returns each event that spent budget, with the bad count that it caused. Only the current
    /// SLO window counts, such as the last 30 days. An hour gives no more than it has, so the costs
    /// never exceed the spent budget.
    ///
    /// An event that has its own count does not pay for a later failure. Incidents and game days
    /// without one share the other failures of each hour in proportion to their durations.
    pub fn costs<'a>(&self, around: &'a Surroundings, now: Timestamp) -> Vec<(&'a Event, f64)> {
        let overlap = |event: &Event, hour: i64| {
            let end = (event.to.unwrap_or(now).as_second() + 1).min((hour + 1) * 3_600);
            (end - event.from.as_second().max(hour * 3_600)).max(0) as f64
        };
        let hours = self.window_at(now.as_second() as f64);
        let mut left: Vec<(i64, f64)> = hours.map(|(hour, bad)| (*hour, *bad as f64)).collect();
        let spenders = around.events.iter().filter(|e| e.kind.is_failure() || e.counted.is_some());
        let mut costs: Vec<(&Event, f64)> = spenders.map(|event| (event, 0.0)).collect();
        let mut in_turn: Vec<_> = costs.iter_mut().rev().collect();
        in_turn.sort_by_key(|(e, _)| EventKind::SPENDING.iter().position(|kind| *kind == e.kind));
        for (event, cost) in in_turn {
            let Some(counted) = event.bad() else { continue };
            let mut own: Vec<_> = left.iter_mut().filter(|h| overlap(event, h.0) > 0.0).collect();
            // A maintenance can have excused some of the runs, or they can have left the window.
            let available: f64 = own.iter().map(|hour| hour.1).sum();
            *cost = available.min(counted as f64);
            own.iter_mut().for_each(|hour| hour.1 *= 1.0 - *cost / available.max(1e-9));
        }
        left.retain(|_| costs.iter().any(|(event, _)| event.bad().is_none()));
        for (hour, bad) in left {
            let weight =
                |event: &Event| if event.bad().is_some() { 0.0 } else { overlap(event, hour) };
            let all: f64 = costs.iter().map(|(event, _)| weight(event)).sum();
            for (event, cost) in &mut costs {
                *cost += bad * weight(event) / all.max(1.0);
            }
        }
        costs.retain(|(_, cost)| *cost > 0.0);
        costs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minute(minute: i64) -> Timestamp {
        Timestamp::from_second(60 * minute).expect("a time")
    }

    fn event(kind: EventKind, from: i64, to: i64) -> Event {
        Event { kind, from: minute(from), to: Some(minute(to)), ..Event::default() }
    }

    fn spending() -> Spending {
        let hours = vec![(1, 40), (5, 10)];
        Spending { hours, window_hours: 24, share_of_count: 0.01, ..Spending::default() }
    }

    #[test]
    fn budget_comes_back_one_window_after_a_failure() {
        let left = [0.5, 1.5, 24.5, 25.5, 29.5].map(|h| spending().left_at(h * 3_600.0));
        assert_eq!(left, [1.0, 0.6, 0.5, 0.9, 1.0]);
    }

    #[test]
    fn failures_of_one_hour_share_its_bad_runs() {
        let events = vec![event(EventKind::GameDay, 100, 110), event(EventKind::Incident, 60, 90)];
        let around = Surroundings { events, ..Surroundings::default() };
        let costs = spending().costs(&around, minute(600));
        assert_eq!(costs.iter().map(|(_, runs)| runs.round()).collect::<Vec<_>>(), [10.0, 30.0]);
    }

    #[test]
    fn incident_does_not_pay_for_later_failures() {
        let counted = |from, to, bad_runs| Event {
            outage: Some(Outage { bad_runs, ..Outage::default() }),
            ..event(EventKind::Incident, from, to)
        };
        for (events, expected) in [
            (vec![counted(60, 90, 12)], &[12.0][..]),
            (vec![counted(100, 101, 25), counted(60, 90, 12)], &[25.0, 12.0]),
            (vec![event(EventKind::GameDay, 100, 101), counted(60, 90, 12)], &[28.0, 12.0]),
            // A maintenance has excused 10 of these runs.
            (vec![counted(60, 90, 50)], &[40.0]),
        ] {
            let around = Surroundings { events, ..Surroundings::default() };
            let costs = spending().costs(&around, minute(600));
            assert_eq!(costs.iter().map(|(_, runs)| runs.round()).collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn suspect_is_the_last_deploy_before_the_failure() {
        let deploy = |at| event(EventKind::Deploy, at, at);
        let other = event(EventKind::NamespaceChange, 25, 25);
        let events = vec![deploy(31), other, deploy(20), deploy(10)];
        let around = Surroundings { events, ..Surroundings::default() };
        assert_eq!(around.change_before(minute(30)).map(|change| change.from), Some(minute(20)));
        assert!(around.change_before(minute(3_000)).is_none(), "old deploys are not blamed");
    }
}
