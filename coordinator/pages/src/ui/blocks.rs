//! The blocks that keep a page short: large figures for what matters most, and folds for details.

use maud::{Html, html};

/// The content of an entry in `dl.figures`: a large value, with its name above and a note below.
pub(crate) fn figure(name: &str, value: &Html, note: &Html) -> Html {
    html! { dt { (name) } dd { b { (value) } small { (note) } } }
}

/// A part that the reader opens on demand. Live updates know it by its title.
pub(crate) fn fold(title: &str, content: &Html) -> Html {
    html! { details.fold { summary { (title) } (content) } }
}
