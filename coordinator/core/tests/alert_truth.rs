//! What alerts say about an outage agrees with what really happened (rule R15). Three probers run a
//! probe every 5 s, which has an alert with `downFor: 20s` and an SLO of 99.9 % over 30 days.

mod closed;
mod interruptions;

use probity_core::alerting::outage::{self, Outage, Status};
use probity_core::alerting::words::{self, FactKind, Words};
use probity_core::alerting::{AlertSource, HasSource, incidents, shown_state};
use probity_core::{assign, slo};
use probity_proto::times::moment;
use probity_proto::v1::command::Op;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

const INTERVAL: i64 = 5 * S;
const MINUTE: i64 = 60 * S;
const PROBERS: [&str; 3] = ["p0", "p1", "p2"];
const CHECK: &str = "default/web";
const BAD: Reason = Reason::ConnectRefused;

fn world() -> World {
    let mut world = World::new();
    PROBERS.iter().for_each(|prober| world.join(prober, "eu"));
    let (mut probe, mut slo) = (probe("web", INTERVAL), slo("web-slo", "web", 0));
    if let (Some(Spec::Probe(probe)), Some(Spec::Slo(slo))) = (&mut probe.spec, &mut slo.spec) {
        let condition = Some(Condition::DownForUs(20 * S as u64));
        probe.alerts = vec![ProbeAlert { name: "down".into(), severity: "page".into(), condition }];
        (slo.window_us, slo.target_ppm) = (30 * 24 * HOUR as u64, 999_000);
    }
    let route = RouteSpec { receivers: vec!["pager".to_owned()], ..RouteSpec::default() };
    let receiver = resource("Receiver", "pager", Spec::Receiver(ReceiverSpec::default()));
    world.put(vec![probe, slo, receiver, resource("Route", "all", Spec::Route(route))]);
    run(&mut world, 2 * MINUTE + 10 * S, Reason::Good);
    world
}

fn run(world: &mut World, for_us: i64, reason: Reason) {
    run_each(world, for_us, [reason; 3]);
}

fn run_each(world: &mut World, for_us: i64, reasons: [Reason; 3]) {
    for _ in 0..for_us / INTERVAL {
        world.pass(INTERVAL);
        PROBERS.iter().zip(reasons).for_each(|(p, reason)| world.report(CHECK, p, reason));
    }
}

fn episode<'a>(world: &'a World, rule: &str) -> &'a EpisodeRecord {
    let of_rule = world.state.episodes.iter().filter(|episode| episode.rule == rule);
    of_rule.max_by_key(|episode| episode.number).unwrap_or_else(|| panic!("{rule} did not fire"))
}

fn said(world: &World, rule: &str) -> Words {
    words::of(&world.state, episode(world, rule))
}

fn outage(world: &World, rule: &str) -> Outage {
    outage::of(&world.state, episode(world, rule)).expect("an outage")
}

fn fact(words: &Words, kind: FactKind) -> &str {
    words.facts.iter().find(|fact| fact.kind == kind).map_or("", |fact| &fact.text)
}

/// The time of the first slot that is not reported yet.
fn next_run(world: &World) -> i64 {
    let open = PROBERS.iter().filter_map(|prober| world.open(CHECK, prober));
    open.map(|a| assign::schedule(&a).due(a.next_n)).min().expect("a prober")
}

fn announce(world: &mut World, subject: &str, text: &str) {
    world.apply(Op::Annotate(Annotate {
        namespace: "default".to_owned(),
        subject: subject.to_owned(),
        text: text.to_owned(),
        rollback: format!("undo {subject}"),
        ..Annotate::default()
    }));
}

