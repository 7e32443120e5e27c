//! The command `add`: looks at targets, and writes their probes and a receiver into files.
//! `up TARGET` does the same before it starts.

mod chat;
mod folder;
mod list;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use futures_util::StreamExt;
use probity_prober::ProbeContext;
use probity_prober::kinds::ContextConfig;
use probity_prober::policy::AddressPolicy;
use probity_resources::proposal::{Options, Sample, Subject, propose};
use serde::Serialize;
use serde_json::Value;

use crate::api::Api;
use crate::args::{AddArgs, Global, NewFiles};
use crate::kind::Kind;
use crate::local_up::LocalUp;
use crate::output::{invoked, print_err, print_result};
use crate::settings::{Contexts, Settings};
use crate::{Fail, Outcome};
use chat::Chat;
use folder::{Folder, Known};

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
    /// The probes of a running server, by name, each with its `target`.
    pub(super) running: BTreeMap<String, Value>,
}

/// What the files have for the given targets and URLs.
#[derive(Default, Serialize)]
pub(super) struct Added {
    pub(super) probes: Vec<AddedProbe>,
    pub(super) receivers: Vec<AddedReceiver>,
}

#[derive(Serialize)]
pub(super) struct AddedProbe {
    pub(super) name: String,
    target: String,
    file: String,
    created: bool,
    /// Whether the target worked. Absent if it had a probe already.
    pub(super) up: Option<bool>,
    summary: String,
    note: Option<String>,
}

#[derive(Serialize)]
pub(super) struct AddedReceiver {
    pub(super) name: String,
    pub(super) service: &'static str,
    file: String,
    created: bool,
}

pub(super) async fn run(args: AddArgs, global: &Global) -> Outcome {
    let is_one_host = !Contexts::load()?.name_server(global);
    if global.namespace.as_ref().is_some_and(|name| name != "default") {
        print_err!("warning: the files name no namespace: pass it to `probity apply`");
    }
    let mut running = BTreeMap::new();
    if !is_one_host || Path::new("probity-data/coordinator").exists() || LocalUp::find().is_some() {
        let answer = tokio::time::timeout(SERVER_TIMEOUT, running_probes(global)).await;
        running = answer.ok().and_then(Result::ok).unwrap_or_default();
    }
    let surroundings = Surroundings {
        secrets_dir: &args.secrets_dir,
        other_files: &[],
        address_policy: AddressPolicy::Anywhere,
        is_one_host,
        running,
    };
    let added = write_files(&args.new, &surroundings).await?;
    print_result(global.output.format(), &serde_json::json!(added), || {
        let mut lines = added.lines();
        let dir = args.new.dir.display();
        if !added.receivers.is_empty() {
            let copy =
                if is_one_host { "" } else { ": copy it to the secretsDir of each coordinator" };
            lines.push(format!("The URL is a secret in {}{copy}.", args.secrets_dir.display()));
        }
        lines.push(match is_one_host {
            true => format!("Next, unless it runs already: {} up -f {dir}", invoked()),
            false => format!("Next: {} apply -f {dir}", invoked()),
        });
        lines
    });
    Ok(ExitCode::SUCCESS)
}

/// A file would replace a probe of its name that somebody has created in another way.
async fn running_probes(global: &Global) -> Result<BTreeMap<String, Value>, Fail> {
    let mut api = Api::new(&Settings::resolve(global)?)?;
    let list = api.read(&format!("{}&checks=false", api.list_path(Kind::PROBE))).await?;
    let entry = |probe: &Value| {
        Some((probe["metadata"]["name"].as_str()?.to_owned(), probe["spec"]["target"].clone()))
    };
    Ok(list["items"].as_array().into_iter().flatten().filter_map(entry).collect())
}

