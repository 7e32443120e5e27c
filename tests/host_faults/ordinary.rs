//! Faults on hosts with a firewall, address translation, a local resolver or a server of their own.
//! ping, curl, dig and nginx show the effects. A delay is checked from below, and the count of
//! delayed packets shows that it applies only once.

use std::io::{Read, Write};
use std::net::{TcpStream, UdpSocket};

use crate::harness::{PATIENCE, run};
use crate::host::{packet_filter, sh};
use crate::injector::RunningInjector;
use crate::single::inject_by_prober;
use crate::site::{REFUSED, TIMED_OUT, curl, curl_briefly, number_after, on_site};

const FIREWALL: &str = "nft 'add table inet wall
    add chain inet wall out { type filter hook output priority 0; policy drop; }
    add rule inet wall out oif lo accept
    add rule inet wall out ip daddr 10.1.0.2 accept'";

/// Gives servers a second address, as kube-proxy and Docker do.
fn add_services() {
    for hook in ["output", "prerouting"] {
        let rule = format!("add rule inet services {hook}");
        sh(&format!(
            "nft 'add table inet services
             add chain inet services {hook} {{ type nat hook {hook} priority -100; }}
             {rule} ip daddr 10.96.0.1 meta l4proto {{ tcp, udp }} dnat ip to 10.1.0.2:8080
             {rule} ip daddr 10.96.0.2 tcp dport 80 dnat ip to 10.1.0.1:8080
             {rule} ip daddr 10.2.0.1 tcp dport 81 dnat ip to 10.1.0.2:8080
             {rule} ip6 daddr fd00:96::1 tcp dport 80 dnat ip6 to [fd00:1::2]:8080'"
        ));
    }
}

fn assert_slow(url: &str) {
    let output = sh(&format!("curl -s --noproxy '*' -m 20 -w 'took %{{time_connect}}' '{url}'"));
    assert!(number_after("took ", &output) >= 0.05, "{url}: {output}");
}

#[test]
fn proxy_behind_a_firewall_is_refused_until_the_advice_is_followed() {
    on_site(|site| {
        sh(FIREWALL);
        let before = packet_filter();
        for (verb, kind) in [("run", "http.abort"), ("plan", "tls.untrusted")] {
            let refused = run(&["fault", verb, kind, "--to", "10.1.0.2:8080", "--for", "1s"]);
            assert_eq!(refused.code, 2, "{refused:?}");
            assert!(refused.err.contains("accept `ip daddr 127.0.0.1`"), "{refused:?}");
        }
        assert_eq!(packet_filter(), before);
        sh("nft add rule inet wall out ip daddr 127.0.0.1 accept");
        let request = || assert_eq!(curl("10.1.0.2:8080"), "503");
        let effect = site.during("http.abort --to 10.1.0.2:8080", request);
        assert_eq!(effect, "seen: 1 of 1 requests affected");
    });
}

#[test]
fn firewall_that_is_loaded_later_ends_the_fault() {
    on_site(|site| {
        let fault = site.inject("http.abort --to 10.1.0.2:8080");
        sh(FIREWALL);
        assert_eq!(curl("10.1.0.2:8080"), "200");
        let finished = fault.finish();
        assert_eq!(finished.code, Some(1), "{}", finished.output);
        assert!(finished.output.contains("did not reach the proxy"), "{}", finished.output);
    });
}

#[test]
fn ping_sees_latency_once() {
    on_site(|site| {
        let ping_once = |host: &str| {
            let output = sh(&format!("ping -n -c 1 {host}"));
            assert!(number_after("mdev = ", &output) >= 50.0, "{output}");
        };
        for fault in ["network.latency", "network.reorder --percent 100%"] {
            let fault = format!("{fault} --delay 50ms --to 10.1.0.2,fd00:1::2,127.0.0.1");
            let effect = site.during(&fault, || {
                ["10.1.0.2", "fd00:1::2", "127.0.0.1"].into_iter().for_each(ping_once);
                site.on_client(|| ping_once("10.1.0.2"));
                site.on_server(|| ping_once("10.1.0.1"));
                let probe = run(&["probe", "icmp://10.1.0.2"]);
                assert!(number_after("icmp.rtt_min_ns=", &probe.out) >= 50e6, "{probe:?}");
            });
            assert_eq!(effect, "seen: 6 of 6 packets delayed", "{fault}");
            add_services();
        }
        site.during("network.reject --to 10.1.0.2", || {
            let output = sh("ping -n -c 1 10.1.0.2 || true");
            assert!(output.contains("Port Unreachable"), "{output}");
        });
    });
}

