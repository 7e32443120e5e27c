//! Compares this host's resolver with the C library, which `getent` calls. Each test has its own
//! network, its own system files, and the DNS servers of [`servers`].

mod servers;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use nix::sched::{CloneFlags, unshare};
use probity_test_support::{in_own_network, skip_without};

use crate::{Error, Family, Host, Resolver};

/// The time of a lookup. It is long enough for `timeout` to decide when a server is given up.
const TIME: Duration = Duration::from_secs(60);
const POD: &str = "nameserver 127.0.0.1\nsearch a.test b.test\noptions ndots:5\n";

/// A resolv.conf, a name, and its addresses.
const DNS_CASES: &[(&str, &str, &str)] = &[
    // The forms of a name.
    ("", "www.test", "10.1.0.1"),
    ("", "WWW.Test.", "10.1.0.1"),
    ("", "both.test", "10.1.0.1 fd77::1"),
    ("", "late4.test", "10.1.0.1 fd77::1"),
    ("", "alias.test", "10.1.0.1"),
    ("", "shop_web_1.test", "10.1.0.1"),
    ("", "dash-.test", "10.1.0.1"),
    ("", "www.-dash.test", "10.1.0.1"),
    ("", "-dash.test", ""),
    ("", "münchen.test", "10.1.0.1"),
    ("", "www.invalid", "10.1.0.1"),
    ("", "large.test", "10.1.0.1"),
    ("", "junk.test", "10.1.0.1"),
    ("", "gone.test", ""),
    ("", "www..test", ""),
    ("", "www.test..", ""),
    ("", "w w.test", ""),
    // Addresses.
    ("", "127.1", "127.0.0.1"),
    ("", "10.1.258", "10.1.1.2"),
    ("", "2130706433", "127.0.0.1"),
    ("", "0x7F.0.0.010", "127.0.0.8"),
    ("", "256.1", "10.1.0.1"),
    ("", "127.0.0.08", ""),
    ("", "127.0.0.1.", ""),
    ("", "1.2.3.4.0", ""),
    ("", "4294967296", ""),
    ("", "fe80::5%lo", "fe80::5%1"),
    ("", "fe80::5%1", "fe80::5%1"),
    ("", "fe80::5%nosuch0", ""),
    // Search domains.
    (POD, "www.test", "10.1.0.2"),
    (POD, "www.test.", "10.1.0.1"),
    (POD, "both.test", "10.1.0.1 fd77::1"),
    (POD, "db", "10.1.0.2"),
    (POD, "only", "10.1.0.3"),
    (POD, "six", "fd77::2"),
    (POD, "empty", "10.1.0.3"),
    ("search a.test", "www.test", "10.1.0.1"),
    ("search c.test", "db", "10.1.0.1"),
    ("search . a.test", "db", "10.1.0.1"),
    ("search\tb.test.\ta.test", "db", "10.1.0.3"),
    ("search a.test\ndomain b.test a.test", "db", "10.1.0.3"),
    ("domain a.test\nsearch b.test\nsearch ", "db", "10.1.0.3"),
    ("search 1 2 3 4 5 6 7 b.test", "db", "10.1.0.3"),
    ("search failing.test b.test", "db", "10.1.0.3"),
    ("search refusing.test b.test", "db", "10.1.0.1"),
    // Options.
    ("search a.test\noptions ndots:0", "db", "10.1.0.1"),
    ("search a.test\noptions unknown ndots:2x", "www.test", "10.1.0.2"),
    ("search c.test\noptions no-tld-query", "db", ""),
    ("options no-aaaa", "both.test", "10.1.0.1"),
    ("options single-request", "both.test", "10.1.0.1 fd77::1"),
    ("options single-request-reopen trust-ad inet6", "both.test", "10.1.0.1 fd77::1"),
    ("", "tcp.test", ""),
    ("options use-vc", "tcp.test", "10.1.0.1"),
    ("", "edns.test", ""),
    ("options edns0", "edns.test", "10.1.0.1"),
    // The order of servers.
    ("nameserver 127.0.0.3\nnameserver 127.0.0.2", "www.test", "10.3.0.1"),
    ("nameserver 127.0.0.5\nnameserver 127.0.0.2", "www.test", "10.5.0.1"),
    ("nameserver 127.0.0.6\nnameserver 127.0.0.2\noptions timeout:1", "www.test", "10.2.0.1"),
    ("nameserver 127.0.0.7\nnameserver 127.0.0.8\nnameserver 127.0.0.2", "www.test", "10.2.0.1"),
    ("nameserver 127.0.0.9\nnameserver 127.0.0.2", "www.test", ""),
    ("nameserver 127.0.0.10\nnameserver 127.0.0.2", "www.test", "10.2.0.1"),
    ("nameserver 127.0.0.12\nnameserver 127.0.0.2", "www.test", "10.2.0.1"),
    ("nameserver 127.7\nnameserver 127.7\nnameserver 127.7\nnameserver 127.2", "www.test", ""),
    // Odd lines.
    ("nameserver fe80::5%lo", "www.test", "10.11.0.1"),
    ("nameserver nonsense\nnameserver\nnameserver\t127.2 # the second", "www.test", "10.2.0.1"),
    ("; a\n#nameserver 127.0.0.3\nlookup file\nnameserver 127.0.0.2 127.4", "www.test", "10.2.0.1"),
    (" nameserver 127.0.0.3\nNAMESERVER 127.0.0.4\nnameserver 127.0.0.2", "www.test", "10.2.0.1"),
    ("nameserver 127.0.0.3:53\nnameserver 127.0.0.4#x\nnameserver 127.2", "www.test", "10.2.0.1"),
    ("nameserver 127.0.0.3\r\nnameserver 127.0.0.2\n", "www.test", "10.2.0.1"),
];

