//! `openid` in `coordinator.yaml`: the identity provider, and what its users may read.

use std::collections::BTreeMap;

use probity_rpc::access::Grant;
use probity_rpc::config::SecretRef;
use url::{Host, Url};

/// The identity provider, and what its users may read.
#[derive(Debug, Clone)]
pub struct OpenIdConfig {
    /// The issuer URL, exactly as the provider writes it in tokens. The URL of the discovery
    /// document starts with this URL.
    pub issuer: String,
    /// The audience that the tokens must name.
    pub audience: String,
    /// The claim with the name of the user.
    pub name_claim: String,
    /// The claim with the user's groups: one string, or a list of strings.
    pub roles_claim: String,
    /// The grants of each group.
    pub roles: BTreeMap<String, Vec<Grant>>,
    /// How browsers log in. `None`: they cannot.
    pub(crate) login: Option<LoginConfig>,
}

impl OpenIdConfig {
    /// The name of the secret with which the coordinator authenticates at the provider.
    pub(crate) fn client_secret(&self) -> Option<&str> {
        Some(&self.login.as_ref()?.client_secret.as_ref()?.secret_ref)
    }

    /// Parses a URL of the provider's discovery document. An https issuer must not lead to keys or
    /// tokens in plain text.
    pub(super) fn endpoint(&self, text: &str) -> Option<Url> {
        let issuer = Url::parse(&self.issuer).ok()?;
        Url::parse(text).ok().filter(|url| is_https(url) || url.scheme() == issuer.scheme())
    }
}

fn is_https(url: &Url) -> bool {
    url.scheme() == "https"
}

fn is_local_http(url: &Url) -> bool {
    url.scheme() == "http"
        && url.host().is_some_and(|host| match host {
            Host::Domain(name) => name == "localhost",
            Host::Ipv4(ip) => ip.is_loopback(),
            Host::Ipv6(ip) => ip.is_loopback(),
        })
}

probity_rpc::config_object! {
    /// `openid.login` in `coordinator.yaml`.
    pub(crate) struct LoginConfig {
        /// Secret of the client, if the provider requires one.
        client_secret: Option<SecretRef>,
        /// Scopes to ask for, besides `openid`.
        pub(super) scopes: Vec<String> = "[profile, email]",
        /// Lets operators change probes, receivers and maintenance windows on the web pages.
        pub(super) change_resources: bool = "false",
    }
}

probity_rpc::config_object! {
    /// `openid` in `coordinator.yaml`.
    pub(crate) struct OpenIdFile {
        /// Issuer of the tokens, an https URL. The keys that verify the tokens are found through
        /// the issuer's discovery document.
        issuer: String,
        /// Audience that the tokens must name.
        audience: String,
        /// Claim with the name of the user.
        name_claim: String = "sub",
        /// Claim with the groups of the user: a string, or a list of strings.
        /// Dots lead to a nested claim, as in `realm_access.roles`.
        roles_claim: String = "groups",
        /// Roles of each group, as `GROUP: [viewer, viewer:NAMESPACE]`.
        roles: BTreeMap<String, Vec<String>>,
        /// Lets users log in with a browser, using `audience` as the OpenID client id. Users can
        /// then act on the web pages, for example silence an alert, if their roles allow it.
        login: Option<LoginConfig>,
    }
}

impl OpenIdFile {
    /// Validates the file. Every mistake is added to `problems`.
    pub(crate) fn checked(self, problems: &mut Vec<String>) -> OpenIdConfig {
        if !Url::parse(&self.issuer).is_ok_and(|url| is_https(&url) || is_local_http(&url)) {
            problems.push(format!("openid.issuer: {:?} is not an https URL", self.issuer));
        }
        if self.audience.is_empty() {
            problems.push(
                "openid.audience is empty: every token of the provider would be accepted"
                    .to_owned(),
            );
        }
        if self.roles.is_empty() {
            problems.push("openid.roles is empty: no user could read anything".to_owned());
        }
        let mut roles = BTreeMap::new();
        for (word, grants) in self.roles {
            let mut valid = Vec::new();
            for text in grants {
                match Grant::parse(&text) {
                    Ok(grant) if !grant.role.is_part() => valid.push(grant),
                    Ok(_) => problems
                        .push(format!("openid.roles.{word}: {text:?} is not a role for users")),
                    Err(m) => problems.push(format!("openid.roles.{word}: {m}")),
                }
            }
            roles.insert(word, valid);
        }
        OpenIdConfig {
            issuer: self.issuer,
            audience: self.audience,
            name_claim: self.name_claim,
            roles_claim: self.roles_claim,
            roles,
            login: self.login,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_text_needs_a_loopback_host() {
        for (text, is_local) in [
            ("http://localhost/realms/a", true),
            ("http://[::1]", true),
            ("http://127.0.0.2:8080", true),
            ("http://localhost:80@id.example.com/", false),
            ("http://localhost.example.com", false),
        ] {
            assert_eq!(is_local_http(&Url::parse(text).expect("a URL")), is_local, "{text}");
        }
    }

    #[test]
    fn all_mistakes_in_the_configuration_are_reported() {
        let file = |issuer: &str, audience: &str, roles: &[(&str, &str)]| OpenIdFile {
            issuer: issuer.to_owned(),
            audience: audience.to_owned(),
            name_claim: "sub".to_owned(),
            roles_claim: "groups".to_owned(),
            login: None,
            roles: roles
                .iter()
                .map(|(word, grant)| ((*word).to_owned(), vec![(*grant).to_owned()]))
                .collect(),
        };
        let mut problems = Vec::new();
        file("https://id.example.com/realms/a", "probity", &[("sre", "viewer")])
            .checked(&mut problems);
        file("http://127.0.0.1:8080", "probity", &[("sre", "viewer:shop")]).checked(&mut problems);
        assert_eq!(problems, Vec::<String>::new());
        file("http://id.example.com", "", &[("a", "root"), ("b", "prober")]).checked(&mut problems);
        file("nonsense", "probity", &[]).checked(&mut problems);
        let all = problems.join("\n");
        for why in [
            "is not an https URL",
            "openid.audience is empty",
            "openid.roles.a: invalid role \"root\"",
            "openid.roles.b: \"prober\" is not a role for users",
            "roles is empty",
        ] {
            assert!(all.contains(why), "{why}: {all}");
        }
    }
}
