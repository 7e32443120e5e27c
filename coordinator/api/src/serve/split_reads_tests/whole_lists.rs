//! Tests lists without `limit`: they are whole up to their bound, and fit into a gRPC message.

use probity_core::State;
use probity_proto::v1::*;
use probity_rpc::MESSAGE_BYTES_MAX;
use serde_json::Value;

use super::fleet::fleet;
use super::{everybody, names, some_of_each};
use crate::serve::answer::answer;
use crate::{FixedState, PageSize};

fn read(still: &FixedState, path: &str, whole: PageSize) -> (Value, usize) {
    let json = FixedState::done(answer(still, None, path, &everybody(), whole)).expect(path).json();
    (serde_json::from_str(&json).expect("JSON"), json.len())
}

#[test]
fn list_without_a_limit_is_whole() {
    let still = FixedState::of(some_of_each(1_100));
    for kind in ["receivers", "alerts", "events", "probers", "episodes", "receivers?paged=true"] {
        for whole in [PageSize::HTTP, PageSize::GRPC, PageSize::WATCH] {
            let (list, _) = read(&still, &format!("/api/v1/{kind}"), whole);
            assert!(list["continue"].is_null(), "{kind}, {whole:?}");
            assert_eq!(names(&[list]).len(), 1_100, "{kind}, {whole:?}");
        }
    }
}

#[test]
fn probes_are_whole_unless_the_client_asks_for_pages() {
    let still = FixedState::of(fleet(3, 600, 300).state);
    let checks = |list: &Value| -> usize {
        let items = list["items"].as_array().expect("items").iter();
        items.map(|item| item["status"]["checks"].as_array().map_or(0, Vec::len)).sum()
    };

    let (whole, _) = read(&still, "/api/v1/probes", PageSize::GRPC);
    let (mut path, mut paged) = ("/api/v1/probes?paged=true".to_owned(), Vec::new());
    loop {
        let (page, _) = read(&still, &path, PageSize::GRPC);
        paged.push(checks(&page));
        let Some(next) = page["continue"].as_str() else { break };
        path = format!("/api/v1/probes?paged=true&from={}", next.replace('\n', "%0A"));
    }

    assert_eq!((checks(&whole), &whole["continue"]), (600, &Value::Null));
    assert!(paged.len() > 1, "{paged:?}");
    assert_eq!(paged.iter().sum::<usize>(), 600);
}

#[test]
fn list_continues_beyond_its_bound_of_items() {
    let mut state = State::new();
    for sequence in 1..=100_001 {
        state.events.put(EventRecord { sequence, ..EventRecord::default() });
    }
    let still = FixedState::of(state);

    let (first, _) = read(&still, "/api/v1/events", PageSize::HTTP);
    let next = format!("/api/v1/events?continue={}", first["continue"].as_str().expect("more"));

    assert_eq!(names(&[first]).len(), 100_000);
    assert_eq!(names(&[read(&still, &next, PageSize::HTTP).0]), ["100001"]);
}

#[test]
fn list_of_large_documents_fits_into_a_grpc_message() {
    let mut state = State::new();
    let document_json = format!("{{\"spec\":{{\"body\":\"{}\"}}}}", "x".repeat(1_000_000));
    for (kind, n) in (0..20).flat_map(|n| [("Probe", n), ("Route", n)]) {
        state.resources.put(Resource {
            kind: kind.to_owned(),
            namespace: "shop".to_owned(),
            name: format!("n{n:02}"),
            document_json: document_json.clone(),
            spec: (kind == "Probe").then(|| resource::Spec::Probe(ProbeSpec::default())),
            ..Resource::default()
        });
    }
    let still = FixedState::of(state);
    for path in ["/api/v1/probes", "/api/v1/routes"] {
        let (list, bytes) = read(&still, path, PageSize::GRPC);
        assert!((PageSize::GRPC.bytes..MESSAGE_BYTES_MAX).contains(&bytes), "{path}: {bytes}");
        assert!(list["continue"].is_string(), "{path}");
    }
}
