//! Reads `tcp:`, `dns:`, `icmp:` and `grpc:` of a blackbox module.

use super::super::mistakes::Mistakes;
use super::super::read::{At, Fields};
use super::values::{Ip, Tls, ip, patterns, source, texts, tls};

/// The options of `tcp:`.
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
    /// Regular expression for a line. Empty: do not wait for a line.
    pub expect: String,
    /// The text to send, without the line ending. It can refer to the capture groups of `expect`,
    /// such as `${1}`.
    pub send: String,
    /// Whether TLS starts after this step.
    pub starttls: bool,
    /// Labels of the metric `probe_expect_info`. Their values can refer to the capture groups of
    /// `expect`.
    pub labels: Vec<(String, String)>,
}

pub(super) fn tcp(f: &mut Fields<'_>, used: bool, mistakes: &mut Mistakes) -> Tcp {
    let items = f.get("query_response").map(|at| at.items(mistakes)).unwrap_or_default();
    let query_response: Vec<QueryResponse> =
        items.iter().filter_map(|at| step(at, used, mistakes)).collect();
    let tls_at_once = f.flag("tls", mistakes).unwrap_or(false);
    if tls_at_once && query_response.iter().any(|step| step.starttls) {
        mistakes.add(
            &f.path_of("tls"),
            f.place(),
            "both tls and a step with starttls are given",
            "keep one",
        );
    }
    Tcp {
        ip: ip(f, mistakes),
        source_address: source(f, mistakes),
        tls: tls_at_once,
        tls_config: tls(f, mistakes),
        query_response,
    }
}

fn step(at: &At<'_>, used: bool, mistakes: &mut Mistakes) -> Option<QueryResponse> {
    let mut f = at.fields(mistakes)?;
    if used {
        f.not_yet(&["expect_bytes"], mistakes);
    } else {
        let _ = f.get("expect_bytes");
    }
    let step = QueryResponse {
        expect: f
            .get("expect")
            .and_then(|at| at.translated_regex(mistakes, super::regexp::translated))
            .unwrap_or_default(),
        send: f.text("send", mistakes).unwrap_or_default(),
        starttls: f.flag("starttls", mistakes).unwrap_or(false),
        labels: f.get("labels").map(|at| labels(&at, mistakes)).unwrap_or_default(),
    };
    if !step.labels.is_empty() && step.expect.is_empty() {
        mistakes.add(
            &f.path_of("labels"),
            f.place(),
            "a step with labels needs expect",
            "label values come from the line that expect matches",
        );
    }
    f.finish(mistakes);
    Some(step)
}

/// Maximum number of labels in one `query_response` step of a blackbox_exporter configuration.
const LABELS_MAX: usize = 100;

/// Reads the `labels` of a `query_response` step: `[{name, value}]`.
fn labels(at: &At<'_>, mistakes: &mut Mistakes) -> Vec<(String, String)> {
    let mut found: Vec<(String, String)> = Vec::new();
    for item in at.items_up_to(LABELS_MAX, "labels", mistakes) {
        let Some(mut f) = item.fields(mistakes) else { continue };
        let name = f
            .required("name", mistakes)
            .and_then(|at| at.parsed(mistakes, label_name))
            .unwrap_or_default();
        if found.iter().any(|(known, _)| *known == name) {
            mistakes.add(
                &item.path,
                item.place(),
                format!("{name:?} is given twice"),
                "a label has one value",
            );
        }
        let value = f.text("value", mistakes).unwrap_or_default();
        f.finish(mistakes);
        found.push((name, value));
    }
    found
}

fn label_name(text: &str) -> Result<String, String> {
    let good =
        |(i, c): (usize, char)| c == '_' || c.is_ascii_alphabetic() || i > 0 && c.is_ascii_digit();
    if !text.is_empty() && text.char_indices().all(good) {
        Ok(text.to_owned())
    } else {
        Err(format!("invalid label name {text:?}: expected [a-zA-Z_][a-zA-Z0-9_]*"))
    }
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
    /// Regular expressions. The run is bad if every record matches every expression. A section
    /// without records passes this rule.
    pub fail_if_all_match: Vec<String>,
    /// Regular expressions that every record must match. A single mismatch makes the run bad. So
    /// does a section without records.
    pub fail_if_not_matches: Vec<String>,
    /// Regular expressions. The run is bad if no record matches any of them. An empty list turns
    /// this rule off.
    pub fail_if_none_matches: Vec<String>,
}

