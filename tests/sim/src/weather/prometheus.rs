//! A model of Prometheus, blackbox_exporter and Alertmanager, in the place of the first prober.
//!
//! It scrapes every 30 s, and evaluates three rules with `for: 2m` every 15 s: a site is down, the
//! job is overdue, and a certificate ends within 14 days. Alertmanager groups by the alert's name,
//! with `group_wait: 30s` and `group_interval: 5m`. The first two rules page, and all go to the
//! chat. The model is the same in each set-up.

use probity_proto::times::{DAY_US, MINUTE_US, SECOND_US};

use super::log::{Channel, Log, Message, Status, Topic};
use super::script::{Act, Answer, JOB_EVERY_US, Weather};
use super::sites::{JOB, NAMES, SITES, Sites};

const SCRAPE_US: i64 = 30 * SECOND_US;
const TIMEOUT_US: i64 = 10 * SECOND_US;
const EVALUATION_US: i64 = 15 * SECOND_US;
const FOR_US: i64 = 2 * MINUTE_US;
const GROUP_WAIT_US: i64 = 30 * SECOND_US;
const GROUP_INTERVAL_US: i64 = 5 * MINUTE_US;
const JOB_GRACE_US: i64 = MINUTE_US;

/// A rule, and the group of its alerts in Alertmanager.
struct Rule {
    key: u64,
    topic: Topic,
    /// Since when the condition has held for each site.
    active_us: [Option<i64>; NAMES.len()],
    /// When the group is flushed next. `None`: the group does not exist.
    flush_us: Option<i64>,
    /// The alerts that fired in the last notification.
    notified: Sites,
}

impl Rule {
    fn new(key: u64, topic: Topic) -> Rule {
        Rule {
            key,
            topic,
            active_us: [None; NAMES.len()],
            flush_us: None,
            notified: Sites::default(),
        }
    }

    /// Evaluates the rule, whose condition holds for the sites in `active`.
    fn evaluate(&mut self, now_us: i64, active: Sites, log: &mut Log) {
        let mut firing = Sites::default();
        for (site, since_us) in self.active_us.iter_mut().enumerate() {
            if !active.has(site) {
                *since_us = None;
            } else if now_us - *since_us.get_or_insert(now_us) >= FOR_US {
                firing = firing.with(Sites::one(site));
            }
        }
        if !firing.is_empty() {
            self.flush_us.get_or_insert(now_us + GROUP_WAIT_US);
        }
        if self.flush_us.is_some_and(|at_us| at_us <= now_us) {
            self.flush(now_us, firing, log);
        }
    }

    fn flush(&mut self, at_us: i64, firing: Sites, log: &mut Log) {
        self.flush_us = if firing.is_empty() { None } else { Some(at_us + GROUP_INTERVAL_US) };
        let before = std::mem::replace(&mut self.notified, firing);
        if firing == before {
            return;
        }
        let message = Message {
            at_us,
            channel: Channel::Chat,
            key: self.key,
            status: if firing.is_empty() { Status::Resolved } else { Status::Firing },
            is_urgent: self.topic == Topic::Failure,
            topic: self.topic,
            sites: if firing.is_empty() { before } else { firing },
            zones: [].into(),
            text: String::new(),
        };
        if message.is_urgent {
            log.receive(Message { channel: Channel::Pager, ..message.clone() });
        }
        log.receive(message);
    }
}

/// Returns the newest scrape of a site that has ended.
fn newest_scrape(weather: &Weather, site: usize, now_us: i64) -> Answer {
    let phase_us = site as i64 * SCRAPE_US / SITES as i64;
    let started_us = now_us - (now_us - phase_us).rem_euclid(SCRAPE_US);
    let answer = weather.answer(site, 0, started_us);
    if matches!(answer, Answer::Timeout | Answer::Lost) && now_us < started_us + TIMEOUT_US {
        return weather.answer(site, 0, started_us - SCRAPE_US);
    }
    answer
}

/// Returns what the model sends in the weather.
pub(super) fn run(weather: &Weather) -> Log {
    let mut log = Log::default();
    let mut down = Rule::new(1, Topic::Failure);
    let mut job = Rule::new(2, Topic::Failure);
    let mut certificate = Rule::new(3, Topic::Certificate);
    let mut acts = weather.acts().into_iter().peekable();
    let mut reported_us = 0;
    let mut awake_us = 0;
    for now_us in (2 * SCRAPE_US..weather.end_us()).step_by(EVALUATION_US as usize) {
        while let Some((at_us, act)) = acts.next_if(|(at_us, _)| *at_us <= now_us) {
            match act {
                Act::JobReports => reported_us = at_us,
                Act::Acknowledge => {
                    log.acknowledge(at_us);
                }
                Act::Suspend { until_us } => {
                    awake_us = until_us;
                    reported_us += until_us - at_us;
                }
                Act::Edit(_) | Act::ChangeHost(_) | Act::Link(_) => {}
            }
        }
        if now_us < awake_us {
            continue;
        }
        let mut failing = Sites::default();
        let mut expiring = Sites::default();
        for site in 0..SITES {
            match newest_scrape(weather, site, now_us) {
                Answer::Good { certificate_expires_us, .. } => {
                    if certificate_expires_us - now_us < 14 * DAY_US {
                        expiring = expiring.with(Sites::one(site));
                    }
                }
                Answer::Asleep => {}
                Answer::Refused
                | Answer::ServerError
                | Answer::Timeout
                | Answer::Lost
                | Answer::NoLink => failing = failing.with(Sites::one(site)),
            }
        }
        let is_overdue = now_us - reported_us > JOB_EVERY_US + JOB_GRACE_US;
        let overdue = if is_overdue { Sites::one(JOB) } else { Sites::default() };
        down.evaluate(now_us, failing, &mut log);
        job.evaluate(now_us, overdue, &mut log);
        certificate.evaluate(now_us, expiring, &mut log);
    }
    log
}
