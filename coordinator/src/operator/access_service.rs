//! The Access service: it creates join tokens, and it issues, renews and revokes certificates.
//!
//! Each coordinator signs with its own issuing certificate (`issuer.crt` and `issuer.key` next to
//! its TLS files). Every certificate is recorded in the log before it is issued. So a join token is
//! used up before the new certificate exists.
//!
//! A certificate's validity starts no later than the time of its record in the log. So if the
//! certificate's name is revoked later, the revocation always covers the certificate.

use std::time::Duration;

use probity_core::access;
use probity_proto::names;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_rpc::access::{Grant, READ, Role};
use probity_rpc::client::describe;
use probity_rpc::enrol::secret_hash;
use probity_rpc::pki::{Authority, Checked, LIFETIME, LIFETIME_MAX, Subject, new_serial};
use probity_rpc::tls::{Certified, TlsFiles};
use probity_rpc::v1::access_server::Access;
use probity_rpc::v1::*;
use probity_server::listen::Link;
use tonic::{Request, Response, Status};

use super::service::OperatorService;
use crate::auth::Admitted;
use crate::node::ProposeError;

/// The longest validity of a join token, which is stored in a file until it is used.
const ENROL_VALID_MAX: Duration = Duration::from_secs(7 * 86_400);
/// The longest validity of a token for reading or annotating: a bit more than a year.
const BEARER_VALID_MAX: Duration = Duration::from_secs(400 * 86_400);
/// Maximum number of roles in a token, and of hosts in a certificate.
const LIST_MAX: usize = 16;

#[derive(Debug, Clone)]
pub(crate) struct AccessService {
    pub(crate) operator: OperatorService,
}

/// Checks the request for a token. Returns its roles, or an error with all problems.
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
        TokenUse::Unspecified | TokenUse::Enrol => true,
    };
    if let Some(grant) = grants.iter().find(|grant| !is_suitable(grant)) {
        let expected = match asked.r#use() {
            TokenUse::Annotate => "annotator or annotator:NAMESPACE",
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
    if asked.lifetime_us != 0 && (lifetime < Duration::from_secs(10) || lifetime > LIFETIME_MAX) {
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
    matches!(token_use, TokenUse::Read | TokenUse::Annotate)
}

/// Converts the error of a proposal to a status for a client that enrols or renews. A refused
/// command becomes "permission denied".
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
    fn authority(&self) -> Result<Authority, Status> {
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

    async fn issue(
        &self,
        authority: &Authority,
        request: Checked,
        subject: &Subject,
        serial: &str,
    ) -> Result<EnrolReply, Status> {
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
        })
    }
}

/// Returns the commit time, and the time when the certificate's name was last revoked. Both are in
/// seconds.
fn commit_and_revocation_s(applied: &Applied) -> (i64, i64) {
    (applied.owed_since_us / 1_000_000, applied.name_revoked_us / 1_000_000)
}

