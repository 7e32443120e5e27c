//! Finds the checks that have fewer zones than they should, with one line for each zone and cause.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use probity_api::ZoneGap;
use probity_coordinator_node::{Live, ProposeError};
use probity_core::State;
use probity_core::checks::zones::view::{self, Condition};
use probity_proto::v1::CheckRecord;
use probity_proto::zone;

use super::cells::cell;
use crate::read::incremental::{StateReader, fold};
use crate::read::scope::Scope;

/// A line names this many checks.
const NAMED_MAX: usize = 2;

/// Each gap with its first checks, by whether it counts, its zone and its cause.
type Gaps = BTreeMap<(Reverse<bool>, String, String), (ZoneGap, Vec<String>)>;

/// Reads all gaps. Those that count come first.
pub(crate) async fn read(
    node: &impl StateReader,
    scope: Scope,
) -> Result<Vec<ZoneGap>, ProposeError> {
    let see = move |all: &mut Gaps, state: &State, _: &Live<'_>, check: &CheckRecord| {
        if scope.may_read(&check.namespace) {
            add(all, state, check);
        }
    };
    let all = fold(node, |state| &state.checks, Gaps::new(), see).await?;
    let gaps = all.into_iter().map(|((_, zone, cause), (gap, first))| {
        let checks = match gap.checks - first.len() {
            0 => first.join(" and "),
            more => format!("{} and {more} more", first.join(", ")),
        };
        let verb = if gap.counts { "is missing" } else { "does not count" };
        let message = format!("zone {} {verb} for {checks}: {cause}", zone::shown(&zone));
        ZoneGap { zone, message, ..gap }
    });
    Ok(gaps.collect())
}

fn add(all: &mut Gaps, state: &State, check: &CheckRecord) {
    // A check that loses its only zone is blind or blocked, and `status` says that already.
    let has_list = check.placement.as_ref().is_some_and(|placement| placement.zones.len() > 1);
    if !has_list && check.zones.as_ref().is_none_or(|zones| zones.all.len() < 2) {
        return;
    }
    for view in view::of_check(state, check) {
        let Some(cause) = cause(view.condition) else { continue };
        let key = (Reverse(view.counts), view.zone.to_owned(), cause);
        let (gap, first) = all.entry(key).or_insert_with(|| {
            let condition = cell(&view).condition;
            (ZoneGap { condition, counts: view.counts, ..ZoneGap::default() }, Vec::new())
        });
        gap.checks += 1;
        if first.len() < NAMED_MAX {
            first.push(check.check.clone());
        }
    }
}

fn cause(condition: Condition) -> Option<String> {
    Some(match condition {
        Condition::Up | Condition::Down | Condition::Unknown => return None,
        Condition::Silent => "its probers are silent".to_owned(),
        Condition::Sick => "its probers are unhealthy".to_owned(),
        Condition::NeverWorked(why) => format!("no run has ever worked there ({})", why.label()),
        Condition::CannotRun(why) => format!("its probers cannot run the probe ({})", why.label()),
        Condition::NoProber => {
            "it has no suitable prober; start one there, or correct placement.zones".to_owned()
        }
    })
}
