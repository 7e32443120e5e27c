//! Tests the status against runs that are applied to a real state.

use probity_api::why::{AlertStep, Row, Why};
use probity_api::{self as wire, Health, HealthReason, HealthState, Object};
use probity_core::{COMMAND_VERSION, State, apply, assign, next_deadline};
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::{Assessor, describe, of_service, rank};
use crate::alerting::alerts;
use crate::probe::checks;
use crate::probe::checks::ProbeSum;
use crate::probe::evaluation;
use crate::read::convert::timestamp;

const INTERVAL_US: i64 = 10_000_000;

/// A probe `shop` with `downFor: 20s`, and one prober in each zone.
struct Lab {
    state: State,
    index: u64,
    time_us: i64,
    probe: Resource,
}

impl Lab {
    fn new(zones: &[&str], targets: &[&str]) -> Lab {
        let target = |key: &&str| Target {
            key: (*key).to_owned(),
            address: "shop.test:80".to_owned(),
            ..Target::default()
        };
        let tcp = TcpCheck { address: "$(target.address)".to_owned(), ..TcpCheck::default() };
        let spec = ProbeSpec {
            interval_us: INTERVAL_US as u64,
            timeout_us: 1_000_000,
            targets: targets.iter().map(target).collect(),
            kind: Some(CheckKind { kind: Some(check_kind::Kind::Tcp(tcp)) }),
            verdict: Some(VerdictRule { quorum: 2, down_after: 2, recover_after: 2 }),
            alerts: vec![ProbeAlert {
                name: "down".to_owned(),
                severity: "page".to_owned(),
                condition: Some(probe_alert::Condition::DownForUs(20_000_000)),
            }],
            ..ProbeSpec::default()
        };
        let probe = resource("Probe", Spec::Probe(spec));
        let mut lab = Lab { state: State::new(), index: 0, time_us: 1_780_000_000_000_000, probe };
        let cluster_id = "c".to_owned();
        let init = InitCluster { cluster_id, version: COMMAND_VERSION, ..InitCluster::default() };
        lab.apply(Op::InitCluster(init));
        lab.apply(Op::LeaderStarted(LeaderStarted { member: 1, term: 1, command_version: 0 }));
        for zone in zones {
            let labels = [("zone".to_owned(), (*zone).to_owned())].into();
            let hello = ProberHello { name: (*zone).to_owned(), labels, ..ProberHello::default() };
            let joined = vec![ProberJoined { hello: Some(hello) }];
            lab.apply(Op::FleetChange(FleetChange { joined, ..FleetChange::default() }));
        }
        lab.put(lab.probe.clone());
        lab
    }

    fn apply(&mut self, op: Op) {
        self.index += 1;
        let time_us = self.time_us;
        let command = Command { version: 1, time_us, op: Some(op), ..Command::default() };
        let result = apply(&mut self.state, self.index, &command);
        assert!(matches!(result.result, Some(command_result::Result::Applied(_))), "{result:?}");
    }

    fn put(&mut self, resource: Resource) {
        let base_revision = self.state.meta().resource_revision;
        let change = ApplyResources { base_revision, put: vec![resource], ..Default::default() };
        self.apply(Op::ApplyResources(change));
    }

    /// Makes one round of runs for each mark. With `x`, the runs of `failing` are bad: those of a
    /// zone, those of a target, or with an empty text all.
    fn run(&mut self, marks: &str, failing: &str) {
        for mark in marks.chars() {
            let end_us = self.time_us + INTERVAL_US;
            while let Some(at_us) = next_deadline(&self.state).filter(|at_us| *at_us < end_us) {
                self.time_us = at_us.max(self.time_us + 1_000);
                self.apply(Op::Tick(Tick {}));
            }
            self.time_us = end_us;
            let open = self.state.assignments.iter().filter(|a| a.until_us == 0);
            for a in Vec::from_iter(open.cloned()) {
                let is_bad = mark == 'x' && (a.prober == failing || a.check.ends_with(failing));
                self.report(&a, if is_bad { Reason::ConnectRefused } else { Reason::Good });
            }
        }
    }

