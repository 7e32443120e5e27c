//! Alerts of probes: when they fire, when they resolve, and what they say.

use probity_core::alerting::words;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

const MINUTE: i64 = 60 * S;
const DAY: i64 = 24 * HOUR;
const PROBERS: [&str; 3] = ["p0", "p1", "p2"];

fn alert(name: &str, condition: Condition) -> ProbeAlert {
    let severity = "critical".to_owned();
    ProbeAlert { name: name.to_owned(), severity, condition: Some(condition) }
}

fn down_for(us: i64) -> ProbeAlert {
    alert("down", Condition::DownForUs(us as u64))
}

fn with_alerts(mut probe: Resource, alerts: Vec<ProbeAlert>) -> Resource {
    if let Some(Spec::Probe(spec)) = &mut probe.spec {
        spec.alerts = alerts;
    }
    probe.document_json = format!("{:?}", probe.spec);
    probe
}

/// Three probers in two zones run the probe, and all alerts notify one receiver.
fn world(probe: Resource) -> World {
    let mut world = World::new();
    for (prober, zone) in PROBERS.into_iter().zip(["eu", "eu", "us"]) {
        world.join(prober, zone);
    }
    let route = RouteSpec { receivers: vec!["pager".to_owned()], ..RouteSpec::default() };
    let receiver = Spec::Receiver(ReceiverSpec::default());
    let route = resource("Route", "all", Spec::Route(route));
    world.put(vec![probe, resource("Receiver", "pager", receiver), route]);
    world
}

/// Lets time pass in steps. After each step, all probers report the same outcome.
fn report_for(world: &mut World, check: &str, (step, total): (i64, i64), reason: Reason) {
    for _ in 0..total / step {
        world.pass(step);
        PROBERS.iter().for_each(|prober| world.report(check, prober, reason));
    }
}

/// The `target` label of each firing probe alert. For an alert without this label, returns the
/// alert's source (`probe:...`).
fn firing(world: &World) -> Vec<String> {
    let is_open = |e: &&EpisodeRecord| e.resolved_at_us == 0 && e.slo.starts_with("probe:");
    let open = world.state.episodes.iter().filter(is_open);
    open.map(|e| e.labels.get("target").unwrap_or(&e.slo).clone()).collect()
}

#[test]
fn outage_fires_after_its_time_and_resolves_with_the_recovery() {
    let mut world = world(with_alerts(probe("web", 10 * S), vec![down_for(5 * MINUTE)]));
    report_for(&mut world, "default/web", (10 * S, 5 * MINUTE), Reason::Good);
    let began = world.time_us;
    report_for(&mut world, "default/web", (10 * S, 4 * MINUTE), Reason::ConnectRefused);
    assert_eq!(world.verdict("default/web"), Verdict::Down);
    assert_eq!(firing(&world), [""; 0], "it is pending");
    let state = world.state.alerts.iter().next().expect("an alert").state();
    assert_eq!(state, AlertState::Pending);

    report_for(&mut world, "default/web", (10 * S, 2 * MINUTE), Reason::ConnectRefused);
    let episode = world.state.episodes.iter().next().expect("it fires").clone();
    let after = episode.fired_at_us - began;
    assert!((5 * MINUTE..5 * MINUTE + 20 * S).contains(&after), "after {} s", after / S);
    let labels: Vec<String> = episode.labels.iter().map(|(k, v)| format!("{k}={v}")).collect();
    assert_eq!(
        labels,
        [
            "alertname=ProbityProbeDown",
            "namespace=default",
            "probe=web",
            "rule=down",
            "severity=critical"
        ]
    );
    assert_eq!(world.texts(&episode)["summary"], "web is down (connect_refused)");
    let texts = world.texts(&episode);
    let description: Vec<&str> = texts["description"].lines().collect();
    assert!(description[0] == "Since: 20:31 UTC", "{description:?}");
    assert!(description[1].starts_with("Impact: each run fails, "), "{description:?}");
    assert_eq!(
        description[2..],
        ["Seen from: 3 of 3 probers, in eu, us", "Target: 127.0.0.1:1", "Why: connect_refused"]
    );
    assert_eq!(world.state.outbox.len(), 1, "the receiver is notified");

    report_for(&mut world, "default/web", (10 * S, MINUTE), Reason::Good);
    assert_eq!(firing(&world), [""; 0]);
    assert!(world.state.alerts.is_empty(), "{:?}", world.state.alerts.iter().next());
    let episode = world.state.episodes.iter().next().expect("an episode");
    assert!(world.texts(episode)["summary"].starts_with("resolved after "), "{episode:?}");
    assert!(world.state.outbox.iter().all(|row| row.resolved));
}

