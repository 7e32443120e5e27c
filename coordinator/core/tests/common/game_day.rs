//! Plays the probers and the receivers of a game day, second by second.

use probity_proto::v1::expectation::Expect;

use super::*;

pub const PROBERS: [&str; 2] = ["p0", "p1"];

/// The reason of a game day that went as planned, but whose scenario names no probe or alert.
pub const NOTHING_MEASURED: &str = "nothing was measured: name a probe in steadyState or expect";

/// The probes `shop` and `cart` run each second, and page after 3 s. The fault of a step breaks the
/// probe that its proxy is named after. The host `injector` runs no probe, and refuses faults on
/// the proxy `forbidden`.
pub struct Stage {
    pub world: World,
    /// A probe that fails without a fault.
    pub broken: Option<&'static str>,
    pub has_traffic: bool,
    pub probers_report: bool,
    pub receiver_works: bool,
    /// A receiver that answers with 400.
    pub refusing: Option<&'static str>,
}

pub fn alerting_probe(name: &str, interval_us: i64, down_after: u32) -> Resource {
    let selector = Selector { match_labels: [("zone".to_owned(), "a".to_owned())].into() };
    let placement = Placement { selector: Some(selector), ..Placement::default() };
    let mut probe = probe_with(name, interval_us, placement, &[("", "127.0.0.1:1")]);
    let Some(Spec::Probe(spec)) = &mut probe.spec else { unreachable!() };
    spec.verdict = Some(VerdictRule { quorum: 2, down_after, recover_after: 2 });
    let condition = Some(probe_alert::Condition::DownForUs(3 * S as u64));
    spec.alerts.push(ProbeAlert {
        name: "down".to_owned(),
        severity: "page".to_owned(),
        condition,
    });
    probe.document_json = format!("{:?}", probe.spec);
    probe
}

impl Stage {
    pub fn new() -> Stage {
        let mut world = World::new();
        PROBERS.iter().for_each(|prober| world.join(prober, "a"));
        world.join("injector", "b");
        let route = RouteSpec { receivers: vec!["pager".to_owned()], ..RouteSpec::default() };
        world.put(vec![
            alerting_probe("shop", S, 2),
            alerting_probe("cart", S, 2),
            resource("Receiver", "pager", Spec::Receiver(ReceiverSpec::default())),
            resource("Route", "all", Spec::Route(route)),
        ]);
        let mut stage = Stage {
            world,
            broken: None,
            probers_report: true,
            receiver_works: true,
            refusing: None,
            has_traffic: true,
        };
        stage.play(5);
        stage
    }

    pub fn start(&mut self, plan: GameDayPlan) -> command_result::Result {
        let start = StartGameDay { plan: Some(plan), ..StartGameDay::default() };
        let result = self.world.apply(Op::StartGameDay(start));
        self.follow_orders();
        result
    }

    pub fn day(&self) -> GameDayRecord {
        self.world.state.game_days.iter().max_by_key(|d| d.started_at_us).expect("one").clone()
    }

    pub fn finish(&mut self) -> GameDayRecord {
        for _ in 0..400 {
            if self.day().phase() == GameDayPhase::Ended {
                return self.day();
            }
            self.play(1);
        }
        panic!("the game day does not end: {:?}", self.day());
    }

    pub fn run(&mut self, plan: GameDayPlan) -> GameDayRecord {
        self.start(plan);
        self.finish()
    }

    /// Like `run`, while `shop` fails for the first seconds, even after an undo.
    pub fn run_with_outage(&mut self, plan: GameDayPlan, seconds: u32) -> GameDayRecord {
        self.start(plan);
        self.broken = Some("shop");
        self.play(seconds);
        self.broken = None;
        self.finish()
    }

    pub fn play(&mut self, seconds: u32) {
        for _ in 0..seconds {
            self.world.pass(S);
            for (probe, prober) in ["shop", "cart"].iter().flat_map(|p| PROBERS.map(|by| (*p, by)))
            {
                let check = format!("default/{probe}");
                let is_bad = self.broken == Some(probe) || self.active().iter().any(|p| p == probe);
                if self.probers_report && self.world.open(&check, prober).is_some() {
                    let reason = if is_bad { Reason::ConnectRefused } else { Reason::Good };
                    self.world.report(&check, prober, reason);
                }
            }
            self.deliver();
            self.follow_orders();
        }
    }

    /// The proxies of the faults that are in force.
    pub fn active(&self) -> Vec<String> {
        let active = self.world.state.faults.iter().filter(|f| f.state() == FaultState::Seen);
        active.map(|f| f.spec.as_ref().expect("a spec").params["proxy"].clone()).collect()
    }

