//! A fleet in several zones, whose probers report what a test says, and a chat that gets all
//! alerts.

use std::collections::BTreeMap;

use probity_core::alerting::{outbox, words};
use probity_core::assign;
use probity_proto::v1::command::Op;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::packets::Network;
use crate::common::*;

pub(super) const NOTHING: [&str; 0] = [];
pub(super) const UP: [&str; 3] = ["local-a", "local-b", "local-c"];
pub(super) const SHOP: &str = "default/shop";

pub(super) struct Places {
    pub(super) world: World,
    /// By the start of a prober's name, and a probe or "" for all.
    outcomes: BTreeMap<(&'static str, &'static str), Reason>,
    /// The starts of the names of the probers whose runs are slow.
    pub(super) slow: Vec<&'static str>,
    /// With a network, each run sends 20 packets.
    pub(super) network: Option<Network>,
}

/// A probe with a run every 10 s, which pages after 20 s.
pub(super) fn site(name: &str, change: impl FnOnce(&mut ProbeSpec)) -> Resource {
    let target = format!("{name}.example:443");
    let Some(Spec::Probe(mut spec)) =
        probe_with(name, 10 * S, Placement::default(), &[("", &target)]).spec
    else {
        panic!("not a probe")
    };
    spec.alerts = vec![page("down", Condition::DownForUs(20 * S as u64))];
    change(&mut spec);
    resource("Probe", name, Spec::Probe(spec))
}

pub(super) fn page(name: &str, condition: Condition) -> ProbeAlert {
    ProbeAlert { name: name.to_owned(), severity: "page".to_owned(), condition: Some(condition) }
}

pub(super) fn shop() -> Vec<Resource> {
    vec![site("shop", |_| {})]
}

pub(super) fn placed(placement: Placement) -> Vec<Resource> {
    vec![site("shop", |spec| {
        spec.verdict.get_or_insert_default().quorum = if placement.count == 1 { 1 } else { 2 };
        spec.placement = Some(placement);
    })]
}

pub(super) fn once() -> Placement {
    Placement { count: 1, ..Placement::default() }
}

impl Places {
    /// A fleet in which nothing has run yet.
    pub(super) fn of(world: World, probers: &[&str], resources: Vec<Resource>) -> Places {
        let mut places =
            Places { world, outcomes: BTreeMap::new(), slow: Vec::new(), network: None };
        probers.iter().for_each(|name| places.join(name));
        let receiver = Some(receiver_spec::Receiver::Slack(Default::default()));
        let route = RouteSpec { receivers: vec!["chat".to_owned()], ..RouteSpec::default() };
        places.world.put(vec![
            resource(
                "Receiver",
                "chat",
                Spec::Receiver(ReceiverSpec { receiver, ..Default::default() }),
            ),
            resource("Route", "all", Spec::Route(route)),
        ]);
        places.world.put(resources);
        places
    }

    /// A fleet in which everything has worked for a while.
    pub(super) fn healthy(probers: &[&str], resources: Vec<Resource>) -> Places {
        let mut places = Places::of(World::new(), probers, resources);
        assert_eq!(places.run(60), NOTHING);
        places
    }

    /// `fra-1` joins the zone `fra`, and `local-a` is a prober of `up` on the host `office`.
    pub(super) fn join(&mut self, name: &str) {
        self.join_with(name, Vec::new());
    }

    pub(super) fn join_with(&mut self, name: &str, capabilities: Vec<Capability>) {
        self.greet(name, ProberHello { capabilities, ..Default::default() });
    }

    pub(super) fn greet(&mut self, name: &str, mut hello: ProberHello) {
        let labels = match name.split_once('-') {
            Some(("local", zone)) => vec![("zone", zone), ("host", "office")],
            other => vec![("zone", other.map_or(name, |(zone, _)| zone))],
        };
        for (key, value) in labels {
            hello.labels.entry(key.to_owned()).or_insert_with(|| value.to_owned());
        }
        hello.name = name.to_owned();
        self.world.spools.entry(name.to_owned()).or_insert_with(|| (name.to_owned(), 0));
        let joined = vec![ProberJoined { hello: Some(hello) }];
        self.world.apply(Op::FleetChange(FleetChange { joined, ..FleetChange::default() }));
    }

    pub(super) fn set(&mut self, probers: &'static str, probe: &'static str, reason: Reason) {
        self.outcomes.insert((probers, probe), reason);
    }

    pub(super) fn fail(&mut self, probers: &[&'static str]) {
        self.outcomes = probers.iter().map(|name| ((*name, ""), Reason::ConnectRefused)).collect();
    }

    /// Returns the heading of each alert that the chat gets.
    pub(super) fn run(&mut self, seconds: i64) -> Vec<String> {
        self.messages(seconds).concat()
    }

    /// Like `run`, with one list for each moment of sending.
    pub(super) fn messages(&mut self, seconds: i64) -> Vec<Vec<String>> {
        let mut all = Vec::from_iter((0..seconds).map(|_| self.step(S)));
        all.retain(|headings| !headings.is_empty());
        all
    }

    /// Lets time pass, and only then reports its runs and delivers the notifications.
    pub(super) fn step(&mut self, us: i64) -> Vec<String> {
        self.world.pass(us);
        self.report();
        self.deliver()
    }

    fn report(&mut self) {
        for a in Vec::from_iter(self.world.state.assignments.iter().cloned()) {
            let count = assign::end_n(&a, self.world.time_us).saturating_sub(a.next_n) as u32;
            if count == 0 || !self.world.state.probers.get(&a.prober).is_some_and(|p| p.alive) {
                continue;
            }
            let set = self.outcomes.iter().rfind(|((probers, probe), _)| {
                a.prober.starts_with(probers) && a.check.ends_with(probe)
            });
            let reason = set.map_or(Reason::Good, |(_, reason)| *reason);
            let mut row = self.world.next_row(&a.prober, a.id, a.next_n, &[(count, reason)]);
            row.outcomes[0].slower_than =
                self.slow.iter().any(|name| a.prober.starts_with(name)).into();
            if let Some(network) = &self.network {
                let slots = a.next_n..a.next_n + u64::from(count);
                row.packets = slots.map(|n| network.ping(&a, n, reason)).collect();
            }
            self.world.rows(vec![row]);
        }
    }

    fn deliver(&mut self) -> Vec<String> {
        let (state, at_us) = (&self.world.state, self.world.time_us);
        let due = Vec::from_iter(state.outbox.iter().filter(|row| outbox::due(row, at_us)));
        let episodes = due.iter().filter_map(|row| state.episodes.get(&row.episode));
        let headings = episodes.map(|episode| words::of(state, episode).heading).collect();
        let done = Vec::from_iter(due.iter().map(|row| EffectDone {
            episode: row.episode.clone(),
            receiver: row.receiver.clone(),
            revision: row.revision,
            delivered: true,
            status: 200,
            at_us,
            ..EffectDone::default()
        }));
        if !done.is_empty() {
            self.world.apply(Op::EffectsDone(EffectsDone { done }));
        }
        headings
    }
}

/// Checks that there is one heading for each of `starts`, which begins with it.
#[track_caller]
pub(super) fn assert_notified(headings: Vec<String>, starts: &[&str]) {
    let fits = headings.iter().zip(starts).all(|(heading, start)| heading.starts_with(start));
    assert!(fits && headings.len() == starts.len(), "expected {starts:?}, got {headings:#?}");
}

/// The headings that wake a person.
pub(super) fn pages(mut headings: Vec<String>) -> Vec<String> {
    headings.retain(|heading| heading.starts_with("FIRING"));
    headings
}
