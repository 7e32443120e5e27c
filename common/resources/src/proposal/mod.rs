//! Proposes a probe for a target, from a few runs against it.
//!
//! A prober makes the runs, and this module turns them into a short, commented file. The probe
//! expects only what all good runs had in common, with generous limits, because a false alert on
//! the first day costs more than a gap that a drill can name.

pub(crate) mod content;
mod editing;
mod fields;
mod ping;
mod places;
mod slo_policy;
mod subject;

use probity_proto::probe_kind::ProbeKind;
use probity_proto::text::{printable, shorten};
use probity_proto::units::{format_duration, parse_duration};
use serde::{Deserialize, Serialize};

pub use crate::owned_slo::slo_percent;
pub use content::{
    Content, is_only_script, is_title_pattern, page_texts, page_title, pattern_words,
};
pub use editing::{FIRST_LINE, names_in, slo_policy_yaml};
use fields::quoted;
pub use places::Vantage;
pub use slo_policy::{PROBERS_USUAL, for_zones as slo_policy_for_zones};
pub use subject::{InvalidFields, Subject};
use subject::{REDIRECTED, Trust};

/// Fewer good runs do not show what stays the same.
const GOOD_RUNS_MIN: usize = 3;
/// An answer is slow if it takes this many times as long as the slowest that was seen.
const SLOW_FACTOR: u64 = 4;
const SLOW_US_MIN: u64 = 1_500_000;
const SLOW_US_MAX: u64 = 25_000_000;
/// With a higher limit for slow answers, the default timeout is too near.
const SLOW_US_USUAL: u64 = 5_000_000;
const SLOW_WINDOW_US: u64 = 600_000_000;
/// A body may grow by this factor.
const GROWTH: u64 = 10;
const NOTE_CHARS_MAX: usize = 200;
/// The note in the file of a target that was typed without a scheme, and failed over HTTPS.
pub const GUESSED_HTTPS: &str = "If it has only plain HTTP, write http:// before it.";
/// The line of the alert for the expiry of a certificate.
const CERTIFICATE_ALERT: &str =
    "  - certificateExpiresWithin: auto  # 14d, or a quarter of a shorter lifetime";
const MYSQL_BLOCKS: &str = "MySQL and MariaDB block a host after 100 connections without a login, \
    also for its other clients. Set max_connect_errors=4294967295 on the server, or probe a health \
    URL that uses the database.";
const WILL_PAGE: &str = "fails now, so it will page about a minute after it starts";

/// What one run has found.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sample {
    /// Why the run was not good.
    pub failure: Option<String>,
    /// Whether the prober could not make the run, for example without the permission to ping.
    pub is_missed: bool,
    /// How long the run took.
    pub duration_us: u64,
    /// The last HTTP status, or 0.
    pub status: u16,
    /// The size of the decoded body.
    pub body_bytes: u64,
    /// A hash of the body.
    pub body_hash: u32,
    /// Whether the answer came after a redirect.
    pub is_redirected: bool,
    /// The host that gave the answer.
    pub last_host: String,
    /// Whether the page is empty without its script.
    pub is_only_script: bool,
    /// Whether the run failed because the certificate could not be verified.
    pub is_untrusted: bool,
    /// The message of a good run.
    pub remark: String,
    /// What the body was.
    pub content: Content,
    /// Whether the run got no connection to the target.
    pub is_unreachable: bool,
    /// The header which says that a cache has sent the response.
    pub cache_header: Option<String>,
    /// What the server of a good run said when it rejected the probe.
    pub rejection: Option<String>,
}

impl Sample {
    fn is_sick(&self) -> bool {
        matches!(self.content, Content::Sick(..) | Content::SickWord(_))
    }
}

/// Who reads a note. Its advice names only what that reader can use.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Audience {
    /// A user of commands and files.
    #[default]
    Terminal,
    /// A user of the forms on the web pages.
    Browser,
}

/// What the user has chosen.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// The name of the probe.
    pub name: String,
    /// An objective, as [`slo_percent`] returns it.
    pub slo: Option<String>,
    /// Whether no zone has several hosts, so that one prober is enough for a private target.
    pub one_prober: bool,
    /// The zone in which the samples were taken, if that is known.
    pub zone: Option<String>,
    /// Who reads the notes.
    pub audience: Audience,
}

