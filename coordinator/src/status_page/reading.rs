//! Extracts the public information from the state: the services, the news, and planned work.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::tz::TimeZone;
use probity_api::HealthState;
use probity_coordinator_api as api;
use probity_coordinator_api::zones::names;
use probity_coordinator_node::dates;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::alerting::incidents::{self, Incident, Summary};
use probity_core::{State, maintenance, news, resource_key};
use probity_pages::public::{
    News, NewsDesk, NewsEditor, NewsSubject, PlannedWork, PublicStatus, Service, ServiceOutage,
    ServiceState,
};
use probity_proto::ResourceKind;
use probity_proto::times::MINUTE_US;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::config::{Page, Source, StatusPageConfig, probes};
use super::days;

/// Maximum number of news items on the public status page. A news item is an update that a person
/// publishes about an incident.
const NEWS_MAX: usize = 50;
/// Maximum number of maintenance windows on the public status page.
const PLANNED_MAX: usize = 5;

/// The content of the page, and the settings for serving it.
pub(crate) struct Reading {
    pub(crate) status: PublicStatus,
    pub(crate) zone: TimeZone,
    pub(crate) frame_origins: Vec<String>,
    pub(crate) cors_origins: Vec<String>,
}

/// Gathers the data that the public status page shows: services with their daily downtime, news
/// about incidents, and planned maintenance. Returns `None` if the resource of the page does not
/// exist.
pub(crate) async fn read(
    node: &Node,
    source: Arc<Source>,
    is_live: bool,
) -> Result<Option<Reading>, ProposeError> {
    let look = move |state: &State, _: &Live<'_>| {
        source.page(state).map(|page| (state.now(), all_news(state, &page), Arc::new(page)))
    };
    let Some((now_us, news, page)) = node.query(look).await? else { return Ok(None) };
    // The leader has checked the name. The page also names the zone that it really uses.
    let zone = TimeZone::get(&page.0.time_zone).unwrap_or(TimeZone::UTC);
    let mut services = Vec::new();
    for (i, chosen) in page.0.services.iter().enumerate() {
        let days::Past { days, uptime, outages } = days::read(node, chosen, &zone).await?;
        let own = page.clone();
        let look =
            move |state: &State, _: &Live<'_>| service(state, &own, &own.0.services[i], outages);
        let present = node.query(look).await?;
        services.push(Service { days, uptime: uptime.filter(|_| page.0.show_uptime), ..present });
    }
    let own = page.clone();
    let see = move |all: &mut Vec<_>, state: &State, _: &Live<'_>, w: &MaintenanceWindowRecord| {
        all.extend(planned_work(state, &own, w));
    };
    let mut planned = api::fold(node, |state| &state.maintenance_windows, Vec::new(), see).await?;
    planned.sort_by_key(|work: &PlannedWork| work.start);
    planned.truncate(PLANNED_MAX);
    let (title, home_url) = (page.0.title.clone(), page.0.home_url.clone());
    let as_of = dates::timestamp(now_us - dates::date_us(now_us) % MINUTE_US);
    Ok(Some(Reading {
        status: PublicStatus {
            title,
            home_url,
            logo: page.0.logo.clone(),
            color: page.0.color.clone(),
            as_of,
            is_live,
            services,
            news,
            planned,
            shows_uptime: page.0.show_uptime,
        },
        zone,
        frame_origins: page.0.frame_origins.clone(),
        cors_origins: page.0.cors_origins.clone(),
    }))
}

/// Returns the current status of a service for the status page. The service gets the status of its
/// worst probe. An outage caused by a game day is shown like any other, because users are affected
/// either way.
fn service(
    state: &State,
    page: &Page,
    service: &PublicService,
    outages: Vec<ServiceOutage>,
) -> Service {
    let health = api::health::of_service(state, probes(service), &service.target);
    // If a broken zone has no public name, name none: users would think an unlisted zone works.
    let regions = |zones: &[String]| -> Vec<String> {
        let all: Option<BTreeSet<_>> = zones.iter().map(|zone| region(state, page, zone)).collect();
        all.into_iter().flatten().cloned().collect()
    };
    let silent = &health.unknown_zones;
    Service {
        name: service.name.clone(),
        section: service.section.clone(),
        state: public_word(&health.state),
        when_down: service.when_down.clone(),
        regions: regions(&health.failing_zones),
        is_regional: !health.failing_zones.is_empty(),
        regions_without_data: (!silent.is_empty()).then(|| regions(silent)),
        outages,
        ..Service::default()
    }
}

