//! Defines the references to secrets and the ways to authenticate that several kinds share.

use probity_proto::secret_refs;
use probity_proto::v1::BasicAuth;
use probity_proto::v1::receiver_auth::Auth;

use crate::define::*;
use crate::secret_name::secret_ref;

/// Limit for the bytes of a tenant, which each query sends in two headers.
const TENANT_BYTES_MAX: usize = 1_000;

fields! {
    struct SecretFields {
        /// The name of a file in the secrets directory of the host that uses the secret, or
        /// SECRET/KEY in Kubernetes.
        secret_ref: String = parsed(secret_ref, "web").required(),
    }
}

/// `{secretRef: NAME}`, as the name.
pub(crate) fn secret() -> Type<String> {
    object(|f: SecretFields, _| f.secret_ref).guard(|at, errors| {
        if !at.is_mapping() {
            let hint =
                "write {secretRef: NAME}, and put the value into the file NAME in secretsDir";
            at.reject(errors, format!("is {}, expected a mapping", at.node.what()), hint);
        }
        at.is_mapping()
    })
}

/// A value that is sent. `{secretRef: NAME}` is read as the text `$(secrets.NAME)`.
pub(crate) fn or_secret<T: From<String> + 'static>(plain: Type<T>) -> Type<T> {
    either(plain, secret().map(|name| secret_refs::reference(&name).into()))
}

fields! {
    struct BasicFields {
        /// The user's name.
        username: String = text().required(),
        /// The password.
        password: String = secret().required(),
    }
}

pub(crate) fn basic() -> Type<BasicAuth> {
    object(|f: BasicFields, _| BasicAuth { username: f.username, password_secret_ref: f.password })
}

fields! {
    struct AuthFields {
        /// A bearer token.
        bearer: Option<Auth> = secret().map(Auth::BearerSecretRef),
        /// Basic authentication.
        basic: Option<Auth> = basic().map(Auth::Basic),
    }
    rules [Rule::one_of("way to authenticate", &["bearer", "basic"])]
}

/// How a coordinator authenticates to a service.
pub(crate) fn auth() -> Type<Auth> {
    object(|f: AuthFields, _| f.bearer.or(f.basic)).flatten()
}

/// A tenant in Mimir or Cortex.
pub(crate) fn tenant() -> Type<String> {
    let parse = |text: &str| {
        if text.len() > TENANT_BYTES_MAX || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(format!(
                "invalid tenant {text:?}: expected at most {TENANT_BYTES_MAX} characters of \
                 ASCII, without spaces"
            ));
        }
        Ok(text.to_owned())
    };
    parsed(parse, "team-a")
}
