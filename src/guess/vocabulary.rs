//! The words of other tools, each with the words of Probity that can mean the same.

use crate::client::kind::Kind;

/// Words separated by spaces, and their translations in the order in which they are tried.
type Synonyms = &'static [(&'static str, &'static [&'static str])];

const VERBS: Synonyms = &[
    ("get list ls ps find search", &["list", "get"]),
    ("describe show view inspect info details why status", &["describe", "get", "status", "list"]),
    ("add create new register generate issue", &["create", "add", "start"]),
    ("delete rm remove del destroy unregister", &["remove", "revoke", "delete"]),
    ("edit update set patch modify change rename", &["edit", "apply"]),
    ("run check test exec trigger try ping", &["test", "run"]),
    ("pause suspend disable cordon", &["pause"]),
    ("resume unpause enable uncordon", &["resume"]),
    ("stop end cancel abort kill expire", &["end", "abort", "undo", "pause", "unsilence"]),
    ("start begin launch", &["start", "up", "run"]),
    ("ack acknowledge resolve close", &["ack"]),
    ("silence mute snooze suppress", &["silence"]),
    ("unsilence unmute", &["unsilence"]),
    ("events logs log tail", &["events"]),
    ("history results runs metrics stats", &["history"]),
    ("switch select", &["use"]),
    ("comment", &["note"]),
];

/// Words that stand for a command, with some of its arguments.
const COMMANDS: Synonyms = &[
    ("serve server daemon init setup", &["up"]),
    ("demo", &["up --demo"]),
    ("health doctor cluster-info info", &["status"]),
    ("watch dashboard", &["top"]),
    ("lint verify", &["validate"]),
    ("plan", &["diff"]),
    ("deploy sync reload replace", &["apply"]),
    ("report sla availability", &["uptime"]),
    ("export dump", &["get --export"]),
    ("undo rollback changes", &["audit"]),
    ("unack unacknowledge", &["ack --undo"]),
    ("login", &["context add"]),
    ("whoami current-context", &["context list"]),
    ("api-resources kinds", &["get --help"]),
    ("curl", &["probe"]),
];

const NOUNS: Synonyms = &[
    ("all site url endpoint test heartbeat pod target", &["probe"]),
    ("notify notifier notification channel contact integration webhook", &["receiver"]),
    ("node agent worker", &["prober"]),
    ("coordinator", &["member"]),
    ("location region", &["zones"]),
    ("outage issue problem", &["incident"]),
    ("alarm page", &["alert"]),
    ("downtime window", &["maintenance"]),
    ("chaos experiment", &["gameday"]),
    ("user key apikey", &["token"]),
    ("config auth", &["context"]),
    ("log", &["event"]),
];

/// An empty translation drops the flag: these commands ask no questions.
const FLAGS: Synonyms = &[
    ("--follow -f", &["--watch"]),
    ("--all -a", &["--all-namespaces"]),
    ("--json", &["--output=json"]),
    ("--yaml", &["--output=yaml"]),
    ("--wide --show-labels", &["--output=wide"]),
    ("--format", &["--output"]),
    ("--filename", &["--file"]),
    ("--label --labels --selector -l", &["--selector", "--match"]),
    ("--duration -d --ttl --expires --for --last", &["--for", "--valid", "--since"]),
    ("--message -m --comment --note --body", &["--reason"]),
    ("--every", &["--interval"]),
    ("--scope --scopes", &["--role"]),
    ("--force --yes -y", &["--yes", ""]),
];

fn translate(table: Synonyms, word: &str) -> Vec<&'static str> {
    let rows = table.iter().filter(|(words, _)| words.split(' ').any(|known| known == word));
    rows.flat_map(|(_, ours)| ours.iter().copied()).collect()
}

pub(super) fn verbs_like(word: &str) -> Vec<&'static str> {
    translate(VERBS, word)
}

pub(super) fn commands_like(word: &str) -> Vec<&'static str> {
    translate(COMMANDS, word)
}

pub(super) fn flags_like(flag: &str) -> Vec<&'static str> {
    translate(FLAGS, flag)
}

/// Probity's word for a noun in the singular or the plural.
pub(super) fn noun_like(word: &str) -> Option<&'static str> {
    let kind = Kind::parse(word).ok().map(Kind::singular);
    let spellings = [word, word.trim_end_matches('s')];
    kind.or_else(|| spellings.into_iter().find_map(|word| translate(NOUNS, word).pop()))
}

pub(crate) fn is_verb(word: &str) -> bool {
    !verbs_like(word).is_empty()
}

pub(super) fn is_noun(word: &str) -> bool {
    noun_like(word).is_some()
}

/// Whether one edit makes the words equal, or two for a long word.
pub(super) fn is_typo(typed: &str, known: &str) -> bool {
    let edits_max = if known.trim_start_matches('-').len() > 7 { 2 } else { 1 };
    strsim::osa_distance(typed, known) <= edits_max
}
