//! Tests DNSSEC validation against a real server, Knot DNS. The server has a signed parent zone
//! with four child zones. One child is signed correctly, one is unsigned, one has a broken chain of
//! trust, and one has NSEC3 records that opt out.

use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command};
use std::time::Duration;

use probity_proto::v1::Reason;
use probity_test_support::skip_without;

use crate::common::*;

/// A running Knot DNS server, which is stopped when dropped.
struct Knot {
    child: Child,
    address: SocketAddr,
    /// The trust anchor of `example.`.
    anchor: String,
    /// A key of another zone, which must not be accepted as the anchor of `example.`.
    other_anchor: String,
    _dir: tempfile::TempDir,
}

impl Drop for Knot {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

const ZONES: [&str; 5] =
    ["example", "opt.example", "shop.example", "plain.example", "broken.example"];

/// Further records of every zone.
const RECORDS: &str = r#"*.apps A 192.0.2.2
*.links CNAME www
alias CNAME www
second CNAME alias
dangling CNAME nobody
away CNAME www.elsewhere.test.
old DNAME apps
data TXT "a b" "c\"d"
data HTTPS 1 . alpn=h2,h3 port=443
data TLSA 3 1 1 ab12cd34
data LOC 52 2 23 N 4 53 32 E -2m 1m 10000m 10m
data PTR My\032Printer
"#;

fn keymgr(config: &Path, arguments: &[&str]) -> String {
    let ran =
        Command::new("keymgr").arg("-c").arg(config).args(arguments).output().expect("keymgr runs");
    assert!(ran.status.success(), "keymgr {arguments:?}: {}", String::from_utf8_lossy(&ran.stderr));
    String::from_utf8(ran.stdout).expect("text")
}

/// The server's configuration. All zones except for `plain.example` are signed.
fn configuration(dir: &Path, port: u16) -> String {
    let path = dir.display();
    let mut text = format!(
        "server:\n  rundir: {path}\n  listen: 127.0.0.1@{port}\ndatabase:\n  storage: {path}/db\n"
    );
    text.push_str(
        "policy:\n  - id: signed\n    algorithm: ecdsap256sha256\n    manual: on\n    \
        nsec3: on\n  - id: nsec\n    algorithm: ecdsap256sha256\n    manual: on\n  \
        - id: opt\n    manual: on\n    nsec3: on\n    nsec3-opt-out: on\nzone:\n",
    );
    for zone in ZONES {
        let signing = if zone == "plain.example" {
            ""
        } else if zone == "opt.example" {
            "    dnssec-signing: on\n    dnssec-policy: opt\n"
        } else if zone == "example" {
            "    dnssec-signing: on\n    dnssec-policy: nsec\n"
        } else {
            "    dnssec-signing: on\n    dnssec-policy: signed\n"
        };
        text.push_str(&format!(
            "  - domain: {zone}\n    storage: {path}\n    file: {zone}.zone\n    zonefile-sync: \
             -1\n    zonefile-load: difference\n    journal-content: all\n{signing}"
        ));
    }
    text
}

/// Writes the files of the parent zone `example.` and its four child zones. The parent's DS record
/// for `broken.example.` deliberately names the wrong key, so that validation fails for that child.
fn write_zones(dir: &Path, config: &Path) {
    // DS records with SHA-256 (digest type 2).
    let keys = keymgr(config, &["shop.example.", "ds"]);
    let ds = keys.lines().find(|l| l.contains(" 13 2 ")).expect("a DS");
    let broken = ds.replace("shop.example.", "broken.example.");
    let opt = keymgr(config, &["opt.example.", "ds"]);
    let delegations: String =
        ZONES[1..].iter().map(|zone| format!("{zone}. NS ns.example.\n")).collect();
    for zone in ZONES {
        let more = if zone == "example" {
            format!("{delegations}{ds}\n{broken}\n{opt}ns.example. A 127.0.0.1\n")
        } else {
            String::new()
        };
        let text = format!(
            "$TTL 300\n{zone}. SOA ns.example. host.example. 1 3600 600 86400 300\n{zone}. NS \
             ns.example.\nwww.{zone}. A 192.0.2.1\n{more}$ORIGIN {zone}.\n{RECORDS}"
        );
        std::fs::write(dir.join(format!("{zone}.zone")), text).expect("a file");
    }
}

impl Knot {
    /// Starts the server, or returns `None` if Knot DNS is not installed.
    fn start() -> Option<Knot> {
        if skip_without("knotd") {
            return None;
        }
        let address = std::net::TcpListener::bind("127.0.0.1:0")
            .and_then(|l| l.local_addr())
            .expect("a free port");
        let dir = tempfile::tempdir().expect("a directory");
        let config = dir.path().join("knot.conf");
        std::fs::write(&config, configuration(dir.path(), address.port())).expect("a file");
        std::fs::create_dir(dir.path().join("db")).expect("a directory");
        let signed = ["example.", "opt.example.", "shop.example.", "broken.example."];
        for zone in signed {
            for key in ["ksk=yes", "zsk=yes"] {
                keymgr(&config, &[zone, "generate", "algorithm=ecdsap256sha256", key]);
            }
        }
        write_zones(dir.path(), &config);
        let anchor = |zone: &str| {
            keymgr(&config, &[zone, "dnskey"])
                .lines()
                .find(|l| l.contains(" 257 "))
                .expect("a key")
                .to_owned()
        };
        let (anchor, other_anchor) =
            (anchor("example."), anchor("shop.example.").replace("shop.example.", "example."));
        let log = std::fs::File::create(dir.path().join("log")).expect("a file");
        let child = Command::new("knotd")
            .arg("-c")
            .arg(&config)
            .stdout(log.try_clone().expect("a handle"))
            .stderr(log)
            .spawn()
            .expect("knotd starts");
        Some(Knot { child, address, anchor, other_anchor, _dir: dir })
    }

