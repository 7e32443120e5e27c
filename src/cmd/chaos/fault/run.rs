//! The command `fault run`. It injects a fault, renews the lease and shows the effect. It undoes
//! the fault when the time is up or a signal arrives.
//!
//! The main thread injects, renews and undoes the fault. A fault can run in a child process, and
//! the kernel kills that child as soon as its parent thread exits. So a short-lived thread would
//! end the fault early. Other threads only wait for signals, and make the connections for
//! `--watch`.

use std::process::ExitCode;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

use probity_host_faults::{EffectSeen, Observation, Plan, Running, Status};
use probity_proto::v1::UndoClass;
use probity_scenario::host::Container;
use serde_json::{Value, json};
use tokio::signal::unix::{SignalKind, signal};

use super::planning::{Place, plan_json, plan_lines};
use super::watch::Attempt;
use crate::args::{FaultRunArgs, Format};
use crate::render::cells::seconds;
use crate::render::output::{OUTPUT_CLOSED, print_json, print_lines, print_out, print_yaml};
use crate::{Fail, Outcome, exit};

/// How often the command renews the lease, and connects to the target of `--watch`.
const RENEWAL: Duration = Duration::from_secs(1);
/// How often the command prints a line about the fault's effect.
const LINE: Duration = Duration::from_secs(5);

