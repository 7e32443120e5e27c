//! Tests of the blackbox_exporter endpoints that Probity serves. The tests send their requests over
//! loopback. `tests/blackbox/run` compares these endpoints with the real blackbox_exporter.

mod dialogues;
mod exporter;
mod http_modules;
mod http_rules;
mod other_modules;
mod pages;
mod web;
