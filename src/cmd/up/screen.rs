//! The first screen of `up`: the state of probes and SLOs, and the commands to try next. A few get
//! a row each. Many get a count, and one line for each problem.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use probity_api::{AlertState, List, Object, Outcome, Probe, Slo, Verdict};
use probity_proto::text::shell_word;
use probity_proto::v1::Reason;

use crate::client::api::{Api, parse};
use crate::client::kind::Kind;
use crate::client::settings::{SERVER, Settings};
use crate::cmd::resources::{describe, get};
use crate::cmd::slo;
use crate::render::cells::{decimal, joined, seconds};
use crate::render::output::{invoked, print_lines};

/// More rows than this do not fit a terminal.
pub(super) const ROWS_MAX: usize = 20;
/// How long the first screen waits for verdicts.
const VERDICTS_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_EVERY: Duration = Duration::from_millis(250);
/// Three runs by each of the three probers.
const RUNS_MIN: u64 = 9;
const PROBES: &str = "/api/v1/probes?checks=false";

/// Writes commands that reach this `up` when they are pasted.
pub(super) struct CommandHints {
    flags: String,
    has_login: bool,
}

impl CommandHints {
    pub(super) fn new(settings: &Settings) -> CommandHints {
        let server = settings.server.iter().filter(|server| *server != SERVER);
        let server = server.map(|server| format!(" --server {}", shell_word(server)));
        let tls = settings
            .tls_dir
            .iter()
            .map(|dir| format!(" --tls-dir {}", shell_word(&dir.to_string_lossy())));
        CommandHints { flags: server.chain(tls).collect(), has_login: settings.tls_dir.is_some() }
    }

    pub(super) fn of(&self, words: &str) -> String {
        format!("{} {words}{}", shell_word(&invoked()), self.flags)
    }
}

