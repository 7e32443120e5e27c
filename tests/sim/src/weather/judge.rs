//! Judges a monitor by rules R17 to R19, from the weather and from what the receivers got. It uses
//! no state, rule or constant of the product.
//!
//! A page or a chat message belongs to the last event of its spell whose sites it names.
//! If there is none, the random failures have caused it.
//!
//! - A *page* is a new deduplication key at the pager with an urgent severity, unless its
//!   notification reports an outage as over.
//! - An outage is *missed* if no unacknowledged page names one of its sites by the deadline. A page
//!   that opened up to 30 min before the outage counts too. A lasting recurrence, and a failure
//!   that moves or spreads to another zone, always need a new page.
//! - A page resolves *early* if the outage continues and no other page is open.
//! - A page without an outage is *needless*, except the first page about a lost link. With an SLO,
//!   a site whose error rate really exceeds its budget may page once, after more than three failed
//!   requests in six hours.
//! - Pages for a rolling deploy, or for six short crashes, are neither required nor needless.
//!
//! The deadline is 3 min after the start of most outages; `Judge::deadline_us` has the others.
//! `Right::of` says what each kind of event must cause. Uptime is not checked.
//!
//! With `--interval 1h`, the deadline is 2 min after a site's first bad run, or 5 min in a
//! recurrence. An outage that ends before this deadline, or falls between two runs, needs no page.
//! If the zone dies before the deadline, the time counts from the zone's return. For an
//! intermittent outage, it counts from the moment when each prober has seen four separate failures.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::times::{DAY_US, HOUR_US, MINUTE_US, SECOND_US};

use super::event::{Event, Kind};
use super::log::{Channel, Log, Message, Page, Status, Topic};
use super::score::{Complaint, Right, Score, Tally};
use super::script::{SPELL_US, Weather};
use super::sites::{SITES, Sites};

/// A page that comes this soon after the repair has still told of the outage.
const NOTIFIED_WITHIN_US: i64 = MINUTE_US;
/// An event can cause a page or a notice for this long after its end.
const ECHO_US: i64 = 15 * MINUTE_US;
/// A page that was open this long before an outage does not wake anybody for it.
const STALE_US: i64 = 30 * MINUTE_US;
/// A page about a budget must rest on more than three failed requests within this time.
const BURN_WINDOW_US: i64 = 6 * HOUR_US;
/// With a long interval, a site is named this soon after its first bad run: `downFor` and a minute.
const NAMED_WITHIN_US: i64 = 2 * MINUTE_US;
/// The same for a recurrence.
const RECURRENCE_NAMED_WITHIN_US: i64 = 5 * MINUTE_US;
/// With a long interval, an intermittent outage is seen after this many failures for each prober.
const SEPARATE_FAILURES: usize = 4;
/// A budget may page once in this time.
const BUDGET_PERIOD_US: i64 = 30 * DAY_US;

struct Judge<'a> {
    seed: u64,
    weather: &'a Weather,
    log: &'a Log,
    budget_ppm: Option<u64>,
    /// When the budget of each site has last paged rightly.
    budget_paged_us: BTreeMap<usize, i64>,
    score: Score,
}

/// `budget_ppm` is the share of requests that may fail, if the sites have an objective.
pub(super) fn score(seed: u64, weather: &Weather, log: &Log, budget_ppm: Option<u64>) -> Score {
    let score = Score { length_us: weather.end_us(), ..Score::default() };
    let mut judge =
        Judge { seed, weather, log, budget_ppm, budget_paged_us: BTreeMap::new(), score };
    for page in &log.pages {
        judge.count_page(page);
    }
    for message in log.messages.iter().filter(|message| message.channel == Channel::Chat) {
        let kind = cause_of_message(weather, message).map(|event| event.kind);
        judge.tally(kind).chat_messages += 1;
        judge.tally(kind).notices += u64::from(message.status == Status::Firing);
    }
    judge.judge_blame();
    for event in weather.spells.iter().flatten() {
        judge.tally(Some(event.kind)).events += 1;
        match Right::of(event.kind) {
            _ if weather.long_interval_us.is_some() => judge.judge_rare_runs(event),
            Right::Nothing | Right::Either => {}
            Right::OnePage => judge.judge_outage(event),
            Right::OneNotice => judge.judge_certificate(event),
            Right::AtMostOnePage => judge.judge_lost_link(event),
            Right::OneMessage if is_half_of_fleet(weather) => judge.judge_outage(event),
            Right::OneMessage => judge.judge_ticket(event),
            Right::NewsOfZone => judge.judge_dead_zone(event),
        }
    }
    judge.score.complaints.sort_by_key(|complaint| complaint.at_us);
    judge.score
}

