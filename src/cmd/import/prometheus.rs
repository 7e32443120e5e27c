//! The command `import prometheus`. It converts the modules of the jobs as `import blackbox` does.

use std::collections::BTreeSet;

use probity_prober::blackbox::load;
use probity_resources::SourceFile;
use probity_resources::blackbox::{self, Config, Prober};
use probity_resources::import::prometheus::{Modules, Spec, Wanted, import};
use serde_json::Value;

use super::blackbox::{Import, address, resource_name};
use super::files::{print_imported, read_sources};
use crate::args::PrometheusImportArgs;
use crate::{Fail, Outcome};

/// What these names mean in the configuration that comes with blackbox_exporter.
const USUAL_MODULES: &str = "modules:
  http_2xx: {prober: http, http: {preferred_ip_protocol: ip4}}
  http_post_2xx: {prober: http, http: {method: POST}}
  tcp_connect: {prober: tcp}
  icmp: {prober: icmp}
  grpc: {prober: grpc, grpc: {tls: true, preferred_ip_protocol: ip4}}
  grpc_plain: {prober: grpc, grpc: {service: service1}}
";

struct Known {
    config: Config,
    /// The name of the file. `None`: the usual modules.
    file: Option<String>,
}

pub(super) fn run(args: &PrometheusImportArgs) -> Outcome {
    let config = match &args.blackbox {
        Some(path) => load(path).map_err(Fail::no)?,
        None => {
            let file = SourceFile { name: String::new(), text: USUAL_MODULES.to_owned() };
            blackbox::parse(&file).unwrap_or_default()
        }
    };
    let known = Known { config, file: args.blackbox.as_ref().map(|p| p.display().to_string()) };
    print_imported(import(&read_sources(&args.files)?, &known, args.down_for), "job")
}

impl Modules for Known {
    fn address(&self, module: &str, target: &str) -> String {
        let module = self.config.modules.get(module);
        module.map_or_else(|| target.to_owned(), |module| address(&module.prober, Some(target)))
    }

    fn convert(&self, wanted: &Wanted, notes: &mut Vec<String>) -> Result<Spec, String> {
        let name = &wanted.module;
        let Some(mut module) = self.config.modules.get(name).cloned() else {
            return Err(match &self.file {
                Some(file) => format!("{file} has no module {name:?}"),
                None => format!("the module {name:?} is not known: add --blackbox blackbox.yml"),
            });
        };
        if self.file.is_none() {
            notes.push("assumed to be the usual one: add --blackbox blackbox.yml".to_owned());
        }
        if module.timeout_us == 0 || module.timeout_us > wanted.timeout_us {
            module.timeout_us = wanted.timeout_us;
        }
        match &mut module.prober {
            _ if wanted.hostname.is_empty() => {}
            Prober::Http(http) => {
                http.headers.retain(|name, _| !name.eq_ignore_ascii_case("host"));
                http.headers.insert("Host".to_owned(), wanted.hostname.clone());
            }
            Prober::Tcp(tcp) if tcp.tls_config.server_name.is_empty() => {
                tcp.tls_config.server_name.clone_from(&wanted.hostname);
            }
            // blackbox_exporter ignores the parameter for other modules.
            _ => {}
        }
        // Secrets are named after the module, so that its probes share them.
        let name = resource_name(name, &mut BTreeSet::new());
        let mut import = Import { name, notes: Vec::new() };
        let document = import.probe(&module, &["target.invalid"], wanted.interval_us);
        let Some(Value::Object(mut spec)) = document.map(|mut probe| probe["spec"].take()) else {
            return Err(format!("its module {} is {}", wanted.module, import.notes.join("; ")));
        };
        notes.append(&mut import.notes);
        spec.remove("targets");
        Ok(spec)
    }
}
