//! Checks a DNS answer against the expectations of a probe: response code, flags, size, records and
//! TTLs.

use hickory_proto::op::{Message, Metadata};
use hickory_proto::rr::{Record, RecordType};
use probity_proto::v1::{DnsExpect, DnsSectionExpect, Reason, RecordPatterns};
use probity_resources::rcode_name;

use super::answer::{Answer, alias_loop, text};
use super::record_text::record_text;
use crate::run::Failure;
use crate::run::patterns::Patterns;

/// The response code as dig prints it, including its EDNS extension.
pub(super) fn rcode(message: &Message) -> String {
    rcode_name(u16::from(message.metadata.response_code))
}

/// The flags of an answer that are set, as dig prints them.
pub(super) fn flags(metadata: &Metadata) -> Vec<&'static str> {
    let all = [
        ("aa", metadata.authoritative),
        ("tc", metadata.truncation),
        ("rd", metadata.recursion_desired),
        ("ra", metadata.recursion_available),
        ("ad", metadata.authentic_data),
        ("cd", metadata.checking_disabled),
    ];
    all.into_iter().filter(|(_, set)| *set).map(|(name, _)| name).collect()
}

pub(super) fn check_answer(
    patterns: &Patterns,
    answer: &Answer,
    query: &Message,
    expect: &DnsExpect,
) -> Result<(), Failure> {
    let message = &answer.message;
    check_rcode(&rcode(message), expect)?;
    let set = flags(&message.metadata);
    if let Some(flag) = expect.flags_set.iter().find(|f| !set.contains(&f.as_str())) {
        return Err(Failure::new(
            Reason::DnsFlagsMismatch,
            format!("flag {flag} is not set (flags are {})", set.join(" ")),
        ));
    }
    if let Some(flag) = expect.flags_clear.iter().find(|f| set.contains(&f.as_str())) {
        return Err(Failure::new(
            Reason::DnsFlagsMismatch,
            format!("flag {flag} is set (flags are {})", set.join(" ")),
        ));
    }
    if expect.max_bytes > 0 && answer.bytes > expect.max_bytes as usize {
        return Err(Failure::new(
            Reason::DnsTooLarge,
            format!("the answer has {} bytes, expected at most {}", answer.bytes, expect.max_bytes),
        ));
    }
    if query.queries.first().is_some_and(|q| alias_loop(q.name(), &message.answers)) {
        return Err(Failure::new(
            Reason::DnsAliasLoop,
            "the CNAME records of the answer form a loop",
        ));
    }
    let answers = DnsSectionExpect {
        min_count: expect.min_answers,
        contains: expect.answers.clone(),
        ..DnsSectionExpect::default()
    };
    check_section(patterns, "answer", &message.answers, &answers)?;
    for (name, records, expect) in [
        ("answer", &message.answers, &expect.answer),
        ("authority", &message.authorities, &expect.authority),
        ("additional", &message.additionals, &expect.additional),
    ] {
        expect.as_ref().map_or(Ok(()), |expect| check_section(patterns, name, records, expect))?;
    }
    Ok(())
}

fn check_rcode(found: &str, expect: &DnsExpect) -> Result<(), Failure> {
    if !expect.rcodes.is_empty() {
        if expect.rcodes.iter().any(|r| r == found) {
            return Ok(());
        }
        return Err(Failure::new(
            Reason::DnsRcodeMismatch,
            format!("the server returned {found}, expected {}", expect.rcodes.join(" or ")),
        ));
    }
    let reason = match found {
        "NOERROR" => return Ok(()),
        "NXDOMAIN" => Reason::DnsNxdomain,
        "SERVFAIL" => Reason::DnsServfail,
        "REFUSED" => Reason::DnsRefused,
        _ => Reason::DnsRcodeMismatch,
    };
    Err(Failure::new(reason, format!("the server returned {found}")))
}

/// Compares record data. Except in TXT records, upper and lower case and a final dot make no
/// difference.
fn is_same_data(record: &Record, found: &str, wanted: &str) -> bool {
    if found == wanted || super::dig::is_data_of(record, wanted) {
        return true;
    }
    !matches!(record.record_type(), RecordType::TXT)
        && found.trim_end_matches('.').eq_ignore_ascii_case(wanted.trim_end_matches('.'))
}

/// The records of one section of an answer.
struct Section<'a> {
    records: &'a [Record],
    /// The data of each record as text. Empty if no expectation needs it.
    texts: Vec<String>,
    /// A phrase for messages, such as " in the authority section". Empty for the answer section.
    place: String,
}

fn check_section(
    patterns: &Patterns,
    name: &str,
    records: &[Record],
    expect: &DnsSectionExpect,
) -> Result<(), Failure> {
    let needs_texts = expect.equals_given
        || [&expect.contains, &expect.equals, &expect.matches, &expect.not_matches]
            .iter()
            .any(|wanted| !wanted.is_empty());
    let section = Section {
        records,
        texts: if needs_texts { records.iter().map(text).collect() } else { Vec::new() },
        place: if name == "answer" { String::new() } else { format!(" in the {name} section") },
    };
    section.check_count(expect)?;
    section.check_data(expect)?;
    section.check_patterns(patterns, expect)?;
    section.check_ttls(expect)
}

