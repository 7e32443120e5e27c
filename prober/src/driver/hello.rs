//! The first message that a prober sends to a coordinator: its name, its capabilities, the revision
//! of its desired set, and how much of its spool has been acknowledged.

use probity_proto::probe_kind::ProbeKind;
use probity_proto::v1::*;

use super::Driver;
use crate::failure::NO_HTTP3;
use crate::tls::NO_OPENSSL;

impl Driver {
    pub(super) fn hello(&mut self) -> ProberHello {
        let mut capabilities = self.announced.start_stream();
        let probe = |kind: &str, obstacle: &str| Capability {
            name: format!("probe/{kind}"),
            available: obstacle.is_empty(),
            detail: obstacle.to_owned(),
            ..Capability::default()
        };
        for kind in ProbeKind::ALL {
            // Pings need a permission, so their capability follows below.
            if kind.facts().runs_in_prober && kind != ProbeKind::Icmp {
                capabilities.push(probe(kind.key(), ""));
            }
        }
        capabilities.push(probe("http3", if cfg!(feature = "http3") { "" } else { NO_HTTP3 }));
        capabilities.push(probe(ProbeKind::Icmp.key(), &self.announced.ping_hint));
        capabilities.push(probe("fail-on", ""));
        capabilities.push(probe("secrets", ""));
        capabilities.push(probe("grants", ""));
        let options = probity_proto::http_options::CAPABILITIES;
        capabilities.extend(options.map(|name| probe(name.trim_start_matches("probe/"), "")));
        capabilities.push(probe("drill", ""));
        capabilities.push(probe("trial", ""));
        capabilities.push(probe("extra-runs", ""));
        capabilities
            .push(probe("old-tls", if cfg!(feature = "openssl") { "" } else { NO_OPENSSL }));
        capabilities.push(Capability {
            name: probity_proto::zone::ADDRESSES.to_owned(),
            available: true,
            detail: probity_os::own_addresses::list(),
            ..Capability::default()
        });
        capabilities.push(Capability {
            name: probity_proto::packets::CAPABILITY.to_owned(),
            available: true,
            ..Capability::default()
        });
        let found = || self.announced.coordinators.find_own_address();
        capabilities.extend(self.config.ping_address.or_else(found).map(|address| Capability {
            name: probity_proto::mesh::PING_ADDRESS.to_owned(),
            available: true,
            detail: address.to_string(),
            ..Capability::default()
        }));
        if self.config.faults_only {
            capabilities.push(Capability {
                name: probity_proto::zone::FAULTS_ONLY.to_owned(),
                available: true,
                detail: "takes only the checks that select it".to_owned(),
                ..Capability::default()
            });
        }
        ProberHello {
            name: self.config.name.clone(),
            labels: self.config.labels.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            spool_id: self.session.spool_id().to_owned(),
            desired_revision: self.session.revision(),
            capabilities,
            proxies: self.engine.proxies(),
            cluster_id: self.session.cluster_id().to_owned(),
            acknowledged: self.session.acknowledged(),
            fence: self.session.fence(),
        }
    }
}