    fn report(&mut self, a: &AssignmentRecord, reason: Reason) {
        let count = assign::end_n(a, self.time_us).saturating_sub(a.next_n) as u32;
        if count == 0 {
            return;
        }
        let row = ReportRow {
            prober: a.prober.clone(),
            spool_id: a.prober.clone(),
            sequence: self.state.probers.get(&a.prober).expect("a prober").last_sequence + 1,
            assignment: a.id,
            first_n: a.next_n,
            outcomes: vec![OutcomeRun { count, reason: reason as i32, slower_than: 0 }],
            ..ReportRow::default()
        };
        self.apply(Op::AcceptRows(AcceptRows { rows: vec![row] }));
    }

    fn read(&self) -> Object<wire::Probe> {
        let (state, mut assessor) = (&self.state, Assessor::default());
        let mut sum = ProbeSum::begin(state, &self.probe, &ProbeSpec::default());
        let mut all = Vec::new();
        for check in state.checks.iter() {
            let health = describe(&mut assessor, state, check);
            sum.add(state, check, &health, state.now());
            all.push(checks::check(state, check, health, evaluation::summary(state, check)));
        }
        let status = wire::Probe { checks: Some(all), ..sum.status() };
        crate::read::item::named("Probe", "default", "shop").with(status)
    }

    /// The status of the probe. The overview must find the same word.
    fn health(&self) -> Health {
        let health = self.read().status.health;
        assert_eq!(rank(&mut Assessor::default(), &self.state, &self.probe).state, health.state);
        health
    }

    fn public(&self) -> HealthState {
        of_service(&self.state, [("default", "shop")].into_iter(), "").state
    }

    /// The text of `describe`, with the latest episode.
    fn explain(&self) -> String {
        let latest = self.state.episodes.iter().max_by_key(|episode| episode.number);
        let latest = latest.map(|episode| alerts::episode(&self.state, episode).status);
        let why = Why::of_probe(&self.read(), None, latest.iter().map(AlertStep::from).collect());
        let now = timestamp(self.time_us);
        let mut text = why.headline(now);
        for row in why.rows(now) {
            if let Row::Text(topic, lines) = row {
                text += &format!("\n{}: {lines}", topic.label());
            }
        }
        text
    }
}

fn resource(kind: &str, spec: Spec) -> Resource {
    Resource {
        kind: kind.to_owned(),
        namespace: "default".to_owned(),
        name: "shop".to_owned(),
        document_json: format!("{spec:?}"),
        spec: Some(spec),
        ..Resource::default()
    }
}

#[test]
fn status_follows_an_outage_from_the_first_run_to_the_closed_page() {
    use HealthState::{Degraded, Down, NoData, Pending, Recovering, Up};
    let mut lab = Lab::new(&["ams", "fra"], &[""]);
    for (marks, probe, public) in [
        ("", Pending, NoData),
        ("....", Up, Up),
        ("x", Degraded, Up),
        ("xxxxx", Down, Down),
        ("....", Recovering, Recovering),
        ("....................", Up, Up),
    ] {
        lab.run(marks, "");

        assert_eq!((lab.health().state, lab.public()), (probe, public), "after {marks:?}");
    }
}

#[test]
fn page_closes_no_earlier_than_a_recovering_probe_says() {
    let mut lab = Lab::new(&["ams", "fra"], &[""]);
    lab.run("....xxxxxx....", "");
    let health = lab.health();
    let last_bad_us = lab.state.voters.iter().map(|voter| voter.last_bad_at_us).max();

    lab.run("....................", "");

    assert_eq!(health.last_failure_at, last_bad_us.map(timestamp));
    let closed_us = lab.state.episodes.iter().next().expect("an episode").over_at_us;
    let late_us = closed_us - health.until.expect("a time").as_microsecond();
    assert!((0..=2 * INTERVAL_US).contains(&late_us), "{late_us}");
}

