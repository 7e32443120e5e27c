//! Converts the jobs of a `prometheus.yml` that ask blackbox_exporter to Probes.
//!
//! Such a job has the path `/probe`. Its relabelling decides the target, the module and the labels,
//! so the import runs these rules. Each Probe gets an alert for targets that are down.

mod discovery;
mod modules;
mod probes;
mod relabel;

use probity_input::Node;
use probity_proto::units::format_duration;

use super::nodes::{self, Labels, Refusal, given, mapping, required, text, text_of};
use super::report::{Imported, Report, documents};
use crate::inventory::ADDRESS;
use crate::{Problem, SourceFile};
use discovery::Source;
pub use modules::{Modules, Spec, Wanted};
use probes::{Groups, INTERVAL, Job, MODULE, TIMEOUT};
use relabel::{Relabeller, Rule, Target};

const PATH: &str = "__metrics_path__";
/// Limit for the static targets of an import, times the labels of each.
const TARGET_LABELS_MAX: usize = 1_000_000;
/// The keys of a job that are converted, or that only say how Prometheus reaches the exporter.
const JOB_KEYS: [&str; 15] = [
    "job_name",
    "metrics_path",
    "params",
    "scrape_interval",
    "scrape_timeout",
    "static_configs",
    "relabel_configs",
    "scheme",
    "honor_labels",
    "honor_timestamps",
    "follow_redirects",
    "enable_http2",
    "basic_auth",
    "authorization",
    "tls_config",
];

/// The section `global`.
struct Global {
    interval_us: u64,
    timeout_us: u64,
    external_labels: Labels,
}

impl Global {
    fn read(node: Option<&Node>) -> Result<Global, Refusal> {
        let time = |key| node.map_or(Ok(None), |node| nodes::duration(node, key));
        let labels = node.map(|node| nodes::labels(node, "external_labels")).transpose()?;
        Ok(Global {
            interval_us: time("scrape_interval")?.unwrap_or(60_000_000),
            timeout_us: time("scrape_timeout")?.unwrap_or(10_000_000),
            external_labels: labels.unwrap_or_default(),
        })
    }
}

struct Importer<'m> {
    global: Global,
    down_for_us: u64,
    modules: &'m dyn Modules,
    relabeller: Relabeller,
    target_labels: usize,
    report: Report,
}

/// Converts the jobs of all `files`, which share the first section `global`. A target alerts when
/// it is down for `down_for_us`. Fails if a file is not YAML, or if `global` is wrong.
pub fn import(
    files: &[SourceFile],
    modules: &dyn Modules,
    down_for_us: u64,
) -> Result<Imported, Problem> {
    let all = documents(files)?;
    let with_global = all.iter().find(|(_, document)| given(document, "global").is_some());
    let global = with_global.map_or(Ok(None), |(_, document)| mapping(document, "global"));
    let global = global.and_then(Global::read).map_err(|Refusal { place, message }| Problem {
        file: with_global.map(|(file, _)| (*file).to_owned()).unwrap_or_default(),
        line: place.0,
        column: place.1,
        message,
        ..Problem::default()
    })?;
    let (relabeller, report) = Default::default();
    let mut importer =
        Importer { global, down_for_us, modules, relabeller, target_labels: 0, report };
    for (file, document) in &all {
        importer.report.file = (*file).to_owned();
        if let Err(refusal) = importer.document(document) {
            importer.report.leave_out("a file", refusal);
        }
    }
    Ok(importer.report.finish())
}