/// Whether an outage in one zone must page.
fn is_half_of_fleet(weather: &Weather) -> bool {
    weather.fleet.zones <= 2
}

/// Whether the zone that dies is the only one that reaches the private sites.
fn blinds(event: &Event) -> bool {
    event.hosts.has(0)
}

fn has_widened(weather: &Weather, event: &Event, at_us: i64) -> bool {
    let is_wider = |other: &Event| other.kind == Kind::DownMeanwhile && other.from_us <= at_us;
    Right::of(event.kind) == Right::OneMessage && weather.around(at_us).iter().any(is_wider)
}

fn may_page(weather: &Weather, event: &Event, page: &Page) -> bool {
    match Right::of(event.kind) {
        Right::Nothing | Right::OneNotice => false,
        Right::OnePage | Right::AtMostOnePage | Right::Either => true,
        Right::OneMessage => is_half_of_fleet(weather),
        Right::NewsOfZone => blinds(event) && page.topic == Topic::Monitor,
    }
}

/// Whether an event can be the reason for news about these sites and this topic.
fn explains(event: &Event, sites: Sites, topic: Topic) -> bool {
    let is_at_monitor = matches!(event.kind, Kind::Suspend | Kind::LinkGone | Kind::UplinkGone)
        || event.kind.needs_zones()
            && matches!(Right::of(event.kind), Right::Nothing | Right::NewsOfZone);
    let is_certificate = Right::of(event.kind) == Right::OneNotice;
    (event.sites.overlaps(sites) || sites.is_empty() && is_at_monitor)
        && is_certificate == (topic == Topic::Certificate)
}

fn cause_of_page<'w>(weather: &'w Weather, page: &Page) -> Option<&'w Event> {
    let sites = page.sites_until(page.opened_us + MINUTE_US);
    weather.around(page.opened_us).iter().rfind(|event| {
        (event.from_us..event.until_us + ECHO_US).contains(&page.opened_us)
            && explains(event, sites, page.topic)
    })
}

fn cause_of_message<'w>(weather: &'w Weather, message: &Message) -> Option<&'w Event> {
    weather.around(message.at_us).iter().rfind(|event| {
        let is_recent = message.at_us < event.until_us + ECHO_US;
        event.from_us <= message.at_us
            && (is_recent || message.status == Status::Resolved)
            && explains(event, message.sites, message.topic)
    })
}

/// When a page first rang for an outage, if it ever did.
fn ringing_since_us(page: &Page, event: &Event) -> Option<i64> {
    let (named_us, _) = page.triggers.iter().find(|(_, sites)| sites.overlaps(event.sites))?;
    let since_us = event.from_us.max(*named_us);
    // A person who has seen the site work again no longer looks at its page.
    let is_news =
        matches!(event.kind, Kind::Recurrence | Kind::FailureMoves | Kind::FailureSpreads);
    let stale_us = if is_news { 0 } else { STALE_US };
    let rings = page.opened_us >= event.from_us - stale_us
        && since_us <= event.until_us + NOTIFIED_WITHIN_US
        && page.resolved_us.is_none_or(|at_us| at_us > event.from_us)
        && page.acknowledged_us.is_none_or(|at_us| at_us >= since_us);
    rings.then_some(since_us)
}

/// Whether one page names all sites of an outage, except those whose page was open before it.
fn names_all_sites(ringing: &[(i64, &Page)], event: &Event) -> bool {
    let named = |page: &Page| page.sites_until(event.until_us + NOTIFIED_WITHIN_US);
    let pages = || ringing.iter().map(|(_, page)| *page);
    let older = pages().filter(|page| page.opened_us < event.from_us);
    let known = older.map(named).fold(Sites::default(), Sites::with);
    pages().map(|page| named(page).with(known)).any(|sites| sites.with(event.sites) == sites)
}

impl<'a> Judge<'a> {
    fn tally(&mut self, kind: Option<Kind>) -> &mut Tally {
        self.score.tallies.entry(kind).or_default()
    }

