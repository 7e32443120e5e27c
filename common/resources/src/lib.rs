//! Parses the text that people write: resources, `blackbox.yml` and inventories of targets.
//!
//! Resources are the YAML documents that operators apply. They are checked as a whole, and
//! converted ("lowered") to protobuf messages in which every default is filled in. All problems of
//! all documents are reported at once, each with its file, line and column, what is wrong, and what
//! is expected.
//!
//! Architecture invariant: this crate is pure, and the crates that apply log commands do not depend
//! on it. So the compiler ensures that applying a command never parses these texts.

pub mod blackbox;
pub mod chat;
mod credentials;
mod define;
pub mod discovery;
mod docs;
mod errors;
pub mod former_name;
pub mod greetings;
pub mod hidden_fields;
pub mod import;
mod inventory;
pub mod json;
mod kinds;
mod made_nodes;
pub mod manifests;
pub mod oddity;
pub mod owned_slo;
mod parameters;
mod patterns;
mod problem;
pub mod promql;
pub mod proposal;
mod read;
mod recognition;
mod secret_name;
mod stored_document;
mod strict_defaults;
pub mod target_url;
pub mod template;
pub mod url_keys;
mod urls;
mod viewers_copy;
pub mod web_url;
mod written_settings;

use std::collections::{BTreeMap, BTreeSet};

pub use docs::{FieldDoc, explain, explain_in, json_schema, reference, structural_schema};
pub use import::chaostoolkit;
pub use kinds::maintenance::typed_selector::maintenance_selector;
pub use kinds::probe::{
    BODY_BYTES_DEFAULT, BODY_BYTES_MAX, CODINGS, DECOMPRESSED_BYTES_DEFAULT, DEFAULT_INTERVAL,
    DEFAULT_TIMEOUT, FAMILIES, HTTP_VERSIONS, LOOK_MODES, MIN_DAYS_MAX, REDIRECTS_MAX, RETRIES_MAX,
    STARTTLS, TLS_VERSIONS, interface, json_path, pin, proxy_url, rcode_name, record_type_name,
    record_type_number, regex, registered_name, resolver_server, status_range, target_check,
};
pub use kinds::receiver::http_proxy_url;
pub use kinds::status_page::{
    STATUS_PAGE_ORIGINS_MAX, STATUS_PAGE_PROBES_MAX, logo_url, web_color, web_origin,
};
pub use parameters::ParameterUse;
pub use problem::Problem;
pub use read::choose;
pub use recognition::{has_gatus_endpoints, has_resources, resembles_resources};
pub use secret_name::{kubernetes_secret, secret_name};
pub use stored_document::{as_written, current_form};
pub use strict_defaults::StrictDefault;

use probity_input::{Node, tree};
use probity_proto::credentials::{Scope, hide_owned};
use probity_proto::v1::Resource;
use probity_proto::v1::resource::Spec;
use probity_proto::{OPENSLO_VERSION, ResourceKind, key, names};

use errors::ValidationErrors;
use kinds::openslo::group_by;
use kinds::probe::target_references;
use kinds::probe::unusable_targets;
use kinds::probe::unusable_targets::{Origin, Unusable};
use manifests::Manifests;
use parameters::{Given, Parameters};
use read::At;
use recognition::{is_of_gatus, listed};
use stored_document::SERVER_KEYS;

/// Limit for the number of documents that are applied together.
const DOCUMENTS_MAX: usize = 10_000;

/// A file to parse.
#[derive(Debug, Clone)]
pub struct SourceFile {
    /// The name, for messages.
    pub name: String,
    /// The whole text.
    pub text: String,
}

/// A resource, and the YAML tree that it was read from.
#[derive(Debug, Clone)]
pub struct ParsedResource {
    /// The resource as a protobuf message. Its generation, creation time and update time are not
    /// set yet.
    pub resource: Resource,
    /// The name of its file.
    pub file: String,
    tree: Node,
    strict_default: Option<StrictDefault>,
    if_new: Vec<Problem>,
}

