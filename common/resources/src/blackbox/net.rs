//! Reads `tcp:`, `unix:`, `dns:`, `icmp:` and `grpc:` of a blackbox module.

use super::super::read::{At, Fields};
use super::super::record_type_number;
use super::client::lists;
use super::report::Report;
use super::values::{Ip, Tls, bytes, given, ip, items, source, text, texts, tls};

/// The options of `tcp:`, or of `unix:`.
#[derive(Debug, Clone, Default)]
pub struct Tcp {
    /// Preference for IPv4 or IPv6.
    pub ip: Ip,
    /// Source address of connections. Empty: the host's routes decide.
    pub source_address: String,
    /// Whether TLS starts with the first byte.
    pub tls: bool,
    /// TLS options.
    pub tls_config: Tls,
    /// The conversation with the server.
    pub query_response: Vec<QueryResponse>,
}

/// A step of a conversation: wait for a line, then send one.
#[derive(Debug, Clone, Default)]
pub struct QueryResponse {
    /// What the step waits for.
    pub expect: Option<Expect>,
    /// The bytes to send, without the line ending. They can refer to the capture groups of
    /// `expect`, such as `${1}`.
    pub send: Vec<u8>,
    /// Whether TLS starts after this step.
    pub starttls: bool,
    /// Labels of the metric `probe_expect_info`. Their values can refer to the capture groups of
    /// `expect`.
    pub labels: Vec<(String, String)>,
}

/// What a step of a conversation waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Expect {
    /// `expect`: a line that matches this regular expression.
    Line(String),
    /// `expect_bytes`: exactly these bytes.
    Bytes(Vec<u8>),
}

pub(super) fn tcp(f: &mut Fields<'_>, r: &mut Report) -> Tcp {
    Tcp { ip: ip(f, r), source_address: source(f, r), ..unix(f, r) }
}

pub(super) fn unix(f: &mut Fields<'_>, r: &mut Report) -> Tcp {
    let query_response = query_response(f, r);
    let tls_at_once = f.flag("tls", &mut r.file).unwrap_or(false);
    if query_response.iter().filter(|step| step.starttls).count() + usize::from(tls_at_once) > 1 {
        let hint = "keep one of tls and the steps with starttls";
        r.module.add(&f.path, f.place(), "TLS starts more than once", hint);
    }
    Tcp { tls: tls_at_once, tls_config: tls(f, r), query_response, ..Tcp::default() }
}

pub(super) fn query_response(f: &mut Fields<'_>, r: &mut Report) -> Vec<QueryResponse> {
    items(f, "query_response", r).iter().filter_map(|at| step(at, r)).collect()
}

fn step(at: &At<'_>, r: &mut Report) -> Option<QueryResponse> {
    let mut f = at.fields(&mut r.file)?;
    let line = f.get("expect").and_then(|at| r.pattern(&at));
    let exact = bytes(&mut f, "expect_bytes", r);
    if line.is_some() && exact.is_some() {
        r.file.add(&f.path, f.place(), "both expect and expect_bytes are given", "keep one");
    }
    let step = QueryResponse {
        expect: line.map(Expect::Line).or(exact.map(Expect::Bytes)),
        send: bytes(&mut f, "send", r).unwrap_or_default(),
        starttls: f.flag("starttls", &mut r.file).unwrap_or(false),
        labels: f.get("labels").map(|at| labels(&at, r)).unwrap_or_default(),
    };
    f.finish(&mut r.file);
    Some(step)
}

/// Maximum number of labels in one `query_response` step of a blackbox_exporter configuration.
const LABELS_MAX: usize = 100;

/// Reads the `labels` of a `query_response` step: `[{name, value}]`.
fn labels(at: &At<'_>, r: &mut Report) -> Vec<(String, String)> {
    let mut found: Vec<(String, String)> = Vec::new();
    for item in at.items_up_to(LABELS_MAX, "labels", &mut r.module) {
        let Some(mut f) = item.fields(&mut r.file) else { continue };
        let name = label_name(&text(&mut f, "name", r).unwrap_or_default());
        if name.is_empty() {
            r.unsupported(&item, "has no name", "");
        } else if found.iter().any(|(known, _)| *known == name) {
            r.unsupported(&item, &format!("{name:?} is given twice"), "a label has one value");
        }
        found.push((name, text(&mut f, "value", r).unwrap_or_default()));
        f.finish(&mut r.file);
    }
    found
}

