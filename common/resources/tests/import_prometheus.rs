//! Tests of the import of the blackbox jobs of a `prometheus.yml`.

use probity_proto::units::format_duration;
use probity_resources::SourceFile;
use probity_resources::import::Imported;
use probity_resources::import::prometheus::{Modules, Spec, Wanted, import};
use serde_json::{Value, json};

use crate::import_slos::assert_noted;

const SAMPLE: &str = include_str!("imports/prometheus.yaml");
const COPY: &str = "{source_labels: [__address__], target_label: __param_target}";

/// The name of a module begins with its kind.
struct ByName;

impl Modules for ByName {
    fn address(&self, module: &str, target: &str) -> String {
        let needs_scheme = module.starts_with("http") && !target.contains("://");
        format!("{}{target}", if needs_scheme { "http://" } else { "" })
    }

    fn convert(&self, wanted: &Wanted, _: &mut Vec<String>) -> Result<Spec, String> {
        let (kind, _) = wanted.module.split_once('_').ok_or("no such module")?;
        let [interval, timeout] = [wanted.interval_us, wanted.timeout_us].map(format_duration);
        let spec = json!({kind: {}, "interval": interval, "timeout": timeout});
        Ok(spec.as_object().expect("a mapping").clone())
    }
}

fn imported(text: &str) -> Imported {
    let file = SourceFile { name: "p.yml".to_owned(), text: text.to_owned() };
    import(&[file], &ByName, 300_000_000).expect("YAML")
}

fn job(module: &str, source: &str, rules: &str) -> Imported {
    imported(&format!(
        "- {{job_name: j, metrics_path: /probe, params: {{module: [{module}]}}, {source}, \
         relabel_configs: [{rules}]}}"
    ))
}

fn only(imported: &Imported) -> &Value {
    let [probe] = imported.documents.as_slice() else { panic!("{imported:#?}") };
    probe
}

#[test]
fn targets_with_the_same_labels_share_a_probe() {
    let imported = imported(SAMPLE);

    let names: Vec<&Value> = imported.documents.iter().map(|d| &d["metadata"]["name"]).collect();
    assert_eq!(names, ["sites-critical-payments", "sites-press", "sites-file"]);
    let [payments, _, files] = imported.documents.as_slice() else { panic!() };
    assert_eq!(payments["metadata"]["labels"], json!({"job": "sites", "team": "payments"}));
    assert_eq!(
        payments["spec"],
        json!({"http": {}, "interval": "15s", "timeout": "4.5s",
            "alerts": [{"downFor": "5m", "severity": "critical"}],
            "targets": {"static": [{"address": "https://shop.example.com/"},
                {"address": "https://pay.example.com/"}]}})
    );
    assert_eq!(files["spec"]["targets"], json!({"fileSD": {"files": ["*.json"]}, "max": 10_000}));
    assert_eq!((imported.converted, imported.left_out), (1, 0));
    assert_noted(&imported, "p.yml:4:5: skipped a job");
    assert_noted(&imported, "copy /etc/prometheus/sites/*.json into targetsDir");
}

#[test]
fn rules_decide_the_static_targets() {
    let part = |regex: &str, to: &str, with: &str| {
        format!(
            "{{source_labels: [__address__], regex: '{regex}', target_label: {to}, \
             replacement: '{with}'}}"
        )
    };
    let target = |regex, with| part(regex, "__param_target", with);
    for (targets, rules, expected) in [
        (
            "a:1, b",
            target("(.*?)(:.*)?", "${1}:22"),
            json!([{"address": "a:22"}, {"address": "b:22"}]),
        ),
        (
            "'a:1;till'",
            format!("{}, {}", target("(.*);.*", "$1"), part(".*;(.*)", "instance", "$1")),
            json!([{"address": "a:1", "key": "till"}]),
        ),
        (
            "a:1, b:1, a:1",
            format!("{COPY}, {{action: drop, source_labels: [__address__], regex: b.*}}"),
            json!([{"address": "a:1"}]),
        ),
        (
            "a:1, b:1",
            format!("{COPY}, {{target_label: instance, replacement: same}}"),
            json!([{"address": "a:1", "key": "same"}, {"address": "b:1"}]),
        ),
        (
            "A:1",
            "{action: lowercase, source_labels: [__address__], target_label: __tmp_target}, \
             {action: labelmap, regex: __tmp_(.+), replacement: __param_$1}"
                .to_owned(),
            json!([{"address": "a:1"}]),
        ),
    ] {
        let imported = job("tcp_a", &format!("static_configs: [{{targets: [{targets}]}}]"), &rules);

        assert_eq!(only(&imported)["spec"]["targets"]["static"], expected, "{rules}");
    }
}

