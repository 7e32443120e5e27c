//! Builds the API's lists of probes and probers. Each list item combines many records of the state.
//!
//! A probe's item has a summary of its checks, and can also list them. A long list of checks
//! continues on the next page. A prober's item says how many checks the prober runs.

use std::collections::VecDeque;
use std::sync::Arc;

use probity_api::{self as wire, AsOf, ProbePart};
use probity_coordinator_node::{Live, ProposeError};
use probity_core::{Key, Record, State, account, assign, resource_key};
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

use super::hidden_positions::{self, Rows};
use super::items;
use super::request::Query;
use crate::alerting::alerts;
use crate::fleet::as_of::as_of;
use crate::health::{self, Assessor};
use crate::probe::checks;
use crate::probe::checks::ProbeSum;
use crate::probe::evaluation;
use crate::read::error::{ViewError, bad_request, not_found};
use crate::read::incremental::{IncrementalRead, StateReader, TimeSlice, run};
use crate::read::item::{Item, named};
use crate::read::page::{Content, Page, length};

const PROBE: &str = ResourceKind::Probe.name();

pub(crate) async fn probers(
    node: &impl StateReader,
    query: Query,
) -> Result<Result<(Content, AsOf), ViewError>, ProposeError> {
    let (after, page) = (query.from.clone().unwrap_or_default(), Page::new(query.size, query.form));
    let name = query.name.clone();
    let (counted, ready, as_of) = (None, VecDeque::new(), None);
    let Probers { mut page, as_of, .. } =
        run(node, Probers { query, after, counted, ready, page, as_of }).await?;
    let as_of = as_of.unwrap_or_default();
    let Some(name) = name else { return Ok(Ok((Content::Page(page), as_of))) };
    let found = page.pop().ok_or_else(|| not_found(format!("no prober {name:?}")));
    Ok(found.map(|prober| (Content::Object(prober), as_of)))
}

/// Builds one page of the list of probers, and counts each prober's assignments. A prober may have
/// tens of thousands of them, so the counting can pause and continue later.
struct Probers {
    query: Query,
    /// The name of the last prober whose assignments are all counted.
    after: String,
    /// The current prober: its name, the last assignment that was read, and the number of checks it
    /// runs.
    counted: Option<(String, u64, usize)>,
    /// The names and items of the probers that have been read, but not yet added to the page.
    ready: VecDeque<(String, Item)>,
    page: Page,
    as_of: Option<AsOf>,
}

impl IncrementalRead for Probers {
    const DIGESTS: bool = true;

    fn read_next(&mut self, state: &State, live: &Live<'_>, turn: &mut TimeSlice) -> bool {
        self.as_of.get_or_insert_with(|| as_of(state, live));
        loop {
            let next = self.counted.take().or_else(|| Some((self.next(state)?, 0, 0)));
            let Some((name, mut last, mut running)) = next else { return true };
            for a in assign::of_prober_after(state, &name, last) {
                (last, running) = (a.id, running + usize::from(a.until_us == 0));
                if !turn.has_time() {
                    self.counted = Some((name, last, running));
                    return false;
                }
            }
            if let Some(prober) = state.probers.get(&name) {
                self.ready.push_back((name.clone(), items::prober(live, prober, running).into()));
            }
            self.after = name;
            // Read one prober more than fits on the page, to learn whether there is a next page.
            if self.page.is_full_with(self.ready.len().saturating_sub(1)) || !turn.has_time() {
                return false;
            }
        }
    }

    fn digest(&mut self) -> bool {
        let mut ready = std::mem::take(&mut self.ready).into_iter();
        !ready.all(|(name, item)| self.page.add(name, || item))
    }
}

impl Probers {
    fn next(&self, state: &State) -> Option<String> {
        let found = match &self.query.name {
            Some(name) => state.probers.get(name).filter(|p| p.name != self.after),
            None => state.probers.after(&self.after).find(|p| self.query.selects(&p.labels)),
        };
        found.map(|p| p.name.clone())
    }
}

