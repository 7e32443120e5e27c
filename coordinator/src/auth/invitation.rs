//! Holds a prober to the invitation in its certificate, which a restored state may lack.

use probity_coordinator_node::Node;
use probity_core::invited;
use probity_proto::v1::command::Op;
use probity_proto::v1::{CertifiedInvitation, RecoverInvitation};
use probity_server::listen::Link;
use tonic::{Request, Status};

use super::Admitted;

/// The invitation in the caller's certificate.
pub(crate) fn of<T>(request: &Request<T>) -> Option<CertifiedInvitation> {
    request.extensions().get::<Link>()?.certified.as_ref()?.invitation.clone()
}

/// Commits the caller's invitation, unless the state has it.
pub(crate) async fn recover(
    node: &Node,
    admitted: &Admitted,
    invitation: CertifiedInvitation,
) -> Result<(), Status> {
    let prober = admitted.caller.name.clone();
    let lost = node.query(move |state, _| {
        if invited::is_bound(state, &prober, &invitation.id) {
            return None;
        }
        Some(RecoverInvitation { prober, invitation: Some(invitation) })
    });
    if let Some(op) = lost.await? {
        node.propose(admitted.command("", Op::RecoverInvitation(op))).await?;
    }
    Ok(())
}
