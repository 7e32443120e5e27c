//! Common code of all page handlers. A handler reads from the read API with its viewer's rights,
//! and responds with a page or with an error page.

use std::pin::Pin;
use std::time::Duration;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use probity_api::{Answer, List, Metadata, Object, Page, ResourceOrigin, Status};
use probity_coordinator_api::{self as api, Item, Listed, PREFIX, Scope};
use probity_coordinator_node::Node;
use probity_coordinator_node::own_resources::Place;
use probity_pages::{Link, ProbeSource, Site};
use probity_proto::ResourceKind;
use probity_proto::v1::EpisodeRecord;
use tokio::time::Instant;

use super::assets::{ASSETS, document};
use super::errors::status_of;
use super::shared::Shared;
use super::viewers::{Problem, Viewer};
use crate::egress::encode;
use crate::status_page;

/// How long a page waits for a quorum to confirm the newest state. After that, the page shows this
/// member's local state.
const FRESH_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of requests that a handler makes to fetch one list from the read API. One request
/// returns up to 1,000 objects. A longer list is cut off.
const LIST_PAGES_MAX: usize = 32;

/// Computing the cluster status needs a slow read of all probes. A web page waits for that read if
/// there are at most this many resources and checks in total. If there are more, the read runs in
/// the background.
const SURVEYED_AT_ONCE_MAX: usize = 1_000;
/// Delay before a background survey, which is a slow read of all probes. The delay gives the web
/// page that triggered the survey time to load first.
const SURVEY_DELAY: Duration = Duration::from_millis(500);

/// Whether a quorum confirms that this coordinator's state is up to date. Waits at most
/// `FRESH_TIMEOUT` for the confirmation.
pub(super) async fn is_live(node: &Node) -> bool {
    matches!(
        tokio::time::timeout(node.stretched(FRESH_TIMEOUT), node.read_index()).await,
        Ok(Ok(()))
    )
}

/// Whether the cluster has one coordinator, and all its probers share a host.
pub(super) fn is_one_host(state: &probity_core::State) -> bool {
    state.members.len() == 1 && probity_core::placement::is_one_host(state)
}

impl From<api::ViewError> for Problem {
    fn from(e: api::ViewError) -> Problem {
        Problem { status: status_of(&e.code), message: e.message }
    }
}

impl From<probity_coordinator_node::ProposeError> for Problem {
    fn from(e: probity_coordinator_node::ProposeError) -> Problem {
        Problem { status: StatusCode::SERVICE_UNAVAILABLE, message: e.to_string() }
    }
}

/// Reads the data for one page, with the rights of its viewer.
pub(super) struct Reader {
    pub(super) shared: Shared,
    pub(super) scope: Scope,
    pub(super) site: Site,
    /// The page must show everything that was committed before this time. See [`Viewer`].
    since: Instant,
    pub(super) keeps_history: bool,
}

impl Reader {
    /// Creates the reader for one page. Also reads the cluster status, because every page shows it.
    pub(super) async fn begin(shared: Shared, viewer: Viewer) -> Result<Reader, Response> {
        let Viewer { scope, may, zone, since, keeps_history } = viewer;
        let has_status_page = shared.operator.config.status_page.is_some();
        let is_demo = shared.operator.config.is_demo;
        let site =
            Site { assets: ASSETS.clone(), zone, may, has_status_page, is_demo, ..Site::default() };
        let mut reader = Reader { shared, scope, site, since, keeps_history };
        let read = async {
            let is_live = is_live(&reader.shared.node).await;
            let Answer { as_of, body: status } = reader.read_status().await?;
            let is_one_host = reader.shared.node.query(|state, _| is_one_host(state)).await?;
            Ok(Site { status, as_of, is_live, is_one_host, ..Site::default() })
        };
        let found = reader.shared.viewers.statuses.get(reader.scope.rights(), since, read).await;
        match found {
            Ok(Site { status, as_of, is_live, is_one_host, .. }) => {
                reader.site = Site { status, as_of, is_live, is_one_host, ..reader.site };
            }
            Err(problem) => return Err(reader.refuse(&problem)),
        }
        Ok(reader)
    }

