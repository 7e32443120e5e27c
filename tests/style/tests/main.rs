//! Checks the style of the sources, the links of the documents, and the declared dependencies.

mod dependencies;
mod documents;
mod tidy;
