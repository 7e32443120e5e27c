//! Recognises texts that may hold a secret. A resource is readable by every viewer, and an import
//! prints it, so such texts are left out.

use probity_proto::credentials::{self, Scope};

/// Whether a text has a URL with a credential. A variable in the place of one counts too, because
/// its value would become public.
pub(super) fn has_secret(text: &str) -> bool {
    !credentials::find(&text.replace('$', "x"), Scope::Urls).is_empty()
}
