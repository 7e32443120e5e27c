//! Defines the field `drill` of a probe: how soon a failure must page, and which gaps are a choice.

use std::collections::BTreeMap;

use probity_proto::drill_mode;
use probity_proto::v1::DrillGoals;

use crate::define::*;

/// A reason must fit into a row of the report.
const REASON_BYTES_MAX: usize = 200;

fields! {
    struct DrillFields {
        /// A failure that takes longer than this to page is a gap.
        page_within: u64 = duration_in("1s", "365d").or("1h"),
        /// Gaps that do not fail a drill. Each key is a failure mode, such as one_zone, and its
        /// value is your reason.
        accept: BTreeMap<String, String> = map_of(32, None, parsed(reason, "one zone is enough")),
    }
}

pub(super) fn goals() -> Type<DrillGoals> {
    object(|f: DrillFields, errors| {
        let known = drill_mode::names();
        for name in f.accept.keys().filter(|name| !known.contains(name)) {
            let hint = format!("expected one of {}", known.join(", "));
            f.here.reject(errors, &format!("accept.{name}"), "is not a mode of a drill", hint);
        }
        DrillGoals { page_within_us: f.page_within, accepted: f.accept }
    })
}

fn reason(text: &str) -> Result<String, String> {
    match text.trim().len() {
        1..=REASON_BYTES_MAX => Ok(text.trim().to_owned()),
        bytes => Err(format!("has {bytes} bytes (expected a reason of 1 to {REASON_BYTES_MAX})")),
    }
}
