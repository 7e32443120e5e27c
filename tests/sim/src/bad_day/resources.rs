//! The resources of a bad day: one team's probe, and a route that matches only that team's pages.

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::script::Script;
use crate::client::holder;
use crate::setup::{policy, probe_of, resource, slo_of};

pub(super) fn of(script: &Script) -> Vec<Resource> {
    let team = ("team".to_owned(), "shop".to_owned());
    let route = RouteSpec {
        r#match: [team.clone(), ("severity".to_owned(), "page".to_owned())].into(),
        receivers: vec!["pager".to_owned()],
        ..RouteSpec::default()
    };
    let mut all = vec![holder("pager", "pager"), resource("Route", "shop", Spec::Route(route))];
    let mut probe = probe_of("steady", script.interval_s * 1_000_000, 3, 1);
    probe.labels = [team].into();
    if script.has_slo
        && let Some(Spec::Probe(spec)) = &mut probe.spec
    {
        spec.alerts.clear();
        all.extend([policy(60, 20), slo_of("steady")]);
    }
    all.push(probe);
    all
}
