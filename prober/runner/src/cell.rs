//! A cell carries out one run at a time, and removes its processes and files afterwards.
//!
//! Where the host allows it, the cell is the first process of its own namespaces. The kernel then
//! ends the run if the cell is killed. Elsewhere the cell's parent, the guard, does that. Both have
//! the runner's control socket as standard input, and end when it closes.

use std::fs;
use std::io::{self, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{ExitCode, Stdio};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::resource::{Resource, setrlimit};
use probity_error::{Context, Error};

use crate::config::Isolation;
use crate::helper::{self, CellPlan, Role};
use crate::job::{Job, Task};
use crate::messages::{CommandReport, End, Miss, Report};
use crate::process::{self, Process, Run};
use crate::{folder, hindrance, journey, system, wire};

const WRITE_TIME_MAX: Duration = Duration::from_secs(10);
/// How long a guard lets its cell end by itself.
const END_MS_MAX: u16 = 1000;

/// If a runner has started this process as a helper, does that work and returns the exit code.
/// Call this before any thread starts.
pub fn run_if_helper() -> Option<ExitCode> {
    let mut arguments = std::env::args_os().skip(1);
    if arguments.next()? != helper::ARGUMENT {
        return None;
    }
    let result = match serde_json::from_str(arguments.next()?.to_str()?).ok()? {
        Role::Janitor(path) => folder::remove_when_unused(&path),
        Role::Guard(plan) => play(guard, &plan),
        Role::Cell(plan) => play(serve, &plan),
    };
    Some(if result.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Does what a guard and a cell have in common. `role` returns an error only if the cell cannot
/// start, which the runner is then told.
fn play(role: fn(&CellPlan, &UnixStream) -> io::Result<()>, plan: &CellPlan) -> io::Result<()> {
    let mut control = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    let _lock = folder::hold(&plan.runner_folder)?;
    system::supervise_descendants()?;
    if plan.isolation != Isolation::None {
        system::forbid_new_privileges()?;
    }
    let result = role(plan, &control);
    process::end_descendants();
    folder::remove(&plan.folder())?;
    match result {
        Ok(()) => Ok(()),
        Err(error) => control.write_all(&wire::json_frame(&Err::<(), _>(error.to_string()))?),
    }
}

fn guard(plan: &CellPlan, control: &UnixStream) -> io::Result<()> {
    if plan.is_isolated {
        system::enter_namespaces(plan.has_own_network())
            .map_err(|error| io::Error::other(format!("cannot create user namespaces: {error}")))?;
    }
    system::hide_memory();
    let (ended, alive) = io::pipe()?;
    let mut cell =
        Role::Cell(plan.clone()).command()?.stdin(Stdio::inherit()).stdout(alive).spawn()?;
    let mut ends = [ended.as_fd(), control.as_fd()].map(|fd| PollFd::new(fd, PollFlags::POLLHUP));
    // After an error, too, the right thing is to end the cell.
    let _ = poll(&mut ends, PollTimeout::NONE);
    let _ = poll(&mut ends[..1], END_MS_MAX);
    let _ = cell.kill();
    let _ = cell.wait();
    Ok(())
}

fn serve(plan: &CellPlan, mut control: &UnixStream) -> io::Result<()> {
    if plan.is_isolated {
        system::seal(&plan.runner_folder, plan.files_bytes_max, plan.socket.as_deref())
            .map_err(|error| io::Error::other(format!("cannot mount in a namespace: {error}")))?;
    }
    system::hide_memory();
    // A core dump would contain secrets.
    setrlimit(Resource::RLIMIT_CORE, 0, 0)?;
    control.write_all(&wire::json_frame(&Ok::<(), String>(()))?)?;
    let watch = hindrance::Watch::start(plan);
    while serve_job(plan, &watch, control).is_ok() {}
    Ok(())
}

fn serve_job(
    plan: &CellPlan,
    watch: &hindrance::Watch,
    mut control: &UnixStream,
) -> io::Result<()> {
    let client = UnixStream::from(wire::receive_mark(control)?.ok_or(io::ErrorKind::InvalidData)?);
    let job: Job = wire::read_json_blocking(control)?;
    let run = Run { job: &job, folder: plan.folder().join("run"), client: &client, control };
    let result = carry_out(&run, plan).map(|outcome| watch.review(outcome));
    let is_clean = process::end_descendants() && folder::remove(&run.folder).is_ok();
    // The prober may have left, which does no harm to the cell.
    let _ = result.and_then(|result| send_result(&client, &result));
    if !is_clean {
        return Err(io::Error::other("cannot clean up"));
    }
    control.write_all(&[0])
}

fn carry_out(run: &Run, plan: &CellPlan) -> io::Result<Result<Report, Miss>> {
    let outcome = match &run.job.task {
        Task::Command { program, arguments, is_nagios } => {
            send_start(run.client, None)?;
            create_folder(run).and_then(|()| run_command(run, program, arguments, *is_nagios))
        }
        Task::Journey(journey) => {
            let proxy = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
            proxy.set_nonblocking(true)?;
            let address = proxy.local_addr()?;
            send_start(run.client, Some(proxy))?;
            create_folder(run).and_then(|()| journey::run(run, journey, address, plan))
        }
    };
    Ok(outcome.map_err(|error| Miss::Broken(error.to_string())))
}

fn create_folder(run: &Run) -> Result<(), Error> {
    fs::create_dir_all(&run.folder).context(format_args!("cannot create {}", run.folder.display()))
}

fn send_start(mut client: &UnixStream, proxy: Option<TcpListener>) -> io::Result<()> {
    client.set_nonblocking(false)?;
    client.set_write_timeout(Some(WRITE_TIME_MAX))?;
    wire::send_mark(client, proxy.as_ref().map(AsFd::as_fd))?;
    client.write_all(&wire::json_frame(&Ok::<(), Miss>(()))?)
}

fn send_result(mut client: &UnixStream, result: &Result<Report, Miss>) -> io::Result<()> {
    client.write_all(&wire::json_frame(result)?)?;
    if let Ok(Report::Journey(report)) = result {
        client.write_all(&wire::frame(&report.screenshot))?;
        client.write_all(&wire::frame(&report.trace))?;
    }
    Ok(())
}

fn run_command(
    run: &Run,
    program: &Path,
    arguments: &[String],
    is_nagios: bool,
) -> Result<Report, Error> {
    let start = Instant::now();
    let mut process = Process::start(run, run.command(program).args(arguments))?;
    let end = process.wait_until(start + run.job.timeout);
    let duration_us = start.elapsed().as_micros() as u64;
    let [stdout, stderr] = process.finish();
    let end = end?.unwrap_or(End::Timeout);
    Ok(Report::Command(CommandReport {
        end,
        is_nagios,
        stdout,
        stderr,
        note: String::new(),
        duration_us,
    }))
}
