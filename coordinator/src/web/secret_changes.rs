//! The routes that make a secret for a probe: a trial or a save with a credential, a save with a
//! key in a URL, and a new push check with its token.
//!
//! Each stores its secret, calls the route for a plain definition, and removes the secret again if
//! no stored probe needs it. It finishes that even if the browser does not wait.

use std::collections::BTreeSet;
use std::time::Duration;

use probity_api::{Changed, ProbeEdit, ProbeTrial};
use probity_core::Grants;
use probity_core::fleet::trials;
use probity_proto::credentials::{self, Scope};
use probity_proto::secret_uses::Destinations;
use probity_proto::text::shell_word;
use probity_proto::v1::Resource;
use probity_proto::{ResourceKind, zone};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::json;
use tonic::Status;

use super::change_route::{Author, Change, Post, route};
use super::probe_changes::save_probe;
use super::push;
use super::shared::Shared;
use crate::drafts::access::{self, ProbeAccess, Protected};
use crate::drafts::durations::as_in_files;
use crate::drafts::parse::{name_of, text_of};
use crate::form_secrets::unused::Unsaved;
use crate::form_secrets::{self, NewSecret, SecretsDir};
use crate::grpc::to_the_end;
use crate::http_tls::HttpTls;

/// Additional hosts that need a secret are only counted.
const HOSTS_NAMED_MAX: usize = 10;

pub(super) fn all() -> [Post; 4] {
    [
        route::<ProbeEdit>("/api/v1/probe-edits", "Save a probe of the web pages"),
        route::<AccessTrial>(
            "/api/v1/access-trials",
            "Run a probe once, with a credential or a CA",
        ),
        route::<AccessEdit>("/api/v1/access-edits", "Save a probe, with a credential or a CA"),
        route::<PushAddition>("/api/v1/push-additions", "Add a push check with a new token"),
    ]
}

/// Runs a probe once with a credential, which is stored only for that run.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct AccessTrial {
    /// The probe.
    probe: ProbeTrial,
    /// What it needs to reach its target.
    access: ProbeAccess,
}

/// Saves a probe, and stores its credential as a secret.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct AccessEdit {
    /// The probe.
    probe: ProbeEdit,
    /// What it needs to reach its target.
    access: ProbeAccess,
}

/// Adds a push check. Only the response has its token.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct PushAddition {
    /// The namespace.
    namespace: String,
    /// The name of the probe.
    name: String,
    /// A cron expression such as `0 2 * * *`, or the longest time between reports, such as `1h`.
    schedule: String,
    /// The time zone of a cron expression.
    time_zone: String,
    /// How late a report may be, such as `5m`.
    grace: String,
}

async fn protect(
    on: &Shared,
    (admitted, _): &Author,
    [namespace, definition]: [String; 2],
    access: ProbeAccess,
) -> Result<Protected, Status> {
    admitted.in_namespace(&namespace)?;
    let write = move || access::write(&namespace, &definition, access);
    on.operator.parsing.run(&admitted.caller.name, write).await.map_err(Status::internal)?
}

/// Names the hosts that would run a probe, and cannot read the secrets in `dir`.
async fn other_hosts(
    on: &Shared,
    probe: Resource,
    dir: Option<&SecretsDir>,
) -> Result<Option<String>, Status> {
    let found = on.node.query(move |state, _| {
        let runs =
            trials::plan(state, &probe, Grants::of(state)).into_iter().flat_map(|plan| plan.runs);
        let probers = runs.filter_map(|run| state.probers.get(&run.prober.ok()?));
        BTreeSet::from_iter(probers.map(|prober| zone::host_of(prober).to_owned()))
    });
    let mut hosts = found.await?;
    let config = &on.operator.config;
    if dir.is_some() {
        // The probers of the demo play hosts of their own.
        let is_played = |host: &str| config.is_demo && host.starts_with(&config.cluster);
        hosts.retain(|host| *host != config.name && !is_played(host));
    }
    let named = Vec::from_iter(hosts.iter().take(HOSTS_NAMED_MAX).map(String::as_str)).join(", ");
    Ok(match hosts.len() {
        0 if dir.is_some() => None,
        0 => Some("each prober that may run it".to_owned()),
        1..=HOSTS_NAMED_MAX => Some(format!("{named}, and on any prober that takes it over")),
        all => Some(format!("{named} and {} more", all - HOSTS_NAMED_MAX)),
    })
}

