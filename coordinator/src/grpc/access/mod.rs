//! The Access service: it creates join tokens, and it issues, renews and revokes certificates.
//!
//! Each coordinator signs with its own issuing certificate (`issuer.crt` and `issuer.key` next to
//! its TLS files). Before it issues a certificate, it commits a record to the Raft log. For a new
//! client, that record also marks the join token as used. So the token is used up before the
//! certificate exists.
//!
//! An operator can revoke a client's name. This rejects the client's certificates that are dated
//! before the revocation. A revocation may arrive after a certificate's record is committed, but
//! before the certificate is signed. To cover this case, the coordinator dates each certificate no
//! later than its record.

mod lifetimes;
mod revoked_tokens;

use std::time::Duration;

use lifetimes::would_not_last_longer;
use probity_coordinator_node::ProposeError;
use probity_core::{access, invitations};
use probity_proto::names;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_rpc::access::{Credential, Grant, READ, Role};
use probity_rpc::client::describe;
use probity_rpc::enrol::{SERVICE_ACCOUNT_PREFIX, secret_hash};
use probity_rpc::pki::{Authority, Checked, LIFETIME_MAX, LIFETIME_MIN, Subject, new_serial};
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::access_server::Access;
use probity_rpc::v1::*;
use probity_server::listen::Link;
use tonic::{Request, Response, Status};

use super::service::OperatorService;
use crate::auth::Admitted;
use crate::pods::accounts::{Pod, identify_pod};

/// The longest time for which a join token can be valid. A client uses this token to enrol, that
/// is, to get its first certificate. Until then the token lies in a file, so it should expire soon.
pub(super) const ENROL_VALID_MAX: Duration = Duration::from_secs(7 * 86_400);
/// The longest validity of a bearer token: a bit more than a year.
pub(super) const BEARER_VALID_MAX: Duration = Duration::from_secs(400 * 86_400);
/// The maximum length of two lists in a token request: the roles, and the host names for the
/// certificate.
const LIST_MAX: usize = 16;

#[derive(Debug, Clone)]
pub(crate) struct AccessService {
    pub(crate) operator: OperatorService,
}

/// Validates a request to create a token, and returns the requested roles.
///
/// If `asked.name` is invalid, the error reports only that. All other problems are reported
/// together in one error.
fn check_token_request(asked: &CreateTokenRequest) -> Result<Vec<Grant>, Status> {
    names::check_party(&asked.name).map_err(Status::invalid_argument)?;
    let mut problems = Vec::new();
    let mut grants = Vec::new();
    for text in &asked.grants {
        match Grant::parse(text) {
            Ok(grant) => grants.push(grant),
            Err(problem) => problems.push(problem),
        }
    }
    let parts = grants.iter().filter(|g| g.role.is_part()).count();
    if grants.is_empty() && problems.is_empty() {
        problems.push("no role is given".to_owned());
    }
    if asked.grants.len() > LIST_MAX || asked.hosts.len() > LIST_MAX {
        problems.push(format!("more than {LIST_MAX} roles or hosts"));
    }
    if parts > 0 && grants.len() > 1 {
        problems.push("a coordinator or prober has exactly one role".to_owned());
    }
    let is_suitable = |grant: &Grant| match asked.r#use() {
        TokenUse::Read => READ.contains(&grant.role),
        TokenUse::Annotate => grant.role == Role::Annotator,
        TokenUse::Login => !grant.role.is_part(),
        TokenUse::Unspecified | TokenUse::Enrol => true,
    };
    if let Some(grant) = grants.iter().find(|grant| !is_suitable(grant)) {
        let expected = match asked.r#use() {
            TokenUse::Annotate => "annotator or annotator:NAMESPACE",
            TokenUse::Login => "a user role, such as operator",
            _ => "a user role with read access, such as viewer",
        };
        problems.push(format!("this token cannot have the role {grant}: expected {expected}"));
    }
    if grants.contains(&Grant::everywhere(Role::Coordinator)) == asked.hosts.is_empty() {
        problems.push(
            "only a coordinator has hosts, and it needs at least one: the names and addresses by \
             which others reach it"
                .to_owned(),
        );
    }
    let valid_max = if is_bearer(asked.r#use()) { BEARER_VALID_MAX } else { ENROL_VALID_MAX };
    let valid = Duration::from_micros(asked.valid_us);
    if valid < Duration::from_secs(1) || valid > valid_max {
        problems.push(format!("a token is valid for 1 s to {} days", valid_max.as_secs() / 86_400));
    }
    let lifetime = Duration::from_micros(asked.lifetime_us);
    if asked.lifetime_us != 0 && !(LIFETIME_MIN..=LIFETIME_MAX).contains(&lifetime) {
        problems.push(format!(
            "a certificate is valid for 10 s to {} days",
            LIFETIME_MAX.as_secs() / 86_400
        ));
    }
    if problems.is_empty() {
        Ok(grants)
    } else {
        Err(Status::invalid_argument(problems.join("; ")))
    }
}

