//! The parts that all pages share: layout, controls, charts, words, styles and scripts.

pub(crate) mod blocks;
pub(crate) mod charts;
pub(crate) mod controls;
pub(crate) mod fields;
pub(crate) mod login;
pub(crate) mod marks;
pub(crate) mod search;
pub(crate) mod shell;
pub mod surroundings;
pub(crate) mod table;
pub(crate) mod times;
pub(crate) mod words;
