//! Collects what a change alters. Subjects with the same difference share it.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::ResourceKind;
use probity_proto::v1::DrillGoals;

use super::outlook::{Gap, Loss, Outlook, Way};
use super::side::Outlooks;

/// A resource, or one target of a probe.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Subject {
    /// The name of its kind.
    pub kind: &'static str,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// The key of a target in a list.
    pub target: String,
}

impl Subject {
    pub(super) fn new(kind: ResourceKind, namespace: &str, name: &str) -> Subject {
        let [namespace, name, target] = [namespace, name, ""].map(str::to_owned);
        Subject { kind: kind.name(), namespace, name, target }
    }
}

/// What a change does to one way to fail.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Difference {
    /// The way to fail.
    pub way: Way,
    /// Who is told today.
    pub before: Outlook,
    /// Who is told after the change.
    pub after: Outlook,
    /// Whether that is worse.
    pub loss: Option<Loss>,
    /// The reason that `drill.accept` gives for the loss.
    pub accepted: Option<String>,
}

/// A part of a change that only a request could judge.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unjudged {
    /// A probe asks or expects something else.
    Request,
    /// The alerts of a probe reach an Alertmanager with other labels.
    Labels,
    /// A receiver is new, or has other settings.
    Receiver,
    /// An SLO counts other events.
    Query,
    /// A probe discovers its targets, or keeps their labels, in another way.
    Discovery,
    /// A job is due at other times of the calendar.
    Calendar,
    /// A maintenance is new or changed.
    Maintenance,
}

/// The result of a review.
#[derive(Debug, Default)]
pub struct Findings {
    /// Each difference, with its subjects.
    pub differences: BTreeMap<Difference, BTreeSet<Subject>>,
    /// The jobs that would newly share a token, by its secret. Only the oldest can report.
    pub shared_tokens: BTreeMap<String, BTreeSet<Subject>>,
    /// What the review cannot judge.
    pub unjudged: BTreeMap<Unjudged, BTreeSet<Subject>>,
    /// The subjects whose history ends, each with its new name if it seems to have one.
    pub lost_histories: BTreeMap<Subject, Option<Subject>>,
}

impl Findings {
    pub(super) fn leave_open(&mut self, what: Unjudged, subject: &Subject) {
        let whole = Subject { target: String::new(), ..subject.clone() };
        self.unjudged.entry(what).or_default().insert(whole);
    }

    /// Notes the differences of one subject. It has no outlooks on the side on which it is missing.
    ///
    /// One edit mostly changes all ways at once. So after the first difference, a further one is
    /// noted only if it is worse.
    pub(super) fn compare(&mut self, subject: &Subject, sides: [&Outlooks; 2], goals: &DrillGoals) {
        let [old, new] = sides;
        let has_zones = old.keys().filter(|way| matches!(way, Way::Zone(_))).count() > 1;
        let mut worst_noted = None;
        for way in BTreeSet::from_iter(old.keys().chain(new.keys())) {
            let [before, after] = sides.map(|all| find(all, way));
            let loss = before.loss(&after, way, goals.page_within_us);
            let comes_or_goes = old.is_empty() || new.is_empty();
            let differs = loss.is_some() || comes_or_goes || before.differs(&after, way);
            if !differs || worst_noted >= Some(loss) || matches!(way, Way::Zone(_)) && !has_zones {
                continue;
            }
            let accepted = loss.and(goals.accepted.get(&way.mode())).cloned();
            // To accept a lost outage is to accept the lesser failures too, but not the reverse.
            worst_noted = Some(if accepted.is_none() || *way == Way::Down { loss } else { None })
                .max(worst_noted);
            let difference = Difference { way: way.clone(), before, after, loss, accepted };
            self.differences.entry(difference).or_default().insert(subject.clone());
        }
    }
}

fn find(all: &Outlooks, way: &Way) -> Outlook {
    let missing = || match way {
        _ if all.is_empty() => Gap::NotWatched,
        Way::Zone(_) => Gap::NotInZone,
        Way::Down | Way::FailedJob | Way::Expiry | Way::Warning | Way::Burn => Gap::NoAlert,
        Way::Partial | Way::BadCertificate | Way::Slow | Way::VerySlow => Gap::Unseen,
    };
    all.get(way).cloned().unwrap_or_else(|| missing().into())
}
