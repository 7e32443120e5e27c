//! Checks the names and sizes of everything that a command brings into the replicated state (rule
//! R12).
//!
//! Each member keeps the whole state in memory and on disk. Limiting the size of a message is
//! therefore not enough: each field has its own limit. A command is refused if it has an oversized
//! name, id or list, and the refusal says why. Text for people, such as a reason, is cut instead.
//! For example, an emergency stop of all faults must never fail because its reason is too long.
//!
//! The leader calls [`fit`] before it proposes a command, which keeps large commands out of the
//! log. Each member checks again with `fit_borrowed` when it applies the command, because the
//! leader may run a different build.
//!
//! If a command only looks up a name, only the size of that name is checked. An invalid name simply
//! finds nothing. The limits for resource documents are in the parser (probity-resources). Report
//! rows have further limits in `rows.rs`.

mod notifications;
mod plans;
mod probers;
mod slos;
mod texts;
mod tokens;

use std::borrow::Cow;
use std::collections::BTreeMap;

use probity_proto::footprint::CONTACTS_MAX;
use probity_proto::names::{self, LABEL_BYTES_MAX, LABELS_MAX, Name};
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use prost::Message;

use crate::refusal::refused;
pub(crate) use crate::shortening::shortened;
use texts::{has_text, texts};

/// Maximum number of runs of one trial. A person reads all their results.
pub const TRIAL_RUNS_MAX: usize = 20;
/// Limit for cluster names, and for names that a command looks up. DNS names have the same limit.
pub const NAME_BYTES_MAX: usize = 253;
/// Limit for ids of requests, spools, tokens, certificates and traces. Probity's own ids have up to
/// 40 bytes.
pub const ID_BYTES_MAX: usize = 128;
/// Maximum length in bytes of a caller's name, a credential or an address. It leaves room for
/// OpenID Connect, where a user id can have 255 bytes and the URL of the issuer is stored too.
pub const ACTOR_BYTES_MAX: usize = 1_024;
/// Limit for the id of an episode, which can contain the escaped key of a target.
pub const EPISODE_BYTES_MAX: usize = 4_096;
/// Limit for text that people read: reasons, errors, details. Longer text is cut.
pub const TEXT_BYTES_MAX: usize = 4_096;
/// A member has one warning of each kind, and a newer build may know more kinds.
const WARNINGS_MAX: usize = 32;
/// Maximum number of credentials in one warning. Later ones follow when these are replaced.
pub const EXPIRING_MAX: usize = 10;
/// Maximum number of capabilities of a prober. A prober has one capability per kind of probe or
/// fault, and there are about 50 kinds.
pub const CAPABILITIES_MAX: usize = 256;
/// Maximum number of namespaces that one command or journey of a runner lists.
const OFFER_NAMESPACES_MAX: usize = 32;
/// Maximum number of routes that one command opens or closes.
pub const SWITCHED_ROUTES_MAX: usize = 1_000;
/// Maximum number of fault proxies of a prober.
pub const PROXIES_MAX: usize = 256;
/// Maximum number of members (voters and learners) of a cluster.
pub const MEMBERS_MAX: usize = 64;
/// Each coordinator lists the receivers that it would be unable to notify as the leader. This is
/// the maximum length of that list.
pub const UNUSABLE_RECEIVERS_MAX: usize = 100;
/// How many episodes one report of late messages has.
pub const LATE_EPISODES_MAX: usize = 500;
/// Maximum number of roles that one token grants. Two other lists use this limit too: the host
/// names in a token, and the issuers of a certificate.
pub const GRANTS_MAX: usize = 64;
/// Maximum number of discovered targets of a probe, even if the `max` of its discovery is higher.
pub const TARGETS_MAX: usize = 10_000;
/// Maximum number of maintenances in a namespace. Each reported row is checked against the active
/// maintenances.
pub const NAMESPACE_MAINTENANCES_MAX: usize = 500;
/// Maximum number of future windows of one maintenance, and of due times of one push check.
pub const PLANNED_MAX: usize = 16;
/// Maximum number of push checks that one command plans.
pub const PUSH_PLANS_MAX: usize = 200;
/// Maximum number of objectives for which one command brings counts or periods.
pub const OBJECTIVES_MAX: usize = 200;
/// Maximum number of points in one command with counts.
pub const POINTS_MAX: usize = 10_000;
/// Limit for the message of a job's report, as for the message of a prober's run.
pub const PUSH_MESSAGE_BYTES_MAX: usize = 256;
/// Maximum size of each text of an annotation, so that the texts fit into a notification.
pub const ANNOTATION_BYTES_MAX: usize = 1_000;
/// Limit for the encoded plan of a game day: enough for 1,000 faults with some parameters each.
pub const PLAN_BYTES_MAX: usize = 1 << 20;

