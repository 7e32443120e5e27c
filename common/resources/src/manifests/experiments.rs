//! Defines the kinds `GameDay` and `Drill`, which exist only in Kubernetes. Like a Job, such an
//! object runs once.

use std::collections::BTreeMap;

use probity_input::Node;

use crate::define::*;
use crate::docs::schema_of;
use crate::made_nodes::node_at;
use crate::problem::Problem;
use crate::read::At;

/// A kind of object that runs once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExperimentKind {
    /// A run of a scenario.
    GameDay,
    /// A drill of some probes.
    Drill,
}

/// What such an object asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Experiment {
    /// As `probity gameday run`.
    GameDay {
        /// The name of a Scenario.
        scenario: String,
        /// The values of its parameters.
        parameters: BTreeMap<String, String>,
    },
    /// As `probity drill`.
    Drill {
        /// The names of probes. Empty: all.
        probes: Vec<String>,
        /// Whether the times are computed.
        quick: bool,
        /// Where pages go.
        deliver: String,
    },
}

fields! {
    struct GameDayFields {
        /// The name of a Scenario object in this namespace.
        scenario: String = name().required(),
        /// Values for the parameters of the scenario.
        parameters: BTreeMap<String, String> = text_map(),
    }
}

fields! {
    struct DrillFields {
        /// Names of Probe objects in this namespace.
        probes: Vec<String> = list_of(1..=100, "probes", name()).by_default("all probes"),
        /// Compute the time to each page from a few runs and the rules, instead of waiting for it.
        quick: bool = flag().or("false"),
        /// Where pages go: none, marked (to the real receivers, marked as a drill), or the name of
        /// one receiver.
        deliver: String = name().or("none"),
    }
}

impl ExperimentKind {
    /// Both kinds.
    pub const ALL: [ExperimentKind; 2] = [ExperimentKind::GameDay, ExperimentKind::Drill];

    /// The value of `kind`.
    pub fn name(self) -> &'static str {
        match self {
            ExperimentKind::GameDay => "GameDay",
            ExperimentKind::Drill => "Drill",
        }
    }

    fn spec(self) -> Type<Experiment> {
        match self {
            ExperimentKind::GameDay => object(|f: GameDayFields, _| Experiment::GameDay {
                scenario: f.scenario,
                parameters: f.parameters,
            }),
            ExperimentKind::Drill => object(|f: DrillFields, _| Experiment::Drill {
                probes: f.probes,
                quick: f.quick,
                deliver: f.deliver,
            }),
        }
    }

    /// The schema for a CustomResourceDefinition, without `status`.
    pub fn schema(self) -> serde_json::Value {
        let text = match self {
            ExperimentKind::GameDay => "Runs a Scenario once.",
            ExperimentKind::Drill => "Finds out once which failures of some probes would page.",
        };
        schema_of(text, self.spec().shape())
    }

    /// Reads an object.
    pub fn parse(self, object: &serde_json::Value) -> Result<Experiment, Vec<Problem>> {
        let mut errors = ValidationErrors::default();
        errors.begin(self.name());
        let read = self.read(&node_at(object, (1, 1)), &mut errors);
        let problems = errors.into_problems();
        match read {
            Some(experiment) if problems.is_empty() => Ok(experiment),
            Some(_) | None => Err(problems),
        }
    }

    pub(super) fn read(self, node: &Node, errors: &mut ValidationErrors) -> Option<Experiment> {
        let mut top = At { path: String::new(), node }.fields(errors)?;
        let spec = top.required("spec", errors);
        top.ignore(&["apiVersion", "kind", "metadata", "status"]);
        top.finish(errors);
        self.spec().read(&spec?, errors)
    }
}
