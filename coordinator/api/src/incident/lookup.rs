//! Finds one incident, in the state or in the archive, with the notes on it.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use probity_api::{Episode, Object};
use probity_coordinator_node::{Live, ProposeError};
use probity_core::State;
use probity_core::alerting::failure::HasFailure;
use probity_core::alerting::incidents::{self, Incident, archive};
use probity_core::history::archive::{Filter, Reader, Successors, decode};
use probity_proto::v1::{AnnotationRecord, ArchiveKind, ArchivedRecord, EpisodeRecord, MetaRecord};

use super::packer::Packer;
use super::timeline;
use crate::alerting::alerts;
use crate::read::archive::{describe_missing, search};
use crate::read::error::{ViewError, not_found};
use crate::read::incremental::{IncrementalRead, StateReader, TimeSlice, run};
use crate::read::owner_texts;
use crate::read::scope::Scope;

/// The texts of probes and SLOs are read for this many alerts of an archived incident.
const DESCRIBED_MAX: usize = 100;

/// The namespace and the subject of each note that belongs to an incident.
type NoteSubjects = BTreeSet<(String, String)>;

/// The incident that a reader asks for, by its number or that of one of its episodes.
#[derive(Debug, Clone)]
pub(crate) struct Asked {
    pub(crate) scope: Scope,
    pub(crate) namespace: String,
    pub(crate) number: u64,
}

/// Converts an incident to what the caller shows. It gets the part that the reader may see. It
/// also returns the episodes that the caller needs as objects, which are converted in steps.
pub(crate) type Render<T> = fn(&State, &Incident<'_>, &Asked) -> Option<(T, Vec<EpisodeRecord>)>;

/// A rendered incident, with what it still lacks.
pub(crate) struct Found<T> {
    pub(crate) shown: T,
    /// One for each episode that [`Render`] has returned.
    pub(crate) alerts: Vec<Object<Episode>>,
    /// The archived notes for its timeline.
    pub(crate) notes: Vec<AnnotationRecord>,
}

/// A rendered incident whose episodes are being converted.
struct Draft<T> {
    shown: T,
    episodes: Vec<EpisodeRecord>,
    alerts: Vec<Object<Episode>>,
}

impl<T> Draft<T> {
    fn new((shown, episodes): (T, Vec<EpisodeRecord>)) -> Draft<T> {
        Draft { shown, episodes, alerts: Vec::new() }
    }

    /// Converts episodes while `has_time` allows it. Returns whether all are converted.
    fn convert(&mut self, state: &State, has_time: impl Fn() -> bool) -> bool {
        for episode in &self.episodes[self.alerts.len()..] {
            self.alerts.push(alerts::episode(state, episode));
            if !has_time() {
                break;
            }
        }
        self.alerts.len() == self.episodes.len()
    }
}

impl<T: Send + 'static> IncrementalRead for Draft<T> {
    fn name(&self) -> &'static str {
        "api::incident"
    }

    fn read_next(&mut self, state: &State, _: &Live<'_>, turn: &mut TimeSlice) -> bool {
        self.convert(state, || turn.has_time())
    }
}

impl Asked {
    fn find<'a>(&self, state: &'a State) -> Option<Incident<'a>> {
        let whole = incidents::find(state, &self.namespace, self.number)
            .or_else(|| incidents::find_moved(state, &self.namespace, self.number))?;
        whole.within(|namespace| self.scope.may_read(namespace))
    }
}

/// Where an incident is.
enum Location<T> {
    State(Option<Draft<T>>, Box<Notes>),
    /// With the parts that are still in the state.
    Archive(Box<Reader>, Box<MetaRecord>, Successors, Vec<ArchivedRecord>),
}

/// The search for the notes that a rendered incident lacks.
struct Notes {
    subjects: NoteSubjects,
    archived: Reader,
}

impl Notes {
    fn of(state: &State, subjects: NoteSubjects) -> Box<Notes> {
        let wanted = subjects.iter().map(|(_, subject)| subject.clone()).collect();
        let filter = Filter { subjects: wanted, ..Filter::all(ArchiveKind::Note) };
        let mut archived = Reader::new(filter, i64::MIN);
        archived.refresh(state, |_| true);
        Box::new(Notes { subjects, archived })
    }
}

