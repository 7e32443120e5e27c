//! Converts records of the state to the objects of the read API, with one function per kind.
//! The folder of each subject converts the larger kinds, such as probes, alerts and game days.

use probity_api::{self as wire, Document, Object};
use probity_coordinator_node::Live;
use probity_core::{State, alerting, path_key, resource_key, slo};
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{API_VERSION, ResourceKind};
use probity_resources::hidden_fields;
use serde_json::Value;

use crate::alerting::{alerts, maintenance};
use crate::fleet::members;
use crate::gameday::{game_days, scenarios};
use crate::read::convert::{text, time, timestamp, undo};
use crate::read::hidden_keys::with_real_key;
use crate::read::item::{Item, named};
use crate::read::kind::Kind;
use crate::read::scope::Scope;
use crate::slo::status;

/// The data that one item needs from the state. The replica's thread copies it, and another thread
/// parses the documents in it.
pub(crate) enum Picked {
    Resource(Box<CopiedResource>, ResourceStatus),
    Audit(AuditRecord),
    /// A small item that is already complete.
    Made(Item),
}

/// A resource without its specification, and what this member knows about its file.
pub(crate) struct CopiedResource {
    pub(crate) resource: Resource,
    file_gone: bool,
    legacy_defaults: bool,
    sees_credentials: bool,
}

pub(crate) enum ResourceStatus {
    None,
    Slo(Box<wire::Slo>),
    Maintenance(wire::Maintenance),
    Scenario(Box<wire::Scenario>),
}

impl Picked {
    pub(crate) fn made(object: impl Into<Item>) -> Picked {
        Picked::Made(object.into())
    }

    /// Returns roughly how many bytes were copied out of the state to build this value.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Picked::Resource(r, _) => r.resource.document_json.len(),
            Picked::Audit(a) => a.before_json.len() + a.after_json.len(),
            Picked::Made(Item::Event(event)) => event.status.message.len(),
            Picked::Made(_) => 0,
        }
    }

    pub(crate) fn item(self) -> Item {
        match self {
            Picked::Resource(r, ResourceStatus::None) => Item::Document(Box::new(document(*r))),
            Picked::Resource(r, ResourceStatus::Slo(status)) => document(*r).with(*status).into(),
            Picked::Resource(r, ResourceStatus::Maintenance(status)) => {
                document(*r).with(status).into()
            }
            Picked::Resource(r, ResourceStatus::Scenario(status)) => {
                document(*r).with(*status).into()
            }
            Picked::Audit(a) => audit(a).into(),
            Picked::Made(item) => item,
        }
    }
}

/// Looks up one object in the state, by its kind and path. Does not handle probes and probers: see
/// `listing.rs` for those. Incidents have their own lookup.
pub(crate) fn find_item(
    state: &State,
    live: &Live<'_>,
    kind: Kind,
    path: &[String],
    scope: &Scope,
) -> Option<Picked> {
    match (kind, path) {
        (Kind::Members, [name]) => {
            let found = state.members.iter().find(|m| &m.name == name)?;
            Some(Picked::made(member(state, live, found)))
        }
        // The key of a target can contain slashes.
        (Kind::Alerts, [namespace, source @ .., rule]) => {
            // `PROBE/RULE` names an alert for each target. The one that has fired longest is shown.
            let name = format!("{}/{rule}", source.join("/"));
            let probe = name.trim_start_matches("probe:").split('/').next().unwrap_or_default();
            let name = with_real_key(state, &[namespace.as_str(), probe], &name);
            let named = alerting::named(state, namespace, &name);
            let found =
                named.into_iter().min_by_key(|a| (a.state() != AlertState::Firing, a.since_us))?;
            Some(Picked::made(alerts::alert(state, found)))
        }
        (Kind::Drills, [namespace, probe]) => {
            let found = state.drills.get(&path_key([namespace, probe]))?;
            Some(Picked::made(crate::gameday::drills::drill(state, found)))
        }
        (Kind::Silences, [namespace, id]) => {
            Some(Picked::made(alerts::silence(state.silences.get(&path_key([namespace, id]))?)))
        }
        (Kind::GameDays, [namespace, name]) => {
            let found = state.game_days.get(&path_key([namespace, name]))?;
            let mut day = game_days::with_lanes(state, found);
            // The leader exports the trace when the game day ends.
            if found.ended_at_us != 0 {
                day.status.trace_url = live.own_traces.and_then(|to| to.trace(&found.trace_id));
            }
            Some(Picked::made(day))
        }
        (Kind::Resources(ResourceKind::Slo), [namespace, name]) => {
            find_slo(state, live, namespace, name, scope)
        }
        (Kind::Resources(kind), [namespace, name]) => {
            let found = state.resources.get(&resource_key(kind.name(), namespace, name))?;
            Some(pick_resource(state, live, found, scope))
        }
        _ => None,
    }
}

