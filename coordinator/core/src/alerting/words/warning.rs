//! The words for a warning of a member. Its alert and `probity status` share them.

use probity_proto::times::LocalTime;
use probity_proto::v1::{MemberWarning, WarningKind};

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
        WarningKind::BackupFails => format!("the last backup of member {member} failed: {detail}"),
        WarningKind::HeartbeatFails => {
            format!("member {member} cannot call a heartbeat URL: {detail}")
        }
        WarningKind::FilesRefused => {
            format!("`up` has refused its files, so the stored resources run: {detail}")
        }
        WarningKind::ClocksDiffer => {
            format!("the clock of member {member} differs from the others: {detail}")
        }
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
        WarningKind::RootEnds => "a root cannot be extended: create a new one with `probity ca \
             init`, and follow \"Replace the root\" in docs/how-to/certificates.md"
            .to_owned(),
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