#[test]
fn own_port_is_disturbed_for_all_clients_or_for_some() {
    on_site(|site| {
        site.during("network.latency --delay 50ms --port 8080", || {
            site.on_client(|| ["10.1.0.1:8080", "[fd00:2::1]:8080"].map(assert_slow));
            assert_slow("127.0.0.1:8080");
        });
        site.during("network.partition --direction out --port 8080", || {
            assert_eq!(site.on_client(|| curl_briefly("10.1.0.1:8080")), TIMED_OUT);
            assert_eq!(site.on_client(|| curl("10.1.0.1:8081")), "200", "another port");
            assert_eq!(site.on_client(|| curl("10.1.0.2:8080")), "200", "another host's port");
        });
        add_services();
        site.during("network.reject --port 8080,81 --to 10.2.0.0/24", || {
            for url in ["10.1.0.1:8080", "10.96.0.2", "10.2.0.1:81"] {
                assert_eq!(site.on_client(|| curl(url)), REFUSED, "{url}");
            }
            assert_eq!(site.on_server(|| curl("10.1.0.1:8080")), "200", "another client");
        });
        let plan = run(&["fault", "plan", "network.reject", "--to=10.1.0.1:8080", "--for=1s"]);
        assert!(plan.out.contains("--port 8080"), "{plan:?}");
    });
}

#[test]
fn port_of_a_protected_process_is_refused() {
    on_site(|_| {
        let injector = RunningInjector::start("allow: [network.*]\nprotectedProcesses: [nginx]");
        let socket = format!("--injector={}", injector.socket().display());
        let plan = run(&["fault", "plan", "network.reject", "--port=8080", "--for=1s", &socket]);
        assert!(plan.err.contains("protects nginx"), "{plan:?}");
    });
}

#[test]
fn both_addresses_of_a_translated_server_match() {
    on_site(|site| {
        add_services();
        for to in ["10.96.0.0/24:80,[fd00:96::1]:80", "10.1.0.0/24:8080,[fd00:1::2]:8080"] {
            let from_all_sides = |check: &(dyn Fn(&str) + Sync)| {
                ["10.96.0.1", "10.96.0.2", "[fd00:96::1]"].into_iter().for_each(check);
                site.on_client(|| check("10.96.0.1"));
                assert_eq!(curl("10.1.0.2:8081"), "200", "{to}: another port");
            };
            site.during(&format!("network.reject --to {to}"), || {
                from_all_sides(&|url| assert_eq!(curl(url), REFUSED, "{to}: {url}"));
            });
            site.during(&format!("network.duplicate --percent 100% --to {to}"), || {
                from_all_sides(&|url| assert_eq!(curl(url), "200", "{to}: {url}"));
            });
            let latency = format!("network.latency --delay 50ms --to {to}");
            site.during(&latency, || from_all_sides(&assert_slow));
            site.during(&format!("network.partition --direction out --to {to}"), || {
                from_all_sides(&|url| assert_eq!(curl_briefly(url), TIMED_OUT, "{to}: {url}"));
            });
        }
        let effect =
            site.during("network.partition --protocol udp --to 10.96.0.1,10.1.0.2", || {
                let socket = UdpSocket::bind("0.0.0.0:0").expect("a socket");
                socket.send_to(b"x", "10.96.0.1:80").expect("the sender sees no error");
            });
        assert_eq!(effect, "seen: 1 of 1 packets lost");
    });
}

