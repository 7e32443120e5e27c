//! Tests that followers forward a request when only the leader can answer it.
//!
//! The tests start three real coordinators. Some tests use mutual TLS, and others use plain text.
//! Most tests use a client that talks to one coordinator, and never switches to the leader.

use std::path::Path;
use std::time::Duration;

use nix::sys::signal::Signal;
use probity_proto::v1::ResourceKey;
use probity_rpc::client::{Operator, channel};
use probity_rpc::refusal::Refusal;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::access_client::AccessClient;
use probity_rpc::v1::operator_client::OperatorClient;
use probity_rpc::v1::*;
use prost::Message;
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Status};

use crate::harness::{Client, Cluster, wait_for};

const HEADER: &str = "probity-on-behalf-of-bin";

fn probe(namespace: &str, name: &str) -> ApplyRequest {
    let text = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {name}, namespace: \
         {namespace}}}\nspec: {{interval: 10s, timeout: 1s, target: \"127.0.0.1:9\", tcp: \
         {{}}}}\n"
    );
    ApplyRequest {
        request_id: format!("apply-{namespace}-{name}"),
        files: vec![SourceFile { name: "probe.yaml".to_owned(), text }],
        default_namespace: "default".to_owned(),
        ..ApplyRequest::default()
    }
}

fn key(namespace: &str, name: &str) -> ResourceKey {
    ResourceKey { kind: "Probe".to_owned(), namespace: namespace.to_owned(), name: name.to_owned() }
}

/// A client of one member. It does not follow hints to the leader.
struct Direct {
    runtime: tokio::runtime::Runtime,
    address: String,
    tls: Option<TlsFiles>,
}

impl Direct {
    fn new(cluster: &Cluster, member: usize, user: &str) -> Direct {
        probity_rpc::crypto::install();
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        Direct {
            runtime,
            address: cluster.address(member),
            tls: cluster.tls.as_ref().map(|dir| TlsFiles::new(dir.join(user))),
        }
    }

    fn operator<T>(
        &self,
        call: impl AsyncFnOnce(
            OperatorClient<tonic::transport::Channel>,
        ) -> Result<tonic::Response<T>, Status>,
    ) -> Result<T, Status> {
        self.runtime.block_on(async {
            let client =
                OperatorClient::new(channel(&self.address, self.tls.as_ref()).expect("an address"));
            call(client).await.map(tonic::Response::into_inner)
        })
    }

    fn access<T>(
        &self,
        call: impl AsyncFnOnce(
            AccessClient<tonic::transport::Channel>,
        ) -> Result<tonic::Response<T>, Status>,
    ) -> Result<T, Status> {
        self.runtime.block_on(async {
            let client =
                AccessClient::new(channel(&self.address, self.tls.as_ref()).expect("an address"));
            call(client).await.map(tonic::Response::into_inner)
        })
    }

    fn apply(&self, request: ApplyRequest) -> Result<ApplyReply, Status> {
        self.operator(async |mut c| c.apply(request).await)
    }
}

/// Picks one follower. Returns the positions of that follower and of the leader in `group.servers`.
fn follower(cluster: &Cluster) -> (usize, usize) {
    let leader = cluster.leader();
    ((0..3).find(|i| *i != leader).expect("a follower"), leader)
}

/// Starts three coordinators without TLS, and creates a probe by sending the request to a follower.
/// Returns the group, a client of that follower, the follower's position in the group, and the
/// leader's position.
fn plain(dir: &Path) -> (Cluster, Direct, usize, usize) {
    let cluster = Cluster::start(dir, 3);
    cluster.wait_for_members(&["c1", "c2", "c3"]);
    let (at, leader) = follower(&cluster);
    let one = Direct::new(&cluster, at, "");
    one.apply(probe("shop", "till")).expect("applied through a follower");
    (cluster, one, at, leader)
}

fn start(dir: &Path) -> Cluster {
    let cluster = Cluster::builder(dir)
        .members(3)
        .tls(&[
            "--client",
            "anna=operator:shop,chaos:shop",
            "--client",
            "otto=viewer:shop",
            "--prober",
            "e1",
        ])
        .start();
    cluster.wait_for_members(&["c1", "c2", "c3"]);
    cluster
}

