//! Access control: roles, grants, and one table with the rule of each gRPC method.
//!
//! Architecture invariant: a method without a row in [`RULES`] is refused for all callers. A test
//! compares the table with the schema, and fails if a row is missing. The table is looked up by the
//! method's name, without reading the message. So if a message names namespaces (scope
//! [`Scope::Namespace`]), the handler also calls [`Caller::may`] for each namespace.

use std::fmt;

use probity_proto::names::Name;

/// What the holder of a credential is allowed to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Member of the Raft group.
    Coordinator,
    /// Can report the outcomes of its own checks. Cannot report in the name of another prober.
    Prober,
    /// Reads only.
    Viewer,
    /// Can read everything that a viewer can, and can also change resources.
    Operator,
    /// Can read everything that a viewer can. Can also run game days and add annotations.
    Chaos,
    /// Only adds annotations. For CI.
    Annotator,
    /// Has the rights of all roles except `Coordinator` and `Prober`. An admin of all namespaces
    /// can also manage the cluster's members and certificates.
    Admin,
}

/// Every role, in the order of their declaration.
pub const ROLES: [Role; 7] = [
    Role::Coordinator,
    Role::Prober,
    Role::Viewer,
    Role::Operator,
    Role::Chaos,
    Role::Annotator,
    Role::Admin,
];

impl Role {
    /// The name of the role.
    pub fn as_str(self) -> &'static str {
        match self {
            Role::Coordinator => "coordinator",
            Role::Prober => "prober",
            Role::Viewer => "viewer",
            Role::Operator => "operator",
            Role::Chaos => "chaos",
            Role::Annotator => "annotator",
            Role::Admin => "admin",
        }
    }

    /// Returns the role with this name.
    pub fn parse(word: &str) -> Option<Role> {
        ROLES.into_iter().find(|r| r.as_str() == word)
    }

    /// Whether the role is for a component of Probity (coordinator or prober), not for a person.
    pub fn is_part(self) -> bool {
        matches!(self, Role::Coordinator | Role::Prober)
    }
}

/// A role, everywhere or in one namespace. Written `operator` or `operator:shop`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Grant {
    /// The role.
    pub role: Role,
    /// The namespace. `None`: all namespaces, and everything that belongs to no namespace.
    pub namespace: Option<Name>,
}

/// The prefix that marks a role in a certificate, as in `probity:admin`. A certificate lists its
/// roles as URIs or in organisational unit (OU) fields. Without the prefix, an unrelated OU such as
/// `Database admin` could be mistaken for a role.
pub(crate) const CERTIFICATE_PREFIX: &str = "probity:";

impl Grant {
    /// A grant for all namespaces.
    pub fn everywhere(role: Role) -> Grant {
        Grant { role, namespace: None }
    }

    /// Parses `ROLE` or `ROLE:NAMESPACE`. The error is for people.
    pub fn parse(text: &str) -> Result<Grant, String> {
        let (word, namespace) = match text.split_once(':') {
            Some((word, namespace)) => (word, Some(namespace)),
            None => (text, None),
        };
        let Some(role) = Role::parse(word) else {
            return Err(format!(
                "invalid role {text:?}: expected viewer, operator, chaos, annotator or admin, \
                 alone or with :NAMESPACE"
            ));
        };
        if namespace.is_some() && role.is_part() {
            return Err(format!("{text:?}: the role {word} cannot have a namespace"));
        }
        let namespace = namespace.map(Name::parse).transpose();
        Ok(Grant { role, namespace: namespace.map_err(|m| format!("{text:?}: namespace {m}"))? })
    }

    /// The grant as it is written in a certificate: `probity:operator:shop`.
    pub fn in_certificate(&self) -> String {
        format!("{CERTIFICATE_PREFIX}{self}")
    }

    /// Parses an organisational unit or a URI of a certificate. Returns `None` unless the whole
    /// value is `probity:ROLE` or `probity:ROLE:NAMESPACE`.
    pub fn of_certificate(value: &str) -> Option<Grant> {
        Grant::parse(value.strip_prefix(CERTIFICATE_PREFIX)?).ok()
    }
}

impl fmt::Display for Grant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.namespace {
            Some(namespace) => write!(f, "{}:{namespace}", self.role.as_str()),
            None => f.write_str(self.role.as_str()),
        }
    }
}

