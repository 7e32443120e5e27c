//! Runs the core's assignments in the weather, and collects the outcomes in rows.
//!
//! As on a real prober, a run takes its time, and a bad or slow run is reported at once, like the
//! five runs after a bad one. Other runs wait for the next batch. Only the real `Session` is left
//! out, because its spool would make a month take hours. Second looks repeat their runs by the real
//! rules, but have no findings. The endless failures of a private site in other zones go with the
//! batches, after the first minutes.
//!
//! To save time, good runs are reported only every 55 s while nothing fails; `--pace exact` turns
//! that off.

use std::collections::{BTreeMap, BTreeSet};

use probity_core::checks::pace;
use probity_core::{State, assign, number_key};
use probity_proto::reason::Class;
use probity_proto::slots::{self, Schedule};
use probity_proto::times::SECOND_US;
use probity_proto::v1::*;

use probity_session::looks::{Address, Pace, Watch};

use super::looks;
use super::roster::{Connection, Prober};
use super::script::{Answer, Weather};
use super::sites::{NAMES, Sites};
use crate::clock::EPOCH_US;

/// The good runs after a bad one that are still reported at once.
const UNSTEADY_RUNS: u32 = 5;
const FAILURE_US: i64 = 20_000;
/// For this long, a prober reports at once that a private site does not answer it.
const SHUT_OUT_NEWS_US: i64 = 180 * SECOND_US;

/// An assignment, as its prober knows it.
struct Lane {
    prober: usize,
    site: usize,
    /// When the prober learnt of it.
    known_us: i64,
    schedule: Schedule,
    end_n: u64,
    timeout_us: i64,
    thresholds_us: Vec<u64>,
    /// The run that ends next. Its texts are added when it is reported.
    running: RunDetail,
    unsteady_runs: u32,
    /// The outcomes that wait for a report, and their first slot.
    outcomes: Vec<OutcomeRun>,
    first_n: u64,
    /// The newest good run among them, and the newest other one.
    details: Vec<RunDetail>,
    watch: Watch,
    /// The reason of the newest bad run.
    failure: Reason,
    /// The look that waits for a report.
    look: Option<Box<SecondLook>>,
    /// The extra run that waits for a report.
    extra_run: Option<Box<ExtraRun>>,
}

pub(super) struct Probers<'a> {
    weather: &'a Weather,
    lanes: BTreeMap<u64, Lane>,
    /// When the current run of each assignment ends.
    endings: BTreeSet<(i64, u64)>,
    /// The looks under way and the numbers of their requests, by their ends and assignments.
    looks: BTreeMap<(i64, u64), (SecondLook, u32)>,
    /// The extra runs under way, by their ends and assignments.
    extra_runs: BTreeMap<(i64, u64), RunDetail>,
    /// When the probers last got their orders.
    ordered_us: i64,
    pub(super) roster: Vec<Prober>,
    /// The time and the site of each request that failed.
    pub(super) failed: Vec<(i64, usize)>,
    /// The end, the site and the outcomes of each look.
    pub(super) looked: Vec<(i64, usize, Repeats)>,
}

