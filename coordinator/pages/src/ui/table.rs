//! The parts that all lists share: the filter, and a table with a limited number of rows.

use maud::{Html, html};

use super::words::{text, thousands};

/// How many rows a table shows. The viewer can find the others with the filter.
pub(crate) const ROWS_MAX: usize = 100;

/// Whether each of the words is in one of the texts, ignoring case.
pub fn contains_words(texts: &[&str], words: &str) -> bool {
    let has = |word: String| texts.iter().any(|text| text.to_lowercase().contains(&word));
    words.split_whitespace().map(str::to_lowercase).all(has)
}

/// The search box that filters a list of `things`. It is left out if the list is empty and no
/// filter is set.
pub(crate) fn filter(things: &str, words: &str, found: usize) -> Html {
    html! {
        @if found > 0 || !words.is_empty() {
            form.filter role="search" aria-label=(things) {
                input #filter name="q" type="search" aria-label={ "Filter " (things) }
                    placeholder={ "Filter " (things) } value=(words);
                @if !words.is_empty() {
                    p.dim {
                        (thousands(found as u64)) " found for “" (text(words)) "”. "
                        a href="?" { "Show all" }
                    }
                }
            }
        }
    }
}

/// The buttons that lead to the other pages of a filtered list.
pub(crate) fn pager(words: &str, page: usize, pages: usize) -> Html {
    html! {
        @if pages > 1 {
            form.pager {
                input type="hidden" name="q" value=(words);
                @if page > 1 { button.btn name="page" value=(page - 1) { "Previous" } }
                span { "Page " (page) " of " (pages) }
                @if page < pages { button.btn name="page" value=(page + 1) { "Next" } }
            }
        }
    }
}

/// The columns of a table. The first field is a CSS class that sets the column widths. The second
/// field holds the column headers.
pub(crate) struct Columns(pub(crate) &'static str, pub(crate) &'static [&'static str]);

impl Columns {
    pub(crate) fn table<T>(&self, items: &[T], row: impl Fn(&T) -> Html) -> Html {
        html! {
            table class={ "t list " (self.0) } {
                thead { tr { @for name in self.1 { th { (name) } } } }
                tbody { @for item in items.iter().take(ROWS_MAX) { (row(item)) } }
            }
            @if items.len() > ROWS_MAX {
                p.note { "And " (items.len() - ROWS_MAX) " more: use the filter to find them." }
            }
        }
    }

    /// A table below a heading, or nothing if there are no items.
    pub(crate) fn section<T>(&self, title: &str, items: &[T], row: impl Fn(&T) -> Html) -> Html {
        html! { @if !items.is_empty() { section { h2 { (title) } (self.table(items, row)) } } }
    }
}
