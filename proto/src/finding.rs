//! Words for the finding of a second look, which pages and `probity probe` share.
//!
//! A sentence says only what the look saw. It names no culprit that it could not see: behind a
//! silent port can be a firewall or a full queue, and behind a late answer a server or a path.

use crate::times::measured;
use crate::v1::{Cause, LookFinding, LookStep, LookTry, Reason, Repeats, SecondLook};

impl Cause {
    /// The word in the API and in traces, such as `port_closed`.
    pub fn label(self) -> String {
        self.as_str_name().trim_start_matches("CAUSE_").to_ascii_lowercase()
    }
}

impl LookStep {
    /// The words in a table of tries.
    pub fn label(self) -> &'static str {
        match self {
            LookStep::Request => "same request",
            LookStep::Address => "one address",
            LookStep::Connection => "connection",
            LookStep::Resolver => "DNS server",
            LookStep::OtherName => "another name",
            LookStep::ZoneServer => "zone's server",
            LookStep::Path => "path",
        }
    }
}

impl LookTry {
    /// The most common failure, such as `status 502`.
    pub fn failure_text(&self) -> Option<String> {
        (self.failed > 0).then(|| failure_text(self.reason(), self.http_status))
    }
}

impl LookFinding {
    /// The part that fails, if several checks can share it. Outages with equal values have one
    /// cause. An answer such as 502 is not shared: one proxy can have many applications behind it.
    pub fn shared_part(&self) -> Option<(Cause, &[String], u32)> {
        let cause = self.cause();
        let is_silent = matches!(self.reason(), Reason::ConnectRefused | Reason::ConnectTimeout);
        let (parts, port) = match cause {
            Cause::ResolverDown | Cause::ResolverSlow | Cause::ZoneFails => (&self.subjects, 0),
            Cause::PortClosed | Cause::PortFiltered | Cause::NoAnswer | Cause::PathEnds => {
                (&self.subjects, self.port)
            }
            Cause::RoutingLoop => (&self.others, 0),
            Cause::PacketsTooLarge => (&self.subjects, 0),
            Cause::SomeAddresses | Cause::OneFamily if is_silent => (&self.subjects, self.port),
            Cause::Unknown
            | Cause::ResolverFails
            | Cause::NameGone
            | Cause::AddressChanged
            | Cause::SomeAddresses
            | Cause::OneFamily
            | Cause::AllAddresses
            | Cause::Share
            | Cause::SlowApplication
            | Cause::Redirect
            | Cause::Blocked
            | Cause::CertificateChanged
            | Cause::ServerChanged => return None,
        };
        (!parts.is_empty()).then_some((cause, parts, port))
    }
}

impl SecondLook {
    /// Whether the look has only found that some of its repeats fail.
    pub fn finds_share(&self) -> bool {
        self.finding.as_ref().is_some_and(|found| found.cause() == Cause::Share)
    }

    /// Says what the look has found. The text can repeat what a target sent.
    pub fn sentence(&self) -> Option<String> {
        let found = self.finding.as_ref()?;
        let (subjects, others, name) = (list(&found.subjects), list(&found.others), &found.name);
        let (how, port) = (failure_text(found.reason(), found.http_status), found.port);
        let s = verb_ending(&found.subjects);
        Some(match found.cause() {
            Cause::Unknown => return None,
            Cause::ResolverDown | Cause::ResolverSlow | Cause::ResolverFails => resolver(found),
            Cause::ZoneFails if found.subjects.is_empty() => {
                format!("DNS at {others} is reachable, and the lookup of {name} fails ({how}).")
            }
            Cause::ZoneFails => {
                format!("The lookup of {name} also fails in its own zone, at {subjects} ({how}).")
            }
            Cause::NameGone => name_gone(found),
            Cause::AddressChanged => format!(
                "{name} now points to {subjects}, which fail{s} ({how}). The last good run used \
                 {others}."
            ),
            Cause::SomeAddresses => {
                let work = verb_ending(&found.others);
                format!("Only {subjects} fail{s} ({how}). {others} work{work}.")
            }
            Cause::OneFamily => {
                let is_v6 = found.subjects.iter().any(|address| address.contains(':'));
                let (bad, good) = if is_v6 { ("IPv6", "IPv4") } else { ("IPv4", "IPv6") };
                format!("Only {bad} fails, at {subjects} ({how}). {good} works.")
            }
            Cause::AllAddresses => format!("{subjects} all fail alike ({how})."),
            Cause::PortClosed => format!("{subjects} refuse{s} connections to port {port}."),
            Cause::PortFiltered => {
                let host = if found.subjects.len() == 1 { "the" } else { "at least one" };
                format!(
                    "Port {port} of {subjects} does not respond, and {host} host responds to pings."
                )
            }
            Cause::PathEnds => path_ends(found),
            Cause::RoutingLoop => format!(
                "Packets to {subjects} circle in a routing loop from hop {} on, through {others}.",
                found.hop
            ),
            Cause::PacketsTooLarge => format!(
                "Packets of more than {} bytes are lost on the way to or from {subjects}, and no \
                 router reports it. Smaller ones arrive.",
                found.packet_bytes
            ),
            Cause::NoAnswer => format!("No response comes from {subjects}."),
            Cause::Share => share(found, self.repeats.unwrap_or_default()),
            Cause::SlowApplication => slow_application(found),
            Cause::Redirect if found.usual_us == 0 => {
                format!("The server redirects to {subjects}.")
            }
            Cause::Redirect => {
                format!("The server now redirects to {subjects}. In the last good run it did not.")
            }
            Cause::Blocked => blocked(found.http_status),
            Cause::CertificateChanged => {
                format!("{subjects} has another certificate than in the last good run ({how}).")
            }
            Cause::ServerChanged => {
                format!("The response comes from \"{subjects}\", and did not in the last good run.")
            }
        })
    }
}

