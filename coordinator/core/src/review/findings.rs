//! Collects what a change alters. Subjects with the same difference share it.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::ResourceKind;

use super::outlook::{Deadline, Gap, Loss, Outlook, Way};
use super::side::Outlooks;

/// A resource, or one target of a probe.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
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
    /// A whole resource.
    pub fn new(kind: ResourceKind, namespace: &str, name: &str) -> Subject {
        let [namespace, name, target] = [namespace, name, ""].map(str::to_owned);
        Subject { kind: kind.name(), namespace, name, target }
    }

    /// The resource to which it belongs.
    pub fn resource(&self) -> Subject {
        Subject { target: String::new(), ..self.clone() }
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
    /// Why the loss is accepted.
    pub accepted: Option<String>,
}

impl Difference {
    /// The loss, if it fails the review.
    pub fn failure(&self) -> Option<Loss> {
        if self.accepted.is_some() || self.way.only_warns() { None } else { self.loss }
    }
}

/// What the field `drill` of a probe allows.
pub(super) struct Goals {
    pub(super) deadline: Deadline,
    /// The reasons of `drill.accept`, by mode.
    pub(super) accepted: BTreeMap<String, String>,
}

/// The result of a review.
#[derive(Debug, Default)]
pub struct Findings {
    /// Each difference, with its subjects.
    pub differences: BTreeMap<Difference, BTreeSet<Subject>>,
    /// The jobs that would newly share a token, by its secret. Only the oldest can report.
    pub shared_tokens: BTreeMap<String, BTreeSet<Subject>>,
    /// The document of each changed resource, before and after. A missing one is empty.
    pub documents: BTreeMap<Subject, [String; 2]>,
    /// The probes that send another request to a target, or discover their targets in another way.
    pub changed_requests: BTreeSet<Subject>,
    /// The probes whose alerts reach an Alertmanager with other labels.
    pub relabelled: BTreeSet<Subject>,
    /// The subjects whose history ends, each with its new name if it seems to have one.
    pub lost_histories: BTreeMap<Subject, Option<Subject>>,
    /// The new name of each resource that the change renames, by its old name.
    pub renames: BTreeMap<Subject, Subject>,
}

impl Findings {
    /// The losses that fail the review.
    pub fn failures(&self) -> impl Iterator<Item = (&Subject, &Difference)> {
        let failing = self.differences.iter().filter(|(found, _)| found.failure().is_some());
        failing.flat_map(|(found, subjects)| subjects.iter().map(move |one| (one, found)))
    }

    /// Accepts the losses of some subjects.
    pub fn accept(&mut self, reason: &str, is_accepted: impl Fn(&Subject) -> bool) {
        for (found, subjects) in std::mem::take(&mut self.differences) {
            for subject in subjects {
                let mut own = found.clone();
                if own.failure().is_some() && is_accepted(&subject) {
                    own.accepted = Some(reason.to_owned());
                }
                self.differences.entry(own).or_default().insert(subject);
            }
        }
    }

    /// Notes the differences of one subject. It has no outlooks on the side on which it is missing.
    ///
    /// One edit mostly changes all ways at once. So after the first difference, a further one is
    /// noted only if it is worse.
    pub(super) fn compare(&mut self, subject: &Subject, sides: [&Outlooks; 2], goals: &Goals) {
        let [old, new] = sides;
        let has_zones = old.keys().filter(|way| matches!(way, Way::Zone(_))).count() > 1;
        let mut worst_noted = None;
        for way in BTreeSet::from_iter(old.keys().chain(new.keys())) {
            let [before, mut after] = sides.map(|all| find(all, way));
            if after.is_unplaced() && !before.is_unplaced() {
                after.notified.clear();
            }
            let loss = before.loss(&after, way, goals.deadline);
            let comes_or_goes = old.is_empty() || new.is_empty();
            let differs = loss.is_some() || comes_or_goes || before.differs(&after, way);
            // A warning must not hide a failure.
            let weight = loss.map(|loss| (!way.only_warns(), loss));
            if !differs || worst_noted >= Some(weight) || matches!(way, Way::Zone(_)) && !has_zones
            {
                continue;
            }
            let accepted = loss.and(goals.accepted.get(&way.mode())).cloned();
            // To accept a lost outage is to accept the lesser failures too, but not the reverse.
            worst_noted = Some(if accepted.is_none() || *way == Way::Down { weight } else { None })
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
        Way::Packets(..) => Gap::NoAlert,
        Way::Partial | Way::BadCertificate | Way::Slow | Way::VerySlow => Gap::Unseen,
        Way::Status(_) | Way::WrongContent | Way::Muted(_) => Gap::Unseen,
    };
    let mut found = all.get(way);
    if let Way::Packets(measure, _) = way {
        // The rules with a lower limit fire too.
        let lowest = Way::Packets(*measure, 0);
        found = all.range(lowest..=way.clone()).next_back().map(|(_, outlook)| outlook);
    }
    found.cloned().unwrap_or_else(|| missing().into())
}
