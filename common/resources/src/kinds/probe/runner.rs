//! Defines `command:` and `browser:` of a probe. Both only name what a runner offers, and the
//! runner checks each value again.

use std::collections::BTreeMap;

use probity_proto::runner::WAIT_US_MAX;
use probity_proto::units::{SECOND_US, parse_milli};
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;

use crate::credentials::secret;
use crate::define::*;
use crate::oddity::{ANY, Oddity};

/// The default interval and timeout of a journey. The second is that of Playwright.
pub(super) const JOURNEY_INTERVAL_US: u64 = 300 * SECOND_US;
pub(super) const JOURNEY_TIMEOUT_US: u64 = 30 * SECOND_US;
/// A runner makes each run once, because a run may change something.
pub(super) const ATTEMPT_KEYS: [&str; 3] = ["retries", "attemptTimeout", "invert"];
/// A command opens its own connections.
pub(super) const NET_KEYS: [&str; 5] = ["family", "attemptDelay", "source", "resolver", "hosts"];
const ENTRIES_MAX: usize = 32;
const PATH_BYTES_MAX: usize = 255;
const CHOICE_BYTES_MAX: usize = 1_024;
const TARGET: &str = "$(target.address)";

fields! {
    pub(super) struct CommandFields {
        /// The name of a command in the runner's configuration.
        name: String = name().required(),
        /// The values of its parameters, such as {host: $(target.address)}.
        with: BTreeMap<String, String> = map_of(ENTRIES_MAX, None, text()),
        /// Secrets, by the names of their environment variables. The runner must allow each name.
        secrets: BTreeMap<String, String> = variables(),
    }
}

fields! {
    pub(super) struct BrowserFields {
        /// A project in the runner's configuration, and a test file in its directory.
        journey: String = parsed(journey, "shop/buy.spec.ts").required(),
        /// The Playwright project to run. By default, all projects that use Chromium run.
        project: Option<String> = choice("chromium"),
        /// Run only the tests whose title or tags match this regular expression, as with --grep.
        grep: Option<String> = choice("smoke"),
        /// Leave out the tests that match this regular expression, as with --grep-invert.
        grep_invert: Option<String> = choice("destructive"),
        /// Secrets, by the names of their environment variables. The runner must allow each name.
        secrets: BTreeMap<String, String> = variables(),
        /// Hosts that get the traceparent header, in addition to the target's host.
        own_hosts: Vec<String> = list_of(0..=ENTRIES_MAX, "hosts", parsed(host, "api.example.com")),
        /// Limits of web vitals. A run is bad if one of its pages is above a limit.
        vitals: BTreeMap<String, u64> = object(vitals),
        /// Keep a Playwright trace of each failed run. It contains passwords and cookies.
        trace: bool = flag().or("false"),
        /// Let drills run the journey against the real site, up to four times for each host.
        allow_drills: bool = flag().or("false"),
        /// Let a run be good although a test is skipped, or fails as test.fail expects.
        allow_skips: Option<bool> = flag().by_default("false"),
    }
}

fields! {
    struct VitalFields {
        /// Time to first byte.
        ttfb: Option<u64> = duration(),
        /// First contentful paint.
        fcp: Option<u64> = duration(),
        /// Largest contentful paint.
        lcp: Option<u64> = duration(),
        /// Interaction to next paint.
        inp: Option<u64> = duration(),
        /// Cumulative layout shift.
        cls: Option<u64> = positive_number(layout_shift, "0.1", None),
    }
}

fn variables() -> Type<BTreeMap<String, String>> {
    let keys = Keys {
        pattern: "^[A-Za-z_][A-Za-z0-9_]{0,63}$",
        what: "name of an environment variable",
        hint: "expected letters, digits and _, such as PGPASSWORD",
    };
    map_of(ENTRIES_MAX, Some(keys), secret())
}

fn journey(text: &str) -> Result<String, String> {
    let is_plain = |file: &str| file.split('/').all(|part| !["", ".", ".."].contains(&part));
    match text.split_once('/') {
        Some((project, file)) if is_plain(file) && text.len() <= PATH_BYTES_MAX => {
            crate::read::name(project).map(|_| text.to_owned())
        }
        Some(_) | None => Err(format!(
            "invalid journey {text:?}: expected PROJECT/FILE, such as shop/buy.spec.ts"
        )),
    }
}

/// A text that chooses tests. Only Playwright can tell whether it does.
fn choice(example: &'static str) -> Type<String> {
    let parse = |text: &str| {
        if !(1..=CHOICE_BYTES_MAX).contains(&text.len()) || text.contains(char::is_control) {
            return Err(format!("expected one line of 1 to {CHOICE_BYTES_MAX} bytes"));
        }
        if text.contains("$(") {
            return Err(format!("invalid text {text:?}: references are not filled in here"));
        }
        Ok(text.to_owned())
    };
    parsed(parse, example)
}

