//! Keeps a panic in code that talks to another system from ending the coordinator.
//!
//! HTTP and DNS libraries read responses in tasks of their own, which `panics::contain` does not
//! cover. So an attempt runs in the context of a separate runtime. Every task that it starts lands
//! on that runtime's threads, where all panics are contained.

use std::future::poll_fn;
use std::sync::LazyLock;
use std::time::Duration;

use probity_server::panics;
use tokio::runtime::{Builder, Runtime};

/// A thread for blocking work holds freed memory until it ends, so it ends soon.
const IDLE_THREAD_LIFE: Duration = Duration::from_millis(200);

/// `None` if its thread could not be started.
static RUNTIME: LazyLock<Option<Runtime>> = LazyLock::new(|| {
    let built = Builder::new_multi_thread()
        .worker_threads(1)
        .thread_name("egress")
        .thread_keep_alive(IDLE_THREAD_LIFE)
        .on_thread_start(|| panics::contain_on_this_thread("connection"))
        .enable_all()
        .build();
    built
        .inspect_err(
            |error| tracing::warn!(%error, "could not start a thread for outgoing requests"),
        )
        .ok()
});

/// Awaits one attempt to talk to a `peer`, such as "receiver". A panic becomes its error. The work
/// must not use the replica.
pub(crate) async fn attempt<T, E: From<String>>(
    peer: &'static str,
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    // Without the hook, tokio contains the panics of tasks, and tests keep their paused clock.
    let runtime = if panics::has_hook() { RUNTIME.as_ref() } else { None };
    let mut work = Box::pin(async {
        if panics::is_tested("connection") {
            tokio::spawn(async { panic!("wanted by a test") });
        }
        work.await
    });
    let in_runtime = poll_fn(|context| {
        let _entered = runtime.map(Runtime::enter);
        work.as_mut().poll(context)
    });
    let done = panics::contain(peer, in_runtime).await;
    done.unwrap_or_else(|panicked| Err(panicked.to_string().into()))
}
