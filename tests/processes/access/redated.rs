//! Copies the certificates that release 4742b6e issued, with a validity period around now. So the
//! fixtures never expire. All other signed bytes stay as that release wrote them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::{SignedDuration, Timestamp};
use rcgen::{KeyPair, SigningKey};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

const SEQUENCE: u8 = 0x30;
const BIT_STRING: u8 = 0x03;
const GENERALIZED_TIME: u8 = 0x18;
/// The places of three fields in the signed part of a certificate (RFC 5280, section 4.1).
const ISSUER: usize = 3;
const VALIDITY: usize = 4;
const SUBJECT: usize = 5;

pub(crate) fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/4742b6e").join(name)
}

/// The lengths of the header and of the content of the first DER element.
fn lengths(der: &[u8]) -> (usize, usize) {
    match der[1] {
        0x81 => (3, der[2].into()),
        0x82 => (4, u16::from_be_bytes([der[2], der[3]]).into()),
        short => (2, short.into()),
    }
}

fn elements(sequence: &[u8]) -> Vec<Vec<u8>> {
    let (mut rest, mut found) = (&sequence[lengths(sequence).0..], Vec::new());
    while !rest.is_empty() {
        let (header, content) = lengths(rest);
        found.push(rest[..header + content].to_vec());
        rest = &rest[header + content..];
    }
    found
}

fn element(tag: u8, content: &[u8]) -> Vec<u8> {
    let header = match u16::try_from(content.len()).expect("a short element").to_be_bytes() {
        [0, low] if low < 0x80 => vec![tag, low],
        [0, low] => vec![tag, 0x81, low],
        [high, low] => vec![tag, 0x82, high, low],
    };
    [&header, content].concat()
}

fn redate(certificate: &[u8]) -> String {
    let outer = elements(certificate);
    let mut fields = elements(&outer[0]);
    let time = |days: i64| {
        let at = Timestamp::now() + SignedDuration::from_hours(24 * days);
        element(GENERALIZED_TIME, at.strftime("%Y%m%d%H%M%SZ").to_string().as_bytes())
    };
    let is_authority = fields[SUBJECT].windows(8).any(|part| part == b"probity ");
    let end = time(if is_authority { 1_000 } else { 100 });
    fields[VALIDITY] = element(SEQUENCE, &[time(-1), end].concat());
    let is_of_c1 = fields[ISSUER].ends_with(b"probity issuer c1");
    let key = fixture(if is_of_c1 { "tls/c1/issuer.key" } else { "tls/ca.key" });
    let key = KeyPair::from_pem(&std::fs::read_to_string(key).expect("a key")).expect("PEM");
    let signed = element(SEQUENCE, &fields.concat());
    let signature = element(BIT_STRING, &[vec![0], key.sign(&signed).expect("signed")].concat());
    let der = element(SEQUENCE, &[signed, outer[1].clone(), signature].concat());
    let lines: Vec<String> = der.chunks(48).map(|line| STANDARD.encode(line)).collect();
    format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
}

/// Copies a directory of the fixtures. Its certificates are valid for at least 100 days from now.
pub(crate) fn copy(from: &Path, to: &Path) {
    copy_with(from, to, &mut BTreeMap::new());
}

/// `done` has the new form of each certificate, so that all copies of the root stay equal.
fn copy_with(from: &Path, to: &Path, done: &mut BTreeMap<Vec<u8>, String>) {
    std::fs::create_dir_all(to).expect("a directory");
    for entry in std::fs::read_dir(from).expect("the fixtures") {
        let from = entry.expect("an entry").path();
        let to = to.join(from.file_name().expect("a name"));
        if from.is_dir() {
            copy_with(&from, &to, done);
        } else if from.extension().is_some_and(|extension| extension == "crt") {
            let chain = CertificateDer::pem_file_iter(&from).expect("a file");
            let mut text = String::new();
            for der in chain.map(|der| der.expect("PEM")) {
                text.push_str(done.entry(der.to_vec()).or_insert_with(|| redate(&der)));
            }
            std::fs::write(to, text).expect("a file");
        } else {
            std::fs::copy(from, to).expect("a copy");
        }
    }
}
