//! Describes nftables tables, chains and rules, and encodes them as requests to the kernel.
//!
//! The kernel enforces a fault's lease through an nftables set named `alive`. Each table has this
//! set, with two entries: the EtherTypes of IPv4 and IPv6. The rules disturb a packet only if the
//! packet's EtherType is in the set. Both entries expire unless they are renewed, and the fault
//! then ends. The kernel also removes a whole table if the table's creator process dies.

use std::io;

use super::netlink::{
    APPEND, Attributes, CONNECTIONS, CREATE, NFTABLES, Netfilter, Request, attribute, attributes,
};

/// All tables of Probity have names that begin with this.
pub(crate) const PREFIX: &str = "probity_";
const ALIVE: &str = "alive";

const NEW_TABLE: u16 = 0;
const GET_TABLE: u16 = 1;
const DELETE_TABLE: u16 = 2;
const NEW_CHAIN: u16 = 3;
const NEW_RULE: u16 = 6;
const GET_RULE: u16 = 7;
pub(super) const NEW_SET: u16 = 9;
const NEW_ELEMENT: u16 = 12;
const DELETE_ELEMENT: u16 = 14;
const DELETE_CONNECTION: u16 = 2;

/// A table flag: the kernel removes the table when the socket that created it closes.
const TABLE_HAS_OWNER: u32 = 2;
const SET_HAS_TIMEOUTS: u32 = 0x10;
/// The nftables id of the data type `ether_type`. Each of Probity's tables has a set of EtherTypes,
/// named `alive`. The set declares its data type, because the `nft` program could not print the set
/// otherwise.
const TYPE_ETHER_TYPE: u32 = 10;
const ETHER_TYPES: [u16; 2] = [0x0800, 0x86dd];

/// The family of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Family {
    /// IPv4 and IPv6 packets, as the host's network stack sees them.
    Inet = 1,
    /// The table's chains attach directly to named network interfaces, such as `eth0`, and see only
    /// the packets of those interfaces.
    Netdev = 5,
}

/// Where a chain sees packets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Hook {
    pub(crate) number: u32,
    pub(crate) priority: i32,
    /// The network devices that the chain is attached to. Only for [`Family::Netdev`].
    pub(crate) devices: Vec<String>,
    /// Whether the chain changes addresses. Then it only sees the first packet of a connection.
    pub(crate) is_nat: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Chain {
    pub(crate) name: &'static str,
    /// `None` for a chain that is only reached by a jump from another chain.
    pub(crate) hook: Option<Hook>,
    pub(crate) rules: Vec<Vec<Expression>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Table {
    pub(crate) family: Family,
    pub(crate) name: String,
    pub(crate) chains: Vec<Chain>,
}

/// A comparison operator in an nftables rule. The rule uses it to compare a value, such as a
/// packet's port, with a constant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Comparison {
    Equal = 0,
    AtMost = 3,
    AtLeast = 5,
}

/// A header of a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Header {
    Network = 1,
    Transport = 2,
}

/// One of the two addresses of a server behind destination NAT. The value is the direction of the
/// tracked connection that has this address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Server {
    /// The address that the client connects to.
    Dialed = 0,
    /// The address that the server listens on.
    Actual = 1,
}

