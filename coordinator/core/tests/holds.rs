//! Notifications that are held back by a silence, or by a paging alert of the same SLO. The tests
//! compare the notifications that a receiver gets, in order.

use probity_core::alerting::{holds, outbox};
use probity_core::resource_key;
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result as Answer;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

/// An SLO and its receivers. The SLO has two alerts, `page` and `ticket`. `page` fires and resolves
/// a few seconds before `ticket` does.
struct Alerting {
    world: World,
    /// The receivers that do not accept notifications.
    down: Vec<&'static str>,
    /// One line for each notification that a receiver accepted. A line names the receiver, the
    /// alert rule and the event, for example `chat: ticket fires`.
    heard: Vec<String>,
}

impl Alerting {
    /// `routes` has a severity and a receiver for each route.
    fn new(routes: &[(&str, &str)]) -> Alerting {
        let mut world = World::new();
        world.join("p0", "a");
        let rule = |name: &str, severity: &str, burn_rate_milli, short_s| BurnRateRule {
            name: name.to_owned(),
            severity_text: severity.to_owned(),
            burn_rate_milli,
            long_us: 60 * S as u64,
            short_us: short_s * S as u64,
            ..BurnRateRule::default()
        };
        let rules = vec![rule("page", "page", 14_400, 5), rule("ticket", "ticket", 50_000, 30)];
        let policy = BurnRatePolicySpec { rules, ..BurnRatePolicySpec::default() };
        let mut slo = slo("shop", "web", 0);
        if let Some(Spec::Slo(spec)) = &mut slo.spec {
            spec.policy = "quick".to_owned();
        }
        let policy = resource("BurnRatePolicy", "quick", Spec::BurnRatePolicy(policy));
        world.put(vec![probe("web", S), slo, policy]);
        let mut resources = vec![
            resource("Receiver", "pager", Spec::Receiver(ReceiverSpec::default())),
            resource("Receiver", "chat", Spec::Receiver(ReceiverSpec::default())),
        ];
        for (severity, receiver) in routes {
            let route = RouteSpec {
                r#match: [("severity".to_owned(), (*severity).to_owned())].into(),
                receivers: vec![(*receiver).to_owned()],
                ..RouteSpec::default()
            };
            resources.push(resource("Route", severity, Spec::Route(route)));
        }
        world.put(resources);
        let mut alerting = Alerting { world, down: Vec::new(), heard: Vec::new() };
        alerting.run(60, Reason::Good);
        alerting
    }

    /// Advances the clock one second at a time. Each second, the prober reports one run whose
    /// outcome is `reason`, and the leader sends the notifications that are due.
    fn run(&mut self, seconds: i64, reason: Reason) {
        for _ in 0..seconds {
            self.world.pass(S);
            self.world.report("default/web", "p0", reason);
            self.deliver();
        }
    }

    fn deliver(&mut self) {
        let now = self.world.time_us;
        let state = &self.world.state;
        // The leader skips receivers that do not exist.
        let exists = |row: &OutboxRecord| {
            state.resources.get(&resource_key("Receiver", "default", &row.receiver)).is_some()
        };
        let due = state.outbox.iter().filter(|row| outbox::due(row, now) && exists(row));
        let due: Vec<OutboxRecord> = due.cloned().collect();
        let mut done = Vec::new();
        for row in due {
            let delivered = !self.down.contains(&row.receiver.as_str());
            if delivered {
                let episode = self.world.state.episodes.get(&row.episode).expect("an episode");
                let word = if row.resolved { "resolved" } else { "fires" };
                self.heard.push(format!("{}: {} {word}", row.receiver, episode.rule));
            }
            done.push(EffectDone {
                episode: row.episode,
                receiver: row.receiver,
                revision: row.revision,
                delivered,
                status: if delivered { 200 } else { 503 },
                error: if delivered { String::new() } else { "HTTP 503".to_owned() },
                at_us: now,
                next_at_us: if delivered { 0 } else { now + S },
                ..EffectDone::default()
            });
        }
        if !done.is_empty() {
            self.world.apply(Op::EffectsDone(EffectsDone { done }));
        }
    }

