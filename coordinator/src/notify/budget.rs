//! Keeps the messages to a chat or a mailbox within its budget.
//!
//! Half of a budget can be spent at once, and the other half comes back evenly over its period. So
//! no period has too many messages, and the next one is never far away: 23 s for 25 in 300 s. The
//! last third of the first half is a reserve for urgent alerts. When messages get scarce, each
//! takes all that waits.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use probity_proto::v1::{MessageBudget, Notice};

use super::queue::{self, Batch, Due, alert_of};
use super::reachability::ReceiverName;

/// What is left of the budget of one receiver.
#[derive(Debug, Clone, Copy)]
pub(super) struct Balance {
    budget: MessageBudget,
    /// When all spent messages have come back.
    full_at_us: i64,
    /// When the last message without a page began.
    others_sent_at_us: i64,
}

fn is_page(due: &Due) -> bool {
    due.is_urgent && !due.row.resolved && due.row.notice() == Notice::State
}

impl Balance {
    /// The balance after messages at these times, which an earlier leader may have sent.
    pub(super) fn new(budget: MessageBudget, sent_at_us: &BTreeSet<i64>) -> Balance {
        let mut balance = Balance { budget, full_at_us: 0, others_sent_at_us: 0 };
        sent_at_us.iter().for_each(|at_us| balance.spend(*at_us));
        balance
    }

    fn burst(self) -> i64 {
        i64::from(self.budget.messages / 2)
    }

    fn refill_us(self) -> i64 {
        self.budget.per_us.div_ceil(self.budget.messages.div_ceil(2).max(1).into()).max(1) as i64
    }

    fn left(self, now_us: i64) -> i64 {
        let owed_us = (self.full_at_us - now_us).max(0) as u64;
        self.burst() - owed_us.div_ceil(self.refill_us() as u64) as i64
    }

    /// The messages that are left besides the reserve.
    pub(super) fn spare(self, now_us: i64) -> i64 {
        self.left(now_us) - (self.burst() / 3).max(1)
    }

    pub(super) fn spend(&mut self, now_us: i64) {
        let empty_us = now_us + self.burst() * self.refill_us();
        self.full_at_us = empty_us.min(self.full_at_us.max(now_us) + self.refill_us());
    }

    pub(super) fn spend_on(&mut self, batch: &Batch, now_us: i64) {
        self.spend(now_us);
        if !batch.iter().flatten().any(is_page) {
            self.others_sent_at_us = now_us;
        }
    }

    /// Gives back a message that the receiver did not accept, so that retries cost nothing.
    pub(super) fn refund(&mut self) {
        self.full_at_us -= self.refill_us();
    }

    /// Returns the next message that the budget allows.
    pub(super) fn plan(self, mut queue: Vec<Due>, now_us: i64) -> Option<Batch> {
        if self.left(now_us) <= 0 {
            return None;
        }
        if self.spare(now_us) > 1 {
            return queue::plan(queue, true, now_us).into_iter().next();
        }
        let long_ago_us = now_us - self.budget.per_us as i64;
        let is_overdue = |due: &Due| !is_page(due) && due.row.next_attempt_at_us < long_ago_us;
        // An endless storm must not hold back the rest for ever, and pages get most turns.
        let has_turn = now_us - self.others_sent_at_us > 3 * self.refill_us();
        if queue.iter().any(is_overdue) && (has_turn || !queue.iter().any(is_page)) {
            keep_with(&mut queue, is_overdue);
            queue.retain(|due| !is_page(due));
        } else if self.spare(now_us) <= 0 {
            keep_with(&mut queue, is_page);
        }
        queue::plan_one(queue)
    }
}

/// Keeps the wanted notifications, with their groups and the other episodes of their alerts.
fn keep_with(queue: &mut Vec<Due>, is_wanted: impl Fn(&Due) -> bool) {
    let wanted = || queue.iter().filter(|due| is_wanted(due)).map(|due| &due.row);
    let alerts: HashSet<String> = wanted().map(|row| alert_of(row).to_owned()).collect();
    let groups: HashSet<u64> = wanted().map(|row| row.group).filter(|group| *group != 0).collect();
    queue.retain(|due| alerts.contains(alert_of(&due.row)) || groups.contains(&due.row.group));
}