/// A look traces the path to only one address.
fn path_ends(found: &LookFinding) -> String {
    let (subjects, router, hop) = (list(&found.subjects), list(&found.others), found.hop);
    let (verb, way) = match found.subjects.len() {
        1 => ("does", "the way"),
        _ => ("do", "the way to one of them"),
    };
    format!(
        "{subjects} {verb} not respond. The last router on {way} that does is {router}, at hop \
         {hop}."
    )
}

fn name_gone(found: &LookFinding) -> String {
    let name = &found.name;
    match found.subjects.first() {
        Some(end) => format!("{name} is an alias of {end}, for which the lookup finds nothing."),
        None if found.others.is_empty() => format!("The lookup of {name} finds nothing."),
        None => format!("The lookup of {name} finds nothing, not even at its zone's own servers."),
    }
}

fn resolver(found: &LookFinding) -> String {
    let (subjects, others, name) = (list(&found.subjects), list(&found.others), &found.name);
    let whose = if found.is_target { "The" } else { "The prober's own" };
    let (noun, s) = match found.subjects.len() {
        1 => ("DNS server", "s"),
        _ => ("DNS servers", ""),
    };
    let servers = format!("{whose} {noun} {subjects}");
    if found.cause() == Cause::ResolverSlow {
        return format!("{servers} need{s} {} for another name too.", time(found.duration_us));
    }
    if found.cause() == Cause::ResolverFails {
        let how = failure_text(found.reason(), 0);
        return format!("{servers} fail{s} for {name} ({how}), but its zone's servers have it.");
    }
    let rest = match found.others.len() {
        0 => String::new(),
        _ => format!(" {others} answer{}.", verb_ending(&found.others)),
    };
    format!("{servers} give{s} no answer, for other names either.{rest}")
}

fn share(found: &LookFinding, Repeats { good, failed }: Repeats) -> String {
    let how = failure_text(found.reason(), found.http_status);
    let place = match found.subjects.len() {
        0 | 1 => String::new(),
        _ => format!(", at {}", list(&found.subjects)),
    };
    format!("{failed} of {} repeated requests failed ({how}){place}.", good.saturating_add(failed))
}

fn slow_application(found: &LookFinding) -> String {
    let then = match found.reason() {
        Reason::TooSlow => "the response arrives slowly",
        Reason::TransferTimeout => "only a part of the response arrives in time",
        _ => "no response arrives in time",
    };
    let usual = match found.usual_us {
        0 => String::new(),
        usual_us => format!(" The last good run took {}.", time(usual_us)),
    };
    format!("The connection opens in {}, and then {then}.{usual}", time(found.duration_us))
}

/// The prober cannot see whether only it gets this answer.
fn blocked(http_status: u32) -> String {
    let what = match http_status {
        403 => "\"forbidden\"",
        429 => "\"too many requests\"",
        503 => "\"unavailable, try again later\"",
        _ => "\"try again later\"",
    };
    format!("The server returns {what}. Users may get the same response.")
}

fn time(us: u64) -> String {
    measured(us as f64 / 1e6)
}

fn failure_text(reason: Reason, http_status: u32) -> String {
    match http_status {
        0 => reason.label(),
        status => format!("status {status}"),
    }
}

/// The ending of a verb whose subject is `all`.
fn verb_ending(all: &[String]) -> &'static str {
    if all.len() == 1 { "s" } else { "" }
}

/// Joins texts: `a, b and c`.
pub fn list(all: &[String]) -> String {
    match all {
        [] => String::new(),
        [only] => only.clone(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}
