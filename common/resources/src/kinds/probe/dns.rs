//! Defines `dns:` of a probe.

use base64::Engine;
use base64::engine::{GeneralPurpose, general_purpose};
use probity_proto::v1::*;

use super::assertion::demanded;
use super::fields::target_or;
use super::{dns_types, tls};
use crate::define::*;

const CLASSES: [(&str, u32); 5] = [("IN", 1), ("CH", 3), ("HS", 4), ("NONE", 254), ("ANY", 255)];
/// Base64 whose last digit may have unused bits set.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    general_purpose::PAD.with_decode_allow_trailing_bits(true),
);

fields! {
    pub(super) struct DnsFields {
        /// host or host:port of the server. The value system queries the resolver of the prober's
        /// host; the target can then be the name to query.
        server: String = target_or("1.1.1.1"),
        /// The name to query. It is required unless a server is given.
        name: String = target_or("example.com"),
        /// Record type by name (A, HTTPS, ...) or number (65, TYPE65).
        r#type: String = parsed(dns_types::canonical_record_type, "AAAA").or("A"),
        /// IN, CH, HS, NONE, ANY or a number.
        class: u32 = parsed(class, "CH").by_default("IN"),
        /// With udp, a truncated response is fetched again over TCP. tls is RFC 7858, and https is
        /// RFC 8484.
        transport: DnsTransport = words(&[
            ("udp", DnsTransport::Udp),
            ("tcp", DnsTransport::Tcp),
            ("tls", DnsTransport::Tls),
            ("https", DnsTransport::Https),
        ])
        .or("udp"),
        /// URL path for the https transport.
        path: String = text().by_default("/dns-query"),
        /// TLS options for the tls and https transports.
        tls: Option<TlsOptions> = tls::options(),
        /// Ask the server for recursion (the RD bit).
        recursion: bool = flag().or("true"),
        /// Ask the server not to validate DNSSEC (the CD bit).
        checking_disabled: bool = flag().or("false"),
        /// EDNS(0) options (RFC 6891), or none to disable EDNS.
        edns: (u32, bool) = either(
            words(&[("none", (0, false))]),
            object(|f: EdnsFields, _| (f.size, f.dnssec_ok)),
        )
        .or("{}"),
        /// Validates the answer on the prober (RFC 4035). This needs additional queries to the same
        /// server, which must answer for the whole chain.
        dnssec: Option<DnssecValidation> = object(dnssec).switch(),
        /// Requirements for a good response. Without any on records, the answer must have a record
        /// of the queried type; answer: {minCount: 0} allows an empty answer.
        expect: Option<DnsExpect> = object(expect),
    }
    rules [Rule::any_of(&["name", "server"], "is missing").at("name").hint(
        "the target is the server, so set the name to query; or set server, to query the target's \
         name",
    )]
}

pub(super) fn dns(f: DnsFields, errors: &mut ValidationErrors) -> DnsCheck {
    if f.transport != DnsTransport::Https {
        f.here.warn_unused(errors, &["path"], "unless the transport is https");
    }
    if matches!(f.transport, DnsTransport::Udp | DnsTransport::Tcp) {
        f.here.warn_unused(errors, &["tls"], "unless the transport is tls or https");
    }
    DnsCheck {
        server: if f.server == "system" { String::new() } else { f.server },
        name: f.name,
        record_type: f.r#type,
        tcp: false,
        expect: f.expect.map(Box::new),
        transport: f.transport.into(),
        class: f.class,
        no_recursion: !f.recursion,
        edns_bytes: f.edns.0,
        dnssec_ok: f.edns.1,
        checking_disabled: f.checking_disabled,
        tls: f.tls.map(Box::new),
        https_path: f.path,
        validate: f.dnssec,
    }
}

fn class(text: &str) -> Result<u32, String> {
    let upper = text.to_ascii_uppercase();
    let known = CLASSES.iter().find(|(name, _)| *name == upper).map(|(_, n)| *n);
    let number =
        || upper.strip_prefix("CLASS").unwrap_or(&upper).parse::<u16>().ok().map(u32::from);
    known.or_else(number).ok_or_else(|| {
        format!("invalid DNS class {text:?}: expected IN, CH, HS, NONE, ANY or a number")
    })
}

fields! {
    struct EdnsFields {
        // DNS Flag Day 2020 recommends this default, so that responses are not fragmented. It is
        // below the maximum of 1,400 bytes that RFC 9715 recommends.
        /// Maximum size of a response over UDP, in bytes.
        size: u32 = int(512..=65_535).or("1232"),
        /// Ask for DNSSEC signatures in the response (the DO bit).
        dnssec_ok: bool = flag().or("false"),
    }
}

