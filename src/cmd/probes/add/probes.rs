//! Plans the files of the new probes: skips the targets that have one, and samples the others.
//!
//! A flag is never ignored. If the probe of a target lacks it, `add` replaces a provisional file,
//! and otherwise fails.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use futures_util::StreamExt;
use probity_prober::ProbeContext;
use probity_prober::kinds::ContextConfig;
use probity_prober::policy::AddressPolicy;
use probity_proto::credentials::{Scope, hide};
use probity_proto::mesh;
use probity_resources::proposal::{Audience, GUESSED_HTTPS, Options, Sample, Subject, propose};
use probity_rpc::v1::SourceFile;
use serde::Serialize;
use serde_json::Value;

use super::flags::Flags;
use super::folder::{Folder, Known};
use super::stored::Stored;
use super::{list, provisional, proxy_variables};
use crate::Fail;
use crate::args::NewFiles;
use crate::cmd::probes::probe_args::credentials::{Credentials, Secrets, secret_names};
use crate::cmd::shared::apply;
use crate::render::output::print_err;

/// The targets of a list often share one server, which must not get a burst.
const LOOKS_MAX: usize = 8;
const PROGRESS_EVERY: usize = 50;

/// Where the new files will run.
pub(crate) struct Surroundings<'a> {
    pub(crate) secrets_dir: &'a Path,
    /// The namespaces in which the files will be applied. Only these may use the new secrets.
    pub(crate) namespaces: Vec<String>,
    /// Further files and directories with resources.
    pub(crate) other_files: &'a [PathBuf],
    /// The values of `up --set`.
    pub(crate) parameters: BTreeMap<String, String>,
    pub(crate) address_policy: AddressPolicy,
    pub(crate) is_one_host: bool,
    /// The zone of this host, if it runs `up`.
    pub(crate) zone: Option<String>,
    pub(crate) stored: Vec<Stored>,
    /// The flags that only `add` has.
    pub(crate) flags: Option<Flags>,
}

#[derive(Serialize)]
pub(crate) struct AddedProbe {
    pub(crate) name: String,
    pub(crate) target: String,
    /// Empty if only the server has the probe.
    pub(super) file: String,
    pub(super) created: bool,
    /// Whether the target worked. Absent if it had a probe already.
    pub(crate) up: Option<bool>,
    pub(super) summary: String,
    pub(super) note: Option<String>,
}

impl AddedProbe {
    fn existing(known: Known, subject: &Subject) -> AddedProbe {
        AddedProbe::kept(known, hide(subject.url(), Scope::Urls).into_owned())
    }

    /// Plans the file of a mesh, unless one exists.
    pub(super) fn mesh(folder: &mut Folder) -> AddedProbe {
        let target = "the links between the zones".to_owned();
        if let Some(known) = folder.mesh.clone() {
            return AddedProbe::kept(known, target);
        }
        let mut name = mesh::USUAL_NAME.to_owned();
        let mut number = 1;
        while folder.is_taken(&name) {
            number += 1;
            name = format!("{}-{number}", mesh::USUAL_NAME);
        }
        let Known { name, file } = folder.plan(&name, mesh::definition(&name));
        let summary = "each zone pings each other zone; a lossy or cut link raises a ticket";
        let note =
            format!("It needs probers in two zones. `probity zones {name}` shows the links.");
        let (summary, note) = (summary.to_owned(), Some(note));
        AddedProbe { name, target, file, created: true, up: None, summary, note }
    }

    fn kept(Known { name, file }: Known, target: String) -> AddedProbe {
        let summary = if file.is_empty() {
            format!("exists already, and stays as it is; `probity delete probe {name}` removes it")
        } else {
            format!("is in {file} already, which stays as it is")
        };
        AddedProbe { name, target, file, created: false, up: None, summary, note: None }
    }
}

pub(super) struct Planner<'a> {
    pub(super) folder: &'a mut Folder,
    pub(super) new: &'a NewFiles,
    pub(super) around: &'a Surroundings<'a>,
}

