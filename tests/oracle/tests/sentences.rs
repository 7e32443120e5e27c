//! Reads the statements of a text, with the phrases of `phrases.rs`.
//!
//! A phrase is about the probes that it names. Otherwise it is about the first probe of its line,
//! or else of its document.

use probity_proto::times::DAY_US;

use crate::claims::Status::{AllDown, Degraded, Down, Failed, Failing, HadErrors, Resolved};
use crate::claims::{Between, Claim, Outage, Statement, Subject};
use crate::history::{ALL, History};
use crate::phrases::Meaning::{self, *};
use crate::phrases::{
    Captures, OTHER_TOPICS, PHRASES, PHRASES_OF_REPORTS, SEVERAL_PROBES, match_phrase, subjects,
};
use crate::surfaces::{Document, HEADLINE, Surface};
use crate::tokens::{Token, split};

/// The first probe of a line. In a table, its target can stand in a later column.
fn first_subject(tokens: &[Token]) -> Option<Subject> {
    let at = tokens.iter().position(|token| matches!(token, Token::Probe(_)))?;
    let mut subject = subjects(&tokens[at..]).0[0];
    if let [.., column, Token::Target(target)] = tokens
        && column.is("target")
    {
        subject.targets = 1 << target;
    }
    Some(subject)
}

struct Reader<'a> {
    surface: Surface,
    history: &'a History,
    found: Vec<Statement>,
    /// The subject of lines that name none.
    topic: Option<Subject>,
    has_several_probes: bool,
    /// The outage that the current line or message describes, with its subject and its text.
    outage: Option<(Subject, Outage, String)>,
    /// The latest start and end, to which a count refers.
    period: (Option<Between>, Option<Between>),
    is_present: bool,
    is_incident: bool,
}

pub(crate) fn read(document: &Document, history: &History) -> Vec<Statement> {
    let Document { surface, source, text } = document;
    // A message that begins with other probes has its own subject after them.
    let text = match text.strip_prefix("STILL FAILING").and_then(|_| text.split_once("; ")) {
        Some((others, own)) => format!("{own}\n{others}"),
        None => text.clone(),
    };
    let lines = Vec::from_iter(
        text.lines().skip_while(|line| text.contains(HEADLINE) && !line.starts_with(HEADLINE)),
    );
    let is_other_topic = |line: &str| OTHER_TOPICS.iter().any(|topic| line.contains(topic));
    let headline = lines.first().copied().unwrap_or_default();
    let has_topic = surface.has_one_subject();
    if has_topic && is_other_topic(headline) {
        return Vec::new();
    }
    let topic = first_subject(&split(headline, history)).filter(|_| has_topic);
    let whole = split(&text, history);
    let mut reader = Reader {
        surface: *surface,
        history,
        found: Vec::new(),
        topic,
        has_several_probes: has_topic && names_several_probes(&whole),
        outage: None,
        period: (None, None),
        is_present: false,
        is_incident: source.contains("incident"),
    };
    for line in lines.iter().filter(|line| !is_other_topic(line)) {
        // Tokens have no full stops, so this list would run into the next sentence's subject.
        let list = line.find("in the same incident: ");
        let end = list.and_then(|start| Some(start + line[start..].find(". ")?));
        let (first, rest) = line.split_at(end.unwrap_or(line.len()));
        reader.read_line(first);
        if !rest.is_empty() {
            reader.read_line(rest);
        }
        if !surface.is_message() {
            reader.end_outage();
        }
    }
    reader.end_outage();
    if text.contains("This is about an earlier time") {
        reader.found.retain(|statement| statement.claim != Claim::Is(Resolved));
    }
    if *surface == Surface::Overview {
        reader.read_banner(&lines[..2].join(" "));
    }
    if surface.lists_outages() || source.contains("--outages") {
        reader.found.push(list_of(&reader.found, source));
    }
    reader.found
}

fn names_several_probes(tokens: &[Token]) -> bool {
    let is_plural = |token: &Token| SEVERAL_PROBES.iter().any(|word| token.is(word));
    (0..tokens.len()).any(|at| match &tokens[at..] {
        // "includes 2 more targets" stays within one probe, unless "and" adds another.
        [_, Token::Number(_), _, noun, rest @ ..] if noun.is("target") || noun.is("targets") => {
            is_plural(&tokens[at])
                && (!tokens[at].is("includes") || rest.first().is_some_and(|next| next.is("and")))
        }
        _ => is_plural(&tokens[at]),
    })
}