impl<'a> Probers<'a> {
    pub(super) fn new(weather: &'a Weather) -> Probers<'a> {
        Probers {
            looks: BTreeMap::new(),
            extra_runs: BTreeMap::new(),
            ordered_us: 0,
            roster: Vec::new(),
            weather,
            lanes: BTreeMap::new(),
            endings: BTreeSet::new(),

            failed: Vec::new(),
            looked: Vec::new(),
        }
    }

    /// Takes over the new and the changed assignments, and ends those that are gone.
    pub(super) fn follow(&mut self, state: &State) {
        self.lanes.values_mut().for_each(|lane| lane.end_n = 0);
        for a in state.assignments.iter().filter(|a| a.prober != assign::JOB) {
            if let Some(lane) = self.lanes.get_mut(&a.id) {
                lane.end_n = assign::last_end_n(a);
                lane.timeout_us = a.timeout_us as i64;
                lane.thresholds_us.clone_from(&a.thresholds_us);
                continue;
            }
            let is_its = |p: &Prober| p.connection == Connection::Open && p.hello.name == a.prober;
            let Some(prober) = self.roster.iter().position(is_its) else { continue };
            let lane = Lane {
                prober,
                known_us: state.now() - EPOCH_US,
                site: Sites::named_in(&a.check).iter().next().expect("a check names its site"),
                schedule: assign::schedule(a),
                end_n: assign::last_end_n(a),
                timeout_us: a.timeout_us as i64,
                thresholds_us: a.thresholds_us.clone(),
                running: RunDetail::default(),
                unsteady_runs: 2,
                outcomes: Vec::new(),
                first_n: a.next_n,
                details: Vec::new(),
                watch: Watch::default(),
                failure: Reason::Good,
                look: None,
                extra_run: None,
            };
            self.lanes.insert(a.id, lane);
            self.start_run(a.id, a.next_n);
        }
        if self.weather.long_interval_us.is_some() {
            self.follow_orders(state);
        }
    }

    fn follow_orders(&mut self, state: &State) {
        self.ordered_us = state.now() - EPOCH_US;
        for (id, lane) in &self.lanes {
            let prober = &mut self.roster[lane.prober];
            if prober.connection == Connection::Open {
                let order = state.assignments.get(&number_key(*id)).and_then(pace::order_of);
                // The weather has only one namespace.
                prober.extra_runs.set(*id, "", order.cloned(), state.now());
            }
        }
    }

    /// When the next extra run may start.
    fn next_order_us(&self) -> i64 {
        let wakeups = self.roster.iter().filter_map(|prober| prober.extra_runs.next_wakeup());
        wakeups.min().map_or(i64::MAX, |at_us| self.ordered_us.max(at_us - EPOCH_US))
    }

    fn start_extra_runs(&mut self, at_us: i64) {
        let started = self
            .roster
            .iter_mut()
            .flat_map(|p| p.extra_runs.start(&mut p.limiter, EPOCH_US + at_us));
        for id in started.collect::<Vec<_>>() {
            let Some(lane) = self.lanes.get(&id) else { continue };
            let run =
                RunDetail { n: slots::extra_n(EPOCH_US + at_us), ..self.request(lane, at_us) };
            self.extra_runs.insert((at_us + run.duration_us as i64, id), run);
        }
    }

    /// Ends the first extra run, and returns its end and its assignment.
    fn end_extra_run(&mut self) -> Option<(i64, u64)> {
        let ((at_us, id), mut run) = self.extra_runs.pop_first()?;
        run.is_looked_at = self.start_look(id, &run, at_us) == Some(Pace::Quick);
        let lane = self.lanes.get_mut(&id)?;
        let is_shut_out = self.weather.shuts_out(lane.site, self.roster[lane.prober].host);
        if run.reason().class() == Class::Bad && !is_shut_out {
            self.failed.push((run.started_at_us - EPOCH_US, lane.site));
        }
        let slower_than = lane.count_exceeded(&run);
        lane.extra_run = Some(Box::new(ExtraRun { detail: Some(run), slower_than }));
        lane.unsteady_runs = lane.unsteady_runs.max(1);
        Some((at_us, id))
    }

    /// A request of a lane at this time. The result lacks its slot.
    fn request(&self, lane: &Lane, at_us: i64) -> RunDetail {
        let mut run = RunDetail { started_at_us: EPOCH_US + at_us, ..RunDetail::default() };
        let host = self.roster[lane.prober].host;
        let (reason, duration_us) = match self.weather.answer(lane.site, host, at_us) {
            _ if at_us < lane.known_us => (Reason::AssignedLate, 0),
            Answer::Good { duration_us, certificate_expires_us } => {
                run.certificate_expires_s = (EPOCH_US + certificate_expires_us) / SECOND_US;
                (Reason::Good, duration_us)
            }
            Answer::Refused => (Reason::ConnectRefused, FAILURE_US),
            Answer::ServerError => {
                run.http_status = 503;
                (Reason::StatusMismatch, FAILURE_US)
            }
            Answer::Timeout => (Reason::ResponseTimeout, lane.timeout_us),
            Answer::Lost => (Reason::ConnectTimeout, lane.timeout_us),
            Answer::NoLink => (Reason::ProberSick, FAILURE_US),
            Answer::Asleep => (Reason::ProberOff, 0),
        };
        run.set_reason(reason);
        run.duration_us = duration_us as u64;
        run
    }

    fn start_run(&mut self, id: u64, n: u64) {
        let Some(lane) = self.lanes.get(&id) else { return };
        let at_us = lane.schedule.due(n) - EPOCH_US;
        let run = RunDetail { n, ..self.request(lane, at_us) };
        self.endings.insert((at_us + run.duration_us as i64, id));
        self.lanes.entry(id).and_modify(|lane| lane.running = run);
    }

    /// Starts a look at the run that has just ended, if one is due.
    fn start_look(&mut self, id: u64, run: &RunDetail, at_us: i64) -> Option<Pace> {
        let lane = self.lanes.get_mut(&id)?;
        let (n, reason) = (run.n, run.reason());
        if reason.class() == Class::Bad {
            lane.failure = reason;
        }
        let limiter = &mut self.roster[lane.prober].limiter;
        let pace = lane.watch.on_run(reason, Address::First, at_us)?;
        limiter.set_time(EPOCH_US + at_us);
        if !limiter.begin_look("default", NAMES[lane.site]) {
            return None;
        }
        lane.watch.begin(reason, at_us);

        let lane = self.lanes.get(&id)?;
        let (repeats, requests, end_us) = looks::repeat(pace, at_us, |at_us| {
            let request = self.request(lane, at_us);
            let (reason, class) = (request.reason(), request.reason().class());
            let is_other = class == Class::Bad && reason != lane.failure;
            (if is_other { Class::Missed } else { class }, request.duration_us as i64)
        });
        let repeats = Some(repeats);
        let look = SecondLook { n, reason: reason as i32, repeats, ..SecondLook::default() };
        self.looks.insert((end_us, id), (look, requests));
        Some(pace)
    }

    /// Ends the first look, and returns its end and its assignment.
    fn end_look(&mut self) -> Option<(i64, u64)> {
        let ((at_us, id), (look, requests)) = self.looks.pop_first()?;
        let lane = self.lanes.get_mut(&id)?;
        let limiter = &mut self.roster[lane.prober].limiter;
        limiter.set_time(EPOCH_US + at_us);
        limiter.end_look("default", NAMES[lane.site], requests);
        let repeats = look.repeats.unwrap_or_default();
        lane.watch.end(repeats);
        if !self.weather.shuts_out(lane.site, self.roster[lane.prober].host) {
            self.looked.push((at_us, lane.site, repeats));
        }
        lane.look = Some(Box::new(look));
        Some((at_us, id))
    }

    /// Finishes the runs and the looks that end up to `until_us`. Stops at the first that must be
    /// reported at once, and returns its end and its assignment.
    pub(super) fn run_until(&mut self, until_us: i64) -> Option<(i64, u64)> {
        loop {
            let run_us = self.endings.first().map_or(i64::MAX, |(at_us, _)| *at_us);
            let look_us = self.looks.keys().next().map_or(i64::MAX, |(at_us, _)| *at_us);
            let extra_us = self.extra_runs.keys().next().map_or(i64::MAX, |(at_us, _)| *at_us);
            let order_us = self.next_order_us();
            let first_us = run_us.min(look_us).min(extra_us).min(order_us);
            if first_us > until_us {
                return None;
            }
            if first_us == order_us {
                self.start_extra_runs(order_us);
                continue;
            }
            if first_us == extra_us {
                let Some(ended) = self.end_extra_run() else { continue };
                return Some(ended);
            }
            if look_us < run_us {
                return self.end_look();
            }
            let (at_us, id) = self.endings.pop_first()?;
            let lane = self.lanes.get(&id)?;
            let n = lane.running.n;
            if n >= lane.end_n {
                continue;
            }
            let is_shut_out = self.weather.shuts_out(lane.site, self.roster[lane.prober].host);
            let is_routine = is_shut_out && at_us > lane.known_us + SHUT_OUT_NEWS_US;
            if lane.running.reason().class() == Class::Bad && !is_shut_out {
                self.failed.push((lane.running.started_at_us - EPOCH_US, lane.site));
            }
            let pace = self.start_look(id, &lane.running.clone(), at_us);
            self.lanes.get_mut(&id)?.running.is_looked_at = pace == Some(Pace::Quick);
            let is_urgent = self.lanes.get_mut(&id)?.finish_run();
            self.start_run(id, n + 1);
            if is_urgent && !is_routine {
                return Some((at_us, id));
            }
        }
    }

    pub(super) fn take_row(&mut self, id: u64) -> Option<ReportRow> {
        self.lanes.get_mut(&id)?.take_row(id, &mut self.roster)
    }

    pub(super) fn take_all_rows(&mut self) -> Vec<ReportRow> {
        let lanes = self.lanes.iter_mut();
        let rows = lanes.filter_map(|(id, lane)| lane.take_row(*id, &mut self.roster)).collect();
        let has_look = |id: &u64| self.looks.keys().any(|(_, own)| own == id);
        self.lanes.retain(|id, lane| {
            let is_cut = self.roster[lane.prober].connection == Connection::Cut;
            lane.running.n < lane.end_n || has_look(id) || is_cut
        });
        self.endings.retain(|(_, id)| self.lanes.contains_key(id));
        rows
    }
}

impl Lane {
    fn count_exceeded(&self, run: &RunDetail) -> u32 {
        let exceeded = self.thresholds_us.iter().filter(|limit_us| run.duration_us > **limit_us);
        if run.reason() == Reason::Good { exceeded.count() as u32 } else { 0 }
    }

