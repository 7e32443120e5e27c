//! Processes large response bodies on separate threads, so that they do not delay other runs. Only
//! a few bodies are processed at once, so a run may have to wait for its turn. This wait does not
//! count in the run's measured timings.

use std::time::Duration;

use probity_proto::units::format_duration;
use probity_proto::v1::Reason;
use probity_server::panics;
use tokio::time::{Instant, timeout_at};

use super::TARGET;
use super::{Attempt, Failure};

/// A margin for runs that must wait for their turn to process a large body. It has two uses:
///
/// - A waiting run gives up 5 ms before its deadline. This leaves time to report that the prober is
///   overloaded.
/// - If a run times out after waiting more than 5 ms in total, it reports an overload instead of a
///   timeout.
const TIMEOUT_MARGIN: Duration = Duration::from_millis(5);

impl Attempt<'_> {
    /// Runs `work` on a separate thread. Decoding and checking a large body takes milliseconds, and
    /// would otherwise delay other runs.
    ///
    /// Only a few bodies are processed at once, so the run may have to wait for its turn. The
    /// target did not cause this wait, so the wait does not count in the run's measured timings.
    pub(crate) async fn process_large_body<T: Send + 'static>(
        &mut self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Failure> {
        let bodies = self.context.bodies.clone();
        let until = self.deadline.checked_sub(TIMEOUT_MARGIN).unwrap_or(self.deadline);
        let overloaded = || {
            Failure::new(
                Reason::Overloaded,
                "this prober has more large bodies to process than its processors can handle",
            )
        };
        let (permit, waited) = match bodies.permits.clone().try_acquire_owned() {
            Ok(permit) => (permit, false),
            Err(_) => {
                let from = Instant::now();
                let turn = bodies.wait_for_permit(&self.holder.namespace);
                let permit = timeout_at(until, turn).await;
                self.phases.exclude_wait(from.elapsed());
                (permit.map_err(|_| overloaded())?.map_err(|_| overloaded())?, true)
            }
        };
        // The permit is released when the work ends, even if the run has stopped waiting for it.
        let working = tokio::task::spawn_blocking(move || {
            let done = panics::contain_call(TARGET, work);
            drop(permit);
            done
        });
        let failed = |e: tokio::task::JoinError| {
            Failure::new(Reason::ProberError, format!("processing the body failed: {e}"))
        };
        // A run that had to wait for a permit had less time for its target, so a timeout is not the
        // target's fault.
        let done = if waited {
            timeout_at(until, working).await.map_err(|_| overloaded())?
        } else {
            working.await
        };
        Ok(done.map_err(failed)??)
    }

    /// Returns an `Overloaded` failure if the run waited too long for its turn to process large
    /// bodies. Too long means more than `TIMEOUT_MARGIN` in total. The caller reports this failure
    /// instead of a timeout, because the wait took time away from the target.
    pub(crate) fn overloaded_by_waiting(&self) -> Option<Failure> {
        let waited = self.phases.excluded_waits();
        let message = || {
            format!(
                "no response in time; waiting for a permit to process a large body took {}",
                format_duration(waited.as_micros() as u64)
            )
        };
        (waited > TIMEOUT_MARGIN).then(|| Failure::new(Reason::Overloaded, message()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kinds::run;
    use crate::run::body_budget::FREE_BYTES;
    use crate::run::{ContextConfig, ProbeContext, RunInfo};
    use flate2::Compression;
    use flate2::write::GzEncoder;
    use probity_otel::SpanIds;
    use probity_proto::v1::check_kind::Kind;
    use probity_proto::v1::{CheckKind, CheckSpec, HttpCheck, HttpStep, NetOptions};
    use probity_rpc::address::AddressPolicy;
    use std::io::Write;
    use std::net::SocketAddr;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::sync::OwnedSemaphorePermit;

    const FREE_LEN: usize = FREE_BYTES as usize;

    fn context() -> ProbeContext {
        probity_rpc::crypto::install();
        ProbeContext::new(ContextConfig {
            address_policy: AddressPolicy::Anywhere,
            ..ContextConfig::default()
        })
    }

    fn attempt<'c>(
        context: &'c ProbeContext,
        net: &'c NetOptions,
        deadline: Instant,
    ) -> Attempt<'c> {
        Attempt::new(context, net, deadline, (SpanIds::root(), false))
    }

    /// Takes all permits for processing large bodies, so that a run has to wait for one.
    async fn take_all_permits(context: &ProbeContext) -> OwnedSemaphorePermit {
        let permits = &context.bodies.permits;
        permits
            .clone()
            .acquire_many_owned(permits.available_permits() as u32)
            .await
            .expect("all permits")
    }

    /// Starts a server that answers each request with `size` compressed bytes.
    async fn serve_compressed(size: usize) -> SocketAddr {
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(&vec![b'x'; size]).expect("in memory");
        let body = gzip.finish().expect("in memory");
        let answer = [
            format!(
                "HTTP/1.1 200 OK\r\ncontent-encoding: gzip\r\ncontent-length: {}\r\n\r\n",
                body.len()
            )
            .as_bytes(),
            &body,
        ]
        .concat();
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("its address");
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let answer = answer.clone();
                tokio::spawn(async move {
                    while stream.read(&mut [0; 4_096]).await.is_ok_and(|n| n > 0) {
                        let _ = stream.write_all(&answer).await;
                    }
                });
            }
        });
        address
    }

    fn spec(address: SocketAddr, timeout: Duration) -> CheckSpec {
        let http = HttpCheck {
            url: format!("http://{address}/"),
            method: "GET".to_owned(),
            compression: vec!["gzip".to_owned()],
            max_body_bytes: 1 << 20,
            max_decompressed_bytes: 1 << 20,
            ..HttpCheck::default()
        };
        CheckSpec {
            kind: Some(CheckKind { kind: Some(Kind::Http(http)) }),
            timeout_us: timeout.as_micros() as u64,
            ..CheckSpec::default()
        }
    }

    #[tokio::test]
    async fn small_bodies_do_not_wait_behind_large_ones() {
        let context = context();
        let (small, large) =
            (serve_compressed(FREE_LEN).await, serve_compressed(FREE_LEN + 1).await);
        let permits = take_all_permits(&context).await;
        let found = async |address, timeout| {
            run(&context, &spec(address, Duration::from_secs(timeout)), &RunInfo::default())
                .await
                .reason
        };
        assert_eq!(
            (found(small, 60).await, found(large, 1).await),
            (Reason::Good, Reason::Overloaded)
        );
        drop(permits);
        assert_eq!((found(small, 60).await, found(large, 60).await), (Reason::Good, Reason::Good));
        assert_eq!(found(serve_compressed(2 << 20).await, 60).await, Reason::DecompressedTooLarge);
        assert_eq!(context.bodies.reserved_bytes(), 0);
    }

    #[tokio::test]
    async fn run_without_a_permit_is_overloaded() {
        let context = context();
        let net = NetOptions::default();
        let deadline = Instant::now() + Duration::from_millis(50);
        let permits = take_all_permits(&context).await;
        let late = attempt(&context, &net, deadline)
            .process_large_body(|| ())
            .await
            .expect_err("there is no free permit");
        assert_eq!(late.reason, Reason::Overloaded);
        drop(permits);
        assert_eq!(
            attempt(&context, &net, Instant::now() + Duration::from_secs(60))
                .process_large_body(|| 7)
                .await
                .ok(),
            Some(7)
        );
    }

    #[tokio::test]
    async fn wait_for_a_permit_counts_in_no_phase() {
        let (context, net) = (context(), NetOptions::default());
        let permits = take_all_permits(&context).await;
        let wait = Duration::from_millis(100);
        let start = Instant::now();
        let mut attempt = attempt(&context, &net, start + Duration::from_secs(60));
        attempt.phases.begin("transfer");
        let release = async {
            tokio::time::sleep(wait).await;
            drop(permits);
        };
        let (worked, ()) = tokio::join!(biased; attempt.process_large_body(|| ()), release);
        assert!(worked.is_ok());
        attempt.phases.begin("request");
        let (duration, phases) = attempt.phases.finish();
        assert!(duration + wait <= start.elapsed(), "{duration:?}");
        assert_eq!(
            phases.iter().map(|p| p.duration_us).sum::<u64>(),
            duration.as_micros() as u64,
            "{phases:?}"
        );
        assert_eq!(attempt.overloaded_by_waiting().map(|f| f.reason), Some(Reason::Overloaded));
    }

    #[tokio::test]
    async fn timeout_after_waiting_for_a_permit_is_not_the_targets_fault() {
        let context = context();
        let (large, silent) = (
            serve_compressed(FREE_LEN + 1).await,
            TcpListener::bind("127.0.0.1:0").await.expect("a free port"),
        );
        let mut spec = spec(large, Duration::from_secs(3));
        if let Some(Kind::Http(http)) = spec.kind.as_mut().and_then(|k| k.kind.as_mut()) {
            let url = |address: SocketAddr| format!("http://{address}/");
            let step = |url| HttpStep {
                name: "step".to_owned(),
                url,
                method: "GET".to_owned(),
                ..HttpStep::default()
            };
            http.steps =
                vec![step(url(large)), step(url(silent.local_addr().expect("its address")))];
        }
        assert_eq!(run(&context, &spec, &RunInfo::default()).await.reason, Reason::ResponseTimeout);
        let permits = take_all_permits(&context).await;
        let release = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            drop(permits);
        };
        let info = RunInfo::default();
        let (result, ()) = tokio::join!(run(&context, &spec, &info), release);
        assert_eq!(result.reason, Reason::Overloaded, "{result:?}");
    }
}