#[test]
fn outage_of_a_resolved_alert_is_failing_while_its_runs_fail_again() {
    use wire::OutageState::{Ended, Failing};
    let mut lab = Lab::new(&["ams", "fra"], &[""]);
    lab.run("....xxxxxx", "");
    for (marks, expected) in [("........", Ended), ("x", Ended), ("x", Failing), ("..", Ended)] {
        lab.run(marks, "");

        let first = lab.state.episodes.iter().next().expect("an episode");
        assert_ne!(first.resolved_at_us, 0, "after {marks:?}");
        let outage = alerts::episode(&lab.state, first).status.outage.expect("an outage");
        assert_eq!(outage.state, expected, "after {marks:?}");
    }
}

#[test]
fn closed_outage_reads_the_same_without_the_recorded_runs() {
    let mut lab = Lab::new(&["ams", "fra"], &[""]);
    let read = |lab: &Lab| {
        let first = lab.state.episodes.iter().next().expect("an episode");
        let outage = alerts::episode(&lab.state, first).status.outage.expect("an outage");
        (first.closed.is_some(), serde_json::json!(outage))
    };
    lab.run("....xxxxxx........................", "");
    let (_, at_the_end) = read(&lab);

    lab.run(&".".repeat(20), "");
    lab.state.open_history.remove("default/shop");
    lab.state.past_runs.remove("default/shop");

    assert_eq!(read(&lab), (true, at_the_end));
}

#[test]
fn failure_of_one_zone_is_named() {
    let mut lab = Lab::new(&["ams", "fra", "lon"], &[""]);

    lab.run("....xxxx", "fra");

    let health = lab.health();
    assert_eq!((&health.state, lab.public()), (&HealthState::Degraded, HealthState::Degraded));
    assert_eq!(health.degradation(), "runs fail from fra");
}

#[test]
fn zone_that_does_not_count_is_named_and_degrades_nothing() {
    let mut lab = Lab::new(&["fra", "office"], &[""]);

    lab.run("xxxxxx", "fra");

    let health = lab.health();
    assert_eq!((health.state, health.uncounted_zones), (HealthState::Up, vec!["fra".to_owned()]));
}

#[test]
fn one_target_makes_its_probe_down_and_its_service_degraded() {
    let mut lab = Lab::new(&["ams", "fra"], &["a", "b"]);

    lab.run("....xxxx", "/b");

    let health = lab.health();
    assert_eq!((health.state, health.targets), (HealthState::Down, vec!["b".to_owned()]));
    assert_eq!(lab.public(), HealthState::Degraded);
}

#[test]
fn service_stays_degraded_when_its_working_zone_falls_silent() {
    for (failing, expected) in [("ams", HealthState::Degraded), ("", HealthState::Down)] {
        let mut lab = Lab::new(&["ams", "fra"], &[""]);
        lab.run("....xxxx", failing);

        lab.apply(Op::FleetChange(FleetChange { left: vec!["fra".into()], ..Default::default() }));

        assert_eq!((lab.health().state, lab.public()), (HealthState::Down, expected), "{failing}");
    }
}

#[test]
fn vote_of_a_silent_zone_is_neither_a_failure_nor_a_recovery() {
    for zones in [&["ams", "fra"][..], &["ams", "fra", "lon"]] {
        let mut lab = Lab::new(zones, &[""]);
        lab.run("....xxxxxx", "fra");

        lab.apply(Op::FleetChange(FleetChange { left: vec!["fra".into()], ..Default::default() }));

        let health = lab.health();
        assert_eq!((health.state, lab.public()), (HealthState::NoData, HealthState::Up));
        let service = of_service(&lab.state, [("default", "shop")].into_iter(), "");
        assert_eq!(service.unknown_zones, ["fra"]);
        assert!(health.failing_zones.is_empty(), "{:?}", health.failing_zones);
        assert!(lab.explain().contains("; it was failing then"), "{}", lab.explain());
    }
}

