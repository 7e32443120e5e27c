//! Makes the requests of a look: the run again, and the run at each address of its name.

use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use probity_dns::Host;
use probity_otel::SpanIds;
use probity_proto::reason::Class;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;
use probity_session::looks::{Pace, Sampling};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use super::evidence::Try;
use super::usual::{addresses_of, ends_in, peer_of};
use crate::run::{Attempt, ProbeContext, RunResult};
use crate::{kinds, net};

const ADDRESSES_MAX: usize = 6;
/// Unless each address works at once, each gets this many further tries.
const FURTHER_ROUNDS: u32 = 3;
/// How long the first try of an address may take before the further ones begin.
const FIRST_ROUND: Duration = Duration::from_millis(1_200);
/// The time limit of a connection to an address that a good run has skipped.
const SKIPPED_ADDRESS_US: u64 = 1_000_000;

/// What the tries of one look share.
pub(super) struct Tries<'a> {
    pub(super) context: &'a ProbeContext,
    pub(super) check: &'a str,
    /// The check of the run. A try at one of its addresses has the same route.
    pub(super) written: &'a CheckSpec,
    pub(super) pace: Pace,
    /// The span of the look.
    pub(super) span: SpanIds,
    pub(super) began: Instant,
    /// Set once the server has asked for no further requests.
    pub(super) is_stopped: AtomicBool,
    pub(super) requests: AtomicU32,
    /// The longest pause that a response has requested, or 0.
    pub(super) pause_us: AtomicU64,
}

impl Tries<'_> {
    /// Runs a check with its retries. A refusal of this request counts as missed, because the look
    /// itself may have caused it.
    async fn run(&self, step: LookStep, spec: &CheckSpec) -> Try {
        let (start, span) = (Instant::now(), self.span.child());
        let deadline = start + Duration::from_micros(spec.timeout_us);
        let mut result = RunResult { reason: Reason::Overloaded, ..RunResult::default() };
        for _ in 0..=spec.retries {
            if self.is_stopped.load(Ordering::Relaxed) || Instant::now() >= deadline {
                break;
            }
            let until = match spec.attempt_timeout_us {
                0 => deadline,
                us => deadline.min(Instant::now() + Duration::from_micros(us)),
            };
            self.requests.fetch_add(1, Ordering::Relaxed);
            let of_run = (self.check, self.written);
            result = kinds::attempt_for_look(self.context, spec, of_run, (span, until)).await;
            if result.reason.class() != Class::Bad {
                break;
            }
            if result.trail.asks_to_stop() || result.reason == Reason::AuthError {
                self.pause_us.fetch_max(result.trail.pause_us(), Ordering::Relaxed);
                self.is_stopped.store(true, Ordering::Relaxed);
                result.reason = Reason::Overloaded;
            }
        }
        Try {
            step,
            address: peer_of(&result).map(|peer| peer.ip()),
            reason: result.reason,
            http_status: result.http_status,
            message: result.message,
            offset: start - self.began,
            duration: start.elapsed(),
            span,
        }
    }

    /// Repeats the run, each time on a new connection. Only repeats with the reason and the status
    /// in `failure` count as failed: the look itself can cause others, as at a rate limit.
    pub(super) async fn repeat(
        &self,
        spec: &CheckSpec,
        failure: (Reason, u16),
    ) -> (Sampling, Vec<Try>) {
        let spec = on_new_connection(spec);
        let chance = rand::random();
        let mut ticks = interval(Duration::from_micros(self.pace.gap_us(chance)));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut sampling = Sampling::new(chance);
        let mut running = FuturesUnordered::new();
        let mut ended = Vec::new();
        while !sampling.is_over() {
            tokio::select! {
                _ = ticks.tick() => {
                    if let Some(number) = sampling.tick() {
                        running.push(self.run(LookStep::Request, &spec).map(move |t| (number, t)));
                    }
                }
                Some((number, tried)) = running.next() => {
                    let outcome = (tried.reason, tried.http_status);
                    let is_other = tried.has_failed() && outcome != failure;
                    let class = if is_other { Class::Missed } else { tried.reason.class() };
                    sampling.count(number, class);
                    ended.push(tried);
                }
            }
            if self.is_stopped.load(Ordering::Relaxed) {
                sampling.stop();
            }
        }
        ended.sort_by_key(|tried| tried.offset);
        (sampling, ended)
    }

    /// The addresses of the run's name that this host has a route to, with the run's own first.
    pub(super) async fn addresses(&self, spec: &CheckSpec, run: &RunResult) -> Vec<IpAddr> {
        let default = NetOptions::default();
        let options = spec.net.as_deref().unwrap_or(&default);
        let mut found = addresses_of(run).to_vec();
        if options.family() == AddressFamily::Both {
            // The result of such a run is about one family.
            let deadline = Instant::now() + FIRST_ROUND;
            let mut attempt = Attempt::new(self.context, options, deadline, (self.span, false));
            attempt.family = AddressFamily::Any;
            let lookup = tokio::time::timeout_at(deadline, attempt.resolve(&run.trail.host));
            found = lookup.await.ok().and_then(Result::ok).unwrap_or(found);
        }
        found.retain(|address| net::source_for(options, *address).is_ok());
        let peer = peer_of(run).map(|peer| peer.ip());
        let mut found: Vec<IpAddr> = found.iter().map(SocketAddr::ip).collect();
        found.sort_by_key(|address| (Some(*address) != peer, *address));
        found.dedup();
        found
    }

    /// Tries the address that the name has lost. It may have a new owner, so it gets no secret.
    pub(super) async fn former_address(
        &self,
        step: LookStep,
        (spec, run): (&CheckSpec, &RunResult),
        address: IpAddr,
    ) -> Option<Try> {
        let tried = if ends_in(run, "connect") {
            self.run(LookStep::Connection, &connection_to(spec, run, address)).await
        } else if step == LookStep::Address && is_anonymous(spec) {
            self.run(step, &pinned(spec, &run.trail.host, address)).await
        } else {
            return None;
        };
        Some(Try { address: Some(address), ..tried })
    }

    /// Tries each address. `step` says whether with the request, or with a bare connection.
    pub(super) async fn each_address(
        &self,
        step: LookStep,
        (spec, run): (&CheckSpec, &RunResult),
        addresses: &[IpAddr],
    ) -> Vec<Try> {
        if addresses.len() < 2 && step == LookStep::Address {
            return Vec::new();
        }
        let spec_at = |address: &IpAddr| match step {
            LookStep::Connection => connection_to(spec, run, *address),
            _ => pinned(spec, &run.trail.host, *address),
        };
        let specs: Vec<_> =
            addresses.iter().take(ADDRESSES_MAX).map(|a| (*a, spec_at(a))).collect();
        let round = || {
            join_all(specs.iter().map(|(address, spec)| async move {
                Try { address: Some(*address), ..self.run(step, spec).await }
            }))
        };
        let gap = Duration::from_micros(self.pace.gap_us(rand::random()));
        let all_work = AtomicBool::new(false);
        let first = async {
            let tries = round().await;
            all_work.store(tries.iter().all(Try::is_good), Ordering::Relaxed);
            tries
        };
        let further = join_all((0..FURTHER_ROUNDS).map(|number| {
            let (all_work, round) = (&all_work, &round);
            async move {
                sleep(FIRST_ROUND + gap * number).await;
                if all_work.load(Ordering::Relaxed) { Vec::new() } else { round().await }
            }
        }));
        let (first, further) = tokio::join!(first, further);
        first.into_iter().chain(further.into_iter().flatten()).collect()
    }
}

