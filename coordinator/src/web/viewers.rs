//! Describes the viewer of a web page, and defines the caches that all viewers use. One cache holds
//! rendered pages, called drawings, so that equal requests need only one rendering.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use axum::http::{HeaderMap, StatusCode};
use probity_api::Page;
use probity_coordinator_api::{Item, Rights, Scope, Survey};
use probity_pages::{Namespaces, Permissions, Site, Zone};
use probity_rpc::access::{ADMINISTER, ANNOTATE, CHANGE, Caller, END_FAULTS, START_FAULTS};
use probity_server::local_user::trusted_group;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::memo::Memo;
use super::packed::Packed;
use super::surveys::Surveys;
use crate::auth::without_login::is_guest;

/// How many pages can get updates at the same time.
pub(super) const STREAMS_MAX: usize = 1_000;
/// Maximum number of web pages that are rendered at the same time for live updates. Rendering can
/// need long reads of the state, and the read API runs only a few of those at once. This limit
/// leaves room for other requests.
const DRAWINGS_MAX: usize = 2;

/// All properties of a request, except its URL, that can affect the content of the page.
#[derive(Debug, Clone)]
pub(super) struct Viewer {
    pub(super) scope: Scope,
    pub(super) may: Permissions,
    pub(super) zone: Zone,
    /// How fresh the page must be. The page must show every change that was already committed at
    /// this instant.
    pub(super) since: Instant,
    /// Whether this live update leaves out the history charts, because the browser keeps its
    /// current ones.
    pub(super) keeps_history: bool,
}

/// The cache key of a rendered web page. Requests with equal keys get the same page. The parts are:
///
/// - the URL
/// - what the viewer may read
/// - what the viewer may change
/// - the viewer's time zone
/// - whether the page leaves out a probe's history charts
pub(super) type PageKey = (String, Rights, Permissions, String, bool);

impl Viewer {
    /// Creates a viewer. `reader` and `actor` both describe the person who views the web page:
    ///
    /// - `reader` has the rights that apply to reading and to writing notes.
    /// - `actor` has the rights that apply to the page's buttons.
    ///
    /// The two differ only for an OpenID user, who may have extra rights when pressing a button.
    pub(super) fn new(reader: &Caller, actor: &Caller, may_edit: bool, zone: Zone) -> Viewer {
        let may = Permissions {
            publish: Namespaces(actor.namespaces(CHANGE)),
            edit: if may_edit {
                Namespaces(actor.namespaces(CHANGE))
            } else {
                Namespaces::default()
            },
            annotate: Namespaces(reader.namespaces(ANNOTATE)),
            end_faults: Namespaces(actor.namespaces(END_FAULTS)),
            drill: Namespaces(actor.namespaces(START_FAULTS)),
            start_faults: Namespaces(reader.namespaces(START_FAULTS)),
            invite: reader.may_everywhere(ADMINISTER),
            needs_admin_link: is_guest(reader),
            trusted_group: trusted_group(),
        };
        Viewer {
            scope: Scope::of(reader).nameless(),
            may,
            zone,
            since: Instant::now(),
            keeps_history: false,
        }
    }

    pub(super) fn key(&self, address: String) -> PageKey {
        let zone = self.zone.name().to_owned();
        (address, self.scope.rights().clone(), self.may.clone(), zone, self.keeps_history)
    }
}

/// Why a page cannot be shown.
#[derive(Debug, Clone)]
pub(super) struct Problem {
    pub(super) status: StatusCode,
    pub(super) message: String,
}

/// A rendered page, as its handler returned it.
#[derive(Debug)]
pub(super) struct Drawing {
    pub(super) status: StatusCode,
    pub(super) headers: HeaderMap,
    pub(super) html: Packed,
    /// The same page, encoded as a server-sent event.
    pub(super) event: OnceLock<Packed>,
}

/// Probes, each as its namespace and its name.
pub(super) type ProbeKeys = BTreeSet<(String, String)>;
/// The uptime of each of some probes.
pub(super) type Uptimes = BTreeMap<(String, String), f64>;

/// The caches and limits that all viewers of one coordinator share.
#[derive(Debug)]
pub(super) struct Viewers {
    pub(super) pages: Memo<PageKey, Arc<Drawing>>,
    /// A cache of the cluster status that every page shows. It lacks the viewer's settings.
    pub(super) statuses: Memo<Rights, Result<Site, Problem>>,
    pub(super) surveys: Surveys<Rights, Survey>,
    /// The uptimes for each page of the overview that is open.
    pub(super) uptimes: Surveys<ProbeKeys, Uptimes>,
    /// A cache for the lists of SLOs and alerts. All probe pages in a namespace need the same
    /// lists. The key is the viewer's access rights and the API path.
    pub(super) lists: Memo<(Rights, String), Result<Page<Item>, Problem>>,
    pub(super) streams: Arc<Semaphore>,
    pub(super) drawings: Semaphore,
    /// The common start time for the update intervals of all streams, so that their updates are due
    /// together.
    pub(super) began: Instant,
}

impl Default for Viewers {
    fn default() -> Viewers {
        Viewers {
            pages: Memo::default(),
            statuses: Memo::default(),
            surveys: Surveys::default(),
            uptimes: Surveys::default(),
            lists: Memo::default(),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            drawings: Semaphore::new(DRAWINGS_MAX),
            began: Instant::now(),
        }
    }
}
