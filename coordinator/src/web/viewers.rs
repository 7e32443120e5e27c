//! The people who look at pages, and the rendered pages (drawings) that they share.

use std::sync::{Arc, OnceLock};

use axum::http::{HeaderMap, StatusCode};
use probity_pages::{Namespaces, Permissions, Zone, view};
use probity_rpc::access::{ANNOTATE, CHANGE, Caller, END_FAULTS};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::memo::Memo;
use super::packed::Packed;
use super::surveys::Surveys;
use crate::api::{Rights, Scope, Survey};

/// How many pages can get updates at the same time.
pub(super) const STREAMS_MAX: usize = 1_000;
/// Maximum number of live updates that are rendered at the same time. The read API runs only a
/// limited number of long reads at once, and live updates must leave room for other requests.
const DRAWINGS_MAX: usize = 2;

/// All properties of a request, except its URL, that can affect the content of the page.
#[derive(Debug, Clone)]
pub(super) struct Viewer {
    pub(super) scope: Scope,
    pub(super) may: Permissions,
    pub(super) zone: Zone,
    /// The page must contain all that was committed before this time.
    pub(super) since: Instant,
    /// Whether this live update leaves out the history charts, because the browser keeps its
    /// current ones.
    pub(super) keeps_history: bool,
}

/// The cache key of a rendered page: URL, rights, permissions, time zone, and whether the browser
/// keeps its history charts. Requests with equal keys get the same page.
pub(super) type PageKey = (String, Rights, Permissions, String, bool);

impl Viewer {
    /// Creates a viewer. `reader` and `actor` describe the same caller. `reader` has the roles that
    /// apply to reading and annotating. `actor` has the roles that apply to the buttons on the
    /// pages.
    pub(super) fn new(reader: &Caller, actor: &Caller, zone: Zone) -> Viewer {
        let may = Permissions {
            publish: Namespaces(actor.namespaces(CHANGE)),
            annotate: Namespaces(reader.namespaces(ANNOTATE)),
            end_faults: Namespaces(actor.namespaces(END_FAULTS)),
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

/// The caches and limits that all viewers of one coordinator share.
#[derive(Debug)]
pub(super) struct Viewers {
    pub(super) pages: Memo<PageKey, Arc<Drawing>>,
    /// A cache of the cluster status that every page shows. The flag says whether a quorum has
    /// confirmed the status.
    pub(super) statuses: Memo<Rights, Result<(view::Status, bool), Problem>>,
    pub(super) surveys: Surveys<Rights, Survey>,
    /// The lists that every probe page of a namespace needs (SLOs, alerts), by rights and API path.
    pub(super) lists: Memo<(Rights, String), Result<Arc<str>, Problem>>,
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
            lists: Memo::default(),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            drawings: Semaphore::new(DRAWINGS_MAX),
            began: Instant::now(),
        }
    }
}
