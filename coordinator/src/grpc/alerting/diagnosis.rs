//! Says for each probe, SLO, route and receiver whether it would tell somebody, and which targets
//! are down. The operator shows this in Kubernetes. The read API has these facts only for one
//! resource at a time.

use std::collections::BTreeSet;

use probity_coordinator_api::{self as api, Scope};
use probity_coordinator_node::Live;
use probity_core::admission::Change;
use probity_core::alerting::reach::{self, Answers, ReceiverReach, RuleReach};
use probity_core::bounds::UNUSABLE_RECEIVERS_MAX;
use probity_core::checks::prober_state;
use probity_core::{
    Key, Record, State, assign, checks, discovery, pair_prefix, placement, resource_key, slo,
};
use probity_proto::text::shorten;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{CheckRecord, Resource, Verdict};
use probity_proto::{ResourceKind, lower, severity};
use probity_rpc::v1::diagnosis::Reach;
use probity_rpc::v1::{DiagnoseReply, DiagnoseRequest, Diagnosis, DownTarget};
use tonic::{Request, Status};

use crate::auth::Admitted;
use crate::grpc::resources::change_report::key_of;
use crate::grpc::service::OperatorService;
use crate::notify::endpoints::UNUSABLE_PER_NAMESPACE;

/// In the order of their keys.
const KINDS: [ResourceKind; 5] = [
    ResourceKind::Probe,
    ResourceKind::Receiver,
    ResourceKind::Route,
    ResourceKind::Slo,
    ResourceKind::StatusPage,
];
/// These limits keep a page within the size of a message.
const PAGE_ITEMS_MAX: usize = 2_000;
const TEXT_CHARS_MAX: usize = 500;
const DOWN_TARGETS_MAX: usize = 3;
/// The time in which the members connect to a changed receiver, and report a failure.
const CHECKED_AFTER_US: i64 = 15_000_000;

type Finding = (Reach, String);

struct Page {
    scope: Scope,
    namespaces: BTreeSet<String>,
    after: String,
    answers: Answers,
    /// The StatusPage that this member serves.
    served: Option<Key>,
    reply: DiagnoseReply,
}

impl OperatorService {
    pub(crate) async fn diagnose_page(
        &self,
        request: Request<DiagnoseRequest>,
    ) -> Result<DiagnoseReply, Status> {
        let scope = Scope::of(&Admitted::of(&request)?.caller);
        self.must_lead_or_hint().await?;
        self.node.read_index().await?;
        let DiagnoseRequest { namespaces, after } = request.into_inner();
        let node = &self.node;
        let sent = api::fold(node, |s| &s.outbox, Answers::default(), |all, _, _, r| all.add(r));
        let tested =
            api::fold(node, |s| &s.receiver_tests, sent.await?, |all, _, _, t| all.add_test(t));
        let answers = tested.await?;
        let namespaces = namespaces.into_iter().collect();
        let served = self.config.status_page.as_ref().and_then(|page| page.served_key());
        let mut page =
            Page { scope, namespaces, after, answers, served, reply: Default::default() };
        for kind in KINDS {
            page = api::fold_kind(node, kind, page, Page::add).await?;
        }
        Ok(page.reply)
    }
}

impl Page {
    fn add(&mut self, state: &State, live: &Live<'_>, resource: &Resource) {
        let Resource { namespace, name, .. } = resource;
        let is_asked = self.namespaces.is_empty() || self.namespaces.contains(namespace);
        let is_on_page = self.reply.next.is_empty() && *resource.key() > *self.after;
        if !is_asked || !is_on_page || !self.scope.may_read(namespace) {
            return;
        }
        let judge = Judge { state, now_us: live.now_us, namespace, answers: &self.answers };
        let is_status_page = resource.kind == ResourceKind::StatusPage;
        let (reach, detail) =
            if is_status_page { (Reach::NoAlert, String::new()) } else { judge.resource(resource) };
        let mut item = Diagnosis {
            key: Some(key_of(resource)),
            reach: reach.into(),
            detail: shorten(&detail, TEXT_CHARS_MAX),
            is_unserved: is_status_page && self.served != Some(resource.key()),
            ..Diagnosis::default()
        };
        if resource.kind == ResourceKind::Probe {
            let all = checks::records_of_probe(state, namespace, name);
            for check in all.filter(|check| check.verdict() == Verdict::Down) {
                item.down += 1;
                if item.first_down.len() < DOWN_TARGETS_MAX {
                    item.first_down.push(down_target(state, check));
                }
            }
        }
        self.reply.items.push(item);
        if self.reply.items.len() == PAGE_ITEMS_MAX {
            self.reply.next = resource.key().to_string();
        }
    }
}

fn down_target(state: &State, check: &CheckRecord) -> DownTarget {
    let kind = check.spec.as_ref().and_then(|spec| spec.kind.as_ref());
    let bad = state
        .voters
        .prefix(&pair_prefix(&check.check))
        .find(|vote| prober_state::of(vote).is_failing());
    DownTarget {
        target: shorten(&kind.map(|k| lower::describe(k).1).unwrap_or_default(), TEXT_CHARS_MAX),
        reason: bad.map(|vote| vote.last_reason().label().to_string()).unwrap_or_default(),
    }
}