/// How a caller proved its identity. Its text, such as `token t-1a2b3c4d`, is for the audit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Credential {
    /// The caller showed nothing. Only enrolment accepts such a caller.
    Absent,
    /// The caller uses plain text on loopback.
    Local,
    /// A client certificate.
    Certificate {
        /// The serial number, hexadecimal.
        serial: String,
        /// The member that saw the certificate, if that member forwarded the request.
        forwarded_by: Option<String>,
    },
    /// A token of this cluster.
    Token {
        /// The token's id, which is not secret.
        id: String,
    },
    /// A token of an OpenID Connect provider.
    OpenId {
        /// The provider's URL.
        issuer: String,
    },
}

impl Credential {
    /// A certificate that the caller showed to this server.
    pub fn certificate(serial: &str) -> Credential {
        Credential::Certificate { serial: serial.to_owned(), forwarded_by: None }
    }
}

impl fmt::Display for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Credential::Absent => Ok(()),
            Credential::Local => f.write_str("local"),
            Credential::Certificate { serial, forwarded_by: None } => {
                write!(f, "certificate {serial}")
            }
            Credential::Certificate { serial, forwarded_by: Some(member) } => {
                write!(f, "certificate {serial} by way of {member}")
            }
            Credential::Token { id } => write!(f, "token {id}"),
            Credential::OpenId { issuer } => write!(f, "openid {issuer}"),
        }
    }
}

/// The sender of a request, after its certificate or token was checked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Caller {
    /// The name of a person, a prober or a member.
    pub name: String,
    /// What the caller is allowed to do.
    pub grants: Vec<Grant>,
    /// How the caller proved its identity.
    pub credential: Credential,
    /// The address of the caller.
    pub origin: String,
}

impl Caller {
    /// Creates a caller that has every role. A server without a login uses it for its own user, and
    /// for the holder of its admin key.
    pub fn local(origin: String) -> Caller {
        Caller {
            name: "local".to_owned(),
            grants: ROLES.into_iter().map(Grant::everywhere).collect(),
            credential: Credential::Local,
            origin,
        }
    }

    /// Whether the caller has one of `roles` in `namespace`.
    pub fn may(&self, roles: &[Role], namespace: &str) -> bool {
        self.grants.iter().any(|g| {
            roles.contains(&g.role) && g.namespace.as_ref().is_none_or(|n| n.as_str() == namespace)
        })
    }

    /// Whether the caller has one of `roles` in all namespaces.
    pub fn may_everywhere(&self, roles: &[Role]) -> bool {
        self.grants.iter().any(|g| roles.contains(&g.role) && g.namespace.is_none())
    }

    /// The namespaces in which the caller has one of `roles`. `None`: all.
    pub fn namespaces(&self, roles: &[Role]) -> Option<std::collections::BTreeSet<String>> {
        if self.may_everywhere(roles) {
            return None;
        }
        Some(
            self.grants
                .iter()
                .filter(|g| roles.contains(&g.role))
                .filter_map(|g| g.namespace.clone().map(String::from))
                .collect(),
        )
    }

    /// The name and grants of the caller, for a message: `anna (operator:shop, viewer)`.
    pub fn described(&self) -> String {
        let grants: Vec<String> = self.grants.iter().map(ToString::to_string).collect();
        format!(
            "{} ({})",
            self.name,
            if grants.is_empty() { "no role".to_owned() } else { grants.join(", ") }
        )
    }

    /// Checks that the caller has one of the roles in `rule`. If not, returns an error message for
    /// the user.
    ///
    /// This function does not see the request. If the request concerns specific namespaces, its
    /// handler must also check the caller's role in each of them.
    pub fn admitted(&self, rule: &Rule) -> Result<(), String> {
        let held = match rule.scope {
            Scope::Open => return Ok(()),
            Scope::Cluster => self.may_everywhere(rule.roles),
            Scope::Namespace | Scope::Any => {
                self.grants.iter().any(|g| rule.roles.contains(&g.role))
            }
        };
        if held { Ok(()) } else { Err(self.refusal(rule, None)) }
    }

    /// Checks that the caller has one of the rule's roles in `namespace`. If not, returns an error
    /// message for the user.
    pub fn admitted_in(&self, rule: &Rule, namespace: &str) -> Result<(), String> {
        if self.may(rule.roles, namespace) {
            Ok(())
        } else {
            Err(self.refusal(rule, Some(namespace)))
        }
    }