#[test]
fn vote_from_before_a_gap_is_not_a_present_failure() {
    let mut lab = Lab::new(&["ams", "fra"], &[""]);
    lab.run("....xxxxxx", "");

    lab.time_us += 12 * INTERVAL_US;
    lab.apply(Op::Tick(Tick {}));

    assert_eq!((lab.health().state, lab.public()), (HealthState::NoData, HealthState::NoData));
}

#[test]
fn edited_probe_stays_down_until_its_next_verdict() {
    let mut lab = Lab::new(&["ams", "fra"], &[""]);
    lab.run("....xxxxxx", "");
    let Some(Spec::Probe(spec)) = lab.probe.spec.clone() else { panic!("a probe") };

    lab.put(resource("Probe", Spec::Probe(ProbeSpec { timeout_us: 2_000_000, ..spec })));

    assert_eq!(lab.health().reason, Some(HealthReason::Edited));
    assert!(lab.explain().starts_with("shop is DOWN since"), "{}", lab.explain());
}

#[test]
fn edited_probe_follows_its_alert_once_its_runs_are_good() {
    for (before, after, wanted) in [
        (".", "", HealthState::Recovering),
        ("", ".", HealthState::Recovering),
        (".", ".", HealthState::Recovering),
        (".", "x", HealthState::Down),
    ] {
        let mut lab = Lab::new(&["ams", "fra"], &[""]);
        lab.run(&format!("....xxxxxx{before}"), "");
        let Some(Spec::Probe(spec)) = lab.probe.spec.clone() else { panic!("a probe") };

        lab.put(resource("Probe", Spec::Probe(ProbeSpec { timeout_us: 2_000_000, ..spec })));
        lab.run(after, "");

        assert_eq!(lab.health().state, wanted, "{before:?}, {after:?}: {}", lab.explain());
    }
}

#[test]
fn edited_probe_is_not_down_once_its_failing_zone_has_recovered() {
    let mut lab = Lab::new(&["ams", "fra"], &[""]);
    let Some(Spec::Probe(spec)) = lab.probe.spec.clone() else { panic!("a probe") };
    let spec = ProbeSpec { alerts: Vec::new(), ..spec };
    lab.put(resource("Probe", Spec::Probe(spec.clone())));
    lab.run("....xxx", "fra");
    lab.put(resource("Probe", Spec::Probe(ProbeSpec { timeout_us: 2_000_000, ..spec })));
    assert_eq!(lab.health().state, HealthState::Down);
    lab.run("x.x", "ams");

    for (marks, wanted) in [(".", HealthState::Up), ("x", HealthState::Degraded)] {
        lab.run(marks, "ams");

        assert_eq!(lab.read().status.verdict, wire::Verdict::Unknown);
        assert_eq!((lab.health().state, lab.public()), (wanted, HealthState::Up), "{marks}");
    }
}

#[test]
fn window_that_suppresses_notifications_takes_the_place_of_down() {
    let mut lab = Lab::new(&["ams", "fra"], &[""]);
    let spec = MaintenanceSpec {
        start_us: lab.time_us,
        end_us: lab.time_us + 3_600_000_000,
        names: vec!["shop".to_owned()],
        suppress_notifications: true,
        ..MaintenanceSpec::default()
    };
    lab.put(resource("Maintenance", Spec::Maintenance(spec)));

    lab.run("....", "");
    assert_eq!(lab.health().state, HealthState::Up);

    lab.run("xxxx", "");
    let health = lab.health();
    assert_eq!((&health.state, health.observed()), (&HealthState::Maintenance, &HealthState::Down));
}

#[test]
fn public_page_calls_only_a_failure_that_began_in_the_window_maintenance() {
    for (before, public) in [("....", HealthState::Maintenance), ("....xxx", HealthState::Down)] {
        let mut lab = Lab::new(&["ams", "fra"], &[""]);
        lab.run(before, "");
        let names = vec!["shop".to_owned()];
        let spec = MaintenanceSpec { duration_us: 3_600_000_000, names, ..Default::default() };
        lab.put(resource("Maintenance", Spec::Maintenance(spec)));

        lab.run(if public == HealthState::Down { "xxxx" } else { ".xxxx" }, "");

        assert_eq!(lab.public(), public, "{before}");
    }
}

