//! DNS probes: one query to a given server, or to the resolver of the probe or host. Sub-modules
//! decide whether a message answers the query, check it against the expectations, and validate it
//! with DNSSEC.

mod anchored;
mod answer;
mod dig;
mod dnssec;
mod expect;
mod links;
mod record_text;
mod runnable;
mod transport;

use std::net::{IpAddr, SocketAddr};

use hickory_proto::op::{Edns, Message, Query};
use hickory_proto::rr::{DNSClass, Name, RData, RecordType};
use probity_dns::Host;
use probity_proto::v1::{DnsCheck, DnsExpect, DnsTransport, NetOptions, Reason, ResolverTransport};
use probity_resources::record_type_number;

use crate::net;
use crate::run::{Attempt, Failure};
use transport::{Server, name_of, unsupported};

async fn run(attempt: &mut Attempt<'_>, check: &DnsCheck) -> Result<(), Failure> {
    let server = select_server(attempt, check).await?;
    let query = query(check, server.transport)?;
    let answer = attempt.query(&server, check, &query).await?;
    let default = DnsExpect::default();
    let expect = check.expect.as_deref().unwrap_or(&default);
    attempt.facts_of(&answer);
    expect::check_answer(&attempt.context.patterns, &answer, &query, expect)?;
    if let Some(validation) = &check.validate {
        attempt.phases.begin("validate");
        dnssec::validate(attempt, &server, check, &query, &answer.message, validation).await?;
    }
    if !expect.same_serial_as.is_empty() {
        check_same_serial(attempt, check, &server, expect).await?;
    }
    Ok(())
}

/// Selects and resolves the server to query.
async fn select_server(attempt: &mut Attempt<'_>, check: &DnsCheck) -> Result<Server, Failure> {
    let mut transport = check.transport();
    if check.tcp {
        transport = DnsTransport::Tcp;
    }
    let server = if check.server.is_empty() {
        default_resolver(attempt.net, transport)?
    } else {
        let (host, port) = host_and_port(&check.server, transport);
        Server {
            transport,
            host: host.to_owned(),
            address: SocketAddr::new(IpAddr::from([0, 0, 0, 0]), port),
            path: check.https_path.clone(),
        }
    };
    resolve_server(attempt, server).await
}

/// Resolves the server's host to an address that the address policy allows.
async fn resolve_server(attempt: &mut Attempt<'_>, mut server: Server) -> Result<Server, Failure> {
    server.address = attempt.one_address(&server.host, server.address.port()).await?;
    attempt.peer = server.address.to_string();
    Ok(server)
}

/// The resolver that the probe configures, or else the first one of this host.
fn default_resolver(net: &NetOptions, transport: DnsTransport) -> Result<Server, Failure> {
    if let Some(configured) = net.resolver_servers.first()
        && let Ok(address) = configured.address.parse::<SocketAddr>()
    {
        let transport = match configured.transport() {
            ResolverTransport::Udp => DnsTransport::Udp,
            ResolverTransport::Tcp => DnsTransport::Tcp,
            ResolverTransport::Tls => DnsTransport::Tls,
            ResolverTransport::Https => DnsTransport::Https,
        };
        return Ok(Server {
            transport,
            host: net::host_text(address),
            address,
            path: configured.path.clone(),
        });
    }
    let servers = probity_dns::servers_of_host().map_err(|e| {
        Failure::new(Reason::ProberError, format!("cannot read /etc/resolv.conf: {e}"))
    })?;
    let address = servers[0];
    Ok(Server { transport, host: net::host_text(address), address, path: String::new() })
}

/// Splits `host:port`. Without a port, the default port of the transport applies. An IPv6 address
/// without brackets is not split at its colons.
fn host_and_port(server: &str, transport: DnsTransport) -> (&str, u16) {
    let default = match transport {
        DnsTransport::Udp | DnsTransport::Tcp => 53,
        DnsTransport::Tls => 853,
        DnsTransport::Https => 443,
    };
    if matches!(Host::parse(server), Host::Address(..)) {
        return (server, default);
    }
    net::host_port(server).unwrap_or((server, default))
}

