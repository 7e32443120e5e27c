//! Counts what arrived at the receivers, and prints the tables of the storm.
//!
//! A missed target is printed, and does not fail the benchmark.

use super::coordinators::Measured;
use super::mocks::{Inbox, Receiver, Seen};
use super::status::{Leader, Sample};
use super::{PAGE, PAGE_DELAYS_S, Plan, STORM, Window};
use crate::stats::print_table;

/// The goal: the healthy webhook has each alert within this time after it fires.
const ALERT_TARGET_S: f64 = 60.0;
/// The goal: each unrelated page arrives within this time.
const PAGE_TARGET_S: f64 = 2.0;
/// The goal: `probity status` responds within this time.
const STATUS_TARGET_S: f64 = 1.0;
/// The goal: each coordinator uses at most this share of Alertmanager's processor time.
const CPU_TARGET: f64 = 0.5;

/// What one receiver has.
#[derive(Debug)]
struct Counts {
    firing: usize,
    messages: usize,
    rejected: usize,
    /// The time from `startsAt` to the arrival, for each alert of the storm that arrived.
    alert_delays_s: Vec<f64>,
    /// The same for the unrelated pages.
    page_delays_s: Vec<f64>,
}

/// What all receivers have at the end of a window.
#[derive(Debug)]
pub(super) struct Arrivals {
    counts: [Counts; Receiver::ALL.len()],
    /// The time from the first failure to the latest alert at the healthy webhook.
    latest_s: f64,
}

impl Arrivals {
    pub(super) fn count(seen: &Seen) -> Arrivals {
        let counts = Receiver::ALL.map(|receiver| {
            let inbox = seen.inbox(receiver);
            Counts {
                firing: inbox.firing.len(),
                messages: inbox.messages,
                rejected: inbox.rejected,
                alert_delays_s: delays_s(seen, inbox, STORM),
                page_delays_s: delays_s(seen, inbox, PAGE),
            }
        });
        let latest_s = largest(seen.inbox(Receiver::Healthy).firing.values());
        Arrivals { counts, latest_s: latest_s - seen.first_failure_s.unwrap_or(f64::NAN) }
    }

    /// The messages that all receivers have accepted.
    pub(super) fn messages(&self) -> usize {
        self.counts.iter().map(|counts| counts.messages).sum()
    }
}

fn delays_s(seen: &Seen, inbox: &Inbox, prefix: &str) -> Vec<f64> {
    let alerts = inbox.firing.iter().filter(|(probe, _)| probe.starts_with(prefix));
    alerts.filter_map(|(probe, at_s)| Some(at_s - seen.fired.get(probe)?)).collect()
}

/// Returns NaN if there are no values.
fn largest<'a>(values: impl IntoIterator<Item = &'a f64>) -> f64 {
    values.into_iter().copied().fold(f64::NAN, f64::max)
}

fn format_seconds(seconds: f64) -> String {
    if seconds.is_nan() { "-".to_owned() } else { format!("{seconds:.2} s") }
}

fn target_result(value: f64, target: f64) -> &'static str {
    if value <= target { "met" } else { "MISSED" }
}

fn header(columns: &[&str]) -> Vec<Vec<String>> {
    vec![columns.iter().copied().map(str::to_owned).collect()]
}

pub(super) fn print_arrivals(window: &Window, plan: &Plan, receivers: &[Receiver]) {
    let target = format!("page target {PAGE_TARGET_S} s");
    let mut rows = header(&[
        "receiver",
        "firing alerts",
        "messages",
        "429",
        "slowest alert",
        "pages",
        "slowest page",
        &target,
    ]);
    for receiver in receivers {
        let counts = &window.arrivals.counts[*receiver as usize];
        let pages = counts.page_delays_s.len();
        let page_s = largest(&counts.page_delays_s);
        let all_pages_s = if pages < PAGE_DELAYS_S.len() { f64::INFINITY } else { page_s };
        rows.push(vec![
            receiver.name().to_owned(),
            counts.firing.to_string(),
            counts.messages.to_string(),
            counts.rejected.to_string(),
            format_seconds(largest(&counts.alert_delays_s)),
            format!("{pages} of {}", PAGE_DELAYS_S.len()),
            format_seconds(page_s),
            target_result(all_pages_s, PAGE_TARGET_S).to_owned(),
        ]);
    }
    println!("\nat the end of a window of {:.1?}:", window.length);
    print_table(&rows);
    let healthy = &window.arrivals.counts[Receiver::Healthy as usize];
    let all = plan.all_alerts();
    if healthy.firing < all {
        println!("the healthy webhook has only {} of {all} alerts: MISSED", healthy.firing);
        return;
    }
    println!(
        "the healthy webhook had all {all} alerts {} after the first failure; target of \
         {ALERT_TARGET_S} s for its slowest alert: {}",
        format_seconds(window.arrivals.latest_s),
        target_result(largest(&healthy.alert_delays_s), ALERT_TARGET_S),
    );
}

