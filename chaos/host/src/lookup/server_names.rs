//! Finds the names by which programs know their servers: from copies of the DNS answers that
//! arrive, from the hosts file, and for older connections from a reverse lookup.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::net::{IpAddr, SocketAddr};

use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RData, RecordType};
use socket2::{Domain, Protocol, SockFilter, Socket, Type};

use super::process_view::ProcessView;
use crate::netfilter::packet::layout;
use crate::netfilter::rules::DNS_PORT;

const FILE_BYTES_MAX: u64 = 1 << 20;
/// Limit for the known names, for the reverse lookups, and for the answers of one reading.
const NAMES_MAX: usize = 4_096;
const UDP_HEADER: usize = 8;

/// Where a name comes from. A later source is better.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    Reverse,
    HostsFile,
    Answer,
}

#[derive(Debug)]
pub(crate) struct ServerNames {
    /// The sockets that get the copies.
    taps: Vec<(Domain, Socket)>,
    /// Connected to the first name server.
    asker: Option<Socket>,
    asked: BTreeSet<IpAddr>,
    known: BTreeMap<IpAddr, (Source, String)>,
}

/// Opens a socket that gets a copy of each datagram from the port of DNS.
fn tap(domain: Domain) -> io::Result<(Domain, Socket)> {
    let socket = Socket::new(domain, Type::RAW.nonblocking(), Some(Protocol::UDP))?;
    // Only with IPv4 does a copy begin with the IP header, whose length is then the offset.
    let load_offset = if domain == Domain::IPV4 { 0xb1 } else { 0x01 };
    let (load_port, jump_if_equal, keep_bytes) = (0x48, 0x15, 0x06);
    socket.attach_filter(&[
        SockFilter::new(load_offset, 0, 0, 0),
        SockFilter::new(load_port, 0, 0, 0),
        SockFilter::new(jump_if_equal, 0, 1, DNS_PORT.into()),
        SockFilter::new(keep_bytes, 0, 0, u32::MAX),
        SockFilter::new(keep_bytes, 0, 0, 0),
    ])?;
    Ok((domain, socket))
}

fn connect(resolv_conf: &str) -> Option<Socket> {
    let address = |line: &str| line.strip_prefix("nameserver")?.trim().parse().ok();
    let server = SocketAddr::new(resolv_conf.lines().find_map(address)?, DNS_PORT);
    let socket = Socket::new(Domain::for_address(server), Type::DGRAM.nonblocking(), None).ok()?;
    socket.connect(&server.into()).ok().map(|()| socket)
}

impl ServerNames {
    /// Begins to listen in the network of this thread, with the files of a process there.
    pub(crate) fn listen(view: &ProcessView) -> io::Result<ServerNames> {
        let file = |path| view.read(path, FILE_BYTES_MAX).unwrap_or_default();
        let mut names = ServerNames {
            taps: std::iter::once(tap(Domain::IPV4)?).chain(tap(Domain::IPV6)).collect(),
            asker: connect(&file("/etc/resolv.conf")),
            asked: BTreeSet::new(),
            known: BTreeMap::new(),
        };
        for line in file("/etc/hosts").lines() {
            let mut words = line.split_whitespace();
            if let (Some(Ok(address)), Some(name)) = (words.next().map(str::parse), words.next()) {
                names.learn(address, Source::HostsFile, name);
            }
        }
        Ok(names)
    }

    /// A name ends up in the parameters of faults, so it must not read as anything else there.
    fn learn(&mut self, address: IpAddr, source: Source, name: &str) {
        let name = name.trim_end_matches('.').to_ascii_lowercase();
        let is_plain = name.len() <= 253
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
            && name.rsplit('.').next().is_some_and(|last| last.starts_with(char::is_alphabetic));
        let is_wanted = match self.known.get(&address) {
            Some((known, _)) => *known < source,
            None => self.known.len() < NAMES_MAX,
        };
        if is_plain && is_wanted {
            self.known.insert(address, (source, name));
        }
    }

    /// Learns from the answers that have arrived since the last call.
    pub(crate) fn read_answers(&mut self) {
        let mut buffer = [0; 4_096];
        let mut answers = Vec::new();
        for (domain, tap) in &mut self.taps {
            for _ in 0..NAMES_MAX {
                let Ok(length) = tap.read(&mut buffer) else { break };
                let start = match *domain == Domain::IPV4 {
                    true => layout(&buffer[..length]).map_or(length, |layout| layout.payload),
                    false => UDP_HEADER.min(length),
                };
                answers.extend(Message::from_vec(&buffer[start..length]));
            }
        }
        answers.iter().for_each(|answer| self.learn_from(answer));
    }

    fn learn_from(&mut self, answer: &Message) {
        let Some(asked) = answer.queries.first().map(Query::name) else { return };
        for record in &answer.answers {
            if let Some(address) = record.data.ip_addr() {
                self.learn(address, Source::Answer, &asked.to_ascii());
            } else if let (RData::PTR(name), Ok(net)) = (&record.data, asked.parse_arpa_name()) {
                self.learn(net.addr(), Source::Reverse, &name.to_ascii());
            }
        }
    }

    /// The name of an address. If none is known, asks for it once, and does not wait.
    pub(crate) fn of(&mut self, address: IpAddr) -> Option<(Source, String)> {
        let known = self.known.get(&address).cloned();
        if known.is_none()
            && !address.is_loopback()
            && self.asked.len() < NAMES_MAX
            && self.asked.insert(address)
        {
            let mut query = Message::query();
            query.metadata.recursion_desired = true;
            query.add_query(Query::query(Name::from(address), RecordType::PTR));
            self.asker.as_ref()?.send(&query.to_vec().ok()?).ok()?;
        }
        known
    }
}