const HOSTS: &str = "# 10.0.0.9 www.test\n10.0.0.1 www.test Alias_1 # comment\n\
    \t10.0.0.2\tmany\r\n10.0.0.3 many\nfd77::3 many\nfd77::4 both.test\n::1 loop6\n\
    10.0.0.5 dotted.test.\nnonsense db\n10.1 db\n10.0.0.6 xn--bcher-kva.test#x\n";

/// A name, the wanted family, and the addresses with [`HOSTS`] and [`POD`].
const HOSTS_CASES: &[(&str, Family, &str)] = &[
    ("www.test", Family::Any, "10.0.0.1"),
    ("WWW.TEST", Family::Any, "10.0.0.1"),
    ("www.test.", Family::Any, "10.1.0.1"),
    ("alias_1", Family::Any, "10.0.0.1"),
    ("comment", Family::Any, ""),
    ("many", Family::Any, "10.0.0.2 10.0.0.3 fd77::3"),
    ("many", Family::V4, "10.0.0.2 10.0.0.3"),
    ("many", Family::V6, "fd77::3"),
    ("both.test", Family::Any, "fd77::4"),
    ("both.test", Family::V4, "10.1.0.1"),
    ("loop6", Family::V4, "127.0.0.1"),
    ("dotted.test.", Family::Any, "10.0.0.5"),
    ("db", Family::Any, "10.1.0.2"),
    ("bücher.test", Family::Any, "10.0.0.6"),
];

/// Runs a test that may write the files `hosts` and `resolv.conf` in the given folder.
fn on_own_host(test: impl FnOnce(&Path) + Send) {
    in_own_network(|| {
        if skip_without("getent") {
            return;
        }
        unshare(CloneFlags::CLONE_NEWNS).expect("a mount namespace");
        let etc = tempfile::tempdir().expect("a folder");
        // getent asks only for the families of which the host has an address.
        let script = "mount --make-rprivate /
            touch hosts resolv.conf; echo 'hosts: files dns' > nsswitch.conf
            for file in *; do [ ! -e /etc/$file ] || mount --bind $file /etc/$file; done
            for a in 10.9.9.9/8 fd77::99/64 fe80::5/64; do ip address add $a dev lo; done
            while ip address show tentative | grep -q .; do sleep 0.01; done";
        let status = Command::new("sh").args(["-ec", script]).current_dir(&etc).status();
        assert!(status.expect("sh runs").success());
        servers::start();
        test(etc.path());
    });
}

fn write(etc: &Path, file: &str, text: &str) {
    std::fs::write(etc.join(file), text).expect("the file is writable");
}

fn sorted(addresses: impl Iterator<Item = String>) -> String {
    Vec::from_iter(addresses.collect::<BTreeSet<_>>()).join(" ")
}

