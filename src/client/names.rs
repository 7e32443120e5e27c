//! The one parser of names: `[KIND/][NAMESPACE/]NAME`, or the kind as a word of its own.
//!
//! Names of alerts and targets contain slashes too, so a text can have several readings:
//! `shop/down` is an alert, a target of the probe `shop`, or an object in the namespace `shop`.
//! This module lists the readings, and `lookup.rs` asks the cluster which of them exist.

use std::fmt;

use probity_proto::credentials::hide_in_label;
use probity_proto::text::shell_word;

use crate::client::kind::Kind;
use crate::outcome::Fail;

/// One reading of a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Name {
    pub(crate) kind: Kind,
    pub(crate) namespace: String,
    /// The name in the read API.
    pub(crate) name: String,
    /// The key of one target of a probe, as the read API shows it: without credentials.
    pub(crate) target: Option<String>,
}

impl Name {
    /// An object without a target.
    pub(crate) fn new(kind: Kind, namespace: &str, name: &str) -> Name {
        Name { kind, namespace: namespace.to_owned(), name: name.to_owned(), target: None }
    }

    /// The name, followed by `/KEY` for a target.
    pub(crate) fn with_target(&self) -> String {
        match &self.target {
            Some(target) => format!("{}/{target}", self.name),
            None => self.name.clone(),
        }
    }

    /// Rejects a target, for a command that would affect all targets of the probe.
    pub(crate) fn whole(self) -> Result<Name, Fail> {
        if self.target.is_none() {
            return Ok(self);
        }
        let target = self.with_target();
        let probe = Name { target: None, ..self };
        Err(Fail::misuse(format!("{target} is one target: expected the whole probe, as {probe}")))
    }
}

/// Writes the arguments that select exactly this object.
impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&shell_word(&format!("{}/{}", self.kind.singular(), self.with_target())))?;
        if self.kind.is_namespaced() {
            write!(f, " -n {}", shell_word(&self.namespace))?;
        }
        Ok(())
    }
}

/// A name as the user typed it, and the kinds that the command takes.
#[derive(Debug, Clone)]
pub(crate) struct Query {
    pub(crate) text: String,
    pub(crate) kinds: Vec<Kind>,
}

impl Query {
    pub(crate) fn new(text: &str, kinds: &[Kind]) -> Query {
        Query { text: text.to_owned(), kinds: kinds.to_vec() }
    }

    /// Parses `NAME` or `KIND NAME`.
    pub(crate) fn of(first: &str, second: Option<&str>, kinds: &[Kind]) -> Result<Query, Fail> {
        let Some(text) = second else { return Ok(Query::new(first, kinds)) };
        let kind = Kind::parse(first)?;
        if !kinds.contains(&kind) {
            let taken = Vec::from_iter(kinds.iter().map(|kind| kind.plural())).join(", ");
            return Err(Fail::misuse(format!("this command takes {taken}, not {}", kind.plural())));
        }
        Ok(Query::new(text, &[kind]))
    }

    /// Whether the text is a name and nothing else.
    pub(crate) fn is_bare(&self) -> bool {
        !self.text.contains(['/', ':'])
    }

    /// All objects that the text can mean. `namespace` applies unless the text names one.
    pub(crate) fn readings(&self, namespace: &str) -> Vec<Name> {
        let text = self.text.as_str();
        let prefix = text.split_once(['/', ':']).and_then(|(word, rest)| {
            Some((Kind::parse(word).ok().filter(|kind| self.kinds.contains(kind))?, rest))
        });
        let mut all = Vec::new();
        if let Some((kind, rest)) = prefix {
            all.extend(read(kind, namespace, rest));
            // Alerts write their source as `probe:NAME`, always without a namespace.
            if text[..text.len() - rest.len()].ends_with('/') {
                all.extend(read_with_namespace(kind, rest));
            }
        }
        for &kind in self.kinds.iter().filter(|k| self.kinds.len() == 1 || k.has_own_names()) {
            all.extend(read(kind, namespace, text));
            if prefix.is_none() {
                all.extend(read_with_namespace(kind, text));
            }
        }
        all
    }
}

/// Reads `NAMESPACE/NAME`.
fn read_with_namespace(kind: Kind, text: &str) -> Option<Name> {
    let (namespace, rest) = text.split_once('/')?;
    if !kind.is_namespaced() || kind.is_only_listed() || !is_word(namespace) {
        return None;
    }
    read(kind, namespace, rest)
}

/// Reads a text that has the form of this kind's names.
fn read(kind: Kind, namespace: &str, text: &str) -> Option<Name> {
    let mut name = Name::new(kind, namespace, text);
    let is_number = |text: &str| text.parse::<u64>().is_ok_and(|number| number > 0);
    let has_form = match kind {
        Kind::PROBE => {
            if let Some((probe, target)) = text.split_once('/') {
                let target = Some(hide_in_label(target).into_owned());
                name = Name { target, ..Name::new(kind, namespace, probe) };
            }
            is_word(&name.name)
        }
        Kind::Alert => text.contains('/'),
        Kind::Episode => {
            name = Name::new(kind, text.split_once('/')?.0, text);
            is_number(text.rsplit_once('#')?.1)
        }
        Kind::Incident => {
            name = Name::new(kind, namespace, text.trim_start_matches('#'));
            is_number(&name.name)
        }
        Kind::Event | Kind::Audit | Kind::Annotation => text.parse::<u64>().is_ok(),
        Kind::Fault | Kind::Undelivered | Kind::Revocation | Kind::Grant => !text.is_empty(),
        Kind::Prober | Kind::Member => !text.is_empty() && !text.contains('/'),
        Kind::Resource(_) | Kind::Silence | Kind::Drill | Kind::GameDay | Kind::Token => {
            is_word(text)
        }
    };
    has_form.then_some(name)
}

fn is_word(text: &str) -> bool {
    !text.is_empty() && !text.contains(['/', ':'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_has_the_readings_that_its_form_allows() {
        for (kind, text, expected) in [
            (Kind::PROBE, "shop", "probe/shop -n a"),
            (Kind::PROBE, "b/shop", "probe/b/shop -n a, probe/shop -n b"),
            (Kind::PROBE, "probe:shop/http://x/", "probe/shop/http://x/ -n a"),
            (Kind::SLO, "SLO/shop", "slo/shop -n a"),
            (Kind::SLO, "slos/b/shop", "slo/shop -n b"),
            (Kind::SLO, "b/", ""),
            (Kind::Alert, "probe:db/x/down", "alert/probe:db/x/down -n a"),
            (Kind::Alert, "shop", ""),
            (Kind::Episode, "b/web/page#3", "'episode/b/web/page#3' -n b"),
            (Kind::Incident, "#12", "incident/12 -n a"),
            (Kind::Incident, "0", ""),
            (Kind::Prober, "Prober/e1", "prober/e1"),
        ] {
            let readings = Query::new(text, &[kind]).readings("a");

            let spelled = Vec::from_iter(readings.iter().map(ToString::to_string));
            assert_eq!(spelled.join(", "), expected, "{text}");
        }
    }
}
