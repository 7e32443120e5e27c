//! The command `add`: looks at targets, and writes their probes and a receiver into files.
//! `up TARGET` does the same before it starts.

pub(crate) mod args;
mod columns;
mod flags;
mod folder;
mod list;
mod probes;
mod provisional;
mod proxy_variables;
mod receivers;
pub(crate) mod requests;
mod row;
pub(crate) mod stored;

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use probity_prober::policy::AddressPolicy;
use probity_proto::text::shell_word;
use probity_resources::chat::Chat;
use serde::Serialize;

use crate::args::{AddArgs, Format, Global, NewFiles};
use crate::client::api::Api;
use crate::client::local_up::{LocalFiles, LocalUp, possible_data_dirs};
use crate::client::settings::{Contexts, NAMESPACE, Settings};
use crate::render::output::{invoked, print_err, print_result};
use crate::{Fail, Outcome};
use flags::Flags;
use folder::Folder;
pub(crate) use probes::Surroundings;
use probes::{AddedProbe, Planner};
pub(crate) use receivers::AddedReceiver;
use stored::Stored;

/// The default of `--dir`, which `up` reads without `-f`.
pub(crate) const USUAL_DIR: &str = "monitoring";
const USUAL_SECRETS_DIR: &str = "probity-data/secrets";
/// `add` works without a server, so it does not wait long for one.
const SERVER_TIMEOUT: Duration = Duration::from_secs(3);
/// More files than this are counted, and not named.
const NAMED_MAX: usize = 5;

/// What the files have for the given targets and URLs.
#[derive(Default, Serialize)]
pub(crate) struct Added {
    pub(crate) probes: Vec<AddedProbe>,
    pub(crate) receivers: Vec<AddedReceiver>,
    #[serde(skip)]
    pub(crate) earlier_receivers: Vec<AddedReceiver>,
    /// The names of all further receivers that a route has.
    #[serde(skip)]
    other_receivers: Vec<String>,
    #[serde(skip)]
    has_credentials: bool,
}

pub(crate) async fn run(args: AddArgs, global: &Global) -> Outcome {
    let is_one_host = !Contexts::load()?.name_server(global);
    if global.namespace.as_ref().is_some_and(|name| name != "default") {
        print_err!("warning: the files name no namespace: pass it to `probity apply`");
    }
    let flags = Flags::read(&args)?;
    let dir = &args.new.dir;
    let up = if is_one_host { LocalFiles::find() } else { None };
    let next = || match is_one_host {
        true => next_step(dir, up.as_ref()),
        false => format!("Next: {} apply {}", invoked(), file_flag(dir)),
    };
    let secrets_dir = args.secrets_dir.as_ref().or(up.as_ref().map(|up| &up.secrets_dir));
    let secrets_dir = secrets_dir.map_or(Path::new(USUAL_SECRETS_DIR), |dir| dir.as_path());
    let surroundings = Surroundings {
        secrets_dir,
        namespaces: namespaces(global, up.as_ref().filter(|up| up.follows(dir))),
        other_files: &[],
        parameters: up.as_ref().map(|up| up.parameters.clone()).unwrap_or_default(),
        address_policy: AddressPolicy::Anywhere,
        is_one_host,
        zone: up.as_ref().and_then(|up| up.zone.clone()),
        stored: find_stored(secrets_dir, global).await?,
        flags: Some(flags),
    };
    let added = write_files(&args.new, &surroundings).await?;
    let confirmed = hand_over(&added, dir, secrets_dir, up.as_ref()).await;
    print_result(global.output.format(), &serde_json::json!(added), || {
        let mut lines = added.lines();
        lines.extend(added.secret_and_receiver_lines(&surroundings));
        match &confirmed {
            Ok(Some(line)) => lines.push(line.clone()),
            Ok(None) if dir.exists() => lines.push(next()),
            Ok(None) | Err(_) => {}
        }
        lines
    });
    let has_next_step =
        is_one_host && matches!(global.output.format(), Format::Table | Format::Wide);
    if !has_next_step
        && confirmed.is_ok()
        && dir.exists()
        && let Some(up) = LocalFiles::find().filter(|up| !up.follows(dir))
    {
        print_err!("{}", next_step(dir, Some(&up)));
    }
    confirmed.map(|_| ExitCode::SUCCESS)
}

/// The namespace of the user's `apply`, and that of an `up` that applies the files first.
fn namespaces(global: &Global, up: Option<&LocalFiles>) -> Vec<String> {
    let own = Settings::resolve(global).map(|settings| settings.namespace);
    let mut all = vec![own.unwrap_or_else(|_| NAMESPACE.to_owned())];
    all.extend(up.map(|_| NAMESPACE.to_owned()));
    all.dedup();
    all
}

