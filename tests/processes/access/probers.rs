//! What the key of a prober gives access to.

use std::path::Path;

use futures_util::{StreamExt, stream};
use probity_proto::v1::{
    OutcomeRun, ProberHello, ProberMessage, Reason, ReportRow, ReportRows, prober_message,
};
use probity_rpc::client::channel;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::fleet_client::FleetClient;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::cluster::{Secured, ca_init, error_line};
use crate::harness::{self, Client};

/// Sends messages to the coordinator with the key of the prober `e9`. Returns the coordinator's
/// first error.
fn as_e9(cluster: &Secured, messages: Vec<prober_message::Message>) -> Option<tonic::Status> {
    probity_rpc::crypto::install();
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let tls = TlsFiles::new(cluster.path("tls/e9"));
        let mut client = FleetClient::new(channel(&cluster.grpc, Some(&tls)).expect("an address"));
        let messages = messages.into_iter().map(|m| ProberMessage { message: Some(m) });
        // The stream stays open, so that the coordinator can answer all messages.
        let sent = stream::iter(messages).chain(stream::pending());
        let mut answers = match client.session(sent).await {
            Ok(answers) => answers.into_inner(),
            Err(status) => return Some(status),
        };
        let answered = async {
            loop {
                if let Err(status) = answers.message().await {
                    return status;
                }
            }
        };
        tokio::time::timeout(std::time::Duration::from_secs(3), answered).await.ok()
    })
}

#[test]
fn prober_cannot_report_for_another_prober() {
    let cluster = Secured::start();
    let e1 = cluster.token("t1", &["--prober", "e1"]);
    let _prober = cluster.prober("e1", &["--token-file", &e1]);
    cluster.admin.wait_json("e1", &["status"], |s| s["probers"]["alive"] == 1);
    let probe = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: web}}\nspec: {{interval: 500ms, \
         timeout: 400ms, target: \"{}\", tcp: {{}}, placement: {{count: 1}}}}\n",
        cluster.grpc
    );
    cluster.admin.apply(cluster.dir.path(), &probe);
    cluster
        .admin
        .wait_json("an assignment", &["status"], |s| s["runs"]["planned"].as_u64() > Some(0));

    let hello = |name: &str| {
        let (name, spool_id) = (name.to_owned(), "s1".to_owned());
        prober_message::Message::Hello(ProberHello { name, spool_id, ..ProberHello::default() })
    };
    let rows = |prober: &str| {
        // The first assignment of a cluster has the id 1, and it belongs to e1.
        let failed = OutcomeRun {
            count: 1_000,
            reason: Reason::ConnectRefused as i32,
            ..OutcomeRun::default()
        };
        let row = ReportRow {
            prober: prober.to_owned(),
            spool_id: "s1".to_owned(),
            sequence: 1,
            assignment: 1,
            first_n: 0,
            outcomes: vec![failed],
            ..ReportRow::default()
        };
        prober_message::Message::Rows(ReportRows { rows: vec![row] })
    };
    let refused = as_e9(&cluster, vec![hello("e1")]).expect("an error");
    assert_eq!(refused.code(), tonic::Code::PermissionDenied, "{refused}");
    let refused = as_e9(&cluster, vec![hello("e9"), rows("e1")]).expect("an error");
    assert_eq!(refused.code(), tonic::Code::PermissionDenied, "{refused}");
    // In its own name, but for the assignment of the other prober.
    let answer = as_e9(&cluster, vec![hello("e9"), rows("e9")]);
    assert!(answer.is_none(), "{answer:?}");

    let status = cluster.admin.json(&["status"]).expect("a status");
    assert_eq!(
        (&status["runs"]["bad"], &status["runs"]["extra"]),
        (&0.into(), &1_000.into()),
        "{status}"
    );
    harness::assert_account(&status);
}

/// Starts a TLS server that poses as a coordinator, but has the certificate of a prober. Returns
/// its address.
pub(super) fn listen_as_prober(tls: &Path) -> String {
    let certificates = CertificateDer::pem_file_iter(tls.join("tls.crt"))
        .and_then(Iterator::collect::<Result<Vec<_>, _>>)
        .expect("certificates");
    let key = PrivateKeyDer::from_pem_file(tls.join("tls.key")).expect("a key");
    let mut config = probity_rpc::crypto::server_config()
        .with_no_client_auth()
        .with_single_cert(certificates, key)
        .expect("they belong together");
    config.alpn_protocols = vec![b"h2".to_vec()];
    let config = std::sync::Arc::new(config);
    let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("its address").to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut tls = rustls::ServerConnection::new(config.clone()).expect("a server");
            while tls.is_handshaking() && tls.complete_io(&mut stream).is_ok() {}
        }
    });
    address
}

#[test]
fn key_of_a_prober_cannot_pretend_to_be_a_coordinator() {
    probity_rpc::crypto::install();
    let dir = tempfile::tempdir().expect("a directory");
    ca_init(dir.path(), &["--coordinator", "c1=127.0.0.1", "--admin", "me", "--prober", "e9"]);
    let server = listen_as_prober(&dir.path().join("e9"));
    let said = Client { server, tls_dir: Some(dir.path().join("me")) }.run(&["status"]);
    assert!(error_line(&said).contains("its certificate is for other names"), "{said:?}");
}
