//! A world with probes that can be broken, and receivers that record their messages.

use std::collections::{BTreeMap, BTreeSet};

use probity_core::alerting::{incidents, outbox};
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result as Answer;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

pub(crate) struct OnCall {
    pub(crate) world: World,
    /// The checks whose runs fail.
    pub(crate) broken: BTreeSet<String>,
    /// Whether the receivers answer with 503.
    pub(crate) is_unreachable: bool,
}

pub(crate) fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

pub(crate) fn labels(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

/// A probe of a team that pages after `down_for` seconds.
pub(crate) fn watched(name: &str, team: &str, down_for: i64, depends_on: &[&str]) -> Resource {
    let (namespace, name) = name.split_once('/').unwrap_or(("default", name));
    let mut probe = probe(name, S);
    if let Some(Spec::Probe(spec)) = &mut probe.spec {
        let condition = Some(probe_alert::Condition::DownForUs((down_for * S) as u64));
        let (name, severity) = ("down".to_owned(), "page".to_owned());
        spec.alerts = vec![ProbeAlert { name, severity, condition }];
        spec.depends_on = names(depends_on);
    }
    Resource { namespace: namespace.to_owned(), labels: labels(&[("team", team)]), ..probe }
}

/// The SLO `shop` of a probe. Its alert `burn` fires after about 9 s of an outage, and ends about
/// 50 s after it.
pub(crate) fn burning(probe: &str, severity: &str) -> Vec<Resource> {
    let rule = BurnRateRule { severity_text: severity.to_owned(), ..paging_rule("burn", 40 * S) };
    let policy = BurnRatePolicySpec { rules: vec![rule], ..BurnRatePolicySpec::default() };
    let mut slo = slo("shop", probe, 0);
    if let Some(Spec::Slo(spec)) = &mut slo.spec {
        spec.policy = "quick".to_owned();
    }
    vec![resource("BurnRatePolicy", "quick", Spec::BurnRatePolicy(policy)), slo]
}

pub(crate) fn to(receivers: &[&str]) -> RouteSpec {
    RouteSpec { receivers: names(receivers), ..RouteSpec::default() }
}

impl OnCall {
    pub(crate) fn new(route: RouteSpec, resources: Vec<Resource>) -> OnCall {
        OnCall::in_world(World::new(), route, resources)
    }

    pub(crate) fn in_world(mut world: World, route: RouteSpec, resources: Vec<Resource>) -> OnCall {
        world.join("p0", "a");
        let receivers = [
            ("pager", Receiver::Pagerduty(PagerDutyReceiver::default())),
            ("second", Receiver::Pagerduty(PagerDutyReceiver::default())),
            ("chat", Receiver::Slack(SlackReceiver::default())),
            ("hook", Receiver::Webhook(WebhookReceiver::default())),
            ("am", Receiver::Alertmanager(AlertmanagerReceiver::default())),
        ];
        let receivers = receivers.map(|(name, receiver)| {
            let spec = ReceiverSpec { receiver: Some(receiver), ..ReceiverSpec::default() };
            resource("Receiver", name, Spec::Receiver(spec))
        });
        let route = resource("Route", "all", Spec::Route(route));
        world.put([resources, receivers.into(), vec![route]].concat());
        let mut on_call = OnCall { world, broken: BTreeSet::new(), is_unreachable: false };
        on_call.run(60);
        on_call
    }

    pub(crate) fn break_(&mut self, probes: &[&str]) {
        let check = |probe: &&str| match probe.contains('/') {
            true => (*probe).to_owned(),
            false => format!("default/{probe}"),
        };
        self.broken = probes.iter().map(check).collect();
    }

    /// Lets seconds pass. Returns the accepted messages, such as `pager firing cart,web`.
    pub(crate) fn run(&mut self, seconds: i64) -> Vec<String> {
        let mut messages = Vec::new();
        for _ in 0..seconds {
            self.world.pass(S);
            let checks = self.world.state.checks.iter().map(|check| check.check.clone());
            for check in checks.collect::<Vec<_>>() {
                let is_broken = self.broken.contains(&check);
                let reason = if is_broken { Reason::ConnectRefused } else { Reason::Good };
                self.world.report(&check, "p0", reason);
            }
            messages.extend(self.deliver());
        }
        messages
    }

    /// Acts as the leader: the due rows of a group are one message.
    fn deliver(&mut self) -> Vec<String> {
        let (state, now, delivered) = (&self.world.state, self.world.time_us, !self.is_unreachable);
        let mut messages: BTreeMap<_, Vec<&str>> = BTreeMap::new();
        let mut done = Vec::new();
        for row in state.outbox.iter().filter(|row| outbox::due(row, now)) {
            let episode = state.episodes.get(&row.episode).expect("an episode");
            let event = match row.notice() {
                _ if row.resolved => "resolved",
                Notice::State if row.escalated_after_us != 0 => "escalated",
                Notice::State => "firing",
                Notice::Reminder => "reminder",
                Notice::Acknowledged => "acknowledged",
                Notice::Unacknowledged => "unacknowledged",
            };
            let key = if row.group == 0 { episode.number } else { row.group };
            let source = episode.slo.trim_start_matches("probe:");
            messages.entry((&row.receiver, key, event)).or_default().push(source);
            done.push(EffectDone {
                episode: row.episode.clone(),
                receiver: row.receiver.clone(),
                revision: row.revision,
                delivered,
                status: if delivered { 202 } else { 503 },
                at_us: now,
                next_at_us: if delivered { 0 } else { now + S },
                ..EffectDone::default()
            });
        }
        let messages = messages.into_iter().filter(|_| delivered);
        let messages =
            messages.map(|((to, _, event), of)| format!("{to} {event} {}", of.join(",")));
        let messages = messages.collect();
        if !done.is_empty() {
            self.world.apply(Op::EffectsDone(EffectsDone { done }));
        }
        messages
    }

    /// The sources of each incident, the leading one first, such as `db,web acknowledged`.
    pub(crate) fn incidents(&self) -> Vec<String> {
        let describe = |incident: &incidents::Incident<'_>| {
            let sources = incident.episodes().iter().map(|e| e.slo.trim_start_matches("probe:"));
            let sources = sources.collect::<Vec<_>>().join(",");
            match (incident.resolved_at_us(), incident.acknowledgement()) {
                (Some(_), _) => format!("{sources} resolved"),
                (None, Some(_)) => format!("{sources} acknowledged"),
                (None, None) => sources,
            }
        };
        incidents::all(&self.world.state).values().map(describe).collect()
    }

    pub(crate) fn acknowledge(&mut self, namespace: &str, incident: u64, undo: bool) -> Answer {
        let namespace = namespace.to_owned();
        let op = Acknowledge { namespace, incident, undo, ..Acknowledge::default() };
        self.world.apply(Op::Acknowledge(op))
    }

    /// A person acknowledges `key` in a receiver.
    pub(crate) fn acknowledge_in(&mut self, receiver: &str, key: &str) {
        let event = ReceiverEvent {
            namespace: "default".to_owned(),
            receiver: receiver.to_owned(),
            episode: key.to_owned(),
            kind: ReceiverEventKind::Acknowledged as i32,
            at_us: self.world.time_us,
        };
        let answer = self.world.apply(Op::ReceiverEvent(event));
        assert!(matches!(answer, Answer::Applied(_)), "{answer:?}");
    }
}
