//! All the wording that the oracle knows, and what it means.
//!
//! Text that matches no phrase states nothing, so new wording needs a new phrase. `main.rs` notices
//! if a kind of statement disappears from a surface. A cell of a table begins with the name of its
//! column.

use std::collections::VecDeque;

use crate::claims::{Between, Extent, Status, Subject};
use crate::history::Set;
use crate::tokens::Token;

/// What a phrase states. Each meaning takes the next values that the phrase has captured.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Meaning {
    Is(Status),
    /// A status of the whole probe, even if the phrase names a target.
    ProbeIs(Status),
    AllAre(Status),
    /// A past status of any target or probe of the incident.
    Had(Status),
    /// The errors were scattered. The rate itself is not verified.
    ErrorRate,
    IsSlow,
    WasSlow,
    Start,
    End,
    Length,
    /// The stated end is only that of the results.
    MayBeLonger,
    Pauses,
    Listed(Extent),
    FailingSince,
    FailingFor,
    UpSince,
    NoFailureSince,
    NoSlowRunSince,
    /// The number of bad runs, which may be followed by that of all runs.
    Runs,
    RunsSince,
    SlowRuns,
    OnlyBadRuns,
    /// The zones fail if the last status of the line is in the present tense.
    FromZones,
    FailsFrom,
    FailsFromAll,
    FailedFrom,
    WorksFrom,
    LostFrom,
    TargetsDown,
    ProbesUp,
    ProbesWithOutage,
    Downtime,
    Longest,
    /// No length stands for none.
    Maintenance,
    Uptime,
}

use Meaning::*;
use Status::{
    AllDown, Degraded, Down, Failed, Failing, HadErrors, InWindow, NoData, Operational, Paused,
    Reachable, Resolved, UnderMaintenance, Up, VotedDown, WasDegraded,
};