struct Judge<'a> {
    state: &'a State,
    now_us: i64,
    namespace: &'a str,
    answers: &'a Answers,
}

impl Judge<'_> {
    fn resource(&self, resource: &Resource) -> Finding {
        let unchanged = Change::default();
        if let Some(Spec::Route(route)) = &resource.spec {
            return match reach::dead_route(self.state, &unchanged, resource) {
                Some(why) => (Reach::NoMatch, why),
                None => self.receivers(&route.receivers),
            };
        }
        if resource.kind == ResourceKind::Receiver {
            let own = self.receiver(&resource.name);
            return match reach::unused_receiver(self.state, &unchanged, resource) {
                Some(why) if own.0 != Reach::ReceiverFails => (Reach::NoRoute, why),
                Some(_) | None => own,
            };
        }
        let rules_of = |r: &Resource| reach::of_resource(self.state, &unchanged, r, self.answers);
        let mut rules = rules_of(resource);
        if resource.kind == ResourceKind::Probe {
            let slos = slo::of_probe(self.state, self.namespace, &resource.name);
            rules.extend(slos.flat_map(|(slo, _)| rules_of(slo)));
        }
        let found = self.rules(rules);
        let unchecked = if resource.kind == ResourceKind::Probe {
            self.unchecked(&resource.name)
        } else {
            let mut objectives = slo::objectives_of(self.state, self.namespace, &resource.name);
            objectives.find_map(|(_, objective)| self.unchecked(&objective.probe))
        };
        match (found.0, unchecked) {
            (Reach::Routed | Reach::Unknown, Some(why)) => (Reach::NotChecked, why),
            _ => found,
        }
    }

    /// Why a probe has no target, or one that no prober suits.
    fn unchecked(&self, probe: &str) -> Option<String> {
        let mut all = checks::records_of_probe(self.state, self.namespace, probe).peekable();
        if all.peek().is_none() {
            discovery::of_probe(self.state, self.namespace, probe)?;
            return Some(format!("probe {probe} has no target"));
        }
        let is_placed = |check: &str| assign::of_check(self.state, check).any(|a| a.until_us == 0);
        let unplaced = all.find(|check| !is_placed(&check.check))?;
        placement::explain_unplaceable(self.state, unplaced.placement.as_ref()?)
    }

    /// Each urgent rule must reach a receiver. The others count only if none is urgent.
    fn rules(&self, mut rules: Vec<RuleReach>) -> Finding {
        let is_urgent =
            |rule: &RuleReach| rule.labels.get("severity").is_some_and(|s| severity::is_urgent(s));
        if rules.iter().any(is_urgent) {
            rules.retain(is_urgent);
        }
        let worst = rules.iter().map(|rule| self.rule(rule)).min_by_key(rank);
        worst.unwrap_or((Reach::NoAlert, "it has no alert rule".to_owned()))
    }

    fn rule(&self, rule: &RuleReach) -> Finding {
        let found = self.receivers(rule.receivers.iter().map(|receiver| &receiver.name));
        match (&rule.obstacle, found.0) {
            (None, _) | (_, Reach::ReceiverFails) => found,
            (Some(obstacle), Reach::NoRoute) => (Reach::NoRoute, obstacle.reason.clone()),
            (Some(obstacle), _) => (Reach::RunsMissed, obstacle.reason.clone()),
        }
    }

    /// One receiver that works is enough.
    fn receivers<'n>(&self, names: impl IntoIterator<Item = &'n String>) -> Finding {
        let best = names.into_iter().map(|name| self.receiver(name)).max_by_key(rank);
        best.unwrap_or((Reach::NoRoute, "it has no receiver".to_owned()))
    }

    fn receiver(&self, name: &str) -> Finding {
        let key = resource_key(ResourceKind::Receiver.name(), self.namespace, name);
        let Some(stored) = self.state.resources.get(&key) else {
            return (Reach::ReceiverFails, format!("receiver {name} does not exist"));
        };
        let reach = ReceiverReach::of(self.state, stored, self.answers);
        if let Some(error) = reach.failure() {
            (Reach::ReceiverFails, format!("receiver {name}: {error}"))
        } else if self.now_us < stored.updated_at_us + CHECKED_AFTER_US {
            (Reach::Unknown, format!("receiver {name} is being checked"))
        } else if self.are_reports_full() {
            (Reach::Unknown, format!("receiver {name} is not checked: too many others fail"))
        } else if reach.last.is_none() {
            (Reach::Routed, format!("alerts go to receiver {name}, which was never tested"))
        } else {
            (Reach::Routed, format!("alerts reach receiver {name}"))
        }
    }

    /// Whether no member could report a further receiver of this namespace.
    fn are_reports_full(&self) -> bool {
        self.state.members.iter().map(|member| &member.unusable_receivers).all(|unusable| {
            let own = unusable.iter().filter(|one| one.namespace == self.namespace);
            unusable.len() >= UNUSABLE_RECEIVERS_MAX || own.count() >= UNUSABLE_PER_NAMESPACE
        })
    }
}

/// Orders findings from bad to good.
fn rank((reach, _): &Finding) -> (bool, bool) {
    (*reach == Reach::Routed, *reach == Reach::Unknown)
}
