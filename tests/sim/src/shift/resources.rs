//! The resources of a shift: a database with two dependents, a list of targets, and SLOs whose
//! alerts linger for ten minutes.

use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::script::{Script, family};
use crate::setup::{probe_of, resource, slo_of};

const SECOND_US: u64 = 1_000_000;
pub(super) const PROBES: [&str; 5] = ["db", "web", "cart", "search", "pages"];

pub(super) fn probe(script: &Script, name: &str, timeout_us: u64) -> Resource {
    let mut probe = probe_of(name, 5 * SECOND_US, 3, if name == "pages" { 4 } else { 1 });
    if let Some(Spec::Probe(spec)) = &mut probe.spec {
        spec.timeout_us = timeout_us;
        // The alerts of the dependents fire before that of their cause.
        let down_for_s = if name == "db" { 25 } else { 15 };
        spec.alerts[0].condition = Some(probe_alert::Condition::DownForUs(down_for_s * SECOND_US));
        if name == "search" || name == "pages" && !script.list_has_down_for {
            spec.alerts.clear();
        }
        if ["web", "cart"].contains(&name) {
            spec.depends_on = vec!["db".to_owned()];
        }
    }
    probe.labels.insert("team".to_owned(), family(name).to_owned());
    probe.document_json = format!("{:?}", probe.spec);
    probe
}

fn slo(probe: &str) -> Resource {
    let mut slo = slo_of(probe);
    if let Some(Spec::Slo(spec)) = &mut slo.spec {
        spec.service = probe.to_owned();
        spec.target_ppm = 990_000;
    }
    slo
}

/// A full outage fires the first rule after 30 s, and the second after 72 s.
fn policy() -> Resource {
    let rules = [("fast", 5, 600, 60), ("slow", 2, 3_600, 600)];
    let rules = rules.map(|(name, rate, long_s, short_s)| BurnRateRule {
        name: name.to_owned(),
        severity_text: "page".to_owned(),
        burn_rate_milli: rate * 1_000,
        long_us: long_s * SECOND_US,
        short_us: short_s * SECOND_US,
        ..BurnRateRule::default()
    });
    let policy = BurnRatePolicySpec { rules: rules.into(), ..BurnRatePolicySpec::default() };
    resource("BurnRatePolicy", "short", Spec::BurnRatePolicy(policy))
}

pub(super) fn of(script: &Script) -> Vec<Resource> {
    let receiver = |name: &str, receiver| {
        let spec = ReceiverSpec { receiver: Some(receiver), ..ReceiverSpec::default() };
        resource("Receiver", name, Spec::Receiver(spec))
    };
    let receivers = vec!["chat".to_owned(), "pager".to_owned()];
    let mut route = RouteSpec { receivers, ..RouteSpec::default() };
    if script.is_grouped {
        route.group_by = vec!["incident".to_owned()];
        route.group_wait_us = script.group_wait_s() * SECOND_US;
    }
    let mut all = vec![
        receiver("chat", Receiver::Slack(SlackReceiver::default())),
        receiver("pager", Receiver::Pagerduty(PagerDutyReceiver::default())),
        policy(),
    ];
    // Each family has a team with a route of its own. Failures of one team that begin together are
    // one page, which `weather/` judges.
    for team in ["db", "search", "pages"] {
        route.r#match = [("team".to_owned(), team.to_owned())].into();
        all.push(resource("Route", team, Spec::Route(route.clone())));
    }
    all.extend(PROBES.map(|name| probe(script, name, SECOND_US)));
    all.extend([slo("web"), slo("search")]);
    if script.list_has_slo {
        all.push(slo("pages"));
    }
    all
}
