//! Derives the limits of runs from the memory limit of the process's cgroup. Without them, large
//! answers make the kernel kill a prober in a small container.
//!
//! The limits belong to the process, because `probity up` and drills have several sets of runs in
//! one cgroup. The cgroup is read once.

use std::sync::{Arc, LazyLock};

use super::body_budget::{BODIES_BYTES_MAX, BodyBudget, FREE_BYTES, Reservation};
use super::pool::{Claim, Full, Holder, Pool};
use crate::failure::Failure;

/// Maximum number of concurrent runs. Additional runs count as missed(overloaded). They are not
/// queued, because they would start late.
pub(crate) const RUNS_MAX: usize = 4_096;
/// Bodies get one part in this many. A growing body is copied, and the allocator returns the old
/// memory late, so a body can take several times its size.
const BODIES_DIVISOR: u64 = 8;
/// The memory for each concurrent run. A run that receives a body takes about 300 KiB.
const BYTES_PER_RUN: u64 = 512 << 10;
/// The memory for each large body that is processed at once. Decoding brotli alone can take 16 MiB.
const BYTES_PER_DECODER: u64 = 128 << 20;

struct Limits {
    memory_bytes: u64,
    bodies: Arc<BodyBudget>,
    runs_max: usize,
    runs: Arc<Pool>,
}

/// `None` if the memory is enough for the usual limits.
static LIMITS: LazyLock<Option<Limits>> = LazyLock::new(|| {
    let memory_bytes = scarce_memory_bytes()?;
    let bodies_bytes = memory_bytes / BODIES_DIVISOR;
    let runs_max = (memory_bytes / BYTES_PER_RUN) as usize;
    tracing::info!(memory_bytes, bodies_bytes, runs_max, "lowered the limits to fit the cgroup");
    let bodies = BodyBudget::new(bodies_bytes);
    let decoders = (memory_bytes / BYTES_PER_DECODER).max(1) as usize;
    bodies.permits.forget_permits(bodies.permits.available_permits().saturating_sub(decoders));
    Some(Limits { memory_bytes, bodies, runs_max, runs: Pool::new(runs_max as u64) })
});

fn scarce_memory_bytes() -> Option<u64> {
    probity_host_faults::memory_limit_bytes().filter(|all| all / BODIES_DIVISOR < BODIES_BYTES_MAX)
}

/// Whether the cgroup has too little memory for the usual limits.
pub fn is_memory_scarce() -> bool {
    scarce_memory_bytes().is_some()
}

/// Returns the budget for bodies. A size from the configuration comes before the cgroup's limit.
pub(crate) fn body_budget(configured_bytes: Option<u64>) -> Arc<BodyBudget> {
    match (configured_bytes, &*LIMITS) {
        (None, Some(limits)) => limits.bodies.clone(),
        _ => BodyBudget::new(configured_bytes.unwrap_or(BODIES_BYTES_MAX)),
    }
}

/// How many runs the memory allows at the same time.
pub fn runs_max() -> usize {
    LIMITS.as_ref().map_or(usize::MAX, |limits| limits.runs_max)
}

/// Returns the pool of concurrent runs.
pub(crate) fn run_pool() -> Arc<Pool> {
    LIMITS.as_ref().map_or_else(|| Pool::new(RUNS_MAX as u64), |limits| limits.runs.clone())
}

/// Counts a run until the result is dropped.
pub(crate) fn admit_run(runs: &Arc<Pool>, holder: &Arc<Holder>) -> Result<Claim, Full> {
    let mut claim = runs.new_claim(holder);
    claim.grow(1)?;
    Ok(claim)
}

/// The message of a run that was not admitted.
pub(crate) fn describe_run_limit(runs: &Pool) -> String {
    let limit = match &*LIMITS {
        Some(limits) => format!("this prober's memory limit of {} MiB", limits.memory_bytes >> 20),
        None => "this prober".to_owned(),
    };
    format!("{limit} allows {} runs at the same time, and this namespace has its share", runs.max)
}

/// Under a memory limit, reserves what a large body takes as parsed JSON, which can be 100 times
/// its size. A thread parses one small body at a time, so those need no reservation.
pub(crate) fn reserve_json(mut held: Reservation, body: &[u8]) -> Result<Reservation, Failure> {
    if LIMITS.is_some() && body.len() as u64 > FREE_BYTES {
        held.reserve(probity_resources::json::tree_bytes(body))?;
    }
    Ok(held)
}
