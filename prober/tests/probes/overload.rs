//! If the prober's own host loses an answer, the run does not count against the target. The run is
//! missed(overloaded), not bad (rule R10).

use std::net::UdpSocket;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use probity_proto::v1::Reason;

use crate::common::*;

/// How many datagrams the server sends to overflow the receive queue of the client's socket.
const FLOOD: usize = 20_000;

const REQUEST_RECEIVED: u32 = 1;
const CLIENT_BUSY: u32 = 2;
const ANSWERS_SENT: u32 = 3;

fn wait_until(stage: &AtomicU32, wanted: u32) {
    while stage.load(Ordering::SeqCst) < wanted {
        std::thread::yield_now();
    }
}

/// Starts a UDP server for one request, and returns its port.
///
/// After the request arrives, the server waits until `stage` says that the client is too busy to
/// read. It then fills the client's receive queue with copies of `other`. Finally, it sends the
/// correct answer, which `right` builds.
fn flood(
    stage: Arc<AtomicU32>,
    other: Vec<u8>,
    right: impl Fn(&[u8]) -> Vec<u8> + Send + 'static,
) -> u16 {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    let port = socket.local_addr().expect("its address").port();
    std::thread::spawn(move || {
        let mut request = [0; 1_500];
        let (n, from) = socket.recv_from(&mut request).expect("a request");
        stage.store(REQUEST_RECEIVED, Ordering::SeqCst);
        wait_until(&stage, CLIENT_BUSY);
        for _ in 0..FLOOD {
            let _ = socket.send_to(&other, from);
        }
        let _ = socket.send_to(&right(&request[..n]), from);
        stage.store(ANSWERS_SENT, Ordering::SeqCst);
    });
    port
}

#[tokio::test]
async fn answer_dropped_by_the_kernel_is_overloaded_not_a_timeout() {
    let other_query = [&[0xff, 0xff, 0x80, 0, 0, 0, 0, 0, 0, 0, 0, 0][..], &[0; 500]].concat();
    let answered = |request: &[u8]| {
        let mut answer = request.to_vec();
        answer[2] |= 0x80;
        answer
    };
    for (kind, other, right) in [
        ("udp: {send: hello, expect: right}", b"wrong".to_vec(), None),
        ("dns: {name: a.example}", other_query, Some(answered)),
    ] {
        let stage = Arc::new(AtomicU32::new(0));
        let port = flood(stage.clone(), other, move |request| {
            right.map_or_else(|| b"right".to_vec(), |answer| answer(request))
        });
        // This thread drives the run. It is busy while the answers arrive.
        let busy = async {
            while stage.load(Ordering::SeqCst) < REQUEST_RECEIVED {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            stage.store(CLIENT_BUSY, Ordering::SeqCst);
            wait_until(&stage, ANSWERS_SENT);
        };
        let spec = format!("target: 127.0.0.1:{port}\n{kind}\ntimeout: 2s");
        let (result, ()) = tokio::join!(probe(&spec), busy);
        assert_eq!(result.reason, Reason::Overloaded, "{kind}: {result:#?}");
        assert!(result.message.contains("could not read responses in time"), "{}", result.message);
    }
}
