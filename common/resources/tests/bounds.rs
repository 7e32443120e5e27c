//! Short YAML texts that expand to very long ones. Each is rejected with an error that gives the
//! limit, the position and a hint.

use std::fmt::Write;

use probity_input::tree;
use probity_proto::v1::*;
use probity_resources::discovery::{parse_groups, targets_of};
use probity_resources::{SourceFile, blackbox, parse};

fn file(text: String) -> SourceFile {
    SourceFile { name: "a.yaml".to_owned(), text }
}

fn problems(text: String) -> Vec<String> {
    parse(&[file(text)], "default").problems.iter().map(ToString::to_string).collect()
}

fn probe(spec: &str) -> String {
    format!("apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: a}}\nspec: {spec}\n")
}

/// Returns YAML in which aliases repeat a 1 MB text 150,000 times. Written out, that is 150 GB.
fn repeated_text() -> String {
    format!("a: &a \"{}\"\nb: [{}*a]\n", "x".repeat(1 << 20), "*a,".repeat(150_000))
}

#[test]
fn text_that_aliases_repeat_is_bounded() {
    let wanted = "aliases repeat more than 4 MiB of text; this one repeats 1048576 bytes: write \
                  long texts once, without an alias";

    let resource = problems(repeated_text());
    let modules = blackbox::parse(&file(repeated_text())).expect_err("refused");
    let inventory = parse_groups(&repeated_text());

    assert_eq!(resource, [format!("a.yaml:2:17: invalid YAML: {wanted}")]);
    assert_eq!(modules[0].message, format!("invalid YAML: {wanted}"));
    assert_eq!(inventory, Err(format!("invalid YAML or JSON: 2:17: {wanted}")));
}

#[test]
fn values_that_aliases_repeat_are_bounded() {
    let mut text = "a0: &a0 [x]\n".to_owned();
    for i in 1..30 {
        writeln!(text, "a{i}: &a{i} [*a{}, *a{}]", i - 1, i - 1).expect("into memory");
    }

    assert_eq!(
        problems(text),
        ["a.yaml:17:12: invalid YAML: too many values: expected at most 200000 in one file, \
             including those that aliases repeat"]
    );
}

#[test]
fn the_files_of_one_apply_share_a_bound() {
    let text = format!("a: &a [{}0]\nb: [*a, *a, *a]\n", "0,".repeat(45_000));
    let files: Vec<SourceFile> = (0..7).map(|_| file(text.clone())).collect();

    let problems = parse(&files, "default").problems;

    let last = problems.last().expect("a problem").to_string();
    assert!(
        last.contains("too many values: expected at most 1000000 in all files together"),
        "{last}"
    );
}

#[test]
fn aliases_nest_no_deeper_than_what_is_written() {
    let mut text = "a0: &a0 [x]\n".to_owned();
    for i in 1..100 {
        writeln!(text, "a{i}: &a{i} [*a{}]", i - 1).expect("into memory");
    }

    let message = parse_groups(&text).expect_err("refused");

    assert!(
        message.ends_with("nested too deeply: expected at most 64 levels, with aliases expanded")
    );
}

#[test]
fn an_alias_stands_for_its_target_at_its_own_place() {
    let text = "x: &a {target: 'a:1', tcp: {}, nonsense: 1}\n";
    let text =
        format!("{text}apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: a}}\nspec: *a\n");

    let problems = problems(text);

    assert_eq!(
        problems[0],
        "a.yaml:1:1: x: unknown key \"x\" (known here: apiVersion, kind, metadata, spec)"
    );
    assert!(problems[1].starts_with("a.yaml:1:32: spec.nonsense: unknown key"), "{problems:?}");
}

#[test]
fn a_mapping_may_have_many_keys_and_none_twice() {
    let keys = |n: usize| (0..n).map(|i| format!("k{i}: 0\n")).collect::<String>();

    let fine = tree::parse(&keys(90_000), &mut tree::Remaining::default())
        .map(|documents| documents.len());
    let twice = parse_groups(&format!("{}k7: 1\nk8: 1\n", keys(90_000)));

    assert_eq!(fine, Ok(1));
    assert_eq!(twice, Err("invalid YAML or JSON: 90001:1: key \"k7\" is given twice".to_owned()));
}

