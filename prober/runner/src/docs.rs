//! Describes the keys of `runner.yaml`, for `probity explain` and the reference.

use std::borrow::Cow;

use crate::arguments::DEFAULT_PATTERN;
use crate::config::DEFAULT_SOCKET;

/// An example configuration.
pub const EXAMPLE: &str = include_str!("../runner.yaml");

const ENV: &str = "Environment variables with fixed values.";
const SECRETS: &str = "Environment variables that a probe may fill with secrets.";
const NAMESPACES: &str =
    "Namespaces whose probes may use this entry, at most 32. `\"*\"` stands for all.";

const KEYS: &[(&str, &str, &str, &str)] = &[
    ("", "object", "", "The configuration of a runner: runner.yaml."),
    (".socket", "path", DEFAULT_SOCKET, "Socket to listen on. The runner's group may use it."),
    (".commands", "array", "[]", "Commands that probes may run."),
    (".commands.name", "string", "required", "Name by which probes ask for the command."),
    (".commands.run", "array", "required", "Program and arguments. `$(NAME)` is a parameter."),
    (".commands.parameters", "object", "", "Rules for parameters, by name."),
    (".commands.parameters.NAME", "object", "", "Rules for `$(NAME)`."),
    (
        ".commands.parameters.NAME.pattern",
        "string",
        DEFAULT_PATTERN,
        "Regular expression that the whole value must match.",
    ),
    (
        ".commands.parameters.NAME.default",
        "string",
        "",
        "Value to use if a probe does not set the parameter.",
    ),
    (
        ".commands.format",
        "string",
        "plain",
        "`nagios` reads the exit codes and the performance data of monitoring plugins.",
    ),
    (
        ".commands.isolation",
        "string",
        "full",
        "With `none`, the command sees the host's processes and users, and can use `ping`.",
    ),
    (".commands.env", "object", "", ENV),
    (".commands.secrets", "array", "[]", SECRETS),
    (".commands.namespaces", "array", "[default]", NAMESPACES),
    (".journeys", "array", "[]", "Playwright projects whose test files probes may run."),
    (
        ".journeys.name",
        "string",
        "required",
        "Name of the project. A probe refers to a test file as `NAME/FILE`.",
    ),
    (
        ".journeys.dir",
        "path",
        "required",
        "Folder with the configuration, the tests and their files.",
    ),
    (
        ".journeys.config",
        "path",
        "the nearest playwright.config",
        "Playwright's configuration file, inside `dir`.",
    ),
    (".journeys.exclude", "array", "[]", "Files to hide from runs, as `.gitignore` patterns."),
    (
        ".journeys.targetEnv",
        "array",
        "[]",
        "Environment variables that are set to the target, in addition to `BASE_URL`.",
    ),
    (
        ".journeys.isolation",
        "string",
        "full",
        "With `hostNetwork`, tests can connect directly, instead of through the prober. \
         `none` disables all isolation.",
    ),
    (".journeys.env", "object", "", ENV),
    (".journeys.secrets", "array", "[]", SECRETS),
    (".journeys.namespaces", "array", "[default]", NAMESPACES),
    (".chromium", "path", "found on the PATH", "The browser."),
    (".playwright", "path", "the usual folders", "The `--dir` of `probity runner install`."),
    (".limits", "object", "", "Limits of runs."),
    (".limits.commands", "number", "16", "Maximum number of concurrent commands."),
    (".limits.journeys", "number", "1", "Maximum number of concurrent journeys."),
    (".limits.commandMemory", "size", "256MiB", "Memory limit for all processes of one command."),
    (".limits.journeyMemory", "size", "2GiB", "Memory limit for all processes of one journey."),
];

/// The path, the type, the default and the meaning of each key.
pub fn docs() -> Vec<(Cow<'static, str>, &'static str, &'static str, &'static str)> {
    let row = |&(key, kind, default, text)| (format!("runner{key}").into(), kind, default, text);
    KEYS.iter().map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::RunnerConfig;

    #[test]
    fn documented_keys_are_those_that_the_parser_expects() {
        for (parent, text) in [
            (".", "x: 1"),
            (".limits.", "limits: {x: 1}"),
            (".commands.", "commands: [{x: 1}]"),
            (".commands.parameters.NAME.", "commands: [{parameters: {a: {x: 1}}}]"),
            (".journeys.", "journeys: [{x: 1}]"),
        ] {
            let error = RunnerConfig::parse(text, "/".as_ref()).expect_err(text);

            let below = KEYS.iter().filter_map(|row| row.0.strip_prefix(parent));
            let documented: Vec<_> = below.filter(|key| !key.contains('.')).collect();
            assert_eq!(documented, error.split('`').skip(3).step_by(2).collect::<Vec<_>>());
        }
    }
}