/// Whether the token is a bearer token. A client sends such a token with each request, instead of
/// exchanging it for a certificate.
fn is_bearer(token_use: TokenUse) -> bool {
    matches!(token_use, TokenUse::Read | TokenUse::Annotate | TokenUse::Login)
}

/// Converts a failed proposal to a gRPC status, for a client that asked for a certificate. If the
/// cluster refused the command, the client is treated as a stranger and gets "permission denied".
fn refused_as_stranger(error: ProposeError) -> Status {
    match error {
        ProposeError::Refused(refused) => Status::permission_denied(refused.message),
        other => other.into(),
    }
}

fn parse_request(csr_pem: &str) -> Result<Checked, Status> {
    Checked::read(csr_pem).map_err(|e| Status::invalid_argument(e.to_string()))
}

impl AccessService {
    fn files(&self) -> Result<&TlsFiles, Status> {
        self.operator.config.tls.as_ref().ok_or_else(|| {
            Status::failed_precondition(
                "this cluster runs in plain text: there are no certificates",
            )
        })
    }

    /// Loads the issuing certificate from this coordinator's files, as they are now.
    pub(super) fn authority(&self) -> Result<Authority, Status> {
        let files = self.files()?;
        let name = &self.operator.config.name;
        let read =
            |file: &str| {
                std::fs::read_to_string(files.path(file)).map_err(|e| {
                let hint = "`probity ca init` or `probity ca sign` makes one; with certificates of \
                    your own authority there is none";
                Status::failed_precondition(format!("coordinator {name} has no issuing certificate \
                    ({file}: {e}; {hint})"))
            })
            };
        let (certificate, key) = (read("issuer.crt")?, read("issuer.key")?);
        Authority::load(&certificate, &key).map_err(|e| {
            Status::failed_precondition(format!(
                "coordinator {name} cannot issue certificates: {}",
                describe(&e)
            ))
        })
    }

    /// Issues a certificate to the pod that has this service account token. A pod whose name was
    /// ever revoked is refused, because its token outlives the revocation.
    async fn enrol_pod(
        &self,
        token: &str,
        request: Checked,
        origin: String,
    ) -> Result<EnrolReply, Status> {
        let Some(config) = &self.operator.config.kubernetes else {
            return Err(Status::failed_precondition(
                "pods cannot enrol: coordinator.yaml lacks the key kubernetes",
            ));
        };
        let Pod { name, account, grants } = identify_pod(config, token).await?;
        let (authority, serial) = (self.authority()?, new_serial());
        let op = Some(Op::RecordIssue(RecordIssue {
            name: name.clone(),
            serial: serial.clone(),
            after: format!("certificate {serial}"),
            ..RecordIssue::default()
        }));
        let command =
            Command { actor: name.clone(), origin, credential: account, op, ..Command::default() };
        let applied = self.operator.node.propose(command).await.map_err(refused_as_stranger)?;
        let (valid_from_s, after_s) = commit_and_revocation_s(&applied);
        let lifetime = config.certificate_lifetime;
        let subject = Subject {
            name,
            grants,
            hosts: Vec::new(),
            lifetime,
            after_s,
            revocation_id: applied.revocation_id,
            valid_from_s,
            invitation: None,
        };
        self.issue(&authority, request, &subject, &serial).await
    }

