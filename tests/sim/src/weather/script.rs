//! The weather of one seed: what happens to twenty sites, a job and the host of the monitor.
//!
//! Time is divided into spells of 80 minutes. Each spell has one kind of event in its first half,
//! and each day has every kind once. Requests also fail at random all the time. The answer to a
//! request depends only on the seed, the site, the prober and the time, so all monitors meet the
//! same weather. Times are microseconds since the start.

use std::fmt;

use clap::ValueEnum;
use probity_proto::times::{DAY_US, MINUTE_US, SECOND_US};

use crate::rng::Rng;

/// The sites, and then the job.
pub(super) const NAMES: [&str; 21] = [
    "shop", "blog", "docs", "api", "cart", "search", "login", "mail", "wiki", "forum", "cdn",
    "news", "help", "maps", "chat", "video", "files", "admin", "pay", "store", "backup",
];
pub(super) const SITES: usize = 20;
pub(super) const JOB: usize = SITES;
pub(super) const JOB_EVERY_US: i64 = 5 * MINUTE_US;
pub(super) const SPELL_US: i64 = 80 * MINUTE_US;
pub(super) const SPELLS_PER_DAY: usize = (DAY_US / SPELL_US) as usize;
const HALF_HOUR_US: i64 = 30 * MINUTE_US;
const USUAL_DURATION_US: i64 = 80_000;

/// How many requests fail at random.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Climate {
    /// 0.1 to 0.5 %, depending on the site
    Usual,
    /// 1 % at all sites
    OnePercent,
    /// 2 % at all sites
    TwoPercent,
}

/// A kind of event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Kind {
    /// One site restarts for up to 45 s, sometimes twice
    Restart,
    /// All sites restart for up to 45 s, sometimes twice
    RestartOfAll,
    /// Lookups take 4 s, for up to 2 min
    SlowLookup,
    /// The host of the coordinator and the first prober sleeps
    Suspend,
    /// A person edits one probe, or all
    Edit,
    /// A site refuses connections for 3 min or more
    Down,
    /// A site times out for 3 min or more
    TimingOut,
    /// The job stops reporting
    JobDies,
    /// A site is down and up for 40 s each, for half an hour
    FlapsFast,
    /// A site is down and up for 90 s each, for half an hour
    FlapsSlowly,
    /// A site fails 30 % of its requests for half an hour
    FailsPartly,
    /// The proxy in front of all sites stops
    Proxy,
    /// The database behind some sites stops
    Database,
    /// A site fails while the outage of another one is acknowledged
    SecondOutage,
    /// The certificate of 15 sites nears its end
    Certificate,
    /// The same, and for 20 min only half of the nodes have the new one
    MixedCertificates,
    /// The first prober has lost its link, which it can notice
    LinkGone,
    /// The first prober's requests time out behind a working gateway
    UplinkGone,
}

/// A set of sites, which can include the job.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Sites(u32);

impl Sites {
    const ALL: Sites = Sites((1 << SITES) - 1);

    pub(super) fn one(site: usize) -> Sites {
        Sites(1 << site)
    }

    pub(super) fn has(self, site: usize) -> bool {
        self.overlaps(Sites::one(site))
    }

    pub(super) fn overlaps(self, other: Sites) -> bool {
        self.0 & other.0 != 0
    }

    pub(super) fn with(self, other: Sites) -> Sites {
        Sites(self.0 | other.0)
    }

    pub(super) fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(super) fn iter(self) -> impl Iterator<Item = usize> {
        (0..NAMES.len()).filter(move |site| self.has(*site))
    }

    /// The sites whose name is a word of `text`, as in `localhost-shop-availability`.
    pub(super) fn named_in(text: &str) -> Sites {
        let words = text.split(|c: char| !c.is_ascii_alphabetic());
        let sites = words.filter_map(|word| NAMES.iter().position(|name| *name == word));
        sites.map(Sites::one).fold(Sites::default(), Sites::with)
    }

    fn random(rng: &mut Rng, count: u64) -> Sites {
        let mut sites = Sites::default();
        while u64::from(sites.0.count_ones()) < count {
            sites = sites.with(Sites::one(rng.below(SITES as u64) as usize));
        }
        sites
    }
}