#[test]
fn time_counts_from_the_first_failure_also_at_a_long_interval() {
    let mut world = world(with_alerts(probe("web", HOUR), vec![down_for(5 * MINUTE)]));
    report_for(&mut world, "default/web", (MINUTE, 2 * HOUR), Reason::Good);
    report_for(&mut world, "default/web", (MINUTE, HOUR), Reason::ConnectRefused);
    assert_eq!(firing(&world), [""; 0], "one bad run is not an outage");
    report_for(&mut world, "default/web", (MINUTE, HOUR), Reason::ConnectRefused);
    assert_eq!(firing(&world), ["probe:web"]);
    let episode = world.state.episodes.iter().next().expect("an episode");
    let texts = world.texts(episode);
    let since = texts["description"].lines().next().expect("a line");
    assert!(since == "Since: 23:13 UTC", "{since}");
}

#[test]
fn each_target_has_its_own_alert() {
    let targets = [("a", "10.0.0.1:1"), ("b", "10.0.0.2:1")];
    let probe = probe_with("web", 10 * S, Placement::default(), &targets);
    let mut world = world(with_alerts(probe.clone(), vec![down_for(MINUTE)]));
    let report = |world: &mut World, total: i64, reasons: [Reason; 2]| {
        for _ in 0..total / (10 * S) {
            world.pass(10 * S);
            for (check, reason) in ["default/web/a", "default/web/b"].into_iter().zip(reasons) {
                PROBERS.iter().for_each(|prober| world.report(check, prober, reason));
            }
        }
    };
    report(&mut world, 2 * MINUTE, [Reason::ConnectRefused, Reason::Good]);
    assert_eq!(firing(&world), ["a"]);
    report(&mut world, 2 * MINUTE, [Reason::ConnectRefused, Reason::ConnectRefused]);
    assert_eq!(firing(&world), ["a", "b"], "the first alert does not hide the second");
    report(&mut world, MINUTE, [Reason::Good, Reason::ConnectRefused]);
    assert_eq!(firing(&world), ["b"]);

    // Without the rule, nothing could resolve its alerts.
    world.put(vec![with_alerts(probe, Vec::new())]);
    assert_eq!(firing(&world), [""; 0]);
    assert!(world.state.check_alerts.is_empty());
}

#[test]
fn missing_data_never_resolves_an_alert() {
    let mut world = world(with_alerts(probe("web", 10 * S), vec![down_for(MINUTE)]));
    report_for(&mut world, "default/web", (10 * S, 2 * MINUTE), Reason::ConnectRefused);
    assert_eq!(firing(&world), ["probe:web"]);
    world.leave(&PROBERS);
    world.pass(HOUR);
    assert_ne!(world.verdict("default/web"), Verdict::Up);
    assert_eq!(firing(&world), ["probe:web"]);
    world.delete("Probe", "web");
    assert_eq!(firing(&world), [""; 0], "an alert ends with its probe");
}

/// Reports one run per prober, with the expiry of the certificate that it saw.
fn see_certificate(world: &mut World, expires_us: i64) {
    see_certificates(world, expires_us, &[]);
}

fn see_certificates(world: &mut World, expires_us: i64, certificates: &[SeenCertificate]) {
    world.pass(HOUR);
    for prober in PROBERS {
        let a = world.open("default/web", prober).expect("assigned");
        let mut row = world.next_row(prober, a.id, a.next_n, &[(1, Reason::Good)]);
        row.details = vec![RunDetail {
            n: a.next_n,
            started_at_us: world.time_us,
            certificate_expires_s: expires_us / S,
            certificates: certificates.to_vec(),
            ..RunDetail::default()
        }];
        world.rows(vec![row]);
    }
}