#[test]
fn only_the_first_problems_are_shown() {
    let keys: String = (0..90_000).map(|i| format!("k{i}: 0, ")).collect();

    let problems = problems(probe(&format!("{{{keys} target: 'a:1', tcp: {{}}}}")));

    assert_eq!(problems.len(), 101);
    assert_eq!(
        problems[100].split_once(": ").map(|(_, message)| message),
        Some("89900 more problems are not shown (correct the first 100, then try again)")
    );
}

#[test]
fn a_long_value_is_not_quoted_as_a_whole() {
    let problems =
        problems(probe(&format!("{{target: 'a:1', tcp: {{}}, invert: {}}}", "x".repeat(1 << 20))));

    assert_eq!(problems.len(), 1);
    assert!(problems[0].len() < 1_100 && problems[0].ends_with("xxx..."), "{}", problems[0].len());
}

#[test]
fn the_checks_of_a_probe_with_many_targets_are_bounded() {
    let targets: String = (0..300).map(|i| format!("{{address: 'a:{}'}}, ", i + 1)).collect();
    let body = "x".repeat(1 << 20);
    let spec = format!(
        "{{targets: {{static: [{targets}]}}, http: {{url: 'http://$(target.address)/', body: \
         {body}}}}}"
    );

    let problems = problems(probe(&spec));

    assert!(
        problems[0]
            .contains("spec.targets: the checks need more than 128 MiB: each target has a copy"),
        "{problems:?}"
    );
}

#[test]
fn text_that_references_add_is_limited() {
    let label = "x".repeat(100_000);
    let url = "$(target.labels.a)".repeat(1_000);
    let spec = format!(
        "{{targets: {{static: [{{address: 'a:1', labels: {{a: {label}}}}}]}}, http: {{url: \
         'http://{url}'}}}}"
    );

    let problems = problems(probe(&spec));

    assert!(
        problems[0].contains("the references in a text of 18007 bytes add more than 1 MiB to it"),
        "{problems:?}"
    );
}

#[test]
fn memory_of_copied_labels_is_limited() {
    let targets = "\"a:1\",".repeat(9_000);
    let label = "x".repeat(1 << 20);
    let text =
        format!("[{{\"targets\": [{targets} \"b:1\"], \"labels\": {{\"a\": \"{label}\"}}}}]");

    assert_eq!(
        parse_groups(&text),
        Err("the targets and their labels take more than 64 MiB, at target 64 (use fewer or \
             shorter labels)"
            .to_owned())
    );
}

#[test]
fn size_of_discovered_targets_is_limited() {
    let http = HttpCheck {
        url: "http://$(target.address)/".to_owned(),
        body: "x".repeat(1 << 20),
        ..HttpCheck::default()
    };
    let discovery =
        Discovery { key: "$(target.address)".to_owned(), max: 1_000, ..Discovery::default() };
    let spec = ProbeSpec {
        kind: Some(CheckKind { kind: Some(check_kind::Kind::Http(http)) }),
        discovery: Some(Box::new(discovery)),
        ..ProbeSpec::default()
    };
    let targets: String = (0..500).map(|i| format!("- targets: ['a:{}']\n", i + 1)).collect();

    let found = targets_of(&spec, parse_groups(&targets).expect("an inventory"));

    assert!(found.as_ref().is_err_and(|m| m.starts_with("the checks need more than 128 MiB")));
}

#[test]
fn headers_and_labels_are_few() {
    let many: String = (0..201).map(|i| format!("a{i}: b, ")).collect();
    let labelled = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: a, labels: {{{many}}}}}\n\
         spec: {{target: 'a:1', tcp: {{}}}}\n"
    );
    let kinds = [
        ("spec.http.headers", format!("{{target: 'http://a/', http: {{headers: {{{many}}}}}}}")),
        ("spec.grpc.metadata", format!("{{target: 'a:1', grpc: {{metadata: {{{many}}}}}}}")),
        (
            "spec.websocket.headers",
            format!("{{target: 'ws://a/', websocket: {{headers: {{{many}}}}}}}"),
        ),
    ];
    let mut cases = vec![("metadata.labels", labelled)];
    cases.extend(kinds.map(|(path, spec)| (path, probe(&spec))));

    for (path, text) in cases {
        let found = problems(text);

        let wanted = format!("{path}: has 201 entries: expected at most 200");
        assert!(found.iter().any(|p| p.contains(&wanted)), "{path}: {found:?}");
    }
}