/// Writes the files that are missing. After any mistake, it writes none.
pub(super) async fn write_files(new: &NewFiles, around: &Surroundings<'_>) -> Result<Added, Fail> {
    let chats: Result<Vec<Chat>, _> = new.notify.iter().map(|url| Chat::parse(url)).collect();
    let chats = chats.map_err(Fail::misuse)?;
    let subjects = list::subjects(&new.targets)?;
    let mut folder = Folder::read(&new.dir, around.other_files, around.secrets_dir)?;
    let mut added = Added::default();
    for chat in &chats {
        added.receivers.push(add_receiver(&mut folder, chat, around.secrets_dir));
    }
    let mut missing = Vec::new();
    for subject in subjects {
        let Some(Known { name, file }) = folder.probes.get(&list::identity(&subject)).cloned()
        else {
            missing.push(subject);
            continue;
        };
        let summary = format!("is in {file} already, which stays as it is");
        let target = subject.url().to_owned();
        added.probes.push(AddedProbe {
            name,
            target,
            file,
            created: false,
            up: None,
            summary,
            note: None,
        });
    }
    for (subject, samples) in missing.iter().zip(look_at(&missing, around.address_policy).await) {
        let is_of_other = |name: &str| around.running.get(name).is_some_and(|t| t != subject.url());
        let name = subject.name(|name| folder.is_taken(name) || is_of_other(name));
        let options = Options { name, slo: new.slo.clone(), one_prober: around.is_one_host };
        let proposal = propose(subject, &samples, &options);
        let Known { name, file } = folder.plan(&options.name, proposal.yaml);
        added.probes.push(AddedProbe {
            name,
            target: subject.url().to_owned(),
            file,
            created: true,
            up: Some(proposal.is_up),
            summary: proposal.summary,
            note: proposal.note,
        });
    }
    folder.write()?;
    Ok(added)
}

async fn look_at(subjects: &[Subject], address_policy: AddressPolicy) -> Vec<Vec<Sample>> {
    match subjects {
        [] => return Vec::new(),
        [only] => print_err!("looking at {}", only.url()),
        all => print_err!("looking at {} targets", all.len()),
    }
    let context = &ProbeContext::new(ContextConfig { address_policy, ..ContextConfig::default() });
    let look = |(i, subject)| async move { (i, probity_prober::look(context, subject).await) };
    let looks = futures_util::stream::iter(subjects.iter().enumerate().map(look));
    let mut looks = looks.buffer_unordered(LOOKS_MAX).enumerate();
    let mut all = vec![Vec::new(); subjects.len()];
    while let Some((done, (i, samples))) = looks.next().await {
        all[i] = samples;
        if (done + 1) % PROGRESS_EVERY == 0 {
            print_err!("  {} of {}", done + 1, subjects.len());
        }
    }
    all
}

fn add_receiver(folder: &mut Folder, chat: &Chat, secrets_dir: &Path) -> AddedReceiver {
    let added = |Known { name, file }, created| AddedReceiver {
        name,
        service: chat.title(),
        file,
        created,
    };
    if let Some(known) = folder.receivers.get(chat.url.as_str()) {
        return added(known.clone(), false);
    }
    // A checkout of the files, or a new data directory, lacks only the secret.
    let unfinished = folder.unfinished.iter().position(|(known, secret)| {
        std::fs::read_to_string(&known.file)
            .is_ok_and(|text| text == chat.yaml(&known.name, secret))
    });
    let (known, secret) = match unfinished {
        Some(i) => folder.unfinished.remove(i),
        None => {
            let name = free_name("notify", |name| folder.is_taken(name));
            let secret = free_name(&format!("{name}-url"), |secret| {
                folder::exists(&secrets_dir.join(secret))
                    || folder.unfinished.iter().any(|(_, other)| other == secret)
            });
            (folder.plan(&name, chat.yaml(&name, &secret)), secret)
        }
    };
    folder.plan_secret(secrets_dir.join(&secret), format!("{}\n", chat.url));
    folder.plan_secret(secrets_dir.join(format!("{secret}.allow")), chat.allow());
    folder.receivers.insert(chat.url.to_string(), known.clone());
    added(known, unfinished.is_none())
}

fn free_name(base: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let numbered = (2..u32::MAX).map(|number| format!("{base}-{number}"));
    [base.to_owned()].into_iter().chain(numbered).find(|name| !is_taken(name)).unwrap_or_default()
}

impl Added {
    /// A line for each target, and one for the new files.
    pub(super) fn lines(&self) -> Vec<String> {
        let width = self.probes.iter().map(|probe| probe.name.len()).max().unwrap_or(0);
        let mut lines = Vec::new();
        for AddedProbe { name, summary, note, .. } in &self.probes {
            lines.push(format!("{name:width$}  {summary}"));
            lines.extend(note.iter().map(|note| format!("{:width$}  {note}", "")));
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
