//! Turns the outages of a service's targets into those that its users see.
//!
//! Users do not know the targets, so outages that begin and end together become one entry. Others
//! stay apart even if they overlap: a dead target must not hide a later outage.

use std::cmp::Reverse;

use jiff::Timestamp;
use probity_api::{DownPeriod, History};
use probity_pages::Downtime;
use probity_pages::public::ServiceOutage;

/// A service has as many outages as the page can list.
const OUTAGES_MAX: usize = 20;
/// Targets run at different moments, so the starts and ends of one failure differ by up to this.
const TOGETHER_S: u64 = 300;
/// A service was down, and not only degraded, if a probe was down for this share of the outage.
const DOWN_SHARE: f64 = 0.9;

/// An outage, and the index of its probe.
type Member<'a> = (usize, &'a DownPeriod);

/// The outages that ended last or still last, newest first.
pub(super) fn of_service(probes: &[History]) -> Vec<ServiceOutage> {
    let mut all: Vec<Member<'_>> = Vec::new();
    for (index, probe) in probes.iter().enumerate() {
        all.extend(probe.outages.iter().map(|outage| (index, outage)));
    }
    all.sort_by_key(|(_, outage)| Reverse((outage.is_ongoing, outage.end)));
    let mut groups: Vec<Vec<Member<'_>>> = Vec::new();
    for member in all {
        if let Some(place) = groups.iter().position(|group| are_together(group[0].1, member.1)) {
            groups[place].push(member);
        } else if groups.len() < OUTAGES_MAX {
            groups.push(vec![member]);
        }
    }
    groups.iter().map(|group| merge(group, probes)).collect()
}

fn are_together(a: &DownPeriod, b: &DownPeriod) -> bool {
    let is_near = |x: Timestamp, y: Timestamp| x.as_second().abs_diff(y.as_second()) <= TOGETHER_S;
    a.start < b.end
        && b.start < a.end
        && is_near(a.start, b.start)
        && is_near(a.end, b.end)
        && a.is_ongoing == b.is_ongoing
        && a.is_estimate == b.is_estimate
}

/// The first member of `group` has the latest end.
fn merge(group: &[Member<'_>], probes: &[History]) -> ServiceOutage {
    let DownPeriod { end, is_ongoing, is_estimate, .. } = *group[0].1;
    let start = group.iter().map(|(_, outage)| outage.start).fold(end, Ord::min);
    let mut worst_seconds: f64 = 0.0;
    let mut is_down = is_estimate;
    for index in 0..probes.len() {
        let own = || group.iter().filter(move |member| member.0 == index).map(|member| member.1);
        let down_seconds: f64 = own().map(|outage| outage.down_seconds).sum();
        let longest = own().map(DownPeriod::watched_seconds).reduce(f64::max);
        is_down |= longest.is_some_and(|seconds| down_seconds >= DOWN_SHARE * seconds);
        worst_seconds = worst_seconds.max(down_seconds);
    }
    let seconds = if is_estimate { worst_seconds } else { covered_seconds(group) };
    let has_gap = !is_estimate && end.duration_since(start).as_secs_f64() - seconds >= 1.0;
    let seconds = Downtime { seconds, ..Downtime::default() }.whole_seconds();
    // Both numbers add up to the difference of the times as the page prints them.
    let rest = end.as_second().abs_diff(start.as_second()).saturating_sub(seconds);
    ServiceOutage {
        start,
        end,
        seconds,
        no_data_seconds: if has_gap { rest } else { 0 },
        is_ongoing,
        is_partial: !is_down,
        is_estimate,
        began_earlier: probes.iter().any(|probe| start <= probe.from),
        had_game_day: false,
    }
}

/// The time in which at least one member failed.
fn covered_seconds(group: &[Member<'_>]) -> f64 {
    let mut parts: Vec<_> = group.iter().flat_map(|(_, outage)| outage.parts()).collect();
    parts.sort_by_key(|part| part.start);
    let mut seconds = 0.0;
    let mut reached = Timestamp::MIN;
    for part in parts {
        seconds += part.end.duration_since(part.start.max(reached)).as_secs_f64().max(0.0);
        reached = reached.max(part.end);
    }
    seconds
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A probe with two targets, and the seconds of their outages.
    fn probe(outages: &[[i64; 2]]) -> History {
        let outage = |times: &[i64; 2]| {
            let [start, end] = times.map(|second| Timestamp::from_second(second).expect("a time"));
            let down_seconds = (times[1] - times[0]) as f64 / 2.0;
            DownPeriod {
                target: "db.internal".to_owned(),
                start,
                end,
                down_seconds,
                ..DownPeriod::default()
            }
        };
        History { outages: outages.iter().map(outage).collect(), ..History::default() }
    }

    #[test]
    fn only_outages_that_begin_and_end_together_become_one() {
        for (case, outages, expected) in [
            ("both targets", [[100, 200], [110, 210]], &[(110, false)][..]),
            ("a dead target", [[100, 9_100], [125, 150]], &[(9_000, true), (25, true)]),
            ("one after another", [[100, 120], [130, 160]], &[(30, true), (20, true)]),
        ] {
            let found = of_service(&[probe(&outages)]);

            let found = found.iter().map(|outage| (outage.seconds, outage.is_partial));
            assert_eq!(Vec::from_iter(found), expected, "{case}");
        }
    }

    #[test]
    fn latest_outages_are_published_without_their_targets() {
        let many = Vec::from_iter((1..=30).map(|n| [100 * n, 100 * n + 10]));

        let found = of_service(&[probe(&many)]);

        assert_eq!(found.len(), OUTAGES_MAX);
        assert_eq!(found[0].start.as_second(), 3_000);
        let json = serde_json::to_string(&found).expect("JSON");
        assert!(!json.contains("internal"), "{json}");
    }

    #[test]
    fn length_and_time_without_data_add_up_to_the_times() {
        let [start, end] =
            [126_300, 140_100].map(|ms| Timestamp::from_millisecond(ms).expect("a time"));
        for (outages, expected) in [(&[[100, 161]][..], (47, 14)), (&[[100, 161]; 2][..], (61, 0))]
        {
            let mut history = probe(outages);
            history.outages[0].gaps.push(probity_api::OutageGap { start, end });

            let found = of_service(&[history]);

            assert_eq!((found[0].seconds, found[0].no_data_seconds), expected);
        }
    }
}
