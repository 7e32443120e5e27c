//! Words for each kind of problem: what is broken, how badly, why, and what to do.

use probity_proto::check::CheckName;
use probity_proto::last_release::sentences;
use probity_proto::text::printable;
use probity_proto::times::{LocalTime, duration, exact};
use probity_proto::units;
use probity_proto::v1::alert_evidence::{
    Blind, Burn, Certificate, MemberSilent, PastOutage, Problem, Slow, StateDiffers, TargetsHeld,
};
use probity_proto::v1::*;

use super::failing::is_failing;
use super::parts::{Parts, reasons};
use super::{clock, copies, doubt, down, links, overload, packets, warning, zones};
use crate::alerting::alerts::catalog::ALL_RECEIVERS;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::built_in::blind::lacks_network;
use crate::alerting::outages::outage::{self, Kind, Outage};
use crate::alerting::{AlertSource, HasSource};
use crate::slo;
use crate::slo::buckets::scaled;
use crate::slo::impossible::IMPOSSIBLE;
use crate::state::State;

/// The annotation with the name that people read instead of the probe's.
pub const DISPLAY_NAME: &str = "display_name";

/// The name of what an alert is about, as its users know it.
pub fn subject(episode: &EpisodeRecord) -> String {
    if let Some(Problem::Burn(burn)) = episode.evidence.as_ref().and_then(|e| e.problem.as_ref())
        && crate::slo::split_group(&episode.slo).is_some()
    {
        return burn.service.clone();
    }
    if let Some(group) = links::group_of(episode) {
        return links::subject(group);
    }
    let service = episode.labels.get("service").filter(|service| !service.is_empty());
    let shown = episode.annotations.get(DISPLAY_NAME).map(String::as_str);
    match episode.source() {
        AlertSource::Slo(name) => service.map_or(name, String::as_str).to_owned(),
        AlertSource::Probe { probe, target: "" } => shown.unwrap_or(probe).to_owned(),
        AlertSource::Probe { probe, target } => format!("{} ({target})", shown.unwrap_or(probe)),
        AlertSource::Receiver(ALL_RECEIVERS) => "unrouted pages".to_owned(),
        source => source.label().1.to_owned(),
    }
}

/// Describes a problem as it was when its alert fired.
pub(super) fn at_firing(episode: &EpisodeRecord, evidence: &AlertEvidence) -> Parts {
    // The kind of the whole outage was not known yet.
    let outage = outage::as_stored(episode).map(|outage| Outage { kind: Kind::Failed, ..outage });
    describe(episode, evidence, outage, None, LocalTime::UTC)
}

