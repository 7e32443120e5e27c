//! Tests of blackbox_exporter modules with `prober: tcp` or `prober: dns`.

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::exporter::{assert_lines, start_banner_server, start_exporter, start_exporter_with};
use crate::common;

#[tokio::test]
async fn tcp_modules_match_line_by_line() {
    let (served, banner) = (start_exporter().await, start_banner_server().await.to_string());
    assert_lines(
        &served.probe("banner", &banner).await,
        &["probe_success 1", "probe_failed_due_to_regex 0"],
    );
    assert_lines(&served.probe("talk", &banner).await, &["probe_success 1"]);
    assert_lines(
        &served.probe("silent", &banner).await,
        &["probe_success 0", "probe_timeout_seconds 0.05"],
    );
}

/// The mail dialogue of blackbox_exporter's example configuration, with STARTTLS in the middle.
#[tokio::test]
async fn mail_module_of_the_example_configuration_works() {
    let authority = common::tls::Authority::new();
    let text = format!(
        r#"modules:
  smtp_starttls:
    prober: tcp
    timeout: 5s
    tcp:
      tls_config: {{server_name: mail.test, ca: {:?}}}
      query_response:
        - expect: "^220 ([^ ]+) ESMTP (.+)$"
        - send: "EHLO prober\r"
        - expect: "^250-STARTTLS"
        - send: "STARTTLS\r"
        - expect: "^220"
        - starttls: true
        - send: "EHLO prober\r"
        - expect: "^250-AUTH"
        - send: "QUIT\r"
"#,
        authority.pem()
    );
    let served = start_exporter_with(&text).await;
    let acceptor = authority.acceptor("mail.test", &[]);
    let mail = |injected: &'static str| {
        let acceptor = acceptor.clone();
        common::serve(move |mut stream, _| {
            let acceptor = acceptor.clone();
            async move {
                let mut said = [0; 256];
                let _ = stream.write_all(b"220 mail.test ESMTP ready\r\n").await;
                let _ = stream.read(&mut said).await;
                let _ = stream.write_all(b"250-mail.test\r\n250-STARTTLS\r\n250 OK\r\n").await;
                let _ = stream.read(&mut said).await;
                let _ = stream.write_all(format!("220 go\r\n{injected}").as_bytes()).await;
                let Ok(mut stream) = acceptor.accept(stream).await else { return };
                let n = stream.read(&mut said).await.unwrap_or(0);
                assert_eq!(&said[..n], b"EHLO prober\r\n");
                let _ = stream.write_all(b"250-mail.test\r\n250-AUTH PLAIN\r\n250 OK\r\n").await;
                let _ = stream.read(&mut said).await;
            }
        })
    };
    let good = served.probe("smtp_starttls", &mail("").await.to_string()).await;
    assert_lines(&good, &["probe_success 1", "probe_failed_due_to_regex 0"]);
    assert!(
        good.contains("probe_ssl_earliest_cert_expiry ")
            && good.contains("probe_tls_version_info{version=\"TLS 1.3\"} 1"),
        "{good}"
    );
    // Plain text that arrives together with the server's reply to STARTTLS must not count.
    let injected = served.probe("smtp_starttls", &mail("250-AUTH\r\n").await.to_string()).await;
    assert_lines(&injected, &["probe_success 0"]);
}

/// The parts of an SSH banner become labels, as in blackbox_exporter's example configuration.
#[tokio::test]
async fn ssh_module_of_the_example_configuration_works() {
    let served = start_exporter_with(
        r#"modules:
  ssh_banner_extract:
    prober: tcp
    timeout: 5s
    tcp:
      query_response:
        - expect: "^SSH-2.0-([^ -]+)(?: (.*))?$"
          labels:
          - name: ssh_version
            value: "${1}"
          - name: ssh_comments
            value: "${2}"
  ssh_and_more:
    prober: tcp
    timeout: 5s
    tcp:
      query_response:
        - expect: "^SSH-2.0-(.*)$"
          labels:
          - name: ssh_version
            value: "${1}"
        - expect: "^more"
"#,
    )
    .await;
    let ssh = |banner: &'static str| {
        common::serve(move |mut stream, _| async move {
            drop(stream.write_all(banner.as_bytes()).await)
        })
    };
    let labelled = served
        .probe(
            "ssh_banner_extract",
            &ssh("SSH-2.0-OpenSSH_9.2p1 Debian \"x\"\r\n").await.to_string(),
        )
        .await;
    assert_lines(
        &labelled,
        &[
            "probe_success 1",
            r#"probe_expect_info{ssh_comments="Debian \"x\"",ssh_version="OpenSSH_9.2p1"} 1"#,
        ],
    );
    // Labels of earlier steps are reported even if a later step fails.
    let half =
        served.probe("ssh_and_more", &ssh("SSH-2.0-OpenSSH_9.2p1\r\n").await.to_string()).await;
    assert_lines(
        &half,
        &["probe_success 0", r#"probe_expect_info{ssh_version="OpenSSH_9.2p1"} 1"#],
    );
    let other =
        served.probe("ssh_banner_extract", &ssh("220 no shell\r\n").await.to_string()).await;
    assert_lines(&other, &["probe_success 0", "probe_failed_due_to_regex 1"]);
    assert!(!other.contains("probe_expect_info"), "{other}");
}

#[tokio::test]
async fn dns_validation_matches_whole_records() {
    use hickory_proto::op::{Message, MessageType};
    use hickory_proto::rr::{RData, Record, rdata::A};
    let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
    let server = socket.local_addr().expect("its address");
    tokio::spawn(async move {
        let mut buffer = [0; 1_500];
        while let Ok((n, from)) = socket.recv_from(&mut buffer).await {
            let mut answer = Message::from_vec(&buffer[..n]).expect("a query");
            answer.metadata.message_type = MessageType::Response;
            let name = answer.queries[0].name().clone();
            for last in [1, 2] {
                answer.add_answer(Record::from_rdata(
                    name.clone(),
                    300,
                    RData::A(A::new(10, 0, 0, last)),
                ));
            }
            let _ = socket.send_to(&answer.to_vec().expect("it encodes"), from).await;
        }
    });
    let cases = [
        ("fail_if_matches_regexp", r"A\t10\.0\.0\.2$", 0),
        ("fail_if_matches_regexp", "192", 1),
        ("fail_if_all_match_regexp", r"A\t10\.", 1),
        ("fail_if_all_match_regexp", r"0\.2$", 0),
        ("fail_if_not_matches_regexp", r"^Shop\.example\.\t300\tIN\tA\t10", 1),
        ("fail_if_not_matches_regexp", r"0\.2$", 0),
        ("fail_if_none_matches_regexp", r"0\.2$", 1),
        ("fail_if_none_matches_regexp", "192", 0),
    ];
    let module = |(i, (key, pattern, _)): (usize, &(&str, &str, u8))| {
        format!(
            "  m{i}: {{prober: dns, dns: {{query_name: Shop.example, query_type: A, \
             validate_answer_rrs: {{{key}: ['{pattern}']}}}}}}\n"
        )
    };
    let modules: String = cases.iter().enumerate().map(module).collect();
    let served = start_exporter_with(&format!("modules:\n{modules}")).await;
    for (i, (key, pattern, good)) in cases.iter().enumerate() {
        let metrics = served.probe(&format!("m{i}"), &server.to_string()).await;
        assert!(metrics.contains(&format!("probe_success {good}\n")), "{key} {pattern}: {metrics}");
    }
}
