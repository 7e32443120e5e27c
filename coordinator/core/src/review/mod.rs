//! The review of a change: who is told of each way to fail, before and after it.
//!
//! A [`Comparison`] copies the routes, receivers and SLOs that a change concerns into two small
//! states, and applies the change to the second. Probes then pass through both in batches. So the
//! caller needs the real state only for copying, and no real page waits for a forecast.
//!
//! `side` finds the outlook in one state, with the forecasts of drills. `outlook` says when a
//! difference is a loss, and `findings` collects the differences. `assertions` and `muting` add the
//! failure modes that only a comparison of both sides reveals.

mod assertions;
mod comparison;
mod findings;
mod muting;
mod outlook;
mod secrets;
mod side;
mod tokens;

pub use comparison::{Comparison, Parsers, StoredProbe};
pub use findings::{Difference, Findings, Subject};
pub use outlook::{Doubt, Gap, Loss, Notified, Outlook, Way};
pub use secrets::SecretUse;
