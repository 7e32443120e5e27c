//! The panel on the overview that runs the game day of `up --demo`.
//!
//! The visitor stays on the overview, whose live updates show the outage and the alert. The panel
//! follows the game day, and then links to its report.

use maud::{Html, html};
use probity_api::{GameDay, GameDayPhase, List, Object};

use crate::ui::shell::Site;
use crate::ui::words::optional;

/// The route that starts the game day.
pub const START_PATH: &str = "/api/v1/demo-starts";
/// The namespace of the demo's resources.
pub const NAMESPACE: &str = "default";
/// The scenario of `scenarios/demo.yaml` that the button runs.
pub const SCENARIO: &str = "shop-outage";

/// Renders nothing outside the demo. `game_days` has the latest one first.
pub(crate) fn game_day_panel(site: &Site, game_days: &List<GameDay>) -> Html {
    if !site.is_demo || !site.may.start_faults.contains(NAMESPACE) {
        return html! {};
    }
    let mut all = game_days.items.iter();
    let latest =
        all.find(|day| day.metadata.namespace == NAMESPACE && day.status.plan.scenario == SCENARIO);
    html! {
        section #demo .first aria-label="Demo" {
            @if latest.is_none_or(|day| day.status.phase == GameDayPhase::Ended) {
                form data-post=(START_PATH) method="post" { button.btn.main { "Run a game day" } }
            }
            @if let Some(day) = latest { (progress(day)) } @else {
                p { "It breaks the example shop for 30\u{a0}s, and verifies that you are paged." }
            }
        }
    }
}

fn progress(day: &Object<GameDay>) -> Html {
    let path = format!("/gamedays/{NAMESPACE}/{}", day.metadata.name);
    html! {
        p role="status" {
            @if day.status.phase == GameDayPhase::Ended {
                b { "Latest game day: " (optional(&day.status.result)) ". " }
                a href=(path) { "Read the report" }
            } @else {
                b { "The game day is running. " }
                "The shop fails after 10\u{a0}s, an alert fires, and the shop recovers. "
                a href=(path) { "Timeline" }
            }
        }
    }
}
