//! Compares the commands and flags in the manual with the parser.
//!
//! The manual often shows only a part of a command, or a placeholder such as `NAME`. So the check
//! follows clap's tree word by word, and demands no required argument.

use clap::{Arg, Command};
use probity_style::{paths, prose_and_blocks, read};

/// On these pages, a flag without its command belongs to the simulator or to the benchmarks.
const PAGES_OF_TOOLS: [&str; 2] = ["docs/design/simulation.md", "docs/reference/benchmarks.md"];
/// Flags of cargo, helm, kubectl and the benchmarks that other pages name without their command.
const FOREIGN_FLAGS: [&str; 4] = ["--features", "--no-hooks", "--server-side", "--probes"];
/// After these words, `probity` names a namespace, a package or a Helm release.
const BEFORE_A_NAME: [&str; 7] =
    ["-n", "-p", "--namespace", "namespace", "install", "upgrade", "uninstall"];

fn parser() -> Command {
    let mut parser = probity::command_line();
    parser.build();
    parser
}

/// Splits a line of shell into its commands, and these into words. Quoted text becomes `_`.
fn split_commands(line: &str) -> Vec<Vec<String>> {
    let mut plain = String::new();
    let mut quote = None;
    for c in line.chars() {
        match quote {
            Some(open) if c == open => quote = None,
            Some(_) => {}
            None if c == '"' || c == '\'' => {
                quote = Some(c);
                plain.push('_');
            }
            None => plain.push(c),
        }
    }
    let commands = plain.split(['|', ';', '&', '(', ')', '#', '`']);
    commands.map(|command| command.split_whitespace().map(str::to_owned).collect()).collect()
}

fn is_flag(word: &str) -> bool {
    word.starts_with('-') && word.trim_start_matches('-').starts_with(char::is_alphabetic)
}

/// Whether a reader would type the word as it stands, unlike `NAME`, `[OPTIONS]` or `...`.
fn is_literal(word: &str) -> bool {
    word.starts_with(char::is_lowercase)
}

fn find_flag<'c>(command: &'c Command, flag: &str) -> Option<&'c Arg> {
    command.get_arguments().find(|argument| match flag.strip_prefix("--") {
        Some(long) => {
            let aliases = argument.get_all_aliases().unwrap_or_default();
            argument.get_long() == Some(long) || aliases.contains(&long)
        }
        None => argument.get_short().is_some_and(|letter| flag == format!("-{letter}")),
    })
}

fn has_flag_anywhere(command: &Command, flag: &str) -> bool {
    find_flag(command, flag).is_some()
        || command.get_subcommands().any(|inner| has_flag_anywhere(inner, flag))
}

fn accepts(flag: &Arg, value: &str) -> bool {
    let known = flag.get_possible_values();
    known.is_empty()
        || !is_literal(value)
        || value.split(',').all(|part| known.iter().any(|one| one.matches(part, false)))
}

/// The first of the words after `probity` that the parser does not know.
fn find_unknown<'w>(mut command: &Command, words: &'w [String]) -> Option<&'w str> {
    let words = words.iter().map(String::as_str);
    let mut words = words.take_while(|word| !["--", ">", "<"].contains(word)).peekable();
    while let Some(word) = words.next() {
        if is_flag(word) {
            let mut parts = word.splitn(2, '=');
            let Some(flag) = find_flag(command, parts.next()?) else { return Some(word) };
            let mut value = parts.next();
            if value.is_none() && flag.get_action().takes_values() {
                value = words.next_if(|next| !is_flag(next));
            }
            if value.is_some_and(|value| !accepts(flag, value)) {
                return value;
            }
        } else if let Some(inner) = command.find_subcommand(word) {
            command = inner;
        } else if is_literal(word) && command.get_positionals().next().is_none() {
            return Some(word);
        }
    }
    None
}

/// The arguments of `probity`, if a command calls that program.
fn arguments_of_call(words: &[String]) -> Option<&[String]> {
    let at = words.iter().rposition(|word| word == "probity" || word.ends_with("/probity"))?;
    let is_name = at > 0 && BEFORE_A_NAME.contains(&words[at - 1].as_str());
    // Later in a command, a path such as `/etc/probity` is an argument.
    let is_folder = words[at] != "probity" && words[..at].iter().any(|w| w != "$" && w != "sudo");
    if is_name || is_folder {
        return arguments_of_call(&words[..at]).map(|before| &words[at - before.len()..]);
    }
    Some(&words[at + 1..])
}

