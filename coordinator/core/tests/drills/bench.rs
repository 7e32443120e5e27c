//! A cluster whose probers run their desired sets, copies included.

use probity_core::desired::desired_set;
use probity_proto::drill_mode::CAPABILITY;
use probity_proto::slots::Schedule;
use probity_proto::v1::command::Op;
use probity_proto::v1::drill_finding::Outcome;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

pub(super) struct Bench {
    pub(super) world: World,
    /// The probers that report.
    pub(super) probers: Vec<&'static str>,
    /// How the real target fails.
    pub(super) real: DrillMode,
    /// Only the probers whose names begin with this meet the real failure.
    pub(super) zone: &'static str,
    pub(super) runs_copies: bool,
}

/// An HTTP probe that runs every 10 s, and reads no body.
pub(super) fn web(conditions: &[(&str, probe_alert::Condition)]) -> Resource {
    let Some(Spec::Probe(mut spec)) = probe("web", 10 * S).spec else { unreachable!() };
    let (url, method) = ("http://127.0.0.1:1/".to_owned(), "GET".to_owned());
    let http = check_kind::Kind::Http(HttpCheck { url, method, ..HttpCheck::default() });
    spec.kind = Some(CheckKind { kind: Some(http) });
    for (n, (severity, condition)) in conditions.iter().enumerate() {
        let (name, severity) = (format!("rule{n}"), (*severity).to_owned());
        spec.alerts.push(ProbeAlert { name, severity, condition: Some(*condition) });
    }
    resource("Probe", "web", Spec::Probe(spec))
}

pub(super) fn down_for(seconds: i64) -> Resource {
    web(&[("page", probe_alert::Condition::DownForUs((seconds * S) as u64))])
}

pub(super) fn objective(target_ppm: u32, max_duration_us: u64) -> Resource {
    let Some(Spec::Slo(spec)) = slo("shop", "web", max_duration_us).spec else { unreachable!() };
    resource("SLO", "shop", Spec::Slo(SloSpec { target_ppm, ..spec }))
}

impl Bench {
    /// Three probers in three zones, and a route to the receiver `pager`.
    pub(super) fn new(resources: Vec<Resource>) -> Bench {
        Bench::with_probers(resources, &["a", "b", "c"])
    }

