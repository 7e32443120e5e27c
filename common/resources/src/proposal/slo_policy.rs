//! Writes the alert rules for the SLO of a proposed probe.
//!
//! The default rules suit many events. With one run in 30 s and an objective of 99.9 %, they page
//! for two bad runs in an hour, and for five in six hours. So the proposed policy demands more bad
//! runs, and only its fastest rule pages.
//!
//! Each file has a policy of its own, so that a user can copy or delete any file alone.

use super::fields::quoted;
use crate::owned_slo;

/// A restart of 45 s fails at most two runs of a prober, so four restarts in an hour do not alert.
const BAD_RUNS_PER_PROBER: u32 = 10;
/// A probe without a count is filled up to this many probers as hosts join.
pub const PROBERS_USUAL: u32 = 3;

fn evidence(probers: u32) -> String {
    let bad_runs = BAD_RUNS_PER_PROBER * probers;
    let whose = match probers {
        1 => "each prober that runs the probe".to_owned(),
        _ => format!("each of {probers} probers"),
    };
    format!("evidence: {{badRuns: {bad_runs}}}  # {BAD_RUNS_PER_PROBER} for {whose}")
}

/// Adapts the text of a policy for one prober to several, unless a person has changed its evidence.
pub fn for_zones(text: &str) -> String {
    text.replacen(&evidence(1), &evidence(PROBERS_USUAL), 1)
}

/// The document that follows the probe in its file. The policy has the name of the SLO.
pub(super) fn yaml(probe: &str, probers: u32) -> String {
    let name = quoted(&owned_slo::name_for(probe));
    let evidence = evidence(probers);
    format!(
        "---
# When the SLO alerts. A few failed runs or a short restart do not page.
apiVersion: probity/v1
kind: BurnRatePolicy
metadata: {{name: {name}}}
spec:
  {evidence}
  noData: {{for: 1d}}  # ProbityBlind reports missing runs sooner, and once for all probes
  rules:
    - {{name: page-1h, severity: page, burnRate: 14.4, long: 1h, short: 5m}}
    - {{name: ticket-6h, severity: ticket, burnRate: 6, long: 6h, short: 30m}}
    - {{name: ticket-3d, severity: ticket, burnRate: 1, long: 3d, short: 6h}}
"
    )
}
