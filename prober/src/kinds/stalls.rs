//! Decides whether the target caused a failure, or whether the run was stalled on this host for too
//! long. A run is stalled while the process is stopped, the host has no free processor, or other
//! runs use its thread.
//!
//! The time-out keeps running during a stall. If the time lost to stalls explains the failure, the
//! run counts as missed with the reason `overloaded`, not as bad (rule R10).
//!
//! A target can keep a run busy, for example with a flood of data. That work must not excuse the
//! target's failure. So the processor time of the run's own work (see [`super::work`]) does not
//! count as lost. And a failure is not excused if the run computed for longer than a normal
//! exchange needs.

use std::time::Duration;

use probity_proto::reason::Class;
use probity_proto::units::format_duration;
use probity_proto::v1::Reason;
use tokio::time::{Instant, timeout_at};

use super::Failure;
use super::work::{OwnWork, read_thread_time};

/// How many times an attempt wakes up within its time-out to detect stalls. Each wake-up costs
/// processor time for every waiting run.
const MEASUREMENTS: u32 = 10;
/// The shortest pause between two wake-ups that check for a stall.
const PAUSE_MIN: Duration = Duration::from_millis(10);
/// A wake-up must be at least this late for its delay to count as time lost to a stall. Shorter
/// delays are common on a busy host. Adding them up would be wrong, because a response is held up
/// only by the one delay during which it arrives.
const LATE_MIN: Duration = Duration::from_millis(100);
/// A failure can only be blamed on stalls if they took at least 1/4 of the attempt's time.
const LOST_PART: u32 = 4;
/// A failure is not blamed on stalls if the run's own processor time is at least 1/50 of the lost
/// time.
///
/// A normal exchange needs about 1 ms of processor time, which is 1/100 of the shortest stall that
/// counts (100 ms). If a target floods a run with data, the run uses the processor whenever it can.
/// Such a run stays above 1/50 as long as fewer than 50 other threads and runs compete for its
/// processor.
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
    /// Whether the time lost to stalls explains a failure that has this `reason`.
    fn explains(self, reason: Reason) -> bool {
        is_caused_by_delay(reason, self.timed_out)
            && self.lost * LOST_PART >= self.elapsed
            && self.worked * WORKED_PART < self.lost
    }
}

/// Measures how much time one attempt loses to stalls.
#[derive(Debug)]
pub(super) struct Stalls {
    start: Instant,
    lost: Duration,
    work: OwnWork,
    timed_out: bool,
}

impl Stalls {
    /// Starts to measure an attempt. `work` counts its processor time.
    pub(super) fn begin(work: OwnWork) -> Stalls {
        Stalls { start: Instant::now(), lost: Duration::ZERO, work, timed_out: false }
    }

    /// Runs `future` until the deadline. Returns `None` if the deadline came first.
    pub(super) async fn watch<T>(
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

    /// Changes the reason of a failure to `Overloaded` if the time lost to stalls explains the
    /// failure.
    pub(super) fn excuse_failure(&self, outcome: Result<(), Failure>) -> Result<(), Failure> {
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

/// Whether a stall of the prober can cause a failure with this reason. A closed connection is such
/// a failure, because a server may close a connection that is idle during the stall.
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

    /// Waits 500 ms for a silent target while `beside` runs on the same thread, and returns the
    /// reason of the failure. `beside` gets the attempt's `OwnWork`, which counts its processor
    /// time.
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
