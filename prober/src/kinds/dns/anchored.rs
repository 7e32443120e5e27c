//! Verifies the keys of a DNS zone with a trust anchor, which is a key that is trusted in advance.
//! If an anchor has signed the zone's key set, all keys in the set can be trusted (RFC 4035,
//! section 5).
//!
//! The DNSSEC validator does not apply this rule. It requires that every key in the set is an
//! anchor, or that the parent zone has a DS record for one of the keys. A valid zone can fail both
//! tests. It may have a signing key that is not an anchor, and the queried server may not know the
//! parent zone.
//!
//! So this module verifies the key set, and the caller adds all its keys as anchors.

use hickory_proto::dnssec::rdata::{DNSKEY, DNSSECRData, RRSIG};
use hickory_proto::dnssec::{TrustAnchors, Verifier};
use hickory_proto::rr::{DNSClass, LowerName, Name, RData, Record, RecordType, SerialNumber};

/// Returns all keys of a DNS zone, if one of the trusted keys in `anchors` has signed them.
/// Otherwise returns an empty list. `answers` is the result of a DNSKEY query.
///
/// The list includes revoked keys (RFC 5011, section 2.1). The caller passes the list to the DNSSEC
/// validator. If even one key were missing, the validator would reject the zone's whole key set.
/// Revoked keys do no harm, because the validator rejects their signatures.
pub(super) fn proven_keys<'m>(
    zone: &Name,
    answers: &'m [Record],
    anchors: &TrustAnchors,
    now_s: u32,
) -> Vec<&'m DNSKEY> {
    let of_zone = || answers.iter().filter(|r| r.name == *zone && r.dns_class == DNSClass::IN);
    let records: Vec<&Record> =
        of_zone().filter(|r| r.record_type() == RecordType::DNSKEY).collect();
    let keys: Vec<&DNSKEY> = records
        .iter()
        .filter_map(|r| {
            if let RData::DNSSEC(DNSSECRData::DNSKEY(key)) = &r.data { Some(key) } else { None }
        })
        .collect();
    let usable = |key: &&DNSKEY| key.zone_key() && !key.revoke();
    let name = LowerName::from(zone);
    let anchored: Vec<&DNSKEY> = keys
        .iter()
        .copied()
        .filter(usable)
        .filter(|key| anchors.contains_with_name(key.public_key(), &name))
        .collect();
    let mut signatures = of_zone().filter_map(|r| {
        if let RData::DNSSEC(DNSSECRData::RRSIG(signature)) = &r.data {
            Some(signature)
        } else {
            None
        }
    });
    let is_proof = |signature: &RRSIG| {
        is_valid_now(signature, zone, now_s)
            && anchored.iter().any(|key| signed_by(signature, key, zone, &records))
    };
    if signatures.any(is_proof) { keys } else { Vec::new() }
}

/// Whether a signature covers the zone's keys and is valid now (RFC 4035, section 5.3.1).
fn is_valid_now(signature: &RRSIG, zone: &Name, now_s: u32) -> bool {
    let (input, now) = (signature.input(), SerialNumber::new(now_s));
    input.type_covered == RecordType::DNSKEY
        && input.signer_name == *zone
        && input.num_labels == zone.num_labels()
        && now >= input.sig_inception
        && now <= input.sig_expiration
}

fn signed_by(signature: &RRSIG, key: &DNSKEY, zone: &Name, records: &[&Record]) -> bool {
    let input = signature.input();
    Verifier::algorithm(key) == input.algorithm
        && key.calculate_key_tag().is_ok_and(|tag| tag == input.key_tag)
        && key.verify_rrsig(zone, DNSClass::IN, signature, records.iter().copied()).is_ok()
}