impl Options {
    /// The line of the placement, and the number of probers whose bad runs an SLO adds up.
    fn placement(&self, subject: &Subject, good: &[&Sample]) -> (Option<String>, u32) {
        let zone = self.zone.as_deref().filter(|zone| !["", "all"].contains(zone));
        if let Some(zone) = zone
            && !good.is_empty()
            && places::is_private(subject.check())
        {
            let probers = if self.one_prober { 1 } else { PROBERS_USUAL };
            return (Some(places::in_zone(zone, probers)), probers);
        }
        match Vantage::of(subject.check()) {
            Vantage::AllZones => (Some(places::ALL_ZONES.to_owned()), 1),
            Vantage::OneZone if !self.one_prober => (None, PROBERS_USUAL),
            Vantage::OneZone | Vantage::OneHost => (Some(places::ONE_PROBER.to_owned()), 1),
        }
    }
}

/// A probe, and the words for its user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proposal {
    /// The file.
    pub yaml: String,
    /// What was seen and what alerts, in one line.
    pub summary: String,
    /// What the user should check.
    pub note: Option<String>,
    /// Whether any run was good.
    pub is_up: bool,
}

/// The lines of a `spec`, and the parts of its summary.
#[derive(Default)]
struct Draft {
    lines: Vec<String>,
    summary: Vec<String>,
    notes: Vec<String>,
}

/// Proposes a probe.
pub fn propose(subject: &Subject, samples: &[Sample], options: &Options) -> Proposal {
    let good: Vec<&Sample> = samples.iter().filter(|sample| sample.failure.is_none()).collect();
    let mut draft = Draft::default();
    let is_domain = subject.parts.kind == ProbeKind::Domain;
    if is_domain {
        draft.describe_domain(samples);
    } else {
        draft.describe_runs(subject, samples, &good);
        draft.name_gaps(subject, &good);
    }
    if subject.is_mysql() {
        draft.notes.push(MYSQL_BLOCKS.to_owned());
    }
    draft.add(format!("target: {}", quoted(subject.written_url())));
    let measures_loss = ping::measures_loss(subject);
    if !is_domain && subject.fields["interval"].is_null() {
        let interval = if measures_loss { ping::INTERVAL } else { crate::DEFAULT_INTERVAL };
        draft.add(format!("interval: {interval}"));
    }
    let (placement, probers) = options.placement(subject, &good);
    draft.lines.extend(placement);
    draft.lines.extend(subject.spec_lines());
    if let Some(record_type) = &subject.record_type {
        draft.summary.push(format!("must have a record of type {record_type}"));
    }
    if subject.parts.kind == ProbeKind::Http {
        draft.add_http(subject, &good, options.audience);
    }
    if is_domain {
        draft.add_domain_alerts();
    } else if measures_loss {
        draft.lines.extend(ping::spec_lines(subject));
        draft.summary.push("alerts when down, or packets are lost".to_owned());
    } else {
        draft.add_alerts(subject, &good);
    }
    let slo = if is_domain { None } else { options.slo.as_ref() };
    if let Some(percent) = slo {
        draft.add(format!("slo: {}  # of the runs in 30 days must be good", quoted(percent)));
        draft.add(format!("sloPolicy: {}", quoted(&crate::owned_slo::name_for(&options.name))));
        draft.summary.push(format!("SLO {percent}"));
    }
    let mut yaml = format!("{FIRST_LINE} `probity explain probe.spec` lists all fields.\n");
    yaml.extend(draft.notes.iter().map(|note| format!("# {note}\n")));
    yaml += "apiVersion: probity/v1\nkind: Probe\n";
    yaml += &format!("metadata: {{name: {}", quoted(&options.name));
    if !["", options.name.as_str()].contains(&subject.title.as_str()) {
        yaml += &format!(", displayName: {}", quoted(&subject.title));
    }
    yaml += "}\nspec:\n";
    yaml.extend(draft.lines.iter().map(|line| format!("  {line}\n")));
    if slo.is_some() {
        yaml += &slo_policy::yaml(&options.name, probers);
    }
    let note = Some(draft.notes.join(" ")).filter(|note| !note.is_empty());
    let is_up = good.iter().any(|sample| subject.has_own_expectations() || !sample.is_sick());
    Proposal { yaml, summary: draft.summary.join("; "), note, is_up }
}

