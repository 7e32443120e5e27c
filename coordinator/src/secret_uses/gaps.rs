//! Warns of resources that send a secret by a route that its `.allow` file does not limit.
//!
//! This concerns files with `hosts` and without a route. Such a file does not say whether the
//! secret was meant for HTTPS, so plain text counts only if another request sends it with TLS.

use std::collections::BTreeSet;

use probity_coordinator_api::{self as api, Scope};
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::State;
use probity_proto::secret_uses::{Route, SecretUses, Setting};
use probity_proto::v1::Resource;
use probity_rpc::allow_file::{AllowFile, RouteLine, quote_lines};

use super::of_resource::{list, may_name_secrets};
use crate::secrets::Secrets;

/// Limits the warnings, and the lines in each.
const LISTED_MAX: usize = 20;

/// A resource, and where it sends its secrets.
struct Sender {
    /// Such as `probe shop/web`.
    title: String,
    namespace: String,
    lists: Vec<SecretUses>,
}

/// Returns the warnings about the resources that `scope` may read.
pub(crate) async fn warnings(
    node: &Node,
    secrets: &Secrets,
    scope: &Scope,
) -> Result<Vec<String>, ProposeError> {
    let mut files = secrets.read_allow_files().await;
    files.retain(|_, file| file.limits_only_names());
    if files.is_empty() {
        return Ok(Vec::new());
    }
    let names = Vec::from_iter(files.keys().cloned());
    let scope = scope.clone();
    let see = move |found: &mut Vec<Resource>, _: &State, _: &Live<'_>, one: &Resource| {
        let is_named = |name: &String| one.document_json.contains(name);
        if scope.may_read(&one.namespace) && may_name_secrets(one) && names.iter().any(is_named) {
            found.push(one.clone());
        }
    };
    let mut senders = Vec::new();
    for resource in api::fold(node, |state| &state.resources, Vec::new(), see).await? {
        let lists = list(node, secrets, &resource).await;
        let Resource { kind, namespace, name, .. } = resource;
        let title = format!("{} {namespace}/{name}", kind.to_lowercase());
        senders.push(Sender { title, namespace, lists });
    }
    let mut all = files.iter().flat_map(|(secret, file)| of_secret(secret, file, &senders));
    let mut listed = Vec::from_iter(all.by_ref().take(LISTED_MAX));
    let more = all.count();
    if more > 0 {
        listed.push(format!("and {more} more uses of secrets by a route that is not limited"));
    }
    Ok(listed)
}

fn of_secret(secret: &str, file: &AllowFile, senders: &[Sender]) -> Vec<String> {
    let mut uses: Vec<(&Sender, &Route)> = Vec::new();
    for sender in senders {
        let all = sender.lists.iter().filter_map(|list| list.0.get(secret));
        let permitted = all.filter(|to| file.check(secret, &sender.namespace, to).is_ok());
        uses.extend(permitted.flat_map(|to| &to.routes).map(|route| (sender, &**route)));
    }
    let has_tls = uses.iter().any(|(_, route)| !route.settings.contains(&Setting::Plaintext));
    let (direct, other): (Vec<_>, Vec<_>) = uses.into_iter().partition(|(_, route)| {
        route.settings.iter().all(|setting| *setting == Setting::Plaintext && !has_tls)
    });
    let namespaces = BTreeSet::from_iter(direct.iter().map(|(sender, _)| &sender.namespace));
    let mut routes = BTreeSet::from_iter(direct.iter().map(|(_, route)| RouteLine::of(route)));
    if routes.is_empty() {
        let to_host = |route: &Route| Route { host: route.host.clone(), ..Route::default() };
        routes.extend(other.iter().map(|(_, route)| RouteLine::of(&to_host(route))));
    }
    let limits_namespaces = file.permits_all_namespaces() && !namespaces.is_empty();
    let mut lines = Vec::from_iter(routes.iter().map(RouteLine::to_string));
    if limits_namespaces {
        lines.insert(0, format!("namespaces: {:?}", Vec::from_iter(&namespaces)));
    }
    let closing = quote_lines(lines, LISTED_MAX);
    let warn = |own: &[(&Sender, &Route)]| {
        let Sender { title, namespace, .. } = own[0].0;
        let lines = BTreeSet::from_iter(own.iter().map(|(_, route)| RouteLine::of(route)));
        let mut intended = quote_lines(lines, LISTED_MAX);
        if limits_namespaces && !namespaces.contains(namespace) {
            intended += &format!(", and add `{namespace}` to `namespaces`");
        }
        format!(
            "{title} sends secret {secret:?} by a route that {secret}.allow does not limit. To \
             close the gap, add these lines to that file: {closing}. If the route is intended, \
             also add {intended}"
        )
    };
    other.chunk_by(|a, b| a.0.title == b.0.title).map(warn).collect()
}