/// One step of an nftables rule. All steps share one register: a "load" step writes a value into
/// the register, and later steps read the value from there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Expression {
    /// Loads the type of the packet, such as 0x0800 for IPv4.
    LoadEtherType,
    /// Loads netfilter's number for the packet's IP version. Only for [`Family::Inet`].
    LoadFamily,
    /// Loads the protocol above IP, such as 6 for TCP.
    LoadProtocol,
    /// Loads bytes of a header: (header, offset, length).
    Load(Header, u32, u32),
    /// Loads the name of the interface on which the packet arrived.
    LoadInputInterface,
    /// Loads the name of the interface on which the packet leaves.
    LoadOutputInterface,
    /// Loads the mark of the packet's socket.
    LoadMark,
    /// Loads the priority of the packet's socket.
    LoadPriority,
    /// Loads the user of the packet's socket. Ends the rule if no program holds that socket.
    LoadUser,
    /// Loads the id of the cgroup that contains the packet's socket. Cgroups are nested, so the
    /// number says at which depth of the cgroup tree to look.
    LoadCgroup(u32),
    /// Writes this port number into the nftables register. A following [`Expression::Redirect`]
    /// reads the port from there.
    LoadPort(u16),
    /// Writes this number into the nftables register. A following [`Expression::MarkConnection`]
    /// then tags the packet's connection with the number.
    LoadNumber(u32),
    /// Tags the packet's connection with a conntrack mark, so that [`forget_connections`] can find
    /// the connection later. A preceding `LoadNumber` step supplies the mark.
    MarkConnection,
    /// Tags the packet with the loaded number.
    MarkPacket,
    /// Loads the status bits of the packet's tracked connection.
    LoadConnectionStatus,
    /// Loads 1 for a packet from the server of a tracked connection, and 0 for one to it.
    LoadIsReply,
    LoadServerAddress {
        server: Server,
        is_ipv4: bool,
    },
    LoadServerPort(Server),
    /// Redirects the packet's connection to a port on this host. A preceding `LoadPort` step
    /// supplies the port number.
    Redirect,
    /// Loads a random number below this limit.
    LoadRandom(u32),
    /// Converts the loaded number to big-endian, because comparisons work byte by byte.
    ToBigEndian,
    /// Keeps only these bits of the loaded value.
    Mask(Vec<u8>),
    /// Compares the loaded value with these bytes. The rule continues only if the comparison is
    /// true.
    Compare(Comparison, Vec<u8>),
    /// Checks the fault's lease. If the lease has expired, the kernel skips the remaining steps of
    /// the rule.
    Alive,
    /// Loads the destination port behind a loaded address of this many bytes.
    AppendPort(u32),
    /// Adds the loaded value to the set with this name.
    AddTo(&'static str),
    /// Counts the packet.
    Count,
    Drop,
    Return,
    Jump(&'static str),
    /// Sends the packet to the nftables chain with this name. Unlike with `Jump`, the packet does
    /// not return to the current chain afterwards.
    Goto(&'static str),
    /// Answers with a TCP reset.
    RejectWithReset,
    /// Answers with "port unreachable".
    RejectWithIcmp,
    /// Hands the packet to user space.
    Queue(QueueTarget),
}

/// Describes how a rule sends packets to user space: the number of the queue, and the form of the
/// rule that this kernel supports. If no process reads the queue, packets pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct QueueTarget {
    pub(crate) number: u16,
    pub(crate) form: QueueForm,
}

/// The two ways in which a rule can send packets to a queue. Not every kernel supports both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) enum QueueForm {
    /// The statement `queue` of nftables.
    Native,
    /// The iptables action `NFQUEUE`. An nftables rule can use this action through the kernel's
    /// compatibility layer for iptables.
    Iptables,
}

const REGISTER: u32 = 1;
const VERDICT_REGISTER: u32 = 0;
const VERDICT_DROP: u32 = 0;
const VERDICT_JUMP: u32 = -3i32 as u32;
const VERDICT_GOTO: u32 = -4i32 as u32;
const VERDICT_RETURN: u32 = -5i32 as u32;

fn empty() -> Attributes {
    Attributes::default()
}

fn verdict(code: u32, chain: Option<&str>) -> (&'static str, Attributes) {
    let mut verdict = empty().number(1, code);
    if let Some(chain) = chain {
        verdict = verdict.text(2, chain);
    }
    let data = empty().nested(2, verdict);
    ("immediate", empty().number(1, VERDICT_REGISTER).nested(2, data))
}

fn load(register: u32, header: Header, offset: u32, length: u32) -> (&'static str, Attributes) {
    let place = empty().number(1, register).number(2, header as u32);
    ("payload", place.number(3, offset).number(4, length))
}

