//! An incident is an outage: what wakes a person, and how far acknowledgements, silences and the
//! maintenance of a dependency reach.

use std::collections::BTreeSet;
use std::hash::Hasher;

use probity_core::alerting::words;
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;
use crate::on_call::*;

const NOTHING: [&str; 0] = [];
const JOBS: &str = "default/pages/jobs";
const HOME: &str = "default/pages/home";

fn by_incident(wait_s: i64) -> RouteSpec {
    let group_wait_us = (wait_s * S) as u64;
    RouteSpec { group_by: names(&["incident"]), group_wait_us, ..to(&["chat", "pager"]) }
}

/// How often the pager has woken a person.
fn keys(on_call: &OnCall) -> usize {
    let rows = on_call.world.state.outbox.iter().filter(|r| r.receiver == "pager" && r.offered);
    rows.map(|row| row.group).collect::<BTreeSet<_>>().len()
}

/// A list of two targets, watched by `downFor` or only by an SLO.
pub(crate) fn list(has_down_for: bool) -> Vec<Resource> {
    let mut pages = watched("pages", "a", 3, &[]);
    if let Some(Spec::Probe(spec)) = &mut pages.spec {
        let target = |key: &str| Target { key: key.to_owned(), ..spec.targets[0].clone() };
        spec.targets = vec![target("jobs"), target("home")];
        spec.alerts.truncate(usize::from(has_down_for));
    }
    [vec![pages], burning("pages", "page")].concat()
}

fn silence(on_call: &mut OnCall, incident: u64) {
    let namespace = "default".to_owned();
    let op = AddSilence { namespace, incident, duration_us: HOUR as u64, ..AddSilence::default() };
    on_call.world.apply(Op::AddSilence(op));
}

#[test]
fn further_target_pages_despite_an_acknowledgement_or_a_silence() {
    for (has_down_for, silences) in [(true, false), (false, false), (true, true), (false, true)] {
        let route = RouteSpec { repeat_every_us: 50 * S as u64, ..by_incident(1) };
        let mut on_call = OnCall::new(route, list(has_down_for));
        on_call.break_(&[JOBS]);
        on_call.run(30);
        match silences {
            true => silence(&mut on_call, 1),
            false => _ = on_call.acknowledge("default", 1, false),
        }
        on_call.run(1);
        assert_eq!(on_call.run(70), NOTHING);

        on_call.break_(&[JOBS, HOME]);
        let messages = on_call.run(30);

        let firing = messages.iter().filter(|message| message.contains("firing"));
        assert_eq!((firing.count(), keys(&on_call)), (2, 2), "{messages:?}");
        assert_eq!(on_call.incidents().len(), 1);
    }
}

#[test]
fn acknowledging_an_old_page_does_not_cover_a_newer_one() {
    let mut on_call = OnCall::new(to(&["pager"]), list(true));
    on_call.break_(&[JOBS]);
    on_call.run(100);
    on_call.break_(&[JOBS, HOME]);
    on_call.run(6);

    on_call.acknowledge_in("pager", "default/down#1");

    assert_eq!(on_call.run(2), NOTHING);
    assert_eq!(on_call.incidents(), ["pages/jobs,shop,pages/home"]);
}

fn flap(on_call: &mut OnCall, times: usize) -> Vec<String> {
    let mut messages = Vec::new();
    for _ in 0..times {
        on_call.break_(&["web"]);
        messages.extend(on_call.run(8));
        on_call.break_(&[]);
        messages.extend(on_call.run(10));
    }
    messages
}

#[test]
fn flapping_service_is_one_page_even_if_no_alert_outlasts_the_wait() {
    let mut on_call = OnCall::new(by_incident(10), vec![watched("web", "a", 3, &[])]);

    let mut messages = [flap(&mut on_call, 8), on_call.run(240)].concat();

    messages.retain(|message| message.starts_with("chat"));
    assert_eq!((messages.len(), keys(&on_call)), (2, 1), "{messages:?}");
    assert_eq!(on_call.incidents(), [format!("{} resolved", ["web"; 8].join(","))]);
}

#[test]
fn recurrence_pages_anew_if_its_key_was_acknowledged_between_two_failures() {
    let mut on_call = OnCall::new(to(&["pager"]), vec![watched("web", "a", 3, &[])]);
    flap(&mut on_call, 1);
    on_call.acknowledge_in("pager", "default/down#1");
    flap(&mut on_call, 3);
    assert_eq!(keys(&on_call), 2);
}

