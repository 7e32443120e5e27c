//! The route that starts a game day. Its first answer is the plan, with a confirmation. The game
//! day starts when that comes back, unless the plan has changed meanwhile.

use std::time::Duration;

use probity_api::{Changed, GameDayStart, Plan};
use probity_rpc::client::request_id;
use probity_rpc::v1::StartGameDayRequest;
use probity_rpc::v1::operator_server::Operator;
use probity_scenario::DEFAULT_SEED;
use tonic::Status;

use super::change_route::{Author, Change, on_leader};
use super::shared::Shared;

impl Change for GameDayStart {
    const METHOD: &str = "StartGameDay";
    const EXAMPLE: (&str, &str) = ("game day", r#"{"namespace": "shop", "scenario": "outage"}"#);
    const TIMEOUT: Duration = Duration::from_secs(60);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let GameDayStart { namespace, scenario, confirmation } = self;
        let shown_seed = confirmation.split_once('-').and_then(|(seed, _)| seed.parse().ok());
        let mut asked = StartGameDayRequest {
            request_id: request_id(),
            namespace: namespace.clone(),
            scenario: scenario.clone(),
            seed: shown_seed.unwrap_or(DEFAULT_SEED),
            renews_seed: shown_seed.is_none(),
            ..StartGameDayRequest::default()
        };
        let dry = StartGameDayRequest { dry_run: true, ..asked.clone() };
        let planned = on_leader!(on.start_game_day(dry, by.clone())).await?;
        let plan: Plan = serde_json::from_str(&planned.plan_json)
            .map_err(|error| Status::internal(format!("cannot read the plan: {error}")))?;
        let expected = fingerprint(&plan);
        if confirmation != expected {
            let changed = "The plan has changed, so nothing has started. Read it again.";
            return Ok(Changed {
                message: Some(format!("{scenario} causes real faults in {}.", plan.cluster)),
                warning: (!confirmation.is_empty()).then(|| changed.to_owned()),
                notes: probity_pages::plan_notes(&plan),
                confirmation: Some(expected),
                ..Changed::default()
            });
        }
        asked.needs_confirmed_labels = plan.unconfirmed_labels.is_none();
        asked.confirmed = planned.fingerprint;
        let reply = on_leader!(on.start_game_day(asked, by)).await?;
        if reply.request != 0 {
            let message = format!(
                "{scenario} waits for a second user: probity gameday approve {scenario} -n \
                 {namespace} --request {}",
                reply.request
            );
            return Ok(Changed { message: Some(message), ..Changed::default() });
        }
        let page = on.sub_path.join(&format!("/gamedays/{namespace}/{}", reply.name));
        Ok(Changed { name: Some(reply.name), page: Some(page), ..Changed::default() })
    }
}

/// Begins with the seed, so that the confirmed plan can be made again. Leaves out the costs, notes
/// and warnings, whose numbers change with each run of a probe.
fn fingerprint(plan: &Plan) -> String {
    let lasting =
        Plan { costs: Vec::new(), notes: Vec::new(), warnings: Vec::new(), ..plan.clone() };
    let sum = crc32c::crc32c(&serde_json::to_vec(&lasting).unwrap_or_default());
    format!("{}-{sum:08x}", plan.seed)
}
