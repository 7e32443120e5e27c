//! Tests of the parser of resources: its errors, its limits and its JSON Schema.

mod alert_errors;
mod bounds;
mod chaostoolkit;
mod chats;
mod import_gatus;
mod import_gatus_secrets;
mod import_prometheus;
mod import_slos;
mod maintenance_errors;
mod manifests;
mod openslo;
mod parameters;
mod probe_errors;
mod promql;
mod proposals;
mod receiver_errors;
mod reference;
mod runner_probes;
mod schema;
mod short_forms;
mod spellings;
mod stricter_rules;
mod unusable_targets;
mod unused_fields;
mod zones;
