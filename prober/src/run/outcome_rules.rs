//! Two options that can change the outcome of any kind of probe. With `invert`, a run is good if
//! the target is unreachable. A phase limit makes a run bad if one phase, such as connecting, takes
//! too long.

use std::time::Duration;

use probity_proto::units::format_duration;
use probity_proto::v1::{PhaseLimit, Reason};
use probity_session::Phase;

use super::Failure;

/// Applies the `invert` option, which demands that the target is unreachable. If the option is set,
/// the outcome changes as follows:
///
/// - The target was unreachable: the run is good.
/// - The target was reached: the run is bad. This includes failures after connecting, such as an
///   untrusted certificate.
/// - The failure says nothing about reachability: the failure is kept. For example, the name did
///   not resolve, or the prober was overloaded.
///
/// `datagrams` is true for a UDP probe, where a response time-out means unreachable. `answered` is
/// true if a DNS server sent any answer, even an error. That server was then reached.
pub(crate) fn apply_invert(
    invert: bool,
    peer: &str,
    datagrams: bool,
    answered: bool,
    outcome: Result<(), Failure>,
) -> Result<(), Failure> {
    if !invert {
        return outcome;
    }
    let Err(failure) = outcome else {
        return Err(Failure::new(
            Reason::Reachable,
            format!("{peer} is reachable, but must not be"),
        ));
    };
    match failure.reason {
        Reason::ConnectTimeout
        | Reason::ConnectRefused
        | Reason::ConnectUnreachable
        | Reason::IcmpNoReply
        | Reason::IcmpUnreachable => Ok(()),
        Reason::ResponseTimeout if datagrams => Ok(()),
        // The run failed on this host, before it reached the target.
        reason if reason as i32 >= 100 => Err(failure),
        Reason::DnsTimeout
        | Reason::DnsNxdomain
        | Reason::DnsServfail
        | Reason::DnsRefused
        | Reason::DnsError
        | Reason::DnsNoAddress
            if !answered =>
        {
            Err(failure)
        }
        // A router, a proxy or a token server was reached, not the target.
        Reason::ConnectError | Reason::IcmpTtlExceeded | Reason::ProxyError | Reason::AuthError => {
            Err(failure)
        }
        // Any other failure shows that the target answered.
        _ => Err(Failure::new(
            Reason::Reachable,
            format!("{peer} is reachable, but must not be: {}", failure.message),
        )),
    }
}

/// Checks the limits on phases. Phases with the same name are added up, because a phase can occur
/// several times, for example after a redirect.
pub(crate) fn check_phase_limits(
    limits: &[PhaseLimit],
    duration: Duration,
    phases: &[Phase],
) -> Result<(), Failure> {
    for limit in limits {
        let us = match limit.phase.as_str() {
            "total" => duration.as_micros() as u64,
            name => phases.iter().filter(|p| p.name == name).map(|p| p.duration_us).sum(),
        };
        if us > limit.max_us {
            let message = format!(
                "{} took {}, want at most {}",
                limit.phase,
                format_duration(us),
                format_duration(limit.max_us)
            );
            return Err(Failure::new(Reason::TooSlow, message));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reason(outcome: Result<(), Failure>) -> Reason {
        outcome.err().map_or(Reason::Good, |f| f.reason)
    }

    #[test]
    fn inverted_probe_is_good_if_the_target_is_unreachable() {
        for (found, inverted_to) in [
            (Reason::Good, Reason::Reachable),
            (Reason::ConnectTimeout, Reason::Good),
            (Reason::ProxyError, Reason::ProxyError),
            (Reason::AuthError, Reason::AuthError),
            (Reason::ConnectRefused, Reason::Good),
            (Reason::ConnectUnreachable, Reason::Good),
            (Reason::IcmpNoReply, Reason::Good),
            (Reason::DnsTimeout, Reason::DnsTimeout),
            (Reason::NoPermission, Reason::NoPermission),
            (Reason::StatusMismatch, Reason::Reachable),
            (Reason::TlsUntrusted, Reason::Reachable),
            (Reason::ConnectionReset, Reason::Reachable),
        ] {
            let outcome =
                || if found == Reason::Good { Ok(()) } else { Err(Failure::new(found, "")) };
            assert_eq!(
                reason(apply_invert(true, "h", false, false, outcome())),
                inverted_to,
                "{found:?}"
            );
            assert_eq!(reason(apply_invert(false, "h", true, true, outcome())), found);
        }
    }

    #[test]
    fn silence_inverts_to_good_for_datagrams_only() {
        let found = |datagrams, answered, reason| {
            super::tests::reason(apply_invert(
                true,
                "h",
                datagrams,
                answered,
                Err(Failure::new(reason, "")),
            ))
        };
        assert_eq!(found(true, false, Reason::ResponseTimeout), Reason::Good);
        assert_eq!(
            found(false, false, Reason::ResponseTimeout),
            Reason::Reachable,
            "a connection shows that the target was reached"
        );
        assert_eq!(
            found(true, true, Reason::DnsRefused),
            Reason::Reachable,
            "the refusal comes from the target"
        );
        assert_eq!(
            found(true, false, Reason::DnsRefused),
            Reason::DnsRefused,
            "the refusal comes from the resolver"
        );
        assert_eq!(found(true, false, Reason::ExpectMismatch), Reason::Reachable);
    }

    #[test]
    fn limit_applies_to_the_sum_of_phases_with_the_same_name() {
        let phase = |name, duration_us| Phase { name, start_us: 0, duration_us };
        let phases = [phase("connect", 30), phase("tls", 50), phase("connect", 30)];
        let limit = |name: &str, max_us| vec![PhaseLimit { phase: name.to_owned(), max_us }];
        let check = |l: Vec<PhaseLimit>| {
            reason(check_phase_limits(&l, Duration::from_micros(110), &phases))
        };
        assert_eq!(check(limit("connect", 60)), Reason::Good);
        assert_eq!(check(limit("connect", 59)), Reason::TooSlow);
        assert_eq!(check(limit("total", 109)), Reason::TooSlow);
        assert_eq!(check(limit("transfer", 1)), Reason::Good);
    }
}
