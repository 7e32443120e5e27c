//! Predicts which outages the burn-rate rules of an SLO notice. The read API, the command line and
//! the pages all take their numbers from here.
//!
//! The model is that of the SRE workbook: even traffic, no earlier failures in the windows, and an
//! outage in which a constant share fails. With time slices, the outage begins with a slice.

use probity_proto::severity::is_urgent;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::status::{Rule, Slo, SloUnit};

/// The lengths of outages that a [`Sensitivity`] lists, in minutes.
const LENGTHS_MIN: [f64; 8] = [1.0, 5.0, 15.0, 30.0, 60.0, 360.0, 1_440.0, 4_320.0];
/// Allows for rounding where a share is exactly at a limit.
const MARGIN: f64 = 1.0 + 1e-9;

/// The smallest outages of one objective that make an alert fire.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Sensitivity {
    /// What the objective counts. The shares are shares of this unit.
    pub unit: SloUnit,
    /// The shortest full outage that pages. Absent if no rule can page.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shortest_paging_seconds: Option<f64>,
    /// One entry for each of several lengths, from a minute to three days.
    pub outages: Vec<OutageSensitivity>,
}

/// The smallest outages of one length that make an alert fire.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OutageSensitivity {
    /// The length of the outage.
    pub length_seconds: f64,
    /// The smallest one that fires an urgent rule. Absent if even a full outage does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub page: Option<SmallestOutage>,
    /// The smallest one that fires another rule.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ticket: Option<SmallestOutage>,
}

/// An outage that is just large enough to fire a rule.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SmallestOutage {
    /// The share that fails.
    pub bad_ppm: u32,
    /// The rule that fires.
    pub rule: String,
    /// The time from the start of the outage until the rule fires.
    pub fires_after_seconds: f64,
    /// The fraction of the objective's budget that the outage spends.
    pub spent_ppm: u64,
}

/// A rule, with the bad share at which it fires.
#[derive(Debug, Clone, Copy)]
pub struct Trigger<'a> {
    /// The rule.
    pub rule: &'a Rule,
    /// The bad share that both windows must reach.
    limit: f64,
    /// The length of a full outage that fills the long window up to the limit. It is longer if the
    /// rule waits for several bad runs.
    fill_seconds: f64,
    slices: Slices,
    /// How long the source takes to show a failure.
    delay_seconds: f64,
}

/// How an objective cuts time. A slice counts only when it is over.
#[derive(Debug, Clone, Copy)]
enum Slices {
    None,
    /// Each slice is as bad as its error rate.
    Ratio {
        seconds: f64,
    },
    /// A slice is wholly bad if more than the share `tolerated` of it fails.
    Judged {
        seconds: f64,
        tolerated: f64,
    },
}

impl Slices {
    fn of(objective: &Slo) -> Slices {
        match (objective.slice_seconds, objective.slice_target_ppm) {
            (None, _) => Slices::None,
            (Some(seconds), None) => Slices::Ratio { seconds },
            (Some(seconds), Some(target_ppm)) => {
                Slices::Judged { seconds, tolerated: 1.0 - f64::from(target_ppm) / 1e6 }
            }
        }
    }

    /// Rounds a time up to the end of its slice.
    fn end_of(self, at_seconds: f64) -> f64 {
        match self {
            Slices::None => at_seconds,
            Slices::Ratio { seconds } | Slices::Judged { seconds, .. } => {
                (at_seconds / seconds / MARGIN).ceil() * seconds
            }
        }
    }

    /// The bad time that an outage adds, if its share is enough to spoil each of its slices.
    fn bad_seconds(self, share: f64, length_seconds: f64) -> f64 {
        let Slices::Judged { seconds, tolerated } = self else { return share * length_seconds };
        let rest = length_seconds % seconds;
        let spoils_last = rest > 0.0 && share * rest * MARGIN >= tolerated * seconds;
        length_seconds - rest + if spoils_last { seconds } else { 0.0 }
    }
}