#[test]
fn growth_is_reported_and_the_victims_of_one_cause_share_a_key() {
    let victims = [("web", 3), ("cart", 6)].map(|(name, after)| watched(name, "a", after, &["db"]));
    let mut on_call =
        OnCall::new(by_incident(1), [victims.into(), vec![watched("db", "a", 12, &[])]].concat());
    on_call.break_(&["db", "web", "cart"]);

    let mut messages = on_call.run(20);

    messages.retain(|message| message.starts_with("chat"));
    assert_eq!(messages, ["chat firing web", "chat firing cart", "chat firing db"]);
    assert_eq!((keys(&on_call), on_call.incidents()), (1, names(&["db,web,cart"])));
}

#[test]
fn maintenance_covers_dependents_only_while_its_probe_is_down() {
    let both = ["db", "web"];
    for (suppress_dependents, phases, paged_in) in [
        (false, vec![&both[..]], Some(0)),
        (true, vec![&both, &[], &both, &[], &[], &[], &[]], None),
        (true, vec![&both, &["web"]], Some(1)),
        (true, vec![&["web"]], Some(0)),
    ] {
        let spec = MaintenanceSpec {
            names: names(&["db"]),
            duration_us: HOUR as u64,
            suppress_notifications: true,
            suppress_dependents,
            ..MaintenanceSpec::default()
        };
        let mut resources = vec![watched("db", "a", 3, &[]), watched("web", "a", 3, &["db"])];
        resources.extend(burning("web", "page"));
        resources.push(resource("Maintenance", "work", Spec::Maintenance(spec)));
        let mut on_call = OnCall::new(to(&["pager", "hook"]), resources);

        let first_paged = phases.iter().position(|broken| {
            on_call.break_(broken);
            !on_call.run(20).is_empty()
        });

        assert_eq!(first_paged, paged_in, "{suppress_dependents} {phases:?}");
    }
}

#[test]
fn growth_of_a_silenced_outage_reaches_the_first_line_before_its_old_key_ends() {
    let step = Escalation { after_us: 60 * S as u64, receivers: names(&["second"]) };
    let mut on_call =
        OnCall::new(RouteSpec { escalate: vec![step], ..by_incident(5) }, list(false));
    on_call.break_(&[JOBS]);
    on_call.run(30);
    silence(&mut on_call, 1);
    on_call.run(100);

    on_call.break_(&[JOBS, HOME]);

    assert_eq!(on_call.run(40), ["chat firing shop", "pager firing shop", "pager resolved shop"]);
    let mut rows = on_call.world.state.outbox.iter();
    assert!(rows.all(|row| row.suppressed || row.delivered_revision == row.revision));
}

#[test]
fn resolve_of_a_cause_names_what_still_fails() {
    let probes = vec![watched("db", "a", 3, &[]), watched("web", "a", 3, &["db"])];
    let mut on_call = OnCall::new(by_incident(2), probes);
    on_call.break_(&["db", "web"]);
    on_call.run(10);
    on_call.break_(&["web"]);
    assert_eq!(on_call.run(40), ["chat resolved db"]);

    let state = &on_call.world.state;
    let db = state.episodes.iter().find(|episode| episode.slo == "probe:db").expect("an episode");
    let mut failing = words::StillFailing::new(state, db);
    while !failing.read(state, || false) {}
    assert_eq!(failing.text().as_deref(), Some("web"));
}

#[test]
fn outages_with_recurrences_resolve_in_one_message() {
    let all = ["a", "b", "c"];
    let mut on_call =
        OnCall::new(by_incident(2), all.map(|name| watched(name, "a", 3, &[])).into());
    // A recurrence that lasts would get a key of its own.
    for (failing, seconds) in [(&all[..], 8), (&[], 8), (&all, 5), (&all[1..], 1), (&all[2..], 2)] {
        on_call.break_(failing);
        on_call.run(seconds);
    }

    on_call.break_(&[]);

    let seconds = (0..120).map(|_| on_call.run(1));
    let resolves = seconds.filter(|sent| sent.iter().any(|one| one.starts_with("chat resolved")));
    assert_eq!(resolves.count(), 1);
}

