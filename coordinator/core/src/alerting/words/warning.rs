//! The words for a warning of a member. Its alert and `probity status` share them.

use probity_proto::text::shell_word;
use probity_proto::times::{DAY_US, LocalTime};
use probity_proto::v1::{CredentialKind, ExpiringCredential, MemberWarning, WarningKind};

/// Says what is wrong.
pub fn problem(member: &str, warning: &MemberWarning, zone: LocalTime<'_>) -> String {
    let detail = &warning.detail;
    let ends = |what: &str| {
        // Seen from 1970, each time has its date: a ticket may be read days later.
        let end = zone.moment(warning.ends_at_us, 0);
        format!("the {what} certificate of member {member} is valid only until {end}")
    };
    match warning.kind() {
        WarningKind::IssuerEnds => {
            format!("{}, and all servers that it has certified stop then", ends("issuing"))
        }
        WarningKind::RootEnds => format!("{}, and the whole cluster stops then", ends("root")),
        WarningKind::CredentialExpires => {
            Vec::from_iter(warning.credentials.iter().map(|one| expiry(one, zone))).join("; ")
        }
        WarningKind::ProxyWithoutLogin => format!(
            "member {member} has no login, but gets requests with X-Forwarded-For: each client of \
             that proxy is an admin"
        ),
        WarningKind::BackupFails => format!("the last backup of member {member} failed: {detail}"),
        WarningKind::HeartbeatFails => {
            format!("member {member} cannot call a heartbeat URL: {detail}")
        }
        WarningKind::FilesRefused => {
            format!("reload failed; the previous configuration is still active: {detail}")
        }
        WarningKind::ClocksDiffer => {
            format!("the clock of member {member} differs from the others: {detail}")
        }
        WarningKind::DiskSpaceLow => {
            format!("the disk of member {member} is almost full; a full disk stops the member")
        }
        WarningKind::SharedNode => {
            format!("one faulty node can stop alerts or cause false ones: {detail}")
        }
        WarningKind::OperatorDown => {
            "the operator is not ready, so changes in Kubernetes are not applied".to_owned()
        }
        WarningKind::AllowFileInvalid => format!("new uses of a secret are blocked: {detail}"),
        WarningKind::StateLost => "all coordinators have lost their volumes: history, budgets, \
             silences, revocations, and resources that are not objects of Kubernetes are gone"
            .to_owned(),
        WarningKind::StoreDeleted => {
            let loss = if warning.urgent { ", and most members have no files left" } else { "" };
            format!(
                "{detail} was deleted or replaced while member {member} runs; its next start \
                 loses its data{loss}"
            )
        }
        WarningKind::Unknown => format!("member {member} warns: {detail}"),
    }
}

/// Says what to do.
pub fn advice(member: &str, warning: &MemberWarning) -> String {
    let dir = &warning.detail;
    match warning.kind() {
        WarningKind::IssuerEnds => format!(
            "where the root key is, run `probity ca sign --dir DIR --name {member} --csr \
             issuer.crt --out new.crt` on a copy of {dir}/issuer.crt, and replace that file with \
             new.crt"
        ),
        WarningKind::RootEnds => "a root cannot be extended: follow \"Replace the root\" in \
             docs/how-to/certificates.md, which also gives each prober and user a new certificate"
            .to_owned(),
        WarningKind::CredentialExpires => {
            Vec::from_iter(warning.credentials.iter().map(renewal)).join("; ")
        }
        WarningKind::ProxyWithoutLogin => {
            "restart `probity up` with `--external-url https://HOST`, or set tls in \
             coordinator.yaml"
                .to_owned()
        }
        WarningKind::BackupFails => {
            "make that directory writable, or free space in it; the member \
             tries again within 5 minutes"
                .to_owned()
        }
        WarningKind::HeartbeatFails => {
            "correct the URL in that secret, or let this member reach its host".to_owned()
        }
        WarningKind::FilesRefused => {
            "correct the files, and `up` applies them; its log lists all problems".to_owned()
        }
        WarningKind::ClocksDiffer => "run NTP on the host of each member".to_owned(),
        WarningKind::DiskSpaceLow => {
            format!("free space on the file system of {dir}, or enlarge it")
        }
        WarningKind::SharedNode => {
            "follow \"Spread the pods\" in docs/start/kubernetes.md".to_owned()
        }
        WarningKind::OperatorDown => format!("see `{}`, and the log of its pod", warning.detail),
        WarningKind::AllowFileInvalid => "correct that file".to_owned(),
        WarningKind::StateLost => {
            format!("restore a backup, or accept the loss with `{}`", warning.detail)
        }
        WarningKind::StoreDeleted => {
            "run `probity cluster backup FILE` before you stop it; then follow \"The files of \
             a running member are deleted\" in docs/how-to/recovery.md"
                .to_owned()
        }
        WarningKind::Unknown => "see the log of that member".to_owned(),
    }
}

fn expiry(credential: &ExpiringCredential, zone: LocalTime<'_>) -> String {
    let ExpiringCredential { id, holder, .. } = credential;
    let kind = match credential.kind() {
        CredentialKind::Certificate => "certificate",
        CredentialKind::Login => "login token",
        CredentialKind::Read => "read token",
        CredentialKind::Annotate => "annotation token",
        CredentialKind::Pool => "pool invitation",
    };
    let end = zone.moment(credential.ends_at_us, 0);
    format!("the {kind} {id} of {holder} is in use, and its validity ends at {end}")
}

/// The commands that replace a credential with an equivalent one.
fn renewal(credential: &ExpiringCredential) -> String {
    let ExpiringCredential { id, holder, grants, .. } = credential;
    let roles = shell_word(&grants.join(","));
    let create = match credential.kind() {
        CredentialKind::Certificate => {
            return format!(
                "renew the certificate of {holder} with `probity --tls-dir DIR status`, as the \
                 owner of its files (after its expiry: `probity ca token`, `probity ca enrol`)"
            );
        }
        CredentialKind::Login | CredentialKind::Read | CredentialKind::Annotate => {
            format!("token create {} --role {roles}", shell_word(holder))
        }
        CredentialKind::Pool => invite_command(credential),
    };
    let days = credential.ends_at_us.saturating_sub(credential.starts_at_us) / DAY_US;
    format!(
        "run `probity {create} --valid {days}d`, switch to the new token, and run `probity \
         token revoke {}`",
        shell_word(id)
    )
}

fn invite_command(pool: &ExpiringCredential) -> String {
    let mut terms = pool.invitation.clone().unwrap_or_default();
    terms.labels.remove(probity_proto::zone::LABEL);
    let mut words = vec![format!("invite --zone {} --pool {}", pool.holder, terms.pool)];
    for (key, value) in &terms.labels {
        words.push(format!("--label {}", shell_word(&format!("{key}={value}"))));
    }
    if terms.kubernetes_secrets {
        words.push("--kubernetes-secrets".to_owned());
    }
    words.join(" ")
}
