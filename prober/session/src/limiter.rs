//! Limits the requests that a prober sends to each host beyond its schedule: extra runs, the runs
//! of game days, and second looks. Scheduled runs inform the limiter, but never wait for it.
//!
//! Each kind of traffic has its own token buckets, so that it cannot starve another. One is for the
//! host and one for the prober, because many names can lead to one server.
//!
//! A sign of a rate limit pauses the host. Alerts wait for extra runs and looks, so further signs
//! do not extend that pause beyond two minutes (rule R20). The runs of a game day pause only if
//! their own check was asked to, because any other gap could hide the outage that they measure.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use probity_proto::times::{MINUTE_US, SECOND_US};

use crate::rate_limit::Limit;

/// A pause delays the requests that an alert waits for by at most this time.
const DELAY_MAX_US: i64 = 2 * MINUTE_US;
/// A host can delay them again once it has had no pause for this long.
const QUIET_US: i64 = 5 * MINUTE_US;
/// The longest pause that one response can request.
const REQUESTED_MAX_US: u64 = 5 * MINUTE_US as u64;
/// Longer than the window of most rate limits.
const SUSPECTED_US: i64 = 150 * SECOND_US;
/// A look pays for this many requests when it begins, and for the rest when it ends.
const DEPOSIT: i64 = 8;
/// Limits memory and sockets.
const LOOKS_MAX: usize = 64;
/// A look cannot wait for its turn, so one namespace gets half of the looks and of their requests.
const NAMESPACE_LOOKS_MAX: usize = LOOKS_MAX / 2;
const NAMESPACE_LOOK_LIMIT: Limit = Limit { burst: 300, request_us: SECOND_US / 10 };
/// How often idle hosts are forgotten.
const SWEEP_US: u64 = 10 * SECOND_US as u64;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Traffic {
    ExtraRun,
    GameDay,
    Look,
}

impl Traffic {
    fn host_limit(self) -> Limit {
        match self {
            Traffic::ExtraRun => Limit { burst: 10, request_us: SECOND_US / 2 },
            Traffic::GameDay => self.prober_limit(),
            Traffic::Look => Limit { burst: 100, request_us: MINUTE_US / 90 },
        }
    }

    fn prober_limit(self) -> Limit {
        match self {
            Traffic::ExtraRun => Limit { burst: 20, request_us: SECOND_US / 20 },
            Traffic::GameDay => Limit { burst: 100, request_us: SECOND_US / 100 },
            Traffic::Look => Limit { burst: 600, request_us: SECOND_US / 20 },
        }
    }
}

/// One bucket for each [`Traffic`].
type Buckets = [i64; 3];

#[derive(Debug, Default)]
struct Host {
    buckets: Buckets,
    /// Until when the latest response to each assignment has requested a pause.
    requested: BTreeMap<u64, i64>,
    /// Until when a look suspects a rate limit.
    suspected_until_us: i64,
    /// Until when the current series of pauses may delay an alert.
    delays_until_us: i64,
    /// When that series ends.
    quiet_at_us: i64,
}

impl Host {
    fn note_pause(&mut self, until_us: i64, now_us: i64) {
        if self.quiet_at_us <= now_us {
            self.delays_until_us = now_us + DELAY_MAX_US;
        }
        self.quiet_at_us = self.quiet_at_us.max(until_us + QUIET_US);
    }
}

/// What the looks of one namespace use.
#[derive(Debug, Default)]
struct Share {
    looks: usize,
    bucket: i64,
}

/// The limits of one prober.
#[derive(Debug, Default)]
pub struct Limiter {
    /// The hosts with a recent request or pause. The prober's buckets and its assignments limit
    /// their number.
    hosts: BTreeMap<String, Host>,
    /// The host of each assignment that has a requested pause.
    requesters: BTreeMap<u64, String>,
    prober: Buckets,
    /// The namespaces with a recent look.
    shares: BTreeMap<String, Share>,
    now_us: i64,
    swept_at_us: i64,
}

impl Limiter {
    /// Sets the time for the following calls. Looks bring no time of their own, because the clock
    /// can step while they run.
    pub fn set_time(&mut self, now_us: i64) {
        self.now_us = now_us;
        if now_us.abs_diff(self.swept_at_us) < SWEEP_US {
            return;
        }
        self.swept_at_us = now_us;
        self.hosts.retain(|_, host| {
            host.requested.retain(|_, until_us| *until_us > now_us);
            host.quiet_at_us > now_us || host.buckets.iter().any(|full_at_us| *full_at_us > now_us)
        });
        self.shares.retain(|_, share| share.looks > 0 || share.bucket > now_us);
        let hosts = &self.hosts;
        self.requesters.retain(|id, name| {
            hosts.get(name.as_str()).is_some_and(|host| host.requested.contains_key(id))
        });
    }

