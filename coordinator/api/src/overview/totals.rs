//! Totals over all checks: the verdicts for `status` and `/metrics`, and the account of all runs
//! (how many were good, bad, missed or pending). The state is read incrementally.

use probity_api::{Answer, Health, HealthReason, HealthState, Problem, Status};
use probity_coordinator_node::{Live, ProposeError};
use probity_core::account::AccountView;
use probity_core::alerting;
use probity_core::verdict::{self, Finding};
use probity_core::{State, assign, maintenance, pair_key};
use probity_proto::v1::*;

use super::cluster_status;
use super::cluster_status::{Overview, Part, Seen};
use super::survey::{Survey, routing_problems};
use crate::fleet::as_of::as_of;
use crate::fleet::zones::{gaps, names};
use crate::health::{self, doubted_checks};
use crate::probe::checks;
use crate::read::incremental::{IncrementalRead, StateReader, TimeSlice, run, walk};
use crate::read::problems::LISTED_MAX;
use crate::read::scope::Scope;

/// Builds the response for `/api/v1/status`. The caller supplies the part that is slow to compute,
/// usually by calling [`survey`].
pub(crate) async fn status(
    node: &impl StateReader,
    scope: &Scope,
    survey: impl Future<Output = Result<Survey, ProposeError>>,
) -> Result<Answer<Status>, ProposeError> {
    let of = scope.clone();
    let look = move |state: &State, live: &Live<'_>| {
        (cluster_status::head(state, live, &of), as_of(state, live))
    };
    let (head, as_of) = node.read_state("api::status::head", look).await?;
    let overview = run(node, Overview::new(scope.clone())).await?;
    let seen = run(node, Seen::new(scope.clone(), doubted_checks(node).await?)).await?;
    Ok(Answer { as_of, body: cluster_status::combine(head, overview, seen, survey.await?) })
}

/// Computes the slow parts of the cluster status: routing problems, missing zones and run counts.
pub(crate) async fn survey(node: &impl StateReader, scope: &Scope) -> Result<Survey, ProposeError> {
    let routing = routing_problems(node, scope.clone()).await?;
    let zone_gaps = gaps::read(node, scope.clone()).await?;
    let now_us = node.read_state("api::survey", |_, live| live.now_us).await?;
    Ok(Survey { zone_gaps, runs: total(node, now_us).await?, ..routing })
}

impl IncrementalRead for Overview {
    fn read_next(&mut self, state: &State, live: &Live<'_>, turn: &mut TimeSlice) -> bool {
        let mut after = std::mem::take(&mut self.after);
        while let Some(part) = self.part {
            let (part_after, turn) = (&mut after, &*turn);
            let over = match part {
                Part::Probers => {
                    walk(&state.probers, part_after, turn, |p| self.prober(state, live, p))
                }
                Part::Alerts => walk(&state.alerts, part_after, turn, |a| self.alert(state, a)),
                Part::Discoveries => {
                    walk(&state.discoveries, part_after, turn, |d| self.discovery(d))
                }
                Part::Outbox => walk(&state.outbox, part_after, turn, |r| self.delivery(state, r)),
                Part::Faults => walk(&state.faults, part_after, turn, |f| self.fault(f)),
            };
            if !over {
                self.after = after;
                return false;
            }
            self.part = part.next();
        }
        self.add_receivers(state);
        true
    }
}

impl IncrementalRead for Seen {
    fn read_next(&mut self, state: &State, _: &Live<'_>, turn: &mut TimeSlice) -> bool {
        let mut after = std::mem::take(&mut self.after);
        let over = walk(&state.checks, &mut after, turn, |check| {
            if self.scope.may_read(&check.namespace) {
                self.look_at(state, check);
            }
        });
        self.after = after;
        over
    }
}

