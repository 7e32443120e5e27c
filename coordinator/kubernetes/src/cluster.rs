//! Watches the objects of Kubernetes, keeps a copy of them, and writes their status.

use std::collections::{HashMap, HashSet};
use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream, SelectAll};
use k8s_openapi::api::core::v1::Namespace;
use kube::api::{ApiResource, DynamicObject, PostParams};
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::Error::InitialListFailed;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, ResourceExt};
use probity_proto::ResourceKind;
use probity_rpc::client::describe;
use tokio::time::{sleep, timeout};

use crate::definitions::api_resource;
use crate::events;
use crate::model::{Config, Key, Scope};
use crate::status::Status;
use crate::wanted::Wanted;

/// Time limit for a request, and for all writes of a round. The next round writes the rest.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The number of statuses that are written at the same time.
const WRITES_MAX: usize = 8;
/// The pause after a list has failed.
pub(crate) const LIST_RETRY: Duration = Duration::from_secs(5);
const NO_ANSWER: &str = "Kubernetes does not respond";

pub(crate) type Change = (Scope, watcher::Result<Event<DynamicObject>>);

pub(crate) async fn connect() -> Result<Client, String> {
    Client::try_default()
        .await
        .map_err(|e| format!("cannot use Kubernetes: {e} (run in a pod, or set KUBECONFIG)"))
}

fn api(client: &Client, kind: ResourceKind, namespace: Option<&str>) -> Api<DynamicObject> {
    api_of(client, &api_resource(kind), namespace)
}

pub(crate) fn api_of(
    client: &Client,
    kind: &ApiResource,
    namespace: Option<&str>,
) -> Api<DynamicObject> {
    match namespace {
        Some(namespace) => Api::namespaced_with(client.clone(), namespace, kind),
        None => Api::all_with(client.clone(), kind),
    }
}

/// Writes a status and its Events, unless the object has changed meanwhile.
pub(crate) async fn write_status(
    client: &Client,
    kind: &ApiResource,
    before: &DynamicObject,
    status: &impl serde::Serialize,
) -> kube::Result<DynamicObject> {
    let mut object = before.clone();
    object.data["status"] = serde_json::json!(status);
    let field_manager = Some("probity-operator".to_owned());
    let params = PostParams { field_manager, ..PostParams::default() };
    let api = api_of(client, kind, object.metadata.namespace.as_deref());
    let after = api.replace_status(&object.name_any(), &params, &object).await?;
    events::publish(client, kind, before, &after).await;
    Ok(after)
}

/// The changes of all served objects. A watch that fails starts again by itself.
pub(crate) fn watch(client: &Client, config: &Config) -> SelectAll<BoxStream<'static, Change>> {
    stream::select_all(config.scopes().into_iter().map(|scope| {
        let api = api(client, scope.kind, scope.namespace.as_deref());
        let events = watcher::watcher(api, watcher::Config::default()).default_backoff();
        let client = client.clone();
        events.then(move |event| to_change(client.clone(), scope.clone(), event)).boxed()
    }))
}

/// Takes a list that fails in a deleted namespace for an empty one.
async fn to_change(
    client: Client,
    scope: Scope,
    event: watcher::Result<Event<DynamicObject>>,
) -> Change {
    if matches!(event, Err(InitialListFailed(_))) {
        // Each new list resets the watcher's own backoff.
        sleep(LIST_RETRY).await;
    }
    if event.is_err() && is_deleted(&client, scope.namespace.as_deref()).await {
        return (scope, Ok(Event::InitDone));
    }
    (scope, event)
}

/// Whether a namespace is gone, or on its way. It takes the operator's RoleBinding with it, so the
/// operator cannot see that its objects are gone.
pub(crate) async fn is_deleted(client: &Client, namespace: Option<&str>) -> bool {
    let Some(name) = namespace else { return false };
    let found = ask(Api::<Namespace>::all(client.clone()).get_opt(name)).await;
    found.is_ok_and(|found| found.is_none_or(|n| n.metadata.deletion_timestamp.is_some()))
}

/// Checks that the API server answers, and does not have the `deleted` objects. Otherwise an
/// operator that is cut off from Kubernetes would undo the changes of its successor.
pub(crate) async fn confirm(client: &Client, deleted: &[Key]) -> Result<(), String> {
    ask(client.apiserver_version()).await?;
    for key in deleted {
        let api = api(client, key.kind, Some(&key.namespace));
        match timeout(TIMEOUT, api.get(&key.name)).await.map_err(|_| NO_ANSWER)? {
            Ok(_) => return Err(format!("{key} exists again")),
            // If the definition is gone too, the answer has only this code, and no reason.
            Err(kube::Error::Api(status)) if status.code == 404 => {}
            Err(_) if is_deleted(client, Some(&key.namespace)).await => {}
            Err(error) => return Err(format!("Kubernetes: {}", describe(&error))),
        }
    }
    Ok(())
}

