//! Notices a proxy in the environment that curl would use, and Probity does not.
//!
//! A probe or a receiver can run on another host, so only its own definition names its proxy.

use probity_proto::endpoint;
use probity_proto::probe_kind::ProbeKind;
use probity_resources::proposal::Subject;

/// The variable that names a proxy for a URL, unless `NO_PROXY` or loopback exempts its host.
pub(super) fn for_url(url: &str) -> Option<&'static str> {
    let is_secure = url.split_once("://")?.0.ends_with('s');
    let (scheme, name) = if is_secure { ("https", "HTTPS_PROXY") } else { ("http", "HTTP_PROXY") };
    let (host, _) = endpoint::host_and_port(url);
    // Unlike a coordinator's address, this one has no port that is also tried directly.
    let address = format!("{scheme}://{host}/");
    let hops = probity_rpc::tunnel::first_hops(&address, &|name| std::env::var(name).ok());
    let is_direct = hops == probity_rpc::tunnel::first_hops(&address, &|_| None);
    if is_direct { None } else { Some(name) }
}

/// The note for a target to which no run got a connection.
pub(super) fn note(subject: &Subject) -> Option<String> {
    let remedy = match subject.kind() {
        ProbeKind::Http => "repeat `probity add` with --proxy http://HOST:PORT",
        ProbeKind::Websocket | ProbeKind::Grpc => "add an HTTP URL of it with --proxy",
        _ => return None,
    };
    let name = for_url(subject.url())?;
    Some(format!("{name} is set, but probes do not use it. If the target needs a proxy, {remedy}."))
}
