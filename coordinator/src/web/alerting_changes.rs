//! The routes that change maintenances, silences and receivers.

use std::time::Duration;

use probity_api::{
    Changed, MaintenanceCancellation, MaintenanceEnd, MaintenanceStart, ReceiverAddition,
    ReceiverRemoval, ReceiverTest, SilenceEnd,
};
use probity_proto::ResourceKind;
use probity_rpc::client::request_id;
use probity_rpc::v1::operator_server::Operator;
use probity_rpc::v1::*;
use tonic::Status;

use super::change_route::{Author, Change, Post, on_leader, remove, route};
use super::shared::Shared;
use crate::drafts::mail::Mail;

pub(super) fn all() -> [Post; 8] {
    [
        route::<MaintenanceStart>(
            "/api/v1/maintenance-starts",
            "Start a maintenance window or a pause",
        ),
        route::<MaintenanceEnd>("/api/v1/maintenance-ends", "End a maintenance window or a pause"),
        route::<MaintenanceCancellation>(
            "/api/v1/maintenance-cancellations",
            "Delete a planned maintenance",
        ),
        route::<ReceiverAddition>("/api/v1/receiver-additions", "Add a receiver from its URL"),
        route::<Mail>("/api/v1/mail-additions", "Add an e-mail receiver"),
        route::<ReceiverRemoval>("/api/v1/receiver-removals", "Delete a receiver of the web pages"),
        route::<SilenceEnd>("/api/v1/silence-ends", "End a silence"),
        route::<ReceiverTest>("/api/v1/receiver-tests", "Send a test notification"),
    ]
}

impl Change for MaintenanceStart {
    const METHOD: &str = "StartMaintenance";
    const EXAMPLE: (&str, &str) =
        ("maintenance", r#"{"namespace": "shop", "selector": "web", "for": "20m"}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let message = Some(format!("It has started, and ends in {}.", self.length));
        let asked = StartMaintenanceRequest {
            request_id: request_id(),
            namespace: self.namespace,
            selector: self.selector,
            duration: self.length,
            reason: self.reason,
            pause_probing: self.pause_probing,
            exclude_budget: self.exclude_budget,
            suppress_dependents: self.dependents,
        };
        let (reply, message) = if self.start.is_empty() {
            (on_leader!(on.start_maintenance(asked, by)).await?, message)
        } else {
            let asked = PlanMaintenanceRequest { maintenance: Some(asked), start: self.start };
            (on_leader!(on.plan_maintenance(asked, by)).await?, Some("It is planned.".to_owned()))
        };
        let name = reply.changes.into_iter().find_map(|change| change.key).map(|key| key.name);
        Ok(Changed { name, message, notes: reply.notes, ..Changed::default() })
    }
}

impl Change for MaintenanceEnd {
    const METHOD: &str = "EndMaintenance";
    const EXAMPLE: (&str, &str) = ("maintenance", r#"{"namespace": "shop", "name": "work-1"}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let MaintenanceEnd { namespace, name } = self;
        let message = Some(format!("Maintenance {name} has ended."));
        let asked = EndMaintenanceRequest { request_id: request_id(), namespace, name };
        on_leader!(on.end_maintenance(asked, by)).await?;
        Ok(Changed { message, ..Changed::default() })
    }
}

impl Change for MaintenanceCancellation {
    const METHOD: &str = "RemoveResource";
    const EXAMPLE: (&str, &str) = ("maintenance", r#"{"namespace": "shop", "name": "work-1"}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        remove(on, by, ResourceKind::Maintenance, self.namespace, self.name, 0).await
    }
}

impl Change for ReceiverAddition {
    const METHOD: &str = "AddReceiver";
    const EXAMPLE: (&str, &str) =
        ("receiver", r#"{"namespace": "shop", "url": "https://ntfy.sh/TOPIC"}"#);
    const TIMEOUT: Duration = Duration::from_secs(60);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let ReceiverAddition { namespace, url, format, name } = self;
        let asked = AddReceiverRequest { namespace, name, url, format, ..Default::default() };
        add_receiver(asked, on, by).await
    }
}

async fn add_receiver(
    asked: AddReceiverRequest,
    on: &Shared,
    by: Author,
) -> Result<Changed, Status> {
    let asked = AddReceiverRequest { request_id: request_id(), ..asked };
    let AddReceiverReply { name, steps, test_error } =
        on_leader!(on.add_receiver(asked, by)).await?;
    let mut answer = Changed { name: Some(name.clone()), notes: steps, ..Changed::default() };
    if !test_error.is_empty() {
        answer.warning = Some(format!(
            "Added {name} and its route, but the test message did not reach all recipients: {}",
            probity_proto::text::printable(&test_error)
        ));
    } else if answer.notes.is_empty() {
        answer.message = Some(format!(
            "Added {name} and its route. A test message was delivered: check that you see it."
        ));
    } else {
        answer.warning = Some(format!("Added {name} and its route, but it lacks its secret."));
    }
    Ok(answer)
}

impl Change for Mail {
    const METHOD: &str = ReceiverAddition::METHOD;
    const EXAMPLE: (&str, &str) = (
        "receiver",
        r#"{"namespace": "shop", "server": "HOST", "tls": "starttls", "from": "A", "to": "B"}"#,
    );
    const TIMEOUT: Duration = ReceiverAddition::TIMEOUT;

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        add_receiver(self.into(), on, by).await
    }
}

impl Change for ReceiverRemoval {
    const METHOD: &str = "RemoveResource";
    const EXAMPLE: (&str, &str) = ("receiver", r#"{"namespace": "shop", "name": "chat"}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        remove(on, by, ResourceKind::Receiver, self.namespace, self.name, 0).await
    }
}

impl Change for SilenceEnd {
    const METHOD: &str = "EndSilence";
    const EXAMPLE: (&str, &str) = ("silence", r#"{"namespace": "shop", "name": "s-1"}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let SilenceEnd { namespace, name: id } = self;
        let message = Some(format!("Silence {id} has ended."));
        let asked = EndSilenceRequest { request_id: request_id(), namespace, id };
        on_leader!(on.end_silence(asked, by)).await?;
        Ok(Changed { message, ..Changed::default() })
    }
}

impl Change for ReceiverTest {
    const METHOD: &str = "TestReceiver";
    const EXAMPLE: (&str, &str) = ("test", r#"{"namespace": "shop", "name": "chat"}"#);
    const TIMEOUT: Duration = Duration::from_secs(60);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let ReceiverTest { namespace, name } = self;
        let asked = TestReceiverRequest { request_id: request_id(), namespace, name: name.clone() };
        let TestReceiverReply { accepted, error, .. } =
            on_leader!(on.test_receiver(asked, by)).await?;
        if accepted && error.is_empty() {
            let message =
                format!("The test message was delivered to {name}. Check that it has arrived.");
            return Ok(Changed { message: Some(message), ..Changed::default() });
        }
        let how = if accepted { "only partly accepted" } else { "did not accept" };
        let warning =
            format!("{name} {how} the test message: {}", probity_proto::text::printable(&error));
        Ok(Changed { warning: Some(warning), ..Changed::default() })
    }
}