impl fmt::Debug for Sites {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Sites::ALL {
            return f.write_str("all sites");
        }
        write!(f, "[{}]", self.iter().map(|site| NAMES[site]).collect::<Vec<_>>().join(" "))
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Event {
    pub(super) kind: Kind,
    pub(super) sites: Sites,
    pub(super) from_us: i64,
    pub(super) until_us: i64,
}

impl Event {
    fn covers(&self, at_us: i64) -> bool {
        (self.from_us..self.until_us).contains(&at_us)
    }
}

/// What becomes of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Good {
        duration_us: i64,
        certificate_expires_us: i64,
    },
    Refused,
    ServerError,
    Timeout,
    /// No answer to the first packet, because the uplink is gone.
    Lost,
    NoLink,
    /// The prober sleeps, and makes no request.
    Asleep,
}

/// Something that happens at the monitor itself.
#[derive(Debug, Clone, Copy)]
pub(super) enum Act {
    JobReports,
    Edit(Sites),
    /// A person acknowledges all open pages, at the pager.
    Acknowledge,
    Suspend {
        until_us: i64,
    },
}

pub(super) struct Weather {
    salt: u64,
    /// The share of each site's requests that fail at random.
    pub(super) failing_ppm: [u64; SITES],
    pub(super) spells: Vec<Vec<Event>>,
}

impl Weather {
    /// More spells continue the same weather. `kinds` must not be empty.
    pub(super) fn new(seed: u64, climate: Climate, kinds: &[Kind], spells: usize) -> Weather {
        let mut rng = Rng::new(seed, "sites");
        let salt = rng.next();
        let failing_ppm = [(); SITES].map(|()| match climate {
            Climate::Usual => rng.between(1_000, 5_000),
            Climate::OnePercent => 10_000,
            Climate::TwoPercent => 20_000,
        });
        let mut rng = Rng::new(seed, "events");
        let mut deck = Vec::new();
        let spell = |number: usize| {
            if deck.is_empty() {
                deck = kinds.to_vec();
            }
            let kind = deck.swap_remove(rng.below(deck.len() as u64) as usize);
            events(&mut rng, kind, number as i64 * SPELL_US)
        };
        Weather { salt, failing_ppm, spells: (0..spells).map(spell).collect() }
    }

    pub(super) fn end_us(&self) -> i64 {
        self.spells.len() as i64 * SPELL_US
    }

    /// The events of the spell that contains this time.
    pub(super) fn around(&self, at_us: i64) -> &[Event] {
        self.spells.get((at_us / SPELL_US) as usize).map_or(&[], Vec::as_slice)
    }

    pub(super) fn answer(&self, site: usize, prober: usize, at_us: i64) -> Answer {
        let dice = mix(mix(self.salt ^ at_us as u64) ^ (site * 8 + prober) as u64);
        let mut duration_us = USUAL_DURATION_US;
        let mut certificate_expires_us = self.end_us().max(365 * DAY_US) + days(60 + site);
        let events = self.around(at_us).iter();
        for event in events.filter(|event| event.covers(at_us) && event.sites.has(site)) {
            let age_us = at_us - event.from_us;
            let is_down_in_turn = |turn_s: i64| age_us / (turn_s * SECOND_US) % 2 == 0;
            let is_renewed = age_us >= 10 * MINUTE_US && mix(dice).is_multiple_of(2);
            match event.kind {
                Kind::Restart | Kind::RestartOfAll | Kind::Down | Kind::Proxy => {
                    return Answer::Refused;
                }
                Kind::Database | Kind::SecondOutage => return Answer::ServerError,
                Kind::TimingOut => return Answer::Timeout,
                Kind::FlapsFast if is_down_in_turn(40) => return Answer::Refused,
                Kind::FlapsSlowly if is_down_in_turn(90) => return Answer::Refused,
                Kind::FailsPartly if mix(dice) % 100 < 30 => return Answer::ServerError,
                Kind::Suspend if prober == 0 => return Answer::Asleep,
                Kind::LinkGone if prober == 0 => return Answer::NoLink,
                Kind::UplinkGone if prober == 0 => return Answer::Lost,
                Kind::SlowLookup => duration_us += 4 * SECOND_US,
                Kind::MixedCertificates if is_renewed => {}
                Kind::Certificate | Kind::MixedCertificates => {
                    certificate_expires_us = event.from_us + days(10);
                }
                Kind::FlapsFast | Kind::FlapsSlowly | Kind::FailsPartly => {}
                Kind::Suspend | Kind::LinkGone | Kind::UplinkGone | Kind::Edit | Kind::JobDies => {}
            }
        }
        if dice % 1_000_000 >= self.failing_ppm[site] {
            return Answer::Good { duration_us, certificate_expires_us };
        }
        if (dice >> 32).is_multiple_of(4) { Answer::Timeout } else { Answer::ServerError }
    }