    fn silence(&mut self, alert: &str, seconds: i64) -> String {
        let op = AddSilence {
            namespace: "default".to_owned(),
            alert: alert.to_owned(),
            duration_us: (seconds * S) as u64,
            reason: "deploy".to_owned(),
            ..AddSilence::default()
        };
        match self.world.apply(Op::AddSilence(op)) {
            Answer::Applied(applied) => applied.name,
            Answer::Refused(refused) => panic!("{refused:?}"),
        }
    }

    fn holds_of(&self, rule: &str) -> Vec<String> {
        let state = &self.world.state;
        let episode = state.episodes.iter().find(|e| e.rule == rule && e.resolved_at_us == 0);
        let episode = episode.unwrap_or_else(|| panic!("{rule} does not fire"));
        holds::of_episode(state, episode).iter().map(ToString::to_string).collect()
    }
}

const BOTH: &[(&str, &str)] = &[("page", "pager"), ("ticket", "chat")];

#[test]
fn ticket_waits_until_the_page_of_its_slo_is_over() {
    let mut alerting = Alerting::new(BOTH);

    alerting.run(45, Reason::ConnectRefused);
    assert_eq!(alerting.holds_of("ticket"), ["page, which fires too and is more urgent"]);
    assert_eq!(alerting.heard, ["pager: page fires"]);

    alerting.run(13, Reason::Good);
    assert_eq!(alerting.heard[1..], ["pager: page resolved", "chat: ticket fires"]);

    alerting.run(60, Reason::Good);
    assert_eq!(alerting.heard[3..], ["chat: ticket resolved"]);
}

#[test]
fn page_that_no_receiver_gets_holds_nothing_back() {
    let no_route: &[(&str, &str)] = &[("ticket", "chat")];
    let no_receiver: &[(&str, &str)] = &[("page", "absent"), ("ticket", "chat")];
    for (routes, down) in [(no_route, vec![]), (no_receiver, vec![]), (BOTH, vec!["pager"])] {
        let mut alerting = Alerting::new(routes);
        alerting.down = down;
        alerting.run(50, Reason::ConnectRefused);
        assert_eq!(alerting.heard, ["chat: ticket fires"], "{routes:?}");
    }
}

#[test]
fn silence_holds_back_what_the_receiver_does_not_know() {
    let fires = "pager: page fires";
    let resolved = "pager: page resolved";
    // When the silence begins and how long it lasts, in seconds after the start of an outage of
    // 30 s. The page fires after 9 s, and resolves 5 s after the outage.
    for (from, lasts, heard) in [
        // The alert begins and ends within the silence.
        (0, 60, vec![]),
        // It still fires when the silence ends.
        (0, 20, vec![fires, resolved]),
        // The receiver knew of the alert before.
        (15, 60, vec![fires, resolved]),
        // The silence is over before the alert fires.
        (0, 5, vec![fires, resolved]),
    ] {
        let mut alerting = Alerting::new(&[("page", "pager")]);
        alerting.run(from, Reason::ConnectRefused);
        alerting.silence("shop/page", lasts);
        alerting.run(30 - from, Reason::ConnectRefused);
        alerting.run(60, Reason::Good);
        assert_eq!(alerting.heard, heard, "silence from {from} s for {lasts} s");
    }
}

#[test]
fn episode_records_the_start_and_the_end_of_its_silence() {
    let mut alerting = Alerting::new(&[("page", "pager")]);
    alerting.run(20, Reason::ConnectRefused);
    let id = alerting.silence("shop/page", 1_000);
    let from_us = alerting.world.time_us;
    alerting.run(5, Reason::ConnectRefused);

    let end = EndSilence { namespace: "default".to_owned(), id: id.clone() };
    alerting.world.apply(Op::EndSilence(end));

    let episode = alerting.world.state.episodes.iter().find(|episode| episode.rule == "page");
    let mutings = episode.expect("an episode").mutings.iter();
    let recorded = Vec::from_iter(mutings.map(|m| (&*m.name, &*m.reason, m.from_us, m.until_us)));
    assert_eq!(recorded, [(&*id, "deploy", from_us, alerting.world.time_us)]);
}

