//! The state of one import of Gatus: its documents, its notes and its secrets.
//!
//! A note about a loss stands once for each line, so that no line of the source is hidden behind a
//! count. Notes never quote a condition or a credential.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use probity_input::{Node, Place};
use probity_proto::credentials::{self, Scope, has_key};
use probity_proto::secret_refs::{is_credential_name, reference};
use regex::{Captures, Regex};
use serde_json::{Map, Value, json};

use super::source::{Source, VARIABLE, keys};
use crate::import::nodes::{Refusal, mapping, text};
use crate::import::report::{Document, Imported, Invalid, Report};
use crate::import::secrets::has_secret;

/// A variable whose name ends with one of these words holds no credential.
const HARMLESS_WORDS: &str = "host hostname domain port region zone env environment stage version \
    lang language locale";
/// These headers hold no credential, even if their value looks random.
const HARMLESS_HEADERS: &str = "accept accept-language content-type host origin user-agent";

/// The name of a field in JSON, XML, GraphQL or a form, and its value if that is a variable.
static FIELD: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"([\w.-]+)\\?["']?\s*[:=>]\s*\\?["']?(?:\$\(params\.(\w+)\)(?:[\\"'&<,}\s]|$))?"#)
        .expect("a valid pattern")
});

/// A line that logs in to a server such as Redis, POP3 or IMAP. The group is a sole variable.
static LOGIN: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?imR)^(?:auth|pass|\w+ login) +(?:\$\(params\.(\w+)\)$)?")
        .expect("a valid pattern")
});

pub(super) struct Conversion<'s> {
    pub(super) source: &'s Source<'s>,
    pub(super) report: Report,
    /// Whether the current endpoint has kept all its checks and alerts so far.
    pub(super) is_complete: bool,
    /// The name of each receiver, by its settings.
    pub(super) receivers: BTreeMap<String, String>,
    /// The label of each route, by its settings.
    pub(super) routes: BTreeMap<String, String>,
    /// The types of all alerts so far.
    pub(super) alert_types: BTreeSet<String>,
    /// The places of the providers' overrides that alerts have used so far.
    pub(super) used_overrides: BTreeSet<Place>,
    /// The name of each secret, by the text that it stands for.
    secrets: BTreeMap<String, String>,
    /// The variables that hold a credential somewhere, and so are secrets everywhere.
    secret_variables: BTreeSet<String>,
    lost_settings: BTreeSet<Place>,
}

impl<'s> Conversion<'s> {
    pub(super) fn new(source: &'s Source<'s>) -> Self {
        Conversion {
            source,
            report: Report::default(),
            is_complete: true,
            receivers: BTreeMap::new(),
            routes: BTreeMap::new(),
            alert_types: BTreeSet::new(),
            used_overrides: BTreeSet::new(),
            secrets: BTreeMap::new(),
            secret_variables: BTreeSet::new(),
            lost_settings: BTreeSet::new(),
        }
    }

    /// An empty conversion that knows from its start which variables hold credentials.
    pub(super) fn again(self) -> Self {
        Conversion { secret_variables: self.secret_variables, ..Conversion::new(self.source) }
    }

    /// Whether a text has a credential, or a variable that holds one.
    pub(super) fn is_private(&self, text: &str) -> bool {
        has_secret(text) || self.has_secret_variable(text)
    }

    pub(super) fn has_secret_variable(&self, text: &str) -> bool {
        let is_secret =
            |name: &str| is_credential_name(name) || self.secret_variables.contains(name);
        VARIABLE.captures_iter(text).any(|found| is_secret(&found[1]))
    }

    /// Selects the file of a place for the report's next note, and returns the place in that file.
    pub(super) fn select(&mut self, place: Place) -> Place {
        let (file, place) = self.source.locate(place);
        file.clone_into(&mut self.report.file);
        place
    }

