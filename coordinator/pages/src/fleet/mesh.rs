//! The matrix of a mesh, and the button that creates one.

use maud::{Html, html};
use probity_api::{HealthState, Mesh, MeshLink};
use probity_proto::{mesh, zone};

use crate::ui::fields::result_area;
use crate::ui::shell::{Site, probe_path, target_path};
use crate::ui::times::{Now, moment};
use crate::ui::words::{count, text};

/// Says what is wrong with the links of the meshes. `None` if they all work.
pub(super) fn describe_trouble(meshes: &[Mesh]) -> Option<String> {
    let links = || meshes.iter().flat_map(|mesh| &mesh.links).filter(|link| !link.never_worked);
    let worst = links().min_by(|a, b| a.state.cmp(&b.state))?;
    let affected = links().filter(|link| link.state == worst.state).count();
    let part = format!("{affected} of {}", count(links().count() as u64, "link"));
    match (&worst.state, affected) {
        (HealthState::Down, 1) => Some(format!("{part} is down.")),
        (HealthState::Down, _) => Some(format!("{part} are down.")),
        // One alert stands for several links, and only its own link has this status.
        (HealthState::Degraded, _) => {
            let (from, to) = (zone::shown(&worst.from), zone::shown(&worst.to));
            Some(format!("At least the link from {from} to {to} is degraded."))
        }
        (HealthState::NoData, 1) => Some(format!("{part} lacks results.")),
        (HealthState::NoData, _) => Some(format!("{part} lack results.")),
        (
            HealthState::Maintenance
            | HealthState::Recovering
            | HealthState::Pending
            | HealthState::Up
            | HealthState::Paused
            | HealthState::Other(_),
            _,
        ) => None,
    }
}

pub(super) fn matrix(mesh: &Mesh, now: Now<'_>) -> Html {
    html! {
        section {
            h2 {
                a href=(probe_path(&mesh.namespace, &mesh.probe)) { (text(&mesh.probe)) }
                " " small { "median round trip and loss since " (moment(mesh.since, now)) }
            }
            div.by-zone.mesh role="region" aria-label="Links between zones" tabindex="0" {
                table {
                    thead { tr {
                        th scope="col" { "From \\ to" }
                        @for to in &mesh.zones { th scope="col" { (text(zone::shown(to))) } }
                    } }
                    tbody { @for from in &mesh.zones { tr {
                        td { (text(zone::shown(from))) }
                        @for to in &mesh.zones { td {
                            @match mesh.link(from, to) {
                                Some(link) => (cell(mesh, link)),
                                None => (if from == to { "–" } else { Mesh::NO_LINK }),
                            }
                        } }
                    } } }
                }
            }
        }
    }
}

fn cell(mesh: &Mesh, link: &MeshLink) -> Html {
    let is_down = link.state == HealthState::Down;
    // Most links lose a packet now and then.
    let is_lossy = link.packets.loss().is_some_and(|loss| loss >= 0.01);
    html! {
        a href=(target_path(&mesh.namespace, &mesh.probe, &link.target)) {
            @if is_down { b.bad-t { i.s.down {} (link.headline()) } } @else { (link.headline()) }
            @if let Some(loss) = link.loss() { small.warn-t[is_lossy] { (loss) } }
        }
    }
}

/// Offers a mesh to a user who may create one.
pub(super) fn offer(site: &Site) -> Html {
    let own = site.may.edit.0.as_ref().filter(|all| !all.contains("default"));
    let Some(namespace) = own.map_or(Some("default"), |all| all.first().map(String::as_str)) else {
        return html! {};
    };
    html! {
        form #mesh data-post="/api/v1/probe-edits" data-result="result" method="post" {
            input type="hidden" name="namespace" value=(namespace);
            input type="hidden" name="definition" value=(mesh::definition(mesh::USUAL_NAME));
            p.act { button.btn { "Add a mesh" } }
            p.note { "Each zone then pings each other zone. A lossy or cut link raises a ticket." }
        }
        (result_area("result"))
    }
}
