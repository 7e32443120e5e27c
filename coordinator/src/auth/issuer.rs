//! Checks whether this coordinator would be able to issue certificates if it were the leader.

use std::time::Duration;

use probity_coordinator_node::Warnings;
use probity_proto::v1::{MemberWarning, WarningKind};
use probity_rpc::client::describe;
use probity_rpc::pki::Authority;
use probity_rpc::tls::TlsFiles;

/// A ticket comes this long before the issuing certificate or the root ends.
const TICKET_BEFORE: Duration = Duration::from_secs(30 * 86_400);
/// A coordinator pages this long before its issuing certificate expires. The renewal takes
/// time, because a person with the root key has to sign the new certificate.
const ISSUER_ENDS_SOON: Duration = Duration::from_secs(7 * 86_400);

/// Returns the end of the root. While a root is replaced, the new one counts.
fn root_end_s(files: &TlsFiles) -> Option<i64> {
    files.ends_s("ca.crt").into_iter().max()
}

/// Returns the end of the issuing certificate, unless the root ends with it.
/// Signing cannot help then.
fn issuer_end_s(files: &TlsFiles) -> Option<i64> {
    let end_s = files.ends_s("issuer.crt").into_iter().min();
    end_s.filter(|end_s| root_end_s(files).is_none_or(|root_s| *end_s < root_s))
}

/// Warns of the certificates that only a person can renew.
pub(crate) fn warn_of_ends(files: Option<&TlsFiles>, warnings: &Warnings) {
    let Some(files) = files else { return };
    let now_s = jiff::Timestamp::now().as_second();
    let is_within = |end_s: i64, time: Duration| end_s < now_s + time.as_secs() as i64;
    for (kind, end_s) in
        [(WarningKind::RootEnds, root_end_s(files)), (WarningKind::IssuerEnds, issuer_end_s(files))]
    {
        let soon = end_s.filter(|end_s| is_within(*end_s, TICKET_BEFORE));
        let warning = soon.map(|end_s| MemberWarning {
            kind: kind.into(),
            detail: files.dir.display().to_string(),
            urgent: is_within(end_s, ISSUER_ENDS_SOON),
            ends_at_us: end_s * 1_000_000,
            credentials: Vec::new(),
        });
        warnings.put(kind, "", warning);
    }
}

/// Returns a warning if this coordinator could not issue certificates as the leader, or if its
/// issuing certificate expires soon. The warning helps the operator to fix the problem.
///
/// Returns an empty string if nothing is wrong. A cluster without TLS never gets a warning, nor
/// does a cluster with an external certificate authority.
pub(crate) fn cannot_issue(files: Option<&TlsFiles>, name: &str) -> String {
    let Some(files) = files else { return String::new() };
    let dir = files.dir.display();
    let has_request = files.path("issuer.csr").exists();
    let request = if has_request { "issuer.csr" } else { "issuer.crt" };
    let sign = format!(
        "`probity ca sign --name {name} --csr {dir}/{request} --out {dir}/issuer.crt`, on the \
         host with the root key"
    );
    let read = |file: &str| std::fs::read_to_string(files.path(file));
    let (certificate, key) = match (read("issuer.crt"), read("issuer.key")) {
        (Ok(certificate), Ok(key)) => (certificate, key),
        (Ok(_), Err(e)) => {
            return format!(
                "cannot issue certificates while it leads: cannot read {dir}/issuer.key, which \
                 belongs to issuer.crt: {e}"
            );
        }
        (Err(_), Err(_)) if !has_request => return String::new(),
        (Err(_), _) => {
            return format!(
                "cannot issue certificates while it leads: its request is not signed ({sign})"
            );
        }
    };
    match Authority::load(&certificate, &key) {
        Err(e) => format!("cannot issue certificates while it leads: {}", describe(&e)),
        Ok(authority)
            if issuer_end_s(files).is_some()
                && authority.not_after_s()
                    < jiff::Timestamp::now().as_second() + ISSUER_ENDS_SOON.as_secs() as i64 =>
        {
            format!(
                "can issue certificates until {} only: it needs another issuer.crt ({sign})",
                probity_rpc::tls::format_time(authority.not_after_s())
            )
        }
        Ok(_) => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use probity_rpc::pki::{Checked, LIFETIME_MAX};

    use super::*;

    #[test]
    fn coordinator_that_cannot_issue_says_why_and_how_to_fix_it() {
        let dir = tempfile::tempdir().expect("a directory");
        let files = TlsFiles::new(dir.path());
        let said = || cannot_issue(Some(&files), "c4");
        assert_eq!(
            (said(), cannot_issue(None, "c4")),
            (String::new(), String::new()),
            "without issuing files there is no problem to report"
        );
        let put = |name: &str, text: &str| std::fs::write(files.path(name), text).expect("a file");
        let (root_pem, root_key) = Authority::root(LIFETIME_MAX).expect("a root");
        let root = Authority::load(&root_pem, &root_key).expect("the root");
        let request = probity_rpc::pki::request("c4").expect("a request");
        let signed = |lifetime| {
            root.intermediate(
                Checked::read(&request.csr_pem).expect("a request"),
                "c4",
                &[],
                lifetime,
            )
            .expect("signed")
            .chain_pem
        };
        put("issuer.csr", &request.csr_pem);
        put("issuer.key", &request.key_pem);
        assert!(
            said().contains("its request is not signed (`probity ca sign --name c4 --csr "),
            "{}",
            said()
        );
        put("issuer.crt", &signed(LIFETIME_MAX));
        assert_eq!(said(), "");
        put("issuer.crt", &signed(ISSUER_ENDS_SOON / 2));
        assert!(
            said().starts_with("can issue certificates until ")
                && said().contains("probity ca sign"),
            "{}",
            said()
        );
        std::fs::remove_file(files.path("issuer.key")).expect("gone");
        assert!(said().contains("issuer.key, which belongs to issuer.crt"), "{}", said());
    }
}
