//! Converts the source, outage, words and timeline of an episode to the objects of the read API.

use probity_api as wire;
use probity_core::alerting::HasSource;
use probity_core::alerting::outage::{Kind, Outage, Status};
use probity_core::alerting::words::{Fact, FactKind, Words};
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::{
    CountUnit, EpisodeEvent, EpisodeEventKind, EpisodeRecord, Origin, ProberLook, SourceKind,
};

use crate::read::convert::{seconds_u, text, timestamp};

pub(crate) fn source(episode: &EpisodeRecord) -> wire::Source {
    let source = episode.source.clone().unwrap_or_else(|| episode.source().record());
    wire::Source {
        kind: match source.kind() {
            SourceKind::Slo => wire::SourceKind::Slo,
            SourceKind::Probe => wire::SourceKind::Probe,
            SourceKind::Targets => wire::SourceKind::Targets,
            SourceKind::Scenario => wire::SourceKind::Scenario,
            SourceKind::Drills => wire::SourceKind::Drills,
            SourceKind::Prober => wire::SourceKind::Prober,
            SourceKind::Member => wire::SourceKind::Member,
            SourceKind::Receiver => wire::SourceKind::Receiver,
            SourceKind::Fleet => wire::SourceKind::Fleet,
        },
        origin: match source.origin() {
            Origin::Drill => wire::Origin::Drill,
            Origin::Resource => wire::Origin::Resource,
        },
        target: text(&source.target),
        name: source.name,
    }
}

/// Whether the counts in the outages of an episode are runs, and not events or time.
pub(crate) fn counts_runs(episode: &EpisodeRecord) -> bool {
    let problem = episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref());
    let Some(Problem::Burn(burn)) = problem else { return true };
    burn.unit() == CountUnit::Runs && !burn.probe.is_empty()
}

pub(crate) fn outage(outage: Outage) -> wire::Outage {
    let (state, recovered_at) = match outage.status {
        Status::Failing => (wire::OutageState::Failing, None),
        Status::Recovered { since_us } => (wire::OutageState::Recovered, Some(timestamp(since_us))),
        Status::Unknown => {
            (wire::OutageState::Unknown, outage.is_end_seen.then(|| timestamp(outage.end_us)))
        }
        Status::Ended => (wire::OutageState::Ended, None),
    };
    wire::Outage {
        state,
        kind: match outage.kind {
            Kind::Failed => wire::OutageKind::Failed,
            Kind::Errors => wire::OutageKind::Errors,
            Kind::Slow => wire::OutageKind::Slow,
            Kind::FailedAndSlow => wire::OutageKind::FailedAndSlow,
        },
        started_at: timestamp(outage.start_us),
        last_bad_at: timestamp(outage.last_bad_us),
        ended_at: timestamp(outage.end_us),
        recovered_at,
        seconds: seconds_u(outage.length_us()),
        maintenance_seconds: (outage.maintenance_us > 0).then(|| seconds_u(outage.maintenance_us)),
        relapses: outage.recurrences,
        recurred_at: (outage.recurrences > 0).then(|| timestamp(outage.latest_start_us)),
        end_unseen: outage.has_unseen_end(),
        bad_runs: outage.bad_runs,
        slow_runs: outage.slow_runs,
        error_percent: outage.error_percent(),
        good_runs: outage.good_runs,
        good_runs_since: outage.good_runs_since,
    }
}

pub(crate) fn explanation(words: &Words) -> wire::Explanation {
    let run = words.observed.as_ref().and_then(|observed| observed.run.as_ref());
    wire::Explanation {
        headline: words.headline.clone(),
        facts: words.facts.iter().map(fact).collect(),
        body_excerpt: run.and_then(|run| text(&run.body_excerpt)),
        rollback: words.rollback.clone(),
        next_step: text(&words.next_step),
        next_step_probe: if words.next_step.is_empty() {
            None
        } else {
            words.next_step_probe.clone()
        },
        second_looks: second_looks(words),
    }
}

/// The looks that the words about an alert rest on.
pub fn second_looks(words: &Words) -> Vec<wire::SecondLook> {
    words.observed.iter().flat_map(|observed| &observed.looks).map(second_look).collect()
}

pub(crate) fn second_look(look: &ProberLook) -> wire::SecondLook {
    wire::SecondLook {
        prober: text(&look.prober),
        at: Some(timestamp(look.at_us)),
        ..look.look.as_ref().map(wire::SecondLook::from).unwrap_or_default()
    }
}

fn fact(fact: &Fact) -> wire::Fact {
    let kind = match fact.kind {
        FactKind::Text => wire::FactKind::Text,
        FactKind::Finding => wire::FactKind::Finding,
        FactKind::Since => wire::FactKind::Since,
        FactKind::Now => wire::FactKind::Now,
        FactKind::HowBad => wire::FactKind::HowBad,
        FactKind::SeenFrom => wire::FactKind::SeenFrom,
        FactKind::Target => wire::FactKind::Target,
        FactKind::Why => wire::FactKind::Why,
        FactKind::Output => wire::FactKind::Output,
        FactKind::Meanwhile => wire::FactKind::Meanwhile,
        FactKind::Changed => wire::FactKind::Changed,
        FactKind::Again => wire::FactKind::Again,
    };
    wire::Fact { kind, text: fact.text.clone() }
}

pub(crate) fn event(event: &EpisodeEvent) -> wire::EpisodeEvent {
    wire::EpisodeEvent {
        at: timestamp(event.at_us),
        kind: match event.kind() {
            EpisodeEventKind::Fired => wire::EpisodeEventKind::Fired,
            EpisodeEventKind::Cooling => wire::EpisodeEventKind::Cooling,
            EpisodeEventKind::FiredAgain => wire::EpisodeEventKind::FiredAgain,
            EpisodeEventKind::Resolved => wire::EpisodeEventKind::Resolved,
            EpisodeEventKind::Acknowledged => wire::EpisodeEventKind::Acknowledged,
            EpisodeEventKind::Unacknowledged => wire::EpisodeEventKind::Unacknowledged,
            EpisodeEventKind::Notified => wire::EpisodeEventKind::Notified,
            EpisodeEventKind::NotifiedResolved => wire::EpisodeEventKind::NotifiedResolved,
            EpisodeEventKind::Reminded => wire::EpisodeEventKind::Reminded,
            EpisodeEventKind::Escalated => wire::EpisodeEventKind::Escalated,
        },
        by: text(&event.actor),
        receiver: text(&event.receiver),
        reason: text(&event.reason),
    }
}