impl Importer<'_> {
    fn document(&mut self, document: &Node) -> Result<(), Refusal> {
        if given(document, "rule_files").is_some() {
            let message = format!(
                "not kept: rule_files (each Probe alerts when a target is down for {}; \
                 --down-for changes that)",
                format_duration(self.down_for_us)
            );
            self.report.note(document.place_of("rule_files"), message);
        }
        if given(document, "scrape_config_files").is_some() {
            let message = "scrape_config_files are not opened: name them after this file";
            self.report.note(document.place_of("scrape_config_files"), message);
        }
        // The Prometheus Operator takes additional jobs as a bare list.
        let jobs = match given(document, "job_name") {
            Some(_) => std::slice::from_ref(document),
            None => nodes::list(document, "scrape_configs")?,
        };
        for job in jobs {
            let name = text_of(job, "job_name").unwrap_or_default();
            if !asks_blackbox(job, name) {
                self.report.note(job.place(), "skipped a job that does not ask blackbox_exporter");
                continue;
            }
            match self.job(job) {
                Ok(0) => {}
                result => self.report.count(&format!("the job {name:?}"), result.map(drop)),
            }
        }
        Ok(())
    }

    /// Returns the number of its Probes.
    fn job(&mut self, node: &Node) -> Result<usize, Refusal> {
        let name = text(required(node, "job_name")?)?;
        let labels = self.job_labels(node, name)?;
        let rules = self.relabeller.rules(node)?;
        let entries = node.sorted_entries();
        let sources = entries.iter().map(|(key, _)| *key).filter(|k| k.ends_with("_sd_configs"));
        let sources: Vec<&str> = sources.collect();
        self.report.note_other_keys(node, &[&JOB_KEYS[..], &sources].concat());
        let fixed = self.fixed_targets(node, &labels, &rules)?;
        let mut discoveries = Vec::new();
        for key in sources {
            discoveries.extend(nodes::list(node, key)?.iter().map(|entry| (key, entry)));
        }
        if fixed.is_empty() && discoveries.is_empty() {
            self.report.note(node.place(), format!("skipped the job {name:?}: it has no targets"));
        }
        let mut job = Job {
            name,
            node,
            external_labels: &self.global.external_labels,
            down_for_us: self.down_for_us,
            modules: self.modules,
            report: &mut self.report,
            probes: 0,
        };
        let mut groups = Groups::default();
        for (at, target) in &fixed {
            if let Err(refusal) = job.group(at, target, &mut groups) {
                job.report.leave_out(&format!("a target of the job {name:?}"), refusal);
            }
        }
        job.add_groups(groups);
        for (key, at) in discoveries {
            job.report.check_room(at)?;
            let ending = if fixed.is_empty() { "" } else { key.trim_end_matches("_sd_configs") };
            let probe = job.report.unique_name(at, "", &format!("{name}-{ending}"));
            let added = Source::read(key, at, &probe, job.report).and_then(|source| {
                let target = Target::discovered(labels.clone(), source.label_prefix());
                let target = self.relabeller.run(&rules, target)?;
                let target = target.ok_or_else(|| Refusal::at(at, "a rule drops all targets"))?;
                job.add_discovered((at, probe), source, &target)
            });
            if let Err(refusal) = added {
                job.report.leave_out(&format!("{key} of the job {name:?}"), refusal);
            }
        }
        Ok(job.probes)
    }

    /// The labels that each target of a job has before relabelling.
    fn job_labels(&self, job: &Node, name: &str) -> Result<Labels, Refusal> {
        let time = |key, usual_us| {
            nodes::duration(job, key).map(|own| format_duration(own.unwrap_or(usual_us)))
        };
        let mut labels = Labels::from([
            ("job".to_owned(), name.to_owned()),
            (PATH.to_owned(), text_of(job, "metrics_path")?.to_owned()),
            ("__scheme__".to_owned(), given(job, "scheme").map_or(Ok("http"), text)?.to_owned()),
            (INTERVAL.to_owned(), time("scrape_interval", self.global.interval_us)?),
            (TIMEOUT.to_owned(), time("scrape_timeout", self.global.timeout_us)?),
        ]);
        let Some(params) = mapping(job, "params")? else { return Ok(labels) };
        for (key, _) in params.sorted_entries().iter().take(probity_proto::names::LABELS_MAX) {
            // blackbox_exporter reads the first value.
            let first = nodes::texts(params, key)?.first().map(|first| (*first).to_owned());
            labels.extend(first.map(|first| (format!("__param_{key}"), first)));
        }
        Ok(labels)
    }

    /// The static targets that the rules keep, each with its place.
    fn fixed_targets<'n>(
        &mut self,
        job: &'n Node,
        of_job: &Labels,
        rules: &[Rule<'_>],
    ) -> Result<Vec<(&'n Node, Target)>, Refusal> {
        let mut kept = Vec::new();
        for group in nodes::list(job, "static_configs")? {
            self.report.note_other_keys(group, &["targets", "labels"]);
            let mut labels = of_job.clone();
            labels.extend(nodes::labels(group, "labels")?);
            let bytes: usize = labels.iter().map(|(name, value)| name.len() + value.len()).sum();
            for at in nodes::list(group, "targets")? {
                self.target_labels += labels.len() + rules.len() + bytes / 64;
                if self.target_labels > TARGET_LABELS_MAX {
                    return Err(Refusal::at(at, "too many targets (import fewer at a time)"));
                }
                labels.insert(ADDRESS.to_owned(), text(at)?.to_owned());
                let target = self.relabeller.run(rules, Target::fixed(labels.clone()))?;
                kept.extend(target.map(|target| (at, target)));
            }
        }
        Ok(kept)
    }
}

/// Other exporters use the path `/probe` too, so a job needs a second sign: a module, or the name
/// or the port of blackbox_exporter.
fn asks_blackbox(job: &Node, name: &str) -> bool {
    let rules = nodes::list(job, "relabel_configs").unwrap_or_default();
    let set_to = |label: &'static str| {
        let setting = rules.iter().filter(move |rule| text_of(rule, "target_label") == Ok(label));
        setting.map(|rule| text_of(rule, "replacement").unwrap_or_default())
    };
    let mut paths = text_of(job, "metrics_path").into_iter().chain(set_to(PATH));
    let has_module = given(job, "params").is_some_and(|params| given(params, "module").is_some());
    let is_named = |text: &str| text.to_lowercase().contains("blackbox") || text.ends_with(":9115");
    paths.any(|path| path.trim_end_matches('/').rsplit('/').next() == Some("probe"))
        && (has_module
            || set_to(MODULE).next().is_some()
            || is_named(name)
            || set_to(ADDRESS).any(is_named))
}
