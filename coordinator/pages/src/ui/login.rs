//! The page on which a person logs in and out. Anybody can open it, so it shows nothing of the
//! cluster.

use maud::html;

use super::shell::{Tone, brand, skeleton};
use super::words::{capitalized, text};

/// What the login page shows.
#[derive(Debug, Clone, Default)]
pub struct Login {
    /// The name and the roles of a person who is logged in.
    pub person: Option<String>,
    /// Whether the browser sent a session cookie, valid or not. If so, the page shows a "Log out"
    /// button.
    pub has_session: bool,
    /// Why the last login attempt failed. Empty if no attempt has failed.
    pub problem: String,
    /// The address that begins a login at the identity provider, if there is one.
    pub provider: Option<String>,
}

/// Builds the login page. `assets` are the addresses of the style sheet and the script.
pub fn login(assets: &[String; 2], login: &Login) -> String {
    let [style, script] = assets;
    let head = html! { link rel="stylesheet" href=(style); script src=(script) defer {} };
    let body = html! {
        body.ok.public {
            header {
                nav aria-label="Pages" { (brand()) }
                @match &login.person {
                    Some(person) => h1 { "You are " (text(person)) "." },
                    None => h1 { "Log in to Probity." },
                }
                @if !login.problem.is_empty() {
                    p.more.bad-t { (capitalized(&text(&login.problem))) "." }
                }
                div.act {
                    @if login.person.is_some() { a.btn href="/" { "Overview" } }
                    @if let Some(url) = &login.provider {
                        a #provider .btn.main href=(url) { "Log in with your identity provider" }
                    }
                    @if login.has_session {
                        form #logout data-post="/logout" method="post" { button.btn { "Log out" } }
                    }
                }
            }
            main {
                @if login.person.is_none() {
                    form #token .fields data-post="/login" method="post" {
                        label {
                            "Token"
                            input name="token" type="password" required
                                autocomplete="current-password";
                        }
                        button.btn { "Log in with the token" }
                        noscript { p { "This form needs JavaScript." } }
                    }
                    p.note {
                        code { "probity token create NAME --role operator" } " makes a token. "
                        "With a client certificate in the browser, you need no login."
                    }
                }
            }
        }
    };
    skeleton("Login – Probity", Tone::Fine, &head, &body)
}