fields! {
    struct DnssecFields {
        /// An answer that is invalid or not signed makes the run bad.
        validate: bool = flag().or("true"),
        /// Trust anchors to use instead, each as: ZONE DNSKEY FLAGS 3 ALGORITHM BASE64.
        anchors: Vec<DnssecAnchor> =
            list(string(anchor, "example. DNSKEY 257 3 13 AwEAAQ==")).by_default("the root's keys"),
    }
}

fn dnssec(f: DnssecFields, errors: &mut ValidationErrors) -> Option<DnssecValidation> {
    if !f.validate {
        f.here.warn_unused(errors, &["anchors"], "with validate: false");
    }
    f.validate.then_some(DnssecValidation { anchors: f.anchors })
}

/// Parses a DNSKEY in presentation form (RFC 4034, section 2.2): `example. [TTL] [IN] DNSKEY 257 3
/// 13 BASE64`.
fn anchor(text: &str) -> Result<DnssecAnchor, String> {
    let wrong = |what: &str| {
        format!(
            "invalid trust anchor {text:?}: {what} (expected ZONE DNSKEY FLAGS 3 ALGORITHM BASE64)"
        )
    };
    let words: Vec<&str> = text.split_whitespace().collect();
    let at = words
        .iter()
        .position(|w| w.eq_ignore_ascii_case("DNSKEY"))
        .filter(|at| (1..=3).contains(at))
        .ok_or_else(|| wrong("DNSKEY is missing"))?;
    let [flags, protocol, algorithm, key @ ..] = &words[at + 1..] else {
        return Err(wrong("it is too short"));
    };
    if *protocol != "3" {
        return Err(wrong("the protocol is not 3"));
    }
    let flags = flags.parse::<u16>().map_err(|_| wrong("the flags are not a number"))?;
    let algorithm = algorithm.parse::<u8>().map_err(|_| wrong("the algorithm is not a number"))?;
    let public_key = BASE64
        .decode(key.concat())
        .ok()
        .filter(|k| !k.is_empty())
        .ok_or_else(|| wrong("the key is not base64"))?;
    Ok(DnssecAnchor {
        zone: words[0].to_owned(),
        flags: flags.into(),
        algorithm: algorithm.into(),
        public_key,
    })
}

fields! {
    struct ExpectFields {
        /// Accepted response codes, by name or number.
        rcodes: Vec<String> = list(parsed(dns_types::rcode, "NXDOMAIN")).by_default("[NOERROR]"),
        /// Flags that the response must have (true) or must not have (false).
        flags: Option<FlagFields> = object(as_written::<FlagFields>),
        /// An older spelling of answer.minCount.
        min_answers: u32 = int(0..=1_000).or("0"),
        /// An older spelling of answer.contains.
        answers: Vec<String> = list(text()),
        /// Requirements for the answer section.
        answer: Option<DnsSectionExpect> = object(section),
        /// Requirements for the authority section.
        authority: Option<DnsSectionExpect> = object(section),
        /// Requirements for the additional section. The OPT record is ignored.
        additional: Option<DnsSectionExpect> = object(section),
        /// Maximum size of the whole response in bytes.
        max_size: u32 = int(12..=65_535),
        /// Additional servers whose SOA serial for the name must be the same.
        same_serial_as: Vec<String> = list(text()),
    }
}

fields! {
    struct FlagFields {
        /// Authoritative answer.
        aa: Option<bool> = flag(),
        /// Truncated.
        tc: Option<bool> = flag(),
        /// Recursion desired.
        rd: Option<bool> = flag(),
        /// Recursion available.
        ra: Option<bool> = flag(),
        /// Authentic data.
        ad: Option<bool> = flag(),
        /// Checking disabled.
        cd: Option<bool> = flag(),
    }
}

fn expect(f: ExpectFields, _: &mut ValidationErrors) -> DnsExpect {
    let flags = f.flags.map_or([None; 6], |f| [f.aa, f.tc, f.rd, f.ra, f.ad, f.cd]);
    let flags_that_are = |wanted| {
        let named = FlagFields::shape().keys().into_iter().zip(flags);
        named.filter(|(_, flag)| *flag == Some(wanted)).map(|(name, _)| name.to_owned()).collect()
    };
    DnsExpect {
        rcodes: f.rcodes,
        min_answers: f.min_answers,
        answers: f.answers,
        flags_set: flags_that_are(true),
        flags_clear: flags_that_are(false),
        answer: f.answer,
        authority: f.authority,
        additional: f.additional,
        max_bytes: f.max_size,
        same_serial_as: f.same_serial_as,
    }
}

