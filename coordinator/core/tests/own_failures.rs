//! What members tell in the leader's place, what they warn of, and the announced stop.

use probity_core::alerting::no_quorum::{self, Look, Outcome, Watch};
use probity_core::alerting::senders;
use probity_core::alerting::urgent::UrgentReceivers;
use probity_core::restore::into_new_cluster;
use probity_proto::v1::command::Op;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

fn member(id: u64) -> MemberRecord {
    let max_command_version = probity_core::COMMAND_VERSION;
    MemberRecord { id, name: format!("c{id}"), max_command_version, ..MemberRecord::default() }
}

fn put_member(world: &mut World, member: MemberRecord) {
    world.apply(Op::PutMember(PutMember { member: Some(member) }));
}

fn team_probe(name: &str, team: &str, severity: &str) -> Resource {
    let mut probe = probe(name, 5 * S);
    probe.labels = [("team".into(), team.into()), ("app".into(), name.into())].into();
    if let Some(Spec::Probe(spec)) = &mut probe.spec {
        let condition = Some(probe_alert::Condition::DownForUs(S as u64));
        spec.alerts =
            vec![ProbeAlert { name: "down".into(), severity: severity.into(), condition }];
    }
    probe
}

fn route(world: &mut World, name: &str, (label, value): (&str, &str), receiver: Receiver) {
    let r#match = [(label.to_owned(), value.to_owned())].into();
    let route = RouteSpec { r#match, receivers: vec![name.to_owned()], ..RouteSpec::default() };
    let receiver = ReceiverSpec { receiver: Some(receiver), ..Default::default() };
    world.put(vec![
        resource("Receiver", name, Spec::Receiver(receiver)),
        resource("Route", name, Spec::Route(route)),
    ]);
}

fn webhook() -> Receiver {
    Receiver::Webhook(WebhookReceiver::default())
}

/// Three members. Team `shop` has pages, and team `blog` has only tickets.
fn world() -> World {
    let mut world = World::at_version(probity_core::COMMAND_VERSION);
    for id in 1..=3 {
        world.apply(Op::AddMember(AddMember { member: Some(member(id)) }));
    }
    for (team, severity) in [("shop", "page"), ("blog", "ticket")] {
        world.put(vec![team_probe(team, team, severity)]);
        route(&mut world, team, ("team", team), webhook());
    }
    world
}

fn prepared(world: &World, member: u64) -> Vec<QuorumPage> {
    no_quorum::prepare(&world.state, member, &UrgentReceivers::of(&world.state))
}

/// Looks once a second, and accepts all messages. Returns their seconds, and whether they resolve.
fn watch_for(
    watch: &mut Watch,
    pages: &[QuorumPage],
    seconds: impl IntoIterator<Item = u64>,
    look: Look,
) -> Vec<(u64, bool)> {
    let mut sent = Vec::new();
    for second in seconds {
        let mono_us = second * S as u64;
        for page in watch.look(Look { mono_us, wall_us: START + mono_us as i64, ..look }, pages) {
            watch.on_sent(&page, Outcome::Accepted, mono_us);
            sent.push((second, page.resolved_at_us != 0));
        }
    }
    sent
}

const ALONE: Look = Look { mono_us: 0, wall_us: 0, leader_age_us: None, is_stop_announced: false };
const LED: Look = Look { leader_age_us: Some(0), ..ALONE };

#[test]
fn lost_quorum_pages_the_receivers_of_urgent_alerts_under_one_key() {
    let mut world = world();
    route(&mut world, "ops", ("alertname", "ProbityNoQuorum"), webhook());

    let [second, third, removed] = [2, 3, 9].map(|member| prepared(&world, member));

    assert_eq!(Vec::from_iter(second.iter().map(|page| &page.receiver)), ["ops", "shop"]);
    assert_eq!(no_quorum::key(&second[0]), no_quorum::key(&third[0]));
    assert_eq!(second[0].labels, third[0].labels);
    assert_eq!(removed, []);
}

#[test]
fn alertmanager_gets_a_repeated_alert_for_each_team_but_not_for_each_probe() {
    let mut world = world();
    world.put((0..150).map(|n| team_probe(&format!("a{n}"), "search", "page")).collect());
    route(&mut world, "am", ("severity", "page"), Receiver::Alertmanager(Default::default()));

    let mut pages = prepared(&world, 2);
    pages.retain(|page| page.receiver == "am");

    assert_eq!(Vec::from_iter(pages.iter().map(|page| &page.labels["team"])), ["search", "shop"]);
    let sent = watch_for(&mut Watch::default(), &pages, 0..130, ALONE);
    assert_eq!(sent, [(60, false), (60, false), (120, false), (120, false)]);
}

#[test]
fn page_is_sent_once_and_resolved_across_a_restart() {
    let pages = prepared(&world(), 2);
    let mut watch = Watch::default();
    assert_eq!(watch_for(&mut watch, &pages, 0..200, ALONE), [(60, false)]);

    let mut watch = Watch::new(watch.stored());

    assert_eq!(watch_for(&mut watch, &pages, 0..200, ALONE), []);
    assert_eq!(watch_for(&mut watch, &pages, 200..400, LED), [(200, true)]);
    assert_eq!(watch.stored().pages, []);
}

#[test]
fn resolve_waits_for_the_page_and_is_retried() {
    let pages = prepared(&world(), 2);
    let mut watch = Watch::default();
    watch_for(&mut watch, &pages, 0..60, ALONE);
    let mono_us = 60 * S as u64;
    let firing = watch.look(Look { mono_us, ..ALONE }, &pages);

    assert_eq!(watch.look(Look { mono_us, ..LED }, &pages), []);
    watch.on_sent(&firing[0], Outcome::Accepted, mono_us);
    let resolve = watch.look(Look { mono_us, ..LED }, &pages);
    watch.on_sent(&resolve[0], Outcome::Failed { pause_us: 7 * S as u64 }, mono_us);

    assert_eq!(watch_for(&mut watch, &pages, 61..200, LED), [(67, true)]);
}

#[test]
fn page_is_resolved_only_if_an_attempt_may_have_arrived() {
    let pages = prepared(&world(), 2);
    let (refused, broken) = (Outcome::NotTaken { pause_us: 0 }, Outcome::Failed { pause_us: 0 });
    for (outcomes, resolves) in [([refused, refused], 0), ([broken, refused], 1)] {
        let mut watch = Watch::default();
        watch_for(&mut watch, &pages, 0..60, ALONE);
        for (second, outcome) in [60, 62].into_iter().zip(outcomes) {
            let mono_us = second * S as u64;
            let sent = watch.look(Look { mono_us, ..ALONE }, &pages);
            watch.on_sent(&sent[0], outcome, mono_us);
        }

        let sent = watch_for(&mut Watch::new(watch.stored()), &pages, 63..99, LED);

        assert_eq!(sent.len(), resolves, "{outcomes:?}");
    }
}

#[test]
fn full_disk_pages_once_although_the_process_is_restarted_again_and_again() {
    let full = |page| QuorumPage { disk_full: true, ..page };
    let pages: Vec<_> = prepared(&world(), 2).into_iter().map(full).collect();
    let mut watch = Watch::default();
    let mut sent = Vec::new();
    for _ in 0..3 {
        sent.extend(watch_for(&mut watch, &pages, 0..5, LED));
        watch.stop();
        sent.extend(watch_for(&mut watch, &pages, 5..6, LED));
        assert!(watch.is_notified());
        watch = Watch::new(watch.stored());
    }

    assert_eq!(sent, [(5, false)]);
    assert_eq!(watch_for(&mut watch, &pages, 0..99, LED), [(60, true)]);
}

#[test]
fn only_a_recent_sign_a_suspension_or_a_stop_of_an_hour_keeps_a_member_quiet() {
    let pages = prepared(&world(), 2);
    let sent = |look| watch_for(&mut Watch::default(), &pages, 0..4_000, look);

    assert_eq!(sent(Look { leader_age_us: Some(59 * S as u64), ..ALONE }), []);
    assert_eq!(sent(Look { leader_age_us: Some(60 * S as u64), ..ALONE }), [(60, false)]);
    assert_eq!(sent(Look { is_stop_announced: true, ..ALONE }), [(3_600, false)]);
    assert_eq!(watch_for(&mut Watch::default(), &pages, [0, 900, 901], ALONE), []);
}

#[test]
fn members_that_can_send_take_turns() {
    let mut world = world();
    let turns = |world: &World| {
        let choose = |attempts| senders::choose(&world.state, 2, ("default", "shop"), attempts);
        [0, 1, 2, 3].map(|attempts| choose(attempts).map_or(2, |member| member.id))
    };
    assert_eq!(turns(&world), [2, 1, 3, 2]);

    let unusable = UnusableReceiver {
        namespace: "default".into(),
        receiver: "shop".into(),
        error: "refused".into(),
    };
    put_member(&mut world, MemberRecord { unusable_receivers: vec![unusable], ..member(2) });
    assert_eq!(turns(&world), [1, 3, 1, 3]);

    world.apply(Op::MembersSilent(MembersSilent { members: vec![1, 3] }));
    assert_eq!(turns(&world), [2; 4]);
}

/// The alert, its severity and the receiver of each open notification about a member.
fn notified(world: &World) -> Vec<String> {
    let open = world.state.outbox.iter().filter(|row| !row.suppressed && !row.resolved);
    let open = open.filter(|row| !row.resolve_follows);
    let line = |row: &OutboxRecord| {
        let labels = &world.state.episodes.get(&row.episode).expect("an episode").labels;
        format!("{} {} {}", labels["alertname"], labels["severity"], row.receiver)
    };
    open.filter(|row| row.episode.contains("member:")).map(line).collect()
}

#[test]
fn warning_is_a_ticket_then_a_page_and_ends_with_its_member() {
    let mut world = world();
    route(&mut world, "ops", ("severity", "ticket"), webhook());
    for (urgent, wanted) in
        [(false, "ProbityRootEnds ticket ops"), (true, "ProbityRootEnds page shop")]
    {
        let warning =
            MemberWarning { kind: WarningKind::RootEnds.into(), urgent, ..Default::default() };

        put_member(&mut world, MemberRecord { warnings: vec![warning], ..member(3) });

        assert_eq!(notified(&world), [wanted]);
    }
    world.apply(Op::RemoveMember(RemoveMember { id: 3 }));
    assert_eq!(notified(&world), [""; 0]);
}

#[test]
fn restore_keeps_the_warnings_that_it_does_not_solve() {
    let mut world = world();
    route(&mut world, "ops", ("severity", "ticket"), webhook());
    let warning = |kind: WarningKind| MemberWarning { kind: kind.into(), ..Default::default() };
    let warnings = [WarningKind::FilesRefused, WarningKind::StoreDeleted].map(warning).to_vec();
    put_member(&mut world, MemberRecord { warnings, ..member(3) });
    let restored = MemberRecord { id: 9, ..member(3) };

    into_new_cluster(&mut world.state, world.index, "new", restored, world.time_us)
        .expect("restored");

    world.pass(S);
    assert_eq!(notified(&world), ["ProbityFilesRefused ticket ops"]);
    let kept = &world.state.members.iter().next().expect("a member").warnings;
    assert_eq!(*kept, [warning(WarningKind::FilesRefused)]);
}

#[test]
fn only_an_additional_credential_fires_the_expiry_ticket_again() {
    let mut world = world();
    route(&mut world, "ops", ("severity", "ticket"), webhook());
    let mut episodes = Vec::new();
    for ids in ["t-1", "t-1 t-2", "t-2"] {
        let describe = |id: &str| ExpiringCredential { id: id.to_owned(), ..Default::default() };
        let warning = MemberWarning {
            kind: WarningKind::CredentialExpires.into(),
            credentials: ids.split(' ').map(describe).collect(),
            ..Default::default()
        };

        put_member(&mut world, MemberRecord { warnings: vec![warning], ..member(3) });

        assert_eq!(notified(&world).pop().as_deref(), Some("ProbityCredentialExpires ticket ops"));
        let alert = world.state.alerts.iter().find(|alert| alert.rule == "credential-expires");
        episodes.push(alert.expect("the alert").episode.clone());
    }
    assert_ne!(episodes[0], episodes[1]);
    assert_eq!(episodes[1], episodes[2]);
}

fn announce(world: &mut World, seconds: u64) -> command_result::Result {
    world
        .apply(Op::AnnounceStop(AnnounceStop { for_us: seconds * S as u64, reason: String::new() }))
}

#[test]
fn announced_stop_holds_alerts_until_it_expires_or_is_ended() {
    let ends: [fn(&mut World); 2] = [|world| world.pass(101 * S), |world| drop(announce(world, 0))];
    for end in ends {
        let mut world = world();
        route(&mut world, "ops", ("severity", "ticket"), webhook());
        assert!(matches!(announce(&mut world, 3_601), command_result::Result::Refused(_)));
        announce(&mut world, 300);
        world.apply(Op::MembersSilent(MembersSilent { members: vec![3] }));
        world.pass(200 * S);
        assert_eq!(notified(&world), [""; 0]);

        end(&mut world);

        assert_eq!(notified(&world), ["ProbityMemberSilent ticket ops"]);
    }
}

/// Each rolling upgrade stores this event. With other words, a rollback would page.
#[test]
fn member_that_returns_is_recorded_in_the_words_of_the_last_release() {
    let mut world = world();
    world.apply(Op::MembersSilent(MembersSilent { members: vec![3] }));

    world.apply(Op::MembersSilent(MembersSilent { members: vec![] }));

    let mut events = world.state.events.iter().filter(|event| event.subject == "Member/c3");
    assert_eq!(events.next_back().map(|event| event.message.as_str()), Some("answers again"));
}

#[test]
fn restarts_do_not_begin_the_wait_for_a_leader_again() {
    let pages = prepared(&world(), 2);
    let mut watch = Watch::default();
    assert_eq!(watch_for(&mut watch, &pages, 0..40, ALONE), []);

    let mut watch = Watch::new(watch.stored());

    assert_eq!(watch_for(&mut watch, &pages, 0..40, ALONE), [(30, false)]);
}
