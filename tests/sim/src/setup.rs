//! The start of a simulation and its workload: hosts, the first resources, probes that come and go,
//! and game days.

use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::bad_link::LinkEvent;
use crate::client::{Ask, Client, holder};
use crate::clock::HostClock;
use crate::disk::Disk;
use crate::engine::Journal;
use crate::inventory::{PROBE, discovery};
use crate::member::Member;
use crate::plan::Fault;
use crate::prober::Prober;
use crate::rng::Rng;
use crate::world::{Event, World};

const SECOND_US: u64 = 1_000_000;
/// No fault is injected before this time, so that the group can form and get its first resources.
pub(crate) const QUIET_US: u64 = 3 * SECOND_US;
/// The length of the maintenance of a trial.
pub(crate) const TRIAL_WINDOW_S: u64 = 20;
/// The name and the schedule of the push check of a trial.
pub(crate) const JOB_PROBE: &str = "job";
pub(crate) const JOB_EVERY_S: u64 = 12;
pub(crate) const JOB_GRACE_S: u64 = 3;
/// The name of the route that groups, reminds and escalates.
pub(crate) const TIMED_ROUTE: &str = "timed";
/// The receiver that this route notifies first.
pub(crate) const FIRST_LINE: &str = "chat";
/// The receiver that this route escalates to.
pub(crate) const SECOND_LINE: &str = "second-line";
pub(crate) const ESCALATE_AFTER_US: u64 = 2 * SECOND_US;
pub(crate) const REPEAT_EVERY_US: u64 = 2 * SECOND_US;

impl World {
    pub(crate) fn set_up(&mut self) {
        let script = self.bad_day.as_ref().map(|day| day.script.clone());
        for m in 0..self.plan.hosts() {
            let mut clock = self.clock();
            clock.wall_offset_us += script.as_ref().map_or(0, |script| script.clock_error_us());
            self.members.push(Member::new(m, clock, &self.plan));
            self.checks.add_member();
            self.start_member(m);
        }
        for p in 0..self.plan.probers {
            let clock = self.clock();
            self.probers.push(Prober {
                name: format!("p{p}"),
                disk: Disk::default(),
                clock,
                journal: Journal::default(),
                life: 0,
                process: None,
                off_since: None,
                off_us: 0,
                starts: 0,
                wiped: 0,
                skipped_max: 0,
                is_sick: false,
                has_secret: true,
                uplink_bytes_per_s: None,
            });
            self.start_prober(p);
        }
        for c in 0..self.plan.clients {
            self.clients.push(Client::default());
            self.at(if c == 0 { 1_500_000 } else { QUIET_US }, Event::ClientTurn { c });
        }
        let members = (0..self.plan.members).map(|m| self.members[m].record(m)).collect();
        let init = InitCluster {
            cluster_id: "sim".to_owned(),
            cluster_name: "sim".to_owned(),
            version: self.plan.first_build(),
            members,
        };
        self.clients[0].script.push_back(Ask::Init(init));
        if let Some(script) = &script {
            return self.begin_bad_day(script);
        }
        if self.wide.is_some() {
            return self.begin_wide();
        }
        let mut first = base();
        if self.plan.has(Fault::Inventory) {
            first.extend([found(&mut self.rng.clients), slo_of(PROBE)]);
        }
        if self.plan.has_timed_route {
            first.extend(timed_route());
        }
        self.clients[0].script.push_back(Ask::Put(first));
        self.at(QUIET_US, Event::Nemesis);
        if self.bad_link.is_some() {
            self.at(QUIET_US, Event::Link(LinkEvent::Change));
        }
        self.at(self.plan.chaos_us, Event::Progress);
    }

    fn clock(&mut self) -> HostClock {
        let drift = self.rng.hosts.between(0, 2 * self.plan.max_drift_ppm) as i64
            - self.plan.max_drift_ppm as i64;
        // Most hosts have correct clocks, because the cluster accepts no change while the wall
        // clocks of a quorum differ.
        let is_wrong = self.plan.has(Fault::ClockJump) && self.rng.hosts.percent(15);
        let offset_abs = if is_wrong {
            self.rng.hosts.skewed(1_000, 60 * SECOND_US) as i64
        } else {
            self.rng.hosts.skewed(1_000, 300_000) as i64
        };
        let offset = if self.rng.hosts.percent(50) { offset_abs } else { -offset_abs };
        HostClock::new(drift, offset, self.rng.hosts.below(1_000 * SECOND_US))
    }
}