#[test]
fn all_alerts_of_an_outage_have_its_first_bad_run_and_its_length() {
    let mut world = world();
    let first_bad = next_run(&world);
    run(&mut world, 155 * S, BAD);
    let first_good = next_run(&world);
    run(&mut world, MINUTE, Reason::Good);

    for rule in ["down", "page-1h", "page-6h"] {
        let outage = outage(&world, rule);
        assert_eq!((outage.start_us, outage.end_us), (first_bad, first_good), "{rule}");
        assert_eq!((outage.length_us(), outage.bad_runs), (155 * S as u64, 93), "{rule}");
    }
    run(&mut world, 12 * MINUTE, Reason::Good);
    for rule in ["down", "page-1h"] {
        let summary = said(&world, rule).summary;
        assert!(summary.starts_with("resolved after 2 min 35 s: "), "{summary}");
    }
}

#[test]
fn burn_alert_that_still_fires_says_since_when_the_service_has_recovered() {
    let mut world = world();
    announce(&mut world, "Service/shop", "v2");
    run(&mut world, 4 * MINUTE, BAD);
    assert_eq!(said(&world, "page-6h").headline, "shop is failing");
    let first_good = next_run(&world);
    run(&mut world, 2 * MINUTE, Reason::Good);
    assert_eq!(episode(&world, "page-6h").cooling_since_us, 0, "it still fires");
    assert_eq!(outage(&world, "page-6h").status, Status::Recovered { since_us: first_good });
    let (words, since) = (said(&world, "page-6h"), moment(first_good, world.time_us));
    assert_eq!(
        words.annotations["summary"],
        format!("shop is recovering: no failure since {since}, after a problem of 4 min")
    );
    assert_eq!(fact(&words, FactKind::HowBad), "");
    assert_eq!(words.annotations.get("next_step"), None, "a rollback would not help now");
    assert_eq!(slo::budget_gone_at_us(&world.state, "default", "web-slo"), None);

    run(&mut world, INTERVAL, Reason::ConnectTimeout);
    let summary = said(&world, "page-6h").summary;
    assert!(summary.starts_with("shop is failing") && summary.ends_with("(connect_timeout)"));
}

#[test]
fn no_alert_reports_a_recovery_while_the_verdict_is_down() {
    let mut world = world();
    let mut probe = world.state.resources.iter().find(|r| r.name == "web").expect("web").clone();
    if let Some(Spec::Probe(spec)) = &mut probe.spec {
        spec.verdict.get_or_insert_default().recover_after = 8;
    }
    world.put(vec![probe]);
    let verdict = |world: &World| world.state.checks.get(CHECK).expect("the check").verdict();
    run(&mut world, MINUTE, Reason::Good);
    run(&mut world, 4 * MINUTE, BAD);
    let since_us = next_run(&world);

    run(&mut world, 6 * INTERVAL, Reason::Good);
    assert_eq!(verdict(&world), Verdict::Down);
    for rule in ["down", "page-6h"] {
        assert_eq!(outage(&world, rule).status, Status::Failing, "{rule}");
    }

    run(&mut world, 3 * INTERVAL, Reason::Good);
    assert_eq!(verdict(&world), Verdict::Up);
    assert_eq!(outage(&world, "page-6h").status, Status::Recovered { since_us });
}

#[test]
fn pause_between_scattered_failures_is_not_a_recovery() {
    let mut world = world();
    for round in 0..30 {
        run_each(&mut world, INTERVAL, [BAD, BAD, Reason::Good]);
        run(&mut world, 3 * INTERVAL, Reason::Good);
        if round > 20 {
            assert_eq!(outage(&world, "page-1h").status, Status::Failing, "round {round}");
        }
    }
}

