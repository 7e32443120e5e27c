//! Parses and writes the file `NAME.allow`, and decides whether it permits a use of the secret.
//!
//! `namespaces` lists the namespaces to which the host gives the secret; without that list, a use
//! needs a grant. `hosts` has the names to which resources may address the secret. Each line
//! `#!route HOST[:PORT] [SETTING...]` permits one route. Without such a line, `hosts` permits
//! direct connections with verified TLS.
//!
//! A use that is kept from before command version 8 has the rights that the file gave it then: a
//! missing list, or a missing route, limits nothing.

use std::fmt;

use probity_proto::secret_uses::{Destinations, ROUTE_START, RouteLine, Standing, host_matches};
use probity_proto::text::shorten;
use serde::Deserialize;

/// The start of a line that is a rule, although YAML reads it as a comment.
const RULE_START: &str = "#!";
/// The entry of `namespaces` that gives the secret to all of them.
const ALL_NAMESPACES: &str = "*";
/// A message names this many hosts and routes. A probe can have thousands.
const NAMED_MAX: usize = 3;
const LINE_CHARS_MAX: usize = 1_000;

/// Why an `.allow` file is invalid. The message does not quote the file, which a user may have
/// confused with the secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    /// The YAML part is invalid.
    #[error("expected only the lists `namespaces` and `hosts`, and lines that begin with #!route")]
    Lists,
    /// The route in the line with this number is invalid.
    #[error(
        "line {0}: expected `#!route HOST[:PORT]` on a line of its own, followed by any of \
         plaintext, skipVerify, hosts=, proxy=, resolver=, resolverCa=, ca=, serverName= and \
         hostHeader="
    )]
    Route(usize),
    /// The line with this number looks like a rule, and is not a route.
    #[error("line {0}: expected `#!route HOST[:PORT]`; a comment begins with `# `")]
    UnknownRule(usize),
}

/// The rules for one secret. The default stands for a secret without a file.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AllowFile {
    #[serde(default, deserialize_with = "present")]
    namespaces: Option<Vec<String>>,
    #[serde(default, deserialize_with = "present")]
    hosts: Option<Vec<String>>,
    #[serde(skip)]
    routes: Vec<RouteLine>,
    /// The number of the first line with an unknown rule.
    #[serde(skip)]
    unknown_rule: Option<usize>,
}

/// Deserialises an allow-list, such as `namespaces:`. A YAML key without a value becomes an empty
/// list, which allows nothing.
///
/// By default, serde would return `None`, which here allows everything. Commenting out the last
/// entry of the list would then lift the restriction.
fn present<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Vec<String>>, D::Error> {
    Option::<Vec<String>>::deserialize(deserializer).map(|all| Some(all.unwrap_or_default()))
}

impl AllowFile {
    /// Parses the text of a file. A misplaced route is an error, because ignoring it would permit
    /// all routes.
    pub fn parse(text: &str) -> Result<AllowFile, Invalid> {
        let mut file: AllowFile = crate::yaml::parse(text).map_err(|_| Invalid::Lists)?;
        for (index, line) in text.lines().enumerate() {
            if line.replace([' ', '\t'], "").to_ascii_lowercase().contains(ROUTE_START) {
                file.routes.push(RouteLine::parse(line).ok_or(Invalid::Route(index + 1))?);
            } else if line.contains(RULE_START) || line.trim_start().starts_with("#route") {
                file.unknown_rule.get_or_insert(index + 1);
            }
        }
        Ok(file)
    }

    /// Fails for an unknown rule, which was a comment for the uses that are kept.
    pub fn for_new_uses(self) -> Result<AllowFile, Invalid> {
        match self.unknown_rule {
            Some(line) => Err(Invalid::UnknownRule(line)),
            None => Ok(self),
        }
    }

    /// The text of a file that permits only these namespaces, hosts and routes.
    pub fn text(namespaces: &[String], to: &Destinations) -> String {
        let hosts = Vec::from_iter(&to.hosts);
        let mut text = format!("namespaces: {namespaces:?}\nhosts: {hosts:?}\n");
        text.extend(to.routes.iter().map(|route| format!("{}\n", RouteLine::of(route))));
        text
    }