/// The public name of a zone. The zone of `up` can also get it from a label of its probers.
fn region<'a>(state: &State, page: &'a Page, zone: &str) -> Option<&'a String> {
    page.0.regions.get(zone).or_else(|| {
        let mut labels = names::pools_by_label(state).into_iter().filter(|(_, pool)| pool == zone);
        labels.find_map(|(label, _)| page.0.regions.get(&label))
    })
}

fn public_word(state: &HealthState) -> ServiceState {
    match state {
        HealthState::Up | HealthState::Recovering => ServiceState::Working,
        HealthState::Maintenance | HealthState::Paused => ServiceState::Maintenance,
        HealthState::NoData | HealthState::Pending | HealthState::Other(_) => ServiceState::Unknown,
        HealthState::Degraded => ServiceState::Partly,
        HealthState::Down => ServiceState::Down,
    }
}

/// Whether users still notice an incident. Its alerts can fire for hours after that.
fn goes_on(state: &State, incident: &Incident<'_>) -> bool {
    incident.resolved_at_us().is_none()
        && incident.outage(state).is_none_or(|o| !o.status.is_over())
}

/// The probes whose news about an incident are current. Failures that only began together end by
/// themselves, but a cause stays current for as long as its consequences.
fn failing_probes<'a>(state: &'a State, incident: &Incident<'a>) -> BTreeSet<Option<&'a str>> {
    if !goes_on(state, incident) {
        return BTreeSet::new();
    }
    let has_consequences = incident.current().any(|episode| episode.is_consequence);
    let summary = Summary::of(state, incident);
    let fails = |e: &&EpisodeRecord| {
        has_consequences || summary.outage_of(e).is_none_or(|outage| !outage.status.is_over())
    };
    incident.own().filter(fails).map(|episode| news::probe_of(state, episode)).collect()
}

fn planned_work(
    state: &State,
    page: &Page,
    window: &MaintenanceWindowRecord,
) -> Option<PlannedWork> {
    if !matches!(window.phase(), MaintenancePhase::Planned | MaintenancePhase::Running) {
        return None;
    }
    let find = |kind, name| state.resources.get(&resource_key(kind, &window.namespace, name));
    let resource = find(ResourceKind::Maintenance.name(), &window.maintenance)?;
    let Some(Spec::Maintenance(spec)) = &resource.spec else { return None };
    let spec = &maintenance::with_present_names(state, &window.namespace, spec);
    let mut services = Vec::new();
    for service in &page.0.services {
        let own = probes(service).filter(|(namespace, _)| *namespace == window.namespace);
        let mut own = own.filter_map(|(_, name)| find(ResourceKind::Probe.name(), name));
        if own.any(|probe| maintenance::selects_target(spec, probe, &service.target)) {
            services.push(service.name.clone());
        }
    }
    let started_us = if window.start_us <= state.now() { window.start_us } else { 0 };
    let work = PlannedWork {
        updated_at: dates::timestamp(resource.updated_at_us.max(started_us)),
        start: dates::timestamp(window.start_us),
        end: dates::timestamp(window.end_us),
        services,
    };
    Some(work).filter(|work| !work.services.is_empty())
}

fn piece(record: &NewsRecord, service: &str, is_current: bool) -> News {
    News {
        number: record.number,
        service: service.to_owned(),
        at: dates::timestamp(record.at_us),
        headline: record.headline.clone(),
        text: record.text.clone(),
        is_current,
        until: (record.incident == 0).then(|| dates::timestamp(record.current_until_us)),
    }
}

