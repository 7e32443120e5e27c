//! The title of a message about several subjects of one incident. A phone shows only its start.

use probity_core::alerting::words;
use probity_proto::text::{printable, shorten};
use probity_proto::v1::EpisodeRecord;

use super::delivery::Delivery;
use super::other_errors::error_of;
use super::texts::{Texts, join_lines};

const NAME_CHARS_MAX: usize = 60;
const PLACE: &str = " from ";

/// What one alert of a message is about.
pub(super) struct Subject {
    pub(super) name: String,
    /// What its own title says after the name, such as ` is down from eu`. Can be empty.
    predicate: String,
    /// Empty if no run has failed.
    pub(super) error: String,
    is_site: bool,
    is_consequence: bool,
}

impl Subject {
    pub(super) fn of(episode: &EpisodeRecord) -> Subject {
        let observed = episode.evidence.as_ref().and_then(|evidence| evidence.observed.as_ref());
        let scheme = observed.and_then(|observed| observed.target.split_once("://"));
        Subject {
            name: printable(&words::subject(episode)).into_owned(),
            predicate: words::predicate(episode).unwrap_or_default(),
            error: error_of(observed),
            is_site: matches!(scheme, Some(("http" | "https", _))),
            is_consequence: episode.is_consequence,
        }
    }

    /// Like `of`, with the words about the present.
    pub(super) fn of_lead(lead: &Delivery) -> Subject {
        let subject = Subject::of(&lead.episode);
        let predicate = lead.words.headline.strip_prefix(&subject.name).unwrap_or_default();
        let error = error_of(lead.words.observed.as_ref());
        Subject { predicate: printable(predicate).into_owned(), error, ..subject }
    }

    /// The zones that see the problem, if others do not: ` from eu`.
    fn place(&self) -> &str {
        self.predicate.find(PLACE).map_or("", |start| &self.predicate[start..])
    }

    pub(super) fn with_zones(&self) -> String {
        format!("{}{}", self.name, self.place())
    }

    fn short_name(&self) -> String {
        shorten(&self.name, NAME_CHARS_MAX)
    }
}

/// Makes the title of `lead` one for all subjects. The first of them is its own.
pub(super) fn name_all(texts: &mut Texts, lead: &Delivery, all: &[Subject]) {
    let [first, second, rest @ ..] = all else { return };
    let more = if rest.is_empty() { String::new() } else { format!(" and {} more", rest.len()) };
    let is_written =
        !lead.template.title.is_empty() || lead.episode.annotations.contains_key(words::SUMMARY);
    if !rest.is_empty()
        && !is_written
        && let Some(counted) = count_alike(all)
        && let Some(in_title) = texts.title.find(&lead.words.headline)
        && let Some(in_heading) = texts.heading.find(&lead.words.headline)
    {
        let title = format!("{counted}: {}, {}{more}", first.short_name(), second.short_name());
        texts.text = join_lines(&[texts.title[in_title..].to_owned(), texts.text.clone()]);
        texts.title.replace_range(in_title.., &title);
        texts.heading.replace_range(in_heading.., &title);
        return;
    }
    // After "It works from us", a bare "also" would read as good news.
    let also = if first.place().is_empty() { "; also" } else { ". Also affected:" };
    let comma = if second.place().is_empty() || rest.is_empty() { "" } else { "," };
    let addition = format!("{also} {}{}{comma}{more}", second.short_name(), second.place());
    texts.title += &addition;
    texts.heading += &addition;
}

/// Says `20 sites are down`, if all have the same problem, and none is the cause of the others.
fn count_alike(all: &[Subject]) -> Option<String> {
    let first = all.first()?;
    let is_alike = |other: &Subject| {
        other.predicate == first.predicate && other.is_consequence == first.is_consequence
    };
    let (verb, state) = match first.predicate.trim_start().split_once(' ')? {
        ("is", state) => ("are", state),
        ("was", state) => ("were", state),
        _ => return None,
    };
    let noun = if all.iter().all(|subject| subject.is_site) { "sites" } else { "services" };
    all.iter().all(is_alike).then(|| format!("{} {noun} {verb} {state}", all.len()))
}