    pub(super) fn with_probers(mut resources: Vec<Resource>, probers: &[&'static str]) -> Bench {
        let receiver = Some(receiver_spec::Receiver::Webhook(WebhookReceiver::default()));
        let receiver = Spec::Receiver(ReceiverSpec { receiver, ..ReceiverSpec::default() });
        let route = RouteSpec { receivers: vec!["pager".to_owned()], ..RouteSpec::default() };
        resources.push(resource("Receiver", "pager", receiver.clone()));
        resources.push(resource("Receiver", "chat", receiver));
        resources.push(resource("Route", "all", Spec::Route(route)));
        let mut bench = Bench {
            world: World::new(),
            probers: Vec::new(),
            real: DrillMode::None,
            zone: "",
            runs_copies: true,
        };
        probers.iter().for_each(|name| bench.join(name));
        bench.world.put(resources);
        bench.run(70);
        bench
    }

    /// Adds a prober. The first letter of its name is its zone.
    pub(super) fn join(&mut self, name: &'static str) {
        self.world.join(name, &name[..1]);
        let able = [CAPABILITY, probity_proto::packets::CAPABILITY].map(|name| Capability {
            name: name.into(),
            available: true,
            ..Default::default()
        });
        self.world.state.probers.get_mut(name).expect("joined").capabilities.extend(able);
        self.probers.push(name);
    }

    pub(super) fn run(&mut self, seconds: i64) {
        for _ in 0..seconds {
            self.world.pass(S);
            let mut rows = Vec::new();
            for prober in self.probers.clone() {
                let (assignments, _) = desired_set(&self.world.state, prober, 0);
                rows.extend(assignments.iter().filter_map(|a| self.row(prober, a)));
            }
            self.world.rows(rows);
        }
    }

    /// Reports the slot that was due in the last second.
    fn row(&mut self, prober: &str, a: &AssignmentSpec) -> Option<ReportRow> {
        let (now, schedule) =
            (self.world.time_us, Schedule { interval_us: a.interval_us, phase_us: a.phase_us });
        let n = schedule.first_at_or_after((now - S).max(a.from_us));
        if schedule.due(n) >= now || a.until_us != 0 && schedule.due(n) >= a.until_us {
            return None;
        }
        let mode = a.spec.as_ref()?.drill_mode();
        if mode != DrillMode::None && !self.runs_copies {
            return None;
        }
        let is_real = matches!(mode, DrillMode::None | DrillMode::Baseline);
        let mode = if is_real && prober.starts_with(self.zone) { self.real } else { mode };
        let fails = matches!(mode, DrillMode::Refused | DrillMode::Hangs | DrillMode::DnsFailure)
            || mode == DrillMode::PartialErrors && n.is_multiple_of(5);
        let reason = if fails { Reason::ConnectRefused } else { Reason::Good };
        let mut row = self.world.next_row(prober, a.id, n, &[(1, reason)]);
        if is_real && mode == DrillMode::PartialErrors && n.is_multiple_of(3) {
            let repeats = Some(Repeats { good: 16, failed: 4 });
            row.look = Some(Box::new(SecondLook { n, repeats, ..SecondLook::default() }));
        }
        if mode == DrillMode::Slow {
            row.outcomes[0].slower_than = a.thresholds_us.len() as u32;
        }
        Some(row)
    }

    pub(super) fn start(&mut self, quick: bool, delivery: DrillDelivery, every_us: u64) {
        let options = DrillOptions {
            quick,
            delivery: delivery as i32,
            receiver: "chat".into(),
            ..Default::default()
        };
        let (namespace, probes, options) = ("default".to_owned(), Vec::new(), Some(options));
        let start = Op::StartDrill(StartDrill { namespace, probes, options, every_us });
        let result = self.world.apply(start);
        assert!(matches!(result, command_result::Result::Applied(_)), "{result:?}");
    }

    /// Runs until `is_done` holds, and returns the seconds that this took.
    pub(super) fn until(&mut self, is_done: impl Fn(&Bench) -> bool) -> i64 {
        for seconds in 0..4_000 {
            if is_done(self) {
                return seconds;
            }
            self.run(1);
        }
        panic!("not done: {:?}", self.world.state.drills.get("default/web"));
    }

    pub(super) fn finish(&mut self) -> GameDayResult {
        self.until(|bench| bench.record().ended_at_us != 0);
        probity_core::drills::result(self.record())
    }

    pub(super) fn drill(&mut self, quick: bool) -> GameDayResult {
        self.start(quick, DrillDelivery::None, 0);
        self.finish()
    }

    pub(super) fn record(&self) -> &DrillRecord {
        self.world.state.drills.get("default/web").expect("a drill")
    }

    pub(super) fn finding(&self, name: &str) -> &DrillFinding {
        let mut all = self.record().findings.iter();
        all.find(|finding| probity_core::drills::mode_name(finding) == name).expect(name)
    }

    /// The gap of a mode, or `None` if it pages.
    pub(super) fn gap(&self, name: &str) -> Option<DrillGap> {
        match &self.finding(name).outcome {
            Some(Outcome::Gap(gap)) => DrillGap::try_from(*gap).ok(),
            Some(Outcome::Paged(_)) => None,
            other => panic!("{name}: {other:?}"),
        }
    }

    /// Answers the due notifications of drills, and returns them.
    pub(super) fn answer(&mut self, delivered: bool) -> Vec<OutboxRecord> {
        let due = probity_core::drills::notices::due(&self.world.state, self.world.time_us);
        let rows: Vec<OutboxRecord> = due.into_iter().map(|(row, _)| row.clone()).collect();
        let done =
            rows.iter().cloned().map(|OutboxRecord { episode, receiver, revision, .. }| {
                EffectDone { episode, receiver, revision, delivered, ..EffectDone::default() }
            });
        self.world.apply(Op::EffectsDone(EffectsDone { done: done.collect() }));
        rows
    }
}