impl Section<'_> {
    fn check_count(&self, expect: &DnsSectionExpect) -> Result<(), Failure> {
        let (count, place) = (self.records.len(), &self.place);
        if count < expect.min_count as usize {
            return answer_mismatch(format!(
                "{count} records{place}, expected at least {}",
                expect.min_count
            ));
        }
        if expect.count_below > 0 && count >= expect.count_below as usize {
            return answer_mismatch(format!(
                "{count} records{place}, expected at most {}",
                expect.count_below - 1
            ));
        }
        Ok(())
    }

    /// Checks `contains` and `equals`.
    fn check_data(&self, expect: &DnsSectionExpect) -> Result<(), Failure> {
        let (texts, place) = (&self.texts, &self.place);
        let records = || self.records.iter().zip(texts);
        let has = |wanted: &String| records().any(|(r, found)| is_same_data(r, found, wanted));
        if let Some(missing) =
            expect.contains.iter().chain(&expect.equals).find(|wanted| !has(wanted))
        {
            return answer_mismatch(format!("{missing:?} is not among {texts:?}{place}"));
        }
        let is_wanted = |r: &Record, found: &str| {
            expect.equals.iter().any(|wanted| is_same_data(r, found, wanted))
        };
        if expect.equals_given
            && let Some((_, extra)) = records().find(|(r, found)| !is_wanted(r, found))
        {
            let wanted = &expect.equals;
            return answer_mismatch(format!("{extra:?}{place} is not among {wanted:?}"));
        }
        Ok(())
    }

    fn check_patterns(
        &self,
        patterns: &Patterns,
        expect: &DnsSectionExpect,
    ) -> Result<(), Failure> {
        let (texts, place) = (&self.texts, &self.place);
        for pattern in &expect.matches {
            let regex = patterns.regex(pattern)?;
            if !texts.iter().any(|t| regex.is_match(t.as_bytes())) {
                return answer_mismatch(format!("no record{place} matches {pattern:?}: {texts:?}"));
            }
        }
        for pattern in &expect.not_matches {
            let regex = patterns.regex(pattern)?;
            if let Some(found) = texts.iter().find(|t| regex.is_match(t.as_bytes())) {
                return answer_mismatch(format!("{found:?}{place} matches {pattern:?}"));
            }
        }
        if let Some(whole) = &expect.records
            && let Some(mismatch) = whole_records(patterns, self.records, whole)?
        {
            return answer_mismatch(format!("{mismatch}{place}"));
        }
        Ok(())
    }

    fn check_ttls(&self, expect: &DnsSectionExpect) -> Result<(), Failure> {
        let ttls = || self.records.iter().map(|r| r.ttl);
        let place = &self.place;
        let (min_s, max_s) = (expect.ttl_min_s, expect.ttl_max_s);
        let mismatch = |message: String| Err(Failure::new(Reason::DnsTtlMismatch, message));
        if let Some(ttl) = ttls().min().filter(|ttl| *ttl < min_s) {
            return mismatch(format!("a TTL of {ttl} s{place}, expected at least {min_s} s"));
        }
        if let Some(ttl) = ttls().max().filter(|ttl| max_s > 0 && *ttl > max_s) {
            return mismatch(format!("a TTL of {ttl} s{place}, expected at most {max_s} s"));
        }
        Ok(())
    }
}

fn answer_mismatch(message: String) -> Result<(), Failure> {
    Err(Failure::new(Reason::DnsAnswerMismatch, message))
}

/// Matches regular expressions against each whole record (name, TTL, class, type and data), as
/// blackbox_exporter does. Returns a message for the first rule that fails.
fn whole_records(
    cache: &Patterns,
    records: &[Record],
    patterns: &RecordPatterns,
) -> Result<Option<String>, Failure> {
    let lines: Vec<String> = records.iter().map(record_text).collect();
    let compile = |patterns: &[String]| {
        patterns
            .iter()
            .map(|p| cache.regex(p).map(|r| (p.clone(), r)))
            .collect::<Result<Vec<_>, _>>()
    };
    for (pattern, regex) in compile(&patterns.fail_if_matches)? {
        if let Some(found) = lines.iter().find(|l| regex.is_match(l.as_bytes())) {
            return Ok(Some(format!("{found:?} matches {pattern:?}")));
        }
    }
    for (pattern, regex) in compile(&patterns.fail_if_not_matches)? {
        match lines.iter().find(|l| !regex.is_match(l.as_bytes())) {
            Some(found) => return Ok(Some(format!("{found:?} does not match {pattern:?}"))),
            None if lines.is_empty() => {
                return Ok(Some(format!("there is no record to match {pattern:?}")));
            }
            None => {}
        }
    }
    // Despite its name, this rule of blackbox_exporter fails unless all records match.
    for (pattern, regex) in compile(&patterns.fail_if_all_match)? {
        if let Some(found) = lines.iter().find(|l| !regex.is_match(l.as_bytes())) {
            return Ok(Some(format!("{found:?} does not match {pattern:?}")));
        }
    }
    let none = compile(&patterns.fail_if_none_matches)?;
    if !none.is_empty() && !lines.iter().any(|l| none.iter().any(|(_, r)| r.is_match(l.as_bytes())))
    {
        return Ok(Some(format!("no record matches {:?}", patterns.fail_if_none_matches)));
    }
    Ok(None)
}