fields! {
    struct SectionFields {
        /// Minimum number of records.
        min_count: u32 = int(0..=1_000),
        /// Maximum number of records.
        max_count: Option<u32> = int(0..=1_000),
        /// The section must have exactly these records, in any order.
        equals: Option<Vec<String>> = list(text()),
        /// Records that the section must have, in the format of dig.
        contains: Vec<String> = list(text()),
        /// A record of this type must be there. An alias alone does not count.
        has_type: Option<String> = parsed(dns_types::canonical_record_type, "A"),
        /// Regular expressions. Each must match at least one record.
        matches: Vec<String> = list(demanded(pattern())),
        /// Regular expressions that no record may match.
        not_matches: Vec<String> = list(pattern()),
        /// Limits for the time to live of each record.
        ttl: [u64; 2] = object(|f: TtlFields, _| [f.min, f.max]),
    }
}

fields! {
    struct TtlFields {
        /// The shortest time to live.
        min: u64 = duration(),
        /// The longest time to live.
        max: u64 = duration(),
    }
}

fn section(f: SectionFields, _: &mut ValidationErrors) -> DnsSectionExpect {
    let [ttl_min_s, ttl_max_s] = f.ttl.map(|us| u32::try_from(us / 1_000_000).unwrap_or(u32::MAX));
    DnsSectionExpect {
        min_count: f.min_count,
        count_below: f.max_count.map_or(0, |n| n + 1),
        equals_given: f.equals.is_some(),
        equals: f.equals.unwrap_or_default(),
        contains: f.contains,
        matches: f.matches,
        not_matches: f.not_matches,
        records: f.has_type.as_deref().map(of_type),
        ttl_min_s,
        ttl_max_s,
    }
}

/// Requires a record of one type. A server returns NOERROR without a record if the name has only
/// records of other types.
pub(crate) fn expect_record(record_type: &str) -> DnsExpect {
    let records = Some(of_type(record_type));
    let answer = DnsSectionExpect { min_count: 1, records, ..DnsSectionExpect::default() };
    DnsExpect { answer: Some(answer), ..DnsExpect::default() }
}

/// Whether a probe's `expect` neither says anything about records, nor implies an empty answer.
pub(crate) fn leaves_records_open(dns: &DnsCheck, expect: &DnsExpect) -> bool {
    let sections = [&expect.answer, &expect.authority, &expect.additional];
    let checks_records = sections.iter().any(|section| section.is_some())
        || expect.min_answers > 0
        || !expect.answers.is_empty()
        || !expect.same_serial_as.is_empty();
    let is_clear = |flag: &str| expect.flags_clear.iter().any(|name| name == flag);
    let is_referral = is_clear("aa") && (dns.no_recursion || is_clear("ra"));
    let is_truncated = expect.flags_set.iter().any(|name| name == "tc");
    let accepts_error = expect.rcodes.iter().any(|rcode| rcode != "NOERROR");
    !(checks_records || is_referral || is_truncated || accepts_error)
}

/// Demands a type by a pattern for whole records, which the probers of all releases check.
fn of_type(name: &str) -> RecordPatterns {
    let number = dns_types::record_type_number(name).unwrap_or(0);
    let pattern = if name == "ANY" { ".".to_owned() } else { format!("\t({name}|TYPE{number})\t") };
    RecordPatterns { fail_if_none_matches: vec![pattern], ..RecordPatterns::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anchors_in_the_format_of_zone_files_are_read() {
        let anchor = anchor(". 172800 IN DNSKEY 257 3 8 AwEA AQ==").expect("an anchor");
        assert_eq!(
            anchor,
            DnssecAnchor {
                zone: ".".to_owned(),
                flags: 257,
                algorithm: 8,
                public_key: vec![3, 1, 0, 1]
            }
        );
        for wrong in [
            "",
            "example. DS 1 2 3 4",
            "example. DNSKEY 257 4 8 AAAA",
            "example. DNSKEY 257 3 8",
            "example. DNSKEY 257 3 8 A*==",
            "DNSKEY 257 3 8 AAAA",
        ] {
            assert!(super::anchor(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn classes_are_read_by_name_and_number() {
        assert_eq!((class("ch"), class("CLASS32"), class("7")), (Ok(3), Ok(32), Ok(7)));
        assert!(class("XX").is_err());
    }
}
