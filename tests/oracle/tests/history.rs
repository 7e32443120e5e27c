//! Draws a history from a seed: the zones, the probes, their failures, and what users do meanwhile.
//!
//! Each probe gets one or two stories. The first story of the first probe follows from the seed's
//! number, so that a few consecutive seeds have them all. All times are offsets from the start.

mod situations;

use std::fmt;
use std::ops::Range;

use probity_proto::times::{MINUTE_US, SECOND_US};
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// 2026-06-10 08:00 UTC.
pub(crate) const EPOCH_US: i64 = 1_781_078_400 * SECOND_US;
pub(crate) const MONTH: &str = "2026-06";
pub(crate) const NEXT_DAY: &str = "2026-06-11";
pub(crate) const ZONES: [&str; 3] = ["office", "fra", "sin"];
const SITES: [&str; 4] = ["shop", "blog", "wiki", "cart"];
const JOB: &str = "backup";
/// The name of the first probe after its rename. No other probe is renamed.
pub(crate) const NEW_NAME: &str = "kiosk";
/// The hosts of a list are these words with `.example`.
pub(crate) const TARGETS: [&str; 3] = ["alpha", "beta", "gamma"];
/// No failure begins earlier.
const WARM_UP_US: i64 = 5 * MINUTE_US;

/// A set of zones or of targets, with one bit for each.
pub(crate) type Set = u8;
pub(crate) const ALL: Set = Set::MAX;

pub(crate) fn has(set: Set, index: usize) -> bool {
    set & (1 << index) != 0
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Probe {
    pub(crate) name: &'static str,
    pub(crate) interval_us: i64,
    /// 1 for a probe without a list.
    pub(crate) targets: usize,
    pub(crate) has_slo: bool,
    pub(crate) has_slow_alert: bool,
    pub(crate) added_us: i64,
}

impl Probe {
    pub(crate) fn is_job(&self) -> bool {
        self.name == JOB
    }

    /// The names that the probe has at any time.
    pub(crate) fn names(&self) -> [&'static str; 2] {
        [self.name, if self.name == SITES[0] { NEW_NAME } else { self.name }]
    }
}

/// Which requests fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Errors {
    All,
    Percent(u32),
    /// The first one of each prober.
    Once,
    /// A job does not report.
    Silence,
    /// Each request succeeds, but takes too long.
    Slow,
}

#[derive(Debug, Clone)]
pub(crate) struct Failure {
    pub(crate) probe: usize,
    pub(crate) targets: Set,
    pub(crate) zones: Set,
    pub(crate) time: Range<i64>,
    pub(crate) errors: Errors,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Act {
    Add {
        probe: usize,
    },
    Edit {
        probe: usize,
    },
    RemoveTarget {
        probe: usize,
        target: usize,
    },
    Rename {
        probe: usize,
    },
    Pause {
        probe: usize,
        length_us: i64,
    },
    /// Starts a maintenance window in which the probe keeps running.
    StartWindow {
        probe: usize,
        length_us: i64,
    },
    StopProber {
        prober: usize,
    },
    StartProber {
        prober: usize,
    },
    StopCoordinator,
    StartCoordinator,
    /// A user reads the pages and the API.
    Browse,
    /// A user also runs the commands, which takes longer.
    BrowseAndType,
}

/// Each kind of history has its own test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Situation {
    /// Several probes with any stories, an edit and a short restart.
    Stories,
    SlowRuns,
    Pause,
    FailureInWindow,
    WindowInOutage,
    Rename,
    DeadProber,
    Restart,
    ClosedOutage,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Story {
    Total,
    Moving,
    ScatteredThenTotal,
    AddedDuringOutage,
    Blips,
    RemovedTarget,
    ManyProbes,
    OneZone,
    Staggered,
    Scattered,
    Recurring,
    SlowRecovery,
}

const STORIES: [Story; 12] = [
    Story::Total,
    Story::Moving,
    Story::ScatteredThenTotal,
    Story::AddedDuringOutage,
    Story::Blips,
    Story::RemovedTarget,
    Story::ManyProbes,
    Story::OneZone,
    Story::Staggered,
    Story::Scattered,
    Story::Recurring,
    Story::SlowRecovery,
];

#[derive(Debug)]
pub(crate) struct History {
    pub(crate) situation: Situation,
    pub(crate) seed: u64,
    pub(crate) zones: usize,
    /// The zone of each prober.
    pub(crate) probers: Vec<usize>,
    pub(crate) probes: Vec<Probe>,
    pub(crate) failures: Vec<Failure>,
    /// In the order of their times. The last one ends the history.
    pub(crate) acts: Vec<(i64, Act)>,
}

struct Author {
    rng: ChaCha8Rng,
    history: History,
}

impl History {
    pub(crate) fn draw(situation: Situation, seed: u64) -> History {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let story = STORIES[(seed % STORIES.len() as u64) as usize];
        let needs_zones = matches!(story, Story::Moving | Story::AddedDuringOutage | Story::Blips);
        let zones = rng.random_range(1 + usize::from(needs_zones)..=ZONES.len());
        let has_stories = situation == Situation::Stories;
        let probers = if has_stories && zones == 1 && rng.random_bool(0.3) {
            vec![0; 3]
        } else {
            (0..zones).collect()
        };
        let (probes, failures, acts) = Default::default();
        let history = History { situation, seed, zones, probers, probes, failures, acts };
        let mut author = Author { rng, history };
        if has_stories {
            author.add_probes(story);
            author.add_stories(story);
            author.add_changes();
        } else {
            author.add_situation(situation);
        }
        author.add_visits();
        author.history.acts.sort_by_key(|(at_us, _)| *at_us);
        author.history
    }
}

impl Author {
    fn time(&mut self, range: Range<i64>) -> i64 {
        self.rng.random_range(range) / SECOND_US * SECOND_US
    }