fn host(text: &str) -> Result<String, String> {
    if text.is_empty() || text.contains(['/', '*', ' ']) {
        return Err(format!("invalid host {text:?}: expected a name such as api.example.com"));
    }
    Ok(text.to_owned())
}

fn layout_shift(text: &str) -> Result<u64, String> {
    match parse_milli(text) {
        Ok(milli @ 1..) => Ok(milli.saturating_mul(1_000)),
        Ok(0) | Err(_) => Err(format!("invalid limit {text:?}: expected a number such as 0.1")),
    }
}

fn vitals(f: VitalFields, _: &mut ValidationErrors) -> BTreeMap<String, u64> {
    let all = [("ttfb", f.ttfb), ("fcp", f.fcp), ("lcp", f.lcp), ("inp", f.inp), ("cls", f.cls)];
    all.into_iter().filter_map(|(name, limit)| Some((name.to_owned(), limit?))).collect()
}

pub(super) fn command(f: CommandFields, _: &mut ValidationErrors) -> CommandCheck {
    CommandCheck { name: f.name, parameters: f.with, secrets: f.secrets, ..Default::default() }
}

/// What `browser:` says.
#[derive(Debug, Clone, Default)]
pub(super) struct Journey {
    pub(super) check: BrowserCheck,
    pub(super) allow_skips: Option<bool>,
}

pub(super) fn browser(f: BrowserFields, _: &mut ValidationErrors) -> Journey {
    let check = BrowserCheck {
        journey: f.journey,
        project: f.project.unwrap_or_default(),
        grep: f.grep.unwrap_or_default(),
        grep_invert: f.grep_invert.unwrap_or_default(),
        secrets: f.secrets,
        own_hosts: f.own_hosts,
        trace: f.trace,
        allow_drills: f.allow_drills,
        vital_limits: f.vitals,
        ..BrowserCheck::default()
    };
    Journey { check, allow_skips: f.allow_skips }
}

/// Whether a skipped test makes a run of the probe bad.
pub(crate) fn fails_on_skips(probe: &ProbeSpec) -> bool {
    probe.fail_on.iter().any(|name| name == ANY || name == Oddity::JourneySkip.name())
}

/// Makes a run with a skipped test bad.
pub(crate) fn fail_on_skips(probe: &mut ProbeSpec) {
    if !fails_on_skips(probe) {
        probe.fail_on.push(Oddity::JourneySkip.name().to_owned());
    }
}

/// Applies a written `allowSkips`. Without one, `strict_defaults.rs` decides.
pub(super) fn apply_allow_skips(
    allow_skips: Option<bool>,
    spec: &mut ProbeSpec,
    here: &Here,
    errors: &mut ValidationErrors,
) {
    match allow_skips {
        Some(false) => fail_on_skips(spec),
        Some(true) if fails_on_skips(spec) => {
            let message = "failOn makes a run with a skipped test bad";
            here.reject(errors, "browser.allowSkips", message, "remove one of them");
        }
        Some(true) | None => {}
    }
}

/// Gives a command or a journey its target and its time in the queue, and refuses the options of
/// the probe that would have no effect.
pub(super) fn complete(spec: &mut ProbeSpec, here: &Here, errors: &mut ValidationErrors) {
    let has_target = here.has("target") || here.has("targets");
    let target = if has_target { TARGET.to_owned() } else { String::new() };
    let wait_us = spec.interval_us.min(WAIT_US_MAX);
    let Some(CheckKind { kind: Some(kind) }) = &mut spec.kind else { return };
    if let Kind::Command(check) = kind {
        check.address = target;
        check.wait_us = wait_us;
        if !check.parameters.values().any(|value| value.contains("$(target.")) {
            let why = "unless a value of command.with refers to it, such as $(target.address)";
            here.warn_unused(errors, &["target", "targets"], why);
        }
    } else if let Kind::Browser(check) = kind {
        check.base_url = target;
        check.wait_us = wait_us;
    } else {
        return;
    }
    if spec.limits.iter().any(|limit| limit.phase != "total") {
        let message = "a command or a journey has no phases";
        here.reject(errors, "maxDuration", message, "expected one duration, such as 10s");
    }
    if spec.net.as_ref().is_some_and(|net| net.family() == AddressFamily::Both) {
        let message = "a journey runs once, so it cannot test both families";
        here.reject(errors, "family", message, "write one probe for each");
    }
}
