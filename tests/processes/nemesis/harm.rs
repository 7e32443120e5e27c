//! Disturbs the test cluster at random, for example by killing a process or filling a disk. Undoes
//! each disturbance after a while, and counts the disturbances for the test's final report.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use rand::{RngExt, SeedableRng};

use super::limits::{self, Limit};
use super::load::{Burst, Crowd};
use super::system::{COORDINATORS, HOSTS, System};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Harm {
    Kill,
    Restart,
    Pause,
    CutOff,
    CutOneWay,
    FullDisk,
    FewDescriptors,
    LittleMemory,
    LittleProcessor,
    IdleConnections,
    Readers,
    Watchers,
}

/// All disturbances, each with a name and a weight. The name is used in `PROBITY_NEMESIS_ONLY` and
/// in the test's final report. A disturbance with a higher weight is chosen more often.
const HARMS: [(Harm, &str, u32); 12] = [
    (Harm::Kill, "kill", 3),
    (Harm::Restart, "restart", 1),
    (Harm::Pause, "pause", 3),
    (Harm::CutOff, "cut-off", 2),
    (Harm::CutOneWay, "cut-one-way", 3),
    (Harm::FullDisk, "full-disk", 2),
    (Harm::FewDescriptors, "few-descriptors", 2),
    (Harm::LittleMemory, "little-memory", 1),
    (Harm::LittleProcessor, "little-processor", 2),
    (Harm::IdleConnections, "idle-connections", 1),
    (Harm::Readers, "readers", 1),
    (Harm::Watchers, "watchers", 1),
];

/// How many disturbances may be active at the same time.
const ACTIVE_MAX: usize = 3;

impl Harm {
    pub(crate) fn name(self) -> &'static str {
        HARMS.iter().find(|(harm, ..)| *harm == self).map_or("", |(_, name, _)| name)
    }

    /// Whether the disturbance acts on a process directly, and not just through load from clients.
    /// A process has only one direct disturbance at a time.
    fn affects_process(self) -> bool {
        !matches!(self, Harm::IdleConnections | Harm::Readers | Harm::Watchers)
    }
}

/// How to undo a disturbance.
enum Undo {
    Nothing,
    Start,
    Continue,
    Links(Vec<(usize, usize)>),
    Disk,
    Limit(Limit),
    Load(#[allow(dead_code, reason = "dropping it ends it")] Burst),
}

struct Active {
    harm: Harm,
    host: usize,
    until: Instant,
    undo: Undo,
}

pub(crate) struct Nemesis {
    rng: rand::rngs::StdRng,
    harms: Vec<(Harm, u32)>,
    active: Vec<Active>,
    pub(crate) done: BTreeMap<Harm, u64>,
    pub(crate) ended_by_themselves: u64,
}

impl Nemesis {
    /// Uses all disturbances, or only those that `only` names.
    pub(crate) fn new(seed: u64, only: Option<&str>) -> Nemesis {
        let wanted = |name: &str| only.is_none_or(|only| only.split(',').any(|o| o == name));
        let harms: Vec<(Harm, u32)> =
            HARMS.iter().filter(|(_, name, _)| wanted(name)).map(|(h, _, n)| (*h, *n)).collect();
        let names: Vec<&str> = HARMS.iter().map(|(_, name, _)| *name).collect();
        assert!(!harms.is_empty(), "PROBITY_NEMESIS_ONLY={only:?}: known are {}", names.join(", "));
        Nemesis {
            rng: rand::rngs::StdRng::seed_from_u64(seed),
            harms,
            active: Vec::new(),
            done: BTreeMap::new(),
            ended_by_themselves: 0,
        }
    }

    pub(crate) fn turn(&mut self, system: &mut System, crowd: &Crowd) {
        let now = Instant::now();
        let over: Vec<Active> = self.active.extract_if(.., |a| a.until <= now).collect();
        over.into_iter().for_each(|active| undo(system, active));
        self.keep_up(system);
        if self.active.len() < ACTIVE_MAX && self.rng.random_bool(0.5) {
            self.begin(system, crowd);
        }
    }