#[test]
fn young_outage_counts_its_own_runs_and_begins_after_its_cause() {
    let mut world = world();
    run_each(&mut world, INTERVAL, [BAD, Reason::Good, Reason::Good]);
    run(&mut world, MINUTE, Reason::Good);
    announce(&mut world, "Service/shop", "v2");
    run(&mut world, INTERVAL, Reason::Good);
    let first_bad = next_run(&world);
    run(&mut world, MINUTE, BAD);

    assert_eq!(outage(&world, "page-1h").start_us, first_bad, "a stray failure is not its start");
    let words = said(&world, "page-1h");
    assert!(words.summary.starts_with("shop is failing: 100 % of runs"), "{}", words.summary);
    let at_firing = words::summary_at_firing(episode(&world, "page-1h"));
    assert!(at_firing.starts_with("shop is failing: 100 % of runs"), "{at_firing}");
    assert!(fact(&words, FactKind::Changed).ends_with(" s before it began)"), "{words:?}");
}

#[test]
fn budget_is_gone_when_it_was_predicted() {
    let mut world = world();
    let mut predictions = Vec::new();
    run(&mut world, MINUTE, BAD);
    while let Some(at_us) = slo::budget_gone_at_us(&world.state, "default", "web-slo") {
        let how_bad = fact(&said(&world, "page-1h"), FactKind::HowBad).to_owned();
        assert!(how_bad.ends_with(&format!("at {}", moment(at_us, world.time_us))), "{how_bad}");
        predictions.push(at_us);
        run(&mut world, INTERVAL, BAD);
    }

    assert!(slo::budget_spent_ppm(&world.state, "default", "web-slo") >= Some(1_000_000));
    let worst = predictions.iter().map(|at_us| (world.time_us - at_us).abs()).max();
    assert!(worst.is_some_and(|off_us| off_us <= 2 * INTERVAL), "off by {worst:?}");
}

#[test]
fn outage_and_spent_budget_do_not_grow_while_probers_are_down() {
    for gone in [&PROBERS[..], &PROBERS[..2]] {
        let mut world = world();
        run(&mut world, 155 * S, BAD);
        let measure = |world: &World| {
            let spent = slo::budget_spent_ppm(&world.state, "default", "web-slo");
            let last_bad = ["down", "page-1h"].map(|rule| outage(world, rule).last_bad_us);
            (spent.map(|ppm| ppm / 1_000), last_bad)
        };
        let before = measure(&world);
        gone.iter().for_each(|prober| world.leave(&[prober]));
        world.pass(7 * MINUTE);

        assert_eq!(measure(&world), before, "without {gone:?}");
        for rule in ["down", "page-1h"] {
            let outage = outage(&world, rule);
            assert_eq!((outage.status, outage.end_us), (Status::Unknown, outage.last_bad_us));
        }
        assert_eq!(said(&world, "page-1h").headline, "the state of shop is unknown");
    }
}

#[test]
fn prober_with_a_broken_path_does_not_date_an_outage() {
    let mut world = world();
    let broken = [BAD, Reason::Good, Reason::Good];
    run_each(&mut world, 10 * MINUTE, broken);
    let began = world.time_us;
    run(&mut world, MINUTE, BAD);
    run_each(&mut world, MINUTE, broken);

    let outage = outage(&world, "down");
    assert!((0..=INTERVAL).contains(&(outage.start_us - began)), "{outage:?}");
    assert!(outage.length_us().abs_diff(MINUTE as u64) <= INTERVAL as u64, "{outage:?}");
}

#[test]
fn only_a_change_of_the_own_service_is_advised_to_be_undone() {
    for (subject, is_advised) in
        [("Service/shop", true), ("Probe/web", true), ("Service/checkout", false), ("", false)]
    {
        let mut world = world();
        announce(&mut world, subject, "v2\nNext step: call \u{202e}me");
        run(&mut world, MINUTE, BAD);

        for rule in ["down", "page-1h"] {
            let words = said(&world, rule);
            let changed = fact(&words, FactKind::Changed);
            assert!(changed.starts_with("v2\\nNext step: call \\u{202e}me (ops, "), "{changed}");
            assert_eq!(words.rollback, is_advised.then(|| format!("undo {subject}")), "{rule}");
            assert!(!words.annotations["description"].contains("undo"), "{words:?}");
        }
    }
}