    pub fn follow_orders(&mut self) {
        let has_traffic = self.has_traffic;
        let next = |fault: &FaultRecord| match (fault.wanted, fault.state()) {
            _ if fault.prober != "injector" => None,
            (true, _) if fault.id.ends_with("/forbidden") => {
                Some((fault.id.clone(), FaultState::Refused))
            }
            (true, FaultState::Wanted) => Some((fault.id.clone(), FaultState::Active)),
            (true, FaultState::Active) if has_traffic => Some((fault.id.clone(), FaultState::Seen)),
            (false, _) if fault.ended_at_us == 0 => Some((fault.id.clone(), FaultState::Undone)),
            _ => None,
        };
        loop {
            let Some((fault_id, state)) = self.world.state.faults.iter().find_map(next) else {
                break;
            };
            let (state, at_us) = (state as i32, self.world.time_us);
            let report = Some(FaultReport { fault_id, state, at_us, ..FaultReport::default() });
            let reports = vec![ProberFaultReport { prober: "injector".to_owned(), report }];
            self.world.apply(Op::FaultReports(FaultReports { reports }));
        }
    }

    pub fn deliver(&mut self) {
        let at_us = self.world.time_us;
        let answer = |row: &OutboxRecord| EffectDone {
            episode: row.episode.clone(),
            receiver: row.receiver.clone(),
            revision: row.revision,
            delivered: self.refusing != Some(&row.receiver),
            error: String::from_iter((self.refusing == Some(&row.receiver)).then_some("400")),
            status: 200,
            at_us,
            ..EffectDone::default()
        };
        let is_due = |row: &&OutboxRecord| probity_core::alerting::outbox::due(row, at_us);
        let due = self.world.state.outbox.iter().filter(|row| self.receiver_works && is_due(row));
        let done = due.map(answer).collect();
        self.world.apply(Op::EffectsDone(EffectsDone { done }));
    }
}

pub fn step(name: &str, proxy: &str, hold_s: u64) -> PlannedStep {
    let params = [("proxy".to_owned(), proxy.to_owned())].into();
    let spec = Some(FaultSpec { kind: "proxy.reset".to_owned(), params, undo: 0 });
    let fault_id = format!("{name}/{proxy}");
    let faults = vec![PlannedFault { fault_id, prober: "injector".to_owned(), spec }];
    PlannedStep { name: name.to_owned(), hold_us: hold_s * S as u64, faults, ..Default::default() }
}

pub fn plan(steps: Vec<PlannedStep>, expect: Vec<Expect>) -> GameDayPlan {
    let of_each_step = |expect| Expectation { expect: Some(expect), step: String::new() };
    GameDayPlan {
        namespace: "default".to_owned(),
        scenario: "outage".to_owned(),
        max_duration_us: 120 * S as u64,
        steps,
        expect: expect.into_iter().map(of_each_step).collect(),
        ..GameDayPlan::default()
    }
}

pub fn stays_up(probe: &str) -> Expect {
    let (probe, verdict) = (probe.to_owned(), Verdict::Up as i32);
    Expect::Verdict(VerdictExpectation { probe, verdict, ..Default::default() })
}

pub fn goes_down(probe: &str, recovers_within_us: i64) -> Expect {
    Expect::Verdict(VerdictExpectation {
        probe: probe.to_owned(),
        verdict: Verdict::Down as i32,
        within_us: 5 * S as u64,
        recovers_within_us: recovers_within_us as u64,
        ..Default::default()
    })
}

pub const UNGUARDED: &str = "other pages do not stop it: add {page: unexpected} to abortIf";

pub fn pages(alert: &str) -> Expect {
    let (alert, fires_within_us) = (alert.to_owned(), 15 * S as u64);
    Expect::Alert(AlertExpectation { alert, fires_within_us, ..Default::default() })
}

pub fn never(alert: &str) -> Expect {
    Expect::Alert(AlertExpectation { alert: alert.to_owned(), never: true, ..Default::default() })
}

pub fn has_verdict(probe: &str, verdict: Verdict) -> Condition {
    Condition { probe: probe.to_owned(), verdict: verdict as i32, ..Condition::default() }
}

#[track_caller]
pub fn assert_result(day: &GameDayRecord, result: GameDayResult, reason: &str) {
    assert_eq!((day.result(), &*day.result_reason), (result, reason), "{:#?}", day.measured);
}