/// Waits until the first probes have a verdict, or a reason for having none. They stand for all
/// others, so the wait costs the same with any number of probes.
pub(super) async fn wait_until_probing(api: &mut Api) {
    let deadline = Instant::now() + VERDICTS_TIMEOUT;
    while Instant::now() < deadline {
        if let Ok(page) = api.page(&format!("{PROBES}&limit={ROWS_MAX}")).await
            && parse::<List<Probe>>(&page).is_ok_and(|probes| probes.items.iter().all(settled))
        {
            return;
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

/// Whether `probity up` can stop waiting for this probe's verdict. Any one of these conditions is
/// enough:
///
/// - The probe has a verdict, and at least 9 good or 9 bad runs. (`up` starts three probers, so
///   that is three runs each.)
/// - The probe has missed a run, so its probers may be unable to run it.
/// - The probe's interval is more than 3 s, so waiting would take too long.
fn settled(probe: &Object<Probe>) -> bool {
    let Probe { runs, verdict, .. } = &probe.status;
    let missed = runs.missed.values().any(|count| *count > 0);
    let interval_us = probity_proto::units::parse_duration(&describe::interval(probe));
    let short = interval_us.is_ok_and(|us| us <= 3_000_000);
    let done = runs.good.max(runs.bad) >= RUNS_MIN;
    missed || !short || *verdict != Verdict::Unknown && done
}

pub(super) async fn print(api: &mut Api, hints: &CommandHints, is_demo: bool, started: Instant) {
    let Ok(answer) = api.read(PROBES).await else { return };
    let probes: List<Probe> = parse(&answer).unwrap_or_default();
    if probes.items.len() > ROWS_MAX {
        let state = |probe: &Probe| probe.health.state.to_string();
        print_lines(&summary("probes", &probes.items, state, probe_problem));
    } else {
        print_lines(&get::table(Kind::PROBE, &answer).unwrap_or_default());
    }
    let slos: List<Slo> = api.get("/api/v1/slos").await.unwrap_or_default();
    if slos.items.len() > ROWS_MAX {
        print_lines(&summary("SLOs", &slos.items, budget_state, slo_problem));
    } else {
        slos.items.iter().for_each(|slo| print_lines(&slo_lines(slo, is_demo)));
    }
    let mut lines = vec![
        String::new(),
        format!("Ready in {}. In another terminal:", seconds(started.elapsed().as_secs_f64())),
    ];
    let mut suggest = |words: &str, note: &str| lines.push(format!("  {}{note}", hints.of(words)));
    if hints.has_login {
        suggest("token create NAME --role operator", "    # a login for the web page");
    }
    if !probes.items.is_empty() {
        suggest("get probes -w", "");
    }
    if is_demo {
        suggest("drill shop-http", "            # what would page?");
        suggest("gameday run shop-outage", "    # 1 minute; the web page has a button");
        suggest("gameday explore shop", "       # find its dependencies");
    }
    if probes.items.is_empty() {
        lines.push(format!(
            "  {} add URL    # no probes yet; the web page adds one too",
            shell_word(&invoked())
        ));
    }
    let is_service = std::env::var("SYSTEMD_EXEC_PID") == Ok(std::process::id().to_string());
    if !is_service {
        lines.push("Ctrl-C stops everything.".to_owned());
    }
    print_lines(&lines);
}

/// A count by state, and then the problems, the most common first.
fn summary<S>(
    plural: &str,
    items: &[Object<S>],
    state: fn(&S) -> String,
    problem: fn(&S) -> Option<String>,
) -> Vec<String> {
    let states = group(items, |status| Some(state(status)));
    let counts = states.iter().map(|(state, names)| format!("{} {state}", names.len()));
    let mut lines = vec![format!("{} {plural}: {}", items.len(), joined(counts, ", "))];
    let problems = group(items, problem);
    lines.extend(problems.iter().take(ROWS_MAX).map(|(problem, names)| match names.len() {
        1 => format!("  {}: {problem}", names[0]),
        count => format!("  {count} {plural}, such as {}: {problem}", names[0]),
    }));
    if problems.len() > ROWS_MAX {
        lines.push(format!("  and {} more", problems.len() - ROWS_MAX));
    }
    lines
}

/// The names of the objects for each text, the largest group first.
fn group<S>(items: &[Object<S>], text: impl Fn(&S) -> Option<String>) -> Vec<(String, Vec<&str>)> {
    let mut groups: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for item in items {
        if let Some(text) = text(&item.status) {
            groups.entry(text).or_default().push(&item.metadata.name);
        }
    }
    let mut groups: Vec<_> = groups.into_iter().collect();
    groups.sort_by_key(|(_, names)| std::cmp::Reverse(names.len()));
    groups
}

fn probe_problem(probe: &Probe) -> Option<String> {
    if let Some(why) = &probe.nobody {
        return Some(format!("no prober: {why}"));
    }
    match (probe.last_reason.as_ref()?, &probe.last_message) {
        (Outcome::Known(Reason::Good), _) => None,
        (Outcome::Known(Reason::NoPermission), Some(message)) => Some(message.clone()),
        (reason, _) => Some(reason.to_string()),
    }
}

fn budget_state(slo: &Slo) -> String {
    let spent =
        if slo.budget.estimated { "maybe with no budget left" } else { "with no budget left" };
    let known = if slo.budget.left_ppm > 0 { "with budget left" } else { spent };
    if slo.budget.unknown { "with an unknown budget" } else { known }.to_owned()
}

fn slo_problem(slo: &Slo) -> Option<String> {
    let firing = slo.rules.iter().find(|rule| rule.state == AlertState::Firing);
    firing.map(|rule| format!("{} fires", rule.name)).or_else(|| slo.why_unknown())
}

fn slo_lines(item: &Object<Slo>, is_demo: bool) -> Vec<String> {
    let mut lines = vec![String::new(), slo::headline(item)];
    if let Some(rule) = item.status.rules.first().filter(|_| item.status.target_ppm > 0) {
        let word = if is_demo { ": demo rules" } else { "" };
        lines.push(format!(
            "  a full outage pages after {} ({}x, {}/{}{word})",
            seconds(rule.full_outage_fires_after_seconds),
            decimal(rule.burn_rate),
            window(rule.long_seconds),
            window(rule.short_seconds),
        ));
    }
    lines
}

/// Formats the window of a rule in the duration syntax of resources: "1m", not "60 s".
fn window(length_s: f64) -> String {
    probity_proto::units::format_duration((length_s * 1e6) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hints_are_quoted_for_a_shell() {
        let settings = Settings {
            server: vec!["[::1]:7601".to_owned()],
            tls_dir: Some("my data/tls".into()),
            namespace: String::new(),
            namespace_given: false,
            stale: false,
            token: None,
        };

        let flags = CommandHints::new(&settings).flags;

        assert_eq!(flags, " --server '[::1]:7601' --tls-dir 'my data/tls'");
    }
}
