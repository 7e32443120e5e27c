//! Recognises texts that may hold a secret. A resource is readable by every viewer, and an import
//! prints it, so such texts are left out.

/// Names of headers and URL parameters that end in one of these words hold a secret.
const ENDINGS: [&str; 12] = [
    "token",
    "secret",
    "password",
    "passwd",
    "pwd",
    "key",
    "signature",
    "auth",
    "authorization",
    "cookie",
    "credential",
    "credentials",
];

/// Whether the name of a header or of a URL's parameter says that its value is a secret.
pub fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    ["sig", "pass"].contains(&name.as_str()) || ENDINGS.iter().any(|end| name.ends_with(end))
}

/// Whether a text has a URL with a user's name, or with a parameter such as `token`.
pub(super) fn has_secret(text: &str) -> bool {
    text.split_whitespace().any(|word| {
        let has_user = |rest: &str| {
            let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
            authority.contains('@')
        };
        // A target needs no scheme.
        let has_password = word.split_once('@').is_some_and(|(user, _)| {
            user.contains(':') && !user.contains('/') && !user.starts_with("mailto:")
        });
        let mut parameters = word.split(['?', '&']).skip(1).filter_map(|p| p.split_once('='));
        has_password
            || word.split("://").skip(1).any(has_user)
            || parameters.any(|(name, _)| is_secret_name(name))
    })
}
