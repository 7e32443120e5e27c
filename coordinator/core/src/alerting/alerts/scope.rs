//! The episodes of one namespace that a command must route again.
//!
//! The rows and holds of an episode depend on the episode, on the other episodes of its source, and
//! on its outages. A probe shares its outages with its SLOs. So a change of one source concerns
//! only that source and the SLOs of its probe, however many other alerts are open.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::key;
use probity_proto::v1::EpisodeRecord;

use crate::alerting::AlertSource;
use crate::slo;
use crate::state::current::Rechecked;
use crate::state::{Rule, State};

/// Some or all episodes of a namespace.
pub(crate) struct Scope {
    pub(crate) namespace: String,
    /// The prefixes of their ids. None begins with another.
    prefixes: BTreeSet<String>,
}

impl Scope {
    /// The scopes of these requests, one for each namespace.
    pub(crate) fn all(state: &State, requests: BTreeMap<String, Rechecked>) -> Vec<Scope> {
        let scope = |(namespace, rechecked): (String, Rechecked)| {
            let prefixes = match rechecked {
                Rechecked::Sources(sources) if state.follows(Rule::OnlyWhatChanged) => {
                    let all = sources.iter().flat_map(|one| with_slos(state, &namespace, one));
                    all.map(|source| key::prefix(&[&namespace, source])).collect()
                }
                Rechecked::Sources(_) | Rechecked::All => [key::prefix(&[&namespace])].into(),
            };
            Scope { namespace, prefixes }
        };
        requests.into_iter().map(scope).collect()
    }

    /// The episodes, in the order of their ids.
    pub(crate) fn episodes<'a>(
        &'a self,
        state: &'a State,
    ) -> impl Iterator<Item = &'a EpisodeRecord> {
        self.prefixes.iter().flat_map(move |prefix| state.episodes.prefix(prefix))
    }
}

/// A source, and the SLOs of its probe.
fn with_slos<'a>(state: &'a State, namespace: &str, source: &'a str) -> Vec<&'a str> {
    let probe = match AlertSource::parse(source) {
        AlertSource::Probe { probe, .. } => probe,
        AlertSource::Slo(name) => {
            slo::find(state, namespace, name).map_or("", |(_, spec)| spec.probe.as_str())
        }
        AlertSource::Prober(_)
        | AlertSource::Fleet
        | AlertSource::Member(_)
        | AlertSource::Drills(_)
        | AlertSource::Receiver(_)
        | AlertSource::Scenario(_)
        | AlertSource::Targets(_) => "",
    };
    let slos = slo::of_probe(state, namespace, probe).map(|(slo, _)| slo.name.as_str());
    slos.chain([source]).collect()
}
