//! An announced stop of the whole cluster. While it lasts, the alerts about Probity's missing parts
//! are held. A service that is seen to fail still pages.

use probity_proto::times::duration;
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::{AnnounceStop, Command, EpisodeRecord, RefusalCode, Refused};

use crate::refusal::refused;
use crate::state::{State, audit, events};

/// The longest stop. A cluster that does not come back must page.
pub const LENGTH_MAX_US: u64 = 3_600_000_000;

/// Begins, changes or ends the announcement.
pub(crate) fn announce(
    state: &mut State,
    command: &Command,
    op: &AnnounceStop,
) -> Result<(), Refused> {
    let length = duration(op.for_us);
    if op.for_us > LENGTH_MAX_US {
        let text = format!("a stop of {length} is too long: expected at most 1h");
        return Err(refused(RefusalCode::Invalid, text));
    }
    let text = match (op.for_us, op.reason.as_str()) {
        (0, _) => "the announced stop is over".to_owned(),
        (_, "") => format!("a stop of {length} is announced"),
        (_, reason) => format!("a stop of {length} is announced: {reason}"),
    };
    let now = state.now();
    let meta = state.meta_mut();
    meta.stop_until_us = now.saturating_add_unsigned(op.for_us);
    meta.holds_due_at_us = now;
    audit::record(state, command, "announce-stop", "Cluster/cluster", "", &text);
    events::record(state, "cluster", "", "Cluster/cluster", text);
    Ok(())
}

/// Returns the end of the stop, while one is announced.
pub fn until_us(state: &State) -> Option<i64> {
    Some(state.meta().stop_until_us).filter(|until_us| *until_us > state.now())
}

/// Returns the end of the stop, if the stop explains this episode.
pub(crate) fn holds_until_us(state: &State, episode: &EpisodeRecord) -> Option<i64> {
    let problem = episode.evidence.as_ref()?.problem.as_ref()?;
    let is_about_missing_part = matches!(
        problem,
        Problem::Blind(_)
            | Problem::NoData(_)
            | Problem::ProberSilent(_)
            | Problem::MemberSilent(_)
    );
    if is_about_missing_part { until_us(state) } else { None }
}
