#![no_main]
//! A libFuzzer target. Do not edit: the script `write_targets` generates this file.
libfuzzer_sys::fuzz_target!(|bytes: &[u8]| probity_fuzz::entry("rdap").check(bytes));
