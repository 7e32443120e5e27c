//! The requests for the approval of a game day: reads one, decides it, or waits for the decision.

use std::time::Duration;

use probity_api::{Object, Scenario};
use probity_proto::ResourceKind;
use probity_rpc::v1::DecideGameDayRequest;
use tokio::signal::unix::{SignalKind, signal};

use crate::client::api::{Api, request_id};
use crate::client::kind::Kind;
use crate::render::output::print_err;
use crate::{Fail, exit};

/// How often a waiting command asks for the decision.
const ASK_EVERY: Duration = Duration::from_millis(500);

pub(crate) async fn status(api: &mut Api, scenario: &str) -> Result<Scenario, Fail> {
    let path = api.item_path(Kind::Resource(ResourceKind::Scenario), scenario);
    Ok(api.get::<Object<Option<Scenario>>>(&path).await?.status.unwrap_or_default())
}

/// Says that a request waits, with the command that approves it.
pub(crate) fn advice(namespace: &str, scenario: &str, request: u64) -> String {
    format!(
        "{scenario} waits for a second user: probity gameday approve {scenario} -n {namespace} \
         --request {request}"
    )
}

/// Approves or rejects a request. Returns the name of the game day that an approval starts.
pub(crate) async fn decide(
    api: &mut Api,
    scenario: &str,
    request: u64,
    reject: bool,
) -> Result<String, Fail> {
    let (namespace, scenario) = (api.namespace.clone(), scenario.to_owned());
    let asked =
        DecideGameDayRequest { request_id: request_id(), namespace, scenario, request, reject };
    Ok(api.call(async |mut c| c.decide_game_day(asked.clone()).await).await?.name)
}

/// Waits for the approval, and returns the name of the game day. Ctrl-C and SIGTERM withdraw the
/// request.
pub(crate) async fn wait(api: &mut Api, scenario: &str, request: u64) -> Result<String, Fail> {
    let listen = |kind| signal(kind).map_err(|e| Fail::no(format!("cannot wait for Ctrl-C: {e}")));
    let mut interrupts = listen(SignalKind::interrupt())?;
    let mut terminations = listen(SignalKind::terminate())?;
    print_err!("{}", advice(&api.namespace, scenario, request));
    loop {
        let is_stopped = tokio::select! {
            () = tokio::time::sleep(ASK_EVERY) => false,
            _ = interrupts.recv() => true,
            _ = terminations.recv() => true,
        };
        if is_stopped {
            match decide(api, scenario, request, true).await {
                Ok(_) => return Err(not_run(&format!("request {request} is withdrawn"))),
                Err(fail) => print_err!("cannot withdraw the request: {}", fail.message),
            }
        }
        let status = status(api, scenario).await.map_err(|fail| {
            Fail::new(fail.code, format!("{}; request {request} may still wait", fail.message))
        })?;
        if status.request.is_some_and(|waiting| waiting.number == request) {
            continue;
        }
        let ended = status.attempts.into_iter().find(|ended| ended.request == Some(request));
        let ended = ended.ok_or_else(|| not_run("the scenario was deleted"))?;
        return ended.game_day.ok_or_else(|| not_run(&ended.message));
    }
}

fn not_run(reason: &str) -> Fail {
    Fail::new(exit::ABORTED, format!("not run: {reason}"))
}
