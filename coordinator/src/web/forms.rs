//! Serves the pages that consist mostly of forms: the editor of probes, the page about alerting,
//! and the editor of news without an incident.

use std::collections::BTreeSet;

use axum::Router;
use axum::extract::{Path, Query};
use axum::routing::get;
use probity_api::{Object, Probe};
use probity_core::alerting::reach::{Answers, ReceiverReach};
use probity_core::{State, resource_key};
use probity_pages::{Alerting, Choices, ProbeEditor};
use probity_proto::ResourceKind;
use probity_proto::text::json_safe;
use probity_proto::v1::Resource;
use serde::Deserialize;

use super::reader::{Reader, page};
use super::shared::Shared;
use super::viewers::Problem;
use crate::node::Live;
use crate::{api, status_page};

/// How many names a field suggests. A person can type any other.
const CHOICES_MAX: usize = 200;

pub(super) fn router() -> Router<Shared> {
    Router::new()
        .route("/probes/new", get(new_probe))
        .route("/probes/{namespace}/{name}/edit", get(edit_probe))
        .route("/alerting", get(alerting))
        .route("/alerting/maintenance", get(new_maintenance))
        .route("/incidents/news", get(news))
}

/// The query parameters: a filter, or the first values of a form.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Asked {
    q: String,
    namespace: String,
    probe: String,
}

/// Reads the names of the probes that the viewer may change, and their namespaces.
async fn choices(reader: &Reader, namespace: String) -> Result<Choices, Problem> {
    let may = reader.site.may.edit.clone();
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
    Ok(probity_pages::new_probe(&reader.site, &choices(&reader, asked.namespace).await?))
});

page!(new_maintenance(reader, Query(asked) => Query<Asked>) {
    let choices = choices(&reader, asked.namespace).await?;
    Ok(probity_pages::new_maintenance(&reader.site, &choices, &asked.probe))
});

page!(edit_probe(reader, Path((namespace, name)) => Path<(String, String)>) {
    let probe: Object<Probe> = reader.one(&namespace, &name, "checks=false").await?;
    let key = resource_key(ResourceKind::Probe.name(), &namespace, &name);
    let stored = reader.shared.node.query(move |state, _| {
        state.resources.get(&key).map(|probe| (probe.document_json.clone(), probe.updated_at_us))
    });
    let (document, version) = stored.await?.unwrap_or_default();
    let editor = ProbeEditor { metadata: probe.metadata, definition: editable(&document), version };
    Ok(probity_pages::edit_probe(&reader.site, &editor))
});

/// Writes a stored document as YAML. If it has characters that a page must escape, it stays JSON,
/// whose escapes keep their meaning.
fn editable(document: &str) -> String {
    let value: serde_json::Value = serde_json::from_str(document).unwrap_or_default();
    match serde_saphyr::to_string(&value) {
        Ok(yaml) if json_safe(&yaml) == yaml => yaml,
        Ok(_) | Err(_) => json_safe(&format!("{value:#}")),
    }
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
            all.push((receiver.namespace.clone(), api::receiver(&reach)));
        }
    };
    let receivers = api::fold_kind(node, ResourceKind::Receiver, Vec::new(), see).await?;
    let view = Alerting { words: asked.q, maintenances, silences, receivers };
    Ok(probity_pages::alerting(&reader.site, &view))
});

page!(news(reader) {
    let config = reader.shared.operator.config.status_page.clone();
    let desks = status_page::desks(&reader.shared.node, config).await?;
    Ok(probity_pages::public::news_desks(&reader.site, &desks))
});
