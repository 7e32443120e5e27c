//! Tells the person who applies commands or journeys what their runners will not manage.
//!
//! The load is that of an outage, in which each run lasts until its timeout. Runs that fit only
//! while they are quick would be missed when they matter.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::units::SECOND_US;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key, lower, runner};

use crate::alerting::conditions::probe_alerts::warnings;
use crate::notes::Note;
use crate::ranking::{Candidate, prober_count};
use crate::state::State;
use crate::state::resource_change::{After, Change};
use crate::{checks, offers};

/// The usual time in which Playwright and its browser start.
const BROWSER_START_US: u64 = 3 * SECOND_US;
/// The load of one run at a time, without a pause.
const FULL: u64 = 1_000_000;

/// What one probe asks of the runners.
struct Demand<'a> {
    /// The queue that its runs wait in.
    queue: &'static str,
    /// The probers that can run it.
    offers: Vec<(&'a str, &'a RunnerOffer)>,
    /// The mean load on each of them.
    load: u64,
}

/// The notes about the probes that a change puts.
pub fn of_change(state: &State, change: &Change<'_>) -> Vec<Note> {
    if change.puts.iter().all(|resource| need(resource).is_none()) {
        return Vec::new();
    }
    let probers: Vec<_> =
        state.probers.iter().filter(|p| p.alive).map(|p| Candidate::of(p, state.now())).collect();
    let mut loads: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    let probes = After { state, change }.with_prefix(&key::prefix(&[ResourceKind::Probe.name()]));
    for demand in probes.filter_map(|probe| demand(state, &probers, probe)) {
        for (prober, _) in demand.offers {
            *loads.entry((demand.queue, prober)).or_default() += demand.load;
        }
    }
    let mut notes = Vec::new();
    for probe in change.puts.iter() {
        let Some(Demand { queue, offers, .. }) = demand(state, &probers, probe) else { continue };
        let overload = offers.iter().find_map(|(prober, offer)| {
            let needed = loads.get(&(queue, *prober))?.div_ceil(FULL);
            (needed > offer.runs_max.into()).then_some((prober, needed, offer.runs_max))
        });
        if let Some((prober, needed, runs_max)) = overload {
            let text = format!(
                ": runs would be missed in an outage: at their timeouts, {needed} {queue} must run \
                 at a time on {prober}, and its runner allows {runs_max}; lengthen the interval, \
                 shorten the timeout, or raise the runner's limit"
            );
            notes.push(Note::new("", "probe", &probe.name, text));
        }
        if let Some((prober, _)) = offers.iter().find(|(p, _)| cannot_warn(state, p, probe)) {
            let text = format!(
                ": warningFor has no effect unless the command has `format: nagios` in the \
                 runner.yaml of {prober}"
            );
            notes.push(Note::new("", "probe", &probe.name, text));
        }
        let digests: BTreeSet<_> = offers.iter().map(|(_, offer)| &offer.digest).collect();
        if digests.len() > 1 {
            let text = ": the files differ between the runners; `probity describe prober NAME` \
                        shows their hashes";
            notes.push(Note::new("", "probe", &probe.name, text.to_owned()));
        }
    }
    notes
}

/// Whether a probe waits for a WARNING that its command does not have on this prober.
fn cannot_warn(state: &State, prober: &str, probe: &Resource) -> bool {
    let Some(Spec::Probe(spec)) = &probe.spec else { return false };
    let kind = spec.kind.as_ref().and_then(|kind| kind.kind.as_ref());
    let Some(check_kind::Kind::Command(command)) = kind else { return false };
    let name = format!("{}{}", runner::WARNING_OF, command.name);
    warnings::are_watched(&spec.alerts)
        && state.probers.get(prober).is_some_and(|p| p.capabilities.iter().all(|c| c.name != name))
}

fn need(resource: &Resource) -> Option<(&ProbeSpec, String)> {
    let Some(Spec::Probe(spec)) = &resource.spec else { return None };
    Some((spec, offers::need(spec.kind.as_ref(), &resource.namespace)?))
}

/// The first target stands for all, whose selectors can differ.
fn demand<'a>(state: &State, probers: &'a [Candidate], probe: &Resource) -> Option<Demand<'a>> {
    let (spec, need) = need(probe)?;
    let targets = checks::targets(state, probe, spec);
    let placement = lower::placement(spec.placement.as_ref()?, targets.first()?).ok()?;
    let selected = probers.iter().filter(|prober| prober.fits(&placement));
    let offers: Vec<_> =
        selected.filter_map(|p| Some((p.name.as_str(), offers::find(&p.offers, &need)?))).collect();
    let (queue, run_us) = match runner::browser(spec.kind.as_ref()) {
        Some(_) => ("journeys", spec.timeout_us + BROWSER_START_US),
        None => ("commands", spec.timeout_us),
    };
    let assignments = targets.len() * prober_count(&placement).min(offers.len());
    let all = (FULL * run_us).checked_div(spec.interval_us)? * assignments as u64;
    Some(Demand { queue, load: all.checked_div(offers.len() as u64)?, offers })
}
