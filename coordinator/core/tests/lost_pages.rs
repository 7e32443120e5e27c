//! Tests `ProbityPageUndelivered`: the other receivers learn of a page that does not arrive.
//! Also tests `ProbityPageUnrouted`, for a page that has no route.

use probity_core::alerting::{AlertSource, HasSource, outbox};
use probity_core::{COMMAND_VERSION, pair_key};
use probity_proto::v1::command::Op;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

const RECEIVERS: [&str; 4] = ["chat", "mail", "pager", "second"];

#[derive(Clone, Copy, PartialEq)]
enum Response {
    Accepts,
    Fails,
    Rejects,
    RejectsRecipient,
}

fn receiver(name: &str) -> Resource {
    let receiver = match name {
        "chat" => Receiver::Slack(SlackReceiver::default()),
        "mail" => Receiver::Email(EmailReceiver::default()),
        _ => Receiver::Pagerduty(PagerDutyReceiver::default()),
    };
    let spec = ReceiverSpec { receiver: Some(receiver), ..ReceiverSpec::default() };
    resource("Receiver", name, Spec::Receiver(spec))
}

fn route(severity: &str, receivers: &[&str]) -> Resource {
    let spec = RouteSpec {
        r#match: [("severity".to_owned(), severity.to_owned())].into(),
        receivers: receivers.iter().map(|name| (*name).to_owned()).collect(),
        ..RouteSpec::default()
    };
    resource("Route", severity, Spec::Route(spec))
}

fn paging_slo(name: &str) -> Resource {
    let mut slo = slo(name, "web", 0);
    if let Some(Spec::Slo(spec)) = &mut slo.spec {
        spec.policy = "quick".to_owned();
    }
    slo
}

/// Two SLOs of the probe `web` page these receivers. `chat` has a route only for tickets.
fn shop_at_version(version: u32, paged: &[&str]) -> World {
    let mut world = World::at_version(version);
    world.join("p0", "eu");
    let rules = vec![paging_rule("fast", 5 * S)];
    let policy = BurnRatePolicySpec { rules, ..BurnRatePolicySpec::default() };
    let mut resources = vec![
        probe("web", S),
        paging_slo("one"),
        paging_slo("two"),
        resource("BurnRatePolicy", "quick", Spec::BurnRatePolicy(policy)),
        route("page", paged),
        route("ticket", &["chat"]),
    ];
    resources.extend(RECEIVERS.map(receiver));
    world.put(resources);
    run(&mut world, 60, Reason::Good);
    world
}

fn outage_at_version(version: u32, paged: &[&str]) -> World {
    let mut world = shop_at_version(version, paged);
    run(&mut world, 30, Reason::ConnectRefused);
    world
}

fn outage(paged: &[&str]) -> World {
    outage_at_version(COMMAND_VERSION, paged)
}

fn run(world: &mut World, seconds: i64, reason: Reason) {
    for _ in 0..seconds {
        world.pass(S);
        world.report("default/web", "p0", reason);
    }
}

/// Attempts each notification that is due at one receiver.
fn attempt(world: &mut World, receiver: &str, response: Response) {
    attempt_some(world, receiver, response, usize::MAX);
}

fn attempt_some(world: &mut World, receiver: &str, response: Response, count: usize) {
    let at_us = world.time_us;
    let result = |row: &OutboxRecord| EffectDone {
        episode: row.episode.clone(),
        receiver: row.receiver.clone(),
        revision: row.revision,
        delivered: matches!(response, Response::Accepts | Response::RejectsRecipient),
        given_up: response == Response::Rejects,
        error: if response == Response::Accepts { "" } else { "ben: denied" }.to_owned(),
        at_us,
        next_at_us: if response == Response::Fails { at_us + S } else { 0 },
        ..EffectDone::default()
    };
    let rows = world.state.outbox.iter().filter(|row| row.receiver == receiver);
    let done: Vec<EffectDone> =
        rows.filter(|row| outbox::due(row, at_us)).take(count).map(result).collect();
    assert!(!done.is_empty(), "nothing is due at {receiver}");
    world.apply(Op::EffectsDone(EffectsDone { done }));
}

