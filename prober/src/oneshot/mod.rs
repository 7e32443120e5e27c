//! Converts a target of `probity probe`, as typed on the command line, into a check. Flags that the
//! target's kind does not support are rejected. The command is more tolerant than a Probe in two
//! ways, so this module also tells when a Probe would judge a run differently.

pub(crate) mod look;
mod probe_options;
mod target_arg;

use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;
use probity_resources::{BODY_BYTES_DEFAULT, DECOMPRESSED_BYTES_DEFAULT, target_url};

use crate::kinds::http::url;
use crate::run::RunResult;
pub use probe_options::ProbeOptions;

/// Parses a target: `https://host/path`, `host` (https), `host:port` (tcp), `tcp://host:port`,
/// `tls://host:port`, `udp://host:port`, `dns://server/name?type=AAAA`, `ping://host`,
/// `grpc://host:port/service` or `ws://host/path`. Options follow after `?` (for WebSockets after
/// `#`) and have the same names as in resources.
pub fn parse_target(target: &str, options: &ProbeOptions) -> Result<CheckSpec, String> {
    let (scheme, rest) = target_url::split(target)?;
    let kind = match scheme {
        "http" | "https" => http(&format!("{scheme}://{rest}"), options)?,
        "tcp" if !rest.contains('?') => {
            let (send, expect) = &options.exchange;
            Kind::Tcp(TcpCheck {
                address: with_port(target, rest, None)?,
                tls: (options.tcp_tls || !options.starttls.is_empty())
                    .then(|| Box::new(options.tls.clone())),
                starttls: options.starttls.clone(),
                send: send.clone().into_bytes(),
                expect: expect.clone(),
                ..TcpCheck::default()
            })
        }
        "tls" => Kind::Tls(TlsCheck {
            address: with_port(target, rest, Some(443))?,
            options: Some(Box::new(options.tls.clone())),
            default_days_chosen: true,
            starttls: options.starttls.clone(),
        }),
        _ => target_arg::parse_kind(scheme, rest, options)?,
    };
    check_flags(target, scheme, &kind, options)?;
    Ok(CheckSpec {
        timeout_us: options.timeout_us,
        retries: options.retries,
        kind: Some(CheckKind { kind: Some(kind) }),
        net: Some(Box::new(options.net.clone())),
        invert: options.invert,
        limits: options.limits.clone(),
        fail_on: options.fail_on.clone(),
        second_look: options.second_look as i32,
        ..CheckSpec::default()
    })
}

/// Rejects flags that the kind of target does not support. Ignoring them silently would make a
/// check look stricter than it is.
fn check_flags(
    target: &str,
    scheme: &str,
    kind: &Kind,
    options: &ProbeOptions,
) -> Result<(), String> {
    let used = &options.http_flags;
    if !used.is_empty() && !matches!(kind, Kind::Http(_)) {
        return Err(format!(
            "{} cannot be used with {target:?}: only HTTP targets support this",
            used.join(", ")
        ));
    }
    let (send, expect) = &options.exchange;
    let given = [("--send", send), ("--expect", expect)].into_iter();
    let used: Vec<_> = given.filter(|(_, text)| !text.is_empty()).map(|(flag, _)| flag).collect();
    if !used.is_empty() && !kind.probe_kind().facts().has_send_and_expect {
        let hint = if matches!(kind, Kind::Http(_)) {
            "use --data, --expect-body or --expect-match for HTTP"
        } else {
            "only tcp, udp and ws targets support this"
        };
        return Err(format!("{} cannot be used with {target:?}: {hint}", used.join(", ")));
    }
    let used = &options.tls_flags;
    if !used.is_empty() && !kind.description().tls_use().takes_flags {
        let hint = if scheme == "tcp" { "; add --tls or --starttls" } else { "" };
        return Err(format!(
            "{} cannot be used with {target:?}: the target does not use TLS{hint}",
            used.join(", ")
        ));
    }
    Ok(())
}

fn http(url: &str, options: &ProbeOptions) -> Result<Kind, String> {
    url::parse_http(url)?;
    // A body that nothing reads has the same limits as in a Probe.
    let factor = if options.body.is_empty() { 1 } else { 10 };
    let request = options.http.clone();
    let status = if options.status.is_empty() {
        vec![StatusRange { from: 200, to: 399 }]
    } else {
        options.status.clone()
    };
    Ok(Kind::Http(HttpCheck {
        url: url.to_owned(),
        method: if request.method.is_empty() { "GET".to_owned() } else { request.method },
        expect: Some(HttpExpect {
            status,
            body: options.body.clone(),
            headers: options.headers.clone(),
            ..HttpExpect::default()
        }),
        tls: Some(Box::new(options.tls.clone())),
        max_body_bytes: factor * BODY_BYTES_DEFAULT,
        max_decompressed_bytes: factor * DECOMPRESSED_BYTES_DEFAULT,
        ..request
    }))
}

