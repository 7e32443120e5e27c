//! Tests the text that an alert sends to the person on call. Also tests when an alert resolves.

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

/// Three probers in two zones run the probe `web`, whose SLO fires within seconds.
fn world(annotations: &[(&str, &str)]) -> World {
    let mut world = World::new();
    for (prober, zone) in [("p0", "eu"), ("p1", "eu"), ("p2", "us")] {
        world.join(prober, zone);
    }
    let rule = paging_rule("fast", 5 * S);
    let annotations =
        annotations.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect();
    let policy =
        BurnRatePolicySpec { rules: vec![rule], annotations, ..BurnRatePolicySpec::default() };
    let mut slo = slo("web-slo", "web", 0);
    if let Some(Spec::Slo(spec)) = &mut slo.spec {
        spec.policy = "quick".to_owned();
    }
    let policy = resource("BurnRatePolicy", "quick", Spec::BurnRatePolicy(policy));
    world.put(vec![probe("web", S), slo, policy]);
    world
}

fn report_for(world: &mut World, seconds: i64, reason: Reason) {
    for _ in 0..seconds {
        world.pass(S);
        for prober in ["p0", "p1", "p2"] {
            world.report("default/web", prober, reason);
        }
    }
}

fn annotation(world: &World, name: &str) -> Option<String> {
    let episode = world.state.episodes.iter().next().expect("an episode");
    world.texts(episode).get(name).cloned()
}

#[test]
fn alert_says_what_is_broken_how_badly_for_whom_why_and_what_to_do() {
    let mut world = world(&[]);
    report_for(&mut world, 60, Reason::Good);
    report_for(&mut world, 30, Reason::ConnectRefused);

    let summary = annotation(&world, "summary").expect("a summary");
    assert!(summary.starts_with("shop is failing: "), "{summary}");
    assert!(summary.ends_with("% of runs in the last 5 s (connect_refused)"), "{summary}");
    let description = annotation(&world, "description").expect("a description");
    let lines: Vec<&str> = description.lines().collect();
    assert!(lines[0].starts_with("Since: ") && lines[0].ends_with(" UTC"));
    assert!(lines[1].contains("at the present rate the 1 d budget is gone in "), "{description}");
    assert_eq!(
        lines[2..],
        ["Seen from: 3 of 3 probers, in eu, us", "Target: 127.0.0.1:1", "Why: connect_refused"]
    );
    assert_eq!(
        annotation(&world, "next_step").as_deref(),
        Some("`probity describe probe web -n default` shows the failed runs")
    );

    report_for(&mut world, 20, Reason::Good);
    let resolved = annotation(&world, "summary").expect("a summary");
    assert!(
        resolved.starts_with("resolved after 30 s: shop was failing: 100 % of runs"),
        "{resolved}"
    );
    let description = annotation(&world, "description").expect("a description");
    assert!(!description.contains("Impact") && description.contains("Since"), "{description}");
    assert_eq!(annotation(&world, "next_step"), None, "nothing is left to do");
}

#[test]
fn announced_change_and_its_rollback_are_in_the_text() {
    let mut world = world(&[("runbook_url", "https://runbooks.example.com/web")]);
    report_for(&mut world, 60, Reason::Good);
    let deploy = Annotate {
        namespace: "default".to_owned(),
        subject: "Service/shop".to_owned(),
        text: "shop v2 was deployed".to_owned(),
        rollback: "kubectl rollout undo deploy/shop".to_owned(),
        ..Annotate::default()
    };
    world.apply(probity_proto::v1::command::Op::Annotate(deploy));
    report_for(&mut world, 30, Reason::ConnectRefused);

    let description = annotation(&world, "description").expect("a description");
    let change = description.lines().last().expect("a line");
    assert!(change.starts_with("Changed: shop v2 was deployed (ops, "), "{description}");
    assert_eq!(
        annotation(&world, "next_step").as_deref(),
        Some(
            "if the change is the cause, roll back: `kubectl rollout undo deploy/shop`\nOtherwise \
             follow https://runbooks.example.com/web"
        )
    );
}

fn alert_state(world: &World) -> AlertState {
    world.state.alerts.iter().next().expect("an alert").state()
}

#[test]
fn failures_that_come_and_go_are_one_alert() {
    let mut world = world(&[]);
    report_for(&mut world, 60, Reason::Good);
    report_for(&mut world, 30, Reason::ConnectRefused);
    assert_eq!(alert_state(&world), AlertState::Firing);

    for _ in 0..3 {
        report_for(&mut world, 7, Reason::Good);
        assert_eq!(alert_state(&world), AlertState::CoolingDown);
        assert_eq!(world.state.episodes.iter().next().map(|e| e.resolved_at_us), Some(0));
        report_for(&mut world, 4, Reason::ConnectRefused);
        assert_eq!(alert_state(&world), AlertState::Firing);
    }

    assert_eq!(world.state.episodes.len(), 1);
}

#[test]
fn failure_that_comes_back_after_the_end_is_a_new_alert() {
    let mut world = world(&[]);
    report_for(&mut world, 60, Reason::Good);
    report_for(&mut world, 30, Reason::ConnectRefused);
    let lasted = world.time_us;
    report_for(&mut world, 15, Reason::Good);

    let episode = world.state.episodes.iter().next().expect("an episode").clone();
    assert!(episode.resolved_at_us != 0, "good for longer than two short windows");
    assert!(episode.cooling_since_us < lasted + 7 * S, "{episode:?}");
    assert_eq!(alert_state(&world), AlertState::CoolingDown, "the long window has bad runs");

    report_for(&mut world, 5, Reason::ConnectRefused);
    assert_eq!(alert_state(&world), AlertState::Firing);
    assert_eq!(world.state.episodes.len(), 2);
    let newest = world.state.episodes.iter().max_by_key(|e| e.number).expect("an episode");
    let text = &world.texts(newest)["description"];
    assert!(text.contains("Again: this alert was resolved "), "{text}");

    report_for(&mut world, 100, Reason::Good);
    assert_eq!(alert_state(&world), AlertState::Inactive);
}

#[test]
fn texts_of_a_policy_replace_those_of_probity() {
    let runbook = "https://runbooks.example.com/web";
    let mut world = world(&[("summary", "Sell nothing"), ("runbook_url", runbook)]);
    report_for(&mut world, 60, Reason::Good);
    report_for(&mut world, 30, Reason::ConnectRefused);

    assert_eq!(annotation(&world, "summary").as_deref(), Some("Sell nothing"));
    assert_eq!(annotation(&world, "next_step"), Some(format!("follow {runbook}")));
}