impl Seen {
    fn look_at(&mut self, state: &State, check: &CheckRecord) {
        if probity_core::checks::links::has_never_worked(check) {
            return;
        }
        // A check that is up must have an assigned prober, so most checks need no search for one.
        let is_watched = check.verdict() == Verdict::Up
            || assign::of_check(state, &check.check).any(|a| a.until_us == 0);
        if !is_watched && maintenance::pause_of_check(state, check).is_some() {
            self.paused += 1;
            return;
        }
        match check.verdict() {
            Verdict::Up => self.up += 1,
            Verdict::Unknown => {
                self.unknown += 1;
                if let Some(reason) = blocked_by(state, check) {
                    self.blocked.add(|| blocked(check, reason));
                }
            }
            Verdict::Down if self.assessor.observe(state, check) != HealthState::Down => {
                self.unknown += 1;
            }
            Verdict::Down => {
                self.down += 1;
                if alerting::is_standby(state, check) {
                    self.standby += 1;
                } else if self.first_down.len() < LISTED_MAX {
                    let health = health::describe(&mut self.assessor, state, check);
                    self.first_down.push(down(state, check, &health));
                }
            }
        }
        self.note(state, check);
        if let Some(push) = state.push_checks.get(&check.check).filter(|p| !p.problem.is_empty()) {
            let (name, problem) = (&check.check, &push.problem);
            self.unheard.add(|| format!("push check {name} cannot watch its job: {problem}"));
        }
        if !is_watched {
            // The checks of a probe are adjacent in the table.
            let of = format!("{}/{}", check.namespace, check.probe);
            match self.unwatched.last_mut().filter(|(last, ..)| *last == of) {
                Some((_, checks, _)) => *checks += 1,
                None => {
                    let why = if self.unwatched.len() < LISTED_MAX {
                        checks::why_nobody(state, check)
                    } else {
                        String::new()
                    };
                    self.unwatched.push((of, 1, why));
                }
            }
        } else if check.verdict() != Verdict::Down && self.assessor.is_doubted(check) {
            for finding in verdict::findings(state, &check.check) {
                if let Finding::PathBroken { zones, probers } = finding {
                    self.broken += 1;
                    if self.first_broken.len() < LISTED_MAX {
                        let zones = names::failing_pools(state, check, &probers).unwrap_or(zones);
                        self.first_broken.push(broken(check, &zones, &probers));
                    }
                }
            }
        }
    }

    /// Notes a check that is neither down nor simply up. That does not degrade the cluster.
    fn note(&mut self, state: &State, check: &CheckRecord) {
        let observed = self.assessor.observe(state, check);
        let fails_partly = observed == HealthState::Degraded
            || observed != HealthState::Down && !health::uncounted_zones(state, check).is_empty();
        self.partly_failing += usize::from(fails_partly);
        if self.notes.len() == LISTED_MAX || !fails_partly && observed != HealthState::Recovering {
            return;
        }
        let health = health::describe(&mut self.assessor, state, check);
        let mut details = Vec::new();
        if observed == HealthState::Degraded {
            details.push(health.degradation());
        }
        details.extend(health.uncounted());
        let mut note = format!("{} is {}", check.check, health.state);
        if health.state == HealthState::Maintenance {
            note = format!("{} is in maintenance", check.check);
        } else if health.state == HealthState::NoData {
            note = format!("{} has no data", check.check);
        }
        if !details.is_empty() {
            note += &format!(": {}", details.join("; "));
        }
        // A broken path is listed as a problem.
        if health.reason != Some(HealthReason::BrokenPath) {
            self.notes.push(note);
        }
    }
}

fn of_probe(check: &CheckRecord, message: String) -> Problem {
    Problem { probe: Some(format!("{}/{}", check.namespace, check.probe)), ..message.into() }
}

/// Why each prober of a check missed its last run, if only a person can change that.
fn blocked_by(state: &State, check: &CheckRecord) -> Option<Reason> {
    const LASTING: [Reason; 3] =
        [Reason::NoPermission, Reason::AddressForbidden, Reason::SecretMissing];
    let mut reasons = assign::of_check(state, &check.check)
        .filter(|a| a.until_us == 0 && a.prober != assign::JOB)
        .map(|a| state.voters.get(&pair_key(&a.check, &a.prober)).map(VoterRecord::last_reason))
        .map(|reason| reason.filter(|reason| LASTING.contains(reason)));
    reasons.next()?.filter(|_| reasons.all(|reason| reason.is_some()))
}

fn blocked(check: &CheckRecord, reason: Reason) -> Problem {
    let CheckRecord { check: name, probe, namespace, .. } = check;
    let message = format!(
        "{name} could not run on any of its probers ({}): see `probity describe probe {probe} -n \
         {namespace}`",
        reason.label()
    );
    of_probe(check, message)
}