    /// A time in which a probe makes about this many runs.
    fn runs(&mut self, probe: usize, runs: Range<i64>) -> i64 {
        let interval_us = self.history.probes[probe].interval_us;
        self.time(runs.start * interval_us..runs.end * interval_us)
    }

    fn add_probes(&mut self, story: Story) {
        let count = if story == Story::ManyProbes { 4 } else { self.rng.random_range(1..=2) };
        for (index, name) in SITES.into_iter().take(count).enumerate() {
            let needs_list = matches!(story, Story::RemovedTarget | Story::Staggered) && index == 0;
            let has_list = needs_list || self.rng.random_bool(0.25);
            let probe = Probe {
                name,
                interval_us: [10, 30, 30, 60].choose(&mut self.rng).unwrap_or(&30) * SECOND_US,
                targets: if has_list { self.rng.random_range(2..=TARGETS.len()) } else { 1 },
                has_slo: self.rng.random_bool(0.15),
                ..Probe::default()
            };
            self.history.probes.push(probe);
        }
        if self.rng.random_bool(0.3) {
            let job = Probe { name: JOB, interval_us: MINUTE_US, targets: 1, ..Probe::default() };
            self.history.probes.push(job);
        }
    }

    fn add_stories(&mut self, first: Story) {
        let together_us = self.time(WARM_UP_US..2 * WARM_UP_US);
        for probe in 0..self.history.probes.len() {
            let mut story =
                if probe == 0 || first == Story::ManyProbes { first } else { self.any() };
            let is_together = story == Story::ManyProbes || self.rng.random_bool(0.4);
            let mut from_us = together_us + if is_together { 0 } else { self.time(0..WARM_UP_US) };
            loop {
                let until_us = self.add_story(story, probe, from_us);
                let is_final = matches!(story, Story::AddedDuringOutage | Story::RemovedTarget);
                if is_final || until_us > 4 * WARM_UP_US || self.rng.random_bool(0.7) {
                    break;
                }
                from_us = until_us + self.time(MINUTE_US..15 * MINUTE_US);
                story = self.any();
            }
            let added_us = self.history.probes[probe].added_us;
            self.history.acts.push((added_us, Act::Add { probe }));
        }
    }

    /// A story that needs no preparation.
    fn any(&mut self) -> Story {
        loop {
            let story = *STORIES.choose(&mut self.rng).expect("a story");
            if !matches!(story, Story::AddedDuringOutage | Story::ManyProbes) {
                return story;
            }
        }
    }