pub(crate) async fn ask<T>(request: impl Future<Output = kube::Result<T>>) -> Result<T, String> {
    let answer = timeout(TIMEOUT, request).await.map_err(|_| NO_ANSWER)?;
    answer.map_err(|e| format!("Kubernetes: {}", describe(&e)))
}

/// The operator's copy of the objects.
#[derive(Default)]
pub(crate) struct Objects {
    pub(crate) all: HashMap<Key, Wanted>,
    /// The lists that were read to their end. A kind without a definition is never among them.
    listed: HashSet<Scope>,
    /// For each list that is being read: its objects so far.
    listing: HashMap<Scope, HashSet<Key>>,
}

impl Objects {
    /// Reads all served objects once. A kind without a definition has none.
    pub(crate) async fn list(client: &Client, config: &Config) -> Result<Objects, String> {
        let mut objects = Objects::default();
        for scope in config.scopes() {
            let api = api(client, scope.kind, scope.namespace.as_deref());
            let mut events = watcher::watcher(api, watcher::Config::default()).boxed();
            while let Some(event) = timeout(TIMEOUT, events.next()).await.map_err(|_| NO_ANSWER)? {
                match event {
                    Ok(Event::InitDone) => break,
                    Ok(event) => objects.record(config, (scope.clone(), Ok(event))),
                    Err(InitialListFailed(kube::Error::Api(status))) if status.code == 404 => break,
                    Err(_) if is_deleted(client, scope.namespace.as_deref()).await => break,
                    Err(error) => return Err(format!("Kubernetes: {}", describe(&error))),
                };
            }
        }
        Ok(objects)
    }

    pub(crate) fn has_any_list(&self) -> bool {
        !self.listed.is_empty()
    }

    pub(crate) fn is_listed(&self, key: &Key) -> bool {
        self.listed.iter().any(|scope| scope.contains(key))
    }

    /// Records a change. Returns false if it needs no round, such as the echo of an own write.
    pub(crate) fn record(&mut self, config: &Config, (scope, event): Change) -> bool {
        let key_of = |object: &DynamicObject| Key {
            namespace: object.namespace().unwrap_or_default(),
            kind: scope.kind,
            name: object.name_any(),
        };
        match event {
            Ok(Event::Apply(object)) => self.put(config, key_of(&object), object),
            Ok(Event::Delete(object)) => self.all.remove(&key_of(&object)).is_some(),
            Ok(Event::Init) => {
                self.listing.remove(&scope);
                false
            }
            Ok(Event::InitApply(object)) => {
                self.listing.entry(scope.clone()).or_default().insert(key_of(&object));
                self.put(config, key_of(&object), object)
            }
            Ok(Event::InitDone) => {
                let found = self.listing.remove(&scope).unwrap_or_default();
                let before = self.all.len();
                self.all.retain(|key, _| !scope.contains(key) || found.contains(key));
                self.listed.insert(scope) || self.all.len() < before
            }
            Err(error) => {
                tracing::warn!(kind = %scope.kind, %error, "could not watch Kubernetes");
                false
            }
        }
    }

    fn put(&mut self, config: &Config, key: Key, object: DynamicObject) -> bool {
        let before = self.all.remove(&key);
        let version = before.as_ref().and_then(|before| before.object.resource_version());
        let is_news = version != object.resource_version();
        let wanted = Wanted::new(config, &key, object, before);
        self.all.insert(key, wanted);
        is_news
    }

    /// Writes statuses. Kubernetes refuses a write if the object has changed meanwhile.
    pub(crate) async fn write(
        &mut self,
        client: &Client,
        config: &Config,
        new: Vec<(Key, Status)>,
    ) {
        let all = &self.all;
        let writes = stream::iter(new).map(|(key, status)| async move {
            (write_status(client, &api_resource(key.kind), &all[&key].object, &status).await, key)
        });
        let deadline = pin!(sleep(TIMEOUT));
        let results: Vec<_> =
            writes.buffer_unordered(WRITES_MAX).take_until(deadline).collect().await;
        let mut errors = Vec::new();
        for (result, key) in results {
            match result {
                Ok(object) => {
                    self.put(config, key, object);
                }
                Err(kube::Error::Api(status)) if status.is_conflict() || status.is_not_found() => {}
                Err(error) => errors.push(error),
            }
        }
        if let Some(error) = errors.first() {
            tracing::warn!(count = errors.len(), %error, "could not write statuses");
        }
    }
}