    /// Restarts processes that ended by themselves, as a service manager does.
    pub(crate) fn keep_up(&mut self, system: &mut System) {
        for host in 0..HOSTS {
            let killed = self.active.iter().any(|a| a.host == host && a.harm == Harm::Kill);
            if !killed && system.process(host).ended().is_some() {
                self.ended_by_themselves += 1;
                system.run(host);
            }
        }
    }

    fn choose(&mut self) -> Harm {
        let all: u32 = self.harms.iter().map(|(_, weight)| weight).sum();
        let mut at = self.rng.random_range(0..all);
        for (harm, weight) in &self.harms {
            match at.checked_sub(*weight) {
                Some(rest) => at = rest,
                None => return *harm,
            }
        }
        self.harms[0].0
    }

    fn begin(&mut self, system: &mut System, crowd: &Crowd) {
        let harm = self.choose();
        let host =
            self.rng.random_range(0..if harm.affects_process() { HOSTS } else { COORDINATORS });
        let other = (host + self.rng.random_range(1..HOSTS)) % HOSTS;
        // A process has only one disturbance at a time. A dead process cannot be paused, and a
        // paused one cannot be asked to end.
        let busy = |a: &Active| a.harm == harm || a.host == host && a.harm.affects_process();
        if harm.affects_process() && self.active.iter().any(busy) {
            return;
        }
        let Some(undo) = start_harm(system, crowd, harm, host, other) else { return };
        *self.done.entry(harm).or_default() += 1;
        let lasts = Duration::from_millis(self.rng.random_range(200..4_000));
        self.active.push(Active { harm, host, until: Instant::now() + lasts, undo });
    }

    pub(crate) fn heal(&mut self, system: &mut System) {
        std::mem::take(&mut self.active).into_iter().for_each(|active| undo(system, active));
    }
}

/// Starts the disturbance, unless it is not possible now on this host.
fn start_harm(
    system: &mut System,
    crowd: &Crowd,
    harm: Harm,
    host: usize,
    other: usize,
) -> Option<Undo> {
    let cut = |system: &System, links: Vec<(usize, usize)>| {
        system.net.has_links().then(|| {
            links.iter().for_each(|(from, to)| system.net.cut(*from, *to, true));
            Undo::Links(links)
        })
    };
    match harm {
        Harm::Kill => {
            system.process(host).kill9();
            Some(Undo::Start)
        }
        // A process that has just started does not handle the signal yet, and would die from it.
        Harm::Restart if !system.is_up(host) => None,
        Harm::Restart => {
            assert_eq!(system.process(host).stop(), 0, "{}", system.process(host).log());
            system.run(host);
            Some(Undo::Nothing)
        }
        Harm::Pause => {
            system.process(host).signal(Signal::SIGSTOP);
            Some(Undo::Continue)
        }
        Harm::CutOff => cut(system, (0..HOSTS).filter(|o| *o != host).map(|o| (host, o)).collect()),
        Harm::CutOneWay => cut(system, vec![(host, other)]),
        Harm::FullDisk => {
            system.disks[host].as_ref()?.fill();
            Some(Undo::Disk)
        }
        // A process that is still starting needs more resources than it has now. With this limit it
        // would never become ready.
        Harm::FewDescriptors | Harm::LittleMemory if !system.is_up(host) => None,
        Harm::FewDescriptors => limits::descriptors(system.process(host).id()).map(Undo::Limit),
        Harm::LittleMemory => limits::memory(system.process(host).id()).map(Undo::Limit),
        Harm::LittleProcessor => limits::processor(system.process(host).id()).map(Undo::Limit),
        Harm::IdleConnections => Some(Undo::Load(crowd.idle_connections(system.ports[host]))),
        Harm::Readers => Some(Undo::Load(crowd.readers())),
        Harm::Watchers => Some(Undo::Load(crowd.watchers())),
    }
}

fn undo(system: &mut System, active: Active) {
    match active.undo {
        Undo::Nothing | Undo::Load(_) => {}
        Undo::Start => system.run(active.host),
        Undo::Continue => system.process(active.host).signal(Signal::SIGCONT),
        Undo::Links(links) => links.iter().for_each(|(from, to)| system.net.cut(*from, *to, false)),
        Undo::Disk => system.disks[active.host].as_ref().expect("a disk of its own").free(),
        Undo::Limit(limit) => limit.lift(),
    }
}
