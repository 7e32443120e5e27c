//! Changes a file that `add` has written, for the editor of its probe.
//!
//! The new text is first written beside the file. It takes the file's place only after the cluster
//! has accepted the change. So a refusal or a read-only directory changes nothing.

use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use probity_proto::ResourceKind;
use probity_proto::v1::Resource;
use probity_resources::{owned_slo, proposal};
use tonic::Status;

use super::{parse, yaml};

/// `add` writes about 1 KiB.
const FILE_BYTES_MAX: u64 = 1 << 20;

#[derive(Debug, Clone)]
pub(crate) struct AddedFile {
    path: PathBuf,
    probe: String,
    /// The documents after the probe, each with its `---`.
    others: Vec<String>,
    /// Which of them has the alert rules of the probe's SLO.
    policy: Option<usize>,
}

/// The next text of a file. Dropping it leaves the file as it is.
#[derive(Debug)]
pub(crate) struct Staged {
    path: PathBuf,
    beside: PathBuf,
    is_empty: bool,
}

impl AddedFile {
    /// Fails unless the file still has the `stored` probe.
    pub(crate) fn read(path: &Path, stored: &Resource) -> Result<AddedFile, Status> {
        let text = probity_input::text::read_file(path, FILE_BYTES_MAX);
        let text = text.map_err(|error| unchanged(path, &error))?;
        let mut others = yaml::split_before(&text, |line| line.starts_with("---"));
        let probe = others.remove(0);
        let is_same = parse::probe(&probe).is_ok_and(|now| now == parse::document_of(stored));
        if !is_same || !probe.starts_with(proposal::FIRST_LINE) {
            return Err(unchanged(path, &"it differs from the probe that runs"));
        }
        let policy = others.iter().position(|text| {
            parse::one(ResourceKind::BurnRatePolicy, &stored.namespace, text).is_ok_and(|policy| {
                policy.name == owned_slo::name_for(&stored.name)
                    && policy.namespace == stored.namespace
            })
        });
        Ok(AddedFile { path: path.to_owned(), probe, others, policy })
    }

    pub(crate) fn has_policy(&self) -> bool {
        self.policy.is_some()
    }

    pub(crate) fn without_policy(mut self) -> AddedFile {
        if let Some(index) = self.policy.take() {
            self.others.remove(index);
        }
        self
    }

    /// Replaces the probe, and adds the document `policy` unless the file has it. A policy for one
    /// prober follows a probe that no longer has a count.
    pub(crate) fn stage_edit(mut self, probe: &Resource, policy: &str) -> Result<Staged, Status> {
        let new = parse::document_of(probe);
        if let Some(index) = self.policy
            && new["spec"]["placement"]["count"].is_null()
            && new["spec"]["placement"]["zones"].is_null()
        {
            self.others[index] = proposal::slo_policy_for_zones(&self.others[index]);
        }
        let probe = yaml::rewrite(&self.probe, &new);
        let policy = if self.has_policy() { "" } else { policy };
        self.stage(&[&probe, policy, &self.others.concat()].concat())
    }

    /// Removes the probe, and the file if that has nothing else.
    pub(crate) fn stage_deletion(self) -> Result<Staged, Status> {
        self.stage(&self.others.concat())
    }

    fn stage(&self, text: &str) -> Result<Staged, Status> {
        // `up` reads no file with this ending.
        let beside = self.path.with_extension(format!("{:08x}.new", rand::random::<u32>()));
        let staged = Staged { path: self.path.clone(), beside, is_empty: text.is_empty() };
        let write = || {
            let old = self.path.symlink_metadata()?;
            if !old.is_file() || old.permissions().readonly() {
                return Err(io::Error::other("it is read-only or a link"));
            }
            let mut file = fs::File::create_new(&staged.beside)?;
            file.set_permissions(old.permissions())?;
            file.write_all(text.as_bytes())?;
            file.sync_all()
        };
        write().map_err(|error| unchanged(&self.path, &error))?;
        Ok(staged)
    }
}

impl Staged {
    pub(crate) fn commit(self) -> Result<(), Status> {
        let done = match self.is_empty {
            true => fs::remove_file(&self.path),
            false => fs::rename(&self.beside, &self.path),
        };
        done.map_err(|error| {
            let path = self.path.display();
            Status::failed_precondition(format!(
                "the change is active, but {path} will undo it: {error}; change that file too"
            ))
        })
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.beside);
    }
}

fn unchanged(path: &Path, why: &dyn std::fmt::Display) -> Status {
    let path = path.display();
    Status::failed_precondition(format!("cannot change {path}: {why}; change the probe there"))
}