fn down(state: &State, check: &CheckRecord, health: &Health) -> Problem {
    let name = &check.check;
    let place = health.place().map(|place| format!(" {place}")).unwrap_or_default();
    let message = match alerting::is_unnotified(state, &check.namespace, &check.probe) {
        false => format!("{name} is down{place}"),
        true => format!("{name} is down{place}, and nobody is notified: {}", alerting::ADD_ALERT),
    };
    of_probe(check, message)
}

/// `zones` and `probers` are those that cannot reach the target.
fn broken(check: &CheckRecord, zones: &[String], probers: &[String]) -> Problem {
    let zones = match zones {
        [] => String::new(),
        _ => format!(" (all of zone {})", zones.join(", ")),
    };
    let (name, probers) = (&check.check, probers.join(", "));
    let message = format!(
        "{name} cannot be reached from {probers}{zones}, but is reachable from other probers"
    );
    of_probe(check, message)
}

/// Adds up the runs of all checks as of time `t`: how many were planned, good, bad, missed and so
/// on.
pub(crate) async fn total(node: &impl StateReader, t: i64) -> Result<AccountView, ProposeError> {
    Ok(run(node, Total::at(t)).await?.view.finish())
}

/// Maximum number of attempts to add up the runs of all checks.
///
/// Deleting a probe moves its runs into a separate total for deleted probes. If that happens during
/// an attempt, those runs could be counted twice. So a new attempt begins.
const WALKS: usize = 4;

/// The progress of adding up the runs of all checks.
///
/// A check is retired when its target disappears, and becomes active again when the target returns.
/// That can happen while the runs are being added up. So active and retired checks are visited
/// together, in order of name, and each name is visited exactly once.
pub(crate) struct Total {
    t: i64,
    after: Option<String>,
    /// The run counts of all deleted probes, copied from the state when the summing starts.
    ///
    /// This copy reveals whether a probe is deleted during the summing. That probe's runs could be
    /// counted twice, so the summing then starts again, for at most `WALKS` attempts in all.
    gone: Option<Account>,
    walks: usize,
    pub(crate) view: AccountView,
}

impl Total {
    pub(crate) fn at(t: i64) -> Total {
        Total { t, after: None, gone: None, walks: 0, view: AccountView::default() }
    }
}

impl IncrementalRead for Total {
    fn read_next(&mut self, state: &State, _: &Live<'_>, turn: &mut TimeSlice) -> bool {
        let after = self.after.take().unwrap_or_else(|| {
            (self.view, self.gone, self.walks) =
                (AccountView::default(), state.meta().closed.clone(), self.walks + 1);
            String::new()
        });
        for check in names_after(state, &after) {
            let closed = state.checks.get(check).and_then(|c| c.closed.as_ref());
            let retired = state.retired_checks.get(check).and_then(|c| c.closed.as_ref());
            closed.into_iter().chain(retired).for_each(|closed| self.view.add_closed(closed));
            assign::of_check(state, check).for_each(|a| self.view.add(a, self.t));
            if !turn.has_time() {
                self.after = Some(check.clone());
                return false;
            }
        }
        if self.gone != state.meta().closed && self.walks < WALKS {
            return false;
        }
        self.gone.iter().for_each(|closed| self.view.add_closed(closed));
        true
    }
}

/// Returns the names of checks in sorted order, skipping all names up to and including `after`. The
/// result includes retired checks, whose target is gone. It also includes deleted checks that still
/// have assignments.
fn names_after<'a>(state: &'a State, after: &str) -> impl Iterator<Item = &'a String> + use<'a> {
    let mut checks = state.checks.after(after).map(|c| &c.check).peekable();
    let mut retired = state.retired_checks.after(after).map(|c| &c.check).peekable();
    let mut assigned = assign::checks_after(state, after).peekable();
    std::iter::from_fn(move || {
        let next = [checks.peek(), retired.peek(), assigned.peek()]
            .into_iter()
            .flatten()
            .copied()
            .min()?;
        checks.next_if(|name| *name == next);
        retired.next_if(|name| *name == next);
        assigned.next_if(|name| *name == next);
        Some(next)
    })
}
