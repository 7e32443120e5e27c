//! Verifies that the state obeys the design rules R1 to R14. Tests and the simulation use this
//! module, and production counts the violations that it finds.
//!
//! This module sees only one state at a time, so it cannot verify every rule. The simulation and
//! the tests on real hosts verify the rest: coordinators agree with each other (R3), acknowledged
//! changes are never lost (R2), and a host is restored after a fault (R5, R6).
//!
//! Production verifies 200 records per tick. Verifying a large state all at once would take as long
//! as a leader election.

use probity_proto::ResourceKind;
use probity_proto::check::CheckName;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::alerting::conditions::annotations;
use crate::alerting::muting::{holds, silences};
use crate::alerting::{AlertSource, HasSource};
use crate::checks::details;
use crate::checks::results;
use crate::checks::{self, account, assign, votes};
use crate::cluster::access;
use crate::cluster::invitations::INVITED_KEPT;
use crate::fleet::DEPARTED_KEPT;
use crate::fleet::rows::RETIRED_SPOOLS_KEPT;
use crate::resources::{capacity, check_sync, windows};
use crate::state::index::Index;
use crate::state::{State, audit, events, requests, resource_key};
use crate::table::{Key, Record, Table};
use crate::{bounds, number_key};

/// A broken rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The rule: `R1`, `R4`, ...
    pub rule: &'static str,
    /// A description of the values that break the rule.
    pub detail: String,
}

/// Checks a whole state at once.
pub fn check(state: &State) -> Vec<Violation> {
    let mut patrol = Patrol::default();
    while !patrol.walk(state, usize::MAX) {}
    patrol.last_round.into_iter().map(|(_, violation)| violation).collect()
}

/// Maximum number of violations that are kept from one round (one pass over the whole state). This
/// is enough to see what is wrong.
const FOUND_KEPT: usize = 100;

/// Checks a state in small steps while the state changes. Records that are compared with each other
/// are checked in the same step, and no step takes long.
#[derive(Debug, Default)]
pub struct Patrol {
    at: Place,
    found: Found,
    last_round: Vec<(Place, Violation)>,
}

/// A position in the scan that searches the state's tables for broken rules. Each violation is
/// stored with the position where the scan found it.
///
/// The variants are the stages of the scan, in order. The first stage examines all small tables at
/// once. Each later stage examines one large table in batches, and holds the key of the last record
/// visited.
#[derive(Debug, Default, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    #[default]
    SmallTables,
    Assignments(Key),
    Voters(Key),
    Checks(Key),
    Probes(Key),
}

impl Patrol {
    /// Searches the next part of the state for broken rules. One call visits about `rows` records.
    /// Returns true when the scan reaches the end of the state.
    pub fn walk(&mut self, state: &State, rows: usize) -> bool {
        let found = &mut self.found;
        self.at = match std::mem::take(&mut self.at) {
            Place::SmallTables => {
                check_small_tables(state, found);
                Place::Assignments(Key::default())
            }
            Place::Assignments(after) => {
                match visit_after(&state.assignments, after, rows, |a| {
                    found.at(|| Place::Assignments(a.key()), |found| assignment(state, a, found));
                    1
                }) {
                    Some(last) => Place::Assignments(last),
                    None => Place::Voters(Key::default()),
                }
            }
            Place::Voters(after) => match visit_after(&state.voters, after, rows, |v| {
                found.at(|| Place::Voters(v.key()), |found| voter(state, v, found));
                1
            }) {
                Some(last) => Place::Voters(last),
                None => Place::Checks(Key::default()),
            },
            Place::Checks(after) => match visit_after(&state.checks, after, rows, |c| {
                found.at(|| Place::Checks(c.key()), |found| check_has_probe(state, c, found));
                1
            }) {
                Some(last) => Place::Checks(last),
                None => Place::Probes(Key::default()),
            },
            Place::Probes(after) => match visit_after(&state.resources, after, rows, |r| {
                let Some(Spec::Probe(spec)) = &r.spec else { return 1 };
                let checks = checks::records_of_probe(state, &r.namespace, &r.name).count();
                found.at(
                    || Place::Probes(r.key()),
                    |found| probe_has_checks(state, r, spec, checks, found),
                );
                1 + checks
            }) {
                Some(last) => Place::Probes(last),
                None => {
                    self.last_round = std::mem::take(&mut found.0);
                    return true;
                }
            },
        };
        false
    }

    /// Returns the violations that the current scan of the state has found so far. For records that
    /// it has not reached yet, returns the violations from the previous scan.
    pub fn found(&self) -> impl Iterator<Item = &Violation> {
        let not_reached =
            |(place, _): &&(Place, Violation)| self.at == Place::SmallTables || *place > self.at;
        self.found
            .0
            .iter()
            .chain(self.last_round.iter().filter(not_reached))
            .map(|(_, violation)| violation)
    }
}