    /// All acts, in the order of their times.
    pub(super) fn acts(&self) -> Vec<(i64, Act)> {
        let stops_job = |event: &Event| matches!(event.kind, Kind::JobDies | Kind::Suspend);
        let reports = (0..self.end_us())
            .step_by(JOB_EVERY_US as usize)
            .filter(|at_us| !self.around(*at_us).iter().any(|e| stops_job(e) && e.covers(*at_us)));
        let mut acts: Vec<_> = reports.map(|at_us| (at_us, Act::JobReports)).collect();
        for &Event { kind, sites, from_us, until_us } in self.spells.iter().flatten() {
            if kind == Kind::Edit {
                acts.push((from_us, Act::Edit(sites)));
            } else if kind == Kind::Suspend {
                acts.push((from_us, Act::Suspend { until_us }));
            } else if kind == Kind::SecondOutage {
                acts.push((from_us - 3 * MINUTE_US, Act::Acknowledge));
            }
        }
        acts.sort_by_key(|(at_us, _)| *at_us);
        acts
    }
}

fn days(count: usize) -> i64 {
    count as i64 * DAY_US
}

/// The finaliser of SplitMix64.
fn mix(value: u64) -> u64 {
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

fn seconds(rng: &mut Rng, from: u64, to: u64) -> i64 {
    rng.between(from * 1_000, to * 1_000) as i64 * 1_000
}

/// Draws the events of the spell that begins at `start_us`.
fn events(rng: &mut Rng, kind: Kind, start_us: i64) -> Vec<Event> {
    let count = match kind {
        Kind::Edit => *rng.pick(&[1, SITES as u64]),
        Kind::Database => rng.between(4, 12),
        Kind::Certificate | Kind::MixedCertificates => 15,
        Kind::RestartOfAll | Kind::SlowLookup | Kind::Suspend | Kind::Proxy => SITES as u64,
        Kind::LinkGone | Kind::UplinkGone => SITES as u64,
        Kind::Restart | Kind::Down | Kind::TimingOut | Kind::JobDies | Kind::SecondOutage => 1,
        Kind::FlapsFast | Kind::FlapsSlowly | Kind::FailsPartly => 1,
    };
    let length_us = match kind {
        Kind::Restart | Kind::RestartOfAll => seconds(rng, 5, 45),
        Kind::SlowLookup => seconds(rng, 10, 120),
        // The job sleeps too, and keeps its rhythm.
        Kind::Suspend => rng.between(1, 6) as i64 * JOB_EVERY_US,
        Kind::JobDies => rng.between(3, 6) as i64 * JOB_EVERY_US,
        Kind::Edit => 0,
        Kind::Down | Kind::TimingOut | Kind::Proxy | Kind::Database => {
            rng.skewed(180, 1_800) as i64 * SECOND_US
        }
        Kind::SecondOutage => seconds(rng, 180, 600),
        // Flapping ends with a turn in which the site is down.
        Kind::FlapsFast => 45 * 40 * SECOND_US,
        Kind::FlapsSlowly => 19 * 90 * SECOND_US,
        Kind::FailsPartly | Kind::Certificate | Kind::MixedCertificates => HALF_HOUR_US,
        Kind::LinkGone | Kind::UplinkGone => seconds(rng, 30, 600),
    };
    let from_us = start_us + seconds(rng, 300, 600);
    let sites = Sites::random(rng, count);
    let event = Event { kind, sites, from_us, until_us: from_us + length_us };
    if kind == Kind::JobDies {
        // The outage begins with the first report that is missing.
        let from_us = start_us + 2 * JOB_EVERY_US;
        let until_us = from_us + length_us;
        return vec![Event { kind, sites: Sites::one(JOB), from_us, until_us }];
    }
    if kind == Kind::SecondOutage {
        let first = Event { kind: Kind::Down, until_us: from_us + HALF_HOUR_US, ..event };
        let others: Vec<usize> = (0..SITES).filter(|site| !sites.has(*site)).collect();
        let sites = Sites::one(*rng.pick(&others));
        let from_us = from_us + seconds(rng, 480, 900);
        return vec![first, Event { kind, sites, from_us, until_us: from_us + length_us }];
    }
    if matches!(kind, Kind::Restart | Kind::RestartOfAll) && rng.percent(33) {
        let from_us = event.until_us + seconds(rng, 90, 600);
        return vec![event, Event { from_us, until_us: from_us + seconds(rng, 5, 45), ..event }];
    }
    vec![event]
}
