//! Decides which IP addresses probers and coordinators may connect to. The decision covers probes,
//! receivers and discovery.
//!
//! Any user who can apply a resource chooses where probers and coordinators connect. That is
//! dangerous for "near" addresses, because the services there trust the host. These addresses are
//! near:
//!
//! - the host's own addresses
//! - link-local addresses
//! - the cloud's metadata service, which returns credentials
//!
//! Near addresses are refused unless the owner of the host allows them. Private networks are
//! allowed, because most targets are there. Callers check an address after name resolution and
//! before each connection, including redirects.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::{PoisonError, RwLock};
use std::time::{Duration, Instant};

/// Says which IP addresses a prober or coordinator is allowed to connect to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum AddressPolicy {
    /// Allows every address. One-shot probes and `probity up` use this policy. A configuration
    /// selects it by setting both `allowLoopback` and `allowLinkLocal`.
    Anywhere,
    /// Remote addresses and this host, but not link-local addresses or metadata services.
    LoopbackToo,
    /// Allows link-local addresses and cloud metadata services (such as 169.254.169.254), in
    /// addition to remote addresses. Refuses this host's own addresses.
    LinkToo,
    /// Allows only remote addresses, including those in private networks. Refuses this host's own
    /// addresses, link-local addresses and cloud metadata services.
    #[default]
    Remote,
}

/// The kinds of IP address that are refused by default. They are called "near" because they lead to
/// this host or its immediate surroundings, where services trust the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Near {
    /// An address of this host, such as 127.0.0.1.
    Host,
    /// A link-local address, which only reaches machines on this host's own network segment.
    Link,
    /// The address of a cloud's metadata service, which gives credentials to virtual machines.
    Metadata,
}

/// The IPv4 addresses of cloud metadata services outside 169.254.0.0/16.
///
/// 169.254.0.0/16 needs no entries, because the whole network is link-local. That network contains
/// the metadata services of AWS (EC2, ECS, EKS), Google Cloud, Azure, OpenStack, DigitalOcean,
/// Hetzner, Oracle, Scaleway and Tencent.
const METADATA_V4: [Ipv4Addr; 3] = [
    // Alibaba Cloud.
    Ipv4Addr::new(100, 100, 100, 200),
    // Azure's WireServer. The address is public, but the host of the virtual machine answers.
    Ipv4Addr::new(168, 63, 129, 16),
    // Oracle Cloud, the old address.
    Ipv4Addr::new(192, 0, 0, 192),
];

/// The IPv6 addresses of cloud metadata services, each with its prefix length. They look like
/// ordinary private addresses (unique local range), and private addresses are allowed. So this list
/// is needed to recognise and refuse them.
const METADATA_V6: [(Ipv6Addr, u32); 6] = [
    // AWS: metadata, resolver, time, credentials of EKS.
    (Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0), 32),
    // Google Cloud.
    (Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254), 128),
    // Oracle Cloud.
    (Ipv6Addr::new(0xfd00, 0xc1, 0, 0, 0, 0, 0xa9fe, 0xa9fe), 128),
    // Alibaba Cloud.
    (Ipv6Addr::new(0xfd00, 0x100, 0, 0, 0, 0, 0x100, 0x200), 128),
    // Scaleway.
    (Ipv6Addr::new(0xfd00, 0x42, 0, 0, 0, 0, 0, 0x42), 128),
    // Akamai (Linode).
    (Ipv6Addr::new(0xfd00, 0xa9fe, 0xa9fe, 0, 0, 0, 0, 1), 128),
];

impl AddressPolicy {
    /// Returns the policy for the given values of the settings `allowLoopback` and
    /// `allowLinkLocal`.
    pub fn of(allow_loopback: bool, allow_link_local: bool) -> AddressPolicy {
        match (allow_loopback, allow_link_local) {
            (true, true) => AddressPolicy::Anywhere,
            (true, false) => AddressPolicy::LoopbackToo,
            (false, true) => AddressPolicy::LinkToo,
            (false, false) => AddressPolicy::Remote,
        }
    }

    /// Whether this policy allows a connection to `address`.
    pub fn allows(self, address: IpAddr) -> bool {
        self.check(address).is_ok()
    }

    /// Checks that this policy allows a connection to `address`. If not, returns a human-readable
    /// message that begins with the address. [`AddressPolicy::allows`] gives the answer as a
    /// `bool`.
    pub fn check(self, address: IpAddr) -> Result<(), String> {
        self.check_with(address, is_host_address)
    }