/// Maximum number of names in the selector of a maintenance.
pub const SELECTED_NAMES_MAX: usize = 50;
/// Maximum number of probes that a command about drills names.
pub const DRILLED_NAMES_MAX: usize = 1_000;

/// Checks one field after the other, and keeps the first problem.
#[derive(Default)]
struct FieldChecks(Option<String>);

impl FieldChecks {
    fn at_most(&mut self, what: &str, found: usize, max: usize, unit: &str) -> &mut Self {
        if found > max && self.0.is_none() {
            self.0 = Some(format!("{what} has {found} {unit}, at most {max} are allowed"));
        }
        self
    }

    fn valid<T>(&mut self, checked: Result<T, String>) -> &mut Self {
        if self.0.is_none() {
            self.0 = checked.err();
        }
        self
    }

    fn name(&mut self, what: &str, name: &str) -> &mut Self {
        self.at_most(what, name.len(), NAME_BYTES_MAX, "bytes")
    }

    fn id(&mut self, what: &str, id: &str) -> &mut Self {
        self.at_most(what, id.len(), ID_BYTES_MAX, "bytes")
    }

    fn actor(&mut self, what: &str, actor: &str) -> &mut Self {
        self.at_most(what, actor.len(), ACTOR_BYTES_MAX, "bytes")
    }

    fn labels(&mut self, of: &str, labels: &BTreeMap<String, String>) -> &mut Self {
        self.at_most(of, labels.len(), LABELS_MAX, "labels");
        for (key, value) in labels {
            self.name("the name of a label", key);
            if value.len() > LABEL_BYTES_MAX {
                let what = format!("the value of label {key:?} of {of}");
                self.at_most(&what, value.len(), LABEL_BYTES_MAX, "bytes");
            }
        }
        self
    }

    fn resource(&mut self, namespace: &str, name: &str) -> &mut Self {
        self.name("the namespace", namespace).name("the name", name)
    }

    fn new_resource(&mut self, resource: &Resource) {
        let namespace = Name::check(&resource.namespace);
        self.valid(namespace.map_err(|message| format!("namespace: {message}")))
            .valid(Name::check(&resource.name));
        if let Some(Spec::Maintenance(maintenance)) = &resource.spec {
            self.at_most("the selector", maintenance.names.len(), SELECTED_NAMES_MAX, "names");
        }
        let Some(Spec::Probe(probe)) = &resource.spec else { return };
        match probe.targets.as_slice() {
            // A probe without a list of targets has one target with an empty key.
            [only] if only.key.is_empty() => {}
            targets => targets.iter().for_each(|target| {
                self.valid(names::target_key(&target.key));
            }),
        }
    }

    fn member(&mut self, member: &MemberRecord) {
        self.valid(names::check_party(&member.name))
            .actor("the address of a coordinator", &member.address)
            .actor("the HTTP address of a coordinator", &member.http_address)
            .id("the software version of a coordinator", &member.software_version)
            .labels("the settings of a coordinator", &member.settings)
            .at_most("a coordinator", member.warnings.len(), WARNINGS_MAX, "warnings")
            .at_most(
                "a coordinator",
                member.unusable_receivers.len(),
                UNUSABLE_RECEIVERS_MAX,
                "unusable receivers",
            );
        member.warnings.iter().for_each(|warning| self.expiring(&warning.credentials));
        for unusable in &member.unusable_receivers {
            self.resource(&unusable.namespace, &unusable.receiver);
        }
    }

