//! The commands that Probity suggests, as far as another part has a better way to do the same.
//!
//! Released replies have a suggestion only as text, so this module both writes and recognises it.

const DESCRIBE_PROBE: &str = "probity describe probe ";
const TEST_RECEIVER: &str = "probity receiver test ";

/// The command that shows the runs of a probe.
pub fn describe_probe(name: &str, namespace: &str) -> String {
    format!("{DESCRIBE_PROBE}{name} -n {namespace}")
}

/// The name of the probe, if a next step begins with [`describe_probe`] in backticks.
pub fn described_probe(next_step: &str) -> Option<&str> {
    next_step.strip_prefix('`')?.strip_prefix(DESCRIBE_PROBE)?.split([' ', '`']).next()
}

/// The command that sends a test notification.
pub fn test_receiver(name: &str, namespace: &str) -> String {
    format!("{TEST_RECEIVER}{name} -n {namespace}")
}

/// The name and the namespace in a command of [`test_receiver`].
pub fn tested_receiver(command: &str) -> Option<(&str, &str)> {
    command.strip_prefix(TEST_RECEIVER)?.split_once(" -n ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_keep_their_released_text() {
        assert_eq!(describe_probe("web", "shop"), "probity describe probe web -n shop");
        assert_eq!(test_receiver("chat", "shop"), "probity receiver test chat -n shop");
    }

    #[test]
    fn each_command_is_recognised_only_as_itself() {
        let step = format!("`{}` shows the runs", describe_probe("web", "shop"));
        let test = test_receiver("chat", "shop");

        assert_eq!(described_probe(&step), Some("web"));
        assert_eq!(described_probe(&format!("Restart it, or see {step}")), None);
        assert_eq!(described_probe(&format!("`{test}`")), None);
        assert_eq!(tested_receiver(&test), Some(("chat", "shop")));
        assert_eq!(tested_receiver(&describe_probe("web", "shop")), None);
    }
}
