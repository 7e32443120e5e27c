//! Keeps a target from being blamed when the prober itself was stalled. A stall is a time in which
//! a run cannot execute. For example, the process is stopped, all processors are busy, or other
//! runs occupy the thread. The run's own processor time never counts as a stall.
//!
//! A run's time-out keeps ticking during a stall, so a stall can make the run fail. Such a run
//! counts as missed with the reason `overloaded`, not as bad (rule R10). This requires two things:
//!
//! - The stalls were long enough to explain the failure.
//! - The stalls lasted more than 50 times the run's processor time (see [`super::work`]).
//!
//! The second condition catches a target that slows a run down by flooding it with data. That run
//! must stay bad. A flooded run uses much processor time, while a stalled run uses almost none.

use std::time::Duration;

use probity_proto::reason::Class;
use probity_proto::units::format_duration;
use probity_proto::v1::Reason;
use tokio::time::{Instant, timeout_at};

use super::Failure;
use super::work::{OwnWork, read_thread_time};

/// A waiting run sets a timer this many times during its time-out. A timer that fires late shows
/// that the prober was stalled. The number is small, because each timer costs processor time in
/// every waiting run.
const MEASUREMENTS: u32 = 10;
/// A waiting run sets a repeating timer to notice when the prober is stalled. This is the shortest
/// interval of that timer.
const PAUSE_MIN: Duration = Duration::from_millis(10);
/// The shortest delay that counts as a stall of the prober. A run measures delays by how late its
/// timer fires.
///
/// Shorter delays are common on a busy host, and their sum would overstate the harm. A response
/// arrives only once, so only the delay at that moment can hold it up. Ten separate delays of 20 ms
/// thus cost the run at most 20 ms, not 200 ms.
const LATE_MIN: Duration = Duration::from_millis(100);
/// The prober takes the blame for a failed attempt only if it was stalled for at least a quarter of
/// that attempt. This constant is the divisor: an attempt of 6 s needs 1.5 s of stalls.
const LOST_PART: u32 = 4;
/// A failed run is blamed on the prober only if the run's waiting time is more than this many times
/// its processor time. The waiting time is the time in which the run could not execute.
///
/// This ratio tells two kinds of slow run apart:
///
/// - The prober was stalled. The run waits at least 100 ms, and uses about 1 ms of processor time.
///   The ratio is 100 or more.
/// - The target floods the run with data. The run is busy whenever it gets a processor. Even with
///   40 competing threads, the ratio is only 40.
const WORKED_PART: u32 = 50;

/// How an attempt spent its time.
#[derive(Debug, Clone, Copy)]
struct TimeSpent {
    elapsed: Duration,
    /// The time in which the attempt was stalled and could not run.
    lost: Duration,
    /// The processor time of the attempt's own work.
    worked: Duration,
    /// Whether the attempt ended at its deadline.
    timed_out: bool,
}

impl TimeSpent {
    /// Whether stalls of the prober explain why an attempt failed. A stall is a time in which the
    /// attempt could not execute. All of these must be true:
    ///
    /// - `reason` is a kind of failure that a stall can cause, such as a time-out.
    /// - The stalls took at least a quarter of the attempt's duration.
    /// - The stalls lasted more than 50 times the attempt's processor time.
    fn explains(self, reason: Reason) -> bool {
        is_caused_by_delay(reason, self.timed_out)
            && self.lost * LOST_PART >= self.elapsed
            && self.worked * WORKED_PART < self.lost
    }
}

/// Measures how long the prober is stalled during one attempt to test a target. The prober is
/// stalled when it cannot execute the attempt, for example because all processors are busy.
#[derive(Debug)]
pub(crate) struct Stalls {
    start: Instant,
    lost: Duration,
    work: OwnWork,
    timed_out: bool,
}

impl Stalls {
    /// Starts to watch for stalls of the prober during one attempt to test a target. `work` counts
    /// the processor time that the attempt uses.
    pub(crate) fn begin(work: OwnWork) -> Stalls {
        Stalls { start: Instant::now(), lost: Duration::ZERO, work, timed_out: false }
    }

    /// Runs `future` until the deadline. Returns `None` if the deadline came first.
    pub(crate) async fn watch<T>(
        &mut self,
        deadline: Instant,
        future: impl Future<Output = T>,
    ) -> Option<T> {
        let pause = (deadline.saturating_duration_since(self.start) / MEASUREMENTS).max(PAUSE_MIN);
        let mut future = std::pin::pin!(future);
        loop {
            let next = deadline.min(Instant::now() + pause);
            // Take a reading now, so that the first long poll does not count earlier processor
            // time.
            read_thread_time();
            let worked_before = self.work.total();
            let done = timeout_at(next, self.work.clock.measure(future.as_mut())).await;
            let now = Instant::now();
            let late = now.saturating_duration_since(next);
            if late >= LATE_MIN {
                self.lost += late.saturating_sub(self.work.total().saturating_sub(worked_before));
            }
            match done {
                Ok(done) => return Some(done),
                Err(_) if now >= deadline => {
                    self.timed_out = true;
                    return None;
                }
                Err(_) => {}
            }
        }
    }

    /// Changes a failure's reason to `Overloaded` if the prober probably caused the failure, by
    /// being stalled (unable to run) for too long. Returns any other outcome unchanged.
    pub(crate) fn excuse_failure(&self, outcome: Result<(), Failure>) -> Result<(), Failure> {
        outcome.map_err(|failure| {
            let spent = TimeSpent {
                elapsed: self.start.elapsed(),
                lost: self.lost,
                worked: self.work.total(),
                timed_out: self.timed_out,
            };
            if !spent.explains(failure.reason) {
                return failure;
            }
            let time = |t: Duration| format_duration(t.as_millis() as u64 * 1_000);
            let message = format!(
                "this prober was stalled for {} out of {}: {}",
                time(spent.lost),
                time(spent.elapsed),
                failure.message
            );
            Failure::new(Reason::Overloaded, message)
        })
    }
}