    /// Checks that the file permits a use.
    pub fn check(&self, asked: &SecretUse<'_>) -> Result<(), Denied> {
        let SecretUse { name, namespace, to, standing } = *asked;
        let has_host = |host: &str| {
            let lists = |all: &Vec<String>| all.iter().any(|pattern| host_matches(pattern, host));
            self.hosts.as_ref().is_none_or(|all| !host.is_empty() && lists(all))
        };
        let is_listed = |listed: &String| listed == namespace || listed == ALL_NAMESPACES;
        let owner = match &self.namespaces {
            Some(all) if !all.iter().any(is_listed) => Some(Owner::OtherNamespaces),
            None if standing == Standing::NotGiven => Some(Owner::Cluster),
            Some(_) | None => None,
        };
        let denied = Denied {
            secret: name.to_owned(),
            namespace: namespace.to_owned(),
            owner,
            hosts: to.hosts.iter().filter(|host| !has_host(host)).cloned().collect(),
            routes: self.missing_routes(asked),
            has_routes: !self.routes.is_empty(),
        };
        if denied.owner.is_none() && denied.hosts.is_empty() && denied.routes.is_empty() {
            return Ok(());
        }
        Err(denied)
    }

    /// The lines that the file needs for a use.
    fn missing_routes(&self, asked: &SecretUse<'_>) -> Vec<RouteLine> {
        let not_in = |lines: &[RouteLine]| {
            let all = asked.to.routes.iter().map(|route| RouteLine::of(route));
            Vec::from_iter(all.filter(|one| !lines.iter().any(|line| line.permits(one))))
        };
        if !self.routes.is_empty() {
            return not_in(&self.routes);
        }
        let Some(hosts) = &self.hosts else { return Vec::new() };
        if asked.standing == Standing::Kept {
            return Vec::new();
        }
        // A host named `*` matches no name, so it must not permit all routes either.
        let patterns = hosts.iter().filter(|pattern| *pattern != "*");
        let direct = Vec::from_iter(patterns.map(|pattern| RouteLine::direct(pattern)));
        // An unlisted name needs only its entry in `hosts`.
        let needed = direct.iter().cloned().chain(
            asked
                .to
                .hosts
                .iter()
                .filter(|host| !host.is_empty())
                .map(|host| RouteLine::direct(host)),
        );
        let mut missing = not_in(&Vec::from_iter(needed));
        if !missing.is_empty() {
            // The first line ends the direct routes, which other resources may use.
            missing.extend(direct);
        }
        missing
    }
}

/// A resource's use of a secret.
#[derive(Debug, Clone, Copy, Hash)]
pub struct SecretUse<'a> {
    /// The name of the secret.
    pub name: &'a str,
    /// The namespace of the resource.
    pub namespace: &'a str,
    /// Where the resource sends the secret.
    pub to: &'a Destinations,
    /// What the cluster's grants say about this use.
    pub standing: Standing,
}

/// Quotes the first lines for a message, and counts the others.
fn quote_lines<T: fmt::Display>(lines: impl IntoIterator<Item = T>) -> String {
    let mut lines = lines.into_iter();
    let quote = |line: T| format!("`{}`", shorten(&line.to_string(), LINE_CHARS_MAX));
    let named = Vec::from_iter(lines.by_ref().take(NAMED_MAX).map(quote)).join(" and ");
    match lines.count() {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

/// The side that can give a secret to a namespace that lacks it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Owner {
    /// The file lists other namespaces, and a grant cannot override that.
    OtherNamespaces,
    /// The file lists none, so a grant is enough.
    Cluster,
}

/// What an `.allow` file lacks for a use of its secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Denied {
    secret: String,
    namespace: String,
    owner: Option<Owner>,
    hosts: Vec<String>,
    routes: Vec<RouteLine>,
    /// Whether the file has a route. Its first one also limits the uses that are kept.
    has_routes: bool,
}

