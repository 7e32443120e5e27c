//! Decides what a panic does to a server. Usually it ends the process with [`EXIT_CODE`], so that a
//! supervisor restarts the server.
//!
//! By default, a process survives a panic in a tokio task or a thread. The server then looks
//! healthy, but does only part of its work. So this module installs a panic hook that exits the
//! process. The hook runs before any code can catch the panic.
//!
//! Code that talks to a peer, such as a target or a receiver, runs inside [`contain`]. The peer's
//! response would cause the same panic on every server, and again after each restart. So such a
//! panic is logged and counted, and fails only its attempt. Contained code must not change
//! replicated state, and must not start a task that other attempts depend on.

use std::cell::Cell;
use std::ffi::OsString;
use std::future::poll_fn;
use std::io::Write;
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind};
use std::pin::pin;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::Poll;

/// The exit code after a panic. It is EX_SOFTWARE from sysexits.h, which means an internal error.
pub const EXIT_CODE: i32 = 70;

/// How many seconds the process has to exit after a panic, before SIGALRM ends it. The exit can
/// hang: writing the message can block on a full pipe, and an exit handler can wait for a lock.
const EXIT_TIMEOUT_S: u32 = 5;

static HAS_HOOK: AtomicBool = AtomicBool::new(false);
static CONTAINED: AtomicU64 = AtomicU64::new(0);
static TEST_FILE: LazyLock<Option<OsString>> =
    LazyLock::new(|| std::env::var_os("PROBITY_TEST_PANIC"));

/// What a panic of the present thread does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Effect {
    EndsProcess,
    /// It fails an attempt to talk to this kind of peer.
    FailsAttempt(&'static str),
    Expected,
}

thread_local! {
    static EFFECT: Cell<Effect> = const { Cell::new(Effect::EndsProcess) };
}

/// A panic has ended an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Panicked;

impl std::fmt::Display for Panicked {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a bug in Probity ended this attempt (a panic; see the log)")
    }
}

impl std::error::Error for Panicked {}

/// From now on a panic in any thread writes its message and location to standard error, and ends
/// the process, unless it is contained or expected.
pub fn end_the_process() {
    HAS_HOOK.store(true, Ordering::Relaxed);
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        match EFFECT.get() {
            Effect::Expected => return,
            Effect::FailsAttempt(peer) => return report(peer, panic),
            Effect::EndsProcess => {}
        }
        nix::unistd::alarm::set(EXIT_TIMEOUT_S);
        crate::log::finish();
        // The log is not used: it can be the cause of the panic, and `RUST_LOG` can disable it.
        print(panic);
        // Use a single write, so that a panic in another thread cannot split the line.
        let line =
            format!("this is a bug in Probity; the process ends with exit code {EXIT_CODE}\n");
        let _ = std::io::stderr().write_all(line.as_bytes());
        std::process::exit(EXIT_CODE);
    }));
}

/// Whether [`end_the_process`] was called.
pub fn has_hook() -> bool {
    HAS_HOOK.load(Ordering::Relaxed)
}

/// The number of contained panics in this process.
pub fn count_contained() -> u64 {
    CONTAINED.load(Ordering::Relaxed)
}

fn report(peer: &str, panic: &PanicHookInfo<'_>) {
    CONTAINED.fetch_add(1, Ordering::Relaxed);
    let location = panic.location().map(tracing::field::display);
    // A formatted message can quote a secret, so only a constant one is logged.
    let reason = panic.payload().downcast_ref::<&str>().copied();
    tracing::error!(parent: None, peer, location, reason, "a panic failed one attempt");
}

/// Awaits `work`, which talks to a `peer` such as "receiver". A panic fails only this work. Tasks
/// that it starts are not covered.
pub async fn contain<F: Future>(peer: &'static str, work: F) -> Result<F::Output, Panicked> {
    let mut work = pin!(work);
    poll_fn(|context| match contain_call(peer, || work.as_mut().poll(context)) {
        Ok(poll) => poll.map(Ok),
        Err(panicked) => Poll::Ready(Err(panicked)),
    })
    .await
}

/// Like [`contain`], for a function.
pub fn contain_call<T>(peer: &'static str, work: impl FnOnce() -> T) -> Result<T, Panicked> {
    let work = || {
        panic_if_tested(peer);
        work()
    };
    catch(Effect::FailsAttempt(peer), work).ok_or(Panicked)
}

/// Contains all later panics of this thread. It must run only tasks of tokio, which catches them.
pub fn contain_on_this_thread(peer: &'static str) {
    EFFECT.set(Effect::FailsAttempt(peer));
}

/// Whether the file that `PROBITY_TEST_PANIC` names holds the text `place`. Without debug
/// assertions, this is never true.
pub fn is_tested(place: &str) -> bool {
    let holds_place = |file| std::fs::read_to_string(file).is_ok_and(|text| text == place);
    cfg!(debug_assertions) && TEST_FILE.as_ref().is_some_and(holds_place)
}

/// Panics if a test asks for a panic at this `place`.
pub fn panic_if_tested(place: &str) {
    assert!(!is_tested(place), "wanted by a test");
}

/// Runs `work`, and returns `None` if it panics. The process continues, and nothing is printed.
///
/// Use this only for third-party code that panics on bad input and cannot be replaced. One such
/// case is redb, which panics when it opens a damaged file.
pub fn expected<T>(work: impl FnOnce() -> T) -> Option<T> {
    catch(Effect::Expected, work)
}

#[allow(clippy::disallowed_methods, reason = "the hook knows of this one")]
fn catch<T>(effect: Effect, work: impl FnOnce() -> T) -> Option<T> {
    let before = EFFECT.replace(effect);
    let done = catch_unwind(AssertUnwindSafe(work));
    EFFECT.set(before);
    done.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expected_panic_returns_none() {
        assert_eq!(expected(|| 7), Some(7));
        assert_eq!(expected(|| assert_ne!(EFFECT.get(), Effect::Expected)), None);
        assert_eq!(EFFECT.get(), Effect::EndsProcess, "the next panic counts again");
    }

    #[tokio::test]
    async fn panic_after_a_pause_fails_only_its_work() {
        let work = contain("target", async {
            tokio::task::yield_now().await;
            assert_ne!(EFFECT.get(), Effect::FailsAttempt("target"));
        });

        let (done, beside) = tokio::join!(work, async { EFFECT.get() });

        assert_eq!(done, Err(Panicked));
        assert_eq!(beside, Effect::EndsProcess);
    }
}
