//! The status of a probe in one word, and its badge. The overview sorts and filters by it.

use maud::{Markup, html};
use probity_api::{Outcome, Probe, Verdict};
use probity_proto::reason::Class;

use crate::attention::pause;

/// The status of a probe, in the order of the overview's table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProbeState {
    /// A target is down.
    Down,
    /// No target is down, but some probers fail, or an alert fires for the current runs.
    Degraded,
    /// A target has no recent results.
    #[default]
    NoData,
    /// A new target waits for its first verdict.
    Pending,
    /// All targets are up.
    Up,
    /// A maintenance window pauses the probe.
    Paused,
}

impl ProbeState {
    pub(crate) const ALL: [ProbeState; 6] = [
        ProbeState::Down,
        ProbeState::Degraded,
        ProbeState::NoData,
        ProbeState::Pending,
        ProbeState::Up,
        ProbeState::Paused,
    ];

    /// Parses the value of `status` in a URL.
    pub fn parse(key: &str) -> Option<ProbeState> {
        ProbeState::ALL.into_iter().find(|state| state.key() == key)
    }

    /// The status of a target that has never had a verdict, from the latest run of each prober.
    pub fn of_first_runs(latest: impl Iterator<Item = Class>) -> ProbeState {
        let states = latest.map(|class| match class {
            Class::Good => ProbeState::Pending,
            Class::Bad => ProbeState::Degraded,
            Class::Missed => ProbeState::NoData,
        });
        states.min().unwrap_or(ProbeState::Pending)
    }

    pub(crate) fn of(probe: &Probe) -> ProbeState {
        if pause(probe).is_some() {
            return ProbeState::Paused;
        }
        let can_run = probe.nobody.is_none() && probe.push.iter().all(|job| job.problem.is_none());
        let is_new = can_run && probe.since.is_none() && probe.check_count > 0;
        match probe.verdict {
            Verdict::Down => ProbeState::Down,
            Verdict::Up if probe.cut_off().next().is_some() => ProbeState::Degraded,
            Verdict::Up => ProbeState::Up,
            Verdict::Unknown if is_new => {
                ProbeState::of_first_runs(probe.last_reason.iter().map(Outcome::class))
            }
            Verdict::Unknown | Verdict::Other(_) => ProbeState::NoData,
        }
    }

    /// The word in URLs and CSS classes.
    pub(crate) fn key(self) -> String {
        self.label().to_lowercase().replace(' ', "-")
    }

    pub(crate) fn label(self) -> &'static str {
        match self {
            ProbeState::Down => "Down",
            ProbeState::Degraded => "Degraded",
            ProbeState::NoData => "No data",
            ProbeState::Pending => "Pending",
            ProbeState::Up => "Up",
            ProbeState::Paused => "Paused",
        }
    }

    pub(crate) fn badge(self) -> Markup {
        let shape = match self {
            ProbeState::Down => "s down",
            ProbeState::Degraded => "s soon",
            ProbeState::NoData => "s unk",
            ProbeState::Pending => "s past",
            ProbeState::Up => "s up",
            ProbeState::Paused => "s paused",
        };
        html! { span class={ "badge " (self.key()) } { i class=(shape) {} (self.label()) } }
    }
}
