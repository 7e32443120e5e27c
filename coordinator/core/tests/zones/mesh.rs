//! A mesh follows the fleet, and gives one notification to one cause.

use probity_core::checks::links;
use probity_core::fleet::blindness;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::command::Op;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{mesh, packets, zone};

use super::packets::{Network, assert_one, down_for, lose, loss_above, pass_minutes};
use super::places::*;
use crate::common::*;

pub(super) const FOUR: [&str; 4] = ["ams", "fra", "lon", "par"];
const SILENCE: Reason = Reason::IcmpNoReply;

pub(super) fn sites(severity: &str, condition: Condition) -> Resource {
    let icmp = IcmpCheck { host: "$(target.address)".to_owned(), count: 20, ..Default::default() };
    let spec = ProbeSpec {
        interval_us: 10 * S as u64,
        timeout_us: 5 * S as u64,
        kind: Some(CheckKind { kind: Some(Kind::Icmp(icmp)) }),
        placement: Some(Placement {
            zones: vec!["$(target.labels.from)".to_owned()],
            ..Placement::default()
        }),
        verdict: Some(VerdictRule { quorum: 2, down_after: 2, recover_after: 2 }),
        discovery: Some(Box::new(Discovery {
            source: Some(discovery::Source::Mesh(MeshDiscovery {})),
            ..Discovery::default()
        })),
        alerts: vec![ProbeAlert { severity: severity.to_owned(), ..page("link", condition) }],
        ..ProbeSpec::default()
    };
    resource("Probe", "sites", Spec::Probe(spec))
}

fn cut_for_a_minute(severity: &str) -> Resource {
    sites(severity, Condition::DownForUs(60 * S as u64))
}

pub(super) fn announce(name: &str, detail: &str) -> Capability {
    let (name, detail) = (name.to_owned(), detail.to_owned());
    Capability { name, detail, available: true, ..Capability::default() }
}

/// The prober is pinged at `NAME.example`.
fn join(places: &mut Places, name: &str) {
    let address = announce(mesh::PING_ADDRESS, &format!("{name}.example"));
    places.join_with(name, vec![address, announce(packets::CAPABILITY, "")]);
}

pub(super) fn start(probers: &[&str], probe: Resource) -> Places {
    let mut places = Places::of(World::new(), &[], Vec::new());
    probers.iter().for_each(|name| join(&mut places, name));
    places.world.put(vec![probe]);
    places
}

fn healthy(probers: &[&str], probe: Resource) -> Places {
    let mut places = start(probers, probe);
    assert_eq!(places.run(60), NOTHING);
    places
}

fn targets(places: &Places) -> Vec<(&str, &str)> {
    let found = places.world.state.discoveries.iter().flat_map(|found| &found.targets);
    found.map(|target| (target.key.as_str(), target.address.as_str())).collect()
}

