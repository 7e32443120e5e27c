//! Recognises texts that may hold a secret. A resource is readable by every viewer, and an import
//! prints it, so such texts are left out.

use probity_proto::secret_refs::is_credential_name;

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
            || parameters.any(|(name, _)| is_credential_name(name))
    })
}