/// The name to ask for. Patterns for whole records see the name as the server repeats it, so with
/// such patterns it keeps its capital letters.
fn query_name(check: &DnsCheck) -> Result<Name, Failure> {
    let sections = check.expect.iter().flat_map(|e| [&e.answer, &e.authority, &e.additional]);
    if sections.flatten().any(|section| section.records.is_some())
        && let Ok(mut written) = Name::from_ascii(&check.name)
    {
        written.set_fqdn(true);
        return Ok(written);
    }
    name_of(&check.name)
}

fn query(check: &DnsCheck, transport: DnsTransport) -> Result<Message, Failure> {
    let number = record_type_number(&check.record_type)
        .ok_or_else(|| unsupported(format!("unknown record type {:?}", check.record_type)))?;
    let mut question = Query::query(query_name(check)?, RecordType::from(number));
    if check.class != 0 {
        question.set_query_class(DNSClass::from(check.class as u16));
    }
    let mut query = Message::query();
    // Over HTTPS the id is 0, so that HTTP caches work (RFC 8484, section 4.1).
    query.metadata.id = if transport == DnsTransport::Https { 0 } else { rand::random() };
    query.metadata.recursion_desired = !check.no_recursion;
    query.metadata.checking_disabled = check.checking_disabled;
    query.add_query(question);
    if check.edns_bytes > 0 || check.dnssec_ok || check.validate.is_some() {
        let mut edns = Edns::new();
        edns.set_max_payload(if check.edns_bytes == 0 { 1_232 } else { check.edns_bytes as u16 });
        edns.set_dnssec_ok(check.dnssec_ok || check.validate.is_some());
        query.set_edns(edns);
    }
    Ok(query)
}

/// Compares the zone's serial on several servers. Different serials mean that a zone transfer is
/// incomplete.
async fn check_same_serial(
    attempt: &mut Attempt<'_>,
    check: &DnsCheck,
    server: &Server,
    expect: &DnsExpect,
) -> Result<(), Failure> {
    let soa = DnsCheck { record_type: "SOA".to_owned(), validate: None, ..check.clone() };
    let wanted = query_serial(attempt, &soa, server).await?;
    attempt.fact("dns.serial", wanted.to_string());
    for other in &expect.same_serial_as {
        let (host, port) = host_and_port(other, server.transport);
        let other = Server {
            host: host.to_owned(),
            address: SocketAddr::new(server.address.ip(), port),
            ..server.clone()
        };
        let other = resolve_server(attempt, other).await?;
        let found = query_serial(attempt, &soa, &other).await?;
        if found != wanted {
            let message = format!(
                "the serial of {} is {wanted} on {}, but {found} on {}",
                check.name, server.address, other.address
            );
            return Err(Failure::new(Reason::DnsSerialMismatch, message));
        }
    }
    Ok(())
}

async fn query_serial(
    attempt: &mut Attempt<'_>,
    soa: &DnsCheck,
    server: &Server,
) -> Result<u32, Failure> {
    let query = query(soa, server.transport)?;
    let answer = attempt.query(server, soa, &query).await?;
    let serial = answer
        .message
        .answers
        .iter()
        .find_map(|r| if let RData::SOA(soa) = &r.data { Some(soa.serial) } else { None });
    serial.ok_or_else(|| {
        Failure::new(
            Reason::DnsSerialMismatch,
            format!("{} returned no SOA record for {}", server.address, soa.name),
        )
    })
}

/// Entry point for tests/fuzz.
#[cfg(feature = "fuzz")]
pub(crate) fn fuzz(bytes: &[u8]) {
    answer::fuzz(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_parsed_with_and_without_port() {
        for (text, host, port) in [
            ("1.1.1.1", "1.1.1.1", 853),
            ("1.1.1.1:53", "1.1.1.1", 53),
            ("::1", "::1", 853),
            ("[::1]:5353", "[::1]", 5353),
            ("dns.example", "dns.example", 853),
        ] {
            assert_eq!(host_and_port(text, DnsTransport::Tls), (host, port), "{text}");
        }
    }
}