/// The balances of the receivers that got a message lately.
#[derive(Debug, Clone, Default)]
pub(super) struct Balances(Arc<Mutex<HashMap<ReceiverName, Balance>>>);

impl Balances {
    fn lock(&self) -> MutexGuard<'_, HashMap<ReceiverName, Balance>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `None` if the balance is unknown, or belongs to another budget.
    pub(super) fn get(&self, name: &ReceiverName, budget: MessageBudget) -> Option<Balance> {
        self.lock().get(name).copied().filter(|balance| balance.budget == budget)
    }

    pub(super) fn put(&self, name: ReceiverName, balance: Balance) {
        self.lock().insert(name, balance);
    }

    pub(super) fn change(&self, name: &ReceiverName, change: impl FnOnce(&mut Balance)) {
        if let Some(balance) = self.lock().get_mut(name) {
            change(balance);
        }
    }

    pub(super) fn forget_full(&self, now_us: i64) {
        self.lock().retain(|_, balance| balance.full_at_us > now_us);
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::OutboxRecord;

    use super::*;

    const S: i64 = 1_000_000;
    const TEAMS: MessageBudget = MessageBudget { messages: 25, per_us: 300_000_000 };

    /// An alert that fires at `second`.
    fn due(source: &str, second: i64, is_urgent: bool) -> Due {
        let row = OutboxRecord {
            episode: format!("shop/{source}#{second}"),
            revision: 1,
            next_attempt_at_us: second * S,
            ..OutboxRecord::default()
        };
        Due {
            row,
            source: source.to_owned(),
            number: second as u64,
            is_urgent,
            leads_incident: false,
            is_deleted: false,
            length_us: 0,
        }
    }

    fn storm(is_urgent: bool) -> Vec<Due> {
        (1..900).step_by(2).map(|second| due(&format!("p{second}"), second, is_urgent)).collect()
    }

    /// Sends all within the budget. Returns the longest wait of a page, and that of the others.
    fn longest_waits_s(mut unsent: Vec<Due>) -> (i64, i64) {
        let mut balance = Balance::new(TEAMS, &BTreeSet::new());
        let mut sent_at = Vec::new();
        let mut waits = (0, 0);
        for now_us in (1..1_500).map(|second| second * S) {
            let queue = unsent.iter().filter(|due| due.row.next_attempt_at_us <= now_us);
            let Some(batch) = balance.plan(queue.cloned().collect(), now_us) else { continue };
            balance.spend_on(&batch, now_us);
            sent_at.push(now_us);
            for sent in batch.iter().flatten() {
                let longest = if is_page(sent) { &mut waits.0 } else { &mut waits.1 };
                *longest = (*longest).max((now_us - sent.row.next_attempt_at_us) / S);
                unsent.retain(|due| due.row.episode != sent.row.episode);
            }
        }
        assert_eq!(unsent.len(), 0);
        assert!(sent_at.windows(26).all(|times| times[25] - times[0] >= 300 * S), "{sent_at:?}");
        waits
    }

    #[test]
    fn storm_of_pages_becomes_regular_digests() {
        let (pages, _) = longest_waits_s(storm(true));
        assert!(pages <= 24, "{pages}");
    }

    #[test]
    fn tickets_leave_a_reserve_for_pages() {
        let pages = (0..4).map(|n| due(&format!("page{n}"), 500 + 2 * n, true)).collect();
        assert_eq!(longest_waits_s([storm(false), pages].concat()).0, 0);
    }

    #[test]
    fn storm_of_pages_does_not_starve_a_ticket() {
        let waits = longest_waits_s([storm(true), vec![due("ticket", 100, false)]].concat());
        assert!(waits.0 <= 47 && waits.1 <= 324, "{waits:?}");
    }

    #[test]
    fn page_does_not_wait_for_each_earlier_end_of_its_alert() {
        let mut flaps: Vec<Due> = (1..200).map(|second| due("web", second, true)).collect();
        flaps.iter_mut().for_each(|flap| flap.row.resolved = true);
        flaps.push(due("web", 200, true));
        assert_eq!(longest_waits_s(flaps).0, 1);
    }

    #[test]
    fn new_leader_counts_earlier_messages_but_no_failures() {
        let mut balance = Balance::new(TEAMS, &(1..=12).collect());
        assert_eq!(balance.left(S), 0);
        balance.refund();
        assert_eq!(balance.left(S), 1);
    }
}