#[test]
fn explanation_names_the_rule_that_fired() {
    for (marks, expected) in [
        ("....xxxxxx", "because the target stayed down"),
        ("....x.x.x.x.x.x.x.x.x.x.x", "because failures kept recurring"),
    ] {
        let mut lab = Lab::new(&["ams", "fra"], &[""]);

        lab.run(marks, "");

        let text = lab.explain();
        assert!(text.contains(expected), "{text}");
        assert!(!text.contains("Threshold: 0 of"), "{text}");
    }
}

#[test]
fn explanation_shows_the_target_whose_alert_fires() {
    let mut lab = Lab::new(&["ams", "fra"], &["a", "b"]);
    lab.run("....x.x.x.x.x.x.x.x.x.x.x", "/b");

    lab.run("x", "/a");

    assert!(lab.explain().starts_with("shop/b is "), "{}", lab.explain());
}

#[test]
fn explanation_of_a_recovery_shows_the_target_that_failed_last() {
    let mut lab = Lab::new(&["ams", "fra"], &["a", "b"]);
    lab.run("....xxxxxx", "");

    lab.run("xxx......", "/b");

    assert!(lab.explain().starts_with("shop/b is RECOVERING"), "{}", lab.explain());
}

#[test]
fn explanation_of_a_recovery_says_until_when_the_page_stays_open() {
    let mut lab = Lab::new(&["ams", "fra"], &[""]);

    lab.run("....xxxxxx....", "");

    let text = lab.explain();
    assert!(text.starts_with("shop is RECOVERING: no failure since"), "{text}");
    assert!(text.contains("12 runs failed (connect_refused)"), "{text}");
    assert!(text.contains("at the earliest"), "{text}");
}

#[test]
fn headline_of_an_incident_counts_the_failed_targets() {
    let mut lab = Lab::new(&["eu", "us"], &["a", "b", "c"]);
    lab.run("....xxxxxx", "");

    let all = probity_core::alerting::incidents::all(&lab.state);
    let incident = all.values().next().expect("an incident");
    let headline = crate::incident::incidents::listed(&lab.state, incident).status.headline;
    assert!(headline.ends_with(" is down; the incident includes 2 more targets"), "{headline}");
}

#[test]
fn storm_has_its_whole_outage_although_only_some_alerts_are_built() {
    let keys = Vec::from_iter((0..120).map(|n| format!("t{n}")));
    let mut lab = Lab::new(&["eu", "us"], &Vec::from_iter(keys.iter().map(String::as_str)));
    lab.run("....xxxxxx", "");

    let all = probity_core::alerting::incidents::all(&lab.state);
    let incident = all.values().next().expect("an incident");
    let summary = probity_core::alerting::incidents::Summary::of(&lab.state, incident);

    let built = incident.episodes().iter().filter(|episode| summary.outage_of(episode).is_some());
    assert_eq!((built.count(), incident.episodes().len()), (100, 120));
    let outage = crate::incident::incidents::listed(&lab.state, incident).status.outage;
    let outage = outage.expect("an outage");
    assert_eq!((outage.state, outage.bad_runs), (wire::OutageState::Failing, 120 * 12));
}

#[test]
fn incident_says_how_much_of_its_length_was_maintenance() {
    let mut lab = Lab::new(&["ams", "fra"], &[""]);
    lab.run("....", "");
    let names = vec!["shop".to_owned()];
    let spec = MaintenanceSpec { duration_us: 3_600_000_000, names, ..Default::default() };
    lab.put(resource("Maintenance", Spec::Maintenance(spec)));

    for marks in [".xxxxxx....", &".".repeat(40)] {
        lab.run(marks, "");

        let first = lab.state.episodes.iter().next().expect("an episode");
        let outage = alerts::episode(&lab.state, first).status.outage.expect("an outage");
        assert_eq!(outage.maintenance_seconds, Some(outage.seconds));
        assert_eq!(outage.describe_length("1 min"), "1 min, including 1 min of maintenance");
    }
}
