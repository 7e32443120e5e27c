//! Finds the credentials in command lines, such as the password in `curl -u anna:hush`.
//!
//! A short flag means something else in each program: `mkdir -p` and `sort -u` take no password.
//! So a flag counts only after the name of its program, and only until that command ends.
//! `named.rs` finds the flags that are clear in any program, such as `--password`.

use std::ops::Range;

use super::values::is_harmless;

/// How a flag takes its credential.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    /// `USER:PASSWORD`, in the same word or in the next.
    Login,
    /// A password, in the same word or in the next.
    Password,
    /// A password in the same word. Without one, the program asks for it.
    Attached,
}

/// The names of programs, their flags, and the form of the value.
type Rule = (&'static [&'static str], &'static [&'static str], Form);

const RULES: [Rule; 9] = [
    (&["curl"], &["-u", "-U", "--user", "--proxy-user"], Form::Login),
    (&["etcdctl"], &["--user"], Form::Login),
    (&["mariadb", "mariadb-dump", "mysql", "mysqladmin", "mysqldump"], &["-p"], Form::Attached),
    (&["mongo", "mongodump", "mongorestore", "mongosh"], &["-p"], Form::Password),
    (&[SSHPASS], &["-p"], Form::Password),
    (&[REGISTRY_LOGIN], &["-p"], Form::Password),
    (&["redis-cli", "valkey-cli"], &["-a", "--pass"], Form::Password),
    (&["ldapadd", "ldapmodify", "ldapsearch", "ldapwhoami"], &["-w"], Form::Password),
    (&["bcp", "mosquitto_pub", "mosquitto_sub", "sqlcmd"], &["-P"], Form::Password),
];
/// The arguments after its password are another command.
const SSHPASS: &str = "sshpass";
/// This word counts as a program only after one of [`REGISTRY_CLIENTS`].
const REGISTRY_LOGIN: &str = "login";
const REGISTRY_CLIENTS: [&str; 4] = ["az", "docker", "oc", "podman"];
/// The flags of curl without a value that users join with `-u`, as in `-fsSu`.
const CURL_SWITCHES: [char; 8] = ['f', 'i', 'I', 'k', 'L', 's', 'S', 'v'];
/// The punctuation before a word, as in `$(curl` or in Python's `['curl', '-u', 'a:b']`.
const OPENERS: [char; 7] = ['\'', '"', '`', '\\', '[', '(', '$'];
const CLOSERS: [char; 8] = ['\'', '"', '`', '\\', ']', ')', ',', ';'];

/// The positions of the credentials in the command lines of a text, in order.
pub(super) fn find(text: &str) -> Vec<Range<usize>> {
    let mut found = Vec::new();
    let mut rule: Option<&Rule> = None;
    let mut previous = "";
    let mut at = 0;
    while let Some(gap) = text[at..].find(|c: char| !c.is_whitespace()) {
        if text[at..at + gap].contains('\n') && !text[..at].ends_with('\\') {
            rule = None;
        }
        let start = at + gap;
        let whole = first_word(&text[start..]);
        at = start + whole.len();
        let opened = whole.trim_start_matches(OPENERS);
        let word = opened.trim_end_matches(CLOSERS);
        if let Some(current) = rule
            && let Some(value_at) = value_start(text, at - opened.len(), word, current)
        {
            let value = argument(text, value_at, whole);
            at = at.max(value.end);
            found.extend(secret_part(text, value, current.2));
            if current.0.contains(&SSHPASS) {
                rule = None;
            }
        } else if let Some(next) = rule_of(previous, word) {
            rule = Some(next);
        }
        if ["|", "||", "&&"].contains(&whole) || whole.ends_with(';') {
            rule = None;
        }
        previous = word;
    }
    found
}

/// A word ends at a space, or with its item in a compact JSON list such as `["curl","-u"]`.
fn first_word(text: &str) -> &str {
    let is_end =
        |&(at, c): &(usize, char)| c.is_whitespace() || c == '"' && text[..at].ends_with("\",");
    &text[..text.char_indices().find(is_end).map_or(text.len(), |(at, _)| at)]
}

/// The rule of the program that a word names. In `--name mysql`, the word is not a program.
fn rule_of(previous: &str, word: &str) -> Option<&'static Rule> {
    let name = word.rsplit(['/', '(', '=', '"']).next().unwrap_or_default();
    let is_other_login = name == REGISTRY_LOGIN && !REGISTRY_CLIENTS.contains(&previous);
    if previous == "--name" || is_other_login || word.contains("://") {
        return None;
    }
    let rules: &'static [Rule] = &RULES;
    rules.iter().find(|(programs, _, _)| programs.contains(&name))
}

/// Where the value begins, if the `word` at `start` is one of the rule's flags.
fn value_start(text: &str, start: usize, word: &str, rule: &Rule) -> Option<usize> {
    let (_, flags, form) = *rule;
    let rest = flags.iter().find_map(|flag| match flag.strip_prefix("--") {
        Some(_) if word == *flag => Some(""),
        Some(_) => word.strip_prefix(flag)?.strip_prefix('='),
        None if form == Form::Login => {
            word.strip_prefix('-')?.trim_start_matches(CURL_SWITCHES).strip_prefix(&flag[1..])
        }
        None => word.strip_prefix(flag),
    })?;
    let end = start + word.len();
    if !rest.is_empty() {
        return Some(end - rest.len());
    }
    let after = text[end..].trim_start_matches(CLOSERS).trim_start_matches([' ', '\t']);
    (form != Form::Attached && !after.starts_with('-')).then_some(text.len() - after.len())
}

/// The argument at `start`, without its quotes. `flag` is the word with its flag.
fn argument(text: &str, start: usize, flag: &str) -> Range<usize> {
    let rest = &text[start..];
    let unescaped = rest.strip_prefix('\\').unwrap_or(rest);
    if let Some(quote) = unescaped.chars().next().filter(|c| matches!(c, '\'' | '"')) {
        let inner = &unescaped[1..];
        let value = inner.split([quote, '\n']).next().unwrap_or_default().trim_end_matches('\\');
        let from = text.len() - inner.len();
        return from..from + value.len();
    }
    let word = first_word(rest);
    // A bracket ends a list of quoted words, but can also end a bare password.
    let is_listed = flag.starts_with(OPENERS);
    let value = if is_listed { word.trim_end_matches(CLOSERS) } else { word.trim_end_matches(';') };
    start..start + value.len()
}

/// The part of an argument that is secret. A login without a password has a key as its user.
fn secret_part(text: &str, argument: Range<usize>, form: Form) -> Option<Range<usize>> {
    let value = &text[argument.clone()];
    let part = match form {
        Form::Login => match value.split_once(':')? {
            (user, "") => argument.start..argument.start + user.len(),
            (_, password) => argument.end - password.len()..argument.end,
        },
        Form::Password | Form::Attached => argument,
    };
    let secret = &text[part.clone()];
    // A container can be named like a program, and `-p 3306:3306` publishes its port.
    let is_ports =
        secret.contains(':') && secret.bytes().all(|b| b.is_ascii_digit() || b":.".contains(&b));
    (!is_ports && !secret.starts_with('$') && !is_harmless(secret)).then_some(part)
}
