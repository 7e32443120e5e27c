//! Finds the members of a target group that a step should reach, but cannot.
//!
//! A group means each selected host that allows faults, also while its prober or its injector is
//! down. If a step silently left such a host out, "lose a zone" would pass with half of the zone
//! running.

use probity_proto::v1::{Shortfall, TargetGroup};

use crate::targets::{self, Absence, Candidate};

/// How many missing hosts or pods a plan names for each group.
const NAMED_MAX: usize = 3;

/// Returns `None` if the group's `percent` and `max` are met. `candidates` are its members.
pub(crate) fn find(group: &TargetGroup, candidates: &[Candidate]) -> Option<Shortfall> {
    let reached = candidates.iter().filter(|candidate| candidate.is_chosen).count();
    let intended = targets::count_intended(group, candidates);
    let missing = candidates.iter().filter(|candidate| candidate.absence.is_some());
    let has_unlisted_pods = group.pods.is_some() && missing.clone().any(|c| c.pod.is_none());
    let is_capped = group.max > 0 && reached >= group.max as usize;
    // A step with `whereUp` waits until the holder of the role can get its fault.
    if !group.where_up.is_empty() || is_capped || reached >= intended && !has_unlisted_pods {
        return None;
    }
    Some(Shortfall {
        group: group.name.clone(),
        is_peer: false,
        of_pods: group.pods.is_some(),
        reached: reached as u32,
        intended: if has_unlisted_pods { 0 } else { intended as u32 },
        missing: missing.clone().take(NAMED_MAX).map(describe).collect(),
        missing_omitted: missing.count().saturating_sub(NAMED_MAX) as u32,
    })
}

fn describe(candidate: &Candidate) -> String {
    let name = candidate.name();
    match (candidate.absence, &candidate.mechanism) {
        (Some(Absence::Disconnected), _) => format!("{name} is disconnected"),
        (Some(Absence::NoInjector), _) => format!("{name} has no injector"),
        (Some(Absence::Rejects) | None, Ok(why) | Err(why)) => {
            format!("{name} would reject it ({why})")
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use probity_proto::shortfall;
    use probity_proto::v1::resource::Spec;
    use probity_proto::v1::*;
    use probity_proto::zone::ADDRESSES;

    use crate::{FleetHost, plan};

    /// The first letter of its name says what a host is: `w`orking, `d`isconnected, without an
    /// `i`njector, allowing only an`o`ther fault, or allowing `n`o faults.
    fn host((number, name): (usize, &str)) -> FleetHost {
        let capability = |name: &str, available| Capability {
            name: name.to_owned(),
            available,
            duration_max_us: if available && name.starts_with("fault/") { u64::MAX } else { 0 },
            ..Capability::default()
        };
        let fault = "fault/network.partition";
        let mut capabilities = match &name[..1] {
            "w" | "d" => vec![capability(fault, true), capability("target/pods", true)],
            "i" => vec![capability(fault, false)],
            "o" => vec![capability("fault/cpu.load", true), capability("target/pods", false)],
            _ => Vec::new(),
        };
        let detail = format!("10.0.0.{number}");
        capabilities.push(Capability { detail, ..capability(ADDRESSES, true) });
        let prober = ProberRecord {
            name: name.to_owned(),
            alive: !name.starts_with('d'),
            capabilities,
            ..ProberRecord::default()
        };
        let pod = Pod { namespace: "shop".into(), name: format!("on-{name}"), ..Pod::default() };
        FleetHost { prober, pods: Vec::from_iter(name.starts_with('w').then_some(pod)).into() }
    }

    /// The number of faults, and the shortfalls.
    fn plan_on(fleet: &[FleetHost], group: TargetGroup, to: &str) -> (usize, String) {
        let step = ScenarioStep {
            name: "cut".into(),
            fault: "network.partition".into(),
            target: "zone".into(),
            with: [("to".to_owned(), to.to_owned())].into(),
            after: "0s".into(),
            r#for: "1m".into(),
            ..ScenarioStep::default()
        };
        let all = TargetGroup { name: "all".into(), percent: 100, ..TargetGroup::default() };
        let targets = vec![TargetGroup { name: "zone".into(), ..group }, all];
        let spec = ScenarioSpec { targets, steps: vec![step], ..ScenarioSpec::default() };
        let scenario = Resource { spec: Some(Spec::Scenario(spec)), ..Resource::default() };
        let planned = plan(&scenario, &BTreeMap::new(), fleet, &[], 1).expect("a plan");
        let step = &planned.plan.steps[0];
        (step.faults.len(), Vec::from_iter(shortfall::describe(step, "reached")).join("; "))
    }

    fn fleet(names: &str) -> Vec<FleetHost> {
        names.split(' ').enumerate().map(host).collect()
    }

    #[test]
    fn unavailable_hosts_count_for_the_intended_number() {
        for (names, percent, max, faults, expected) in [
            ("w1 n1", 100, 0, 1, ""),
            ("w1 i1 n1", 100, 0, 1, "only 1 of 2 hosts of \"zone\": i1 has no injector"),
            ("w1 d1", 100, 0, 1, "only 1 of 2 hosts of \"zone\": d1 is disconnected"),
            ("w1 o1", 100, 0, 1, "o1 would reject it (not allowed on this host"),
            ("w1 d1", 100, 1, 1, ""),
            ("w1 w2 i1 i2", 50, 0, 2, ""),
            ("w1 d1 d2 d3 d4", 100, 0, 1, "d3 is disconnected, and 1 more are unavailable"),
        ] {
            let group = TargetGroup { percent, max, ..TargetGroup::default() };

            let (count, text) = plan_on(&fleet(names), group, "db:1");

            assert_eq!(count, faults, "{names}");
            assert!(text.contains(expected) && text.is_empty() == expected.is_empty(), "{text}");
        }
    }

    #[test]
    fn disconnected_peer_is_named() {
        let group = TargetGroup { hosts: vec!["w1".into()], percent: 100, ..Default::default() };

        let (_, text) = plan_on(&fleet("w1 n1 d1"), group, "$(targets.all)");

        let expected =
            "the fault reached only 1 of 2 hosts of the peer \"all\": d1 is disconnected";
        assert_eq!(text, expected);
    }

    #[test]
    fn host_that_cannot_list_its_pods_may_have_some() {
        let pods = Some(PodTargets { namespace: "shop".into(), ..PodTargets::default() });
        let group =
            |max| TargetGroup { pods: pods.clone(), percent: 100, max, ..Default::default() };
        let mut fleet = fleet("w1 w2 i1 o1");

        let (_, unlimited) = plan_on(&fleet, group(0), "db:1");
        let (_, capped) = plan_on(&fleet, group(2), "db:1");
        fleet[2].declare_no_pods();
        let (_, known) = plan_on(&fleet, group(0), "db:1");

        let expected = "2 pods of \"zone\", which may have more: i1 has no injector";
        assert!(unlimited.ends_with(expected), "{unlimited}");
        assert_eq!([capped, known], ["", ""]);
        let hosts = TargetGroup { percent: 100, ..Default::default() };
        assert!(plan_on(&fleet, hosts, "db:1").1.contains("i1 has no injector"));
    }
}
