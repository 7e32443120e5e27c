//! Finds the command that a user meant, from the habits of kubectl, gh and other tools.
//!
//! `candidates.rs` reads the first two words as a verb and a noun in either order, and proposes
//! commands. This file corrects the flags of each, and returns the first that the parser accepts.
//! A suggestion is only printed: a guess never runs.

mod candidates;
#[cfg(test)]
mod tests;
mod vocabulary;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{CommandFactory, Parser};
use probity_proto::text::shell_word;
use probity_proto::units::parse_duration;

pub(crate) use self::vocabulary::is_verb;
use crate::args::{Cli, Command, HistoryArgs, NameArgs, PauseArgs, SilenceArgs};
use crate::client::kind::Kind;

/// The number of arguments that one suggestion may correct.
const REPAIRS_MAX: usize = 3;
/// These commands change nothing, so a suggestion may omit a flag that they lack.
const READING_COMMANDS: [&str; 6] = ["get", "describe", "events", "history", "audit", "status"];
/// The flags of other tools for values that Probity takes as arguments.
const ARGUMENT_FLAGS: [&str; 7] =
    ["--url", "--target", "--name", "--body", "--message", "-m", "--text"];
/// The flags whose values can be secrets.
const SECRET_FLAGS: [&str; 16] = [
    "--notify",
    "--header",
    "-H",
    "--user",
    "-u",
    "--data",
    "-d",
    "--send",
    "--set",
    "--json",
    "--form",
    "-F",
    "--proxy-user",
    "-U",
    "--proxy",
    "-x",
];

/// Why a command line cannot work.
enum Problem {
    /// A flag or a value that the command does not take, and a similar flag that it does.
    Unexpected(String, Option<String>),
    /// Placeholders for the required arguments.
    Missing(Vec<String>),
    Other,
}

/// Returns the arguments of a command that works, for `args` that do not.
pub(crate) fn suggest(args: &[String]) -> Option<String> {
    let mut root = Cli::command();
    root.build();
    let (words, flags) = split(&root, args);
    let root = Cli::command();
    let mut all = candidates::of(&root, &words);
    // If only a flag is wrong, the command stays as it is.
    if matches!(check(&words), None | Some(Problem::Missing(_))) && !is_misread(&words) {
        all.clear();
    }
    all.push(words.clone());
    let lines = all.iter().map(|one| [one.as_slice(), flags.as_slice()].concat());
    let mut repaired = lines.filter_map(|line| repair(line, REPAIRS_MAX));
    let found = repaired.find(|found| found != args && !is_misread(found));
    match found.or_else(|| without_unknown_flags(&all, &words, &flags)) {
        Some(found) => Some(spell(&found)),
        None => candidates::help_for(&words).map(str::to_owned),
    }
}

/// Writes arguments for a shell. A placeholder replaces each secret, because CI logs keep errors.
fn spell(args: &[String]) -> String {
    let mut words = Vec::new();
    let mut previous = "";
    for word in args {
        let flag = word.split('=').next().unwrap_or_default();
        words.push(if previous == "--notify" || (word.contains("://") && word.contains('@')) {
            "URL".to_owned()
        } else if SECRET_FLAGS.contains(&previous) {
            "VALUE".to_owned()
        } else if word.contains('=') && SECRET_FLAGS.contains(&flag) {
            format!("{flag}=VALUE")
        } else {
            shell_word(&probity_core::token_text::redact(word))
        });
        previous = word.as_str();
    }
    words.join(" ")
}

/// Whether the parser has probably taken a verb or a kind for a value, as in `probe list`.
pub(crate) fn is_doubtful(command: &Command, args: &[String]) -> bool {
    check_names(command).is_some() || is_misread(args)
}

fn is_misread(words: &[String]) -> bool {
    let [command, value, ..] = words else { return false };
    match command.as_str() {
        "probe" | "drill" | "zones" | "silence" => is_verb(value),
        "backup" => is_verb(value) || value == "restore",
        "add" => vocabulary::is_noun(value),
        _ => false,
    }
}

/// Separates the leading words from the flags. Global flags can stand between these words.
fn split(root: &clap::Command, args: &[String]) -> (Vec<String>, Vec<String>) {
    let mut words = Vec::new();
    let mut globals = Vec::new();
    let mut rest = args.iter().cloned().peekable();
    while let Some(word) = rest.peek().cloned() {
        if !word.starts_with('-') {
            words.extend(rest.next());
            continue;
        }
        let name = word.split('=').next().unwrap_or_default();
        let global = root.get_arguments().find(|flag| {
            flag.get_long().is_some_and(|long| name == format!("--{long}"))
                || flag.get_short().is_some_and(|short| name == format!("-{short}"))
        });
        let Some(flag) = global else { break };
        globals.extend(rest.next());
        if flag.get_action().takes_values() && !word.contains('=') {
            globals.extend(rest.next());
        }
    }
    globals.extend(rest);
    (words, globals)
}