/// The statement that a report has no other entries than those among `found`.
pub(crate) fn list_of(found: &[Statement], source: &str) -> Statement {
    let entries = found.iter().filter_map(|statement| match statement.claim {
        Claim::Outage(outage) if outage.listed.is_some() => Some((statement.subject, outage)),
        _ => None,
    });
    let quote = format!("the outages of {source}");
    Statement { subject: Subject::EVERYTHING, claim: Claim::Lists(entries.collect()), quote }
}

impl Reader<'_> {
    fn read_line(&mut self, line: &str) {
        let tokens = split(line, self.history);
        let mut subjects = Vec::from_iter(first_subject(&tokens).or(self.topic));
        // The incidents of the monthly report have the words of the list of incidents.
        let is_incident = tokens.get(1).is_some_and(|first| first.is("incident"));
        let own = if self.surface.is_report() && !is_incident { PHRASES_OF_REPORTS } else { &[] };
        let mut rest = tokens.as_slice();
        self.is_present = false;
        while !rest.is_empty() {
            let mut phrases = own.iter().chain(PHRASES);
            let found = phrases.find_map(|(text, means)| Some((match_phrase(text, rest)?, means)));
            let Some(((mut captures, after), meanings)) = found else {
                rest = &rest[1..];
                continue;
            };
            if !captures.who.is_empty() {
                subjects = std::mem::take(&mut captures.who);
            }
            for meaning in *meanings {
                self.note(*meaning, &mut captures, &subjects, (line, &tokens));
            }
            rest = after;
        }
        self.read_strip(line, &tokens);
    }

    fn note(
        &mut self,
        meaning: Meaning,
        values: &mut Captures,
        subjects: &[Subject],
        (line, tokens): (&str, &[Token]),
    ) {
        let claim = match meaning {
            Start | End | Length | MayBeLonger | Pauses | Listed(_) => {
                let Some(subject) = subjects.first() else { return };
                let subject = self.widen(*subject, tokens);
                return self.add_to_outage(meaning, values, subject, line);
            }
            Is(status) => {
                self.is_present = matches!(status, AllDown | Down | Failing | Degraded);
                Claim::Is(status)
            }
            ProbeIs(status) | AllAre(status) | Had(status) => Claim::Is(status),
            ProbesUp => Claim::ProbesUp(values.number()),
            ProbesWithOutage => Claim::ProbesWithOutage(values.number()),
            ErrorRate => {
                values.range();
                Claim::Is(HadErrors)
            }
            IsSlow => Claim::Is(Failing).of_slow_runs(),
            WasSlow => Claim::Is(Failed).of_slow_runs(),
            Runs | RunsSince | SlowRuns | OnlyBadRuns => {
                let Some(claim) = self.count(meaning, values) else { return };
                claim
            }
            FailingSince => Claim::FailingSince(values.range()),
            FailingFor => Claim::FailingFor(values.range()),
            UpSince => Claim::UpSince(values.range()),
            NoFailureSince => Claim::NoFailureSince(values.range()),
            NoSlowRunSince => Claim::NoFailureSince(values.range()).of_slow_runs(),
            FromZones if self.is_present => Claim::FailsFrom(values.zones),
            FailsFrom => Claim::FailsFrom(values.zones),
            FailsFromAll if self.is_present => Claim::FailsFrom(ALL),
            FailsFromAll => Claim::FailedFrom(ALL),
            FromZones => Claim::FailedFrom(values.zones),
            FailedFrom => Claim::FailedFrom(values.zones),
            WorksFrom => Claim::WorksFrom(values.zones),
            LostFrom => Claim::LostFrom(values.zones),
            TargetsDown => Claim::TargetsDown { down: values.number(), all: values.number() },
            Longest => Claim::Longest(values.range()),
            Maintenance => {
                Claim::Maintenance(values.ranges.pop_front().unwrap_or(Between::exactly(0)))
            }
            Downtime => Claim::Downtime(values.range()),
            Uptime => Claim::Uptime(values.range()),
        };
        for subject in self.meant(meaning, subjects, tokens) {
            self.found.push(Statement { subject, claim: claim.clone(), quote: line.to_owned() });
        }
    }

    /// The subjects of a claim, given those that its line has named.
    fn meant(&self, meaning: Meaning, named: &[Subject], tokens: &[Token]) -> Vec<Subject> {
        match meaning {
            AllAre(_) | ProbesUp | ProbesWithOutage => vec![Subject::EVERYTHING],
            FailingSince if self.has_several_probes => vec![Subject::EVERYTHING],
            ProbeIs(_) | TargetsDown => named.iter().copied().map(Subject::all_targets).collect(),
            Had(_) | ErrorRate | WasSlow | Runs | RunsSince | SlowRuns | OnlyBadRuns
            | FailedFrom => named.iter().map(|subject| self.widen(*subject, tokens)).collect(),
            // In a list, the zones belong to the last name.
            FromZones if !self.is_present => Vec::from_iter(named.last().copied()),
            _ => named.to_vec(),
        }
    }

    /// An incident is named after its first alert, but its times are those of all its alerts.
    fn widen(&self, subject: Subject, tokens: &[Token]) -> Subject {
        // The overview names only the first probe of an incident.
        let is_row = self.surface == Surface::Overview && tokens[1].is("incident");
        if self.surface.is_report() {
            subject
        } else if self.has_several_probes || names_several_probes(tokens) || is_row {
            Subject::EVERYTHING
        } else if self.surface.is_message() {
            subject
        } else {
            subject.all_targets()
        }
    }

    fn count(&self, meaning: Meaning, values: &mut Captures) -> Option<Claim> {
        let bad = values.number();
        let all =
            if matches!(meaning, OnlyBadRuns) { Some(bad) } else { values.numbers.pop_front() };
        let good = all.map(|all| all - bad);
        let (start, end) = values.ranges.pop_front().map_or(self.period, |at| (Some(at), None));
        let claim = Claim::Runs { start: start?, end, bad, good };
        Some(if matches!(meaning, SlowRuns) { claim.of_slow_runs() } else { claim })
    }

    fn add_to_outage(
        &mut self,
        part: Meaning,
        values: &mut Captures,
        subject: Subject,
        line: &str,
    ) {
        let is_known = self.outage.as_ref().is_some_and(|(_, outage, _)| {
            matches!(part, Length) && outage.length.is_some()
                || matches!(part, Start) && outage.start.is_some()
        });
        if is_known {
            self.end_outage();
        }
        let (_, outage, quote) =
            self.outage.get_or_insert_with(|| (subject, Outage::default(), String::new()));
        if !quote.contains(line) {
            *quote = format!("{quote}\n{line}").trim_start().to_owned();
        }
        match part {
            Start => {
                outage.start = Some(values.range());
                self.period = (outage.start, None);
            }
            End => {
                outage.end = Some(values.range());
                self.period.1 = outage.end;
            }
            Length => {
                let length = values.range();
                outage.length = Some(length);
                if let Some(start) = outage.start.filter(|_| outage.end.is_none()) {
                    self.period.1 = Some(Between(start.0 + length.0, start.1 + length.1));
                }
            }
            MayBeLonger => outage.length = Some(Between(0, DAY_US)),
            Listed(extent) => outage.listed = Some(extent),
            _ => outage.has_pauses = true,
        }
    }

    fn end_outage(&mut self) {
        if let Some((subject, outage, quote)) = self.outage.take() {
            // Beside Down, a page says since when enough zones have failed.
            let is_open =
                outage.end.is_none() && outage.length.is_none() && outage.listed.is_none();
            let since = outage.start.filter(|_| is_open && !self.surface.is_message());
            let claim = since.map_or(Claim::Outage(outage), Claim::FailingSince);
            self.found.push(Statement { subject, claim, quote });
        }
    }

    /// Reads a line of `describe` such as `fra  ....xx`.
    fn read_strip(&mut self, line: &str, tokens: &[Token]) {
        let is_strip = |word: &&str| word.len() > 3 && word.chars().all(|c| ".x?".contains(c));
        let zone = tokens.iter().find_map(|token| match token {
            Token::Zone(zone) => Some(*zone),
            _ => None,
        });
        if let Some((subject, marks)) = self.topic.zip(line.split(' ').find(is_strip)) {
            // The headline of an incident can name another check than its runs.
            let subject = if self.is_incident { self.widen(subject, tokens) } else { subject };
            let claim = Claim::Strip { zone: zone.unwrap_or(0), marks: marks.replace('?', "") };
            self.found.push(Statement { subject, claim, quote: line.to_owned() });
        }
    }

    /// The banner is the headline of the overview, and the line below it.
    fn read_banner(&mut self, banner: &str) {
        let (mut named, mut more) = (0, 0);
        for pair in split(banner, self.history).windows(2) {
            match pair {
                [_, Token::Probe(probe)] => named |= 1 << probe,
                [Token::Number(count), word] if word.is("more") || word.is("other") => {
                    more += count
                }
                _ => {}
            }
        }
        let claim = Claim::Banner { named, more };
        self.found.push(Statement {
            subject: Subject::EVERYTHING,
            claim,
            quote: banner.to_owned(),
        });
    }
}
