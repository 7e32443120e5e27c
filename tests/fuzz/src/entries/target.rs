//! Seed inputs for fuzzing the answers from probed targets.

use std::io::Write;

use flate2::Compression;
use flate2::write::{GzEncoder, ZlibEncoder};
use hickory_proto::op::{Message as DnsMessage, Query};
use hickory_proto::rr::rdata::{CNAME, TXT};
use hickory_proto::rr::{Name, RData, Record, RecordType};

use super::texts;

pub(crate) fn dns_seeds() -> Vec<Vec<u8>> {
    let name = |text: &str| Name::from_ascii(text).expect("a name");
    let answer = |records: Vec<Record>| {
        let mut message = DnsMessage::query();
        message.metadata.id = 0x1234;
        message.metadata.message_type = hickory_proto::op::MessageType::Response;
        message.add_query(Query::query(name("shop.example."), RecordType::A));
        records.into_iter().for_each(|r| {
            message.add_answer(r);
        });
        message.to_vec().expect("encodes")
    };
    let record = |data: RData| Record::from_rdata(name("shop.example."), 60, data);
    let alias =
        |from: &str, to: &str| Record::from_rdata(name(from), 60, RData::CNAME(CNAME(name(to))));
    let chain = (0..2_000).map(|i| alias(&format!("a{i}.test."), &format!("a{}.test.", i + 1)));
    vec![
        answer([alias("shop.example.", "a0.test.")].into_iter().chain(chain).collect()),
        answer(vec![record(RData::A(std::net::Ipv4Addr::LOCALHOST.into()))]),
        answer(vec![
            Record::from_rdata(name("shop.example."), 60, RData::CNAME(CNAME(name("b.example.")))),
            Record::from_rdata(name("b.example."), 60, RData::CNAME(CNAME(name("shop.example.")))),
        ]),
        answer(vec![record(RData::TXT(
            TXT::try_new(["a b".as_bytes()].into_iter()).expect("a short text"),
        ))]),
        b"\x12\x34\x81\x80\0\x01\0\x01\0\0\0\0\x04shop\x07example\0\0\x01\0\x01\xc0\x0c\xff\x00\0\
         \x01\0\0\0\x3c\0\x03abc"
            .to_vec(),
    ]
}

pub(crate) fn lookup_seeds() -> Vec<Vec<u8>> {
    let files = texts(&[
        "[fe80::5%lo]",
        "0x7f.0.01",
        "münchen.example.",
        "127.0.0.1 localhost Shop.example # a comment\n::1\tlocalhost\r\n",
        "nameserver 10.1\nnameserver fe80::1%lo\nsearch a.example .\noptions ndots:5 rotate\n",
    ]);
    [dns_seeds(), files].concat()
}

pub(crate) fn icmp_seeds() -> Vec<Vec<u8>> {
    let echo = b"\x00\x00\x00\x00\x12\x34\x00\x01aaaaaaaaaaaaaaaaaaaaaaaa12345678".to_vec();
    let inner = [
        b"\x45\x00\x00\x54\0\0\0\0\x40\x01\0\0\x7f\0\0\x01\x7f\0\0\x02\x08\0\0\0\x12\x34\0\x01"
            .as_slice(),
        b"abcdefghijklmnop12345678",
    ]
    .concat();
    vec![
        echo.clone(),
        [b"\x45\x00\x00\x3c\0\0\0\0\x40\x01\0\0\x7f\0\0\x01\x7f\0\0\x01".as_slice(), &echo]
            .concat(),
        [b"\x03\x03\0\0\0\0\0\0".as_slice(), &inner].concat(),
        [b"\x0b\0\0\0\0\0\0\0".as_slice(), &inner].concat(),
        b"\x81\0\0\0\x12\x34\0\x01aaaaaaaa12345678".to_vec(),
    ]
}

pub(crate) fn certificate_seeds() -> Vec<Vec<u8>> {
    let made =
        rcgen::generate_simple_self_signed(vec!["shop.example".to_owned(), "127.0.0.1".to_owned()])
            .expect("a certificate");
    vec![made.cert.der().to_vec()]
}

pub(crate) fn ocsp_seeds() -> Vec<Vec<u8>> {
    let good = b"\x30\x53\x0a\x01\0\xa0\x4e\x30\x4c\x06\x09\x2b\x06\x01\x05\x05\x07\x30\x01\x01\
        \x04\x3f\x30\x3d\x30\x3b\xa2\x06\x04\x04abcd\x18\x0f20260101000000Z\x30\x20\x30\x1e\x30\
        \x09\x04\x07abcdefg\x80\x00\x18\x0f20260101000000Z";
    vec![
        good.to_vec(),
        b"\x30\x03\x0a\x01\x03".to_vec(),
        b"\x30\x0c\x02\x01\x01\x78\x07\x0a\x01\0\x04\0\x04\0".to_vec(),
    ]
}

pub(crate) fn coding_seeds() -> Vec<Vec<u8>> {
    let body = "hello hello hello ".repeat(20);
    let mut gzip = GzEncoder::new(vec![0], Compression::best());
    let mut zlib = ZlibEncoder::new(vec![1], Compression::best());
    gzip.write_all(body.as_bytes()).expect("into memory");
    zlib.write_all(body.as_bytes()).expect("into memory");
    vec![
        gzip.finish().expect("into memory"),
        zlib.finish().expect("into memory"),
        b"\x02\x0b\x02\x80hello\x03".to_vec(),
        b"\x03\x28\xb5\x2f\xfd\x04\x00\x29\x00\x00hello\x00\x00\x00\x00".to_vec(),
    ]
}

pub(crate) fn grpc_seeds() -> Vec<Vec<u8>> {
    vec![
        b"\0\0\0\0\x02\x08\x01".to_vec(),
        b"\0\0\0\0\0".to_vec(),
        b"\0\0\0\0\x05\x12\x01x\x08\x02".to_vec(),
    ]
}

pub(crate) fn http1_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "\x01HTTP/1.1 200 OK\r\nContent-Length: 2\r\nA b: c\r\n d\r\nE: \x01\r\n\r\nok",
        "\x03HTTP/1.1 100 Continue\r\n\r\nhttp/2  200\nContent-Length: +2, 2\n\nok",
        "\x02HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n\
         2;a\r\nok\n0\r\nA: b\r\n\r\n",
        "\x01HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n1\nx\n0\n\n",
        "\x05HTTP/1.0 200 OK\r\nA: b\r\n",
    ])
}

pub(crate) fn redirect_seeds() -> Vec<Vec<u8>> {
    texts(&[
        "https://a.test/b/c?d\n../e#f",
        "http://a.test:81/\n//b.test/x",
        "https://a.test/\nhttps://a.test:443/?q=..",
        "http://[::1]:80/a\n?x",
        "http://[fe80::1%25lo]/a b\n\\\\münchen.test/%2e%2e/ x",
        "https://me@a.test/x\nftp://b/",
        "https://a.test/\nhttps://u:p@a.test/",
    ])
}

pub(crate) fn rdap_seeds() -> Vec<Vec<u8>> {
    let list = br#"{"services": [[["test"], ["https://rdap.test/"]]]}"#;
    let domain = br#"{"objectClassName": "domain", "status": ["active"],
        "events": [{"eventAction": "expiration", "eventDate": "2030-01-12T04:00:00Z"}]}"#;
    vec![list.to_vec(), domain.to_vec()]
}