    /// Returns the end of the story.
    fn add_story(&mut self, story: Story, probe: usize, from_us: i64) -> i64 {
        let targets = self.history.probes[probe].targets;
        let one = self.rng.random_range(0..targets);
        let some = if self.rng.random_bool(0.5) { 1 << one } else { ALL };
        let whole = Failure { probe, targets: some, zones: ALL, time: 0..0, errors: Errors::All };
        let percent = Errors::Percent(self.rng.random_range(25..=70));
        let scattered = Failure { errors: percent, ..whole.clone() };
        if self.history.probes[probe].is_job() {
            let errors =
                *[Errors::All, Errors::Silence, percent].choose(&mut self.rng).expect("one");
            return self.fail(Failure { errors, ..whole }, from_us, 2..8);
        }
        match story {
            Story::Total => self.fail(whole, from_us, 3..15),
            Story::ManyProbes => {
                let delay_us = if probe == 3 { 3 * MINUTE_US } else { 0 };
                let time = from_us + delay_us..from_us + 12 * MINUTE_US;
                self.history.acts.push((time.end - MINUTE_US, Act::Browse));
                self.add(Failure { targets: ALL, time, ..whole })
            }
            Story::OneZone => {
                let zones = 1 << self.rng.random_range(0..self.history.zones);
                self.fail(Failure { zones, ..whole }, from_us, 4..15)
            }
            Story::Moving => self.add_move(whole, from_us),
            Story::Scattered => self.fail(scattered, from_us, 8..20),
            Story::ScatteredThenTotal => {
                let from_us = self.fail(scattered, from_us, 5..10);
                self.fail(whole, from_us, 4..8)
            }
            Story::Recurring => (0..self.rng.random_range(2..=3)).fold(from_us, |at_us, _| {
                self.fail(whole.clone(), at_us, 3..7) + self.runs(probe, 3..8)
            }),
            Story::Blips => (0..3).fold(from_us, |at_us, _| {
                let once = Failure { errors: Errors::Once, ..whole.clone() };
                self.fail(once, at_us, 2..3) + self.runs(probe, 4..8)
            }),
            Story::Staggered => (0..targets).fold(from_us, |at_us, target| {
                let failure = Failure { targets: 1 << target, ..whole.clone() };
                self.fail(failure, at_us, 6..10) - self.runs(probe, 0..5)
            }),
            Story::RemovedTarget => {
                let until_us = self.fail(Failure { targets: 1 << one, ..whole }, from_us, 8..15);
                if targets > 1 {
                    let at_us = until_us + self.runs(probe, -2..4);
                    self.history.acts.push((at_us, Act::RemoveTarget { probe, target: one }));
                }
                until_us
            }
            Story::SlowRecovery | Story::AddedDuringOutage => {
                let until_us = self.fail(whole.clone(), from_us, 8..15);
                if story == Story::AddedDuringOutage {
                    self.history.probes[probe].added_us = from_us;
                }
                let time = until_us..until_us + self.time(2 * MINUTE_US..12 * MINUTE_US);
                self.add(Failure { zones: !1, time, ..whole })
            }
        }
    }

    /// Each zone fails for a while, and the next one begins before it recovers.
    fn add_move(&mut self, whole: Failure, from_us: i64) -> i64 {
        let mut zones = Vec::from_iter(0..self.history.zones);
        zones.shuffle(&mut self.rng);
        let lasting =
            if zones.len() == 3 && self.rng.random_bool(0.7) { zones.pop() } else { None };
        let (mut at_us, mut until_us) = (from_us, from_us);
        for zone in zones {
            until_us = self.fail(Failure { zones: 1 << zone, ..whole.clone() }, at_us, 9..15);
            at_us = until_us - self.runs(whole.probe, 1..6);
        }
        if let Some(zone) = lasting {
            self.add(Failure { zones: 1 << zone, time: from_us..until_us, ..whole });
        }
        until_us
    }

    fn fail(&mut self, failure: Failure, from_us: i64, runs: Range<i64>) -> i64 {
        let time = from_us..from_us + self.runs(failure.probe, runs);
        self.add(Failure { time, ..failure })
    }

    fn add(&mut self, failure: Failure) -> i64 {
        let until_us = failure.time.end;
        self.history.failures.push(failure);
        until_us
    }

    fn any_failure(&mut self) -> Failure {
        self.history.failures.choose(&mut self.rng).expect("each probe fails").clone()
    }

