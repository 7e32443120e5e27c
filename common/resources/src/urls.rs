//! Checks HTTP URLs. They are stored as their author wrote them.

use url::Url;

use crate::define::{Type, string};

/// Checks the URL of a probe's request. The prober encodes spaces after the host.
pub(crate) fn probe_url(text: &str) -> Result<(), String> {
    let host_at = text.find("://").map_or(0, |at| at + "://".len());
    let path = text[host_at..].find(['/', '?', '#']).map_or("", |at| &text[host_at + at..]);
    let before = &text[..text.len() - path.len()];
    if !path.contains(char::is_control) && http_url(before).is_ok() {
        return Ok(());
    }
    http_url(text).map(drop)
}

/// Checks the form of a URL. The crate `url` is too strict for probes: it refuses hosts that a
/// probe can use, such as a name in `hosts` that ends in a number.
pub(crate) fn http_url(text: &str) -> Result<String, String> {
    let invalid = || format!("invalid URL {text:?}: expected http:// or https:// and a host");
    let split = text.split_once("://").filter(|(scheme, _)| matches!(*scheme, "http" | "https"));
    let (scheme, rest) = split.ok_or_else(invalid)?;
    if let Some((user, after)) = rest.split_once('@')
        && !user.contains(['/', '?', '#'])
    {
        return Err(format!(
            "{:?} contains a name or a password, which would be visible everywhere (use auth: \
             {{basic: {{username, password: {{secretRef}}}}}})",
            format!("{scheme}://...@{after}")
        ));
    }
    if rest.is_empty() || rest.starts_with(['/', ':', '?']) || rest.contains(char::is_whitespace) {
        return Err(invalid());
    }
    Ok(text.to_owned())
}

/// A URL that a coordinator requests, which `check` reads. One that the coordinator's HTTP client
/// cannot parse gets only a warning, because a stored resource can have it and be applied again.
pub(crate) fn service_url(
    check: fn(&str) -> Result<String, String>,
    example: &'static str,
) -> Type<String> {
    string(check, example).then(|url, at, errors| {
        if let Err(error) = Url::parse(&url) {
            let (path, place) = at.locate("");
            let message = format!("no request can be sent to this URL: {error}");
            errors.warn(&path, place, &message, "correct the URL");
        }
        Some(url)
    })
}
