//! Decides which runs are sampled: their requests tell the target to record its part of the trace.
//!
//! The decision comes before the request, so the outcome cannot make it. Instead, a bad run makes
//! the next [`RUNS_AFTER_BAD`] runs of its check sampled. Of all other runs, a share is sampled.

use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};

use probity_proto::lower;
use probity_proto::reason::Class;
use probity_proto::v1::CheckSpec;
use quick_cache::sync::Cache;

use super::result::RunInfo;

/// How many good runs are sampled after a bad run. If a third of all runs fail, only one bad run in
/// 3,000 follows so many good ones.
const RUNS_AFTER_BAD: u8 = 20;
/// The prober remembers about this many failing checks. Beyond that, it forgets some that run
/// rarely.
const FAILING_MAX: usize = 200_000;
const MILLION: u32 = 1_000_000;
/// Stands for a share that no coordinator has sent yet.
const UNKNOWN_PPM: u32 = u32::MAX;

/// The share that the environment sets. It is read once, so that a warning appears once.
static ENVIRONMENT_PPM: LazyLock<Option<u32>> = LazyLock::new(|| {
    let [sampler, argument] = ["OTEL_TRACES_SAMPLER", "OTEL_TRACES_SAMPLER_ARG"]
        .map(|name| std::env::var(name).unwrap_or_default());
    parse_sampler(&sampler, &argument).unwrap_or_else(|problem| {
        tracing::warn!(%problem, "ignoring the OpenTelemetry sampler for runs");
        None
    })
});

/// Why the sampler in the environment gives no share.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum SamplerError {
    #[error("OTEL_TRACES_SAMPLER is {0:?}: expected always_on, always_off or traceidratio")]
    Unknown(String),
    #[error("OTEL_TRACES_SAMPLER_ARG is {0:?}: expected a number from 0 to 1")]
    InvalidRatio(String),
    #[error("OTEL_TRACES_SAMPLER_ARG needs OTEL_TRACES_SAMPLER=traceidratio")]
    ArgumentAlone,
}

/// Returns the share that a sampler of OpenTelemetry stands for, or `None` if there is no sampler.
fn parse_sampler(sampler: &str, argument: &str) -> Result<Option<u32>, SamplerError> {
    let name = sampler.trim().to_ascii_lowercase();
    // A run has no parent, so a parent-based sampler decides as its root sampler does.
    match (name.strip_prefix("parentbased_").unwrap_or(&name), argument.trim()) {
        ("", "") => Ok(None),
        ("", _) => Err(SamplerError::ArgumentAlone),
        ("always_on", _) | ("traceidratio", "") => Ok(Some(MILLION)),
        ("always_off", _) => Ok(Some(0)),
        ("traceidratio", ratio) => match ratio.parse::<f64>() {
            Ok(ratio @ 0.0..=1.0) => Ok(Some((ratio * f64::from(MILLION)).round() as u32)),
            _ => Err(SamplerError::InvalidRatio(argument.to_owned())),
        },
        _ => Err(SamplerError::Unknown(sampler.to_owned())),
    }
}

/// Remembers the checks that have failed recently, and the share for all other runs.
#[derive(Debug)]
pub(crate) struct Sampler {
    /// The share of this process, which wins over that of the cluster.
    own_ppm: Option<u32>,
    cluster_ppm: AtomicU32,
    /// How many more good runs are sampled, by the hash of a check.
    failing: Cache<u64, u8>,
    hasher: RandomState,
}

/// What [`Sampler::decide`] has decided for one run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Decision {
    pub(crate) is_sampled: bool,
    check: u64,
    runs_left: Option<u8>,
}

impl Sampler {
    /// Creates a sampler that follows `OTEL_TRACES_SAMPLER`.
    pub(crate) fn from_env() -> Sampler {
        Sampler::new(*ENVIRONMENT_PPM)
    }

    fn new(own_ppm: Option<u32>) -> Sampler {
        Sampler {
            own_ppm,
            cluster_ppm: AtomicU32::new(UNKNOWN_PPM),
            failing: Cache::new(FAILING_MAX),
            hasher: RandomState::new(),
        }
    }

    /// Takes the share from the welcome of a coordinator. Without one, each assignment has its own.
    pub(crate) fn follow_cluster(&self, ppm: Option<u32>) {
        self.cluster_ppm.store(ppm.unwrap_or(UNKNOWN_PPM), Ordering::Relaxed);
    }

    /// Decides whether the run with this trace id is sampled.
    pub(crate) fn decide(&self, spec: &CheckSpec, info: &RunInfo<'_>, trace_id: u128) -> Decision {
        // All targets of a module of `blackbox.yml` have the same check name.
        let target = match (info.assignment, &spec.kind) {
            (None, Some(kind)) => lower::describe(kind).1,
            _ => String::new(),
        };
        let check = self.hasher.hash_one((info.check, target));
        let runs_left = self.failing.get(&check);
        let is_in_share = trace_id as u64 % u64::from(MILLION) < u64::from(self.share_ppm(info));
        Decision { is_sampled: runs_left.is_some() || is_in_share, check, runs_left }
    }

