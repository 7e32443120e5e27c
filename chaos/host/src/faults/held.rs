//! Injects a fault of any kind, and keeps the fault active from within this process. Also measures
//! what the fault does, and undoes the fault. For a network fault, the kernel enforces the lease,
//! and this module renews that lease.

use std::io;

use nix::sys::signal::Signal;
use probity_scenario::Process;
use probity_scenario::host::{Effect, Fault, KillSignal};

use super::fill::{Filled, fill};
use super::load::Load;
use super::network::NetworkFault;
use super::pause::Paused;
use super::slow_disk::SlowDisk;
use super::throttle::Throttle;
use super::unit;
use super::watch::Watch;
use crate::lookup::cgroup::join_cgroups_of;
use crate::lookup::container::in_network_of;
use crate::lookup::host::{is_alive, send_signal};
use crate::observation::{Deed, Observation};
use crate::plan::Plan;

/// A fault that is in force.
#[derive(Debug)]
pub(crate) enum Held {
    Network(NetworkFault),
    Watch(Watch),
    Paused(Paused),
    /// The number of killed processes.
    Killed(usize),
    /// The processes that got SIGTERM, which they can ignore.
    Terminated(Vec<Process>),
    Throttle(Throttle),
    SlowDisk(SlowDisk),
    /// The name of a stopped unit.
    Stopped(String),
    Load(Load),
    Filled(Filled),
}

impl Held {
    /// Injects the fault. If the injection fails halfway, undoes the changes made so far, with two
    /// exceptions:
    ///
    /// - Killed processes stay dead.
    /// - A systemd unit may be left stopped. The parent process must then restart the unit.
    pub(crate) fn inject(plan: &Plan, lease_ms: u64) -> io::Result<Held> {
        if let (Some(container), Fault::Load { .. } | Fault::Fill { .. }) =
            (&plan.container, &plan.fault)
        {
            join_cgroups_of(container.main)?;
        }
        match &plan.fault {
            Fault::Network { effect: Effect::Watch, traffic } => {
                let begin = || Watch::begin(plan, traffic, lease_ms);
                in_network_of(plan.container.as_ref(), begin).map(Held::Watch)
            }
            Fault::Network { effect, traffic } => {
                let inject = || NetworkFault::inject(plan, effect, traffic, lease_ms);
                in_network_of(plan.container.as_ref(), inject).map(Held::Network)
            }
            Fault::Pause { processes } => Paused::pause(processes).map(Held::Paused),
            Fault::Kill { processes, signal: KillSignal::Term } => {
                let all = processes.iter().map(|target| target.process);
                let alive: Vec<Process> = all.filter(|process| is_alive(*process)).collect();
                alive.iter().for_each(|process| send_signal(*process, Signal::SIGTERM));
                Ok(Held::Terminated(alive))
            }
            Fault::Kill { processes, signal: KillSignal::Kill } => {
                let alive = processes.iter().filter(|target| is_alive(target.process));
                Ok(Held::Killed(
                    alive.map(|target| send_signal(target.process, Signal::SIGKILL)).count(),
                ))
            }
            Fault::Throttle { processes, ppm } => {
                Throttle::begin(processes, f64::from(*ppm) / 1e6).map(Held::Throttle)
            }
            Fault::SlowDisk { processes, bytes_per_s } => {
                SlowDisk::begin(processes, *bytes_per_s).map(Held::SlowDisk)
            }
            Fault::StopUnit { unit } => {
                unit::stop(unit)?;
                Ok(Held::Stopped(unit.clone()))
            }
            Fault::Fill { space, bytes } => fill(space, *bytes).map(Held::Filled),
            Fault::Load { ppm } => Load::begin(f64::from(*ppm) / 1e6).map(Held::Load),
        }
    }

    /// Tells the kernel to keep a network fault active for `lease_ms` from now. Does nothing for
    /// other kinds of fault: the kernel does not track their leases, and this process ends those
    /// faults itself.
    pub(crate) fn renew(&mut self, lease_ms: u64) -> io::Result<()> {
        match self {
            Held::Network(fault) => fault.renew(lease_ms),
            Held::Watch(watch) => watch.renew(lease_ms),
            Held::Paused(_)
            | Held::Killed(_)
            | Held::Terminated(_)
            | Held::Throttle(_)
            | Held::SlowDisk(_)
            | Held::Stopped(_)
            | Held::Load(_)
            | Held::Filled(_) => Ok(()),
        }
    }

    /// What the fault has done so far.
    pub(crate) fn observe(&mut self) -> io::Result<Observation> {
        Ok(match self {
            Held::Network(fault) => fault.observe()?,
            Held::Watch(watch) => watch.observe()?,
            Held::Paused(paused) => {
                Observation::Processes { number: paused.number(), deed: Deed::Paused }
            }
            Held::Killed(number) => Observation::Processes { number: *number, deed: Deed::Killed },
            Held::Terminated(processes) => Observation::Shutdown {
                asked: processes.len(),
                ended: processes.iter().filter(|process| !is_alive(**process)).count(),
            },
            Held::Throttle(throttle) => {
                let (asked, measured, pauses) = throttle.measure();
                Observation::Throttle { asked, measured, pauses }
            }
            Held::SlowDisk(disk) => disk.observe(),
            Held::Stopped(unit) => Observation::Unit { stopped: !unit::is_running(unit)? },
            Held::Filled(filled) => Observation::Space { bytes: filled.bytes() },
            Held::Load(load) => {
                let (asked, measured) = load.measure();
                Observation::Load { asked, measured }
            }
        })
    }

    /// Undoes the fault, and checks whether anything is left.
    pub(crate) fn undo(self) -> io::Result<()> {
        match self {
            Held::Network(fault) => fault.undo(),
            Held::Watch(watch) => watch.undo(),
            Held::Paused(paused) => {
                drop(paused);
                Ok(())
            }
            Held::Throttle(throttle) => {
                drop(throttle);
                Ok(())
            }
            Held::Stopped(unit) => unit::start(&unit),
            Held::Killed(_)
            | Held::Terminated(_)
            | Held::SlowDisk(_)
            | Held::Load(_)
            | Held::Filled(_) => Ok(()),
        }
    }
}
