//! The command `zones`: the matrix of each mesh, and one table of checks and zones, with trouble
//! first.

use std::process::ExitCode;

use probity_api::{Mesh, ZoneCell, ZoneCondition, ZoneTable};
use probity_pages::{confined_advice, zones_sentence};
use probity_proto::text::shell_word;
use probity_proto::zone;

use crate::Outcome;
use crate::args::{Format, ZonesArgs};
use crate::client::api::{Api, encode, print_answer};
use crate::render::cells::{age, cell, duration, optional};
use crate::render::output::{Line, Table, invoked};

/// This many zones fit a terminal. One more column sums up the others.
const NARROW_ZONES_MAX: usize = 6;

pub(crate) async fn show(api: &mut Api, args: ZonesArgs, format: Format) -> Outcome {
    let mut path = format!("/api/v1/zones?page={}&q={}", args.page, encode(&args.words.join(" ")));
    if !args.all_namespaces {
        path += &format!("&namespace={}", encode(&api.namespace));
    }
    print_answer(format, &api.read(&path).await?, |table| lines(table, &args, format))?;
    Ok(ExitCode::SUCCESS)
}

fn lines(table: &ZoneTable, args: &ZonesArgs, format: Format) -> Vec<Line> {
    let plain = |sentence: String| Line::from(sentence.replace('\u{a0}', " "));
    let mut lines = vec![plain(zones_sentence(table))];
    for mesh in &table.meshes {
        lines.push(Line::default());
        lines.extend(matrix(mesh));
    }
    if table.rows.is_empty() {
        return lines;
    }
    let limit = if format == Format::Wide { usize::MAX } else { NARROW_ZONES_MAX };
    let (shown, others) = table.zones.split_at(table.zones.len().min(limit));
    let mut header = vec!["CHECK".to_owned(), "STATUS".to_owned()];
    header.extend(shown.iter().map(|column| zone::shown(&column.name).to_uppercase()));
    if !others.is_empty() {
        header.push(format!("{} MORE (-o wide)", others.len()));
    }
    let has_display_names = table.rows.iter().any(|row| row.display_name.is_some());
    if has_display_names {
        header.push("DISPLAY NAME".to_owned());
    }
    let mut grid = Table::new(&Vec::from_iter(header.iter().map(String::as_str)));
    for row in &table.rows {
        let prefix =
            if args.all_namespaces { format!("{}/", row.namespace) } else { String::new() };
        let mut cells = vec![prefix + &row.name, cell(&row.state)];
        cells.extend(shown.iter().map(|zone| optional(&row.cell(zone).map(|c| words(c, format)))));
        if !others.is_empty() {
            cells.push(optional(&row.others(shown)));
        }
        if has_display_names {
            cells.push(optional(&row.display_name));
        }
        grid.row(cells);
    }
    lines.push(Line::default());
    lines.extend(grid.lines());
    let ZoneTable { page, pages, .. } = table;
    if *pages > 1 {
        lines.push(format!("Page {page} of {pages}: use --page, or filter by words.").into());
    }
    lines.extend(confined_advice(table).map(plain));
    lines
}

fn matrix(mesh: &Mesh) -> Vec<Line> {
    let Mesh { namespace, probe, zones, .. } = mesh;
    let names = zones.iter().map(|name| zone::shown(name));
    let mut grid = Table::new(&Vec::from_iter(["FROM \\ TO"].into_iter().chain(names)));
    for from in zones {
        let cells = zones.iter().map(|to| match mesh.link(from, to) {
            Some(link) => {
                let loss = link.loss().map(|loss| format!("  {loss}")).unwrap_or_default();
                link.headline() + &loss
            }
            None if from == to => "-".to_owned(),
            None => Mesh::NO_LINK.to_owned(),
        });
        grid.row([zone::shown(from).to_owned()].into_iter().chain(cells));
    }
    let mut lines = grid.lines();
    let example = mesh.links.iter().min_by(|a, b| {
        (a.never_worked, &a.state, b.packets.lost()).cmp(&(
            b.never_worked,
            &b.state,
            a.packets.lost(),
        ))
    });
    let target = shell_word(example.map_or("", |link| &link.target));
    lines.push(Line::from(format!(
        "Median round trip and loss of the last {}. One link: {} history {probe} -n {namespace} \
         --target {target}",
        age(mesh.since),
        invoked()
    )));
    lines
}

fn words(own: &ZoneCell, format: Format) -> String {
    let state = match (&own.condition, own.failing_since, own.duration_seconds) {
        (ZoneCondition::Up, _, Some(seconds)) => duration(seconds),
        (ZoneCondition::Down, since, _) => format!("DOWN {}", age(since)),
        (condition, Some(_), _) => format!("{condition}, was DOWN"),
        (condition, None, _) => cell(condition),
    };
    match &own.reason {
        Some(reason) if format == Format::Wide => format!("{state} ({reason})"),
        Some(_) | None => state,
    }
}