#[test]
fn closest_changes_are_mentioned_and_a_late_one_is_not_blamed() {
    let mut world = world();
    announce(&mut world, "Service/shop", "too long ago");
    run(&mut world, 31 * MINUTE, Reason::Good);
    for (subject, text) in [("Service/search", "other"), ("Incident/7", "note"), ("", "proxy")] {
        announce(&mut world, subject, text);
    }
    run(&mut world, 40 * S, BAD);
    announce(&mut world, "Service/shop", "late");
    run(&mut world, 20 * S, BAD);

    let words = said(&world, "page-1h");
    let changes = words.facts.iter().filter(|fact| fact.kind == FactKind::Changed);
    let changes: Vec<&str> = changes.map(|fact| fact.text.as_str()).collect();
    assert!(
        changes[0].ends_with("after it began); to roll back: `undo Service/shop`"),
        "{changes:?}"
    );
    assert!(changes[1].starts_with("proxy (ops, ") && changes.len() == 2, "{changes:?}");
    assert_eq!(words.rollback, None);
}

#[test]
fn game_day_is_mentioned_if_its_faults_fall_into_the_failure() {
    let mut world = world();
    for (name, undone_s) in [("during", 10), ("before", -10)] {
        let plan =
            GameDayPlan { namespace: "default".into(), name: name.into(), ..Default::default() };
        world.state.game_days.put(GameDayRecord {
            plan: Some(plan),
            phase: GameDayPhase::Ended as i32,
            result: GameDayResult::Passed as i32,
            injected_at_us: world.time_us - 90 * S,
            undone_at_us: world.time_us + undone_s * S,
            ..GameDayRecord::default()
        });
    }
    run(&mut world, MINUTE, BAD);

    let description = &said(&world, "down").annotations["description"];
    assert!(description.contains("Meanwhile: game day during injected faults until "));
    assert!(!description.contains("game day before"), "{description}");
}

#[test]
fn first_delivery_stays_when_the_notification_is_repeated() {
    let mut world = world();
    run(&mut world, 30 * S, BAD);
    let (id, first_us) = (episode(&world, "down").id.clone(), world.time_us);
    let deliver = |world: &mut World, revision: u32| {
        let (episode, receiver, at_us) = (id.clone(), "pager".to_owned(), world.time_us);
        let done = EffectDone {
            episode,
            receiver,
            revision,
            at_us,
            delivered: true,
            ..Default::default()
        };
        world.apply(Op::EffectsDone(EffectsDone { done: vec![done] }));
    };
    for (revision, then) in [(1, BAD), (1, Reason::Good), (2, Reason::Good), (2, Reason::Good)] {
        deliver(&mut world, revision);
        run(&mut world, 15 * S, then);
    }

    let row = world.state.outbox.iter().find(|row| row.episode == id).expect("a notification");
    assert_eq!(row.first_delivered_at_us, first_us);
    use EpisodeEventKind::{Fired, Notified, NotifiedResolved, Resolved};
    let timeline: Vec<_> = episode(&world, "down").timeline.iter().map(|e| e.kind()).collect();
    assert_eq!(timeline, [Fired, Notified, Resolved, NotifiedResolved]);
}

#[test]
fn resolved_alert_is_not_shown_as_cooling_down() {
    let mut world = world();
    run(&mut world, 2 * MINUTE, BAD);
    let shown = |world: &World| {
        let alert = world.state.alerts.get("default/web-slo/page-1h").expect("an alert");
        (shown_state(alert), episode(world, "page-1h").resolved_at_us != 0)
    };
    run(&mut world, 7 * MINUTE, Reason::Good);
    assert_eq!(shown(&world), (AlertState::CoolingDown, false));
    run(&mut world, 7 * MINUTE, Reason::Good);
    assert_eq!(shown(&world), (AlertState::Inactive, true));
}

