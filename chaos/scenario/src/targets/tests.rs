use super::*;

fn kind(name: &str) -> AnyKind {
    AnyKind::find(name).expect(name)
}

fn pairs(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

/// A host with three `web` pods and one `db` pod. The third `web` pod uses the host network.
fn host(name: &str, duration_max_us: u64) -> FleetHost {
    let capabilities = vec![Capability {
        name: "fault/cpu.load".to_owned(),
        available: true,
        duration_max_us,
        ..Capability::default()
    }];
    let pod = |(number, app)| Pod {
        namespace: "shop".to_owned(),
        name: format!("{app}-{number}"),
        labels: pairs(&[("app", app)]),
        host_network: number == 2,
        ..Pod::default()
    };
    FleetHost {
        prober: ProberRecord {
            name: name.to_owned(),
            alive: true,
            capabilities,
            ..ProberRecord::default()
        },
        pods: ["web", "web", "web", "db"].into_iter().enumerate().map(pod).collect(),
    }
}

fn web_pods(percent: u32, max: u32) -> TargetGroup {
    let pods = PodTargets { match_labels: pairs(&[("app", "web")]), ..Default::default() };
    TargetGroup { pods: Some(pods), percent, max, ..TargetGroup::default() }
}

#[test]
fn percentage_counts_all_pods_but_only_those_that_accept_the_fault_are_chosen() {
    let fleet = [host("a", 60), host("b", 60), host("short", 59)];
    let need =
        Need { kind: kind("cpu.load"), params: &BTreeMap::new(), hold_us: 60, is_helper: false };
    for (percent, max, expected) in [(100, 0, 4), (30, 0, 3), (1, 0, 1), (100, 3, 3)] {
        let all = choose_targets(&web_pods(percent, max), &need, &fleet, 7).expect("targets");
        assert_eq!(all.iter().filter(|c| c.is_chosen).count(), expected, "{percent} %, {max}");
        let refusing = all.iter().filter(|c| c.mechanism.is_err() && !c.is_chosen);
        assert_eq!(refusing.count(), 5, "{all:?}");
    }
}

#[test]
fn named_host_that_would_reject_the_fault_is_not_skipped() {
    let fleet = [host("a", 60), host("b", 1)];
    let params = BTreeMap::new();
    let need = Need { kind: kind("cpu.load"), params: &params, hold_us: 60, is_helper: false };
    let hosts = vec!["a".into(), "b".into()];
    let group = TargetGroup { hosts, percent: 100, ..Default::default() };

    let error = choose_targets(&group, &need, &fleet, 7).expect_err("b rejects it");

    assert!(error.starts_with("b of target group"), "{error}");
}

#[test]
fn hosts_are_selected_by_name_and_must_exist() {
    let fleet = [host("a", 60), host("b", 60)];
    let params = BTreeMap::new();
    let need = Need { kind: kind("cpu.load"), params: &params, hold_us: 60, is_helper: false };
    let mut group = TargetGroup { hosts: vec!["b".into()], percent: 100, ..Default::default() };

    let found = choose_targets(&group, &need, &fleet, 7).expect("targets");
    group.hosts.push("c".into());
    let error = choose_targets(&group, &need, &fleet, 7).expect_err("an unknown host");

    assert_eq!(Vec::from_iter(found.iter().map(Candidate::name)), ["b"]);
    assert!(error.starts_with("host \"c\""), "{error}");
}

#[test]
fn prober_of_an_older_release_gets_no_check() {
    let params = pairs(&[("run[0]", "true")]);
    let need =
        Need { kind: kind("command.permanent"), params: &params, hold_us: 0, is_helper: true };
    let mut old = host("a", 0).prober;
    old.capabilities[0].name = COMMAND_CAPABILITY.to_owned();
    old.capabilities[0].detail = "true".to_owned();
    let refusal = find_mechanism(&old, &need).expect_err("too old");
    assert!(refusal.ends_with("upgrade it"), "{refusal}");
}

#[test]
fn parameters_are_checked_without_a_host() {
    let pods = web_pods(100, 0);
    let app = ("container", "app");
    for (name, group, given, expected) in [
        ("network.loss", None, pairs(&[("to", "db:1"), ("percent", "$(params.p)")]), ""),
        ("network.loss", None, pairs(&[("to", "db:0")]), "with.percent with.to"),
        ("dns.timeout", None, pairs(&[("name", "*"), ("x", "$(params.p)")]), "with.x"),
        ("dns.timeout", None, pairs(&[("name", "*"), ("follow", "true")]), "with.follow"),
        ("dns.timeout", Some(&pods), pairs(&[("name", "*"), ("follow", "true")]), ""),
        ("dns.timeout", Some(&pods), pairs(&[("name", "*"), ("pod", "a")]), "with.pod"),
        ("dns.timeout", Some(&pods), pairs(&[("name", "*"), app]), "with.container"),
        ("process.pause", Some(&pods), pairs(&[("process", "a"), app]), ""),
        ("process.pause", Some(&pods), pairs(&[]), ""),
        ("process.pause", None, pairs(&[]), "with.process"),
        ("process.kill", Some(&pods), pairs(&[]), "with.process"),
        ("network.latency", None, pairs(&[("delay", "1s")]), ""),
        ("http.abort", None, pairs(&[]), "with.to"),
        ("pod.delete", Some(&pods), pairs(&[("ignoreBudget", "true"), ("grace", "5s")]), ""),
        ("pod.delete", Some(&pods), pairs(&[("grace", "0s")]), "with.grace"),
        ("pod.evict", Some(&pods), pairs(&[("ignoreBudget", "true")]), "with.ignoreBudget"),
        ("pod.evict", Some(&TargetGroup::default()), pairs(&[("pod", "a/b")]), "target"),
        ("process.stop-unit", Some(&pods), pairs(&[("unit", "a")]), "target"),
    ] {
        let problems = check_parameters(kind(name), group, &given);
        let fields: Vec<&str> = problems.iter().map(|(field, _)| field.as_str()).collect();
        assert_eq!(fields.join(" "), expected, "{name}: {problems:?}");
    }
}