/// Returns a page of the list of probes. If `one` has a namespace and a name, returns only that
/// probe. Each probe comes with a summary of all its checks.
pub(crate) async fn probes(
    node: &impl StateReader,
    query: Arc<Query>,
    one: Option<(String, String)>,
) -> Result<Result<(Content, AsOf), ViewError>, ProposeError> {
    let only = one.as_ref().map(|(namespace, name)| resource_key(PROBE, namespace, name));
    let mut pass = Probes {
        only,
        page: Page::new(query.size, query.form),
        query: query.clone(),
        after: Key::from(key::prefix(&[PROBE])),
        inside: None,
        current: None,
        ready: Vec::new(),
        moment: None,
    };
    if let Some(from) = &query.from {
        let (key, check) = from.split_once('\n').unwrap_or((from, ""));
        if !key.starts_with(&*pass.after) {
            return Ok(Err(bad_request(format!(
                "continue={from:?} is not a position in this list: expected the field `continue` \
                 of the previous page"
            ))));
        }
        pass.after = Key::from(key);
        let check = hidden_positions::restore(node, Rows::Checks, check).await?;
        pass.inside = Some(check).filter(|check| !check.is_empty());
    }
    let Probes { mut page, moment, .. } = run(node, pass).await?;
    let as_of = moment.unwrap_or_default().0;
    let Some((namespace, name)) = one else { return Ok(Ok((Content::Page(page), as_of))) };
    let Some(Item::Probe(mut probe)) = page.pop() else {
        return Ok(Err(not_found(format!("no probe {name:?} in namespace {namespace:?}"))));
    };
    let look = move |state: &State, _: &Live<'_>| {
        let probe = state.resources.get(&resource_key(PROBE, &namespace, &name));
        probe.filter(|probe| has_alerts(probe)).map(|probe| alerts::reach(state, probe))
    };
    let reach = node.read_state("api::listing::alerts", look).await?.unzip();
    match &mut probe {
        ProbePart::First(first) => (first.status.alerts, first.status.silent) = reach,
        ProbePart::More(more) => (more.status.alerts, more.status.silent) = reach,
        ProbePart::Name(_) => {}
    }
    Ok(Ok((Content::Probe(wire::OneProbe { probe, next: page.next }), as_of)))
}

fn has_alerts(probe: &Resource) -> bool {
    matches!(&probe.spec, Some(Spec::Probe(spec)) if !spec.alerts.is_empty())
}

/// An incremental read of probes. It reads one probe after the other, one check at a time.
struct Probes {
    query: Arc<Query>,
    only: Option<Key>,
    page: Page,
    /// The key of the probe that is being read, or that was read last.
    after: Key,
    /// The name of the last check on the previous page of the list, if that page ended in the
    /// middle of a probe. Reading resumes with the probe's next check.
    inside: Option<String>,
    current: Option<Current>,
    /// Probes that have been read, but not yet converted to items.
    ready: Vec<Current>,
    /// When this read began, in two forms: the response's `asOf` field, and the cluster time in
    /// microseconds. Runs are counted up to that time. `None` until the read begins.
    moment: Option<(AsOf, i64)>,
}

/// The data collected so far for one probe in the list: its resource, its summary and its checks.
struct Current {
    copied: items::CopiedResource,
    probe: ProbeSum,
    assessor: Assessor,
    /// The last check that was read.
    after: String,
    checks: Vec<wire::Check>,
    /// How many entries of `checks` are already included in the size total, `bytes`.
    measured: usize,
    bytes: usize,
    /// Whether this probe is continued from an earlier page, which already has its summary.
    goes_on: bool,
    /// Where this page of the list ends, or `None` while the page still has room. Holds the name of
    /// the last listed check, and whether the probe has more checks.
    cut: Option<(String, bool)>,
}

impl Probes {
    /// Returns the next probe to list, or `None` at the end of the list.
    fn next<'a>(&mut self, state: &'a State) -> Option<&'a Resource> {
        if self.inside.is_some() {
            // The client chooses the `continue` value, which can name a probe of any namespace.
            let resource = state.resources.get(&self.after).filter(|r| self.is_requested(r));
            if resource.is_some() {
                return resource;
            }
            // The probe was deleted since the previous page, or it does not belong to this list.
            self.inside = None;
        }
        if let Some(only) = &self.only {
            return state.resources.get(only).filter(|_| self.after != *only);
        }
        let mut probes = state.resources.after(&self.after).take_while(|r| r.kind == PROBE);
        probes.find(|r| self.is_requested(r))
    }

    fn is_requested(&self, probe: &Resource) -> bool {
        match &self.only {
            Some(only) => probe.key() == *only,
            None => self.query.includes(&probe.namespace) && self.query.selects(&probe.labels),
        }
    }

    fn begin(
        &mut self,
        state: &State,
        live: &Live<'_>,
        resource: &Resource,
        spec: &ProbeSpec,
    ) -> Current {
        let after = self.inside.take();
        self.after = resource.key();
        Current {
            probe: ProbeSum::begin(state, resource, spec),
            assessor: Assessor::default(),
            copied: items::without_spec(live, resource, &self.query.scope),
            goes_on: after.is_some(),
            after: after.unwrap_or_default(),
            checks: Vec::new(),
            measured: 0,
            bytes: 0,
            cut: None,
        }
    }
}