    fn hello(&mut self, hello: &ProberHello) {
        self.valid(names::check_party(&hello.name))
            .labels("the prober", &hello.labels)
            .id("the software version of a prober", &hello.version)
            .id("the spool id", &hello.spool_id)
            .id("the cluster id", &hello.cluster_id)
            .at_most("the prober", hello.capabilities.len(), CAPABILITIES_MAX, "capabilities")
            .at_most("the prober", hello.proxies.len(), PROXIES_MAX, "fault proxies");
        for capability in &hello.capabilities {
            self.name("the name of a capability", &capability.name).at_most(
                "the detail of a capability",
                capability.detail.len(),
                TEXT_BYTES_MAX,
                "bytes",
            );
            if let Some(offer) = &capability.offer {
                self.id("the digest of an offer", &offer.digest);
                self.at_most(
                    "an offer",
                    offer.namespaces.len(),
                    OFFER_NAMESPACES_MAX,
                    "namespaces",
                );
                for namespace in &offer.namespaces {
                    self.name("a namespace of an offer", namespace);
                }
            }
        }
        for proxy in &hello.proxies {
            self.name("the name of a fault proxy", &proxy.name)
                .actor("the address of a fault proxy", &proxy.listen)
                .actor("the upstream of a fault proxy", &proxy.upstream);
        }
    }

    fn targets(&mut self, targets: &[Target]) {
        self.at_most("the set", targets.len(), TARGETS_MAX, "targets");
        for target in targets {
            self.valid(names::target_key(&target.key))
                .actor("the address of a target", &target.address)
                .labels("a target", &target.labels);
        }
    }

    fn note_game_day(&mut self, op: &NoteGameDay) {
        self.resource(&op.namespace, &op.name);
        self.at_most("the note", op.text.len(), TEXT_BYTES_MAX, "bytes");
    }

    fn start_game_day(&mut self, op: &StartGameDay) {
        if let Some(plan) = &op.plan {
            self.valid(Name::check(&plan.namespace)).valid(Name::check(&plan.scenario));
        }
        let plan = op.plan.as_ref().map_or(0, Message::encoded_len);
        self.id("the trace id", &op.trace_id).at_most(
            "the plan of the game day",
            plan,
            PLAN_BYTES_MAX,
            "bytes",
        );
    }

    fn init_cluster(&mut self, op: &InitCluster) {
        self.id("the cluster id", &op.cluster_id)
            .name("the cluster name", &op.cluster_name)
            .at_most("the cluster", op.members.len(), MEMBERS_MAX, "members");
        op.members.iter().for_each(|member| self.member(member));
    }

    fn states_compared(&mut self, op: &StatesCompared) {
        let members = op.differing.len() + op.equal.len();
        self.at_most("the comparison", members, MEMBERS_MAX, "members");
    }

    fn apply_resources(&mut self, op: &ApplyResources) {
        op.put.iter().for_each(|resource| self.new_resource(resource));
        let renamed = op.renames.iter().flat_map(|rename| rename.from.iter().chain(&rename.to));
        for key in op.delete.iter().chain(renamed) {
            self.name("the kind", &key.kind).resource(&key.namespace, &key.name);
        }
    }

    fn fleet_change(&mut self, op: &FleetChange) {
        op.joined.iter().filter_map(|j| j.hello.as_ref()).for_each(|h| self.hello(h));
        let names = op.left.iter().chain(op.sickness.iter().map(|s| &s.prober));
        names.for_each(|name| {
            self.name("the name of a prober", name);
        });
    }

    fn annotate(&mut self, op: &Annotate) {
        let texts = [
            ("the text", &op.text),
            ("the subject", &op.subject),
            ("the URL", &op.url),
            ("the rollback", &op.rollback),
            ("the author", &op.author),
        ];
        self.valid(Name::check(&op.namespace));
        for (what, text) in texts {
            self.at_most(what, text.len(), ANNOTATION_BYTES_MAX, "bytes");
        }
    }

    fn record_trial(&mut self, op: &RecordTrial) {
        self.valid(Name::check(&op.namespace)).name("the probe", &op.probe);
        self.at_most("the trial", op.targets.len(), TRIAL_RUNS_MAX, "targets");
    }

    fn publish_news(&mut self, op: &PublishNews) {
        self.name("the probe", &op.probe);
        self.valid(Name::check(&op.namespace)).name("the headline", &op.headline);
        self.at_most("the text", op.text.len(), ANNOTATION_BYTES_MAX, "bytes");
    }

    fn record_issue(&mut self, op: &RecordIssue) {
        self.name("the name", &op.name)
            .id("the serial number", &op.serial)
            .id("the serial number", &op.shown_serial)
            .at_most("the certificate", op.shown_issuers.len(), GRANTS_MAX, "issuers");
        for serial in &op.shown_issuers {
            self.id("the serial number", serial);
        }
    }

