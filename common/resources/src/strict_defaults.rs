//! Defaults that make a probe stricter than in earlier releases.
//!
//! The parser gives such a default to each probe that leaves the choice open. A stored probe that
//! lacks it must keep its meaning, so the coordinator takes it back when that probe is applied
//! again. The read API shows such a probe with `metadata.legacyDefaults`, which the parser obeys,
//! so that a copy in another cluster means the same.

use probity_input::Node;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{DnsCheck, ProbeSpec, Resource};
use serde_json::Value;

use crate::kinds::probe::{expect_record, fail_on_skips, fails_on_skips, leaves_records_open};
use crate::made_nodes::value_at;
use crate::oddity::Oddity;
use crate::target_url::TargetUrl;

/// A default that probes from earlier releases lack.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StrictDefault {
    /// A journey fails on a skipped test.
    JourneySkip,
    /// A DNS probe without `expect` needs a record of the queried type.
    DnsRecord,
    /// So does one whose `expect` has only flags, a size or `NOERROR`.
    DnsRecordBesideFlags,
}

impl StrictDefault {
    /// The default that a resource lacks, although its document leaves the choice open.
    pub fn lacked_by(resource: &Resource) -> Option<StrictDefault> {
        let Some(Spec::Probe(probe)) = &resource.spec else { return None };
        let kind = probe.kind.as_ref()?.kind.as_ref()?;
        if let Kind::Dns(dns) = kind {
            // An inverted probe fails on every response.
            if probe.invert {
                return None;
            }
            let Some(expect) = &dns.expect else { return Some(StrictDefault::DnsRecord) };
            let is_open = leaves_records_open(dns, expect) && !has_min_answers(resource)?;
            return is_open.then_some(StrictDefault::DnsRecordBesideFlags);
        }
        if !matches!(kind, Kind::Browser(_)) || fails_on_skips(probe) {
            return None;
        }
        written_spec(resource)?["browser"]["allowSkips"]
            .is_null()
            .then_some(StrictDefault::JourneySkip)
    }

    /// Adds the default that a resource lacks, unless its `document` asks for the legacy defaults.
    pub(crate) fn add_to(resource: &mut Resource, document: &Node) -> Option<StrictDefault> {
        if value_at(document, "metadata.legacyDefaults").and_then(Node::text) == Some("true") {
            return None;
        }
        let lacked = StrictDefault::lacked_by(resource)?;
        let Some(Spec::Probe(probe)) = &mut resource.spec else { return None };
        match lacked {
            StrictDefault::JourneySkip => fail_on_skips(probe),
            StrictDefault::DnsRecord | StrictDefault::DnsRecordBesideFlags => {
                let dns = dns_of(probe)?;
                let answer = expect_record(&dns.record_type).answer;
                dns.expect.get_or_insert_default().answer = answer;
            }
        }
        Some(lacked)
    }

    /// Undoes [`StrictDefault::add_to`].
    pub(crate) fn remove_from(self, resource: &mut Resource) {
        let Some(Spec::Probe(probe)) = &mut resource.spec else { return };
        match self {
            StrictDefault::JourneySkip => {
                probe.fail_on.retain(|name| name != Oddity::JourneySkip.name());
            }
            StrictDefault::DnsRecord => {
                if let Some(dns) = dns_of(probe) {
                    dns.expect = None;
                }
            }
            StrictDefault::DnsRecordBesideFlags => {
                if let Some(expect) = dns_of(probe).and_then(|dns| dns.expect.as_mut()) {
                    expect.answer = None;
                }
            }
        }
    }
}

fn written_spec(resource: &Resource) -> Option<Value> {
    let document: Value = serde_json::from_str(&resource.document_json).ok()?;
    Some(document["spec"].clone())
}

/// Whether a probe has `minAnswers` as a field, or in the URL of a target. Only the document shows
/// a value of 0.
fn has_min_answers(resource: &Resource) -> Option<bool> {
    let spec = written_spec(resource)?;
    let lists = [&spec["targets"], &spec["targets"]["static"]];
    let targets = lists.into_iter().filter_map(Value::as_array).flatten().chain([&spec["target"]]);
    let addresses = targets.filter_map(|target| target.get("address").unwrap_or(target).as_str());
    let urls = addresses.filter_map(|address| TargetUrl::parse(address).ok());
    let is_in_url = urls.flat_map(|url| url.options).any(|(path, value)| {
        path == "expect.minAnswers" || path == "expect" && value.contains("minAnswers")
    });
    Some(is_in_url || !spec["dns"]["expect"]["minAnswers"].is_null())
}

fn dns_of(probe: &mut ProbeSpec) -> Option<&mut DnsCheck> {
    let Kind::Dns(dns) = probe.kind.as_mut()?.kind.as_mut()? else { return None };
    Some(dns)
}