/// The first phrase that matches at a position counts. `a|b` matches either word, `a?` may be
/// absent, and `^` is the start of the line.
pub(crate) const PHRASES: &[(&str, &[Meaning])] = &[
    ("not known whether {who} is|are up", &[]),
    // Statuses.
    ("{who} is|are down since {time}", &[Is(Down), FailingSince]),
    ("{who} is|are partly? down", &[Is(Down)]),
    ("{who} has been down|failing for {length}", &[Is(Down), FailingFor]),
    ("{who} has been down|failing since {time}", &[Is(Down), FailingSince]),
    ("{who} is|are degraded since {time}", &[Is(Degraded), FailingSince]),
    ("{who} is|are failing", &[Is(Failing)]),
    ("{who} is|are degraded", &[Is(Degraded)]),
    ("^ still failing {who} slow", &[Is(Degraded)]),
    ("^ still failing {who}", &[Is(Failing)]),
    ("{who} was|were down|failing", &[Is(Failed)]),
    ("{who} is|are slow", &[IsSlow]),
    ("runs are slow", &[IsSlow]),
    ("errors in {percent} of runs for {length} until {time}", &[ErrorRate, Length, End]),
    ("errors in {percent} of runs for {length}", &[ErrorRate, Length]),
    ("errors in {percent} of runs", &[ErrorRate]),
    ("had errors for {length} until {time}", &[Had(HadErrors), Length, End]),
    ("had errors for {length}", &[Had(HadErrors), Length]),
    ("{who} is up since {time}", &[UpSince, ProbeIs(Up)]),
    ("{who} is|are up", &[ProbeIs(Up)]),
    ("{who} is|are recovering", &[Is(Up), Is(WasDegraded)]),
    ("{who} has|have recovered", &[Is(Up), Is(WasDegraded)]),
    ("{who} has no data", &[Is(NoData)]),
    ("{who} is pending", &[Is(NoData)]),
    ("{who} is paused", &[Is(Paused)]),
    ("{who} is in maintenance", &[Is(InWindow)]),
    ("all {number} probes are up", &[AllAre(Up)]),
    ("^ resolved after {length}", &[Is(Resolved), Length]),
    ("^ ended after {length}", &[Length]),
    ("^ down for {length}", &[Is(Down), FailingFor]),
    ("^ down since {time}", &[Is(Down), FailingSince]),
    ("^ down {number} of {number} targets", &[Is(Down), TargetsDown]),
    ("^ degraded", &[Is(Degraded)]),
    ("^ recovering no failure since {time}", &[Is(Up), NoFailureSince]),
    ("^ up for", &[Is(Up)]),
    ("^ no data since", &[Is(NoData)]),
    ("status down name {who} for {length}", &[Is(Down), FailingFor]),
    ("status down", &[Is(Down)]),
    ("verdict down", &[Is(VotedDown)]),
    ("status degraded", &[Is(Degraded)]),
    ("status paused", &[Is(Paused)]),
    ("status maintenance", &[Is(InWindow)]),
    ("status up|recovering", &[Is(Up)]),
    ("status no data", &[Is(NoData)]),
    ("verdict up", &[Is(Reachable)]),
    // Starts, ends and lengths.
    ("^ since {time} until {time}", &[Start, End]),
    ("worse|again from {time} until {time}", &[FailingSince, End]),
    ("worse|again from {time}", &[FailingSince]),
    ("failing since {time}", &[FailingSince]),
    ("the first for {length}", &[FailingFor]),
    ("no failure since {time}", &[NoFailureSince]),
    ("no slow run since {time}", &[NoSlowRunSince]),
    ("good since {time}", &[NoFailureSince]),
    ("{who} recovered at {time}", &[Is(Up), NoFailureSince]),
    ("problem of {length} until {time}", &[Length, End]),
    ("problem of {length}", &[Length]),
    ("failed|failing for {length} until {time}", &[Had(Failed), Length, End]),
    ("failed|failing for {length}", &[Had(Failed), Length]),
    ("slow and failed runs for {length} until {time}", &[WasSlow, Had(Failed), Length, End]),
    ("slow and failed runs for {length}", &[WasSlow, Had(Failed), Length]),
    ("was|were slow for {length} until {time}", &[WasSlow, Length, End]),
    ("was|were slow for {length}", &[WasSlow, Length]),
    ("{who} was|were slow for {length} until {time}", &[WasSlow, Length, End]),
    ("{who} was|were slow for {length}", &[WasSlow, Length]),
    ("{who} was|were slow", &[WasSlow]),
    ("has lasted {length}", &[Length]),
    ("^ {time} the first run failed", &[Had(Failed), Start]),
    ("^ {time} the first run was slow", &[WasSlow, Start]),
    ("^ outage from|since {time} {length}", &[Start, Length]),
    ("^ outage? {time} to {time} {length}", &[Start, End, Length]),
    ("^ outage? {time} to at least {time}", &[Start]),
    ("^ outage? since {time} {length}", &[Start, Length]),
    ("^ outage? since {time}", &[Start]),
    ("outage {length}", &[Length]),
    ("start {time} duration {length}", &[Start, Length]),
    ("duration {length} so? far? notifications", &[Length]),
    ("on and off", &[Pauses]),
    ("in {number} outages", &[Pauses]),
    // Counts.
    ("the last {number} runs failed", &[]),
    ("{number} of {number} runs have failed since {time}", &[RunsSince]),
    ("{number} of {number} runs have? failed", &[Runs]),
    ("{number} run|runs has|have failed so far", &[Runs]),
    ("{number} run|runs failed", &[Runs]),
    ("{number} of {number} runs was|were slow", &[SlowRuns]),
    ("{number} run|runs? was|were slow", &[SlowRuns]),
    ("each run fails {number} so far", &[OnlyBadRuns]),
    ("bad runs in a row {number}", &[OnlyBadRuns]),
    ("{number} of {number} targets of {who} is|are down", &[TargetsDown]),
    ("{number} of {number} targets are down", &[TargetsDown]),
    ("{number} of {number} probe|probes is|are up", &[ProbesUp]),
    // Zones.
    ("good runs from {zones}", &[]),
    ("also affected? {who}", &[]),
    ("it was failing then in {zones}", &[LostFrom]),
    ("no results of {zones} where it was failing", &[LostFrom]),
    ("{who} from {zones}", &[FromZones]),
    ("it works from {zones}", &[WorksFrom]),
    ("runs|still fail|fails from {zones}", &[FailsFrom]),
    ("seen from {zones}", &[FailedFrom]),
    ("probers in {zones}", &[FailedFrom]),
    ("in all {number} zones", &[FailsFromAll]),
    ("from|in {zones}", &[FromZones]),
];

