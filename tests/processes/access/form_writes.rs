//! Tests the limits of the methods with which forms write resources. Users of the web pages may
//! call these methods, but not `Apply` and `Delete`.

use probity_rpc::client::{channel, request_id};
use probity_rpc::v1::operator_client::OperatorClient;
use probity_rpc::v1::{RemovalRequest, SaveResourceRequest};
use tonic::Code;
use tonic::transport::Channel;

use crate::harness::Cluster;

const PROBE: &str = "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: web}\nspec: {target: \
    \"127.0.0.1:9\", tcp: {}}\n";
const POLICY: &str =
    "apiVersion: probity/v1\nkind: GameDayPolicy\nmetadata: {name: web}\nspec: {}\n";

fn with_cluster(test: impl AsyncFnOnce(&Cluster, OperatorClient<Channel>)) {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    cluster.client.wait_json("a leader", &["status"], |s| s["leader"].is_object());
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let channel = channel(&cluster.address(0), None).expect("an address");
        test(&cluster, OperatorClient::new(channel)).await;
    });
}

fn save(kind: &str, definition: &str) -> SaveResourceRequest {
    SaveResourceRequest {
        request_id: request_id(),
        namespace: "default".to_owned(),
        kind: kind.to_owned(),
        definition: definition.to_owned(),
        ..SaveResourceRequest::default()
    }
}

fn removal(kind: &str, updated_at_us: i64) -> RemovalRequest {
    RemovalRequest {
        request_id: request_id(),
        namespace: "default".to_owned(),
        kind: kind.to_owned(),
        name: "web".to_owned(),
        updated_at_us,
    }
}

#[test]
fn forms_write_only_their_kinds() {
    with_cluster(async |_, mut client| {
        for kind in ["GameDayPolicy", "Probe", "StatusPage", ""] {
            let status = client.save_resource(save(kind, POLICY)).await.expect_err(kind);
            assert_eq!(status.code(), Code::InvalidArgument, "{kind}: {status}");
        }
        for kind in ["GameDayPolicy", "Route", ""] {
            let status = client.remove_resource(removal(kind, 0)).await.expect_err(kind);
            assert_eq!(status.code(), Code::InvalidArgument, "{kind}: {status}");
        }
    });
}

#[test]
fn methods_of_the_last_release_need_no_kind_and_check_the_version() {
    with_cluster(async |cluster, mut client| {
        client.save_probe(save("", PROBE)).await.expect("saved");
        let probe = cluster.client.json(&["get", "probe", "web"]).expect("the probe");
        let time = probe["metadata"]["updatedAt"].as_str().expect("a time");
        let version = time.parse::<jiff::Timestamp>().expect("RFC 3339").as_microsecond();

        client.delete_probe(removal("", version - 1)).await.expect_err("another version");
        let deleted = client.delete_probe(removal("", version)).await.expect("deleted");

        assert_eq!(deleted.get_ref().changes[0].action, "deleted");
    });
}
