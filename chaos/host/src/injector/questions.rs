//! The first two lines on a connection to the injector: the client's question, and the answer.

use probity_scenario::host::Problem;
use serde::{Deserialize, Serialize};

use crate::interface::{Offer, Wish};
use crate::plan::Plan;

/// The first line that a client writes.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Question {
    /// Asks the injector to validate and plan this fault, without injecting it yet. The client must
    /// confirm the plan by sending `Order::Renew`, and only then does the injector inject the
    /// fault. A client that has given up waiting never confirms, so a slow injector cannot inject
    /// an unwanted fault.
    Plan(Box<Wish>),
    /// What does this host support and allow?
    Offer,
    /// Is anything left of the fault with this label?
    IsLeft(String),
}

/// The injector's answer to a client's `Question`. It is the first line that the injector sends on
/// a connection.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Answer {
    Planned(Box<Plan>),
    Offer(Offer),
    IsLeft(bool),
    Refused(Vec<Problem>),
}
