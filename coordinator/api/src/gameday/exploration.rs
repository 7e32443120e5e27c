//! Converts what an exploration has found to the objects of the read API.

use probity_api as wire;
use probity_proto::v1::*;

use crate::read::convert::{seconds_u, text};

pub(crate) fn contact(contact: &Contact) -> wire::Contact {
    wire::Contact {
        address: contact.address.clone(),
        udp: contact.udp,
        name: text(&contact.name),
        name_resolves: contact.name_resolves,
    }
}

pub(crate) fn impacts(day: &GameDayRecord) -> Vec<wire::Impact> {
    let convert = |impact: &Impact| {
        let step = day.plan.as_ref()?.steps.get(impact.step as usize)?;
        let first = probity_core::gameday::first_try(day, impact).filter(|first| first.bad > 0);
        // The second try of a step stands for both.
        (!step.dependency.is_empty()).then(|| wire::Impact {
            step: step.name.clone(),
            probe: impact.probe.clone(),
            fate: match impact.fate() {
                Fate::Unknown => wire::Fate::Unknown,
                Fate::Survives => wire::Fate::Survives,
                Fate::Failing => wire::Fate::Failing,
                Fate::Down => wire::Fate::Down,
            },
            good: impact.good,
            bad: impact.bad,
            first_try_failed_seconds: first.map(|first| seconds_u(first.failed_us)),
            back_after_seconds: impact.back_us.map(seconds_u),
            stuck: impact.stuck,
            would_page: impact.receivers.clone(),
            declared: impact.declared,
            doubt: text(&impact.doubt),
        })
    };
    day.evidence.iter().flat_map(|evidence| &evidence.impacts).filter_map(convert).collect()
}
