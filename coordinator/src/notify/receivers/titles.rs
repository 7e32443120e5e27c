//! The title of a message about several subjects of one incident. A phone shows only its start.

use probity_core::alerting::words;
use probity_core::alerting::words::extent::{self, Extent};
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
        Subject {
            name: printable(&words::subject(episode)).into_owned(),
            predicate: words::predicate(episode).unwrap_or_default(),
            error: error_of(observed),
            is_site: extent::is_site(episode),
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

/// Makes the title of `lead` one for its whole page. `all` are the subjects of the message, and the
/// first of them is that of `lead`.
pub(super) fn name_all(texts: &mut Texts, lead: &Delivery, all: &[Subject]) {
    let total = lead.words.extent.subjects.max(all.len());
    let (Some(first), second) = (all.first(), all.get(1)) else { return };
    let unnamed = total - all.len().min(2);
    let more = if unnamed == 0 { String::new() } else { format!(" and {unnamed} more") };
    let is_written =
        !lead.template.title.is_empty() || lead.episode.annotations.contains_key(words::SUMMARY);
    if total > 2
        && !is_written
        && let Some(counted) = count_alike(all, lead.words.extent)
        && let Some(in_title) = texts.title.find(&lead.words.headline)
        && let Some(in_heading) = texts.heading.find(&lead.words.headline)
    {
        let names = Vec::from_iter(all.iter().take(2).map(Subject::short_name)).join(", ");
        let title = format!("{counted}: {names}{more}");
        texts.text = join_lines(&[texts.title[in_title..].to_owned(), texts.text.clone()]);
        texts.title.replace_range(in_title.., &title);
        texts.heading.replace_range(in_heading.., &title);
        return;
    }
    // After "It works from us", a bare "also" would read as good news.
    let also = if first.place().is_empty() { "; also" } else { ". Also affected:" };
    let addition = match second {
        Some(second) => {
            let comma = if second.place().is_empty() || unnamed == 0 { "" } else { "," };
            format!("{also} {}{}{comma}{more}", second.short_name(), second.place())
        }
        None if unnamed > 0 => format!("{also} {unnamed} more"),
        None => return,
    };
    texts.title += &addition;
    texts.heading += &addition;
}

/// Says `20 sites are down`, if all have the same problem, and none is the cause of the others.
fn count_alike(all: &[Subject], page: Extent) -> Option<String> {
    let first = all.first()?;
    let is_alike = |other: &Subject| {
        other.predicate == first.predicate && other.is_consequence == first.is_consequence
    };
    let (verb, state) = match first.predicate.trim_start().split_once(' ')? {
        ("is", state) => ("are", state),
        ("was", state) => ("were", state),
        _ => return None,
    };
    // The message itself shows best what it has, so the page counts only if it has more.
    let page = if page.subjects > all.len() { page } else { Extent::default() };
    if page.is_mixed || !all.iter().all(is_alike) {
        return None;
    }
    let are_sites = !page.has_services && all.iter().all(|subject| subject.is_site);
    let noun = if are_sites { "sites" } else { "services" };
    Some(format!("{} {noun} {verb} {state}", page.subjects.max(all.len())))
}