/// Only a coordinator may name the user on whose behalf it forwards a request.
#[test]
fn forged_user_of_a_forwarded_request_is_rejected() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = start(dir.path());
    let (at, leader) = follower(&cluster);
    let as_admin = OnBehalfOf {
        origin: "192.0.2.1:1".to_owned(),
        certificate: Some(ShownCertificate {
            name: "me".to_owned(),
            grants: vec!["admin".to_owned()],
            serial: "5f5f".to_owned(),
            not_after_s: i64::MAX,
            ..ShownCertificate::default()
        }),
        ..OnBehalfOf::default()
    };
    let forged = |request: ApplyRequest| {
        let mut request = Request::new(request);
        request
            .metadata_mut()
            .insert_bin(HEADER, MetadataValue::from_bytes(&as_admin.encode_to_vec()));
        request
    };
    for member in [at, leader] {
        for user in ["otto", "anna", "me", "e1"] {
            let refused = Direct::new(&cluster, member, user)
                .operator(async |mut c| c.apply(forged(probe("search", "forged"))).await)
                .expect_err("forged");
            assert!(refused.code() == Code::PermissionDenied, "{user}: {refused:?}");
            assert!(
                refused.message().contains("only coordinators may forward requests"),
                "{user}: {refused:?}"
            );
        }
    }
    // A coordinator may forward a request, but only to the leader: a follower does not forward it
    // again.
    let by_c = |member: usize| {
        Direct::new(&cluster, member, "c1")
            .operator(async |mut c| c.apply(forged(probe("search", "till"))).await)
    };
    let refused = by_c(at).expect_err("a second hop");
    assert!(refused.message().contains("not the leader"), "{refused:?}");
    assert_eq!(
        by_c(leader).expect("a request forwarded by a coordinator").changes[0].action,
        "created"
    );
    // Only requests that change something are forwarded.
    let mut read = Request::new(ReadRequest { path: "/api/v1/probes".to_owned(), stale: false });
    read.metadata_mut().insert_bin(HEADER, MetadataValue::from_bytes(&as_admin.encode_to_vec()));
    let refused = Direct::new(&cluster, leader, "c1")
        .operator(async |mut c| c.read(read).await)
        .expect_err("a read");
    assert!(refused.message().contains("is not forwarded"), "{refused:?}");
    assert!(
        !(0..3).any(|i| cluster.servers[i].as_ref().is_some_and(|s| s.log().contains("panicked")))
    );
}

/// The reply to a forwarded request names the leader. If the leader's address is in the client's
/// configuration, the client switches to the leader. Otherwise the client stays with the follower.
#[test]
fn client_switches_to_a_configured_leader() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = start(dir.path());
    let (at, leader) = follower(&cluster);
    let one = Direct::new(&cluster, at, "anna");
    for (configured, expected) in [(vec![at], at), (vec![at, leader], leader)] {
        let addresses = configured.iter().map(|i| cluster.address(*i)).collect();
        let mut operator = Operator::new(addresses, one.tls.clone(), Duration::from_secs(10));
        for name in ["till", "basket"] {
            let request = probe("shop", name);
            one.runtime
                .block_on(operator.call(async |mut c| c.apply(request.clone()).await))
                .expect("applied");
            assert_eq!(operator.address(), Some(cluster.address(expected).as_str()));
        }
    }
}

/// Kills the leader and one of the two followers. The remaining follower must refuse to apply a
/// resource, and report that the cluster has no quorum. It must still accept a halt.
#[test]
fn missing_leader_is_reported() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut cluster, one, at, leader) = plain(dir.path());
    // Without a quorum nothing is changed, and the error tells clients to retry.
    for i in (0..3).filter(|i| *i != at) {
        cluster.server(i).kill9();
    }
    let refused = one.apply(probe("shop", "lost")).expect_err("no leader");
    assert!(matches!(refused.code(), Code::Unavailable | Code::DeadlineExceeded), "{refused:?}");
    let refused = wait_for("the follower to notice the missing quorum", || {
        one.apply(probe("shop", "lost"))
            .err()
            .filter(|s| s.message().contains("there is no quorum now"))
    });
    assert_eq!(refused.code(), Code::Unavailable);
    // A halt is accepted even now. The next leader commits it.
    let halted = one
        .operator(async |mut c| {
            c.halt(HaltRequest { request_id: "h".to_owned(), reason: "alone".to_owned() }).await
        })
        .expect("the halt is accepted");
    assert!(!halted.committed);
    cluster.run(leader);
    let all_servers = Client { server: cluster.client.server.clone(), tls_dir: None };
    all_servers.wait_json("the halt", &["status"], |s| s["halt"]["reason"] == "alone");
    let reply = wait_for("the change", || one.apply(probe("shop", "late")).ok());
    assert_eq!(reply.changes.len(), 1);
}

