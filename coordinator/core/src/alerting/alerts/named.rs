//! Finds alerts by the names that people use: `SLO/RULE` and `PROBE/RULE`. The key of a probe's
//! alert also contains the target, so one such name can mean several alerts.

use probity_proto::v1::*;

use crate::alerting::AlertSource;
use crate::checks;
use crate::state::State;
use crate::table::path_key;

/// Returns the pending and firing alerts that match `name`.
///
/// The name has the form `SLO/RULE` or `PROBE/RULE`. A probe's rule has a separate alert for each
/// target, so several alerts can match. To select one target, use `probe:PROBE/TARGET/RULE`, as
/// shown by `probity get alerts`.
pub fn named<'a>(state: &'a State, namespace: &str, name: &str) -> Vec<&'a AlertRecord> {
    let Some((source, rule)) = name.rsplit_once('/') else { return Vec::new() };
    let with_source = |source: &str| state.alerts.get(&path_key([namespace, source, rule]));
    let of_target = |check: &CheckRecord| {
        let target = AlertSource::Probe { probe: source, target: &check.target_key };
        with_source(&target.to_string())
    };
    let of_probe = checks::records_of_probe(state, namespace, source).filter_map(of_target);
    with_source(source).into_iter().chain(of_probe).collect()
}
