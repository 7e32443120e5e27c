//! Forms a new cluster from `initialMembers`, for `probity cluster init` and `probity up`. All
//! initial members must answer, and none may belong to another cluster. An interrupted attempt can
//! be repeated.

use probity_coordinator_node::Live;
use probity_core::{COMMAND_VERSION, State};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_replica::{Founder, next_attempt};
use probity_rpc::v1::*;
use tonic::Status;

use crate::auth::Admitted;
use crate::grpc::service::OperatorService;
use crate::members::find::identify;
use crate::members::form;

impl OperatorService {
    /// Forms the cluster from `initialMembers`. Each of them must be reachable and must not belong
    /// to another cluster. If an earlier attempt was interrupted, this one completes or replaces
    /// it.
    pub(crate) async fn form_cluster(
        &self,
        admitted: &Admitted,
    ) -> Result<InitClusterReply, Status> {
        let look = |state: &State, _: &Live<'_>| {
            let names: Vec<String> = state.members.iter().map(|m| m.name.clone()).collect();
            (state.meta().cluster_id.clone(), names)
        };
        let (already, names) = self.node.query(look).await.map_err(Status::from)?;
        if !already.is_empty() {
            let absent = self.config.initial_members.keys().find(|name| !names.contains(name));
            let hint = absent.map_or_else(String::new, |name| {
                format!(
                    ", without {name} of initialMembers: add members with `probity cluster join`, \
                     or move {} away if it is from an earlier installation",
                    self.config.data_dir.display()
                )
            });
            return Err(Status::already_exists(format!(
                "already initialised as cluster {already}{hint}"
            )));
        }
        if !self.config.other_members.is_empty() {
            return Err(cannot_form(vec![format!(
                "{} has otherMembers, so its cluster exists already: send `probity cluster join \
                 {}` to one of them",
                self.own.name, self.own.address
            )]));
        }
        let formation = self.next_formation().await?;
        let (node, tls) = (&self.node, self.config.tls.as_ref());
        form::form_group(node, tls, &self.own, &formation).await?;
        let Formation { cluster_id, members, .. } = formation;
        let version =
            members.iter().map(|m| m.max_command_version).min().unwrap_or(COMMAND_VERSION);
        let op = Op::InitCluster(InitCluster {
            cluster_id: cluster_id.clone(),
            cluster_name: self.config.cluster.clone(),
            version,
            members: members.clone(),
        });
        form::propose_patiently(node, admitted.command("", op)).await.map_err(Status::from)?;
        Ok(InitClusterReply { cluster_id, members })
    }

    /// Asks all initial members for their state. Returns the id, attempt number and members of the
    /// cluster to form.
    async fn next_formation(&self) -> Result<Formation, Status> {
        let founders = self.identify_founders().await?;
        let attempt = next_attempt(&founders).map_err(cannot_form)?;
        let replaces = |f: &Founder| f.formation.as_ref().is_some_and(|f| f.attempt < attempt);
        // Replace an earlier attempt only if it did not produce a cluster. The members answered at
        // different moments, so ask again. If the answers are the same, all of them were true at
        // one moment between the two rounds, and no cluster existed then.
        if founders.iter().any(replaces) && self.identify_founders().await? != founders {
            return Err(cannot_form(vec!["a member has changed meanwhile: try again".to_owned()]));
        }
        Ok(form::formation_of(attempt, founders.into_iter().map(|f| f.record).collect()))
    }

    /// Asks all initial members for their identity. The error lists each member that does not
    /// answer as expected.
    async fn identify_founders(&self) -> Result<Vec<Founder>, Status> {
        let look = |_: &State, live: &Live<'_>| {
            (live.status.identity.cluster_id.clone(), live.status.formation.clone())
        };
        let (cluster_id, formation) = self.node.query(look).await.map_err(Status::from)?;
        let mut founders = vec![Founder { record: self.own.clone(), cluster_id, formation }];
        let mut problems = Vec::new();
        let initial = &self.config.initial_members;
        for (name, address) in initial.iter().filter(|(name, _)| **name != self.config.name) {
            match identify(address, self.config.tls.as_ref(), Some(&self.own)).await {
                Ok(reply) if reply.name != *name => {
                    problems.push(format!("{address} is member {:?}, not {name:?}", reply.name))
                }
                Ok(reply) => {
                    let record = MemberRecord {
                        id: reply.id,
                        name: reply.name,
                        address: address.clone(),
                        http_address: reply.http_address,
                        software_version: reply.software_version,
                        max_command_version: reply.max_command_version,
                        ..MemberRecord::default()
                    };
                    let (cluster_id, formation) = (reply.cluster_id, reply.formation);
                    founders.push(Founder { record, cluster_id, formation });
                }
                Err(e) => problems.push(format!("{name}: {e}")),
            }
        }
        if problems.is_empty() { Ok(founders) } else { Err(cannot_form(problems)) }
    }
}

fn cannot_form(problems: Vec<String>) -> Status {
    Status::failed_precondition(format!("cannot form the cluster: {}", problems.join("; ")))
}