    /// Waits until the server answers with signatures.
    async fn wait_until_ready(&self) {
        for _ in 0..300 {
            let spec = format!(
                "target: {}\ndns: {{name: www.shop.example, type: RRSIG, expect: {{minAnswers: \
                 1}}}}\ntimeout: 1s",
                self.address
            );
            if TcpStream::connect(self.address).is_ok() && probe(&spec).await.reason == Reason::Good
            {
                return;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        panic!(
            "Knot DNS did not answer: {}",
            std::fs::read_to_string(self._dir.path().join("log")).unwrap_or_default()
        );
    }
}

#[tokio::test]
async fn zones_signed_by_knot_are_validated() {
    let Some(knot) = Knot::start() else { return };
    knot.wait_until_ready().await;
    let spec = |name: &str, anchor: &str, more: &str| {
        format!(
            "target: {}\ntimeout: 10s\ndns:\n  name: {name}\n  dnssec: {{anchors: \
             ['{anchor}']}}\n{more}",
            knot.address
        )
    };
    for (name, more, anchor, reason, proof) in [
        ("www.example", "", &knot.anchor, Reason::Good, "secure"),
        // Validated with the DS record in the parent zone.
        ("www.shop.example", "", &knot.anchor, Reason::Good, "secure"),
        ("www.shop.example", "  transport: tcp\n", &knot.anchor, Reason::Good, "secure"),
        // The absence of a name or record is proven too (NSEC3).
        (
            "nobody.shop.example",
            "  expect: {rcodes: [NXDOMAIN]}\n",
            &knot.anchor,
            Reason::Good,
            "secure",
        ),
        (
            "www.shop.example",
            "  type: AAAA\n  expect: {answer: {minCount: 0}}\n",
            &knot.anchor,
            Reason::Good,
            "secure",
        ),
        ("www.plain.example", "", &knot.anchor, Reason::DnssecInsecure, "insecure"),
        ("www.broken.example", "", &knot.anchor, Reason::DnssecBogus, "bogus"),
        ("www.example", "", &knot.other_anchor, Reason::DnssecBogus, "bogus"),
    ] {
        let result = probe(&spec(name, anchor, more)).await;
        assert_eq!(
            (result.reason, fact(&result, "dns.dnssec")),
            (reason, proof),
            "{name} {more}: {}",
            result.message
        );
    }
}

/// `delv` and Unbound validate all these answers, with NSEC and with NSEC3.
#[tokio::test]
async fn aliases_and_wildcards_are_validated() {
    let Some(knot) = Knot::start() else { return };
    knot.wait_until_ready().await;
    let spec = |name: &str, kind: &str, anchor: &str| {
        format!(
            "target: {}\ntimeout: 20s\ndns:\n  name: {name}\n  type: {kind}\n  dnssec: {{anchors: \
             ['{anchor}']}}\n  expect: {{rcodes: [NOERROR, NXDOMAIN]}}",
            knot.address
        )
    };
    for zone in ["example", "shop.example"] {
        for (name, kind) in [
            ("a.apps", "A"),
            ("a.b.apps", "A"),
            ("a.apps", "MX"),
            ("a.links", "A"),
            ("second", "A"),
            ("second", "AAAA"),
            ("second", "CNAME"),
            ("dangling", "A"),
            ("away", "A"),
            ("a.old", "A"),
        ] {
            let result = probe(&spec(&format!("{name}.{zone}"), kind, &knot.anchor)).await;
            assert_eq!(result.reason, Reason::Good, "{name}.{zone} {kind}: {}", result.message);
        }
    }
    for name in ["a.apps", "second", "a.old"] {
        let result = probe(&spec(&format!("{name}.broken.example"), "A", &knot.anchor)).await;
        assert_reason(&result, Reason::DnssecBogus);
    }
    let ed448 = knot.anchor.replace(" 3 13 ", " 3 16 ");
    assert_reason(&probe(&spec("www.example", "A", &ed448)).await, Reason::Unsupported);
}

/// Unbound sets the flag AD for the same answers that are secure here.
#[tokio::test]
async fn answer_that_rests_on_opt_out_is_insecure() {
    let Some(knot) = Knot::start() else { return };
    knot.wait_until_ready().await;
    for (name, kind, proof) in [
        ("www", "A", "secure"),
        ("www", "MX", "secure"),
        ("apps", "A", "secure"),
        ("second", "A", "secure"),
        ("a.apps", "A", "insecure"),
        ("a.b.apps", "A", "insecure"),
        ("a.apps", "MX", "insecure"),
        ("a.links", "A", "insecure"),
        ("nobody", "A", "insecure"),
        ("dangling", "A", "insecure"),
    ] {
        let spec = format!(
            "target: {}\ntimeout: 20s\ndns:\n  name: {name}.opt.example\n  type: {kind}\n  \
             dnssec: {{anchors: ['{}']}}\n  expect: {{rcodes: [NOERROR, NXDOMAIN]}}",
            knot.address, knot.anchor
        );
        let result = probe(&spec).await;
        assert_eq!(fact(&result, "dns.dnssec"), proof, "{name} {kind}: {}", result.message);
        assert_eq!(result.reason == Reason::Good, proof == "secure", "{name} {kind}");
    }
}

#[tokio::test]
async fn records_can_be_expected_as_dig_prints_them() {
    let Some(knot) = Knot::start() else { return };
    knot.wait_until_ready().await;
    for (kind, printed, other) in [
        ("TXT", r#""a b" "c\"d""#, r#""A b" "c\"d""#),
        ("HTTPS", r#"1 . alpn="h2,h3" port=443"#, r#"1 . alpn="h2" port=443"#),
        ("TLSA", "3 1 1 AB12 CD34", "3 1 1A B12CD34"),
        ("LOC", "52 2 23.000 N 4 53 32.000 E -2.00m 1m 10000m 10m", "52 2 23.000 N"),
        ("PTR", r"My\032Printer.example.", "MyPrinter.example."),
    ] {
        for (wanted, reason) in [(printed, Reason::Good), (other, Reason::DnsAnswerMismatch)] {
            let spec = format!(
                "target: {}\ndns:\n  name: data.example\n  type: {kind}\n  expect: {{answer: \
                 {{equals: ['{wanted}']}}}}",
                knot.address
            );
            let result = probe(&spec).await;
            assert_eq!(result.reason, reason, "{wanted}: {}", result.message);
        }
    }
}