/// Replaces the characters that Prometheus' text format does not allow, as Go's client does.
fn label_name(text: &str) -> String {
    let is_valid = |i: usize, c: char| c.is_ascii_alphabetic() || i > 0 && c.is_ascii_digit();
    text.char_indices().map(|(i, c)| if is_valid(i, c) { c } else { '_' }).collect()
}

/// The options of `dns:`.
#[derive(Debug, Clone)]
pub struct Dns {
    /// Preference for IPv4 or IPv6.
    pub ip: Ip,
    /// Source address of queries.
    pub source_address: String,
    /// Whether queries use TCP instead of UDP.
    pub tcp: bool,
    /// Whether queries use DNS over TLS.
    pub dns_over_tls: bool,
    /// TLS options.
    pub tls_config: Tls,
    /// The RD flag: the server may ask other servers.
    pub recursion_desired: bool,
    /// The class of the query, as its number in RFC 1035 (1 is `IN`).
    pub query_class: u32,
    /// The name to query.
    pub query_name: String,
    /// The record type to query. Default: `ANY`.
    pub query_type: String,
    /// Valid response codes. Empty: NOERROR.
    pub valid_rcodes: Vec<String>,
    /// Rules for the answer section.
    pub answer: Section,
    /// Rules for the authority section.
    pub authority: Section,
    /// Rules for the additional section.
    pub additional: Section,
}

/// Rules for one section of a DNS response, such as `validate_answer_rrs`. The patterns match whole
/// records, as dig prints them.
#[derive(Debug, Clone, Default)]
pub struct Section {
    /// The run is bad if a record matches one of these.
    pub fail_if_matches: Vec<String>,
    /// Regular expressions. Despite the name, the run is bad unless every record matches every
    /// expression. A section without records passes this rule.
    pub fail_if_all_match: Vec<String>,
    /// Regular expressions that every record must match. A single mismatch makes the run bad. So
    /// does a section without records.
    pub fail_if_not_matches: Vec<String>,
    /// Regular expressions. The run is bad if no record matches any of them. An empty list turns
    /// this rule off.
    pub fail_if_none_matches: Vec<String>,
}

fn record_type(text: &str) -> Result<String, String> {
    match record_type_number(text) {
        Some(_) => Ok(text.to_owned()),
        None => Err(format!("invalid DNS record type {text:?}")),
    }
}

fn query_type(f: &mut Fields<'_>, r: &mut Report) -> Option<String> {
    let at = given(f, "query_type")?;
    if let Some("AXFR" | "IXFR" | "OPT" | "TKEY" | "TSIG" | "None" | "Reserved") = at.scalar() {
        r.unsupported(&at, "this record type cannot be probed", "");
        return None;
    }
    at.parsed(&mut r.file, record_type)
}

/// Converts the names of response codes in Go's DNS library to the usual ones.
fn rcode(name: String) -> String {
    match name.as_str() {
        "NOTIMPL" => "NOTIMP".to_owned(),
        "BADSIG" => "BADVERS".to_owned(),
        _ => name,
    }
}

fn section(f: &mut Fields<'_>, key: &'static str, r: &mut Report) -> Section {
    let Some(mut s) = f.get(key).and_then(|at| at.fields(&mut r.file)) else {
        return Section::default();
    };
    let mut patterns =
        |key| items(&mut s, key, r).iter().filter_map(|at| r.late_pattern(at)).collect();
    let found = Section {
        fail_if_matches: patterns("fail_if_matches_regexp"),
        fail_if_all_match: patterns("fail_if_all_match_regexp"),
        fail_if_not_matches: patterns("fail_if_not_matches_regexp"),
        fail_if_none_matches: patterns("fail_if_none_matches_regexp"),
    };
    s.finish(&mut r.file);
    found
}

