//! Tests of the blackbox_exporter endpoints that Probity serves. The tests send their requests over
//! loopback. `tests/blackbox/run` compares these endpoints with the real blackbox_exporter.

mod exporter;
mod http_modules;
mod other_modules;
mod pages;
