//! The routes that propose, try, save, run and delete a probe.

use std::time::Duration;

use probity_api::{
    ChangeReview, Changed, EditReview, ProbeDeletion, ProbeDraft, ProbeEdit, ProbeRun, ProbeTrial,
    ReviewRow, TargetLook,
};
use probity_coordinator_api as api;
use probity_proto::ResourceKind;
use probity_proto::text::printable;
use probity_rpc::client::request_id;
use probity_rpc::v1::operator_server::Operator;
use probity_rpc::v1::*;
use tonic::Status;

use super::change_route::{Author, Change, Post, on_leader, remove, route, save};
use super::reader::is_one_host;
use super::shared::Shared;
use crate::drafts;
use crate::drafts::access::without_denials;

pub(super) fn all() -> [Post; 6] {
    [
        route::<EditReview>("/api/v1/edit-reviews", "Say what a form would change about pages"),
        route::<TargetLook>("/api/v1/looks", "Look at a target, and propose a probe"),
        route::<ProbeDraft>("/api/v1/probe-drafts", "Read or change settings in a definition"),
        route::<ProbeTrial>("/api/v1/probe-trials", "Run a probe once without storing it"),
        route::<ProbeRun>("/api/v1/probe-runs", "Run a stored probe now"),
        route::<ProbeDeletion>("/api/v1/probe-deletions", "Delete a probe of the web pages"),
    ]
}

impl Change for TargetLook {
    const METHOD: &str = "ProposeProbe";
    const EXAMPLE: (&str, &str) =
        ("look", r#"{"namespace": "shop", "target": "https://shop.example.com"}"#);
    const TIMEOUT: Duration = Duration::from_secs(60);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let asked = ProposeProbeRequest { namespace: self.namespace, target: self.target };
        let proposed = on_leader!(on.propose_probe(asked, by.clone())).await?;
        // The first comment is about the file that `probity add` writes.
        let lines = proposed.definition.split_inclusive('\n');
        let definition = lines.skip_while(|line| line.starts_with('#')).collect();
        let draft = ProbeDraft { definition, ..ProbeDraft::default() }.make(on, by).await?;
        let notes = proposed.note.lines().map(|line| printable(line).into_owned()).collect();
        let message = Some(printable(&proposed.summary).into_owned());
        Ok(Changed { message, notes, ..draft })
    }
}

impl Change for ProbeDraft {
    const METHOD: &str = "TryProbe";
    const EXAMPLE: (&str, &str) =
        ("draft", r#"{"definition": "YAML", "settings": {"interval": "1m"}}"#);

    async fn make(self, on: &Shared, (by, _): Author) -> Result<Changed, Status> {
        let changed = on.operator.parsing.run(&by.caller.name, move || drafts::change(self));
        let ProbeDraft { definition, settings } = changed.await.map_err(Status::internal)??;
        Ok(Changed { definition: Some(definition), settings: Some(settings), ..Changed::default() })
    }
}

impl Change for ProbeTrial {
    const METHOD: &str = "TryProbe";
    const EXAMPLE: (&str, &str) = ("trial", r#"{"namespace": "shop", "definition": "YAML"}"#);
    const TIMEOUT: Duration = Duration::from_secs(60);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let ProbeTrial { namespace, definition } = self;
        let (definition, note) = reject_denials(on, &by, definition).await?;
        let asked = TryProbeRequest { namespace, definition };
        let mut answer = describe_trial(on, on_leader!(on.try_probe(asked, by)).await?).await?;
        answer.notes.extend(note);
        Ok(answer)
    }
}

impl Change for ProbeRun {
    const METHOD: &str = "RunProbe";
    const EXAMPLE: (&str, &str) = ("run", r#"{"namespace": "shop", "name": "web"}"#);
    const TIMEOUT: Duration = Duration::from_secs(60);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let asked = RunProbeRequest { namespace: self.namespace, name: self.name };
        describe_trial(on, on_leader!(on.run_probe(asked, by)).await?).await
    }
}

impl Change for EditReview {
    const METHOD: &str = "ReviewEdit";
    const EXAMPLE: (&str, &str) = ("review", r#"{"namespace": "shop", "definition": "YAML"}"#);
    const TIMEOUT: Duration = Duration::from_secs(70);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let EditReview { namespace, definition, receiver } = self;
        let asked = ReviewEditRequest { namespace, definition, receiver };
        let reply = on_leader!(on.review_edit(asked, by)).await?;
        drafts::parse::refuse_problems(&reply.problems)?;
        let ChangeReview { passed, summary, rows, notes, .. } =
            serde_json::from_str(&reply.review_json).unwrap_or_default();
        let line = |row: &ReviewRow| {
            format!("If {} {}: {}. Until now: {}.", row.title(), row.failure, row.after, row.today)
        };
        let notes = rows.iter().map(line).chain(notes).collect();
        Ok(Changed { warning: (!passed).then_some(summary), notes, ..Changed::default() })
    }
}

/// Saves a probe whose credentials are secrets already.
pub(super) async fn save_probe(
    on: &Shared,
    by: Author,
    edit: ProbeEdit,
) -> Result<Changed, Status> {
    let ProbeEdit { namespace, definition, name, version: updated_at_us } = edit;
    let (definition, note) = reject_denials(on, &by, definition).await?;
    let asked = SaveResourceRequest {
        kind: ResourceKind::Probe.into(),
        request_id: request_id(),
        namespace,
        definition,
        name,
        updated_at_us,
    };
    let reply = save(on, by, asked).await?;
    let mut keys = reply.changes.into_iter().filter_map(|change| change.key);
    let key = keys.find(|key| key.kind == ResourceKind::Probe).unwrap_or_default();
    Ok(Changed {
        message: Some(format!("Saved {}.", key.name)),
        page: Some(on.sub_path.join(&format!("/probes/{}/{}", key.namespace, key.name))),
        name: Some(key.name),
        notes: note.into_iter().chain(reply.notes).collect(),
        ..Changed::default()
    })
}

impl Change for ProbeDeletion {
    const METHOD: &str = "RemoveResource";
    const EXAMPLE: (&str, &str) =
        ("deletion", r#"{"namespace": "shop", "name": "web", "version": 1}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let ProbeDeletion { namespace, name, version } = self;
        let deleted = remove(on, by, ResourceKind::Probe, namespace, name, version).await?;
        Ok(Changed { page: Some(on.sub_path.join("/probes")), ..deleted })
    }
}

/// Makes a probe with a credential fail if its target rejects that. Also returns a note if this has
/// changed the definition.
async fn reject_denials(
    on: &Shared,
    (by, _): &Author,
    typed: String,
) -> Result<(String, Option<String>), Status> {
    const NOTE: &str = "The probe sends a credential, so 401 and 403 do not count as good.";
    let rewrite = move || match without_denials(&typed) {
        Some(definition) => (definition, Some(NOTE.to_owned())),
        None => (typed, None),
    };
    on.operator.parsing.run(&by.caller.name, rewrite).await.map_err(Status::internal)
}

async fn describe_trial(on: &Shared, reply: TrialReply) -> Result<Changed, Status> {
    let is_one_host = on.node.query(|state, _| is_one_host(state)).await?;
    let runs = reply.runs.into_iter().map(api::tried_run).collect();
    Ok(probity_pages::trial_result(runs, reply.targets_left_out, is_one_host))
}
