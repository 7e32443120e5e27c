//! The weather of one seed: what happens to twenty sites, a job and the host of the monitor.
//!
//! Time is divided into spells of 80 minutes. Each spell has one kind of event in its first half,
//! and the kinds take their turns. Requests also fail at random all the time. The answer to a
//! request depends only on the seed, the site, the host and the time, so all monitors meet the
//! same weather. Times are microseconds since the start.

use clap::ValueEnum;
use probity_proto::times::{DAY_US, MINUTE_US, SECOND_US};

use super::event::{Event, Kind, seconds};
use super::fleet::{Fleet, Hosts};
use super::sites::{FIRST_PRIVATE, JOB, SITES, Sites};
use super::zone_events::{self, Link};
use crate::rng::Rng;

pub(super) const JOB_EVERY_US: i64 = 5 * MINUTE_US;
pub(super) const SPELL_US: i64 = 80 * MINUTE_US;
pub(super) const SPELLS_PER_DAY: usize = (DAY_US / SPELL_US) as usize;
const HALF_HOUR_US: i64 = 30 * MINUTE_US;
const CRASH_US: i64 = 80 * SECOND_US;
const CRASH_EVERY_US: i64 = 6 * MINUTE_US;
const USUAL_DURATION_US: i64 = 80_000;
/// A request from a remote zone takes this much longer.
const DISTANCE_US: i64 = 300_000;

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
    /// No answer to the first packet, as when the uplink is gone.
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
    ChangeHost(Sites),
    Link(Link),
    /// A person acknowledges all open pages, at the pager.
    Acknowledge,
    Suspend {
        until_us: i64,
    },
}

pub(super) struct Weather {
    salt: u64,
    pub(super) fleet: Fleet,
    /// The share of each site's requests that fail at random.
    pub(super) failing_ppm: [u64; SITES],
    pub(super) spells: Vec<Vec<Event>>,
    /// The interval of the probes, if it is longer than the one that `add` writes.
    pub(super) long_interval_us: Option<u64>,
}

