//! Decides which requests the exporter's server answers: by a rate limit, and by passwords.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use axum::Extension;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use base64::prelude::{BASE64_STANDARD, Engine};
use probity_server::connections::Owner;
use probity_server::listen::Link;
use quick_cache::sync::Cache;
use ring::digest::{SHA256, digest};
use tokio::sync::Semaphore;

use super::file::{RateLimit, WebConfig, WebFile};

/// How many right passwords are remembered, because bcrypt takes about 50 ms for each.
const REMEMBERED_MAX: usize = 256;

/// The state of the checks.
#[derive(Debug)]
pub(super) struct Access {
    file: Option<Arc<WebFile>>,
    /// The time at which the rate limit has its whole burst again.
    rested_at: Mutex<Instant>,
    /// Digests of a hash and its right password.
    accepted: Cache<Vec<u8>, ()>,
    /// Lets bcrypt use one processor at most.
    hashing: Arc<Semaphore>,
}

impl Access {
    pub(super) fn new(file: Option<Arc<WebFile>>) -> Access {
        Access {
            file,
            rested_at: Mutex::new(Instant::now()),
            accepted: Cache::new(REMEMBERED_MAX),
            hashing: Arc::new(Semaphore::new(1)),
        }
    }

    fn is_within(&self, limit: RateLimit, now: Instant) -> bool {
        let interval = Duration::from_micros(limit.interval_us);
        let mut rested_at = self.rested_at.lock().unwrap_or_else(PoisonError::into_inner);
        let debt = rested_at.saturating_duration_since(now) + interval;
        let is_within = interval.is_zero() || debt <= interval.saturating_mul(limit.burst);
        if is_within {
            *rested_at = now.checked_add(debt).unwrap_or(now);
        }
        is_within
    }

    async fn is_authorized(&self, config: &WebConfig, headers: &HeaderMap) -> bool {
        let Some(users) = &config.basic_auth_users else { return true };
        let Some(any_hash) = users.values().next() else { return true };
        let Some((name, password)) = credentials(headers) else { return false };
        let own_hash = users.get(&name);
        // An unknown user takes as long as a wrong password, so the time reveals no names.
        let hash = own_hash.unwrap_or(any_hash).0.clone();
        let key = digest(&SHA256, &[hash.as_bytes(), &password].concat()).as_ref().to_vec();
        let is_remembered = || own_hash.is_some() && self.accepted.get(&key).is_some();
        if is_remembered() {
            return true;
        }
        let Ok(permit) = self.hashing.clone().acquire_owned().await else { return false };
        if is_remembered() {
            return true;
        }
        let verifying = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            bcrypt::verify(password, &hash).unwrap_or(false)
        });
        let is_right = verifying.await.unwrap_or(false) && own_hash.is_some();
        if is_right {
            self.accepted.insert(key, ());
        }
        is_right
    }
}

/// The user and the password of Basic authentication.
fn credentials(headers: &HeaderMap) -> Option<(String, Vec<u8>)> {
    let (scheme, encoded) = probity_server::web::authorization(headers)?.split_once(' ')?;
    let both = BASE64_STANDARD.decode(encoded).ok()?;
    let colon = both.iter().position(|byte| *byte == b':')?;
    let name = String::from_utf8(both[..colon].to_vec()).ok()?;
    scheme.eq_ignore_ascii_case("basic").then(|| (name, both[colon + 1..].to_vec()))
}

/// Answers a request that the web configuration does not allow, and passes on any other.
///
/// When the server has too many connections, it first closes those without an admitted request.
pub(super) async fn check(
    State(access): State<Arc<Access>>,
    Extension(link): Extension<Link>,
    request: Request,
    next: Next,
) -> Response {
    let Some(file) = &access.file else {
        link.on_admitted(|| Owner::Anybody);
        return next.run(request).await;
    };
    let Ok(config) = file.current() else {
        return (StatusCode::INTERNAL_SERVER_ERROR, "Internal Server Error\n").into_response();
    };
    if config.rate_limit.is_some_and(|limit| !access.is_within(limit, Instant::now())) {
        return (StatusCode::TOO_MANY_REQUESTS, "Too Many Requests\n").into_response();
    }
    let mut response = if access.is_authorized(&config, request.headers()).await {
        link.on_admitted(|| Owner::Anybody);
        next.run(request).await
    } else {
        link.on_refused();
        let challenge = [(header::WWW_AUTHENTICATE, "Basic")];
        (StatusCode::UNAUTHORIZED, challenge, "Unauthorized\n").into_response()
    };
    if let Some(section) = &config.http_server_config {
        response.headers_mut().extend(section.headers.clone());
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_limit_allows_a_burst_and_then_one_request_per_interval() {
        let (access, limit) = (Access::new(None), RateLimit { burst: 2, interval_us: 1_000_000 });
        let start = Instant::now();
        let allowed = [0, 0, 0, 900, 1_000, 1_000, 9_000, 9_000, 9_000]
            .map(|ms| access.is_within(limit, start + Duration::from_millis(ms)));
        assert_eq!(allowed, [true, true, false, false, true, false, true, true, false]);
    }
}
