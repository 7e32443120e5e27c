//! Reads how checks stand in their zones: the table, the gaps for `status`, and regional outages.

pub(crate) mod cells;
pub(crate) mod gaps;
pub mod names;
pub(crate) mod table;
#[cfg(test)]
mod tests;

pub use table::TableQuery;
