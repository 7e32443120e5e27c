//! Tests notifications that a receiver does not accept. They stay in a list, and are sent again
//! when the receiver works. They must not flood the receiver.

use probity_core::alerting::outbox;
use probity_core::alerting::undelivered::{has_destination, is_listed, is_undelivered};
use probity_proto::v1::command::Op;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

fn pager(receiver: Receiver) -> Resource {
    let spec = ReceiverSpec { receiver: Some(receiver), ..Default::default() };
    resource("Receiver", "pager", Spec::Receiver(spec))
}

fn webhook(url: &str) -> Resource {
    let url = url.to_owned();
    pager(Receiver::Webhook(WebhookReceiver { url, ..WebhookReceiver::default() }))
}

/// One prober runs the probe `web`, whose alert fires within seconds and notifies `receiver`.
fn world(receiver: Resource) -> World {
    let mut world = World::new();
    world.join("p0", "eu");
    let rule = paging_rule("fast", 5 * S);
    let policy = BurnRatePolicySpec { rules: vec![rule], ..BurnRatePolicySpec::default() };
    let mut slo = slo("web-slo", "web", 0);
    if let Some(Spec::Slo(spec)) = &mut slo.spec {
        spec.policy = "quick".to_owned();
    }
    let policy = resource("BurnRatePolicy", "quick", Spec::BurnRatePolicy(policy));
    let route = RouteSpec { receivers: vec!["pager".to_owned()], ..RouteSpec::default() };
    let route = resource("Route", "all", Spec::Route(route));
    world.put(vec![probe("web", S), slo, policy, receiver, route]);
    report_for(&mut world, 60, Reason::Good);
    world
}

fn report_for(world: &mut World, seconds: i64, reason: Reason) {
    for _ in 0..seconds {
        world.pass(S);
        world.report("default/web", "p0", reason);
    }
}

fn row(world: &World) -> OutboxRecord {
    let rows: Vec<&OutboxRecord> = world.state.outbox.iter().collect();
    assert_eq!(rows.len(), 1, "{rows:?}");
    rows[0].clone()
}

/// Simulates an attempt to send each notification that is due. `delivered` says whether the attempt
/// succeeds. A failed attempt is retried after a second, unless `given_up` is set.
fn answer(world: &mut World, delivered: bool, given_up: bool) {
    let now = world.time_us;
    let answered = |row: &OutboxRecord| EffectDone {
        episode: row.episode.clone(),
        receiver: row.receiver.clone(),
        revision: row.revision,
        delivered,
        given_up,
        error: if delivered { String::new() } else { "no".to_owned() },
        at_us: now,
        next_at_us: if delivered || given_up { 0 } else { now + S },
        ..EffectDone::default()
    };
    let due = world.state.outbox.iter().filter(|row| outbox::due(row, now));
    let done = due.map(answered).collect();
    world.apply(Op::EffectsDone(EffectsDone { done }));
}

#[test]
fn refused_notification_is_sent_again_when_its_receiver_changes() {
    let mut world = world(webhook("http://a.example"));
    report_for(&mut world, 30, Reason::ConnectRefused);
    answer(&mut world, false, true);
    let since = world.time_us;
    report_for(&mut world, 30, Reason::ConnectRefused);
    let refused = row(&world);
    assert!(is_undelivered(&refused) && refused.given_up, "{refused:?}");
    assert_eq!(refused.undelivered_since_us, since);
    assert!(!outbox::due(&refused, world.time_us + 3_600 * S), "it is not sent by itself");
    let event = world.state.events.iter().find(|event| event.subject == "Receiver/pager");
    let recorded = world.state.events.iter().any(|e| e.message.contains("was not notified that"));
    assert!(recorded, "{event:?}");

    world.put(vec![webhook("http://b.example")]);

    assert!(outbox::due(&row(&world), world.time_us));
    answer(&mut world, true, false);
    let delivered = row(&world);
    assert!(!is_undelivered(&delivered) && !delivered.given_up, "{delivered:?}");
}

#[test]
fn resolve_is_sent_although_the_alert_was_refused() {
    let mut world = world(webhook("http://a.example"));
    report_for(&mut world, 30, Reason::ConnectRefused);
    answer(&mut world, false, true);
    report_for(&mut world, 30, Reason::Good);

    let resolved = row(&world);

    assert!(resolved.resolved && outbox::due(&resolved, world.time_us), "{resolved:?}");
}

#[test]
fn alert_that_may_have_been_sent_after_its_resolve_is_resolved_again() {
    for receiver in [webhook("http://a.example"), pager(Receiver::Pagerduty(Default::default()))] {
        let mut world = world(receiver);
        report_for(&mut world, 30, Reason::ConnectRefused);
        answer(&mut world, true, false);
        let late = SentLate { receiver: "pager".to_owned(), episodes: vec![row(&world).episode] };
        world.apply(Op::SentLate(late.clone()));
        assert!(!outbox::due(&row(&world), i64::MAX), "a true alert needs no correction");
        report_for(&mut world, 400, Reason::Good);
        answer(&mut world, true, false);
        assert!(row(&world).resolved && !outbox::due(&row(&world), i64::MAX));

        world.apply(Op::SentLate(late));

        assert!(row(&world).resolved && outbox::due(&row(&world), world.time_us));
    }
}

/// Lets the alert fire three times while its receiver does not answer.
fn fire_three_times(world: &mut World) {
    for _ in 0..3 {
        report_for(world, 30, Reason::ConnectRefused);
        answer(world, false, false);
        report_for(world, 90, Reason::Good);
        answer(world, false, false);
    }
}

