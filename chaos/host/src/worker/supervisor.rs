//! Runs faults for `probity fault run` and for the injector. The state machine `Lifecycle` decides
//! each step, and the supervisor carries it out. The supervisor writes the fault's record, starts a
//! worker process, renews the lease, and undoes the worker's leftovers.
//!
//! Each fault has a thread of its own, because the kernel kills a worker when the thread that
//! started the worker ends. The threads share one `Lifecycle`, and never do I/O while they hold its
//! lock.

use std::io::{self, Error};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use probity_scenario::{Lease, Lifecycle, Step};

use super::records::{Owner, Record};
use super::running::Holder;
use super::{Start, us};
use crate::crash_point::crash_point;
use crate::interface::{LEASE, Running, Status};
use crate::lookup::host::find_process;
use crate::observation::Observation;
use crate::plan::Plan;

/// How long to wait for a worker to inject its fault. Most faults take a few milliseconds, but a
/// systemd unit takes seconds to stop.
const START_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for a worker to undo its fault. Then the worker is killed, and this process
/// undoes any leftovers.
const END_TIMEOUT: Duration = Duration::from_secs(2);
/// How often an ending fault checks whether its undo may start. Newer faults are undone first.
const TURN_POLL: Duration = Duration::from_millis(5);

/// Starts and ends the workers of this process.
#[derive(Debug, Clone)]
pub struct Supervisor {
    rules: Arc<Mutex<Lifecycle>>,
    /// The instant from which lease times are measured.
    begin: Instant,
    owner: Owner,
    records: PathBuf,
}

/// The supervisor's handle for one fault. The fault itself runs in a child process, called the
/// worker.
pub struct Supervised {
    supervisor: Supervisor,
    plan: Plan,
    record: Record,
    worker: Option<(Child, Holder)>,
}

impl Supervisor {
    /// Creates the supervisor for a CLI command that runs one fault. `records` is the directory for
    /// fault records.
    pub fn for_command(records: &Path) -> io::Result<Supervisor> {
        Record::sweep(records)?;
        Ok(Supervisor::new(Owner::Command, records, 1))
    }

    pub(crate) fn new(owner: Owner, records: &Path, faults_max: usize) -> Supervisor {
        let rules = Arc::new(Mutex::new(Lifecycle::new(faults_max)));
        Supervisor { rules, begin: Instant::now(), owner, records: records.to_owned() }
    }

    /// Locks the `Lifecycle`, and calls `decide` with it and the current time.
    pub(crate) fn decide<T>(&self, decide: impl FnOnce(&mut Lifecycle, u64) -> T) -> T {
        let mut rules = self.rules.lock().unwrap_or_else(PoisonError::into_inner);
        decide(&mut rules, us(self.begin.elapsed()))
    }

    /// Injects a fault by starting a worker process for it. The calling thread must stay alive
    /// until the fault ends, because the kernel kills the worker when that thread exits.
    pub fn inject(&self, plan: &Plan) -> io::Result<Supervised> {
        let record = Record::new(plan, self.owner)?;
        // The worker's lease and duration begin only when it has started, so allow for that time.
        let (lease_us, length_us) = (us(LEASE + START_TIMEOUT), plan.length_us + us(START_TIMEOUT));
        self.decide(|rules, now_us| {
            rules.admit(&plan.id, plan.claims(), Lease::new(now_us, lease_us, length_us))
        })
        .map_err(Error::other)?;
        let mut fault =
            Supervised { supervisor: self.clone(), plan: plan.clone(), record, worker: None };
        fault.run_steps()?;
        if !self.decide(|rules, _| rules.contains(&plan.id)) {
            return Err(Error::other("the fault was ended while it was starting"));
        }
        Ok(fault)
    }
}

impl Supervised {
    /// Why the fault must end, or `None` while it may last.
    pub(crate) fn end_reason(&self) -> Option<String> {
        self.supervisor.decide(|rules, now_us| rules.end_reason(self.id(), now_us).map(Into::into))
    }

    /// Starts or ends the fault, by running the steps that `Lifecycle` asks for: record, apply,
    /// undo and forget. Continues after a failed step, so that a failed injection is still undone.
    /// If any step failed, returns the most recent error.
    fn run_steps(&mut self) -> io::Result<()> {
        let mut outcome = Ok(());
        loop {
            match self.supervisor.decide(|rules, now_us| rules.take_step_of(self.id(), now_us)) {
                Some(step) => {
                    let result = self.run_step(step).map_err(|error| error.to_string());
                    crash_point(&format!("after-{step:?}"));
                    outcome = result.clone().and(outcome);
                    self.supervisor
                        .decide(|rules, now_us| rules.finish_step(self.id(), result, now_us));
                }
                None if self.end_reason().is_some() => std::thread::sleep(TURN_POLL),
                None => return outcome.map_err(Error::other),
            }
        }
    }

    fn run_step(&mut self, step: Step) -> io::Result<()> {
        let records = &self.supervisor.records;
        match step {
            // Write first, then check: so two processes cannot both miss each other's record.
            Step::Record => {
                self.record.write(records)?;
                Record::check_conflicts(&self.plan, records)
            }
            Step::Apply => self.start_worker(),
            Step::Undo => {
                let Some((process, holder)) = &mut self.worker else { return Ok(()) };
                // The worker's answer is ignored: `undo_rest` below checks the host itself.
                let _ = holder.end(END_TIMEOUT);
                process.kill()?;
                process.wait()?;
                crash_point("after-worker-end");
                self.record.undo_rest()
            }
            Step::Forget => self.record.remove(records),
        }
    }

    fn start_worker(&mut self) -> io::Result<()> {
        // The program can be replaced while it runs; this path still finds it.
        let mut command = Command::new("/proc/self/exe");
        command.arg0("probity").args(["fault", "worker"]);
        // In its own process group, the worker gets no Ctrl-C. This process does, and undoes the
        // fault.
        command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn()?;
        crash_point("after-worker-start");
        self.record.worker = find_process(process.id() as i32);
        let pipes = process.stdin.take().zip(process.stdout.take());
        let (orders, reports) = pipes.ok_or_else(|| Error::other("the worker has no pipes"))?;
        let (_, holder) = self.worker.insert((process, Holder::new("its worker", orders, reports)));
        self.record.write(&self.supervisor.records)?;
        holder.send(&Start { plan: self.plan.clone(), parent: std::process::id() });
        holder.wait_for_injection(START_TIMEOUT)
    }
}

impl Running for Supervised {
    fn id(&self) -> &str {
        &self.plan.id
    }

    fn observation(&self) -> Option<Observation> {
        self.worker.as_ref().and_then(|(_, holder)| holder.observation.clone())
    }

    fn renew(&mut self) -> Status {
        self.supervisor.decide(|rules, now_us| rules.renew(self.id(), us(LEASE), now_us));
        crash_point("after-renewal");
        if let Some(reason) = self.end_reason() {
            return Status::Lost(reason);
        }
        self.worker.as_mut().map_or(Status::Undone, |(_, holder)| holder.renew())
    }

    fn end(&mut self) -> io::Result<()> {
        self.supervisor.decide(|rules, now_us| rules.end(self.id(), "stop requested", now_us));
        self.run_steps()
    }
}