    fn refusal(&self, rule: &Rule, namespace: Option<&str>) -> String {
        let words: Vec<&str> = rule.roles.iter().map(|r| r.as_str()).collect();
        let place = match (namespace, rule.scope) {
            (Some(namespace), _) => format!(" in namespace {namespace:?}"),
            (None, Scope::Cluster) if rule.roles.iter().all(|r| !r.is_part()) => {
                " of the whole cluster".to_owned()
            }
            _ => String::new(),
        };
        let has_certificate = matches!(self.credential, Credential::Certificate { .. });
        let hint = match rule.roles.first() {
            Some(role) if self.grants.is_empty() && has_certificate => {
                let namespace = namespace.and_then(|n| Name::parse(n).ok());
                let unit = Grant { role: *role, namespace }.in_certificate();
                format!(" (a certificate gives a role by an organisational unit such as {unit:?})")
            }
            _ => String::new(),
        };
        let needs = words.join(" or ");
        format!("{} may not do this: it needs {needs}{place}{hint}", self.described())
    }
}

/// The namespaces in which a caller must have a role in order to call a gRPC method.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// No role is necessary: the request contains its own proof, such as a token.
    Open,
    /// In all namespaces: the method concerns the whole cluster.
    Cluster,
    /// The caller needs the role in every namespace that the request concerns. The gRPC method must
    /// check this itself.
    Namespace,
    /// The caller needs the role in at least one namespace, no matter which. Used for gRPC methods
    /// that affect the whole cluster but can do no harm.
    Any,
}

/// The access rule of one gRPC method: which roles may call the method, and in which namespaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rule {
    /// Service and method, as in the path of a request, but without the package: `Operator/Apply`.
    pub method: &'static str,
    /// The caller needs one of these roles.
    pub roles: &'static [Role],
    /// Where the caller needs the role.
    pub scope: Scope,
    /// Whether only the leader can handle the request. Other members forward it, together with the
    /// identity of the caller.
    pub handed_on: bool,
}

/// The roles that can read.
pub const READ: &[Role] = &[Role::Viewer, Role::Operator, Role::Chaos, Role::Admin];
/// The roles that can change resources.
pub const CHANGE: &[Role] = &[Role::Operator, Role::Admin];
/// The roles that can start faults.
pub const START_FAULTS: &[Role] = &[Role::Chaos, Role::Admin];
/// The roles that can end faults. Ending a fault is always safe.
pub const END_FAULTS: &[Role] = &[Role::Operator, Role::Chaos, Role::Admin];
/// The roles that can change credentials and the members of the cluster.
pub const ADMINISTER: &[Role] = &[Role::Admin];
/// The roles that can add annotations, which announce changes such as deploys.
pub const ANNOTATE: &[Role] = &[Role::Annotator, Role::Operator, Role::Chaos, Role::Admin];

const fn rule(method: &'static str, roles: &'static [Role], scope: Scope) -> Rule {
    Rule { method, roles, scope, handed_on: false }
}

const fn write(method: &'static str, roles: &'static [Role], scope: Scope) -> Rule {
    Rule { method, roles, scope, handed_on: true }
}

