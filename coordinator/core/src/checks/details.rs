//! The details of the newest runs of each check and prober, such as durations and error messages.
//!
//! There are many, and only texts for people need them, so they stay encoded. The names of the
//! phases and the digits of the trace id would be half of each, so these have a shorter form.

use probity_proto::reason::Class;
use probity_proto::v1::*;
use prost::Message;

use crate::pair_key;
use crate::state::State;

/// How many run details are kept per check and prober.
pub(crate) const KEPT: usize = 4;
/// How many are kept after [`STEADY_RUNS`] good runs, whose durations the series has.
const STEADY_KEPT: usize = 2;
const STEADY_RUNS: u32 = 10;
/// Positions in this list are stored and hashed, so it must not change.
const PHASES: [&str; 7] = ["resolve", "connect", "tls", "request", "first_byte", "transfer", "rtt"];

/// Follows an encoded [`RunDetail`], which reserves these tags. A field that is set replaces the
/// field of the same name.
#[derive(Message)]
struct ShortFields {
    /// For each phase: its position in [`PHASES`], its start and its duration.
    #[prost(uint64, repeated, tag = "14")]
    phases: Vec<u64>,
    #[prost(bytes, tag = "15")]
    trace_id: Vec<u8>,
}

/// The details that a prober reported of its newest runs, oldest first.
pub fn of(voter: &VoterRecord) -> impl DoubleEndedIterator<Item = RunDetail> + '_ {
    voter.details.iter().filter_map(|bytes| unpack(bytes))
}

fn pack(run: &RunDetail) -> Vec<u8> {
    let (mut rest, mut short) = (run.clone(), ShortFields::default());
    // The alerts have their own copy, and only while a rule needs it.
    rest.certificates.clear();
    rest.unnoticing_requests.clear();
    let numbers = run.phases.iter().map(|phase| {
        let position = PHASES.iter().position(|name| *name == phase.name)?;
        Some([position as u64, phase.start_us, phase.duration_us])
    });
    if let Some(numbers) = numbers.collect::<Option<Vec<_>>>() {
        short.phases = numbers.into_flattened();
        rest.phases.clear();
    }
    if run.trace_id.len() == 32
        && run.trace_id.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
        && let Ok(id) = u128::from_str_radix(&run.trace_id, 16)
    {
        short.trace_id = id.to_be_bytes().into();
        rest.trace_id.clear();
    }
    [rest.encode_to_vec(), short.encode_to_vec()].concat()
}

fn unpack(bytes: &[u8]) -> Option<RunDetail> {
    let (mut run, short) = (RunDetail::decode(bytes).ok()?, ShortFields::decode(bytes).ok()?);
    for &[position, start_us, duration_us] in short.phases.as_chunks().0 {
        let name = (*PHASES.get(position as usize)?).to_owned();
        run.phases.push(Phase { name, start_us, duration_us });
    }
    if let Ok(id) = short.trace_id.try_into() {
        run.trace_id = format!("{:032x}", u128::from_be_bytes(id));
    }
    Some(run)
}

/// Stores the run details of `row`, and drops older ones.
pub(crate) fn keep(state: &mut State, a: &AssignmentRecord, row: &ReportRow) {
    if row.details.is_empty() {
        return;
    }
    let Some(voter) = state.voters.get_mut(&pair_key(&a.check, &a.prober)) else { return };
    voter.http_status = row.http_status;
    // A list that doubles would stay half empty.
    voter.details.reserve_exact(row.details.len());
    voter.details.extend(row.details.iter().map(pack));
    drop_old(voter);
    voter.details.shrink_to(voter.details.len() + 1);
    if let Some(newest) = row.details.last() {
        voter.last_duration_us = newest.duration_us;
    }
}

/// The fields of a [`RunDetail`] that decide whether the detail is kept. Decoding into this type
/// skips the detail's other fields, such as its texts.
#[derive(Message)]
struct DetailOutline {
    #[prost(enumeration = "Reason", tag = "4")]
    reason: i32,
    #[prost(string, tag = "12")]
    path: String,
}

/// Drops the oldest run details when `voter` has too many. Two runs always keep their details: the
/// newest bad run, and the newest run with a traceroute. People ask for these after the target has
/// recovered.
fn drop_old(voter: &mut VoterRecord) {
    let is_steady = !voter.series.is_empty() && voter.good_streak >= STEADY_RUNS;
    let surplus = voter.details.len().saturating_sub(if is_steady { STEADY_KEPT } else { KEPT });
    // Most checks never failed, so their details need not be decoded.
    let candidates = if voter.last_bad_at_us == 0 { &[][..] } else { &voter.details };
    let outline = |bytes: &[u8]| DetailOutline::decode(bytes).unwrap_or_default();
    let runs: Vec<DetailOutline> = candidates.iter().map(|bytes| outline(bytes)).collect();
    let spared = [
        runs.iter().rposition(|run| run.reason().class() == Class::Bad),
        runs.iter().rposition(|run| !run.path.is_empty()),
    ];
    let latest = voter.details.len().saturating_sub(1);
    let oldest = (0..latest).filter(|place| !spared.contains(&Some(*place))).take(surplus);
    for (dropped, place) in oldest.enumerate() {
        voter.details.remove(place - dropped);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_bad_run_and_newest_path_outlive_newer_runs() {
        let run = |n, reason: Reason, path: &str| {
            let (reason, path) = (reason as i32, path.to_owned());
            RunDetail { n, reason, path, ..RunDetail::default() }.encode_to_vec()
        };
        let mut details =
            vec![run(1, Reason::ConnectTimeout, "10.0.0.1"), run(2, Reason::ConnectTimeout, "")];
        details.extend((3..=8).map(|n| run(n, Reason::Good, "")));
        let mut voter = VoterRecord { details, last_bad_at_us: 1, ..VoterRecord::default() };

        drop_old(&mut voter);

        assert_eq!(of(&voter).map(|run| run.n).collect::<Vec<_>>(), [1, 2, 7, 8]);

        voter.series = vec![0];
        voter.good_streak = STEADY_RUNS;
        drop_old(&mut voter);

        assert_eq!(of(&voter).map(|run| run.n).collect::<Vec<_>>(), [1, 2, 8]);
    }

    fn run_with(phases: &[&str], trace_id: &str) -> RunDetail {
        let phases = phases.iter().zip(0..).map(|(name, n)| Phase {
            name: (*name).to_owned(),
            start_us: n * 900,
            duration_us: 900,
        });
        RunDetail {
            n: 7,
            phases: phases.collect(),
            trace_id: trace_id.to_owned(),
            ..RunDetail::default()
        }
    }

    #[test]
    fn each_run_comes_back_from_both_forms() {
        let ids =
            ["0a".repeat(16), "0A".repeat(16), format!("+{:031}", 1), "a".into(), String::new()];
        for phases in [&PHASES[..], &["connect", "log in", "connect"], &[""], &[]] {
            for run in ids.iter().map(|id| run_with(phases, id)) {
                assert_eq!(unpack(&pack(&run)).as_ref(), Some(&run));
                assert_eq!(unpack(&run.encode_to_vec()), Some(run));
            }
        }
    }

    #[test]
    fn usual_phases_and_trace_id_take_less_than_half() {
        let run = run_with(&PHASES[..6], &"0a".repeat(16));
        assert!(2 * pack(&run).len() < run.encoded_len());
    }
}
