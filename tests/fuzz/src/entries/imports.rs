//! The fuzz entry for the files of Gatus, Sloth, Pyrra and Prometheus.

use probity_resources::SourceFile;
use probity_resources::import::prometheus::{self, Modules, Spec, Wanted};
use probity_resources::import::{gatus, pyrra, sloth};

use super::{text, texts};

/// Each module is a plain HTTP request.
struct Http;

impl Modules for Http {
    fn address(&self, _: &str, target: &str) -> String {
        probity_prober::blackbox::http_url(target, false)
    }

    fn convert(&self, _: &Wanted, _: &mut Vec<String>) -> Result<Spec, String> {
        Ok(Spec::from_iter([("http".to_owned(), Spec::new().into())]))
    }
}

/// Also checks that the documents of each import are valid together.
pub(crate) fn imports(bytes: &[u8]) {
    let file = |text: String| SourceFile { name: "fuzz".to_owned(), text };
    let files = [file(text(bytes))];
    let url = Some("http://127.0.0.1:9090");
    let results = [
        sloth::import(&files, sloth::Options { prometheus: url, period_us: 30 * 86_400_000_000 }),
        pyrra::import(&files, url),
        prometheus::import(&files, &Http, 300_000_000),
    ];
    for imported in results.into_iter().flatten() {
        let files: Vec<_> = imported.documents.iter().map(|d| file(d.to_string())).collect();
        assert_eq!(probity_resources::parse(&files, "default").problems, []);
    }
    if let Ok(imported) = gatus::import(&files) {
        let files: Vec<_> = imported.documents.iter().map(|d| file(d.to_string())).collect();
        // The parameters have no values yet.
        let parsed = probity_resources::parse_names(&files, "default", &Default::default());
        assert_eq!(parsed.problems, []);
    }
}

pub(crate) fn import_seeds() -> Vec<Vec<u8>> {
    let jobs = include_str!("../../samples/prometheus.yaml");
    texts(&[
        include_str!("../../samples/sloth.yaml"),
        include_str!("../../samples/pyrra.yaml"),
        include_str!("../../samples/gatus.yaml"),
        jobs,
        &format!("{jobs}      - {{action: labelmap, regex: '(t.+)', replacement: a_$1}}\n"),
        &jobs.replace("file_sd", "kubernetes_sd").replace("files:", "role: service #"),
    ])
}