pub(crate) fn resource(kind: &str, name: &str, spec: Spec) -> Resource {
    Resource {
        kind: kind.to_owned(),
        namespace: "default".to_owned(),
        name: name.to_owned(),
        document_json: format!("{spec:?}"),
        spec: Some(spec),
        ..Resource::default()
    }
}

pub(crate) fn probe_of(name: &str, interval_us: u64, count: u32, targets: u64) -> Resource {
    let tcp = TcpCheck { address: "$(target.address)".to_owned(), ..TcpCheck::default() };
    let target = |i: u64| Target {
        key: if targets == 1 { String::new() } else { format!("t{i}") },
        address: format!("10.0.0.{i}:1"),
        ..Target::default()
    };
    let spec = ProbeSpec {
        interval_us,
        timeout_us: interval_us.min(SECOND_US),
        targets: (0..targets).map(target).collect(),
        kind: Some(CheckKind { kind: Some(Kind::Tcp(tcp)) }),
        placement: Some(Placement { count, ..Placement::default() }),
        verdict: Some(VerdictRule { quorum: 2, down_after: 2, recover_after: 2 }),
        alerts: vec![ProbeAlert {
            name: "down".to_owned(),
            severity: "page".to_owned(),
            condition: Some(probe_alert::Condition::DownForUs(2 * SECOND_US)),
        }],
        ..ProbeSpec::default()
    };
    resource("Probe", name, Spec::Probe(spec))
}

/// Returns a random version of one of the probes that operators create, change and delete during a
/// simulation.
pub(crate) fn probe(rng: &mut Rng) -> Resource {
    let name = format!("p{}", rng.below(3));
    let interval = *rng.pick(&[500_000, SECOND_US, 2 * SECOND_US]);
    probe_of(&name, interval, rng.below(3) as u32, rng.between(1, 2))
}

/// Returns a random maintenance that begins at once and lasts a few seconds.
pub(crate) fn maintenance(rng: &mut Rng) -> Resource {
    let name = format!("m{}", rng.below(3));
    let selected = *rng.pick(&["steady", "p0", "p1", PROBE, "*"]);
    let spec = MaintenanceSpec {
        names: vec![selected.to_owned()],
        duration_us: rng.skewed(SECOND_US, 5 * SECOND_US),
        suppress_notifications: rng.percent(50),
        exclude_budget: rng.percent(50),
        pause_probing: rng.percent(50),
        ..MaintenanceSpec::default()
    };
    resource("Maintenance", &name, Spec::Maintenance(spec))
}

/// Returns the probe named "found", which discovers its targets from the simulated inventory. Its
/// checks run every 1 s or every 2 s, chosen at random.
pub(crate) fn found(rng: &mut Rng) -> Resource {
    let interval = *rng.pick(&[SECOND_US, 2 * SECOND_US]);
    let mut probe = probe_of(PROBE, interval, 1, 0);
    if let Some(Spec::Probe(spec)) = &mut probe.spec {
        spec.discovery = Some(Box::new(discovery()));
    }
    probe.document_json = format!("{:?}", probe.spec);
    probe
}

/// An SLO with the same name as its probe.
pub(crate) fn slo_of(probe: &str) -> Resource {
    let slo = SloSpec {
        service: "shop".to_owned(),
        probe: probe.to_owned(),
        window_us: 24 * 3_600 * SECOND_US,
        target_ppm: 900_000,
        policy: "short".to_owned(),
        ..SloSpec::default()
    };
    resource("SLO", probe, Spec::Slo(slo))
}

/// A push check with an alert.
pub(crate) fn job() -> Resource {
    let (every_us, grace_us) = (JOB_EVERY_S * SECOND_US, JOB_GRACE_S * SECOND_US);
    let mut job = probe_of(JOB_PROBE, every_us, 0, 1);
    if let Some(Spec::Probe(spec)) = &mut job.spec {
        let push = PushCheck { every_us, grace_us, ..PushCheck::default() };
        spec.kind = Some(CheckKind { kind: Some(Kind::Push(push)) });
        spec.verdict = Some(VerdictRule { quorum: 1, down_after: 1, recover_after: 1 });
    }
    job
}

