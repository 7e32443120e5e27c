//! The command `add`: looks at targets, and writes their probes and a receiver into files.
//! `up TARGET` does the same before it starts.

mod all_zones;
mod columns;
mod folder;
mod list;
mod receivers;
mod row;
pub(super) mod stored;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use futures_util::StreamExt;
use probity_prober::ProbeContext;
use probity_prober::kinds::ContextConfig;
use probity_prober::policy::AddressPolicy;
use probity_resources::chat::Chat;
use probity_resources::proposal::{
    GUESSED_HTTPS, Options, Sample, Subject, propose, with_present_placement,
};
use serde::Serialize;

use crate::api::Api;
use crate::args::{AddArgs, Global, NewFiles};
use crate::local_up::{LocalFiles, LocalUp, possible_data_dirs};
use crate::output::{invoked, print_err, print_result};
use crate::settings::{Contexts, Settings};
use crate::{Fail, Outcome};
use folder::{Folder, Known};
pub(super) use receivers::AddedReceiver;
use stored::Stored;

/// The default of `--dir`, which `up` reads without `-f`.
pub(super) const USUAL_DIR: &str = "monitoring";
/// The targets of a list often share one server, which must not get a burst.
const LOOKS_MAX: usize = 8;
/// `add` works without a server, so it does not wait long for one.
const SERVER_TIMEOUT: Duration = Duration::from_secs(3);
const PROGRESS_EVERY: usize = 50;
/// More files than this are counted, and not named.
const NAMED_MAX: usize = 5;

/// Where the new files will run.
pub(super) struct Surroundings<'a> {
    pub(super) secrets_dir: &'a Path,
    /// Further files and directories with resources.
    pub(super) other_files: &'a [PathBuf],
    pub(super) address_policy: AddressPolicy,
    pub(super) is_one_host: bool,
    /// The zone of this host, if it runs `up`.
    pub(super) zone: Option<String>,
    pub(super) stored: Vec<Stored>,
}

/// What the files have for the given targets and URLs.
#[derive(Default, Serialize)]
pub(super) struct Added {
    pub(super) probes: Vec<AddedProbe>,
    pub(super) receivers: Vec<AddedReceiver>,
    #[serde(skip)]
    pub(super) earlier_receivers: Vec<AddedReceiver>,
    /// The names of all further receivers that a route has.
    #[serde(skip)]
    other_receivers: Vec<String>,
}

#[derive(Serialize)]
pub(super) struct AddedProbe {
    pub(super) name: String,
    pub(super) target: String,
    /// Empty if only the server has the probe.
    file: String,
    created: bool,
    /// Whether the target worked. Absent if it had a probe already.
    pub(super) up: Option<bool>,
    summary: String,
    note: Option<String>,
}

impl AddedProbe {
    fn existing(Known { name, file }: Known, subject: &Subject) -> AddedProbe {
        let summary = if file.is_empty() {
            format!("exists already, and stays as it is; `probity delete probe {name}` removes it")
        } else {
            format!("is in {file} already, which stays as it is")
        };
        let target = subject.url().to_owned();
        AddedProbe { name, target, file, created: false, up: None, summary, note: None }
    }
}

pub(super) async fn run(args: AddArgs, global: &Global) -> Outcome {
    let is_one_host = !Contexts::load()?.name_server(global);
    if global.namespace.as_ref().is_some_and(|name| name != "default") {
        print_err!("warning: the files name no namespace: pass it to `probity apply`");
    }
    let next = |added: &Added| match is_one_host {
        true => next_step(&args, added),
        false => format!("Next: {} apply -f {}", invoked(), args.new.dir.display()),
    };
    if args.all_zones {
        return all_zones::run(&args.new.dir, next(&Added::default()), global.output.format());
    }
    let surroundings = Surroundings {
        secrets_dir: &args.secrets_dir,
        other_files: &[],
        address_policy: AddressPolicy::Anywhere,
        is_one_host,
        zone: if is_one_host { LocalFiles::find().and_then(|up| up.zone) } else { None },
        stored: find_stored(&args, global).await?,
    };
    let added = write_files(&args.new, &surroundings).await?;
    print_result(global.output.format(), &serde_json::json!(added), || {
        let mut lines = added.lines();
        lines.extend(added.receivers.iter().map(|one| format!("Alerts go to {}.", one.service)));
        if added.receivers.iter().any(|one| !one.file.is_empty()) {
            let copy =
                if is_one_host { "" } else { ": copy it to the secretsDir of each coordinator" };
            lines.push(format!("The URL is a secret in {}{copy}.", args.secrets_dir.display()));
        }
        for AddedReceiver { name, service, file, .. } in &added.earlier_receivers {
            lines.push(format!("Alerts also go to {service}, by {file}."));
            lines.push(format!("  To end that, delete the file, then route and receiver {name}."));
        }
        lines.extend(added.other_receivers_line());
        if !args.new.dir.exists() {
            return lines;
        }
        lines.push(next(&added));
        lines
    });
    Ok(ExitCode::SUCCESS)
}