    /// Commits the use of a token. A revocation covers its whole second, so a use in that second is
    /// repeated in the next one, and dated then. The repeated command sees any newer revocation.
    async fn use_token(&self, command: Command) -> Result<Applied, ProposeError> {
        let node = &self.operator.node;
        let applied = node.propose(command.clone()).await?;
        let (used_s, revoked_s) = commit_and_revocation_s(&applied);
        if used_s != revoked_s {
            return Ok(applied);
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
        let owed_since_us = node.now_us();
        let repeated = node.propose(command).await?;
        Ok(Applied { owed_since_us, ..repeated })
    }

    async fn issue(
        &self,
        authority: &Authority,
        request: Checked,
        subject: &Subject,
        serial: &str,
    ) -> Result<EnrolReply, Status> {
        if lifetimes::is_in_future(subject.after_s) {
            let (name, until) =
                (&subject.name, jiff::Timestamp::from_second(subject.after_s).unwrap_or_default());
            return Err(Status::failed_precondition(format!(
                "{name:?} is revoked until {until}, a date that the clocks have shown before: \
                 upgrade all coordinators, or enrol under another name"
            )));
        }
        if subject.after_s >= subject.valid_from_s {
            // Certificates have times in whole seconds. A certificate of this second would count as
            // issued before the revocation.
            return Err(Status::unavailable(format!(
                "{:?} was revoked less than a second ago: try again",
                subject.name
            )));
        }
        let issued = authority
            .issue(request, subject, serial)
            .map_err(|e| Status::failed_precondition(describe(&e)))?;
        let ca_pem = std::fs::read_to_string(self.files()?.path("ca.crt"))
            .map_err(|e| Status::failed_precondition(format!("ca.crt: {e}")))?;
        tracing::info!(name = subject.name, serial = issued.serial, "issued a certificate");
        Ok(EnrolReply {
            certificate_pem: issued.chain_pem,
            ca_pem,
            serial: issued.serial,
            not_after_us: issued.not_after_s.saturating_mul(1_000_000),
            name: subject.name.clone(),
            grants: subject.grants.iter().map(ToString::to_string).collect(),
            ..EnrolReply::default()
        })
    }
}

/// Returns two times that are needed to issue a certificate to a client, in Unix seconds. The first
/// is when the client's request was committed. The second is when an operator last revoked the
/// client's certificates by name, or 0 if the new certificate can have any date.
fn commit_and_revocation_s(applied: &Applied) -> (i64, i64) {
    (
        probity_coordinator_node::dates::date_us(applied.owed_since_us) / 1_000_000,
        if applied.revocation_id == 0 { applied.name_revoked_us / 1_000_000 } else { 0 },
    )
}

/// Normalises a serial number: `5F:0C` and `5F0C`, as openssl prints them, become `5f0c`. Leading
/// zeros are dropped.
fn serial_of(text: &str) -> Option<String> {
    let digits = text.replace(':', "").to_ascii_lowercase();
    let digits = digits.trim_start_matches('0');
    let fine =
        !text.is_empty() && digits.len() <= 40 && digits.bytes().all(|b| b.is_ascii_hexdigit());
    let padded = if digits.is_empty() {
        "00".to_owned()
    } else {
        format!("{}{digits}", if digits.len() % 2 == 1 { "0" } else { "" })
    };
    fine.then_some(padded)
}

/// Hexadecimal text counts as a certificate's serial number if it has at least this many digits. An
/// operator can revoke certificates by serial number or by name, and short text such as `cafe`
/// could be a name. Text with colons, such as `CA:FE`, needs no minimum length.
const SERIAL_DIGITS_MIN: usize = 16;

/// Converts a request to a `Revoke` command. The request's `kind` says whether its field `what`
/// holds a certificate's serial number or a client's name. If `kind` is empty, the function
/// guesses: hexadecimal text is a serial number if it is long or has colons.
fn to_revocation(asked: RevokeRequest) -> Result<Revoke, Status> {
    let RevokeRequest { what, reason, kind, .. } = asked;
    let (what, kind) = crate::revocation_text::normalize(&what, &kind);
    let serial = serial_of(&what);
    let looks_so = what.contains(':') || what.len() >= SERIAL_DIGITS_MIN;
    match (kind.as_str(), serial) {
        ("serial", None) => Err(Status::invalid_argument(format!(
            "{what:?} is not a serial number (want hexadecimal digits, with or without colons)"
        ))),
        ("serial", Some(serial)) => Ok(Revoke { what: serial, reason, kind }),
        ("name" | invitations::WITH_PROBERS, _) => Ok(Revoke { what, reason, kind }),
        ("", Some(serial)) if looks_so => {
            Ok(Revoke { what: serial, reason, kind: "serial".to_owned() })
        }
        ("", _) => Ok(Revoke { what, reason, kind }),
        _ => Err(Status::invalid_argument(format!("invalid kind {kind:?} (want serial or name)"))),
    }
}

#[tonic::async_trait]
impl Access for AccessService {
    async fn enrol(&self, request: Request<EnrolRequest>) -> Result<Response<EnrolReply>, Status> {
        let admitted = Admitted::of(&request)?;
        self.files()?;
        self.operator.must_lead_or_hint().await?;
        let asked = request.into_inner();
        let csr = parse_request(&asked.csr_pem)?;
        if let Some(token) = asked.token.strip_prefix(SERVICE_ACCOUNT_PREFIX) {
            return self.enrol_pod(token, csr, admitted.caller.origin).await.map(Response::new);
        }
        let (id, secret) = asked
            .token
            .split_once('.')
            .ok_or_else(|| Status::invalid_argument("the token is not of the form ID.SECRET"))?;
        let serial = new_serial();
        let op = UseToken {
            id: id.to_owned(),
            hash: secret_hash(secret),
            key: csr.key_hash(),
            name: asked.name.clone(),
            serial: serial.clone(),
        };
        // Check the token before the proposal. So a client that guesses secrets causes neither log
        // entries nor reads of files.
        let (wanted, now_us) = (op.clone(), self.operator.node.now_us());
        let usable = self
            .operator
            .node
            .query(move |state, _| access::check_request(state, &wanted, now_us))
            .await
            .map_err(Status::from)?;
        usable.map_err(|refused| Status::permission_denied(refused.message))?;
        let authority = self.authority()?;
        let command = Command {
            origin: admitted.caller.origin,
            credential: Credential::Token { id: id.to_owned() }.to_string(),
            op: Some(Op::UseToken(op)),
            ..Command::default()
        };
        let applied = self.use_token(command).await.map_err(refused_as_stranger)?;
        let (valid_from_s, after_s) = commit_and_revocation_s(&applied);
        let token = applied.token.unwrap_or_default();
        let lifetime = lifetimes::of_token(&token);
        let grants = token.grants.iter().filter_map(|g| Grant::parse(g).ok()).collect();
        let terms = token.invitation.clone();
        let id = token.id;
        let invitation = terms.map(|terms| CertifiedInvitation { id, terms: Some(terms) });
        let subject = Subject {
            name: token.name,
            grants,
            hosts: token.hosts,
            invitation,
            lifetime,
            after_s,
            revocation_id: applied.revocation_id,
            valid_from_s,
        };
        let reply = self.issue(&authority, csr, &subject, &serial).await?;
        let labels = token.invitation.unwrap_or_default().labels;
        Ok(Response::new(EnrolReply { labels, ..reply }))
    }