fn open_reports(world: &World) -> Vec<&EpisodeRecord> {
    let open = world.state.episodes.iter().filter(|episode| episode.resolved_at_us == 0);
    open.filter(|episode| matches!(episode.source(), AlertSource::Receiver(_))).collect()
}

/// Each open alert about a receiver, as `pager: page to chat`.
fn reports(world: &World) -> Vec<String> {
    let describe = |episode: &EpisodeRecord| {
        let has_row = |name: &&str| world.state.outbox.get(&pair_key(&episode.id, name)).is_some();
        let notified: Vec<&str> = RECEIVERS.into_iter().filter(has_row).collect();
        let (failing, severity) = (episode.source().label().1, episode.severity_text());
        format!("{failing}: {severity} to {}", notified.join(", "))
    };
    open_reports(world).into_iter().map(describe).collect()
}

const NO_REPORT: [&str; 0] = [];

#[test]
fn page_that_waits_for_its_retry_at_a_working_receiver_is_not_lost() {
    let mut world = outage(&["pager"]);
    attempt(&mut world, "pager", Response::Fails);
    run(&mut world, 100, Reason::ConnectRefused);
    attempt_some(&mut world, "pager", Response::Accepts, 1);

    run(&mut world, 30, Reason::ConnectRefused);
    assert_eq!(reports(&world), NO_REPORT);

    attempt(&mut world, "pager", Response::Fails);
    assert_eq!(reports(&world), ["pager: page to chat"]);
}

#[test]
fn pages_that_wait_behind_a_failed_one_are_lost_too() {
    let mut world = outage(&["pager"]);
    attempt_some(&mut world, "pager", Response::Fails, 1);

    run(&mut world, 120, Reason::ConnectRefused);

    let summary = &world.texts(open_reports(&world)[0])["summary"];
    assert!(summary.starts_with("2 pages did not reach"), "{summary}");
}

#[test]
fn unconfirmed_pages_cause_one_page_after_two_minutes() {
    let mut world = outage(&["pager"]);
    attempt(&mut world, "pager", Response::Fails);
    run(&mut world, 119, Reason::ConnectRefused);
    assert_eq!(reports(&world), NO_REPORT);

    run(&mut world, 1, Reason::ConnectRefused);

    assert_eq!(reports(&world), ["pager: page to chat"]);
    let texts = world.texts(open_reports(&world)[0]);
    assert!(texts["summary"].contains("not reach receiver pager: shop is failing"), "{texts:?}");
    assert!(texts["description"].contains("ben: denied"), "{texts:?}");
}

#[test]
fn page_that_is_confirmed_in_time_is_not_reported() {
    let mut world = outage(&["pager"]);
    attempt(&mut world, "pager", Response::Fails);
    run(&mut world, 100, Reason::ConnectRefused);

    attempt(&mut world, "pager", Response::Accepts);
    run(&mut world, 30, Reason::ConnectRefused);

    assert_eq!(reports(&world), NO_REPORT);
}

#[test]
fn rank_of_the_receiver_that_got_the_page_decides_the_severity() {
    for (failing, working, expected) in [
        ("pager", "second", "pager: ticket to chat, second"),
        ("pager", "mail", "pager: page to chat, mail"),
        ("mail", "pager", "mail: ticket to chat, pager"),
    ] {
        let mut world = outage(&[failing, working]);

        attempt(&mut world, failing, Response::Rejects);
        attempt(&mut world, working, Response::Accepts);

        assert_eq!(reports(&world), [expected]);
    }
}

#[test]
fn page_replaces_the_ticket_when_a_later_page_reaches_no_pager() {
    let mut world = outage(&["pager", "second"]);
    attempt(&mut world, "second", Response::Accepts);
    attempt(&mut world, "pager", Response::Rejects);
    world.put(vec![route("page", &["pager"]), paging_slo("three")]);
    run(&mut world, 60, Reason::ConnectRefused);

    attempt(&mut world, "pager", Response::Rejects);

    assert_eq!(reports(&world), ["pager: page to chat"]);
}

