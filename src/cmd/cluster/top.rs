//! The command `top`: shows the overview page of the web UI in a terminal. It reads the same data,
//! and gets the same wording from [`probity_pages::digest`].

use std::process::ExitCode;
use std::time::Duration;

use probity_api::{self as wire, Answer, ProbeGroup, TroubledProbe};
use probity_pages::{Digest, Group, Overview, Site, Tone, digest};

use crate::args::Format;
use crate::client::api::{Api, encode, parse};
use crate::render::output::{Line, OUTPUT_CLOSED, Table, print_lines, print_result};
use crate::render::screen::Screen;
use crate::{Fail, Outcome, exit};

const PERIOD: Duration = Duration::from_secs(2);
/// If the cluster does not answer for this long, `top` marks the data on the screen as not live.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// `probity top` fetches the details of each target only if a probe has at most this many targets.
const TARGETS_IN_DETAIL: usize = 50;

/// Redraws the overview until the user ends it. Without a terminal, it prints the overview once.
pub(crate) async fn top(api: &mut Api, mut words: Vec<String>, format: Format) -> Outcome {
    if api.namespace_given {
        words.push(format!("{}/", api.namespace));
    }
    let words = words.join(" ");
    if matches!(format, Format::Json | Format::Yaml) {
        print_result(format, &api.read(&path(&words)).await?, Vec::<Line>::new);
        return Ok(ExitCode::SUCCESS);
    }
    let first = read(api, &words).await?;
    let Some(mut screen) = Screen::whole() else {
        print_lines(&first);
        return Ok(ExitCode::SUCCESS);
    };
    screen.show(first);
    while !OUTPUT_CLOSED.is_cancelled() {
        tokio::time::sleep(PERIOD).await;
        let mut reading = std::pin::pin!(read(api, &words));
        let result = match tokio::time::timeout(SILENCE_MAX, &mut reading).await {
            Ok(result) => result,
            Err(_) => {
                screen.show_stale("no leader responds");
                reading.await
            }
        };
        match result {
            Ok(lines) => screen.show(lines),
            Err(fail) if fail.code == exit::UNREACHABLE => screen.show_stale(&fail.message),
            Err(fail) => return Err(fail),
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn path(words: &str) -> String {
    format!("/api/v1/overview?q={}", encode(words))
}

async fn read(api: &mut Api, words: &str) -> Result<Vec<Line>, Fail> {
    let wall: wire::Overview = parse(&api.page(&path(words)).await?)?;
    let mut view = Overview {
        total: wall.total,
        affected_more: wall.troubled_more,
        alerts: parse(&api.page("/api/v1/alerts?limit=1000").await?)?,
        slos: parse(&api.page("/api/v1/slos?limit=1000").await?)?,
        changes: parse(&api.page("/api/v1/annotations?limit=5").await?)?,
        incidents: parse(&api.page("/api/v1/incidents?limit=50").await?)?,
        ..Overview::default()
    };
    words.clone_into(&mut view.search.words);
    for TroubledProbe { namespace, name, checks } in &wall.troubled {
        let checks = *checks <= TARGETS_IN_DETAIL;
        let path = format!("/api/v1/probes/{namespace}/{name}?checks={checks}&limit=1");
        match api.page(&path).await {
            Ok(probe) => view.affected.push(parse(&probe)?),
            Err(fail) if fail.code == exit::UNREACHABLE => return Err(fail),
            // The probe was deleted meanwhile.
            Err(_) => {}
        }
    }
    view.table.counts = wall.states.iter().map(|(word, n)| (word.as_str().into(), *n)).collect();
    for ProbeGroup { name, count, first } in wall.groups {
        view.groups.insert(name, Group { count, first, ..Group::default() });
    }
    let Answer { as_of, body: status } = parse(&api.page("/api/v1/status").await?)?;
    let site = Site { status, as_of, zone: jiff::tz::TimeZone::system().into(), ..Site::default() };
    Ok(lines(digest(&site, &view)))
}

fn lines(digest: Digest) -> Vec<Line> {
    let colour = match digest.tone {
        Tone::Fine => "1",
        Tone::Finding => "1;33",
        Tone::Taken => "1;31",
        Tone::Alarm => "1;97;41",
    };
    let plain = |text: String| text.replace('\u{a0}', " ");
    let head = Line::from(plain(digest.sentence)).coloured(colour);
    let mut lines = vec![head, plain(digest.facts).into()];
    for (header, rows) in digest.tables.into_iter().filter(|(_, rows)| !rows.is_empty()) {
        let mut table = Table::new(header);
        for row in rows {
            table.row(row.into_iter().map(plain));
        }
        lines.push(Line::default());
        lines.extend(table.lines());
    }
    lines
}