impl Planner<'_> {
    pub(super) async fn plan(mut self, subjects: Vec<Subject>) -> Result<Vec<AddedProbe>, Fail> {
        if self.chosen_name().is_some() && subjects.len() > 1 {
            return Err(Fail::misuse("--name takes one target: for more, use a table with names"));
        }
        let mut added = Vec::new();
        let mut missing = Vec::new();
        let mut all_secrets = Secrets::new();
        for mut subject in subjects {
            if self.new.insecure {
                subject.allow_any_certificate();
            }
            // The name of the probe can depend on the samples. Each target has its own keys.
            let (fields, secrets) = self.fields(&subject, &format!("new-{}", missing.len()))?;
            let replaced = self.find_replaceable(&subject, &fields);
            if replaced.is_none()
                && let Some(known) = self.folder.probe_of(&subject, self.chosen_name())
            {
                added.push(self.keep(known, &subject)?);
                continue;
            }
            if replaced.is_none()
                && let Some(name) = self.chosen_name()
                && self.folder.is_taken(name)
            {
                return Err(Fail::no(format!("the name {name} is taken: choose another --name")));
            }
            all_secrets.extend(secrets);
            missing.push(with_fields(&subject, fields)?);
        }
        let mut seen = BTreeSet::new();
        for (subject, samples) in look_at(&missing, self.around, all_secrets).await {
            if seen.insert(list::identity(&subject)) {
                added.push(self.plan_file(subject, &samples)?);
            }
        }
        Ok(added)
    }

    fn chosen_name(&self) -> Option<&str> {
        self.around.flags.as_ref()?.name.as_deref()
    }

    fn options(&self, name: &str) -> Options {
        Options {
            name: name.to_owned(),
            slo: self.new.slo.clone(),
            one_prober: self.around.is_one_host,
            zone: self.around.zone.clone(),
            audience: Audience::Terminal,
        }
    }

    /// The fields and the secrets that the flags and the keys of its URL give the probe `name`.
    fn fields(&self, subject: &Subject, name: &str) -> Result<(Value, Secrets), Fail> {
        let mut credentials = Credentials::new(self.around.secrets_dir, name, subject.url());
        loop {
            let mut fields = match &self.around.flags {
                Some(flags) => flags.fields(subject, &mut credentials)?,
                None => Value::Null,
            };
            if let Some(target) = credentials.protect_target() {
                fields["target"] = target.into();
            }
            let complete = with_fields(subject, fields.clone())?;
            if let Some(files) = credentials.take_files(complete.check(), &self.around.namespaces) {
                return Ok((fields, files));
            }
        }
    }

    /// Finds the unedited file that this command corrects, with flags or with `http://`.
    fn find_replaceable(&self, subject: &Subject, fields: &Value) -> Option<Known> {
        let has_flags = !fields.is_null();
        let is_unedited = |known: &Known, earlier: &Subject| {
            has_flags && provisional::is_marked(&known.text())
                || provisional::is_plain(known, earlier, &self.options(&known.name))
        };
        if let Some(known) = self.folder.probe_of(subject, self.chosen_name()) {
            let is_corrected = (has_flags || self.new.insecure) && is_unedited(&known, subject);
            return is_corrected.then_some(known);
        }
        let guess = Subject::parse(subject.url().strip_prefix("http://")?).ok()?;
        let known = self.folder.probe_of(&guess, self.chosen_name());
        known.filter(|known| known.text().contains(GUESSED_HTTPS) && is_unedited(known, &guess))
    }

    /// Accepts an existing probe if it has the fields of all flags. Restores its missing secrets.
    fn keep(&mut self, known: Known, subject: &Subject) -> Result<AddedProbe, Fail> {
        let name = &known.name;
        // With -k, the restored secrets must permit a probe that accepts any certificate.
        let unverified = subject.unverified().filter(|_| known.text().contains("skipVerify: true"));
        let (fields, secrets) = self.fields(unverified.as_ref().unwrap_or(subject), name)?;
        if !fields.is_null() && !contains(&known.probe_document()["spec"], &fields) {
            if fields.as_object().is_some_and(|all| all.keys().eq(["target"])) {
                // The probe has the same key, in plain text or in another secret.
                return Ok(AddedProbe::existing(known, subject));
            }
            let mut message = format!(
                "probe {name} already has this target, so nothing was written: change it with \
                 `probity edit probe/{name}`, or add a second probe with another --name"
            );
            let used = secret_names(&known.probe_document()["spec"]);
            if !secrets.is_empty() && !used.is_empty() {
                let paths = used.iter().map(|name| self.around.secrets_dir.join(name));
                let files = Vec::from_iter(paths.map(|path| path.display().to_string()));
                message += &format!("; to change a credential, write it to {}", files.join(" or "));
            }
            return Err(Fail::no(message));
        }
        self.folder.plan_credentials(self.around.secrets_dir, secrets);
        Ok(AddedProbe::existing(known, subject))
    }

    fn plan_file(&mut self, mut subject: Subject, samples: &[Sample]) -> Result<AddedProbe, Fail> {
        let replaced = self.find_replaceable(&subject, &self.fields(&subject, "new")?.0);
        let name = match replaced.as_ref().map(|old| old.name.as_str()).or(self.chosen_name()) {
            Some(name) => name.to_owned(),
            None => subject.name(|name| self.folder.is_taken(name)),
        };
        let mut options = self.options(&name);
        let old = replaced.as_ref().map(Known::probe_document).unwrap_or_default();
        options.slo = options.slo.or(old["spec"]["slo"].as_str().map(str::to_owned));
        if subject.title().is_empty() {
            subject.set_title(old["metadata"]["displayName"].as_str().unwrap_or_default());
        }
        let (fields, secrets) = self.fields(&subject, &name)?;
        let subject = with_fields(&subject, fields)?;
        let mut proposal = propose(&subject, samples, &options);
        let planned = SourceFile { name: format!("{name}.yaml"), text: proposal.yaml.clone() };
        apply::check_shape(&[planned]).map_err(|_| Fail::misuse("nothing was written"))?;
        let is_denied = samples.iter().any(|sample| matches!(sample.status, 401 | 403));
        if !proposal.is_up || is_denied {
            proposal.yaml = provisional::mark(&proposal.yaml);
        }
        if samples.iter().all(|sample| sample.is_unreachable)
            && let Some(note) = &mut proposal.note
            && let Some(hint) = proxy_variables::note(&subject)
        {
            *note += &format!(" {hint}");
        }
        self.folder.plan_credentials(self.around.secrets_dir, secrets);
        let Known { name, file } = match replaced {
            Some(known) => {
                proposal.summary += "; replaces the earlier probe and its flags";
                self.folder.plan_replacement(&known, proposal.yaml);
                known
            }
            None => self.folder.plan(&name, proposal.yaml),
        };
        Ok(AddedProbe {
            name,
            target: hide(subject.url(), Scope::Urls).into_owned(),
            file,
            created: true,
            up: Some(proposal.is_up),
            summary: proposal.summary,
            note: proposal.note,
        })
    }
}