/// Calls `look` on the records of `table` that follow the key `after`, until a budget is spent.
/// `rows` is the budget, and `look` returns the cost of each record.
///
/// Returns the key of the last visited record, or `None` if the table ends before the budget is
/// spent.
fn visit_after<R: Record>(
    table: &Table<R>,
    after: Key,
    rows: usize,
    mut look: impl FnMut(&R) -> usize,
) -> Option<Key> {
    let mut last = after;
    let mut left = rows;
    for record in table.after(&last) {
        left = left.saturating_sub(look(record));
        if left == 0 {
            last = record.key();
            return Some(last);
        }
    }
    None
}

fn check_small_tables(state: &State, found: &mut Found) {
    let total = account::total(state, state.now());
    found.unless(total.unexplained == 0, "R1", || {
        format!("{} slots are unexplained", total.unexplained)
    });
    spools(state, found);
    faults(state, found);
    probe_alerts(state, found);
    held_notifications(state, found);
    blindness(state, found);
    bounds(state, found);
    derived(state, found);
}

#[derive(Debug, Default)]
struct Found(Vec<(Place, Violation)>);

impl Found {
    /// Calls `look`, which may add violations to this list. Then marks each new violation with
    /// `place`, the position in the state where it was found.
    fn at(&mut self, place: impl FnOnce() -> Place, look: impl FnOnce(&mut Found)) {
        let before = self.0.len();
        look(self);
        if self.0.len() > before {
            let place = place();
            self.0[before..].iter_mut().for_each(|found| found.0 = place.clone());
        }
    }

    fn unless(&mut self, holds: bool, rule: &'static str, detail: impl FnOnce() -> String) {
        if !holds && self.0.len() < FOUND_KEPT {
            self.0.push((Place::SmallTables, Violation { rule, detail: detail() }));
        }
    }

    fn at_most(&mut self, what: &str, is: usize, bound: usize) {
        self.unless(is <= bound, "R12", || format!("{is} {what}, the bound is {bound}"));
    }
}

fn assignment(state: &State, a: &AssignmentRecord, found: &mut Found) {
    // R1: every slot is counted exactly once.
    let known = a.good + a.bad + a.missed.values().sum::<u64>();
    found.unless(a.next_n >= a.first_n && known == a.next_n - a.first_n, "R1", || {
        format!("assignment {}: {known} outcomes for slots {} to {}", a.id, a.first_n, a.next_n)
    });
    found.unless(a.next_n <= assign::last_end_n(a), "R1", || {
        format!("assignment {}: slots after its end are counted", a.id)
    });
    let reasons: u64 = a.bad_by_reason.values().sum();
    found.unless(reasons == a.bad, "R1", || {
        format!("assignment {}: {} bad, by reason {reasons}", a.id, a.bad)
    });
    found.unless(a.until_us == 0 || a.until_us >= a.from_us, "R1", || {
        format!("assignment {} ends before it begins", a.id)
    });
    // R1: a prober has at most one open assignment of a check, and the check exists in that
    // generation.
    if a.until_us == 0 {
        let open = assign::of_check(state, &a.check)
            .filter(|b| b.until_us == 0 && b.prober == a.prober)
            .count();
        found.unless(open == 1, "R1", || {
            format!("{open} open assignments of {} to {}", a.check, a.prober)
        });
        let generation = state.checks.get(&a.check).map(|c| c.generation);
        found.unless(generation == Some(a.generation), "R1", || {
            format!(
                "open assignment {} of {} at generation {}, the check is at {generation:?}",
                a.id, a.check, a.generation
            )
        });
        found.unless(
            a.prober == assign::JOB || state.probers.get(&a.prober).is_some(),
            "R1",
            || format!("assignment {} has no prober", a.id),
        );
    }
    // R3: the index must equal the one that a restart would derive. [`derived`] compares the sizes;
    // together both checks are complete.
    found.unless(state.index.holds(a), "R3", || {
        format!("assignment {} is not where the index says", a.id)
    });
    let at_its_key = state.assignments.get(&number_key(a.id)).is_some_and(|same| same.id == a.id);
    found.unless(at_its_key, "R3", || format!("assignment {} is not at its key", a.id));
}

fn voter(state: &State, v: &VoterRecord, found: &mut Found) {
    let runs = assign::of_check(state, &v.check).any(|a| a.until_us == 0 && a.prober == v.prober);
    found.unless(runs, "R12", || format!("{} still votes on {}", v.prober, v.check));
    let recent: usize = v.recent.iter().map(|r| r.count as usize).sum();
    found.at_most("recent outcomes", recent, votes::RECENT_KEPT as usize);
    found.at_most("details", v.details.len(), details::KEPT);
    found.at_most("extra runs", results::extra_runs(v).len(), results::EXTRA_KEPT);
}

