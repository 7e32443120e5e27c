//! Plans the files for the URLs of `--notify`.

use probity_resources::chat::{Chat, FORMATS, Format};
use probity_rpc::allow_file::AllowFile;
use serde::Serialize;

use super::folder::{self, Folder, Known, KnownReceiver};
use super::probes::Surroundings;
use super::proxy_variables;
use crate::Fail;
use crate::render::output::print_err;

/// A receiver that `--notify` has written, now or earlier.
#[derive(Serialize)]
pub(crate) struct AddedReceiver {
    pub(crate) name: String,
    pub(crate) service: &'static str,
    pub(crate) file: String,
    pub(crate) created: bool,
    #[serde(skip)]
    pub(crate) format: &'static Format,
    /// The variable that names a proxy for the URL, which the receiver does not use.
    #[serde(skip)]
    pub(crate) proxy_variable: Option<&'static str>,
}

impl AddedReceiver {
    fn new(Known { name, file }: Known, format: &'static Format) -> AddedReceiver {
        AddedReceiver {
            name,
            service: format.title,
            file,
            created: false,
            format,
            proxy_variable: None,
        }
    }
}

impl KnownReceiver {
    /// The service that the first line of the file names.
    fn written_for(&self) -> Option<&'static Format> {
        let text = self.known.text();
        FORMATS
            .iter()
            .find(|format| text.starts_with(&format!("# Sends all alerts to {}.", format.title)))
    }

    fn unedited_format(&self) -> Option<&'static Format> {
        Format::of_unedited(&self.known.text(), &self.known.name, &self.secret)
    }
}

/// `chosen` is the value of `--format`.
pub(super) fn add(
    folder: &mut Folder,
    chat: &Chat,
    chosen: Option<&str>,
    around: &Surroundings<'_>,
) -> Result<AddedReceiver, Fail> {
    let added = plan(folder, chat, chosen, around)?;
    Ok(AddedReceiver { proxy_variable: proxy_variables::for_url(&chat.origin()), ..added })
}

fn plan(
    folder: &mut Folder,
    chat: &Chat,
    chosen: Option<&str>,
    Surroundings { secrets_dir, namespaces, .. }: &Surroundings<'_>,
) -> Result<AddedReceiver, Fail> {
    if let Some(warning) = chat.warning() {
        print_err!("warning: {warning}");
    }
    let known = folder.receivers.iter().find(|(secret, _)| chat.is_in(secret));
    if let Some(old) = known.map(|(_, old)| old.clone()) {
        let format = old.written_for().or(old.format).unwrap_or(chat.format());
        if chosen.is_none() || format == chat.format() {
            return Ok(AddedReceiver::new(old.known, format));
        }
        if old.unedited_format().is_none() {
            let Known { name, file } = old.known;
            let place = if file.is_empty() { format!("receiver {name}") } else { file };
            return Err(Fail::no(format!(
                "{place} has this URL in another format, and is not overwritten: delete it first"
            )));
        }
        folder.plan_replacement(&old.known, chat.yaml(&old.known.name, &old.secret));
        return Ok(AddedReceiver { created: true, ..AddedReceiver::new(old.known, chat.format()) });
    }
    // A checkout of the files, or a new data directory, lacks only the secret.
    let unfinished =
        folder.unfinished.iter().position(|one| one.written_for() == Some(chat.format()));
    let new = match unfinished {
        Some(i) => folder.unfinished.remove(i),
        None => {
            // A secret can belong to a receiver of a server that `add` could not ask.
            let name = free_name("notify", |name| {
                let secret = format!("{name}-url");
                folder.is_taken(name)
                    || folder::exists(&secrets_dir.join(&secret))
                    || folder.unfinished.iter().any(|other| other.secret == secret)
            });
            let secret = format!("{name}-url");
            let known = folder.plan(&name, chat.yaml(&name, &secret));
            KnownReceiver { known, secret, format: Some(chat.format()) }
        }
    };
    folder.plan_secret(secrets_dir.join(&new.secret), chat.secret());
    let allow = AllowFile::text(namespaces, &chat.destinations());
    folder.plan_secret(secrets_dir.join(format!("{}.allow", new.secret)), allow);
    folder.receivers.insert(chat.secret().trim().to_owned(), new.clone());
    Ok(AddedReceiver {
        created: unfinished.is_none(),
        ..AddedReceiver::new(new.known, chat.format())
    })
}

/// The unedited receivers of earlier commands, which get all alerts beside the `named` ones.
pub(super) fn earlier(folder: &Folder, named: &[AddedReceiver]) -> Vec<AddedReceiver> {
    if named.is_empty() {
        return Vec::new();
    }
    let others =
        folder.receivers.values().filter(|old| named.iter().all(|one| one.name != old.known.name));
    others
        .filter_map(|old| Some(AddedReceiver::new(old.known.clone(), old.unedited_format()?)))
        .collect()
}

fn free_name(base: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let numbered = (2..u32::MAX).map(|number| format!("{base}-{number}"));
    [base.to_owned()].into_iter().chain(numbered).find(|name| !is_taken(name)).unwrap_or_default()
}