    /// Adds a note that leaves the import complete. Equal notes become one, with a count.
    pub(super) fn note(&mut self, place: Place, message: &str) {
        let place = self.select(place);
        self.report.note(place, message);
    }

    fn note_line(&mut self, place: Place, message: &str) {
        let (file, (line, column)) = self.source.locate(place);
        self.report.advise(format!("{file}:{line}:{column}: {message}"));
    }

    /// Reports that the current endpoint checks less than in Gatus, or notifies fewer receivers.
    pub(super) fn lose(&mut self, place: Place, what: &str) {
        self.is_complete = false;
        self.note_line(place, &format!("not kept: {what}"));
    }

    /// Reports the loss of a setting on which no check and no delivery depends.
    pub(super) fn lose_setting(&mut self, place: Place, what: &str) {
        self.lost_settings.insert(place);
        self.note_line(place, &format!("not kept: {what}"));
    }

    pub(super) fn lose_other_settings(&mut self, node: &Node, kept: &str) {
        for (key, place) in keys(node).filter(|(key, _)| !has_word(kept, key)) {
            self.lose_setting(place, key);
        }
    }

    /// Names the keys that are not among the words of `known`.
    pub(super) fn ignore_other_keys(&mut self, node: &Node, known: &str) {
        for (key, place) in keys(node).filter(|(key, _)| !has_word(known, key)) {
            self.note(place, &format!("ignored: {key}, which has no effect here in Gatus 5.36"));
        }
    }

    /// A name that nothing else of this `sort` has.
    pub(super) fn name(&mut self, at: &Node, sort: &str, words: &str) -> String {
        let (line, column) = self.select(at.place());
        // An emoji or a dash is not a part of the name, so the name needs no checksum for it.
        let words = words.replace(|c: char| !c.is_alphanumeric(), " ");
        self.report.unique_name(&Node { line, column, ..at.clone() }, sort, words.trim())
    }

    pub(super) fn add(&mut self, at: &Node, document: &Document<Value>) -> Result<(), Refusal> {
        self.report.check_room(at)?;
        // A field with a variable can be validated only with its value.
        let checked = document.checked_except(|problem| VARIABLE.is_match(&problem.message));
        self.report.add(checked.map_err(|Invalid(why)| Refusal::at(at, why))?);
        Ok(())
    }

    /// Makes a secret, and notes what the user must put into it.
    pub(super) fn new_secret(&mut self, at: &Node, words: &str, content: &str) -> String {
        let name = self.name(at, "secret", words);
        let message =
            format!("secret {name}: put {content} into a file of that name in secretsDir");
        self.note(at.place(), &message);
        name
    }

    /// The secret for a credential. A variable gives its name to the secret, and equal credentials
    /// share one.
    pub(super) fn secret(&mut self, at: &Node, value: &str, words: &str, content: &str) -> String {
        if let Some(name) = self.secrets.get(value) {
            return name.clone();
        }
        let name = match VARIABLE.captures(value).filter(|found| found[0] == *value) {
            Some(found) => {
                self.secret_variables.insert(found[1].to_owned());
                self.new_secret(at, &found[1], &format!("${{{}}}", &found[1]))
            }
            None => self.new_secret(at, words, content),
        };
        self.secrets.insert(value.to_owned(), name.clone());
        name
    }

    /// `{secretRef: NAME}` for the credential in a node.
    pub(super) fn secret_ref(&mut self, at: &Node, words: &str) -> Result<Value, Refusal> {
        Ok(json!({"secretRef": self.secret(at, text(at)?, words, "this value")}))
    }