#[test]
fn certificate_alert_ends_when_all_probers_saw_a_new_one() {
    let rule = Condition::CertificateExpiresWithinUs(14 * DAY as u64);
    let mut world = world(with_alerts(probe("web", HOUR), vec![alert("certificate", rule)]));
    let first = START + 20 * DAY;
    see_certificate(&mut world, first);
    assert_eq!(firing(&world), [""; 0]);
    // The alert fires as time passes, without a new run.
    world.time_us += 6 * DAY - 2 * HOUR;
    world.pass(2 * HOUR);
    assert_eq!(firing(&world), ["probe:web"]);
    let episode = world.state.episodes.iter().next().expect("an episode").clone();
    assert_eq!(episode.fired_at_us, first - 14 * DAY);
    assert_eq!(words::summary_at_firing(&episode), "the certificate of web expires in 14 d");
    assert_eq!(world.texts(&episode)["summary"], "the certificate of web expires in 13 d");
    assert!(
        world.texts(&episode)["description"].contains("reject the connection after 17 Jun "),
        "{:?}",
        world.texts(&episode)
    );

    // All probers see a renewed certificate, so the alert resolves.
    let old = world.state.check_alerts.get("default/web").expect("data").certificates.clone();
    see_certificate(&mut world, START + 90 * DAY);
    assert_eq!(firing(&world), [""; 0], "renewed, before: {old:?}");
}

fn seen(expires_us: i64, lifetime_days: i64, source: &str) -> SeenCertificate {
    SeenCertificate {
        expires_s: expires_us / S,
        lifetime_s: lifetime_days * DAY / S,
        source: source.to_owned(),
        ..SeenCertificate::default()
    }
}

fn only_texts(world: &World) -> String {
    format!("{:?}", world.texts(world.state.episodes.iter().next().expect("an episode")))
}

#[test]
fn automatic_certificate_limit_follows_the_lifetime() {
    // Probers up to 0.6.0 report no lifetime.
    for (lifetime_days, left_days, fires) in [
        (6, 2, false),
        (6, 1, true),
        (45, 12, false),
        (45, 11, true),
        (365, 15, false),
        (365, 13, true),
        (0, 15, false),
        (0, 13, true),
    ] {
        let rule = alert("certificate", Condition::OverdueRenewal(0));
        let mut world = world(with_alerts(probe("web", HOUR), vec![rule]));
        let end = START + left_days * DAY;
        let known = Vec::from_iter((lifetime_days > 0).then(|| seen(end, lifetime_days, "")));

        see_certificates(&mut world, end, &known);
        assert_eq!(!firing(&world).is_empty(), fires, "{left_days} of {lifetime_days} days");

        see_certificate(&mut world, START + 90 * DAY);
        assert_eq!(firing(&world), [""; 0], "renewed");
    }
}

#[test]
fn certificate_alert_names_the_host_and_a_limit_above_the_lifetime() {
    let rule = Condition::CertificateExpiresWithinUs(14 * DAY as u64);
    let mut world = world(with_alerts(probe("web", HOUR), vec![alert("certificate", rule)]));

    see_certificates(&mut world, START + 6 * DAY, &[seen(START + 6 * DAY, 6, "login.test")]);

    let texts = only_texts(&world);
    assert!(texts.contains("the certificate of login.test, which web uses, expires"), "{texts}");
    assert!(texts.contains("14 d exceeds the certificate's lifetime of 6 d"), "{texts}");
}

/// Reports a run of one prober that saw one certificate.
fn see_from(world: &mut World, prober: &str, reason: Reason, certificate: &SeenCertificate) {
    let a = world.open("default/web", prober).expect("assigned");
    let mut row = world.next_row(prober, a.id, a.next_n, &[(1, reason)]);
    row.details = vec![RunDetail {
        n: a.next_n,
        reason: reason.into(),
        started_at_us: world.time_us,
        certificate_expires_s: certificate.expires_s,
        certificates: Vec::from_iter((certificate.lifetime_s > 0).then(|| certificate.clone())),
        ..RunDetail::default()
    }];
    world.rows(vec![row]);
}

#[test]
fn run_that_fails_before_a_redirect_does_not_renew_its_certificate() {
    let rule = alert("certificate", Condition::OverdueRenewal(0));
    let mut world = world(with_alerts(probe("web", HOUR), vec![rule]));
    see_certificates(&mut world, START + 5 * DAY, &[seen(START + 5 * DAY, 90, "login.test")]);
    let own = seen(START + 80 * DAY, 90, "");

    for (reason, expected) in [(Reason::StatusMismatch, 1), (Reason::Good, 0)] {
        world.pass(HOUR);
        PROBERS.iter().for_each(|prober| see_from(&mut world, prober, reason, &own));

        assert_eq!(firing(&world).len(), expected, "{reason:?}");
    }
}

