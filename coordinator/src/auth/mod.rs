//! Identifies the caller of every request and stream, after the TLS handshake, and decides whether
//! the caller may send it (rule R13).
//!
//! If only the leader can handle a request, and this member does not lead, the authorizer forwards
//! the request to the leader (see `forward`). A request that another member forwarded is checked as
//! if its original sender had connected directly.

mod access_list;
pub(crate) mod admin_key;
pub(crate) mod forward;
pub(crate) mod invitation;
pub(crate) mod issuer;
pub(crate) mod openid;
pub(crate) mod replaced_body;
mod request_message;
mod request_trace;
mod services;
mod unread;
mod warnings;
pub(crate) mod without_login;

use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use access_list::{AccessList, LOOK_EVERY, bearer_grants, wall_s};
use openid::{Identity, OpenId, Session, SessionError, looks_like_jwt, looks_like_session};
use probity_coordinator_node::Node;
use probity_error::Error;
use probity_proto::names::Name;
use probity_proto::v1::command::Op;
use probity_proto::v1::{BrowserEdit, Command};
use probity_rpc::access::{Caller, Credential, Role, Rule, Scope, rule_of};
use probity_rpc::enrol::{ANNOTATE_PREFIX, LOGIN_PREFIX, READ_PREFIX};
use probity_rpc::tls::TlsFiles;
use probity_server::connections::{Connections, Owner};
use probity_server::listen::Link;
use probity_server::web;
pub(crate) use services::AuthorizedServices;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use warnings::AccessWarnings;
use without_login::WithoutLogin;

/// The gRPC methods that the web pages call when a user presses a button.
///
/// Normally, an OpenID Connect user has only two rights: to read data, and to add annotations. If
/// browser login is configured, these methods are an exception. For them, the user has every role
/// that `coordinator.yaml` grants to that user.
const PAGE_METHODS: [&str; 11] = [
    "Operator/AcknowledgeAlert",
    "Operator/SilenceAlerts",
    "Operator/AbortGameDay",
    "Operator/Halt",
    "Operator/PublishNews",
    "Operator/StartDrill",
    "Operator/EndSilence",
    "Operator/EndMaintenance",
    "Operator/TestReceiver",
    "Operator/RunProbe",
    "Operator/GetRecording",
];

/// The methods of the web pages that write resources, or contact a target of the caller's choice.
/// They are like [`PAGE_METHODS`] only with `openid.login.changeResources`.
const EDIT_METHODS: [&str; 14] = [
    "Operator/SaveResource",
    "Operator/RemoveResource",
    "Operator/ReviewEdit",
    "Operator/ProposeProbe",
    "Operator/TryProbe",
    "Operator/StartMaintenance",
    "Operator/PlanMaintenance",
    "Operator/AddReceiver",
    // Only for the last release.
    "Operator/SaveProbe",
    "Operator/SaveStatusPage",
    "Operator/DeleteProbe",
    "Operator/DeleteStatusPage",
    "Operator/CancelMaintenance",
    "Operator/RemoveReceiver",
];

/// Leaves an OpenID Connect user with at most two rights: to read data, and to add annotations such
/// as deploy notes. Returns any other caller unchanged.
///
/// The coordinator applies this limit to every request, with one exception. If browser login is
/// configured, the user keeps all roles for button actions on the web pages.
pub(crate) fn outside_pages(caller: Caller) -> Caller {
    match caller.credential {
        Credential::OpenId { .. } => Caller { grants: bearer_grants(caller.grants), ..caller },
        Credential::Absent
        | Credential::Local
        | Credential::Certificate { .. }
        | Credential::Token { .. } => caller,
    }
}

fn unauthenticated(error: Error) -> Status {
    Status::unauthenticated(error.to_string())
}

/// Identifies callers and checks their rights.
#[derive(Debug, Clone)]
pub(crate) struct Authorizer {
    node: Node,
    /// `None` only if the operator asked for plain text on loopback.
    tls: Option<Arc<TlsFiles>>,
    /// The rules that apply instead of a login. `None` if the server has `tls`.
    pub(crate) without_login: Option<Arc<WithoutLogin>>,
    list: watch::Receiver<Arc<AccessList>>,
    openid: Option<Arc<OpenId>>,
    warnings: AccessWarnings,
}