enum Event {
    /// A signal has arrived. The text is printed as the reason why the fault ended.
    Signal(&'static str),
    Watched(Attempt),
}

/// Why the fault ended.
struct Ending {
    word: &'static str,
    /// The reason, if the fault stopped unexpectedly before its planned end. The command must show
    /// this reason to the user.
    lost: Option<String>,
}

/// The latency measurements taken before, during and after a fault. The flag `--watch` names the
/// host to measure.
#[derive(Default)]
struct Observed {
    before: Option<Attempt>,
    during: Option<Attempt>,
    after: Option<Attempt>,
}

/// Prints human-readable lines. Prints nothing if the output format is JSON or YAML.
#[derive(Clone, Copy)]
struct Printer(Format);

impl Printer {
    fn line(self, text: String) {
        if matches!(self.0, Format::Table | Format::Wide) {
            print_out!("{text}");
        }
    }
}

fn wait_for_signals(events: &Sender<Event>) {
    let signals = [
        (SignalKind::interrupt(), "^C"),
        (SignalKind::terminate(), "stopped"),
        (SignalKind::hangup(), "hangup"),
    ];
    for (kind, word) in signals {
        let events = events.clone();
        let Ok(mut signal) = signal(kind) else { continue };
        tokio::spawn(async move {
            while signal.recv().await.is_some() {
                let _ = events.send(Event::Signal(word));
            }
        });
    }
}

/// Starts a thread that connects to `target`, or pings it, once a second. The thread sends each
/// result to `events`, until that channel is closed.
fn watch(target: String, container: Option<Container>, events: Sender<Event>) {
    std::thread::spawn(move || {
        while events.send(Event::Watched(Attempt::make(&target, container.as_ref()))).is_ok() {
            std::thread::sleep(RENEWAL);
        }
    });
}

pub(super) fn run(plan: &Plan, place: &Place, args: &FaultRunArgs, format: Format) -> Outcome {
    let printer = Printer(format);
    plan_lines(plan).into_iter().for_each(|line| {
        if matches!(format, Format::Table | Format::Wide) {
            print_lines(&[line]);
        }
    });
    let container = plan.container.as_ref();
    let mut observed = Observed::default();
    if let Some(target) = &args.watch {
        let before = Attempt::make(target, container);
        printer.line(format!("before    {}", before.text()));
        observed.before = Some(before);
    }
    let (events, inbox) = channel();
    wait_for_signals(&events);
    let begin = Instant::now();
    let mut running = place
        .inject(plan, &args.records.directory)
        .map_err(|error| Fail::no(format!("cannot inject {}: {error}", plan.kind)))?;
    let injected = format!("{:<9} injected  {}", since(begin), running.id());
    printer.line(injected);
    if let Some(target) = &args.watch {
        watch(target.clone(), container.cloned(), events);
    }
    let ending = hold(running.as_mut(), plan, &inbox, begin, &mut observed, printer);
    let undo_begin = Instant::now();
    let id = running.id().to_owned();
    running.end().map_err(|error| {
        Fail::no(format!("cannot undo {id}: {error}\n  try: sudo probity fault undo {id}"))
    })?;
    let observation = running.observation();
    let took = seconds(undo_begin.elapsed().as_secs_f64());
    observed.after = args.watch.as_deref().map(|target| Attempt::make(target, container));
    let after = observed.after.as_ref().map(|a| format!(", {}", a.text())).unwrap_or_default();
    let word = ending.word;
    let result = if plan.undo() == UndoClass::Permanent {
        "its effect is permanent".to_owned()
    } else {
        format!("undone after {took}, verified: nothing is left behind")
    };
    printer.line(format!("{word:<9} {result}{after}"));
    let effect = observation.as_ref().map_or(EffectSeen::NothingMatched, |seen| seen.effect());
    let text = observation.as_ref().map(|seen| format!(": {seen}")).unwrap_or_default();
    printer.line(format!("effect    {}{text}", effect.word()));
    let result = result_json(plan, observation, effect, &observed, &ending);
    match format {
        Format::Json => print_json(&result),
        Format::Yaml => print_yaml(&result),
        Format::Table | Format::Wide => {}
    }
    if let Some(reason) = ending.lost {
        return Err(Fail::no(format!("the fault ended too early: {reason}")));
    }
    Ok(if effect == EffectSeen::Seen { ExitCode::SUCCESS } else { ExitCode::from(exit::NO) })
}

fn since(begin: Instant) -> String {
    format!(" +{:.1} s", begin.elapsed().as_secs_f64())
}

/// Renews the lease until the fault ends.
fn hold(
    running: &mut dyn Running,
    plan: &Plan,
    events: &Receiver<Event>,
    begin: Instant,
    observed: &mut Observed,
    printer: Printer,
) -> Ending {
    // The fault's duration does not include the time that the injection took.
    let end = Instant::now() + Duration::from_micros(plan.length_us);
    let (mut renew_at, mut line_at) = (begin, begin + LINE);
    loop {
        let now = Instant::now();
        if now >= end {
            return Ending { word: "end", lost: None };
        }
        if OUTPUT_CLOSED.is_cancelled() {
            // The output is closed, so the user can no longer see the effect of the fault.
            return Ending { word: "closed", lost: None };
        }
        if now >= renew_at {
            renew_at = now + RENEWAL;
            match running.renew() {
                Status::Active => {}
                Status::Undone => return Ending { word: "end", lost: None },
                Status::Lost(reason) => return Ending { word: "lost", lost: Some(reason) },
            }
        }
        if now >= line_at {
            line_at += LINE;
            let connect = observed.during.as_ref().map(Attempt::text).unwrap_or_default();
            let seen = running.observation().map(|seen| seen.to_string()).unwrap_or_default();
            printer.line(format!("{:<9} {seen}  {connect}", since(begin)).trim_end().to_owned());
        }
        let next = renew_at.min(line_at).min(end);
        match events.recv_timeout(next.saturating_duration_since(Instant::now())) {
            Ok(Event::Signal(word)) => return Ending { word, lost: None },
            Ok(Event::Watched(attempt)) => {
                if observed.during.is_none() {
                    printer.line(format!("{:<9} {}", since(begin), attempt.text()));
                }
                observed.during = Some(attempt);
            }
            Err(RecvTimeoutError::Timeout) => {}
            // All senders are gone: no signal handler is running, and `--watch` is not set.
            Err(RecvTimeoutError::Disconnected) => {
                std::thread::sleep(next.saturating_duration_since(Instant::now()));
            }
        }
    }
}

fn result_json(
    plan: &Plan,
    observation: Option<Observation>,
    effect: EffectSeen,
    observed: &Observed,
    ending: &Ending,
) -> Value {
    let connect = |attempt: &Option<Attempt>| attempt.as_ref().map(Attempt::json);
    let mut result = plan_json(plan);
    result["effect"] = json!(effect.word());
    result["observed"] = json!(observation);
    result["connect"] = json!({
        "before": connect(&observed.before),
        "during": connect(&observed.during),
        "after": connect(&observed.after),
    });
    result["undone"] = json!(plan.undo() != UndoClass::Permanent);
    result["endedEarly"] = json!(ending.lost);
    result
}