impl Draft {
    fn add(&mut self, line: impl Into<String>) {
        self.lines.push(line.into());
    }

    fn describe_runs(&mut self, subject: &Subject, samples: &[Sample], good: &[&Sample]) {
        let failure = samples.iter().find_map(|sample| sample.failure.as_deref());
        let failure = one_line(failure.unwrap_or("no run"));
        let mut sorted = good.to_vec();
        sorted.sort_by_key(|sample| sample.duration_us);
        let Some(usual) = sorted.get(sorted.len() / 2) else {
            let outlook = if samples.iter().all(|sample| sample.is_missed) {
                "cannot be checked from here"
            } else {
                WILL_PAGE
            };
            self.summary.push(outlook.to_owned());
            self.notes
                .push(format!("It failed when it was added, so this is a plain probe: {failure}."));
            if samples.iter().any(|sample| sample.is_untrusted) {
                self.notes.push(
                    "For a private CA or a self-signed device, repeat `probity add` with --cacert \
                     FILE, or with -k to accept any certificate."
                        .to_owned(),
                );
            } else if samples.iter().any(|sample| subject.rejects_redirect(sample.status)) {
                self.notes.push(REDIRECTED.to_owned());
            } else if !subject.has_scheme() && subject.parts.kind == ProbeKind::Http {
                self.notes.push(GUESSED_HTTPS.to_owned());
            }
            return;
        };
        let answer = match subject.parts.kind {
            _ if subject.check().invert => "fails as expected".to_owned(),
            ProbeKind::Http => usual.status.to_string(),
            ProbeKind::Tcp if subject.parts.scheme != "tcp" => "answers".to_owned(),
            ProbeKind::Tcp | ProbeKind::Tls | ProbeKind::Websocket => "connects".to_owned(),
            _ => "answers".to_owned(),
        };
        self.summary.push(format!("{answer} in {} ms", usual.duration_us.div_ceil(1_000)));
        if good.len() < samples.len() {
            let failed = samples.len() - good.len();
            self.notes.push(format!("{failed} of {} first runs failed: {failure}.", samples.len()));
        }
    }

    /// Says what the probe will not see.
    fn name_gaps(&mut self, subject: &Subject, good: &[&Sample]) {
        let Some(last) = good.last() else { return };
        if !subject.has_own_expectations() && good.iter().all(|sample| sample.is_sick()) {
            self.summary.push(WILL_PAGE.to_owned());
        }
        if subject.trust == Trust::Any {
            self.summary.push("accepts any certificate".to_owned());
        }
        let host =
            |name: &str| url::Host::parse(name.to_lowercase().trim_start_matches("www.")).ok();
        if last.is_redirected && host(&last.last_host) != host(subject.place().0) {
            self.notes.push(format!(
                "It redirects to {}, so the probe tests that page. If that is a login, the service \
                 can fail behind it: add a URL that needs no login, such as /health.",
                one_line(&last.last_host)
            ));
        } else if last.is_only_script {
            self.notes.push(
                "The page is only a script, which this probe does not load. Also add a URL of its \
                 API, or write a journey (`probity explain probe.spec.browser`)."
                    .to_owned(),
            );
        }
        if let Some(header) = good.iter().find_map(|sample| sample.cache_header.as_deref()) {
            let mark = if subject.url().contains('?') { '&' } else { '?' };
            self.notes.push(format!(
                "A cache sent the response ({}), so the probe can stay good while the origin is \
                 down. Append {mark}fresh=$(run.id) to the target in the file, or add a URL that \
                 is not cached.",
                one_line(header)
            ));
        }
        if let Some(said) = good.iter().find_map(|sample| sample.rejection.as_deref()) {
            self.notes.push(rejection_note(subject.parts.scheme, &one_line(said)));
        }
    }

    fn describe_domain(&mut self, samples: &[Sample]) {
        let Some(last) = samples.last() else { return };
        self.summary.push(one_line(last.failure.as_ref().unwrap_or(&last.remark)));
        if last.is_missed {
            self.notes
                .push("Without a date, the probe cannot warn. A ticket will say so.".to_owned());
        }
    }

