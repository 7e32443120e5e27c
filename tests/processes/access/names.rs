//! Tests that real Probity processes handle hostile input safely. The API must reject invalid
//! namespace names, so that a client cannot access another namespace with one. Untrusted text, such
//! as a target's answer, must not be able to control the user's terminal when Probity prints it.

use std::net::UdpSocket;

use hickory_proto::op::{Message, MessageType};
use hickory_proto::rr::rdata::TXT;
use hickory_proto::rr::{RData, Record};
use probity_proto::v1::prober_message::Message as FromProber;
use probity_proto::v1::{ProberHello, ProberMessage, ResourceKey};
use probity_rpc::client::channel;
use probity_rpc::v1::fleet_client::FleetClient;
use probity_rpc::v1::operator_client::OperatorClient;
use probity_rpc::v1::*;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

use crate::harness::{Cluster, CommandOutput, run};

/// A probe without a namespace.
const PROBE: &str = "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: c}\nspec: {target: \
    \"127.0.0.1:9\", tcp: {}}\n";

fn assert_refused<T>(what: &str, answer: Result<Response<T>, Status>) {
    let status = answer.map(|_| ()).expect_err(what);
    assert_eq!(status.code(), Code::InvalidArgument, "{what}: {status}");
    assert!(status.message().contains("is not a name"), "{what}: {status}");
    assert!(status.message().len() < 1_000, "{what}: {} bytes", status.message().len());
}

/// Calls operator API methods with the invalid `namespace`, and checks that each method rejects it.
/// Covers every method that takes a namespace, except `Annotate` and `PublishNews`.
async fn call_all_methods_in(client: &mut OperatorClient<Channel>, namespace: &str) {
    let (namespace, shown) = (namespace.to_owned(), format!("{namespace:.20?}"));
    let files = vec![SourceFile { name: "c.yaml".to_owned(), text: PROBE.to_owned() }];
    let apply =
        ApplyRequest { files, default_namespace: namespace.clone(), ..ApplyRequest::default() };
    let reply = client.apply(apply).await.expect("an answer").into_inner();
    assert_eq!(reply.changes, [], "{shown}");
    assert!(
        reply.problems.iter().any(|p| p.path == "metadata.namespace"),
        "{shown}: {:?}",
        reply.problems
    );
    let prune = ApplyRequest {
        prune: true,
        default_namespace: namespace.clone(),
        ..ApplyRequest::default()
    };
    assert_refused(&format!("prune in {shown}"), client.apply(prune).await);
    let key = ResourceKey {
        kind: "Probe".to_owned(),
        namespace: namespace.clone(),
        name: "c".to_owned(),
    };
    let delete = DeleteRequest { key: Some(key), ..DeleteRequest::default() };
    assert_refused(&format!("delete in {shown}"), client.delete(delete).await);
    let start = StartGameDayRequest {
        namespace: namespace.clone(),
        scenario: "x".to_owned(),
        ..StartGameDayRequest::default()
    };
    assert_refused(&format!("game day in {shown}"), client.start_game_day(start).await);
    let abort = AbortGameDayRequest {
        namespace: namespace.clone(),
        name: "x-1".to_owned(),
        ..AbortGameDayRequest::default()
    };
    assert_refused(&format!("abort in {shown}"), client.abort_game_day(abort).await);
    let test = TestReceiverRequest {
        namespace: namespace.clone(),
        name: "c".to_owned(),
        ..TestReceiverRequest::default()
    };
    assert_refused(&format!("test in {shown}"), client.test_receiver(test).await);
    let silence =
        SilenceAlertsRequest { namespace: namespace.clone(), ..SilenceAlertsRequest::default() };
    assert_refused(&format!("silence in {shown}"), client.silence_alerts(silence).await);
    let end = EndSilenceRequest { namespace: namespace.clone(), ..EndSilenceRequest::default() };
    assert_refused(&format!("end of a silence in {shown}"), client.end_silence(end).await);
    let acknowledge = AcknowledgeAlertRequest {
        namespace: namespace.clone(),
        ..AcknowledgeAlertRequest::default()
    };
    assert_refused(&format!("ack in {shown}"), client.acknowledge_alert(acknowledge).await);
    let end = EndMaintenanceRequest {
        namespace: namespace.clone(),
        name: "c".to_owned(),
        ..EndMaintenanceRequest::default()
    };
    assert_refused(&format!("maintenance in {shown}"), client.end_maintenance(end).await);
    let accept = AcceptTargetsRequest {
        namespace,
        probe: "c".to_owned(),
        ..AcceptTargetsRequest::default()
    };
    assert_refused(&format!("targets in {shown}"), client.accept_targets(accept).await);
}

