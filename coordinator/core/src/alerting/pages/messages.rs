//! Decides which new alerts are news to a receiver, and under which key it gets them.
//!
//! An alert is news unless the receiver's open pages have all its outages, at least as urgently.
//! Only a new key wakes a person. So a key takes only what began in its first minute, and the
//! short recurrences of that, until a user acts on it. After a recovery, it takes no other failure.
//!
//! | Time | Alert | The pager gets |
//! |---|---|---|
//! | 10:01:00 | `web` and `cart` are down since 10:00 | key 1, with both |
//! | 10:02:00 | the SLO of `web` burns | nothing: key 1 has that outage |
//! | 10:04:00 | `search` is down since 10:03 | key 4 |
//! | 10:06:00 | `cart` has recovered, and is down again | key 1 again |
//! | 10:09:00 | the same, after an acknowledgement | key 6 |

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::bugs::{self, Bug};
use probity_proto::v1::OutageRecord;

use super::gathering::{self, Pending};
use super::lines::{Channel, Line, PageKey, Step};
use super::timers::Timers;
use crate::alerting::alerts::failure::{self, HasFailure, TOGETHER_US};
use crate::alerting::alerts::labels::{self, Labels};
use crate::alerting::incidents::coverage;
use crate::alerting::muting::silences;
use crate::alerting::outages::{ending, subjects, worsening};
use crate::alerting::outbox::stage::Stage;
use crate::alerting::recipients::routes::BY_INCIDENT;
use crate::slo::bad_runs;
use crate::state::{Rule, State};
use crate::table::{Key, Record};

/// A key that the receiver has open.
struct Page<'a> {
    first: Line<'a>,
    opened_at_us: i64,
    /// Since when all its alerts have had good runs. `i64::MAX` while one of them fails.
    recovered_at_us: i64,
    /// Whether a person has acknowledged or closed any of its alerts.
    is_acknowledged: bool,
    /// Whether a person has silenced any of its alerts, and so no longer looks at it.
    is_silenced: bool,
    incidents: BTreeSet<u64>,
}

/// What a receiver has been told, and still believes.
struct Notified<'a> {
    state: &'a State,
    is_pager: bool,
    pages: BTreeMap<u64, Page<'a>>,
    /// The lines of these pages, by their episodes.
    lines: BTreeMap<&'a str, Line<'a>>,
}