#[test]
fn label_of_a_target_can_choose_its_module_and_interval() {
    let groups = "static_configs: [{targets: [a], labels: {m: icmp_a, __scrape_interval__: 5s}}]";
    let rules = format!("{COPY}, {{source_labels: [m], target_label: __param_module}}");

    let imported = job("tcp_a", groups, &rules);

    let spec = &only(&imported)["spec"];
    assert_eq!((&spec["icmp"], &spec["interval"]), (&json!({}), &json!("5s")));
}

#[test]
fn discoveries_keep_their_source_and_the_text_around_the_address() {
    let ingress = "{source_labels: [__meta_kubernetes_ingress_scheme, __address__], regex: \
        '(.+);(.+)', replacement: '${1}://${2}/up', target_label: __param_target}, {action: keep, \
        source_labels: [__meta_kubernetes_ingress_label_probe], regex: 'yes|true'}";
    for (source, rules, pointer, expected, url) in [
        (
            "dns_sd_configs: [{names: [_a._tcp.example.com]}]",
            COPY,
            "/dnsSRV/names/0",
            "_a._tcp.example.com",
            json!("http://$(target.address)"),
        ),
        (
            "http_sd_configs: [{url: 'http://a/', basic_auth: {username: u, password: hush}}]",
            COPY,
            "/httpSD/auth/basic/password/secretRef",
            "j-discovery",
            Value::Null,
        ),
        (
            "kubernetes_sd_configs: [{role: ingress, selectors: [{role: ingress, label: a=b}]}]",
            ingress,
            "/kubernetes/selector",
            "a=b,probe in (yes,true)",
            json!("$(target.labels.__meta_kubernetes_ingress_scheme)://$(target.address)/up"),
        ),
    ] {
        let imported = job("http_a", source, rules);

        let spec = &only(&imported)["spec"];
        assert_eq!(spec["targets"].pointer(pointer), Some(&json!(expected)), "{spec}");
        assert_eq!(spec["http"]["url"], url);
        assert!(!format!("{imported:?}").contains("hush"), "{source}");
    }
}

#[test]
fn wrong_target_is_left_out_alone() {
    for (target, note) in [
        ("https://u:hush@b/", "it has a password or a token"),
        ("https://b/?a=1&access_token=hush", "it has a password or a token"),
        ("https://${HOST}/", "can never be reached"),
    ] {
        let imported =
            job("http_a", &format!("static_configs: [{{targets: [a, '{target}']}}]"), COPY);

        let kept = &only(&imported)["spec"]["targets"]["static"];
        assert_eq!(kept, &json!([{"address": "http://a", "key": "a"}]));
        assert_eq!(imported.left_out, 1);
        assert_noted(&imported, note);
        assert!(!format!("{imported:?}").contains("hush"), "{target}");
    }
}

#[test]
fn source_that_would_probe_other_targets_is_left_out() {
    let (fixed, files) =
        ("static_configs: [{targets: [a:1]}]", "file_sd_configs: [{files: [a.yml]}]");
    let tripling = ["{source_labels: [job, job, job], target_label: job}"; 20].join(", ");
    for (source, rule, note) in [
        (files, "{action: keep, source_labels: [env], regex: prod}", "cannot filter"),
        (files, "{source_labels: [module], target_label: __param_module}", "differs by target"),
        (
            files,
            "{source_labels: [__address__], regex: '(.*):.*', target_label: __param_target}",
            "takes the discovered address apart",
        ),
        ("consul_sd_configs: [{token: hush}]", "", "does not have this discovery"),
        ("kubernetes_sd_configs: [{role: pod}]", "", "not \"pod\""),
        ("dns_sd_configs: [{names: [a.b], type: A}]", "", "only records of type SRV"),
        ("http_sd_configs: [{url: 'http://a/?key=hush'}]", "", "a password or a token"),
        (fixed, "{target_label: __param_module, replacement: other}", "no such module"),
        (fixed, "{regex: '(', target_label: a}", "invalid regular expression"),
        (fixed, "{sourceLabels: [a], target_label: a}", "has no key \"sourceLabels\""),
        (
            fixed,
            "{action: hashmod, target_label: a}, {action: keep, source_labels: [a]}",
            "hashmod",
        ),
        (fixed, &tripling, "grows too long"),
    ] {
        let imported = job("tcp_a", source, &format!("{COPY}, {rule}"));

        assert_noted(&imported, note);
        assert_eq!((imported.documents.len(), imported.left_out), (0, 1), "{note}");
        assert!(!format!("{imported:?}").contains("hush"), "{source}");
    }
}