#[test]
fn every_method_refuses_an_invalid_namespace() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    cluster.client.wait_json("a leader", &["status"], |s| s["leader"].is_object());
    // This is the probe whose check another namespace once took over: `b` in namespace `a`, with a
    // target `c`.
    cluster.client.apply(
        dir.path(),
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: b, namespace: a}\nspec: {targets: \
         {static: [{address: \"127.0.0.1:9\", key: c}]}, tcp: {}}\n",
    );
    let checks = || {
        let probe = cluster.client.json(&["get", "probe", "b", "-n", "a"]).expect("the probe");
        probe["status"]["checks"].as_array().map_or(0, Vec::len)
    };
    assert_eq!(checks(), 1);

    let file = dir.path().join("c.yaml");
    std::fs::write(&file, PROBE).expect("a file");
    let said = cluster.client.run(&["apply", "-n", "a/b", "-f", &file.display().to_string()]);
    assert_eq!(said.code, 2, "{said:?}");
    assert!(said.err.contains("namespace: \"a/b\" is not a name"), "{said:?}");

    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(async {
        let channel = channel(&cluster.address(0), None).expect("an address");
        let mut client = OperatorClient::new(channel.clone());
        for namespace in ["a/b", "", "a\0", "A", &"x".repeat(60_000)] {
            call_all_methods_in(&mut client, namespace).await;
        }
        let hello = ProberHello { name: "a/b".to_owned(), ..ProberHello::default() };
        let hello = ProberMessage { message: Some(FromProber::Hello(hello)) };
        let stream = FleetClient::new(channel).session(futures_util::stream::iter([hello])).await;
        let first = stream.expect("a stream").into_inner().message().await;
        assert_refused("a prober", first.map(Response::new));
    });
    assert_eq!(checks(), 1, "the check must still belong to its probe");
}

/// Checks that an output has no characters that control a terminal, except line breaks.
fn assert_harmless(what: &str, said: &CommandOutput) {
    for text in [&said.out, &said.err] {
        let active = text.chars().find(|c| c.is_control() && *c != '\n' || *c == '\u{202e}');
        assert_eq!(active, None, "{what}: {text:?}");
    }
}

/// Answers each DNS query with the same TXT record until the test ends.
fn txt_server(text: &'static [u8]) -> u16 {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a port");
    let port = socket.local_addr().expect("its address").port();
    std::thread::spawn(move || {
        let mut buffer = [0; 1_500];
        while let Ok((n, from)) = socket.recv_from(&mut buffer) {
            let Ok(query) = Message::from_vec(&buffer[..n]) else { continue };
            let mut reply = Message::response(query.metadata.id, query.metadata.op_code);
            reply.metadata.message_type = MessageType::Response;
            for question in query.queries {
                let data = RData::TXT(TXT::try_new([text].into_iter()).expect("a short text"));
                reply.add_answer(Record::from_rdata(question.name().clone(), 60, data));
                reply.add_query(question);
            }
            let _ = socket.send_to(&reply.to_vec().expect("encoded"), from);
        }
    });
    port
}

#[test]
fn answer_of_a_target_cannot_control_the_terminal() {
    let port = txt_server(b"\x1b]0;owned\x07\x1b[2J\xc2\x9b31m\xe2\x80\xae\xff");
    let target = format!("dns://127.0.0.1:{port}/shop.test?type=TXT");
    for format in ["table", "json"] {
        let said = run(&["probe", &target, "-o", format]);
        assert!(said.out.contains("owned"), "the answer is shown: {said:?}");
        assert_harmless(format, &said);
    }
    let said = run(&["probe", &format!("{target}&expect.answers=[nothing]")]);
    assert_eq!(said.code, 1, "{said:?}");
    assert_harmless("a failed expectation", &said);
}

#[test]
fn texts_that_a_cluster_shows_cannot_control_the_terminal() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let _prober = cluster.prober("e1", r#"labels: {zone: "\e[31mz\u202e"}"#);
    cluster.client.wait_json("the prober", &["status"], |s| s["probers"]["alive"] == 1);
    cluster.client.apply(
        dir.path(),
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: web, labels: {team: \
         \"\\e]0;x\\a\"}}\nspec: {target: \"http://127.0.0.1:9/\\e[2J:80\", interval: 1s}\n",
    );
    let run_of = |args: &[&str]| cluster.client.run(args);
    cluster
        .client
        .wait_json("a run", &["get", "probe", "web"], |p| p["status"]["lastReason"].is_string());
    for (args, shown) in [
        (vec!["get", "probers", "-o", "wide"], "\\u{1b}[31mz\\u{202e}"),
        (vec!["describe", "prober", "e1"], "\\u{1b}[31mz\\u{202e}"),
        (vec!["get", "probes", "-o", "wide"], "\\u{1b}]0;x\\u{7}"),
        (vec!["describe", "probe", "web"], "\\u{1b}[2J:80"),
        (vec!["get", "probes", "-o", "json"], "\\u001b[2J:80"),
        (vec!["get", "probers", "-o", "yaml"], "31mz"),
        (vec!["get", "probe", "\u{1b}[31m"], ""),
        (vec!["audit"], "web"),
        (vec!["events"], "web"),
    ] {
        let said = run_of(&args);
        assert!(said.out.contains(shown), "{args:?}: {said:?}");
        assert_harmless(&format!("{args:?}"), &said);
    }
}