/// Describes a problem. With a `state`, the parts are about its present. Without, they are about
/// the moment at which the alert fired.
pub(super) fn describe(
    episode: &EpisodeRecord,
    evidence: &AlertEvidence,
    outage: Option<Outage>,
    state: Option<&State>,
    zone: LocalTime<'_>,
) -> Parts {
    let (namespace, name) = (&episode.namespace, episode.source().label().1);
    let (subject, now) =
        (subject(episode), state.map_or(episode.fired_at_us, |s| s.calendar().date_us(s.now())));
    let show_runs = |parts: Parts| parts.pointing_at_own(episode, name, "the runs");
    let observed = evidence.observed.clone().unwrap_or_default();
    let present = match &evidence.problem {
        Some(Problem::Down(_)) => {
            let parts = down::describe(episode, &subject, outage, state, &observed, zone);
            let parts = if parts.next_step.is_empty() { show_runs(parts) } else { parts };
            return parts.in_zones(&observed);
        }
        Some(Problem::Slow(_)) if state.is_some_and(|state| down::is_down_now(state, episode)) => {
            return show_runs(Parts::of_state(&subject, "down"));
        }
        Some(Problem::Slow(runs)) => return show_runs(slow(&subject, runs)).in_zones(&observed),
        Some(Problem::Packets(found)) => return packets::describe(episode, &subject, found),
        Some(Problem::Certificate(c)) => return certificate(&subject, c, now, zone),
        Some(Problem::CommandWarning(runs)) => return show_runs(command_warning(&subject, runs)),
        Some(Problem::Burn(b)) => return burn(episode, b, &observed, state, zone),
        Some(Problem::NoData(missing)) => no_data(name, missing),
        Some(Problem::ProberSick(sick)) => {
            format!("prober {name} is unhealthy: {}", sick.reason)
        }
        Some(Problem::ProberSilent(silent)) => zones::prober_silent(name, silent, now, state),
        Some(Problem::ProberCopy(first)) => {
            let mut known = state.iter().flat_map(|state| &state.meta().prober_copies);
            copies::prober_copy(known.find(|copy| copy.prober == name).unwrap_or(first))
        }
        Some(Problem::ProberOverload(first)) => overload::describe(name, first, state),
        Some(Problem::WentBack(found)) => copies::went_back(found),
        Some(Problem::UncountedZone(notice)) => zones::not_counted(notice),
        Some(Problem::TargetsHeld(TargetsHeld { found, kept })) => format!(
            "discovery found {found} targets for probe {name} instead of {kept}: the {kept} are \
             kept until `probity targets accept {name} -n {namespace}`"
        ),
        Some(Problem::Warning(found)) => {
            let present = warning::problem(name, found, zone);
            return Parts { present, next_step: warning::advice(name, found), ..Parts::default() };
        }
        Some(Problem::DrillRegressed(found)) => format!(
            "a drill found failures of {name} that no longer paged ({}): see `probity describe \
             drill {name} -n {namespace}`",
            found.modes.join(", ")
        ),
        Some(Problem::GameDayFailed(found)) => game_day_failed(namespace, found),
        Some(Problem::GameDaySkipped(alert_evidence::GameDaySkipped { times, reason })) => format!(
            "the schedule of {name} was skipped {times} times in a row ({reason}): see `probity \
             get scenario {name} -n {namespace}`"
        ),
        Some(Problem::StateDiffers(difference)) => state_differs(name, difference),
        Some(Problem::Blind(counted)) => return blind(namespace, counted),
        Some(Problem::PastOutage(outage)) => past_outage(&subject, outage, now, zone),
        Some(Problem::MemberSilent(_)) => return member_silent(name, state),
        Some(Problem::LostPages(lost)) => return lost_pages(episode, lost, state),
        Some(Problem::UnroutedPages(found)) => return unrouted_pages(episode, found, state),
        // A newer release knows more kinds of problems.
        None => format!("{} of {subject} fires", episode.rule),
    };
    Parts { present, ..Parts::default() }
}

fn game_day_failed(namespace: &str, found: &alert_evidence::GameDayFailed) -> String {
    let alert_evidence::GameDayFailed { game_day, reason } = found;
    format!(
        "the scheduled game day {game_day} did not pass ({reason}): see `probity gameday report \
         {game_day} -n {namespace}`"
    )
}

/// The headlines of the episodes `ids`, which are the first of `count`.
fn list_pages(ids: &[String], count: u64, state: Option<&State>) -> String {
    let title = |id: &String| {
        let state = state?;
        let page = state.episodes.get(id)?;
        let parts = at_firing(page, page.evidence.as_ref()?);
        // An alert stays open for a while after its runs are good again.
        let fails_now = page.is_ongoing()
            && outage::of(state, page).is_none_or(|outage| is_failing(page, &outage));
        if fails_now {
            return Some(parts.label(&parts.present));
        }
        let has_recovered = page.is_over() && page.ending() == Ending::Recovered;
        let end = if has_recovered { ", now resolved" } else { "" };
        Some(parts.label(&parts.in_the_past()) + end)
    };
    let mut titles: Vec<String> = ids.iter().filter_map(title).collect();
    let unnamed = count.saturating_sub(titles.len() as u64);
    titles.dedup();
    if unnamed > 0 && !titles.is_empty() {
        titles.push(format!("and {unnamed} more"));
    }
    titles.join("; ")
}