fn with_fields(subject: &Subject, fields: Value) -> Result<Subject, Fail> {
    let invalid = |error| Fail::misuse(format!("invalid flags for {}: {error}", subject.url()));
    subject.with_fields(fields).map_err(invalid)
}

/// Whether `whole` has each field of `part`.
fn contains(whole: &Value, part: &Value) -> bool {
    let Some(entries) = part.as_object() else { return whole == part };
    whole.is_object() && entries.iter().all(|(key, value)| contains(&whole[key], value))
}

async fn look_at(
    subjects: &[Subject],
    around: &Surroundings<'_>,
    secrets: Secrets,
) -> Vec<(Subject, Vec<Sample>)> {
    match subjects {
        [] => return Vec::new(),
        [only] => print_err!("looking at {}", hide(only.typed(), Scope::Urls)),
        all => print_err!("looking at {} targets", all.len()),
    }
    let context = &ProbeContext::new(ContextConfig {
        address_policy: around.address_policy,
        secrets_dir: Some(around.secrets_dir.to_owned()),
        secrets,
        ..ContextConfig::default()
    });
    let namespace = around.namespaces.first().map_or("", String::as_str);
    let look =
        |(i, subject)| async move { (i, probity_prober::look(context, namespace, subject).await) };
    let looks = futures_util::stream::iter(subjects.iter().enumerate().map(look));
    let mut looks = looks.buffer_unordered(LOOKS_MAX).enumerate();
    let mut all = BTreeMap::new();
    while let Some((done, (i, seen))) = looks.next().await {
        all.insert(i, seen);
        if (done + 1) % PROGRESS_EVERY == 0 {
            print_err!("  {} of {}", done + 1, subjects.len());
        }
    }
    all.into_values().collect()
}
