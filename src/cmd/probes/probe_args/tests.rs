//! Tests that the help and the pages in docs/ agree with the parser.

use std::collections::{BTreeMap, BTreeSet};

use clap::{CommandFactory, Parser};
use probity_proto::lower;
use probity_proto::v1::CheckSpec;
use probity_proto::v1::check_kind::Kind;
use probity_resources::{SourceFile, explain, parse};

use crate::args::{Cli, Command};

/// Pages in docs/ whose commands and YAML the tests parse.
const PROBE_PAGES: [&str; 6] = [
    "how-to/probes.md",
    "how-to/probes-http.md",
    "how-to/probes-protocols.md",
    "how-to/probes-targets.md",
    "how-to/probes-tls.md",
    "reference/probers.md",
];

fn help() -> String {
    let cli = Cli::command();
    cli.find_subcommand("probe")
        .and_then(clap::Command::get_after_help)
        .expect("its help")
        .to_string()
}

/// Splits a command line like a shell: at blanks, but not inside single quotes. A # begins a
/// comment.
fn words(line: &str) -> Vec<String> {
    let (mut words, mut word, mut quoted, mut begun) = (Vec::new(), String::new(), false, false);
    for c in line.chars() {
        match c {
            '\'' => (quoted, begun) = (!quoted, true),
            '#' if !quoted && !begun => break,
            ' ' if !quoted => {
                if std::mem::take(&mut begun) {
                    words.push(std::mem::take(&mut word));
                }
            }
            c => {
                word.push(c);
                begun = true;
            }
        }
    }
    assert!(!quoted, "{line}");
    words.extend(begun.then_some(word));
    words
}

#[test]
fn commands_in_help_and_docs_are_valid() {
    let root = env!("CARGO_MANIFEST_DIR");
    let mut texts = vec![("--help".to_owned(), help())];
    let pages = PROBE_PAGES.iter().map(|page| format!("docs/{page}"));
    for page in pages.chain(["README.md".to_owned()]) {
        let text = std::fs::read_to_string(format!("{root}/{page}")).expect("a page");
        texts.push((page, text));
    }
    let directory = tempfile::tempdir().expect("a directory");
    for (name, text) in [
        ("order.json", "{}"),
        ("ca.pem", "-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n"),
    ] {
        std::fs::write(directory.path().join(name), text).expect("a file");
    }
    let file = |name: &str| directory.path().join(name).display().to_string();
    let mut kinds = BTreeSet::new();
    for (page, text) in &texts {
        let lines = text
            .lines()
            .map(str::trim_start)
            .map(|line| line.strip_prefix("./target/release/").unwrap_or(line));
        for line in lines.filter(|line| line.starts_with("probity probe ")) {
            let args = words(line).into_iter().map(|w| {
                w.replace("order.json", &file("order.json")).replace("ca.pem", &file("ca.pem"))
            });
            let cli = Cli::try_parse_from(args).unwrap_or_else(|e| panic!("{page}: {line}: {e}"));
            let Command::Probe(probe) = cli.command else { panic!("{line}") };
            let (checks, _) = probe.checks().unwrap_or_else(|e| panic!("{page}: {line}: {e:?}"));
            kinds.extend(checks.iter().map(|check| {
                check.kind.as_ref().map_or("unknown", |kind| lower::describe(kind).0)
            }));
        }
    }
    assert_eq!(
        kinds.into_iter().collect::<Vec<_>>(),
        ["dns", "grpc", "http", "icmp", "tcp", "tls", "trace", "udp", "websocket"]
    );
}

#[test]
fn yaml_in_docs_is_valid() {
    let pem = rcgen::generate_simple_self_signed(["a.test".to_owned()])
        .expect("a certificate")
        .cert
        .pem()
        .replace('\n', "\n      ");
    for page in PROBE_PAGES {
        let text = std::fs::read_to_string(format!("{}/docs/{page}", env!("CARGO_MANIFEST_DIR")))
            .expect("a page");
        for (number, block) in
            text.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next()).enumerate()
        {
            // Most examples only show a part of a spec.
            let head = "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: example}\n";
            let whole = match block {
                b if b.starts_with("# prober.yaml") => continue,
                b if b.starts_with("apiVersion") || b.starts_with("kind: List") => b.to_owned(),
                b if b.starts_with("spec:") => format!("{head}{b}"),
                b => format!("{head}spec:\n{b}"),
            };
            let text = whole.replace(
                "-----BEGIN CERTIFICATE-----\n      ...\n",
                &format!("{}\n", pem.trim_end()),
            );
            let parsed = parse(
                &[SourceFile { name: format!("{page}, block {}", number + 1), text }],
                "default",
            );
            assert!(
                parsed.problems.is_empty() && !parsed.resources.is_empty(),
                "{:?}",
                parsed.problems
            );
        }
    }
}