fn unrouted_pages(episode: &EpisodeRecord, found: &UnroutedPages, state: Option<&State>) -> Parts {
    let (namespace, count) = (&episode.namespace, found.count);
    let pages = if count > 1 { format!("{count} pages") } else { "a page".to_owned() };
    Parts {
        present: format!("no route matches {pages}"),
        past: format!("no route matched {pages}"),
        extent: list_pages(&found.episodes, count, state),
        next_step: format!(
            "handle the alerts in `probity get alerts -n {namespace}`; then correct their labels, \
             or the routes"
        ),
        ..Parts::default()
    }
}

fn lost_pages(episode: &EpisodeRecord, lost: &LostPages, state: Option<&State>) -> Parts {
    let (namespace, receiver) = (&episode.namespace, episode.source().label().1);
    let pages = if lost.count > 1 { format!("{} pages", lost.count) } else { "a page".to_owned() };
    let whom = if lost.is_partial { "all recipients of receiver" } else { "receiver" };
    let headline = format!("{pages} did not reach {whom} {receiver}");
    Parts {
        present: headline.clone(),
        past: headline,
        extent: list_pages(&lost.episodes, lost.count, state),
        outlook: printable(&lost.error).into_owned(),
        next_step: format!(
            "handle the alerts in `probity get alerts -n {namespace}`; then repair the receiver, \
             and run `probity receiver test {receiver} -n {namespace}`"
        ),
        ..Parts::default()
    }
}

fn past_outage(subject: &str, outage: &PastOutage, now: i64, zone: LocalTime<'_>) -> String {
    format!(
        "{subject} was down for {} from {}, and has recovered; Probity could not notify in time",
        duration(outage.until_us.abs_diff(outage.from_us)),
        zone.moment(outage.from_us, now)
    )
}

fn no_data(name: &str, missing: &alert_evidence::NoData) -> String {
    let alert_evidence::NoData { probe, source_error, .. } = missing;
    let trouble = sentences::source_trouble(missing);
    if trouble == SourceTrouble::Partial {
        format!("SLO {name} may lack data: {source_error}")
    } else if trouble == SourceTrouble::Impossible {
        format!("SLO {name} has an uncertain budget: {source_error}")
    } else if !source_error.is_empty() {
        format!("SLO {name} has no data: {source_error}")
    } else if missing.of_job {
        format!(
            "the last result of job {probe} is unknown: Probity could not listen for its report"
        )
    } else {
        format!("{}% of the probers report nothing for {probe}", missing.missing_ppm / 10_000)
    }
}

/// When a problem began that is not about runs, if the alert waited before it fired.
pub fn since_us(episode: &EpisodeRecord) -> Option<i64> {
    if let Some(Problem::Packets(packets)) = &episode.evidence.as_ref()?.problem {
        return Some(episode.fired_at_us.saturating_sub_unsigned(packets.period_us));
    }
    if let Problem::Blind(Blind { since_us, .. })
    | Problem::CommandWarning(WarningRuns { first_us: since_us, .. })
    | Problem::MemberSilent(MemberSilent { since_us }) =
        episode.evidence.as_ref()?.problem.as_ref()?
    {
        return Some(*since_us);
    }
    None
}

fn percent(part: u64, whole: u64) -> u64 {
    scaled(100, part, whole.max(1)).clamp(1, 100)
}

fn slow(subject: &str, counted: &Slow) -> Parts {
    let rule = counted.rule.unwrap_or_default();
    let (limit, window) = (exact(rule.limit_us), duration(rule.window_us));
    let allowed = units::decimal(100_000u64.saturating_sub(rule.percentile_milli.into()), 1_000);
    let share = percent(counted.slow, counted.runs);
    Parts {
        extent: format!("{share} % of the runs in the last {window} took longer than {limit}"),
        outlook: format!("{} of {} runs; {allowed} % are allowed", counted.slow, counted.runs),
        ..Parts::of_state(subject, "slow")
    }
}