    async fn renew(&self, request: Request<RenewRequest>) -> Result<Response<EnrolReply>, Status> {
        let admitted = Admitted::of(&request)?;
        let Some(own) = request.extensions().get::<Link>().and_then(|link| link.certified.clone())
        else {
            return Err(Status::permission_denied("only a certificate can be renewed"));
        };
        self.operator.must_lead_or_hint().await?;
        let csr = parse_request(&request.get_ref().csr_pem)?;
        let authority = self.authority()?;
        if would_not_last_longer(&own, authority.not_after_s(), jiff::Timestamp::now().as_second())
        {
            return Err(Status::failed_precondition(format!(
                "the issuing certificate of coordinator {} ends at {}: a renewed certificate would \
                 not last longer (`probity ca sign` makes a new issuing certificate)",
                self.operator.config.name,
                probity_rpc::tls::format_time(authority.not_after_s()),
            )));
        }
        let serial = new_serial();
        let op = RecordIssue {
            name: own.name.clone(),
            serial: serial.clone(),
            before: format!(
                "certificate {} until {}",
                own.serial,
                probity_rpc::tls::format_time(own.not_after_s)
            ),
            after: format!("certificate {serial}"),
            shown_serial: own.serial.clone(),
            shown_issuers: own.issuer_serials.clone(),
            shown_not_before_s: own.not_before_s,
            shown_revocation_id: own.revocation_id,
        };
        let applied = self
            .operator
            .node
            .propose(admitted.command("", Op::RecordIssue(op)))
            .await
            .map_err(refused_as_stranger)?;
        let (committed_s, after_s) = commit_and_revocation_s(&applied);
        let lifetime = lifetimes::of_renewal(&self.operator, &own).await?;
        let valid_from_s = lifetimes::renewed_from_s(&own, lifetime, &authority, committed_s);
        let subject = Subject {
            name: own.name.clone(),
            grants: own.grants.clone(),
            hosts: own.hosts.clone(),
            invitation: own.invitation.clone(),
            lifetime,
            after_s,
            revocation_id: applied.revocation_id,
            valid_from_s,
        };
        self.issue(&authority, csr, &subject, &serial).await.map(Response::new)
    }

