//! Runs one Playwright test file inside a cell.
//!
//! The scripts in `playwright/` append events to a file while the tests run. So the cell knows the
//! current step even if Playwright hangs and must be killed. When the time is up, the scripts first
//! end the test, which keeps its screenshot and its trace, and then run only the teardown.

pub(crate) mod listing;
mod project;
mod setup;
mod timeline;

use std::fs::{self, File};
use std::io::{BufRead, BufReader, Read, Take};
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use probity_error::Error;

use self::timeline::Timeline;
use crate::helper::CellPlan;
use crate::job::Journey;
use crate::messages::{End, Report};
use crate::process::{Process, Run};
use crate::{system, text, wire};

const TICK: Duration = Duration::from_millis(100);
/// The time for starting Playwright and browsers. With the next constant, it fits into `GRACE`.
const START_TIME_MAX: Duration = Duration::from_secs(30);
const EVIDENCE_TIME_MAX: Duration = Duration::from_secs(10);
/// The time for evidence and teardown, as far as the start has left that much of `GRACE`.
const TEARDOWN_TIME_MAX: Duration = Duration::from_secs(30);
const EVENTS_BYTES_MAX: u64 = 64 << 20;

/// An error says why the run tells nothing about its target.
pub(crate) fn run(
    run: &Run,
    journey: &Journey,
    proxy: SocketAddr,
    plan: &CellPlan,
) -> Result<Report, Error> {
    let last_moment = Instant::now() + run.job.timeout + START_TIME_MAX;
    let memory_kills = system::count_memory_kills();
    let unprepared = |error| format!("cannot copy the project {}: {error}", journey.dir.display());
    let mut command = setup::prepare(run, journey, proxy, plan).map_err(unprepared)?;
    let file = File::create_new(run.folder.join(setup::EVENTS)).map_err(unprepared)?;
    let mut watch = Watch {
        events: BufReader::new(file.take(EVENTS_BYTES_MAX)),
        line: Vec::new(),
        last_event: Instant::now(),
        timeline: Timeline::new(&run.job.secrets, run.job.timeout),
    };

    let mut process = Process::start(run, &mut command)?;
    let end = watch.follow(&mut process, &run.folder, last_moment);
    let [_, stderr] = process.finish();

    let stderr = text::cut(stderr.trim(), 2048, &run.job.secrets);
    let was_stopped = end == Ok(End::Timeout);
    let early_end = match end {
        Ok(End::Exit(code)) => format!("Playwright has ended with code {code}: {stderr}"),
        Ok(End::Signal(signal)) => format!("Playwright was killed by signal {signal}"),
        Ok(End::Timeout) => format!(
            "Playwright took more than {START_TIME_MAX:?} outside of the tests: code outside of a \
             test hangs, or the runner's host is overloaded"
        ),
        Err(problem) => problem.to_string(),
    };
    let (mut report, files) = watch.timeline.conclude(early_end)?;
    if was_stopped {
        report.notes.insert(0, "Playwright did not end, so its teardown may not have run".into());
    }
    if let Some(failure) = &report.failure {
        if failure.error.contains(" crashed") && system::count_memory_kills() != memory_kills {
            return Err("the page has crashed: give the runner's host more memory".into());
        }
        let mut attach = |name: &str, path: Option<&Path>, bytes_max| {
            read_evidence(path, bytes_max).unwrap_or_else(|reason| {
                report.omissions.push(format!("no {name}: {reason}"));
                Vec::new()
            })
        };
        report.screenshot =
            attach("screenshot", files.screenshot.as_deref(), wire::SCREENSHOT_BYTES_MAX);
        if journey.trace {
            report.trace = attach("trace", files.trace.as_deref(), wire::TRACE_BYTES_MAX);
        }
    }
    Ok(Report::Journey(Box::new(report)))
}

struct Watch<'j> {
    events: BufReader<Take<File>>,
    /// The part of the next event that has arrived.
    line: Vec<u8>,
    last_event: Instant,
    timeline: Timeline<'j>,
}

impl Watch<'_> {
    fn follow(
        &mut self,
        process: &mut Process,
        folder: &Path,
        mut last_moment: Instant,
    ) -> Result<End, Error> {
        while Instant::now() < last_moment {
            let end = process.wait_until(Instant::now() + TICK);
            self.read_events();
            if let Some(end) = end? {
                return Ok(end);
            }
            if self.timeline.expire(self.last_event.elapsed()) {
                fs::write(folder.join(setup::TIME_UP), "").map_err(Error::from_source)?;
                last_moment =
                    (last_moment + EVIDENCE_TIME_MAX).min(Instant::now() + TEARDOWN_TIME_MAX);
            }
        }
        Ok(End::Timeout)
    }

    fn read_events(&mut self) {
        while self.events.read_until(b'\n', &mut self.line).is_ok() && self.line.ends_with(b"\n") {
            if let Ok((time_us, event)) = serde_json::from_slice(&self.line) {
                self.timeline.record(time_us, event);
                self.last_event = Instant::now();
            }
            self.line.clear();
        }
    }
}

fn read_evidence(path: Option<&Path>, bytes_max: usize) -> Result<Vec<u8>, Error> {
    let path = path.filter(|path| path.is_file()).ok_or("Playwright could not make one")?;
    let mut data = Vec::new();
    File::open(path)
        .and_then(|file| file.take(bytes_max as u64 + 1).read_to_end(&mut data))
        .map_err(Error::from_source)?;
    if data.len() > bytes_max {
        return Err(format!("it is larger than {} MiB", bytes_max >> 20).into());
    }
    Ok(data)
}
