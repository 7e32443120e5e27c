//! Does the work of `cluster init`, `cluster replace` and `cluster join` without a person, if
//! `autoMembers` is set.
//!
//! The steps are those of the commands, so their guarantees hold. A cluster forms only if every
//! initial member answers, and none belongs to a cluster. So members that lost their data never
//! form a second cluster beside a survivor, even if they are the majority. Only a leader replaces a
//! member, and the newcomer has a new id and votes only after it has caught up.

use std::time::Duration;

use probity_coordinator_node::Live;
use probity_core::State;
use probity_proto::v1::RemoveMember;
use probity_proto::v1::command::Op;
use probity_rpc::v1::JoinMemberRequest;
use tonic::{Request, Status};

use crate::auth::Admitted;
use crate::grpc::service::OperatorService;
use crate::member_group::Group;
use crate::members::find::identify;

/// The pause between two looks at the members.
const LOOK_EVERY: Duration = Duration::from_secs(1);

impl OperatorService {
    /// Keeps all of `initialMembers` in one cluster, until the coordinator stops.
    pub(crate) async fn keep_members(self) {
        let work = async {
            let mut last_reason = None;
            loop {
                let reason = self.mend_members().await.err().map(|s| s.message().to_owned());
                if reason.is_some() && reason != last_reason {
                    tracing::info!(reason, "waiting for the other members");
                }
                last_reason = reason;
                probity_server::beat::wait(LOOK_EVERY).await;
            }
        };
        self.stop.run_until_cancelled(work).await;
    }

    async fn mend_members(&self) -> Result<(), Status> {
        let look = |state: &State, _: &Live<'_>| !state.meta().cluster_id.is_empty();
        let is_formed = self.node.query(look).await?;
        let leads = self.node.leadership.borrow().leading;
        let initial = &self.config.initial_members;
        // The first member begins. If another one wins the first election, that one finishes.
        let is_first = initial.keys().next() == Some(&self.config.name);
        if !is_formed && (is_first || leads) {
            let formed = self.form_cluster(&self.as_caller()).await?;
            tracing::info!(cluster = formed.cluster_id, "formed the cluster");
        } else if leads {
            for (name, address) in initial {
                self.admit_if_empty(name, address).await?;
            }
        }
        Ok(())
    }

    /// Adds the coordinator at `address` if it has no data, in the place of the member `name`.
    async fn admit_if_empty(&self, name: &str, address: &str) -> Result<(), Status> {
        let group = Group::of(&self.node).await?;
        let holders: Vec<u64> =
            group.members.iter().filter(|m| m.name == name).map(|m| m.id).collect();
        if holders.iter().any(|id| group.answers(*id)) {
            return Ok(());
        }
        // `ProbityMemberSilent` reports a member that is down.
        let Ok(found) = identify(address, self.config.tls.as_ref(), None).await else {
            return Ok(());
        };
        if found.name != name || found.initialized || holders.contains(&found.id) {
            return Ok(());
        }
        if let Some(&id) = holders.iter().find(|id| group.learners.contains(id)) {
            // An earlier replacement lost its data too. The next look adds the new one.
            let removal = self.as_caller().command("", Op::RemoveMember(RemoveMember { id }));
            self.node.configure(removal).await?;
            return Ok(());
        }
        let mut request = Request::new(JoinMemberRequest {
            request_id: probity_rpc::client::request_id(),
            address: address.to_owned(),
            replaces: holders.first().map(|id| format!("{id:x}")).unwrap_or_default(),
        });
        request.extensions_mut().insert(self.as_caller());
        self.add(request).await?;
        tracing::info!(member = name, "added a member whose data directory is empty");
        Ok(())
    }

    /// The caller that the audit log shows: this member.
    fn as_caller(&self) -> Admitted {
        let mut admitted = Admitted::local();
        admitted.caller.name.clone_from(&self.config.name);
        admitted
    }
}
