//! Finds the probes and the SLOs of the service that is explored.

use probity_api::{List, Object, Probe, Slo, Verdict};
use probity_proto::ResourceKind;
use probity_proto::units::{SECOND_US, parse_duration};
use serde_json::Value;

use crate::Fail;
use crate::args::ExploreArgs;
use crate::client::api::Api;
use crate::client::kind::Kind;
use crate::render::output::print_err;

const PROBES_MAX: usize = 20;
/// Retries and pools hide a fault for a few seconds.
const PROOF_MIN_US: u64 = 8 * SECOND_US;

pub(super) struct Watched {
    pub(super) name: String,
    pub(super) target: String,
    /// The time in which a fault that each run meets would turn the verdict down.
    pub(super) verdict_us: u64,
    pub(super) interval_us: u64,
    pub(super) keeps_connection: bool,
}

pub(super) struct Service {
    pub(super) probes: Vec<Watched>,
    pub(super) slos: Vec<String>,
}

impl Watched {
    fn of(probe: Object<Probe>) -> Watched {
        let spec = probe.spec.unwrap_or_default();
        let interval = spec["interval"].as_str().unwrap_or(probity_resources::DEFAULT_INTERVAL);
        let interval_us = parse_duration(interval).unwrap_or(SECOND_US);
        let reuses = |kind: &Value| kind["reuse"] == true || kind["connection"]["reuse"] == true;
        Watched {
            name: probe.metadata.name,
            target: probe.status.target,
            verdict_us: (spec["verdict"]["downAfter"].as_u64().unwrap_or(2) + 1) * interval_us,
            interval_us,
            keeps_connection: spec.as_object().is_some_and(|all| all.values().any(reuses)),
        }
    }

    /// How long the runs must be good, if only one in `thinning` meets the fault.
    pub(super) fn proof_us(&self, thinning: u64) -> u64 {
        // Chance keeps this many runs from the fault less than once in a hundred times.
        let runs = if thinning > 1 { 5 * thinning } else { 0 };
        self.verdict_us.max(runs * self.interval_us).max(PROOF_MIN_US)
    }
}

impl Service {
    pub(super) async fn find(api: &mut Api, args: &ExploreArgs) -> Result<Service, Fail> {
        let path = |kind| api.list_path(Kind::Resource(kind));
        let (of_probes, of_slos) = (path(ResourceKind::Probe), path(ResourceKind::Slo));
        let mut probes = api.get::<List<Probe>>(&format!("{of_probes}&checks=false")).await?.items;
        let slos = api.get::<List<Slo>>(&of_slos).await?.items;
        let is_unknown = |name: &&String| probes.iter().all(|p| p.metadata.name != **name);
        if let Some(name) = args.probes.iter().find(is_unknown) {
            return Err(Fail::misuse(format!("no probe {name:?}: see `probity get probes`")));
        }
        probes.retain(|probe| is_chosen(args, probe, &slos));
        if let Some(down) = probes.iter().find(|probe| probe.status.verdict == Verdict::Down)
            && !args.list
        {
            let name = &down.metadata.name;
            return Err(Fail::no(format!("probe {name} is down: repair it, or use --probe")));
        }
        probes.retain(|Object { metadata, status, .. }| {
            let is_usable = status.push.is_none() && status.verdict == Verdict::Up;
            if !is_usable {
                print_err!("note: {} is left out: it is a job, or has no verdict", metadata.name);
            }
            is_usable
        });
        if !(1..=PROBES_MAX).contains(&probes.len()) && !args.list {
            return Err(Fail::misuse(format!(
                "service {:?} has {} probes that are up: choose 1 to {PROBES_MAX} with --probe",
                args.service,
                probes.len()
            )));
        }
        let is_watched =
            |slo: &Object<Slo>| probes.iter().any(|p| p.metadata.name == slo.status.probe);
        let slos = slos.into_iter().filter(is_watched).map(|slo| slo.metadata.name).collect();
        Ok(Service { probes: probes.into_iter().map(Watched::of).collect(), slos })
    }
}

fn is_chosen(args: &ExploreArgs, probe: &Object<Probe>, slos: &[Object<Slo>]) -> bool {
    let name = &probe.metadata.name;
    if !args.probes.is_empty() {
        return args.probes.contains(name);
    }
    let labelled = ["service", "app"].map(|key| probe.metadata.labels.as_ref()?.get(key));
    let own = slos.iter().filter(|slo| slo.status.probe == *name);
    let mut services = own.map(|slo| slo.status.service.as_ref()).chain(labelled).flatten();
    *name == args.service || services.any(|service| *service == args.service)
}