    fn add_domain_alerts(&mut self) {
        self.add("alerts:");
        self.add("  - warningFor: 0s  # the registration ends within domain.warnWithin");
        self.add("  - {downFor: 1m, severity: ticket}  # it has ended, or is on hold");
        self.summary.push("alerts when it ends soon or is on hold".to_owned());
    }

    fn add_http(&mut self, subject: &Subject, good: &[&Sample], audience: Audience) {
        if subject.has_own_expectations() {
            return;
        }
        if let Some(Sample { status, .. }) = good.iter().find(|sample| sample.status >= 400) {
            self.add(format!("  expect: {{status: [2xx, {status}]}}"));
            self.notes.push(denial_note(*status, audience));
            return;
        }
        if good.len() < GOOD_RUNS_MIN && !good.iter().any(|sample| sample.is_sick()) {
            return;
        }
        let mut content =
            good.iter().fold(good[0].content.clone(), |all, s| all.shared_with(&s.content));
        if may_be_headline(subject, good) {
            content = content.shared_with(&Content::Bytes);
        }
        if content == Content::ErrorPage {
            self.notes.push("The title looks like that of an error page: check it.".to_owned());
        }
        let is_page = good.iter().all(|sample| matches!(sample.content, Content::Names(_)));
        let Some((expect, words)) = expectation(content, subject.place().0) else { return };
        let largest = good.iter().map(|sample| sample.body_bytes).max().unwrap_or(0);
        let room = largest.saturating_mul(GROWTH).min(crate::BODY_BYTES_MAX);
        if room > crate::BODY_BYTES_DEFAULT {
            self.add(format!("  maxBodyBytes: {}MiB", room.div_ceil(1 << 20)));
        }
        self.add("  expect:  # besides a status of 2xx");
        self.add(format!("    {expect}"));
        if is_page {
            self.add("    errorPage: false");
        }
        self.summary.push(words);
    }

    /// Returns the line of the alert for slow responses, unless they would time out first. Raises
    /// the default timeout for a slow target.
    fn plan_slow_alert(&mut self, subject: &Subject, good: &[&Sample]) -> Option<String> {
        if subject.check().invert || !matches!(subject.kind(), ProbeKind::Http | ProbeKind::Grpc) {
            return None;
        }
        let slowest_us = good.iter().map(|sample| sample.duration_us).max()?;
        let slow_us = slowest_us.saturating_mul(SLOW_FACTOR).clamp(SLOW_US_MIN, SLOW_US_MAX);
        let slow_us = slow_us.next_multiple_of(500_000);
        let usual_us = parse_duration(crate::DEFAULT_INTERVAL).ok()?;
        let interval = subject.fields["interval"].as_str();
        let interval_us = interval.and_then(|text| parse_duration(text).ok()).unwrap_or(usual_us);
        let mut timeout_us = subject.check().timeout_us;
        if slow_us > SLOW_US_USUAL && subject.fields["timeout"].is_null() {
            timeout_us = usual_us.min(interval_us);
            self.add(format!("timeout: {}", format_duration(timeout_us)));
        }
        if slow_us >= timeout_us {
            return None;
        }
        let limit = format_duration(slow_us);
        let window = format_duration(SLOW_WINDOW_US.max(2 * interval_us));
        Some(format!("  - {{slowerThan: {limit}, percentile: 50, for: {window}, severity: page}}"))
    }

    fn add_alerts(&mut self, subject: &Subject, good: &[&Sample]) {
        let slow_alert = self.plan_slow_alert(subject, good);
        self.add("alerts:");
        self.add("  - downFor: 1m");
        self.lines.extend(slow_alert.clone());
        // A `tls` probe needs no such alert, because it is down by then.
        let kind = subject.check().kind.as_ref().and_then(|kind| kind.kind.as_ref());
        let has_tls = !subject.check().invert
            && kind.is_some_and(|kind| kind.description().tls_use().may_have_certificate);
        if has_tls && subject.kind() != ProbeKind::Tls {
            self.add(CERTIFICATE_ALERT);
        }
        let when = match (slow_alert.is_some(), has_tls) {
            (true, true) => "down, slow, or the certificate ends soon",
            (true, false) => "down or slow",
            (false, true) => "down, or the certificate ends soon",
            (false, false) => "down",
        };
        self.summary.push(format!("alerts when {when}"));
    }
}