impl Authorizer {
    /// Creates an authorizer, and starts a background task that runs until `stop` is cancelled. The
    /// task keeps the authorizer's tokens and revocations up to date. It also closes each
    /// connection whose certificate is revoked or expired.
    ///
    /// Without `tls`, it keeps the admin key in `data_dir`.
    pub(crate) async fn follow(
        node: Node,
        data_dir: &Path,
        tls: Option<TlsFiles>,
        openid: Option<OpenId>,
        connections: Arc<Connections>,
        stop: CancellationToken,
    ) -> Authorizer {
        let without_login = tls.is_none().then(|| Arc::new(WithoutLogin::open(data_dir)));
        let warnings = AccessWarnings::default();
        warnings.start(node.clone(), stop.clone());
        let list = AccessList::follow(node.clone(), connections, stop).await;
        let openid = openid.map(Arc::new);
        Authorizer { node, tls: tls.map(Arc::new), without_login, list, openid, warnings }
    }

    /// Records what an HTTP request means for this member's warnings.
    pub(crate) fn observe_http(&self, link: &Link) {
        if let Some(shown) = &link.certified
            && self.list.borrow().refuses(shown, wall_s()).is_none()
        {
            self.warnings.on_certificate(shown, SystemTime::now());
        }
    }

    /// The same for an admitted gRPC request. A client keeps its connection after a renewal, so the
    /// certificate counts as used when the connection was opened.
    fn observe_grpc(&self, link: &Link, rule: &Rule) {
        let Some(shown) = &link.certified else { return };
        if rule.method == "Access/Renew" {
            self.warnings.on_renewal(shown);
        } else {
            self.warnings.on_certificate(shown, link.opened_at);
        }
    }

    /// Identifies the caller. Returns `None` if the caller shows no credential, and an error with
    /// the reason if the credential is rejected.
    pub(crate) async fn caller(
        &self,
        link: &Link,
        authorization: Option<&str>,
    ) -> Result<Option<Caller>, Error> {
        Ok(self.page_caller(link, authorization).await?.map(outside_pages))
    }

    /// The identity provider, if browsers can log in there.
    pub(crate) fn login_provider(&self) -> Option<&Arc<OpenId>> {
        self.openid.as_ref().filter(|openid| openid.offers_login())
    }

    /// Returns the credential that a browser stores for a user: a session, or the provider's token
    /// if that is shorter.
    pub(crate) fn choose_credential(&self, user: Identity) -> Result<String, SessionError> {
        let session = self.sign_session(&user).inspect_err(|error| {
            tracing::warn!(?error, "could not sign the session of a login");
        });
        let Some(token) = user.token else { return session };
        match session {
            Ok(session) if session.len() < token.len() => Ok(session),
            Ok(_) | Err(_) => Ok(token),
        }
    }

    /// The same for a token from the login form. Only a token of the provider can be replaced.
    pub(crate) async fn shorten_token(&self, token: &str) -> String {
        if let Some(openid) = &self.openid
            && let Some(user) = openid.identify(token, wall_s()).await
            && let Ok(credential) = self.choose_credential(user)
        {
            return credential;
        }
        token.to_owned()
    }

    fn sign_session(&self, user: &Identity) -> Result<String, SessionError> {
        let text = Session::sign(self.tls.as_deref().ok_or(SessionError::NoKey)?, &user.claims)?;
        // A rejected session would send the browser to the provider again and again.
        self.verify_session(&text)?;
        Ok(text)
    }

    fn verify_session(&self, text: &str) -> Result<Session, SessionError> {
        let session = Session::verify(self.tls.as_deref().ok_or(SessionError::NoKey)?, text)?;
        if let Some(why) = self.list.borrow().refuses(&session.signer, wall_s()) {
            return Err(SessionError::Signer(why));
        }
        Ok(session)
    }

    /// Whether a caller's roles also count for the forms that change resources.
    pub(crate) fn lets_edit(&self, caller: &Caller) -> bool {
        !matches!(caller.credential, Credential::OpenId { .. })
            || self.openid.as_ref().is_some_and(|openid| openid.lets_change_resources())
    }