    async fn read_status(&self) -> Result<Answer<Status>, Problem> {
        let (Shared { node, viewers, .. }, scope) = (&self.shared, &self.scope);
        let size = node.query(|state, _| state.resources.len() + state.checks.len()).await?;
        let earlier = (size > SURVEYED_AT_ONCE_MAX).then(|| {
            let work = survey_later(node.clone(), scope.clone());
            viewers.surveys.newest(scope.rights().clone(), Instant::now(), work)
        });
        let survey = async {
            match earlier {
                Some(survey) => Ok(survey),
                None => api::survey(node, scope).await,
            }
        };
        let _slot = api::slot(scope).await?;
        Ok(api::status(node, scope, Box::pin(survey)).await?)
    }

    /// Reads one object. `query` has parameters of the read API, such as `checks=false`.
    pub(super) async fn one<S: Listed>(
        &self,
        namespace: &str,
        name: &str,
        query: &str,
    ) -> Result<Object<S>, Problem> {
        // The names come from the request's URL, and can contain any text.
        let path = format!("{}/{}/{}?{query}", S::KIND.word(), encode(namespace), encode(name));
        typed(self.read(path).await?).items.pop().ok_or_else(|| Problem {
            status: StatusCode::NOT_FOUND,
            message: format!("no status of {name:?} in namespace {namespace:?}"),
        })
    }

    /// Reads one page of a list. `query` has parameters of the read API, such as `limit=50`.
    pub(super) async fn list<S: Listed>(&self, query: &str) -> Result<List<S>, Problem> {
        Ok(typed(self.read(format!("{}?{query}", S::KIND.word())).await?))
    }

    /// Like `list`, but concurrent page requests share one read if their viewers have the same
    /// rights.
    pub(super) async fn shared_list<S: Listed>(&self, query: &str) -> Result<List<S>, Problem> {
        let path = format!("{}?{query}", S::KIND.word());
        let key = (self.scope.rights().clone(), path.clone());
        Ok(typed(self.shared.viewers.lists.get(&key, self.since, self.read(path)).await?))
    }

    /// Reads all objects of a kind.
    pub(super) async fn all<S: Listed>(&self) -> Result<List<S>, Problem> {
        self.all_of("").await
    }

    /// Reads all objects of a kind that `query` selects.
    pub(super) async fn all_of<S: Listed>(&self, query: &str) -> Result<List<S>, Problem> {
        let mut all = self.list(query).await?;
        for _ in 1..LIST_PAGES_MAX {
            let Some(next) = &all.next else { break };
            let page = self.list(&format!("{query}&continue={}", encode(next))).await?;
            all.items.extend(page.items);
            all.next = page.next;
        }
        Ok(all)
    }