#[test]
fn lifetime_from_a_newer_prober_counts_for_an_older_one() {
    let rule = alert("certificate", Condition::OverdueRenewal(0));
    let mut world = world(with_alerts(probe("web", HOUR), vec![rule]));
    world.pass(HOUR);

    see_from(&mut world, PROBERS[0], Reason::Good, &seen(START + 4 * DAY, 6, ""));
    see_from(&mut world, PROBERS[1], Reason::Good, &seen(START + 4 * DAY, 0, ""));

    assert_eq!(firing(&world), [""; 0]);
}

#[test]
fn client_certificate_has_a_ticket_until_it_is_renewed_or_removed() {
    let mut with_client = probe("web", HOUR);
    let Some(Spec::Probe(spec)) = &mut with_client.spec else { panic!("a probe") };
    let tls = TlsOptions { client_certificate_secret_ref: "me".into(), ..TlsOptions::default() };
    let (url, tls) = ("https://web.test/".to_owned(), Some(Box::new(tls)));
    let kind = check_kind::Kind::Http(HttpCheck { url, tls, ..HttpCheck::default() });
    spec.kind = Some(CheckKind { kind: Some(kind) });
    let mut world = world(with_alerts(with_client, Vec::new()));
    let far = START + 300 * DAY;
    let see_client = |world: &mut World, end| {
        let client =
            SeenCertificate { owner: CertificateOwner::Client.into(), ..seen(end, 90, "me") };
        see_certificates(world, far, &[seen(far, 365, ""), client]);
    };

    see_client(&mut world, START + 10 * DAY);
    assert_eq!(firing(&world), ["probe:web"]);
    assert!(world.state.episodes.iter().all(|episode| episode.labels["severity"] == "ticket"));
    let texts = only_texts(&world);
    assert!(texts.contains("the client certificate of web expires in 9 d"), "{texts}");

    see_client(&mut world, START + 90 * DAY);
    assert_eq!(firing(&world), [""; 0], "renewed");

    see_client(&mut world, START + 10 * DAY);
    world.put(vec![probe("web", HOUR)]);
    assert_eq!(firing(&world), [""; 0], "removed");
}

/// Reports the due runs of all probers. The newest `slow` runs of each prober are reported as
/// slower than the limit.
fn report_slow(world: &mut World, slow: u32) {
    for prober in PROBERS {
        let a = world.open("default/web", prober).expect("assigned");
        let due = (probity_core::assign::end_n(&a, world.time_us) - a.next_n) as u32;
        let mut row = world.next_row(prober, a.id, a.next_n, &[]);
        let run = |count, slower_than| OutcomeRun { count, reason: 0, slower_than };
        row.outcomes = vec![run(due - slow.min(due), 0), run(slow.min(due), 1)];
        row.outcomes.retain(|run| run.count > 0);
        world.rows(vec![row]);
    }
}

#[test]
fn slow_runs_fire_when_more_than_the_percentile_allows() {
    let limits =
        SlowerThan { limit_us: 800_000, percentile_milli: 90_000, window_us: 10 * MINUTE as u64 };
    let rule = alert("slow", Condition::SlowerThan(limits));
    let mut world = world(with_alerts(probe("web", 10 * S), vec![rule]));
    // In the first half of the window, too little is known for a decision.
    world.pass(4 * MINUTE);
    report_slow(&mut world, 4);
    assert_eq!(firing(&world), [""; 0], "few runs");
    // 12 of about 175 runs are less than the 10 % that are allowed.
    world.pass(6 * MINUTE);
    report_slow(&mut world, 0);
    assert_eq!(firing(&world), [""; 0]);
    world.pass(30 * S);
    report_slow(&mut world, 3);
    assert_eq!(firing(&world), ["probe:web"]);
    let episode = world.state.episodes.iter().find(|episode| episode.resolved_at_us == 0);
    let episode = episode.expect("a firing episode");
    assert_eq!(episode.labels["alertname"], "ProbityProbeSlow");
    let summary = &world.texts(episode)["summary"];
    assert!(summary.ends_with("runs in the last 10 min took longer than 800 ms"), "{summary}");
    assert!(world.texts(episode)["description"].contains("10 % are allowed"), "{episode:?}");
    assert!(world.texts(episode)["description"].starts_with("Since: "), "{episode:?}");

    world.pass(12 * MINUTE);
    assert_eq!(firing(&world), ["probe:web"], "no data does not resolve it");
    report_slow(&mut world, 0);
    world.pass(MINUTE);
    report_slow(&mut world, 0);
    assert_eq!(firing(&world), [""; 0]);
}