/// The processor time of one coordinator during the storm.
struct Cost {
    name: String,
    total_s: f64,
    /// The time for the probes without alerts, scaled to the length of the storm's window.
    quiet_s: f64,
}

impl Cost {
    fn difference_s(&self) -> f64 {
        self.total_s - self.quiet_s
    }
}

/// Returns the cost of each coordinator, and marks each one that led during the storm.
fn costs(measured: &Measured) -> Vec<Cost> {
    let scale = measured.storm.length.div_duration_f64(measured.quiet.length);
    let leaders = leaders(&measured.samples);
    let mut costs = Vec::new();
    for (i, total_s) in measured.storm.cpu_s.iter().enumerate() {
        let mut name = format!("c{}", i + 1);
        if leaders.iter().any(|leader| leader.name == name) {
            name += " (leader)";
        }
        costs.push(Cost { name, total_s: *total_s, quiet_s: measured.quiet.cpu_s[i] * scale });
    }
    costs
}

/// The leaders that `probity status` named, in order, and each once for its term.
fn leaders(samples: &[Sample]) -> Vec<&Leader> {
    let mut leaders: Vec<&Leader> = samples.iter().filter_map(|s| s.leader.as_ref()).collect();
    leaders.dedup();
    leaders
}

fn format_per_message(cpu_s: f64, window: &Window) -> String {
    format!("{:.3} ms", 1e3 * cpu_s / window.arrivals.messages() as f64)
}

pub(super) fn print_coordinators(measured: &Measured) {
    let mut rows = header(&[
        "coordinator",
        "CPU",
        "without alerts",
        "difference",
        "CPU/message",
        "difference/message",
    ]);
    for cost in costs(measured) {
        rows.push(vec![
            cost.name.clone(),
            format_seconds(cost.total_s),
            format_seconds(cost.quiet_s),
            format_seconds(cost.difference_s()),
            format_per_message(cost.total_s, &measured.storm),
            format_per_message(cost.difference_s(), &measured.storm),
        ]);
    }
    println!();
    print_table(&rows);
}

pub(super) fn print_status(samples: &[Sample]) {
    let leaders = leaders(samples);
    // The terms also reveal an election that started and ended between two samples.
    let terms: Vec<String> =
        leaders.iter().map(|leader| format!("{} in term {}", leader.name, leader.term)).collect();
    println!("leader changes: {} ({})", leaders.len().saturating_sub(1), terms.join(", "));
    let answered = samples.iter().filter(|sample| sample.leader.is_some());
    let took_s: Vec<f64> = answered.map(|sample| sample.took.as_secs_f64()).collect();
    let failed = samples.len() - took_s.len();
    let slowest_s = largest(&took_s);
    println!(
        "probity status: {failed} of {} runs failed, the slowest response took {}; target \
         {STATUS_TARGET_S} s: {}",
        samples.len(),
        format_seconds(slowest_s),
        target_result(if failed > 0 { f64::INFINITY } else { slowest_s }, STATUS_TARGET_S),
    );
}

pub(super) fn print_drain(seen: &Seen) {
    let mut rows = header(&["receiver", "firing", "resolved"]);
    for receiver in Receiver::WEBHOOKS {
        let inbox = seen.inbox(receiver);
        rows.push(vec![
            receiver.name().to_owned(),
            inbox.firing.len().to_string(),
            inbox.resolved.len().to_string(),
        ]);
    }
    print_table(&rows);
}

pub(super) fn print_comparison(ours: &Measured, alertmanager: &Window) {
    let theirs_s = alertmanager.cpu_s[0];
    println!(
        "\nAlertmanager used {} of CPU, or {} for each message; the ratios to it:",
        format_seconds(theirs_s),
        format_per_message(theirs_s, alertmanager),
    );
    let target = format!("target {CPU_TARGET}");
    let mut rows = header(&["coordinator", "CPU", &target, "difference", &target]);
    for cost in costs(ours) {
        let mut row = vec![cost.name.clone()];
        for ratio in [cost.total_s / theirs_s, cost.difference_s() / theirs_s] {
            row.push(format!("{ratio:.2}"));
            row.push(target_result(ratio, CPU_TARGET).to_owned());
        }
        rows.push(row);
    }
    print_table(&rows);
}
