//! The page about alerting: maintenance windows, silences, routes and receivers.

use std::collections::BTreeSet;

use maud::{Html, html};
use probity_api::{List, Maintenance, MaintenancePhase, Metadata, Object, ReceiverReach, Silence};
use probity_proto::v1::RouteSpec;

use super::routes;
use crate::ui::controls::{object_button, removal_button};
use crate::ui::fields::result_area;
use crate::ui::marks::{Mark, mark};
use crate::ui::shell::{Head, Section, Site, Tone, document};
use crate::ui::table::{Columns, contains_words, filter};
use crate::ui::times::{ago, moment};
use crate::ui::words::{count, names, optional, text};

const MAINTENANCES: Columns = Columns("of-holds", &["Scope", "Time", "Reason", "Action"]);
const SILENCES: Columns = Columns("of-holds", &["Matchers", "Time", "Reason", "Action"]);
const RECEIVERS: Columns =
    Columns("of-holds", &["Receiver", "Latest notification", "Status", "Action"]);

/// What the page shows.
#[derive(Debug, Clone, Default)]
pub struct Alerting {
    /// The words of the filter.
    pub words: String,
    /// All maintenances. The page leaves out those that are over.
    pub maintenances: List<Maintenance>,
    /// The silences in force.
    pub silences: List<Silence>,
    /// The routes, each with its namespace and name.
    pub routes: Vec<(Metadata, RouteSpec)>,
    /// The receivers, each with its namespace and origin.
    pub receivers: Vec<(Metadata, ReceiverReach)>,
    /// The namespace and the name of each receiver that has left the files of `up`.
    pub lost: BTreeSet<[String; 2]>,
}

/// Builds the page.
pub fn alerting(site: &Site, view: &Alerting) -> String {
    let matches = |of: &Metadata, more: String| {
        contains_words(&[&of.namespace, &of.name, &more], &view.words)
    };
    let mut maintenances: Vec<_> = view.maintenances.items.iter().collect();
    maintenances
        .retain(|m| m.status.phase != MaintenancePhase::Over && matches(&m.metadata, covered(m)));
    maintenances.sort_by_key(|m| m.status.start);
    let silences: Vec<_> =
        view.silences.items.iter().filter(|s| matches(&s.metadata, silenced(&s.status))).collect();
    let mut receivers: Vec<_> = view.receivers.iter().collect();
    receivers.retain(|(of, _)| matches(of, String::new()));
    receivers.sort_by_key(|(_, receiver)| receiver.last_error.is_none());
    let mut routes: Vec<_> = view.routes.iter().collect();
    routes.retain(|(of, route)| matches(of, routes::search_text(route)));
    let found = maintenances.len() + silences.len() + routes.len() + receivers.len();
    let main = html! {
        (result_area("result"))
        (filter("this page", &view.words, found))
        (MAINTENANCES.section("Maintenance windows", &maintenances, |m| maintenance(site, m)))
        (SILENCES.section("Silences", &silences, |one| silence(site, one)))
        (routes::COLUMNS.section("Routes", &routes, |(of, route)| routes::row(of, route)))
        (RECEIVERS.section("Receivers", &receivers, |(of, one)| receiver(site, view, of, one)))
    };
    document(site, &head(site, view), &main)
}

fn head(site: &Site, view: &Alerting) -> Head {
    let running =
        view.maintenances.items.iter().filter(|m| m.status.phase == MaintenancePhase::Running);
    let holds = match (running.count() as u64, view.silences.items.len() as u64) {
        (0, 0) => "No maintenance window or silence is active.".to_owned(),
        (work, 0) => format!("Active: {}.", count(work, "maintenance window")),
        (0, silences) => format!("Active: {}.", count(silences, "silence")),
        (work, silences) => {
            format!(
                "Active: {} and {}.",
                count(work, "maintenance window"),
                count(silences, "silence")
            )
        }
    };
    let failing = view.receivers.iter().filter(|(_, receiver)| receiver.last_error.is_some());
    let failing: Vec<_> = failing.map(|(_, receiver)| receiver.name.as_str()).collect();
    let (tone, sentence, more) = if view.receivers.is_empty() {
        (Tone::Finding, "There is no receiver, so no alert is delivered.".to_owned(), holds)
    } else if failing.is_empty() {
        (Tone::Fine, "Alerting".to_owned(), holds)
    } else {
        (Tone::Finding, format!("Notifications to {} fail.", names(failing)), holds)
    };
    let mut head = Head::new(Section::Alerting, tone, "alerting", sentence);
    head.more = html! { (more) };
    if !site.may.edit.is_empty() {
        head.actions = html! {
            p.act {
                a.btn href="/alerting/receiver" { "Add a receiver" }
                a.btn href="/alerting/maintenance" { "Schedule maintenance" }
            }
        };
    }
    head
}