#[test]
fn quiet_probes_are_never_evaluated() {
    let mut world = world(with_alerts(probe("web", 10 * S), vec![down_for(MINUTE)]));
    report_for(&mut world, "default/web", (10 * S, 2 * MINUTE), Reason::Good);
    let record = world.state.check_alerts.get("default/web").expect("data");
    assert_eq!(record.evaluate_at_us, i64::MAX);
}

#[test]
fn alert_has_the_trace_of_a_sampled_run_rather_than_of_the_newest() {
    let mut world = World::new();
    PROBERS.iter().for_each(|prober| world.join(prober, "eu"));
    world.put(vec![with_alerts(probe("web", 10 * S), vec![down_for(MINUTE)])]);
    report_for(&mut world, "default/web", (10 * S, 30 * S), Reason::ConnectRefused);
    world.pass(10 * S);

    for (place, prober) in (0..).zip(PROBERS) {
        let a = world.open("default/web", prober).expect("an assignment");
        let mut row = world.next_row(prober, a.id, a.next_n, &[(1, Reason::ConnectRefused)]);
        row.details = vec![RunDetail {
            n: a.next_n,
            reason: Reason::ConnectRefused as i32,
            started_at_us: world.time_us - S + place,
            trace_id: prober.to_owned(),
            sampled: prober != "p2",
            ..RunDetail::default()
        }];
        world.rows(vec![row]);
    }
    report_for(&mut world, "default/web", (10 * S, MINUTE), Reason::ConnectRefused);

    let episode = world.state.episodes.iter().next().expect("it fires");
    assert_eq!(episode.trace_id, "p1");
}

/// Each minute, the first `count` probers report a plugin's exit code, and the others OK. Returns
/// the rules that fire afterwards.
fn exit_for(world: &mut World, minutes: usize, count: usize, code: usize) -> Vec<String> {
    use Reason::{CommandFailed, CommandUnknown, Good};
    for _ in 0..minutes {
        world.pass(MINUTE);
        for (at, prober) in PROBERS.into_iter().enumerate() {
            let code = if at < count { code } else { 0 };
            let reason = [Good, Good, CommandFailed, CommandUnknown][code];
            let a = world.open("default/disk", prober).expect("assigned");
            let mut row = world.next_row(prober, a.id, a.next_n, &[(1, reason)]);
            row.details = vec![RunDetail {
                n: a.next_n,
                reason: reason as i32,
                is_warning: code == 1,
                message: format!("exit {code}"),
                output: "sda: ok\nsdb: full".to_owned(),
                ..RunDetail::default()
            }];
            world.rows(vec![row]);
        }
    }
    let firing = world.state.alerts.iter().filter(|alert| alert.state() == AlertState::Firing);
    firing.filter(|alert| alert.slo == "probe:disk").map(|alert| alert.rule.clone()).collect()
}

#[test]
fn lasting_warning_of_a_quorum_has_its_own_alert_until_the_plugin_says_ok() {
    let warning = alert("warning", Condition::WarningForUs(3 * MINUTE as u64));
    let mut world = world(with_alerts(probe("disk", MINUTE), vec![down_for(MINUTE), warning]));
    assert!(world.open("default/disk", "p0").is_none(), "an older prober hides warnings");
    let name = probity_proto::runner::WARNINGS.to_owned();
    let able = Capability { name, available: true, ..Capability::default() };
    let joined = PROBERS.map(|name| {
        let capabilities = vec![able.clone()];
        let hello = ProberHello { name: name.into(), capabilities, ..ProberHello::default() };
        ProberJoined { hello: Some(hello) }
    });
    let change = FleetChange { joined: joined.into(), ..FleetChange::default() };
    world.apply(command::Op::FleetChange(change));
    world.pass(10 * S);

    assert_eq!(exit_for(&mut world, 6, 1, 1), [""; 0], "one prober is not a quorum");
    assert_eq!(exit_for(&mut world, 3, 3, 1), [""; 0], "three runs span two minutes");
    assert_eq!(exit_for(&mut world, 1, 3, 1), ["warning"]);
    assert_eq!(world.verdict("default/disk"), Verdict::Up);
    assert_eq!(exit_for(&mut world, 1, 3, 3), ["warning"], "UNKNOWN ends nothing");
    assert_eq!(exit_for(&mut world, 4, 3, 2), ["down", "warning"]);
    for episode in world.state.episodes.iter().filter(|episode| episode.slo == "probe:disk") {
        let text = &world.texts(episode)["description"];
        assert!(text.contains("Output: sda: ok | sdb: full"), "{text}");
    }
    assert_eq!(exit_for(&mut world, 15, 3, 0), [""; 0]);
}
