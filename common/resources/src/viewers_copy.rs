//! Rejects a document that a viewer has read from the API.
//!
//! The API hides credentials from a viewer. Applying that copy would replace them with markers.

use probity_input::Node;

use crate::errors::ValidationErrors;
use crate::made_nodes::value_at;

pub(crate) fn reject(document: &Node, errors: &mut ValidationErrors) {
    let path = "metadata.credentialsHidden";
    if value_at(document, path).and_then(Node::text) == Some("true") {
        let message = "this is a viewer's copy, in which the credentials are hidden";
        let hint = "get the resource again with the role operator";
        errors.add(path, document.place_of(path), message, hint);
    }
}
