//! Measures the phases of a run. Each phase begins when the previous one ends, so the phases add up
//! to the run's duration. Phases that were not reached are missing.

use std::time::{Duration, Instant};

use probity_proto::v1::Reason;
use probity_session::Phase;

/// A stopwatch for one attempt to test a target. It measures how long each phase takes, such as
/// connecting or the TLS handshake.
#[derive(Debug)]
pub(crate) struct Phases {
    start: Instant,
    current: Option<(&'static str, Instant)>,
    done: Vec<Phase>,
    /// If set, all phases are recorded under this name: `proxy` while connecting to a proxy, `auth`
    /// while fetching a token.
    alias: Option<&'static str>,
    /// How long the attempt has waited in total for its turn to process large bodies. The target
    /// did not cause these waits, so they do not count in any phase.
    waits: Duration,
}

/// A moment of a stopwatch, to which [`Phases::rewind`] returns.
#[derive(Debug)]
pub(crate) struct PhasesMark {
    at: Instant,
    start: Instant,
    current: Option<(&'static str, Instant)>,
    done: usize,
}

impl Phases {
    pub(crate) fn start() -> Phases {
        Phases {
            start: Instant::now(),
            current: None,
            done: Vec::with_capacity(6),
            alias: None,
            waits: Duration::ZERO,
        }
    }

    /// Ends the current phase and begins the next one.
    pub(crate) fn begin(&mut self, name: &'static str) {
        if self.alias.is_some()
            && self.current.is_some_and(|(current, _)| Some(current) == self.alias)
        {
            return;
        }
        let name = self.alias.unwrap_or(name);
        let now = Instant::now();
        // The first phase begins with the run.
        let from = if self.close(now) { now } else { self.start };
        self.current = Some((name, from));
    }

    /// Ends the current phase with a duration that was measured elsewhere, for example by the
    /// kernel's time stamps.
    pub(crate) fn end_with_duration(&mut self, duration: Duration) {
        if self.close(Instant::now())
            && let Some(phase) = self.done.last_mut()
        {
            phase.duration_us = duration.as_micros() as u64;
        }
    }

    /// Subtracts `wait` from the measured timings. Call this right after the run has waited for the
    /// prober's own resources, because the target did not cause that wait.
    ///
    /// The start of the attempt and the start of the current phase both move later by `wait`. So no
    /// gap appears between the phases.
    pub(crate) fn exclude_wait(&mut self, wait: Duration) {
        self.start += wait;
        if let Some((_, from)) = &mut self.current {
            *from += wait;
        }
        self.waits += wait;
    }

    pub(crate) fn mark(&self) -> PhasesMark {
        let (start, current, done) = (self.start, self.current, self.done.len());
        PhasesMark { at: Instant::now(), start, current, done }
    }

    /// Removes everything since `mark` from the timings, as if it had taken no time.
    pub(crate) fn rewind(&mut self, mark: &PhasesMark) {
        let lost = mark.at.elapsed();
        self.start = mark.start + lost;
        self.current = mark.current.map(|(name, from)| (name, from + lost));
        self.done.truncate(mark.done);
    }

    /// Returns the sum of all durations that were passed to `exclude_wait`. This is the time that
    /// the run waited for the prober's own resources.
    pub(crate) fn excluded_waits(&self) -> Duration {
        self.waits
    }

    /// Sets an alias: one name under which all following phases are recorded. `None` removes the
    /// alias. Returns the previous alias, which the caller restores afterwards.
    ///
    /// When aliases are nested, the outer one wins. For example, fetching a token sets `auth`, and
    /// connecting to a proxy sets `proxy`. If the token is fetched through a proxy, all of that
    /// time counts as `auth`.
    pub(crate) fn alias(&mut self, name: Option<&'static str>) -> Option<&'static str> {
        let previous = self.alias;
        self.alias = name.and(previous).or(name);
        if let Some(name) = self.alias {
            self.begin(name);
        }
        previous
    }

    fn close(&mut self, now: Instant) -> bool {
        let Some((name, from)) = self.current.take() else { return false };
        let at = |t: Instant| t.duration_since(self.start).as_micros() as u64;
        let start_us = at(from);
        self.done.push(Phase { name, start_us, duration_us: at(now) - start_us });
        true
    }

    /// Returns the reason to report if the run times out now, and the name of the current phase.
    pub(crate) fn timeout(&self) -> (Reason, &'static str) {
        let name = self.current.map_or("start", |(name, _)| name);
        let reason = match name {
            "resolve" => Reason::DnsTimeout,
            "connect" => Reason::ConnectTimeout,
            "tls" => Reason::TlsTimeout,
            "request" => Reason::RequestTimeout,
            "transfer" => Reason::TransferTimeout,
            "rtt" => Reason::IcmpNoReply,
            "proxy" => Reason::ProxyError,
            "auth" => Reason::AuthError,
            _ => Reason::ResponseTimeout,
        };
        (reason, name)
    }

    /// Ends the last phase. Returns the run's duration and its phases.
    pub(crate) fn finish(&mut self) -> (Duration, Vec<Phase>) {
        self.close(Instant::now());
        let phases = std::mem::take(&mut self.done);
        let us = phases.last().map_or(0, |p| p.start_us + p.duration_us);
        (Duration::from_micros(us), phases)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outer_alias_wins_over_an_inner_one() {
        let mut phases = Phases::start();
        phases.begin("resolve");
        let before = phases.alias(Some("auth"));
        phases.begin("connect");
        let within = phases.alias(Some("proxy"));
        phases.begin("tls");
        assert_eq!(phases.timeout(), (Reason::AuthError, "auth"));
        phases.alias(within);
        phases.begin("request");
        assert_eq!(phases.timeout(), (Reason::AuthError, "auth"));
        phases.alias(before);
        phases.begin("transfer");
        let names: Vec<&str> = phases.finish().1.into_iter().map(|p| p.name).collect();
        assert_eq!(names, ["resolve", "auth", "transfer"]);
    }
}
