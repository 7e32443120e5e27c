//! Defines `budget:` of the receivers that people read.

use probity_proto::v1::MessageBudget;

use crate::chat::{FORMATS, Format};
use crate::define::*;

/// The longest average time between messages. Once a budget is spent, a page waits twice as long.
const PAUSE_MAX_US: u64 = 30_000_000;

fields! {
    struct BudgetFields {
        /// Maximum number of messages in one period. Additional alerts wait, and are combined into
        /// digests.
        messages: u32 = int(4..=100_000).required(),
        /// The length of the period.
        per: u64 = duration_in("1s", "1h").required(),
    }
}

pub(crate) fn budget() -> Type<MessageBudget> {
    object(|f: BudgetFields, errors| {
        let least = f.per.div_ceil(PAUSE_MAX_US);
        if (1..least).contains(&u64::from(f.messages)) {
            let hint = format!("expected at least {least} messages in this period");
            f.here.reject(errors, "messages", "a page could wait for over a minute", hint);
        }
        MessageBudget { messages: f.messages, per_us: f.per }
    })
}

/// The values of `webhook.format`. Each has a budget of its own.
pub(crate) fn chat_formats() -> Vec<&'static str> {
    FORMATS.iter().filter(|format| format.request().is_some()).map(|format| format.name).collect()
}

pub(crate) fn of_chat(format: &str) -> Option<MessageBudget> {
    let messages = Format::named(format)?.request()?.messages_per_minute;
    Some(MessageBudget { messages, per_us: 60_000_000 })
}
