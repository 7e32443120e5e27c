//! Faults that another tool makes: a command, and the command that undoes it.
//!
//! Such a fault keeps each word in a parameter of its own, such as `run[2]`. So the value of a
//! scenario's parameter can never become a second argument. No shell ever reads the words.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

/// The kind of a fault whose two commands run on a prober.
pub const KIND: &str = "command";
/// Like [`KIND`], without a command that undoes the fault.
pub const PERMANENT_KIND: &str = "command.permanent";
/// The kind of a fault whose commands `probity gameday observe` runs on the user's machine.
pub const OBSERVED_KIND: &str = "command.observed";
/// The kind of a command whose exit code judges a game day.
pub const CHECK_KIND: &str = "command.check";
/// The kind of a command that runs beside the steps.
pub const LOAD_KIND: &str = "command.load";
/// The capability of a prober that runs checks and load.
pub const HELPER_CAPABILITY: &str = "fault/command.check";
/// Stands for the prober of a pod's removal. The name of a prober has no blank, so none gets it.
pub const API_SERVER: &str = "the API server";
/// Limit for the words of one command.
pub const WORDS_MAX: usize = 100;
/// An undo that takes longer is stopped, and counts as failed.
pub const UNDO_TIMEOUT_US: u64 = 300_000_000;
/// Limit for the commands that one prober allows. The prober announces each as a capability.
pub const ALLOWED_MAX: usize = 100;
/// Limit for the text of an allowed command, so that it fits into its capability.
const ALLOWED_BYTES_MAX: usize = 1_024;

/// Whether faults of this kind consist of commands.
pub fn is_command(kind: &str) -> bool {
    [KIND, PERMANENT_KIND, OBSERVED_KIND].contains(&kind) || is_helper(kind)
}

/// Whether this is the kind of a check or a load. Such a helper has the lease and the allow list
/// of a fault, but explains no failure.
pub fn is_helper(kind: &str) -> bool {
    [CHECK_KIND, LOAD_KIND].contains(&kind)
}

/// The commands of one fault. Each is a program with its arguments.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Commands {
    /// Makes the fault.
    pub run: Vec<String>,
    /// Undoes the fault. Empty if the fault is permanent.
    pub undo_by: Vec<String>,
}

impl Commands {
    /// Reads the parameters of a fault. Other kinds of fault have empty commands.
    pub fn from_params(params: &BTreeMap<String, String>) -> Commands {
        let words = |name: &str| {
            (0..WORDS_MAX).map_while(|i| params.get(&format!("{name}[{i}]")).cloned()).collect()
        };
        Commands { run: words("run"), undo_by: words("undoBy") }
    }

    /// The parameters of the fault.
    pub fn to_params(&self) -> BTreeMap<String, String> {
        let mut params = BTreeMap::new();
        for (name, words) in [("run", &self.run), ("undoBy", &self.undo_by)] {
            for (i, word) in words.iter().enumerate() {
                params.insert(format!("{name}[{i}]"), word.clone());
            }
        }
        params
    }

    /// The kind of the fault, if a prober runs the commands.
    pub fn kind(&self) -> &'static str {
        if self.undo_by.is_empty() { PERMANENT_KIND } else { KIND }
    }

    /// Fails unless the owner of a host allows both commands.
    pub fn check_allowed(&self, allowed: &[AllowedCommand]) -> Result<(), String> {
        let undo_by = Some(&self.undo_by).filter(|words| !words.is_empty());
        for words in std::iter::once(&self.run).chain(undo_by) {
            if !allowed.iter().any(|allowed| allowed.matches(words)) {
                return Err(format!(
                    "`{}` is not allowed on this host (add it to faults.commands in its \
                     configuration)",
                    join(words)
                ));
            }
        }
        Ok(())
    }
}

/// Writes a command so that a person can paste it into a shell.
pub fn join(words: &[String]) -> String {
    let quoter = shlex::Quoter::new().allow_nul(true);
    quoter.join(words.iter().map(String::as_str)).unwrap_or_default()
}

/// Splits a line into words, with the quotes and backslashes of a shell. Refuses a line to which a
/// shell would give more meaning, such as a pipe or a variable.
pub fn split(line: &str) -> Result<Vec<String>, String> {
    split_with(line, "")
}