    fn check_with(self, address: IpAddr, own: impl Fn(IpAddr) -> bool) -> Result<(), String> {
        if self == AddressPolicy::Anywhere {
            return Ok(());
        }
        let (what, key) = match near(address, own) {
            None => return Ok(()),
            Some(Near::Host) if self == AddressPolicy::LoopbackToo => return Ok(()),
            Some(Near::Link | Near::Metadata) if self == AddressPolicy::LinkToo => return Ok(()),
            Some(Near::Host) => ("an address of this host itself", "allowLoopback"),
            Some(Near::Link) => ("a link-local address", "allowLinkLocal"),
            Some(Near::Metadata) => ("a cloud metadata service", "allowLinkLocal"),
        };
        Err(format!(
            "{address} is not allowed: it is {what} (to allow it, set {key}: true in the \
             configuration of the prober or coordinator that connects)"
        ))
    }
}

/// Returns which kind of restricted address this is: this host's own, link-local, or a cloud
/// metadata service. Returns `None` for an ordinary remote address.
///
/// An IPv6 address can embed an IPv4 address, as in NAT64 or a tunnel. The embedded address is
/// checked too.
fn near(address: IpAddr, own: impl Fn(IpAddr) -> bool) -> Option<Near> {
    let known = match address {
        IpAddr::V4(v4) => near_v4(v4),
        IpAddr::V6(v6) => near_v6(v6),
    };
    if known.is_some() {
        return known;
    }
    if own(address) {
        return Some(Near::Host);
    }
    let IpAddr::V6(v6) = address else { return None };
    let of_embedded = |v4: Ipv4Addr| near_v4(v4).or_else(|| own(v4.into()).then_some(Near::Host));
    embedded(v6).into_iter().find_map(of_embedded)
}

fn near_v4(v4: Ipv4Addr) -> Option<Near> {
    let [a, b, c, _] = v4.octets();
    // Linux connects to the host itself for 0.0.0.0.
    if v4.is_loopback() || a == 0 {
        Some(Near::Host)
    } else if METADATA_V4.contains(&v4) {
        Some(Near::Metadata)
    } else if v4.is_link_local() || v4.is_broadcast() || (a, b, c) == (224, 0, 0) {
        Some(Near::Link)
    } else {
        None
    }
}

fn near_v6(v6: Ipv6Addr) -> Option<Near> {
    let within = |(network, length): &(Ipv6Addr, u32)| {
        (v6.to_bits() ^ network.to_bits()).leading_zeros() >= *length
    };
    // Multicast whose scope is the interface or the link: ff01::/16, ff02::/16.
    let near_multicast = v6.is_multicast() && v6.segments()[0] & 0xf <= 2;
    if v6.is_loopback() || v6.is_unspecified() {
        Some(Near::Host)
    } else if METADATA_V6.iter().any(within) {
        Some(Near::Metadata)
    } else if v6.is_unicast_link_local() || near_multicast {
        Some(Near::Link)
    } else {
        None
    }
}

/// Extracts the IPv4 addresses that may be embedded in `v6`, for example by NAT64 or 6to4.
fn embedded(v6: Ipv6Addr) -> Vec<Ipv4Addr> {
    let (s, o) = (v6.segments(), v6.octets());
    let v4 = |at: [usize; 4]| Ipv4Addr::from(at.map(|i| o[i]));
    let last = v4([12, 13, 14, 15]);
    match s {
        // Mapped, compatible, and translated (RFC 4291, sections 2.5.5.1 and 2.5.5.2; RFC 2765).
        [0, 0, 0, 0, 0, 0 | 0xffff, ..] | [0, 0, 0, 0, 0xffff, 0, ..] => vec![last],
        // NAT64 with the well-known prefix (RFC 6052).
        [0x64, 0xff9b, 0, 0, 0, 0, ..] => vec![last],
        // NAT64 with a prefix of the site (RFC 8215). The length of the prefix is unknown, so all
        // possible positions of the address are checked (RFC 6052, section 2.2). The wrong
        // positions mostly contain zeros, which are ignored.
        [0x64, 0xff9b, 1, ..] => {
            let places = [[6, 7, 9, 10], [7, 9, 10, 11], [9, 10, 11, 12], [12, 13, 14, 15]];
            places.map(v4).into_iter().filter(|found| found.octets()[0] != 0).collect()
        }
        // 6to4 (RFC 3056).
        [0x2002, ..] => vec![v4([2, 3, 4, 5])],
        // Teredo: the server, and the client with its bits inverted (RFC 4380).
        [0x2001, 0, ..] => vec![v4([4, 5, 6, 7]), Ipv4Addr::from(!last.to_bits())],
        // ISATAP (RFC 5214).
        [_, _, _, _, 0 | 0x200, 0x5efe, ..] => vec![last],
        _ => Vec::new(),
    }
}

