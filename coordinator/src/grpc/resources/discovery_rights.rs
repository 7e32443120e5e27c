//! Limits what a caller can discover with the coordinator's own service account (rule R22).
//!
//! That account can list the objects of all teams. So a caller without rights in the whole cluster
//! must name the namespaces, and needs rights in each. A stored discovery stays as long as it reads
//! the same objects and labels.

use probity_core::admission::AdmissionProblem;
use probity_core::{Record, State};
use probity_proto::v1::discovery::Source;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{Discovery, Resource};
use probity_rpc::access::{CHANGE, Caller};

use super::change_report::key_of;

/// Returns why `caller` may not create or update a resource.
pub(crate) fn of_put(state: &State, caller: &Caller, new: &Resource) -> Option<AdmissionProblem> {
    let discovery = discovery_of(new)?;
    let Some(Source::Kubernetes(source)) = &discovery.source else { return None };
    // With `apiServer`, the probe brings its own token.
    if !source.api_server.is_empty() || caller.may_everywhere(CHANGE) {
        return None;
    }
    // Releases differ in the defaults that they fill in.
    let is_same = |old: &Resource| {
        old.document_json == new.document_json
            || discovery_of(old).is_some_and(|stored| reads_the_same(stored, discovery))
    };
    if state.resources.get(&new.key()).is_some_and(is_same) {
        return None;
    }
    let scope = if source.namespaces.is_empty() {
        "all namespaces".to_owned()
    } else {
        let foreign = source.namespaces.iter().find(|name| !caller.may(CHANGE, name))?;
        format!("namespace {foreign:?}")
    };
    Some(AdmissionProblem {
        key: key_of(new),
        path: "spec.targets.kubernetes.namespaces".to_owned(),
        message: format!("{} may not discover targets in {scope}", caller.described()),
        hint: format!(
            "list only namespaces in which you are operator or admin, such as [{}]",
            new.namespace
        ),
        referrer: None,
    })
}

fn discovery_of(resource: &Resource) -> Option<&Discovery> {
    let Some(Spec::Probe(probe)) = &resource.spec else { return None };
    probe.discovery.as_deref()
}

/// `key` and `labels` count too, because they can show any annotation of an object.
fn reads_the_same(old: &Discovery, new: &Discovery) -> bool {
    *new == Discovery { refresh_us: new.refresh_us, max: new.max, ..old.clone() }
}

#[cfg(test)]
mod tests {
    use probity_resources::{SourceFile, parse};
    use probity_rpc::access::Grant;

    use super::*;

    const ALL: &str = "kubernetes: {role: service}";
    const SHOP: &str = "kubernetes: {role: service, namespaces: [blog, shop]}";

    fn probe(targets: &str, interval: &str) -> Resource {
        let text = format!(
            "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: services}}\nspec: \
             {{interval: {interval}, targets: {{{targets}}}, tcp: {{}}}}\n"
        );
        let mut parsed = parse(&[SourceFile { name: "a.yaml".to_owned(), text }], "blog");
        assert!(parsed.problems.is_empty(), "{:?}", parsed.problems);
        parsed.resources.remove(0).resource
    }

    fn is_allowed(state: &State, roles: &[&str], new: &Resource) -> bool {
        let grants = roles.iter().map(|role| Grant::parse(role).expect("a grant")).collect();
        of_put(state, &Caller { grants, ..Caller::local(String::new()) }, new).is_none()
    }

    #[test]
    fn new_discovery_needs_rights_in_each_of_its_namespaces() {
        let cases: [(&[&str], &str, bool); 6] = [
            (&["operator"], ALL, true),
            (&["operator:blog"], ALL, false),
            (&["operator:blog"], SHOP, false),
            (&["operator:blog", "viewer"], SHOP, false),
            (&["operator:blog", "admin:shop"], SHOP, true),
            (&["operator:blog"], "kubernetes: {role: service, apiServer: 'https://a.test'}", true),
        ];
        for (roles, targets, expected) in cases {
            let found = is_allowed(&State::new(), roles, &probe(targets, "30s"));

            assert_eq!(found, expected, "{roles:?}, {targets}");
        }
    }

    #[test]
    fn stored_discovery_survives_other_edits_but_reads_nothing_new() {
        let mut state = State::new();
        state.resources.put(probe(ALL, "30s"));
        let cases = [
            (ALL, true),
            ("kubernetes: {role: service}, max: 50", true),
            ("kubernetes: {role: ingress}", false),
            ("kubernetes: {role: service}, labels: [__meta_kubernetes_service_name]", false),
        ];
        for (targets, expected) in cases {
            let found = is_allowed(&state, &["operator:blog"], &probe(targets, "60s"));

            assert_eq!(found, expected, "{targets}");
        }
    }
}
