//! Serves the list of StatusPages and their previews, to the viewers who may read them. Also has
//! the form of a StatusPage, and the routes that save and delete one.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use axum::routing::get;
use probity_api::{Changed, Metadata};
use probity_coordinator_api as api;
use probity_coordinator_node::Live;
use probity_core::{State, resource_key};
use probity_pages::public::{self, ChosenProbe, StatusPageEntry, StatusPageForm};
use probity_proto::ResourceKind::{Probe, StatusPage};
use probity_proto::v1::Resource;
use probity_proto::v1::resource::Spec;
use probity_rpc::client::request_id;
use probity_rpc::v1::SaveResourceRequest;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;
use tonic::Status;

use super::change_route::{Author, Change, Post, remove, route, save};
use super::forms::{Asked, choices};
use super::lists::Filter;
use super::reader::{Reader, page};
use super::shared::Shared;
use super::viewers::Problem;
use crate::drafts::parse::{document_of, name_of, text_of};
use crate::status_page::{self, Source};

/// The form offers this many probes besides those that the page has. A file can name any other.
const OFFERED_MAX: usize = 300;

pub(super) fn router() -> Router<Shared> {
    Router::new()
        .route("/status-pages", get(list))
        .route("/status-pages/{namespace}/{name}", get(preview))
        .route("/status-pages/new", get(new_page))
        .route("/status-pages/{namespace}/{name}/edit", get(edit_page))
}

pub(super) fn changes() -> [Post; 2] {
    [
        route::<StatusPageEdit>("/api/v1/statuspage-edits", "Save a status page of the web pages"),
        route::<StatusPageDeletion>("/api/v1/statuspage-deletions", "Delete such a status page"),
    ]
}

fn metadata_of(page: &Resource) -> Metadata {
    Metadata {
        namespace: page.namespace.clone(),
        name: page.name.clone(),
        from_browser: page.from_browser,
        ..Metadata::default()
    }
}

fn entry(reader: &Reader, metadata: Metadata, title: String) -> StatusPageEntry {
    let config = &reader.shared.operator.config;
    let publication = config.publication(&metadata.namespace, &metadata.name);
    StatusPageEntry { metadata, title, publication }
}

fn missing(namespace: &str, name: &str) -> Problem {
    let message = format!("no status page {name:?} in namespace {namespace:?}");
    Problem { status: StatusCode::NOT_FOUND, message }
}

/// Reads a StatusPage, if the viewer may.
async fn find(reader: &Reader, namespace: &str, name: &str) -> Result<Resource, Problem> {
    if !reader.scope.may_read(namespace) {
        let message = format!("this needs the role viewer in namespace {namespace:?}");
        return Err(Problem { status: StatusCode::FORBIDDEN, message });
    }
    let key = resource_key(StatusPage.name(), namespace, name);
    let found = reader.shared.node.query(move |state, _| state.resources.get(&key).cloned());
    found.await?.ok_or_else(|| missing(namespace, name))
}

page!(list(reader, Query(filter) => Query<Filter>) {
    let scope = reader.scope.clone();
    let see = move |all: &mut Vec<_>, _: &State, _: &Live<'_>, one: &Resource| {
        if let Some(Spec::StatusPage(spec)) = &one.spec
            && scope.may_read(&one.namespace)
        {
            all.push((metadata_of(one), spec.title.clone()));
        }
    };
    let _slot = api::slot(&reader.scope).await?;
    let all = api::fold_kind(&reader.shared.node, StatusPage, Vec::new(), see).await?;
    let all = Vec::from_iter(all.into_iter().map(|(of, title)| entry(&reader, of, title)));
    Ok(public::status_pages(&reader.site, &all, &filter.q))
});

page!(preview(reader, Path((namespace, name)) => Path<(String, String)>) {
    let stored = find(&reader, &namespace, &name).await?;
    let gone = missing(&namespace, &name);
    let source = Arc::new(Source::Resource { namespace, name });
    let _slot = api::slot(&reader.scope).await?;
    let read = status_page::read(&reader.shared.node, source, reader.site.is_live).await?;
    let status_page::Reading { status, zone, .. } = read.ok_or(gone)?;
    let page = entry(&reader, metadata_of(&stored), status.title.clone());
    Ok(public::preview(&reader.site, &page, &status, &zone.into()))
});

/// Adds the other probes of its namespace to a form, each with the name that its page shows.
async fn offer_probes(reader: &Reader, form: StatusPageForm) -> Result<StatusPageForm, Problem> {
    if !reader.site.may.edit.contains(&form.metadata.namespace) {
        return Ok(form);
    }
    let rows_max = form.probes.len() + OFFERED_MAX;
    let see = move |form: &mut StatusPageForm, _: &State, _: &Live<'_>, probe: &Resource| {
        if probe.namespace != form.metadata.namespace {
            return;
        }
        if form.probes.len() >= rows_max {
            form.has_more = true;
        } else if form.probes.iter().all(|row| row.probe != probe.name) {
            let document = document_of(probe);
            let service = document["metadata"]["displayName"].as_str().unwrap_or(&probe.name);
            let (probe, service) = (probe.name.clone(), service.to_owned());
            form.probes.push(ChosenProbe { probe, service, is_shown: false });
        }
    };
    let _slot = api::slot(&reader.scope).await?;
    Ok(api::fold_kind(&reader.shared.node, Probe, form, see).await?)
}