impl<'a> Notified<'a> {
    fn of(state: &'a State, channel: &Channel<'a>) -> Notified<'a> {
        let (mut pages, mut lines) = (BTreeMap::new(), BTreeMap::new());
        let open = channel.lines.iter().filter(|line| line.is_open() && !line.episode.is_over());
        for line in open.copied() {
            let page = pages.entry(line.row.group).or_insert_with(|| Page {
                first: line,
                opened_at_us: i64::MAX,
                recovered_at_us: 0,
                is_acknowledged: false,
                is_silenced: false,
                incidents: BTreeSet::new(),
            });
            page.recovered_at_us = page.recovered_at_us.max(recovered_at_us(state, line));
            page.is_silenced |= silences::matching(state, line.episode).next().is_some();
            page.incidents.insert(line.incident());
            lines.insert(line.episode.id.as_str(), line);
        }
        for line in &channel.lines {
            if let Some(page) = pages.get_mut(&line.row.group) {
                page.opened_at_us = page.opened_at_us.min(line.episode.routed_at_us);
                page.is_acknowledged |=
                    line.episode.acknowledgement.is_some() || line.row.event_at_us != 0;
            }
        }
        Notified { state, is_pager: channel.is_pager, pages, lines }
    }

    /// Whether `new` would get the attention that it needs on the page of `old`. At a pager, a
    /// ticket must not keep the key of a page open either.
    fn fits(&self, old: Line<'_>, new: Line<'_>) -> bool {
        let is_acknowledged = self.pages.get(&old.row.group).is_some_and(|p| p.is_acknowledged);
        let is_urgent = old.episode.is_urgent();
        (is_urgent == new.episode.is_urgent() || is_urgent && !self.is_pager)
            && is_acknowledged == new.episode.acknowledgement.is_some()
    }

    /// Whether a person has acknowledged this one of the several outages of `new`.
    fn is_handled(&self, outage: &OutageRecord, new: Line<'_>) -> bool {
        new.episode.acknowledgement.is_none()
            && subjects::present_episodes(self.state, outage).any(|old| {
                old.acknowledgement.is_some()
                    && self.lines.contains_key(old.id.as_str())
                    && coverage::stands_for(self.state, old, new.episode)
            })
    }

    /// Finds a line that is about each outage of `new`, and that `accept` takes.
    fn about(&self, new: Line<'a>, accept: impl Fn(Line<'a>) -> bool) -> Option<Line<'a>> {
        let outages = subjects::outages_of(self.state, new.episode);
        let mut found = None;
        // An alert that has spread is news only for the targets to which it has spread.
        let is_own = |outage: &&OutageRecord| {
            outage.episodes.contains(&new.episode.id)
                && (!failure::has_spread(new.episode)
                    || outage.runs.is_some_and(|runs| runs.first_us >= new.episode.onset()))
        };
        for outage in outages.filter(is_own).filter(|outage| !self.is_handled(outage, new)) {
            let episodes = subjects::present_episodes(self.state, outage);
            let lines = episodes.filter_map(|e| self.lines.get(e.id.as_str()).copied());
            let own = lines.filter(|old| old.incident() == new.incident() && self.fits(*old, new));
            found = Some(own.filter(|old| accept(*old)).last()?);
        }
        found
    }

    /// Finds the alert whose message has told the receiver all that `new` would.
    fn covering(&self, new: Line<'a>) -> Option<Line<'a>> {
        let names_target = new.episode.labels.contains_key("target");
        self.about(new, |old| {
            // A covered burn alert can have the key of another target, which would hide a
            // recurrence.
            if names_target && old.row.covered && subjects::burn(old.episode).is_some() {
                return false;
            }
            // A pager gets each recurrence, because a user may have closed the key there unnoticed.
            old.row.delivered_revision != 0
                && (old.episode.is_ongoing() || !self.is_pager)
                && !subjects::has_grown(self.state, new.episode, old.episode)
        })
    }

    /// When the newest target of a burn alert began to fail that no open page has. The alert itself
    /// can date from an earlier failure in its window.
    fn unnotified_since_us(&self, new: Line<'a>) -> Option<i64> {
        let unnotified = subjects::under_burn(self.state, new.episode).filter(|outage| {
            let mut episodes = subjects::present_episodes(self.state, outage);
            outage.episodes.contains(&new.episode.id)
                && outage.runs.is_some_and(|runs| !bad_runs::is_over(&runs))
                && !episodes.any(|episode| self.lines.contains_key(episode.id.as_str()))
        });
        unnotified.filter_map(|outage| outage.runs).map(|runs| runs.first_us).max()
    }

    /// Finds the open page that takes `new`.
    fn find_page_for(&self, new: Line<'a>, labels: &Labels) -> Option<&Page<'a>> {
        // For its receivers, an outage that was muted begins when the muting ends.
        let was_muted = new.episode.routed_at_us > new.episode.fired_at_us;
        let began_us = if was_muted { new.episode.routed_at_us } else { new.episode.onset() };
        let began_us = began_us.max(self.unnotified_since_us(new).unwrap_or(0));
        let recurred = self.about(new, |_| !failure::has_spread(new.episode));
        let outages = subjects::outages_of(self.state, new.episode);
        let own = outages.filter(|outage| worsening::stands_for(new.episode, outage));
        let last_outdated_key = own.map(|outage| outage.last_outdated_key).max().unwrap_or(0);
        self.pages.values().rfind(|page| {
            let row = page.first.row;
            let is_related =
                row.group_labels == *labels || page.incidents.contains(&new.incident());
            let is_same_news = began_us
                <= page.recovered_at_us.min(page.opened_at_us + TOGETHER_US)
                || recurred.is_some_and(|old| old.row.group == row.group);
            let is_outdated = (1..=last_outdated_key).contains(&row.group);
            is_related
                && (is_same_news && !is_outdated && !page.is_silenced && self.fits(page.first, new)
                    || bugs::is_active(Bug::OldKeyTakesAll))
        })
    }
}

/// The first good run after the failure of an alert, or `i64::MAX` while it fails.
fn recovered_at_us(state: &State, line: Line<'_>) -> i64 {
    match line.episode.outage {
        Some(runs)
            if runs.good_after > 0
                && state.follows(Rule::LaterFailuresPage)
                && ending::is_recovering(state, line.episode) =>
        {
            runs.first_good_us
        }
        Some(_) | None => i64::MAX,
    }
}

/// Returns the steps for the rows of a channel that wait for their first message.
pub(super) fn plan(
    state: &State,
    channel: &Channel<'_>,
    timers: &mut Timers,
    pending: &mut Pending,
) -> Vec<(Key, Step)> {
    let is_waiting = |line: &Line<'_>| {
        line.stage() == Stage::Waiting && line.episode.is_ongoing() && !line.episode.held
    };
    let mut steps = Vec::new();
    if !channel.lines.iter().any(is_waiting) {
        return steps;
    }
    let notified = Notified::of(state, channel);
    // All alerts of an incident go where its first one went, whatever their own labels are.
    let mut labels: BTreeMap<u64, Labels> = BTreeMap::new();
    // An alert that flaps does not begin its wait again, or it might never be sent.
    let mut since_us: BTreeMap<&str, i64> = BTreeMap::new();
    let mut messages: BTreeMap<(Labels, bool), Vec<(Line<'_>, i64)>> = BTreeMap::new();
    let present = channel.lines.iter().filter(|l| !l.episode.is_over());
    for line in present.filter(|line| line.episode.routed_at_us != 0).copied() {
        let labels = labels.entry(line.incident()).or_insert_with(|| group_labels(channel, line));
        if line.stage() != Stage::Waiting {
            continue;
        }
        let since_us = *since_us.entry(&line.episode.slo).or_insert(line.episode.routed_at_us);
        if !is_waiting(&line) {
            continue;
        }
        if let Some(by) = notified.covering(line) {
            steps.push((line.row.key(), Step::Cover(Box::new(by.row.clone()))));
        } else if !ending::is_recovering(state, line.episode)
            || !state.follows(Rule::OneKeyPerFailure)
        {
            let apart = channel.is_pager && line.episode.is_urgent();
            messages.entry((labels.clone(), apart)).or_default().push((line, since_us));
        }
    }
    for ((labels, _), waiting) in messages {
        if !gathering::is_complete(state, channel, &waiting, timers, pending) {
            continue;
        }
        let mut new_key = None;
        for (line, _) in waiting {
            let key = match notified.find_page_for(line, &labels) {
                Some(page) => PageKey::of(page.first.row),
                None => new_key.get_or_insert_with(|| PageKey::new(state, line, &labels)).clone(),
            };
            steps.push((line.row.key(), Step::Send(key)));
        }
    }
    steps
}

/// The values of the route's `groupBy` for an alert. Alerts that lack a label share a group.
pub(super) fn group_labels(channel: &Channel<'_>, line: Line<'_>) -> Labels {
    let value = |name: &str| match name {
        BY_INCIDENT => Some(line.incident().to_string()),
        name => line.episode.labels.get(name).cloned(),
    };
    let own = channel.route.iter().flat_map(|route| &route.group_by).map(String::as_str);
    let by_default = channel.route.is_none().then_some(BY_INCIDENT);
    let apart = line.episode.rehearsal.as_ref().map(|_| labels::GAME_DAY);
    let names = own.chain(by_default).chain(apart);
    names.filter_map(|name| Some((name.to_owned(), value(name)?))).collect()
}
