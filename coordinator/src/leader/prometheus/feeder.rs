//! The leader's task that keeps the ledgers of SLOs on metrics filled.
//!
//! Each objective has at most one read of the present and one of its history running. The results
//! of many objectives are committed together. A result that is not committed is read again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use probity_coordinator_node::look_timer::LookTimer;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::State;
use probity_core::bounds::{OBJECTIVES_MAX, POINTS_MAX};
use probity_core::slo::{feed, groups};
use probity_proto::times::SECOND_US;
use probity_proto::v1::command::Op;
use probity_proto::v1::{ObjectiveCounts, PutCounts};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::client::{Client, Purpose};
use super::grid::Grid;
use super::groups::{Roster, SharedRoster};
use super::hints::Hints;
use super::plan::Objective;
use super::reading::{Reading, empty_counts, read};
use super::schedule::{Pace, Progress};

const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The longest pause after a read that failed, and the pause between checks for more history.
const RETRY_US: i64 = 30 * SECOND_US;
/// The pause before a range is read again whose last read was partial too.
const REPAIR_PAUSE_US: i64 = 120 * SECOND_US;

type Name = (String, String);

/// Reads and commits counts while this member leads.
pub(crate) async fn run(node: Node, client: Client, stop: CancellationToken) {
    let mut timer = LookTimer::new(&node, LOOK_EVERY);
    let rounds = async {
        let mut feeder = Feeder::default();
        loop {
            timer.wait(!feeder.jobs.is_empty()).await;
            if !node.leadership.borrow().leading {
                feeder = Feeder::default();
                continue;
            }
            // The next round repeats what a failed round left undone.
            let _ = feeder.commit_finished(&node).await;
            let _ = feeder.start_due(&node, &client).await;
        }
    };
    stop.run_until_cancelled(rounds).await;
}

#[derive(Default)]
struct Feeder {
    jobs: BTreeMap<Name, Job>,
    /// The revision of the resources from which the jobs were made, and the command version.
    revision: Option<(u64, u32)>,
}

struct Job {
    objective: Arc<Objective>,
    present: Lane,
    history: Lane,
    /// The last error while reading history, so that it is logged once.
    history_error: String,
    /// Partial ranges are not read again before this time.
    repair_at_us: i64,
    roster: SharedRoster,
    hints: Hints,
}

enum Lane {
    Waiting { until_us: i64 },
    Reading(Grid, AbortOnDropHandle<Result<Reading, String>>),
}

impl Lane {
    const DUE: Lane = Lane::Waiting { until_us: 0 };

    fn is_due(&self, now_us: i64) -> bool {
        matches!(self, Lane::Waiting { until_us } if *until_us <= now_us)
    }

    /// Returns the result of a read that has ended. The lane is then due.
    async fn take_finished(&mut self) -> Option<(Grid, Result<Reading, String>)> {
        let Lane::Reading(range, task) = self else { return None };
        if !task.is_finished() {
            return None;
        }
        let finished = (*range, task.await.unwrap_or_else(|error| Err(error.to_string())));
        *self = Lane::DUE;
        Some(finished)
    }
}

impl Feeder {
    async fn commit_finished(&mut self, node: &Node) -> Result<(), ProposeError> {
        let (now_us, mut present, mut history) = (node.now_us(), Vec::new(), Vec::new());
        for job in self.jobs.values_mut() {
            present.extend(job.finished_present(now_us).await.unwrap_or_default());
            history.extend(job.finished_history(now_us).await.unwrap_or_default());
        }
        let mut rest = present.into_iter().chain(history).peekable();
        while let Some(first) = rest.next() {
            let (mut points, mut objectives) = (first.points.len(), vec![first]);
            while objectives.len() < OBJECTIVES_MAX
                && let Some(next) = rest.next_if(|next| points + next.points.len() <= POINTS_MAX)
            {
                points += next.points.len();
                objectives.push(next);
            }
            let proposed = node.propose(Node::command(Op::PutCounts(PutCounts { objectives })));
            if let Err(error) = proposed.await {
                tracing::warn!(%error, "could not commit the counts of SLOs");
                return Err(error);
            }
        }
        Ok(())
    }