fn load_constant(bytes: &[u8]) -> (&'static str, Attributes) {
    ("immediate", empty().number(1, REGISTER).nested(2, empty().bytes(1, bytes)))
}

/// Loads an address or port of a tracked connection's server. `source_key` is the kernel's key for
/// this value of a source, and the next key is that of a destination.
fn load_server(server: Server, source_key: u32) -> (&'static str, Attributes) {
    let key = source_key + u32::from(server == Server::Dialed);
    ("ct", empty().number(1, REGISTER).number(2, key).bytes(3, &[server as u8]))
}

impl Expression {
    /// Returns the name and the attributes of this expression, as the kernel expects them.
    fn encode(&self) -> (&'static str, Attributes) {
        let meta = |key| ("meta", empty().number(1, REGISTER).number(2, key));
        match self {
            Expression::LoadEtherType => meta(1),
            Expression::LoadFamily => meta(15),
            Expression::LoadProtocol => meta(16),
            Expression::LoadPriority => meta(2),
            Expression::LoadUser => meta(10),
            Expression::LoadMark => meta(3),
            Expression::LoadCgroup(depth) => {
                ("socket", empty().number(1, 3).number(2, REGISTER).number(3, *depth))
            }
            Expression::LoadPort(port) => load_constant(&port.to_be_bytes()),
            Expression::LoadNumber(number) => load_constant(&number.to_ne_bytes()),
            Expression::LoadIsReply => ("ct", empty().number(1, REGISTER).number(2, 1)),
            Expression::LoadConnectionStatus => ("ct", empty().number(1, REGISTER).number(2, 2)),
            Expression::LoadServerAddress { server, is_ipv4: true } => load_server(*server, 19),
            Expression::LoadServerAddress { server, is_ipv4: false } => load_server(*server, 21),
            Expression::LoadServerPort(server) => load_server(*server, 11),
            Expression::MarkPacket => ("meta", empty().number(2, 3).number(3, REGISTER)),
            Expression::MarkConnection => ("ct", empty().number(2, 3).number(4, REGISTER)),
            Expression::Redirect => ("redir", empty().number(1, REGISTER).number(2, REGISTER)),
            Expression::LoadInputInterface => meta(6),
            Expression::LoadOutputInterface => meta(7),
            Expression::Load(header, offset, length) => load(REGISTER, *header, *offset, *length),
            Expression::LoadRandom(limit) => {
                ("numgen", empty().number(1, REGISTER).number(2, *limit).number(3, 1).number(4, 0))
            }
            Expression::ToBigEndian => (
                "byteorder",
                empty()
                    .number(1, REGISTER)
                    .number(2, REGISTER)
                    .number(3, 1)
                    .number(4, 4)
                    .number(5, 4),
            ),
            Expression::Mask(mask) => (
                "bitwise",
                empty()
                    .number(1, REGISTER)
                    .number(2, REGISTER)
                    .number(3, mask.len() as u32)
                    .nested(4, empty().bytes(1, mask))
                    .nested(5, empty().bytes(1, &vec![0; mask.len()])),
            ),
            Expression::Compare(comparison, value) => (
                "cmp",
                empty()
                    .number(1, REGISTER)
                    .number(2, *comparison as u32)
                    .nested(3, empty().bytes(1, value)),
            ),
            Expression::Alive => ("lookup", empty().text(1, ALIVE).number(2, REGISTER)),
            // The kernel also numbers the registers in words of 4 bytes, from 8.
            Expression::AppendPort(after) => load(8 + after / 4, Header::Transport, 2, 2),
            Expression::AddTo(set) => {
                ("dynset", empty().text(1, set).number(3, 0).number(4, REGISTER))
            }
            Expression::Count => ("counter", empty()),
            Expression::Drop => verdict(VERDICT_DROP, None),
            Expression::Return => verdict(VERDICT_RETURN, None),
            Expression::Jump(chain) => verdict(VERDICT_JUMP, Some(chain)),
            Expression::Goto(chain) => verdict(VERDICT_GOTO, Some(chain)),
            Expression::RejectWithReset => ("reject", empty().number(1, 1).bytes(2, &[0])),
            Expression::RejectWithIcmp => ("reject", empty().number(1, 2).bytes(2, &[1])),
            Expression::Queue(target) => target.encode(),
        }
    }
}

