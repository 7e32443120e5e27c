//! Names the kinds of text, which differ in how readily a value counts as a credential.

/// Where a text can have credentials. Each scope includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Probity's own text, such as a log line. Only the URLs in it can have credentials.
    Urls,
    /// A text of another system, such as an error page. Only clear names count, such as `password`.
    Text,
    /// A part of a request, such as its body. Each name that looks like a credential counts.
    Request,
}
