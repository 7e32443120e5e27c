//! Recognises the data of a record in the form that dig prints.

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