/// Checks a code span that leaves out the program, as in `up --demo` or `--demo`.
fn find_unknown_in_part<'w>(parser: &Command, words: &'w [String]) -> Option<&'w str> {
    let first = words.first()?.split('=').next()?;
    if first.starts_with("--") && is_flag(first) {
        let is_known = has_flag_anywhere(parser, first) || FOREIGN_FLAGS.contains(&first);
        return if is_known { None } else { Some(first) };
    }
    if parser.find_subcommand(first).is_some() && words.iter().any(|word| is_flag(word)) {
        return find_unknown(parser, words);
    }
    None
}

/// Returns each unknown word of a page, with its command.
fn find_mistakes(parser: &Command, path: &str, page: &str) -> Vec<(String, String)> {
    let (prose, blocks) = prose_and_blocks(page);
    let blocks = blocks.replace("\\\n", " ").replace("cargo run -- ", "probity ");
    let spans = prose.lines().flat_map(|line| line.split('`').skip(1).step_by(2));
    let spans: Vec<Vec<String>> = spans.flat_map(split_commands).collect();
    let lines: Vec<Vec<String>> = blocks.lines().flat_map(split_commands).collect();
    let mut mistakes = Vec::new();
    for words in spans.iter().chain(&lines) {
        let unknown = arguments_of_call(words).and_then(|words| find_unknown(parser, words));
        mistakes.extend(unknown.map(|word| (word.to_owned(), words.join(" "))));
    }
    if !PAGES_OF_TOOLS.contains(&path) {
        for words in &spans {
            let unknown = find_unknown_in_part(parser, words);
            mistakes.extend(unknown.map(|word| (word.to_owned(), words.join(" "))));
        }
    }
    mistakes
}

#[test]
fn manual_names_only_commands_and_flags_that_exist() {
    let parser = parser();
    let mut pages = paths();
    pages.retain(|path| path == "README.md" || path.starts_with("docs/") && path.ends_with(".md"));

    let mut problems = String::new();
    for path in &pages {
        for (word, command) in find_mistakes(&parser, path, &read(path)) {
            problems += &format!("{path}: the parser does not know `{word}` in `{command}`\n");
        }
    }

    assert!(pages.len() > 50, "only {} pages were found", pages.len());
    assert!(problems.is_empty(), "{problems}");
}

#[test]
fn wrong_words_are_found_wherever_a_command_stands() {
    let parser = parser();
    for (page, expected) in [
        ("Run `probity history --never`.", "--never"),
        ("Run `probity -n shop alert forget`.", "forget"),
        ("Run `probity status -o pdf`.", "pdf"),
        ("Run `status --demo`.", "--demo"),
        ("Add `--never=1`.", "--never"),
        ("```\n$ sudo ./probity up --data-dir /srv/probity \\\n  -Z\n```", "-Z"),
        ("```\ncat a | A=1 probity validate -f - --never\n```", "--never"),
        ("```\ncargo run -- up --never\n```", "--never"),
        ("```\nprobity annotate 'a --b' | jq -r . # --c\n```", ""),
        ("```\nkubectl -n probity get pods --selector a\n```", ""),
        ("See `probity COMMAND --help`.", ""),
    ] {
        let mistakes = find_mistakes(&parser, "a.md", page);

        let words: String = mistakes.into_iter().map(|(word, _)| word).collect();
        assert_eq!(words, expected, "{page}");
    }
}

#[test]
fn each_kind_of_fault_is_documented() {
    let page = read("docs/how-to/faults.md");
    for kind in probity_scenario::host::KINDS {
        assert!(
            page.contains(&format!("| `{}` |", kind.name)),
            "docs/how-to/faults.md lacks {}",
            kind.name
        );
        for parameter in kind.parameters() {
            let option = format!("--{}", parameter.name);
            assert!(page.contains(&option), "docs/how-to/faults.md lacks {option}");
        }
    }
}
