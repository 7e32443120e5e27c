//! Where `join` keeps a host's files: in the package's directories, or all in one.

use std::path::{Path, PathBuf};

use nix::unistd::geteuid;
use probity_rpc::access::Role;
use probity_rpc::enrol::JoinToken;
use probity_rpc::tls::TlsFiles;
use probity_server::private_dir;

use super::service::{self, ServiceUser};
use crate::Fail;

/// The file beside a certificate with the id of the token that `join` has used for it.
pub(super) const TOKEN_ID: &str = "token-id";

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Home {
    Package,
    Directory(PathBuf),
}

impl Home {
    pub(super) fn choose(data_dir: Option<&Path>) -> Result<Home, Fail> {
        if data_dir.is_none() && service::is_installed() {
            if geteuid().is_root() {
                return Ok(Home::Package);
            }
            // A second try with sudo would find the invitation used up.
            return Err(Fail::misuse(
                "run this with sudo to set up the service, or with --data-dir DIR to run it here",
            ));
        }
        let dir = data_dir.unwrap_or(Path::new("probity-joined"));
        let created = [dir, &dir.join("secrets")].into_iter().try_for_each(private_dir::create);
        let whole = created.and_then(|()| dir.canonicalize());
        whole.map(Home::Directory).map_err(|e| {
            Fail::no(format!("cannot create {}: {e}; choose another --data-dir", dir.display()))
        })
    }

    fn of_package_or_own(&self, of_package: &str, own: &str) -> PathBuf {
        match self {
            Home::Package => of_package.into(),
            Home::Directory(dir) => dir.join(own),
        }
    }

    pub(super) fn etc(&self) -> PathBuf {
        self.of_package_or_own("/etc/probity", "")
    }

    pub(super) fn backups(&self) -> PathBuf {
        self.of_package_or_own("/var/backups/probity", "backups")
    }

    pub(super) fn data(&self, role: Role) -> PathBuf {
        self.of_package_or_own("/var/lib/probity", "").join(role.as_str())
    }

    pub(super) fn config(&self, role: Role) -> PathBuf {
        self.etc().join(role.as_str()).with_extension("yaml")
    }

    pub(super) fn tls(&self, role: Role) -> TlsFiles {
        TlsFiles::new(self.etc().join("tls").join(role.as_str()))
    }

    /// Until the result is dropped, new files belong to the user that runs the servers.
    pub(super) fn act_as_server(&self) -> Result<Option<ServiceUser>, Fail> {
        match self {
            Home::Package => ServiceUser::assume().map(Some),
            Home::Directory(_) => Ok(None),
        }
    }

    /// Refuses to overwrite a server that a person has set up, or one of another cluster.
    pub(super) fn check_is_free(&self, role: Role, token: &JoinToken) -> Result<(), Fail> {
        let files = self.tls(role);
        let is_own = files.path(TOKEN_ID).exists()
            && files.root_fingerprint().is_ok_and(|root| root == token.root_fingerprint);
        let paths = [self.config(role), files.path("tls.crt"), self.data(role)];
        let taken: Vec<_> =
            paths.iter().filter(|p| p.exists()).map(|p| p.to_string_lossy()).collect();
        if is_own || taken.is_empty() {
            return Ok(());
        }
        Err(Fail::no(format!(
            "this host has another {} already: move {} away, or choose another --data-dir",
            role.as_str(),
            taken.join(" and ")
        )))
    }
}
