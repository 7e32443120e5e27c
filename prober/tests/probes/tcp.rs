//! TCP probes: exchanges, dialogues with captures, and STARTTLS with six protocols.

use std::net::SocketAddr;

use crate::common::tls::Authority;
use crate::common::*;
use probity_proto::v1::Reason;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// One step of a test server.
#[derive(Clone)]
enum Action {
    Send(&'static [u8]),
    /// The client must send these bytes.
    Expect(&'static [u8]),
}

async fn run_actions(
    stream: &mut (impl tokio::io::AsyncRead + tokio::io::AsyncWrite + Unpin),
    actions: &[Action],
) -> bool {
    for act in actions {
        match act {
            Action::Send(bytes) => drop(stream.write_all(bytes).await),
            Action::Expect(expected) => {
                let mut received = vec![0; expected.len()];
                if stream.read_exact(&mut received).await.is_err() || received != *expected {
                    return false;
                }
            }
        }
    }
    true
}

/// Starts a server that runs the actions, and then accepts TLS as `mail.test`.
async fn serve_starttls(authority: &Authority, actions: &'static [Action]) -> SocketAddr {
    let acceptor = authority.acceptor("mail.test", &[]);
    serve(move |mut stream: TcpStream, _| {
        let acceptor = acceptor.clone();
        async move {
            if run_actions(&mut stream, actions).await
                && let Ok(mut stream) = acceptor.accept(stream).await
            {
                run_actions(&mut stream, &[Action::Send(b"220 secure\r\n")]).await;
                let _ = stream.read(&mut [0; 100]).await;
            }
        }
    })
    .await
}

fn spec(server: SocketAddr, ca: &str, tcp: &str) -> String {
    let ca = ca.trim_end().replace('\n', "\n      ");
    format!(
        "target: mail.test:{}\nhosts: {{mail.test: 127.0.0.1}}\ntimeout: 3s\ntcp:\n  tls:\n    ca: \
         |\n      {ca}\n{tcp}",
        server.port()
    )
}

#[tokio::test]
async fn bytes_are_sent_and_expected_as_hexadecimal_digits() {
    const BIND: [Action; 2] = [Action::Expect(b"\x30\x80\x00"), Action::Send(b"\x61\x0a\xff\x2e")];
    let server = serve(|mut stream: TcpStream, _| async move {
        run_actions(&mut stream, &BIND).await;
    })
    .await;
    for (options, reason) in [
        ("\ntcp: {sendHex: 30 80 00, expectHex: 0A ff}", Reason::Good),
        ("\ntcp: {sendHex: 30 80 00, expectHex: 2e ff}", Reason::ExpectMismatch),
        ("\ntcp: {dialogue: [{sendHex: 30 80 00}, {expectHex: ff2e}]}", Reason::Good),
        ("?sendHex=308000&expectHex=610aff", Reason::Good),
    ] {
        assert_reason(&probe(&format!("target: tcp://{server}{options}")).await, reason);
    }
}

#[tokio::test]
async fn starttls_works_with_every_protocol() {
    use Action::{Expect, Send};
    const LDAP: &[u8] = b"\x30\x1d\x02\x01\x01\x77\x18\x80\x161.3.6.1.4.1.1466.20037";
    const SMTP: [Action; 5] = [
        Send(b"220-mail.test\r\n220 ready\r\n"),
        Expect(b"EHLO probity.invalid\r\n"),
        Send(b"250-mail.test\r\n250-SIZE 1\r\n250 STARTTLS\r\n"),
        Expect(b"STARTTLS\r\n"),
        Send(b"220 go\r\n"),
    ];
    let authority = Authority::new();
    let server = serve_starttls(&authority, &SMTP).await;
    let greeted = spec(server, &authority.pem(), "  starttls: smtp");
    let result = probe(&greeted.replace("target: ", "target: smtp://")).await;
    assert_reason(&result, Reason::Good);
    assert!(result.phases.iter().all(|phase| phase.name != "first_byte"), "{result:?}");

    let cases: [(&str, &'static [Action]); 6] = [
        ("smtp", &SMTP),
        (
            "imap",
            &[Send(b"* OK ready\r\n"), Expect(b"a1 STARTTLS\r\n"), Send(b"* note\r\na1 OK go\r\n")],
        ),
        ("pop3", &[Send(b"+OK ready\r\n"), Expect(b"STLS\r\n"), Send(b"+OK go\r\n")]),
        ("ftp", &[Send(b"220 ready\r\n"), Expect(b"AUTH TLS\r\n"), Send(b"234 go\r\n")]),
        (
            "ldap",
            &[Expect(LDAP), Send(b"\x30\x0c\x02\x01\x01\x78\x07\x0a\x01\x00\x04\x00\x04\x00")],
        ),
        ("postgres", &[Expect(&[0, 0, 0, 8, 4, 210, 22, 47]), Send(b"S")]),
    ];
    for (protocol, actions) in cases {
        let server = serve_starttls(&authority, actions).await;
        let result = probe(&spec(
            server,
            &authority.pem(),
            &format!("  starttls: {protocol}\n  expect: ^220 secure"),
        ))
        .await;
        assert_reason(&result, Reason::Good);
        assert_eq!(
            phase_names(&result.phases)[..4],
            ["resolve", "connect", "starttls", "tls"],
            "{protocol}"
        );
        assert_eq!(fact(&result, "tls.server.subject"), "CN=mail.test");
        // The certificate watch supports the same protocols.
        let watch = spec(server, &authority.pem(), &format!("  starttls: {protocol}"))
            .replace("tcp:\n  tls:\n", "tls:\n")
            .replace("\n      ", "\n    ")
            .replace("\n    ca:", "\n  ca:");
        assert_reason(&probe(&watch).await, Reason::Good);
    }
}

#[tokio::test]
async fn refused_or_injected_starttls_fails() {
    use Action::{Expect, Send};
    let authority = Authority::new();
    let cases: [(&str, &'static [Action], Reason); 9] = [
        (
            "smtp",
            &[
                Send(b"220 x\r\n"),
                Expect(b"EHLO probity.invalid\r\n"),
                Send(b"250 SIZE\r\n"),
                Expect(b"!"),
            ],
            Reason::StarttlsRefused,
        ),
        ("smtp", &[Send(b"554 no\r\n"), Expect(b"!")], Reason::StarttlsRefused),
        ("smtp", &[Send(b"220-x\r\n250 y\r\n220 x\r\n"), Expect(b"!")], Reason::ProtocolError),
        (
            "ftp",
            &[
                Send(b"220-x\r\n Welcome\r\n220 x\r\n"),
                Expect(b"AUTH TLS\r\n"),
                Send(b"234 go\r\n230 injected\r\n"),
                Expect(b"!"),
            ],
            Reason::ProtocolError,
        ),
        (
            "imap",
            &[Send(b"* OK x\r\n"), Expect(b"a1 STARTTLS\r\n"), Send(b"a1 NO\r\n"), Expect(b"!")],
            Reason::StarttlsRefused,
        ),
        ("pop3", &[Send(b"-ERR\r\n"), Expect(b"!")], Reason::StarttlsRefused),
        (
            "ldap",
            &[Send(b"\x30\x0c\x02\x01\x01\x78\x07\x0a\x01\x02\x04\x00\x04\x00"), Expect(b"!")],
            Reason::StarttlsRefused,
        ),
        ("postgres", &[Send(b"N"), Expect(b"!!!!!!!!!")], Reason::StarttlsRefused),
        ("postgres", &[Send(b"E"), Expect(b"!!!!!!!!!")], Reason::ProtocolError),
    ];
    for (protocol, actions, reason) in cases {
        let server = serve_starttls(&authority, actions).await;
        let result =
            probe(&spec(server, &authority.pem(), &format!("  starttls: {protocol}"))).await;
        assert_eq!(result.reason, reason, "{protocol}: {result:?}");
    }
    let silent = serve(|stream, _| async move {
        let _held = stream;
        tokio::time::sleep(std::time::Duration::from_secs(60)).await;
    })
    .await;
    let result = probe(
        &spec(silent, &authority.pem(), "  starttls: smtp")
            .replace("timeout: 3s", "timeout: 200ms"),
    )
    .await;
    assert_reason(&result, Reason::ResponseTimeout);
    assert_eq!(result.message, "no response within 200ms in starttls");
}

#[tokio::test]
async fn dialogues_capture_values_and_start_tls() {
    use Action::{Expect, Send};
    let authority = Authority::new();
    let server = serve_starttls(
        &authority,
        &[
            Send(b"220 id=4711 hello\r\n220 again\r\n"),
            Expect(b"TOKEN 4711 please\r\n"),
            Send(b"250 fine\r\n"),
        ],
    )
    .await;
    let dialogue = r#"  dialogue:
    - {expect: '^220 id=(?P<id>\d+)'}
    - {expect: again}
    - {send: "TOKEN $(captures.id) please\r\n"}
    - {expect: ^250}
    - {startTls: true}
    - {expect: ^220 secure}
"#;
    let result = probe(&spec(server, &authority.pem(), dialogue)).await;
    assert_reason(&result, Reason::Good);
    let names = phase_names(&result.phases);
    assert!(names.contains(&"tls") && names.contains(&"request"), "{names:?}");
    let result = probe(
        &spec(server, &authority.pem(), &dialogue.replace("secure", "insecure"))
            .replace("timeout: 3s", "timeout: 500ms"),
    )
    .await;
    assert_reason(&result, Reason::TransferTimeout);
}

#[tokio::test]
async fn lines_are_matched_one_by_one() {
    use Action::{Expect, Send};
    let authority = Authority::new();
    let server = serve_starttls(
        &authority,
        &[
            Send(b"220-mail\r\n220 id=4711 hello\r\n"),
            Expect(b"TOKEN 4711 please\r\n"),
            Send(b"250 fine\r\n"),
        ],
    )
    .await;
    // Lines that do not match are skipped. A capture group ends with its line.
    let lines = r#"  lines:
    - {expect: '^220 id=(\d+) hello\r?$', send: "TOKEN ${1} please\r"}
    - {expect: '^250', startTls: true}
    - {expect: '^220 secure\r?$'}
"#;
    let result = probe(&spec(server, &authority.pem(), lines)).await;
    assert_reason(&result, Reason::Good);
    assert!(phase_names(&result.phases).contains(&"tls"), "{result:?}");
    let result = probe(
        &spec(server, &authority.pem(), &lines.replace("secure", "insecure"))
            .replace("timeout: 3s", "timeout: 500ms"),
    )
    .await;
    assert_reason(&result, Reason::ResponseTimeout);
}

#[tokio::test]
async fn failed_exchanges_have_their_own_reasons() {
    let noisy = serve(|mut stream, _| async move {
        let chunk = [b'x'; 16 * 1024];
        while stream.write_all(&chunk).await.is_ok() {}
    })
    .await;
    let result = probe(&format!("target: {noisy}\ntcp: {{expect: hello}}")).await;
    assert_reason(&result, Reason::ExpectMismatch);
    let short = answer("only this").await;
    let result =
        probe(&format!("target: {short}\ntcp: {{send: \"x\\r\\n\\r\\n\", expect: hello}}")).await;
    assert_reason(&result, Reason::ExpectMismatch);
    assert_eq!(
        result.message,
        "the server closed the connection after 9 bytes without a match for \"hello\": it sent \
         \"only this\""
    );
    let closing = serve(|_, _| async {}).await;
    let result = probe(&format!("target: {closing}\ntcp: {{expect: hello}}")).await;
    assert_reason(&result, Reason::ConnectionClosed);
}