/// Whether a renewed certificate would hardly outlast the current one, because the issuing
/// certificate expires soon. Such a renewal is refused, or the client would renew again and again.
fn would_not_last_longer(own: &Certified, issuer_not_after_s: i64, now_s: i64) -> bool {
    issuer_not_after_s < now_s.saturating_add(own.lifetime_s)
        && issuer_not_after_s - own.not_after_s < own.lifetime_s / 10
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

/// In a request to revoke, a text with at least this many hexadecimal digits counts as a serial
/// number. A shorter text without colons may be a name.
const SERIAL_DIGITS_MIN: usize = 16;

/// Decides whether a request revokes a serial number or a name. The request's `kind` decides. If
/// `kind` is empty, the form of the text decides.
fn to_revocation(asked: RevokeRequest) -> Result<Revoke, Status> {
    let RevokeRequest { what, reason, kind, .. } = asked;
    let serial = serial_of(&what);
    let looks_so = what.contains(':') || what.len() >= SERIAL_DIGITS_MIN;
    match (kind.as_str(), serial) {
        ("serial", None) => Err(Status::invalid_argument(format!(
            "{what:?} is not a serial number (want hexadecimal digits, with or without colons)"
        ))),
        ("serial", Some(serial)) => Ok(Revoke { what: serial, reason, kind }),
        ("name", _) => Ok(Revoke { what, reason, kind }),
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
        let (id, secret) = asked
            .token
            .split_once('.')
            .ok_or_else(|| Status::invalid_argument("the token is not of the form ID.SECRET"))?;
        let serial = new_serial();
        let op = UseToken {
            id: id.to_owned(),
            hash: secret_hash(secret),
            key: csr.key_hash(),
            serial: serial.clone(),
        };
        // Check the token before the proposal. So a client that guesses secrets causes neither log
        // entries nor reads of files.
        let (wanted, now_us) = (op.clone(), self.operator.node.now_us());
        let usable = self
            .operator
            .node
            .query(move |state, _| access::check_use(state, &wanted, now_us))
            .await
            .map_err(Status::from)?;
        usable.map_err(|refused| Status::permission_denied(refused.message))?;
        let authority = self.authority()?;
        let command = Command {
            origin: admitted.caller.origin,
            credential: format!("token {id}"),
            op: Some(Op::UseToken(op)),
            ..Command::default()
        };
        let applied = self.operator.node.propose(command).await.map_err(refused_as_stranger)?;
        let (valid_from_s, after_s) = commit_and_revocation_s(&applied);
        let token = applied.token.unwrap_or_default();
        let lifetime = if token.lifetime_us == 0 {
            LIFETIME
        } else {
            Duration::from_micros(token.lifetime_us)
        };
        let grants = token.grants.iter().filter_map(|g| Grant::parse(g).ok()).collect();
        let subject = Subject {
            name: token.name,
            grants,
            hosts: token.hosts,
            lifetime,
            after_s,
            valid_from_s,
        };
        self.issue(&authority, csr, &subject, &serial).await.map(Response::new)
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
        };
        let applied = self
            .operator
            .node
            .propose(admitted.command("", Op::RecordIssue(op)))
            .await
            .map_err(refused_as_stranger)?;
        let (valid_from_s, after_s) = commit_and_revocation_s(&applied);
        let lifetime = Duration::from_secs(u64::try_from(own.lifetime_s).unwrap_or(0));
        let subject = Subject {
            name: own.name.clone(),
            grants: own.grants.clone(),
            hosts: own.hosts.clone(),
            lifetime,
            after_s,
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
        Ok(Response::new(CreateTokenReply {
            expires_at_us: applied.token.unwrap_or_default().expires_at_us,
        }))
    }

    async fn revoke(
        &self,
        request: Request<RevokeRequest>,
    ) -> Result<Response<RevokeReply>, Status> {
        let admitted = Admitted::of(&request)?;
        self.operator.must_lead_or_hint().await?;
        let asked = request.into_inner();
        let request_id = asked.request_id.clone();
        let op = Op::Revoke(to_revocation(asked)?);
        let applied = self
            .operator
            .node
            .propose(admitted.command(&request_id, op))
            .await
            .map_err(Status::from)?;
        Ok(Response::new(RevokeReply { kind: applied.name }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revocation_kind_is_explicit_or_guessed_from_the_text() {
        let read = |what: &str, kind: &str| {
            to_revocation(RevokeRequest {
                what: what.to_owned(),
                kind: kind.to_owned(),
                ..RevokeRequest::default()
            })
            .map(|r| (r.what, r.kind))
            .map_err(|s| s.message().to_owned())
        };
        let long = "5f0c5f0c5f0c5f0c";
        for (what, kind, wanted) in [
            ("e1", "", ("e1", "")),
            ("t-12345678", "", ("t-12345678", "")),
            ("5F:0C", "", ("5f0c", "serial")),
            ("5F0C5F0C5F0C5F0C", "", (long, "serial")),
            (&format!("00{long}"), "", (long, "serial")),
            ("1", "serial", ("01", "serial")),
            ("0A1", "serial", ("a1", "serial")),
            (long, "name", (long, "name")),
            ("cafe", "", ("cafe", "")),
        ] {
            assert_eq!(
                read(what, kind),
                Ok((wanted.0.to_owned(), wanted.1.to_owned())),
                "{what} {kind}"
            );
        }
        assert!(read("edge-1", "serial").is_err_and(|m| m.contains("is not a serial number")));
        assert!(read("e1", "prober").is_err_and(|m| m.contains("invalid kind")));
    }

    #[test]
    fn renewal_that_would_not_last_longer_is_refused() {
        let own = |not_after_s: i64, lifetime_s: i64| Certified {
            name: "e1".to_owned(),
            grants: Vec::new(),
            hosts: Vec::new(),
            serial: String::new(),
            issuer_serials: Vec::new(),
            not_before_s: 0,
            not_after_s,
            lifetime_s,
        };
        assert!(
            !would_not_last_longer(&own(1_000, 1_000), 100_000, 700),
            "an issuer with a long validity"
        );
        assert!(
            !would_not_last_longer(&own(1_000, 1_000), 1_200, 700),
            "the issuer expires soon, but a renewal still lasts longer"
        );
        assert!(
            would_not_last_longer(&own(1_200, 1_000), 1_200, 800),
            "issuer and certificate expire together"
        );
        assert!(!would_not_last_longer(&own(1_000, 1_000), 2_000, 10), "an early renewal");
    }

    #[test]
    fn token_requests_are_checked() {
        let asked = |name: &str, kind: TokenUse, grants: &[&str], hosts: &[&str], valid_s: u64| {
            check_token_request(&CreateTokenRequest {
                r#use: kind as i32,
                name: name.to_owned(),
                grants: grants.iter().map(|g| (*g).to_owned()).collect(),
                hosts: hosts.iter().map(|h| (*h).to_owned()).collect(),
                valid_us: valid_s * 1_000_000,
                ..CreateTokenRequest::default()
            })
            .map_err(|s| s.message().to_owned())
        };
        use TokenUse::{Annotate, Enrol, Read};
        for fine in [
            asked("e1", Enrol, &["prober"], &[], 60),
            asked("c4", Enrol, &["coordinator"], &["c4.example.com", "10.0.0.4"], 60),
            asked("me@example.com", Enrol, &["viewer", "operator:shop", "chaos:shop"], &[], 60),
            asked("grafana", Read, &["viewer:shop"], &[], 86_400 * 365),
            asked("ci", Annotate, &["annotator:shop"], &[], 86_400 * 365),
        ] {
            assert!(fine.is_ok(), "{fine:?}");
        }
        for (bad, why) in [
            (asked("", Enrol, &["prober"], &[], 60), "is not a name"),
            (asked("../x", Enrol, &["prober"], &[], 60), "is not a name"),
            (asked("e1", Enrol, &[], &[], 60), "no role"),
            (asked("e1", Enrol, &["root"], &[], 60), "invalid role"),
            (asked("e1", Enrol, &["prober", "admin"], &[], 60), "has exactly one role"),
            (asked("e1", Read, &["prober"], &[], 60), "cannot have the role prober"),
            (asked("ci", Read, &["annotator"], &[], 60), "cannot have the role annotator"),
            (asked("ci", Annotate, &["operator"], &[], 60), "expected annotator"),
            (asked("e1", Enrol, &["prober"], &["h"], 60), "has hosts"),
            (asked("c4", Enrol, &["coordinator"], &[], 60), "has hosts"),
            (asked("e1", Enrol, &["prober"], &[], 0), "1 s to 7 days"),
            (asked("e1", Enrol, &["prober"], &[], 86_400 * 8), "1 s to 7 days"),
        ] {
            let said = bad.expect_err(why);
            assert!(said.contains(why), "{why:?} is not in {said:?}");
        }
    }
}
