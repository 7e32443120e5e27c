//! How long a probe was down, for its own page and for the public page.
//!
//! The times come from the history. A downtime is exact if whole outages explain it, and then has
//! the same length here as on the page of its incident.

use std::ops::Range;

use probity_api::{DownPeriod, History};

use crate::ui::words::duration;

/// How long something was down.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Downtime {
    /// The length.
    pub seconds: f64,
    /// Whether a part of the length stands for single bad runs, or for a partial failure.
    pub is_estimate: bool,
    /// The time for which there are runs, good or bad.
    pub watched_seconds: f64,
}

impl Downtime {
    /// The downtime of two periods together.
    pub fn plus(self, other: Downtime) -> Downtime {
        Downtime {
            seconds: self.seconds + other.seconds,
            is_estimate: self.is_estimate || other.is_estimate,
            watched_seconds: self.watched_seconds + other.watched_seconds,
        }
    }

    /// The downtime in one step of a history. `None` for a step without results.
    pub fn of_step(history: &History, step: usize) -> Option<Downtime> {
        let watched_seconds = *history.total.watched_seconds.get(step).filter(|s| **s > 0.0)?;
        let seconds = *history.total.down_seconds.get(step)?;
        let is_estimate = seconds > 0.0 && seconds - all_down_seconds(&[history], step) > 0.01;
        Some(Downtime { seconds, is_estimate, watched_seconds })
    }

    /// The downtime of a service in one step. It is down while any of its probes is. Estimates have
    /// no exact times, so only the worst of them counts.
    pub fn of_any(probes: &[&History], step: usize) -> Option<Downtime> {
        let all = || probes.iter().filter_map(|probe| Downtime::of_step(probe, step));
        let worst = all().max_by(|a, b| a.seconds.total_cmp(&b.seconds))?;
        let mut seconds = worst.seconds;
        if all().filter(|down| down.seconds > 0.0).count() > 1 {
            seconds = seconds.max(all_down_seconds(probes, step));
        }
        let watched_seconds = all().map(|down| down.watched_seconds).fold(seconds, f64::max);
        Some(Downtime { seconds, watched_seconds, ..worst })
    }

    /// Whether the downtime of a step is only that of a single bad run among good ones.
    pub fn is_blip(history: &History, step: usize) -> bool {
        let has_worked = Downtime::of_step(history, step)
            .is_some_and(|down| down.seconds > 0.0 && down.seconds < down.watched_seconds);
        has_worked
            && history.total.bad.get(step).is_none_or(|bad| *bad < 2)
            && outages_in(history, step).next().is_none()
    }

    /// The length in seconds, rounded down like that of an incident. Any downtime is at least one.
    pub fn whole_seconds(self) -> u64 {
        ((self.seconds + 1e-6) as u64).max(u64::from(self.seconds > 0.0))
    }

    /// The length in words. An estimate of a minute or more has whole minutes: `about 3 min`.
    pub(crate) fn words(self) -> String {
        match (self.is_estimate, self.whole_seconds() as f64) {
            (false, seconds) => duration(seconds),
            (true, seconds @ ..60.0) => format!("about {}", duration(seconds)),
            (true, seconds) => format!("about {}", duration((seconds / 60.0).round() * 60.0)),
        }
    }
}

/// The outages that reach into a step, each with its part of it in seconds.
fn outages_in(history: &History, step: usize) -> impl Iterator<Item = (&DownPeriod, Range<f64>)> {
    let from_s = (step as i64 * history.step_seconds) as f64;
    let until_s = from_s + history.step_seconds as f64;
    let all = history.outages.iter().flat_map(|outage| outage.parts().map(move |p| (outage, p)));
    let parts = all.map(move |(outage, part)| {
        let [start, end] =
            [part.start, part.end].map(|at| at.duration_since(history.from).as_secs_f64());
        (outage, start.max(from_s)..end.min(until_s))
    });
    parts.filter(|(_, part)| !part.is_empty())
}

/// For how long in a step any of these probes failed as a whole.
fn all_down_seconds(probes: &[&History], step: usize) -> f64 {
    let all = probes.iter().flat_map(|probe| outages_in(probe, step));
    let mut parts: Vec<_> =
        all.filter(|(outage, _)| outage.is_whole()).map(|(_, part)| part).collect();
    parts.sort_by(|a, b| a.start.total_cmp(&b.start));
    let mut seconds = 0.0;
    let mut reached = 0.0;
    for part in parts {
        seconds += (part.end - part.start.max(reached)).max(0.0);
        reached = part.end.max(reached);
    }
    seconds
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use probity_api::Series;

    use super::*;

    fn hour(outage_s: Range<i64>, down_seconds: f64) -> History {
        let [start, end] =
            [outage_s.start, outage_s.end].map(|s| Timestamp::from_second(s).expect("a time"));
        History {
            step_seconds: 3_600,
            total: Series {
                watched_seconds: vec![3_600.0],
                down_seconds: vec![down_seconds],
                ..Series::default()
            },
            outages: vec![DownPeriod { start, end, down_seconds, ..DownPeriod::default() }],
            ..History::default()
        }
    }

    fn words(probes: &[&History]) -> String {
        Downtime::of_any(probes, 0).expect("results").words().replace('\u{a0}', " ")
    }

    #[test]
    fn only_a_whole_outage_has_an_exact_length() {
        assert_eq!(words(&[&hour(600..755, 155.0)]), "2 min 35 s");
        assert_eq!(words(&[&hour(600..910, 155.0)]), "about 3 min");
    }

    #[test]
    fn service_is_down_while_any_of_its_probes_is() {
        assert_eq!(words(&[&hour(0..100, 100.0), &hour(60..160, 100.0)]), "2 min 40 s");
    }
}
