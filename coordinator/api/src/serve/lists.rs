//! Builds the API's lists, such as alerts and events, page by page. Each list item stands for one
//! record of the state. Probes and probers are listed in `listing.rs`, and incidents, game days
//! and audit records in `past.rs`.
//!
//! Some records hold a document of up to a megabyte, which is slow to convert to JSON. The
//! replica's thread only copies such a record, and another thread converts it.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::ops::Deref;
use std::sync::Arc;

use probity_api::AsOf;
use probity_coordinator_node::{Live, ProposeError};
use probity_core::alerting::shown_state;
use probity_core::annotations::is_note;
use probity_core::{Key, Record, State, number_key};
use probity_proto::v1::*;

use super::hidden_positions::{self, Rows};
use super::items;
use super::items::Picked;
use super::past::{self, Past};
use super::request::Query;
use crate::alerting::{alerts, waiting};
use crate::fleet::as_of::as_of;
use crate::gameday::game_days;
use crate::incident::incidents;
use crate::incident::lookup::Asked;
use crate::probe::edits::annotation;
use crate::read::error::{ViewError, bad_request, not_found};
use crate::read::incremental::{IncrementalRead, StateReader, TimeSlice, run};
use crate::read::kind::Kind;
use crate::read::page::{Content, Page};
use crate::read::scope::Scope;

/// Builds one page of an API list, such as the list of alerts. It reads the state in short steps,
/// and remembers its position between them.
struct List {
    kind: Kind,
    query: Arc<Query>,
    /// The key of the last record that was read. Reading continues after this key.
    after: Key,
    /// The keys of the records that remain to be listed, newest first. Each key is paired with a
    /// time or sequence number, for sorting.
    ///
    /// This is used only for lists that show the newest item first. Those lists are short, so all
    /// keys can be held in memory.
    newest: Option<VecDeque<(i64, Key)>>,
    /// The selected records that still have to become items. Each is paired with its
    /// position in the list. A client sends a position as the `continue` parameter to get the next
    /// page.
    picked: Vec<(String, Picked)>,
    page: Page,
    as_of: Option<AsOf>,
}

pub(crate) async fn list(
    node: &impl StateReader,
    kind: Kind,
    query: Query,
) -> Result<Result<(Content, AsOf), ViewError>, ProposeError> {
    if let Some(past) = Past::of(kind) {
        return past::list(node, past, query).await;
    }
    let mut from = query.from.clone().unwrap_or_default();
    if kind.is_newest_first() && !from.is_empty() && newest_place(&from).is_none() {
        return Ok(Err(bad_request(format!(
            "continue={from:?} is not a position in this list: expected the field `continue` of \
             the previous page"
        ))));
    }
    if let Some(rows) = rows_with_targets(kind) {
        from = hidden_positions::restore(node, rows, &from).await?;
    }
    let mut after = Key::from(from.as_str());
    if let (Kind::Events, Some(sequence)) = (kind, query.after) {
        after = after.max(number_key(sequence));
    }
    let page = Page::new(query.size, query.form);
    let (query, newest, picked) = (Arc::new(query), None, Vec::new());
    let list = List { kind, query, after, newest, picked, page, as_of: None };
    let List { mut page, as_of, .. } = run(node, list).await?;
    page.next = page.next.take().map(|place| without_credentials(kind, place));
    Ok(Ok((Content::Page(page), as_of.unwrap_or_default())))
}

/// The records of a list, if it is sorted by keys that can contain the URL of a target.
fn rows_with_targets(kind: Kind) -> Option<Rows> {
    if matches!(kind, Kind::Alerts) {
        Some(Rows::Alerts)
    } else if matches!(kind, Kind::Undelivered) {
        Some(Rows::Undelivered)
    } else {
        None
    }
}

/// Converts a position to the form that a client gets.
fn without_credentials(kind: Kind, place: String) -> String {
    if kind == Kind::Episodes {
        // Their numbers are unique, so the position needs no key.
        return place.split(' ').next().unwrap_or_default().to_owned();
    }
    if rows_with_targets(kind).is_none() {
        return place;
    }
    // An escaped slash separates the probe from its target.
    hidden_positions::hide(&place, place.split('%').next().unwrap_or_default())
}

