//! Follows a running game day: prints its timeline, survives a change of the leader, and turns
//! Ctrl-C and SIGTERM into an abort.

use std::task::Poll;
use std::time::Duration;

use probity_api::{GameDay, GameDayPhase, Object};
use probity_rpc::v1::AbortGameDayRequest;
use serde_json::Value;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::args::Output;
use crate::client::api::{Api, Watch, parse, request_id};
use crate::client::kind::Kind;
use crate::render::gameday::terminal::progress_lines;
use crate::render::output::{Line, print_err, print_error, print_lines};
use crate::{Fail, exit};

/// How long the CLI tries to reach a leader while it shows the progress of a game day. Without a
/// coordinator, faults end after 20 s. This time-out is longer, so the faults end before the CLI
/// gives up.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(30);

/// The signals that abort a game day, each with the reason for the report. A signal between two
/// waits is not lost.
pub(super) struct Interrupts(Vec<(Signal, &'static str)>);

impl Interrupts {
    pub(super) fn listen() -> Result<Interrupts, Fail> {
        Interrupts(Vec::new())
            .and(SignalKind::interrupt(), "interrupted by the operator")?
            .and(SignalKind::terminate(), "its command got SIGTERM")
    }

    /// For a command without which the fault would stay.
    pub(super) fn with_hangup() -> Result<Interrupts, Fail> {
        Interrupts::listen()?.and(SignalKind::hangup(), "its terminal was closed")
    }

    fn and(mut self, kind: SignalKind, reason: &'static str) -> Result<Interrupts, Fail> {
        let signal = signal(kind).map_err(|e| Fail::no(format!("cannot wait for signals: {e}")))?;
        self.0.push((signal, reason));
        Ok(self)
    }

    pub(super) async fn next(&mut self) -> &'static str {
        std::future::poll_fn(|context| {
            let mut all = self.0.iter_mut().map(|(s, why)| s.poll_recv(context).map(|_| *why));
            all.find(Poll::is_ready).unwrap_or(Poll::Pending)
        })
        .await
    }
}

/// Prints lines for the person who waits. They stay out of a document.
pub(super) fn print_progress(output: Output, lines: Vec<Line>) {
    match output {
        Output::Table | Output::Wide | Output::Csv | Output::Name => print_lines(&lines),
        Output::Yaml | Output::Junit | Output::Markdown => lines.into_iter().for_each(print_error),
        Output::Json => {}
    }
}

/// Prints the timeline as it grows, until the game day has ended. A signal aborts the game day and
/// waits for its end. Returns the last answer.
pub(super) async fn follow(
    api: &mut Api,
    name: &str,
    output: Output,
    mut interrupts: Interrupts,
) -> Result<Value, Fail> {
    let path = api.item_path(Kind::GameDay, name);
    let mut printed = 0;
    let mut aborted = false;
    let mut stream = watch(api, &path, name).await?;
    loop {
        let reading = tokio::select! {
            reading = stream.next() => reading,
            reason = interrupts.next() => {
                if aborted {
                    return Err(Fail::new(exit::ABORTED, format!("{name} is being aborted by the \
                        cluster; `probity gameday report {name}` shows its undo")));
                }
                aborted = true;
                print_err!("aborting {name}: waiting for the verified undo and any checks");
                if let Err(fail) = send_abort(api, name, reason.to_owned()).await {
                    let day = api.get::<Object<GameDay>>(&path).await;
                    if !day.is_ok_and(|day| day.status.phase == GameDayPhase::Ended) {
                        return Err(not_aborted(name, &fail));
                    }
                }
                continue;
            }
        };
        let Some(value) = reading else {
            // The game day continues during a failover, so the command tries again.
            tokio::time::sleep(Duration::from_millis(200)).await;
            stream = tokio::select! {
                stream = watch(api, &path, name) => stream?,
                _ = interrupts.next() => {
                    let fail = Fail::new(exit::UNREACHABLE, "no coordinator responds".to_owned());
                    return Err(not_aborted(name, &fail));
                }
            };
            continue;
        };
        let day = parse::<Object<GameDay>>(&value).map_err(|f| not_followed(name, &f))?.status;
        let new: Vec<Line> = progress_lines(&day).into_iter().skip(printed).collect();
        printed += new.len();
        print_progress(output, new);
        if day.phase == GameDayPhase::Ended {
            return Ok(value);
        }
    }
}

/// Watches a game day. If this fails, the error tells the user that the game day continues.
async fn watch(api: &mut Api, path: &str, name: &str) -> Result<Watch, Fail> {
    api.watch_within(path, Some(RECONNECT_TIMEOUT)).await.map_err(|f| not_followed(name, &f))
}

fn not_followed(name: &str, fail: &Fail) -> Fail {
    let text = format!(
        "{}; this command no longer follows {name}, but the game day continues: `probity gameday \
         report {name}` shows it",
        fail.message
    );
    Fail::new(fail.code, text)
}

fn not_aborted(name: &str, fail: &Fail) -> Fail {
    let text = format!(
        "{}; {name} is not aborted: try `probity gameday abort {name}` later",
        fail.message
    );
    Fail::new(fail.code, text)
}

pub(super) async fn send_abort(api: &mut Api, name: &str, reason: String) -> Result<(), Fail> {
    let request = AbortGameDayRequest {
        request_id: request_id(),
        namespace: api.namespace.clone(),
        name: name.to_owned(),
        reason,
    };
    api.call(async |mut c| c.abort_game_day(request.clone()).await).await.map(|_| ())
}