fn look_up(host: &str, family: Family, time: Duration) -> Result<String, Error> {
    let name = match Host::parse(host) {
        Host::Name(name) => name,
        Host::Address(ip, zone) => {
            let address = crate::socket_address(ip, zone)?.to_string();
            return Ok(address.trim_end_matches(":0").trim_matches(['[', ']']).to_owned());
        }
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let found = runtime.block_on(Resolver::OF_HOST.addresses(&name, family, time))?;
    Ok(sorted(found.iter().map(ToString::to_string)))
}

fn getent(host: &str, family: Family) -> String {
    let database = match family {
        Family::V4 => "ahostsv4",
        Family::V6 => "ahostsv6",
        Family::Any => "ahosts",
    };
    let mut getent = Command::new("getent");
    getent.args([database, "--", host]).env("LC_ALL", "C.UTF-8").env("RESOLV_MULTI", "on");
    let output = String::from_utf8(getent.output().expect("getent runs").stdout).expect("text");
    sorted(output.lines().filter_map(|line| line.split(' ').next()).map(str::to_owned))
}

/// Describes how the resolver or getent differ from the expected addresses, if they do.
fn difference(host: &str, family: Family, expected: &str) -> Option<String> {
    let (ours, theirs) = (look_up(host, family, TIME), getent(host, family));
    let agree = ours.as_deref().unwrap_or_default() == expected && theirs == expected;
    (!agree).then(|| format!("{host}: expected {expected:?}, got {ours:?}, getent has {theirs:?}"))
}

#[test]
fn names_resolve_as_in_the_c_library() {
    on_own_host(|etc| {
        let mut differences = Vec::new();
        for (conf, host, expected) in DNS_CASES {
            write(etc, "resolv.conf", conf);
            let found = difference(host, Family::Any, expected);
            differences.extend(found.map(|text| format!("{conf:?}: {text}")));
        }
        write(etc, "resolv.conf", POD);
        write(etc, "hosts", HOSTS);
        differences.extend(HOSTS_CASES.iter().filter_map(|c| difference(c.0, c.1, c.2)));

        assert!(differences.is_empty(), "{}", differences.join("\n"));
    });
}

#[test]
fn names_that_curl_or_go_find_are_found_too() {
    on_own_host(|etc| {
        write(etc, "hosts", HOSTS);
        for (host, expected) in [
            ("many.", "10.0.0.2 10.0.0.3 fd77::3"),
            ("dotted.test", "10.0.0.5"),
            ("shop.localhost", "127.0.0.1 ::1"),
        ] {
            assert_eq!(look_up(host, Family::Any, TIME).expect(host), expected);
        }
    });
}

#[test]
fn failure_names_its_cause() {
    on_own_host(|etc| {
        for (conf, host, expected) in [
            (POD, "gone", "NoSuchName"),
            ("search a.test c.test", "empty", "NoRecords"),
            ("search failing.test c.test", "gone", "ServerFailure"),
            ("nameserver 127.0.0.8\nnameserver 127.0.0.12", "www.test", "Refused"),
            ("nameserver 127.0.0.6\noptions timeout:1 attempts:1", "www.test.", "Timeout"),
            ("nameserver 127.0.0.12", "www.test", "Io"),
            ("", "${HOST}", "InvalidName"),
        ] {
            write(etc, "resolv.conf", conf);
            let found = format!("{:?}", look_up(host, Family::Any, TIME));
            assert!(found.starts_with(&format!("Err({expected}")), "{conf:?}, {host}: {found}");
        }
    });
}

#[test]
fn short_deadline_leaves_time_for_the_next_server() {
    on_own_host(|etc| {
        write(etc, "resolv.conf", "nameserver 127.0.0.5\nnameserver 127.0.0.6");
        let late = look_up("www.test", Family::Any, Duration::ZERO);
        assert_eq!(late.expect("the first query stays open"), "10.5.0.1");

        write(etc, "resolv.conf", "nameserver 127.0.0.6\nnameserver 127.2\noptions timeout:30");
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let found = runtime.expect("a runtime").block_on(async {
            let resolver = Resolver::OF_HOST;
            let lookup = resolver.addresses("www.test", Family::V4, Duration::from_millis(200));
            tokio::time::timeout(Duration::from_secs(29), lookup).await
        });
        assert_eq!(format!("{found:?}"), "Ok(Ok([10.2.0.1]))");
    });
}

#[test]
fn rotate_spreads_the_queries() {
    on_own_host(|etc| {
        write(etc, "resolv.conf", "nameserver 127.0.0.2\nnameserver 127.0.0.3\noptions rotate");
        let found = (0..2).map(|_| look_up("www.test", Family::Any, TIME).expect("an address"));
        assert_eq!(sorted(found), "10.2.0.1 10.3.0.1");
    });
}

#[test]
fn next_lookup_sees_a_changed_file() {
    on_own_host(|etc| {
        for (file, text, expected) in [
            ("resolv.conf", "nameserver 127.0.0.2", "10.2.0.1"),
            ("resolv.conf", "nameserver 127.0.0.3", "10.3.0.1"),
            ("hosts", "10.0.0.1 www.test", "10.0.0.1"),
            ("hosts", "10.0.0.2 www.test", "10.0.0.2"),
            ("hosts", "", "10.3.0.1"),
        ] {
            write(etc, file, text);
            // The second lookup comes when the file has settled, so its content is kept.
            for _ in 0..2 {
                assert_eq!(look_up("www.test", Family::Any, TIME).expect(text), expected);
                std::thread::sleep(Duration::from_millis(25));
            }
        }
    });
}
