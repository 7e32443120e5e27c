//! What the DNSSEC validator cannot judge by itself: chains of aliases, answers from a wildcard in
//! a zone with NSEC, and NSEC3 records that opt out. This module is pure.

use hickory_proto::dnssec::rdata::{DNSSECRData, NSEC, RRSIG};
use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RData, Record, RecordType};
use hickory_proto::serialize::binary::{BinDecodable, BinEncodable};

use super::record_text::base32;

/// The most NSEC3 iterations that the validator computes (RFC 9276, section 3.2).
const ITERATIONS_MAX: u16 = 100;
/// The most aliases that are validated. Resolvers give up earlier.
pub(super) const ALIASES_MAX: usize = 32;

/// Splits a question into one for each alias in `answer`, and one for the name at their end. The
/// validator would compare a proof of absence with the first name, not with the last.
///
/// The last name is left out if the server says nothing about it, as for a name of another server.
/// Returns `None` if there are too many aliases.
pub(super) fn questions(first: &Query, answer: &Message) -> Option<Vec<Query>> {
    let ask = |name: &Name, kind| {
        let mut question = first.clone();
        question.set_name(name.clone()).set_query_type(kind);
        question
    };
    let (mut name, mut all) = (first.name(), Vec::new());
    while let Some(target) = alias_of(name, answer) {
        if all.len() == ALIASES_MAX {
            return None;
        }
        // The CNAME record that a server makes from a DNAME record has no signature.
        let dname = answer.answers.iter().find(|r| renamed(r, name).as_ref() == Some(target));
        all.push(
            dname.map_or_else(|| ask(name, RecordType::CNAME), |r| ask(&r.name, RecordType::DNAME)),
        );
        if matches!(first.query_type(), RecordType::CNAME | RecordType::ANY) {
            return Some(all);
        }
        name = target;
    }
    let is_answered = answer.answers.iter().any(|r| r.name == *name)
        || answer.metadata.response_code == ResponseCode::NXDomain
        || answer.authorities.iter().any(|r| r.record_type() == RecordType::SOA);
    if all.is_empty() || is_answered {
        all.push(ask(name, first.query_type()));
    }
    Some(all)
}

fn alias_of<'m>(name: &Name, answer: &'m Message) -> Option<&'m Name> {
    answer.answers.iter().find_map(|record| match &record.data {
        RData::CNAME(target) if record.name == *name => Some(&target.0),
        _ => None,
    })
}

/// What `name` becomes by `record`, if that is a DNAME record above it (RFC 6672, section 2.2).
fn renamed(record: &Record, name: &Name) -> Option<Name> {
    if record.record_type() != RecordType::DNAME
        || record.name == *name
        || !record.name.zone_of(name)
    {
        return None;
    }
    let target = Name::from_bytes(&record.data.to_bytes().ok()?).ok()?;
    let kept = name.iter().take(name.iter().len() - record.name.iter().len());
    Name::from_labels(kept).ok()?.append_domain(&target).ok()
}

/// Whether `answer` comes from a wildcard in a zone with NSEC.
pub(super) fn is_nsec_wildcard(question: &Query, answer: &Message) -> bool {
    let name = question.name();
    let signature = proof_of(&answer.answers, name, question.query_type());
    signature.is_some_and(|signature| signature.input().num_labels < name.num_labels())
        && answer.authorities.iter().any(|r| r.record_type() == RecordType::NSEC)
}

/// Whether `answer` comes from a wildcard, and proves that no closer name exists (RFC 4035, section
/// 5.3.4). The validator must have marked its records.
pub(super) fn is_proven_wildcard(question: &Query, answer: &Message) -> bool {
    let name = question.name();
    let Some(signature) = proof_of(&answer.answers, name, question.query_type()) else {
        return false;
    };
    let (labels, zone) = (signature.input().num_labels, &signature.input().signer_name);
    let closer = name.trim_to(usize::from(labels) + 1);
    let is_of_zone = |record: &Record| {
        proof_of(&answer.authorities, &record.name, RecordType::NSEC).is_some_and(|signature| {
            let input = signature.input();
            input.signer_name == *zone && input.num_labels == record.name.num_labels()
        })
    };
    answer.metadata.response_code == ResponseCode::NoError
        && labels < name.num_labels()
        && answer.authorities.iter().any(|record| match &record.data {
            RData::DNSSEC(DNSSECRData::NSEC(nsec)) => {
                record.proof.is_secure() && is_of_zone(record) && denies(record, nsec, &closer)
            }
            _ => false,
        })
}

/// Whether `answer` denies `name`, or a name above it, by an NSEC3 record that opts out. An
/// unsigned zone may then exist at that name. So neither a denial nor an answer from a wildcard is
/// secure (RFC 5155, section 9.2).
pub(super) fn rests_on_opt_out(name: &Name, answer: &Message) -> bool {
    let proven = answer.authorities.iter().filter(|record| record.proof.is_secure());
    let spans = proven.filter_map(|record| match &record.data {
        RData::DNSSEC(DNSSECRData::NSEC3(nsec3)) if record.name.base_name().zone_of(name) => {
            Some((&record.name, nsec3))
        }
        _ => None,
    });
    let spans: Vec<_> = spans.filter(|(_, nsec3)| nsec3.iterations() <= ITERATIONS_MAX).collect();
    // The validator requires that all records have the same zone and parameters.
    let Some((owner, first)) = spans.first() else { return false };
    // The shortest denied name decides: the "next closer name".
    let denial = (owner.iter().len()..=name.iter().len()).find_map(|labels| {
        let closer = name.trim_to(labels);
        let hash = first.hash_algorithm().hash(first.salt(), &closer, first.iterations()).ok()?;
        let hash = base32(hash.as_ref()).into_bytes();
        spans.iter().find(|(owner, nsec3)| {
            let from = owner.iter().next().unwrap_or_default().to_ascii_uppercase();
            let to = base32(nsec3.next_hashed_owner_name()).into_bytes();
            // The last record of a zone leads back to the first.
            if from < to { from < hash && hash < to } else { from < hash || hash < to }
        })
    });
    denial.is_some_and(|(_, nsec3)| nsec3.opt_out())
}

/// The signature by which the validator has proven a set of records.
fn proof_of<'r>(records: &'r [Record], name: &Name, kind: RecordType) -> Option<&'r RRSIG> {
    let mut proven = records.iter().filter(|r| r.proof.is_secure() && r.name == *name);
    proven.find_map(|record| match &record.data {
        RData::DNSSEC(DNSSECRData::RRSIG(s)) if s.input().type_covered == kind => Some(s),
        _ => None,
    })
}

/// Whether an NSEC record says that neither `name` nor a name below it exists.
fn denies(record: &Record, nsec: &NSEC, name: &Name) -> bool {
    let (owner, next) = (&record.name, nsec.next_domain_name());
    // A zone knows nothing about the names below a delegation or a DNAME (RFC 6840, section 4.1).
    let is_cut = nsec.is_ancestor_delegation() || nsec.type_set().contains(RecordType::DNAME);
    let is_last = next <= owner;
    owner < name
        && (name < next || is_last)
        && !name.zone_of(next)
        && !(is_cut && owner.zone_of(name))
}