/// Omits unknown flags, if the user has mistaken the name of a command that only reads.
fn without_unknown_flags(
    candidates: &[Vec<String>],
    typed: &[String],
    flags: &[String],
) -> Option<Vec<String>> {
    let words =
        candidates.iter().find(|words| matches!(check(words), None | Some(Problem::Missing(_))))?;
    if words.as_slice() == typed || !READING_COMMANDS.contains(&words.first()?.as_str()) {
        return None;
    }
    let mut args = words.clone();
    for flag in flags.chunk_by(|_, next| !next.starts_with('-')) {
        args = repair([args.as_slice(), flag].concat(), REPAIRS_MAX).unwrap_or(args);
    }
    repair(args, REPAIRS_MAX)
}

/// Replaces the flag at `at` by its value, if the command lacks an argument.
fn as_argument(args: &[String], at: usize) -> Option<Vec<String>> {
    if !matches!(check(&args[..at]), Some(Problem::Missing(_))) {
        return None;
    }
    let mut args = args.to_vec();
    let flag = args.remove(at);
    if let Some((_, value)) = flag.split_once('=') {
        args.insert(at, value.to_owned());
    }
    Some(args)
}

fn repair(mut args: Vec<String>, repairs_left: usize) -> Option<Vec<String>> {
    let (word, similar) = match check(&args) {
        None => return Some(args),
        Some(Problem::Missing(placeholders)) => {
            args.extend(placeholders);
            return Some(args);
        }
        Some(Problem::Unexpected(word, similar)) if repairs_left > 0 => (word, similar),
        Some(Problem::Unexpected(..) | Problem::Other) => return None,
    };
    let at = args.iter().rposition(|arg| *arg == word || arg.starts_with(&format!("{word}=")))?;
    if !word.starts_with('-') {
        // The kind of `KIND NAME`, where the command takes one word.
        if at > 1 && Kind::parse(&args[at - 1]).is_ok() {
            args.remove(at - 1);
            return repair(args, repairs_left - 1);
        }
        return flags_for_value(&word).iter().find_map(|flag| {
            let mut args = args.clone();
            args.insert(at, (*flag).to_owned());
            repair_after(flag, args, repairs_left)
        });
    }
    if ARGUMENT_FLAGS.contains(&word.as_str())
        && let Some(found) = as_argument(&args, at).and_then(|args| repair(args, repairs_left - 1))
    {
        return Some(found);
    }
    let mut flags = vocabulary::flags_like(&word);
    flags.extend(similar.as_deref().filter(|flag| vocabulary::is_typo(&word, flag)));
    flags.into_iter().find_map(|flag| {
        let mut args = args.clone();
        args[at] = args[at].replacen(&word, flag, 1);
        if args[at].is_empty() {
            args.remove(at);
        }
        repair_after(flag, args, repairs_left)
    })
}

/// Continues with the next problem, if the command takes the new `flag`.
fn repair_after(flag: &str, args: Vec<String>, repairs_left: usize) -> Option<Vec<String>> {
    if matches!(check(&args), Some(Problem::Unexpected(next, _)) if next == flag) {
        return None;
    }
    repair(args, repairs_left - 1)
}

/// The flags that may be missing in front of a value.
fn flags_for_value(value: &str) -> &'static [&'static str] {
    if parse_duration(value).is_ok() {
        &["--for", "--since", "--valid"]
    } else {
        &["--file", "--config", "--role", "--zone"]
    }
}

fn check(args: &[String]) -> Option<Problem> {
    let line = std::iter::once("probity").chain(args.iter().map(String::as_str));
    let error = match Cli::try_parse_from(line) {
        Ok(cli) => return check_names(&cli.command),
        Err(error) => error,
    };
    Some(match (error.kind(), error.get(ContextKind::InvalidArg)) {
        (ErrorKind::DisplayHelp, _) => return None,
        (ErrorKind::UnknownArgument, Some(ContextValue::String(word))) => {
            let similar = error.get(ContextKind::SuggestedArg).map(ToString::to_string);
            Problem::Unexpected(word.clone(), similar)
        }
        (ErrorKind::MissingRequiredArgument, Some(ContextValue::Strings(missing))) => {
            let first_choices = missing.iter().filter_map(|usage| usage.split('|').next());
            let words = first_choices.flat_map(str::split_whitespace);
            Problem::Missing(words.map(|word| word.replace(['<', '>', '.'], "")).collect())
        }
        _ => Problem::Other,
    })
}

/// Checks the kinds, which are plain text to the parser.
fn check_names(command: &Command) -> Option<Problem> {
    if let Command::Get(args) = command {
        return args.parse_kind().err().map(|_| Problem::Other);
    }
    if let Command::Silence(SilenceArgs { alert: Some(first), name: Some(second), .. }) = command
        && Kind::parse(first).is_err()
    {
        return Some(unexpected_duration(second));
    }
    if let Command::Run(name)
    | Command::Resume(name)
    | Command::Pause(PauseArgs { name, .. })
    | Command::History(HistoryArgs { name, .. }) = command
        && let NameArgs { second: Some(second), .. } = name
        && name.query(&[Kind::PROBE]).is_err()
    {
        return Some(unexpected_duration(second));
    }
    if let Command::Describe(NameArgs { first, second: Some(_) }) = command {
        return Kind::parse(first).err().map(|_| Problem::Other);
    }
    None
}

/// A second word that is not a name can only be a duration without its flag.
fn unexpected_duration(word: &str) -> Problem {
    match parse_duration(word) {
        Ok(_) => Problem::Unexpected(word.to_owned(), None),
        Err(_) => Problem::Other,
    }
}