/// Asks `up` to run the added resources. Returns a line if a running `up` has confirmed that.
async fn hand_over(
    added: &Added,
    dir: &Path,
    secrets_dir: &Path,
    up: Option<&LocalFiles>,
) -> Result<Option<String>, Fail> {
    let names = added.names_in_files();
    let Some(up) = up else {
        let all = possible_data_dirs().chain(secrets_dir.parent().map(Path::to_owned));
        all.for_each(|data_dir| requests::leave(&data_dir, &names));
        return Ok(None);
    };
    // Files that this `up` does not read can be meant for `apply`, or for another server.
    if names.is_empty() || !up.follows(dir) {
        return Ok(None);
    }
    let has_secrets = added.has_credentials || !added.receivers.is_empty();
    if has_secrets && up.secrets_dir.canonicalize().ok() != secrets_dir.canonicalize().ok() {
        return Err(Fail::no(
            "the running `up` cannot find the secret: repeat this without --secrets-dir",
        ));
    }
    requests::send(&up.data_dir, &names).await?;
    let mut line = "The running `up` has applied the files.".to_owned();
    if let Some(AddedReceiver { name, .. }) = added.receivers.first() {
        line += &format!(" Next: {} receiver test {name}", invoked());
    }
    Ok(Some(line))
}

fn file_flag(path: &Path) -> String {
    format!("-f {}", shell_word(&path.to_string_lossy()))
}

/// Says whether an `up` in this directory applies the files, or how to make it.
fn next_step(dir: &Path, up: Option<&LocalFiles>) -> String {
    match up {
        None if dir == Path::new(USUAL_DIR) => format!("Next: {} up", invoked()),
        None => format!("Next: {} up {}", invoked(), file_flag(dir)),
        Some(up) if up.follows(dir) => "The running `up` applies the files now.".to_owned(),
        Some(up) => {
            // -f replaces the default folder, so the advice names all paths.
            let paths = up.paths.iter().map(|path| path.as_path()).filter(|path| path.exists());
            let flags = Vec::from_iter(paths.chain([dir]).map(file_flag)).join(" ");
            format!(
                "The running `up` does not read {}: run `{} apply {}`, or restart it with {flags}",
                dir.display(),
                invoked(),
                file_flag(dir)
            )
        }
    }
}

/// Takes the list of the `up` in this directory, or else asks the server.
async fn find_stored(secrets_dir: &Path, global: &Global) -> Result<Vec<Stored>, Fail> {
    let names_server = Contexts::load()?.name_server(global);
    let secrets_dir = LocalFiles::find().map_or(secrets_dir.to_owned(), |up| up.secrets_dir);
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
pub(crate) async fn write_files(new: &NewFiles, around: &Surroundings<'_>) -> Result<Added, Fail> {
    let format = new.format.as_deref();
    let chats: Result<Vec<Chat>, _> =
        new.notify.iter().map(|url| Chat::parse(url, format)).collect();
    let chats = chats.map_err(|error| Fail::misuse(format!("--notify: {error}")))?;
    let subjects = list::subjects(&new.targets)?;
    let mut folder =
        Folder::read(&new.dir, around.other_files, around.secrets_dir, &around.parameters)?;
    folder.note_stored(&around.stored, around.secrets_dir);
    let mut added = Added::default();
    for chat in &chats {
        added.receivers.push(receivers::add(&mut folder, chat, format, around)?);
    }
    added.earlier_receivers = receivers::earlier(&folder, &added.receivers);
    if !chats.is_empty() {
        let named = || added.receivers.iter().chain(&added.earlier_receivers);
        let others = folder.routed.iter().filter(|name| named().all(|one| one.name != **name));
        added.other_receivers = others.cloned().collect();
    }
    added.probes = Planner { folder: &mut folder, new, around }.plan(subjects).await?;
    if around.flags.as_ref().is_some_and(|flags| flags.wants_mesh) {
        added.probes.push(AddedProbe::mesh(&mut folder));
    }
    added.has_credentials = folder.has_credentials;
    folder.write()?;
    Ok(added)
}

impl Added {
    /// The probes and receivers that `up` must apply.
    pub(crate) fn names_in_files(&self) -> Vec<String> {
        let probes = self.probes.iter().map(|one| (&one.name, &one.file));
        let all = probes.chain(self.receivers.iter().map(|one| (&one.name, &one.file)));
        all.filter(|(_, file)| !file.is_empty()).map(|(name, _)| name.clone()).collect()
    }

    fn secret_and_receiver_lines(&self, around: &Surroundings<'_>) -> Vec<String> {
        let dir = around.secrets_dir.display();
        let mut lines = Vec::new();
        if self.has_credentials {
            lines.push(format!(
                "The credentials are secrets in {dir}: probers on other hosts need a copy in their \
                 secretsDir."
            ));
        }
        lines.extend(self.receivers.iter().map(|one| format!("Alerts go to {}.", one.service)));
        if self.receivers.iter().any(|one| !one.file.is_empty()) {
            let copy = if around.is_one_host {
                ""
            } else {
                ": copy it to the secretsDir of each coordinator"
            };
            lines.push(format!("The URL is a secret in {dir}{copy}."));
        }
        for AddedReceiver { service, file, .. } in &self.earlier_receivers {
            lines.push(format!("Alerts also go to {service}, by {file}."));
            let file = shell_word(file);
            lines.push(format!("  To end that: {} delete -f {file} && rm {file}", invoked()));
        }
        lines.extend(self.other_receivers_line());
        lines
    }

    pub(crate) fn other_receivers_line(&self) -> Option<String> {
        if self.other_receivers.is_empty() {
            return None;
        }
        Some(format!("Alerts also go to these receivers: {}.", self.other_receivers.join(", ")))
    }

    /// A line for each target, and one for the new files.
    pub(crate) fn lines(&self) -> Vec<String> {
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
