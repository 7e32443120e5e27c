//! Decides whether the budget of an SLO may lack recent failures. A gate for deploys asks this, and
//! cannot rely on the no-data alert: that alert waits for minutes, and an SLO can turn it off.

use probity_core::{State, checks, path_key, slo};
use probity_proto::times::duration;
use probity_proto::v1::{Feed, SloSpec, Verdict};

/// How old the newest data of a source may be, in addition to one time slice.
const DATA_AGE_MAX_US: u64 = 5 * 60 * 1_000_000;
/// How many checks of a probe are looked at. The limit keeps a list of SLOs fast.
const CHECKS_MAX: usize = 200;

/// Says why the data of an objective is stale at `now_us`. `None` if it is fresh.
pub(super) fn why_stale(state: &State, namespace: &str, name: &str, now_us: i64) -> Option<String> {
    let (_, spec) = slo::find(state, namespace, name)?;
    if spec.parts.is_empty() {
        return of_objective(state, namespace, name, spec, now_us);
    }
    spec.parts.iter().find_map(|part| {
        let (_, spec) = slo::find(state, namespace, &part.slo)?;
        let why = of_objective(state, namespace, &part.slo, spec, now_us)?;
        Some(format!("{}: {why}", part.slo))
    })
}

/// Whether the counts of an objective, or of a part of a composite, cannot be right.
pub(super) fn is_impossible(state: &State, namespace: &str, name: &str, spec: &SloSpec) -> bool {
    let parts = spec.parts.iter().map(|part| part.slo.as_str());
    parts.chain([name]).any(|objective| {
        state.ledgers.get(&path_key([namespace, objective])).and_then(slo::impossible::of).is_some()
    })
}

fn of_objective(
    state: &State,
    namespace: &str,
    name: &str,
    spec: &SloSpec,
    now_us: i64,
) -> Option<String> {
    if !spec.probe.is_empty() {
        return of_probe(state, namespace, &spec.probe);
    }
    let ledger = state.ledgers.get(&path_key([namespace, name]));
    if let Some(seen) = ledger.and_then(slo::impossible::of) {
        return Some(seen);
    }
    let feed = ledger.and_then(|l| l.feed.as_ref());
    let Some(until_us) = feed.map(|feed| feed.data_until_us).filter(|us| *us != 0) else {
        return Some("the source has given no data yet".to_owned());
    };
    if let Some(feed) = feed.filter(|feed| feed.partial_time.is_some()) {
        return Some(format!("the source returned partial responses: {}", feed.partial));
    }
    if let Some(why) = feed.and_then(|feed| why_miscounted(feed, now_us)) {
        return Some(why);
    }
    let age_us = u64::try_from(now_us - until_us).unwrap_or(0);
    let slice_us = slo::slice_us(spec).unwrap_or(0);
    (age_us > DATA_AGE_MAX_US + slice_us)
        .then(|| format!("the latest data is {} old", duration(age_us)))
}

fn why_miscounted(feed: &Feed, now_us: i64) -> Option<String> {
    if feed.miscounted_until_us != 0 {
        return Some(format!(
            "an earlier release has miscounted the events until {} ago, and the source no longer \
             has them; any edit of a query drops them",
            duration(now_us.abs_diff(feed.miscounted_until_us))
        ));
    }
    // Until the first read after the upgrade, all ratios have this mark.
    let is_read_again =
        !feed.is_recount_precaution && (1..feed.read_until_us).contains(&feed.recount_until_us);
    is_read_again.then(|| "the counts of an earlier release are being read again".to_owned())
}

/// A check's verdict is unknown when its runs are missing, whatever its interval is.
fn of_probe(state: &State, namespace: &str, probe: &str) -> Option<String> {
    let (mut all, mut unknown) = (0, 0);
    for check in checks::records_of_probe(state, namespace, probe).take(CHECKS_MAX) {
        all += 1;
        unknown += usize::from(check.verdict() == Verdict::Unknown);
    }
    match all {
        0 => Some(format!("probe {probe} has no target")),
        _ if unknown == all => Some(format!("the state of probe {probe} is unknown")),
        _ if 2 * unknown >= all => {
            Some(format!("the state of {unknown} of {all} targets of probe {probe} is unknown"))
        }
        _ => None,
    }
}