fn record_type(text: &str) -> Result<String, String> {
    if super::super::record_type_number(text).is_some() {
        Ok(text.to_owned())
    } else {
        Err(format!("invalid DNS record type {text:?}"))
    }
}

fn section(f: &mut Fields<'_>, key: &'static str, mistakes: &mut Mistakes) -> Section {
    let Some(mut s) = f.get(key).and_then(|at| at.fields(mistakes)) else {
        return Section::default();
    };
    let found = Section {
        fail_if_matches: patterns(&mut s, "fail_if_matches_regexp", mistakes),
        fail_if_all_match: patterns(&mut s, "fail_if_all_match_regexp", mistakes),
        fail_if_not_matches: patterns(&mut s, "fail_if_not_matches_regexp", mistakes),
        fail_if_none_matches: patterns(&mut s, "fail_if_none_matches_regexp", mistakes),
    };
    s.finish(mistakes);
    found
}

pub(super) fn dns(f: &mut Fields<'_>, used: bool, mistakes: &mut Mistakes) -> Dns {
    let tcp =
        f.choice("transport_protocol", &[("udp", false), ("tcp", true)], mistakes).unwrap_or(false);
    let over_tls = f.get("dns_over_tls");
    let dns_over_tls = over_tls.as_ref().and_then(|at| at.flag(mistakes)).unwrap_or(false);
    if let Some(at) = over_tls.filter(|_| dns_over_tls && !tcp) {
        mistakes.add(
            &at.path,
            at.place(),
            "DNS over TLS requires TCP",
            "set transport_protocol: tcp",
        );
    }
    Dns {
        ip: ip(f, mistakes),
        source_address: source(f, mistakes),
        tcp,
        dns_over_tls,
        tls_config: tls(f, mistakes),
        recursion_desired: f.flag("recursion_desired", mistakes).unwrap_or(true),
        // The classes of RFC 1035, section 3.2.4, and RFC 2136, section 1.3.
        query_class: f
            .choice(
                "query_class",
                &[("IN", 1), ("CH", 3), ("HS", 4), ("NONE", 254), ("ANY", 255)],
                mistakes,
            )
            .unwrap_or(1),
        query_name: if used {
            f.need_text("query_name", mistakes)
        } else {
            f.text("query_name", mistakes).unwrap_or_default()
        },
        query_type: f
            .get("query_type")
            .and_then(|at| at.parsed(mistakes, record_type))
            .unwrap_or_else(|| "ANY".to_owned()),
        valid_rcodes: texts(f, "valid_rcodes", mistakes),
        answer: section(f, "validate_answer_rrs", mistakes),
        authority: section(f, "validate_authority_rrs", mistakes),
        additional: section(f, "validate_additional_rrs", mistakes),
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

pub(super) fn icmp(f: &mut Fields<'_>, _used: bool, mistakes: &mut Mistakes) -> Icmp {
    let payload = f.int("payload_size", 0..=PAYLOAD_BYTES_MAX, mistakes).unwrap_or(0) as u32;
    // In blackbox_exporter, 0 means the system's default. Here, both 0 and no value mean 64.
    let ttl = f.int("ttl", 0..=255, mistakes).map_or(64, |ttl| ttl as u32);
    Icmp {
        ip: ip(f, mistakes),
        source_address: source(f, mistakes),
        dont_fragment: f.flag("dont_fragment", mistakes).unwrap_or(false),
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

pub(super) fn grpc(f: &mut Fields<'_>, _used: bool, mistakes: &mut Mistakes) -> Grpc {
    Grpc {
        ip: ip(f, mistakes),
        service: f.text("service", mistakes).unwrap_or_default(),
        metadata: metadata(f, mistakes),
        tls: f.flag("tls", mistakes).unwrap_or(false),
        tls_config: tls(f, mistakes),
    }
}

/// Reads metadata: names, each with one value or a list of values.
fn metadata(f: &mut Fields<'_>, mistakes: &mut Mistakes) -> Vec<(String, String)> {
    let Some(at) = f.get("metadata") else { return Vec::new() };
    if !at.is_mapping() {
        mistakes.add(
            &at.path,
            at.place(),
            "is not a mapping",
            "expected for example {name: [value]}",
        );
    }
    let children = f.children("metadata");
    let mut pairs = Vec::new();
    for (name, at) in children {
        let values = if at.scalar().is_some() { vec![at] } else { at.items(mistakes) };
        pairs.extend(values.iter().filter_map(|at| Some((name.clone(), at.text(mistakes)?))));
    }
    pairs
}
