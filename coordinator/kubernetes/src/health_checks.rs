//! Serves `/healthz` and `/readyz` for the kubelet. The responses reveal nothing else, so they need
//! no credential.
//!
//! An operator whose rounds hang is restarted. One that cannot reach Kubernetes or the coordinators
//! is only not ready, because a restart would not help.

use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::get;
use probity_server::connections::Connections;
use probity_server::descriptors::{self, ConnectionLimits};
use probity_server::listen::incoming;
use probity_server::web;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// The time limits of one round add up to 40 s.
const STUCK_AFTER: Duration = Duration::from_secs(120);

type Response = (StatusCode, &'static str);
const OK: Response = (StatusCode::OK, "ok\n");

/// How a round has ended.
#[derive(Clone, Copy)]
pub(crate) enum RoundOutcome {
    Starting,
    NoCoordinators,
    NoKubernetes,
    Complete,
}

/// The latest round of the operator.
#[derive(Clone, Copy)]
pub(crate) struct LatestRound {
    outcome: RoundOutcome,
    ended_at: Instant,
}

impl LatestRound {
    pub(crate) fn new(outcome: RoundOutcome) -> LatestRound {
        LatestRound { outcome, ended_at: Instant::now() }
    }

    fn liveness(self, now: Instant) -> Response {
        if now >= self.ended_at + STUCK_AFTER {
            return (StatusCode::SERVICE_UNAVAILABLE, "the operator is stuck\n");
        }
        OK
    }

    fn readiness(self, now: Instant) -> Response {
        let why = match self.outcome {
            RoundOutcome::Complete => return self.liveness(now),
            RoundOutcome::Starting => "the operator is starting\n",
            RoundOutcome::NoCoordinators => "the operator cannot read from the coordinators\n",
            RoundOutcome::NoKubernetes => "the operator cannot read from Kubernetes\n",
        };
        (StatusCode::SERVICE_UNAVAILABLE, why)
    }
}

/// Serves until `stop`.
pub(crate) async fn serve(
    listener: TcpListener,
    latest: watch::Receiver<LatestRound>,
    stop: CancellationToken,
) {
    let router = Router::new()
        .route("/healthz", get(report_liveness))
        .route("/readyz", get(report_readiness))
        .with_state(latest);
    let connections = Connections::new(ConnectionLimits::of_prober(descriptors::limit()));
    web::serve(incoming(listener, None, connections, stop.clone()), router, stop).await;
}

async fn report_liveness(State(latest): State<watch::Receiver<LatestRound>>) -> Response {
    latest.borrow().liveness(Instant::now())
}

async fn report_readiness(State(latest): State<watch::Receiver<LatestRound>>) -> Response {
    latest.borrow().readiness(Instant::now())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stuck_operator_is_restarted() {
        for (outcome, age, expected) in [
            (RoundOutcome::Complete, Duration::ZERO, [200, 200]),
            (RoundOutcome::Starting, Duration::ZERO, [200, 503]),
            (RoundOutcome::NoCoordinators, Duration::ZERO, [200, 503]),
            (RoundOutcome::NoKubernetes, Duration::ZERO, [200, 503]),
            (RoundOutcome::Complete, STUCK_AFTER, [503, 503]),
        ] {
            let round = LatestRound::new(outcome);
            let now = round.ended_at + age;
            let responses = [round.liveness(now), round.readiness(now)];
            assert_eq!(responses.map(|(status, _)| status.as_u16()), expected, "{responses:?}");
        }
    }
}
