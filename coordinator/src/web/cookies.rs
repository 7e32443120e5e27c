//! Handles the cookies that hold a browser's login token and its time zone.
//!
//! The coordinators store no login sessions. The browser keeps the token itself, in a cookie that
//! scripts cannot read. So a login works on every coordinator and survives a restart. The login
//! ends when the token expires or is revoked.

use axum::http::{HeaderMap, HeaderValue, header};
use cookie::Cookie;
use jiff::tz::TimeZone;
use probity_pages::Zone;
use probity_server::web::authorization;

use crate::auth::without_login::COOKIE_SCHEME;

/// The start of each session cookie's name. A long token is split over several cookies, whose names
/// end in `-0`, `-1` and so on. The prefix `__Host-` makes browsers accept a cookie only from the
/// host itself, and only over TLS.
const SESSION: &str = "__Host-probity-session";
/// A token is split over several cookies of at most this size. A browser keeps only 4,096 bytes of
/// a cookie, and a token can have 16 KiB.
const PART_BYTES_MAX: usize = 3_500;
const PARTS_MAX: usize = 5;
/// How long a browser keeps a session: 30 days.
const SESSION_S: u32 = 30 * 86_400;

pub(super) fn cookie<'a>(request: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let lines = request.get_all(header::COOKIE).iter();
    let pairs = lines.flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    let mut cookies = pairs.filter_map(|pair| Cookie::parse(str::from_utf8(pair).ok()?).ok());
    cookies.find(|cookie| cookie.name() == name)?.value_raw()
}

/// Sets a cookie that scripts cannot read. An empty value removes the cookie. The cookie has
/// `SameSite=Lax`, so that a person who follows a link in a notification need not log in again.
pub(super) fn set_cookie(response: &mut HeaderMap, name: &str, value: &str, age_s: u32) {
    let age_s = if value.is_empty() { 0 } else { age_s };
    let line = format!("{name}={value}; Path=/; Max-Age={age_s}; Secure; HttpOnly; SameSite=Lax");
    if let Ok(line) = HeaderValue::from_bytes(line.as_bytes()) {
        response.append(header::SET_COOKIE, line);
    }
}

/// The token with which a browser has logged in.
pub(super) fn session(request: &HeaderMap) -> Option<String> {
    let parts = (0..PARTS_MAX).map_while(|i| cookie(request, &format!("{SESSION}-{i}")));
    Some(parts.collect::<String>()).filter(|token| !token.is_empty())
}

/// The headers that store a token in a browser. An empty token ends the session.
pub(super) fn store_session(token: &str) -> HeaderMap {
    let mut response = HeaderMap::new();
    let mut parts = token.as_bytes().chunks(PART_BYTES_MAX).map(String::from_utf8_lossy);
    for i in 0..PARTS_MAX {
        let part = parts.next().unwrap_or_default();
        set_cookie(&mut response, &format!("{SESSION}-{i}"), &part, SESSION_S);
    }
    response
}

/// The name of the cookie with the admin key. It has the port, because the servers of one host
/// share their cookies.
fn key_cookie_name(request: &HeaderMap) -> String {
    let host = request.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let port = host.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
    format!("probity-key-{}", port.unwrap_or(80))
}

/// The headers that store the admin key in a browser, in place of any session. The cookie is not
/// `Secure`, because a server without a login has no TLS.
pub(super) fn store_key(request: &HeaderMap, key: &str) -> HeaderMap {
    let mut response = store_session("");
    let name = key_cookie_name(request);
    let line = format!("{name}={key}; Path=/; Max-Age={SESSION_S}; HttpOnly; SameSite=Lax");
    if let Ok(line) = HeaderValue::from_bytes(line.as_bytes()) {
        response.append(header::SET_COOKIE, line);
    }
    response
}

/// The Authorization header of a request, or else its session token as `Bearer TOKEN`, or else the
/// admin key of its cookie.
pub(super) fn credential(request: &HeaderMap) -> Option<String> {
    let of_session = || session(request).map(|token| format!("Bearer {token}"));
    let of_key =
        || cookie(request, &key_cookie_name(request)).map(|key| format!("{COOKIE_SCHEME}{key}"));
    authorization(request).map(str::to_owned).or_else(of_session).or_else(of_key)
}

/// The browser's time zone, which the page's script stores in a cookie. UTC at the first visit.
pub(super) fn zone(request: &HeaderMap) -> Zone {
    let zone = cookie(request, "probity-zone").and_then(|name| TimeZone::get(name).ok());
    zone.map(Zone::from).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(cookies: &str) -> HeaderMap {
        let line = HeaderValue::from_bytes(cookies.as_bytes()).expect("a header");
        [(header::COOKIE, line)].into_iter().collect()
    }

    #[test]
    fn long_token_is_stored_in_several_cookies() {
        let token: String = (0..4_000).map(|i| format!("{i:04}")).collect();
        let stored = store_session(&token);
        let lines: Vec<_> = stored.values().filter_map(|line| line.to_str().ok()).collect();
        assert!(lines.iter().all(|line| line.len() < 4_096));
        let pairs: Vec<_> = lines.iter().filter_map(|line| line.split(';').next()).collect();
        assert_eq!(session(&request(&pairs.join("; "))), Some(token));
    }

    /// A browser lets a sibling host set such a cookie, because its name lacks the prefix.
    #[test]
    fn unicode_space_before_the_prefix_does_not_name_the_session() {
        assert_eq!(session(&request(&format!("a=b; \u{2000}{SESSION}-0=token"))), None);
    }

    #[test]
    fn unknown_zone_is_utc() {
        for (name, expected) in [("Asia/Tokyo", "Asia/Tokyo"), ("../../etc/passwd", "UTC")] {
            assert_eq!(zone(&request(&format!("a=ü; probity-zone={name}"))).name(), expected);
        }
    }
}
