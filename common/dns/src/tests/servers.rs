//! The DNS servers of the tests. Server N listens on 127.0.0.N, and answers with 10.N.0.X. So an
//! address shows which server gave it.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};
use std::thread::{sleep, spawn};
use std::time::Duration;

use hickory_resolver::proto::op::{Message, ResponseCode};
use hickory_resolver::proto::rr::rdata::CNAME;
use hickory_resolver::proto::rr::{Name, RData, Record, RecordType};

const SLOW: u8 = 5;
const SILENT: u8 = 6;
const FAILING: u8 = 7;
const REFUSING: u8 = 8;
const DENYING: u8 = 9;
const WITHOUT_RECURSION: u8 = 10;
const LINK_LOCAL: u8 = 11;

/// Starts all servers. 127.0.0.12 has none.
pub(super) fn start() {
    for number in 1..=LINK_LOCAL {
        let address: SocketAddr = match number {
            LINK_LOCAL => "[fe80::5%1]:53".parse().expect("an address"),
            _ => ([127, 0, 0, number], 53).into(),
        };
        let udp = UdpSocket::bind(address).expect("a free port");
        spawn(move || {
            let mut query = [0; 512];
            while let Ok((length, client)) = udp.recv_from(&mut query) {
                let udp = udp.try_clone().expect("a descriptor");
                spawn(move || {
                    answer(number, &query[..length], false).map(|a| udp.send_to(&a, client))
                });
            }
        });
        let tcp = TcpListener::bind(address).expect("a free port");
        spawn(move || {
            for mut stream in tcp.incoming().flatten() {
                spawn(move || while serve_query(number, &mut stream).is_some() {});
            }
        });
    }
}

fn serve_query(server: u8, stream: &mut (impl Read + Write)) -> Option<()> {
    let mut length = [0; 2];
    stream.read_exact(&mut length).ok()?;
    let mut query = vec![0; u16::from_be_bytes(length).into()];
    stream.read_exact(&mut query).ok()?;
    let answer = answer(server, &query, true)?;
    stream.write_all(&[&(answer.len() as u16).to_be_bytes(), &answer[..]].concat()).ok()
}

fn answer(server: u8, query: &[u8], is_tcp: bool) -> Option<Vec<u8>> {
    let query = Message::from_vec(query).ok()?;
    let question = query.queries.first()?;
    let name = String::from_utf8(question.name.iter().collect::<Vec<_>>().join(&b'.')).ok()?;
    let name = name.to_ascii_lowercase();
    let is_v4 = question.query_type == RecordType::A;
    let mut answer = Message::response(query.metadata.id, query.metadata.op_code);
    answer.add_query(question.clone());
    answer.metadata.recursion_available = server != WITHOUT_RECURSION;
    if server == SLOW || name == "late4.test" && is_v4 {
        sleep(Duration::from_millis(150));
    }
    let hosts = match server {
        SILENT => return None,
        FAILING => Err(ResponseCode::ServFail),
        REFUSING => Err(ResponseCode::Refused),
        DENYING => Err(ResponseCode::NXDomain),
        WITHOUT_RECURSION => Ok((None, None)),
        _ => hosts_of(&name, is_tcp, query.edns.is_some()),
    };
    answer.metadata.response_code = hosts.err().unwrap_or(ResponseCode::NoError);
    answer.metadata.truncation = name == "large.test" && !is_tcp;
    let mut owner = question.name.clone();
    if name == "alias.test" {
        let target = Name::from_ascii("real_name.test.").ok()?;
        answer.add_answer(Record::from_rdata(owner, 60, RData::CNAME(CNAME(target.clone()))));
        owner = target;
    }
    let (v4, v6) = hosts.unwrap_or_default();
    let data = match is_v4 {
        true => v4.map(|x| RData::A(Ipv4Addr::new(10, server, 0, x).into())),
        false => v6.map(|x| RData::AAAA(Ipv6Addr::new(0xfd77, 0, 0, 0, 0, 0, 0, x.into()).into())),
    };
    answer.answers.extend(data.map(|data| Record::from_rdata(owner, 60, data)));
    let mut bytes = answer.to_vec().ok()?;
    if name == "junk.test" {
        // An additional record that is cut off.
        bytes[11] = 1;
        bytes.extend([0xc0, 0x0c, 0]);
    }
    Some(bytes)
}

/// The last number of a name's IPv4 address, and of its IPv6 address.
fn hosts_of(
    name: &str,
    is_tcp: bool,
    has_edns: bool,
) -> Result<(Option<u8>, Option<u8>), ResponseCode> {
    Ok(match name {
        "www.test" | "alias.test" | "junk.test" | "shop_web_1.test" | "dash-.test" => {
            (Some(1), None)
        }
        "xn--mnchen-3ya.test" | "db" | "www.invalid" | "256.1" => (Some(1), None),
        "www.-dash.test" | "-dash.test" => (Some(1), None),
        "www.test.a.test" | "db.a.test" => (Some(2), None),
        "db.b.test" | "only.b.test" | "six.b.test" | "empty.b.test" => (Some(3), None),
        "both.test" | "late4.test" => (Some(1), Some(1)),
        "six.a.test" => (None, Some(2)),
        "empty.a.test" => (None, None),
        "large.test" | "tcp.test" => (is_tcp.then_some(1), None),
        "edns.test" => (has_edns.then_some(1), None),
        _ if name.ends_with(".failing.test") => return Err(ResponseCode::ServFail),
        _ if name.ends_with(".refusing.test") => return Err(ResponseCode::Refused),
        _ => return Err(ResponseCode::NXDomain),
    })
}
