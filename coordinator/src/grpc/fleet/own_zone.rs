//! Tells a prober that has joined which checks work in its zone. A prober may not use the read API,
//! and learns nothing here about other zones.

use std::collections::BTreeSet;

use probity_coordinator_api as api;
use probity_coordinator_node::{Live, Node};
use probity_core::checks::zones::view::{self, Condition, ZoneView};
use probity_core::checks::{details, prober_state};
use probity_core::{State, resource_key};
use probity_proto::v1::{CheckRecord, Reason};
use probity_proto::{ResourceKind, zone};
use probity_rpc::v1::DescribeZoneReply;
use tonic::Status;

use super::own_host::add_secrets;

/// A reply names this many failing checks of each kind.
const NAMED_MAX: usize = 5;

pub(crate) async fn describe(node: &Node, prober: String) -> Result<DescribeZoneReply, Status> {
    let age = node.shared.fleet.lock().get(&prober).map(|last| last.connected_at.elapsed());
    let begin = node.query(move |state, _| {
        let prober = state.probers.get(&prober).filter(|prober| prober.alive)?;
        let reply = DescribeZoneReply {
            connected_for_us: age?.as_micros() as u64,
            is_placed: state.passes.is_empty(),
            sick_reason: if prober.sick { prober.sick_reason.clone() } else { String::new() },
            ..DescribeZoneReply::default()
        };
        Some((zone::of(prober).to_owned(), reply))
    });
    let Some((zone, reply)) = begin.await? else { return Ok(DescribeZoneReply::default()) };
    let see =
        move |reply: &mut DescribeZoneReply, state: &State, _: &Live<'_>, check: &CheckRecord| {
            if let Some(view) = view::of_check(state, check).iter().find(|view| view.zone == zone) {
                count(reply, state, check, view);
            }
        };
    Ok(api::fold(node, |state| &state.checks, reply, see).await?)
}

fn count(reply: &mut DescribeZoneReply, state: &State, check: &CheckRecord, view: &ZoneView<'_>) {
    let newest = view.newest.filter(|voter| prober_state::of(voter).has_result());
    let outcome = match view.condition {
        Condition::NeverWorked(reason) | Condition::CannotRun(reason) => Some(reason),
        Condition::Up => Some(Reason::Good),
        Condition::Down | Condition::Unknown => newest.map(|voter| voter.last_reason()),
        Condition::Silent | Condition::Sick => None,
        Condition::NoProber => return,
    };
    match outcome {
        None => reply.pending += 1,
        Some(Reason::Good) => reply.working += 1,
        Some(reason) => {
            let counts = view.counts && !reason.is_inability();
            let failing = if counts { &mut reply.down } else { &mut reply.not_counted };
            let failing = failing.get_or_insert_default();
            failing.count += 1;
            if failing.first.len() < NAMED_MAX {
                let name = check.check.strip_prefix("default/").unwrap_or(&check.check);
                let why = if reason == Reason::SecretMissing {
                    missing_secret(state, check)
                } else {
                    cause(view, reason)
                };
                failing.first.push(format!("{name} ({why})"));
            }
        }
    }
}

fn missing_secret(state: &State, check: &CheckRecord) -> String {
    let key = resource_key(ResourceKind::Probe.name(), &check.namespace, &check.probe);
    let document = state.resources.get(&key).map_or("", |probe| probe.document_json.as_str());
    let mut names = BTreeSet::new();
    add_secrets(&mut names, &serde_json::from_str(document).unwrap_or_default());
    format!("this host lacks the secret {}", Vec::from_iter(names).join(" or "))
}

/// Leaves out the run's message, which can quote an answer that another prober has got.
fn cause(view: &ZoneView<'_>, reason: Reason) -> String {
    let details = view.newest.iter().copied().flat_map(details::of);
    match details.max_by_key(|detail| detail.started_at_us) {
        Some(detail) if detail.http_status != 0 => format!("status {}", detail.http_status),
        Some(_) | None => reason.label().replace('_', " "),
    }
}
