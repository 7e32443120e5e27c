//! Proposes commands for the leading words of a command line, the most likely one first.

use clap::Command;
use probity_proto::ResourceKind;

use super::vocabulary::{commands_like, is_noun, is_typo, is_verb, noun_like, verbs_like};
use crate::client::alert_sources;
use crate::client::kind::Kind;

type Words = Vec<String>;

pub(super) fn of(root: &Command, words: &[String]) -> Vec<Words> {
    let words = split_compound(words);
    let Some((first, rest)) = words.split_first() else { return Vec::new() };
    if is_address(first) {
        return vec![line("probe", &words)];
    }
    let first = correct(root, first);
    match (first.as_str(), rest.first().map(String::as_str)) {
        ("backup" | "snapshot", _) => return Vec::from_iter(of_backup(rest)),
        ("auth", Some("login")) => return of_synonym(root, "login", &rest[1..]),
        // Any other reading could start or end the wrong thing, so `help_for` takes over.
        ("chaos", None) => return Vec::new(),
        ("chaos", Some(verb)) => return of_pair(root, verb, "chaos", &rest[1..]),
        _ => {}
    }
    let mut all = Vec::new();
    if let Some((second, rest)) = rest.split_first() {
        let second = correct(root, second);
        all.extend(of_pair(root, &first, &second, rest));
        all.extend(of_pair(root, &second, &first, rest));
    }
    all.extend(of_synonym(root, &first, rest));
    // `create service x` must not become a command about a probe named `service`.
    if rest.first().is_none_or(|word| Kind::parse(word).is_err()) {
        all.extend(verbs(&first).into_iter().flat_map(|verb| of_verb(verb, rest)));
    }
    if rest.first().is_none_or(|word| !is_verb(word)) {
        all.extend(of_pair(root, "show", &first, rest));
    }
    all.push(line(&first, rest));
    // A subcommand without its group, such as `budget`.
    let groups = root.get_subcommands().filter(|group| has_subcommand(group, &first));
    all.extend(groups.map(|group| line(&format!("{} {first}", group.get_name()), rest)));
    all
}

/// The help that lists the choices, for words that stand for several commands.
pub(super) fn help_for(words: &[String]) -> Option<&'static str> {
    let [first, rest @ ..] = words else { return None };
    if first != "chaos" {
        return None;
    }
    Some(match rest.first() {
        Some(verb) if verb == "inject" => "fault --help",
        Some(verb) if verb == "halt" || verbs(verb).contains(&"abort") => "halt --help",
        Some(_) | None => "gameday --help",
    })
}

/// `backup` needs no verb, and would take one for the name of its file.
fn of_backup(rest: &[String]) -> Option<Words> {
    match rest.split_first() {
        Some((verb, rest)) if verb == "restore" => Some(line("restore", rest)),
        Some((verb, rest)) if verb == "save" || verbs(verb).contains(&"create") => {
            Some(line("backup", rest))
        }
        Some((verb, _)) if is_verb(verb) => None,
        Some(_) | None => Some(line("backup", rest)),
    }
}

/// The commands that a word stands for. The next word can be a subcommand of another tool, as in
/// `server stop`. It must not become the name of something new.
fn of_synonym(root: &Command, word: &str, rest: &[String]) -> Vec<Words> {
    let is_keyword = |word: &str| is_verb(word) || root.find_subcommand(word).is_some();
    let complete = |command: &str| match (command, rest.split_first()) {
        ("up" | "up --demo", Some((next, rest))) if next == "start" => Some(line(command, rest)),
        ("up" | "up --demo", Some((next, _))) if !is_address(next) => None,
        ("context add", Some((next, _))) if is_keyword(next) => None,
        _ => Some(line(command, rest)),
    };
    commands_like(word).into_iter().filter_map(complete).collect()
}

fn line(command: &str, rest: &[String]) -> Words {
    command.split(' ').map(str::to_owned).chain(rest.iter().cloned()).collect()
}

fn is_address(word: &str) -> bool {
    word.contains("://") || word.contains('.') && !is_file(word)
}

fn is_name(word: &str) -> bool {
    probity_proto::names::Name::check(word).is_ok()
}

fn is_file(word: &str) -> bool {
    [".yaml", ".yml", ".json"].iter().any(|end| word.ends_with(end))
}

/// Reads `list-probes` and `config use-context` as a verb and a noun.
fn split_compound(words: &[String]) -> Words {
    let at = usize::from(words.first().is_some_and(|word| word == "config"));
    let parts = words.get(at).and_then(|word| word.split_once(['-', '_']));
    match parts {
        Some(("current", _)) => words[at..].to_vec(),
        Some((a, b)) if at == 1 || is_noun(a) != is_noun(b) => {
            line(&format!("{a} {b}"), &words[at + 1..])
        }
        Some(_) | None => words.to_vec(),
    }
}

