//! Checks that a written pace of extra runs can take effect.

use probity_proto::v1::ProbeSpec;
use probity_proto::v1::check_kind::Kind;

use crate::define::{Here, ValidationErrors};

const KEY: &str = "extraRuns";
const PACE_MIN_US: u64 = 1_000_000;

pub(super) fn check(spec: &ProbeSpec, kind: &Kind, here: &Here, errors: &mut ValidationErrors) {
    let Some(pace_us) = spec.extra_pace_us.filter(|pace_us| *pace_us != 0) else { return };
    if matches!(kind, Kind::Push(_)) {
        here.reject(errors, KEY, "Probity cannot run the job of a push check", "remove it");
    } else if pace_us < PACE_MIN_US {
        here.reject(errors, KEY, "the time is too short", "expected 0s, or at least 1s");
    } else if !kind.allows_extra_runs(spec.second_look()) {
        let hint = "if a repeat does no harm, add `secondLook: full`";
        here.reject(errors, KEY, "this probe is not safe to repeat", hint);
    } else if pace_us >= spec.interval_us {
        here.warn_unused(errors, &[KEY], "unless the interval is longer");
    }
}