/// Returns the news items for the status page, newest first. An incident that goes on shows all its
/// items. One that is over shows only its last item.
fn all_news(state: &State, page: &Page) -> Vec<News> {
    // A news item names one of the episodes of its incident.
    let mut known = BTreeMap::new();
    let named = BTreeSet::from_iter(state.news.iter().map(|record| record.incident));
    for (number, incident) in incidents::all(state) {
        if !incident.own().any(|episode| named.contains(&episode.number)) {
            continue;
        }
        let failing = failing_probes(state, &incident);
        let is_current = |episode| failing.contains(&news::probe_of(state, episode));
        known.extend(incident.own().map(|episode| (episode.number, (number, is_current(episode)))));
    }
    let mut records: Vec<_> = state.news.iter().collect();
    records.sort_by_key(|record| std::cmp::Reverse(record.at_us));
    let mut reported = BTreeSet::new();
    let public = records.into_iter().filter_map(|record| {
        let service = page.service_of(&record.namespace, &record.probe)?;
        if record.incident == 0 {
            return Some(piece(record, service, state.now() < record.current_until_us));
        }
        let (incident, is_current) =
            *known.get(&record.incident).unwrap_or(&(record.incident, false));
        (reported.insert((incident, service)) || is_current)
            .then(|| piece(record, service, is_current))
    });
    public.take(NEWS_MAX).collect()
}

/// Gathers the data for the editor in which a person publishes updates about an incident. The data
/// includes the updates published so far. Returns `None` if no probe of the incident is on the
/// status page. The cause, such as a database, often is not, so its dependents count too.
pub(crate) async fn editor(
    node: &Node,
    config: Option<Arc<StatusPageConfig>>,
    episode: EpisodeRecord,
) -> Result<Option<NewsEditor>, ProposeError> {
    let look = move |state: &State, _: &Live<'_>| {
        let page = config?.source.page(state)?;
        let incident = incidents::of_episode(state, &episode);
        let is_resolved = !goes_on(state, &incident);
        let own = incident.own().filter(|other| other.namespace == episode.namespace);
        let public = own.chain([&episode]).filter_map(|one| {
            Some((one, page.service_of(&one.namespace, news::probe_of(state, one)?)?))
        });
        let (episode, service) =
            public.min_by_key(|(one, _)| (one.number != episode.number, one.number))?;
        let records = news::of_namespace(state, &episode.namespace).into_iter().rev();
        let records = records.filter(|record| record.incident == episode.number);
        Some(NewsEditor {
            namespace: episode.namespace.clone(),
            incident: episode.number,
            is_resolved,
            service: service.to_owned(),
            news: records.map(|record| piece(record, service, !is_resolved)).collect(),
        })
    };
    node.query(look).await
}

/// Gathers the data for the editor of news without an incident, for each namespace of the page.
pub(crate) async fn desks(
    node: &Node,
    config: Option<Arc<StatusPageConfig>>,
) -> Result<Vec<NewsDesk>, ProposeError> {
    let look = move |state: &State, _: &Live<'_>| {
        let Some(page) = config.and_then(|config| config.source.page(state)) else {
            return Vec::new();
        };
        let namespaces: BTreeSet<_> =
            page.0.services.iter().flat_map(probes).map(|(namespace, _)| namespace).collect();
        namespaces.into_iter().map(|namespace| desk(state, &page, namespace)).collect()
    };
    node.query(look).await
}

fn desk(state: &State, page: &Page, namespace: &str) -> NewsDesk {
    let own = page.0.services.iter().flat_map(probes).filter(|probe| probe.0 == namespace);
    let subjects = std::iter::once("").chain(own.map(|(_, name)| name)).filter_map(|probe| {
        let service = page.service_of(namespace, probe)?.to_owned();
        Some(NewsSubject { service, probe: probe.to_owned() })
    });
    let records = news::of_namespace(state, namespace).into_iter().rev();
    let news = records.filter(|record| record.incident == 0).filter_map(|record| {
        let service = page.service_of(namespace, &record.probe)?;
        Some(piece(record, service, state.now() < record.current_until_us))
    });
    NewsDesk {
        namespace: namespace.to_owned(),
        subjects: subjects.collect(),
        news: news.take(NEWS_MAX).collect(),
    }
}