impl<'a> Trigger<'a> {
    /// The rules that watch `objective`. `owner` is its composite, or else the objective itself.
    pub fn all(objective: &Slo, owner: &'a Slo) -> Vec<Trigger<'a>> {
        let allowed = 1.0 - f64::from(objective.target_ppm) / 1e6;
        let weight = objective.weight.filter(|_| owner.unit == SloUnit::Composite).unwrap_or(1.0);
        let runs = objective.budget.total.filter(|runs| *runs > 0.0 && owner.unit == SloUnit::Runs);
        let run_seconds = runs.map_or(0.0, |runs| objective.budget.total_seconds / runs);
        let trigger = |rule: &'a Rule| {
            let limit = rule.burn_rate * allowed / weight;
            // The first bad run can be at the very start of the outage.
            let runs_seconds = rule.failures_to_fire.saturating_sub(1) as f64 * run_seconds;
            let fill_seconds = (limit * rule.long_seconds).max(runs_seconds);
            let delay_seconds = objective.delay_seconds.unwrap_or(0.0);
            Trigger { rule, limit, fill_seconds, slices: Slices::of(objective), delay_seconds }
        };
        owner.rules.iter().map(trigger).collect()
    }

    /// Whether the rule pages.
    pub fn is_urgent(&self) -> bool {
        is_urgent(&self.rule.severity)
    }

    /// The seconds until the rule fires if `share` fails from now on. `None` if it never does.
    pub fn fires_after(&self, share: f64) -> Option<f64> {
        Some(self.due_after(share)? + self.delay_seconds)
    }

    /// Like `fires_after`, for a source without a delay.
    fn due_after(&self, share: f64) -> Option<f64> {
        let seconds = match self.slices {
            Slices::Judged { tolerated, .. } if share * MARGIN < tolerated => return None,
            Slices::Judged { .. } => self.fill_seconds,
            Slices::None | Slices::Ratio { .. } => self.fill_seconds / share,
        };
        let fires_seconds = self.slices.end_of(seconds) + self.rule.for_seconds;
        (seconds <= self.rule.long_seconds * MARGIN).then_some(fires_seconds)
    }

    /// The start of the last slice that must be bad for the rule to fire. The rule stays over its
    /// limit while that slice is in its short window, and at least until the next slice is over.
    fn last_slice_seconds(&self, slice_seconds: f64) -> Option<f64> {
        let after_seconds = self.slices.end_of(self.rule.short_seconds * (1.0 - self.limit));
        let seconds = (self.due_after(1.0)? - after_seconds).max(self.fill_seconds);
        Some(self.slices.end_of(seconds) - slice_seconds)
    }

    /// The smallest bad share that fires the rule in an outage of this length.
    fn smallest_share(&self, length_seconds: f64) -> Option<f64> {
        if let Slices::Judged { seconds, tolerated } = self.slices {
            let in_last_seconds = (length_seconds - self.last_slice_seconds(seconds)?).min(seconds);
            let share = tolerated * seconds / in_last_seconds;
            return (in_last_seconds > 0.0 && share <= MARGIN).then_some(share.min(1.0));
        }
        let Rule { long_seconds, short_seconds, for_seconds, .. } = *self.rule;
        let to_fill = self.fill_seconds / length_seconds.min(long_seconds);
        // The short window stays over the limit for a while after the outage, and that time counts
        // towards the rule's waiting time.
        let room_seconds = length_seconds + short_seconds - for_seconds;
        let to_last = (self.fill_seconds + self.limit * short_seconds) / room_seconds;
        let share = to_fill.max(to_last);
        (room_seconds > 0.0 && share <= MARGIN).then_some(share.min(1.0))
    }

    /// The length of the shortest full outage that fires the rule.
    fn shortest_seconds(&self) -> Option<f64> {
        if let Slices::Judged { seconds, tolerated } = self.slices {
            return Some(self.last_slice_seconds(seconds)? + tolerated * seconds);
        }
        let after_seconds = self.rule.short_seconds * (1.0 - self.limit);
        self.due_after(1.0).map(|seconds| (seconds - after_seconds).max(self.fill_seconds))
    }
}