impl ParsedResource {
    /// The default that the parser has added, and that a stored probe may lack.
    pub fn strict_default(&self) -> Option<StrictDefault> {
        self.strict_default
    }

    /// Gives the resource the meaning that it had before that default.
    pub fn remove_strict_default(&mut self) {
        if let Some(added) = self.strict_default.take() {
            added.remove_from(&mut self.resource);
        }
    }

    /// Whether the document has the key at `path`, which is below its top level.
    pub fn has(&self, path: &str) -> bool {
        let parent = path.rsplit_once('.').map_or("", |(parent, _)| parent);
        self.tree.place_of(path) != self.tree.place_of(parent)
    }

    /// Creates a problem for an error that was found after parsing. The problem gets the line and
    /// column of the field at `path`.
    pub fn problem(
        &self,
        path: &str,
        message: impl Into<String>,
        hint: impl Into<String>,
    ) -> Problem {
        let (line, column) = self.tree.place_of(path);
        Problem {
            file: self.file.clone(),
            line,
            column,
            path: path.to_owned(),
            message: hide_owned(message.into(), Scope::Urls),
            hint: hide_owned(hint.into(), Scope::Urls),
        }
    }

    /// Returns the problems for which a new or changed resource is rejected. A stored resource can
    /// have them and be applied again.
    pub fn problems_if_new(&self) -> Vec<Problem> {
        [self.unusable_targets(), self.if_new.clone()].concat()
    }

    /// Returns the first targets of a probe that can never work. They are not among the problems
    /// of [`parse`], because a stored probe can have them and be applied again.
    pub fn unusable_targets(&self) -> Vec<Problem> {
        let Some(Spec::Probe(probe)) = &self.resource.spec else { return Vec::new() };
        let list = self.tree.get("spec").and_then(|spec| spec.get("targets"));
        let is_list = list.is_some_and(|list| !list.is_null());
        let is_long = list.is_some_and(|list| list.get("static").is_some());
        let problem = |Unusable { origin, message, hint }| {
            let path = match origin {
                Origin::Target(i) if is_long => format!("spec.targets.static[{i}]"),
                Origin::Target(i) if is_list => format!("spec.targets[{i}]"),
                Origin::Target(_) => "spec.target".to_owned(),
                Origin::Field(path) => format!("spec.{path}"),
            };
            self.problem(&path, message, hint)
        };
        let unfilled = target_references::unfilled(probe, &self.tree).into_iter();
        let unfilled =
            unfilled.map(|(path, why)| self.problem(&path, why, target_references::HINT));
        unusable_targets::find(probe).into_iter().map(problem).chain(unfilled).collect()
    }
}

/// The result of parsing. The resources are only usable if there are no problems.
#[derive(Debug, Default)]
pub struct Parsed {
    /// The well-formed resources.
    pub resources: Vec<ParsedResource>,
    /// All problems.
    pub problems: Vec<Problem>,
    /// Spellings that are accepted, but may not mean what their author expects.
    pub warnings: Vec<Problem>,
    /// What has happened to the `$(params.NAME)` references.
    pub parameters: ParameterUse,
    /// If the files were read as manifests: the number of their GameDay and Drill objects.
    pub experiments: Option<usize>,
}

impl Parsed {
    /// Refuses to prune by files that contain nothing, such as the output of a broken template.
    pub fn check_prune(&self) -> Result<(), &'static str> {
        if self.resources.is_empty() && self.problems.is_empty() {
            return Err("the files contain no resources, so --prune would delete all that match \
                the selector; nothing was changed (`probity delete` deletes resources)");
        }
        Ok(())
    }
}

/// Parses the YAML documents in `files`, and converts each document to a `Resource`.
pub fn parse(files: &[SourceFile], default_namespace: &str) -> Parsed {
    parse_files(files, default_namespace, Reader::default())
}

