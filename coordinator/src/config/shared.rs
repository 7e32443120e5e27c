//! The settings that belong to a cluster rather than to one host. A new member takes them over, and
//! `status` compares them, because each takes effect on whichever member leads or answers.

use std::collections::BTreeMap;

use probity_proto::names::LABEL_BYTES_MAX;
use probity_rpc::tls::fingerprint;
use serde_json::{Value, json};

use super::CoordinatorConfig;

/// The keys that a new member gets as they were written.
const TRAVELLING: [&str; 12] = [
    "allowLinkLocal",
    "allowLoopback",
    "backups",
    "externalUrl",
    "heartbeat",
    "httpNames",
    "openid",
    "proxy",
    "secretsNeedAllow",
    "statusPage",
    "traceGoodRuns",
    "traceUrl",
];

impl CoordinatorConfig {
    /// The keys of `coordinator.yaml` with which a further member behaves like this one.
    pub(crate) fn settings_for_new_member(&self) -> Value {
        let mut settings = json!({"cluster": self.cluster});
        for key in TRAVELLING.into_iter().filter(|key| !self.written[key].is_null()) {
            settings[key] = self.written[key].clone();
        }
        settings
    }

    /// The settings for this member's record. Digests of the parsed values ignore their spelling.
    pub(crate) fn setting_digests(&self) -> BTreeMap<String, String> {
        let digest = |value: &dyn std::fmt::Debug| {
            format!("{:.16}", fingerprint(format!("{value:?}").as_bytes()))
        };
        let url = &self.links.external_url;
        let all = [
            ("allowLoopback or allowLinkLocal", digest(&self.address_policy)),
            ("externalUrl", if url.len() > LABEL_BYTES_MAX { digest(url) } else { url.clone() }),
            ("heartbeat", digest(&self.heartbeats)),
            ("openid", digest(&self.openid)),
            ("secretsNeedAllow", digest(&self.secrets_need_allow)),
            ("statusPage", digest(&self.status_page.as_ref().map(|page| page.content()))),
            ("traceGoodRuns", digest(&self.trace_ppm)),
            ("traceUrl", digest(&self.links.trace_url)),
        ];
        all.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
    }
}