impl IncrementalRead for Probes {
    const DIGESTS: bool = true;

    fn read_next(&mut self, state: &State, live: &Live<'_>, turn: &mut TimeSlice) -> bool {
        let now_us = self.moment.get_or_insert_with(|| (as_of(state, live), live.now_us)).1;
        loop {
            let mut current = match self.current.take() {
                Some(current) => current,
                None => {
                    let Some(resource) = self.next(state) else { return true };
                    if self.page.is_full_with(self.ready.len()) {
                        self.page.next = Some(self.after.to_string());
                        return true;
                    }
                    let Some(Spec::Probe(spec)) = &resource.spec else { return true };
                    turn.copied(resource.document_json.len());
                    self.begin(state, live, resource, spec)
                }
            };
            if !current.look(state, now_us, &self.query, turn) {
                self.current = Some(current);
                return false;
            }
            if let Some((check, true)) = &current.cut {
                let Resource { namespace, name, .. } = &current.copied.resource;
                let visible = key::prefix(&[namespace.as_str(), name.as_str()]);
                let check = hidden_positions::hide(check, &visible);
                self.page.next = Some(format!("{}\n{check}", self.after));
            }
            self.ready.push(current);
            if self.page.next.is_some() {
                return true;
            }
            if !turn.has_time() {
                return false;
            }
        }
    }

    fn digest(&mut self) -> bool {
        for done in std::mem::take(&mut self.ready) {
            let place = done.copied.resource.key().to_string();
            self.page.push(place, Item::Probe(done.part(self.query.checks)));
        }
        if let Some(current) = &mut self.current {
            current.measure();
            if current.cut.is_none() && self.page.is_full_by(current.bytes) {
                current.cut = Some((current.after.clone(), false));
            }
        }
        false
    }
}

impl Current {
    /// Continues to collect this probe's checks from the state. Returns `true` when the probe is
    /// ready to be listed. Returns `false` if `turn` runs out of time first.
    fn look(&mut self, state: &State, now_us: i64, query: &Query, turn: &TimeSlice) -> bool {
        let of_probe = [self.copied.resource.namespace.as_str(), &self.copied.resource.name];
        let (whole, prefix) = (key::joined(&of_probe), key::prefix(&of_probe));
        // A probe without targets has one check, which has the probe's name.
        let single = state.checks.get(&whole).filter(|_| self.after.is_empty());
        let start = if self.after.len() > whole.len() { &self.after } else { &prefix };
        let rest = state.checks.after(start).take_while(|c| c.check.starts_with(&prefix));
        for check in single.into_iter().chain(rest) {
            if let Some((_, more)) = &mut self.cut {
                *more = true;
                // The next page shows the remaining checks. This page still has to read them if it
                // has the probe's summary, which counts all checks.
                if self.goes_on {
                    return true;
                }
            }
            let health = health::describe(&mut self.assessor, state, check);
            if !self.goes_on {
                self.probe.add(state, check, &health, now_us);
            }
            if query.checks && self.cut.is_none() {
                let evaluate = if query.runs { evaluation::with_runs } else { evaluation::summary };
                self.checks.push(checks::check(state, check, health, evaluate(state, check)));
            }
            self.after = check.check.clone();
            if !turn.has_time() {
                return false;
            }
        }
        if !self.goes_on {
            let Resource { namespace, name, .. } = &self.copied.resource;
            account::add_retired(state, namespace, name, now_us, self.probe.account());
        }
        true
    }

    /// Updates `bytes`: adds the JSON size of each check that was collected since the last call.
    fn measure(&mut self) {
        self.bytes += self.checks[self.measured..].iter().map(length).sum::<usize>();
        self.measured = self.checks.len();
    }

    /// Returns the probe as a list item. The item lists the collected checks only if
    /// `with_checks` is set.
    ///
    /// A probe with many checks can span several pages of the list. Only the first page has the
    /// probe's summary. Later pages have just its name and more checks.
    fn part(self, with_checks: bool) -> ProbePart {
        let Current { copied, probe, goes_on, checks, .. } = self;
        if !goes_on {
            let status = wire::Probe { checks: with_checks.then_some(checks), ..probe.status() };
            return ProbePart::First(Box::new(items::document(copied).with(status)));
        }
        let name = named(PROBE, &copied.resource.namespace, &copied.resource.name);
        if !with_checks {
            return ProbePart::Name(Box::new(name));
        }
        ProbePart::More(Box::new(name.with(wire::MoreChecks {
            checks,
            alerts: None,
            silent: None,
        })))
    }
}