/// R1: each check belongs to a probe. A check without a probe would stay forever, because a check
/// is removed only when its probe or the probe's targets change.
fn check_has_probe(state: &State, c: &CheckRecord, found: &mut Found) {
    let name = CheckName { namespace: &c.namespace, probe: &c.probe, target: &c.target_key };
    found.unless(name.to_string() == c.check, "R1", || {
        format!("check {:?} is stored under the name {:?}", name.to_string(), c.check)
    });
    let probe =
        state.resources.get(&resource_key(ResourceKind::Probe.name(), &c.namespace, &c.probe));
    found.unless(probe.is_some(), "R1", || format!("check {:?} has no probe", c.check));
}

/// R1: each target of a probe has a check. A target without a check would not be probed, and no
/// account would show that.
fn probe_has_checks(
    state: &State,
    probe: &Resource,
    spec: &ProbeSpec,
    checks: usize,
    found: &mut Found,
) {
    let targets = checks::targets(state, probe, spec).len();
    found.unless(checks == targets, "R1", || {
        format!(
            "probe {}/{} has {checks} checks for {targets} targets",
            probe.namespace, probe.name
        )
    });
}

/// Verifies that no prober has gone back to a spool that it had replaced. Otherwise, rows from the
/// old spool could be counted twice (rule R2).
fn spools(state: &State, found: &mut Found) {
    for p in state.probers.iter() {
        found.unless(!p.retired_spools.contains(&p.spool_id), "R2", || {
            format!("prober {} uses a retired spool", p.name)
        });
    }
}

/// Verifies rules R4 and R5 for each fault that a prober should have in force (`wanted`):
///
/// - The fault has not ended, and its game day still runs.
/// - No emergency stop of all faults (a halt) is active.
/// - The fault has an end time.
/// - The fault's fence is not above the cluster's fence. A new fault copies the cluster's fence,
///   and the cluster's fence only grows.
fn faults(state: &State, found: &mut Found) {
    for fault in state.faults.iter().filter(|f| f.wanted) {
        let id = &fault.id;
        found.unless(fault.ended_at_us == 0, "R4", || format!("fault {id} ended but is wanted"));
        found.unless(fault.fence <= state.meta().fence, "R4", || {
            format!("fault {id} has a fence above the cluster's fence")
        });
        found.unless(fault.not_after_us > 0, "R4", || format!("fault {id} has no end"));
        let day_runs = state.game_days.get(&fault.game_day).is_some_and(|d| d.ended_at_us == 0);
        found.unless(day_runs, "R5", || format!("fault {id} is wanted after its game day"));
        found.unless(state.meta().halt.is_none(), "R5", || {
            format!("fault {id} is still wanted during a halt")
        });
    }
}

/// R4: each alert of a probe belongs to a check whose alerts are still evaluated. Otherwise the
/// alert would never resolve.
fn probe_alerts(state: &State, found: &mut Found) {
    for alert in state.alerts.iter() {
        let AlertSource::Probe { probe, target } = alert.source() else { continue };
        let check = CheckName { namespace: &alert.namespace, probe, target }.to_string();
        found.unless(state.check_alerts.get(&check).is_some(), "R4", || {
            format!("alert {} of {check} is never evaluated again", alert.rule)
        });
    }
}

/// R4: only a hold or a group's wait may suppress the notifications of a firing alert, and each
/// hold ends.
fn held_notifications(state: &State, found: &mut Found) {
    for row in state.outbox.iter().filter(|row| row.suppressed && !row.resolved) {
        let Some(episode) = state.episodes.get(&row.episode) else { continue };
        let fires = episode.resolved_at_us == 0 && episode.cooling_since_us == 0;
        let waits_for_group = !row.route.is_empty() && state.meta().routes_due_at_us != 0;
        let is_free = fires && !waits_for_group && holds::in_effect(state, episode).is_empty();
        found.unless(!is_free, "R4", || {
            format!("{} is not notified of {}, although no hold applies", row.receiver, row.episode)
        });
    }
    let now = state.now();
    for silence in state.silences.iter().filter(|s| s.until_us <= now) {
        found.unless(false, "R4", || format!("silence {} did not end", silence.id));
    }
}

