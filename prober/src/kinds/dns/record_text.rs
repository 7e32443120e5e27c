//! Writes a whole DNS record as blackbox_exporter's DNS library does, because the patterns of its
//! modules are written against that text. The format is that of zone files, on one line.
//!
//! hickory's text differs in many details, and lacks many types. So this module reads the record's
//! data in its wire format, by a table of fields.

use std::fmt::Write;
use std::net::{Ipv4Addr, Ipv6Addr};

use base64::prelude::{BASE64_STANDARD, Engine};
use data_encoding::{HEXLOWER, HEXUPPER};
use hickory_proto::rr::{Name, Record};
use hickory_proto::serialize::binary::{BinDecodable, BinDecoder, BinEncodable};
use probity_resources::record_type_name;

/// A field in the data of a record.
#[derive(Clone, Copy)]
enum Field {
    U8,
    U16,
    U32,
    V4,
    V6,
    Domain,
    Type,
    Time,
    /// A string with its length, without quotes.
    Word,
    /// A string with its length.
    Text,
    Salt,
    Base32,
    Eui,
    Location,
    CertificateType,
    Algorithm,
    /// Four groups of hex digits. In a `Locator`, they are in upper case.
    NodeId,
    Locator,
    /// The type of an IPSECKEY's gateway, the algorithm, and the gateway.
    Gateway,
    /// The flag of an AMTRELAY, the type of its relay, and the relay.
    Relay,
    /// The algorithm, the tag and the key of a HIP record.
    HostIdentity,
    // The others take the rest of the data.
    Domains,
    Prefixes,
    Texts,
    LongText,
    Hex,
    UpperHex,
    Base64,
    Types,
    Parameters,
}

fn fields(record_type: &str) -> Option<&'static [Field]> {
    use Field::*;
    Some(match record_type {
        "A" => &[V4],
        "AAAA" => &[V6],
        "NS" | "CNAME" | "PTR" | "DNAME" | "MD" | "MF" | "MB" | "MG" | "MR" | "NSAP-PTR" => {
            &[Domain]
        }
        "SOA" => &[Domain, Domain, U32, U32, U32, U32, U32],
        "MX" | "AFSDB" | "RT" | "KX" | "LP" => &[U16, Domain],
        "RP" | "MINFO" | "TALINK" => &[Domain, Domain],
        "TXT" | "SPF" | "HINFO" | "AVC" | "NINFO" | "RESINFO" | "ISDN" | "UINFO" => &[Texts],
        "SRV" => &[U16, U16, U16, Domain],
        "NAPTR" => &[U16, U16, Text, Text, Text, Domain],
        "DS" | "CDS" | "DLV" | "TA" => &[U16, U8, U8, UpperHex],
        "DNSKEY" | "CDNSKEY" | "KEY" | "RKEY" => &[U16, U8, U8, Base64],
        "RRSIG" | "SIG" => &[Type, U8, U8, U32, Time, Time, U16, Domain, Base64],
        "NSEC" => &[Domain, Types],
        "NSEC3" => &[U8, U8, U16, Salt, Base32, Types],
        "NSEC3PARAM" => &[U8, U8, U16, Salt],
        "SSHFP" => &[U8, U8, UpperHex],
        "TLSA" | "SMIMEA" => &[U8, U8, U8, Hex],
        "DHCID" | "OPENPGPKEY" => &[Base64],
        "CSYNC" => &[U32, U16, Types],
        "ZONEMD" => &[U32, U8, U8, Hex],
        "SVCB" | "HTTPS" => &[U16, Domain, Parameters],
        "EUI48" | "EUI64" => &[Eui],
        "LOC" => &[Location],
        "URI" => &[U16, U16, LongText],
        "CAA" => &[U8, Word, LongText],
        "CERT" => &[CertificateType, U16, Algorithm, Base64],
        "APL" => &[Prefixes],
        "IPSECKEY" => &[U8, Gateway, Base64],
        "AMTRELAY" => &[U8, Relay],
        "HIP" => &[HostIdentity, Domains],
        "NID" => &[U16, NodeId],
        "L32" => &[U16, V4],
        "L64" => &[U16, Locator],
        "X25" => &[Word],
        "GPOS" => &[Word, Word, Word],
        "PX" => &[U16, Domain, Domain],
        "EID" | "NIMLOC" => &[UpperHex],
        "UID" | "GID" => &[U32],
        _ => return None,
    })
}

