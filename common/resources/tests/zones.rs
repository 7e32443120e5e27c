//! The key `placement.zones`, and the placement of proposed probes.

use probity_resources::proposal::{Options, Subject, propose};
use probity_resources::{SourceFile, parse};

use crate::short_forms::probe_in;

fn placed(keys: &str) -> String {
    format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: a}}\n\
         spec: {{target: 'https://a.test', placement: {{{keys}}}}}\n"
    )
}

fn proposed(target: &str) -> String {
    let options = Options {
        name: "a".into(),
        slo: Some("99.9%".into()),
        one_prober: true,
        ..Options::default()
    };
    propose(&Subject::parse(target).unwrap(), &[], &options).yaml
}

#[test]
fn zones_are_all_or_a_list() {
    for (keys, expected) in [
        ("zones: all", (true, "")),
        ("zones: fra", (false, "fra")),
        ("zones: [fra, sin], count: 1", (false, "fra sin")),
    ] {
        let placement = probe_in(&placed(keys)).placement.unwrap();
        assert_eq!((placement.all_zones, placement.zones.join(" ").as_str()), expected, "{keys}");
    }
}

#[test]
fn contradictions_are_refused() {
    for (keys, message) in [
        ("zones: all, count: 2", "cannot have a count"),
        ("zones: all, count: all", "cannot have a count"),
        ("zones: [all, fra]", "beside other zones"),
        ("zones: [fra, fra]", "listed twice"),
        ("zones: [' ']", "invalid zone"),
        (&format!("zones: {}", "a".repeat(2_000)), "too long"),
        ("zones: []", "0 zones"),
        (&format!("zones: {:?}", Vec::from_iter(0..17)), "17 zones"),
        ("zones: [fra], selector: {matchLabels: {zone: sin}}", "both zones and the selector"),
    ] {
        let file = SourceFile { name: String::new(), text: placed(keys) };
        let problems = parse(&[file], "default").problems;
        assert!(problems.iter().any(|p| p.message.contains(message)), "{keys}: {problems:?}");
    }
}

#[test]
fn only_a_public_target_that_is_safe_to_repeat_runs_in_all_zones() {
    for target in ["shop.test", "tcp://192.0.2.1:5432", "icmp://2001:db8::1", "dns:///shop.test"] {
        assert!(probe_in(&proposed(target)).placement.unwrap().all_zones, "{target}");
    }
    for target in [
        "http://localhost:8080",
        "http://[::1]/",
        "http://[fd00::1]/",
        "tcp://192.168.1.2:445",
        "icmp://100.64.0.1",
        "http://nas/",
        "https://NAS.local./a.com",
        "dns:///nas.lan",
        "domain://shop.com",
    ] {
        assert_eq!(probe_in(&proposed(target)).placement.unwrap().count, 1, "{target}");
    }
}

#[test]
fn private_target_stays_in_the_zone_in_which_it_has_succeeded() {
    let good = [probity_resources::proposal::Sample::default()];
    for (target, samples, expected) in [
        ("192.168.1.5:445", &good[..], "a], b"),
        ("https://nas.lan", &good, "a], b"),
        ("https://nas.lan", &[], ""),
        ("https://shop.example", &good, ""),
        ("localhost:80", &good, ""),
    ] {
        let zone = Some("a], b".to_owned());
        let options = Options { name: "a".into(), one_prober: true, zone, ..Options::default() };

        let yaml = propose(&Subject::parse(target).unwrap(), samples, &options).yaml;

        let spec = crate::short_forms::parse_text(&yaml).resources.remove(0).resource.spec;
        let Some(probity_proto::v1::resource::Spec::Probe(probe)) = spec else { panic!("{yaml}") };
        assert_eq!(probe.placement.unwrap().zones.concat(), expected, "{yaml}");
    }
}

#[test]
fn zone_that_cannot_be_invited_gets_a_warning() {
    let file = SourceFile { name: String::new(), text: placed("zones: [fra, New York]") };

    let warnings = parse(&[file], "default").warnings;

    assert!(warnings.iter().any(|one| one.message.contains("New York")), "{warnings:?}");
}

fn mesh_with(keys: &str) -> String {
    format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: a}}\n\
         spec: {{targets: {{probers: {{matchLabels: {{net: wan}}}}}}, {keys}}}\n"
    )
}

#[test]
fn mesh_runs_each_link_on_the_selected_probers_of_its_first_zone() {
    let probe = probe_in(&mesh_with("icmp: {count: 20}"));
    let link = probity_proto::v1::MeshLink { from: "ams".into(), to: "lon".into() };

    let target = link.into_target("192.0.2.1".into());
    let placed = probity_proto::lower::placement(probe.placement.as_ref().unwrap(), &target);
    let check = probity_proto::lower::check_spec(&probe, &target).unwrap();

    assert!(probity_proto::mesh::is_mesh(&probe));
    let placed = placed.unwrap();
    assert_eq!(placed.zones, ["ams"]);
    assert_eq!(placed.selector.unwrap().match_labels["net"], "wan");
    assert_eq!(probity_proto::lower::describe(&check.kind.unwrap()).1, "192.0.2.1");
}

#[test]
fn mesh_rejects_other_kinds_and_placements() {
    for (keys, message) in [
        ("tcp: {}", "can only ping"),
        ("icmp: {}, invert: true", "cannot be inverted"),
        ("icmp: {}, placement: {zones: all}", "runs in its own zone"),
    ] {
        let file = SourceFile { name: String::new(), text: mesh_with(keys) };
        let problems = parse(&[file], "default").problems;
        assert!(problems.iter().any(|p| p.message.contains(message)), "{keys}: {problems:?}");
    }
}