/// Says whether an `up` in this directory applies the files, or how to make it.
fn next_step(args: &AddArgs, added: &Added) -> String {
    let probity = invoked();
    let dir = args.new.dir.display();
    let Some(up) = LocalFiles::find() else {
        let flag =
            if args.new.dir == Path::new(USUAL_DIR) { String::new() } else { format!(" -f {dir}") };
        return format!("Next: {probity} up{flag}");
    };
    if !up.follows(&args.new.dir) {
        return format!("The running `up` does not read {dir}: restart it with -f {dir}");
    }
    match added.receivers.first() {
        None => "The running `up` applies the files now.".to_owned(),
        Some(_) if up.secrets_dir.canonicalize().ok() != args.secrets_dir.canonicalize().ok() => {
            format!(
                "The running `up` cannot find the secret: repeat this with --secrets-dir {}",
                up.secrets_dir.display()
            )
        }
        Some(AddedReceiver { name, .. }) => {
            format!("The running `up` applies the files now. Next: {probity} receiver test {name}")
        }
    }
}

/// Takes the list of the `up` in this directory, or else asks the server.
async fn find_stored(args: &AddArgs, global: &Global) -> Result<Vec<Stored>, Fail> {
    let names_server = Contexts::load()?.name_server(global);
    let secrets_dir = LocalFiles::find().map_or(args.secrets_dir.clone(), |up| up.secrets_dir);
    let data_dir = secrets_dir.parent().unwrap_or(&secrets_dir);
    if !names_server && let Some(all) = stored::read(data_dir) {
        return Ok(all);
    }
    if names_server || data_dir.join("coordinator").exists() || LocalUp::find().is_some() {
        let fetch = async { stored::fetch(Api::new(&Settings::resolve(global)?)?).await };
        if let Ok(Ok(all)) = tokio::time::timeout(SERVER_TIMEOUT, fetch).await {
            return Ok(all);
        }
        print_err!(
            "warning: cannot ask the server which names are taken, and a file replaces the \
             resource of its name: compare them with `probity diff`"
        );
    }
    let nearby = possible_data_dirs().filter_map(|dir| stored::read(&dir)).flatten();
    Ok(nearby.map(|one| Stored::named(&one.name)).collect())
}

/// Writes the files that are missing. After any mistake, it writes none.
pub(super) async fn write_files(new: &NewFiles, around: &Surroundings<'_>) -> Result<Added, Fail> {
    let format = new.format.as_deref();
    let chats: Result<Vec<Chat>, _> =
        new.notify.iter().map(|url| Chat::parse(url, format)).collect();
    let chats = chats.map_err(|error| Fail::misuse(format!("--notify: {error}")))?;
    let subjects = list::subjects(&new.targets)?;
    let mut folder = Folder::read(&new.dir, around.other_files, around.secrets_dir)?;
    folder.note_stored(&around.stored, around.secrets_dir);
    let mut added = Added::default();
    for chat in &chats {
        added.receivers.push(receivers::add(&mut folder, chat, format, around.secrets_dir)?);
    }
    added.earlier_receivers = receivers::earlier(&folder, &added.receivers);
    if !chats.is_empty() {
        let named = || added.receivers.iter().chain(&added.earlier_receivers);
        let others = folder.routed.iter().filter(|name| named().all(|one| one.name != **name));
        added.other_receivers = others.cloned().collect();
    }
    added.probes = add_probes(&mut folder, subjects, new, around).await;
    folder.write()?;
    Ok(added)
}

