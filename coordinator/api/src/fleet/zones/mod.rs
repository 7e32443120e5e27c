//! Reads how checks stand in their zones: the cells, the gaps for `status`, and regional outages.

pub(crate) mod cells;
pub(crate) mod gaps;
pub mod names;
#[cfg(test)]
mod tests;