/// These come first in the uptime report and on the public page, where Down means more.
pub(crate) const PHRASES_OF_REPORTS: &[(&str, &[Meaning])] = &[
    ("{who} is down since {time}", &[Is(AllDown), Start, Listed(Extent::Full)]),
    ("{who} is degraded since {time}", &[Start, Listed(Extent::Partial)]),
    ("{who} was down for {length}", &[Length, Listed(Extent::Full)]),
    ("{who} was degraded for {length}", &[Length, Listed(Extent::Partial)]),
    ("{who} had errors for {length}", &[Length, Listed(Extent::Partial), Had(HadErrors)]),
    (
        "{who} has errors with an error rate of {percent} since {time}",
        &[ErrorRate, Start, Listed(Extent::Partial)],
    ),
    ("from {time} to at? least? {time}", &[Start, End]),
    ("{who} is|are down", &[Is(AllDown)]),
    ("^ {who} down in {zones}", &[Is(Failing), FailsFrom]),
    ("^ {who} down", &[Is(AllDown)]),
    ("^ {who} degraded", &[Is(Degraded)]),
    ("{who} is? under maintenance", &[Is(UnderMaintenance)]),
    ("^ {who} operational no data", &[Is(Reachable), Is(NoData)]),
    ("^ {who} operational", &[Is(Operational)]),
    ("^ {who} no data", &[Is(NoData)]),
    ("all services are operational", &[AllAre(Operational)]),
    ("{percent} uptime down for {length}", &[Uptime, Downtime]),
    ("{percent} uptime", &[Uptime]),
    ("uptime {percent} down {length}", &[Uptime, Downtime]),
    ("uptime {percent}", &[Uptime]),
    ("longest {length}", &[Longest]),
    ("maintenance {length}? note", &[Maintenance]),
    (
        "from {time} until {time} down {length} note failed in part may",
        &[Start, End, MayBeLonger, Listed(Extent::Partial)],
    ),
    (
        "from {time} until {time} down {length} note partly? without? data? may",
        &[Start, End, MayBeLonger, Listed(Extent::Unstated)],
    ),
    ("from {time} until {time} down {length} note failed", &[Start, End, Listed(Extent::Partial)]),
    ("from {time} until {time}", &[Start, End, Listed(Extent::Unstated)]),
    ("from {time} until ongoing", &[Start, Listed(Extent::Unstated)]),
    ("{number} of? {number}? probe|probes had an outage", &[ProbesWithOutage]),
    ("no probe had an outage", &[ProbesWithOutage]),
];

/// A line with one of these is about Probity itself, and so is a document with such a headline.
pub(crate) const OTHER_TOPICS: [&str; 6] = [
    "does not count for",
    "missing data",
    "notice about",
    "problem with probers",
    "fleet:",
    "Scheduled maintenance of",
];
/// With one of these words, the times of a text can belong to any probe of its incident.
pub(crate) const SEVERAL_PROBES: [&str; 6] =
    ["also", "includes", "together", "affected", "sites", "services"];

/// The values of a phrase, in order.
#[derive(Default)]
pub(crate) struct Captures {
    pub(crate) who: Vec<Subject>,
    pub(crate) zones: Set,
    pub(crate) ranges: VecDeque<Between>,
    pub(crate) numbers: VecDeque<usize>,
}

impl Captures {
    pub(crate) fn range(&mut self) -> Between {
        self.ranges.pop_front().expect("the phrase has a time or a length")
    }

    pub(crate) fn number(&mut self) -> usize {
        self.numbers.pop_front().unwrap_or(0)
    }
}

/// Returns the values of a phrase that begins `tokens`, and the tokens after it.
pub(crate) fn match_phrase<'t>(
    phrase: &str,
    mut tokens: &'t [Token],
) -> Option<(Captures, &'t [Token])> {
    let mut found = Captures::default();
    for part in phrase.split(' ') {
        let wanted = part.trim_end_matches('?');
        match (wanted, tokens.first()) {
            ("{who}", Some(Token::Probe(_))) => {
                (found.who, tokens) = subjects(tokens);
                continue;
            }
            ("{zones}", Some(Token::Zone(_))) => {
                (found.zones, tokens) = zones(tokens);
                continue;
            }
            ("{time}", Some(Token::Time(range)))
            | ("{length}", Some(Token::Length(range)))
            | ("{percent}", Some(Token::Percent(range))) => found.ranges.push_back(*range),
            ("{number}", Some(Token::Number(number))) => found.numbers.push_back(*number),
            (_, Some(Token::Word(word))) if wanted.split('|').any(|one| one == word) => {}
            _ if wanted != part => continue,
            _ => return None,
        }
        tokens = &tokens[1..];
    }
    Some((found, tokens))
}

/// Reads a list such as `shop (alpha), blog and 2 more`.
pub(crate) fn subjects(mut tokens: &[Token]) -> (Vec<Subject>, &[Token]) {
    let mut all = Vec::new();
    loop {
        tokens = match tokens {
            [Token::Probe(probe), Token::Target(target), rest @ ..] => {
                all.push(Subject { probes: 1 << probe, targets: 1 << target });
                rest
            }
            [Token::Probe(probe), rest @ ..] => {
                all.push(Subject::probe(*probe));
                rest
            }
            [and, Token::Probe(_), ..] if and.is("and") => &tokens[1..],
            [and, Token::Number(_), more, rest @ ..] if and.is("and") && more.is("more") => rest,
            _ => return (all, tokens),
        };
    }
}

fn zones(mut tokens: &[Token]) -> (Set, &[Token]) {
    let mut all = 0;
    loop {
        match tokens {
            [Token::Zone(zone), ..] => all |= 1 << zone,
            [and, Token::Zone(_), ..] if and.is("and") => {}
            _ => return (all, tokens),
        }
        tokens = &tokens[1..];
    }
}