/// Parses a position in a newest-first list, such as `1780000000000000 shop/outage-1`. The first
/// part is a time or sequence number, and the optional second is a record's key. Clients send a
/// position as the `continue` parameter to get the next page.
fn newest_place(place: &str) -> Option<(i64, Key)> {
    let (order, key) = place.split_once(' ').unwrap_or((place, ""));
    Some((order.parse().ok()?, Key::from(key)))
}

impl IncrementalRead for List {
    const DIGESTS: bool = true;

    fn read_next(&mut self, state: &State, live: &Live<'_>, turn: &mut TimeSlice) -> bool {
        self.as_of.get_or_insert_with(|| as_of(state, live));
        let query = self.query.clone();
        self.pick(state, live, &query, turn)
    }

    fn digest(&mut self) -> bool {
        let mut picked = std::mem::take(&mut self.picked).into_iter();
        !picked.all(|(place, picked)| self.page.add(place, || picked.item()))
    }
}

impl List {
    fn pick(
        &mut self,
        state: &State,
        live: &Live<'_>,
        query: &Query,
        turn: &mut TimeSlice,
    ) -> bool {
        let sees = |namespace: &str| query.includes(namespace);
        match self.kind {
            // These have lists of their own (`listing.rs`, `past.rs`).
            Kind::PROBES | Kind::Probers | Kind::Incidents | Kind::GameDays | Kind::Audit => true,
            Kind::Resources(kind) => {
                let first = Key::from(format!("{kind}/"));
                self.after = std::mem::take(&mut self.after).max(first);
                let rows = state.resources.after(&self.after).take_while(|r| r.kind == kind);
                self.rows(rows, turn, |r| {
                    (sees(&r.namespace) && query.selects(&r.labels))
                        .then(|| items::pick_resource(state, live, r, &query.scope))
                })
            }
            Kind::Members => self.rows(state.members.after(&self.after), turn, |m| {
                Some(Picked::made(items::member(state, live, m)))
            }),
            Kind::Alerts => self.rows(state.alerts.after(&self.after), turn, |a| {
                (shown_state(a) != AlertState::Inactive && sees(&a.namespace))
                    .then(|| Picked::made(alerts::alert(state, a)))
            }),
            Kind::Episodes => self.pick_episodes(state, query, turn),
            Kind::Drills => self.rows(state.drills.after(&self.after), turn, |d| {
                sees(&d.namespace).then(|| Picked::made(crate::gameday::drills::drill(state, d)))
            }),
            Kind::Silences => self.rows(state.silences.after(&self.after), turn, |s| {
                sees(&s.namespace).then(|| Picked::made(alerts::silence(s)))
            }),
            Kind::Undelivered => {
                self.rows(waiting::after(state, self.after.clone()).map(Box::new), turn, |r| {
                    sees(&r.namespace).then(|| Picked::made(alerts::undelivered(r)))
                })
            }
            Kind::Faults => self.rows(state.faults.after(&self.after), turn, |f| {
                sees(f.game_day.split('/').next().unwrap_or_default())
                    .then(|| Picked::made(game_days::fault(f)))
            }),
            Kind::Events => self.rows(state.events.after(&self.after), turn, |e| {
                (query.concerns(&e.subject) && (e.namespace.is_empty() || sees(&e.namespace)))
                    .then(|| Picked::made(items::event(state, e)))
            }),
            Kind::Annotations => self.pick_annotations(state, query, turn),
            Kind::Grants => self.rows(state.grants.after(&self.after), turn, |g| {
                sees(&g.namespace).then(|| Picked::made(items::grant(g)))
            }),
            Kind::Tokens => self.rows(state.tokens.after(&self.after), turn, |t| {
                Some(Picked::made(items::token(t)))
            }),
            Kind::Revocations => self.rows(state.revocations.after(&self.after), turn, |r| {
                Some(Picked::made(items::revocation(r)))
            }),
        }
    }

    fn pick_episodes(&mut self, state: &State, query: &Query, turn: &mut TimeSlice) -> bool {
        let keys = || {
            let seen = state.episodes.iter().filter(|e| query.includes(&e.namespace));
            seen.map(|e| (e.number as i64, e.key())).collect()
        };
        self.newest(keys, turn, |key| {
            state.episodes.get(key).map(|e| Picked::made(alerts::episode(state, e)))
        })
    }

