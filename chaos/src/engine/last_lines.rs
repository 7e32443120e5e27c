//! Makes the end of a command's output fit for a report: a few short lines, without secrets
//! (rule R11).
//!
//! The prober cannot know which secrets a command has read. So it hides those that the command
//! could get from the prober, and values that the text itself calls a password or a token.

use std::path::Path;

use probity_proto::text::shorten;
use probity_rpc::redact::{HIDDEN, Redactor};

/// Together, the lines fit into one text of a command in the log.
const LINES_MAX: usize = 5;
const LINE_CHARS_MAX: usize = 200;
/// Limits for the files of the secrets directory.
const FILES_MAX: usize = 1_000;
const FILE_BYTES_MAX: u64 = 64 << 10;
/// The ends of names that stand for a secret.
const SECRET_NAMES: [&str; 11] = [
    "password",
    "passwd",
    "_pass",
    "_pwd",
    "passphrase",
    "secret",
    "token",
    "_key",
    "apikey",
    "_auth",
    "credentials",
];

fn names_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase().replace('-', "_");
    SECRET_NAMES.iter().any(|end| name.ends_with(end))
}

/// The values in a text that follow a name such as `password=`, and the passwords of URLs.
fn named_secrets(text: &str) -> Vec<&str> {
    let quotes = ['"', '\''];
    let mut found = Vec::new();
    for (at, sign) in text.match_indices(['=', ':', ' ']) {
        let before = text[..at].trim_end_matches(['"', '\'', ' ']);
        let name = before.rsplit([' ', '\n', '=', ':']).next().unwrap_or_default();
        let rest = text[at + 1..].trim_start_matches(' ');
        let value = match rest.strip_prefix(quotes) {
            Some(quoted) => quoted.split(&rest[..1]).next(),
            None => rest.split(char::is_whitespace).next(),
        };
        let is_scheme = name == "Bearer" || before.ends_with(": Basic");
        if is_scheme || names_secret(name) && (sign != " " || name.starts_with("--")) {
            found.extend(value);
        } else if let Some(url) = value.and_then(|value| value.strip_prefix("//")) {
            found.extend(url.rsplit_once('@').and_then(|(user, _)| Some(user.split_once(':')?.1)));
        }
    }
    found.retain(|value| !value.is_empty());
    found
}

/// The secrets in the environment of this process, and in its directory of secrets.
fn secrets_of_host(directory: Option<&Path>) -> Redactor {
    let redactor = Redactor::default();
    for (name, value) in std::env::vars_os() {
        let value = value.to_string_lossy();
        if names_secret(&name.to_string_lossy()) {
            redactor.add(&value);
        }
        named_secrets(&value).into_iter().for_each(|secret| redactor.add(secret));
    }
    let files = directory.into_iter().flat_map(std::fs::read_dir).flatten().flatten();
    for path in files.take(FILES_MAX).map(|file| file.path()) {
        if path.extension().is_none_or(|end| end != "allow")
            && path.metadata().is_ok_and(|file| file.is_file() && file.len() <= FILE_BYTES_MAX)
            && let Ok(secret) = std::fs::read_to_string(path)
        {
            redactor.add(secret.trim());
        }
    }
    redactor
}

/// The last lines of `output`. Reads files.
pub(super) fn of(output: &[u8], secrets_dir: Option<&Path>) -> String {
    let output = String::from_utf8_lossy(output);
    let output = secrets_of_host(secrets_dir).text(output.into_owned());
    let clean = |line: &str| {
        let mut secrets = named_secrets(line);
        secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        // One character stands for a secret at first, so that the line cannot grow in each round.
        let marked =
            secrets.iter().fold(line.to_owned(), |line, secret| line.replace(secret, "\n"));
        shorten(&marked.replace('\n', HIDDEN), LINE_CHARS_MAX)
    };
    let lines = output.rsplit(['\n', '\r']).map(str::trim).filter(|line| !line.is_empty());
    let mut lines: Vec<String> = lines.take(LINES_MAX).map(clean).collect();
    lines.reverse();
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_lines_are_kept_and_secrets_are_hidden() {
        let directory = tempfile::tempdir().expect("a directory");
        std::fs::write(directory.path().join("db"), "tangerine-42\n").expect("written");
        for (output, expected) in [
            ("1\n2\n3\n\n4\r\n5\n6", "2\n3\n4\n5\n6"),
            ("login with tangerine-42 failed", "login with [secret] failed"),
            ("postgres://app:x1y@db/shop", "postgres://app:[secret]@db/shop"),
            ("+ PGPASSWORD='x y' psql", "+ PGPASSWORD='[secret]' psql"),
            (r#"{"token": "x1y"}"#, r#"{"token": "[secret]"}"#),
            ("Authorization: Bearer x1y", "Authorization: Bearer [secret]"),
            ("cli --password x1y", "cli --password [secret]"),
            ("password refused; lost key: 7", "password refused; lost key: 7"),
        ] {
            assert_eq!(of(output.as_bytes(), Some(directory.path())), expected);
        }
    }
}