fn on_new_connection(spec: &CheckSpec) -> CheckSpec {
    let mut spec = spec.clone();
    if let Some(Kind::Http(check)) = spec.kind.as_mut().and_then(|kind| kind.kind.as_mut()) {
        check.reuse = false;
    }
    spec
}

/// The check with one address for its host, as with `curl --resolve`.
fn pinned(spec: &CheckSpec, host: &str, address: IpAddr) -> CheckSpec {
    let mut spec = on_new_connection(spec);
    let options = spec.net.get_or_insert_default();
    options.hosts.insert(Host::parse(host).into_text().into_owned(), address.to_string());
    if options.family() == AddressFamily::Both {
        options.set_family(AddressFamily::Any);
    }
    spec
}

fn connection_to(spec: &CheckSpec, run: &RunResult, address: IpAddr) -> CheckSpec {
    let port = peer_of(run).map_or(0, |peer| peer.port());
    let check =
        TcpCheck { address: SocketAddr::new(address, port).to_string(), ..Default::default() };
    let is_good = run.reason == Reason::Good;
    let mut net = spec.net.clone().unwrap_or_default();
    net.set_family(AddressFamily::Any);
    CheckSpec {
        timeout_us: if is_good { SKIPPED_ADDRESS_US } else { spec.timeout_us },
        kind: Some(CheckKind { kind: Some(Kind::Tcp(check)) }),
        net: Some(net),
        ..CheckSpec::default()
    }
}

/// Whether a request is known to carry no credentials. Any header or query may hold a key.
fn is_anonymous(spec: &CheckSpec) -> bool {
    let is_plain = match spec.kind.as_ref().and_then(|kind| kind.kind.as_ref()) {
        Some(Kind::Http(http)) => {
            http.method == "GET"
                && http.auth.is_none()
                && http.headers.is_empty()
                && http.steps.is_empty()
                && http.body_secret_ref.is_empty()
                && !http.url.contains(['@', '?'])
        }
        Some(Kind::Tls(_) | Kind::Icmp(_)) => true,
        Some(_) | None => false,
    };
    is_plain && spec.secrets.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_with_credentials_is_not_anonymous() {
        let get = HttpCheck { method: "GET".to_owned(), ..HttpCheck::default() };
        for (http, expected) in [
            (get.clone(), true),
            (HttpCheck { auth: Some(Box::default()), ..get.clone() }, false),
            (HttpCheck { headers: vec![Header::default()], ..get.clone() }, false),
            (HttpCheck { url: "http://shop/?key=1".to_owned(), ..get }, false),
        ] {
            let kind = Some(CheckKind { kind: Some(Kind::Http(http)) });
            let spec = CheckSpec { kind, ..CheckSpec::default() };

            assert_eq!(is_anonymous(&spec), expected, "{spec:?}");
        }
    }
}
