//! The lines of the status about receivers. Each receiver gets one, whatever shows its trouble: a
//! member's connection test, a test message, or a notification.

use std::collections::BTreeMap;

use probity_core::alerting::reach::{Answers, ReceiverReach};
use probity_core::alerting::undelivered::is_listed;
use probity_core::{State, resource_key};
use probity_proto::ResourceKind;
use probity_proto::suggested;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{MemberRecord, OutboxRecord, Resource};

use crate::read::scope::Scope;

/// What the outbox shows about one receiver.
#[derive(Debug, Default)]
struct Rows {
    undelivered: usize,
    /// The error of an undelivered notification.
    error: Option<String>,
    /// The error of a notification that only some replicas have accepted.
    partial_error: Option<String>,
    /// The time and the error of the latest delivery that ended without all of its recipients.
    incomplete: Option<(i64, String)>,
}

#[derive(Debug, Default)]
pub(crate) struct BrokenReceivers {
    answers: Answers,
    /// By namespace and name.
    suspects: BTreeMap<(String, String), Rows>,
}

impl BrokenReceivers {
    fn suspect(&mut self, namespace: &str, receiver: &str) -> &mut Rows {
        self.suspects.entry((namespace.to_owned(), receiver.to_owned())).or_default()
    }

    pub(crate) fn add(&mut self, state: &State, scope: &Scope, row: &OutboxRecord) {
        self.answers.add(row);
        if row.last_error.is_empty() || !scope.may_read(&row.namespace) {
            return;
        }
        let rows = self.suspect(&row.namespace, &row.receiver);
        if is_listed(state, row) {
            rows.undelivered += 1;
            rows.error.get_or_insert_with(|| row.last_error.clone());
        } else if row.next_attempt_at_us != 0 && !row.is_unconfirmed() {
            rows.partial_error.get_or_insert_with(|| row.last_error.clone());
        } else if row.attempts == 0 {
            let own = (row.attempted_at_us, row.last_error.clone());
            rows.incomplete = rows.incomplete.take().max(Some(own));
        }
    }

    pub(crate) fn count_undelivered(&self) -> usize {
        self.suspects.values().map(|rows| rows.undelivered).sum()
    }

    /// Returns the lines. Call this after the whole outbox is added.
    pub(crate) fn lines(&mut self, state: &State, scope: &Scope) -> Vec<String> {
        for test in state.receiver_tests.iter() {
            self.answers.add_test(test);
            self.suspect(&test.namespace, &test.receiver);
        }
        for unusable in state.members.iter().flat_map(|member| &member.unusable_receivers) {
            self.suspect(&unusable.namespace, &unusable.receiver);
        }
        let line = |((namespace, name), rows): (&(String, String), &Rows)| {
            let key = resource_key(ResourceKind::Receiver.name(), namespace, name);
            let problem = self.problem(state, state.resources.get(&key)?, rows)?;
            let waiting = match rows.undelivered {
                0 => String::new(),
                1 => "; 1 notification not delivered: see `probity get undelivered -A`".to_owned(),
                n => {
                    format!("; {n} notifications not delivered: see `probity get undelivered -A`")
                }
            };
            let test = suggested::test_receiver(name, namespace);
            Some(format!(
                "receiver {namespace}/{name} {problem}{waiting}; correct it, then `{test}`"
            ))
        };
        let visible = self.suspects.iter().filter(|((namespace, _), _)| scope.may_read(namespace));
        visible.filter_map(line).collect()
    }

    /// Says the most serious thing that is known about a receiver.
    fn problem(&self, state: &State, receiver: &Resource, rows: &Rows) -> Option<String> {
        let Resource { namespace, name, .. } = receiver;
        let known = ReceiverReach::of(state, receiver, &self.answers);
        if let Some(error) = known.problem.as_ref().or(rows.error.as_ref()) {
            if known.last.is_some() && known.failure().is_none() {
                return Some(format!("accepted its last message, but not an earlier one: {error}"));
            }
            return Some(format!("cannot be notified: {error}"));
        }
        if let Some(error) = known.failure() {
            let is_test = state.receiver_tests.iter().any(|test| {
                (&test.namespace, &test.receiver) == (namespace, name)
                    && self.answers.failed_test(test).is_some()
            });
            let what = if is_test { "test" } else { "notification" };
            return Some(format!("did not accept its last {what}: {error}"));
        }
        if let Some((at_us, error)) = &rows.incomplete
            && is_mail(receiver)
            && known.last.as_ref().is_some_and(|last| last.at_us == *at_us)
        {
            return Some(format!("did not reach all recipients of its last mail: {error}"));
        }
        let error_of = |member: &MemberRecord| {
            let mut all = member.unusable_receivers.iter();
            let own = all.find(|u| (&u.namespace, &u.receiver) == (namespace, name))?;
            Some((member.name.clone(), own.error.clone()))
        };
        let (members, errors): (Vec<_>, Vec<_>) = state.members.iter().filter_map(error_of).unzip();
        if let Some(error) = errors.first() {
            return Some(format!("cannot be notified by {}: {error}", members.join(" or ")));
        }
        let error = rows.partial_error.as_ref()?;
        Some(format!("is notified, but not all of its replicas: {error}"))
    }
}

fn is_mail(receiver: &Resource) -> bool {
    let Some(Spec::Receiver(spec)) = &receiver.spec else { return false };
    matches!(spec.receiver, Some(Receiver::Email(_)))
}