impl Sensitivity {
    /// The sensitivity of `objective`. `owner` is its composite, or else the objective itself.
    pub fn of(objective: &Slo, owner: &Slo) -> Sensitivity {
        let triggers = Trigger::all(objective, owner);
        let smallest = |length_seconds: f64, is_urgent: bool| {
            let chosen = triggers.iter().filter(|trigger| trigger.is_urgent() == is_urgent);
            let shares = chosen.filter_map(|t| Some((t, t.smallest_share(length_seconds)?)));
            let (trigger, share) = shares.min_by(|a, b| a.1.total_cmp(&b.1))?;
            let bad_seconds = trigger.slices.bad_seconds(share, length_seconds);
            let spent = bad_seconds / objective.budget.total_seconds.max(1e-6);
            Some(SmallestOutage {
                bad_ppm: (share * 1e6).round() as u32,
                rule: trigger.rule.name.clone(),
                fires_after_seconds: trigger.fires_after(share)?,
                spent_ppm: (spent * 1e6).round() as u64,
            })
        };
        let outage = |minutes: f64| OutageSensitivity {
            length_seconds: minutes * 60.0,
            page: smallest(minutes * 60.0, true),
            ticket: smallest(minutes * 60.0, false),
        };
        let urgent = triggers.iter().filter(|trigger| trigger.is_urgent());
        Sensitivity {
            unit: objective.unit.clone(),
            shortest_paging_seconds: urgent.filter_map(Trigger::shortest_seconds).reduce(f64::min),
            outages: LENGTHS_MIN.map(outage).into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slo(for_seconds: f64) -> Slo {
        let (burn_rate, long_seconds, short_seconds) = (14.4, 3_600.0, 300.0);
        let severity = "page".to_owned();
        let rule = Rule {
            severity,
            burn_rate,
            long_seconds,
            short_seconds,
            for_seconds,
            ..Rule::default()
        };
        Slo { target_ppm: 999_000, rules: vec![rule], ..Slo::default() }
    }

    /// Evaluates the rule each second, as a coordinator would.
    fn fires(rule: &Rule, share: f64, length: f64) -> bool {
        let is_over = |now: f64, window: f64| {
            share * (now.min(length) - (now - window).max(0.0)) / window >= 0.0144
        };
        let seconds = (0..(length + rule.long_seconds) as u32).map(f64::from);
        let over = seconds.filter(|now| is_over(*now, 3_600.0) && is_over(*now, 300.0));
        over.count() as f64 > rule.for_seconds
    }

    #[test]
    fn smallest_outage_fires_and_a_smaller_one_does_not() {
        for for_seconds in [0.0, 120.0, 600.0] {
            let slo = slo(for_seconds);
            for OutageSensitivity { length_seconds, page, .. } in
                Sensitivity::of(&slo, &slo).outages
            {
                let fires = |share| fires(&slo.rules[0], share, length_seconds);
                let case = format!("{length_seconds} s, for {for_seconds} s: {page:?}");
                let share = page.map(|page| f64::from(page.bad_ppm) / 1e6);
                assert!(share.is_none_or(|share| fires(share * 1.02)), "{case}");
                assert!(!fires(share.map_or(1.0, |share| share * 0.98)), "{case}");
            }
        }
    }

    #[test]
    fn few_seconds_spoil_a_whole_time_slice() {
        for (slice_seconds, shortest, share_ppm) in [(60.0, 3.0, 50_000), (300.0, 15.0, 250_000)] {
            let mut slo = slo(0.0);
            (slo.slice_seconds, slo.slice_target_ppm) = (Some(slice_seconds), Some(950_000));
            slo.budget.total_seconds = 3_000.0;

            let sensitivity = Sensitivity::of(&slo, &slo);

            assert_eq!(sensitivity.shortest_paging_seconds.map(f64::round), Some(shortest));
            let minute = sensitivity.outages[0].page.as_ref().expect("a page");
            assert_eq!((minute.bad_ppm, minute.fires_after_seconds), (share_ppm, slice_seconds));
            assert_eq!(minute.spent_ppm, (slice_seconds / 3_000.0 * 1e6) as u64);
            assert_eq!(Trigger::all(&slo, &slo)[0].fires_after(0.04), None);
        }
    }

    #[test]
    fn smaller_share_takes_longer_and_one_below_the_limit_never_fires() {
        let slo = slo(10.0);
        let trigger = Trigger::all(&slo, &slo)[0];
        let times = [1.0, 0.2, 0.01].map(|share| trigger.fires_after(share).map(f64::round));
        assert_eq!(times, [Some(62.0), Some(269.0), None]);
    }
}