    /// Reads the objects at `path` in the read API, which checks the viewer's rights.
    ///
    /// The future is large, and many handlers await it. The box hides its type, so its code is
    /// compiled once instead of once per handler.
    fn read(
        &self,
        path: String,
    ) -> Pin<Box<dyn Future<Output = Result<Page<Item>, Problem>> + Send + '_>> {
        let (node, path) = (&self.shared.node, format!("{PREFIX}{path}"));
        Box::pin(async move { Ok(api::objects(node, &path, &self.scope).await??) })
    }

    /// Returns a link to the editor in which a person publishes updates about an incident. Returns
    /// `None` if the incident is not on the public status page, or if the viewer may not publish.
    pub(super) async fn news_link(&self, episode: &EpisodeRecord) -> Result<Option<Link>, Problem> {
        let config = self.shared.operator.config.status_page.clone();
        if config.is_none() || !self.site.may.publish.contains(&episode.namespace) {
            return Ok(None);
        }
        let editor = status_page::editor(&self.shared.node, config, episode.clone()).await?;
        Ok(editor.map(|editor| Link {
            name: "Publish an update".to_owned(),
            url: format!("/incidents/{}/{}/news", editor.namespace, editor.incident),
        }))
    }

    /// The document and the version of a probe. This does not check the viewer's roles.
    pub(super) async fn stored_probe(
        &self,
        namespace: &str,
        name: &str,
    ) -> Result<(String, i64), Problem> {
        let key = probity_core::resource_key(ResourceKind::Probe.name(), namespace, name);
        let stored = self.shared.node.query(move |state, _| {
            state.resources.get(&key).map(|one| (one.document_json.clone(), one.updated_at_us))
        });
        Ok(stored.await?.unwrap_or_default())
    }

    /// Where a probe is changed. Only the leader handles forms, so only its own files count.
    pub(super) fn source_of(&self, probe: &Metadata) -> ProbeSource {
        let node = &self.shared.node;
        let place = node.own_resources().place_of(&probe.namespace, &probe.name);
        match (probe.origin(), place) {
            (ResourceOrigin::Browser, _) => ProbeSource::Browser,
            (ResourceOrigin::Kubernetes, _) => ProbeSource::Kubernetes,
            (ResourceOrigin::Files, None) => ProbeSource::File,
            (ResourceOrigin::Files, _) if !node.leadership.borrow().leading => ProbeSource::File,
            (ResourceOrigin::Files, Some(Place::Added(_))) => ProbeSource::AddedFile,
            (ResourceOrigin::Files, Some(Place::Gone)) => ProbeSource::LostFile,
        }
    }

    /// Whether a receiver has left the files of `up`, so that a form may delete it.
    pub(super) fn is_lost_receiver(&self, receiver: &Metadata) -> bool {
        let node = &self.shared.node;
        let key = probity_proto::v1::ResourceKey {
            kind: ResourceKind::Receiver.into(),
            namespace: receiver.namespace.clone(),
            name: receiver.name.clone(),
        };
        !receiver.from_browser
            && node.leadership.borrow().leading
            && node.own_resources().is_gone(&key)
    }

    fn refuse(&self, problem: &Problem) -> Response {
        let page = probity_pages::message(&self.site, &problem.message);
        (problem.status, document(&self.shared.sub_path, page)).into_response()
    }

    /// Answers with a page, or says why it cannot be shown.
    pub(super) fn answer(&self, page: Result<String, Problem>) -> Response {
        match page {
            Ok(html) => document(&self.shared.sub_path, html).into_response(),
            Err(problem) => self.refuse(&problem),
        }
    }
}

async fn survey_later(node: Node, scope: Scope) -> Option<api::Survey> {
    tokio::time::sleep(SURVEY_DELAY).await;
    let _slot = api::slot(&scope).await.ok()?;
    api::survey(&node, &scope).await.ok()
}

fn typed<S: Listed>(page: Page<Item>) -> List<S> {
    Page { items: page.items.into_iter().filter_map(S::of).collect(), next: page.next }
}

/// Declares a page handler. The handler creates a `Reader`, runs `$body`, and responds with the
/// resulting page or error.
macro_rules! page {
    ($name:ident($reader:ident $(, $pattern:pat_param => $extractor:ty)*) $body:block) => {
        async fn $name(
            shared: axum::extract::State<$crate::web::shared::Shared>,
            viewer: axum::Extension<$crate::web::viewers::Viewer>,
            $($pattern: $extractor,)*
        ) -> axum::response::Response {
            let $reader = match $crate::web::reader::Reader::begin(shared.0, viewer.0).await {
                Ok(reader) => reader,
                Err(response) => return response,
            };
            let page: Result<String, $crate::web::viewers::Problem> = async { $body }.await;
            $reader.answer(page)
        }
    };
}
pub(super) use page;
