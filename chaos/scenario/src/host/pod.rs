//! Chooses pods by their labels and names, in the notation of `kubectl`.

use std::collections::BTreeMap;
use std::fmt;

use probity_proto::v1::{Pod, PodTargets};
use serde::{Deserialize, Serialize};

use super::label_expression::{Expression, is_word};

/// Selects pods by labels or by name: `app=checkout,tier=web`, `checkout-1` or `shop/checkout-1`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodSelector {
    /// The Kubernetes namespace that a pod must be in.
    pub namespace: Option<String>,
    /// The name that a pod must have.
    pub name: Option<String>,
    /// The labels that a pod must have.
    pub labels: BTreeMap<String, String>,
    /// Further conditions on its labels.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expressions: Vec<Expression>,
}

impl PodSelector {
    /// Parses a comma-separated list, such as `app=checkout,shop/checkout-1`. Each item is a label
    /// (`key=value`), an [`Expression`] or a pod's name. The list can have at most one name.
    pub fn parse(text: &str) -> Result<PodSelector, String> {
        let invalid = || {
            format!("invalid pod {text:?}: expected for example app=checkout or shop/checkout-1")
        };
        let mut is_in_list = false;
        let ends_item = |c: char| {
            is_in_list = c == '(' || is_in_list && c != ')';
            c == ',' && !is_in_list
        };
        let mut selector = PodSelector::default();
        for part in text.split(ends_item).map(str::trim) {
            if let Some(expression) = Expression::parse(part) {
                selector.expressions.push(expression);
                continue;
            }
            if let Some((key, value)) = part.split_once('=') {
                if !is_word(key) || !value.is_empty() && !is_word(value) {
                    return Err(invalid());
                }
                selector.labels.insert(key.to_owned(), value.to_owned());
                continue;
            }
            if !is_word(part) || selector.name.is_some() {
                return Err(invalid());
            }
            let split = part.split_once('/');
            selector.namespace = split.map(|(namespace, _)| namespace.to_owned());
            selector.name = Some(split.map_or(part, |(_, name)| name).to_owned());
        }
        Ok(selector)
    }

    /// The selector of a target group in a scenario.
    pub fn of_group(pods: &PodTargets) -> PodSelector {
        PodSelector {
            namespace: Some(pods.namespace.clone()).filter(|namespace| !namespace.is_empty()),
            name: None,
            labels: pods.match_labels.clone(),
            expressions: pods.match_expressions.iter().cloned().map(Expression::of).collect(),
        }
    }

    /// Whether a pod has everything that the selector names.
    pub fn matches(&self, pod: &Pod) -> bool {
        self.namespace.as_ref().is_none_or(|namespace| *namespace == pod.namespace)
            && self.name.as_ref().is_none_or(|name| *name == pod.name)
            && self.labels.iter().all(|(key, value)| pod.labels.get(key) == Some(value))
            && self.expressions.iter().all(|expression| expression.matches(&pod.labels))
    }

    /// Whether the labels of a pod matter.
    pub fn has_labels(&self) -> bool {
        !self.labels.is_empty() || !self.expressions.is_empty()
    }

    /// Only the namespace and the name.
    pub fn without_labels(&self) -> PodSelector {
        PodSelector { labels: BTreeMap::new(), expressions: Vec::new(), ..self.clone() }
    }

    /// Returns the selector for the pods that can replace `pod`. If this selector has labels, the
    /// result omits the pod's name, because a Deployment gives each new pod a new name.
    pub fn for_successors(&self, pod: &Pod) -> PodSelector {
        PodSelector {
            namespace: Some(pod.namespace.clone()),
            name: self.name.clone().filter(|_| !self.has_labels()),
            ..self.clone()
        }
    }
}

impl fmt::Display for PodSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name.iter().map(|name| match &self.namespace {
            Some(namespace) => format!("{namespace}/{name}"),
            None => name.clone(),
        });
        let labels = self.labels.iter().map(|(key, value)| format!("{key}={value}"));
        let labels = labels.chain(self.expressions.iter().map(Expression::to_string));
        write!(f, "{}", name.chain(labels).collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_are_chosen_by_labels_and_names() {
        let pod = Pod {
            namespace: "shop".to_owned(),
            name: "web-1".to_owned(),
            labels: [("app".to_owned(), "web".to_owned())].into(),
            ..Pod::default()
        };
        for (text, expected) in [
            ("app=web", true),
            ("web-1", true),
            ("shop/web-1,app=web", true),
            ("shop/web-1,app in (api,web),tier notin (db),!canary,app=*", true),
            ("app notin (api,web)", false),
            ("tier in (db)", false),
            ("tier=*", false),
            ("!app", false),
            ("test/web-1", false),
            ("app=web,tier=db", false),
        ] {
            let selector = PodSelector::parse(text).expect(text);
            assert_eq!(selector.matches(&pod), expected, "{text}");
            assert_eq!(selector.to_string(), text);
        }
        for wrong in ["", "=web", "app!=web", "app==web", "a,b", "app in (web", "a of (b)"] {
            assert!(PodSelector::parse(wrong).is_err(), "{wrong}");
        }
    }
}