    /// Identifies the sender of a request, for actions on the web pages such as silencing an alert.
    ///
    /// `Authorizer::caller` lets an OpenID Connect user only read data and add annotations. This
    /// function gives the user their full roles instead, provided that browser login is configured.
    pub(crate) async fn page_caller(
        &self,
        link: &Link,
        authorization: Option<&str>,
    ) -> Result<Option<Caller>, Error> {
        if let Some(rules) = &self.without_login {
            return Ok(Some(rules.caller(link, authorization)));
        }
        let origin = link.origin();
        let now_us = self.node.now_us();
        if let Some(certified) = &link.certified {
            if let Some(why) = self.list.borrow().refuses(certified, wall_s()) {
                return Err(why.into());
            }
            link.on_admitted(|| Owner::Certified(certified.clone()));
            let credential = Credential::certificate(&certified.serial);
            return Ok(Some(Caller {
                name: certified.name.clone(),
                grants: certified.grants.clone(),
                credential,
                origin,
            }));
        }
        let Some(shown) = authorization.and_then(web::bearer) else { return Ok(None) };
        // The stored record decides what a token may do, and the prefix does not.
        let prefixes = [READ_PREFIX, ANNOTATE_PREFIX, LOGIN_PREFIX];
        let token = prefixes.into_iter().find_map(|prefix| shown.strip_prefix(prefix));
        let caller = if let Some(token) = token {
            self.list.borrow().bearer(token, now_us, origin)?
        } else if let Some(openid) = &self.openid
            && (looks_like_session(&shown) || looks_like_jwt(&shown))
        {
            let caller = if looks_like_session(&shown) {
                let caller = self
                    .verify_session(&shown)
                    .and_then(|session| openid.session_caller(&session, wall_s(), origin));
                caller.map_err(Error::from_source)?
            } else {
                Box::pin(openid.caller(&shown, wall_s(), origin)).await?
            };
            if openid.offers_login() { caller } else { outside_pages(caller) }
        } else {
            return Err("the credential is not a token of this cluster (`probity token create \
                NAME --role ROLE` makes one)"
                .to_owned()
                .into());
        };
        if let Credential::Token { id } = &caller.credential
            && let Some(token) = self.list.borrow().expiries.get(id)
        {
            self.warnings.on_token(token);
        }
        link.on_admitted(|| Owner::Bearer(caller.name.clone()));
        Ok(Some(caller))
    }

    /// Identifies the client behind a forwarded request. Returns that client, and the name of the
    /// coordinator that forwarded the request.
    ///
    /// Fails unless `link` belongs to a coordinator. Also fails if that coordinator's certificate
    /// is revoked.
    async fn sender(
        &self,
        link: &Link,
        header: &[u8],
        rule: &Rule,
    ) -> Result<(forward::Sender, String), Status> {
        let by = self.caller(link, None).await.map_err(unauthenticated)?;
        let Some(by) = by.filter(|by| by.may_everywhere(&[Role::Coordinator])) else {
            tracing::warn!(
                address = %link.address,
                "rejected a forwarded request: its sender is not a coordinator"
            );
            return Err(Status::permission_denied("only coordinators may forward requests"));
        };
        if !rule.handed_on && rule.method != "Operator/Halt" {
            return Err(Status::permission_denied(format!("{} is not forwarded", rule.method)));
        }
        let sender = forward::read(header)
            .map_err(|e| Status::invalid_argument(format!("invalid forwarding header: {e}")))?;
        Ok((sender, by.name))
    }

    /// Checks whether a gRPC request is allowed. Returns the caller and the caller's connection.
    ///
    /// If another coordinator forwarded the request, `on_behalf_of` describes the real client. The
    /// result then describes that client, not the coordinator.
    pub(crate) async fn admit(
        &self,
        path: &str,
        link: Option<&Link>,
        authorization: Option<&str>,
        on_behalf_of: Option<&[u8]>,
    ) -> Result<(Admitted, Link), Status> {
        let Some(rule) = rule_of(path) else {
            return Err(Status::unimplemented(format!("no method {path:?} is known here")));
        };
        let Some(link) = link else {
            return Err(Status::internal("a request without a connection"));
        };
        let Some(header) = on_behalf_of else {
            let admitted = self.admit_sender(rule, link, authorization).await?;
            self.observe_grpc(link, rule);
            return Ok((admitted, link.clone()));
        };
        let (forward::Sender { link: mut sender, authorization }, by) =
            self.sender(link, header, rule).await?;
        // Without a login, only the forwarding member sees the sender's socket, and it has already
        // checked the sender's role.
        sender.local_user = link.local_user;
        let mut admitted = self.admit_sender(rule, &sender, authorization.as_deref()).await?;
        admitted.forwarded = true;
        if let Credential::Certificate { forwarded_by, .. } = &mut admitted.caller.credential {
            // Name the member that vouches for this sender.
            *forwarded_by = Some(by);
        }
        Ok((admitted, sender))
    }

