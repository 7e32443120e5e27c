//! Checks HTTP URLs. They are stored as their author wrote them.

use url::Url;

/// Checks the form of a URL that a prober requests. The crate `url` is too strict for these: it
/// refuses hosts that a probe can use, such as a name in `hosts` that ends in a number.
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

/// Checks a URL that a coordinator requests, with the parser of the coordinator's HTTP client.
pub(crate) fn service_url(text: &str) -> Result<String, String> {
    let url = http_url(text)?;
    Url::parse(&url).map_err(|error| format!("invalid URL {text:?}: {error}"))?;
    Ok(url)
}
