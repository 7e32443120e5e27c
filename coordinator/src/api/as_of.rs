//! Builds the `asOf` field of an API response. The field tells the client how fresh the data is, as
//! a log index and a time.

use probity_core::State;
use serde_json::{Value, json};

use super::json::{rfc3339, seconds_u};
use super::members;
use crate::node::Live;

/// The moment that an answer describes.
#[derive(Debug, Clone, Default)]
pub(crate) struct AsOf {
    pub(crate) value: Value,
    pub(crate) index: u64,
    pub(crate) time_us: i64,
}

impl AsOf {
    pub(crate) fn now(state: &State, live: &Live<'_>) -> AsOf {
        AsOf { value: to_json(state, live), index: live.status.applied, time_us: state.now() }
    }
}

/// Builds the `asOf` field of an API response: the log index, time and age of the state, and the
/// name of the responding coordinator.
fn to_json(state: &State, live: &Live<'_>) -> Value {
    json!({
        "index": live.status.applied,
        "time": rfc3339(state.now()),
        "ageSeconds": seconds_u(live.age_us),
        "member": members::member_name(state, live.status.identity.id),
    })
}
