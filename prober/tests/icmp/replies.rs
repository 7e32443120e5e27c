//! Replies that are false, late, lost or repeated.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use probity_proto::v1::Reason;
use socket2::{Domain, Protocol, Socket, Type};

use super::{may_ping, numeric_fact};
use crate::common::netns::*;
use crate::common::*;

#[test]
fn replies_that_do_not_match_the_request_are_ignored() {
    in_namespace(|| async {
        silence();
        let to = Ipv4Addr::new(127, 0, 0, 90);
        let other = Ipv4Addr::new(127, 0, 0, 91);
        answer_by_hand(move |request, _| {
            let mut wrong_token = reply(request);
            wrong_token[8] ^= 1;
            let mut wrong_sequence = reply(request);
            wrong_sequence[7] ^= 1;
            let mut wrong_id = reply(request);
            wrong_id[5] ^= 1;
            vec![
                (to, wrong_token),
                (to, wrong_sequence),
                (to, wrong_id),
                // A correct reply, but from another host.
                (other, reply(request)),
                // Errors about packets that were never sent.
                (other, error(3, 1, 0, request, other)),
                (other, error(11, 0, 0, &request[..8], other)),
                (other, vec![3, 1, 0, 0, 0, 0, 0, 0, 0x45]),
                (other, vec![0; 8]),
            ]
        });
        let result = probe("target: 127.0.0.90\nicmp: {}\ntimeout: 600ms").await;
        assert_reason(&result, Reason::IcmpNoReply);
        assert_eq!(result.message, "127.0.0.90: no reply to 1 echo request");
        assert_eq!(numeric_fact(&result, "icmp.received"), 0);
    });
}

/// Floods the prober's socket with unrelated replies while the prober is too busy to read. The
/// kernel drops packets, and one of them could be the reply to the prober's ping. So the run must
/// report `Overloaded` instead of blaming the target.
#[test]
fn reply_that_the_kernel_dropped_is_this_host_s_loss() {
    const ASKED: u32 = 1;
    const BUSY: u32 = 2;
    const FLOODED: u32 = 3;
    /// The number of packets in the flood. At 9,000 bytes each, they overflow the 32 MiB receive
    /// queue of the prober's socket.
    const FLOOD: usize = 5_000;
    let wait_until = |stage: &AtomicU32, wanted: u32| {
        while stage.load(Ordering::SeqCst) < wanted {
            std::thread::yield_now();
        }
    };
    in_namespace(move || async move {
        silence();
        let stage = Arc::new(AtomicU32::new(0));
        let seen = stage.clone();
        answer_by_hand(move |request, _| {
            seen.store(ASKED, Ordering::SeqCst);
            wait_until(&seen, BUSY);
            let mut other = [reply(request), vec![0; 8_900]].concat();
            other[8] ^= 1;
            other[2..4].copy_from_slice(&[0, 0]);
            let sum = checksum(&other);
            other[2..4].copy_from_slice(&sum);
            let socket = Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::ICMPV4)).expect("raw");
            let asker = std::net::SocketAddr::from(([127, 0, 0, 1], 0)).into();
            for _ in 0..FLOOD {
                let _ = socket.send_to(&other, &asker);
            }
            seen.store(FLOODED, Ordering::SeqCst);
            vec![]
        });
        // This thread drives the run. It is busy while the replies arrive.
        let busy = async {
            while stage.load(Ordering::SeqCst) < ASKED {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            stage.store(BUSY, Ordering::SeqCst);
            wait_until(&stage, FLOODED);
        };
        let (result, ()) = tokio::join!(probe("target: 127.0.0.90\nicmp: {}\ntimeout: 3s"), busy);
        assert_eq!(
            (result.reason, result.message.as_str()),
            (Reason::Overloaded, "127.0.0.90: this prober could not read replies in time"),
            "{result:#?}"
        );
    });
}

#[tokio::test]
async fn reply_that_waits_at_the_time_out_is_this_host_s_loss() {
    if !may_ping(false) {
        return;
    }
    let context = context();
    // Opens the socket, so that the next run sends at once.
    assert_reason(&probe_in(&context, "target: 127.0.0.1\nicmp: {}").await, Reason::Good);
    // The reply arrives while this thread sleeps. The run wakes up after its time-out, before the
    // socket's reader does. The delay is below the 100 ms from which any probe can be excused.
    let busy = async { std::thread::sleep(Duration::from_millis(70)) };
    let run = probe_in(&context, "target: 127.0.0.1\nicmp: {}\ntimeout: 60ms");
    let (result, ()) = tokio::join!(run, busy);
    assert_eq!(
        (result.reason, result.message.as_str()),
        (Reason::Overloaded, "127.0.0.1: this prober could not read replies in time"),
        "{result:#?}"
    );
}

#[test]
fn loss_duplicates_and_reordering_are_detected() {
    in_namespace(|| async {
        silence();
        let held_back = std::sync::Mutex::new(Vec::new());
        let to = Ipv4Addr::new(127, 0, 0, 90);
        answer_by_hand(move |request, count| match count % 4 {
            // The first request is answered once, the second never. The reply to the third is held
            // back, and sent twice after the reply to the fourth.
            0 => vec![(to, reply(request))],
            1 => Vec::new(),
            2 => {
                held_back.lock().expect("a lock").push((to, reply(request)));
                Vec::new()
            }
            _ => {
                let last = held_back.lock().expect("a lock").pop().expect("one is held");
                vec![(to, reply(request)), last.clone(), last]
            }
        });
        let context = context();
        for (options, reason, text) in [
            ("", Reason::IcmpLoss, "127.0.0.90: 1 of 4 echo requests lost, expected at most 0%"),
            ("maxLoss: 25%", Reason::Good, ""),
            (
                "maxLoss: 25%, noDuplicates: true",
                Reason::IcmpDuplicate,
                "127.0.0.90: 1 duplicate replies",
            ),
            (
                "maxLoss: 25%, noReordering: true",
                Reason::IcmpReordered,
                "127.0.0.90: 1 replies arrived after later ones",
            ),
        ] {
            let result = probe_in(
                &context,
                &format!(
                    "target: 127.0.0.90\nicmp: {{count: 4, \
                packetInterval: 30ms, {options}}}\ntimeout: 800ms"
                ),
            )
            .await;
            assert_eq!(
                (result.reason, result.message.as_str()),
                (reason, text),
                "{options}: {result:#?}"
            );
            assert_eq!(fact(&result, "icmp.reordered"), "1");
            assert_eq!(fact(&result, "icmp.duplicates"), "1");
        }
    });
}

#[test]
fn identifier_changes_after_a_failure() {
    in_namespace(|| async {
        silence();
        let dead = std::sync::OnceLock::new();
        answer_by_hand(move |request, _| {
            let id = [request[4], request[5]];
            let is_dead = *dead.get_or_init(|| id) == id;
            if is_dead { Vec::new() } else { vec![(Ipv4Addr::new(127, 0, 0, 90), reply(request))] }
        });
        let context = context();
        for _ in 0..60 {
            let result = probe_in(&context, "target: ping://127.0.0.90\ntimeout: 1s").await;
            if result.reason == Reason::Good {
                return;
            }
        }
        panic!("each run used the first identifier");
    });
}