#[test]
fn silence_covers_recurrences_but_not_the_next_incident() {
    let mut on_call = OnCall::new(to(&["pager"]), vec![watched("web", "a", 3, &[])]);
    flap(&mut on_call, 1);
    silence(&mut on_call, 1);
    assert_eq!(flap(&mut on_call, 2), NOTHING);
    on_call.run(90);
    assert_eq!(flap(&mut on_call, 1), ["pager firing web"]);
}

#[test]
fn ticket_pages_when_its_rule_becomes_urgent() {
    let route = RouteSpec { r#match: labels(&[("severity", "page")]), ..to(&["pager"]) };
    let mut on_call =
        OnCall::new(route, [vec![probe("web", S)], burning("web", "ticket")].concat());
    on_call.break_(&["web"]);
    assert_eq!(on_call.run(20), NOTHING);

    on_call.world.put(burning("web", "page"));

    assert_eq!(on_call.run(3), ["pager firing shop"]);
}

#[test]
fn target_that_fails_just_after_a_silence_rings_again() {
    let mut on_call = OnCall::new(to(&["pager"]), list(true));
    on_call.break_(&[JOBS]);
    on_call.run(10);
    silence(&mut on_call, 1);
    on_call.run(5);

    on_call.break_(&[JOBS, HOME]);
    on_call.run(10);

    assert_eq!(keys(&on_call), 2);
}

/// Lets each target fail by chance in this many of 1,000 runs. Returns the number of new pages.
fn scatter(on_call: &mut OnCall, [jobs, home]: [u64; 2], seconds: u64) -> usize {
    let mut pages = 0;
    for _ in 0..seconds {
        let fails = |(check, share): &(&str, u64)| {
            let mut hasher = siphasher::sip::SipHasher13::new();
            hasher.write(format!("{check} {}", on_call.world.time_us).as_bytes());
            hasher.finish() % 1_000 < *share
        };
        let broken = [(JOBS, jobs), (HOME, home)].into_iter().filter(fails);
        let broken: Vec<&str> = broken.map(|(check, _)| check).collect();
        on_call.break_(&broken);
        pages += on_call.run(1).iter().filter(|message| message.contains("firing")).count();
    }
    pages
}

/// Gives the SLO of `resources` the target 99.9 %, and the workbook's fastest rule over 15 min.
fn with_workbook(mut resources: Vec<Resource>) -> OnCall {
    let mut policy = probity_core::slo::policy::workbook();
    policy.rules.truncate(1);
    policy.rules[0].long_us = 900 * S as u64;
    resources[1].spec = Some(Spec::BurnRatePolicy(policy));
    if let Some(Spec::Slo(slo)) = &mut resources[2].spec {
        slo.target_ppm = 999_000;
    }
    OnCall::new(to(&["pager"]), resources)
}

fn newest_summary(on_call: &OnCall) -> String {
    let state = &on_call.world.state;
    words::of(state, state.episodes.iter().max_by_key(|episode| episode.number).unwrap()).summary
}

#[test]
fn full_outage_pages_although_its_scattered_errors_were_acknowledged() {
    let mut on_call = with_workbook([vec![probe("web", S)], burning("web", "page")].concat());
    for second in 0..300 {
        // The first two bad runs are so close that all are one outage.
        on_call.break_(if second == 2 || second % 7 == 0 { &["web"] } else { &[] });
        on_call.run(1);
    }
    on_call.acknowledge("default", 1, false);
    on_call.run(1);

    on_call.break_(&["web"]);
    on_call.run(40);

    assert_eq!(keys(&on_call), 2);
}

#[test]
fn partial_failure_that_returns_late_in_its_recovery_period_keeps_its_bad_runs() {
    let mut resources = list(false);
    // The rule fires after 26 bad runs, and resolves long before the recovery period ends.
    let rule = BurnRateRule {
        burn_rate_milli: 1_440,
        long_us: 900 * S as u64,
        ..paging_rule("burn", 20 * S)
    };
    let policy = BurnRatePolicySpec { rules: vec![rule], ..BurnRatePolicySpec::default() };
    resources[1].spec = Some(Spec::BurnRatePolicy(policy));
    let fail_home_partly = |on_call: &mut OnCall, others: &[&str], seconds| {
        for second in 0..seconds {
            on_call.break_(&[others, if second % 3 == 0 { &[HOME] } else { &[] }].concat());
            on_call.run(1);
        }
    };
    for healthy_s in [150, 220, 240] {
        let mut on_call = OnCall::new(to(&["pager"]), resources.clone());
        fail_home_partly(&mut on_call, &[], 150);
        on_call.acknowledge("default", 1, false);
        on_call.run(healthy_s);
        on_call.break_(&[JOBS]);
        on_call.run(40);
        on_call.acknowledge("default", 1, false);
        assert_eq!(keys(&on_call), 2);

        fail_home_partly(&mut on_call, &[JOBS], 80);

        assert_eq!(keys(&on_call), 3, "after {healthy_s} s");
    }
}

#[test]
fn page_for_a_worse_outage_speaks_of_no_earlier_resolve() {
    let mut on_call = OnCall::new(to(&["pager"]), vec![watched("web", "a", 3, &[])]);
    let newest = |on_call: &OnCall| {
        let episode = on_call.world.state.episodes.iter().max_by_key(|e| e.number).unwrap();
        (episode.number, on_call.world.texts(episode)["description"].contains("Again: "))
    };
    for (broken, seconds) in [(&["web"][..], 10), (&[], 60)] {
        on_call.break_(broken);
        on_call.run(seconds);
    }
    for second in 0..30 {
        on_call.break_(if second % 3 == 0 { &["web"] } else { &[] });
        on_call.run(1);
    }
    assert_eq!(newest(&on_call), (2, true));

    on_call.break_(&["web"]);
    on_call.run(15);

    assert_eq!(newest(&on_call), (3, false));
}

#[test]
fn page_for_a_further_target_names_it() {
    let mut resources = list(false);
    if let Some(Spec::Probe(spec)) = &mut resources[0].spec {
        let http = HttpCheck { url: "http://$(target.address)".to_owned(), ..HttpCheck::default() };
        spec.kind = Some(CheckKind { kind: Some(check_kind::Kind::Http(http)) });
        spec.targets.iter_mut().for_each(|target| target.address.clone_from(&target.key));
    }
    let mut on_call = with_workbook(resources);
    scatter(&mut on_call, [1_000, 0], 100);
    on_call.acknowledge("default", 1, false);

    assert_eq!(scatter(&mut on_call, [1_000, 250], 200), 1);

    let summary = newest_summary(&on_call);
    assert!(summary.contains("; worse since") && summary.ends_with("http://home"), "{summary}");
}

#[test]
fn regular_short_failures_are_no_recovery() {
    let mut on_call = with_workbook(list(false));
    on_call.break_(&[JOBS, HOME]);
    on_call.run(30);
    for second in 1..60 {
        on_call.break_(if second % 4 == 0 { &[JOBS] } else { &[] });
        on_call.run(1);
        assert!(second < 30 || newest_summary(&on_call).contains("is failing"), "{second}");
    }
    on_call.run(20);
    assert!(newest_summary(&on_call).contains("is recovering"));
}

#[test]
fn scattered_failures_page_again_only_if_they_are_new_and_would_page_alone() {
    for (acknowledged, later, pages) in [
        ([1_000, 0], [1_000, 200], 1),
        ([1_000, 0], [1_000, 70], 1),
        ([1_000, 10], [1_000, 200], 1),
        ([1_000, 100], [1_000, 1_000], 1),
        ([1_000, 0], [1_000, 10], 0),
        ([100, 100], [100, 100], 0),
    ] {
        let mut on_call = with_workbook(list(false));
        assert_eq!(scatter(&mut on_call, acknowledged, 300), 1, "{acknowledged:?}");
        on_call.acknowledge("default", 1, false);

        assert_eq!(scatter(&mut on_call, later, 750), pages, "{acknowledged:?}, then {later:?}");
    }
}

#[test]
fn end_of_a_silence_pages_only_if_the_service_fails() {
    let resources = [vec![probe("web", S)], burning("web", "page")].concat();
    let mut on_call = OnCall::new(to(&["pager"]), resources);
    on_call.world.apply(Op::AddSilence(AddSilence {
        namespace: "default".to_owned(),
        alert: "shop".to_owned(),
        duration_us: 25 * S as u64,
        ..AddSilence::default()
    }));
    on_call.break_(&["web"]);
    on_call.run(20);
    on_call.break_(&[]);
    assert_eq!(on_call.run(10), NOTHING);

    on_call.break_(&["web"]);

    assert_eq!(on_call.run(3), ["pager firing shop"]);
}