/// Whether a run can fail with `reason` merely because the prober was paused for a while. Time-outs
/// are the obvious case. A closed connection also counts, because a server may close a connection
/// that stays idle during the pause.
fn is_caused_by_delay(reason: Reason, timed_out: bool) -> bool {
    const CAUSED_BY_DELAY: [Reason; 14] = [
        Reason::DnsTimeout,
        Reason::DnsUnsolicited,
        Reason::ConnectTimeout,
        Reason::ConnectionReset,
        Reason::ConnectionClosed,
        Reason::TlsTimeout,
        Reason::RequestTimeout,
        Reason::ResponseTimeout,
        Reason::TransferTimeout,
        Reason::IcmpNoReply,
        Reason::IcmpLoss,
        Reason::IcmpRtt,
        Reason::IcmpJitter,
        Reason::TooSlow,
    ];
    // These two reasons cover both wrong answers and time-outs. Only a time-out can be excused.
    if matches!(reason, Reason::ProxyError | Reason::AuthError) {
        return timed_out;
    }
    reason.class() == Class::Bad && CAUSED_BY_DELAY.contains(&reason)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_time_explains_late_failures_unless_the_target_kept_the_run_busy() {
        let ms = Duration::from_millis;
        // The attempt takes 6 s, which is its time-out.
        for (reason, lost_ms, worked_ms, explained) in [
            // No time, less than 1/4 and more than 1/4 of the time is lost.
            (Reason::ConnectTimeout, 0, 0, false),
            (Reason::ConnectTimeout, 1_000, 1, false),
            (Reason::ConnectTimeout, 1_600, 1, true),
            (Reason::TooSlow, 5_000, 1, true),
            // A large body is legitimate work too.
            (Reason::TransferTimeout, 5_000, 90, true),
            // A flood: on an idle host, with 9 competing threads, and with 40.
            (Reason::ResponseTimeout, 0, 6_000, false),
            (Reason::ResponseTimeout, 5_400, 600, false),
            (Reason::ResponseTimeout, 5_850, 150, false),
            // Reasons that no delay causes.
            (Reason::ConnectRefused, 5_000, 1, false),
            (Reason::StatusMismatch, 5_000, 1, false),
            (Reason::SecretMissing, 5_000, 1, false),
        ] {
            let spent = TimeSpent {
                elapsed: ms(6_000),
                lost: ms(lost_ms),
                worked: ms(worked_ms),
                timed_out: true,
            };
            assert_eq!(spent.explains(reason), explained, "{reason:?} {spent:?}");
        }
    }

    #[test]
    fn lost_time_does_not_explain_a_false_answer() {
        let spent = |timed_out| TimeSpent {
            elapsed: Duration::from_secs(6),
            lost: Duration::from_secs(5),
            worked: Duration::ZERO,
            timed_out,
        };
        for reason in [Reason::ProxyError, Reason::AuthError] {
            assert!(spent(true).explains(reason), "{reason:?}");
            assert!(!spent(false).explains(reason), "{reason:?}");
        }
    }

    /// Simulates a run that times out after 500 ms, and returns the reason that the run would
    /// report.
    ///
    /// Meanwhile, `beside` executes on the run's thread. It can use its `OwnWork` argument to
    /// charge processor time to the run.
    async fn reason_beside<F: Future>(beside: impl FnOnce(OwnWork) -> F) -> Reason {
        let work = OwnWork::default();
        let mut stalls = Stalls::begin(work.clone());
        let deadline = Instant::now() + Duration::from_millis(500);
        let silent = std::future::pending::<()>();
        let (watched, _) = tokio::join!(stalls.watch(deadline, silent), beside(work));
        assert_eq!(watched, None);
        let late = stalls.excuse_failure(Err(Failure::new(Reason::ResponseTimeout, "no answer")));
        late.map_or_else(|failure| failure.reason, |()| Reason::Good)
    }

    /// Blocks the thread from 100 ms to 700 ms after the start, either by sleeping or by computing.
    async fn occupy_thread(computes: bool) {
        tokio::time::sleep(Duration::from_millis(100)).await;
        let until = Instant::now() + Duration::from_millis(600);
        while Instant::now() < until {
            if !computes {
                std::thread::sleep(Duration::from_millis(600));
            }
        }
    }

    #[tokio::test]
    async fn time_without_a_processor_is_lost() {
        assert_eq!(reason_beside(|_| occupy_thread(false)).await, Reason::Overloaded);
    }

    #[tokio::test]
    async fn time_of_other_runs_is_lost() {
        assert_eq!(reason_beside(|_| occupy_thread(true)).await, Reason::Overloaded);
    }

    #[tokio::test]
    async fn time_of_the_run_s_own_connection_is_not_lost() {
        let reason = reason_beside(|work| work.clock.spawn(occupy_thread(true))).await;
        assert_eq!(reason, Reason::ResponseTimeout);
    }

    #[tokio::test]
    async fn work_that_ends_before_the_deadline_returns_its_result() {
        let mut stalls = Stalls::begin(OwnWork::default());
        let work = async {
            tokio::time::sleep(Duration::from_millis(60)).await;
            7
        };
        assert_eq!(stalls.watch(Instant::now() + Duration::from_secs(60), work).await, Some(7));
    }
}
