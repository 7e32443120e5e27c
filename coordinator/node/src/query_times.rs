//! Times each closure that reads the state on the replica's thread, and counts the slow ones by
//! name.
//!
//! While such a closure runs, Raft cannot tick, vote or send heartbeats. So a slow closure can cost
//! the leader its leadership. This is easy to miss, because a closure may be slow only when the
//! state is large. Slow closures are therefore logged and counted in `/metrics`. In debug builds
//! they cause a panic, so that tests fail.
//!
//! The module measures the thread's processor time, because on a busy host the wall clock also
//! includes the work of other processes. Asking for the processor time needs a system call, which
//! takes longer than most closures. So the module reuses a recent value to estimate the processor
//! time at the start of a closure.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use nix::time::{ClockId, clock_gettime};

/// A read of the state counts as slow if it uses more processor time than this. Reads block Raft,
/// which needs to tick every 50 ms. Debug builds have a higher limit, because they are ten to
/// thirty times slower.
pub const QUERY_TIME_MAX: Duration =
    Duration::from_millis(if cfg!(debug_assertions) { 100 } else { 5 });
/// The minimum time between two log warnings about slow reads of the state.
const LOGGED_EVERY: Duration = Duration::from_secs(10);

/// How long a reading of the thread's processor time is reused, to save system calls.
///
/// The time since the reading counts as if the thread had been busy. If the thread was idle, a
/// query's measured time can be up to 500 microseconds too low.
const READING_AGE_MAX: Duration = Duration::from_micros(500);

thread_local! {
    /// This thread's latest reading of its processor time, as a pair: (moment of the reading,
    /// processor time used).
    static READING: Cell<Option<(Instant, Duration)>> = const { Cell::new(None) };
}

/// Measures how long queries take, and counts the slow calls for each query name. A query is a
/// closure that reads the state.
#[derive(Debug, Default)]
pub struct QueryTimes(Mutex<Slow>);

#[derive(Debug, Default)]
struct Slow {
    times: BTreeMap<&'static str, u64>,
    logged_at: Option<Instant>,
}

impl QueryTimes {
    /// Runs `look`, a closure that reads the state, and returns its result. If `look` uses more
    /// processor time than `QUERY_TIME_MAX`, increases the count of slow calls for `name`.
    pub fn time<T>(&self, name: &'static str, look: impl FnOnce() -> T) -> T {
        let began_at = Instant::now();
        let began = thread_time_at_most(began_at);
        let seen = look();
        if began_at.elapsed() > QUERY_TIME_MAX {
            let took = thread_time().saturating_sub(began);
            if took > QUERY_TIME_MAX {
                self.slow(name, took);
            }
        }
        seen
    }

    #[cold]
    fn slow(&self, name: &'static str, took: Duration) {
        let due = {
            let mut slow = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            *slow.times.entry(name).or_default() += 1;
            let due = slow.logged_at.is_none_or(|at| at.elapsed() > LOGGED_EVERY);
            if due {
                slow.logged_at = Some(Instant::now());
            }
            due
        };
        let (look, took_ms) = (short(name), took.as_millis() as u64);
        if due {
            tracing::warn!(
                look,
                took_ms,
                "a read of the state blocked the replica's thread for too long"
            );
        }
        if cfg!(debug_assertions) {
            panic!(
                "the read {look} blocked the replica's thread for {took_ms} ms: do it in pieces \
                 (api/src/read/incremental.rs)"
            );
        }
    }

    /// Returns the name of each slow query of the state, and how often that query exceeded
    /// `QUERY_TIME_MAX`. A query is usually named after the function that makes it.
    pub fn slow_times(&self) -> Vec<(String, u64)> {
        let slow = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        slow.times.iter().map(|(name, times)| (short(name), *times)).collect()
    }
}

/// The processor time of this thread.
pub fn thread_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::ZERO, Duration::from)
}

/// Returns an upper bound on the processor time that this thread has used so far. To save a system
/// call, it takes a recently cached value and adds the time that has passed since then.
fn thread_time_at_most(now: Instant) -> Duration {
    if let Some((read_at, time)) = READING.get()
        && now - read_at < READING_AGE_MAX
    {
        return time + (now - read_at);
    }
    let time = thread_time();
    READING.set(Some((now, time)));
    time
}

/// The name of a closure, derived from its type: the path of the function that contains it.
pub fn function_name<F>(_: &F) -> &'static str {
    std::any::type_name::<F>()
}

/// Shortens the type of a closure to a label, for example
/// `probity_coordinator::heartbeat::beat::{{closure}}` to `heartbeat::beat`.
pub fn short(name: &str) -> String {
    let name = name.replace("::{{closure}}", "").replace("probity_coordinator::", "");
    let name = name.replace("probity_coordinator_", "");
    match name.strip_prefix('<').and_then(|rest| rest.split_once(">::")) {
        // A method of a trait.
        Some((of, method)) => format!("{}::{method}", of.split(" as ").next().unwrap_or(of)),
        None => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_those_of_functions() {
        for (name, label) in [
            ("probity_coordinator::heartbeat::beat::{{closure}}::{{closure}}", "heartbeat::beat"),
            (
                "<probity_coordinator::operator::OperatorService as \
                 probity_rpc::v1::Operator>::apply::{{closure}}",
                "operator::OperatorService::apply",
            ),
            ("probity_coordinator_api::totals::Total", "api::totals::Total"),
        ] {
            assert_eq!(short(name), label);
        }
        assert_eq!(
            short(function_name(&|| 1)),
            "node::query_times::tests::names_are_those_of_functions"
        );
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "a test is not a server")]
    fn slow_look_is_counted_and_fails_a_debug_build() {
        let looks = QueryTimes::default();
        looks.time("quick", || ());
        // A sleeping thread takes no processor time.
        looks.time("sleeps", || std::thread::sleep(2 * QUERY_TIME_MAX));
        assert!(looks.slow_times().is_empty());
        let work = || {
            let began = thread_time();
            while thread_time() - began <= QUERY_TIME_MAX + READING_AGE_MAX {}
        };
        let look = std::panic::AssertUnwindSafe(|| looks.time("slow", work));
        assert_eq!(std::panic::catch_unwind(look).is_err(), cfg!(debug_assertions));
        assert_eq!(looks.slow_times(), [("slow".to_owned(), 1)]);
    }
}
