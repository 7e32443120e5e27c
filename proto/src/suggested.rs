//! The commands that several parts of Probity suggest as a next step.

/// The command that shows the runs of a probe.
pub fn describe_probe(name: &str, namespace: &str) -> String {
    format!("probity describe probe {name} -n {namespace}")
}

/// The command that sends a test notification.
pub fn test_receiver(name: &str, namespace: &str) -> String {
    format!("probity receiver test {name} -n {namespace}")
}
