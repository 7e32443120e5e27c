//! Keeps the demo apart from real monitoring.
//!
//! Without `--demo` its shop does not run, so its probes would page real people. If a data
//! directory has both, `up` saves the demo's resources in a file, and deletes them before any run.

use std::path::Path;

use probity_coordinator::config::{UpConfig, UpFile};
use probity_proto::ResourceKind::{self, BurnRatePolicy, Probe, Receiver, Route, Scenario, Slo};
use serde_json::Value;

use super::deletion::delete;
use super::resources::Resources;
use crate::args::UpArgs;
use crate::client::api::Api;
use crate::cmd::access::ca;
use crate::cmd::shared::apply;
use crate::render::output::{print_err, print_out};

/// The resources of the demo in each release, those that use others first. The text is a part of
/// the `spec` as JSON, which tells the resource from a user's own with the same name.
const RESOURCES: [(ResourceKind, &str, &str); 13] = [
    (Probe, "sites", r#""count":4,"#),
    (ResourceKind::StatusPage, "demo", r#""probes":["shop-http"]"#),
    (Scenario, "shop-outage", r#""proxy":"shop-http""#),
    (Scenario, "shop-slow", r#""proxy":"shop-http""#),
    (Scenario, "shop-cut", r#""proxy":"shop-http""#),
    (Slo, "shop-availability", r#""probe":"shop-http""#),
    (Probe, "shop-http", r#""target":"http://127.0.0.1:18"#),
    (Probe, "shop-tcp", r#""target":"127.0.0.1:18"#),
    (Probe, "shop-dns", r#""target":"127.0.0.1:18"#),
    (Probe, "shop-ping", r#""target":"127.0.0.1""#),
    (BurnRatePolicy, "demo", r#""runbook_url":"#),
    (Route, "demo-pages", r#""receivers":["demo-pager"]"#),
    (Receiver, "demo-pager", r#""url":"http://127.0.0.1:18"#),
];

/// Chooses the demo's own directory, and says so if the usual one has data.
pub(super) fn keep_apart(file: &mut UpFile) {
    let usual = file.data_dir();
    file.use_demo_directory();
    if file.data_dir() != usual && usual.join("coordinator").exists() {
        print_err!("note: the demo has its own data; `up` without --demo runs {}", usual.display());
    }
}

/// A user can also run the shop by hand, behind its proxy. And the probers of a cluster's member
/// must not wait for a quorum.
pub(super) fn may_be_left(args: &UpArgs, config: &UpConfig) -> bool {
    let has_run = ["demo-a", "local-a"].iter().any(|prober| config.data_dir.join(prober).is_dir());
    has_run
        && !args.demo
        && args.proxy.iter().all(|proxy| proxy.name != "shop-http")
        && config.coordinator.other_members.is_empty()
}

/// Reads the resources of the demo that no file of the user has.
async fn find(api: &mut Api, files: &Resources) -> Vec<(ResourceKind, &'static str, Value)> {
    let mut found = Vec::new();
    for (kind, name, mark) in RESOURCES {
        let path = format!("/api/v1/{}/default/{name}", kind.plural());
        match api.read(&path).await {
            Ok(object) if object["spec"].to_string().contains(mark) => {
                found.push((kind, name, object))
            }
            Err(fail) if fail.code == crate::exit::UNREACHABLE => return Vec::new(),
            Ok(_) | Err(_) => {}
        }
    }
    // Only the demo has such a name as demo-pager. A user's probe can be called shop-ping too.
    if !found.iter().any(|(_, name, _)| name.starts_with("demo")) {
        return Vec::new();
    }
    let Ok(files) = files.read().files else { return Vec::new() };
    let own = probity_resources::parse(&apply::parser_files(&files), "default").resources;
    let is_own = |kind: ResourceKind, name: &str| {
        own.iter().any(|one| one.resource.kind == kind && one.resource.name == name)
    };
    let goes = |name: &str| found.iter().any(|one| one.1 == name && !is_own(one.0, name));
    let [probe_goes, receiver_goes] = ["shop-http", "demo-pager"].map(goes);
    found.retain(|(kind, name, object)| {
        if *kind == Slo {
            // The demo's rules would page for a few bad seconds of a real probe.
            let has_demo_rules = object["spec"].to_string().contains(r#""alertPolicyRef":"demo""#);
            return probe_goes || has_demo_rules && !is_own(Slo, name);
        }
        // The route stays if the user has taken over its receiver.
        !is_own(*kind, name) && (*kind != Route || receiver_goes)
    });
    found
}

pub(super) async fn remove(api: &mut Api, files: &Resources, data_dir: &Path) {
    let found = find(api, files).await;
    if found.is_empty() {
        return;
    }
    let path = data_dir.join("removed-demo.yaml");
    let mut text = std::fs::read_to_string(&path).unwrap_or_default();
    for (.., object) in &found {
        let document: Value = ["apiVersion", "kind", "metadata", "spec"]
            .into_iter()
            .map(|key| (key, object[key].clone()))
            .collect();
        let document = format!("---\n{document}\n");
        if !text.contains(&document) {
            text += &document;
        }
    }
    if let Err(fail) = ca::write(&path, &text, 0o600) {
        return print_err!("warning: the demo's resources stay, and may page: {}", fail.message);
    }
    print_out!("Removing the demo's resources from this data; {} has a copy.", path.display());
    for (kind, name, _) in found {
        if let Err(fail) = delete(api, kind, name).await {
            let kind = kind.singular();
            print_err!("warning: the demo's {kind} {name} stays: {}", fail.message);
            print_err!("  Change that, and then run: probity delete {kind} {name}");
        }
    }
}