impl std::error::Error for Denied {}

impl fmt::Display for Denied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Denied { secret, namespace, owner, hosts, routes, has_routes } = self;
        let mut faults = Vec::new();
        let mut by_admin = "";
        match owner {
            Some(Owner::OtherNamespaces) => {
                let fix = format!("add `{namespace}` to `namespaces`");
                faults.push(("may not be used in this namespace", fix));
            }
            Some(Owner::Cluster) => {
                by_admin = "let an admin of the cluster apply this resource, or ";
                let fix = "list all namespaces that use it in `namespaces`".to_owned();
                faults.push(("was not given to this namespace for this server", fix));
            }
            None => {}
        }
        if hosts.iter().any(String::is_empty) {
            let fix = "remove `hosts`".to_owned();
            faults.push(("is limited to some hosts, and could be sent to any", fix));
        } else if !hosts.is_empty() {
            let fix = format!("add {} to `hosts`", quote_lines(hosts));
            faults.push(("may not be sent to this host", fix));
        }
        if !routes.is_empty() {
            let others = if *has_routes { "" } else { ", and one for each other route in use" };
            let noun = if routes.len() == 1 { "line" } else { "lines" };
            let fix = format!("add the {noun} {}{others}", quote_lines(routes));
            faults.push(("may not be sent by this route", fix));
        }
        let why = faults.first().map_or("", |(why, _)| why);
        let fixes = Vec::from_iter(faults.iter().map(|(_, fix)| fix.as_str())).join(", and ");
        write!(f, "secret {secret:?} {why}: to permit that, ")?;
        write!(f, "{by_admin}in {secret}.allow on its host {fixes}")
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use probity_proto::secret_uses::{Route, Setting};

    use super::*;

    fn check(file: &AllowFile, namespace: &str, to: &Destinations) -> Result<(), Denied> {
        file.check(&SecretUse { name: "key", namespace, to, standing: Standing::NotGiven })
    }

    fn by(url: &str, settings: &[Setting]) -> Destinations {
        let routes = [Arc::new(Route::to_url(url, None).with(settings.to_vec()))].into();
        Destinations { hosts: BTreeSet::new(), routes }
    }

    #[test]
    fn line_permits_its_own_path_and_stricter_trust() {
        let text = "#!route *.a.test\n#!route b.test:8443 proxy=http://P.test:3128 skipVerify";
        let file = AllowFile::parse(&format!("namespaces: [shop]\n{text}")).expect("valid");
        let proxy = || Setting::Proxy("http://p.test:3128".to_owned());
        for (url, settings, is_permitted) in [
            ("https://x.a.test:1", vec![], true),
            ("http://x.a.test", vec![], false),
            ("https://x.a.test", vec![Setting::SkipVerify], false),
            ("https://$(captures.x).a.test", vec![], false),
            ("https://b.test:8443", vec![proxy(), Setting::SkipVerify], true),
            ("https://b.test:8443", vec![proxy()], true),
            ("https://b.test:8443", vec![Setting::SkipVerify], false),
            ("https://b.test", vec![proxy()], false),
        ] {
            let checked = check(&file, "shop", &by(url, &settings));

            assert_eq!(checked.is_ok(), is_permitted, "{url} {settings:?}");
        }
    }

    #[test]
    fn written_file_permits_its_route_and_has_only_two_keys() {
        let odd = || "A b\n#!route * plaintext".to_owned();
        let mut settings = vec![Setting::SkipVerify];
        settings.extend([Setting::Hosts, Setting::Resolver, Setting::Proxy].map(|of| of(odd())));
        settings.extend([Setting::Ca, Setting::CaSecret, Setting::ResolverCa].map(|of| of(odd())));
        settings.extend([Setting::ServerName, Setting::HostHeader].map(|of| of(odd())));
        let to = by("http://[::1]:81", &settings);

        let text = AllowFile::text(&["shop".to_owned()], &to);

        let file = AllowFile::parse(&text).expect(&text);
        assert_eq!(check(&file, "shop", &to), Ok(()), "{text}");
        assert_eq!(file.routes.len(), 1, "{text}");
        let keys: std::collections::BTreeMap<String, Vec<String>> =
            crate::yaml::parse(&text).expect(&text);
        assert_eq!(Vec::from_iter(keys.keys()), ["hosts", "namespaces"]);
    }

    #[test]
    fn mistyped_route_is_an_error_and_not_a_comment() {
        for line in [
            "#!route",
            "#!routes a.test",
            "# !route a.test",
            "#!route https://a.test",
            "#!route a.test skipverify",
            "hosts: [a.test] #!route a.test",
        ] {
            let parsed = AllowFile::parse(&format!("namespaces: [shop]\n{line}\n"));

            assert_eq!(parsed.err(), Some(Invalid::Route(2)), "{line}");
        }
    }

    #[test]
    fn unknown_rule_is_an_error_for_new_uses() {
        for line in
            ["#!rotue a.test", "#route a.test", "  #! port 443", "hosts: [a.test] #!rout a.test"]
        {
            let file = AllowFile::parse(&format!("# A key!\n{line}\n")).expect("kept uses read it");

            assert_eq!(file.for_new_uses().err(), Some(Invalid::UnknownRule(2)), "{line}");
        }
    }

    #[test]
    fn use_needs_the_file_or_a_grant_and_only_a_kept_one_has_any_route_to_its_hosts() {
        let (kept, given, none) = (Standing::Kept, Standing::Given, Standing::NotGiven);
        for (text, url, permitted) in [
            ("{}", "http://a.test", &[kept, given][..]),
            ("namespaces: [shop]", "http://a.test", &[kept, given, none]),
            ("namespaces: ['*']", "http://a.test", &[kept, given, none]),
            ("namespaces: [blog]", "https://a.test", &[]),
            ("hosts: [a.test]", "https://a.test:8443", &[kept, given]),
            ("hosts: ['::1']", "https://[::1]", &[kept, given]),
            ("hosts: [a.test]", "http://a.test", &[kept]),
            ("hosts: ['*']", "https://a.test", &[kept]),
            ("{namespaces: [shop], hosts: ['*.a.test']}", "https://x.a.test", &[kept, given, none]),
            // A token or a captured value has a route, and no entry in `Destinations::hosts`.
            ("{namespaces: [shop], hosts: [a.test]}", "https://b.test", &[kept]),
            ("hosts: [a.test]\n#!route a.test", "http://a.test", &[]),
        ] {
            let (file, to) = (AllowFile::parse(text).expect("valid"), by(url, &[]));
            let permits = |standing: &Standing| {
                let asked =
                    SecretUse { name: "key", namespace: "shop", to: &to, standing: *standing };
                file.check(&asked).is_ok()
            };

            let found = Vec::from_iter([kept, given, none].into_iter().filter(permits));

            assert_eq!(found, permitted, "{text} {url}");
        }
    }

    #[test]
    fn advice_for_a_first_route_keeps_the_direct_ones() {
        let file = AllowFile::parse("{namespaces: [shop], hosts: [a.test]}").expect("valid");

        let denied = check(&file, "shop", &by("http://a.test", &[])).expect_err("plain text");

        let advice = "add the lines `#!route a.test:80 plaintext` and `#!route a.test`";
        assert!(denied.to_string().contains(advice), "{denied}");
    }

    #[test]
    fn denial_names_all_that_the_file_lacks() {
        let file = AllowFile::parse("namespaces: [a]\nhosts: [a.test]\n#!route a.test");
        let to = Destinations { hosts: ["b.test".to_owned()].into(), ..by("http://b.test", &[]) };

        let denied = check(&file.expect("valid"), "b", &to).expect_err("another route");

        assert_eq!(
            denied.to_string(),
            "secret \"key\" may not be used in this namespace: to permit that, in key.allow on its \
             host add `b` to `namespaces`, and add `b.test` to `hosts`, and add the line `#!route \
             b.test:80 plaintext`"
        );
    }
}
