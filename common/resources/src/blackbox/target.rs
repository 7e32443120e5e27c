//! Completes a target with the scheme and the port that blackbox_exporter assumes.

use std::net::Ipv6Addr;

fn without_scheme(target: &str) -> Option<&str> {
    let (scheme, rest) = target.split_once("://")?;
    ["http", "https"].iter().any(|known| known.eq_ignore_ascii_case(scheme)).then_some(rest)
}

/// The URL of an HTTP target. The default scheme is `http`, but HTTP/3 always uses `https`.
pub fn http_url(target: &str, is_http3: bool) -> String {
    match without_scheme(target) {
        rest if is_http3 => format!("https://{}", rest.unwrap_or(target)),
        Some(_) => target.to_owned(),
        None => format!("http://{target}"),
    }
}

/// The host of a URL, with its port if it has one. The scheme can be missing.
pub fn host_and_port(url: &str) -> &str {
    let rest = without_scheme(url).unwrap_or(url);
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    authority.rsplit('@').next().unwrap_or_default()
}

/// The `host:port` of a gRPC target, which can be a URL and can lack its port.
pub fn grpc_address(target: &str, has_tls: bool) -> String {
    let host = host_and_port(target);
    let port = if has_tls { 443 } else { 80 };
    match host.rsplit_once(':') {
        _ if host.parse::<Ipv6Addr>().is_ok() => format!("[{host}]:{port}"),
        Some((_, "")) => format!("{host}{port}"),
        Some(_) if !host.ends_with(']') => host.to_owned(),
        Some(_) | None => format!("{host}:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schemes_and_ports_have_defaults() {
        assert_eq!(http_url("shop/?to=http://x", false), "http://shop/?to=http://x");
        assert_eq!(http_url("HTTPS://shop", false), "HTTPS://shop");
        assert_eq!(http_url("http://shop:8", true), "https://shop:8");
        for (target, has_tls, address) in [
            ("api", false, "api:80"),
            ("api:", true, "api:443"),
            ("https://api:8/path", false, "api:8"),
            ("[::1]", true, "[::1]:443"),
            ("[::1]:8", true, "[::1]:8"),
        ] {
            assert_eq!(grpc_address(target, has_tls), address);
        }
    }
}
