//! Words for the loss and the jitter of pings.

use probity_proto::packets::loss_text;
use probity_proto::times::{duration, exact};
use probity_proto::units::decimal;
use probity_proto::v1::alert_evidence::Packets;
use probity_proto::v1::*;

use super::parts::Parts;
use super::{links, zones};
use crate::alerting::HasSource;

pub(super) fn describe(episode: &EpisodeRecord, subject: &str, found: &Packets) -> Parts {
    let rule = found.rule.unwrap_or_default();
    let counts = found.counts.unwrap_or_default();
    let path = path(episode, subject, found);
    let period = duration(found.period_us);
    let mut parts = match rule.measure() {
        PacketMeasure::Loss => {
            let rate = loss_text(counts.lost(), counts.sent.unsigned_abs());
            Parts {
                present: format!("{rate} of the packets {path} are lost"),
                past: format!("{rate} of the packets {path} were lost"),
                extent: format!("{} of {} in {period}", counts.lost(), counts.sent),
                outlook: format!("{} % are allowed", decimal(rule.limit, 10_000)),
                ..Parts::default()
            }
        }
        PacketMeasure::Jitter => {
            let jitter = milliseconds(counts.jitter_us().unwrap_or(0));
            Parts {
                present: format!("the jitter {path} is {jitter}"),
                past: format!("the jitter {path} was {jitter}"),
                extent: format!("{} replies in {period}", counts.received),
                outlook: format!("{} are allowed", exact(rule.limit)),
                ..Parts::default()
            }
        }
    };
    if found.is_past || episode.resolved_at_us != 0 {
        parts.extent += ", when the alert fired";
    }
    if found.is_past {
        parts.present.clone_from(&parts.past);
        let window = duration(rule.window_us);
        parts.outlook = format!(
            "no recent packets show this; the alert resolves when those of {window} are well \
             within the limit"
        );
    }
    parts.pointing_at_own(episode, episode.source().label().1, "the packets of each zone")
}

/// `to db`, `from fra to db`, `between ams and lon`, or `to and from lon`.
fn path(episode: &EpisodeRecord, subject: &str, found: &Packets) -> String {
    match links::group_of(episode) {
        Some(LinkGroup { zone, peer: Some(peer) }) => {
            format!("between {} and {}", zones::name(zone), zones::name(peer))
        }
        Some(LinkGroup { zone, peer: None }) => format!("to and from {}", zones::name(zone)),
        None if found.other_zones.is_empty() => format!("to {subject}"),
        None => format!("from {} to {subject}", zones::list(&found.zones)),
    }
}

fn milliseconds(us: u64) -> String {
    let step_us = if us < 1_000 { 1 } else { 100 };
    format!("{} ms", decimal(us.saturating_add(step_us / 2) / step_us * step_us, 1_000))
}