/// How long this host's own IP addresses are cached. Without a cache, every connection would spend
/// a few microseconds per network interface to read them. The time is short because the addresses
/// can change.
const HOST_ADDRESSES_TTL: Duration = Duration::from_secs(5);
/// The interface to which kube-proxy assigns the addresses of all Kubernetes services, on each
/// node. Connections to these addresses reach pods, not this host.
const SERVICES_INTERFACE: &str = "kube-ipvs0";

/// The addresses of this host's interfaces, and when they were read.
static HOST_ADDRESSES: RwLock<Option<(Instant, BTreeSet<IpAddr>)>> = RwLock::new(None);

/// Whether an address belongs to an interface of this host. Such an address is treated like a
/// loopback address, because it also reaches the host's own services.
fn is_host_address(address: IpAddr) -> bool {
    let known = |own: &Option<(Instant, BTreeSet<IpAddr>)>| {
        let (at, all) = own.as_ref()?;
        (at.elapsed() < HOST_ADDRESSES_TTL).then(|| all.contains(&address))
    };
    if let Some(is) = known(&HOST_ADDRESSES.read().unwrap_or_else(PoisonError::into_inner)) {
        return is;
    }
    let mut own = HOST_ADDRESSES.write().unwrap_or_else(PoisonError::into_inner);
    // Another thread may have updated the cache.
    if let Some(is) = known(&own) {
        return is;
    }
    // If the addresses cannot be read, keep the old ones. This happens when no file descriptor is
    // free, and then the host cannot connect either.
    let all = interface_addresses()
        .unwrap_or_else(|_| own.take().map(|(_, all)| all).unwrap_or_default());
    let is = all.contains(&address);
    *own = Some((Instant::now(), all));
    is
}