fn command_warning(subject: &str, runs: &WarningRuns) -> Parts {
    Parts {
        present: format!("{subject} warns"),
        past: format!("{subject} warned"),
        extent: printable(&runs.message).into_owned(),
        ..Parts::default()
    }
}

/// The further lines of a command or a journey. They become one, so none can pose as another fact.
pub(super) fn output(evidence: &AlertEvidence) -> String {
    let run = evidence.observed.as_ref().and_then(|observed| observed.run.as_ref());
    let mut text = run.map_or("", |run| &run.output);
    if let Some(Problem::CommandWarning(runs)) = &evidence.problem {
        text = &runs.output;
    }
    text.lines().map(|line| printable(line.trim())).collect::<Vec<_>>().join(" | ")
}

fn certificate(subject: &str, found: &Certificate, now: i64, zone: LocalTime<'_>) -> Parts {
    let seen = found.seen.clone().unwrap_or_default();
    let source = printable(&seen.source);
    let (name, effect, renewal) = match seen.owner() {
        CertificateOwner::Client => (
            format!("the client certificate of {subject}"),
            "the target rejects the probe",
            format!(
                "replace the secret {source}; this alert ends when the probers use the new one"
            ),
        ),
        CertificateOwner::Server => (
            match &*source {
                "" => format!("the certificate of {subject}"),
                host => format!("the certificate of {host}, which {subject} uses,"),
            },
            "clients reject the connection",
            "renew the certificate, and let the server load it; this alert ends when the probers \
             see the new one"
                .to_owned(),
        ),
    };
    // Seen from 1970, a time has its date.
    let at = zone.moment(found.expires_at_us, 0);
    let (state, outlook) = if found.expires_at_us > now {
        let left = duration(found.expires_at_us.abs_diff(now));
        (format!("expires in {left}"), format!("{effect} after {at}"))
    } else {
        // A wrong clock then shows.
        let today = zone.moment(now, 0);
        ("has expired".to_owned(), format!("it was valid until {at}; Probity's clock says {today}"))
    };
    let lifetime_us = seen.lifetime_s.unsigned_abs().saturating_mul(1_000_000);
    let next_step = match found.rule {
        Some(alert_evidence::certificate::Rule::WithinUs(us))
            if (1..=us).contains(&lifetime_us) =>
        {
            format!(
                "write `certificateExpiresWithin: auto`: the limit of {} exceeds the certificate's \
                 lifetime of {}, so a renewal does not end this alert",
                duration(us),
                duration(lifetime_us.saturating_add(1_000_000))
            )
        }
        Some(_) | None => renewal,
    };
    Parts { present: format!("{name} {state}"), outlook, next_step, ..Parts::default() }
}