async fn add_probes(
    folder: &mut Folder,
    subjects: Vec<Subject>,
    new: &NewFiles,
    around: &Surroundings<'_>,
) -> Vec<AddedProbe> {
    let options = |name: &str| Options {
        name: name.to_owned(),
        slo: new.slo.clone(),
        one_prober: around.is_one_host,
        zone: around.zone.clone(),
    };
    let mut added = Vec::new();
    let mut missing = Vec::new();
    for mut subject in subjects {
        let mut known = folder.probe_of(&subject);
        if new.insecure {
            subject.allow_any_certificate();
            known = known.filter(|known| !is_plain(known, &subject, &options(&known.name)));
        }
        match known {
            Some(known) => added.push(AddedProbe::existing(known, &subject)),
            None => missing.push(subject),
        }
    }
    let mut seen = BTreeSet::new();
    for (subject, samples) in look_at(&missing, around.address_policy).await {
        if !seen.insert(list::identity(&subject)) {
            continue;
        }
        let plain = folder
            .probe_of(&subject)
            .filter(|known| is_plain(known, &subject, &options(&known.name)));
        let plain = plain.or_else(|| wrong_guess(folder, &subject, &options));
        let name = match &plain {
            Some(known) => known.name.clone(),
            None => subject.name(|name| folder.is_taken(name)),
        };
        let proposal = propose(&subject, &samples, &options(&name));
        let Known { name, file } = match plain {
            Some(known) => {
                folder.plan_replacement(&known, proposal.yaml);
                known
            }
            None => folder.plan(&name, proposal.yaml),
        };
        added.push(AddedProbe {
            name,
            target: subject.url().to_owned(),
            file,
            created: true,
            up: Some(proposal.is_up),
            summary: proposal.summary,
            note: proposal.note,
        });
    }
    added
}

/// The probe of a target for which `add` has guessed `https://` in vain, and which the user now
/// gives with `http://`.
fn wrong_guess(
    folder: &Folder,
    subject: &Subject,
    options: &dyn Fn(&str) -> Options,
) -> Option<Known> {
    let guess = Subject::parse(subject.url().strip_prefix("http://")?).ok()?;
    folder.probe_of(&guess).filter(|known| {
        known.text().contains(GUESSED_HTTPS) && is_plain(known, &guess, &options(&known.name))
    })
}

/// Whether a file is still the plain probe that `add` writes for a target that fails.
fn is_plain(known: &Known, subject: &Subject, options: &Options) -> bool {
    let resources = |text: &str| text.split_once("\napiVersion:").map(|(_, rest)| rest.to_owned());
    let text = known.text();
    let text = with_present_placement(&text).map_or(text, |(new, _)| new);
    Subject::parse(subject.url()).is_ok_and(|mut verified| {
        ["", subject.title()].into_iter().any(|title| {
            verified.set_title(title);
            resources(&text) == resources(&propose(&verified, &[], options).yaml)
        })
    })
}

async fn look_at(
    subjects: &[Subject],
    address_policy: AddressPolicy,
) -> Vec<(Subject, Vec<Sample>)> {
    match subjects {
        [] => return Vec::new(),
        [only] => print_err!("looking at {}", only.typed()),
        all => print_err!("looking at {} targets", all.len()),
    }
    let context = &ProbeContext::new(ContextConfig { address_policy, ..ContextConfig::default() });
    let look = |(i, subject)| async move { (i, probity_prober::look(context, subject).await) };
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

impl Added {
    pub(super) fn other_receivers_line(&self) -> Option<String> {
        if self.other_receivers.is_empty() {
            return None;
        }
        Some(format!("Alerts also go to these receivers: {}.", self.other_receivers.join(", ")))
    }

    /// A line for each target, and one for the new files.
    pub(super) fn lines(&self) -> Vec<String> {
        let width = self.probes.iter().map(|probe| probe.name.len()).max().unwrap_or(0);
        let mut lines = Vec::new();
        for AddedProbe { name, summary, note, .. } in &self.probes {
            lines.push(format!("{name:width$}  {summary}"));
            lines.extend(note.iter().map(|note| format!("{:width$}  {note}", "")));
        }
        for AddedReceiver { name, .. } in self.receivers.iter().filter(|one| one.file.is_empty()) {
            lines.push(format!("Receiver {name} has this URL already, and stays as it is."));
        }
        let probes = self.probes.iter().filter(|probe| probe.created).map(|probe| &probe.file);
        let receivers = self.receivers.iter().filter(|one| one.created).map(|one| &one.file);
        let files: Vec<&Path> = probes.chain(receivers).map(Path::new).collect();
        let name = |file: &Path| file.file_name().unwrap_or_default().display().to_string();
        lines.push(match files.as_slice() {
            [] => "No new file was needed.".to_owned(),
            [only] => format!("Wrote {}: edit it as you like.", only.display()),
            [first, more @ ..] if files.len() > NAMED_MAX => {
                format!("Wrote {} and {} more: edit them as you like.", first.display(), more.len())
            }
            [first, middle @ .., last] => {
                let middle: String =
                    middle.iter().map(|file| format!(", {}", name(file))).collect();
                format!(
                    "Wrote {}{middle} and {}: edit them as you like.",
                    first.display(),
                    name(last)
                )
            }
        });
        lines
    }
}