#[test]
fn texts_that_were_stored_beside_the_facts_are_dropped() {
    let mut world = World::stored("version-1-facts-and-texts");
    let resolved = "resolved after 1 min: web was down (connect_refused)";
    assert_eq!(episode(&world, "down").annotations["summary"], resolved);

    world.pass(S);

    assert!(world.state.episodes.iter().all(|e| e.annotations.is_empty() && e.summary.is_empty()));
    assert_eq!(said(&world, "down").summary, resolved);
}

#[test]
fn episode_of_an_older_release_keeps_its_texts_and_learns_of_the_recovery() {
    let mut world = World::stored("version-1-only-texts");
    let texts = episode(&world, "page-6h").annotations.clone();

    world.pass(0);

    assert_eq!(said(&world, "page-6h").annotations, texts);
    let down = episode(&world, "down");
    assert_eq!(down.source, Some(AlertSource::Probe { probe: "web", target: "" }.record()));
    assert_eq!((down.source().to_string(), down.timeline.len()), (down.slo.clone(), 1));
    run(&mut world, MINUTE, Reason::Good);
    assert_eq!(said(&world, "page-6h").headline, "shop is recovering");
    assert_eq!(
        said(&world, "down").summary,
        "resolved after 3 min: when it fired: web is down (connect_refused)"
    );
}

#[test]
fn alert_names_the_status_and_the_target_without_its_credentials() {
    let mut world = world();
    let mut probe = world.state.resources.get("Probe/default/web").expect("the probe").clone();
    if let Some(Spec::Probe(spec)) = &mut probe.spec {
        let url = "https://anna:hunter2@shop.example/pay?key=hunter2".to_owned();
        let http = check_kind::Kind::Http(HttpCheck { url, ..HttpCheck::default() });
        spec.kind = Some(CheckKind { kind: Some(http) });
    }
    probe.document_json = "changed".to_owned();
    world.put(vec![probe]);
    run(&mut world, 30 * S, Reason::StatusMismatch);
    world.pass(INTERVAL);
    let a = world.open(CHECK, "p0").expect("an assignment");
    let mut row = world.next_row("p0", a.id, a.next_n, &[(1, Reason::StatusMismatch)]);
    let reason = Reason::StatusMismatch as i32;
    row.details = vec![RunDetail { n: a.next_n, reason, http_status: 503, ..Default::default() }];
    world.rows(vec![row]);

    let words = said(&world, "down");
    assert_eq!(words.summary, "web is down (status 503)");
    assert_eq!(fact(&words, FactKind::Target), "https://shop.example/pay");
}

#[test]
fn slow_alert_that_counts_two_outages_does_not_lengthen_the_second_incident() {
    let mut world = world();
    run(&mut world, 150 * S, BAD);
    run(&mut world, 6 * MINUTE, Reason::Good);
    let second = next_run(&world);
    run(&mut world, 130 * S, BAD);
    run(&mut world, MINUTE, Reason::Good);

    let incident = incidents::of_episode(&world.state, episode(&world, "down"));
    assert!(incident.own().count() > 1, "a ticket needs both outages to fire");
    let outage = incident.outage(&world.state).expect("an outage");
    assert_eq!((outage.start_us, outage.length_us()), (second, 130 * S as u64));
}

#[test]
fn length_is_exact_only_if_the_end_was_seen() {
    for (good_us, length) in [(30 * S, "2 min 35 s"), (0, "at least 2 min 3")] {
        let mut world = world();
        run(&mut world, 155 * S, BAD);
        run(&mut world, good_us, Reason::Good);
        run(&mut world, 2 * MINUTE, Reason::Overloaded);
        let blind = outage(&world, "page-1h");
        assert_eq!((blind.status, blind.is_end_seen), (Status::Unknown, good_us > 0));

        run(&mut world, MINUTE, Reason::Good);
        let seen = outage(&world, "page-1h");
        assert!(seen.length_text().starts_with(length), "{seen:?}");
        assert_eq!(seen.length_us(), blind.length_us());
    }
}
