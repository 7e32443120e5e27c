//! Tests that a coordinator refuses messages that are too large for the replicated state, and says
//! why.

use probity_proto::v1::*;
use probity_rpc::client::channel;
use probity_rpc::v1::fleet_client::FleetClient;

use crate::harness::{Cluster, wait_for};

/// Opens a prober's stream with a hello, and returns the coordinator's first message.
pub(crate) fn say_hello(
    address: &str,
    hello: ProberHello,
) -> Result<Option<CoordinatorMessage>, tonic::Status> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("one");
    runtime.block_on(async {
        let mut client = FleetClient::new(channel(address, None).expect("an address"))
            .max_encoding_message_size(usize::MAX);
        let hello = ProberMessage { message: Some(prober_message::Message::Hello(hello)) };
        client.session(futures_util::stream::iter([hello])).await?.into_inner().message().await
    })
}

#[test]
fn prober_logs_why_its_large_hello_is_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(dir.path(), 1);
    cluster.leader();
    let hello = ProberHello {
        name: "e1".to_owned(),
        version: "x".repeat(15 << 20),
        ..ProberHello::default()
    };
    let refused = say_hello(&cluster.address(0), hello.clone()).expect_err("15 MB");
    assert_eq!(refused.code(), tonic::Code::InvalidArgument, "{refused:?}");
    let why = "the software version of a prober has 15728640 bytes, at most 128 are allowed";
    assert_eq!(refused.message(), why);
    let fine = say_hello(&cluster.address(0), ProberHello { version: "1".to_owned(), ..hello });
    assert!(fine.expect("a normal hello is accepted").is_some());

    // A real prober logs the reason.
    let prober = cluster.prober("e2", &format!("labels: {{note: {}}}", "x".repeat(2_000)));
    wait_for("the refusal in the prober's log", || {
        let why = "the value of label \"note\" of the prober has 2000 bytes, at most 1024";
        prober.log().replace('\\', "").contains(why).then_some(())
    });
    assert!(!cluster.server(0).log().contains("panicked"), "{}", cluster.server(0).log());
}
