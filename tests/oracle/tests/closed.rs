//! Verifies that a closed outage reads the same after a month, a storm, a rename and a restore.
//!
//! The first reading follows a history whose statements were verified, so it is the reference.

use probity_proto::times::{DAY_US, MINUTE_US};
use probity_proto::v1::ArchiveKind;
use serde_json::{Value, json};
use tokio::runtime::Runtime;

use crate::claims::Claim;
use crate::cluster::Cluster;
use crate::history::{Act, MONTH, NEW_NAME, NEXT_DAY};
use crate::sentences;
use crate::surfaces::{self, Surface};

/// The state keeps 500 alerts. The surplus of these waves also fills a file of the archive.
const WAVES: usize = 4;
const WAVE_JOBS: usize = 180;

/// What the surfaces say about the first day.
#[derive(Debug, PartialEq)]
struct Reading {
    numbers: Vec<i64>,
    incidents: Vec<Value>,
    uptime: Value,
    /// The times and the counts on the pages of the incidents.
    claims: Vec<Claim>,
}

pub(crate) fn verify(cluster: &mut Cluster<'_>, runtime: &Runtime) {
    wait(cluster, 10 * MINUTE_US);
    let first = read(cluster, runtime);
    assert!(!first.claims.is_empty(), "no incident was read: {first:?}");
    let is_closed = |incident: &Value| incident["state"] == "resolved";
    assert!(first.incidents.iter().all(is_closed), "an incident is open: {first:?}");
    assert!(first.uptime["outageCount"].as_u64() > Some(0), "no outage was read: {first:?}");

    stop(cluster);
    wait(cluster, 31 * DAY_US);
    start(cluster);
    assert_eq!(read(cluster, runtime), first, "a month later");

    for wave in 0..WAVES {
        let jobs = cluster.add_failed_jobs(wave * WAVE_JOBS..(wave + 1) * WAVE_JOBS);
        wait(cluster, 4 * MINUTE_US);
        cluster.delete(&jobs);
        wait(cluster, MINUTE_US);
    }
    assert_in_files(cluster, &first.numbers);
    assert_eq!(read(cluster, runtime), first, "after a storm");

    cluster.act(Act::Rename { probe: 0 });
    wait(cluster, 2 * MINUTE_US);
    assert_eq!(read(cluster, runtime), first, "after a rename");

    stop(cluster);
    cluster.restore();
    start(cluster);
    assert_eq!(read(cluster, runtime), first, "after a restore");
}

fn wait(cluster: &mut Cluster<'_>, length_us: i64) {
    let until_us = cluster.truth.now_us + length_us;
    while cluster.truth.now_us < until_us {
        cluster.step(until_us);
    }
}

fn stop(cluster: &mut Cluster<'_>) {
    for prober in 0..cluster.truth.history.probers.len() {
        cluster.act(Act::StopProber { prober });
    }
    cluster.act(Act::StopCoordinator);
}

fn start(cluster: &mut Cluster<'_>) {
    cluster.act(Act::StartCoordinator);
    for prober in 0..cluster.truth.history.probers.len() {
        cluster.act(Act::StartProber { prober });
    }
    wait(cluster, 5 * MINUTE_US);
}

fn assert_in_files(cluster: &Cluster<'_>, numbers: &[i64]) {
    let mut episodes = cluster.state.episodes.iter();
    let is_kept = episodes.any(|episode| numbers.contains(&episode.number.cast_signed()));
    assert!(!is_kept, "the storm is too small: the incident is still in the state");
    let mut queue = cluster.state.archive_queue.iter();
    let waits = queue.any(|r| r.kind() == ArchiveKind::Incident && numbers.contains(&r.order));
    assert!(!waits, "the storm is too small: the incident still waits for its file");
}

fn read(cluster: &mut Cluster<'_>, runtime: &Runtime) -> Reading {
    cluster.tick();
    let (history, config) = (cluster.truth.history, cluster.present_config());
    let fetch = |paths: Vec<(Surface, String)>| {
        surfaces::fetch_all((runtime, &config), cluster.state.clone(), &paths)
    };
    let lists = fetch(vec![
        (Surface::Api, format!("/api/v1/incidents?until={NEXT_DAY}")),
        (Surface::Api, format!("/api/v1/uptime?month={MONTH}")),
    ]);
    let [incidents, uptime] = [0, 1].map(|at| {
        let text = lists[at].text.replace(NEW_NAME, history.probes[0].name);
        text.parse::<Value>().expect("JSON")
    });
    let items = incidents["items"].as_array().expect("a list");
    let statuses = Vec::from_iter(items.iter().map(|item| &item["status"]));
    let numbers = Vec::from_iter(statuses.iter().filter_map(|status| status["number"].as_i64()));
    let path = |number: &i64| (Surface::IncidentPage, format!("/incidents/default/{number}"));
    let pages = fetch(numbers.iter().map(path).collect());
    let statements = pages.iter().flat_map(|page| sentences::read(page, history));
    let mut claims = Vec::from_iter(statements.map(|statement| statement.claim));
    claims.retain(|claim| matches!(claim, Claim::Outage(_) | Claim::Runs { .. }));
    let probe = &uptime["items"][0];
    Reading {
        numbers,
        incidents: statuses.into_iter().map(past_of_incident).collect(),
        uptime: json!({"outageCount": probe["outageCount"], "outages": probe["outages"]}),
        claims,
    }
}

fn past_of_incident(status: &Value) -> Value {
    let fields = ["state", "headline", "probes", "outage", "openedAt", "resolvedAt", "alertCount"];
    Value::from_iter(fields.map(|field| (field, status[field].clone())))
}