    /// Converts all times to a clock that has stepped.
    pub(crate) fn shift_times(&mut self, step_us: i64) {
        let shift = |at_us: &mut i64| *at_us = at_us.saturating_add(step_us);
        shift(&mut self.now_us);
        self.prober.iter_mut().for_each(shift);
        self.shares.values_mut().for_each(|share| shift(&mut share.bucket));
        for host in self.hosts.values_mut() {
            host.buckets.iter_mut().chain(host.requested.values_mut()).for_each(shift);
            shift(&mut host.suspected_until_us);
            shift(&mut host.delays_until_us);
            shift(&mut host.quiet_at_us);
        }
    }

    /// Notes that a response to an assignment has requested a pause, with 429 or `Retry-After`.
    pub fn request_pause(&mut self, host: &str, assignment: u64, pause_us: u64) {
        self.end_pause(assignment);
        let until_us = self.now_us.saturating_add_unsigned(pause_us.min(REQUESTED_MAX_US));
        let known = self.hosts.entry(host.to_owned()).or_default();
        known.requested.insert(assignment, until_us);
        known.note_pause(until_us, self.now_us);
        self.requesters.insert(assignment, host.to_owned());
    }

    /// Ends the pause that an earlier response to this assignment has requested.
    pub(crate) fn end_pause(&mut self, assignment: u64) {
        if let Some(name) = self.requesters.remove(&assignment)
            && let Some(host) = self.hosts.get_mut(&name)
        {
            host.requested.remove(&assignment);
        }
    }

    /// Notes that the repeats of a look have failed as at a rate limit. This always pauses looks.
    /// Otherwise one look could make the next run fail, which would get a look too.
    pub fn suspect_limit(&mut self, host: &str) {
        let until_us = self.now_us + SUSPECTED_US;
        let known = self.hosts.entry(host.to_owned()).or_default();
        known.suspected_until_us = until_us;
        known.note_pause(until_us, self.now_us);
    }

    /// Whether this traffic of an assignment must wait for the end of a pause.
    pub(crate) fn is_paused(&self, traffic: Traffic, host: &str, assignment: u64) -> bool {
        let Some(host) = self.hosts.get(host) else { return false };
        let is_active = |until_us: &i64| *until_us > self.now_us;
        let may_delay = is_active(&host.delays_until_us);
        let is_suspected = is_active(&host.suspected_until_us);
        match traffic {
            Traffic::ExtraRun => {
                may_delay && (is_suspected || host.requested.values().any(is_active))
            }
            Traffic::GameDay => host.requested.get(&assignment).is_some_and(is_active),
            Traffic::Look => {
                // The run that gets the look is newer than its own assignment's request.
                let mut others = host.requested.iter().filter(|(id, _)| **id != assignment);
                is_suspected || may_delay && others.any(|(_, until_us)| is_active(until_us))
            }
        }
    }

    /// Whether a pause forbids the requests of a look at the latest run of an assignment.
    pub fn pauses_look(&self, host: &str, assignment: u64) -> bool {
        self.is_paused(Traffic::Look, host, assignment)
    }

    /// Returns whether the buckets allow a look. If so, the caller must call [`Limiter::end_look`].
    pub fn begin_look(&mut self, namespace: &str, host: &str) -> bool {
        let has_share = self.shares.get(namespace).is_none_or(|share| {
            share.looks < NAMESPACE_LOOKS_MAX
                && NAMESPACE_LOOK_LIMIT.has_requests(share.bucket, self.now_us)
        });
        if !has_share
            || !self.has_requests(Traffic::Look, host)
            || self.shares.values().map(|share| share.looks).sum::<usize>() >= LOOKS_MAX
        {
            return false;
        }
        let share = self.shares.entry(namespace.to_owned()).or_default();
        share.looks += 1;
        NAMESPACE_LOOK_LIMIT.pay(&mut share.bucket, DEPOSIT, self.now_us);
        self.pay(Traffic::Look, host, DEPOSIT);
        true
    }

    /// Ends a look that has made this many requests.
    pub fn end_look(&mut self, namespace: &str, host: &str, requests: u32) {
        let rest = (i64::from(requests) - DEPOSIT).max(0);
        if let Some(share) = self.shares.get_mut(namespace) {
            share.looks -= 1;
            NAMESPACE_LOOK_LIMIT.pay(&mut share.bucket, rest, self.now_us);
        }
        self.pay(Traffic::Look, host, rest);
    }

    /// Whether the prober has no request left for any host.
    pub(crate) fn is_exhausted(&self, traffic: Traffic) -> bool {
        !traffic.prober_limit().has_requests(self.prober[traffic as usize], self.now_us)
    }