    /// Turns the variables whose names `is_secret` accepts into secrets.
    pub(super) fn hide_variables(
        &mut self,
        at: &Node,
        text: &str,
        is_secret: impl Fn(&str) -> bool,
    ) -> String {
        let hide = |found: &Captures<'_>| {
            if is_secret(&found[1]) || self.secret_variables.contains(&found[1]) {
                return reference(&self.secret(at, &found[0], "", ""));
            }
            found[0].to_owned()
        };
        VARIABLE.replace_all(text, hide).into_owned()
    }

    /// A body without credentials, or `None` if the text itself contains one.
    pub(super) fn public_body(&mut self, at: &Node, body: &str) -> Option<String> {
        let is_named = !credentials::find(body, Scope::Request).is_empty();
        if is_named || has_secret_url(body) || has_key(body) {
            return None;
        }
        let fields = FIELD.captures_iter(body).filter(|field| is_credential_name(&field[1]));
        let logins = LOGIN.captures_iter(body).map(|line| line.get(1));
        let variables = fields.map(|field| field.get(2)).chain(logins);
        let secret: BTreeSet<&str> =
            variables.map(|name| Some(name?.as_str())).collect::<Option<_>>()?;
        Some(self.hide_variables(at, body, |name| secret.contains(name) || may_be_secret(name)))
    }

    /// The `headers` of an endpoint or a provider, with secrets in place of credentials.
    pub(super) fn headers(
        &mut self,
        of: &Node,
        owner: &str,
    ) -> Result<Map<String, Value>, Refusal> {
        let mut headers = Map::new();
        for (name, at) in mapping(of, "headers")?.map(Node::sorted_entries).unwrap_or_default() {
            let value = text(at)?;
            let scheme = ["Bearer ", "Basic ", "Token "].into_iter().find(|s| value.starts_with(s));
            let is_harmless = has_word(HARMLESS_HEADERS, &name.to_ascii_lowercase());
            let is_secret = is_credential_name(name)
                || scheme.is_some()
                || has_secret_url(value)
                || !is_harmless && has_key(value);
            let public = if is_secret && !value.is_empty() {
                let (scheme, credential) = value.split_at(scheme.map_or(0, str::len));
                let content = match scheme.trim() {
                    "" => "this value".to_owned(),
                    word => format!("this value without {word}"),
                };
                let secret = self.secret(at, credential, &format!("{owner} {name}"), &content);
                format!("{scheme}{}", reference(&secret))
            } else {
                let is_secret = if is_harmless { is_credential_name } else { may_be_secret };
                self.hide_variables(at, value, is_secret)
            };
            headers.insert(name.to_owned(), public.into());
        }
        Ok(headers)
    }

    /// Declares the parameters of each probe, so that none can be applied without its values.
    pub(super) fn finish(self) -> Imported {
        let mut imported = self.report.finish();
        imported.lost_settings = self.lost_settings.len();
        imported.documents.sort_by_key(|document| document["kind"] != "Probe");
        let names = |value: &Value| -> Map<String, Value> {
            let text = value.to_string();
            VARIABLE.captures_iter(&text).map(|found| (found[1].to_owned(), json!({}))).collect()
        };
        let mut flags = BTreeSet::new();
        for document in &mut imported.documents {
            flags.extend(names(document).keys().map(|name| format!("--set {name}=VALUE")));
            let declared = names(&document["spec"]);
            if document["kind"] == "Probe" && !declared.is_empty() {
                document["spec"]["parameters"] = declared.into();
            }
        }
        if !flags.is_empty() {
            let flags = Vec::from_iter(flags).join(" ");
            imported.notes.push(format!(
                "variables are parameters now, which each viewer can read: pass {flags}"
            ));
        }
        imported
    }
}

/// Whether a variable that a request sends must be a secret, because its name leaves a doubt.
pub(super) fn may_be_secret(variable: &str) -> bool {
    let last = variable.rsplit('_').next().unwrap_or_default().to_ascii_lowercase();
    is_credential_name(variable) || !has_word(HARMLESS_WORDS, &last)
}

/// Whether a text in any syntax has a URL with a credential.
fn has_secret_url(text: &str) -> bool {
    text.split(['"', '\'', '<', '>']).any(|part| part.contains("://") && has_secret(part))
}

pub(super) fn has_word(words: &str, word: &str) -> bool {
    words.split(' ').any(|known| known == word)
}
