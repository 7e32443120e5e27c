//! The route behind the demo's button, which only `up --demo` serves.
//!
//! It starts the demo's own scenario without showing the plan first. The sender needs the same role
//! as for any game day.

use probity_api::{Changed, GameDayStart};
use probity_pages::demo::{NAMESPACE, SCENARIO, START_PATH};
use schemars::JsonSchema;
use serde::Deserialize;
use tonic::Status;

use super::change_route::{Author, Change, Post, route};
use super::shared::Shared;

/// The body has no fields, so the sender cannot choose another scenario.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct DemoStart {}

pub(super) fn start_route() -> Post {
    route::<DemoStart>(START_PATH, "Run the game day of the demo")
}

impl Change for DemoStart {
    const METHOD: &str = GameDayStart::METHOD;
    const EXAMPLE: (&str, &str) = ("request", "{}");

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let start = |confirmation: String| GameDayStart {
            namespace: NAMESPACE.to_owned(),
            scenario: SCENARIO.to_owned(),
            confirmation,
        };
        let plan = start(String::new()).make(on, by.clone()).await?;
        start(plan.confirmation.unwrap_or_default()).make(on, by).await
    }
}