/// If the leader dies after it has received a change, the change may or may not be applied. The
/// reply must say that the outcome is unknown. A retry with the same request id must not apply the
/// change twice.
#[test]
fn outcome_is_unknown_if_the_leader_dies_during_a_change() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut cluster, one, at, leader) = plain(dir.path());
    cluster.server(leader).signal(Signal::SIGSTOP);
    let result = std::thread::scope(|scope| {
        let result = scope.spawn(|| Direct::new(&cluster, at, "").apply(probe("shop", "late")));
        // Give the follower time to forward the change. If the leader died before that, the
        // follower would find no leader.
        std::thread::sleep(Duration::from_millis(300));
        cluster.servers[leader].as_ref().expect("it was started").signal(Signal::SIGKILL);
        result.join().expect("no panic")
    });
    let refused = result.expect_err("no answer");
    assert_eq!(Refusal::of(&refused), Some(Refusal::Unknown), "{refused:?}");
    let reply = wait_for("the change", || one.apply(probe("shop", "late")).ok());
    assert_eq!((reply.changes.len(), reply.changes[0].action.as_str()), (1, "created"));
    let all_servers = Client { server: cluster.client.server.clone(), tls_dir: None };
    let audit = all_servers.json(&["audit", "--for", "Probe/late"]).expect("the audit");
    assert_eq!(audit["items"].as_array().map(Vec::len), Some(1), "{audit}");
}

/// A client repeats a delete request, as it would after losing the reply. The repeat must get the
/// same reply as the first request, although the resource is already gone.
#[test]
fn retried_delete_succeeds() {
    let dir = tempfile::tempdir().expect("a directory");
    let (cluster, one, _, leader) = plain(dir.path());
    let direct_to_leader = Direct::new(&cluster, leader, "");
    let request = DeleteRequest {
        request_id: "once".to_owned(),
        key: Some(key("shop", "till")),
        ..DeleteRequest::default()
    };
    for at in [&one, &direct_to_leader, &one] {
        let reply = at.operator(async |mut c| c.delete(request.clone()).await).expect("done");
        assert_eq!(
            reply.changes.iter().map(|c| c.action.as_str()).collect::<Vec<_>>(),
            ["deleted"],
            "{reply:?}"
        );
    }
    let other = DeleteRequest { request_id: "twice".to_owned(), ..request };
    let refused =
        one.operator(async |mut c| c.delete(other).await).expect_err("the resource does not exist");
    assert_eq!(refused.code(), Code::NotFound);
}

fn revoke(what: &str) -> RevokeRequest {
    RevokeRequest {
        request_id: format!("r-{what}"),
        what: what.to_owned(),
        reason: "test".to_owned(),
        ..RevokeRequest::default()
    }
}

