//! Keeps a command's output up to date. A coordinator sends a new result whenever the data changes.
//! On a terminal, the output is redrawn in place. Elsewhere, only the changed lines are printed.

use std::collections::BTreeSet;
use std::process::ExitCode;

use serde_json::Value;

use crate::args::Format;
use crate::client::api::{Api, WATCH_AGAIN, Watch};
use crate::render::output::{Line, OUTPUT_CLOSED, print_lines};
use crate::render::screen::Screen;
use crate::{Fail, Outcome, exit};

pub(super) async fn watch(
    api: &mut Api,
    path: &str,
    format: Format,
    lines: impl Fn(&Value) -> Result<Vec<Line>, Fail>,
) -> Outcome {
    // JSON is one long line, which a screen would cut.
    let mut screen = Screen::below_prompt().filter(|_| format != Format::Json);
    let mut seen = BTreeSet::new();
    let mut stream = api.watch(path).await?;
    loop {
        let Some(value) = stream.next().await else {
            // The stream ends at a failover. The client finds another coordinator, or returns an
            // error if the user has lost the permission to watch.
            stream = match &mut screen {
                Some(screen) => watch_again(api, path, screen).await?,
                None => api.watch_on(path).await?,
            };
            continue;
        };
        let now = lines(&value)?;
        if let Some(screen) = &mut screen {
            screen.show(now);
        } else {
            let fresh: Vec<Line> =
                now.iter().filter(|line| !seen.contains(*line)).cloned().collect();
            print_lines(&fresh);
            seen = now.into_iter().collect();
        }
        if OUTPUT_CLOSED.is_cancelled() {
            return Ok(ExitCode::SUCCESS);
        }
    }
}

/// Restarts the watch as soon as a leader answers. Meanwhile, the screen marks its table as stale.
async fn watch_again(api: &mut Api, path: &str, screen: &mut Screen) -> Result<Watch, Fail> {
    screen.confirm();
    screen.show_stale("no leader responds");
    loop {
        match api.watch(path).await {
            Err(fail) if fail.code == exit::UNREACHABLE => tokio::time::sleep(WATCH_AGAIN).await,
            watch => return watch,
        }
    }
}
