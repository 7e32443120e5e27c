//! Words for a check whose runs fail.

use probity_proto::run_steps::RunStep;
use probity_proto::text::printable;
use probity_proto::times::LocalTime;
use probity_proto::v1::*;

use super::clock;
use super::parts::{Parts, reasons};
use crate::alerting::HasSource;
use crate::alerting::outages::outage::{Kind, Outage};
use crate::alerting::outages::subjects;
use crate::checks::looks;
use crate::checks::zones::view::Condition;
use crate::history;
use crate::state::State;

/// With a `state`, the parts are about the present.
pub(super) fn describe(
    episode: &EpisodeRecord,
    subject: &str,
    outage: Option<Outage>,
    state: Option<&State>,
    observed: &Observed,
    zone: LocalTime<'_>,
) -> Parts {
    if let Some(parts) = lapsed_domain(subject, observed) {
        return parts;
    }
    let has_share = has_share(episode, state, observed);
    let is_partial = has_share || !observed.from_job && outage.is_some_and(|o| o.is_scattered);
    let mut outlook = Vec::new();
    if let Some((outage, state)) = outage.zip(state) {
        let since = clock::moment(state, zone, outage.start_us);
        outlook.push(count(&outage, &since, observed));
    }
    // The title has the status already.
    let says_more = |run: &&RunDetail| {
        !run.message.is_empty() && run.message != format!("{}, want 200-299", reasons(observed))
    };
    if let Some(run) = observed.run.as_ref().filter(says_more) {
        outlook.push(run.message.clone());
    }
    let keeps_returning = is_partial
        && (observed.probers_bad == observed.probers_assigned
            || !observed.failing_zones.is_empty()
            || state.is_some_and(|state| is_up_while_firing(state, episode)));
    let had_errors = state.is_none() && outage.is_some_and(|o| o.kind == Kind::Errors);
    let state = if keeps_returning || had_errors { "failing" } else { "down" };
    let outlook = outlook.join("; ");
    Parts { outlook, why: reasons(observed), ..Parts::of_state(subject, state) }
}

/// Whether the recent runs of an episode's check fail in all zones that have any.
pub(super) fn is_down_now(state: &State, episode: &EpisodeRecord) -> bool {
    let checks = subjects::checks_of(state, &episode.namespace, episode.source());
    checks.first().is_some_and(|check| {
        let zones = history::current_zones(state, check);
        check.verdict() == Verdict::Down
            && zones.iter().any(|zone| zone.condition == Condition::Down)
            && zones.iter().all(|zone| zone.condition != Condition::Up)
    })
}

/// Whether only the recurring errors of a check keep its alert open.
fn is_up_while_firing(state: &State, episode: &EpisodeRecord) -> bool {
    let checks = subjects::checks_of(state, &episode.namespace, episode.source());
    episode.resolved_at_us == 0 && checks.iter().any(|check| check.verdict() == Verdict::Up)
}

/// Says how many runs have failed since the start of the outage.
fn count(outage: &Outage, since: &str, observed: &Observed) -> String {
    let failed = outage.bad_runs;
    let all = failed + outage.good_runs + outage.good_runs_since;
    match observed.probers_bad == observed.probers_assigned {
        _ if all > failed => format!("{failed} of {all} runs have failed since {since}"),
        true if observed.from_job => format!("bad runs in a row: {failed}"),
        true | false if failed == 1 => "1 run has failed so far".to_owned(),
        true => format!("each run fails, {failed} so far"),
        false => format!("{failed} runs have failed so far"),
    }
}

/// Whether second looks see that a share of the requests works.
fn has_share(episode: &EpisodeRecord, state: Option<&State>, observed: &Observed) -> bool {
    let Some(state) = state else {
        let mut repeats = observed.looks.iter().filter_map(|look| look.look.as_ref()?.repeats);
        return repeats.any(Repeats::fails_partly);
    };
    let checks = subjects::checks_of(state, &episode.namespace, episode.source());
    checks.first().is_some_and(|check| looks::fails_partly(state, &check.check))
}

/// The site of such a domain may still work, so the words do not call it down.
fn lapsed_domain(subject: &str, observed: &Observed) -> Option<Parts> {
    let run = observed.run.as_ref()?;
    if run.reason().step() != Some(RunStep::Registration) {
        return None;
    }
    Some(Parts {
        extent: printable(&run.message).into_owned(),
        next_step: "ask the registrar; the prober asks the registry again each hour".to_owned(),
        ..Parts::of_state(subject, "at risk")
    })
}