/// Finds an SLO, or one of its objectives. An objective has no document of its own.
fn find_slo(
    state: &State,
    live: &Live<'_>,
    namespace: &str,
    name: &str,
    scope: &Scope,
) -> Option<Picked> {
    let stored = state.resources.get(&resource_key(ResourceKind::Slo.name(), namespace, name));
    let Some(mut found) = status::whole(state, namespace, name) else {
        return stored.map(|stored| pick_resource(state, live, stored, scope));
    };
    let (resolved, _) = slo::find(state, namespace, name)?;
    status::describe(state, namespace, name, &mut found);
    (found.alerts, found.silent) = Some(alerts::reach(state, stored.unwrap_or(resolved))).unzip();
    Some(match stored {
        Some(r) => Picked::Resource(
            Box::new(without_spec(live, r, scope)),
            ResourceStatus::Slo(Box::new(found)),
        ),
        None => Picked::made(status::object(namespace, name, found)),
    })
}

pub(crate) fn member(state: &State, live: &Live<'_>, m: &MemberRecord) -> Object<wire::Member> {
    named("Member", "", &m.name).with(members::member(state, live, m))
}

/// Copies a resource out of the state and computes its status, so that another thread can build the
/// item. The copy omits the field `spec`, because the field `document_json` has the same content.
pub(crate) fn pick_resource(state: &State, live: &Live<'_>, r: &Resource, scope: &Scope) -> Picked {
    let status = match &r.spec {
        Some(Spec::Slo(_)) => status::whole(state, &r.namespace, &r.name)
            .map_or(ResourceStatus::None, |status| ResourceStatus::Slo(Box::new(status))),
        Some(Spec::Maintenance(_)) => ResourceStatus::Maintenance(maintenance::status(state, r)),
        Some(Spec::Scenario(_)) => ResourceStatus::Scenario(Box::new(scenarios::status(state, r))),
        _ => ResourceStatus::None,
    };
    Picked::Resource(Box::new(without_spec(live, r, scope)), status)
}

/// Copies a resource without its specification.
pub(crate) fn without_spec(live: &Live<'_>, r: &Resource, scope: &Scope) -> CopiedResource {
    let resource = Resource {
        kind: r.kind.clone(),
        namespace: r.namespace.clone(),
        name: r.name.clone(),
        labels: r.labels.clone(),
        generation: r.generation,
        document_json: r.document_json.clone(),
        created_at_us: r.created_at_us,
        updated_at_us: r.updated_at_us,
        created_by: r.created_by.clone(),
        from_browser: r.from_browser,
        ..Resource::default()
    };
    let key =
        ResourceKey { kind: r.kind.clone(), namespace: r.namespace.clone(), name: r.name.clone() };
    CopiedResource {
        resource,
        file_gone: !r.from_browser && live.own_resources.is_gone(&key),
        legacy_defaults: probity_resources::StrictDefault::lacked_by(r).is_some(),
        sees_credentials: scope.sees_credentials(&r.namespace),
    }
}

