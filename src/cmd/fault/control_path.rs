//! Finds the coordinators and collectors that this host must still reach during a fault (rule R8).

use std::path::Path;

use probity_host_faults::read_small_file;
use probity_prober::ProberConfig;

const CONFIG_BYTES_MAX: u64 = 1 << 20;

/// Returns the addresses that a fault must not cut off. The list starts from `servers`, the
/// coordinators given with `--server`. Each prober on this host adds its own coordinators and its
/// OTLP collectors.
pub(super) fn coordinators(servers: &[String]) -> Vec<String> {
    let mut found = servers.to_vec();
    for entry in std::fs::read_dir("/proc").into_iter().flatten().flatten() {
        found.extend(coordinators_of(&entry.path()).unwrap_or_default());
    }
    found.sort();
    found.dedup();
    found
}

/// If the process is a prober, returns the addresses of its coordinators and OTLP collectors. They
/// come from the file after `--config`, and from the environment of the process.
fn coordinators_of(process: &Path) -> Option<Vec<String>> {
    let arguments = std::fs::read(process.join("cmdline")).ok()?;
    let arguments: Vec<&str> =
        arguments.split(|byte| *byte == 0).map_while(|a| std::str::from_utf8(a).ok()).collect();
    let config = config_of_prober(&arguments)?;
    // A relative path is resolved against the working directory of the process.
    let path = process.join("cwd").join(config);
    // The read is limited, because any user can start such a process and name any file.
    let config = ProberConfig::parse(&read_small_file(&path, CONFIG_BYTES_MAX)?).ok()?;
    let environment = std::fs::read(process.join("environ")).unwrap_or_default();
    let environment = String::from_utf8_lossy(&environment);
    let variable = |name: &str| {
        let mut entries = environment.split('\0').filter_map(|entry| entry.split_once('='));
        entries.find(|(key, _)| *key == name).map(|(_, value)| value.to_owned())
    };
    Some(config.control_path(variable))
}

fn config_of_prober<'a>(arguments: &[&'a str]) -> Option<&'a str> {
    let is_prober = arguments.first()?.ends_with("probity") && arguments.contains(&"prober");
    let mut rest = arguments.iter().filter(|_| is_prober);
    rest.find_map(|argument| argument.strip_prefix("--config=")).or_else(|| {
        let at = arguments.iter().position(|argument| *argument == "--config")?;
        arguments.get(at + 1).copied().filter(|_| is_prober)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configuration_of_a_prober_is_found_in_its_command_line() {
        for (arguments, expected) in [
            ("/usr/bin/probity prober --config p.yaml", Some("p.yaml")),
            ("probity prober --config=/etc/p.yaml --insecure", Some("/etc/p.yaml")),
            ("probity coordinator --config c.yaml", None),
            ("vim prober --config p.yaml", None),
        ] {
            let arguments: Vec<&str> = arguments.split(' ').collect();
            assert_eq!(config_of_prober(&arguments), expected, "{arguments:?}");
        }
    }
}
