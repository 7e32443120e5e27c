//! Checks an order against the configuration, and turns it into a job.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::arguments;
use crate::config::{Access, CommandEntry, Format, JourneyEntry, RunnerConfig};
use crate::job::{Job, Journey, Task};
use crate::messages::{Miss, Order, Work};
use crate::tools::{Tools, find_program};

const TIMEOUT_MAX: Duration = Duration::from_secs(3600);

/// `is_own` says that the runner serves only the person who started it.
pub(crate) fn admit(config: &RunnerConfig, order: &Order, is_own: bool) -> Result<Job, Miss> {
    let timeout = Duration::from_micros(order.timeout_us);
    if timeout.is_zero() || timeout > TIMEOUT_MAX {
        return Err(Miss::Refused(format!("invalid timeout {timeout:?}: expected up to 1h")));
    }
    let (task, isolation, env, memory) = match &order.work {
        Work::Command { name, with } => {
            let entries = config.commands.iter().map(CommandEntry::access);
            let entry = &config.commands[choose("command", entries, name, order, is_own)?];
            let arguments = arguments::fill(&entry.run[1..], &entry.parameters, with)
                .map_err(|problem| Miss::Refused(format!("command {name}: {problem}")))?;
            let program = find_program(&entry.run[0]).map_err(Miss::Broken)?;
            let is_nagios = entry.format == Format::Nagios;
            let task = Task::Command { program, arguments, is_nagios };
            (task, entry.isolation, &entry.env, &config.limits.command_memory)
        }
        Work::Journey { path, base_url, own_hosts, trace, choice } => {
            let (name, file) = path.split_once('/').unwrap_or((path, ""));
            let entries = config.journeys.iter().map(JourneyEntry::access);
            let entry = &config.journeys[choose("project", entries, name, order, is_own)?];
            let refuse = |problem| Miss::Refused(format!("journey {path:?}: {problem}"));
            check_base_url(base_url).map_err(refuse)?;
            let journey = Journey {
                project: entry.name.clone(),
                dir: entry.dir.clone(),
                file: check_file(&entry.dir, file).map_err(refuse)?,
                config: entry.config.clone(),
                exclude: entry.exclude.clone(),
                target_env: entry.target_env.clone(),
                choice: choice.clone(),
                base_url: base_url.clone(),
                own_hosts: own_hosts.clone(),
                trace: *trace,
                tools: Tools::find(config).map_err(Miss::Broken)?,
            };
            (
                Task::Journey(Box::new(journey)),
                entry.isolation,
                &entry.env,
                &config.limits.journey_memory,
            )
        }
    };
    Ok(Job {
        task,
        isolation,
        env: env.clone(),
        secrets: order.secrets.clone(),
        timeout,
        memory_bytes_max: memory.0,
        traceparent: order.traceparent.clone(),
    })
}

/// Returns the index of the entry with this name, if the order may use it.
fn choose<'c>(
    kind: &str,
    entries: impl Iterator<Item = Access<'c>>,
    name: &str,
    order: &Order,
    is_own: bool,
) -> Result<usize, Miss> {
    let refuse = |problem: &str| Err(Miss::Refused(format!("{kind} {name:?} {problem}")));
    let Some((at, entry)) = entries.enumerate().find(|(_, entry)| entry.name == name) else {
        return refuse("is unknown: add it to runner.yaml");
    };
    let namespace = &order.namespace;
    let is_listed = entry.namespaces.iter().any(|listed| listed == namespace || listed == "*");
    let is_allowed = if namespace.is_empty() { is_own } else { is_listed };
    if !is_allowed {
        return refuse(&format!(
            "is closed to the namespace {namespace:?}: add that to `namespaces` in runner.yaml"
        ));
    }
    for (variable, value) in &order.secrets {
        if !entry.secrets.contains(variable) {
            return refuse(&format!(
                "does not take the secret {variable:?}: add that to `secrets` in runner.yaml"
            ));
        }
        if value.contains('\0') {
            return refuse(&format!("cannot take the secret {variable}: remove its zero byte"));
        }
    }
    Ok(at)
}

