//! Handles the events of the stream to a coordinator, and that coordinator's messages.

use std::time::Duration;

use probity_proto::v1::ProberMessage;
use probity_proto::v1::coordinator_message::Message as FromCoordinator;
use probity_proto::v1::prober_message::Message as ToCoordinator;

use super::Driver;
use crate::connection::stream::StreamEvent;

impl Driver {
    pub(super) fn on_stream(&mut self, event: StreamEvent) {
        match event {
            StreamEvent::Connected(outgoing, leave) => {
                self.leave = Some(leave);
                let hello = ProberMessage { message: Some(ToCoordinator::Hello(self.hello())) };
                let _ = outgoing.try_send(hello);
                self.outgoing = Some(outgoing);
                self.welcomed = false;
                self.session.on_connected();
            }
            StreamEvent::Disconnected(why) => {
                self.leave = None;
                if self.welcomed {
                    tracing::warn!(
                        prober = self.config.name,
                        why,
                        "lost the connection to the coordinator; probes continue"
                    );
                }
                self.outgoing = None;
                self.welcomed = false;
            }
            StreamEvent::Message(message) => {
                if let Some(message) = message.message {
                    self.on_message(message);
                }
            }
        }
    }

    fn on_message(&mut self, message: FromCoordinator) {
        match message {
            FromCoordinator::Welcome(welcome) => {
                tracing::info!(prober = self.config.name, member = welcome.member, "connected");
                self.welcomed = true;
                if self.session.on_welcome(&welcome.cluster_id) {
                    tracing::warn!(
                        prober = self.config.name,
                        cluster = welcome.cluster_id,
                        "joined another cluster; dropped the assignments and results of the old one"
                    );
                    // Reconnect: the new hello names the new spool.
                    (self.outgoing, self.welcomed) = (None, false);
                    return;
                }
                self.session.set_flush(welcome.flush_us, welcome.unsteady_flush_us);
                self.session.set_sends_unwritten(welcome.takes_unwritten_rows);
                if let Some(sampler) = &self.context.sampler {
                    sampler.follow_cluster(welcome.trace_ppm);
                }
                self.heartbeat =
                    Duration::from_micros(welcome.heartbeat_us.clamp(100_000, 60_000_000));
                self.send_heartbeat();
            }
            // A stopping prober ignores the set. It receives the set again after its restart.
            FromCoordinator::Desired(_) if self.stopping => {}
            FromCoordinator::Desired(set) => {
                let now = self.now();
                self.fault_orders.on_desired(&set.faults);
                self.session.on_desired(set, now);
                if self.session.revision() == 0 {
                    // The set contains changes to a revision that this prober does not have.
                    // Reconnect: the new hello asks for the whole set.
                    self.outgoing = None;
                    self.welcomed = false;
                }
            }
            FromCoordinator::Ack(ack) => {
                if let Some(old_copy) = self.session.on_ack(&ack) {
                    crate::store::store_file::log_old_copy(&old_copy);
                    // Reconnect: the new hello names the new spool.
                    (self.outgoing, self.welcomed) = (None, false);
                }
            }
            FromCoordinator::Heartbeat(reply) => {
                let received = self.mono_us();
                let step_us = self.clock.on_sample(reply.echo_us, received, reply.cluster_time_us);
                self.session.faults.set_clock_error(self.clock.error_us());
                let now = self.now();
                if step_us.is_some_and(|step_us| self.session.on_clock_step(step_us, now)) {
                    tracing::warn!(
                        prober = self.config.name,
                        "the clock of this host was ahead; the schedule follows the cluster's time"
                    );
                }
                self.runs.set_ahead(reply.ahead_us);
                self.session.on_heartbeat(&reply, now);
            }
            FromCoordinator::Trial(order) => {
                if let Some(outgoing) = &self.outgoing {
                    self.trials.start(order, self.now(), outgoing.downgrade());
                }
            }
            FromCoordinator::FaultAck(ack) => self.session.faults.on_ack(&ack),
            // The stream handles these itself.
            FromCoordinator::NotLeader(_)
            | FromCoordinator::AskToVouch(_)
            | FromCoordinator::Members(_) => {}
        }
    }
}