    /// When an event must have been named, counted from its start. The probes have `downFor: 1m`.
    fn deadline_us(&self, event: &Event) -> i64 {
        let minutes = match event.kind {
            // This set-up has only an SLO, whose budget must burn first.
            _ if self.budget_ppm.is_some() && self.weather.fleet.has_zones() => 30,
            Kind::ZoneDies | Kind::FailsPartly => 15,
            Kind::JobDies | Kind::FlapsFast | Kind::FlapsSlowly | Kind::CrashLoop => 10,
            Kind::Recurrence => 5,
            _ => 3,
        };
        event.from_us + minutes * MINUTE_US
    }

    fn complain(&mut self, at_us: i64, text: String) {
        self.score.complaints.push(Complaint { seed: self.seed, at_us, text });
    }

    fn complain_of(&mut self, event: &Event, text: &str) {
        self.complain(event.from_us, format!("{:?} of {:?}: {text}", event.kind, event.sites));
    }

    fn pages_of(&self, event: &Event) -> Vec<&'a Page> {
        let is_its = |page: &&Page| {
            cause_of_page(self.weather, page).is_some_and(|cause| std::ptr::eq(cause, event))
        };
        self.log.pages.iter().filter(is_its).collect()
    }

    fn count_page(&mut self, page: &Page) {
        let cause = cause_of_page(self.weather, page);
        let kind = cause.map(|event| event.kind);
        self.tally(kind).pages += 1;
        if cause.is_some_and(|event| may_page(self.weather, event, page)) {
            return;
        }
        if self.excuse_as_burn(page) {
            self.tally(kind).budget_pages += 1;
            return;
        }
        self.tally(kind).needless_pages += 1;
        let cause = kind.map_or("random failures".to_owned(), |kind| format!("{kind:?}"));
        let sites = page.sites_until(i64::MAX);
        self.complain(page.opened_us, format!("{cause}: a needless page about {sites:?}"));
    }

    /// Returns whether this is the first page about a budget that truly burns, and remembers it.
    fn excuse_as_burn(&mut self, page: &Page) -> bool {
        let Some(budget_ppm) = self.budget_ppm else { return false };
        let window = page.opened_us - BURN_WINDOW_US..=page.opened_us;
        let burns = |site: &usize| {
            let failed =
                self.log.failed.iter().filter(|(at, of)| of == site && window.contains(at));
            let last_us = self.budget_paged_us.get(site);
            *site < SITES
                && self.weather.failing_ppm[*site] > budget_ppm
                && last_us.is_none_or(|at_us| page.opened_us - at_us >= BUDGET_PERIOD_US)
                && failed.count() > 3
        };
        let burning: Vec<usize> = page.sites_until(page.opened_us).iter().filter(burns).collect();
        if page.topic != Topic::Budget || burning.is_empty() {
            return false;
        }
        self.budget_paged_us.extend(burning.into_iter().map(|site| (site, page.opened_us)));
        true
    }

    fn judge_outage(&mut self, event: &Event) {
        let kind = Some(event.kind);
        let pages = self.pages_of(event).len();
        if pages > 1 {
            self.complain_of(event, &format!("{pages} pages"));
        }
        let ringing = self.log.pages.iter();
        let ringing: Vec<(i64, &Page)> =
            ringing.filter_map(|page| Some((ringing_since_us(page, event)?, page))).collect();
        // A page that came only when the outage had widened has not told of it.
        let notified_us = ringing.iter().map(|(since_us, _)| *since_us).min();
        let notified_us = notified_us.filter(|at_us| *at_us <= self.deadline_us(event));
        let Some(notified_us) =
            notified_us.filter(|at_us| !has_widened(self.weather, event, *at_us))
        else {
            self.tally(kind).unnotified += 1;
            self.tally(kind).unnotified_us.push(event.until_us - event.from_us);
            return self.complain_of(event, "untold");
        };
        self.tally(kind).to_page_us.push(notified_us - event.from_us);
        self.judge_place(event);
        if !names_all_sites(&ringing, event) {
            self.tally(kind).misnamed += 1;
            self.complain_of(event, "no page names all its sites");
        }
        let end_us = |page: &Page| page.resolved_us.unwrap_or(self.weather.end_us());
        let mut ends_us: Vec<i64> = ringing.iter().map(|(_, page)| end_us(page)).collect();
        ends_us.sort_unstable();
        ends_us.dedup();
        // A page that gives way to a new one can end a moment before that one is sent.
        let is_last = |at_us: i64| !ringing.iter().any(|(_, p)| p.is_open_at(at_us + SECOND_US));
        let early = ends_us.iter().filter(|at_us| **at_us < event.until_us && is_last(**at_us));
        self.count_resolves(event, early.count(), ends_us.last().copied());
    }

    /// Judges an event that can fall between two runs. Each site that is seen to fail for long
    /// enough, or often enough, must be named in time.
    fn judge_rare_runs(&mut self, event: &Event) {
        let right = Right::of(event.kind);
        if !matches!(right, Right::OnePage | Right::OneMessage) {
            return;
        }
        let within_us = if event.kind == Kind::Recurrence {
            RECURRENCE_NAMED_WITHIN_US
        } else {
            NAMED_WITHIN_US
        };
        let others = self.weather.around(event.from_us);
        let is_cut_short = |at_us: i64| {
            let mut deaths = others.iter().filter(|e| e.kind == Kind::ZoneDies);
            deaths.any(|death| death.hosts == event.hosts && death.covers(at_us + within_us))
        };
        for site in event.sites.iter() {
            let failed = self.log.failed.iter().filter(|(at, of)| *of == site && event.covers(*at));
            let mut times = failed.map(|(at_us, _)| *at_us);
            let seen_us = if event.kind.is_intermittent() {
                let mut separate = Vec::from_iter(times);
                separate.dedup_by(|later_us, first_us| *later_us - *first_us < 90 * SECOND_US);
                separate.get(SEPARATE_FAILURES * self.weather.fleet.size().min(3) - 1).copied()
            } else {
                times.find(|at_us| !is_cut_short(*at_us))
            };
            let Some(seen_us) = seen_us else { continue };
            if seen_us + within_us > event.until_us {
                continue;
            }
            let own = Event { sites: Sites::one(site), ..*event };
            let pages = self.log.pages.iter().filter_map(|page| ringing_since_us(page, &own));
            let mut chat = self.chat_about(event, Status::Firing);
            chat.retain(|message| right == Right::OneMessage && message.sites.has(site));
            let notified_us = pages.chain(chat.iter().map(|message| message.at_us)).min();
            let tally = self.tally(Some(event.kind));
            match notified_us.map(|at_us| at_us - seen_us) {
                Some(wait_us) if wait_us <= within_us => tally.to_page_us.push(wait_us.max(0)),
                Some(_) | None => {
                    tally.unnotified += 1;
                    self.complain_of(&own, "untold in time");
                }
            }
            let pages = self.log.pages.iter().filter(|page| ringing_since_us(page, &own).is_some());
            let last_us = pages.filter_map(|page| page.resolved_us).max();
            let is_early = last_us.is_some_and(|at_us| at_us < event.until_us);
            self.count_resolves(&own, usize::from(is_early && right == Right::OnePage), last_us);
        }
    }

    fn count_resolves(&mut self, event: &Event, early: usize, last_us: Option<i64>) {
        let tally = self.tally(Some(event.kind));
        tally.early_resolves += early as u64;
        tally.to_resolve_us.extend(last_us.map(|us| us - event.until_us).filter(|us| *us >= 0));
        if early > 0 {
            self.complain_of(event, &format!("early resolves: {early}"));
        }
    }

    /// The messages in the chat about an event, up to a minute after its end.
    fn chat_about(&self, event: &Event, status: Status) -> Vec<&'a Message> {
        let is_its = |message: &&Message| {
            message.channel == Channel::Chat
                && message.status == status
                && message.topic != Topic::UncountedZone
                && message.at_us <= event.until_us + NOTIFIED_WITHIN_US
                && cause_of_message(self.weather, message)
                    .is_some_and(|cause| std::ptr::eq(cause, event))
        };
        self.log.messages.iter().filter(is_its).collect()
    }

    /// The messages about an event in some zones must name each of these.
    fn judge_place(&mut self, event: &Event) {
        let notified = self.chat_about(event, Status::Firing);
        let is_named = |zone: &&str| notified.iter().any(|message| message.zones.contains(zone));
        if !self.weather.fleet.zone_names(event.hosts).iter().all(is_named) {
            self.tally(Some(event.kind)).unplaced += 1;
            self.complain_of(event, "no message names the zone");
        }
    }

    /// No message may blame a site when a prober comes or goes, not even in the chat.
    fn judge_blame(&mut self) {
        let chat = self.log.messages.iter().filter(|message| message.channel == Channel::Chat);
        for message in chat.filter(|m| m.status == Status::Firing && m.topic == Topic::Failure) {
            if let Some(event) = cause_of_message(self.weather, message)
                && event.kind.needs_zones()
                && event.kind != Kind::LossyLine
                && matches!(Right::of(event.kind), Right::Nothing | Right::NewsOfZone)
            {
                self.complain_of(event, &format!("a message blames {:?}", message.sites));
            }
        }
    }

    /// Judges whether the chat has read of an event, under one key and with its zone.
    fn judge_news(&mut self, event: &Event, notified: &[&Message]) {
        let deadline_us = self.deadline_us(event);
        let tally = self.tally(Some(event.kind));
        let Some(first) = notified.first().filter(|first| first.at_us <= deadline_us) else {
            tally.unnotified += 1;
            return self.complain_of(event, "untold");
        };
        tally.to_page_us.push(first.at_us - event.from_us);
        self.judge_place(event);
        let tickets = notified.iter().filter(|message| !message.is_urgent);
        let tickets = BTreeSet::from_iter(tickets.map(|message| message.key)).len();
        if tickets > 1 {
            self.complain_of(event, &format!("{tickets} tickets"));
        }
    }

    fn judge_ticket(&mut self, event: &Event) {
        let notified = self.chat_about(event, Status::Firing);
        self.judge_news(event, &notified);
        let named =
            notified.iter().map(|message| message.sites).fold(Sites::default(), Sites::with);
        if !notified.is_empty() && named.with(event.sites) != named {
            self.tally(Some(event.kind)).misnamed += 1;
            self.complain_of(event, "the messages do not name all its sites");
        }
        let resolves = self.chat_about(event, Status::Resolved);
        let early = resolves.iter().filter(|message| message.at_us < event.until_us).count();
        let is_its_end = |m: &&Message| {
            m.status == Status::Resolved && notified.iter().any(|first| first.key == m.key)
        };
        let last = self.log.messages.iter().rfind(is_its_end);
        self.count_resolves(event, early, last.map(|message| message.at_us));
    }

    fn judge_dead_zone(&mut self, event: &Event) {
        let mut pages = self.pages_of(event);
        pages.retain(|page| may_page(self.weather, event, page));
        if pages.len() > 1 {
            self.tally(Some(event.kind)).needless_pages += pages.len() as u64 - 1;
            self.complain_of(event, &format!("{} pages", pages.len()));
        }
        let mut notified = self.chat_about(event, Status::Firing);
        let lacks_page = blinds(event) && pages.is_empty();
        notified.retain(|message| message.topic == Topic::Monitor && !lacks_page);
        self.judge_news(event, &notified);
    }

    fn judge_certificate(&mut self, event: &Event) {
        let is_its = |message: &&Message| {
            message.channel == Channel::Chat
                && message.at_us / SPELL_US == event.from_us / SPELL_US
                && cause_of_message(self.weather, message).is_some()
        };
        let messages: Vec<&Message> = self.log.messages.iter().filter(is_its).collect();
        let with = |status| messages.iter().filter(move |message| message.status == status);
        let Some(first) = with(Status::Firing).next() else {
            self.tally(Some(event.kind)).unnotified += 1;
            return self.complain_of(event, "untold");
        };
        self.tally(Some(event.kind)).to_page_us.push(first.at_us - event.from_us);
        let notices = with(Status::Firing).count();
        if notices > 1 {
            self.complain_of(event, &format!("{notices} notices"));
        }
        let early = with(Status::Resolved).filter(|message| message.at_us < event.until_us).count();
        self.count_resolves(event, early, with(Status::Resolved).map(|m| m.at_us).max());
    }

    fn judge_lost_link(&mut self, event: &Event) {
        let pages = self.pages_of(event);
        if pages.len() > 1 {
            self.tally(Some(event.kind)).needless_pages += pages.len() as u64 - 1;
            self.complain_of(event, &format!("{} pages", pages.len()));
        }
        let is_alone = self.weather.fleet.hosts_per_zone == 1;
        if event.kind == Kind::UplinkGone && is_alone && self.deadline_us(event) <= event.until_us {
            let messages = self.chat_about(event, Status::Firing);
            if !messages.iter().any(|message| message.at_us <= self.deadline_us(event)) {
                self.tally(Some(event.kind)).unnotified += 1;
                self.complain_of(event, "untold");
            }
        }
        // Behind a working gateway, a monitor cannot tell its uplink from the sites.
        if event.kind == Kind::LinkGone && pages.iter().any(|page| page.topic != Topic::Monitor) {
            self.tally(Some(event.kind)).misnamed += 1;
            self.complain_of(event, "a page blames the sites");
        }
    }
}
