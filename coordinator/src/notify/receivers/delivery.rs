//! One alert that a receiver must learn of, with its ids and its key.

use data_encoding::HEXLOWER;
use probity_core::alerting::outbox::name_at_pager;
use probity_core::alerting::words::{Words, firing_word};
use probity_proto::credentials::{self, Scope, hide_in_label, hide_owned};
use probity_proto::severity;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::*;
use ring::digest::{SHA256, digest};

use crate::notify::links::Links;

/// One notification to deliver.
#[derive(Debug, Clone)]
pub(crate) struct Delivery {
    pub(crate) row: OutboxRecord,
    pub(crate) episode: EpisodeRecord,
    pub(crate) words: Words,
    pub(crate) receiver: Receiver,
    pub(crate) template: MessageTemplate,
    /// Empty: UTC.
    pub(crate) time_zone: String,
    pub(crate) cluster: String,
    pub(crate) links: Links,
    /// The state of the alert's SLO, if the receiver shows it.
    pub(crate) slo: Option<probity_api::Slo>,
    /// Whether the receiver has been told that the alert fired again after this episode.
    pub(crate) has_successor: bool,
    /// Whether a route repeats the alert to this receiver. A restore repeats it once without that.
    pub(crate) has_reminders: bool,
}

/// What has happened to the alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Event {
    Firing,
    /// The alert still fires: it is not acknowledged, or the cluster was restored from a backup.
    Reminder,
    /// A person is handling the alert.
    Acknowledged,
    /// The alert's acknowledgement was withdrawn, so no one is handling the alert any more.
    Unacknowledged,
    Resolved,
}

/// How loud a message is, and which colour it has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Tone {
    Page,
    Ticket,
    Resolved,
    /// It rings like a page, but does not look like one.
    Test,
}

impl Event {
    /// The machine-readable name of the event.
    pub(super) fn word(self) -> &'static str {
        match self {
            Event::Firing | Event::Reminder => "firing",
            Event::Acknowledged => "acknowledged",
            Event::Unacknowledged => "unacknowledged",
            Event::Resolved => "resolved",
        }
    }
}

impl Delivery {
    /// Hides the credentials in URLs, such as the key of a target. The links of the owner stay.
    pub(crate) fn without_credentials(mut self) -> Delivery {
        let EpisodeRecord { labels, first_identity, slo, .. } = &mut self.episode;
        let first = first_identity.iter_mut().flat_map(|first| first.labels.values_mut());
        for label in labels.values_mut().chain(first).chain([slo]) {
            *label = hide_in_label(label).into_owned();
        }
        let words = &mut self.words;
        let annotations = words.annotations.iter_mut().filter(|(name, _)| !name.ends_with("_url"));
        let mut texts = vec![&mut words.headline, &mut words.summary, &mut words.heading];
        texts.extend([&mut words.label, &mut words.next_step]);
        texts.extend(&mut words.finding);
        texts.extend(words.facts.iter_mut().map(|fact| &mut fact.text));
        texts.extend(annotations.map(|(_, text)| text));
        texts.into_iter().for_each(hide_credentials);
        self
    }

    pub(super) fn event(&self) -> Event {
        match self.row.notice() {
            _ if self.row.resolved => Event::Resolved,
            Notice::State => Event::Firing,
            Notice::Reminder => Event::Reminder,
            Notice::Acknowledged => Event::Acknowledged,
            Notice::Unacknowledged => Event::Unacknowledged,
        }
    }

    /// Whether the alert needs a person at once.
    pub(super) fn is_urgent(&self) -> bool {
        severity::is_urgent(self.episode.severity_text())
    }

    pub(super) fn tone(&self) -> Tone {
        if self.row.resolved {
            Tone::Resolved
        } else if firing_word(&self.episode).is_none() {
            Tone::Test
        } else if self.is_urgent() {
            Tone::Page
        } else {
            Tone::Ticket
        }
    }

    /// Whether a pager gets the alert only for its records, because the outage is over.
    pub(super) fn is_past(&self) -> bool {
        self.row.resolve_follows && self.episode.ending() == Ending::Recovered
    }

    /// Returns the id of the notification about `event`. The id is a hash in hex, so it is safe in
    /// headers.
    ///
    /// Episodes in two clusters can have the same id. The hash includes the time at which the alert
    /// fired, so their notifications still get different ids. Counters also repeat after a return
    /// to old data, so each later notification adds its own time.
    pub(super) fn id_of(&self, event: Event) -> String {
        let (episode, at) = (&self.episode.id, self.episode.fired_at_us);
        let mut name = format!("{}\n{episode}\n{at}\n{}", self.cluster, event.word());
        match event {
            Event::Firing | Event::Resolved => {}
            // These can happen several times in one episode.
            Event::Reminder | Event::Acknowledged | Event::Unacknowledged => {
                name += &self.row.revision.to_string();
            }
        }
        // A receiver must not drop a repeat after a late resolve as a duplicate.
        let is_repeat = self.event() == Event::Firing && self.row.delivered_revision != 0;
        if (event != Event::Firing || is_repeat) && self.row.noticed_at_us != 0 {
            name += &format!("\n{}", self.row.noticed_at_us);
        }
        hash(&name)
    }

    /// The key by which the receiver groups all notifications of this episode or group.
    pub(super) fn key(&self, bytes_max: usize) -> String {
        key(&self.row, &self.episode, bytes_max)
    }

    /// What the alert is about: `SLO/RULE`.
    pub(super) fn subject(&self) -> String {
        format!("{}/{}", self.episode.slo, self.episode.rule)
    }
}

/// Hides the credentials in the URLs of a text.
pub(crate) fn hide_credentials(text: &mut String) {
    *text = hide_owned(std::mem::take(text), Scope::Urls);
}

/// Returns a hash in hex.
pub(super) fn hash(text: &str) -> String {
    HEXLOWER.encode(&digest(&SHA256, text.as_bytes()).as_ref()[..16])
}

/// Returns the key of a notification at a pager: `CLUSTER/NAME`. The name can be long, because it
/// may contain a target's URL. If the key exceeds `bytes_max` or has a credential, it is shortened
/// to `CLUSTER/NAMESPACE/RULE#NUMBER`, or to `CLUSTER/NAMESPACE#GROUP`.
///
/// The cluster's id keeps two clusters apart that notify the same service. An episode from before
/// command version 2 has none, and keeps the key that the receiver knows.
pub(crate) fn key(row: &OutboxRecord, episode: &EpisodeRecord, bytes_max: usize) -> String {
    let EpisodeRecord { namespace, rule, number, .. } = episode;
    let (cluster_id, short) = match row.group {
        0 => (&episode.cluster_id, format!("{namespace}/{rule}#{number}")),
        _ if !row.key_episode.is_empty() => {
            let rule_and_number = row.key_episode.rsplit('/').next().unwrap_or_default();
            (&row.group_cluster_id, format!("{namespace}/{rule_and_number}"))
        }
        group => (&row.group_cluster_id, format!("{namespace}#{group}")),
    };
    let slash = if cluster_id.is_empty() { "" } else { "/" };
    let name = match &episode.first_identity {
        Some(first) if row.group == 0 => first.id.clone(),
        Some(_) | None => name_at_pager(row),
    };
    match format!("{cluster_id}{slash}{name}") {
        long if long.len() <= bytes_max && credentials::find(&long, Scope::Urls).is_empty() => long,
        _ => format!("{cluster_id}{slash}{short}"),
    }
}
