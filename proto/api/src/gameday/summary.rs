//! What follows the result of a game day: the outage, the reason, and the caveats of a pass.
//!
//! The command, the pages and the operator all take these words from here, so that none shows a
//! cleaner pass than the others. The texts are plain, and the caller escapes them.

use std::collections::BTreeSet;

use probity_proto::footprint::needs_traffic;
use probity_proto::last_release::sentences;
use probity_proto::times::{between, measured};
use probity_proto::v1::Verdict;
use probity_proto::verdict_line::VerdictLine;

use super::results::{GameDayOutage, Measured, MeasuredKind, OutageDelay, RoleMove};
use super::status::{Fault, GameDay, GameDayResult, HappeningKind};

/// How many alerts, probes or commands a list names.
const NAMED_MAX: usize = 3;

fn listed(all: impl Iterator<Item = String>) -> Option<String> {
    let all = BTreeSet::from_iter(all);
    let more = match all.len() {
        0 => return None,
        1..=NAMED_MAX => String::new(),
        count => format!(" and {} more", count - NAMED_MAX),
    };
    Some(Vec::from_iter(all.into_iter().take(NAMED_MAX)).join(", ") + &more)
}

fn describe_move(RoleMove { role, from, to, after_seconds, stayed, .. }: &RoleMove) -> String {
    match to.as_ref().zip(*after_seconds) {
        Some((to, after)) => format!("{role} moved from {from} to {to} after {}", measured(after)),
        None if *stayed => format!("the role {role} stayed on {from}"),
        None => format!("the role {role} was not seen to leave {from} for good"),
    }
}