/// Replaces an unknown word by a command or a kind that is spelled almost the same.
fn correct(root: &Command, word: &str) -> String {
    let word = word.to_lowercase();
    let is_nested = root.get_subcommands().any(|group| group.find_subcommand(&word).is_some());
    if is_verb(&word) || is_noun(&word) || is_nested || !commands_like(&word).is_empty() {
        return word;
    }
    let mut known = Vec::from_iter(root.get_subcommands().map(Command::get_name));
    for kind in Kind::all() {
        known.extend([kind.plural(), kind.singular()]);
    }
    known.retain(|name| is_typo(&word, name));
    let closest = known.into_iter().min_by_key(|name| strsim::osa_distance(&word, name));
    closest.map_or(word, str::to_owned)
}

fn verbs(word: &str) -> Vec<&str> {
    let all = verbs_like(word);
    if all.is_empty() { vec![word] } else { all }
}

fn has_subcommand(group: &Command, name: &str) -> bool {
    group.find_subcommand(name).is_some_and(|command| !command.is_hide_set())
}

fn of_pair(root: &Command, verb: &str, noun: &str, rest: &[String]) -> Vec<Words> {
    let name = noun_like(noun).unwrap_or(noun);
    let kind = Kind::parse(name).ok();
    let group = root.find_subcommand(match name {
        "member" => "cluster",
        "scenario" => "gameday",
        other => other,
    });
    let mut all = Vec::new();
    for verb in verbs(verb) {
        let inner = group.filter(|group| has_subcommand(group, verb));
        let inner = inner.map(|group| line(&format!("{} {verb}", group.get_name()), rest));
        // `create member` must not create a cluster.
        if name != "member" || verb == "remove" {
            all.extend(inner);
        }
        all.extend(kind.and_then(|kind| of_kind(verb, kind, rest)));
        if verb == "get" && ["zones", "status", "uptime", "history", "version"].contains(&name) {
            all.push(line(name, rest));
        }
    }
    if let Some(group) = group {
        let similar = group.get_subcommands().filter(|inner| is_typo(verb, inner.get_name()));
        all.extend(similar.map(|c| line(&format!("{} {}", group.get_name(), c.get_name()), rest)));
    }
    all
}

/// The top-level command that applies a verb to a kind.
fn of_kind(verb: &str, kind: Kind, rest: &[String]) -> Option<Words> {
    let singular = kind.singular();
    let is_resource = matches!(kind, Kind::Resource(_));
    let command = match verb {
        "get" => format!("get {}", kind.plural()),
        "describe" if rest.is_empty() => return None,
        "describe" => format!("describe {singular}"),
        "edit" | "delete" if is_resource => format!("{verb} {singular}"),
        "delete" if kind == Kind::Prober => "delete prober".to_owned(),
        "delete" | "unsilence" if kind == Kind::Silence => "delete silence".to_owned(),
        "ack" | "silence" if alert_sources::KINDS.contains(&kind) => format!("{verb} {singular}"),
        "add" if kind == Kind::PROBE && rest.first().is_some_and(|word| is_name(word)) => {
            "add --name".to_owned()
        }
        "add" | "run" | "pause" | "resume" | "history" if kind == Kind::PROBE => {
            return of_verb(verb, rest).into_iter().next();
        }
        "add" if kind == Kind::Resource(ResourceKind::Receiver) => {
            return Some(line("add --notify URL", &[]));
        }
        "add" if kind == Kind::Silence => "silence".to_owned(),
        "add" if kind == Kind::MAINTENANCE => "maintenance start".to_owned(),
        "add" if kind == Kind::Annotation => "annotate".to_owned(),
        "add" if kind == Kind::Prober => return Some(line("invite", &[])),
        "add" | "apply" if is_resource => return Some(line("apply", &[])),
        "events" => return Some(line("events --for", &[format!("{singular}/{}", rest.first()?)])),
        _ => return None,
    };
    let lacks_name = rest.is_empty() && command.contains(' ') && verb != "get";
    let placeholder = if lacks_name { " NAME" } else { "" };
    Some(line(&format!("{command}{placeholder}"), rest))
}

/// The commands for a verb without a noun. The form of its argument shows what is meant.
fn of_verb(verb: &str, rest: &[String]) -> Vec<Words> {
    let has_address = rest.iter().any(|word| is_address(word));
    let has_file = rest.iter().any(|word| is_file(word));
    match verb {
        "run" if has_address => vec![line("probe", rest)],
        "run" if has_file => vec![line("probe --file", rest)],
        "add" if has_file => vec![line("apply", rest)],
        "add" => {
            let addresses = Vec::from_iter(rest.iter().filter(|word| is_address(word)).cloned());
            vec![line("add", &addresses), line("apply", &[])]
        }
        "get" if !rest.is_empty() => vec![line("get probe", rest)],
        "unsilence" if rest.first().is_some_and(|id| id.starts_with("s-")) => {
            vec![line("delete silence", rest)]
        }
        "unsilence" => vec![line("get silences", &[])],
        "events" | "audit" if !rest.is_empty() => vec![line(&format!("{verb} --for"), rest)],
        "up" if !rest.is_empty() && !has_address => Vec::new(),
        "describe" if rest.is_empty() => Vec::new(),
        "list" => Vec::new(),
        // `prober e1` is about a prober, and does not start one.
        "prober" if !has_file => Vec::new(),
        _ => vec![line(verb, rest)],
    }
}
