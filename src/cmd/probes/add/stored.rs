//! Tells `add` which resources a server has stored, because a file replaces the one of its name.
//!
//! A running server can be asked. `up` also keeps a list beside its store, for when it is stopped.

use std::path::Path;

use probity_proto::ResourceKind::{self, BurnRatePolicy, Probe, Receiver, Route, Slo};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Fail;
use crate::client::api::{Api, encode};

/// The kinds that a new file can define.
pub(crate) const KINDS: [ResourceKind; 5] = [Probe, Slo, BurnRatePolicy, Receiver, Route];
/// The list lies within the store's directory, so it does not outlive the store.
pub(crate) const LIST: &str = "coordinator/names.json";
const LIST_BYTES_MAX: u64 = 64 << 20;

/// What `add` must know about a stored resource.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Stored {
    pub(super) name: String,
    pub(crate) from_browser: bool,
    /// The targets of a probe.
    pub(crate) targets: Vec<String>,
    pub(super) is_mesh: bool,
    /// The name of the secret with the URL or the key of a receiver, and the receiver's format.
    pub(super) chat: Option<(String, String)>,
    /// The receivers of a route.
    pub(super) receivers: Vec<String>,
}

impl Stored {
    /// A resource that takes its name, but on whose work `add` cannot rely.
    pub(crate) fn named(name: &str) -> Stored {
        Stored { name: name.to_owned(), ..Stored::default() }
    }

    /// `up --prune` can delete a resource without a file at any time, unless a form has made it.
    pub(crate) fn after_pruning(self) -> Stored {
        if self.from_browser { self } else { Stored::named(&self.name) }
    }

    pub(crate) fn of(document: &Value) -> Stored {
        let spec = &document["spec"];
        let lists = [&spec["targets"], &spec["targets"]["static"]];
        let listed = lists.into_iter().filter_map(Value::as_array).flatten();
        let targets = listed
            .chain([&spec["target"], &spec["http"]["url"]])
            .filter_map(|one| one.get("address").unwrap_or(one).as_str())
            // Without a scheme, another field says what kind of target this is.
            .filter(|text| text.contains("://") || spec.get("tcp").is_some());
        let chat = ["slack", "teams", "webhook", "pagerduty"].into_iter().find_map(|kind| {
            let fields = &spec[kind];
            let secret =
                fields.get("routingKey").unwrap_or(&fields["url"])["secretRef"].as_str()?;
            Some((secret.to_owned(), fields["format"].as_str().unwrap_or(kind).to_owned()))
        });
        Stored {
            targets: targets.map(str::to_owned).collect(),
            is_mesh: spec["targets"]["probers"].is_object(),
            chat,
            receivers: Vec::deserialize(&spec["receivers"]).unwrap_or_default(),
            ..Stored::named(document["metadata"]["name"].as_str().unwrap_or_default())
        }
    }
}

/// Reads the list of an `up`.
pub(crate) fn read(data_dir: &Path) -> Option<Vec<Stored>> {
    let text = probity_input::text::read_file(&data_dir.join(LIST), LIST_BYTES_MAX).ok()?;
    serde_json::from_str(&text).ok()
}

pub(super) async fn fetch(mut api: Api) -> Result<Vec<Stored>, Fail> {
    let mut all = Vec::new();
    for kind in KINDS {
        let brief = if kind == Probe { "&checks=false" } else { "" };
        let path = format!("/api/v1/{}?namespace={}{brief}", kind.plural(), encode(&api.namespace));
        let list = api.read(&path).await?;
        all.extend(list["items"].as_array().into_iter().flatten().map(Stored::of));
    }
    Ok(all)
}