fn cut(places: &mut Places, links: &[&'static str], reason: Reason) {
    links.iter().for_each(|link| places.set("", link, reason));
}

#[test]
fn links_follow_the_zones_and_run_in_their_first_zone() {
    let mut places = healthy(&["ams", "lon"], cut_for_a_minute("ticket"));
    assert_eq!(targets(&places), [("ams-to-lon", "lon.example"), ("lon-to-ams", "ams.example")]);

    join(&mut places, "fra");
    assert_eq!(places.run(60), NOTHING);
    assert_eq!(targets(&places).len(), 6);
    assert_eq!(places.world.runners("default/sites/fra-to-lon"), ["fra"]);

    places.world.leave(&["fra"]);
    places.run(15);
    places.world.apply(Op::RemoveProber(RemoveProber { name: "fra".to_owned() }));
    assert_eq!(targets(&places).len(), 2);
}

#[test]
fn link_keeps_its_responder_until_that_is_silent() {
    let mut places = healthy(&["ams", "lon-1"], cut_for_a_minute("ticket"));

    ["lon-2", "lon-3", "lon-4"].iter().for_each(|name| join(&mut places, name));
    assert_eq!(targets(&places)[0], ("ams-to-lon", "lon-1.example"));

    places.world.leave(&["lon-1"]);
    assert_ne!(targets(&places)[0], ("ams-to-lon", "lon-1.example"));
    assert_eq!(places.run(120), NOTHING);
}

#[test]
fn link_never_pings_an_address_of_its_own_zone() {
    let mut places = start(&[], cut_for_a_minute("ticket"));

    for name in ["ams", "lon"] {
        let names = [mesh::PING_ADDRESS, zone::ADDRESSES];
        places.join_with(name, names.map(|name| announce(name, "172.17.0.2")).into());
    }

    assert_eq!(targets(&places), []);
}

#[test]
fn seventeenth_zone_is_left_out_with_a_note() {
    let names = Vec::from_iter((0..17).map(|number| format!("z{number:02}")));
    let names = Vec::from_iter(names.iter().map(String::as_str));

    let places = start(&names, cut_for_a_minute("ticket"));

    assert_eq!(targets(&places).len(), mesh::LINKS_MAX);
    let found = places.world.state.discoveries.iter().next().expect("a record");
    assert!(found.note.starts_with("1 of 17 zones are left out"), "{}", found.note);
}

#[test]
fn cut_link_and_cut_zone_give_one_notification() {
    for (links, heading) in [
        (&["ams-to-lon", "lon-to-ams"][..], "NOTICE: the link between ams and lon is down"),
        (&["lon-to-ams"], "NOTICE: the link between ams and lon is down"),
        (
            &["-to-lon", "lon-to-ams", "lon-to-fra", "lon-to-par"],
            "NOTICE: each link of lon is down",
        ),
    ] {
        let mut places = healthy(&FOUR, cut_for_a_minute("ticket"));

        cut(&mut places, links, SILENCE);
        assert_notified(places.run(200), &[heading]);

        cut(&mut places, links, Reason::Good);
        assert_notified(places.run(300), &["RESOLVED after 3 min"]);
    }
}

#[test]
fn finding_says_that_the_other_links_are_clean_only_while_they_are() {
    let mut places = healthy(&FOUR, cut_for_a_minute("ticket"));
    let description = |places: &Places| {
        let episode = places.world.state.episodes.iter().find(|e| e.number == 1).expect("an alert");
        places.world.texts(episode)["description"].clone()
    };

    cut(&mut places, &["ams-to-lon"], SILENCE);
    places.run(120);
    assert!(description(&places).contains("other links of both zones are clean"));

    cut(&mut places, &["fra-to-lon"], SILENCE);
    assert_notified(places.run(120), &["NOTICE: the link between fra and lon is down"]);
    assert!(!description(&places).contains("are clean"));
}

#[test]
fn link_that_outlasts_the_outage_of_its_zone_gets_its_own_alert() {
    let mut places = healthy(&FOUR, cut_for_a_minute("page"));
    let all = ["ams-to-lon", "fra-to-lon", "par-to-lon"];
    cut(&mut places, &all, SILENCE);
    assert_notified(places.run(120), &["FIRING: each link of lon is down"]);
    let first = places.world.state.episodes.iter().next().expect("an alert").slo.clone();

    let own = all.into_iter().find(|link| first.ends_with(link)).expect("its link");
    cut(&mut places, &[own], Reason::Good);
    places.run(120);

    let firing = places.world.state.alerts.iter().filter(|a| a.state() == AlertState::Firing);
    assert_eq!(firing.count(), 2);
}

#[test]
fn alert_of_a_zone_narrows_to_its_own_link_and_hides_no_later_cut() {
    let mut places = healthy(&FOUR, cut_for_a_minute("ticket"));
    let mut all = vec!["ams-to-lon", "fra-to-lon", "par-to-lon"];
    cut(&mut places, &all, SILENCE);
    assert_notified(places.run(120), &["NOTICE: each link of lon is down"]);
    let first = places.world.state.episodes.iter().next().expect("an alert").slo.clone();
    all.retain(|link| !first.ends_with(link));

    cut(&mut places, &all, Reason::Good);
    let notified = places.run(200);
    let open = places.world.state.episodes.iter().filter(|episode| episode.resolved_at_us == 0);
    let open = Vec::from_iter(open.map(|episode| places.world.texts(episode)["summary"].clone()));
    assert_notified(open, &["the link between "]);
    assert!(notified.iter().all(|heading| !heading.starts_with("RESOLVED")), "{notified:?}");

    cut(&mut places, &all[..1], SILENCE);
    assert_notified(places.run(120), &["NOTICE: the link between "]);
}

#[test]
fn silence_of_one_link_does_not_mute_its_zone() {
    for link in ["ams-to-lon", "fra-to-lon", "par-to-lon"] {
        let mut places = healthy(&FOUR, cut_for_a_minute("ticket"));
        places.world.apply(Op::AddSilence(AddSilence {
            namespace: "default".to_owned(),
            r#match: [("target".to_owned(), link.to_owned())].into(),
            duration_us: HOUR as u64,
            reason: "known".to_owned(),
            ..AddSilence::default()
        }));
        assert_eq!(places.world.state.silences.len(), 1);

        cut(&mut places, &["-to-lon"], SILENCE);

        assert_notified(places.run(200), &["NOTICE: each link of lon is down"]);
    }
}

#[test]
fn link_that_never_worked_is_neither_down_nor_blind_until_it_has() {
    let mut places = start(&FOUR, cut_for_a_minute("page"));
    let link = "default/sites/ams-to-par";

    cut(&mut places, &["-to-par"], SILENCE);
    assert_eq!(places.run(400), NOTHING);
    assert!(places.world.state.checks.get(link).is_some_and(links::has_never_worked));
    assert!(!blindness::is_blind(&places.world.state, link));
    assert_eq!(places.world.account().bad, 0);

    cut(&mut places, &["-to-par"], Reason::Good);
    places.run(60);
    cut(&mut places, &["-to-par"], SILENCE);
    assert_notified(places.run(120), &["FIRING: each link of par is down"]);
}

#[test]
fn reboot_of_a_zone_notifies_no_one_and_its_death_is_one_ticket() {
    for (seconds, expected) in [(200, &[][..]), (700, &["NOTICE: "])] {
        let mut places = healthy(&FOUR, cut_for_a_minute("ticket"));
        cut(&mut places, &["-to-lon"], SILENCE);
        places.run(15);
        places.world.leave(&["lon"]);

        assert_notified(places.run(seconds), expected);
        assert_eq!(blindness::paged(&places.world.state).count(), 0);

        join(&mut places, "lon");
        // Its first results come after a round of the search for blind checks.
        places.world.pass(15 * S);
        cut(&mut places, &["-to-lon"], Reason::Good);
        let later = places.run(200);
        assert!(later.iter().all(|heading| heading.starts_with("RESOLVED")), "{later:?}");
    }
}

#[test]
fn urgent_mesh_pages_once_for_a_dead_zone() {
    let mut places = healthy(&FOUR, cut_for_a_minute("page"));

    cut(&mut places, &["-to-lon"], SILENCE);
    places.world.leave(&["lon"]);

    assert_notified(places.run(300), &["FIRING: each link of lon is down"]);
}

#[test]
fn cut_link_is_reported_although_it_silences_the_prober() {
    let mut places = healthy(&FOUR, cut_for_a_minute("ticket"));

    cut(&mut places, &["ams-to-lon"], SILENCE);
    places.world.leave(&["lon"]);

    assert_notified(places.run(200), &["NOTICE: the link between ams and lon is down"]);
}

#[test]
fn mesh_without_any_prober_is_reported_as_blind() {
    let mut places = healthy(&FOUR, cut_for_a_minute("page"));

    places.world.leave(&FOUR);

    assert_eq!(pages(places.run(200)).len(), 1);
}

/// The mesh of `add --mesh`, whose links lose 0.2 % of their packets.
fn with_usual_rules(probers: &[&str], seed: u64) -> Places {
    let Some(Spec::Probe(mut spec)) = sites("ticket", loss_above()).spec else {
        panic!("not a probe")
    };
    spec.alerts.push(ProbeAlert { severity: "ticket".to_owned(), ..down_for(120) });
    let mut places = start(probers, resource("Probe", "sites", Spec::Probe(spec)));
    places.world.is_unchecked = true;
    places.network = Some(Network::new(seed));
    assert_eq!(pass_minutes(&mut places, 10), NOTHING);
    places
}

#[test]
fn lossy_link_and_lossy_zone_give_one_notification_and_one_resolve() {
    for (links, path) in [
        (&["ams-to-lon", "lon-to-ams"][..], "between ams and lon"),
        (&["-to-lon", "lon-to-"], "to and from lon"),
    ] {
        for seed in 0..3 {
            let mut places = with_usual_rules(&FOUR, seed);

            lose(&mut places, links, 50_000);
            let heading = assert_one(pass_minutes(&mut places, 20), "NOTICE: ");
            let (rate, rest) = heading["NOTICE: ".len()..].split_once(" % ").expect("a rate");
            assert!(rest.starts_with(&format!("of the packets {path} are lost")), "{heading}");
            assert!((2.5..9.0).contains(&rate.parse::<f64>().expect("a number")), "{heading}");

            lose(&mut places, &[], 0);
            assert_one(pass_minutes(&mut places, 20), "RESOLVED");
        }
    }
}

#[test]
fn losses_of_different_links_are_different_incidents() {
    let mut places = with_usual_rules(&FOUR, 0);

    lose(&mut places, &["ams-to-lon", "lon-to-ams"], 100_000);
    assert_one(pass_minutes(&mut places, 10), "between ams and lon");
    lose(&mut places, &["ams-to-lon", "lon-to-ams", "fra-to-par", "par-to-fra"], 100_000);
    assert_one(pass_minutes(&mut places, 10), "between fra and par");

    let episodes = Vec::from_iter(places.world.state.episodes.iter());
    assert_ne!(episodes[0].incident, episodes[1].incident);
    let began_us = probity_core::alerting::words::since_us(episodes[0]).expect("a start");
    assert!(began_us < episodes[0].fired_at_us - 60 * S);
}

fn is_full() -> bool {
    std::env::var("PROBITY_SEEDS").is_ok_and(|value| value == "full")
}

#[test]
fn loss_of_five_percent_alerts_within_ten_minutes() {
    let tries = if is_full() { 100 } else { 10 };
    let alerts = |seed: &u64| {
        let mut places = with_usual_rules(&["ams", "lon"], *seed);
        pass_minutes(&mut places, (*seed % 5).cast_signed());
        lose(&mut places, &["-to-"], 50_000);
        pass_minutes(&mut places, 10).len() == 1
    };

    let alerted = (0..tries).filter(alerts).count() as u64;

    assert!(100 * alerted >= 95 * tries, "{alerted} of {tries}");
}

#[test]
fn usual_loss_between_six_zones_raises_nothing() {
    let (days, minutes) = if is_full() { (31, 24 * 60) } else { (1, 30) };
    for seed in 0..days {
        let mut places = with_usual_rules(&["ams", "fra", "lon", "mad", "par", "rom"], seed);

        assert_eq!(pass_minutes(&mut places, minutes), NOTHING, "day {seed}");
        assert!(places.world.state.episodes.is_empty(), "day {seed}");
    }
}
