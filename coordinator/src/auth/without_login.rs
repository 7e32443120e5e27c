//! Identifies the callers of a server without a login, which listens only on loopback.
//!
//! A trusted user of the host, and the holder of the admin key, have every role. Any other caller
//! is a guest, who is a viewer. The owner of a proxy's socket says nothing about the proxy's
//! clients, so a proxied request needs the key.

use std::path::Path;

use axum::http::HeaderMap;
use probity_rpc::access::{Caller, Credential, Grant, Role};
use probity_server::connections::Owner;
use probity_server::listen::Link;
use probity_server::local_user::{LocalUser, trusted_group};
use probity_server::web;

use super::admin_key::AdminKey;

/// Marks a credential that comes from the cookie with the key. A server with a login ignores it.
pub(crate) const COOKIE_SCHEME: &str = "AdminKey ";
const GUEST: &str = "guest";
const PROXY_HEADERS: [&str; 6] =
    ["x-forwarded-for", "forwarded", "x-forwarded-host", "x-forwarded-proto", "x-real-ip", "via"];

/// Whether a caller can only read because it is another user of the host.
pub(crate) fn is_guest(caller: &Caller) -> bool {
    caller.credential == Credential::Local && caller.name == GUEST
}

/// The access rules of a server without a login.
#[derive(Debug)]
pub(crate) struct WithoutLogin {
    /// `None` if the file could not be written.
    key: Option<AdminKey>,
    /// How a guest becomes an admin, for each rejection.
    pub(crate) way_in: String,
}

impl WithoutLogin {
    /// A full disk must not stop the server, so it runs without a key then.
    pub(super) fn open(data_dir: &Path) -> WithoutLogin {
        let key = AdminKey::read_or_create(data_dir)
            .inspect_err(|error| tracing::warn!(?error, "could not create the admin key"));
        let way_in = describe_way_in(trusted_group(), &AdminKey::path(data_dir));
        WithoutLogin { key: key.ok(), way_in }
    }

    pub(crate) fn is_key(&self, shown: &str) -> bool {
        self.key.as_ref().is_some_and(|key| key.matches(shown))
    }

    fn shows_key(&self, authorization: Option<&str>) -> bool {
        let Some(text) = authorization else { return false };
        match text.strip_prefix(COOKIE_SCHEME) {
            Some(shown) => self.is_key(shown),
            None => web::bearer(text).is_some_and(|shown| self.is_key(&shown)),
        }
    }

    pub(super) fn caller(&self, link: &Link, authorization: Option<&str>) -> Caller {
        let admin = Caller::local(link.origin());
        if link.local_user == LocalUser::Trusted || self.shows_key(authorization) {
            link.on_admitted(|| Owner::Anybody);
            return admin;
        }
        // With a name, guests have their own share of the connections.
        link.on_admitted(|| Owner::Bearer(GUEST.to_owned()));
        Caller { name: GUEST.to_owned(), grants: vec![Grant::everywhere(Role::Viewer)], ..admin }
    }

    /// Returns why a request is rejected, if it comes through a proxy and lacks the key.
    pub(crate) fn proxy_refusal(
        &self,
        headers: &HeaderMap,
        authorization: Option<&str>,
    ) -> Option<String> {
        let is_proxied = PROXY_HEADERS.iter().any(|name| headers.contains_key(*name));
        if !is_proxied || self.shows_key(authorization) {
            return None;
        }
        let why = "this request comes through a proxy, but the server has no login: restart \
                   `probity up` with --external-url https://HOST, or open the admin link that it \
                   prints";
        Some(why.to_owned())
    }
}

/// The package's service prints no admin link, so its `group` takes the place of the link.
fn describe_way_in(group: Option<&str>, key_file: &Path) -> String {
    let ways = match group {
        Some(group) => {
            format!("join the group {group} (`sudo usermod -aG {group} USER`), run as root")
        }
        None => "run as the server's user or as root, open the admin link that `probity up` prints"
            .to_owned(),
    };
    format!("to make changes, {ways}, or set PROBITY_TOKEN to the key in {}", key_file.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejection_names_the_group_only_if_the_server_trusts_one() {
        let of_package = describe_way_in(Some("probity"), Path::new("admin-key"));
        let of_user = describe_way_in(None, Path::new("admin-key"));

        assert!(of_package.contains("join the group probity"), "{of_package}");
        assert!(!of_user.contains("group"), "{of_user}");
    }
}