fn burn(
    episode: &EpisodeRecord,
    b: &Burn,
    observed: &Observed,
    state: Option<&State>,
    zone: LocalTime<'_>,
) -> Parts {
    let (problem, why) = match observed.reasons.is_empty() && b.max_duration_us > 0 {
        true => ("slow", format!("took longer than {}", exact(b.max_duration_us))),
        false => ("failing", reasons(observed)),
    };
    let (probe, namespace) = (&b.probe, &episode.namespace);
    let (share, period) = (percent(b.bad, b.runs), duration(b.period_us));
    let exact = units::decimal(scaled(10_000, b.bad, b.runs), 100);
    let extent = match b.unit() {
        CountUnit::Runs => format!("{share} % of runs in the last {period}"),
        CountUnit::MilliEvents => format!("{exact} % of events in the last {period}"),
        CountUnit::Time if b.composite_milli == 0 => format!("{exact} % of the last {period}"),
        CountUnit::Time => {
            format!(
                "burn rate {} in the last {period}",
                units::decimal(b.composite_milli / 100, 10)
            )
        }
    };
    let doubt = state.and_then(|state| doubt::of(state, episode));
    let why = if doubt.is_some() && why.is_empty() { IMPOSSIBLE.to_owned() } else { why };
    let outlook = doubt.or_else(|| budget(state?, episode, zone)).unwrap_or_default();
    let parts = Parts { extent, outlook, why, ..Parts::of_state(&b.service, problem) };
    let parts = parts.in_zones(observed);
    if !probe.is_empty() {
        let shown = if problem == "slow" { "the slow runs" } else { "the failed runs" };
        return parts.pointing_at_own(episode, probe, shown);
    }
    let explain = format!("probity slo explain {} -n {namespace}", episode.slo);
    Parts { next_step: format!("`{explain}` shows the numbers"), ..parts }
}

/// Says how long the error budget lasts at the present rate.
fn budget(state: &State, episode: &EpisodeRecord, zone: LocalTime<'_>) -> Option<String> {
    let (namespace, name) = (&episode.namespace, episode.source().label().1);
    let (_, spec) = slo::find(state, namespace, name)?;
    let window =
        if spec.calendar.is_some() { "period's".to_owned() } else { duration(spec.window_us) };
    let spent = slo::budget_spent_at_most(state, namespace, name)?;
    if spent.ppm >= 1_000_000 {
        let verb = if spent.is_estimated { "may be" } else { "is" };
        return Some(format!("the {window} budget {verb} spent"));
    }
    let (gone_us, now) = (slo::budget_gone_at_us(state, namespace, name)?, state.now());
    let (left, at) = (duration((gone_us - now).max(0) as u64), clock::moment(state, zone, gone_us));
    let bound = if spent.is_estimated { " at the earliest" } else { "" };
    Some(format!("at the present rate the {window} budget is gone in {left}{bound}, at {at}"))
}

fn blind(namespace: &str, Blind { checks, examples, .. }: &Blind) -> Parts {
    if !examples.is_empty() && examples.iter().all(|e| e.cause() == BlindCause::Source) {
        return blind_slos(namespace, *checks, examples);
    }
    if !examples.is_empty() && examples.iter().all(lacks_network) {
        return no_network(&examples[0]);
    }
    let lacks_targets =
        !examples.is_empty() && examples.iter().all(|e| e.cause() == BlindCause::Discovery);
    let (noun, lack) =
        if lacks_targets { ("probe", "may lack targets") } else { ("check", "without results") };
    let mut parts = Parts {
        extent: format!("{checks} {noun}{} {lack}", if *checks == 1 { "" } else { "s" }),
        outlook: "an outage there would not alert".to_owned(),
        next_step: "`probity get probers` shows which probers are silent or unhealthy".to_owned(),
        ..Parts::of_state("Probity", "missing data")
    };
    let mut causes: Vec<String> = examples.iter().map(blind_cause).collect();
    causes.sort_unstable();
    causes.dedup();
    parts.why = causes.join("; ");
    // The readers of one namespace must not learn the names of another.
    let of_probes = examples.iter().filter(|example| example.cause() != BlindCause::Source);
    let named = of_probes.filter_map(|example| Some((CheckName::parse(&example.check)?, example)));
    let own: Vec<_> = named.filter(|(name, _)| name.namespace == namespace).collect();
    let mut probes: Vec<&str> = own.iter().map(|(name, _)| name.probe).collect();
    probes.dedup();
    let Some(first) = probes.first() else { return parts };
    let more = if *checks > examples.len() as u64 { " or the others" } else { "" };
    let whose = if lacks_targets { "an unknown target of " } else { "" };
    parts.outlook = format!("an outage of {whose}{}{more} would not alert", probes.join(", "));
    if let Some((name, example)) = own.iter().find(|(_, example)| !example.error.is_empty()) {
        parts.outlook = format!("{} ({}: {})", parts.outlook, name.probe, example.error);
    }
    if examples.iter().any(|example| example.cause() != BlindCause::NoProber) {
        return parts.pointing_at(first, namespace, "its probers and runs");
    }
    parts
}

