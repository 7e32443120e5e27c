//! Asks the runner what it offers, and turns that into capabilities of the prober.
//!
//! A runner that stays silent loses its offers, so its checks move to other probers or become
//! blind. A short restart moves nothing.

use std::path::PathBuf;
use std::time::Duration;

use probity_error::Error;
use probity_proto::runner::{CAPABILITY, CHOSEN_TESTS, COMMAND, JOURNEY, WARNING_OF, WARNINGS};
use probity_proto::text::shorten;
use probity_proto::v1::{Capability, RunnerOffer};
use probity_runner::{Client, Offers};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

const ASK_EVERY: Duration = Duration::from_secs(5);
const SILENCE_MAX: Duration = Duration::from_secs(20);
/// The coordinators refuse the whole prober for a long detail.
const DETAIL_BYTES_MAX: usize = 512;

/// Follows the runner until the result is dropped. Without a runner, the list stays empty.
pub(crate) async fn follow(socket: Option<PathBuf>) -> watch::Receiver<Vec<Capability>> {
    let (newest, receiver) = watch::channel(Vec::new());
    let Some(runner) = socket.map(Client::new) else { return receiver };
    newest.send_replace(capabilities(ask(&runner).await));
    tokio::spawn(async move {
        let mut answered = Instant::now();
        while !newest.is_closed() {
            sleep(ASK_EVERY).await;
            let answer = ask(&runner).await;
            if answer.is_ok() {
                answered = Instant::now();
            } else if answered.elapsed() < SILENCE_MAX || !newest.borrow()[0].available {
                continue;
            }
            newest.send_replace(capabilities(answer));
        }
    });
    receiver
}

async fn ask(runner: &Client) -> Result<Offers, Error> {
    match timeout(ASK_EVERY, runner.offers()).await {
        Ok(answer) => answer.map_err(Error::from_source),
        Err(_) => Err("the runner does not respond".into()),
    }
}

/// The capability of the runner itself comes first.
fn capabilities(answer: Result<Offers, Error>) -> Vec<Capability> {
    let capability = |name: &str, available, detail: &str| Capability {
        name: name.to_owned(),
        available,
        detail: shorten(detail, DETAIL_BYTES_MAX),
        ..Capability::default()
    };
    let offers = match answer {
        Ok(offers) => offers,
        Err(error) => {
            let error = error.to_string();
            tracing::warn!(error, "cannot reach the runner; no command or journey runs here");
            return vec![capability(CAPABILITY, false, &error)];
        }
    };
    let mut all = vec![capability(CAPABILITY, true, &offers.isolation)];
    all.push(capability(WARNINGS, true, ""));
    for name in &offers.plugins {
        all.push(capability(&format!("{WARNING_OF}{name}"), true, ""));
    }
    if offers.can_choose_tests {
        all.push(capability(CHOSEN_TESTS, true, ""));
    }
    for (prefix, of_kind, runs_max) in [
        (COMMAND, offers.commands, offers.commands_max),
        (JOURNEY, offers.journeys, offers.journeys_max),
    ] {
        for probity_runner::Offer { name, namespaces, digest, obstacle } in of_kind {
            let usual = format!("hash {digest}, for {}", namespaces.join(", "));
            let detail = obstacle.as_ref().unwrap_or(&usual);
            all.push(Capability {
                offer: Some(RunnerOffer { namespaces, digest, runs_max }),
                ..capability(&format!("{prefix}{name}"), obstacle.is_none(), detail)
            });
        }
    }
    all
}
