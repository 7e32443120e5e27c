//! Entry points for tests/fuzz. They pass arbitrary bytes to the code that reads input from users,
//! identity providers and API servers. Each function must return without a panic.

use probity_coordinator_api as api;
use probity_core::State;
use probity_rpc::access::Caller;

/// Parses the input as a list response from a Kubernetes API server.
pub fn kubernetes(bytes: &[u8]) {
    crate::leader::discovery::fuzz_kubernetes(bytes);
}

/// Parses the input as an answer of Prometheus, and counts its series as counters.
pub fn prometheus(bytes: &[u8]) {
    crate::leader::prometheus::fuzz(bytes);
}

/// Parses the input as a JWT, a JSON Web Key or a token's claims.
pub fn jwt(bytes: &[u8]) {
    crate::auth::openid::fuzz(bytes);
}

/// Parses the input as the header that names the caller of a forwarded request.
pub fn forwarded(bytes: &[u8]) {
    let _ = crate::auth::forward::read(bytes);
}

/// Parses the input as an Authorization header.
pub fn authorization(text: &str) {
    crate::auth::fuzz_authorization(text);
}

/// Uses the fuzz input as a URL path, and asks the read API for that path. The cluster state is
/// empty.
pub fn read_path(bytes: &[u8]) {
    let path = String::from_utf8_lossy(bytes);
    let _ = api::FixedState::of(State::new())
        .read(&path, &api::Scope::of(&Caller::local("fuzz".to_owned())));
}
