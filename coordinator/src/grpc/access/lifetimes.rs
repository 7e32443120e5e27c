//! Chooses the validity of new and renewed certificates.
//!
//! The default is a year. Pools and pods keep shorter lifetimes, because they can enrol again.

use std::time::Duration;

use probity_coordinator_node::ProposeError;
use probity_core::{State, access};
use probity_proto::v1::TokenRecord;
use probity_rpc::pki::{Authority, FORMER_LIFETIME, LIFETIME};
use probity_rpc::tls::Certified;
use probity_rpc::v1::RevokeReply;

use crate::grpc::service::OperatorService;

/// The lifetime of the certificate for a join token.
pub(super) fn of_token(token: &TokenRecord) -> Duration {
    // Release 0.5.0 stored its default in each invitation.
    let invites_one_host = token.invitation.as_ref().is_some_and(|terms| terms.pool == 0);
    if token.lifetime_us == 0 || invites_one_host {
        return LIFETIME;
    }
    Duration::from_micros(token.lifetime_us)
}

/// The lifetime of the certificate that replaces `own`. Only the former default changes.
pub(super) async fn of_renewal(
    operator: &OperatorService,
    own: &Certified,
) -> Result<Duration, ProposeError> {
    let enrols_again = match &own.invitation {
        Some(invitation) => invitation.terms.as_ref().is_some_and(|terms| terms.pool > 0),
        None => operator.config.kubernetes.is_some() && own.grants.iter().any(|g| g.role.is_part()),
    };
    if own.lifetime() != FORMER_LIFETIME || enrols_again {
        return Ok(own.lifetime());
    }
    let name = own.name.clone();
    let chosen = operator.node.query(move |state, _| {
        let mut tokens = state.tokens.iter().filter(|t| t.name == name && t.invitation.is_none());
        tokens.any(|token| of_token(token) == FORMER_LIFETIME)
    });
    Ok(if chosen.await? { FORMER_LIFETIME } else { LIFETIME })
}

/// When the certificate that replaces `own` becomes valid. A clock that jumps ahead causes
/// renewals, and their certificates must work after its correction. So the validity begins when
/// `own` was issued, unless the issuer cuts it short: its start then decides the next renewal.
pub(super) fn renewed_from_s(
    own: &Certified,
    lifetime: Duration,
    issuer: &Authority,
    committed_s: i64,
) -> i64 {
    if issuer.not_after_s() < committed_s.saturating_add_unsigned(lifetime.as_secs()) {
        return committed_s;
    }
    committed_s.min(own.issued_s())
}

/// Whether renewing the client's certificate `own` would gain almost no time, because the issuer's
/// certificate expires soon. The caller refuses such a renewal. Otherwise the new certificate would
/// also be about to expire, and the client would renew again and again.
pub(super) fn would_not_last_longer(own: &Certified, issuer_not_after_s: i64, now_s: i64) -> bool {
    issuer_not_after_s < now_s.saturating_add(own.lifetime_s)
        && issuer_not_after_s - own.not_after_s < own.lifetime_s / 10
}

/// Whether a date is more than a minute ahead of this host's clock.
pub(super) fn is_in_future(date_s: i64) -> bool {
    date_s > jiff::Timestamp::now().as_second() + 60
}

/// Describes which new certificates the revocation of a name would also cover.
pub(super) fn describe_lockout(state: &State) -> RevokeReply {
    let covers_until_s = access::latest_date_us(state) / 1_000_000;
    if !is_in_future(covers_until_s) {
        return RevokeReply::default();
    }
    RevokeReply { covers_until_s, ..RevokeReply::default() }
}
