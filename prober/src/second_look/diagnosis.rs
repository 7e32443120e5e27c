//! Names the cause of a failure from the evidence of a look. This file does no I/O.
//!
//! A wrong cause is worse than none, so each rule needs the failure to show again. The first rule
//! that holds wins:
//!
//! 1. The server has refused the run, and asked for no more.
//! 2. A DNS server, the zone or the record fails.
//! 3. Some addresses fail each try, and the others work.
//! 4. All tries fail. Then the address, the port, the path or the answer tells why.
//! 5. A share of the repeats fails.
//!
//! A finding names one of several addresses only if another one works, because its reader goes to
//! that server.

use std::net::IpAddr;

use probity_proto::text::shorten;
use probity_proto::v1::{Cause, LookFinding, LookStep, LookTry, Reason, Repeats};

use super::evidence::{Evidence, Try, summary};
use super::plan::{Question, SLOW_DNS, is_silent};
use super::usual::{Usual, addresses_of, peer_of};
use crate::kinds::icmp::RoutingLoop;
use crate::run::{Hop, RunResult};

/// An address is broken if it has failed this often, and never worked.
const BROKEN_AFTER: u32 = 4;
/// Tunnels carry at least this many bytes. A lower limit is a filter for large pings, which says
/// nothing about a connection.
const TUNNEL_BYTES_MIN: u32 = 1_200;
const NAMED_MAX: usize = 6;
const TEXT_CHARS_MAX: usize = 200;

/// What a diagnosis reads.
pub(super) struct Case<'a> {
    pub(super) run: &'a RunResult,
    pub(super) usual: Option<Usual>,
    pub(super) question: Option<&'a Question>,
    pub(super) repeats: Repeats,
    pub(super) evidence: &'a Evidence,
}

fn texts(addresses: impl IntoIterator<Item = IpAddr>) -> Vec<String> {
    let mut addresses = Vec::from_iter(addresses);
    // Probers agree on a cause only if they name the same subjects.
    addresses.sort_unstable();
    addresses.iter().take(NAMED_MAX).map(IpAddr::to_string).collect()
}

fn addresses<'a>(tries: impl Iterator<Item = &'a Try>) -> Vec<String> {
    texts(tries.filter_map(|tried| tried.address))
}