impl Weather {
    /// More spells continue the same weather. `kinds` must not be empty.
    pub(super) fn new(
        seed: u64,
        fleet: Fleet,
        climate: Climate,
        kinds: &[Kind],
        spells: usize,
    ) -> Weather {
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
            let start_us = number as i64 * SPELL_US;
            if kind.needs_zones() {
                return zone_events::draw(&mut rng, fleet, kind, start_us);
            }
            match kind {
                Kind::Cascade => cascade(&mut rng, start_us),
                Kind::Recurrence => recurrence(&mut rng, start_us),
                _ => events(&mut rng, kind, start_us),
            }
        };
        Weather {
            salt,
            fleet,
            failing_ppm,
            spells: (0..spells).map(spell).collect(),
            long_interval_us: None,
        }
    }

    pub(super) fn end_us(&self) -> i64 {
        self.spells.len() as i64 * SPELL_US
    }

    /// The events of the spell that contains this time.
    pub(super) fn around(&self, at_us: i64) -> &[Event] {
        self.spells.get((at_us / SPELL_US) as usize).map_or(&[], Vec::as_slice)
    }

    fn is_private(&self, site: usize) -> bool {
        self.fleet.has_zones() && site >= FIRST_PRIVATE
    }

    /// Whether a site never answers a host.
    pub(super) fn shuts_out(&self, site: usize, host: usize) -> bool {
        self.is_private(site) && self.fleet.zone_of(host) != 0
    }

    pub(super) fn answer(&self, site: usize, host: usize, at_us: i64) -> Answer {
        let answer = self.answer_if_reachable(site, host, at_us);
        if answer != Answer::Asleep && self.shuts_out(site, host) { Answer::Lost } else { answer }
    }

    fn answer_if_reachable(&self, site: usize, host: usize, at_us: i64) -> Answer {
        let dice = mix(mix(self.salt ^ at_us as u64) ^ (site * 8 + host) as u64);
        let mut duration_us = USUAL_DURATION_US;
        if self.fleet.zone_of(host) != 0 {
            duration_us += DISTANCE_US;
        }
        let mut certificate_expires_us = self.end_us().max(365 * DAY_US) + days(60 + site);
        let events = self.around(at_us).iter().filter(|event| event.hosts.has(host));
        for event in events.filter(|event| event.covers(at_us) && event.sites.has(site)) {
            let age_us = at_us - event.from_us;
            let is_down_in_turn = |turn_s: i64| age_us / (turn_s * SECOND_US) % 2 == 0;
            let is_renewed = age_us >= 10 * MINUTE_US && mix(dice).is_multiple_of(2);
            match event.kind {
                Kind::Restart | Kind::RestartOfAll | Kind::Down | Kind::Proxy => {
                    return Answer::Refused;
                }
                Kind::Database | Kind::SecondOutage | Kind::EdgeFails | Kind::Cascade => {
                    return Answer::ServerError;
                }
                Kind::TimingOut => return Answer::Timeout,
                Kind::Recurrence => return Answer::Refused,
                Kind::Crashes if age_us % CRASH_EVERY_US < CRASH_US => return Answer::Refused,
                Kind::RollingDeploy if mix(dice).is_multiple_of(3) => return Answer::ServerError,
                Kind::CrashLoop if age_us / SECOND_US % 97 < 50 => return Answer::ServerError,
                Kind::Crashes | Kind::RollingDeploy | Kind::CrashLoop => {}
                Kind::FirewallCloses => return Answer::Lost,
                Kind::DownBesideAbsentZone | Kind::NewHostFails => return Answer::ServerError,
                Kind::FailureMoves | Kind::FailureSpreads => return Answer::ServerError,
                Kind::FlapsFast if is_down_in_turn(40) => return Answer::Refused,
                Kind::FlapsSlowly if is_down_in_turn(90) => return Answer::Refused,
                Kind::FailsPartly if mix(dice) % 100 < 30 => return Answer::ServerError,
                Kind::Suspend | Kind::ProberRestarts | Kind::ZoneDies => return Answer::Asleep,
                Kind::LinkGone => return Answer::NoLink,
                Kind::UplinkGone if !self.is_private(site) => return Answer::Lost,
                Kind::LossyLine if mix(dice) % 100 < 5 => return Answer::Lost,
                Kind::DownInZone | Kind::StaysDownInZone | Kind::DownInDyingZone => {
                    return Answer::Lost;
                }
                Kind::DownInTwoZones | Kind::DownAfterCuts | Kind::DownMeanwhile => {
                    return Answer::Refused;
                }
                Kind::FarProberJoins => duration_us = 2 * SECOND_US,
                Kind::SlowLookup => duration_us += 4 * SECOND_US,
                Kind::MixedCertificates if is_renewed => {}
                Kind::Certificate | Kind::MixedCertificates => {
                    certificate_expires_us = event.from_us + days(10);
                }
                Kind::FlapsFast | Kind::FlapsSlowly | Kind::FailsPartly => {}
                Kind::UplinkGone | Kind::LossyLine | Kind::Edit | Kind::JobDies => {}
                Kind::ProberJoins | Kind::ProberReplaced | Kind::ShortCuts => {}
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
        let links = self.spells.iter().flatten().flat_map(zone_events::links);
        acts.extend(links.map(|(at_us, link)| (at_us, Act::Link(link))));
        for &Event { kind, sites, from_us, until_us, .. } in self.spells.iter().flatten() {
            if kind == Kind::Edit {
                acts.push((from_us, Act::Edit(sites)));
            } else if kind == Kind::NewHostFails {
                acts.push((from_us, Act::ChangeHost(sites)));
            } else if kind == Kind::Suspend {
                acts.push((from_us, Act::Suspend { until_us }));
            } else if kind == Kind::SecondOutage {
                acts.push((from_us - 3 * MINUTE_US, Act::Acknowledge));
            } else if kind == Kind::Cascade {
                // No monitor can have paged for this site yet.
                acts.push((from_us + 55 * SECOND_US, Act::Acknowledge));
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
        Kind::Crashes | Kind::RollingDeploy | Kind::CrashLoop => 1,
        _ => unreachable!("{kind:?} needs zones"),
    };
    let length_us = match kind {
        Kind::Restart | Kind::RestartOfAll => seconds(rng, 5, 45),
        Kind::SlowLookup => seconds(rng, 10, 120),
        // The job sleeps too, and keeps its rhythm.
        Kind::Suspend => rng.between(1, 6) as i64 * JOB_EVERY_US,
        Kind::JobDies => rng.between(3, 6) as i64 * JOB_EVERY_US,
        Kind::Edit => 0,
        Kind::Crashes => 5 * CRASH_EVERY_US + CRASH_US,
        Kind::RollingDeploy => seconds(rng, 120, 240),
        Kind::Down | Kind::TimingOut | Kind::Proxy | Kind::Database => {
            rng.skewed(180, 1_800) as i64 * SECOND_US
        }
        Kind::SecondOutage => seconds(rng, 180, 600),
        // Flapping ends with a turn in which the site is down.
        Kind::CrashLoop => (24 * 97 + 50) * SECOND_US,
        Kind::FlapsFast => 45 * 40 * SECOND_US,
        Kind::FlapsSlowly => 19 * 90 * SECOND_US,
        Kind::FailsPartly | Kind::Certificate | Kind::MixedCertificates => HALF_HOUR_US,
        Kind::LinkGone | Kind::UplinkGone => seconds(rng, 30, 600),
        _ => unreachable!("{kind:?} needs zones"),
    };
    let from_us = start_us + seconds(rng, 300, 600);
    let sites = Sites::ALL.draw(rng, count);
    let is_local = matches!(kind, Kind::Suspend | Kind::LinkGone | Kind::UplinkGone);
    let hosts = if is_local { Hosts::one(0) } else { Hosts::ALL };
    let event = Event { kind, sites, hosts, from_us, until_us: from_us + length_us };
    if kind == Kind::JobDies {
        // The outage begins with the first report that is missing.
        let from_us = start_us + 2 * JOB_EVERY_US;
        let until_us = from_us + length_us;
        return vec![Event { kind, sites: Sites::one(JOB), hosts, from_us, until_us }];
    }
    if kind == Kind::SecondOutage {
        let first = Event { kind: Kind::Down, until_us: from_us + HALF_HOUR_US, ..event };
        let others: Vec<usize> = (0..SITES).filter(|site| !sites.has(*site)).collect();
        let sites = Sites::one(*rng.pick(&others));
        let from_us = from_us + seconds(rng, 480, 900);
        return vec![first, Event { kind, sites, hosts, from_us, until_us: from_us + length_us }];
    }
    if matches!(kind, Kind::Restart | Kind::RestartOfAll) && rng.percent(33) {
        let from_us = event.until_us + seconds(rng, 90, 600);
        return vec![event, Event { from_us, until_us: from_us + seconds(rng, 5, 45), ..event }];
    }
    vec![event]
}

fn cascade(rng: &mut Rng, start_us: i64) -> Vec<Event> {
    let mut first = events(rng, Kind::Down, start_us)[0];
    first.until_us = first.from_us + 15 * MINUTE_US;
    let others: Vec<usize> = (0..SITES).filter(|site| !first.sites.has(*site)).collect();
    let sites = Sites::one(*rng.pick(&others));
    let from_us = first.from_us + seconds(rng, 45, 70);
    vec![first, Event { kind: Kind::Cascade, sites, from_us, ..first }]
}

fn recurrence(rng: &mut Rng, start_us: i64) -> Vec<Event> {
    let (kind, length_s, pause_s) =
        *rng.pick(&[(Kind::Down, 180, 150), (Kind::FlapsSlowly, 7 * 90, 480)]);
    let mut first = events(rng, kind, start_us)[0];
    first.until_us = first.from_us + length_s * SECOND_US;
    let from_us = first.until_us + pause_s * SECOND_US;
    let until_us = from_us + seconds(rng, 360, 900);
    vec![first, Event { kind: Kind::Recurrence, from_us, until_us, ..first }]
}
