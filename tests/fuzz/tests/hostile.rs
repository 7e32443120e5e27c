//! Measures the parsing of hostile texts that used to crash a coordinator or block its reads.
//! Parsing them must stay cheap in processor time and memory.

use std::time::Duration;

use probity_fuzz::budget::{Used, measure};
use probity_resources::discovery::parse_groups;
use probity_resources::{SourceFile, parse};

const MIB: usize = 1 << 20;

/// Asserts that `used` is within the time and memory limits. The limits are generous, because tests
/// run without optimisation on busy machines.
#[track_caller]
fn assert_within(used: Used, time: Duration, memory: usize) {
    assert!(used.time <= time && used.memory <= memory, "{used:?}");
}

fn problems(text: String) -> Vec<String> {
    let file = SourceFile { name: "a".to_owned(), text };
    parse(&[file], "default").problems.iter().map(ToString::to_string).collect()
}

#[test]
fn text_of_1_mb_with_150_000_aliases_is_refused_quickly() {
    let text = format!("a: &a {}\nb: [{}*a]\n", "x".repeat(MIB), "*a,".repeat(150_000));
    let mut found = Vec::new();

    let used = measure(|| found = problems(text));

    assert!(found[0].contains("aliases repeat more than 4 MiB of text"), "{found:?}");
    assert_within(used, Duration::from_secs(5), 32 * MIB);
}

#[test]
fn inventory_with_an_alias_in_each_group_is_refused_quickly() {
    let group = |label: &str| format!("- {{targets: ['a:1'], labels: {{a: {label}}}}}\n");
    let text =
        format!("{}{}", group(&format!("&a {}", "x".repeat(MIB))), group("*a").repeat(9_000));
    let mut found = Ok(Vec::new());

    let used = measure(|| found = parse_groups(&text));

    assert!(found.is_err_and(|m| m.contains("aliases repeat more than 4 MiB of text")));
    assert_within(used, Duration::from_secs(5), 32 * MIB);
}

#[test]
fn mapping_with_90_000_keys_is_read_quickly() {
    let keys: String = (0..90_000).map(|i| format!("  k{i}: 0\n")).collect();
    let head = "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: a}\nspec:\n";
    let text = format!("{head}{keys}");
    let mut found = Vec::new();

    let used = measure(|| found = problems(text));

    assert!(found.last().is_some_and(|p| p.contains("more problems are not shown")), "{found:?}");
    // When the parser compared each key with all earlier ones, this took 11 s with optimisation and
    // minutes without.
    assert_within(used, Duration::from_secs(10), 128 * MIB);
}