impl QueueTarget {
    fn encode(self) -> (&'static str, Attributes) {
        match self.form {
            QueueForm::Native => {
                let number = self.number.to_be_bytes();
                ("queue", empty().bytes(1, &number).bytes(2, &[0, 1]).bytes(3, &[0, 1]))
            }
            // Revision 3 of the target has these fields: queue, number of queues, flags, padding.
            QueueForm::Iptables => {
                let info: Vec<u8> =
                    [self.number, 1, 1, 0].iter().flat_map(|n| n.to_ne_bytes()).collect();
                ("target", empty().text(1, "NFQUEUE").number(2, 3).bytes(3, &info))
            }
        }
    }
}

impl Table {
    pub(super) fn request(&self, message: u16, flags: u16, attributes: Attributes) -> Request {
        let family = self.family as u8;
        Request { subsystem: NFTABLES, message, flags, family, resource: 0, attributes }
    }

    /// The requests that create the table with a lease of this length.
    pub(crate) fn create(&self, lease_ms: u64) -> Vec<Request> {
        let mut requests = vec![
            self.request(NEW_TABLE, CREATE, empty().text(1, &self.name).number(2, TABLE_HAS_OWNER)),
            self.request(
                NEW_SET,
                CREATE,
                empty()
                    .text(1, &self.name)
                    .text(2, ALIVE)
                    .number(3, SET_HAS_TIMEOUTS)
                    .number(4, TYPE_ETHER_TYPE)
                    .number(5, 2)
                    .number(10, 1),
            ),
        ];
        requests.extend(self.chains.iter().map(|chain| self.create_chain(chain)));
        for chain in &self.chains {
            requests.extend(chain.rules.iter().map(|rule| self.create_rule(chain.name, rule)));
        }
        requests.push(self.elements(NEW_ELEMENT, Some(lease_ms)));
        requests
    }

    fn create_chain(&self, chain: &Chain) -> Request {
        let mut attributes = empty().text(1, &self.name).text(3, chain.name);
        if let Some(hook) = &chain.hook {
            let mut place = empty().number(1, hook.number).number(2, hook.priority as u32);
            if !hook.devices.is_empty() {
                let devices = hook.devices.iter().fold(empty(), |all, name| all.text(1, name));
                place = place.nested(4, devices);
            }
            let kind = if hook.is_nat { "nat" } else { "filter" };
            attributes = attributes.nested(4, place).text(7, kind);
        }
        self.request(NEW_CHAIN, CREATE, attributes)
    }

    pub(crate) fn create_rule(&self, chain: &str, rule: &[Expression]) -> Request {
        let expressions = rule.iter().fold(empty(), |all, expression| {
            let (name, attributes) = expression.encode();
            all.nested(1, empty().text(1, name).nested(2, attributes))
        });
        let attributes = empty().text(1, &self.name).text(2, chain).nested(4, expressions);
        self.request(NEW_RULE, CREATE | APPEND, attributes)
    }

    fn elements(&self, message: u16, timeout_ms: Option<u64>) -> Request {
        let elements = ETHER_TYPES.iter().fold(empty(), |all, ether_type| {
            let key = empty().bytes(1, &ether_type.to_be_bytes());
            let mut element = empty().nested(1, key);
            if let Some(ms) = timeout_ms {
                element = element.bytes(4, &ms.to_be_bytes());
            }
            all.nested(1, element)
        });
        let attributes = empty().text(1, &self.name).text(2, ALIVE).nested(3, elements);
        self.request(message, if timeout_ms.is_some() { CREATE } else { 0 }, attributes)
    }