/// Like [`parse_to_store`]. But if a document is a manifest for Kubernetes, all are read as the
/// operator would read them, with these `trusted` namespaces.
pub fn parse_any(
    files: &[SourceFile],
    default_namespace: &str,
    values: &BTreeMap<String, String>,
    trusted: BTreeSet<String>,
) -> Parsed {
    let has_manifest = |file: &SourceFile| {
        let all = tree::parse(&file.text, &mut tree::Remaining::default()).unwrap_or_default();
        let items = all.iter().filter_map(listed).flatten();
        items.chain(&all).any(manifests::is_manifest)
    };
    let mut reader = Reader::new(Given::ToStore(values));
    if files.iter().filter(|file| file.text.contains("probity.")).any(has_manifest) {
        reader = Reader { manifests: Some(Manifests::new(trusted)), ..Reader::default() };
    }
    parse_files(files, default_namespace, reader)
}

/// Like [`parse`], with `values` in place of the defaults of the probes' parameters.
pub fn parse_with(
    files: &[SourceFile],
    default_namespace: &str,
    values: &BTreeMap<String, String>,
) -> Parsed {
    parse_files(files, default_namespace, Reader::new(Given::ForOneRun(values)))
}

/// Like [`parse`]. The `values` become the defaults of the probes' parameters, so a stored document
/// says what runs.
pub fn parse_to_store(
    files: &[SourceFile],
    default_namespace: &str,
    values: &BTreeMap<String, String>,
) -> Parsed {
    parse_files(files, default_namespace, Reader::new(Given::ToStore(values)))
}

/// Like [`parse_to_store`], for a caller that applies nothing. If a `spec` lacks the value of a
/// parameter, it is not validated, and the resource has only its metadata and its document.
pub fn parse_names(
    files: &[SourceFile],
    default_namespace: &str,
    values: &BTreeMap<String, String>,
) -> Parsed {
    let mut reader = Reader::new(Given::ToStore(values));
    reader.parameters.needs_only_names = true;
    parse_files(files, default_namespace, reader)
}

fn parse_files<'f>(
    files: &'f [SourceFile],
    default_namespace: &str,
    mut reader: Reader<'f>,
) -> Parsed {
    for file in files {
        reader.errors.begin(&file.name);
        match tree::parse(&file.text, &mut reader.room) {
            Ok(documents) => {
                documents.iter().for_each(|d| reader.document_or_list(file, d, default_namespace));
            }
            Err(broken) => reader.errors.broken(broken),
        }
    }
    reader.add_owned_slos();
    let warnings = std::mem::take(&mut reader.errors.warnings);
    Parsed {
        resources: reader.resources,
        problems: reader.errors.into_problems(),
        warnings,
        parameters: reader.parameters.used,
        experiments: reader.manifests.map(|manifests| manifests.experiments),
    }
}

/// Reads all documents that are applied together. These documents share one set of limits.
#[derive(Default)]
struct Reader<'f> {
    room: tree::Remaining,
    documents: usize,
    /// The file and line of each resource, by kind, namespace and name.
    places: BTreeMap<String, (&'f str, u32)>,
    resources: Vec<ParsedResource>,
    /// The SLOs that the probes so far ask for.
    owned_slos: Vec<ParsedResource>,
    errors: ValidationErrors,
    parameters: Parameters<'f>,
    manifests: Option<Manifests>,
}

impl<'f> Reader<'f> {
    fn new(given: Given<'f>) -> Self {
        Reader { parameters: Parameters::new(given), ..Reader::default() }
    }

    fn document_or_list(&mut self, file: &'f SourceFile, tree: &Node, default_namespace: &str) {
        let Some(items) = listed(tree) else {
            return self.document(file, tree.clone(), default_namespace);
        };
        for item in items.iter().filter(|item| !item.is_null()) {
            self.document_or_list(file, item, default_namespace);
        }
    }