/// Gives no number: the checks notice the loss one by one, and most of them after the page.
fn no_network(example: &BlindCheckRecord) -> Parts {
    // The error of one run follows in brackets.
    let loss = example.error.split(" (").next().unwrap_or_default();
    Parts {
        present: "Probity's host has no network, so targets that need it are not checked".into(),
        past: "Probity's host had no network".to_owned(),
        outlook: "an outage there would not alert".to_owned(),
        why: loss.to_owned(),
        next_step: "check the link, the router and the name servers of that host".to_owned(),
        ..Parts::default()
    }
}

fn blind_slos(namespace: &str, count: u64, examples: &[BlindCheckRecord]) -> Parts {
    let mut parts = Parts {
        extent: format!("{count} {} without data", if count == 1 { "SLO" } else { "SLOs" }),
        outlook: "an outage there would not alert".to_owned(),
        next_step: "`probity get slos -A` shows why".to_owned(),
        ..Parts::of_state("Probity", "missing data")
    };
    // The readers of one namespace must not learn the names and the queries of another.
    let prefix = probity_proto::key::prefix(&[namespace]);
    let own = examples.iter().filter_map(|e| Some((e.check.strip_prefix(&prefix)?, e)));
    let (names, own): (Vec<&str>, Vec<_>) = own.unzip();
    let Some(first) = own.first() else { return parts };
    let more = if count > names.len() as u64 { " or the others" } else { "" };
    parts.why.clone_from(&first.error);
    parts.outlook = format!("an outage of {}{more} would not alert", names.join(", "));
    parts.next_step = format!("`probity get slos -n {namespace}` shows why");
    parts
}

fn blind_cause(blind: &BlindCheckRecord) -> String {
    match blind.cause() {
        BlindCause::NoProber => "no working prober".to_owned(),
        BlindCause::Unplaceable => "no prober suits the probe".to_owned(),
        BlindCause::Missed if blind.reason() == Reason::RegistrationUnknown => {
            "the registry of a domain cannot be asked, or gives no date".to_owned()
        }
        BlindCause::Missed => format!("runs are missed: {}", blind.reason().label()),
        BlindCause::Unreported => "reports are late or missing".to_owned(),
        BlindCause::Source => "the source of an SLO gives no data".to_owned(),
        BlindCause::Discovery => "discovery fails, skips targets or finds nothing".to_owned(),
    }
}

fn member_silent(member: &str, state: Option<&State>) -> Parts {
    let answering = |state: &State| {
        let all = state.members.len();
        let answering = all.saturating_sub(state.meta().silent_members.len());
        format!(
            "{answering} of {all} coordinators respond, and alerts need a majority of the voters"
        )
    };
    Parts {
        extent: state.map(answering).unwrap_or_default(),
        next_step: format!(
            "check its network, or start it again; if its data is lost, run `probity cluster \
             replace {member} ADDRESS`"
        ),
        ..Parts::of_state(&format!("coordinator {member}"), "silent")
    }
}

fn state_differs(member: &str, StateDiffers { index, has_majority }: &StateDiffers) -> String {
    if *has_majority {
        return format!(
            "the state of member {member} differed from the majority's at log index {index}. Such \
             a member replaces its state with the majority's: `probity cluster status` shows \
             whether it has. Check the memory of its host; if that works, report a bug"
        );
    }
    format!(
        "the state of member {member} differed from another member's at log index {index}, and no \
         majority agreed on one state. No member can repair itself without a majority: see \
         `probity cluster status`"
    )
}
