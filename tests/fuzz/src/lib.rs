//! Fuzzes Probity's parsers of untrusted bytes. Each parser has a fuzz entry: a function that feeds
//! it arbitrary bytes. An entry must not panic, and must stay within its [`Budget`] of time and
//! memory.
//!
//! [`ENTRIES`] lists the entries, and says which parser each one covers. For a new parser, add an
//! entry to that list and a file to `libfuzzer/fuzz_targets`. A test checks that the list and the
//! files match.
//!
//! Two tools run the entries. cargo-fuzz (`libfuzzer/`) needs nightly Rust. `cargo test -p
//! probity-fuzz` generates a limited number of inputs from a fixed seed, and works with stable Rust
//! and in CI.
//!
//! Some bytes are parsed by a library before our code sees them. We leave those parsers out on
//! purpose:
//!
//! - TLS records
//! - HTTP/1 requests to our servers, HTTP/2 and gRPC frames
//! - QUIC and HTTP/3 (quinn and h3)
//! - the HTTP client that queries Kubernetes
//! - the DNS client for servers that a probe or a discovery names
//!
//! We do fuzz our own code that reads the libraries' results, partly through real sockets. For
//! headers, bodies, redirects and expectations, HTTP/3 uses the same code as the other HTTP
//! versions.

mod answers;
pub mod budget;
mod entries;
pub mod mutate;
pub mod shapes;

use budget::Budget;

/// A parser that is fuzzed.
#[derive(Clone, Copy)]
pub struct Entry {
    /// The name of its fuzz target.
    pub name: &'static str,
    /// Describes the parser for people: its input, and where its code is. An example is
    /// "certificates of servers: prober/src/tls/certificate.rs".
    pub covers: &'static str,
    /// Parses any bytes.
    pub run: fn(&[u8]),
    /// Valid inputs, from which fuzzing starts.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// How many mutated inputs this entry gets, in thousandths of the usual number. Slow entries,
    /// such as those with real sockets, get fewer.
    pub per_mille: usize,
    /// The processor time and the memory that the parser may use for one input.
    pub budget: Budget,
    /// The length of the longest input that can reach the parser in production. The fuzzer
    /// truncates its inputs to this length.
    pub bytes_max: usize,
}

impl std::fmt::Debug for Entry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

impl Entry {
    const fn new(
        name: &'static str,
        covers: &'static str,
        run: fn(&[u8]),
        seeds: fn() -> Vec<Vec<u8>>,
    ) -> Entry {
        Entry {
            name,
            covers,
            run,
            seeds,
            per_mille: 1_000,
            budget: Budget::LINEAR,
            bytes_max: usize::MAX,
        }
    }
}

macro_rules! entries {
    ($(
        $name:ident: $covers:literal, $run:path, $seeds:path $(, $field:ident = $value:expr)*;
    )*) => {
        /// All entries.
        pub const ENTRIES: &[Entry] = &[$(Entry {
            $($field: $value,)*
            ..Entry::new(stringify!($name), $covers, $run, $seeds)
        }),*];
    };
}

