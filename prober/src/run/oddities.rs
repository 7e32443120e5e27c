//! What a run does with the oddities that it finds: it lists them in a fact, and applies the
//! probe's option `failOn`. The kinds of probe report them with `Attempt::note`.

use std::collections::BTreeSet;

use probity_proto::v1::Reason;
use probity_resources::oddity::{ANY, Oddity};

use crate::failure::Failure;

/// The fact that lists the names of a run's oddities, separated by commas.
const FACT: &str = "oddities";

/// Writes the list of `found` into `facts`. A run without oddities has no such fact.
pub(crate) fn set_fact(facts: &mut Vec<(&'static str, String)>, found: &BTreeSet<Oddity>) {
    if found.is_empty() {
        return;
    }
    let names: Vec<&str> = found.iter().map(|oddity| oddity.name()).collect();
    facts.retain(|(name, _)| *name != FACT);
    facts.push((FACT, names.join(",")));
}

/// Fails if `fail_on` has a name that only a later release knows. This prober cannot find that
/// oddity, so a good run would claim too much.
pub(crate) fn check_known(fail_on: &[String]) -> Result<(), Failure> {
    match fail_on.iter().find(|name| *name != ANY && Oddity::named(name).is_none()) {
        Some(name) => Err(Failure::new(
            Reason::Unsupported,
            format!("this prober does not know the oddity {name:?} in failOn: upgrade the prober"),
        )),
        None => Ok(()),
    }
}

/// Fails if `fail_on` names one of the oddities in `found`.
pub(crate) fn apply_fail_on(fail_on: &[String], found: &BTreeSet<Oddity>) -> Result<(), Failure> {
    let refused: Vec<String> = found
        .iter()
        .filter(|oddity| fail_on.iter().any(|name| name == ANY || name == oddity.name()))
        .map(|oddity| format!("{oddity}: {}", oddity.meaning()))
        .collect();
    if refused.is_empty() {
        return Ok(());
    }
    Err(Failure::new(Reason::Oddity, refused.join("; ")))
}