    fn share_ppm(&self, info: &RunInfo<'_>) -> u32 {
        match (self.own_ppm, self.cluster_ppm.load(Ordering::Relaxed)) {
            (Some(own_ppm), _) => own_ppm,
            (None, UNKNOWN_PPM) => info.trace_ppm,
            (None, cluster_ppm) => cluster_ppm,
        }
    }

    /// Records the outcome of a run, for the next runs of its check.
    pub(crate) fn record(&self, decision: Decision, outcome: Class) {
        match (outcome, decision.runs_left) {
            (Class::Bad, _) => self.failing.insert(decision.check, RUNS_AFTER_BAD),
            (Class::Good, Some(..=1)) => {
                self.failing.remove(&decision.check);
            }
            (Class::Good, Some(left)) => self.failing.insert(decision.check, left - 1),
            (Class::Good, None) | (Class::Missed, _) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::check_kind::Kind;
    use probity_proto::v1::{CheckKind, TcpCheck};

    use super::*;

    /// Runs a check once for each outcome, and returns which runs were sampled.
    fn run(sampler: &Sampler, check: &str, address: &str, outcomes: &[Class]) -> Vec<bool> {
        let tcp = TcpCheck { address: address.to_owned(), ..TcpCheck::default() };
        let kind = Some(CheckKind { kind: Some(Kind::Tcp(tcp)) });
        let spec = CheckSpec { kind, ..CheckSpec::default() };
        let run = |outcome: &Class| {
            let decision = sampler.decide(&spec, &RunInfo { check, ..RunInfo::default() }, 1);
            sampler.record(decision, *outcome);
            decision.is_sampled
        };
        outcomes.iter().map(run).collect()
    }

    #[test]
    fn twenty_good_runs_after_a_bad_one_are_sampled() {
        let sampler = Sampler::new(None);
        let before = run(&sampler, "a/web", "a:1", &[Class::Good, Class::Bad]);
        run(&sampler, "a/web", "a:1", &[Class::Missed; 30]);

        let after = run(&sampler, "a/web", "a:1", &[Class::Good; 22]);

        assert_eq!(before, [false, false]);
        assert_eq!(after, [[true; 20].as_slice(), &[false; 2]].concat());
    }

    #[test]
    fn check_that_fails_a_third_of_its_runs_stays_sampled() {
        let outcomes = [Class::Bad, Class::Good, Class::Good].repeat(30);

        let sampled = run(&Sampler::new(None), "a/web", "a:1", &outcomes);

        assert_eq!(sampled[1..], [true; 89]);
    }

    #[test]
    fn bad_run_does_not_sample_other_checks_or_targets() {
        let sampler = Sampler::new(None);

        run(&sampler, "blackbox/tcp", "a:1", &[Class::Bad]);

        assert_eq!(run(&sampler, "blackbox/tcp", "b:1", &[Class::Good]), [false]);
        assert_eq!(run(&sampler, "blackbox/other", "a:1", &[Class::Good]), [false]);
    }

    #[test]
    fn own_share_wins_over_that_of_the_cluster_and_of_the_assignment() {
        for (own_ppm, cluster_ppm, expected) in
            [(None, None, 3), (None, Some(0), 0), (Some(1), Some(2), 1)]
        {
            let sampler = Sampler::new(own_ppm);
            sampler.follow_cluster(cluster_ppm);

            let share_ppm = sampler.share_ppm(&RunInfo { trace_ppm: 3, ..RunInfo::default() });

            assert_eq!(share_ppm, expected, "{own_ppm:?} {cluster_ppm:?}");
        }
    }

    #[test]
    fn samplers_of_opentelemetry_give_a_share_or_an_error() {
        for (sampler, argument, expected) in [
            ("", "", Ok(None)),
            ("ALWAYS_ON", "", Ok(Some(MILLION))),
            ("parentbased_always_off", "", Ok(Some(0))),
            ("parentbased_traceidratio", "0.25", Ok(Some(250_000))),
            ("traceidratio", "", Ok(Some(MILLION))),
            ("traceidratio", "25", Err(SamplerError::InvalidRatio("25".to_owned()))),
            ("traceidratio", "NaN", Err(SamplerError::InvalidRatio("NaN".to_owned()))),
            ("xray", "", Err(SamplerError::Unknown("xray".to_owned()))),
            ("", "0.5", Err(SamplerError::ArgumentAlone)),
        ] {
            assert_eq!(parse_sampler(sampler, argument), expected, "{sampler} {argument}");
        }
    }
}