    fn document(&mut self, file: &'f SourceFile, tree: Node, default_namespace: &str) {
        let errors = &mut self.errors;
        errors.begin(&file.name);
        self.documents += 1;
        if self.documents > DOCUMENTS_MAX {
            let message = format!("more than {DOCUMENTS_MAX} documents in one apply");
            return errors.add("", (tree.line, tree.column), message, "apply fewer at a time");
        }
        if is_of_gatus(&tree) {
            let hint = format!("convert it with `probity import gatus {}`", file.name);
            return errors.add("", tree.place(), "this is a configuration of Gatus", hint);
        }
        let converted = match &mut self.manifests {
            Some(manifests) => manifests.convert(tree, errors),
            None => Some(tree),
        };
        let Some(tree) = converted else { return };
        let Some(tree) = self.parameters.prepare(tree, errors) else { return };
        let Some(mut resource) = read(&tree, default_namespace, &mut self.parameters, errors)
        else {
            return;
        };
        if let Some(manifests) = &self.manifests {
            manifests.confine(&resource, &tree, errors);
        }
        let key = key::joined(&[&resource.kind, &resource.namespace, &resource.name]);
        if let Some((first_file, first_line)) = self.places.insert(key, (&file.name, tree.line)) {
            errors.add(
                "metadata.name",
                tree.place_of("metadata.name"),
                format!("{} {:?} is given twice", resource.kind, resource.name),
                format!("first at {first_file}:{first_line}"),
            );
        }
        if errors.is_empty() {
            let strict_default = StrictDefault::add_to(&mut resource, &tree);
            let if_new = std::mem::take(&mut errors.if_new);
            let parsed =
                ParsedResource { resource, file: file.name.clone(), tree, strict_default, if_new };
            if let Some(percent) = errors.owned_slo.take() {
                self.read_owned_slo(&parsed, &percent);
            }
            self.resources.push(parsed);
        }
    }

    fn read_owned_slo(&mut self, probe: &ParsedResource, percent: &str) {
        let place = probe.tree.place_of("spec.slo");
        if probe.resource.name.len() > owned_slo::PROBE_NAME_BYTES_MAX {
            let message = "the name of the probe is too long for the name of its SLO";
            let hint = format!("expected at most {} characters", owned_slo::PROBE_NAME_BYTES_MAX);
            return self.errors.add("spec.slo", place, message, hint);
        }
        let policy = self.errors.owned_slo_policy.take();
        let tree = owned_slo::document(&probe.resource, percent, policy.as_deref(), place);
        self.errors.begin(&probe.file);
        let namespace = &probe.resource.namespace;
        if let Some(resource) = read(&tree, namespace, &mut self.parameters, &mut self.errors) {
            self.owned_slos.push(ParsedResource {
                resource,
                file: probe.file.clone(),
                tree,
                strict_default: None,
                if_new: Vec::new(),
            });
        }
    }

    /// Appends the SLOs of probes. Each replaces its own copy, which the output of `get` contains.
    fn add_owned_slos(&mut self) {
        let key_of = |r: &Resource| key::joined(&[&r.kind, &r.namespace, &r.name]);
        let owned: BTreeSet<_> = self.owned_slos.iter().map(|slo| key_of(&slo.resource)).collect();
        self.resources.retain(|ParsedResource { resource, file, tree, .. }| {
            if resource.kind != ResourceKind::Slo || !owned.contains(&key_of(resource)) {
                return true;
            }
            if owned_slo::owner(resource).is_none() {
                let message = format!("the slo of a probe also creates SLO {:?}", resource.name);
                let place = tree.place_of("metadata.name");
                self.errors.begin(file);
                self.errors.add("metadata.name", place, message, "rename this one");
            }
            false
        });
        self.resources.append(&mut self.owned_slos);
    }
}

