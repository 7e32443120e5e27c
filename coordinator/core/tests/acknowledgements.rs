//! Acknowledgements: made by people in Probity, or reported by a receiver.

use probity_core::alerting::outbox;
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result as Answer;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

/// A world in which an SLO's `page` alert is firing. No receiver has been notified yet.
fn firing() -> World {
    let mut world = World::new();
    world.join("p0", "a");
    let rule = paging_rule("page", 5 * S);
    let policy = BurnRatePolicySpec { rules: vec![rule], ..BurnRatePolicySpec::default() };
    let mut slo = slo("shop", "web", 0);
    if let Some(Spec::Slo(spec)) = &mut slo.spec {
        spec.policy = "quick".to_owned();
    }
    let receiver = |name: &str, receiver: Receiver| {
        resource(
            "Receiver",
            name,
            Spec::Receiver(ReceiverSpec { receiver: Some(receiver), ..Default::default() }),
        )
    };
    let receivers = ["pagerduty", "slack"].map(str::to_owned).to_vec();
    let route = RouteSpec { receivers, ..RouteSpec::default() };
    world.put(vec![
        probe("web", S),
        resource("BurnRatePolicy", "quick", Spec::BurnRatePolicy(policy)),
        slo,
        receiver("pagerduty", Receiver::Pagerduty(PagerDutyReceiver::default())),
        receiver("slack", Receiver::Slack(SlackReceiver::default())),
        resource("Route", "all", Spec::Route(route)),
    ]);
    while world.state.outbox.is_empty() {
        world.pass(S);
        world.report("default/web", "p0", Reason::ConnectRefused);
    }
    world
}

/// Delivers the due notifications, and returns them as texts: "pagerduty: Acknowledged".
fn deliver(world: &mut World) -> Vec<String> {
    world.pass(S);
    let now = world.time_us;
    let due: Vec<OutboxRecord> =
        world.state.outbox.iter().filter(|row| outbox::due(row, now)).cloned().collect();
    let done = |row: &OutboxRecord| EffectDone {
        episode: row.episode.clone(),
        receiver: row.receiver.clone(),
        revision: row.revision,
        delivered: true,
        status: 202,
        at_us: now,
        ..EffectDone::default()
    };
    let effects = EffectsDone { done: due.iter().map(done).collect() };
    world.apply(Op::EffectsDone(effects));
    due.iter().map(|row| format!("{}: {:?}", row.receiver, row.notice())).collect()
}

fn acknowledge(world: &mut World, alert: &str, undo: bool) -> Answer {
    world.apply(Op::Acknowledge(Acknowledge {
        namespace: "default".to_owned(),
        alert: alert.to_owned(),
        reason: "on it".to_owned(),
        undo,
        incident: 0,
    }))
}

fn acknowledged_by(world: &World) -> Option<String> {
    let episode = world.state.episodes.iter().next().expect("an episode");
    episode.acknowledgement.as_ref().map(|a| a.actor.clone())
}

#[test]
fn acknowledgement_follows_the_alert_to_pagerduty_but_not_to_slack() {
    let both = ["pagerduty: State", "slack: State"];
    let mut world = firing();
    assert_eq!(deliver(&mut world), both);
    acknowledge(&mut world, "shop/page", false);
    assert_eq!(deliver(&mut world), ["pagerduty: Acknowledged"]);
    assert_eq!(deliver(&mut world), Vec::<String>::new());

    // PagerDuty must know the alert before its acknowledgement.
    let mut world = firing();
    acknowledge(&mut world, "shop/page", false);
    assert_eq!(deliver(&mut world), both);
    assert_eq!(deliver(&mut world), ["pagerduty: Acknowledged"]);
    acknowledge(&mut world, "shop/page", true);
    assert_eq!(deliver(&mut world), Vec::<String>::new(), "its API has no undo");

    for _ in 0..35 {
        world.pass(S);
        world.report("default/web", "p0", Reason::Good);
    }
    assert_eq!(deliver(&mut world), both, "both hear that the alert is resolved");
}