entries! {
    dns_message: "answers of DNS servers: prober/src/kinds/dns/answer.rs",
        probity_prober::fuzz::dns, entries::dns_seeds;
    name_lookup: "hosts, /etc/hosts, /etc/resolv.conf, and answers of this host's DNS servers: \
        common/dns", probity_dns::fuzz, entries::lookup_seeds;
    icmp_packet: "ICMP and ICMPv6 messages, and the packets that they quote: \
        prober/src/kinds/icmp/packet.rs", probity_prober::fuzz::icmp, entries::icmp_seeds;
    certificate: "certificates of servers: prober/src/tls/certificate.rs",
        probity_prober::fuzz::certificate, entries::certificate_seeds;
    ocsp: "stapled OCSP responses, and LDAP's reply to StartTLS (the same DER reader): \
        prober/src/tls/certificate.rs", probity_prober::fuzz::ocsp, entries::ocsp_seeds;
    content_coding: "bodies in gzip, deflate, br and zstd: prober/src/kinds/http/coding.rs",
        probity_prober::fuzz::content_coding, entries::coding_seeds, per_mille = 300,
        budget = Budget::WINDOW;
    http1_answer: "heads and bodies of HTTP/1 answers, whole and in pieces: \
        prober/src/kinds/http/http1", probity_prober::fuzz::http1_answer, entries::http1_seeds;
    rdap: "the answers of domain registries: prober/src/kinds/domain",
        probity_prober::fuzz::rdap, entries::rdap_seeds;
    redirect: "redirects: the next URL, and the headers that are sent to it: \
        prober/src/kinds/http", probity_prober::fuzz::redirect, entries::redirect_seeds;
    blackbox_query: "queries of /probe and the scrape's time-out, as far as the check of each kind \
        of module: prober/src/blackbox", probity_prober::fuzz::blackbox_query, entries::query_seeds;
    blackbox_texts: "web configurations, no_proxy, and templates with capture groups: \
        prober/src/blackbox", probity_prober::fuzz::blackbox_texts, entries::exporter_text_seeds,
        per_mille = 100, budget = Budget::PATTERNS;
    blackbox_cel: "CEL expressions, compiled and evaluated: prober/src/blackbox/cel",
        probity_prober::fuzz::blackbox_cel, entries::cel_seeds, per_mille = 100,
        budget = Budget::EXPANDS;
    grpc_health: "answers of gRPC health: prober/src/kinds/grpc.rs", probity_prober::fuzz::grpc,
        entries::grpc_seeds;
    server_answers: "whole answers over real connections: HTTP, HTTP/2, proxies, token servers, \
        STARTTLS of each protocol, dialogues, WebSocket, gRPC, DNS over TCP and HTTPS, UDP: \
        prober/src/kinds", answers::run, answers::seeds, per_mille = 100;
    target: "targets that users type after `probity probe`: prober/src/oneshot",
        entries::target, entries::target_seeds;
    resources: "resource YAML: common/resources", entries::resources, entries::resource_seeds,
        budget = Budget::PATTERNS;
    blackbox_yml: "blackbox.yml, and Go's regular expressions in it: common/resources/src/blackbox",
        entries::blackbox, entries::blackbox_seeds, budget = Budget::PATTERNS;
    chaostoolkit: "experiments of Chaos Toolkit, and command lines: \
        common/resources/src/import/chaostoolkit, proto/src/commands.rs", entries::chaostoolkit,
        entries::chaostoolkit_seeds, per_mille = 300, budget = Budget::PATTERNS;
    imports: "files of Gatus, Sloth, Pyrra and Prometheus: common/resources/src/import",
        entries::imports, entries::import_seeds, per_mille = 100, budget = Budget::PATTERNS;
    values: "durations, sizes, JSONPath, pins, resolvers, record types...: proto/src/units.rs, \
        common/resources/src/kinds/probe", entries::values, entries::value_seeds,
        budget = Budget::PATTERNS;
    promql: "PromQL, and the queries that are made of it: common/resources/src/promql",
        entries::promql, entries::promql_seeds;
    prometheus_answer: "answers of Prometheus, and the counts made of them: \
        coordinator/src/leader/prometheus", probity_coordinator::fuzz::prometheus,
        entries::prometheus_seeds;
    discovery_groups: "bodies of http_sd and file_sd, and the targets made of them: \
        common/resources/src/discovery.rs", entries::discovery, entries::discovery_seeds;
    kubernetes_list: "lists of a Kubernetes API server: \
        coordinator/src/leader/discovery/kubernetes.rs", probity_coordinator::fuzz::kubernetes,
        entries::kubernetes_seeds;
    jwt: "tokens and keys of OpenID providers: coordinator/src/auth/openid",
        probity_coordinator::fuzz::jwt, entries::jwt_seeds;
    credentials: "Authorization headers, join tokens, grants: coordinator/src/auth/mod.rs, \
        proto/rpc/src/enrol.rs, access.rs", entries::credentials, entries::credential_seeds;
    forwarded: "descriptions of clients in forwarded requests: coordinator/src/auth/forward.rs",
        probity_coordinator::fuzz::forwarded, entries::forwarded_seeds;
    shown_certificate: "certificates of peers with their roles, and requests for one: \
        proto/rpc/src/tls.rs, pki.rs", entries::shown_certificate, entries::shown_seeds;
    read_path: "paths and queries of the read API: coordinator/api/src",
        probity_coordinator::fuzz::read_path, entries::path_seeds;
    proxy_body: "JSON bodies of Toxiproxy's API: chaos/src/toxiproxy/go_json.rs",
        probity_chaos::toxiproxy::fuzz, entries::proxy_seeds;
    peer_message: "messages of other members, on their way to raft: \
        coordinator/replica/src/convert.rs", probity_replica::fuzz::peer_message,
        entries::peer_seeds;
    raft_step: "the same messages, handled by a follower: coordinator/replica/src/node.rs and raft \
        itself", entries::raft_step, entries::peer_seeds, per_mille = 200;
    prober_message: "messages of probers, applied to a state whose invariants are checked \
        afterwards: proto/schema/fleet.proto, coordinator/core", entries::prober_message,
        entries::prober_seeds, per_mille = 300;
    protobufs: "all other messages between processes, and the records in stores, spools and \
        backups: proto/schema", entries::protobufs, entries::protobuf_seeds;
}

/// Returns the entry with this name.
pub fn entry(name: &str) -> &'static Entry {
    ENTRIES.iter().find(|e| e.name == name).unwrap_or_else(|| panic!("no entry {name:?}"))
}