#[test]
fn ticket_replaces_the_page_when_the_outage_is_over() {
    let mut world = outage(&["pager"]);
    attempt(&mut world, "pager", Response::Rejects);
    run(&mut world, 60, Reason::ConnectRefused);
    attempt(&mut world, "chat", Response::Accepts);

    run(&mut world, 600, Reason::Good);

    assert_eq!(reports(&world), ["pager: ticket to chat"]);
    let ticket = open_reports(&world)[0];
    let summary = &world.texts(ticket)["summary"];
    assert!(summary.contains("shop was failing") && summary.contains("now resolved"), "{summary}");
    let row = world.state.outbox.get(&pair_key(&ticket.id, "chat")).expect("a row");
    assert!(outbox::due(row, world.time_us), "{row:?}");
}

#[test]
fn report_says_was_failing_as_soon_as_the_runs_are_good() {
    let mut world = outage(&["pager"]);
    attempt(&mut world, "pager", Response::Rejects);

    run(&mut world, 30, Reason::Good);

    let summary = &world.texts(open_reports(&world)[0])["summary"];
    assert!(summary.contains("shop was failing"), "{summary}");
}

#[test]
fn page_stays_while_the_lost_pages_are_retried() {
    let mut world = outage(&["pager"]);
    attempt(&mut world, "pager", Response::Rejects);

    let (namespace, receiver) = ("default".to_owned(), "pager".to_owned());
    world.apply(Op::RetryNotifications(RetryNotifications { namespace, receiver }));
    world.put(vec![route("ticket", &["chat", "mail"])]);

    assert_eq!(reports(&world), ["pager: page to chat, mail"]);
}

#[test]
fn rejected_recipient_is_reported_and_the_mail_is_not_sent_again() {
    let mut world = outage(&["mail"]);

    attempt(&mut world, "mail", Response::RejectsRecipient);
    let retry = RetryNotifications { namespace: "default".to_owned(), receiver: "mail".to_owned() };
    world.apply(Op::RetryNotifications(retry));

    assert_eq!(reports(&world), ["mail: page to chat"]);
    let mut mails = world.state.outbox.iter().filter(|row| row.receiver == "mail");
    assert_eq!(mails.find(|row| outbox::due(row, i64::MAX)), None);
}

#[test]
fn lost_report_is_not_reported() {
    let mut world = outage(&["pager"]);
    attempt(&mut world, "pager", Response::Rejects);
    run(&mut world, 30, Reason::ConnectRefused);

    attempt(&mut world, "chat", Response::Rejects);
    run(&mut world, 130, Reason::ConnectRefused);

    assert_eq!(reports(&world), ["pager: page to chat"]);
}

#[test]
fn report_ends_when_the_receiver_works_or_is_deleted() {
    let endings: [fn(&mut World); 3] = [
        |world| attempt(world, "pager", Response::Accepts),
        |world| {
            let (namespace, name) = ("default".to_owned(), "pager".to_owned());
            let answer = Some(ReceiverAnswer::default());
            world.apply(Op::TestReceiver(TestReceiver { namespace, name, answer }));
        },
        |world| {
            world.delete("Route", "page");
            world.delete("Receiver", "pager");
        },
    ];
    for (index, end) in endings.into_iter().enumerate() {
        let mut world = outage(&["pager"]);
        attempt(&mut world, "pager", Response::Fails);
        run(&mut world, 120, Reason::ConnectRefused);
        assert_eq!(reports(&world), ["pager: page to chat"]);

        end(&mut world);

        assert_eq!(reports(&world), NO_REPORT, "ending {index}");
    }
}

#[test]
fn silenced_page_is_not_lost() {
    let mut world = outage(&["pager"]);
    attempt(&mut world, "pager", Response::Fails);

    silence_pages(&mut world);
    run(&mut world, 130, Reason::ConnectRefused);

    assert_eq!(reports(&world), NO_REPORT);
}