    async fn create_token(
        &self,
        request: Request<CreateTokenRequest>,
    ) -> Result<Response<CreateTokenReply>, Status> {
        let admitted = Admitted::of(&request)?;
        self.operator.must_lead_or_hint().await?;
        let asked = request.into_inner();
        let grants = check_token_request(&asked)?;
        if !is_bearer(asked.r#use()) {
            // Fail now if this coordinator cannot issue certificates, not when the token is used.
            self.authority()?;
        }
        let token = TokenRecord {
            id: asked.id.clone(),
            hash: asked.hash.clone(),
            r#use: asked.r#use,
            name: asked.name.clone(),
            grants: grants.iter().map(ToString::to_string).collect(),
            hosts: asked.hosts.clone(),
            lifetime_us: asked.lifetime_us,
            ..TokenRecord::default()
        };
        let op = Op::CreateToken(CreateToken { token: Some(token), valid_us: asked.valid_us });
        let applied = self
            .operator
            .node
            .propose(admitted.command(&asked.request_id, op))
            .await
            .map_err(Status::from)?;
        let expires_at_us = applied.token.unwrap_or_default().expires_at_us;
        let expires_at_us = probity_coordinator_node::dates::date_us(expires_at_us);
        Ok(Response::new(CreateTokenReply { expires_at_us }))
    }

    async fn revoke(
        &self,
        request: Request<RevokeRequest>,
    ) -> Result<Response<RevokeReply>, Status> {
        let admitted = Admitted::of(&request)?;
        self.operator.must_lead_or_hint().await?;
        let node = &self.operator.node;
        let asked = revoked_tokens::replace_pasted(node, request.into_inner()).await?;
        let request_id = asked.request_id.clone();
        let op = to_revocation(asked)?;
        // Read this first, because the revocation may close the caller's connection.
        let of_name = node.query(|state, _| lifetimes::describe_lockout(state)).await?;
        let applied = node.propose(admitted.command(&request_id, Op::Revoke(op.clone()))).await?;
        if matches!(applied.name.as_str(), "token" | invitations::WITH_PROBERS) {
            revoked_tokens::revoke_paired(node, &admitted, op).await?;
        } else if applied.name == "name" {
            revoked_tokens::revoke_of_name(node, &admitted, op).await?;
        }
        let reply = if applied.name == "name" { of_name } else { RevokeReply::default() };
        Ok(Response::new(RevokeReply { kind: applied.name, ..reply }))
    }
}

#[cfg(test)]
mod tests;