    async fn start_due(&mut self, node: &Node, client: &Client) -> Result<(), ProposeError> {
        let (known, now_us) = (self.revision, node.now_us());
        let is_due = |job: &Job| job.present.is_due(now_us) || job.history.is_due(now_us);
        let is_due = self.jobs.values().any(is_due);
        let look = move |state: &State, _: &Live<'_>| {
            let revision = (state.meta().resource_revision, state.meta().version);
            let is_changed = known != Some(revision);
            let wanted = (is_due || is_changed).then(|| feed::wanted(state)).into_iter().flatten();
            let (mut objectives, mut progress) = (Vec::new(), Vec::new());
            for wanted in wanted {
                let name = (wanted.namespace.to_owned(), wanted.name.to_owned());
                let roster = Roster::of(wanted.feed, groups::room(state, wanted.feed));
                progress.push((name, Progress::of(&wanted), roster));
                if is_changed {
                    objectives.push(Objective::of(state, &wanted));
                }
            }
            (revision, objectives, progress)
        };
        let (revision, objectives, progress) = node.query(look).await?;
        if self.revision.replace(revision) != Some(revision) {
            self.follow(objectives);
        }
        for (name, progress, roster) in progress {
            match self.jobs.get_mut(&name) {
                Some(job) if job.objective.revision == progress.revision => {
                    job.start_due(client, progress, roster, now_us);
                }
                Some(_) | None => self.revision = None,
            }
        }
        Ok(())
    }

    /// Keeps the jobs of unchanged objectives. The reads of the others end.
    fn follow(&mut self, objectives: Vec<Objective>) {
        let mut old = std::mem::take(&mut self.jobs);
        for objective in objectives {
            let name = (objective.namespace.clone(), objective.name.clone());
            let same = old.remove(&name).filter(|job| *job.objective == objective);
            let job = same.unwrap_or_else(|| Job {
                objective: Arc::new(objective),
                present: Lane::DUE,
                history: Lane::DUE,
                history_error: String::new(),
                repair_at_us: 0,
                roster: SharedRoster::default(),
                hints: Hints::default(),
            });
            self.jobs.insert(name, job);
        }
    }
}

impl Job {
    fn pace(&self) -> Pace {
        let step_us = self.objective.step_us;
        Pace { step_us, unit_us: self.objective.slices().map_or(step_us, |s| s.length_us) }
    }

    fn start_due(&mut self, client: &Client, mut progress: Progress, roster: Roster, now_us: i64) {
        progress.open_from_us =
            progress.open_from_us.into_iter().chain(self.hints.open_from_us).min();
        self.hints.has_had_data = progress.data_until_us != 0;
        // A running read can have groups that are not committed yet.
        if let (Lane::Waiting { .. }, Lane::Waiting { .. }) = (&self.present, &self.history) {
            self.roster = SharedRoster::new(roster);
        }
        let (pace, next_us) = (self.pace(), self.pace().next_us(now_us));
        if self.present.is_due(now_us) {
            self.present = match pace.present(progress, now_us) {
                Some(range) => self.spawn(client, range, Purpose::Present),
                None => Lane::Waiting { until_us: next_us },
            };
        }
        if self.history.is_due(now_us) {
            let repair = if now_us < self.repair_at_us { None } else { pace.repair(progress) };
            self.history = match pace.history(progress).or(repair) {
                Some(range) => self.spawn(client, range, Purpose::History),
                None => Lane::Waiting { until_us: now_us + RETRY_US },
            };
        }
    }

    fn spawn(&self, client: &Client, range: Grid, purpose: Purpose) -> Lane {
        let (client, objective) = (client.clone(), self.objective.clone());
        let roster = self.roster.clone();
        let hints = if purpose == Purpose::Present { self.hints.clone() } else { Hints::default() };
        let task =
            tokio::spawn(
                async move { read(&client, &objective, &roster, range, purpose, hints).await },
            );
        Lane::Reading(range, AbortOnDropHandle::new(task))
    }

    async fn finished_present(&mut self, now_us: i64) -> Option<Vec<ObjectiveCounts>> {
        let (range, result) = self.present.take_finished().await?;
        match result {
            Ok(reading) => {
                // History begins where the first read of the present began.
                if self.history_error.is_empty() && matches!(self.history, Lane::Waiting { .. }) {
                    self.history = Lane::DUE;
                }
                self.hints = reading.hints;
                Some(reading.counts)
            }
            Err(error) => {
                let until_us = self.pace().next_us(now_us).min(now_us + RETRY_US);
                self.present = Lane::Waiting { until_us };
                Some(vec![ObjectiveCounts { error, ..empty_counts(&self.objective, range) }])
            }
        }
    }

    /// History without data is normal, and an error in it says nothing about the present.
    async fn finished_history(&mut self, now_us: i64) -> Option<Vec<ObjectiveCounts>> {
        match self.history.take_finished().await? {
            (_, Ok(Reading { mut counts, .. })) => {
                self.history_error.clear();
                if counts.iter().any(|counts| !counts.partial.is_empty()) {
                    self.repair_at_us = now_us + REPAIR_PAUSE_US;
                }
                counts.iter_mut().for_each(|counts| counts.error.clear());
                Some(counts)
            }
            (_, Err(error)) => {
                if error != self.history_error {
                    let slo = format!("{}/{}", self.objective.namespace, self.objective.name);
                    tracing::warn!(slo, error, "could not read the history of an SLO");
                }
                self.history_error = error;
                self.history = Lane::Waiting { until_us: now_us + RETRY_US };
                None
            }
        }
    }
}