/// Finds an incident, and renders it.
pub(crate) async fn read<T: Send + 'static>(
    node: &impl StateReader,
    asked: Asked,
    render: Render<T>,
) -> Result<Result<Found<T>, ViewError>, ProposeError> {
    let mut packer = Packer::default();
    let location = loop {
        let own = asked.clone();
        let look = move |state: &State, _: &Live<'_>| locate(state, &own, render, packer);
        match node.read_state("api::incident", look).await? {
            ControlFlow::Break(location) => break location,
            ControlFlow::Continue(unfinished) => packer = unfinished,
        }
    };
    let Asked { namespace, number, .. } = &asked;
    let mut missing = format!("no incident \"{number}\" in namespace {namespace:?}");
    let found = match location {
        Location::State(shown, notes) => shown.map(|shown| (shown, notes)),
        Location::Archive(reader, meta, successors, recent) => {
            let own = asked.clone();
            let open = move |mut parts: Vec<ArchivedRecord>| {
                let order = parts.first()?.order;
                parts.extend(recent.iter().filter(|part| part.order == order).cloned());
                Some(archive::open(&meta, &successors, &parts))
                    .filter(|state| own.find(state).is_some())
            };
            let mut matches = search(node, *reader, open).await?;
            missing += &describe_missing(matches.missing_files);
            match matches.found.pop() {
                Some(archived) => render_archived(node, archived, asked, render).await?,
                None => None,
            }
        }
    };
    let Some((draft, notes)) = found else { return Ok(Err(not_found(missing))) };
    let Draft { shown, alerts, .. } = run(node, draft).await?;
    let Notes { subjects, archived } = *notes;
    let own_note = move |records: Vec<ArchivedRecord>| {
        let note: AnnotationRecord = decode(records.first()?)?;
        subjects.contains(&(note.namespace.clone(), note.subject.clone())).then_some(note)
    };
    Ok(Ok(Found { shown, alerts, notes: search(node, archived, own_note).await?.found }))
}

fn locate<T>(
    state: &State,
    asked: &Asked,
    render: Render<T>,
    mut packer: Packer,
) -> ControlFlow<Location<T>, Packer> {
    let recent = asked.find(state);
    let number = recent.as_ref().map_or(asked.number, Incident::number);
    let subjects = vec![format!("Incident/{number}")];
    let mut reader =
        Reader::new(Filter { subjects, ..Filter::all(ArchiveKind::Incident) }, i64::MIN);
    let successors = Successors::of(state);
    reader.refresh(state, |share| successors.leads_to(share, |to| asked.scope.may_read(to)));
    let rank = Reader::rank(ArchiveKind::Incident, number as i64);
    let parts = match recent {
        Some(closed) if closed.resolved_at_us().is_some() && reader.has_incident(rank) => {
            let Some(parts) = packer.pack(state, &closed, &TimeSlice::begin()) else {
                return ControlFlow::Continue(packer);
            };
            parts
        }
        Some(incident) => {
            let notes = Notes::of(state, timeline::note_subjects(&incident));
            let draft = render(state, &incident, asked).map(Draft::new);
            return ControlFlow::Break(Location::State(draft, notes));
        }
        None => Vec::new(),
    };
    let meta = Box::new(state.meta().clone());
    ControlFlow::Break(Location::Archive(Box::new(reader), meta, successors, parts))
}

/// Gives an archived incident the notes and the resources' texts that the state has, and renders
/// it.
async fn render_archived<T: Send + 'static>(
    node: &impl StateReader,
    mut archived: Box<State>,
    asked: Asked,
    render: Render<T>,
) -> Result<Option<(Draft<T>, Box<Notes>)>, ProposeError> {
    let (number, subjects, described) = {
        let Some(incident) = asked.find(&archived) else { return Ok(None) };
        let first = incident.episodes().iter().take(DESCRIBED_MAX);
        let described = Vec::from_iter(first.map(|&episode| episode.clone()));
        (incident.number(), timeline::note_subjects(&incident), described)
    };
    let own = asked.clone();
    let look = move |state: &State, _: &Live<'_>| {
        // An archived alert can belong to an incident that is still open.
        let open = state.episodes.iter().find(|episode| {
            incidents::own_number(episode) == number
                && !episode.is_over()
                && own.scope.may_read(&episode.namespace)
        });
        if let Some(episode) = open {
            let asked = Asked { namespace: episode.namespace.clone(), number, ..own };
            let shown = asked.find(state).and_then(|incident| render(state, &incident, &asked));
            return (ControlFlow::Break(shown.map(Draft::new)), Notes::of(state, subjects));
        }
        for note in timeline::notes(state, &subjects) {
            archived.annotations.put(note.clone());
        }
        owner_texts::copy(state, &described, &mut archived);
        (ControlFlow::Continue(archived), Notes::of(state, subjects))
    };
    let (archived, notes) = match node.read_state("api::incident", look).await? {
        (ControlFlow::Break(shown), notes) => return Ok(shown.map(|shown| (shown, notes))),
        (ControlFlow::Continue(archived), notes) => (archived, notes),
    };
    let finish = move || {
        let mut draft = Draft::new(render(&archived, &asked.find(&archived)?, &asked)?);
        draft.convert(&archived, || true);
        Some((draft, notes))
    };
    node.run_blocking(finish).await
}
