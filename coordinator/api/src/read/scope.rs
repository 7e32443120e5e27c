//! Defines what a caller of the read API may see. The caller's roles decide which namespaces are
//! visible, and whether the caller may list the cluster's access tokens.

use std::collections::BTreeSet;

use probity_api::ErrorCode;
use probity_proto::names::Name;
use probity_rpc::access::{ADMINISTER, CHANGE, Caller, READ};

use super::error::ViewError;

/// The part of the state that a reader may see.
#[derive(Debug, Clone)]
pub struct Scope {
    rights: Rights,
    /// The reader's name and roles, for error messages.
    pub(crate) who: String,
    /// The name of this reader's queue. Only a few slow reads run at once, and the rest wait in
    /// named queues that take turns.
    pub(crate) queue: String,
}

/// The rights of a reader. Readers with equal rights see the same data.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Rights {
    /// The namespaces that the reader may see. With `None`, the reader may see every namespace, as
    /// well as objects that belong to no namespace.
    namespaces: Option<BTreeSet<String>>,
    /// The namespaces whose resources the reader may apply. `None`: all.
    changed: Option<BTreeSet<String>>,
    /// Whether the reader may list access tokens and certificate revocations. The list of tokens
    /// does not include their secrets.
    access: bool,
}

impl Scope {
    /// The scope of a caller.
    pub fn of(caller: &Caller) -> Scope {
        let rights = Rights {
            namespaces: caller.namespaces(READ),
            changed: caller.namespaces(CHANGE),
            access: caller.may_everywhere(ADMINISTER),
        };
        Scope { rights, who: caller.described(), queue: caller.name.clone() }
    }

    /// Returns the scope for a watch, which repeats a read and streams the results. Several callers
    /// can share one watch, so its errors do not name a caller.
    ///
    /// The watch also gets a separate queue for its reads. So it does not fill the queue of the
    /// caller that started it.
    pub fn for_watches(&self) -> Scope {
        Scope { queue: format!("{} (watches)", self.queue), ..self.clone() }.nameless()
    }

    /// Removes the caller's name from this scope, so that error messages say "your login" instead.
    /// Use this when several viewers share one response.
    pub fn nameless(self) -> Scope {
        Scope { who: "your login".to_owned(), ..self }
    }

    /// What the caller may read.
    pub fn rights(&self) -> &Rights {
        &self.rights
    }

    /// Whether the reader may see objects in this namespace.
    pub fn may_read(&self, namespace: &str) -> bool {
        self.rights.namespaces.as_ref().is_none_or(|all| all.contains(namespace))
    }

    /// Whether the reader may see the credentials that definitions have in plain text. Only a
    /// reader that may apply a definition needs all of it.
    pub fn sees_credentials(&self, namespace: &str) -> bool {
        self.rights.changed.as_ref().is_none_or(|all| all.contains(namespace))
    }

    /// Whether the reader may see all namespaces.
    pub(crate) fn is_whole(&self) -> bool {
        self.rights.namespaces.is_none()
    }

    pub(crate) fn must_see(&self, namespace: &str) -> Result<(), ViewError> {
        Name::parse(namespace).map_err(|message| ViewError {
            code: ErrorCode::BadRequest,
            message: format!("namespace: {message}"),
        })?;
        if self.may_read(namespace) {
            Ok(())
        } else {
            Err(self.forbidden(&format!("viewer in namespace {namespace:?}")))
        }
    }

    /// Whether the reader may see tokens and revocations.
    pub(crate) fn sees_access(&self) -> bool {
        self.rights.access
    }

    pub(crate) fn forbidden(&self, needs: &str) -> ViewError {
        ViewError {
            code: ErrorCode::Forbidden,
            message: format!("{} may not read this: it needs {needs}", self.who),
        }
    }
}

#[cfg(test)]
mod tests {
    use probity_core::State;
    use probity_proto::v1::*;

    use super::*;
    use crate::FixedState;

    fn scope(grants: &[&str]) -> Scope {
        let grants =
            grants.iter().map(|g| probity_rpc::access::Grant::parse(g).expect("a grant")).collect();
        Scope::of(&Caller {
            name: "me".to_owned(),
            grants,
            credential: probity_rpc::access::Credential::Absent,
            origin: String::new(),
        })
    }