    /// The requests that extend the lease to `lease_ms` from now. They delete the elements of the
    /// set `alive` and add them again, because older kernels ignore a new time-out for an existing
    /// element.
    pub(crate) fn renew(&self, lease_ms: u64) -> Vec<Request> {
        vec![
            self.elements(NEW_ELEMENT, Some(lease_ms)),
            self.elements(DELETE_ELEMENT, None),
            self.elements(NEW_ELEMENT, Some(lease_ms)),
        ]
    }

    /// Returns the requests that end the fault's lease. The lease lasts while the nftables set
    /// `alive` has entries, so the requests empty that set. The entries may already have expired,
    /// and deleting a missing entry is an error. So the first request adds the entries again, and
    /// the second deletes them.
    pub(crate) fn end_lease(&self) -> Vec<Request> {
        vec![self.elements(NEW_ELEMENT, Some(1_000)), self.elements(DELETE_ELEMENT, None)]
    }

    /// The request that removes the table.
    pub(crate) fn delete(&self) -> Request {
        delete_table(self.family as u8, &self.name)
    }

    pub(crate) fn has_chain(&self, name: &str) -> bool {
        self.chains.iter().any(|chain| chain.name == name)
    }

    /// The sum of the packet counters of all rules in one chain.
    pub(crate) fn count(&self, netfilter: &mut Netfilter, chain: &str) -> io::Result<u64> {
        let wanted = empty().text(1, &self.name).text(2, chain);
        let rules = netfilter.list(&self.request(GET_RULE, 0, wanted))?;
        Ok(rules.iter().filter(|rule| is_in(rule, &self.name, chain)).map(|r| packets(r)).sum())
    }
}

/// Whether a rule is in this table and chain. The check is needed because older kernels return the
/// rules of all tables, even if the request names one table and chain.
fn is_in(rule: &[u8], table: &str, chain: &str) -> bool {
    text_of(rule, 1).as_deref() == Some(table) && text_of(rule, 2).as_deref() == Some(chain)
}

pub(crate) fn text_of(bytes: &[u8], kind: u16) -> Option<String> {
    let text = attribute(bytes, kind)?;
    Some(String::from_utf8_lossy(text.strip_suffix(&[0]).unwrap_or(text)).into_owned())
}

/// The sum of the packet counters in one rule.
fn packets(rule: &[u8]) -> u64 {
    let expressions = attributes(attribute(rule, 4).unwrap_or_default()).map(|(_, e)| e);
    let counters = expressions.filter(|e| text_of(e, 1).as_deref() == Some("counter"));
    let counts = counters.filter_map(|e| attribute(attribute(e, 2)?, 2)?.first_chunk::<8>());
    counts.map(|count| u64::from_be_bytes(*count)).sum()
}

/// Deletes the connections with this mark from the kernel's connection tracking. Otherwise, a later
/// connection with the same ports could still be redirected to the fault's proxy.
pub(crate) fn forget_connections(netfilter: &mut Netfilter, mark: u32) -> io::Result<()> {
    netfilter.request(&Request {
        subsystem: CONNECTIONS,
        message: DELETE_CONNECTION,
        flags: 0,
        family: 0,
        resource: 0,
        attributes: empty().number(8, mark).number(21, u32::MAX),
    })
}

/// The request that removes a table.
pub(crate) fn delete_table(family: u8, name: &str) -> Request {
    let attributes = empty().text(1, name);
    let message = DELETE_TABLE;
    Request { subsystem: NFTABLES, message, flags: 0, family, resource: 0, attributes }
}

/// The tables of Probity in this network namespace: family and name.
pub(crate) fn own_tables(netfilter: &mut Netfilter) -> io::Result<Vec<(u8, String)>> {
    let mut found = Vec::new();
    for family in [Family::Inet as u8, Family::Netdev as u8] {
        let request = Request {
            subsystem: NFTABLES,
            message: GET_TABLE,
            flags: 0,
            family,
            resource: 0,
            attributes: empty(),
        };
        let names = netfilter.list(&request)?.into_iter().filter_map(|table| text_of(&table, 1));
        found.extend(names.filter(|name| name.starts_with(PREFIX)).map(|name| (family, name)));
    }
    Ok(found)
}