pub(super) fn dns(f: &mut Fields<'_>, r: &mut Report) -> Dns {
    let transports = [("udp", false), ("tcp", true), ("", false)];
    let tcp = f.choice("transport_protocol", &transports, &mut r.module).unwrap_or(false);
    let over_tls = f.get("dns_over_tls").filter(|at| at.flag(&mut r.file) == Some(true));
    if let Some(at) = over_tls.as_ref().filter(|_| !tcp) {
        r.unsupported(at, "DNS over TLS requires TCP", "set transport_protocol: tcp");
    }
    // The classes of RFC 1035, section 3.2.4, and RFC 2136, section 1.3.
    let classes =
        [("IN", 1), ("CS", 2), ("CH", 3), ("HS", 4), ("NONE", 254), ("ANY", 255), ("", 1)];
    let query_name = text(f, "query_name", r);
    if query_name.is_none() {
        r.module.add(&f.path_of("query_name"), f.place(), "is missing", "");
    }
    Dns {
        ip: ip(f, r),
        source_address: source(f, r),
        tcp,
        dns_over_tls: over_tls.is_some(),
        tls_config: tls(f, r),
        recursion_desired: f.flag("recursion_desired", &mut r.file).unwrap_or(true),
        query_class: f.choice("query_class", &classes, &mut r.file).unwrap_or(1),
        query_name: query_name.unwrap_or_default(),
        query_type: query_type(f, r).unwrap_or_else(|| "ANY".to_owned()),
        valid_rcodes: texts(f, "valid_rcodes", r).into_iter().map(rcode).collect(),
        answer: section(f, "validate_answer_rrs", r),
        authority: section(f, "validate_authority_rrs", r),
        additional: section(f, "validate_additional_rrs", r),
    }
}

/// The options of `icmp:`.
#[derive(Debug, Clone)]
pub struct Icmp {
    /// Preference for IPv4 or IPv6.
    pub ip: Ip,
    /// Source address of packets.
    pub source_address: String,
    /// Whether the don't-fragment bit is set.
    pub dont_fragment: bool,
    /// The number of bytes after the ICMP header.
    pub payload_bytes: u32,
    /// Time to live (IPv4) or hop limit (IPv6).
    pub ttl: u32,
}

/// The length of blackbox_exporter's own payload, "Prometheus Blackbox Exporter".
const PAYLOAD_BYTES: u32 = 28;
/// The largest ICMP payload that fits into an IPv4 packet.
const PAYLOAD_BYTES_MAX: u64 = 65_507;

impl Default for Icmp {
    fn default() -> Icmp {
        Icmp {
            ip: Ip::default(),
            source_address: String::new(),
            dont_fragment: false,
            payload_bytes: PAYLOAD_BYTES,
            ttl: 64,
        }
    }
}

pub(super) fn icmp(f: &mut Fields<'_>, r: &mut Report) -> Icmp {
    let payload = f.int("payload_size", 0..=PAYLOAD_BYTES_MAX, &mut r.module).unwrap_or(0) as u32;
    // In blackbox_exporter, 0 means the system's default. Here, both 0 and no value mean 64.
    let ttl = f.int("ttl", 0..=255, &mut r.file).map_or(64, |ttl| ttl as u32);
    Icmp {
        ip: ip(f, r),
        source_address: source(f, r),
        dont_fragment: f.flag("dont_fragment", &mut r.file).unwrap_or(false),
        payload_bytes: if payload == 0 { PAYLOAD_BYTES } else { payload },
        ttl: if ttl == 0 { 64 } else { ttl },
    }
}

/// The options of `grpc:`.
#[derive(Debug, Clone, Default)]
pub struct Grpc {
    /// Preference for IPv4 or IPv6.
    pub ip: Ip,
    /// Name of the service. Empty: the server as a whole.
    pub service: String,
    /// Metadata of the request.
    pub metadata: Vec<(String, String)>,
    /// Whether TLS is used.
    pub tls: bool,
    /// TLS options.
    pub tls_config: Tls,
}

pub(super) fn grpc(f: &mut Fields<'_>, r: &mut Report) -> Grpc {
    Grpc {
        ip: ip(f, r),
        service: text(f, "service", r).unwrap_or_default(),
        metadata: lists(f, "metadata", r),
        tls: f.flag("tls", &mut r.file).unwrap_or(false),
        tls_config: tls(f, r),
    }
}