    fn put(state: &mut State, namespace: &str) {
        let name = format!("of-{namespace}");
        state.resources.put(Resource {
            kind: "Receiver".to_owned(),
            namespace: namespace.to_owned(),
            name: name.clone(),
            ..Resource::default()
        });
        state.checks.put(CheckRecord {
            check: format!("{namespace}/{name}"),
            namespace: namespace.to_owned(),
            verdict: Verdict::Down as i32,
            ..CheckRecord::default()
        });
        for (sequence, namespace) in
            [(state.events.len() as u64, namespace), (state.events.len() as u64 + 1, "")]
        {
            state.events.put(EventRecord {
                sequence,
                namespace: namespace.to_owned(),
                subject: name.clone(),
                ..EventRecord::default()
            });
            state.audit.put(AuditRecord {
                sequence,
                namespace: namespace.to_owned(),
                subject: name.clone(),
                ..AuditRecord::default()
            });
        }
    }

    #[test]
    fn nobody_sees_into_another_namespace() {
        let mut state = State::new();
        put(&mut state, "shop");
        put(&mut state, "search");
        state.tokens.put(TokenRecord { id: "t-1".to_owned(), ..TokenRecord::default() });
        let still = FixedState::of(state);
        let read = |path: &str, grants: &[&str]| still.read(path, &scope(grants));
        let count = |path: &str, grants: &[&str]| {
            read(path, grants).expect(path)["items"].as_array().map_or(0, Vec::len)
        };
        for (path, whole, shop) in [
            ("receivers", 2, 1),
            ("events", 4, 3),
            ("audit", 4, 1),
            ("receivers?namespace=shop", 1, 1),
        ] {
            let path = format!("/api/v1/{path}");
            assert_eq!(count(&path, &["viewer"]), whole, "{path}");
            assert_eq!(count(&path, &["chaos:shop"]), shop, "{path}");
            assert_eq!(
                count(&path, &["viewer:shop", "operator:search"]),
                if path.ends_with("audit") { 2 } else { whole },
                "{path}"
            );
        }
        assert!(read("/api/v1/receivers/shop/of-shop", &["viewer:shop"]).is_ok());
        for path in [
            "/api/v1/receivers/search/of-search",
            "/api/v1/receivers?namespace=search",
            "/api/v1/tokens",
            "/api/v1/revocations",
        ] {
            let refused = read(path, &["admin:shop"]).expect_err(path);
            assert_eq!(refused.code, ErrorCode::Forbidden, "{path}");
        }
        assert!(read("/api/v1/tokens", &["viewer"]).is_err());
        assert_eq!(count("/api/v1/tokens", &["admin"]), 1);
        let degraded = |grants: &[&str]| {
            read("/api/v1/status", grants).expect("a status")["degraded"].to_string()
        };
        assert!(
            degraded(&["viewer"]).contains("of-search")
                && !degraded(&["viewer:shop"]).contains("of-search")
        );
        assert!(degraded(&["viewer:shop"]).contains("of-shop"));
    }

    #[test]
    fn continue_value_does_not_reveal_a_probe_of_another_namespace() {
        let mut state = State::new();
        state.resources.put(Resource {
            kind: "Probe".to_owned(),
            namespace: "search".to_owned(),
            name: "web".to_owned(),
            spec: Some(resource::Spec::Probe(ProbeSpec::default())),
            ..Resource::default()
        });
        let still = FixedState::of(state);
        let read = |path: &str, grant: &str| {
            still.read(&format!("/api/v1/{path}?continue=Probe/search/web%0Ax"), &scope(&[grant]))
        };

        let allowed = read("probes", "viewer:search").expect("a list");
        let list = read("probes", "viewer:shop").expect("a list");
        let one = read("probes/shop/missing", "viewer:shop");

        assert_eq!(allowed["items"][0]["metadata"]["name"], "web", "{allowed}");
        assert_eq!(list["items"], serde_json::json!([]), "{list}");
        assert_eq!(one.map_err(|e| e.code), Err(ErrorCode::NotFound));
    }

    #[test]
    fn error_of_a_shared_read_does_not_name_the_first_caller() {
        let shared = scope(&["viewer:shop", "operator:billing"]).for_watches();

        let refused = shared.must_see("search").expect_err("another namespace");

        assert!(!refused.message.contains("billing"), "{refused:?}");
    }
}