/// The access rules of all gRPC methods. Every new method needs an entry here.
///
/// `Operator` and `Access` methods that change the state use [`write`], so their requests are
/// forwarded to the leader automatically. There are two exceptions:
///
/// - `InitCluster` forms the first Raft group, so no leader exists yet.
/// - `Halt` stops all faults. The receiving coordinator acts on it first, and then forwards it
///   itself.
pub const RULES: &[Rule] = &[
    rule("Fleet/Session", &[Role::Prober], Scope::Cluster),
    rule("Tunnel/Open", &[Role::Prober], Scope::Cluster),
    rule("Tunnel/TestLink", &[Role::Prober], Scope::Cluster),
    rule("Peer/Deliver", &[Role::Coordinator], Scope::Cluster),
    rule("Peer/Identify", &[Role::Coordinator, Role::Admin], Scope::Cluster),
    rule("Peer/Form", &[Role::Coordinator], Scope::Cluster),
    rule("Peer/Join", &[Role::Coordinator], Scope::Cluster),
    rule("Peer/Announce", &[Role::Coordinator], Scope::Cluster),
    rule("Peer/ForwardReceiverEvent", &[Role::Coordinator], Scope::Cluster),
    rule("Peer/Relay", &[Role::Coordinator], Scope::Cluster),
    rule("Peer/ReportLateSend", &[Role::Coordinator], Scope::Cluster),
    rule("Peer/LastLeader", &[Role::Coordinator], Scope::Cluster),
    rule("Peer/Vouch", &[Role::Prober], Scope::Cluster),
    rule("Peer/ReadSecret", &[Role::Prober], Scope::Cluster),
    rule("Peer/ForwardPushReport", &[Role::Coordinator], Scope::Cluster),
    write("Operator/Apply", CHANGE, Scope::Namespace),
    write("Operator/Delete", CHANGE, Scope::Namespace),
    rule("Operator/Read", READ, Scope::Namespace),
    rule("Operator/Watch", READ, Scope::Namespace),
    rule("Operator/Diagnose", READ, Scope::Namespace),
    write("Operator/DecideGameDay", START_FAULTS, Scope::Namespace),
    write("Operator/ReportObserved", START_FAULTS, Scope::Namespace),
    write("Operator/StartGameDay", START_FAULTS, Scope::Namespace),
    write("Operator/NoteGameDay", END_FAULTS, Scope::Namespace),
    write("Operator/ContinueGameDay", START_FAULTS, Scope::Namespace),
    write("Operator/AbortGameDay", END_FAULTS, Scope::Namespace),
    rule("Operator/Halt", END_FAULTS, Scope::Any),
    write("Operator/LiftHalt", START_FAULTS, Scope::Cluster),
    write("Operator/StartDrill", START_FAULTS, Scope::Namespace),
    write("Operator/AbortDrill", END_FAULTS, Scope::Namespace),
    rule("Operator/InitCluster", ADMINISTER, Scope::Cluster),
    write("Operator/JoinMember", ADMINISTER, Scope::Cluster),
    write("Operator/RemoveMember", ADMINISTER, Scope::Cluster),
    write("Operator/AnnounceStop", ADMINISTER, Scope::Cluster),
    write("Operator/RepairCluster", ADMINISTER, Scope::Cluster),
    write("Operator/TransferLeader", ADMINISTER, Scope::Cluster),
    write("Operator/AcceptTargets", CHANGE, Scope::Namespace),
    write("Operator/RevokeGrant", ADMINISTER, Scope::Namespace),
    write("Operator/TestReceiver", CHANGE, Scope::Namespace),
    write("Operator/SilenceAlerts", CHANGE, Scope::Namespace),
    write("Operator/EndSilence", CHANGE, Scope::Namespace),
    write("Operator/AcknowledgeAlert", CHANGE, Scope::Namespace),
    write("Operator/PublishNews", CHANGE, Scope::Namespace),
    write("Operator/EndMaintenance", CHANGE, Scope::Namespace),
    write("Operator/StartMaintenance", CHANGE, Scope::Namespace),
    write("Operator/PlanMaintenance", CHANGE, Scope::Namespace),
    write("Operator/AddReceiver", CHANGE, Scope::Namespace),
    write("Operator/SaveResource", CHANGE, Scope::Namespace),
    write("Operator/RemoveResource", CHANGE, Scope::Namespace),
    write("Operator/ReviewEdit", CHANGE, Scope::Namespace),
    write("Operator/ProposeProbe", CHANGE, Scope::Namespace),
    write("Operator/TryProbe", CHANGE, Scope::Namespace),
    write("Operator/RunProbe", CHANGE, Scope::Namespace),
    write("Operator/GetRecording", CHANGE, Scope::Namespace),
    write("Operator/RemoveProber", CHANGE, Scope::Cluster),
    write("Operator/Annotate", ANNOTATE, Scope::Namespace),
    rule("Operator/Backup", ADMINISTER, Scope::Cluster),
    write("Operator/Invite", ADMINISTER, Scope::Cluster),
    // Only the leader knows the streams of the probers.
    write("Operator/DescribeZone", &[Role::Prober], Scope::Cluster),
    rule("Operator/DescribeHost", &[Role::Coordinator, Role::Admin], Scope::Cluster),
    rule("Operator/InstallIssuer", ADMINISTER, Scope::Cluster),
    write("Access/Enrol", &[], Scope::Open),
    write("Access/Renew", &ROLES, Scope::Any),
    write("Access/CreateToken", ADMINISTER, Scope::Cluster),
    write("Access/Revoke", ADMINISTER, Scope::Cluster),
    // Only for the last release.
    write("Operator/SaveProbe", CHANGE, Scope::Namespace),
    write("Operator/SaveStatusPage", CHANGE, Scope::Namespace),
    write("Operator/DeleteProbe", CHANGE, Scope::Namespace),
    write("Operator/DeleteStatusPage", CHANGE, Scope::Namespace),
    write("Operator/CancelMaintenance", CHANGE, Scope::Namespace),
    write("Operator/RemoveReceiver", CHANGE, Scope::Namespace),
];

/// Returns the rule for the path of a request, such as `/probity.v1.Operator/Apply`.
pub fn rule_of(path: &str) -> Option<&'static Rule> {
    let method = path.strip_prefix("/probity.v1.")?;
    RULES.iter().find(|r| r.method == method)
}

#[cfg(test)]
mod tests;