    fn silence(&mut self, op: &AddSilence) {
        self.valid(Name::check(&op.namespace).map_err(|message| format!("namespace: {message}")))
            .actor("the alert", &op.alert)
            .labels("the silence", &op.r#match);
    }

    fn external_alerts(&mut self, op: &ExternalAlertsRecord) {
        self.resource(&op.namespace, &op.scenario).name("the source", &op.source);
        self.name("the value", op.promql.as_ref().map_or("", |promql| &promql.value));
        self.at_most("the answer", op.encoded_len(), PLAN_BYTES_MAX, "bytes");
    }

    fn advance_schedule(&mut self, op: &AdvanceSchedule) {
        let start = StartGameDay { plan: op.plan.clone(), trace_id: op.trace_id.clone() };
        self.resource(&op.namespace, &op.scenario).start_game_day(&start);
    }

    fn drill(&mut self, namespace: &str, probes: &[String], options: Option<&DrillOptions>) {
        self.valid(Name::check(namespace))
            .at_most("the drill", probes.len(), DRILLED_NAMES_MAX, "probes")
            .name("the receiver", options.map_or("", |options| &options.receiver));
        for probe in probes {
            self.valid(Name::check(probe));
        }
    }

    fn push_report(&mut self, op: &PushReport) {
        self.name("the check", &op.check);
        self.at_most("the message", op.message.len(), PUSH_MESSAGE_BYTES_MAX, "bytes");
    }

    fn members_silent(&mut self, op: &MembersSilent) {
        self.at_most("the list", op.members.len(), MEMBERS_MAX, "members");
    }

    fn fault_reports(&mut self, op: &FaultReports) {
        for report in &op.reports {
            let id = report.report.as_ref().map_or("", |r| &r.fault_id);
            self.name("the name of a prober", &report.prober).actor("the fault id", id);
            let contacts = report.report.as_ref().map_or(&[][..], |report| &report.contacts);
            self.at_most("the report", contacts.len(), CONTACTS_MAX, "servers");
            for contact in contacts {
                self.name("an address", &contact.address).name("a DNS name", &contact.name);
            }
        }
    }

    fn episode(&mut self, id: &str) -> &mut Self {
        self.at_most("the episode", id.len(), EPISODE_BYTES_MAX, "bytes")
    }

    fn revoke_grants(&mut self, op: &RevokeGrants) {
        self.name("the namespace", &op.namespace).name("the secret", &op.secret);
        self.actor("the server", op.server.as_deref().unwrap_or_default());
    }

    fn end_silence(&mut self, op: &EndSilence) {
        self.name("the namespace", &op.namespace).id("the id of the silence", &op.id);
    }

    fn op(&mut self, op: &Op) {
        match op {
            Op::Tick(_)
            | Op::SetClock(_)
            | Op::OnwardAnswer(_)
            | Op::LeaderStarted(_)
            | Op::AnnounceStop(_)
            | Op::RepairCluster(_)
            | Op::SetHalt(_)
            | Op::LiftHalt(_)
            | Op::SetClusterVersion(_)
            | Op::PromoteMember(_)
            | Op::RemoveMember(_) => {}
            Op::InitCluster(op) => self.init_cluster(op),
            Op::StatesCompared(op) => self.states_compared(op),
            Op::MembersSilent(op) => self.members_silent(op),
            Op::ProberCopy(op) => self.prober_copy(op),
            Op::StartDrill(op) => self.drill(&op.namespace, &op.probes, op.options.as_ref()),
            Op::AbortDrill(op) => self.drill(&op.namespace, &op.probes, None),
            Op::UnscheduleDrill(op) => self.drill(&op.namespace, &op.probes, None),
            Op::SwitchRoutes(op) => self.switch_routes(op),
            Op::PushReport(op) => self.push_report(op),
            Op::PlanPushChecks(op) => self.plan_push_checks(op),
            Op::PutCounts(op) => self.put_counts(op),
            Op::PlanPeriods(op) => self.plan_periods(op),
            Op::ApplyResources(op) => self.apply_resources(op),
            Op::FleetChange(op) => self.fleet_change(op),
            Op::AcceptRows(op) => self.accept_rows(op),
            Op::StartGameDay(op) => self.start_game_day(op),
            Op::NoteGameDay(op) => self.note_game_day(op),
            Op::AbortGameDay(op) => _ = self.resource(&op.namespace, &op.name),
            Op::FaultReports(op) => self.fault_reports(op),
            Op::EffectsDone(op) => self.effects_done(op),
            Op::SentLate(op) => self.sent_late(op),
            Op::PutMember(PutMember { member }) | Op::AddMember(AddMember { member }) => {
                member.iter().for_each(|member| self.member(member));
            }
            Op::RemoveProber(op) => _ = self.name("the name of a prober", &op.name),
            Op::CreateToken(op) => op.token.iter().for_each(|token| self.token(token)),
            Op::UseToken(op) => self.use_token(op),
            Op::Revoke(op) => self.revoke(op),
            Op::RecoverInvitation(op) => self.recover_invitation(op),
            Op::RecordIssue(op) => self.record_issue(op),
            Op::DiscoverTargets(op) => {
                self.resource(&op.namespace, &op.probe).targets(&op.targets);
            }
            Op::RevokeGrants(op) => self.revoke_grants(op),
            Op::AcceptTargets(op) => _ = self.resource(&op.namespace, &op.probe),
            Op::TestReceiver(op) => _ = self.resource(&op.namespace, &op.name),
            Op::AdvanceSchedule(op) => self.advance_schedule(op),
            Op::ExternalAlerts(op) => self.external_alerts(op),
            Op::DecideGameDay(op) => _ = self.resource(&op.namespace, &op.scenario),
            Op::PlanMaintenance(op) => self.plan_maintenance(op),
            Op::EndMaintenance(op) => _ = self.resource(&op.namespace, &op.name),
            Op::RetryNotifications(op) => _ = self.resource(&op.namespace, &op.receiver),
            Op::AddSilence(op) => self.silence(op),
            Op::EndSilence(op) => self.end_silence(op),
            Op::Acknowledge(op) => {
                self.name("the namespace", &op.namespace).actor("the alert", &op.alert);
            }
            Op::ReceiverEvent(op) => {
                self.resource(&op.namespace, &op.receiver).episode(&op.episode);
            }
            Op::Annotate(op) => self.annotate(op),
            Op::PublishNews(op) => self.publish_news(op),
            Op::RecordTrial(op) => self.record_trial(op),
        }
    }

    fn done(&mut self) -> Result<(), Refused> {
        self.0.take().map_or(Ok(()), |problem| Err(refused(RefusalCode::Invalid, problem)))
    }
}

/// Refuses a command that would store an invalid name, or that has an oversized name, id or list.
fn check(command: &Command) -> Result<(), Refused> {
    let mut checks = FieldChecks::default();
    checks
        .valid(names::request_id(&command.request_id))
        .actor("the name of the caller", &command.actor)
        .actor("the address of the caller", &command.origin)
        .actor("the credential of the caller", &command.credential);
    command.op.iter().for_each(|op| checks.op(op));
    if let Some(key) = command.browser_edit.as_ref().and_then(|edit| edit.key.as_ref()) {
        checks.name("the kind", &key.kind).resource(&key.namespace, &key.name);
    }
    checks.done()
}

/// Refuses a prober's hello message if it is too large. The caller checks each hello before it
/// proposes that the prober joins. Many hellos share one command, and one bad hello must not make
/// the whole command fail.
pub fn check_hello(hello: &ProberHello) -> Result<(), Refused> {
    let mut checks = FieldChecks::default();
    checks.hello(hello);
    checks.done()
}

/// Makes a command fit the size limits of the log. Cuts reasons, error messages and similar texts
/// if they are too long. Refuses the command if any other field is too long, or if a new name is
/// invalid.
pub fn fit(mut command: Command) -> Result<Command, Refused> {
    check(&command)?;
    command.op.iter_mut().flat_map(texts).for_each(truncate);
    Ok(command)
}

/// Does the same as [`fit`], but clones the command only if it has texts that may need cutting.
pub(crate) fn fit_borrowed(command: &Command) -> Result<Cow<'_, Command>, Refused> {
    if command.op.as_ref().is_some_and(has_text) {
        return fit(command.clone()).map(Cow::Owned);
    }
    check(command).map(|()| Cow::Borrowed(command))
}

/// Cuts `text` if it is longer than [`TEXT_BYTES_MAX`]. A cut text ends with its original length,
/// as in `... (5000 bytes)`. The result fits the limit, so a second call changes nothing.
pub fn truncate(text: &mut String) {
    if text.len() > TEXT_BYTES_MAX {
        *text = shortened(text, TEXT_BYTES_MAX);
    }
}