/// The help of `probity probe` lists the options that a target URL accepts, such as `?count=10`. It
/// leaves out these fields, because users set them in another way: elsewhere in the URL, with a
/// flag, or in a resource.
const SET_ELSEWHERE: [&str; 14] = [
    "dnssec.validate",
    "server",
    "name",
    "host",
    "address",
    "url",
    "service",
    "metadata",
    "headers",
    "dialogue",
    "tls",
    "edns",
    "maxRtt",
    "expect",
];

#[test]
fn help_lists_exactly_the_supported_options() {
    let help = help();
    let mut listed: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    let mut scheme = "";
    let text = help
        .split("possible values here:\n")
        .nth(1)
        .and_then(|t| t.split("Their meaning").next())
        .expect("options");
    for line in text.lines() {
        if line.as_bytes()[2] != b' ' {
            scheme = line.split_whitespace().next().expect("a scheme");
        }
        let own = line.split_whitespace().skip(usize::from(line.as_bytes()[2] != b' '));
        let options = own
            .map(|w| w.trim_end_matches([',', ':']))
            .filter(|w| !matches!(*w, "and" | "of" | "answer" | "authority" | "additional"));
        listed
            .entry(scheme)
            .or_default()
            .extend(options.map(|w| w.split('=').next().unwrap_or(w).to_owned()));
    }
    for (scheme, path) in [
        ("dns", "dns"),
        ("ping", "icmp"),
        ("trace", "icmp.trace"),
        ("udp", "udp"),
        ("grpc", "grpc"),
        ("ws", "websocket"),
    ] {
        let path = format!("probe.spec.{path}");
        let explained = explain(&path).expect("a kind").to_string();
        let below = format!("{path}.");
        let known: BTreeSet<String> = explained
            .split_whitespace()
            .filter_map(|word| word.strip_prefix(&below))
            .map(str::to_owned)
            .collect();
        let wanted = known.iter().filter(|f| {
            !SET_ELSEWHERE.contains(&f.as_str())
                && !f.starts_with("tls.")
                && !f.starts_with("trace.")
        });
        // The help lists the fields of the three sections once, and one of the flags.
        let as_listed = |field: &String| match field.split('.').collect::<Vec<_>>()[..] {
            ["metadata" | "headers" | "dialogue", ..] | ["expect", "flags", ..] => None,
            ["expect", "answer" | "authority" | "additional", ref rest @ ..] => match rest {
                [] | ["ttl"] => None,
                rest => Some(format!(".{}", rest.join("."))),
            },
            _ => Some(field.clone()),
        };
        let wanted: BTreeSet<String> = wanted.filter_map(as_listed).collect();
        let there = &listed[scheme];
        for field in wanted {
            assert!(there.contains(&field), "the help does not mention {field} of {scheme}");
        }
        for field in there {
            let first = field.split('.').next().expect("a name");
            assert!(
                known.contains(field)
                    || scheme == "dns" && (first == "expect" || !known.contains(first)),
                "{scheme} has no {field}"
            );
        }
    }
}

fn checks(line: &str) -> Result<Vec<CheckSpec>, String> {
    let cli = Cli::try_parse_from(words(&format!("probity probe {line}"))).expect(line);
    let Command::Probe(probe) = cli.command else { panic!("{line}") };
    probe.checks().map(|(checks, _)| checks).map_err(|problems| problems.join("; "))
}

#[test]
fn flags_of_another_kind_are_rejected() {
    for (flags, error, good, bad) in [
        (
            "--min-days 14 --cert-status",
            "--min-days, --cert-status cannot be used",
            "https://h/ tls://h:1 wss://h/ grpcs://h:1 dns://1.1.1.1/a?transport=tls",
            "ping://h udp://h:1 http://h/ ws://h/ grpc://h:1 h:1 dns://1.1.1.1/a",
        ),
        (
            "--expect-status 200",
            "--expect-status cannot be used",
            "https://h/",
            "h:1 tls://h dns://s/n ping://h ws://h/ grpc://h:1",
        ),
        (
            "--send hi --expect ho",
            "--send, --expect cannot be used",
            "h:1 udp://h:1 ws://h/",
            "https://h/ tls://h ping://h trace://h grpc://h:1",
        ),
        ("--data x", "--data, --json or --form cannot be used", "http://h/", "h:1 ws://h/"),
    ] {
        checks(&format!("{good} {flags}")).expect(flags);
        for target in bad.split(' ') {
            let rejection = checks(&format!("{target} {flags}")).expect_err(target);
            assert!(rejection.starts_with(error), "{rejection}");
        }
    }
}

#[test]
fn request_is_sent_as_typed_where_a_probe_would_reject_it() {
    let line = "https://h/ -X PURGE -H b:1 -H a:1 -H a:2 -d $(document) -L --invert";

    let check = checks(line).expect(line).remove(0);

    let Some(Kind::Http(http)) = check.kind.and_then(|kind| kind.kind) else { panic!("{line}") };
    let names = Vec::from_iter(http.headers.iter().map(|header| header.name.as_str()));
    assert_eq!(names, ["b", "a", "a"]);
    assert_eq!(http.method, "PURGE");
    assert_eq!(http.body, "$(document)");
}
