//! Tests that a storm loses no notification, and that the cost of an alert or a delivery does not
//! depend on the other alerts and routes (rule R23). The number of allocations stands for the cost.

use probity_core::alerting::outbox;
use probity_core::alerting::stage::Stage;
use probity_core::alerting::words::extent::Counter;
use probity_core::{assign, invariants};
use probity_proto::v1::command::Op;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

/// More alerts than this are planned in rounds.
const STORM: usize = 1_200;

fn receiver(name: &str, receiver: Receiver) -> Resource {
    let spec = ReceiverSpec { receiver: Some(receiver), ..ReceiverSpec::default() };
    resource("Receiver", name, Spec::Receiver(spec))
}

/// A route to a webhook, a pager and a chat, with reminders.
fn route(team: &str) -> Resource {
    let spec = RouteSpec {
        r#match: [("team".to_owned(), team.to_owned())].into(),
        receivers: ["hook", "pager", "chat"].map(str::to_owned).to_vec(),
        repeat_every_us: HOUR as u64,
        ..RouteSpec::default()
    };
    resource("Route", team, Spec::Route(spec))
}

fn site(number: usize) -> Resource {
    let mut site = probe(&format!("site-{number}"), 10 * S);
    site.labels.insert("team".to_owned(), "team-0".to_owned());
    if let Some(Spec::Probe(spec)) = &mut site.spec {
        spec.verdict = Some(VerdictRule { quorum: 1, down_after: 1, recover_after: 1 });
        spec.alerts = vec![ProbeAlert {
            name: "down".to_owned(),
            severity: "page".to_owned(),
            condition: Some(probe_alert::Condition::DownForUs(0)),
        }];
    }
    site
}

/// A cluster whose sites all work.
fn fleet(sites: usize, routes: usize) -> World {
    let mut world = World::new();
    world.is_unchecked = true;
    world.join("p0", "eu");
    let receivers = [
        receiver("hook", Receiver::Webhook(WebhookReceiver::default())),
        receiver("pager", Receiver::Pagerduty(PagerDutyReceiver::default())),
        receiver("chat", Receiver::Slack(SlackReceiver::default())),
    ];
    let routes = (0..routes).map(|number| route(&format!("team-{number}")));
    world.put(receivers.into_iter().chain(routes).chain((0..sites).map(site)).collect());
    for _ in 0..3 {
        run(&mut world, |_| false);
    }
    world
}

/// The rows of the runs that are due. The sites whose numbers `fails` takes are down.
fn rows(world: &mut World, fails: impl Fn(usize) -> bool) -> Vec<ReportRow> {
    let open = Vec::from_iter(world.state.assignments.iter().filter(|a| a.until_us == 0).cloned());
    let row = |a: &AssignmentRecord| {
        let count = assign::end_n(a, world.time_us).checked_sub(a.next_n).filter(|n| *n > 0)?;
        let number = a.check.rsplit('-').next()?.parse().ok()?;
        let reason = if fails(number) { Reason::ConnectRefused } else { Reason::Good };
        Some(world.next_row("p0", a.id, a.next_n, &[(count as u32, reason)]))
    };
    open.iter().filter_map(row).collect()
}

/// Lets one interval pass, and reports its runs.
fn run(world: &mut World, fails: impl Fn(usize) -> bool) {
    world.pass(10 * S);
    for some in rows(world, fails).chunks(100) {
        world.rows(some.to_vec());
    }
}

fn due(world: &World, receiver: &str) -> Vec<OutboxRecord> {
    let own = world.state.outbox.iter().filter(|row| row.receiver == receiver);
    own.filter(|row| outbox::due(row, world.time_us)).cloned().collect()
}

fn respond(world: &mut World, rows: &[OutboxRecord], status: u32) {
    let at_us = world.time_us;
    let outcome = |row: &OutboxRecord| EffectDone {
        episode: row.episode.clone(),
        receiver: row.receiver.clone(),
        revision: row.revision,
        delivered: status == 200,
        status,
        at_us,
        next_at_us: if status == 200 { 0 } else { at_us + S },
        ..EffectDone::default()
    };
    world.apply(Op::EffectsDone(EffectsDone { done: rows.iter().map(outcome).collect() }));
}

fn deliver(world: &mut World, receiver: &str) -> Vec<OutboxRecord> {
    let rows = due(world, receiver);
    respond(world, &rows, 200);
    rows
}

/// The number in the title of a message.
fn subjects(world: &World, row: &OutboxRecord) -> Option<usize> {
    let episode = world.state.episodes.get(&row.episode)?;
    let extent = Counter::new(&world.state, episode).count(&world.state, row, episode, || true)?;
    Some(extent.subjects)
}

