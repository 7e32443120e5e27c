//! Reads OpenSLO's labels, whose values can be lists. A label of Probity has one value, so the
//! items of a list are joined.

use std::collections::BTreeMap;

use probity_input::Value;

use crate::define::shape::Shape;
use crate::define::*;
use crate::read::{At, ENTRIES_MAX};
use crate::stored_document::{Reading, SEPARATOR};

pub(crate) fn labels() -> Type<BTreeMap<String, String>> {
    let shapes = (text().into_shape(), list(text()).into_shape());
    let shape = Shape::Either(Box::new(shapes.0), Box::new(shapes.1));
    map_of(ENTRIES_MAX, None, Type::new(shape, value))
}

fn value(at: &At<'_>, errors: &mut ValidationErrors) -> Option<String> {
    if !matches!(&*at.node.value, Value::Sequence(_)) {
        return at.text(errors);
    }
    let items: Vec<String> = at.items(errors).iter().filter_map(|at| at.text(errors)).collect();
    let joined = items.join(SEPARATOR);
    if items.len() > 1 {
        let message = format!("is a list, and becomes the one value {joined:?}");
        errors.warn(&at.path, at.place(), &message, "a selector must match this whole value");
    }
    errors.readings.insert(at.path.clone(), Reading::Joined);
    Some(joined)
}