#[test]
fn only_a_firing_alert_can_be_acknowledged() {
    let mut world = firing();
    for (alert, undo, problem) in [
        ("shop/page", true, "alert shop/page is not acknowledged"),
        ("shop/no-data", false, "alert \"shop/no-data\" is not firing in namespace default"),
        ("shop", false, "alert \"shop\" is not firing"),
    ] {
        match acknowledge(&mut world, alert, undo) {
            Answer::Refused(refused) => assert!(refused.message.contains(problem), "{refused:?}"),
            Answer::Applied(_) => panic!("{alert} was accepted"),
        }
    }
    assert!(matches!(acknowledge(&mut world, "shop/page", false), Answer::Applied(_)));
    assert_eq!(acknowledged_by(&world).as_deref(), Some("ops"));
    let audit = world.state.audit.iter().last().expect("a record");
    assert_eq!((audit.subject.as_str(), audit.after_json.as_str()), ("Alert/shop/page", "on it"));
}

#[test]
fn news_of_a_receiver_counts_once_and_in_order() {
    use ReceiverEventKind::{Acknowledged, Closed, Unacknowledged};
    let mut world = firing();
    deliver(&mut world);
    let episode = world.state.episodes.iter().next().expect("an episode").clone();
    // A receiver with a short limit for keys knows the episode by this short form of its id.
    let short = format!("default/page#{}", episode.number);
    let episode = episode.id;
    let (anna, nobody) = (Some("Anna"), None);
    for (kind, at_us, expected) in [
        (Acknowledged, 10, anna),
        (Unacknowledged, 20, nobody),
        (Acknowledged, 10, nobody),
        (Acknowledged, 20, nobody),
        (Closed, 30, anna),
        (Unacknowledged, 25, anna),
        // An event with a time far in the future must not block later events for long.
        (Unacknowledged, i64::MAX, nobody),
    ] {
        let event = ReceiverEvent {
            namespace: "default".to_owned(),
            receiver: "pagerduty".to_owned(),
            episode: if kind == Closed { short.clone() } else { episode.clone() },
            kind: kind as i32,
            at_us,
        };
        let actor = "Anna".to_owned();
        let op = Some(Op::ReceiverEvent(event));
        world.command(Command { version: 1, actor, op, ..Command::default() });
        assert_eq!(acknowledged_by(&world).as_deref(), expected, "{kind:?} at {at_us}");
    }
    assert!(world.state.outbox.iter().all(|row| row.event_at_us < world.time_us + HOUR));
    assert_eq!(deliver(&mut world), Vec::<String>::new(), "PagerDuty knows its own news");

    let foreign = ReceiverEvent {
        namespace: "search".to_owned(),
        receiver: "pagerduty".to_owned(),
        episode,
        kind: Acknowledged as i32,
        at_us: world.time_us + HOUR,
    };
    let refused = world.apply(Op::ReceiverEvent(foreign));
    assert!(matches!(refused, Answer::Refused(_)), "another namespace has no say: {refused:?}");
}

#[test]
fn news_need_an_incident_and_only_the_newest_are_kept() {
    use probity_core::news::{NAMESPACE_NEWS_KEPT, of_namespace};
    let mut world = firing();
    let incident = world.state.episodes.iter().next().expect("an episode").number;
    let news = PublishNews {
        namespace: "default".to_owned(),
        incident,
        headline: "We know the cause.".to_owned(),
        ..PublishNews::default()
    };
    for _ in 0..=NAMESPACE_NEWS_KEPT {
        world.apply(Op::PublishNews(news.clone()));
    }
    for wrong in [
        PublishNews { incident: incident + 1, ..news.clone() },
        PublishNews { namespace: "other".to_owned(), number: 2, ..news.clone() },
        PublishNews { headline: String::new(), ..news.clone() },
        PublishNews { text: "x".repeat(1_001), ..news.clone() },
    ] {
        let answer = world.apply(Op::PublishNews(wrong.clone()));
        assert!(matches!(answer, Answer::Refused(_)), "{wrong:?}");
    }
    let kept = of_namespace(&world.state, "default");
    assert_eq!(kept.len(), NAMESPACE_NEWS_KEPT);
    assert_eq!((kept[0].number, kept[0].probe.as_str()), (2, "web"));
}
