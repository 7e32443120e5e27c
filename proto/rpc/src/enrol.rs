//! Gets a certificate for a host with a join token, and renews it before it expires.
//!
//! Private keys are created on the host and never leave it. New files are written beside the old
//! ones and then renamed, so a reader sees either the old or the new file. A reader that gets the
//! key of one pair and the certificate of the other notices the mismatch and reads again.

use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use data_encoding::HEXLOWER;
use tonic::Code;

use crate::access::{Grant, Role};
use crate::client::{AddressError, cause, channel_with};
use crate::connect::Trust;
use crate::pki::{self, PkiError};
use crate::refusal::Refusal;
use crate::status::has_cause;
use crate::tls::{Certified, TlsError, TlsFiles};
use crate::v1::access_client::AccessClient;
use crate::v1::{EnrolReply, EnrolRequest, RenewRequest};

/// The prefix of a join token.
const PREFIX: &str = "probity-join-";
/// Marks the token of a Kubernetes service account in a request to enrol.
pub const SERVICE_ACCOUNT_PREFIX: &str = "kubernetes:";
/// The prefix of a token that gives read access.
pub const READ_PREFIX: &str = "probity-read-";
/// The prefix of an access token that lets its holder add annotations, such as a note about a
/// deploy.
pub const ANNOTATE_PREFIX: &str = "probity-annotate-";
/// The prefix of a token that gives all rights of its roles.
pub const LOGIN_PREFIX: &str = "probity-login-";
/// How many times a host tries to send one request for a certificate. The host asks the
/// coordinators in turn. There are enough attempts to wait out a leader election.
const ATTEMPTS_MAX: usize = 10;
/// The time limit of one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause between two attempts.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(500);

/// The token with which a new host joins a cluster. An operator copies it to the host. The token
/// contains a secret that the host presents to the cluster. It also contains a fingerprint, so that
/// the host can verify the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinToken {
    /// `ID.SECRET`, which the host sends to the cluster.
    pub token: String,
    /// SHA-256 of the root certificate, in hexadecimal.
    pub root_fingerprint: String,
}

impl JoinToken {
    /// Parses the text of [`JoinToken::describe`]. The error never contains the secret.
    pub fn parse(text: &str) -> Result<JoinToken, String> {
        let invalid = || {
            format!(
                "not a join token: expected {PREFIX}ID.SECRET.FINGERPRINT, as `probity invite` \
                 or `probity ca token` prints it"
            )
        };
        let rest = text.trim().strip_prefix(PREFIX).ok_or_else(invalid)?;
        let mut parts = rest.split('.');
        let (Some(id), Some(secret), Some(root), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(invalid());
        };
        let is_valid = !id.is_empty()
            && !secret.is_empty()
            && root.len() == 64
            && root.bytes().all(|b| b.is_ascii_hexdigit());
        if !is_valid {
            return Err(invalid());
        }
        Ok(JoinToken {
            token: format!("{id}.{secret}"),
            root_fingerprint: root.to_ascii_lowercase(),
        })
    }

    /// Formats the token as the single string that an operator copies, including the secret.
    pub fn describe(&self) -> String {
        format!("{PREFIX}{}.{}", self.token, self.root_fingerprint)
    }
}

/// A new token id. The id is not secret.
pub fn new_id() -> String {
    format!("t-{}", HEXLOWER.encode(&rand::random::<[u8; 4]>()))
}

/// A new secret of 256 bits, and its hash.
pub fn new_secret() -> (String, Vec<u8>) {
    let secret = URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>());
    let hash = secret_hash(&secret);
    (secret, hash)
}

/// Returns the SHA-256 hash of a token's secret. The cluster stores only this hash. A slow password
/// hash is not needed, because the secret is random and too long to guess.
pub fn secret_hash(secret: &str) -> Vec<u8> {
    ring::digest::digest(&ring::digest::SHA256, secret.as_bytes()).as_ref().to_vec()
}

