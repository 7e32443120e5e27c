//! Reads `/etc/resolv.conf` as the GNU C library does (resolv.conf(5)). No content is an error: a
//! line or an option that the C library skips is skipped here too.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use crate::host::{parse_address, socket_address};

/// The C library asks only the first three servers.
const SERVERS_MAX: usize = 3;
/// Limits the queries of one lookup. Kubernetes has the same limit.
const SEARCH_DOMAINS_MAX: usize = 32;
const PORT: u16 = 53;

/// The settings of this host's resolver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ResolvConf {
    pub(crate) servers: Vec<SocketAddr>,
    /// The search domains, without a leading dot. The empty text is the root.
    pub(crate) search: Vec<String>,
    pub(crate) options: Options,
}

/// The options of resolv.conf(5) that change a lookup of addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Options {
    /// A name with at least this many dots is tried before the search domains.
    pub(crate) ndots: usize,
    /// How long one server may take.
    pub(crate) timeout: Duration,
    /// How often each server is asked.
    pub(crate) attempts: usize,
    pub(crate) rotate: bool,
    pub(crate) edns0: bool,
    pub(crate) use_tcp: bool,
    pub(crate) single_request: bool,
    pub(crate) no_aaaa: bool,
    pub(crate) no_tld_query: bool,
}

/// The settings that come from outside the file.
#[derive(Debug, Default)]
pub(crate) struct Environment {
    /// `LOCALDOMAIN` replaces the search domains.
    pub(crate) local_domain: Option<String>,
    /// `RES_OPTIONS` adds options.
    pub(crate) options: String,
    /// The domain of the host's name is the default search domain.
    pub(crate) host_name: String,
}

impl Environment {
    pub(crate) fn of_process() -> Environment {
        let host_name = probity_os::host_name();
        Environment {
            local_domain: std::env::var("LOCALDOMAIN").ok(),
            options: std::env::var("RES_OPTIONS").unwrap_or_default(),
            host_name: host_name.trim_end().to_owned(),
        }
    }
}

impl ResolvConf {
    pub(crate) fn parse(text: &str, environment: &Environment) -> ResolvConf {
        let (mut servers, mut options) = (Vec::new(), Options::DEFAULT);
        let mut search = environment.host_name.split_once('.').map(|(_, domain)| domain);
        // A keyword must start its line, and a carriage return belongs to the last word.
        for (keyword, rest) in text.split('\n').filter_map(|line| line.split_once([' ', '\t'])) {
            let Some(first) = words(rest).next() else { continue };
            match keyword {
                "nameserver" if servers.len() < SERVERS_MAX => servers.extend(parse_server(first)),
                "domain" => search = Some(first),
                "search" => search = Some(rest),
                "options" => words(rest).for_each(|word| options.set(word)),
                _ => {}
            }
        }
        words(&environment.options).for_each(|word| options.set(word));
        if servers.is_empty() {
            servers.push((Ipv4Addr::LOCALHOST, PORT).into());
        }
        let search = words(environment.local_domain.as_deref().or(search).unwrap_or_default())
            .take(SEARCH_DOMAINS_MAX)
            .map(|domain| domain.strip_prefix('.').unwrap_or(domain).to_owned())
            .collect();
        ResolvConf { servers, search, options }
    }
}

impl Options {
    pub(crate) const DEFAULT: Options = Options {
        ndots: 1,
        timeout: Duration::from_secs(5),
        attempts: 2,
        rotate: false,
        edns0: false,
        use_tcp: false,
        single_request: false,
        no_aaaa: false,
        no_tld_query: false,
    };

    /// Applies one option. The upper limits are those of the C library.
    fn set(&mut self, word: &str) {
        let (name, value) = word.split_once(':').unwrap_or((word.trim_end(), ""));
        let digits = value.split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default();
        let number = if digits.is_empty() { 0 } else { digits.parse().unwrap_or(u8::MAX) };
        match name {
            "ndots" => self.ndots = number.min(15).into(),
            "timeout" => self.timeout = Duration::from_secs(number.clamp(1, 30).into()),
            "attempts" => self.attempts = number.clamp(1, 5).into(),
            "rotate" => self.rotate = true,
            "edns0" => self.edns0 = true,
            "use-vc" => self.use_tcp = true,
            // `single-request-reopen` needs no code, because each query has its own socket.
            "single-request" => self.single_request = true,
            "no-aaaa" => self.no_aaaa = true,
            "no-tld-query" | "no_tld_query" => self.no_tld_query = true,
            _ => {}
        }
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split([' ', '\t']).filter(|word| !word.is_empty())
}

fn parse_server(word: &str) -> Option<SocketAddr> {
    let (ip, zone) = parse_address(word)?;
    let mut address = socket_address(ip, zone).unwrap_or(SocketAddr::new(ip, 0));
    address.set_port(PORT);
    Some(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn environment_gives_search_domains_and_options() {
        let mut environment = Environment { host_name: "a.b.test".into(), ..Default::default() };
        assert_eq!(ResolvConf::parse("", &environment).search, ["b.test"]);
        assert_eq!(ResolvConf::parse("search c.test", &environment).search, ["c.test"]);

        environment.local_domain = Some("d.test e.test".into());
        environment.options = "ndots:3".into();
        let conf = ResolvConf::parse("search c.test\noptions ndots:5", &environment);
        assert_eq!(conf.search, ["d.test", "e.test"]);
        assert_eq!(conf.options.ndots, 3);
    }

    #[test]
    fn options_have_limits() {
        let text = "options ndots:99999999999 timeout:31 attempts:6";
        let options = ResolvConf::parse(text, &Environment::default()).options;
        assert_eq!((options.ndots, options.timeout.as_secs(), options.attempts), (15, 30, 5));
    }
}