    pub(crate) fn has_requests(&self, traffic: Traffic, host: &str) -> bool {
        let full_at_us = self.hosts.get(host).map_or(0, |host| host.buckets[traffic as usize]);
        !self.is_exhausted(traffic) && traffic.host_limit().has_requests(full_at_us, self.now_us)
    }

    pub(crate) fn pay(&mut self, traffic: Traffic, host: &str, requests: i64) {
        let known = self.hosts.entry(host.to_owned()).or_default();
        traffic.host_limit().pay(&mut known.buckets[traffic as usize], requests, self.now_us);
        traffic.prober_limit().pay(&mut self.prober[traffic as usize], requests, self.now_us);
    }
}

/// A handle to the limiter of a session. Looks need it, because they begin on the threads of runs.
#[derive(Debug, Clone, Default)]
pub struct SharedLimiter(Arc<Mutex<Limiter>>);

impl SharedLimiter {
    /// Locks the limiter.
    pub fn lock(&self) -> MutexGuard<'_, Limiter> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::Traffic::{ExtraRun, GameDay, Look};
    use super::*;

    fn paused(limiter: &Limiter, host: &str, assignment: u64) -> Vec<Traffic> {
        let all = [ExtraRun, GameDay, Look].into_iter();
        all.filter(|traffic| limiter.is_paused(*traffic, host, assignment)).collect()
    }

    #[test]
    fn ten_thousand_failing_checks_get_few_more_requests() {
        const RUNS: i64 = 100_000;
        for (hosts, percent_max) in [(1, 1), (10_000, 4)] {
            let mut limiter = Limiter::default();
            let mut requests = 0;

            for run in 0..RUNS {
                let host = (run % hosts).to_string();
                limiter.set_time(run * 3_000);
                if limiter.begin_look("shop", &host) {
                    limiter.end_look("shop", &host, 17);
                    requests += 17;
                }
            }

            assert!(requests > 0 && requests * 100 <= RUNS * percent_max, "{requests} requests");
            assert!(limiter.hosts.len() < 100, "{} hosts", limiter.hosts.len());
        }
    }

    #[test]
    fn busy_host_leaves_requests_for_other_hosts_and_other_traffic() {
        let mut limiter = Limiter::default();

        while limiter.begin_look("shop", "busy") {
            limiter.end_look("shop", "busy", 20);
        }

        assert!(limiter.begin_look("shop", "other"));
        assert!(limiter.has_requests(ExtraRun, "busy"));
    }

    #[test]
    fn mass_failure_leaves_looks_for_another_namespace() {
        for looks_hang in [true, false] {
            let mut limiter = Limiter::default();
            for host in (0..1_000).map(|host| host.to_string()) {
                if limiter.begin_look("shop", &host) && !looks_hang {
                    limiter.end_look("shop", &host, 17);
                }
            }

            assert!(!limiter.begin_look("shop", "other"));
            assert!(limiter.begin_look("pay", "other"));
        }
    }

    #[test]
    fn suspected_limit_pauses_all_but_game_days() {
        let mut limiter = Limiter::default();
        limiter.suspect_limit("strict");

        for (at_s, expected) in [(119, vec![ExtraRun, Look]), (149, vec![Look]), (150, vec![])] {
            limiter.set_time(at_s * SECOND_US);
            assert_eq!(paused(&limiter, "strict", 1), expected, "at {at_s} s");
        }
    }

    #[test]
    fn requested_pause_applies_to_the_host_until_its_check_gets_another_response() {
        let mut limiter = Limiter::default();
        limiter.request_pause("strict", 1, u64::MAX);
        limiter.end_pause(2);
        assert_eq!(paused(&limiter, "strict", 1), [ExtraRun, GameDay]);
        assert_eq!(paused(&limiter, "strict", 2), [ExtraRun, Look]);
        assert!(paused(&limiter, "other", 3).is_empty());

        limiter.end_pause(1);

        assert!(paused(&limiter, "strict", 2).is_empty());
    }

    #[test]
    fn repeated_requests_delay_other_checks_once_and_are_forgotten() {
        let mut limiter = Limiter::default();
        for at_s in (0..3_600).step_by(30) {
            limiter.set_time(at_s * SECOND_US);
            limiter.request_pause("strict", 1, u64::MAX);
            assert_eq!(paused(&limiter, "strict", 2).is_empty(), at_s >= 120, "at {at_s} s");
        }

        limiter.set_time(70 * MINUTE_US);

        assert_eq!((limiter.hosts.len(), limiter.requesters.len()), (0, 0));
    }

    #[test]
    fn clock_that_steps_back_does_not_extend_a_pause() {
        let mut limiter = Limiter::default();
        limiter.set_time(60 * MINUTE_US);
        limiter.suspect_limit("strict");

        limiter.shift_times(-60 * MINUTE_US);
        limiter.set_time(SUSPECTED_US);

        assert!(paused(&limiter, "strict", 1).is_empty());
    }
}
