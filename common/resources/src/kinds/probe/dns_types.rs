//! Names and numbers of DNS record types and response codes, from the IANA registry "Domain Name
//! System (DNS) Parameters".

/// Types that a probe can query. Zone transfers are not listed. Neither are OPT, TSIG and TKEY,
/// because they carry no data.
const TYPES: &[(&str, u16)] = &[
    ("A", 1),
    ("NS", 2),
    ("MD", 3),
    ("MF", 4),
    ("CNAME", 5),
    ("SOA", 6),
    ("MB", 7),
    ("MG", 8),
    ("MR", 9),
    ("NULL", 10),
    ("WKS", 11),
    ("PTR", 12),
    ("HINFO", 13),
    ("MINFO", 14),
    ("MX", 15),
    ("TXT", 16),
    ("RP", 17),
    ("AFSDB", 18),
    ("X25", 19),
    ("ISDN", 20),
    ("RT", 21),
    ("NSAP", 22),
    ("NSAP-PTR", 23),
    ("SIG", 24),
    ("KEY", 25),
    ("PX", 26),
    ("GPOS", 27),
    ("AAAA", 28),
    ("LOC", 29),
    ("NXT", 30),
    ("EID", 31),
    ("NIMLOC", 32),
    ("SRV", 33),
    ("ATMA", 34),
    ("NAPTR", 35),
    ("KX", 36),
    ("CERT", 37),
    ("A6", 38),
    ("DNAME", 39),
    ("SINK", 40),
    ("APL", 42),
    ("DS", 43),
    ("SSHFP", 44),
    ("IPSECKEY", 45),
    ("RRSIG", 46),
    ("NSEC", 47),
    ("DNSKEY", 48),
    ("DHCID", 49),
    ("NSEC3", 50),
    ("NSEC3PARAM", 51),
    ("TLSA", 52),
    ("SMIMEA", 53),
    ("HIP", 55),
    ("NINFO", 56),
    ("RKEY", 57),
    ("TALINK", 58),
    ("CDS", 59),
    ("CDNSKEY", 60),
    ("OPENPGPKEY", 61),
    ("CSYNC", 62),
    ("ZONEMD", 63),
    ("SVCB", 64),
    ("HTTPS", 65),
    ("DSYNC", 66),
    ("SPF", 99),
    ("UINFO", 100),
    ("UID", 101),
    ("GID", 102),
    ("UNSPEC", 103),
    ("NID", 104),
    ("L32", 105),
    ("L64", 106),
    ("LP", 107),
    ("EUI48", 108),
    ("EUI64", 109),
    ("NXNAME", 128),
    ("MAILB", 253),
    ("MAILA", 254),
    ("ANY", 255),
    ("URI", 256),
    ("CAA", 257),
    ("AVC", 258),
    ("DOA", 259),
    ("AMTRELAY", 260),
    ("RESINFO", 261),
    ("WALLET", 262),
    ("CLA", 263),
    ("IPN", 264),
    ("TA", 32768),
    ("DLV", 32769),
];
const UNSUPPORTED_TYPES: &[(&str, u16)] =
    &[("OPT", 41), ("TKEY", 249), ("TSIG", 250), ("IXFR", 251), ("AXFR", 252)];
const RCODES: &[(&str, u16)] = &[
    ("NOERROR", 0),
    ("FORMERR", 1),
    ("SERVFAIL", 2),
    ("NXDOMAIN", 3),
    ("NOTIMP", 4),
    ("REFUSED", 5),
    ("YXDOMAIN", 6),
    ("YXRRSET", 7),
    ("NXRRSET", 8),
    ("NOTAUTH", 9),
    ("NOTZONE", 10),
    ("DSOTYPENI", 11),
    ("BADVERS", 16),
    ("BADKEY", 17),
    ("BADTIME", 18),
    ("BADMODE", 19),
    ("BADNAME", 20),
    ("BADALG", 21),
    ("BADTRUNC", 22),
    ("BADCOOKIE", 23),
];

/// Converts a record type to its number. Accepts a name, `TYPE65` (RFC 3597) or `65`.
pub fn record_type_number(text: &str) -> Option<u16> {
    let upper = text.to_ascii_uppercase();
    let named = TYPES.iter().find(|(name, _)| *name == upper).map(|(_, n)| *n);
    named.or_else(|| upper.strip_prefix("TYPE").unwrap_or(&upper).parse().ok())
}

/// The name of a record type, or for example `TYPE65280` if it has no name.
pub fn record_type_name(number: u16) -> String {
    TYPES
        .iter()
        .find(|(_, n)| *n == number)
        .map_or_else(|| format!("TYPE{number}"), |(name, _)| (*name).to_owned())
}

/// The name of a response code as dig prints it, or for example `RCODE4000` if it has no name.
pub fn rcode_name(number: u16) -> String {
    RCODES
        .iter()
        .find(|(_, n)| *n == number)
        .map_or_else(|| format!("RCODE{number}"), |(name, _)| (*name).to_owned())
}

/// Converts a record type to the form in which it is stored: its name.
pub(super) fn canonical_record_type(text: &str) -> Result<String, String> {
    let upper = text.to_ascii_uppercase();
    if let Some((name, _)) = UNSUPPORTED_TYPES
        .iter()
        .find(|(name, n)| *name == upper || record_type_number(text) == Some(*n))
    {
        return Err(format!("record type {name} cannot be probed"));
    }
    match record_type_number(text) {
        Some(number) if number != 0 => Ok(record_type_name(number)),
        _ => Err(format!(
            "invalid record type {text:?}: expected a name such as A, AAAA, TXT, HTTPS, or a number"
        )),
    }
}

/// Converts a response code to the form in which it is stored: its name.
pub(super) fn rcode(text: &str) -> Result<String, String> {
    let upper = text.to_ascii_uppercase();
    let number = RCODES.iter().find(|(name, _)| *name == upper).map(|(_, n)| *n);
    let number = number.or_else(|| {
        upper.strip_prefix("RCODE").unwrap_or(&upper).parse().ok().filter(|n| *n < 4_096)
    });
    number.map(rcode_name).ok_or_else(|| {
        format!(
            "invalid response code {text:?}: expected NOERROR, NXDOMAIN, SERVFAIL, REFUSED... \
            or a number"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_types_are_accepted_by_name_and_number() {
        for (text, name) in [
            ("a", "A"),
            ("TYPE65", "HTTPS"),
            ("65", "HTTPS"),
            ("type65280", "TYPE65280"),
            ("Caa", "CAA"),
            ("257", "CAA"),
        ] {
            assert_eq!(canonical_record_type(text).as_deref(), Ok(name), "{text}");
        }
        for wrong in ["", "B", "0", "70000", "AXFR", "252", "TYPE41", "-1"] {
            assert!(canonical_record_type(wrong).is_err(), "{wrong}");
        }
        assert_eq!(
            (rcode("nxdomain").as_deref(), rcode("23").as_deref(), rcode("RCODE3841").as_deref()),
            (Ok("NXDOMAIN"), Ok("BADCOOKIE"), Ok("RCODE3841"))
        );
        assert!(rcode("NOPE").is_err() && rcode("4096").is_err());
    }
}
