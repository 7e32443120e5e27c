//! Tests how a cluster forms: by a repeated `cluster init`, or by itself.

use std::collections::BTreeMap;

use probity_rpc::client::{Operator, channel};
use probity_rpc::v1::peer_client::PeerClient;
use probity_rpc::v1::{FormRequest, IdentifyRequest, InitClusterRequest};

use super::*;
use crate::members::find::identify;
use crate::members::form::formation_of;

/// Starts c1, c2 and c3, which name each other as initial members. Returns their addresses.
async fn start_three(dir: &Path, stop: &CancellationToken) -> Vec<String> {
    let free: Vec<TcpListener> = [bind_any().await, bind_any().await, bind_any().await].into();
    let addresses: Vec<String> =
        free.iter().map(|l| l.local_addr().expect("its address").to_string()).collect();
    drop(free);
    let members: BTreeMap<String, String> =
        (1..=3).map(|i| format!("c{i}")).zip(addresses.iter().cloned()).collect();
    for (name, grpc) in &members {
        let file = dir.join(format!("{name}.yaml"));
        let text = format!(
            "cluster: test\nname: {name}\ndataDir: {}\n\
             listen: {{http: \"127.0.0.1:0\", grpc: \"{grpc}\"}}\n\
             initialMembers: {}\n",
            dir.join(name).display(),
            serde_json::to_string(&members).expect("JSON"),
        );
        std::fs::write(&file, text).expect("written");
        let config = CoordinatorConfig::load(&file, true).expect("valid");
        start(config, stop.clone()).await.expect("it starts");
    }
    addresses
}

async fn bind_any() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").await.expect("a port")
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_cluster_init_can_be_repeated() {
    let dir = tempfile::tempdir().expect("a directory");
    let stop = CancellationToken::new();
    let _guard = stop.clone().drop_guard();
    let addresses = start_three(dir.path(), &stop).await;
    let mut members = Vec::new();
    for address in &addresses {
        let reply = identify(address, None, None).await.expect("it answers");
        members.push(MemberRecord {
            id: reply.id,
            name: reply.name,
            address: address.clone(),
            ..MemberRecord::default()
        });
    }
    // c1 sends the formation to the others, and is interrupted before it joins the group itself.
    let formation = formation_of(1, members);
    for address in &addresses[1..] {
        let mut peer = PeerClient::new(channel(address, None).expect("valid"));
        let request = FormRequest { formation: Some(formation.clone()) };
        peer.form(request).await.expect("formed");
    }

    let mut operator = Operator::new(addresses, None, Duration::from_secs(20));
    let init = async |mut client: probity_rpc::v1::operator_client::OperatorClient<_>| {
        client.init_cluster(InitClusterRequest { request_id: "r1".to_owned() }).await
    };
    let reply = operator.call(init).await.expect("the second attempt succeeds");

    assert_eq!((reply.cluster_id, reply.members.len()), (formation.cluster_id, 3));
}

#[tokio::test(flavor = "multi_thread")]
async fn member_that_forms_its_own_cluster_answers_nobody_before() {
    let dir = tempfile::tempdir().expect("a directory");
    let stop = CancellationToken::new();
    let _guard = stop.clone().drop_guard();
    let file = dir.path().join("c1.yaml");
    let text = format!(
        "cluster: test\nname: c1\ndataDir: {}\n\
         listen: {{http: \"127.0.0.1:0\", grpc: \"127.0.0.1:0\"}}\n",
        dir.path().join("c1").display(),
    );
    std::fs::write(&file, text).expect("written");
    let config = CoordinatorConfig::load(&file, true).expect("valid");
    let config = CoordinatorConfig { auto_init: true, ..config };
    probity_rpc::crypto::install();
    let common = Common::new(&config).await.expect("its clients");
    let listeners = Listeners::open(&config).await.expect("its ports");
    let address = listeners.grpc_addr.to_string();
    let member = Member::start(&config, &listeners, stop).expect("it starts");
    let mut early = PeerClient::new(channel(&address, None).expect("valid"));

    let (reply, served) = tokio::join!(
        early.identify(IdentifyRequest::default()),
        member.serve(&config, listeners, common)
    );

    served.expect("it serves");
    assert_ne!(reply.expect("an answer").into_inner().cluster_id, "");
}