/// Why a host cannot enrol or renew.
#[derive(Debug, thiserror::Error)]
pub enum EnrolError {
    /// A file cannot be written.
    #[error("cannot write {path}")]
    Write {
        /// The path.
        path: String,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// The key or the certificate request could not be created.
    #[error(transparent)]
    Pki(#[from] PkiError),
    /// The current TLS files cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// A coordinator's address cannot be used.
    #[error(transparent)]
    Address(#[from] AddressError),
    /// The coordinators rejected the request.
    #[error("{0}")]
    Refused(String),
    /// No coordinator answered.
    #[error("no coordinator responds: {0}")]
    Unreachable(String),
    /// The renewed certificate has a different name than the current certificate.
    #[error("the coordinator sent a certificate for another name: {0}")]
    Other(String),
}

/// Exchanges a join token for a certificate at one of `addresses`, and writes ca.crt, tls.crt and
/// tls.key. The host proposes `name`, which counts only for an invitation.
pub async fn enrol(
    addresses: &[String],
    token: &JoinToken,
    name: &str,
    files: &TlsFiles,
) -> Result<EnrolReply, EnrolError> {
    let request = pki::request("enrols")?;
    // Write the key before the token is used. If writing failed after the reply, the single-use
    // token would be wasted.
    write(&files.path("tls.key.new"), &request.key_pem, 0o600)?;
    let access_request = AccessRequest::Enrol(EnrolRequest {
        token: token.token.clone(),
        csr_pem: request.csr_pem,
        name: name.to_owned(),
    });
    let reply = request_certificate(
        addresses,
        &Trust::Pinned(token.root_fingerprint.clone()),
        &access_request,
    )
    .await?;
    install(files, &reply)?;
    let is_coordinator = reply.grants.iter().any(|g| g == Role::Coordinator.as_str());
    // A coordinator that enrols again keeps the key of its issuing certificate.
    if is_coordinator && !["issuer.key", "issuer.crt"].iter().all(|name| files.path(name).exists())
    {
        // A coordinator can issue certificates once the operator with the root key has signed this
        // request with `probity ca sign`.
        let issuer = pki::request(&reply.name)?;
        write(&files.path("issuer.key"), &issuer.key_pem, 0o600)?;
        write(&files.path("issuer.csr"), &issuer.csr_pem, 0o644)?;
    }
    Ok(reply)
}

enum AccessRequest {
    Enrol(EnrolRequest),
    Renew(RenewRequest),
}

/// Requests a certificate from the coordinators at `addresses`, trying them in turn until one
/// answers. If a coordinator redirects to the leader, the leader is tried next.
async fn request_certificate(
    addresses: &[String],
    trust: &Trust,
    request: &AccessRequest,
) -> Result<EnrolReply, EnrolError> {
    let mut last = String::new();
    let mut queue: Vec<String> = addresses.to_vec();
    for _ in 0..ATTEMPTS_MAX {
        let Some(address) = queue.first().cloned() else { break };
        queue.rotate_left(1);
        let mut client = AccessClient::new(channel_with(&address, trust.clone())?);
        let call = async {
            match request {
                AccessRequest::Enrol(message) => client.enrol(message.clone()).await,
                AccessRequest::Renew(message) => client.renew(message.clone()).await,
            }
        };
        match tokio::time::timeout(ATTEMPT_TIMEOUT, call).await {
            Ok(Ok(reply)) => return Ok(reply.into_inner()),
            Ok(Err(status)) => match Refusal::of(&status) {
                Some(Refusal::NotLeader(Some(leader))) => {
                    let leader = crate::tunnel::to_member(&address, &leader);
                    queue.retain(|a| *a != leader);
                    queue.insert(0, leader);
                }
                // A status with a cause comes from this host, such as a connection's time-out.
                None if status.code() != Code::Unavailable && !has_cause(&status) => {
                    return Err(EnrolError::Refused(status.message().to_owned()));
                }
                Some(_) => {
                    last = format!("{address}: {}", status.message());
                    tokio::time::sleep(ATTEMPT_PAUSE).await;
                }
                None => {
                    last = cause(&status);
                    if !last.starts_with(&address) {
                        last = format!("{address}: {last}");
                    }
                    tokio::time::sleep(ATTEMPT_PAUSE).await;
                }
            },
            Err(_) => {
                last = format!("{address}: no response within {} s", ATTEMPT_TIMEOUT.as_secs())
            }
        }
    }
    Err(EnrolError::Unreachable(last))
}

fn install(files: &TlsFiles, reply: &EnrolReply) -> Result<(), EnrolError> {
    write(&files.path("ca.crt"), &reply.ca_pem, 0o644)?;
    write(&files.path("tls.crt.new"), &reply.certificate_pem, 0o644)?;
    replace_file(files, "tls.key")?;
    replace_file(files, "tls.crt")
}

/// Renames the file `{name}.new` to `{name}` in the TLS directory, which replaces the old file.
/// Then syncs the directory to disk.
fn replace_file(files: &TlsFiles, name: &str) -> Result<(), EnrolError> {
    let (from, to) = (files.path(&format!("{name}.new")), files.path(name));
    let done =
        std::fs::rename(&from, &to).and_then(|()| std::fs::File::open(&files.dir)?.sync_all());
    done.map_err(|source| EnrolError::Write { path: to.display().to_string(), source })
}

/// Whether [`complete_renewal`] has files to rename or delete.
pub fn has_unfinished_renewal(files: &TlsFiles) -> bool {
    files.path("tls.crt.new").exists()
}

/// Completes a certificate renewal that a crash interrupted. Returns whether a renewal was
/// completed.
///
/// A renewal writes `tls.key.new` and `tls.crt.new`, and then renames them over the old files. A
/// crash can leave one or both renames undone. So the process that renews the TLS files must call
/// this function before it uses them.
pub fn complete_renewal(files: &TlsFiles) -> Result<bool, EnrolError> {
    if !has_unfinished_renewal(files) {
        return Ok(false);
    }
    let renewed = files.after_renewal();
    if renewed.key != files.key {
        replace_file(files, "tls.key")?;
    } else if renewed.certificate == files.certificate {
        // The certificate fits neither key, so it is useless.
        let path = files.path("tls.crt.new");
        std::fs::remove_file(&path)
            .map_err(|source| EnrolError::Write { path: path.display().to_string(), source })?;
        return Ok(false);
    }
    replace_file(files, "tls.crt")?;
    Ok(true)
}

/// Writes a file atomically. The file is created with the permissions `mode`, so it never has wider
/// ones.
pub fn write(path: &Path, text: &str, mode: u32) -> Result<(), EnrolError> {
    let failed =
        |source: std::io::Error| EnrolError::Write { path: path.display().to_string(), source };
    if let Some(dir) = path.parent() {
        std::fs::create_dir_all(dir).map_err(failed)?;
    }
    let temporary = path.with_extension(format!(
        "{}.tmp",
        path.extension().and_then(|e| e.to_str()).unwrap_or("file")
    ));
    let _ = std::fs::remove_file(&temporary);
    let mut file = std::fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(mode)
        .open(&temporary)
        .map_err(failed)?;
    file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).map_err(failed)?;
    std::fs::rename(&temporary, path).map_err(failed)
}

/// Renews the certificate, using the current one to authenticate.
pub async fn renew(addresses: &[String], files: &TlsFiles) -> Result<Certified, EnrolError> {
    let own = files.own()?;
    let request = pki::request(&own.name)?;
    // This needs a new connection, because existing ones are bound to the old certificate.
    let reply = request_certificate(
        addresses,
        &Trust::Files(files.clone()),
        &AccessRequest::Renew(RenewRequest { csr_pem: request.csr_pem }),
    )
    .await?;
    if reply.name != own.name {
        return Err(EnrolError::Other(reply.name));
    }
    write(&files.path("tls.key.new"), &request.key_pem, 0o600)?;
    // Keep the current `ca.crt`: a renewal must not change which authority this host trusts.
    let reply = EnrolReply {
        ca_pem: std::fs::read_to_string(files.path("ca.crt")).unwrap_or(reply.ca_pem),
        ..reply
    };
    install(files, &reply)?;
    Ok(files.own()?)
}

/// Describes the issued certificate in one line for an operator: its name, its roles and when it
/// expires.
pub fn described(reply: &EnrolReply) -> String {
    let grants: Vec<String> =
        reply.grants.iter().filter_map(|g| Grant::parse(g).ok()).map(|g| g.to_string()).collect();
    format!(
        "{} ({}), valid until {}",
        reply.name,
        grants.join(", "),
        crate::tls::format_time(reply.not_after_us / 1_000_000)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn join_token_is_one_word() {
        let root_fingerprint = "ab".repeat(32);
        let token = JoinToken { token: "t-12345678.c2VjcmV0".to_owned(), root_fingerprint };
        assert_eq!(JoinToken::parse(&format!("  {}\n", token.describe())), Ok(token));
        for bad in [
            "",
            "secret-secret",
            "probity-join-t-1.secret-secret",
            "probity-join-t-1.secret-secret.abc",
            "probity-join-..",
            "probity-join-a.b.c.d",
        ] {
            let error = JoinToken::parse(bad).expect_err(bad);
            assert!(!error.contains("secret-secret"), "{error}");
        }
    }

    #[test]
    fn secrets_differ_and_have_a_stable_hash() {
        let ((a, hash_a), (b, _)) = (new_secret(), new_secret());
        assert_ne!(a, b);
        assert_eq!(hash_a, secret_hash(&a));
        assert_eq!(hash_a.len(), 32);
    }

    /// A renewal renames the new key into place, and then the new certificate. This test simulates
    /// a crash at each step. It also covers a new certificate whose key is missing.
    #[test]
    fn interrupted_renewal_is_completed() {
        use crate::pki::{Authority, Checked, LIFETIME, Subject, new_serial};
        crate::crypto::install();
        let (root_pem, root_key) = Authority::root(LIFETIME).expect("a root");
        let root = Authority::load(&root_pem, &root_key).expect("the root");
        let pair = || {
            let keys = pki::request("e1").expect("a key");
            let subject = Subject {
                name: "e1".to_owned(),
                grants: Vec::new(),
                hosts: Vec::new(),
                lifetime: LIFETIME,
                after_s: 0,
                valid_from_s: i64::MAX,
                invitation: None,
                revocation_id: 0,
            };
            let issued = root
                .issue(Checked::read(&keys.csr_pem).expect("a request"), &subject, &new_serial())
                .expect("issued");
            (issued.chain_pem, keys.key_pem)
        };
        let ((old_crt, old_key), (new_crt, new_key)) = (pair(), pair());
        for (key, key_new, crt_new, mended, now) in [
            (&old_key, None, None, false, &old_crt),
            (&old_key, Some(&new_key), None, false, &old_crt),
            (&old_key, Some(&new_key), Some(&new_crt), true, &new_crt),
            (&new_key, None, Some(&new_crt), true, &new_crt),
            (&old_key, None, Some(&new_crt), false, &old_crt),
        ] {
            let dir = tempfile::tempdir().expect("a directory");
            let files = TlsFiles::new(dir.path());
            let put =
                |name: &str, text: &str| std::fs::write(files.path(name), text).expect("a file");
            put("ca.crt", &root_pem);
            put("tls.crt", &old_crt);
            put("tls.key", key);
            for (name, text) in [("tls.key.new", key_new), ("tls.crt.new", crt_new)] {
                text.into_iter().for_each(|text| put(name, text));
            }
            assert_eq!(complete_renewal(&files).expect("mended"), mended);
            assert!(files.client().is_ok() && !files.path("tls.crt.new").exists());
            assert_eq!(&std::fs::read_to_string(files.path("tls.crt")).expect("the file"), now);
        }
    }

    #[test]
    fn files_are_replaced_atomically() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("deep/tls.key");
        write(&path, "one", 0o600).expect("written");
        write(&path, "two", 0o600).expect("written again");
        assert_eq!(std::fs::read_to_string(&path).expect("the file"), "two");
        assert_eq!(std::fs::metadata(&path).expect("the file").permissions().mode() & 0o777, 0o600);
        assert_eq!(
            std::fs::read_dir(dir.path().join("deep")).expect("the file").count(),
            1,
            "no temporary file is left"
        );
    }
}
