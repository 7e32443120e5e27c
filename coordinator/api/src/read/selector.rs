//! Selectors of labels, such as `team=shop,env=prod`.

use probity_api::Labels;

use super::error::{ViewError, bad_request};

/// Parses a selector. An empty one selects everything.
pub fn parse_selector(text: &str) -> Result<Labels, ViewError> {
    let mut selector = Labels::new();
    for label in text.split(',').filter(|label| !label.is_empty()) {
        let invalid = || bad_request(format!("{label:?} is not a label (expected key=value)"));
        let (key, value) = label.split_once('=').ok_or_else(invalid)?;
        selector.insert(key.to_owned(), value.to_owned());
    }
    Ok(selector)
}

/// Whether `labels` contain every label of the selector.
pub(crate) fn selects(selector: &Labels, labels: &Labels) -> bool {
    selector.iter().all(|(key, value)| labels.get(key) == Some(value))
}
