//! Names what made an alert fire, from the evidence that its episode has stored.

use probity_api::AlertTrigger;
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::{EpisodeRecord, PacketMeasure};

/// Returns `None` for Probity's own alerts, and for an episode of a release without evidence.
pub(crate) fn of(episode: &EpisodeRecord) -> Option<AlertTrigger> {
    let evidence = episode.evidence.as_ref()?;
    let was_only_slow = evidence.observed.as_ref().is_some_and(|seen| seen.reasons.is_empty());
    Some(match evidence.problem.as_ref()? {
        Problem::Down(down) => match down.is_recurring {
            Some(true) => AlertTrigger::RecurringFailures,
            Some(false) => AlertTrigger::Down,
            None => AlertTrigger::FailedRuns,
        },
        Problem::Slow(_) => AlertTrigger::SlowRuns,
        Problem::Burn(burn) if burn.max_duration_us > 0 && was_only_slow => AlertTrigger::SlowBurn,
        Problem::Burn(_) => AlertTrigger::Burn,
        Problem::Certificate(_) => AlertTrigger::Certificate,
        Problem::CommandWarning(_) => AlertTrigger::Warning,
        Problem::Packets(found) => match found.rule?.measure() {
            PacketMeasure::Loss => AlertTrigger::PacketLoss,
            PacketMeasure::Jitter => AlertTrigger::Jitter,
        },
        Problem::NoData(_)
        | Problem::ProberSick(_)
        | Problem::ProberSilent(_)
        | Problem::ProberOverload(_)
        | Problem::ProberCopy(_)
        | Problem::TargetsHeld(_)
        | Problem::DrillRegressed(_)
        | Problem::GameDayFailed(_)
        | Problem::GameDaySkipped(_)
        | Problem::Warning(_)
        | Problem::StateDiffers(_)
        | Problem::Blind(_)
        | Problem::PastOutage(_)
        | Problem::MemberSilent(_)
        | Problem::UncountedZone(_)
        | Problem::LostPages(_)
        | Problem::UnroutedPages(_)
        | Problem::WentBack(_) => return None,
    })
}
