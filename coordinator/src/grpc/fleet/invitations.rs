//! Handles `invite`. It refuses if no other host could use the invitation, and says what to change.

use std::time::Duration;

use probity_core::invitations::{POOL_LIFETIME_US, POOL_MAX};
use probity_proto::v1::command::Op;
use probity_proto::v1::{CreateToken, Invitation, TokenRecord, TokenUse};
use probity_proto::{names, zone};
use probity_rpc::access::Role;
use probity_rpc::tls::is_loopback;
use probity_rpc::v1::{InviteReply, InviteRequest};
use prost::Message;
use tonic::{Request, Status};

use crate::auth::Admitted;
use crate::grpc::access::{AccessService, BEARER_VALID_MAX, ENROL_VALID_MAX};
use crate::grpc::service::OperatorService;

/// The terms travel in each certificate, and in a header of each forwarded request.
const TERMS_BYTES_MAX: usize = 2_048;

fn cannot_be_joined(why: &str) -> Status {
    Status::failed_precondition(format!(
        "no other host can join, because this server {why}. Restart `probity up` with `--listen \
         0.0.0.0:7600`, or behind a proxy with `--external-url https://HOST`; in a configuration \
         file, these are listen.http and externalUrl"
    ))
}

/// Returns the zone of valid terms.
fn check_terms(terms: &Invitation, valid: Duration) -> Result<String, Status> {
    let zone = terms.labels.get(zone::LABEL).cloned().unwrap_or_default();
    // A pool scales for months, with the token in its template.
    let valid_max = if terms.pool > 0 { BEARER_VALID_MAX } else { ENROL_VALID_MAX };
    let problem = if !zone::is_valid_name(&zone) {
        format!("invalid zone {zone:?}: {}", zone::NAME_HINT)
    } else if !terms.name.is_empty() && names::check_party(&terms.name).is_err() {
        format!("invalid name {:?}: expected up to 63 letters, digits, -, . and _", terms.name)
    } else if terms.pool > POOL_MAX {
        format!("a pool of {} is too large: expected at most {POOL_MAX}", terms.pool)
    } else if terms.encoded_len() > TERMS_BYTES_MAX {
        format!("the labels are too long: expected at most {TERMS_BYTES_MAX} bytes in all")
    } else if !(Duration::from_secs(1)..=valid_max).contains(&valid) {
        format!("this invitation can be valid for 1 s to {} days", valid_max.as_secs() / 86_400)
    } else {
        return Ok(zone);
    };
    Err(Status::invalid_argument(problem))
}

impl OperatorService {
    pub(crate) async fn create_invitation(
        &self,
        request: Request<InviteRequest>,
    ) -> Result<InviteReply, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let InviteRequest { request_id, id, hash, invitation, valid_us, mut address } =
            request.into_inner();
        let terms = invitation.unwrap_or_default();
        let zone = check_terms(&terms, Duration::from_micros(valid_us))?;
        let files = self.config.tls.as_ref().ok_or_else(|| cannot_be_joined("has no login"))?;
        if address.is_empty() {
            address = self.public_address()?;
        }
        AccessService { operator: self.clone() }.authority()?;
        let root_fingerprint =
            files.root_fingerprint().map_err(|e| Status::failed_precondition(e.to_string()))?;
        let token = Some(TokenRecord {
            id,
            hash,
            r#use: TokenUse::Enrol.into(),
            name: zone,
            grants: vec![Role::Prober.as_str().to_owned()],
            lifetime_us: if terms.pool > 0 { POOL_LIFETIME_US as u64 } else { 0 },
            invitation: Some(terms),
            ..TokenRecord::default()
        });
        let op = Op::CreateToken(CreateToken { token, valid_us });
        let applied = self.node.propose(admitted.command(&request_id, op)).await?;
        let expires_at_us = applied.token.unwrap_or_default().expires_at_us;
        let expires_at_us = probity_coordinator_node::dates::date_us(expires_at_us);
        Ok(InviteReply { address, root_fingerprint, expires_at_us })
    }

    /// The web address, because it passes more networks, or else the gRPC address.
    fn public_address(&self) -> Result<String, Status> {
        if let Ok(web) = url::Url::parse(&self.config.links.external_url)
            && web.host_str().is_some_and(|host| !is_loopback(&format!("{host}:0")))
        {
            // This adds a slash after a port, which tells a web port from a gRPC port.
            return Ok(web.into());
        }
        if self.config.grpc.ip().is_loopback() {
            return Err(cannot_be_joined("listens only on loopback"));
        }
        Ok(self.own.address.clone())
    }
}