#[test]
fn coordinator_behind_a_translated_address_is_spared() {
    on_site(|site| {
        add_services();
        site.during("network.partition --to 10.1.0.0/24 --server 10.96.0.1:80", || {
            assert_eq!(curl("10.96.0.1"), "200");
            assert_eq!(curl_briefly("10.1.0.2:8081"), TIMED_OUT);
        });
    });
}

#[test]
fn http_fault_counts_the_connections_that_it_skips() {
    on_site(|site| {
        let servers = ["10.1.0.2:8080", "[::ffff:10.1.0.2]:8080", "10.1.0.2:8081"];
        let open = servers.map(|server| TcpStream::connect(server).expect("nginx listens"));
        let effect = site.during("http.abort --to 10.1.0.2:8080", || {
            for mut stream in open {
                let mut answer = String::new();
                stream.set_read_timeout(Some(PATIENCE)).expect("a valid time");
                stream.write_all(b"GET / HTTP/1.0\r\n\r\n").expect("it is sent");
                stream.read_to_string(&mut answer).expect("the connection survives");
                assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
            }
            assert_eq!(site.on_client(|| curl("10.1.0.2:8080")), "200");
        });
        assert_eq!(
            effect,
            "matched without effect: 0 requests matched; skipped 2 connections that were already \
             open; 1 attempt to connect did not reach the proxy"
        );
    });
}

/// Sends 200 requests, of which about 30 % must fail. Returns the number of failures.
fn count_failures(server: &str) -> usize {
    let statuses = curl(&format!("{server}/[1-200]"));
    let failures = statuses.matches("503").count();
    // The range is 6 standard deviations wide on each side.
    assert!((21..=99).contains(&failures), "{statuses}");
    assert_eq!(statuses.matches("200").count(), 200 - failures, "{statuses}");
    failures
}

#[test]
fn http_fault_disturbs_a_share_of_the_requests_to_a_service() {
    on_site(|site| {
        add_services();
        let mut failures = 0;
        let fault = "http.abort --percent 30% --to 10.96.0.1:80";
        let effect = site.during(fault, || failures = count_failures("10.96.0.1"));
        assert_eq!(effect, format!("seen: {failures} of 200 requests affected"));
    });
}

#[test]
fn scenario_takes_a_share_of_requests() {
    on_site(|_| {
        let injector = RunningInjector::start("allow: [http.abort]");
        let with = [("to", "10.1.0.2:8080".to_owned()), ("percent", "30%".to_owned())];
        let _servers = inject_by_prober(&injector, ("http.abort", &with), &[]);
        count_failures("10.1.0.2:8080");
    });
}

#[test]
fn scenario_takes_an_own_port() {
    on_site(|site| {
        let injector = RunningInjector::start("allow: [network.reject]");
        let with = [("port", "8080".to_owned())];
        let _servers = inject_by_prober(&injector, ("network.reject", &with), &[]);
        assert_eq!(site.on_client(|| curl("10.1.0.1:8080")), REFUSED);
    });
}

#[test]
fn lookup_behind_a_local_resolver_is_delayed_once() {
    on_site(|site| {
        let dnsmasq = "dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts";
        let upstream = format!("{dnsmasq} --address=/shop.example/10.9.9.9 --local-ttl=600");
        let _upstream = site.on_server(|| site.start("upstream", &upstream, 53));
        let _local = site.start("local", &format!("{dnsmasq} --server=10.1.0.2"), 53);
        let effect = site.during("dns.latency --delay 500ms --name shop.example", || {
            // The second answer comes from the cache.
            for server in ["127.0.0.1", "127.0.0.1", "10.1.0.2"] {
                let output = sh(&format!("dig @{server} shop.example"));
                assert!(number_after("Query time: ", &output) >= 480.0, "{output}");
            }
        });
        assert_eq!(effect, "seen: 3 of 4 packets changed");
    });
}

#[test]
fn spared_port_works_in_both_directions() {
    on_site(|site| {
        site.during("network.partition --spare 8081", || {
            assert_eq!(curl("10.1.0.2:8081"), "200");
            assert_eq!(site.on_server(|| curl("10.1.0.1:8081")), "200");
            assert_eq!(curl_briefly("10.1.0.2:8080"), TIMED_OUT);
        });
    });
}
