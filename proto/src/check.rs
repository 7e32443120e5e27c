//! The name of a check: `namespace/probe`, or `namespace/probe/target key`.

use std::fmt;

use crate::key;

/// The capability of a prober that runs checks on request, outside their schedule.
pub const TRIAL_CAPABILITY: &str = "probe/trial";

/// The name of a check, split into its parts: `namespace/probe/target`. The last part identifies
/// the target. It is not escaped, so it can contain slashes, as a URL does.
///
/// A valid namespace or probe name never contains a slash. Slashes in these two parts are escaped
/// anyway. Otherwise, the invalid probe name `web/x` would refer to target `x` of the probe `web`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CheckName<'a> {
    /// Namespace of the probe.
    pub namespace: &'a str,
    /// Name of the probe.
    pub probe: &'a str,
    /// Key of the target; empty for a probe with one unnamed target.
    pub target: &'a str,
}

impl<'a> CheckName<'a> {
    /// Splits a name. Returns `None` if it has no slash.
    pub fn parse(name: &'a str) -> Option<Self> {
        let (namespace, rest) = name.split_once('/')?;
        let (probe, target) = rest.split_once('/').unwrap_or((rest, ""));
        Some(CheckName { namespace, probe, target })
    }
}

impl fmt::Display for CheckName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        key::write(f, key::SLASH, &[self.namespace, self.probe])?;
        if !self.target.is_empty() {
            write!(f, "/{}", self.target)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn namespace_cannot_name_checks_of_another_namespace() {
        let name = |namespace, probe, target| CheckName { namespace, probe, target }.to_string();
        assert_eq!(name("shop", "web", ""), "shop/web");
        let of_url = name("shop", "web", "http://a/b");
        assert_eq!(of_url, "shop/web/http://a/b");
        assert_eq!(
            CheckName::parse(&of_url),
            Some(CheckName { namespace: "shop", probe: "web", target: "http://a/b" })
        );
        assert_ne!(name("a/b", "c", ""), name("a", "b", "c"));
        assert_ne!(name("a", "b/c", ""), name("a", "b", "c"));
    }
}
