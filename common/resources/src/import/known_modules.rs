//! The modules of blackbox_exporter to which the jobs of a `prometheus.yml` refer.

use std::collections::BTreeSet;

use serde_json::Value;

use super::blackbox::{Import, ReadCa, address, resource_name};
use super::prometheus::{Modules, Spec, Wanted};
use crate::SourceFile;
use crate::blackbox::{self, Config, Prober};

/// What these names mean in the configuration that comes with blackbox_exporter.
const USUAL_MODULES: &str = "modules:
  http_2xx: {prober: http, http: {preferred_ip_protocol: ip4}}
  http_post_2xx: {prober: http, http: {method: POST}}
  tcp_connect: {prober: tcp}
  icmp: {prober: icmp}
  grpc: {prober: grpc, grpc: {tls: true, preferred_ip_protocol: ip4}}
  grpc_plain: {prober: grpc, grpc: {service: service1}}
";

/// The modules of a `blackbox.yml`, or the usual ones.
#[derive(Debug)]
pub struct KnownModules {
    config: Config,
    /// The name of the file. `None`: the usual modules.
    file: Option<String>,
    read_ca: ReadCa,
}

impl KnownModules {
    /// The modules that were read from `file`.
    pub fn of_file(file: String, config: Config, read_ca: ReadCa) -> KnownModules {
        KnownModules { config, file: Some(file), read_ca }
    }

    /// The modules that come with blackbox_exporter.
    pub fn usual() -> KnownModules {
        let file = SourceFile { name: String::new(), text: USUAL_MODULES.to_owned() };
        let config = blackbox::parse(&file).unwrap_or_default();
        KnownModules { config, file: None, read_ca: |_| Err(std::io::ErrorKind::NotFound.into()) }
    }
}

impl Modules for KnownModules {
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
        let mut import = Import::new(name, self.read_ca);
        let document = import.probe(&module, &["target.invalid"], wanted.interval_us);
        let Some(Value::Object(mut spec)) = document.map(|mut probe| probe["spec"].take()) else {
            return Err(format!("its module {} is {}", wanted.module, import.notes.join("; ")));
        };
        notes.append(&mut import.notes);
        spec.remove("targets");
        Ok(spec)
    }
}