fn interface_addresses() -> nix::Result<BTreeSet<IpAddr>> {
    let found = nix::ifaddrs::getifaddrs()?.filter(|i| i.interface_name != SERVICES_INTERFACE);
    Ok(found
        .filter_map(|interface| {
            let address = interface.address?;
            let v4 = address.as_sockaddr_in().map(|a| IpAddr::V4(a.ip()));
            v4.or_else(|| address.as_sockaddr_in6().map(|a| IpAddr::V6(a.ip())))
        })
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().expect(text)
    }

    /// Whether an address belongs to the test's host, which has public and private addresses.
    fn own(address: IpAddr) -> bool {
        ["203.0.113.7", "10.0.0.7", "2001:db8::7"].map(ip).contains(&address)
    }

    #[test]
    fn near_addresses_are_known_in_every_form() {
        use Near::{Host, Link, Metadata};
        for (address, wanted) in [
            ("127.0.0.1", Some(Host)),
            ("127.1.2.3", Some(Host)),
            ("0.0.0.0", Some(Host)),
            ("::1", Some(Host)),
            ("::", Some(Host)),
            ("203.0.113.7", Some(Host)),
            ("10.0.0.7", Some(Host)),
            ("2001:db8::7", Some(Host)),
            ("169.254.169.254", Some(Link)),
            ("169.254.170.2", Some(Link)),
            ("255.255.255.255", Some(Link)),
            ("224.0.0.251", Some(Link)),
            ("fe80::1", Some(Link)),
            ("fe80::a9fe:a9fe", Some(Link)),
            ("ff02::fb", Some(Link)),
            ("100.100.100.200", Some(Metadata)),
            ("168.63.129.16", Some(Metadata)),
            ("192.0.0.192", Some(Metadata)),
            ("fd00:ec2::254", Some(Metadata)),
            ("fd00:ec2::23", Some(Metadata)),
            ("fd20:ce::254", Some(Metadata)),
            ("fd00:c1::a9fe:a9fe", Some(Metadata)),
            ("fd00:100::100:200", Some(Metadata)),
            ("fd00:42::42", Some(Metadata)),
            ("fd00:a9fe:a9fe::1", Some(Metadata)),
            // Private networks, public addresses, and addresses adjacent to near ones.
            ("10.0.0.1", None),
            ("192.168.1.1", None),
            ("172.16.0.1", None),
            ("100.100.100.201", None),
            ("93.184.216.34", None),
            ("239.1.2.3", None),
            ("fd12:3456::1", None),
            ("fd20:ce::255", None),
            ("2606:2800:220:1::1", None),
            ("ff05::1", None),
        ] {
            assert_eq!(near(ip(address), own), wanted, "{address}");
        }
    }

    #[test]
    fn ipv4_addresses_inside_ipv6_addresses_are_found() {
        for (form, address) in [
            ("mapped", "::ffff:169.254.169.254"),
            ("compatible", "::169.254.169.254"),
            ("translated", "::ffff:0:169.254.169.254"),
            ("NAT64", "64:ff9b::169.254.169.254"),
            ("own NAT64, /96", "64:ff9b:1::169.254.169.254"),
            ("own NAT64, /96 in a subnet", "64:ff9b:1:abcd::169.254.169.254"),
            ("own NAT64, /48", "64:ff9b:1:a9fe:a9:fe00::"),
            ("own NAT64, /56", "64:ff9b:1:a9:fe:a9fe::"),
            ("own NAT64, /64", "64:ff9b:1:0:a9:fea9:fe00:0"),
            ("6to4", "2002:a9fe:a9fe::1"),
            ("Teredo, client", "2001:0:cb00:7109:0:0:5601:5601"),
            ("Teredo, server", "2001:0:a9fe:a9fe::"),
            ("ISATAP", "2001:db8::5efe:169.254.169.254"),
            ("ISATAP, public", "2001:db8::200:5efe:169.254.169.254"),
        ] {
            assert_eq!(near(ip(address), own), Some(Near::Link), "{form}: {address}");
        }
        for (address, wanted) in [
            ("::ffff:127.0.0.1", Some(Near::Host)),
            ("64:ff9b::10.0.0.7", Some(Near::Host)),
            ("64:ff9b::100.100.100.200", Some(Near::Metadata)),
            ("::ffff:10.0.0.1", None),
            ("64:ff9b::93.184.216.34", None),
            ("64:ff9b:1::93.184.216.34", None),
            ("2002:5db8:d822::1", None),
        ] {
            assert_eq!(near(ip(address), own), wanted, "{address}");
        }
    }

    #[test]
    fn each_policy_allows_what_its_owner_allowed() {
        use AddressPolicy::{Anywhere, LinkToo, LoopbackToo, Remote};
        for (address, host, link) in [
            ("127.0.0.1", true, false),
            ("10.0.0.7", true, false),
            ("169.254.169.254", false, true),
            ("100.100.100.200", false, true),
            ("10.0.0.1", true, true),
        ] {
            let far = host && link;
            let allowed = |policy: AddressPolicy| policy.check_with(ip(address), own).is_ok();
            assert_eq!(
                [Remote, LoopbackToo, LinkToo, Anywhere].map(allowed),
                [far, host, link, true],
                "{address}"
            );
        }
        let of = |loopback, link| AddressPolicy::of(loopback, link);
        assert_eq!(
            [of(false, false), of(true, false), of(false, true), of(true, true)],
            [Remote, LoopbackToo, LinkToo, Anywhere]
        );
    }

    #[test]
    fn a_refusal_names_the_key_that_would_allow_it() {
        let said =
            |address: &str| AddressPolicy::Remote.check_with(ip(address), own).expect_err("near");
        assert!(said("203.0.113.7").starts_with("203.0.113.7 is not allowed"));
        assert!(said("203.0.113.7").contains("set allowLoopback: true"));
        assert!(said("169.254.169.254").contains("set allowLinkLocal: true"));
        assert!(said("168.63.129.16").contains("metadata service"));
    }

    #[test]
    fn this_hosts_own_addresses_are_known() {
        let all = interface_addresses().expect("interfaces");
        assert!(all.contains(&ip("127.0.0.1")), "{all:?}");
        assert!(all.iter().all(|address| is_host_address(*address)), "{all:?}");
        assert!(!is_host_address(ip("192.0.2.1")), "a documentation address is nobody's");
    }
}