/// Saves a probe, with its secrets if this host can store them.
async fn save(
    on: &Shared,
    by: Author,
    edit: ProbeEdit,
    secrets: &[&NewSecret],
    dir: Option<&SecretsDir>,
) -> Result<Changed, Status> {
    let Some(dir) = dir else { return save_probe(on, by, edit).await };
    let mut unsaved = Unsaved::default();
    for secret in secrets {
        unsaved.add(dir, secret).await?;
    }
    unsaved.save(Box::pin(save_probe(on, by, edit))).await
}

/// Runs `work` on a task of its own, which a closed connection does not cancel.
async fn finish<F>(on: &Shared, work: impl FnOnce(Shared) -> F) -> Result<Changed, Status>
where
    F: Future<Output = Result<Changed, Status>> + Send + 'static,
{
    Ok(to_the_end(work(on.clone())).await?.into_inner())
}

impl Change for AccessTrial {
    const METHOD: &str = ProbeTrial::METHOD;
    const EXAMPLE: (&str, &str) = (
        "trial",
        r#"{"probe": {"namespace": "shop", "definition": "YAML"}, "access": {"secret": "TOKEN"}}"#,
    );
    const TIMEOUT: Duration = ProbeTrial::TIMEOUT;

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let ProbeTrial { namespace, definition } = self.probe;
        let Protected { definition, probe, mut secrets } =
            protect(on, &by, [namespace.clone(), definition], self.access).await?;
        let trial = ProbeTrial { namespace, definition };
        let Some((secret, _)) = secrets.pop() else { return trial.make(on, by).await };
        let dir = on.operator.own_secrets_dir().await?;
        let advice = other_hosts(on, probe, dir.as_ref()).await?.map(|hosts| {
            format!("The credential is needed on {hosts}. Save the probe to see the steps.")
        });
        let Some(dir) = dir else {
            let why = "A cluster cannot pass a credential to its probers.";
            let advice = advice.unwrap_or_default();
            return Err(Status::failed_precondition(format!("{why}\n{advice}")));
        };
        finish(on, |on| async move {
            let mut unsaved = Unsaved::default();
            unsaved.add(&dir, &secret).await?;
            let mut answer = trial.make(&on, by).await?;
            answer.notes.extend(advice);
            Ok(answer)
        })
        .await
    }
}

impl Change for ProbeEdit {
    const METHOD: &str = "SaveResource";
    const EXAMPLE: (&str, &str) = ("probe", r#"{"namespace": "shop", "definition": "YAML"}"#);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        if credentials::find(&self.definition, Scope::Urls).is_empty() {
            return save_probe(on, by, self).await;
        }
        AccessEdit { probe: self, access: ProbeAccess::default() }.make(on, by).await
    }
}

impl Change for AccessEdit {
    const METHOD: &str = ProbeEdit::METHOD;
    const EXAMPLE: (&str, &str) = ("probe", AccessTrial::EXAMPLE.1);

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        let texts = [self.probe.namespace.clone(), self.probe.definition.clone()];
        let protected = protect(on, &by, texts, self.access).await?;
        let namespace = self.probe.namespace.clone();
        let stored = on.operator.find(ResourceKind::Probe, &namespace, &self.probe.name).await?;
        let stored = stored.map(|probe| probe.document_json).unwrap_or_default();
        let move_keys = move || access::move_keys(&namespace, protected, &stored);
        let moved = on.operator.parsing.run(&by.0.caller.name, move_keys).await;
        let Protected { definition, probe, secrets } = moved.map_err(Status::internal)??;
        let edit = ProbeEdit { definition, ..self.probe };
        if secrets.is_empty() {
            return save_probe(on, by, edit).await;
        }
        let dir = on.operator.own_secrets_dir().await?;
        let hosts = other_hosts(on, probe, dir.as_ref()).await?;
        finish(on, |on| async move {
            let files = Vec::from_iter(secrets.iter().map(|(secret, _)| secret));
            let mut answer = save(&on, by, edit, &files, dir.as_ref()).await?;
            if let Some(hosts) = hosts {
                let saved = answer.message.take().unwrap_or_default();
                answer.warning = Some(format!("{saved} Other hosts still lack its secret."));
                let steps = secrets.iter().flat_map(|(secret, what)| secret.steps(&hosts, what));
                answer.notes.splice(..0, steps);
            }
            Ok(answer)
        })
        .await
    }
}