    fn pick_annotations(&mut self, state: &State, query: &Query, turn: &mut TimeSlice) -> bool {
        // Notes on an incident are listed only if the request names that incident. Otherwise they
        // would crowd out the annotations about changes, such as deploys.
        let is_seen = |a: &&AnnotationRecord| {
            query.includes(&a.namespace)
                && query.concerns(&a.subject)
                && (query.subject.is_some() || !is_note(&a.subject))
        };
        let keys = || {
            let seen = state.annotations.iter().filter(is_seen);
            seen.map(|a| (a.sequence as i64, a.key())).collect()
        };
        self.newest(keys, turn, |key| {
            state.annotations.get(key).map(|a| Picked::made(annotation(a)))
        })
    }

    /// Whether enough rows have been picked to fill the page, plus one more. The extra row shows
    /// that another page follows.
    fn has_enough(&self) -> bool {
        self.page.overflows_with(self.picked.len())
    }

    /// Goes through the records in `rows` in key order, and collects those that `pick` accepts.
    /// Returns `true` if it reached the end. Returns `false` if it stopped early, because it has
    /// enough records or `turn` ran out of time.
    fn rows<R: Record>(
        &mut self,
        rows: impl Iterator<Item = impl Deref<Target = R>>,
        turn: &mut TimeSlice,
        pick: impl Fn(&R) -> Option<Picked>,
    ) -> bool {
        for row in rows {
            if let Some(picked) = pick(&row) {
                turn.copied(picked.bytes());
                self.picked.push((row.key().into(), picked));
            }
            if self.has_enough() || !turn.has_time() {
                self.after = row.key();
                return false;
            }
        }
        true
    }

    /// Goes through the records from newest to oldest, and collects those that `pick` accepts.
    /// `all` supplies the keys of the records, each with a time or sequence number to sort by.
    ///
    /// Returns `true` at the end of the list. Returns `false` if it stopped early, because it has
    /// enough records or `turn` ran out of time.
    fn newest(
        &mut self,
        all: impl FnOnce() -> Vec<(i64, Key)>,
        turn: &mut TimeSlice,
        pick: impl Fn(&str) -> Option<Picked>,
    ) -> bool {
        let from = newest_place(&self.after);
        let keys = self.newest.get_or_insert_with(|| {
            let mut keys = all();
            keys.sort_unstable_by_key(|key| Reverse(key.clone()));
            keys.retain(|key| from.as_ref().is_none_or(|from| key < from));
            keys.into()
        });
        while let Some((order, key)) = keys.pop_front() {
            if let Some(picked) = pick(&key) {
                self.picked.push((format!("{order} {key}"), picked));
            }
            let enough = self.page.overflows_with(self.picked.len());
            if enough || !turn.has_time() {
                return false;
            }
        }
        true
    }
}

/// Reads one object.
pub(crate) async fn read_one(
    node: &impl StateReader,
    kind: Kind,
    path: Vec<String>,
    scope: Scope,
) -> Result<Result<(Content, AsOf), ViewError>, ProposeError> {
    let wanted = path.clone();
    let reader = scope.clone();
    let look = move |state: &State, live: &Live<'_>| {
        (items::find_item(state, live, kind, &wanted, &reader), as_of(state, live))
    };
    let (picked, as_of) = node.read_state("api::lists::one", look).await?;
    let name = path.last().map_or("", String::as_str);
    let found = match (picked, kind, path.as_slice(), name.parse::<u64>()) {
        (Some(picked), ..) => Ok(picked),
        (None, Kind::Incidents, [namespace, _], Ok(number)) => {
            let asked = Asked { scope, namespace: namespace.clone(), number };
            incidents::find(node, asked).await?.map(Picked::made)
        }
        (None, Kind::GameDays, [namespace, _], _) => past::game_day(node, namespace, name).await?,
        (None, _, [namespace, _, ..], _) => {
            Err(not_found(format!("no {} {name:?} in namespace {namespace:?}", kind.singular())))
        }
        (None, ..) => Err(not_found(format!("no {} {name:?}", kind.singular()))),
    };
    match found {
        Ok(picked) => {
            Ok(Ok((node.run_blocking(move || Content::Object(picked.item())).await?, as_of)))
        }
        Err(missing) => Ok(Err(missing)),
    }
}