/// What a Probe would say about a run that the command calls good.
#[derive(Debug, PartialEq, Eq)]
pub struct ProbeVerdict {
    /// Why the Probe's run would be bad.
    pub reason: Reason,
    /// The message of that run.
    pub message: String,
    /// Which field makes the Probe agree with the command.
    pub hint: String,
}

/// Returns the verdict of a Probe with the same options, if that differs from the command's.
/// `has_status_flag` says whether the user has chosen the expected statuses.
pub fn verdict_of_probe(
    check: &CheckSpec,
    has_status_flag: bool,
    result: &RunResult,
) -> Option<ProbeVerdict> {
    let Some(Kind::Http(http)) = &check.kind.as_ref()?.kind else { return None };
    if result.reason != Reason::Good || check.invert {
        return None;
    }
    let number = |name: &str| -> Option<u64> {
        result.facts.iter().find(|(known, _)| *known == name)?.1.parse().ok()
    };
    let status = number("http.response.status_code")?;
    if status >= 300 && !has_status_flag {
        let follow = if http.follow_redirects == 0 { "http.followRedirects, or " } else { "" };
        return Some(ProbeVerdict {
            reason: Reason::StatusMismatch,
            message: format!("status {status}, want 200-299"),
            hint: format!("set {follow}http.expect.status: [{status}]"),
        });
    }
    if http.expect.as_ref()?.body.is_empty() {
        return None;
    }
    let too_large = |fact, max, reason, field: &str| {
        let size = number(fact).filter(|size| *size > max)?;
        Some(ProbeVerdict {
            reason,
            message: format!("the body has {size} bytes, want at most {max}"),
            hint: format!("set http.{field}: {}MiB", size.div_ceil(1 << 20)),
        })
    };
    too_large("http.response.body.size", BODY_BYTES_DEFAULT, Reason::BodyTooLarge, "maxBodyBytes")
        .or_else(|| {
            let (max, reason) = (DECOMPRESSED_BYTES_DEFAULT, Reason::DecompressedTooLarge);
            too_large("http.response.decoded.size", max, reason, "maxDecompressedBytes")
        })
}

fn with_port(target: &str, rest: &str, default: Option<u16>) -> Result<String, String> {
    let port = rest
        .rsplit_once(':')
        .filter(|(host, _)| !host.is_empty() && !host.ends_with(':'))
        .and_then(|(_, p)| p.parse::<u16>().ok());
    match (port, default) {
        (Some(_), _) => Ok(rest.to_owned()),
        (None, Some(port)) => Ok(format!("{rest}:{port}")),
        (None, None) => Err(format!("{target:?} has no port: expected tcp://host:port")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use probity_proto::lower::describe;

    #[test]
    fn tls_flags_apply_to_tls_from_the_options_of_a_target() {
        let tls = TlsOptions { min_days: 3, ..TlsOptions::default() };
        let options = ProbeOptions { tls, ..ProbeOptions::default() };
        for target in ["tcp://a.test:1?tls", "postgres://a.test?starttls=postgres"] {
            let check = parse_target(target, &options).expect(target);

            let kind = check.kind.and_then(|kind| kind.kind).expect("a kind");
            assert_eq!(kind.description().tls_use().options.map(|tls| tls.min_days), Some(3));
        }
    }

    #[test]
    fn targets_are_parsed_as_people_type_them() {
        let cases = [
            ("example.com", ("http", "https://example.com")),
            ("example.com:443", ("tcp", "example.com:443")),
            ("http://example.com/x", ("http", "http://example.com/x")),
            ("HTTP://münchen.test/a b", ("http", "http://münchen.test/a b")),
            ("example.com/?next=http://x", ("http", "https://example.com/?next=http://x")),
            ("dns://127.0.0.1:53/shop?type=aaaa", ("dns", "127.0.0.1:53 AAAA shop")),
            ("ping://10.0.0.1", ("icmp", "10.0.0.1")),
            ("tls://example.com", ("tls", "example.com:443")),
            ("tls://mail.example.com:25", ("tls", "mail.example.com:25")),
        ];
        for (target, (kind, text)) in cases {
            let spec = parse_target(target, &ProbeOptions::default()).expect(target);
            assert_eq!(describe(&spec.kind.expect("a kind")), (kind, text.to_owned()));
        }
        for wrong in
            ["", "ftp://x", "tcp://host", "dns://server", "https://", "a b", "http://h:99999"]
        {
            assert!(parse_target(wrong, &ProbeOptions::default()).is_err(), "{wrong}");
        }
    }
}