impl GameDay {
    /// The outcome and the caveats, in one line.
    pub fn summary(&self) -> Option<String> {
        let parts = Vec::from_iter(self.outcome().into_iter().chain(self.caveats()));
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    /// The outage and the reason, such as `orders was down for 26 s, and 15 writes were lost`.
    pub fn outcome(&self) -> Option<String> {
        let moves = listed(self.moves.iter().map(describe_move));
        self.outages_and_reason()
            .into_iter()
            .chain(moves)
            .reduce(|one, other| format!("{one}, and {other}"))
    }

    fn outages_and_reason(&self) -> Option<String> {
        let has_failed = self.result == Some(GameDayResult::Failed);
        let is_missed = |m: &&Measured| m.kind == Some(MeasuredKind::Outage) && !m.ok && !m.unknown;
        let mut probes = BTreeSet::from_iter(self.outages.iter().map(|outage| &outage.probe));
        if has_failed {
            // The reason names these outages already.
            for probe in self.measured.iter().filter(is_missed).flat_map(|m| &m.subject) {
                probes.remove(probe);
            }
        }
        let outages = listed(probes.into_iter().filter_map(|probe| self.describe_impact(probe)));
        match (outages, self.reason.clone()) {
            (Some(outages), Some(why)) if has_failed => Some(format!("{outages}, and {why}")),
            (Some(outages), Some(why)) => Some(format!("{why}; {outages}")),
            (outages, why) => outages.or(why),
        }
    }

    fn describe_impact(&self, probe: &str) -> Option<String> {
        let parts = self.describe_outage(probe).into_iter().chain(self.describe_errors(probe));
        let impact = parts.reduce(|outage, errors| format!("{outage} and {errors}"));
        Some(format!("{probe} {}", impact.or_else(|| self.describe_latency(probe))?))
    }

    /// The response times of a probe that was only slow.
    fn describe_latency(&self, probe: &str) -> Option<String> {
        self.outages.iter().find(|one| one.probe == probe && self.was_only_slow(one))?;
        let responses = self.responses.iter().find(|one| one.probe == probe);
        let Some(during) = responses.and_then(|one| one.during.as_ref()) else {
            return Some("stayed up, but its responses were slow".to_owned());
        };
        let time = if 2.0 * during.median_seconds >= during.slowest_seconds {
            measured(during.median_seconds)
        } else {
            format!("up to {}", measured(during.slowest_seconds))
        };
        let before = responses.and_then(|one| one.before.as_ref());
        let usual = before.map(|times| format!(" instead of {}", measured(times.median_seconds)));
        Some(format!("stayed up; responses took {time}{}", usual.unwrap_or_default()))
    }

    /// Whether an outage is only the start of a steady latency, which no expectation has rejected.
    fn was_only_slow(&self, outage: &GameDayOutage) -> bool {
        outage.delay == Some(OutageDelay::Steady)
            && self.verdict_lines(outage).all(|m| m.ok || m.unknown)
    }

    /// The partial errors of the step with the highest error rate.
    fn describe_errors(&self, probe: &str) -> Option<String> {
        let own = self.outages.iter().filter(|one| one.probe == probe);
        let worst = own.max_by_key(|one| one.error_percent)?;
        // The reason has the rate that `maxErrors` has evaluated.
        if self.verdict_lines(worst).any(|m| !m.ok && !m.unknown && m.limit.is_some()) {
            return None;
        }
        let time = measured(worst.failing_seconds?);
        let bound = if worst.over { "" } else { "at least " };
        Some(format!("had {}% errors for {bound}{time}", worst.error_percent?))
    }

    fn describe_outage(&self, probe: &str) -> Option<String> {
        let own = self.outages.iter().filter(|one| one.probe == probe && one.down_seconds > 0.0);
        let own = own.filter(|one| one.error_percent.is_none() && !self.has_stayed_up(one));
        let own = own.filter(|one| !self.was_only_slow(one));
        let longest: &GameDayOutage =
            own.clone().max_by(|a, b| a.down_seconds.total_cmp(&b.down_seconds))?;
        let least = longest.least_seconds.unwrap_or(longest.down_seconds);
        let greatest = longest.greatest_seconds.unwrap_or(longest.down_seconds);
        let has_failed = own.clone().any(|one| one.delay.is_none());
        let what = if has_failed { "was down" } else { "gave no response" };
        Some(match own.clone().count() {
            _ if own.into_iter().any(|one| !one.over) => {
                format!("{what} for {}", between(least, None))
            }
            1 if least < greatest => format!("{what} for {}", between(least, Some(greatest))),
            1 => format!("{what} for {}", measured(greatest)),
            steps => format!("{what} in {steps} steps, for up to {}", measured(greatest)),
        })
    }

    /// Whether `verdict: up` has accepted the failures of a step as isolated. They are a caveat.
    fn has_stayed_up(&self, outage: &GameDayOutage) -> bool {
        let stays_up = Some(VerdictLine::Stays(Verdict::Up));
        let expects_up = |m: &Measured| {
            m.expects_up || sentences::verdict_line(&m.what, &outage.probe) == stays_up
        };
        self.verdict_lines(outage).any(|m| m.ok && m.limit.is_none() && expects_up(m))
    }

    fn verdict_lines(&self, outage: &GameDayOutage) -> impl Iterator<Item = &Measured> {
        self.measured.iter().filter(move |m| {
            m.kind == Some(MeasuredKind::Verdict)
                && m.subject.as_ref() == Some(&outage.probe)
                && m.step.as_ref() == Some(&outage.step)
        })
    }

    /// The hosts and pods on which a fault was active without traffic, while it met some elsewhere.
    fn idle_targets(&self) -> impl Iterator<Item = String> {
        let is_idle = |fault: &&Fault| {
            let is_alike = |other: &Fault| other.kind == fault.kind && other.seen_at.is_some();
            needs_traffic(&fault.kind)
                && fault.active_at.is_some()
                && fault.ended_at.is_some()
                && fault.seen_at.is_none()
                && self.faults.iter().any(is_alike)
        };
        let name = |fault: &Fault| {
            let pod = fault.params.get("pod").and_then(|pod| pod.split(',').next());
            pod.unwrap_or(&fault.prober).to_owned()
        };
        self.faults.iter().filter(is_idle).map(name)
    }

    /// What a reader must know even if the game day has passed.
    pub fn caveats(&self) -> Vec<String> {
        let pages = self.pages.iter().flatten().filter(|page| page.outside_footprint);
        let pages = pages.map(|page| page.alert.clone().unwrap_or("in another namespace".into()));
        let errors = self.measured.iter().filter_map(|m| {
            Some(format!("{} of {} for {}", m.bad_runs?, m.runs?, m.subject.as_ref()?))
        });
        let load = self.load_runs.iter().filter(|load| load.ended_unasked).filter_map(|load| {
            let code = load.exit_code.map(|code| format!(" (exit code {code})"));
            let time = measured(load.ended_after_seconds?);
            Some(format!("{} after {time}{}", load.name, code.unwrap_or_default()))
        });
        let failed = self.load_runs.iter().filter_map(|load| {
            let said = load.last_lines.last().map(|line| format!(": {line}")).unwrap_or_default();
            Some(format!("{} (exit code {}{said})", load.name, load.stop_code?))
        });
        let lists = [
            ("unexpected pages", listed(pages)),
            ("bad runs", listed(errors)),
            ("the fault met no traffic on", listed(self.idle_targets())),
            ("load ended early", listed(load)),
            ("load failed", listed(failed)),
            ("other alerts may have gone unseen", listed(self.unread_sources.iter().cloned())),
            ("calls through Services may have passed the fault", self.plan.unread_services.clone()),
        ];
        let mut caveats: Vec<String> =
            lists.into_iter().filter_map(|(what, all)| Some(format!("{what}: {}", all?))).collect();
        // The reason has these, unless the game day was stopped.
        if self.result == Some(GameDayResult::Aborted) {
            let steps = self.plan.steps.iter().chain(&self.plan.load);
            caveats.extend(listed(steps.flat_map(|step| step.shortfalls.iter().cloned())));
        }
        // The plan has promised more runs than the pass rests on.
        if self.result == Some(GameDayResult::Passed) {
            let given_up =
                self.timeline.iter().filter(|entry| entry.what == HappeningKind::ExtraRuns);
            caveats.extend(listed(given_up.map(|entry| format!("extra runs {}", entry.detail))));
        }
        if self.result == Some(GameDayResult::Passed)
            && self.impacts.is_empty()
            && self.measured.iter().all(|m| m.kind == Some(MeasuredKind::SteadyState))
        {
            caveats
                .push("it verified nothing during the faults: the scenario has no expect".into());
        }
        caveats
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{GameDayCommand, ResponseTimes, Responses};

    #[test]
    fn partial_errors_are_not_called_down() {
        let outage = GameDayOutage {
            probe: "pay".into(),
            down_seconds: 14.0,
            over: true,
            error_percent: Some(10),
            failing_seconds: Some(30.0),
            ..Default::default()
        };

        let day = GameDay { outages: vec![outage], ..GameDay::default() };

        assert_eq!(day.outcome().as_deref(), Some("pay had 10% errors for 30 s"));
    }

    #[test]
    fn length_from_sparse_runs_is_given_by_its_bounds() {
        for (least, over, expected) in [
            (0.0, true, "pay was down for up to 50 s"),
            (10.0, true, "pay was down for 10 s to 50 s"),
            (10.0, false, "pay was down for at least 10 s"),
            (0.0, false, "pay was down for an unknown time"),
        ] {
            let outages = vec![GameDayOutage {
                probe: "pay".into(),
                down_seconds: 30.0,
                over,
                least_seconds: Some(least),
                greatest_seconds: Some(50.0),
                ..Default::default()
            }];

            let day = GameDay { outages, ..GameDay::default() };

            assert_eq!(day.outcome().as_deref(), Some(expected));
        }
    }

    #[test]
    fn isolated_failure_of_a_probe_that_stayed_up_is_not_called_down() {
        let outage = GameDayOutage {
            probe: "pay".into(),
            step: "cut".into(),
            down_seconds: 1.0,
            ..Default::default()
        };
        let line = Measured {
            what: "pay stays up".into(),
            kind: Some(MeasuredKind::Verdict),
            subject: Some("pay".into()),
            step: Some("cut".into()),
            ok: true,
            ..Default::default()
        };

        let day = GameDay { outages: vec![outage], measured: vec![line], ..GameDay::default() };

        assert_eq!(day.outcome(), None);
    }

    #[test]
    fn waiting_requests_are_not_called_down() {
        let times =
            |seconds| Some(ResponseTimes { median_seconds: seconds, slowest_seconds: seconds });
        let responses = Responses {
            probe: "shop".into(),
            before: times(0.02),
            during: times(3.0),
            ..Default::default()
        };
        for (delay, expected) in [
            (None, "shop was down for 3 s"),
            (Some(OutageDelay::NoResponse), "shop gave no response for 3 s"),
            (Some(OutageDelay::Steady), "shop stayed up; responses took 3 s instead of 20 ms"),
        ] {
            let outages = vec![GameDayOutage {
                probe: "shop".into(),
                down_seconds: 3.0,
                over: true,
                delay,
                ..Default::default()
            }];

            let day = GameDay { outages, responses: vec![responses.clone()], ..GameDay::default() };

            assert_eq!(day.outcome().as_deref(), Some(expected));
        }
    }

    #[test]
    fn summary_has_the_outage_the_reason_and_the_caveats() {
        let outage = GameDayOutage {
            probe: "orders".into(),
            down_seconds: 26.0,
            over: true,
            ..Default::default()
        };
        let mut day = GameDay {
            result: Some(GameDayResult::Failed),
            reason: Some("15 writes were lost".to_owned()),
            outages: vec![outage],
            ..GameDay::default()
        };
        let expected = "orders was down for 26 s, and 15 writes were lost";
        assert_eq!(day.summary().as_deref(), Some(expected));

        day.result = Some(GameDayResult::Passed);
        day.load_runs.push(GameDayCommand {
            name: "writes".to_owned(),
            ended_after_seconds: Some(3.0),
            ended_unasked: true,
            exit_code: Some(2),
            ..GameDayCommand::default()
        });
        assert_eq!(
            day.caveats(),
            [
                "load ended early: writes after 3 s (exit code 2)",
                "it verified nothing during the faults: the scenario has no expect"
            ]
        );
    }
}
