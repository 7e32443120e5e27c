//! Reads the parameter `target` in the spellings that blackbox_exporter accepts.

use probity_resources::blackbox::{Ip, Prober, host_and_port};
use tokio::io::AsyncReadExt;

/// Limit for the part of `/etc/services` that is read. The file of Red Hat has 700 kB.
const SERVICES_BYTES_MAX: u64 = 2 << 20;
/// The services that Go knows without `/etc/services`, in the format of that file.
const BUILT_IN_SERVICES: &str = "ftp 21/tcp\nssh 22/tcp\ntelnet 23/tcp\nsmtp 25/tcp\n\
    domain 53/udp\ngopher 70/tcp\nhttp 80/tcp\npop3 110/tcp\nimap2 143/tcp\nimap3 220/tcp\n\
    https 443/tcp\nsubmissions 465/tcp\nftps 990/tcp\nimaps 993/tcp\npop3s 995/tcp";

/// Decodes a target that the client has percent-encoded twice, such as `http%3A%2F%2Fshop`. A
/// target with a plain `:` or `/` stays unchanged, including its `+` and `%2F`.
pub(super) fn decoded(given: &str) -> String {
    if given.contains([':', '/']) {
        return given.to_owned();
    }
    percent_encoding::percent_decode_str(given).decode_utf8_lossy().into_owned()
}

pub(super) fn without_brackets(host: &str) -> Option<&str> {
    host.strip_circumfix('[', ']')
}

/// Splits `host:port` as Go does: the port is any text, and a host with a colon needs brackets.
pub(super) fn split_port(target: &str) -> Option<(&str, &str)> {
    let (host, port) = target.rsplit_once(':')?;
    (without_brackets(host).is_some() || !host.contains([':', '['])).then_some((host, port))
}

/// The host that blackbox_exporter looks up before it uses the port and the rest of the module.
pub(super) fn host<'t>(prober: &Prober, target: &'t str) -> Option<(&'t str, Ip)> {
    match prober {
        Prober::Http(module) if module.skip_resolve_phase_with_proxy => None,
        Prober::Http(module) => {
            let both = host_and_port(target);
            let split = both.rsplit_once(':').filter(|_| !both.ends_with(']'));
            let (host, port) = split.unwrap_or((both, ""));
            let is_valid = port.bytes().all(|byte| byte.is_ascii_digit())
                && !without_brackets(host).unwrap_or(host).contains([' ', '[', '{']);
            is_valid.then_some((host, module.ip))
        }
        Prober::Tcp(module) => Some((split_port(target)?.0, module.ip)),
        Prober::Dns(module) => {
            Some((split_port(target).map_or(target, |(host, _)| host), module.ip))
        }
        Prober::Icmp(module) => Some((target, module.ip)),
        Prober::Grpc(_) | Prober::Unix(_) | Prober::Websocket(_) => None,
    }
}

/// Replaces the name of a service by its port, as in `mail:smtp`.
pub(super) async fn with_port_number(target: &str) -> String {
    let is_name = |port: &str| port.starts_with(|c: char| c.is_ascii_alphabetic());
    let split = split_port(target).filter(|(_, port)| is_name(port));
    let Some((host, service)) = split else { return target.to_owned() };
    let mut services = Vec::new();
    if let Ok(file) = tokio::fs::File::open("/etc/services").await {
        // Without the file, only the built-in services are known.
        let _ = file.take(SERVICES_BYTES_MAX).read_to_end(&mut services).await;
    }
    port_of(service, &String::from_utf8_lossy(&services))
        .or_else(|| port_of(service, BUILT_IN_SERVICES))
        .map_or_else(|| target.to_owned(), |port| format!("{host}:{port}"))
}

fn port_of(service: &str, services: &str) -> Option<u16> {
    services.lines().find_map(|line| {
        let mut words = line.split('#').next()?.split_whitespace();
        let (name, (port, protocol)) = (words.next()?, words.next()?.split_once('/')?);
        let is_named = words.chain([name]).any(|name| name.eq_ignore_ascii_case(service));
        port.parse().ok().filter(|_| is_named && matches!(protocol, "tcp" | "udp"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_doubly_encoded_target_is_decoded() {
        for (given, wanted) in [
            ("a+b", "a+b"),
            ("http://x/a%20b", "http://x/a%20b"),
            ("http%3A%2F%2Fx%2Fa%20b", "http://x/a b"),
            ("https%3a%2f%2fx%2", "https://x%2"),
            ("db%3A5432", "db:5432"),
            ("fe80::1%10", "fe80::1%10"),
        ] {
            assert_eq!(decoded(given), wanted);
        }
    }

    #[tokio::test]
    async fn port_can_be_the_name_of_a_service() {
        assert_eq!(port_of("WWW", "# www 1/tcp\nhttp\t80/tcp www # web"), Some(80));
        for (target, address) in
            [("mail:smtp", "mail:25"), ("[::1]:ssh", "[::1]:22"), ("::a", "::a"), ("a:zz", "a:zz")]
        {
            assert_eq!(with_port_number(target).await, address);
        }
    }
}
