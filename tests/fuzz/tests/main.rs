//! Tests that parsers of untrusted input neither panic nor exceed their budgets.

mod bounded;
mod hostile;