/// The name, TTL, class, type and data of a record, separated by tabs.
pub(super) fn record_text(record: &Record) -> String {
    let (class, number) = (u16::from(record.dns_class), u16::from(record.record_type()));
    let (owner, ttl, kind) = (name_text(&record.name), record.ttl, record_type_name(number));
    let data = record.data.to_bytes().unwrap_or_default();
    let mut reader = Reader(BinDecoder::new(&data));
    let words = fields(&kind)
        .and_then(|all| all.iter().map(|field| reader.field(*field)).collect::<Option<Vec<_>>>());
    let Some(mut words) = words else {
        return format!("{owner}\t{ttl}\tCLASS{class}\tTYPE{number}\t{}", generic_data(record));
    };
    words.retain(|word| !word.is_empty());
    let class = match class {
        1 => "IN".to_owned(),
        2 => "CS".to_owned(),
        3 => "CH".to_owned(),
        4 => "HS".to_owned(),
        254 => "NONE".to_owned(),
        other => format!("CLASS{other}"),
    };
    format!("{owner}\t{ttl}\t{class}\t{kind}\t{}", words.join(" "))
}

/// The data of a record in the form for unknown types (RFC 3597, section 5).
pub(super) fn generic_data(record: &Record) -> String {
    let data = record.data.to_bytes().unwrap_or_default();
    format!("\\# {} {}", data.len(), HEXLOWER.encode(&data))
}

/// The mnemonics in a CERT record, with their numbers.
const CERTIFICATE_TYPES: &str =
    "1=PKIX 2=SPKI 3=PGP 4=IPIX 5=ISPKI 6=IPGP 7=ACPKIX 8=IACPKIX 253=URI 254=OID";
const ALGORITHMS: &str = "1=RSAMD5 2=DH 3=DSA 5=RSASHA1 6=DSA-NSEC3-SHA1 7=RSASHA1-NSEC3-SHA1 \
    8=RSASHA256 10=RSASHA512 12=ECC-GOST 13=ECDSAP256SHA256 14=ECDSAP384SHA384 15=ED25519 \
    16=ED448 252=INDIRECT 253=PRIVATEDNS 254=PRIVATEOID";

fn mnemonic(number: String, all: &str) -> String {
    let found = all.split(' ').find_map(|pair| pair.strip_prefix(&number)?.strip_prefix('='));
    found.map_or(number, str::to_owned)
}

/// Puts a backslash before each `special` byte, and writes unprintable ones as `\DDD`.
fn escaped(bytes: &[u8], special: &[u8]) -> String {
    let mut out = String::with_capacity(bytes.len());
    for byte in bytes {
        let _ = match char::from(*byte) {
            c if special.contains(byte) => write!(out, "\\{c}"),
            c @ ' '..='~' => out.write_char(c),
            _ => write!(out, "\\{byte:03}"),
        };
    }
    out
}

fn quoted(bytes: &[u8]) -> String {
    format!("\"{}\"", escaped(bytes, b"\"\\"))
}

fn name_text(name: &Name) -> String {
    let labels: Vec<String> = name.iter().map(|label| escaped(label, b". '@;()\"\\")).collect();
    labels.join(".") + "."
}

/// Base 32 with the extended hex alphabet, without padding (RFC 4648, section 7).
pub(super) fn base32(bytes: &[u8]) -> String {
    let bit = |at: usize| bytes.get(at / 8).map_or(0, |byte| u32::from(byte >> (7 - at % 8) & 1));
    let digit = |from: usize| (from..from + 5).fold(0, |value, at| value << 1 | bit(at));
    let digits = (0..bytes.len() * 8).step_by(5).filter_map(|at| char::from_digit(digit(at), 32));
    digits.map(|c| c.to_ascii_uppercase()).collect()
}

/// The name of a parameter of SVCB (RFC 9460, section 14.3.2).
fn parameter_name(key: u16) -> String {
    const NAMES: &str = "mandatory alpn no-default-alpn port ipv4hint ech ipv6hint dohpath ohttp";
    NAMES.split(' ').nth(key.into()).map_or_else(|| format!("key{key}"), str::to_owned)
}

struct Reader<'r>(BinDecoder<'r>);

impl<'r> Reader<'r> {
    fn take(&mut self, length: usize) -> Option<&'r [u8]> {
        self.0.read_slice(length).ok().map(|bytes| bytes.unverified())
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    fn u8(&mut self) -> Option<u8> {
        self.array().map(u8::from_be_bytes)
    }

    fn u16(&mut self) -> Option<u16> {
        self.array().map(u16::from_be_bytes)
    }

    fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_be_bytes)
    }

    fn string(&mut self) -> Option<&'r [u8]> {
        let length = self.u8()?;
        self.take(length.into())
    }

    fn rest(&mut self) -> Option<&'r [u8]> {
        self.take(self.0.len())
    }

    /// Reads items until the data ends.
    fn list(&mut self, between: &str, item: fn(&mut Self) -> Option<String>) -> Option<String> {
        let mut items = Vec::new();
        while !self.0.is_empty() {
            items.push(item(self)?);
        }
        Some(items.join(between))
    }

    fn field(&mut self, field: Field) -> Option<String> {
        Some(match field {
            Field::U8 => self.u8()?.to_string(),
            Field::U16 => self.u16()?.to_string(),
            Field::U32 => self.u32()?.to_string(),
            Field::V4 => Ipv4Addr::from(self.array::<4>()?).to_string(),
            Field::V6 => Ipv6Addr::from(self.array::<16>()?).to_string(),
            Field::Domain => name_text(&Name::read(&mut self.0).ok()?),
            Field::Type => record_type_name(self.u16()?),
            Field::Time => {
                let time = jiff::Timestamp::from_second(self.u32()?.into()).ok()?;
                time.strftime("%Y%m%d%H%M%S").to_string()
            }
            Field::Word => escaped(self.string()?, b"\"\\"),
            Field::Text => quoted(self.string()?),
            Field::Salt => match self.string()? {
                [] => "-".to_owned(),
                salt => HEXUPPER.encode(salt),
            },
            Field::Base32 => base32(self.string()?),
            Field::Eui => self.list("-", |r| r.take(1).map(|part| HEXLOWER.encode(part)))?,
            Field::Location => self.location()?,
            Field::CertificateType => mnemonic(self.field(Field::U16)?, CERTIFICATE_TYPES),
            Field::Algorithm => mnemonic(self.field(Field::U8)?, ALGORITHMS),
            Field::NodeId => self.list(":", |r| r.take(2).map(|part| HEXLOWER.encode(part)))?,
            Field::Locator => self.field(Field::NodeId)?.to_uppercase(),
            Field::Gateway => {
                let [kind, algorithm] = self.array()?;
                format!("{kind} {algorithm} {}", self.gateway(kind)?)
            }
            Field::Relay => {
                let both = self.u8()?;
                format!("{} {} {}", both >> 7, both & 0x7f, self.gateway(both & 0x7f)?)
            }
            Field::HostIdentity => {
                let ([tag_bytes, algorithm], key_bytes) = (self.array()?, self.u16()?);
                let (tag, key) = (self.take(tag_bytes.into())?, self.take(key_bytes.into())?);
                format!("{algorithm} {} {}", HEXLOWER.encode(tag), BASE64_STANDARD.encode(key))
            }
            Field::Domains => self.list(" ", |r| r.field(Field::Domain))?,
            Field::Prefixes => self.list(" ", Self::prefix)?,
            Field::Texts => self.list(" ", |r| r.field(Field::Text))?,
            Field::LongText => quoted(self.rest()?),
            Field::Hex => HEXLOWER.encode(self.rest()?),
            Field::UpperHex => HEXUPPER.encode(self.rest()?),
            Field::Base64 => BASE64_STANDARD.encode(self.rest()?),
            Field::Types => self.list(" ", Self::window_of_types)?,
            Field::Parameters => self.list(" ", Self::parameter)?,
        })
    }

    fn gateway(&mut self, kind: u8) -> Option<String> {
        match kind {
            1 => self.field(Field::V4),
            2 => self.field(Field::V6),
            3 => self.field(Field::Domain),
            _ => Some(".".to_owned()),
        }
    }

    /// One network of an APL record. Its address lacks the zeros at its end.
    fn prefix(&mut self) -> Option<String> {
        let (family, [bits, length]) = (self.u16()?, self.array()?);
        let padded = [self.take((length & 0x7f).into())?, &[0; 16]].concat();
        let field = match family {
            1 => Field::V4,
            2 => Field::V6,
            _ => return None,
        };
        let address = Reader(BinDecoder::new(&padded)).field(field)?;
        Some(format!("{}{family}:{address}/{bits}", if length > 0x7f { "!" } else { "" }))
    }

    /// RFC 4034, section 4.1.2
    fn window_of_types(&mut self) -> Option<String> {
        let (window, bits) = (self.u8()?, self.string()?);
        let is_set =
            |low: &u8| bits.get(usize::from(low / 8)).is_some_and(|b| b & 0x80 >> (low % 8) != 0);
        let name = |low| record_type_name(u16::from_be_bytes([window, low]));
        Some((0..=u8::MAX).filter(is_set).map(name).collect::<Vec<_>>().join(" "))
    }

    /// RFC 9460, section 2.2
    fn parameter(&mut self) -> Option<String> {
        const SPECIAL: &[u8] = b"\"; \\";
        let (name, length) = (parameter_name(self.u16()?), self.u16()?);
        let mut value = Reader(BinDecoder::new(self.take(length.into())?));
        let text = match name.as_str() {
            "mandatory" => value.list(",", |r| r.u16().map(parameter_name)),
            "alpn" => value.list(",", |r| {
                let id = escaped(r.string()?, SPECIAL);
                Some(id.replace(r"\\", r"\\\092").replace(',', r"\\\044"))
            }),
            "port" => value.field(Field::U16),
            "ipv4hint" => value.list(",", |r| r.field(Field::V4)),
            "ech" => value.field(Field::Base64),
            "ipv6hint" => value.list(",", |r| r.field(Field::V6)),
            _ => value.rest().map(|bytes| escaped(bytes, SPECIAL)),
        };
        Some(format!("{name}=\"{}\"", text?))
    }

    /// RFC 1876, section 2
    fn location(&mut self) -> Option<String> {
        let [_version, sizes @ ..] = self.array::<4>()?;
        let mut angle = |above: char, below: char| {
            let signed = i64::from(self.u32()?) - (1 << 31);
            let (side, ms) = (if signed > 0 { above } else { below }, signed.abs());
            let (degrees, minutes, seconds) = (ms / 3_600_000, ms / 60_000 % 60, ms / 1_000 % 60);
            Some(format!("{degrees:02} {minutes:02} {seconds}.{:03} {side}", ms % 1_000))
        };
        let (latitude, longitude) = (angle('N', 'S')?, angle('E', 'W')?);
        let metres = |cm: f64, has_decimals: bool| {
            format!("{:.*}m", if has_decimals { 2 } else { 0 }, cm / 100.0)
        };
        let height_cm = self.u32()?;
        let height = metres(f64::from(height_cm) - 1e7, height_cm % 100 != 0);
        let sizes = sizes.map(|size| {
            metres(f64::from(size >> 4) * 10f64.powi((size & 15).into()), size & 15 < 2)
        });
        Some(format!("{latitude} {longitude} {height} {}", sizes.join(" ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_have_the_text_of_blackbox_exporter() {
        let cases: [(u16, &[u8], &str); 12] = [
            (16, b"\x0bv=spf1 -all\x03\"\\\xe4", "IN\tTXT\t\"v=spf1 -all\" \"\\\"\\\\\\228\""),
            (28, &Ipv6Addr::LOCALHOST.octets(), "IN\tAAAA\t::1"),
            (15, b"\0\x0a\x0exn--mnchen-3ya\x03A.b\0", "IN\tMX\t10 xn--mnchen-3ya.A\\.b."),
            (33, b"\0\x01\0\x02\0\x50\0", "IN\tSRV\t1 2 80 ."),
            (257, b"\0\x05issueca.test; a=b", "IN\tCAA\t0 issue \"ca.test; a=b\""),
            (43, b"\0\x07\x0d\x02\xab\xcd", "IN\tDS\t7 13 2 ABCD"),
            (52, b"\x03\x01\x01\xab\xcd", "IN\tTLSA\t3 1 1 abcd"),
            (47, b"\x01a\0\0\x01\x60\x01\x01\x40", "IN\tNSEC\ta. A NS CAA"),
            (50, b"\x01\0\0\x02\0\x05fooba\0\x01\x40", "IN\tNSEC3\t1 0 2 - CPNMUOJ1 A"),
            (
                65,
                b"\0\x01\0\0\x01\0\x06\x02h2\x02h3\0\x04\0\x04\xc0\0\x02\x01",
                "IN\tHTTPS\t1 . alpn=\"h2,h3\" ipv4hint=\"192.0.2.1\"",
            ),
            (
                29,
                b"\0\x12\x16\x13\x89\x17\x2d\xd0\x70\xbe\x15\xf0\0\x98\x8d\x20",
                "IN\tLOC\t42 21 54.000 N 71 06 18.000 W -24m 1m 10000m 10m",
            ),
            (65_280, b"\xab", "CLASS1\tTYPE65280\t\\# 1 ab"),
        ];
        for (number, data, text) in cases {
            let length = (data.len() as u16).to_be_bytes();
            let wire =
                [b"\x04Shop\0", &number.to_be_bytes()[..], b"\0\x01\0\0\0\x1e", &length, data];
            let record = Record::from_bytes(&wire.concat()).expect(text);
            assert_eq!(record_text(&record), format!("Shop.\t30\t{text}"));
        }
    }
}