/// Like [`split`]. The characters in `plain` need no quotes.
fn split_with(line: &str, plain: &str) -> Result<Vec<String>, String> {
    let (mut quote, mut previous) = (None, ' ');
    let mut chars = line.trim().chars();
    while let Some(c) = chars.next() {
        let needs_shell = match quote {
            None => "|&;<>()$`*\n".contains(c) || previous.is_whitespace() && "~#".contains(c),
            Some(quote) => quote == '"' && "$`".contains(c),
        };
        if needs_shell && !plain.contains(c) {
            return Err(format!(
                "{c:?} needs a shell, and the command runs without one: put it in single quotes, \
                 or use a script"
            ));
        }
        if c == '\\' && quote != Some('\'') {
            chars.next();
        } else if quote == Some(c) {
            quote = None;
        } else if quote.is_none() && "'\"".contains(c) {
            quote = Some(c);
        }
        previous = c;
    }
    let words = shlex::split(line).ok_or("a quote is not closed, or a backslash is at the end")?;
    check(&words)?;
    Ok(words)
}

/// Checks that words can be a command.
pub fn check(words: &[String]) -> Result<(), String> {
    if words.first().is_none_or(String::is_empty) {
        return Err("the command is empty: expected a program and its arguments".to_owned());
    }
    if words.len() > WORDS_MAX {
        return Err(format!("the command has {} words, at most {WORDS_MAX} fit", words.len()));
    }
    Ok(())
}

/// A command that the owner of a host allows, such as `kubectl drain node-*`.
///
/// A `*` at the end of an argument stands for one name. A name is never an option or a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AllowedCommand {
    line: String,
    words: Vec<String>,
}

impl AllowedCommand {
    fn matches(&self, words: &[String]) -> bool {
        let is_name = |text: &str| {
            text.starts_with(|c: char| c.is_ascii_alphanumeric())
                && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
        };
        let fits = |(pattern, word): (&String, &String)| {
            let rest = pattern.strip_suffix('*').and_then(|prefix| word.strip_prefix(prefix));
            pattern == word || rest.is_some_and(is_name)
        };
        self.words.len() == words.len() && self.words.iter().zip(words).all(fits)
    }
}

impl FromStr for AllowedCommand {
    type Err = String;

    fn from_str(line: &str) -> Result<AllowedCommand, String> {
        if line.len() > ALLOWED_BYTES_MAX {
            return Err(format!("the command has more than {ALLOWED_BYTES_MAX} bytes"));
        }
        let words = split_with(line, "*").map_err(|why| format!("invalid {line:?}: {why}"))?;
        if words[0].contains('*') {
            return Err(format!("invalid {line:?}: * can end an argument, but not the program"));
        }
        Ok(AllowedCommand { line: line.to_owned(), words })
    }
}

impl fmt::Display for AllowedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn star_stands_for_one_name() {
        let allowed: AllowedCommand = "kubectl drain * --zone=eu-*".parse().expect("valid");
        for (line, expected) in [
            ("kubectl drain node-7.prod --zone=eu-1", true),
            ("kubectl drain --all --zone=eu-1", false),
            ("kubectl drain .. --zone=eu-1", false),
            ("kubectl drain a/b --zone=eu-1", false),
            ("kubectl drain 'a b' --zone=eu-1", false),
            ("kubectl drain '' --zone=eu-1", false),
            ("kubectl drain a --zone=us-1", false),
            ("kubectl drain a --zone=eu-1 --force", false),
            ("kubectl drain a", false),
            ("./kubectl drain a --zone=eu-1", false),
        ] {
            assert_eq!(allowed.matches(&split(line).expect(line)), expected, "{line}");
        }
        assert!("* drain".parse::<AllowedCommand>().is_err());
    }

    #[test]
    fn line_that_needs_a_shell_is_refused() {
        for line in ["a && b", "a; b", "a >f", "a \"$X\"", "a ~/f", "rm *", "a #b", "a 'b", " "] {
            assert!(split(line).is_err(), "{line}");
        }
        let words = split(r#"sh -c 'a && $b' "it's" \; HEAD~1"#).expect("quoted");
        assert_eq!(words, ["sh", "-c", "a && $b", "it's", ";", "HEAD~1"]);
        assert_eq!(split(&join(&words)), Ok(words));
    }

    #[test]
    fn parameters_keep_the_order_of_many_words() {
        let run = (0..WORDS_MAX).map(|i| i.to_string()).collect();
        let commands = Commands { run, undo_by: vec!["a".to_owned(), String::new()] };
        assert_eq!(Commands::from_params(&commands.to_params()), commands);
    }
}