#[test]
fn notification_is_due_at_the_moment_when_the_silence_ends() {
    let mut alerting = Alerting::new(&[("page", "pager")]);
    alerting.silence("shop", 1_000);
    alerting.run(20, Reason::ConnectRefused);
    let id = alerting.silence("shop/page", 20);
    let ends_at = alerting.world.time_us + 20 * S;
    assert!(alerting.holds_of("page").len() == 2 && id == "s-2", "{:?}", alerting.holds_of("page"));
    let end = EndSilence { namespace: "default".to_owned(), id: "s-1".to_owned() };
    alerting.world.apply(Op::EndSilence(end));
    let row = |alerting: &Alerting| alerting.world.state.outbox.iter().next().cloned();
    assert!(row(&alerting).is_some_and(|row| row.suppressed), "one silence is left");

    for _ in 0..21 {
        alerting.world.pass(S);
        alerting.world.report("default/web", "p0", Reason::ConnectRefused);
    }

    let row = row(&alerting).expect("a row");
    assert!(!row.suppressed && row.next_attempt_at_us == ends_at, "{row:?}, expected {ends_at}");
    let episode = alerting.world.state.episodes.get(&row.episode).expect("an episode");
    assert!(episode.fired_at_us < ends_at - 20 * S, "the notification has the original start");
}

#[test]
fn resolve_is_sent_if_a_former_leader_may_have_sent_the_alert() {
    let mut alerting = Alerting::new(&[("page", "pager")]);
    // The leader dies after it sent the notification, and before it committed that.
    while alerting.world.state.outbox.is_empty() {
        alerting.world.pass(S);
        alerting.world.report("default/web", "p0", Reason::ConnectRefused);
    }
    alerting.world.apply(Op::LeaderStarted(LeaderStarted {
        member: 2,
        term: 2,
        command_version: 0,
    }));
    alerting.silence("shop/page", 1_000);

    alerting.run(5, Reason::ConnectRefused);
    assert_eq!(alerting.heard, Vec::<String>::new(), "the silence holds for the new leader");

    alerting.run(30, Reason::Good);
    assert_eq!(alerting.heard, ["pager: page resolved"]);
}

#[test]
fn delivery_that_overlaps_with_a_silence_counts() {
    let mut alerting = Alerting::new(&[("page", "pager")]);
    while alerting.world.state.outbox.is_empty() {
        alerting.world.pass(S);
        alerting.world.report("default/web", "p0", Reason::ConnectRefused);
    }
    let sent = alerting.world.state.outbox.iter().next().cloned().expect("a row");
    alerting.silence("shop/page", 1_000);
    let done = EffectDone {
        episode: sent.episode,
        receiver: sent.receiver,
        revision: sent.revision,
        delivered: true,
        status: 200,
        at_us: alerting.world.time_us,
        next_at_us: alerting.world.time_us + 60 * S,
        ..EffectDone::default()
    };
    alerting.world.apply(Op::EffectsDone(EffectsDone { done: vec![done] }));

    let row = alerting.world.state.outbox.iter().next().expect("a row");
    assert!(!row.suppressed && row.next_attempt_at_us != 0, "Alertmanager needs repeats: {row:?}");
}

#[test]
fn wrong_silence_is_refused_with_the_reason() {
    let mut alerting = Alerting::new(BOTH);
    let day = 86_400 * S as u64;
    for (alert, duration_us, problem) in [
        ("", day, "a silence needs an alert or a label"),
        ("shop/page", 0, "a silence lasts between 1 s and 30 d"),
        ("shop/page", 31 * day, "a silence lasts between 1 s and 30 d"),
        ("cart/page", day, "no SLO or probe \"cart\" in namespace default"),
        ("shop/pages", day, "shop has no alert \"pages\" (there are: page, ticket, no-data)"),
    ] {
        let op = AddSilence {
            namespace: "default".to_owned(),
            alert: alert.to_owned(),
            duration_us,
            ..AddSilence::default()
        };
        match alerting.world.apply(Op::AddSilence(op)) {
            Answer::Refused(refused) => assert!(refused.message.contains(problem), "{refused:?}"),
            Answer::Applied(_) => panic!("{alert} for {duration_us} was accepted"),
        }
    }
    for _ in 0..100 {
        alerting.silence("shop", 60);
    }
    let op = AddSilence {
        namespace: "default".to_owned(),
        alert: "shop".to_owned(),
        duration_us: day,
        ..AddSilence::default()
    };
    let refused = alerting.world.apply(Op::AddSilence(op));
    assert!(matches!(refused, Answer::Refused(r) if r.message.contains("at most 100")));
    let audit = alerting.world.state.audit.iter().rfind(|a| a.action == "silence");
    let audit = audit.expect("an audit record");
    assert_eq!(audit.after_json, "slo=shop for 1 min: deploy");
}

