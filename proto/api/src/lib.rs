//! The types of the HTTP API, which the server, the pages and the command line share. The OpenAPI
//! document follows from them, so a doc comment is also the documentation of its JSON field.
//!
//! Each path answers with an [`Answer`]. Its body is a [`Status`], an [`Overview`], a [`History`],
//! one [`Object`], or a [`Page`] of a list.
//!
//! During a rolling upgrade, a client can talk to a coordinator of the next or the previous
//! release. So these types ignore unknown fields, and keep unknown words. A field of an answer has
//! `#[serde(default)]` only if a coordinator can leave it out: any other missing field is an error.

mod alerts;
mod applies;
mod changes;
mod cluster;
pub mod csv;
mod daily_work;
mod drills;
mod evidence;
mod exploration;
mod game_day_plans;
mod game_day_results;
mod game_day_summary;
mod game_days;
mod health;
mod history;
mod incidents;
mod last_release;
mod looks;
mod objects;
mod probes;
mod recent_runs;
mod records;
mod runs;
mod scenarios;
mod slo_reports;
mod slo_sensitivity;
mod slos;
mod time;
mod triggers;
mod uptime;
pub mod why;
mod words;
mod zones;

pub use alerts::*;
pub use applies::*;
pub use changes::*;
pub use cluster::*;
pub use daily_work::*;
pub use drills::*;
pub use evidence::*;
pub use exploration::*;
pub use game_day_plans::*;
pub use game_day_results::*;
pub use game_days::*;
pub use health::*;
pub use history::*;
pub use incidents::*;
pub use looks::*;
pub use objects::*;
pub use probes::*;
pub use recent_runs::*;
pub use records::*;
pub use runs::*;
pub use scenarios::*;
pub use slo_reports::*;
pub use slo_sensitivity::*;
pub use slos::*;
pub use triggers::*;
pub use uptime::*;
pub use zones::*;

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json, to_value};

    use super::*;

    #[test]
    fn words_and_fields_of_a_newer_coordinator_are_tolerated() {
        let sent = json!({
            "prober": "p", "voice": "flapping", "lastReason": "quic_refused", "mood": 3,
            "recent": [{"count": 2, "reason": "connect_refused"}], "details": [],
        });

        let voter: Voter = from_value(sent).expect("a voter");

        assert_eq!(voter.voice, Verdict::Other("flapping".to_owned()));
        assert_eq!(voter.last_reason, Some(Outcome::Other("quic_refused".to_owned())));
        assert_eq!(voter.recent[0].reason, probity_proto::v1::Reason::ConnectRefused.into());
    }

    #[test]
    fn missing_field_is_an_error() {
        let refused = from_value::<Outcomes>(json!({"reason": "good"})).expect_err("no count");
        assert_eq!(refused.to_string(), "missing field `count`");
    }

    #[test]
    fn times_have_six_decimals_and_absent_values_are_left_out() {
        let sent = json!({"by": "anna", "at": "2026-12-17T13:01:24.000000Z"});
        let read: Acknowledged = from_value(sent.clone()).expect("an acknowledgement");
        assert_eq!(to_value(read).expect("JSON"), sent);
    }
}