/// A resource as it was applied. Its credentials are hidden from a reader that may not apply it.
pub(crate) fn document(copied: CopiedResource) -> Document {
    let CopiedResource { resource: r, file_gone, legacy_defaults, sees_credentials } = copied;
    let mut applied: Value = serde_json::from_str(&r.document_json).unwrap_or_default();
    let mut credentials_hidden = false;
    if !sees_credentials && let Some(kind) = r.resource_kind() {
        let whole = applied.clone();
        hidden_fields::hide(kind, "", &mut applied);
        let paths = ["/spec", "/metadata/annotations", "/metadata/displayName"];
        credentials_hidden = paths.iter().any(|path| applied.pointer(path) != whole.pointer(path));
    }
    let mut take = |path: &str| applied.pointer_mut(path).map(Value::take);
    Document {
        api_version: r.resource_kind().map_or(API_VERSION, ResourceKind::api_version).to_owned(),
        kind: r.kind,
        metadata: wire::Metadata {
            namespace: r.namespace,
            name: r.name,
            labels: Some(r.labels),
            generation: Some(r.generation),
            created_at: Some(timestamp(r.created_at_us)),
            updated_at: Some(timestamp(r.updated_at_us)),
            created_by: text(&r.created_by),
            from_browser: r.from_browser,
            file_gone,
            legacy_defaults,
            credentials_hidden,
            annotations: take("/metadata/annotations"),
            display_name: take("/metadata/displayName"),
        },
        spec: take("/spec"),
    }
}

/// The object for a prober. `checks` is the number of checks that it runs.
pub(crate) fn prober(live: &Live<'_>, p: &ProberRecord, checks: usize) -> Object<wire::Prober> {
    let heard = live.fleet.get(&p.name);
    let capabilities = p.capabilities.iter().map(|c| wire::Capability {
        name: c.name.clone(),
        available: c.available,
        detail: text(&c.detail),
        undo: (c.undo != 0).then(|| undo(c.undo())),
    });
    let proxies = p.proxies.iter().cloned();
    let proxies =
        proxies.map(|ProxyInfo { name, listen, upstream }| wire::Proxy { name, listen, upstream });
    let mut prober = named("Prober", "", &p.name);
    prober.metadata.labels = Some(p.labels.clone());
    prober.with(wire::Prober {
        alive: p.alive,
        since: time(p.since_us),
        sick: p.sick || p.lonely,
        sick_reason: text(&p.sick_reason),
        sick_since: match (p.sick, p.lonely) {
            (true, _) => time(p.sick_since_us),
            (false, true) => time(p.lonely_changed_at_us),
            (false, false) => None,
        },
        zone: p.labels.get("zone").cloned(),
        pool: crate::fleet::zones::names::pool(p),
        version: p.version.clone(),
        checks,
        capabilities: capabilities.collect(),
        proxies: proxies.collect(),
        eligible_at: (p.eligible_at_us > live.now_us).then(|| timestamp(p.eligible_at_us)),
        last_heartbeat_seconds: heard.map(|h| h.at.elapsed().as_secs_f64()),
        spooled_rows: heard.map(|h| h.heartbeat.spooled_rows),
        spooled_bytes: heard.map(|h| h.heartbeat.spooled_bytes),
        dropped_slots: heard.map(|h| h.heartbeat.dropped_slots),
    })
}

pub(crate) fn event(state: &State, e: &EventRecord) -> Object<wire::Event> {
    named("Event", &e.namespace, &e.sequence.to_string()).with(wire::Event {
        sequence: e.sequence,
        at: timestamp(e.at_us),
        kind: e.kind.clone(),
        subject: e.subject.clone(),
        namespace: text(&e.namespace),
        message: alerting::words::event_message(state, e),
    })
}

fn audit(mut a: AuditRecord) -> Object<wire::Audit> {
    if a.action == "create"
        && a.subject.starts_with("Token/")
        && let Some(readable) = with_expiry_as_time(&a.after_json)
    {
        a.after_json = readable;
    }
    let kind = a.subject.split_once('/').and_then(|(kind, _)| ResourceKind::from_name(kind));
    named("Audit", &a.namespace, &a.sequence.to_string()).with(wire::Audit {
        sequence: a.sequence,
        at: timestamp(a.at_us),
        actor: a.actor,
        origin: text(&a.origin),
        credential: text(&a.credential),
        action: a.action,
        subject: a.subject,
        before: changed_fields(kind, &a.before_json),
        after: changed_fields(kind, &a.after_json),
    })
}