/// Calls the gRPC methods that change something, such as delete and halt. Both clients talk to a
/// follower, and every call must succeed.
fn change_everything(anna: &Direct, me: &Direct) {
    let deleted = anna.operator(async |mut c| {
        c.delete(DeleteRequest {
            request_id: "d".to_owned(),
            key: Some(key("shop", "till")),
            ..DeleteRequest::default()
        })
        .await
    });
    assert_eq!(deleted.expect("deleted").changes[0].action, "deleted");
    let halted = anna
        .operator(async |mut c| {
            c.halt(HaltRequest { request_id: "h".to_owned(), reason: "drill".to_owned() }).await
        })
        .expect("halted");
    assert!(halted.committed);
    me.operator(async |mut c| c.lift_halt(LiftHaltRequest { request_id: "l".to_owned() }).await)
        .expect("lifted");
    let token = CreateTokenRequest {
        request_id: "t".to_owned(),
        name: "bob".to_owned(),
        grants: vec!["viewer".to_owned()],
        valid_us: 60_000_000,
        id: "t-1".to_owned(),
        hash: vec![7; 32],
        ..CreateTokenRequest::default()
    };
    me.access(async |mut c| c.create_token(token).await).expect("a token");
    me.access(async |mut c| c.revoke(revoke("t-1")).await).expect("revoked");
    let csr = probity_rpc::pki::request("anna").expect("a key").csr_pem;
    let renewed = anna
        .access(async |mut c| c.renew(RenewRequest { csr_pem: csr }).await)
        .expect("renewed through a follower");
    assert_eq!((renewed.name.as_str(), renewed.grants.len()), ("anna", 2));
}

/// Checks that the audit log records the name and address of the user who made each change. A
/// follower forwarded the changes, but must not appear as their author. The argument `at` is that
/// follower's position in the group.
fn check_audit(cluster: &Cluster, at: usize) {
    let audit = cluster.client.json(&["audit"]).expect("the audit");
    let items: Vec<_> =
        audit["items"].as_array().expect("items").iter().map(|i| i["status"].clone()).collect();
    let by =
        |action: &str| items.iter().filter(|i| i["action"] == action).cloned().collect::<Vec<_>>();
    for (action, actor) in [
        ("created", "anna"),
        ("deleted", "anna"),
        ("halt", "anna"),
        ("lift halt", "me"),
        ("create", "me"),
        ("renew", "anna"),
    ] {
        let found = by(action);
        assert_eq!(found.len(), 1, "{action}: {items:?}");
        assert_eq!(found[0]["actor"], actor, "{action}");
        assert!(
            found[0]["origin"].as_str().is_some_and(|o| o.starts_with("127.0.0.1:")),
            "{}",
            found[0]
        );
        let credential = found[0]["credential"].as_str().unwrap_or_default();
        assert!(
            credential.starts_with("certificate ")
                && credential.ends_with(&format!(" by way of c{}", at + 1)),
            "{credential}"
        );
    }
}

#[test]
fn client_can_change_everything_through_a_follower() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = start(dir.path());
    let (at, _) = follower(&cluster);
    let anna = Direct::new(&cluster, at, "anna");

    // A retry with the same request id is applied only once.
    for _ in 0..2 {
        let reply = anna.apply(probe("shop", "till")).expect("applied through a follower");
        assert_eq!(
            (reply.problems.len(), reply.changes[0].action.as_str()),
            (0, "created"),
            "{reply:?}"
        );
    }
    // The leader checks the request: mistakes have their line, and roles apply as usual.
    let mut wrong = probe("shop", "wrong");
    wrong.files[0].text = wrong.files[0].text.replace("10s", "never");
    let problems = anna.apply(wrong).expect("an answer").problems;
    assert!(problems.len() == 1 && problems[0].line == 4, "{problems:?}");
    let refused =
        anna.apply(probe("search", "till")).expect_err("her role covers another namespace");
    assert!(
        refused.code() == Code::PermissionDenied
            && refused.message().contains("in namespace \"search\""),
        "{refused:?}"
    );
    let refused = Direct::new(&cluster, at, "otto")
        .apply(probe("shop", "other"))
        .expect_err("he may only read");
    assert!(refused.message().contains("otto (viewer:shop) may not do this"), "{refused:?}");

    let me = Direct::new(&cluster, at, "me");
    change_everything(&anna, &me);
    check_audit(&cluster, at);

    // A revocation also applies to forwarded requests.
    me.access(async |mut c| c.revoke(revoke("anna")).await).expect("revoked");
    // Her connections are cut as well, so some calls fail before they are rejected.
    let refused = wait_for("the refusal", || {
        anna.apply(probe("shop", "late")).err().filter(|s| s.message().contains("was revoked"))
    });
    assert_eq!(refused.code(), Code::Unauthenticated);
    let kept = cluster.client.json(&["get", "probes", "-A"]).expect("a list");
    assert_eq!(kept["items"].as_array().map(Vec::len), Some(0), "{kept}");
}
