//! Discovers targets from SRV records (RFC 2782). A target is the name and the port of a record.
//! Priority and weight are ignored, because every target is checked.

use std::time::Duration;

use probity_dns::{Host, RData, RecordType, Resolver};
use probity_error::{Context, Error};
use probity_proto::v1::{DnsSrvDiscovery, ResolverServer};
use probity_resources::discovery::{ADDRESS, Found, Inventory};

use crate::egress::Policy;

/// Queries the SRV records of all names in `srv`. If one query fails, the whole discovery fails,
/// because a partial result would look as if the missing targets had been removed. `time` is
/// how long the caller waits for all queries.
pub(super) async fn query(
    policy: Policy,
    srv: &DnsSrvDiscovery,
    time: Duration,
) -> Result<Inventory, Error> {
    let resolver = resolver(policy, &srv.servers)?;
    let time = time / srv.names.len().max(1) as u32;
    let mut found = Inventory::default();
    for name in &srv.names {
        // The final dot keeps the resolver from trying search domains.
        let query = format!("{}.", Host::parse(name).into_text().trim_end_matches('.'));
        let answer = resolver
            .records(&query, RecordType::SRV, time)
            .await
            .context(format_args!("{name}"))?;
        for record in &answer {
            let RData::SRV(srv) = record else { continue };
            let target = srv.target.to_ascii();
            // RFC 2782: this target means "The service is decidedly not available at this domain."
            if target == "." {
                continue;
            }
            let host = target.trim_end_matches('.');
            let target = Found::from([
                (ADDRESS.to_owned(), format!("{host}:{}", srv.port)),
                ("__meta_dns_name".to_owned(), name.clone()),
                ("__meta_dns_srv_record_target".to_owned(), target.clone()),
                ("__meta_dns_srv_record_port".to_owned(), srv.port.to_string()),
            ]);
            found.add(&target, [])?;
        }
    }
    Ok(found)
}

fn resolver(policy: Policy, servers: &[ResolverServer]) -> Result<Resolver, String> {
    for server in servers {
        policy.check(probity_dns::address_of(server)?.ip())?;
    }
    Resolver::of_servers(servers, None)
}
