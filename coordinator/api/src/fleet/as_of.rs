//! Builds the `asOf` field of an API response. The field tells the client how fresh the data is, as
//! a log index and a time.

use probity_api::AsOf;
use probity_coordinator_node::Live;
use probity_core::State;

use super::members;
use crate::read::convert::{seconds_u, timestamp};

pub(crate) fn as_of(state: &State, live: &Live<'_>) -> AsOf {
    AsOf {
        index: live.status.applied,
        time: timestamp(state.now()),
        age_seconds: seconds_u(live.age_us),
        member: members::member_name(state, live.status.identity.id),
        missing_files: 0,
    }
}