/// Converts one YAML document to a resource. Returns `None` if the document does not state a known
/// kind. After other errors, the resource is still returned, but the caller can only rely on its
/// name.
fn read(
    tree: &Node,
    default_namespace: &str,
    parameters: &mut Parameters<'_>,
    errors: &mut ValidationErrors,
) -> Option<Resource> {
    let mut top = At { path: String::new(), node: tree }.fields(errors)?;
    let api = top.need_text("apiVersion", errors);
    let kind_at = top.required("kind", errors)?;
    let kind = self::kind(&kind_at, errors)?;
    if api != kind.api_version() && !api.is_empty() {
        let message = format!("kind {kind} does not belong to {api:?}");
        let hint = format!("expected {}", kind.api_version());
        errors.add("apiVersion", tree.place_of("apiVersion"), message, hint);
        // Other versions of OpenSLO have other fields, each of which would be a further error.
        if api.starts_with("openslo/") && api != OPENSLO_VERSION {
            return None;
        }
    }
    let definition = kinds::definition(kind);
    let metadata = top.required("metadata", errors).and_then(|at| {
        let metadata = definition.metadata.read(&at, errors)?;
        Some((namespace(&metadata, default_namespace, &at, errors), metadata))
    });
    let (namespace, metadata) = metadata.unwrap_or_default();
    former_name::check(kind, &namespace, &metadata, tree, errors);
    let spec = if definition.needs_spec { top.required("spec", errors) } else { top.get("spec") };
    top.ignore(SERVER_KEYS);
    viewers_copy::reject(tree, errors);
    top.finish(errors);
    let mut spec = match spec {
        Some(at) if parameters.skips(at.node, kind) => None,
        Some(at) if kind == ResourceKind::Probe => parameters
            .fill(&at, errors)
            .and_then(|node| definition.spec.read(&At { path: at.path, node: &node }, errors)),
        Some(at) => definition.spec.read(&at, errors),
        None if definition.needs_spec => None,
        None => Some(definition.spec.value_of("{}")),
    };
    if let Some((spec, labels)) = spec.as_mut().zip(metadata.annotations.get(group_by::ANNOTATION))
        && let Err(message) = group_by::set(spec, labels)
    {
        let path = format!("metadata.annotations.{}", group_by::ANNOTATION);
        errors.add(&path, tree.place_of(&path), message, "");
    }
    let document_json = stored_document::json(tree, &errors.readings);
    let is_probe = kind == ResourceKind::Probe;
    Some(Resource {
        kind: kind.into(),
        namespace,
        name: metadata.name,
        labels: metadata.labels,
        written: if is_probe { written_settings::read(&document_json).map(Box::new) } else { None },
        document_json,
        spec,
        ..Resource::default()
    })
}

fn kind(at: &At<'_>, errors: &mut ValidationErrors) -> Option<ResourceKind> {
    let name = at.text(errors)?;
    let kind = ResourceKind::from_name(&name);
    if kind.is_none() {
        let known = ResourceKind::ALL.map(ResourceKind::name);
        let hint = read::suggest(&name, &known).map_or_else(
            || format!("known: {}", known.join(", ")),
            |k| format!("did you mean {k:?}?"),
        );
        at.reject(errors, format!("unknown kind {name:?}"), hint);
    }
    kind
}

fn namespace(
    metadata: &kinds::Metadata,
    default: &str,
    at: &At<'_>,
    errors: &mut ValidationErrors,
) -> String {
    // OpenSLO documents have no namespace field, but can name a namespace in an annotation.
    let (text, hint) = match (&metadata.namespace, metadata.annotations.get("probity/namespace")) {
        (Some(own), _) => return own.clone(),
        (None, Some(annotated)) => (annotated.as_str(), "from the annotation probity/namespace"),
        (None, None) => (default, "from the option -n, or the parameter namespace of a request"),
    };
    if let Err(message) = names::Name::check(text) {
        errors.add("metadata.namespace", at.place(), message, hint);
    }
    text.to_owned()
}