    async fn admit_sender(
        &self,
        rule: &'static Rule,
        link: &Link,
        authorization: Option<&str>,
    ) -> Result<Admitted, Status> {
        let caller = self.page_caller(link, authorization).await.map_err(unauthenticated)?;
        let Some(caller) = caller else {
            if rule.scope == Scope::Open {
                let caller = Caller {
                    name: String::new(),
                    grants: Vec::new(),
                    credential: Credential::Absent,
                    origin: link.origin(),
                };
                return Ok(Admitted { caller, rule, forwarded: false, browser_edit: None });
            }
            return Err(Status::unauthenticated(
                "a client certificate is required (--tls-dir or PROBITY_TLS_DIR names the \
                 directory that `probity ca init` or `probity ca enrol` wrote)",
            ));
        };
        let edits = EDIT_METHODS.contains(&rule.method);
        if edits && !self.lets_edit(&caller) {
            return Err(Status::permission_denied(
                "an OpenID login may do this only if the coordinators have the setting \
                 openid.login.changeResources",
            ));
        }
        let caller = if edits || PAGE_METHODS.contains(&rule.method) {
            caller
        } else {
            outside_pages(caller)
        };
        caller.admitted(rule).map_err(|why| match &self.without_login {
            Some(rules) => Status::permission_denied(format!("{why}; {}", rules.way_in)),
            None => Status::permission_denied(why),
        })?;
        Ok(Admitted { caller, rule, forwarded: false, browser_edit: None })
    }
}

/// A caller whose role allows the method.
#[derive(Debug, Clone)]
pub(crate) struct Admitted {
    pub(crate) caller: Caller,
    rule: &'static Rule,
    /// Another member forwarded the request, so it is not forwarded again.
    pub(crate) forwarded: bool,
    /// Set if the caller changes resources with a form of the web pages.
    pub(crate) browser_edit: Option<Box<BrowserEdit>>,
}

impl Admitted {
    /// Builds a command in the name of this caller.
    pub(crate) fn command(&self, request_id: &str, op: Op) -> Command {
        let caller = &self.caller;
        Command {
            request_id: request_id.to_owned(),
            actor: caller.name.clone(),
            origin: caller.origin.clone(),
            credential: caller.credential.to_string(),
            browser_edit: self.browser_edit.clone(),
            op: Some(op),
            ..Command::default()
        }
    }

    /// The admitted caller of a request. The authorizer stored it in the request's extensions.
    pub(crate) fn of<T>(request: &tonic::Request<T>) -> Result<Admitted, Status> {
        request.extensions().get::<Admitted>().cloned().ok_or_else(not_admitted)
    }

    /// Like [`Admitted::of`], but takes the caller out of the request instead of copying it.
    pub(crate) fn take<T>(request: &mut tonic::Request<T>) -> Result<Admitted, Status> {
        request.extensions_mut().remove().ok_or_else(not_admitted)
    }

    /// A caller that stands for this coordinator itself. `probity up` uses it to form the cluster.
    pub(crate) fn local() -> Admitted {
        let rule = rule_of("/probity.v1.Operator/InitCluster").expect("the table has it");
        Admitted {
            caller: Caller::local(String::new()),
            rule,
            forwarded: false,
            browser_edit: None,
        }
    }

    /// Whether the caller has this name, according to its certificate. In plain text on loopback,
    /// every name is accepted.
    pub(crate) fn is(&self, name: &str) -> bool {
        self.caller.credential == Credential::Local || self.caller.name == name
    }

    /// Checks that the caller may use the method in `namespace`. Also checks that `namespace` is a
    /// valid name, because a client may send anything.
    pub(crate) fn in_namespace(&self, namespace: &str) -> Result<(), Status> {
        Name::check(namespace)
            .map_err(|message| Status::invalid_argument(format!("namespace: {message}")))?;
        self.caller.admitted_in(self.rule, namespace).map_err(Status::permission_denied)
    }
}

fn not_admitted() -> Status {
    Status::internal("the request skipped the access check")
}

/// The credential of a request that was allowed. A streaming response, such as a watch, can stay
/// open for a long time. Its handler uses this value to notice when the credential expires or is
/// revoked.
#[derive(Debug, Clone)]
pub(crate) struct LastingAccess {
    gate: Authorizer,
    link: Link,
    authorization: Option<String>,
}

impl LastingAccess {
    /// Waits until the credential is revoked or expires. Returns the reason, for the client.
    pub(crate) async fn wait_until_lost(mut self) -> String {
        let mut look = tokio::time::interval_at(probity_server::beat::next(LOOK_EVERY), LOOK_EVERY);
        loop {
            tokio::select! {
                end = self.gate.list.changed() => {
                    if end.is_err() {
                        return "the coordinator is stopping".to_owned();
                    }
                }
                _ = look.tick() => {}
            }
            match self.gate.caller(&self.link, self.authorization.as_deref()).await {
                Ok(Some(_)) => {}
                Ok(None) => return "a credential is required".to_owned(),
                Err(why) => return why.to_string(),
            }
        }
    }
}

/// Parses an `Authorization` header as for a real request. tests/fuzz calls it with random text.
#[cfg(feature = "fuzz")]
pub(crate) fn fuzz_authorization(text: &str) {
    let _ = web::bearer(text);
}
