//! Serves the pages that consist mostly of forms: the editor of probes, the page about alerting,
//! and the editor of news without an incident.

use std::collections::BTreeSet;

use axum::Router;
use axum::extract::{Path, Query};
use axum::routing::get;
use probity_api::{Metadata, Object, Probe};
use probity_coordinator_api as api;
use probity_coordinator_node::Live;
use probity_core::State;
use probity_core::alerting::reach::{Answers, ReceiverReach};
use probity_pages::{Alerting, Choices, Namespaces, ProbeEditor};
use probity_proto::ResourceKind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{Resource, RouteSpec};
use probity_resources::chat::FORMATS;
use probity_resources::hidden_fields;
use serde::Deserialize;

use super::reader::{Reader, page};
use super::shared::Shared;
use super::viewers::Problem;
use crate::{drafts, status_page};

/// How many names a field suggests. A person can type any other.
const CHOICES_MAX: usize = 200;

pub(super) fn router() -> Router<Shared> {
    Router::new()
        .route("/probes/new", get(new_probe))
        .route("/probes/new-job", get(new_job))
        .route("/probes/{namespace}/{name}/edit", get(edit_probe))
        .route("/alerting", get(alerting))
        .route("/alerting/maintenance", get(new_maintenance))
        .route("/alerting/receiver", get(new_receiver))
        .route("/alerting/email", get(new_mail))
        .route("/fleet/invite", get(new_invitation))
        .route("/incidents/news", get(news))
}

/// The query parameters: a filter, or the first values of a form.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Asked {
    q: String,
    pub(super) namespace: String,
    probe: String,
}

/// Reads the names of the probes and the namespaces in `may`.
pub(super) async fn choices(
    reader: &Reader,
    may: &Namespaces,
    namespace: String,
) -> Result<Choices, Problem> {
    let may = may.clone();
    let first = Choices {
        namespace,
        namespaces: may.0.clone().unwrap_or_default(),
        probes: BTreeSet::new(),
    };
    let see = move |all: &mut Choices, _: &State, _: &Live<'_>, probe: &Resource| {
        for (names, name) in
            [(&mut all.namespaces, &probe.namespace), (&mut all.probes, &probe.name)]
        {
            if names.len() < CHOICES_MAX && may.contains(&probe.namespace) {
                names.insert(name.clone());
            }
        }
    };
    let _slot = api::slot(&reader.scope).await?;
    Ok(api::fold_kind(&reader.shared.node, ResourceKind::Probe, first, see).await?)
}

page!(new_probe(reader, Query(asked) => Query<Asked>) {
    let choices = choices(&reader, &reader.site.may.edit, asked.namespace).await?;
    Ok(probity_pages::new_probe(&reader.site, &choices))
});

page!(new_job(reader, Query(asked) => Query<Asked>) {
    let choices = choices(&reader, &reader.site.may.edit, asked.namespace).await?;
    Ok(probity_pages::new_job(&reader.site, &choices))
});

page!(new_mail(reader, Query(asked) => Query<Asked>) {
    let choices = choices(&reader, &reader.site.may.edit, asked.namespace).await?;
    Ok(probity_pages::new_mail(&reader.site, &choices))
});

page!(new_maintenance(reader, Query(asked) => Query<Asked>) {
    let choices = choices(&reader, &reader.site.may.edit, asked.namespace).await?;
    Ok(probity_pages::new_maintenance(&reader.site, &choices, &asked.probe))
});

page!(edit_probe(reader, Path((namespace, name)) => Path<(String, String)>) {
    let probe: Object<Probe> = reader.one(&namespace, &name, "checks=false").await?;
    let (document, version) = reader.stored_probe(&namespace, &name).await?;
    let mut document = serde_json::from_str(&document).unwrap_or_default();
    if !reader.scope.sees_credentials(&namespace) {
        hidden_fields::hide(ResourceKind::Probe, "", &mut document);
    }
    Ok(probity_pages::edit_probe(&reader.site, &ProbeEditor {
        source: reader.source_of(&probe.metadata),
        metadata: probe.metadata,
        settings: drafts::settings::read(&document),
        definition: drafts::yaml::write(&document),
        version,
    }))
});

page!(new_receiver(reader, Query(asked) => Query<Asked>) {
    let choices = choices(&reader, &reader.site.may.edit, asked.namespace).await?;
    let mut formats: Vec<_> = FORMATS.iter().map(|format| (format.name, format.title)).collect();
    formats.sort_unstable();
    Ok(probity_pages::new_receiver(&reader.site, &choices, &formats))
});

/// Reads the routes that the viewer may see.
async fn routes(reader: &Reader) -> Result<Vec<(Metadata, RouteSpec)>, Problem> {
    let scope = reader.scope.clone();
    let see = move |all: &mut Vec<_>, _: &State, _: &Live<'_>, resource: &Resource| {
        if let Some(Spec::Route(route)) = &resource.spec
            && scope.may_read(&resource.namespace)
        {
            let of = Metadata {
                namespace: resource.namespace.clone(),
                name: resource.name.clone(),
                ..Metadata::default()
            };
            all.push((of, route.clone()));
        }
    };
    Ok(api::fold_kind(&reader.shared.node, ResourceKind::Route, Vec::new(), see).await?)
}

page!(alerting(reader, Query(asked) => Query<Asked>) {
    let maintenances = reader.all().await?;
    let silences = reader.all().await?;
    let node = &reader.shared.node;
    let scope = reader.scope.clone();
    let _slot = api::slot(&reader.scope).await?;
    let answers = node.query(|state, _| Answers::of(state)).await?;
    let see = move |all: &mut Vec<_>, state: &State, _: &Live<'_>, receiver: &Resource| {
        if scope.may_read(&receiver.namespace) {
            let reach = ReceiverReach::of(state, receiver, &answers);
            let of = Metadata {
                namespace: receiver.namespace.clone(),
                name: receiver.name.clone(),
                from_browser: receiver.from_browser,
                ..Metadata::default()
            };
            all.push((of, api::receiver(&reach)));
        }
    };
    let receivers = api::fold_kind(node, ResourceKind::Receiver, Vec::new(), see).await?;
    let lost = receivers.iter().filter(|(of, _)| reader.is_lost_receiver(of));
    let lost = lost.map(|(of, _)| [of.namespace.clone(), of.name.clone()]).collect();
    let routes = routes(&reader).await?;
    let view = Alerting { words: asked.q, maintenances, silences, routes, receivers, lost };
    Ok(probity_pages::alerting(&reader.site, &view))
});

page!(new_invitation(reader) {
    Ok(probity_pages::new_invitation(&reader.site))
});

page!(news(reader) {
    let config = reader.shared.operator.config.status_page.clone();
    let desks = status_page::desks(&reader.shared.node, config).await?;
    Ok(probity_pages::public::news_desks(&reader.site, &desks))
});