page!(new_page(reader, Query(asked) => Query<Asked>) {
    let served = reader.shared.operator.config.status_page.as_ref().map(|page| &*page.source);
    // The page that is public as soon as it exists.
    let mut awaited = None;
    if let Some(Source::Resource { namespace, name }) = served
        && reader.site.may.edit.contains(namespace)
        && ["", namespace].contains(&asked.namespace.as_str())
        && find(&reader, namespace, name).await.is_err()
    {
        awaited = Some((namespace.clone(), name.clone()));
    }
    let is_awaited = awaited.is_some();
    let (namespace, name) = awaited.unwrap_or((asked.namespace, String::new()));
    let choices = choices(&reader, &reader.site.may.edit, namespace).await?;
    let namespace = choices.chosen_namespace().to_owned();
    let metadata = Metadata { namespace, name, from_browser: true, ..Metadata::default() };
    let form = StatusPageForm { metadata, is_awaited, ..StatusPageForm::default() };
    let form = offer_probes(&reader, form).await?;
    Ok(public::status_page_form(&reader.site, &form, &choices.namespaces))
});

page!(edit_page(reader, Path((namespace, name)) => Path<(String, String)>) {
    let stored = find(&reader, &namespace, &name).await?;
    let Some(Spec::StatusPage(spec)) = &stored.spec else { return Err(missing(&namespace, &name)) };
    let mut form = StatusPageForm {
        metadata: metadata_of(&stored),
        version: stored.updated_at_us,
        title: spec.title.clone(),
        shows_uptime: spec.show_uptime,
        ..StatusPageForm::default()
    };
    for service in &spec.services {
        form.probes.extend(service.probes.iter().map(|probe| {
            ChosenProbe { probe: probe.clone(), service: service.name.clone(), is_shown: true }
        }));
    }
    let form = offer_probes(&reader, form).await?;
    Ok(public::status_page_form(&reader.site, &form, &Default::default()))
});

/// Adds a status page, or replaces one that was added in this way.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct StatusPageEdit {
    /// The namespace of the page and of its probes.
    namespace: String,
    /// The name of the page.
    name: String,
    /// The version that the page's form has shown. Default: the page is new.
    #[serde(default)]
    version: i64,
    /// The title.
    title: String,
    /// Whether the page shows the uptime of each service.
    #[serde(default)]
    show_uptime: bool,
    /// The probes to show.
    probes: Vec<PublicProbe>,
}

/// A probe on a status page.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct PublicProbe {
    /// The name of the probe.
    probe: String,
    /// The public name of its service. Probes with the same one form one service.
    service: String,
}

/// Deletes a status page that was added on the web pages.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct StatusPageDeletion {
    /// The namespace.
    namespace: String,
    /// The name of the page.
    name: String,
    /// The version that the page's form has shown.
    version: i64,
}

impl StatusPageEdit {
    fn definition(&self, name: &str) -> String {
        let mut services: Vec<(&str, Vec<&str>)> = Vec::new();
        for PublicProbe { probe, service } in &self.probes {
            match services.iter_mut().find(|(name, _)| *name == service.trim()) {
                Some((_, probes)) => probes.push(probe),
                None => services.push((service.trim(), vec![probe])),
            }
        }
        let services = services.iter().map(|(name, all)| json!({"name": name, "probes": all}));
        let spec = json!({
            "title": self.title.trim(),
            "showUptime": self.show_uptime,
            "services": Vec::from_iter(services),
        });
        text_of(StatusPage, json!({"name": name}), spec)
    }
}

impl Change for StatusPageEdit {
    const METHOD: &str = "SaveResource";
    const EXAMPLE: (&str, &str) = (
        "status page",
        concat!(
            r#"{"namespace": "shop", "name": "public", "title": "Shop", "#,
            r#""probes": [{"probe": "web", "service": "Website"}]}"#
        ),
    );

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        by.0.in_namespace(&self.namespace)?;
        if self.probes.is_empty() {
            return Err(Status::invalid_argument("choose at least one probe"));
        }
        let name = name_of(&self.name);
        let page = on.sub_path.join(&format!("/status-pages/{}/{name}", self.namespace));
        let asked = SaveResourceRequest {
            kind: StatusPage.into(),
            name: String::new(),
            request_id: request_id(),
            definition: self.definition(&name),
            namespace: self.namespace,
            updated_at_us: self.version,
        };
        save(on, by, asked).await?;
        let message = Some(format!("Saved {name}."));
        Ok(Changed { name: Some(name), message, page: Some(page), ..Changed::default() })
    }
}

impl Change for StatusPageDeletion {
    const METHOD: &str = "RemoveResource";
    const EXAMPLE: (&str, &str) =
        ("deletion", r#"{"namespace": "shop", "name": "public", "version": 1}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let deleted = remove(on, by, StatusPage, self.namespace, self.name, self.version).await?;
        Ok(Changed { page: Some(on.sub_path.join("/status-pages")), ..deleted })
    }
}