/// The record of a new token has its expiry as a log time, because the core formats no dates.
fn with_expiry_as_time(record: &str) -> Option<String> {
    let (token, rest) = record.split_once(") until ")?;
    let (digits, terms) = rest.split_at(rest.find(';').unwrap_or(rest.len()));
    let expiry = time(digits.parse().ok()?)?;
    Some(format!("{token}) until {expiry:.0}{terms}"))
}

/// Parses one side of an audit record, and hides the credentials of a resource of this `kind`.
/// Text that is not JSON stays text.
fn changed_fields(kind: Option<ResourceKind>, json: &str) -> Option<Value> {
    let parsed = serde_json::from_str::<Value>(json).ok();
    let mut fields = parsed.or_else(|| text(json).map(Value::String))?;
    drop_null_fields(&mut fields);
    if let Some(kind) = kind {
        hidden_fields::hide(kind, "", &mut fields);
    }
    Some(fields).filter(|fields| !fields.is_null())
}

fn drop_null_fields(value: &mut Value) {
    if let Value::Object(fields) = value {
        fields.retain(|_, inner| !inner.is_null());
        fields.values_mut().for_each(drop_null_fields);
    } else if let Value::Array(items) = value {
        items.iter_mut().for_each(drop_null_fields);
    }
}

/// Leaves out the token's hash, because clients do not need it.
pub(crate) fn token(t: &TokenRecord) -> Object<wire::Token> {
    // A read token of an earlier release can list a role such as operator, but only reads.
    let given = |role: &String| match role.split_once(':') {
        _ if t.r#use() != TokenUse::Read => role.clone(),
        Some((_, namespace)) => format!("viewer:{namespace}"),
        None => "viewer".to_owned(),
    };
    named("Token", "", &t.id).with(wire::Token {
        r#use: match t.r#use() {
            TokenUse::Unspecified | TokenUse::Enrol => wire::TokenUse::Enrol,
            TokenUse::Read => wire::TokenUse::Read,
            TokenUse::Annotate => wire::TokenUse::Annotate,
            TokenUse::Login => wire::TokenUse::Login,
        },
        holder: t.name.clone(),
        roles: t.grants.iter().map(given).collect(),
        hosts: t.hosts.clone(),
        created_at: timestamp(t.created_at_us),
        created_by: t.created_by.clone(),
        expires_at: time(t.expires_at_us),
        used_at: time(t.used_at_us),
        used_from: text(&t.used_from),
        revoked_at: time(t.revoked_at_us),
        invitation: t.invitation.as_ref().map(|terms| wire::InvitationTerms {
            labels: terms.labels.clone(),
            pool: terms.pool,
            kubernetes_secrets: terms.kubernetes_secrets,
            probers_revoked: terms.probers_revoked,
        }),
    })
}

pub(crate) fn grant(g: &GrantRecord) -> Object<wire::SecretGrant> {
    let name = probity_proto::names::of_grant(&g.secret, &g.server);
    named("Grant", &g.namespace, &name).with(wire::SecretGrant {
        secret: g.secret.clone(),
        server: text(&g.server),
        settings: g.settings.clone(),
        at: timestamp(g.at_us),
        actor: (!g.is_kept).then(|| g.actor.clone()),
    })
}

pub(crate) fn revocation(r: &RevocationRecord) -> Object<wire::Revocation> {
    let (kind, of) = r.subject.split_once('/').unwrap_or(("", &r.subject));
    named("Revocation", "", of).with(wire::Revocation {
        kind: kind.into(),
        at: timestamp(r.at_us),
        actor: r.actor.clone(),
        reason: text(&r.reason),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn audit_record_shows_the_expiry_of_a_token_as_a_time() {
        for terms in ["", "; an invitation for 1"] {
            let record = AuditRecord {
                action: "create".to_owned(),
                subject: "Token/t-1".to_owned(),
                after_json: format!("read as anna (viewer) until 1800000000123456{terms}"),
                ..AuditRecord::default()
            };

            let shown = audit(record).status.after;

            let expected = format!("read as anna (viewer) until 2027-01-15T08:00:00Z{terms}");
            assert_eq!(shown, Some(Value::String(expected)));
        }
    }
}
