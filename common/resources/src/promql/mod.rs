//! Reads the PromQL queries of SLOs, and finds out how to count the events that they describe.
//!
//! Most queries are sums and differences of counters, with or without `rate` around each. The
//! leader reads the samples of those counters, and so counts exactly. It evaluates other queries.
//!
//! The crate promql-parser is not used. Its syntax errors have no position, it rejects the
//! functions that it does not know, and it adds a parser generator to the build.

mod label_uses;
mod labels;
mod query;
mod quotient;
mod ratio;
mod rewrite;
mod selector;
mod syntax;
mod tokens;

pub use label_uses::{LabelUse, label_uses};
pub(crate) use query::sum_by;
pub use query::{Counter, QUERY_BYTES_MAX, Query, Term};
pub use quotient::as_events;
pub use ratio::{Ratio, over_window};
pub use selector::Selector;