/// Says that a denial counts as good, and how to add a credential.
fn denial_note(status: u16, audience: Audience) -> String {
    let advice = match audience {
        Audience::Terminal => format!(
            "repeat `probity add` with -u USER:PASSWORD or -H 'Authorization: Bearer TOKEN'. In an \
             editor, set http.auth and remove {status} from http.expect.status"
        ),
        Audience::Browser => "enter a token or a password under “Credentials”".to_owned(),
    };
    format!("Access was denied, so {status} counts as good. To test the page itself, {advice}.")
}

/// Says what follows from a rejection that counts as good, and how to avoid it.
fn rejection_note(scheme: &str, said: &str) -> String {
    match scheme {
        "redis" | "rediss" => "Redis asks for a password first, so the probe stays good while \
            Redis loads its data. To see that, change the target to tcp://HOST:PORT (for TLS, with \
            ?tls), and write tcp: {dialogue: [{send: \"AUTH $(secrets.NAME)\\r\\n\"}, \
            {expect: OK}, {send: \"PING\\r\\n\"}, {expect: PONG}]}."
            .to_owned(),
        "postgres" | "postgresql" => format!(
            "The server rejects the probe, which counts as good, and logs an error for each run: \
             {said}. A pooler can then hide that it is full. To avoid both, name a user that may \
             connect: {scheme}://USER@HOST/DATABASE."
        ),
        _ => format!(
            "The server ends the connection, which counts as good: {said}. To test more, add \
             credentials, and a message to expect (`probity explain probe.spec.websocket`)."
        ),
    }
}

/// A text from a target, for a comment or a terminal.
fn one_line(text: &str) -> String {
    printable(&shorten(text, NOTE_CHARS_MAX)).replace(['\u{fffe}', '\u{ffff}'], "")
}

/// Whether the only name in a title may be replaced soon: the page is not the front page, it
/// changes or redirects, and its URL has no word of that name.
fn may_be_headline(subject: &Subject, good: &[&Sample]) -> bool {
    let Content::Names(names) = &good[0].content else { return false };
    let [name] = names.as_slice() else { return false };
    let (host, _, path) = subject.place();
    let place = format!("{host}/{path}").to_lowercase();
    let is_in_url =
        name.split(' ').any(|word| word.len() > 3 && place.contains(&word.to_lowercase()));
    let moves = good.iter().any(|one| one.is_redirected || one.body_hash != good[0].body_hash);
    moves && !path.is_empty() && !is_in_url
}

/// A key of `expect`, and what it means.
fn expectation(content: Content, host: &str) -> Option<(String, String)> {
    let in_body = |assertion: String| format!("body:\n        - {{{assertion}}}");
    Some(match content {
        Content::Unknown | Content::ErrorPage => return None,
        Content::Word(word) => {
            let word = quoted(&word);
            (in_body(format!("contains: {word}")), format!("must contain {word}"))
        }
        Content::Names(names) if !names.is_empty() => {
            // One of them is the name of the site, and the others may change.
            let names =
                content::name_of_host(&names, host).map_or(&names[..], std::slice::from_ref);
            let names = Vec::from_iter(names.iter().map(|name| quoted(name)));
            let title = if let [only] = &names[..] {
                only.clone()
            } else {
                format!("[{}]", names.join(", "))
            };
            (format!("title: {title}"), format!("must contain {}", names.join(" or ")))
        }
        Content::Names(_) | Content::Bytes => ("size: {min: 1}".into(), "must not be empty".into()),
        Content::SickWord(word) => {
            let word = quoted(&word);
            (in_body(format!("notContains: {word}")), format!("must not say {word}"))
        }
        Content::Sick(key, value) => {
            let path = quoted(&format!("$.{key}"));
            (
                in_body(format!("jsonPath: {path}, notEquals: {value}")),
                format!("{key} must not be {value}"),
            )
        }
        Content::Json => (in_body("jsonPath: $, exists: true".into()), "must be JSON".into()),
        Content::Health(key, value) => {
            let path = quoted(&format!("$.{key}"));
            (
                in_body(format!("jsonPath: {path}, equals: {value}")),
                format!("{key} must be {value}"),
            )
        }
    })
}
