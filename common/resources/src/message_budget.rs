//! Defines `budget:` of the receivers that people read.

use probity_proto::v1::MessageBudget;

use crate::define::*;

fields! {
    struct BudgetFields {
        /// The most messages in one period. Further alerts wait, and share digests.
        messages: u32 = int(4..=100_000).required(),
        /// The length of the period.
        per: u64 = duration_in("1s", "1h").required(),
    }
}

pub(super) fn budget() -> Type<MessageBudget> {
    object(|f: BudgetFields, _| MessageBudget { messages: f.messages, per_us: f.per })
}