#[test]
fn people_get_the_newest_state_after_an_outage_and_programs_get_all() {
    let slack = SlackReceiver { url_secret_ref: "slack".to_owned(), ..SlackReceiver::default() };
    let mut people = world(pager(Receiver::Slack(slack)));
    fire_three_times(&mut people);
    let newest = row(&people);
    assert!(newest.resolved && newest.replaced == 2, "{newest:?}");
    let first = people.state.episodes.iter().map(|e| e.fired_at_us).min().expect("an episode");
    assert!(newest.undelivered_since_us - first < 40 * S, "the list says since when: {newest:?}");

    let mut programs = world(webhook("http://a.example"));
    fire_three_times(&mut programs);
    assert_eq!(programs.state.outbox.len(), 3);
}

#[test]
fn deferred_recipient_keeps_a_mail_listed_but_delays_no_reminder() {
    let mut world = world(pager(Receiver::Email(EmailReceiver::default())));
    report_for(&mut world, 30, Reason::ConnectRefused);
    let first_us = world.time_us;

    for _ in 0..2 {
        let (OutboxRecord { episode, receiver, revision, .. }, at_us) =
            (row(&world), world.time_us);
        let sent = EffectDone { episode, receiver, revision, at_us, ..EffectDone::default() };
        let done =
            vec![EffectDone { delivered: true, partly: true, next_at_us: at_us + S, ..sent }];
        world.apply(Op::EffectsDone(EffectsDone { done }));
        report_for(&mut world, 5, Reason::ConnectRefused);
    }

    let deferred = row(&world);
    assert!(is_undelivered(&deferred) && outbox::due(&deferred, world.time_us), "{deferred:?}");
    assert_eq!(deferred.delivered_at_us, first_us);
}

fn delete_receiver(world: &mut World) {
    world.delete("Route", "all");
    world.delete("Receiver", "pager");
}

#[test]
fn deleted_receiver_is_kept_until_it_has_its_resolve() {
    for receiver in [webhook("http://a.example"), pager(Receiver::Pagerduty(Default::default()))] {
        let mut world = world(receiver);
        report_for(&mut world, 30, Reason::ConnectRefused);
        answer(&mut world, true, false);
        delete_receiver(&mut world);
        assert!(!has_destination(&world.state, &row(&world)), "it gets only the resolve");

        world.delete("SLO", "web-slo");

        assert!(row(&world).resolved && outbox::due(&row(&world), world.time_us));
        answer(&mut world, false, false);
        assert!(is_listed(&world.state, &row(&world)), "{:?}", row(&world));
        world.pass(S);
        answer(&mut world, true, false);
        assert!(world.state.deleted_receivers.is_empty());
    }
}

#[test]
fn deleted_receiver_gets_the_resolve_of_an_unconfirmed_alert() {
    let mut world = world(webhook("http://a.example"));
    report_for(&mut world, 30, Reason::ConnectRefused);
    answer(&mut world, false, false);

    delete_receiver(&mut world);
    world.delete("SLO", "web-slo");

    assert!(row(&world).resolved && outbox::due(&row(&world), world.time_us));
    assert!(has_destination(&world.state, &row(&world)));
}

#[test]
fn deleted_receiver_that_rejected_the_alert_needs_no_resolve() {
    let mut world = world(webhook("http://a.example"));
    report_for(&mut world, 30, Reason::ConnectRefused);
    answer(&mut world, false, true);

    delete_receiver(&mut world);

    assert!(world.state.outbox.is_empty());
    assert!(world.state.deleted_receivers.is_empty());
}

#[test]
fn new_receiver_takes_over_the_resolve_of_a_deleted_one() {
    let mut world = world(webhook("http://a.example"));
    report_for(&mut world, 30, Reason::ConnectRefused);
    answer(&mut world, true, false);
    delete_receiver(&mut world);
    world.delete("SLO", "web-slo");
    answer(&mut world, false, true);

    world.put(vec![webhook("http://b.example")]);

    assert!(outbox::due(&row(&world), world.time_us));
    assert!(world.state.deleted_receivers.is_empty());
}

/// Delivers only the due notification in this stage, and returns its episode.
fn deliver_only(world: &mut World, stage: outbox::stage::Stage) -> String {
    report_for(world, 1, Reason::ConnectRefused);
    let at_us = world.time_us;
    let is_meant =
        |row: &&OutboxRecord| outbox::due(row, at_us) && outbox::stage::Stage::of(row) == stage;
    let row = world.state.outbox.iter().find(is_meant).cloned().expect("it is due");
    let OutboxRecord { episode, receiver, revision, .. } = row.clone();
    let sent = EffectDone { episode, receiver, revision, at_us, ..EffectDone::default() };
    let done = vec![EffectDone { delivered: true, ..sent }];
    world.apply(Op::EffectsDone(EffectsDone { done }));
    row.episode
}

#[test]
fn firing_alert_is_repeated_only_after_a_late_resolve() {
    use outbox::stage::Stage::{Firing, Resolving};
    for (receiver, messages) in [
        (webhook("http://a.example"), vec![Firing, Resolving, Firing]),
        (webhook("http://a.example"), vec![Resolving, Firing]),
        (pager(Receiver::Slack(Default::default())), vec![Firing, Resolving, Firing]),
        (pager(Receiver::Pagerduty(Default::default())), vec![Firing, Resolving]),
    ] {
        let mut world = world(receiver);
        report_for(&mut world, 30, Reason::ConnectRefused);
        let old = deliver_only(&mut world, Firing);
        report_for(&mut world, 400, Reason::Good);
        answer(&mut world, false, false);
        report_for(&mut world, 30, Reason::ConnectRefused);

        for stage in messages {
            assert_eq!(deliver_only(&mut world, stage) == old, stage == Resolving);
        }

        assert_eq!(world.state.outbox.iter().find(|row| outbox::due(row, i64::MAX)), None);
    }
}
