//! Reads and prints the block "Why was I paged, or why not?" for a probe, an alert or an incident.
//! [`probity_api::why`] has its data and its words.

use jiff::Timestamp;
use probity_api::why::{AlertStep, Row, Strip, Topic, Why};
use probity_api::{AlertState, Episode, Incident, List, Object, Probe, RunOutcome, Slo};
use probity_core::alerting::AlertSource;

use crate::Fail;
use crate::client::alert_sources::{Sources, source_of};
use crate::client::api::{Api, parse};
use crate::client::kind::Kind;
use crate::client::lookup;
use crate::client::names::Name;
use crate::render::output::Line;

/// The API returns the series of all checks of a probe, so a larger probe is shown without them.
const CHECKS_WITH_RUNS_MAX: usize = 200;

/// Explains a probe with its active alerts, or else with the last one that fired.
pub(crate) async fn of_probe(
    api: &mut Api,
    name: &Name,
    probe: &Object<Probe>,
) -> Result<Why, Fail> {
    let mut sources = Sources::of(api, name).await?;
    // In a mesh, the alert of another link can stand for one that is not up.
    let mut meant =
        probe.status.checks().iter().filter(|c| c.target_key() == name.target.as_deref());
    if probe.is_mesh() && meant.any(|check| check.health.state != probity_api::HealthState::Up) {
        sources.0 = vec![format!("probe:{}", name.name)];
    }
    let mut alerts = Vec::from_iter(sources.read_alerts(api).await?.iter().map(AlertStep::from));
    if alerts.is_empty() {
        let episodes: List<Episode> = api.get(&api.list_path(Kind::Episode)).await?;
        let latest = episodes.items.iter().find(|episode| sources.contains(&episode.status.slo));
        alerts.extend(latest.map(|episode| AlertStep::from(&episode.status)));
    }
    // Without rules of its own, the probe pages only through its SLOs.
    if probe.status.alerts.is_none() && alerts.iter().all(|a| a.state == AlertState::Resolved) {
        for slo in sources.0.iter().skip(1) {
            let status = api.get::<Object<Slo>>(&api.item_path(Kind::SLO, slo)).await?.status;
            let rules = status.alerts.into_iter().flatten();
            alerts.extend(rules.map(|rule| AlertStep::of_slo_rule(slo, rule)));
        }
    }
    let with_runs = read_runs(api, name, probe).await?;
    Ok(Why::of_probe(with_runs.as_ref().unwrap_or(probe), name.target.as_deref(), alerts))
}

/// Explains the leading alert of an incident, or the first one that still fires.
pub(crate) async fn of_incident(api: &mut Api, incident: &Incident) -> Result<Option<Why>, Fail> {
    let main = incident.alerts.iter().min_by_key(|e| e.status.state != AlertState::Firing);
    let Some(episode) = main else { return Ok(None) };
    of_episode(api, episode).await.map(Some)
}

pub(crate) async fn of_episode(api: &mut Api, episode: &Object<Episode>) -> Result<Why, Fail> {
    let mut step = AlertStep::from(&episode.status);
    let namespace = &episode.metadata.namespace;
    // Only the alert has the silences.
    if step.state != AlertState::Resolved {
        let path = lookup::path(&Name::new(Kind::Alert, namespace, &step.name));
        if let Some(alert) = api.find(&path).await? {
            step.holds = parse::<Object<probity_api::Alert>>(&alert)?.status.held_by;
        }
    }
    of_alert(api, namespace, step).await
}

/// Explains an alert. Until it resolves, this includes the current runs of its probe.
pub(crate) async fn of_alert(api: &mut Api, namespace: &str, step: AlertStep) -> Result<Why, Fail> {
    if step.state == AlertState::Resolved {
        return Ok(Why::of_alerts(vec![step]));
    }
    let name = find_probe(api, namespace, source_of(&step.name)).await?;
    let why = Why::of_alerts(vec![step]);
    let Some(name) = name else { return Ok(why) };
    if api.find(&lookup::summary_path(&name)).await?.is_none() {
        return Ok(why);
    }
    let probe: Object<Probe> = api.get(&lookup::path(&name)).await?;
    let probe = read_runs(api, &name, &probe).await?.unwrap_or(probe);
    Ok(why.with_probe(&probe, name.target.as_deref()))
}

async fn find_probe(api: &mut Api, namespace: &str, source: &str) -> Result<Option<Name>, Fail> {
    if let AlertSource::Probe { probe, target } = AlertSource::parse(source) {
        let target = Some(target.to_owned()).filter(|key| !key.is_empty());
        return Ok(Some(Name { target, ..Name::new(Kind::PROBE, namespace, probe) }));
    }
    let path = lookup::path(&Name::new(Kind::SLO, namespace, source));
    let slo = api.find(&path).await?.unwrap_or_default();
    let probe = slo["status"]["probe"].as_str().filter(|probe| !probe.is_empty());
    Ok(probe.map(|probe| Name::new(Kind::PROBE, namespace, probe)))
}

/// Reads a probe again, with its series.
async fn read_runs(
    api: &mut Api,
    name: &Name,
    probe: &Object<Probe>,
) -> Result<Option<Object<Probe>>, Fail> {
    if probe.status.check_count > CHECKS_WITH_RUNS_MAX {
        return Ok(None);
    }
    api.get(&format!("{}?runs=true", lookup::path(name))).await.map(Some)
}

/// The headline, and the rows below it.
pub(crate) fn lines(why: &Why) -> Vec<Line> {
    let now = Timestamp::now();
    format_rows(why.headline(now), why.rows(now))
}

/// Like [`lines`], below a text that has the outage already.
pub(crate) fn lines_without_outage(why: &Why) -> Vec<Line> {
    let now = Timestamp::now();
    let mut rows = why.rows(now);
    rows.retain(|row| !matches!(row, Row::Text(Topic::Outage, _)));
    format_rows(why.headline(now), rows)
}

fn format_rows(headline: String, rows: Vec<Row>) -> Vec<Line> {
    let mut lines = vec![Line::from(headline)];
    for row in rows {
        let (topic, texts) = match row {
            Row::Text(topic, text) => (topic, Vec::from_iter(text.lines().map(str::to_owned))),
            Row::Runs(strips) => (Topic::Runs, draw(&strips)),
        };
        for (index, text) in texts.iter().enumerate() {
            let label = if index == 0 { topic.label() } else { "" };
            lines.push(Line::from(format!("  {label:<12}  {text}")).trimmed());
        }
    }
    lines
}

fn draw(strips: &[Strip]) -> Vec<String> {
    let width = strips.iter().map(|strip| strip.zone.chars().count()).max().unwrap_or(0);
    let line = |Strip { zone, runs, note }: &Strip| {
        let marks = String::from_iter(runs.iter().map(|run| match run.outcome {
            RunOutcome::Good => '.',
            RunOutcome::Bad => 'x',
            RunOutcome::Missed | RunOutcome::Other(_) => '?',
        }));
        format!("{zone:<width$}  {}", format!("{marks}  {note}").trim())
    };
    strips.iter().map(line).collect()
}