impl PushAddition {
    /// The cron expression, unless the schedule is a duration.
    fn cron(&self) -> Option<&str> {
        let schedule = self.schedule.trim();
        let is_cron = schedule.starts_with('@') || schedule.split_whitespace().count() >= 5;
        is_cron.then_some(schedule)
    }

    fn definition(&self, secret: &str) -> String {
        let mut push = match self.cron() {
            Some(cron) => json!({"cron": cron, "timeZone": self.time_zone.trim()}),
            None => json!({"every": as_in_files(&self.schedule)}),
        };
        push["grace"] = json!(as_in_files(&self.grace));
        push["token"] = json!({"secretRef": secret});
        // A mail scanner that follows the URL must not report a good run.
        push["postOnly"] = json!(true);
        let mut metadata = json!({"name": name_of(&self.name)});
        if metadata["name"] != self.name.trim() {
            metadata["displayName"] = json!(self.name.trim());
        }
        text_of(ResourceKind::Probe, metadata, json!({"push": push, "alerts": [{"downFor": "1m"}]}))
    }

    /// The line that runs the job, and reports its exit status.
    fn job_line(&self, on: &Shared, token: &str) -> String {
        let config = &on.operator.config;
        let has_tls = config.tls.is_some() && !matches!(config.http_tls, HttpTls::Off);
        let scheme = if has_tls { "https" } else { "http" };
        let server = match config.links.external_url.trim_end_matches('/') {
            "" => format!("{scheme}://{}", on.operator.own.http_address),
            url => url.to_owned(),
        };
        let url = shell_word(&format!("{server}{}{token}/", push::PATH));
        let start = self.cron().map(|cron| format!("{cron} ")).unwrap_or_default();
        format!("{start}COMMAND; curl -fsS -d '' -m 15 --retry 5 -o /dev/null {url}$?")
    }
}

impl Change for PushAddition {
    const METHOD: &str = ProbeEdit::METHOD;
    const EXAMPLE: (&str, &str) = (
        "push check",
        concat!(
            r#"{"namespace": "shop", "name": "backup", "schedule": "@daily", "#,
            r#""timeZone": "UTC", "grace": "5m"}"#
        ),
    );

    async fn make(self, on: &Shared, by: Author) -> Result<Changed, Status> {
        by.0.in_namespace(&self.namespace)?;
        let token = format!("{:032x}", rand::random::<u128>());
        let mut notes = vec![self.job_line(on, &token)];
        if notes[0].contains("https://") && matches!(on.operator.config.http_tls, HttpTls::AsGrpc) {
            notes.push("If curl does not trust the cluster's CA, add --cacert ca.crt.".to_owned());
        }
        let file = form_secrets::new_name();
        // Coordinators only compare the token, so no resource may send it anywhere.
        let secret = NewSecret::new(file, token.clone(), &self.namespace, &Destinations::default());
        let dir = on.operator.own_secrets_dir().await?;
        if dir.is_none() {
            notes.extend(secret.steps("each coordinator", &format!("the text {token}")));
        }
        let definition = self.definition(&secret.name);
        let edit = ProbeEdit { namespace: self.namespace, definition, ..ProbeEdit::default() };
        finish(on, |on| async move {
            let name = save(&on, by, edit, &[&secret], dir.as_ref()).await?.name;
            let message = Some(format!(
                "Added {}. Use this line with your own command. No page shows it again.",
                name.as_deref().unwrap_or_default()
            ));
            Ok(Changed { name, message, notes, ..Changed::default() })
        })
        .await
    }
}
