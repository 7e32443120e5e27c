//! Probers in Kubernetes: several on one node, and rollouts that change their zone.

use probity_core::assign;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use super::places::*;
use crate::common::*;

fn start_pod(places: &mut Places, name: &str, node: &str, zone: &str) {
    let labels = [("node", node), ("zone", zone)].map(|(k, v)| (k.to_owned(), v.to_owned()));
    places.greet(name, ProberHello { labels: labels.into(), ..Default::default() });
}

/// One pod on each of these nodes. Its name begins with that of its node.
fn on_nodes(world: World, nodes: &[&str], resources: Vec<Resource>) -> Places {
    let mut places = Places::of(world, &[], Vec::new());
    for (number, node) in nodes.iter().enumerate() {
        start_pod(&mut places, &format!("{node}pod{number}"), node, "");
    }
    places.world.put(resources);
    assert_eq!(places.run(60), NOTHING);
    places
}

fn prober_count(places: &Places) -> usize {
    assign::of_check(&places.world.state, SHOP).filter(|a| a.until_us == 0).count()
}

#[test]
fn check_gets_one_prober_of_each_node_unless_the_probe_asks_for_more() {
    let drained = &["a", "a", "b", "b"][..];
    let by_node = Placement { spread_by: "node".to_owned(), ..Placement::default() };
    let with_quorum = site("shop", |spec| spec.verdict.get_or_insert_default().quorum = 3);
    for (nodes, resources, expected) in [
        (drained, shop(), 2),
        (drained, placed(by_node), 2),
        (drained, placed(Placement { all_zones: true, ..Placement::default() }), 2),
        (drained, placed(Placement { count: 3, ..Placement::default() }), 3),
        (drained, placed(Placement { all: true, ..Placement::default() }), 4),
        (drained, vec![with_quorum], 3),
        (&["a", "a", "b", "c"], shop(), 3),
        (&["a", "a", "a", "a"], shop(), 3),
        (&["", "", "", ""], shop(), 3),
        (&["a", "a", "b", ""], shop(), 3),
    ] {
        let case = format!("{nodes:?}: {:?}", resources[0].spec);

        assert_eq!(prober_count(&on_nodes(World::new(), nodes, resources)), expected, "{case}");
    }
}

#[test]
fn one_bad_node_of_two_does_not_page() {
    let sites = Vec::from_iter((0..6).map(|n| site(&format!("site-{n}"), |_| {})));
    let mut places = on_nodes(World::new(), &["a", "a", "b", "b"], sites);
    for node in ["a", "b"] {
        places.fail(&[node]);
        assert_eq!(pages(places.run(120)), NOTHING, "{node}");
        places.fail(&[]);
        places.run(120);
    }

    places.fail(&[""]);

    assert_eq!(pages(places.run(90)).len(), 6);
}

#[test]
fn upgrade_takes_the_second_prober_of_a_node_away() {
    let mut places = on_nodes(World::at_version(6), &["a", "a", "b", "b"], shop());
    assert_eq!(prober_count(&places), 3);

    places.world.apply(Op::SetClusterVersion(SetClusterVersion { version: 7 }));
    places.run(10);

    assert_eq!(prober_count(&places), 2);
}

/// The pods of the template `old`, each on a node of its own.
fn in_zones(zones: [&str; 4]) -> Places {
    let mut places = Places::of(World::new(), &[], shop());
    for (pod, zone) in zones.into_iter().enumerate() {
        start_pod(&mut places, &format!("prober-old-{pod}"), &format!("n{pod}"), zone);
    }
    assert_eq!(places.run(60), NOTHING);
    places
}

fn remove_pod(places: &mut Places, name: String, wait: impl FnOnce(&mut Places)) {
    places.world.leave(&[&name]);
    wait(places);
    places.world.apply(Op::RemoveProber(RemoveProber { name }));
}

#[test]
fn rollout_to_another_zone_keeps_an_outage() {
    for zones in [["", "", "", ""], ["a", "b", "c", "a"]] {
        for (start_s, stop_s) in [(1, 11), (40, 11)] {
            let case = format!("{zones:?}, {start_s} s for each pod");
            let mut places = in_zones(zones);
            places.fail(&[""]);
            assert_eq!(pages(places.run(120)).len(), 1, "{case}");
            let stays_down = |places: &mut Places, seconds| {
                for _ in 0..seconds {
                    assert_eq!(places.step(S), NOTHING, "{case}");
                    let check = places.world.state.checks.get(SHOP).expect("the check");
                    assert_eq!(check.verdict(), Verdict::Down, "{case}");
                }
            };

            for pod in 0..4 {
                start_pod(&mut places, &format!("prober-new-{pod}"), &format!("m{pod}"), "eu");
                stays_down(&mut places, start_s);
                remove_pod(&mut places, format!("prober-old-{pod}"), |p| stays_down(p, stop_s));
            }

            stays_down(&mut places, 300);
            places.fail(&[]);
            let ends = places.run(400);
            assert!(ends.iter().all(|end| !end.contains("no recovery")), "{case}: {ends:?}");
            assert_notified(ends, &["RESOLVED"]);
        }
    }
}

#[test]
fn only_a_pod_of_a_new_template_takes_over_the_zone_of_removed_pods() {
    for (name, expected) in [
        ("prober-new-0", "FIRING: shop is down"),
        ("prober-old-9", "FIRING: Probity is missing data"),
        ("other-new-0", "FIRING: Probity is missing data"),
    ] {
        let mut places = in_zones(["a"; 4]);
        let old = [0, 1, 2, 3].map(|pod| format!("prober-old-{pod}"));
        places.world.leave(&old.each_ref().map(String::as_str));
        places.run(11);
        for name in old {
            places.world.apply(Op::RemoveProber(RemoveProber { name }));
        }

        places.fail(&[""]);
        start_pod(&mut places, name, "m0", "eu");

        assert_notified(pages(places.run(200)), &[expected]);
    }
}