    /// Adds an edit and a restart, each during or soon after a failure.
    fn add_changes(&mut self) {
        if self.rng.random_bool(0.3) {
            let Failure { probe, time, .. } = self.any_failure();
            let at_us = self.time(time.start + SECOND_US..time.end + MINUTE_US);
            self.history.acts.push((at_us, Act::Edit { probe }));
        }
        if self.rng.random_bool(0.65) {
            return;
        }
        let time = self.any_failure().time;
        let from_us = self.time(time.start..time.end + MINUTE_US);
        let until_us = from_us + self.time(5 * SECOND_US..100 * SECOND_US);
        let all = self.history.probers.len();
        let one = self.rng.random_range(0..all);
        let cases = [(one..one + 1, false), (0..0, true), (0..all, true)];
        let (probers, has_coordinator) = cases.choose(&mut self.rng).expect("a case").clone();
        let acts = &mut self.history.acts;
        acts.extend(probers.clone().map(|prober| (from_us, Act::StopProber { prober })));
        if has_coordinator {
            // A user cannot change a probe while the coordinator is stopped.
            for (at_us, act) in acts.iter_mut().filter(|(at, _)| (from_us..until_us).contains(at)) {
                if !matches!(act, Act::StopProber { .. }) {
                    *at_us = until_us + SECOND_US;
                }
            }
            acts.extend([(from_us, Act::StopCoordinator), (until_us, Act::StartCoordinator)]);
        }
        acts.extend(probers.map(|prober| (until_us, Act::StartProber { prober })));
    }

    /// Users look during a failure, soon after one, some runs after the last, and much later.
    fn add_visits(&mut self) {
        let Failure { time, .. } = self.any_failure();
        let during_us = self.time((time.start + time.end) / 2..time.end + SECOND_US);
        let Failure { probe, time, .. } = self.any_failure();
        let after_us = time.end + self.runs(probe, 0..5);
        let own = self.history.failures.iter().filter(|failure| failure.probe == 0);
        let repaired_us = own.map(|failure| failure.time.end).max().unwrap_or(0);
        let recovery_us = repaired_us + self.runs(0, 5..12);
        let ends = self.history.failures.iter().map(|failure| failure.time.end);
        let end_us = ends.max().unwrap_or(0) + self.time(13 * MINUTE_US..20 * MINUTE_US);
        let typed = self.rng.random_range(0..4);
        for (index, at_us) in [during_us, after_us, recovery_us, end_us].into_iter().enumerate() {
            let act = if index == typed { Act::BrowseAndType } else { Act::Browse };
            self.history.acts.push((at_us, act));
        }
    }
}

/// Writes an offset as the time of day.
pub(crate) fn clock(at_us: i64) -> String {
    let seconds = (EPOCH_US + at_us) / SECOND_US;
    format!("{:02}:{:02}:{:02}", seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60)
}

fn names(set: Set, all: &[&str]) -> String {
    let members = all.iter().enumerate().filter(|(index, _)| has(set, *index));
    Vec::from_iter(members.map(|(_, name)| *name)).join(" ")
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let zones = Vec::from_iter(self.probers.iter().map(|zone| ZONES[*zone]));
        writeln!(f, "  probers in {zones:?}")?;
        for (index, probe) in self.probes.iter().enumerate() {
            let Probe { name, targets, .. } = probe;
            let (every, slo) = (probe.interval_us / SECOND_US, probe.has_slo);
            writeln!(
                f,
                "  probe {index}: {name}, every {every} s, targets: {targets}, SLO: {slo}"
            )?;
            for failure in self.failures.iter().filter(|failure| failure.probe == index) {
                let (from, until) = (clock(failure.time.start), clock(failure.time.end));
                let zones = names(failure.zones, &ZONES[..self.zones]);
                let targets = names(failure.targets, &TARGETS[..*targets]);
                writeln!(f, "    {from} to {until} {:?}: [{targets}] [{zones}]", failure.errors)?;
            }
        }
        let is_change = |(at_us, act): &&(i64, Act)| {
            *at_us > 0 && !matches!(act, Act::Browse | Act::BrowseAndType)
        };
        for (at_us, act) in self.acts.iter().filter(is_change) {
            writeln!(f, "  {} {act:?}", clock(*at_us))?;
        }
        Ok(())
    }
}