/// The names and labels that a maintenance selects.
fn covered(maintenance: &Object<Maintenance>) -> String {
    let Some(spec) = &maintenance.spec else { return String::new() };
    let names = spec["selector"]["names"].as_array().into_iter().flatten().map(ToString::to_string);
    let labels = spec["selector"]["matchLabels"].as_object().into_iter().flatten();
    let all: Vec<_> = names.chain(labels.map(|(key, value)| format!("{key}={value}"))).collect();
    let words = all.join(", ").replace('"', "");
    if words == "*" { "Everything".to_owned() } else { words }
}

fn silenced(silence: &Silence) -> String {
    let labels: Vec<_> =
        silence.r#match.iter().map(|(key, value)| format!("{key}={value}")).collect();
    labels.join(", ")
}

fn button_cell(site: &Site, path: &str, namespace: &str, name: &str, words: &str) -> Html {
    html! {
        td.top {
            @if site.may.publish.contains(namespace) {
                div.buttons { (object_button(path, namespace, name, words)) }
            }
        }
    }
}

fn maintenance(site: &Site, one: &Object<Maintenance>) -> Html {
    let Metadata { namespace, name, created_by, .. } = &one.metadata;
    let field = |key: &str| one.spec.as_ref().and_then(|spec| spec[key].as_str());
    let end = if field("probing") == Some("pause") { "Resume" } else { "End" };
    let is_running = one.status.phase == MaintenancePhase::Running;
    html! {
        tr {
            td { (text(&covered(one))) " " small { (text(namespace)) "/" (text(name)) } }
            td.wide {
                @if field("probing") == Some("pause") { "paused " }
                @if let Some((start, end)) = one.status.start.zip(one.status.end) {
                    @if !is_running { "from " (moment(start, site.now())) " " }
                    "until " (moment(end, site.now()))
                }
            }
            td.wide {
                (optional(&field("reason")))
                @if let Some(person) = created_by { " " small { "by " (text(person)) } }
            }
            @if is_running {
                (button_cell(site, "/api/v1/maintenance-ends", namespace, name, end))
            } @else if one.metadata.from_browser && site.may.edit.contains(namespace) {
                @let ask = format!("Delete the maintenance window {name}?");
                td.top { div.buttons {
                    (removal_button("/api/v1/maintenance-cancellations", namespace, name, &ask))
                } }
            } @else { td {} }
        }
    }
}

fn silence(site: &Site, Object { metadata, status, .. }: &Object<Silence>) -> Html {
    let Metadata { namespace, name, .. } = metadata;
    html! {
        tr {
            td { (text(&silenced(status))) " " small { (text(namespace)) "/" (text(name)) } }
            td.wide { "until " (moment(status.until, site.now())) }
            td.wide { (optional(&status.reason)) " " small { "by " (text(&status.by)) } }
            (button_cell(site, "/api/v1/silence-ends", namespace, name, "End"))
        }
    }
}

fn receiver(site: &Site, view: &Alerting, of: &Metadata, receiver: &ReceiverReach) -> Html {
    let Metadata { namespace, name, .. } = of;
    let is_lost = view.lost.contains(&[namespace.clone(), name.clone()]);
    let (state, answer) = match (&receiver.last_error, receiver.last_attempt_at) {
        (Some(error), _) => (Mark::Down, error.as_str()),
        (None, Some(_)) => (Mark::Up, "delivered"),
        (None, None) => (Mark::Unknown, "not tested"),
    };
    html! {
        tr {
            td { (mark(state)) (text(&receiver.name)) " " small { (text(namespace)) } }
            td.wide { @if let Some(at) = receiver.last_attempt_at { (ago(at, site.now())) } }
            td.wide {
                (text(answer))
                @if is_lost { " " small { "It is in no file now, and works until deleted." } }
            }
            td.top { div.buttons {
                @if site.may.publish.contains(namespace) {
                    (object_button("/api/v1/receiver-tests", namespace, name, "Test"))
                }
                @if (of.from_browser || is_lost) && site.may.edit.contains(namespace) {
                    @let ask = format!("Delete {name} and its route? It gets no more alerts.");
                    (removal_button("/api/v1/receiver-removals", namespace, name, &ask))
                }
            } }
        }
    }
}
