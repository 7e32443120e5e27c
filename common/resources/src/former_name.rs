//! Reads the annotation with which a probe or an SLO declares its former name.
//!
//! The annotation stays in the stored document. The coordinator turns it into a rename when the
//! resource is new, so the same file can be applied again.

use probity_input::Node;
use probity_proto::ResourceKind;
use probity_proto::names::Name;
use probity_proto::v1::{Resource, ResourceKey};
use serde_json::Value;

use crate::errors::ValidationErrors;
use crate::kinds::Metadata;

/// The annotation. Its value is `NAME` or `NAMESPACE/NAME`.
pub const ANNOTATION: &str = "probity/formerly";
/// The path of the annotation in a document.
pub const PATH: &str = "metadata.annotations.probity/formerly";

fn split<'t>(text: &'t str, own_namespace: &'t str) -> (&'t str, &'t str) {
    text.split_once('/').unwrap_or((own_namespace, text))
}

/// The former name that a probe or an SLO declares.
pub fn of(resource: &Resource) -> Option<ResourceKey> {
    if !resource.document_json.contains(ANNOTATION) {
        return None;
    }
    let document: Value = serde_json::from_str(&resource.document_json).ok()?;
    let value = document["metadata"]["annotations"].get(ANNOTATION)?;
    // A name can consist of digits.
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let (namespace, name) = split(&text, &resource.namespace);
    let kind = resource.kind.clone();
    Some(ResourceKey { kind, namespace: namespace.to_owned(), name: name.to_owned() })
}

/// The message and the hint for an object in Kubernetes whose former name has another namespace.
/// The operator has rights in all namespaces, and must not lend them to the author.
pub fn foreign_in_kubernetes(resource: &Resource) -> Option<(String, &'static str)> {
    let former = of(resource).filter(|former| former.namespace != resource.namespace)?;
    let message = format!("the former name is in namespace {:?}", former.namespace);
    Some((message, "in Kubernetes, a former name must be in the object's own namespace"))
}

/// Reports an annotation that cannot be a former name.
pub(crate) fn check(
    kind: ResourceKind,
    own_namespace: &str,
    metadata: &Metadata,
    tree: &Node,
    errors: &mut ValidationErrors,
) {
    let Some(text) = metadata.annotations.get(ANNOTATION) else { return };
    let place = tree.place_of(PATH);
    let (namespace, name) = split(text, own_namespace);
    if !matches!(kind, ResourceKind::Probe | ResourceKind::Slo) {
        let message = format!("only a Probe or an SLO has records to keep, and this is a {kind}");
        errors.add(PATH, place, message, "remove the annotation");
    } else if let Err(message) = Name::check(namespace).and_then(|()| Name::check(name)) {
        errors.add(PATH, place, message, "write NAME or NAMESPACE/NAME, such as shop/basket");
    } else if namespace == own_namespace && name == metadata.name {
        let message = format!("{text:?} is the present name");
        errors.add(PATH, place, message, "write the previous name, or remove the annotation");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Parsed, SourceFile, parse};

    fn parsed(kind: &str, spec: &str, former: &str) -> Parsed {
        let text = format!(
            "{{apiVersion: probity/v1, kind: {kind}, spec: {spec}, \
             metadata: {{name: store, annotations: {{probity/formerly: '{former}'}}}}}}"
        );
        parse(&[SourceFile { name: "a.yaml".to_owned(), text }], "default")
    }

    const PROBE: &str = "{target: 'http://a.test/'}";

    #[test]
    fn former_name_is_in_the_own_namespace_by_default() {
        for (text, namespace, name) in [("web", "default", "web"), ("shop/store", "shop", "store")]
        {
            let probe = parsed("Probe", PROBE, text).resources.remove(0).resource;

            let former = of(&probe).expect("a former name");

            assert_eq!([former.kind, former.namespace, former.name], ["Probe", namespace, name]);
            assert_eq!(foreign_in_kubernetes(&probe).is_some(), namespace != "default");
        }
    }

    #[test]
    fn bad_annotation_is_rejected_with_its_fix() {
        for (kind, spec, text, hint) in [
            ("Probe", PROBE, "a/b/c", "write NAME or NAMESPACE/NAME"),
            ("Probe", PROBE, "Probe/web", "write NAME or NAMESPACE/NAME"),
            ("Probe", PROBE, "default/store", "write the previous name"),
            ("Route", "{receivers: [a]}", "all", "remove the annotation"),
        ] {
            let problems = parsed(kind, spec, text).problems;

            assert_eq!(problems.len(), 1, "{text}: {problems:?}");
            assert_eq!(problems[0].path, PATH);
            assert!(problems[0].hint.starts_with(hint), "{text}: {problems:?}");
        }
    }
}
