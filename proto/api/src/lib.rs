//! The types of the HTTP API, which the server, the pages and the command line share. The OpenAPI
//! document follows from them, so a doc comment is also the documentation of its JSON field.
//!
//! Each path answers with an [`Answer`]. Its body is a [`Status`], an [`Overview`], a [`History`],
//! one [`Object`], or a [`Page`] of a list.
//!
//! During a rolling upgrade, a client can talk to a coordinator of the next or the previous
//! release. So these types ignore unknown fields, and keep unknown words. A field of an answer has
//! `#[serde(default)]` only if a coordinator can leave it out: any other missing field is an error.

mod alerting;
mod fleet;
mod gameday;
mod health;
mod incident;
mod monthly;
mod probe;
mod read;
mod resources;
mod slo;
mod uptime;

pub use alerting::*;
pub use fleet::cluster::*;
pub use fleet::mesh::*;
pub use fleet::zones::*;
pub use gameday::drills::*;
pub use gameday::exploration::*;
pub use gameday::plans::*;
pub use gameday::results::*;
pub use gameday::scenarios::*;
pub use gameday::status::*;
pub use health::evidence::*;
pub use health::looks::*;
pub use health::packets::*;
pub use health::runs::*;
pub use health::status::*;
pub use health::triggers::*;
pub use incident::*;
pub use monthly::*;
pub use probe::paths::*;
pub use probe::probes::*;
pub use probe::recent_runs::*;
pub use probe::why;
pub use probity_proto::names::OWNER;
pub use read::csv;
pub use read::objects::*;
pub use read::records::*;
pub use read::span::{InvalidSpanEnd, SpanEnd, TimeSpan};
pub use resources::applies::*;
pub use resources::changes::*;
pub use resources::forms::*;
pub use slo::reports::*;
pub use slo::sensitivity::*;
pub use slo::status::*;
pub use uptime::history::*;
pub use uptime::report::*;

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
