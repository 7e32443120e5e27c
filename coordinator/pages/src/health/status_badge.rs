//! Draws the status of a probe as a badge, and names it in URLs. The coordinator decides it.

use maud::{Html, html};
use probity_api::{Health, HealthState};

use crate::ui::marks::Mark;
use crate::ui::times::{Now, moment};

/// Parses the value of `status` in a URL.
pub fn parse_status(word: &str) -> Option<HealthState> {
    HealthState::ALL.into_iter().find(|state| key(state) == word)
}

/// The word in URLs and CSS classes.
pub(crate) fn key(state: &HealthState) -> String {
    state.as_str().replace(' ', "-")
}

pub(crate) fn badge(state: &HealthState) -> Html {
    let shape = match state {
        HealthState::Down => "s down",
        HealthState::Degraded => "s soon",
        HealthState::NoData | HealthState::Other(_) => "s unk",
        HealthState::Recovering | HealthState::Pending => "s past",
        HealthState::Up => "s up",
        HealthState::Maintenance | HealthState::Paused => "s paused",
    };
    html! { span class={ "badge " (key(state)) } { i class=(shape) {} (state.label()) } }
}

pub(crate) fn status_mark(state: &HealthState) -> Mark {
    match state {
        HealthState::Down => Mark::Down,
        HealthState::Degraded => Mark::Degraded,
        HealthState::Recovering => Mark::Recovering,
        HealthState::Up => Mark::Up,
        HealthState::Maintenance | HealthState::Paused => Mark::Maintenance,
        HealthState::NoData | HealthState::Pending | HealthState::Other(_) => Mark::Unknown,
    }
}

/// What makes a status Recovering: `no failure since 13:37`.
pub(crate) fn recovery(health: &Health, now: Now<'_>) -> String {
    match health.since {
        Some(at) => format!("{} since {}", health.absence(), moment(at, now)),
        None => "the latest runs are good".to_owned(),
    }
}
