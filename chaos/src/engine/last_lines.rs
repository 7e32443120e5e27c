//! Makes the end of a command's output fit for a report: a few short lines, without secrets
//! (rule R11).
//!
//! The prober cannot know which secrets a command has read. So it hides those that the command
//! could get from the prober, and values that the text itself calls a password or a token.

use std::path::Path;

use probity_proto::credentials::{self, Scope, is_secret_name};
use probity_proto::text::shorten;
use probity_rpc::redact::Redactor;

/// Together, the lines fit into one text of a command in the log.
const LINES_MAX: usize = 5;
const LINE_CHARS_MAX: usize = 200;
/// Limits for the files of the secrets directory.
const FILES_MAX: usize = 1_000;
const FILE_BYTES_MAX: u64 = 64 << 10;

/// The secrets in the environment of this process, and in its directory of secrets.
fn secrets_of_host(directory: Option<&Path>) -> Redactor {
    let redactor = Redactor::default();
    for (name, value) in std::env::vars_os() {
        let value = value.to_string_lossy();
        let is_directory = name == "PWD" || name == "OLDPWD";
        if is_secret_name(&name.to_string_lossy()) && !is_directory {
            redactor.add(&value);
        }
        credentials::find(&value, Scope::Text).into_iter().for_each(|at| redactor.add(&value[at]));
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
    let clean = |line: &str| shorten(line, LINE_CHARS_MAX);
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
            ("+ curl -u anna:x1y a.test", "+ curl -u anna:[secret] a.test"),
            ("cli --password x1y", "cli --password [secret]"),
            ("password refused; lost key: 7", "password refused; lost key: 7"),
        ] {
            assert_eq!(of(output.as_bytes(), Some(directory.path())), expected);
        }
    }
}