#[test]
fn new_route_gets_the_alerts_that_fire_already() {
    let route = |receivers: &[&str]| {
        let route = RouteSpec {
            r#match: [("severity".to_owned(), "page".to_owned())].into(),
            receivers: receivers.iter().map(|name| (*name).to_owned()).collect(),
            ..RouteSpec::default()
        };
        vec![resource("Route", "late", Spec::Route(route))]
    };
    let mut alerting = Alerting::new(&[]);
    alerting.run(45, Reason::ConnectRefused);

    alerting.world.put(route(&["pager"]));
    alerting.deliver();
    assert_eq!(alerting.heard, ["pager: page fires"]);

    alerting.silence("shop", 5);
    alerting.world.put(route(&["pager", "chat"]));
    alerting.deliver();
    assert_eq!(alerting.heard, ["pager: page fires"], "the silence holds for a new receiver");

    alerting.run(6, Reason::ConnectRefused);
    assert_eq!(alerting.heard[1..], ["chat: page fires"]);
}

/// Begins a maintenance of 40 s. The page gets a short window of 30 s, so it outlasts a repair.
fn begin_maintenance(alerting: &mut Alerting) {
    let rules = vec![paging_rule("page", 30 * S)];
    let policy = BurnRatePolicySpec { rules, ..BurnRatePolicySpec::default() };
    let maintenance = MaintenanceSpec {
        names: vec!["web".to_owned()],
        suppress_notifications: true,
        duration_us: 40 * S as u64,
        ..MaintenanceSpec::default()
    };
    alerting.world.put(vec![
        resource("BurnRatePolicy", "quick", Spec::BurnRatePolicy(policy)),
        resource("Maintenance", "patch", Spec::Maintenance(maintenance)),
    ]);
}

/// A maintenance in which the service fails from second 5 until second `until`.
fn maintained(until: i64) -> Alerting {
    let mut alerting = Alerting::new(BOTH);
    begin_maintenance(&mut alerting);
    alerting.run(5, Reason::Good);
    alerting.run(until - 5, Reason::StatusMismatch);
    alerting.run(40 - until, Reason::Good);
    alerting
}

#[test]
fn maintenance_that_went_well_pages_nobody() {
    let mut alerting = maintained(32);
    assert_eq!(
        alerting.holds_of("page"),
        ["a past maintenance or silence, unless the service fails again"]
    );

    alerting.run(120, Reason::Good);

    assert_eq!(alerting.heard, [""; 0]);
}

#[test]
fn held_page_is_sent_at_the_end_of_a_maintenance_if_the_service_fails() {
    assert_eq!(maintained(40).heard, ["pager: page fires"]);
}

#[test]
fn held_page_is_sent_if_the_service_fails_again_after_a_maintenance() {
    let mut alerting = maintained(32);
    alerting.run(3, Reason::Good);

    alerting.run(1, Reason::StatusMismatch);

    assert_eq!(alerting.heard, ["pager: page fires"]);
}

#[test]
fn held_page_follows_what_all_probers_have_seen() {
    use Reason::{Good, StatusMismatch as Bad};
    // Each row has the outcomes of p0 and p1 in the last three seconds of the maintenance.
    for (p0, p1, is_sent) in [
        ([Some(Bad); 3], [Some(Good); 3], true),
        ([Some(Good); 3], [Some(Bad); 3], true),
        ([Some(Bad), None, None], [Some(Bad), Some(Bad), Some(Good)], false),
    ] {
        let mut alerting = Alerting::new(BOTH);
        alerting.world.join("p1", "a");
        alerting.world.pass(10 * S);
        begin_maintenance(&mut alerting);
        let earlier = std::iter::repeat_n((Some(Bad), Some(Bad)), 36);

        for outcomes in earlier.chain(p0.into_iter().zip(p1)) {
            alerting.world.pass(S);
            for (prober, reason) in [("p0", outcomes.0), ("p1", outcomes.1)] {
                reason.inspect(|reason| alerting.world.report("default/web", prober, *reason));
            }
        }
        assert_eq!(alerting.holds_of("page"), ["maintenance patch"]);
        alerting.world.pass(S);
        alerting.deliver();

        assert_eq!(alerting.heard.len(), usize::from(is_sent), "{p0:?} and {p1:?}");
    }
}
