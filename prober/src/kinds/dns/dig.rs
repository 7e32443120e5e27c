//! Recognises the data of a record in the form that dig prints.

use std::net::Ipv6Addr;

use hickory_proto::rr::Record;
use probity_resources::record_type_name;

use super::record_text::{generic_data, record_text};

/// Whether `wanted` is the data of `record`.
pub(super) fn is_data_of(record: &Record, wanted: &str) -> bool {
    let line = if wanted.starts_with("\\# ") { generic_data(record) } else { record_text(record) };
    let found = line.splitn(5, '\t').last().unwrap_or_default();
    let words = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    // dig breaks a long last field into several words.
    let joined = |text: &str, fields: usize| {
        let mut all = words(text);
        let last = all.split_off(fields.min(all.len())).concat();
        format!("{} {last}", all.join(" "))
    };
    let is_same_hex = |fields| joined(found, fields).eq_ignore_ascii_case(&joined(wanted, fields));
    let is_same_base64 = |fields| joined(found, fields) == joined(wanted, fields);
    match record_type_name(record.record_type().into()).as_str() {
        _ if found.starts_with("\\# ") => is_same_hex(2),
        "AAAA" => wanted.parse::<Ipv6Addr>().is_ok_and(|ip| found.parse::<Ipv6Addr>() == Ok(ip)),
        "SSHFP" => is_same_hex(2),
        "DS" | "CDS" | "DLV" | "TA" | "TLSA" | "SMIMEA" | "ZONEMD" => is_same_hex(3),
        "DHCID" | "OPENPGPKEY" => is_same_base64(0),
        "DNSKEY" | "CDNSKEY" | "KEY" | "RKEY" | "CERT" => is_same_base64(3),
        "RRSIG" | "SIG" => is_same_base64(8),
        "SVCB" | "HTTPS" => {
            let plain = |text: &str| text.replace("=\"\"", "").replace('"', "");
            plain(found) == plain(wanted)
        }
        "LOC" => {
            let value = |word: String| word.trim_end_matches('m').parse::<f64>().map_err(|_| word);
            words(found).into_iter().map(value).eq(words(wanted).into_iter().map(value))
        }
        _ if found.contains('"') => found == wanted,
        _ => {
            let plain = |text: &str| text.trim_end_matches('.').replace("\\032", "\\ ");
            plain(found).eq_ignore_ascii_case(&plain(wanted))
        }
    }
}

#[cfg(test)]
mod tests {
    use hickory_proto::rr::{Name, RData};

    use super::*;

    #[test]
    fn ipv6_address_matches_in_any_spelling() {
        let address: Ipv6Addr = "2001:db8::1".parse().expect("an address");
        let record = Record::from_rdata(Name::root(), 60, RData::AAAA(address.into()));

        assert!(is_data_of(&record, "2001:0DB8:0:0:0:0:0:0001"));
        assert!(!is_data_of(&record, "2001:db8::2"));
    }
}