fn allocations(work: impl FnOnce()) -> u64 {
    allocation_counter::measure(work).count_total
}

#[test]
fn delivery_costs_the_same_in_a_storm() {
    for to in ["hook", "pager", "chat"] {
        let [few, many] = [10, STORM].map(|sites| {
            let mut world = fleet(sites, 1);
            run(&mut world, |_| true);
            world.pass(S);
            let rows = due(&world, to);
            // The end of the second includes any round that the delivery has asked for.
            allocations(|| {
                respond(&mut world, &rows[..1], 200);
                world.pass(S);
            })
        });

        assert!(many <= 2 * few, "{to}: {few} and {many} allocations");
    }
}

/// The cost of the report that fires the alert of the first site, while `others` are down.
fn cost_of_an_alert(others: usize, routes: usize) -> u64 {
    let mut world = fleet(others + 1, routes);
    run(&mut world, |site| site != 0);
    world.pass(10 * S);
    let first = world.open("default/site-0", "p0").expect("an assignment");
    let row = world.next_row("p0", first.id, first.next_n, &[(1, Reason::ConnectRefused)]);

    let cost = allocations(|| world.rows(vec![row]));

    assert_eq!(due(&world, "hook").len(), others + 1);
    cost
}

#[test]
fn alert_costs_the_same_in_a_storm_and_among_many_routes() {
    let alone = cost_of_an_alert(10, 5);

    let (in_storm, among_routes) = (cost_of_an_alert(STORM, 5), cost_of_an_alert(10, 500));

    assert!(in_storm <= 2 * alone, "{alone} and {in_storm} allocations");
    assert!(among_routes <= alone + alone / 10, "{alone} and {among_routes} allocations");
}

#[test]
fn storm_reaches_each_receiver_and_is_one_page() {
    let mut world = fleet(STORM, 1);

    run(&mut world, |_| true);

    assert_eq!(deliver(&mut world, "hook").len(), STORM);
    world.pass(S / 2 + 1);
    assert_eq!(deliver(&mut world, "chat").len(), STORM);
    let paged = deliver(&mut world, "pager");
    assert_eq!(paged.iter().filter(|row| row.group == paged[0].group).count(), STORM);
    assert_eq!(subjects(&world, &paged[0]), Some(STORM));
    assert_eq!(invariants::check(&world.state), []);
}

#[test]
fn page_of_a_storm_resolves_only_with_its_last_outage() {
    let mut world = fleet(STORM, 1);
    run(&mut world, |_| true);
    world.pass(S);
    deliver(&mut world, "pager");

    for _ in 0..25 {
        run(&mut world, |site| site == 7);
        assert_eq!(due(&world, "pager").len(), 0);
    }
    for _ in 0..25 {
        run(&mut world, |_| false);
    }

    assert!(deliver(&mut world, "pager").iter().any(|row| row.resolved));
    let own = world.state.outbox.iter().filter(|row| row.receiver == "pager");
    assert!(own.map(Stage::of).all(|stage| stage == Stage::Resolved));
    assert_eq!(invariants::check(&world.state), []);
}

#[test]
fn later_incident_pages_within_half_a_second_during_a_storm() {
    let mut world = fleet(STORM + 1, 1);
    for _ in 0..9 {
        run(&mut world, |site| site != 0);
        deliver(&mut world, "pager");
    }

    run(&mut world, |_| true);
    world.pass(S / 2 + 1);

    let paged = due(&world, "pager");
    assert_eq!(paged.len(), 1);
    let episode = world.state.episodes.get(&paged[0].episode).expect("an episode");
    assert_eq!(paged[0].group, episode.number, "it has a key of its own");
    assert_eq!(subjects(&world, &paged[0]), Some(1));
}

#[test]
fn webhook_that_works_gets_an_alert_that_has_ended_in_its_queue() {
    for (status, expected) in
        [(None, &[false, true][..]), (Some(429), &[false, true]), (Some(500), &[true])]
    {
        let mut world = fleet(1, 1);
        run(&mut world, |_| true);
        if let Some(status) = status {
            let rows = due(&world, "hook");
            respond(&mut world, &rows, status);
        }
        for _ in 0..6 {
            run(&mut world, |_| false);
        }

        let messages = (0..3).flat_map(|_| deliver(&mut world, "hook"));

        assert_eq!(Vec::from_iter(messages.map(|row| row.resolved)), expected, "{status:?}");
    }
}