    /// Returns whether the run must be reported at once.
    fn finish_run(&mut self) -> bool {
        let run = self.running.clone();
        let class = run.reason().class();
        let slower_than = self.count_exceeded(&run);
        match self.outcomes.last_mut() {
            Some(last) if last.reason == run.reason && last.slower_than == slower_than => {
                last.count += 1;
            }
            _ => self.outcomes.push(OutcomeRun { count: 1, reason: run.reason, slower_than }),
        }
        let is_good = |run: &RunDetail| run.reason() == Reason::Good;
        self.details.retain(|older| is_good(older) != is_good(&run));
        self.details.push(run);
        let was_unsteady = self.unsteady_runs > 0;
        self.unsteady_runs = match class {
            Class::Good => self.unsteady_runs.saturating_sub(1),
            Class::Bad => UNSTEADY_RUNS,
            Class::Missed => self.unsteady_runs.max(2),
        };
        class == Class::Bad || class == Class::Good && (was_unsteady || slower_than > 0)
    }

    fn take_row(&mut self, assignment: u64, roster: &mut [Prober]) -> Option<ReportRow> {
        let prober = &mut roster[self.prober];
        let is_empty = self.outcomes.is_empty() && self.look.is_none() && self.extra_run.is_none();
        if prober.connection != Connection::Open || is_empty {
            return None;
        }
        let mut details = std::mem::take(&mut self.details);
        for run in details.iter_mut().filter(|run| run.reason().class() == Class::Bad) {
            run.peer = format!("192.0.2.{}:443", self.site + 1);
            run.message = run.reason().label();
        }
        prober.sequence += 1;
        Some(ReportRow {
            spool_id: prober.hello.name.clone(),
            prober: prober.hello.name.clone(),
            sequence: prober.sequence,
            assignment,
            first_n: std::mem::replace(&mut self.first_n, self.running.n),
            outcomes: std::mem::take(&mut self.outcomes),
            details,
            look: self.look.take(),
            extra_run: self.extra_run.take(),
            ..ReportRow::default()
        })
    }
}