/// R15: each blind check counts for the page of its namespace.
fn blindness(state: &State, found: &mut Found) {
    let counted: u64 = state.blindness.iter().map(|blindness| blindness.checks).sum();
    let blind = state.blind_checks.len();
    found.unless(counted == blind as u64, "R15", || {
        format!("{blind} blind checks, {counted} counted")
    });
    let slos = state.blind_slos.iter().filter_map(|slo| slo.blind.as_ref());
    let discoveries = state.discoveries.iter().filter_map(|record| record.blind.as_ref());
    let overloaded = state.overloaded_checks.iter().filter_map(|record| record.blind.as_ref());
    let all = state.blind_checks.iter().chain(overloaded).chain(slos).chain(discoveries);
    let reported: u64 = all.map(|blind| blind.alerts.len() as u64).sum();
    let counted: u64 = state.blind_alerts.iter().map(|alert| alert.checks).sum();
    found.unless(reported == counted, "R17", || {
        format!("blind checks name alerts {reported} times, and the alerts count {counted}")
    });
}

/// R12: every table has a limit.
fn bounds(state: &State, found: &mut Found) {
    found.at_most("events", state.events.len(), events::EVENTS_KEPT);
    found.at_most("audit records", state.audit.len(), audit::AUDIT_KEPT);
    found.at_most("annotations", state.annotations.len(), annotations::ANNOTATIONS_KEPT);
    found.at_most("resources", state.resources.len(), capacity::CLUSTER_RESOURCES_MAX);
    found.at_most("answered requests", state.requests.len(), requests::REQUESTS_KEPT);
    found.at_most("tokens", state.tokens.len(), access::TOKENS_KEPT);
    found.at_most("invited probers", state.invited.len(), INVITED_KEPT);
    found.at_most("revocations", state.revocations.len(), access::REVOCATIONS_KEPT);
    found.at_most("silences", state.silences.len(), silences::SILENCES_MAX);
    found.at_most("windows of maintenances", state.maintenance_windows.len(), windows::WINDOWS_MAX);
    found.at_most("departed probers", state.departed.len(), DEPARTED_KEPT);
    found.at_most(
        "checks without their target",
        state.retired_checks.len(),
        check_sync::RETIRED_KEPT,
    );
    for d in state.discoveries.iter() {
        found.at_most("discovered targets", d.targets.len().max(d.held.len()), bounds::TARGETS_MAX);
    }
    for p in state.probers.iter() {
        found.at_most("retired spools", p.retired_spools.len(), RETIRED_SPOOLS_KEPT);
    }
}

/// Rebuilds the indexes from the tables, as a restart would, and verifies that the live indexes
/// match (rule R3). For the assignment indexes, verifies only the number of entries. The function
/// [`assignment`] verifies the entries themselves.
fn derived(state: &State, found: &mut Found) {
    let mut index = Index::default();
    state.probers.iter().for_each(|p| index.add_prober(p));
    state.requests.iter().for_each(|r| index.add_request(r));
    state.ledgers.iter().for_each(|l| index.add_ledger(l));
    state.check_alerts.iter().for_each(|c| index.add_check_alerts(c));
    state.resources.iter().for_each(|r| index.add_resource(r));
    state.objectives.iter().for_each(|o| index.add_objective(o));
    state.episodes.iter().for_each(|e| index.episodes.add(e));
    state.audit.iter().for_each(|a| index.audit.add(a));
    state.events.iter().for_each(|e| index.events.add_event(e));
    state.game_days.iter().for_each(|d| index.add_game_day(d));
    state.maintenance_windows.iter().for_each(|w| index.windows.add(w));
    found.unless(state.index.same_but_assignments(&index), "R3", || {
        "an index differs from its table".to_owned()
    });
    found.unless(state.index.grants.matches_tables(&state.grants, &state.checks), "R3", || {
        "the index of grants differs from its tables".to_owned()
    });
    let sizes = state.index.assignments();
    found.unless(sizes == [state.assignments.len(); 3], "R3", || {
        format!("{} assignments, {sizes:?} in the indexes", state.assignments.len())
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(patrol: &Patrol) -> usize {
        patrol.found().count()
    }

    #[test]
    fn lasting_violation_is_counted_once_and_a_fixed_one_disappears() {
        let mut state = State::new();
        // Each prober votes on a check that is not assigned to it.
        for prober in ["p1", "p2", "p3"] {
            state.voters.put(VoterRecord {
                check: "default/c".to_owned(),
                prober: prober.to_owned(),
                ..VoterRecord::default()
            });
        }
        assert_eq!(check(&state).len(), 3);
        let mut patrol = Patrol::default();
        while !patrol.walk(&state, 1) {}
        assert_eq!(count(&patrol), 3);
        // The count must stay the same at each moment of the next rounds.
        for _ in 0..20 {
            patrol.walk(&state, 1);
            assert_eq!(count(&patrol), 3);
        }
        while !patrol.walk(&state, 1) {}
        let first = state.voters.iter().next().expect("three").key();
        state.voters.remove(&first);
        assert_eq!(count(&patrol), 3, "this round has not reached the row yet");
        while !patrol.walk(&state, 1) {}
        assert_eq!(count(&patrol), 2);
    }
}