impl Case<'_> {
    pub(super) fn finding(&self) -> Option<LookFinding> {
        if self.run.reason != Reason::Good && self.run.trail.asks_to_stop() {
            let http_status = self.run.trail.http_status.into();
            // The probe's own credentials are wrong, which its reason says already.
            return (http_status != 401)
                .then(|| LookFinding { http_status, ..self.found(Cause::Blocked, Vec::new()) });
        }
        let of_names = self.question.filter(|_| !self.repeats.works());
        of_names
            .and_then(|question| self.of_names(question))
            .or_else(|| self.of_some_addresses())
            .or_else(|| self.persists().then(|| self.of_whole_target()).flatten())
            .or_else(|| self.of_share())
    }

    /// A finding that fails as the run did.
    fn found(&self, cause: Cause, subjects: Vec<String>) -> LookFinding {
        let name = self.question.map_or(&self.run.trail.host, |question| &question.name);
        LookFinding {
            cause: cause as i32,
            subjects,
            name: shorten(name, TEXT_CHARS_MAX),
            reason: self.run.reason as i32,
            http_status: self.run.http_status.into(),
            port: peer_of(self.run).map_or(0, |peer| peer.port().into()),
            is_target: self.question.is_some_and(|question| question.is_target),
            ..LookFinding::default()
        }
    }

    fn of_names(&self, question: &Question) -> Option<LookFinding> {
        let of_step = |step| self.evidence.of_step(step);
        let answers = |server: Option<IpAddr>| {
            let is_answer = |t: &Try| !matches!(t.reason, Reason::DnsTimeout | Reason::DnsError);
            let own = of_step(LookStep::Resolver).chain(of_step(LookStep::OtherName));
            own.filter(|tried| tried.address == server).any(is_answer)
        };
        let (alive, dead): (Vec<&Try>, Vec<&Try>) =
            of_step(LookStep::OtherName).partition(|tried| answers(tried.address));
        let is_refusal = matches!(self.run.reason, Reason::DnsNxdomain | Reason::DnsNoAddress);
        if !dead.is_empty() && !is_refusal {
            let others = addresses(alive.into_iter());
            let subjects = addresses(dead.into_iter());
            return Some(LookFinding { others, ..self.found(Cause::ResolverDown, subjects) });
        }
        let is_slow = |tried: &&Try| tried.is_good() && tried.duration > SLOW_DNS;
        let slow = of_step(LookStep::OtherName).filter(is_slow);
        let knows_name = of_step(LookStep::Resolver).any(Try::is_good);
        if let Some(first) = slow.clone().next().filter(|_| knows_name) {
            let duration_us = first.duration.as_micros() as u64;
            let found = self.found(Cause::ResolverSlow, addresses(slow));
            return Some(LookFinding { duration_us, ..found });
        }
        let asked = of_step(LookStep::Resolver).filter(|tried| answers(tried.address));
        let how = summary(asked.clone());
        let has_failed_alike = how.reason == self.run.reason as i32
            || [how.reason(), self.run.reason].iter().all(|reason| is_zone_failure(*reason));
        if how.good > 0 || how.failed == 0 || !has_failed_alike {
            return None;
        }
        self.of_zone(addresses(asked), how.reason(), question)
    }

    /// Judges a name for which the working DNS servers `resolvers` give no record.
    fn of_zone(&self, resolvers: Vec<String>, how: Reason, q: &Question) -> Option<LookFinding> {
        let of_zone = self.evidence.of_step(LookStep::ZoneServer);
        let with = |cause, subjects, others, reason: Reason| {
            Some(LookFinding { others, reason: reason as i32, ..self.found(cause, subjects) })
        };
        if let Some(end) = &self.evidence.alias_of {
            return with(Cause::NameGone, vec![shorten(end, TEXT_CHARS_MAX)], Vec::new(), how);
        }
        let have_it = addresses(of_zone.clone().filter(|tried| tried.is_good()));
        if !have_it.is_empty() {
            return with(Cause::ResolverFails, resolvers, have_it, how);
        }
        if matches!(how, Reason::DnsNxdomain | Reason::DnsNoAddress) {
            // An alias has no address in its own zone either.
            let agreeing = addresses(of_zone.filter(|tried| tried.reason == Reason::DnsNxdomain));
            return with(Cause::NameGone, Vec::new(), agreeing, how);
        }
        let is_broken = |tried: &Try| is_zone_failure(tried.reason);
        let zone = summary(of_zone.clone());
        if zone.failed > 0 && of_zone.clone().all(is_broken) {
            return with(Cause::ZoneFails, addresses(of_zone), resolvers, zone.reason());
        }
        // A refusal can be the server's own policy.
        let is_of_zone = !q.is_target && matches!(how, Reason::DnsServfail | Reason::DnsTimeout);
        with(Cause::ZoneFails, Vec::new(), resolvers, how).filter(|_| is_of_zone)
    }

    fn of_some_addresses(&self) -> Option<LookFinding> {
        let all = self.evidence.addresses.iter().map(|a| (*a, self.evidence.at(*a)));
        let tried = all.filter(|(_, tally)| tally.good + tally.failed > 0);
        let is_broken = |tally: &LookTry| tally.good == 0 && tally.failed >= BROKEN_AFTER;
        let (broken, others): (Vec<_>, Vec<_>) = tried.partition(|(_, tally)| is_broken(tally));
        // Another address may have a random failure, but no share of failures.
        let works = |tally: &LookTry| tally.good >= 3 && tally.failed <= 1 + tally.good / 10;
        let (first, how) = broken.first()?;
        if others.is_empty() || !others.iter().all(|(_, tally)| works(tally)) {
            return None;
        }
        let is_family = broken.iter().all(|(address, _)| address.is_ipv4() == first.is_ipv4())
            && others.iter().all(|(address, _)| address.is_ipv4() != first.is_ipv4());
        let cause = if is_family { Cause::OneFamily } else { Cause::SomeAddresses };
        Some(LookFinding {
            others: texts(others.iter().map(|(address, _)| *address)),
            reason: how.reason,
            http_status: how.http_status,
            ..self.found(cause, texts(broken.iter().map(|(address, _)| *address)))
        })
    }

    /// Whether no try of the target has worked, and most have failed as the run did. A run that may
    /// not be repeated has only its own word.
    fn persists(&self) -> bool {
        let steps = [LookStep::Request, LookStep::Address, LookStep::Connection];
        let all = summary(self.evidence.tries.iter().filter(|tried| steps.contains(&tried.step)));
        self.run.reason != Reason::Good
            && all.good == 0
            && (all.failed == 0 || self.is_like_run(all.reason()))
    }

    /// Routers ration their errors, so one fault of the path fails some tries with an error and
    /// others with no answer.
    fn is_like_run(&self, reason: Reason) -> bool {
        reason == self.run.reason || is_silent(reason) && is_silent(self.run.reason)
    }

    fn of_whole_target(&self) -> Option<LookFinding> {
        let (run, all) = (self.run, &self.evidence.addresses);
        let changed = |test: fn(&Usual, &RunResult) -> bool| self.usual.filter(|u| test(u, run));
        let usual_us = self.usual.map_or(0, |usual| usual.duration_us.into());
        let is_alike = |address: &IpAddr| {
            let tally = self.evidence.at(*address);
            self.is_like_run(tally.reason()) && tally.http_status == u32::from(run.http_status)
        };
        let are_alike = !all.is_empty() && all.iter().take(NAMED_MAX).all(is_alike);
        let everywhere = |cause| self.found(cause, texts(all.iter().copied()));
        let is_redirect = (300..400).contains(&run.trail.http_status) && self.usual.is_none();
        if changed(Usual::has_other_redirect).is_some()
            || is_redirect && !run.trail.redirect.is_empty()
        {
            let subjects = vec![shorten(&run.trail.redirect, TEXT_CHARS_MAX)];
            return Some(LookFinding { usual_us, ..self.found(Cause::Redirect, subjects) });
        }
        // If the former address fails too, the change is not the cause.
        if let Some(former) =
            self.evidence.former.as_ref().filter(|t| t.is_good() && !all.is_empty())
        {
            let others = texts(former.address);
            return Some(LookFinding { others, ..everywhere(Cause::AddressChanged) });
        }
        if run.reason == Reason::ConnectRefused {
            return are_alike.then(|| everywhere(Cause::PortClosed));
        }
        if let Some(found) = self.of_sizes() {
            return Some(found);
        }
        if is_silent(run.reason) {
            if all.len() > 1 && !are_alike {
                return None;
            }
            return match self.evidence.last_hop() {
                Some(hop) => self.of_path(hop),
                None => are_alike.then(|| everywhere(Cause::NoAnswer)),
            };
        }
        let is_of_certificate = run.reason.label().starts_with("tls_")
            && !matches!(run.reason, Reason::TlsTimeout | Reason::TlsHandshake);
        if is_of_certificate && changed(Usual::has_other_certificate).is_some() {
            // The look knows only the certificate that the run has seen.
            let subjects = match addresses_of(run) {
                [] | [_] => texts([peer_of(run)?.ip()]),
                [..] => vec![shorten(&run.trail.host, TEXT_CHARS_MAX)],
            };
            return Some(self.found(Cause::CertificateChanged, subjects));
        }
        if let Some(duration_us) = self.connect_us_of_slow_answer() {
            let found = self.found(Cause::SlowApplication, Vec::new());
            return Some(LookFinding { duration_us, usual_us, ..found });
        }
        if changed(Usual::has_other_server).is_some() {
            return Some(self.found(Cause::ServerChanged, vec![run.trail.server_text()]));
        }
        (are_alike && all.len() > 1).then(|| everywhere(Cause::AllAddresses))
    }

    fn of_sizes(&self) -> Option<LookFinding> {
        let (peer, packet_bytes) = (peer_of(self.run)?, self.evidence.largest_packet_bytes?);
        if self.run.trail.tcp_packet_bytes.is_some_and(|own| own <= packet_bytes) {
            return None;
        }
        let found = self.found(Cause::PacketsTooLarge, texts([peer.ip()]));
        let is_ping = peer.port() == 0;
        (is_ping || packet_bytes >= TUNNEL_BYTES_MIN)
            .then_some(LookFinding { packet_bytes, ..found })
    }

    /// The path is that to the run's address, and `hop` its last one that has answered. The other
    /// addresses are silent too.
    fn of_path(&self, hop: &Hop) -> Option<LookFinding> {
        let peer = peer_of(self.run)?;
        let subjects = match self.evidence.addresses.as_slice() {
            [] | [_] => texts([peer.ip()]),
            all => texts(all.iter().copied()),
        };
        if hop.hosts.contains(&peer.ip()) {
            return (peer.port() != 0).then(|| self.found(Cause::PortFiltered, subjects));
        }
        if let Some(RoutingLoop { first_hop, routers }) = RoutingLoop::of(&self.evidence.path) {
            let found = self.found(Cause::RoutingLoop, subjects);
            return Some(LookFinding { others: texts(routers), hop: first_hop, ..found });
        }
        let others = texts(hop.hosts.first().copied());
        Some(LookFinding { others, hop: hop.ttl, ..self.found(Cause::PathEnds, subjects) })
    }

    /// The time to connect, if the run has spent nearly all its time waiting for the answer.
    fn connect_us_of_slow_answer(&self) -> Option<u64> {
        use Reason::{ResponseTimeout, TooSlow, TransferTimeout};
        let sum_us = |names: &[&str]| -> u64 {
            let phases = self.run.phases.iter().filter(|phase| names.contains(&phase.name));
            phases.map(|phase| phase.duration_us).sum()
        };
        let waited_us = sum_us(&["first_byte", "transfer"]);
        let connect_us = sum_us(&["connect", "tls"]);
        let is_slow = matches!(self.run.reason, ResponseTimeout | TransferTimeout | TooSlow)
            && waited_us > self.run.duration.as_micros() as u64 / 4 * 3;
        (is_slow && connect_us > 0).then_some(connect_us)
    }

    fn of_share(&self) -> Option<LookFinding> {
        let repeats: Vec<&Try> = self.evidence.of_step(LookStep::Request).collect();
        // One streak is the start or the end of an outage.
        let streaks = repeats.chunk_by(|a, b| a.has_failed() == b.has_failed());
        let failures = streaks.filter(|streak| streak[0].has_failed()).count();
        if !self.repeats.fails_partly() || failures < 2 {
            return None;
        }
        let how = summary(repeats.into_iter());
        // The sentence counts the repeats that failed as a run did, so these must be most.
        if 2 * self.repeats.failed <= how.failed {
            return None;
        }
        let all = self.evidence.addresses.iter().copied();
        let failing = texts(all.filter(|address| self.evidence.at(*address).failed > 0));
        let found = self.found(Cause::Share, failing);
        Some(LookFinding { reason: how.reason, http_status: how.http_status, ..found })
    }
}

/// Whether a DNS server has given no usable answer, not even that the name does not exist.
fn is_zone_failure(reason: Reason) -> bool {
    use Reason::{DnsError, DnsRefused, DnsServfail, DnsTimeout};
    matches!(reason, DnsTimeout | DnsServfail | DnsRefused | DnsError)
}