/// A maintenance of everything, and a policy whose alerts outlast it.
pub(crate) fn long_maintenance() -> Vec<Resource> {
    let spec = MaintenanceSpec {
        names: vec!["*".to_owned()],
        duration_us: TRIAL_WINDOW_S * SECOND_US,
        suppress_notifications: true,
        ..MaintenanceSpec::default()
    };
    vec![resource("Maintenance", "long", Spec::Maintenance(spec)), policy(30, TRIAL_WINDOW_S)]
}

/// The policy of all SLOs, with windows of these lengths.
pub(crate) fn policy(long_s: u64, short_s: u64) -> Resource {
    let rule = BurnRateRule {
        name: "fast".to_owned(),
        severity_text: "page".to_owned(),
        burn_rate_milli: 2_000,
        long_us: long_s * SECOND_US,
        short_us: short_s * SECOND_US,
        ..BurnRateRule::default()
    };
    let policy = BurnRatePolicySpec {
        rules: vec![rule],
        evidence: Some(Evidence { bad_runs: 2, probers: 1 }),
        ..BurnRatePolicySpec::default()
    };
    resource("BurnRatePolicy", "short", Spec::BurnRatePolicy(policy))
}

/// The resources of every simulation: a probe with an SLO, a policy with short windows, and a
/// pager.
pub(crate) fn base() -> Vec<Resource> {
    let route = RouteSpec { receivers: vec!["pager".to_owned()], ..RouteSpec::default() };
    vec![
        policy(10, 3),
        holder("pager", "pager"),
        resource("Route", "all", Spec::Route(route)),
        probe_of("steady", SECOND_US, 0, 1),
        slo_of("steady"),
    ]
}

/// A route that groups, reminds and escalates, and its receivers.
fn timed_route() -> [Resource; 3] {
    let receiver = |name: &str, receiver| {
        let spec = ReceiverSpec { receiver: Some(receiver), ..ReceiverSpec::default() };
        resource("Receiver", name, Spec::Receiver(spec))
    };
    let step = Escalation { after_us: ESCALATE_AFTER_US, receivers: vec![SECOND_LINE.to_owned()] };
    let route = RouteSpec {
        receivers: vec![FIRST_LINE.to_owned()],
        group_by: vec!["namespace".to_owned()],
        group_wait_us: SECOND_US / 2,
        repeat_every_us: REPEAT_EVERY_US,
        escalate: vec![step],
        ..RouteSpec::default()
    };
    [
        receiver(FIRST_LINE, Receiver::Slack(SlackReceiver::default())),
        receiver(SECOND_LINE, Receiver::Pagerduty(PagerDutyReceiver::default())),
        resource("Route", TIMED_ROUTE, Spec::Route(route)),
    ]
}

/// A fault that lets all runs of one prober fail.
pub(crate) fn reset(fault_id: String, prober: u64) -> PlannedFault {
    let params = [("proxy".to_owned(), "shop".to_owned())].into();
    let spec = Some(FaultSpec { kind: "proxy.reset".to_owned(), params, undo: 0 });
    PlannedFault { fault_id, prober: format!("p{prober}"), spec }
}

/// The expectations that the probe `steady` stays up, and that its alert does not fire.
pub(crate) fn no_harm() -> Vec<Expectation> {
    let (probe, alert) = ("steady".to_owned(), "steady/down".to_owned());
    let up = VerdictExpectation { probe, verdict: Verdict::Up as i32, ..Default::default() };
    let quiet = AlertExpectation { alert, never: true, ..Default::default() };
    let both = [expectation::Expect::Verdict(up), expectation::Expect::Alert(quiet)];
    both.map(|expect| Expectation { expect: Some(expect), step: String::new() }).into()
}

/// A game day with one or two steps. Each step has one fault on one prober.
pub(crate) fn game_day(rng: &mut Rng, client: usize, probers: usize) -> GameDayPlan {
    let steps = (0..rng.between(1, 2))
        .map(|step| PlannedStep {
            name: format!("step{step}"),
            after_us: rng.below(2 * SECOND_US),
            hold_us: rng.skewed(SECOND_US, 8 * SECOND_US),
            faults: vec![reset(format!("{step}/f"), rng.below(probers as u64))],
            ..PlannedStep::default()
        })
        .collect();
    GameDayPlan {
        namespace: "default".to_owned(),
        scenario: format!("day{client}"),
        max_duration_us: 20 * SECOND_US,
        steps,
        expect: if client == 1 { no_harm() } else { Vec::new() },
        ..GameDayPlan::default()
    }
}
