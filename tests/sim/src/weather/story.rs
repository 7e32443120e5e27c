//! Tells what happened in one spell: its events, the failed requests and the messages, in order.
//! A person reads this to understand a complaint of the judge.

use probity_proto::times::{DAY_US, HOUR_US, MINUTE_US, SECOND_US};
use probity_proto::v1::Repeats;

use super::log::{Log, Message};
use super::script::{SPELL_US, Weather};
use super::sites::NAMES;

/// The story includes this much time before and after its spell.
const MARGIN_US: i64 = 10 * MINUTE_US;

pub(super) fn time(at_us: i64) -> String {
    let hour = at_us % DAY_US / HOUR_US;
    let minute = at_us % HOUR_US / MINUTE_US;
    let second = at_us % MINUTE_US / SECOND_US;
    format!("day {} {hour:02}:{minute:02}:{second:02}", at_us / DAY_US + 1)
}

pub(super) fn of_spell(weather: &Weather, log: &Log, spell: usize) -> String {
    let start_us = spell as i64 * SPELL_US;
    let period = start_us - MARGIN_US..start_us + SPELL_US + MARGIN_US;
    let mut lines = Vec::new();
    for event in weather.around(start_us) {
        let name = format!("{:?} of {:?}", event.kind, event.sites);
        let zones = weather.fleet.zone_names(event.hosts).join(" and ");
        let place = if zones.is_empty() { "all zones" } else { &zones };
        lines.push((event.from_us, format!("{name} begins in {place}")));
        lines.push((event.until_us, format!("{name} ends")));
    }
    for message in log.messages.iter().filter(|message| period.contains(&message.at_us)) {
        let Message { at_us, channel, key, status, sites, text, .. } = message;
        lines.push((*at_us, format!("{channel:?} #{key} {status:?} {sites:?} {text}")));
    }
    let acknowledged = log.pages.iter().filter_map(|page| page.acknowledged_us);
    for at_us in acknowledged.filter(|at_us| period.contains(at_us)) {
        lines.push((at_us, "a person acknowledges a page".to_owned()));
    }
    // During an event of many sites, the requests to the first one stand for all.
    let is_repeated = |at_us: i64, site: usize| {
        weather.around(at_us).iter().any(|event| {
            (event.from_us + MINUTE_US..event.until_us).contains(&at_us)
                && event.sites.has(site)
                && event.sites.iter().next() != Some(site)
        })
    };
    for &(at_us, site) in &log.failed {
        if period.contains(&at_us) && !is_repeated(at_us, site) {
            lines.push((at_us, format!("  a request to {} fails", NAMES[site])));
        }
    }
    for &(at_us, site, Repeats { good, failed }) in &log.looks {
        if period.contains(&at_us) && !is_repeated(at_us, site) {
            let (site, all) = (NAMES[site], good + failed);
            lines.push((at_us, format!("  a look at {site} ends: {failed} of {all} failed")));
        }
    }
    lines.sort_by_key(|(at_us, _)| *at_us);
    lines.iter().map(|(at_us, text)| format!("{}  {text}\n", time(*at_us))).collect()
}
