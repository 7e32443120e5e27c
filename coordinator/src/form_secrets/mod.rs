//! Stores the secrets that people type into forms, with the same `.allow` files as `add` writes.
//!
//! A secret never enters the log (rule R11). So only a lone `up` can store one, in a new file of
//! its own `secretsDir`. For any other host, a form says which files to create there.

pub(crate) mod unused;

use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use probity_coordinator_node::Node;
use probity_coordinator_node::tasks::run_blocking;
use probity_proto::secret_uses::Destinations;
use probity_rpc::allow_file::AllowFile;
use tonic::Status;

use crate::config::CoordinatorConfig;

/// The start of the names that [`new_name`] gives.
const PREFIX: &str = "form-";
/// The number of hexadecimal digits that follow.
const DIGITS: usize = 16;

/// A random name for a secret. With a name of the caller's choice, a form could fill in a secret
/// that others refer to.
pub(crate) fn new_name() -> String {
    format!("{PREFIX}{:0DIGITS$x}", rand::random::<u64>())
}

/// Whether [`new_name`] has given this name.
fn is_own_name(name: &str) -> bool {
    let digits = name.strip_prefix(PREFIX).unwrap_or_default();
    digits.len() == DIGITS && digits.chars().all(|digit| digit.is_ascii_hexdigit())
}

/// A secret that is not stored yet. It lacks `Debug`, so that no log can print it.
pub(crate) struct NewSecret {
    pub(crate) name: String,
    value: String,
    allow: String,
}

impl NewSecret {
    /// Only `namespace` may use the secret, and may send it only to `to`.
    pub(crate) fn new(name: String, value: String, namespace: &str, to: &Destinations) -> Self {
        NewSecret { name, value, allow: AllowFile::text(&[namespace.to_owned()], to) }
    }

    /// Says how to create the files on `hosts`. `what` describes the content of the secret.
    pub(crate) fn steps(&self, hosts: &str, what: &str) -> Vec<String> {
        let name = &self.name;
        let (routes, lists): (Vec<_>, Vec<_>) =
            self.allow.lines().partition(|line| line.starts_with('#'));
        let mut steps = vec![
            format!("On {hosts}, create the file {name} in secretsDir, with {what}."),
            format!("Beside it, create {name}.allow with this line: {{{}}}", lists.join(", ")),
        ];
        steps.extend(routes.iter().map(|route| format!("Add this line to it: {route}")));
        steps
    }
}

/// The directory into which forms write.
#[derive(Debug, Clone)]
pub(crate) struct SecretsDir(pub(crate) PathBuf);

impl SecretsDir {
    /// Returns the directory, if this is an `up` without other members.
    pub(crate) async fn of(
        node: &Node,
        config: &CoordinatorConfig,
    ) -> Result<Option<SecretsDir>, Status> {
        let is_alone = node.query(|state, _| state.members.len() == 1).await?;
        Ok(if config.auto_init && is_alone {
            config.secrets_dir.clone().map(SecretsDir)
        } else {
            None
        })
    }

    async fn store(&self, secret: &NewSecret) -> Result<(), Status> {
        let path = self.0.join(&secret.name);
        let texts = [secret.allow.clone(), secret.value.clone()];
        let created = run_blocking(move || create(&path, texts)).await;
        created.map_err(|error| Status::internal(error.to_string()))?.map_err(|error| {
            Status::failed_precondition(format!("cannot write into secretsDir: {error}"))
        })
    }
}

/// Creates the `.allow` file and then the secret, or neither. It replaces no file.
fn create(path: &Path, texts: [String; 2]) -> io::Result<()> {
    let mut created = Vec::new();
    let mut files = [path.with_extension("allow"), path.to_owned()].into_iter().zip(texts);
    let written = files.try_for_each(|(path, text)| {
        let mut file =
            std::fs::File::options().write(true).create_new(true).mode(0o600).open(&path)?;
        created.push(path);
        file.write_all(text.as_bytes())?;
        file.sync_all()
    });
    let written = written.and_then(|()| std::fs::File::open(path.with_file_name("."))?.sync_all());
    if written.is_err() {
        created.iter().rev().try_for_each(std::fs::remove_file)?;
    }
    written
}