fn check_base_url(text: &str) -> Result<(), String> {
    let is_web = url::Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"));
    if text.is_empty() || is_web {
        return Ok(());
    }
    Err("invalid target: expected a URL with http:// or https://".to_owned())
}

fn check_file(dir: &Path, file: &str) -> Result<PathBuf, String> {
    if file.split('/').any(|part| matches!(part, "" | "." | ".." | "node_modules")) {
        return Err("expected PROJECT/FILE, such as shop/buy.spec.ts".to_owned());
    }
    let resolve = |path: &Path| {
        path.canonicalize().map_err(|error| format!("cannot read {}: {error}", path.display()))
    };
    let real = resolve(&dir.join(file))?;
    if !real.starts_with(resolve(dir)?) || !real.is_file() {
        return Err(format!("expected a file inside {}", dir.display()));
    }
    Ok(file.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: &str = "
        commands:
        - name: a
          run: [/bin/sh, $(host), --text=$(text), $$(date)]
          parameters: {text: {pattern: '(?s).*', default: none}}
          secrets: PASSWORD";

    fn order(with: &[(&str, &str)]) -> Order {
        let with = with.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        Order {
            check: String::new(),
            namespace: "default".into(),
            work: Work::Command { name: "a".into(), with },
            secrets: [("PASSWORD".into(), "x".into())].into(),
            timeout_us: 1,
            wait_us_max: 0,
            is_extra: false,
            traceparent: String::new(),
        }
    }

    /// The arguments, or the reason for the refusal.
    fn outcome(order: &Order, is_own: bool) -> String {
        let config = RunnerConfig::parse(CONFIG, Path::new("/")).expect("valid");
        match admit(&config, order, is_own).map(|job| job.task) {
            Ok(Task::Command { arguments, .. }) => arguments.join("|"),
            Ok(Task::Journey(_)) => panic!("a journey"),
            Err(miss) => miss.to_string(),
        }
    }

    #[test]
    fn parameter_stays_one_value() {
        for (name, value, expected) in [
            ("host", "::1", "::1|--text=none|$(date)"),
            ("text", "a; $(host) $1", "db|--text=a; $(host) $1|$(date)"),
            ("host", "10%", "10%|"),
            ("host", "a%2f", "does not match"),
            ("text", "-x", "must not start with -"),
            ("text", "a\nb", "control characters"),
            ("text", "", "has 0 bytes"),
            ("host", "host=other", "does not match"),
            ("host", "postgres://other", "does not match"),
            ("host", "..", "does not match"),
            ("port", "1", "unknown parameter"),
        ] {
            let outcome = outcome(&order(&[("host", "db"), (name, value)]), false);
            assert!(outcome.contains(expected), "{value}: {outcome}");
        }
        assert!(outcome(&order(&[]), false).contains("host is missing"));
    }

    #[test]
    fn namespaces_and_secrets_must_be_listed() {
        let good = order(&[("host", "db")]);
        let within = |namespace: &str| Order { namespace: namespace.into(), ..good.clone() };
        let other_secret = Order { secrets: [("PATH".into(), "x".into())].into(), ..good.clone() };

        assert!(outcome(&within("team"), true).contains("is closed"));
        assert!(outcome(&within(""), false).contains("is closed"));
        assert!(outcome(&within(""), true).starts_with("db|"));
        assert!(outcome(&other_secret, true).contains("does not take"));
    }

    #[test]
    fn journey_stays_in_its_project_and_on_the_web() {
        let top = tempfile::tempdir().expect("a folder");
        let dir = top.path().join("shop");
        std::fs::create_dir_all(dir.join("folder")).expect("created");
        std::fs::write(dir.join("a.ts"), "").expect("written");
        std::fs::write(top.path().join("b.ts"), "").expect("written");
        std::os::unix::fs::symlink("../b.ts", dir.join("link.ts")).expect("linked");

        assert!(check_file(&dir, "a.ts").is_ok());
        for file in ["", "../b.ts", "/a.ts", "link.ts", "folder", ".*"] {
            assert!(check_file(&dir, file).is_err(), "{file}");
        }
        assert!(check_base_url("file:///srv/").is_err());
    }
}