#[test]
fn command_version_7_reports_no_lost_page() {
    let mut world = outage_at_version(7, &["pager"]);

    attempt(&mut world, "pager", Response::Rejects);
    world.apply(Op::AddSilence(AddSilence {
        namespace: "default".to_owned(),
        alert: "receiver:pager/undelivered".to_owned(),
        duration_us: HOUR as u64,
        ..AddSilence::default()
    }));

    assert_eq!(reports(&world), NO_REPORT);
    assert!(world.state.silences.is_empty(), "0.7.0 rejects a silence with this name");
}

/// An outage in which only the route for tickets is left.
fn unrouted_outage(version: u32) -> World {
    let mut world = shop_at_version(version, &["pager"]);
    world.delete("Route", "page");
    run(&mut world, 30, Reason::ConnectRefused);
    world
}

#[test]
fn pages_without_a_route_cause_one_ticket_after_two_minutes() {
    let mut world = unrouted_outage(COMMAND_VERSION);
    run(&mut world, 89, Reason::ConnectRefused);
    assert_eq!(reports(&world), NO_REPORT);

    run(&mut world, 31, Reason::ConnectRefused);

    assert_eq!(reports(&world), ["*: ticket to chat"]);
    let texts = world.texts(open_reports(&world)[0]);
    assert!(texts["summary"].contains("route matches 2 pages"), "{texts:?}");
}

fn silence_pages(world: &mut World) {
    world.apply(Op::AddSilence(AddSilence {
        namespace: "default".to_owned(),
        r#match: [("rule".to_owned(), "fast".to_owned())].into(),
        duration_us: HOUR as u64,
        ..AddSilence::default()
    }));
}

#[test]
fn ticket_ends_when_no_unrouted_page_is_left() {
    let endings: [fn(&mut World); 3] = [
        |world| _ = world.put(vec![route("page", &["pager"])]),
        |world| run(world, 600, Reason::Good),
        silence_pages,
    ];
    for (number, end) in endings.into_iter().enumerate() {
        let mut world = unrouted_outage(COMMAND_VERSION);
        run(&mut world, 120, Reason::ConnectRefused);
        assert_eq!(reports(&world), ["*: ticket to chat"]);

        end(&mut world);

        assert_eq!(reports(&world), NO_REPORT, "ending {number}");
    }
}

#[test]
fn route_outside_its_hours_causes_no_ticket() {
    let mut world = unrouted_outage(COMMAND_VERSION);
    let mut closed = route("page", &["pager"]);
    if let Some(Spec::Route(spec)) = &mut closed.spec {
        spec.hours = Some(Default::default());
    }
    world.put(vec![closed]);

    run(&mut world, 120, Reason::ConnectRefused);

    assert_eq!(reports(&world), NO_REPORT);
}

#[test]
fn command_version_7_reports_no_unrouted_page() {
    let mut world = unrouted_outage(7);

    run(&mut world, 120, Reason::ConnectRefused);

    assert_eq!(reports(&world), NO_REPORT);
}

#[test]
fn ended_report_says_why_it_has_ended() {
    type Case = (fn() -> World, fn(&mut World), &'static str);
    let lost: fn() -> World = || {
        let mut world = outage(&["pager"]);
        attempt(&mut world, "pager", Response::Fails);
        world
    };
    let unrouted: fn() -> World = || unrouted_outage(COMMAND_VERSION);
    let delete_pager: fn(&mut World) = |world| {
        world.delete("Route", "page");
        world.delete("Receiver", "pager");
    };
    let cases: [Case; 5] = [
        (lost, |world| attempt(world, "pager", Response::Accepts), "receiver pager accepts"),
        (lost, |world| run(world, 600, Reason::Good), "a ticket replaces this alert"),
        (lost, delete_pager, "receiver pager was deleted"),
        (unrouted, silence_pages, "each unrouted page now has a route, is muted or is over"),
        (unrouted, |world| _ = world.delete("Route", "ticket"), "no routed receiver is left"),
    ];
    for (arrange, end, expected) in cases {
        let mut world = arrange();
        run(&mut world, 120, Reason::ConnectRefused);
        let id = open_reports(&world)[0].id.clone();

        end(&mut world);

        let summary = &world.texts(world.state.episodes.get(&id).expect("kept"))["summary"];
        assert!(summary.starts_with(expected), "{summary}");
    }
}
