//! The connection to a coordinator. This module connects, follows the leader, and reconnects after
//! each failure; the driver decides what to send.

use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use probity_proto::v1::coordinator_message::Message;
use probity_proto::v1::{CoordinatorMessage, ProberMessage};
use probity_rpc::MESSAGE_BYTES_MAX;
use probity_rpc::client::cause;
use probity_rpc::tls::TlsFiles;
use probity_rpc::tunnel::to_member;
use probity_rpc::v1::fleet_client::FleetClient;
use rand::RngExt;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;

use crate::connection::address_order::AddressOrder;
use crate::connection::known_members::KnownMembers;
use crate::connection::tunnels::{Tunnels, Way};

/// How many messages can be queued for sending. The driver keeps the ones that do not fit.
const OUTGOING_MAX: usize = 64;

/// How often the TLS files are checked for changes.
const TLS_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// How long a prober can be without a coordinator before it logs the reason. Elections take less
/// time.
const LOG_AFTER: Duration = Duration::from_secs(5);
/// While no coordinator accepts this prober, the prober logs each distinct connection error once.
/// It logs at most this many errors until it is connected again.
const LOGGED_REASONS_MAX: usize = 16;
const NO_LEADER: &str = "it is not the leader and does not know of one: the cluster has no quorum";

/// Logs why no coordinator accepts this prober. Each reason is logged only once per outage.
struct RejectionLog {
    prober: String,
    since: Instant,
    logged: BTreeSet<String>,
}

impl RejectionLog {
    fn new(prober: String) -> RejectionLog {
        RejectionLog { prober, since: Instant::now(), logged: BTreeSet::new() }
    }

    fn log(&mut self, address: &str, reason: &str) {
        let text = format!("{address}: {reason}");
        if self.since.elapsed() >= LOG_AFTER
            && self.logged.len() < LOGGED_REASONS_MAX
            && self.logged.insert(text)
        {
            tracing::warn!(
                prober = self.prober,
                address,
                reason,
                "no coordinator accepts this prober; it continues with its assignments"
            );
        }
    }

    fn reset(&mut self) {
        self.since = Instant::now();
        self.logged.clear();
    }
}

/// Events of the stream, for the driver.
#[derive(Debug)]
pub(crate) enum StreamEvent {
    /// A stream was opened. Use the sender to send messages to the coordinator, and the token to
    /// leave it for another one.
    Connected(mpsc::Sender<ProberMessage>, CancellationToken),
    /// The coordinator sent a message.
    Message(Box<CoordinatorMessage>),
    /// The stream ended. The string says why, and is used in a log message.
    Disconnected(String),
}

/// Keeps this prober connected to the leading coordinator, and forwards the coordinator's messages
/// to `events`. Reconnects whenever the stream ends. Returns when `stop` is cancelled.
pub(crate) async fn run(
    prober: String,
    known: KnownMembers,
    tls: Option<TlsFiles>,
    events: mpsc::Sender<StreamEvent>,
    stop: CancellationToken,
) {
    let mut rejections = RejectionLog::new(prober);
    let mut tunnels = Tunnels::new(known.clone(), tls.clone());
    let mut order = AddressOrder::new(known, tls.clone());
    let mut next: Option<Way> = None;
    let mut failures = 0u32;
    loop {
        let way = next.take().unwrap_or_else(|| Way::direct(order.next(), OnceLock::new()));
        let address = &way.address;
        let leave = CancellationToken::new();
        let end = tokio::select! {
            () = stop.cancelled() => return,
            end = run_once(&way, tls.as_ref(), &events, &leave, &mut order) => end,
            better = tunnels.find_better(&way) => {
                next = Some(better);
                End::Gone("the prober changes its way to the leader".to_owned(), true)
            }
            () = leave.cancelled() => {
                order.avoid(address);
                End::Gone("it acknowledges nothing".to_owned(), false)
            }
        };
        match end {
            End::NotLeader(leader, served) => {
                if served {
                    rejections.reset();
                    tunnels.forget();
                } else if leader.is_none() {
                    rejections.log(address, NO_LEADER);
                }
                next = leader.map(|leader| Way::direct(to_member(address, &leader), leader.into()));
            }
            End::Gone(reason, served) => {
                failures = if served { 0 } else { failures.saturating_add(1) };
                if served {
                    rejections.reset()
                } else {
                    rejections.log(address, &reason)
                }
                if next.is_none() {
                    tunnels.on_failure(&way);
                }
                let event = StreamEvent::Disconnected(format!("{address}: {reason}"));
                if events.send(event).await.is_err() {
                    return;
                }
            }
        }
        drop(way);
        if let Some(tunnel) = tunnels.take() {
            next = Some(tunnel);
            continue;
        }
        // Pause briefly even if the coordinator named a leader, because during an election two
        // coordinators may each name the other.
        let pause_max = Duration::from_millis(100) * 2u32.pow(failures.min(4));
        let pause = pause_max.mul_f64(rand::rng().random_range(0.5..1.0));
        if stop.run_until_cancelled(tokio::time::sleep(pause)).await.is_none() {
            return;
        }
    }
}

/// Why a stream ended.
enum End {
    /// The coordinator is not the leader. The fields are the leader's address, if known, and
    /// whether the coordinator had sent other messages on this stream.
    NotLeader(Option<String>, bool),
    /// The stream failed or was closed. The fields are the reason, and whether the coordinator had
    /// accepted the stream.
    Gone(String, bool),
}

async fn run_once(
    way: &Way,
    tls: Option<&TlsFiles>,
    events: &mpsc::Sender<StreamEvent>,
    leave: &CancellationToken,
    order: &mut AddressOrder,
) -> End {
    let address = way.address.as_str();
    let channel = match way.channel(tls) {
        Ok(channel) => channel,
        Err(e) => return End::Gone(e.to_string(), false),
    };
    let mut client = FleetClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let (tx, rx) = mpsc::channel(OUTGOING_MAX);
    // The driver must queue its hello before the call below, because the coordinator answers only
    // after it has received the hello.
    if events.send(StreamEvent::Connected(tx, leave.clone())).await.is_err() {
        return End::Gone("the prober is shutting down".to_owned(), false);
    }
    let mut incoming = match client.session(ReceiverStream::new(rx)).await {
        Ok(response) => response.into_inner(),
        Err(status) => return End::Gone(cause(&status), false),
    };
    let mut served = false;
    let stamp = tls.map(TlsFiles::stamp);
    let mut tls_check = tokio::time::interval(TLS_CHECK_INTERVAL);
    loop {
        let message = tokio::select! {
            message = incoming.message() => message,
            _ = tls_check.tick() => {
                // Reconnect to use a renewed certificate before the old one expires. Spooled rows
                // are sent over the next stream.
                if tls.map(TlsFiles::stamp) != stamp {
                    return End::Gone("the TLS files changed".to_owned(), true);
                }
                continue;
            }
        };
        match message {
            Ok(Some(CoordinatorMessage { message: Some(Message::NotLeader(not)) })) => {
                let _ = events
                    .send(StreamEvent::Disconnected(format!("{address}: it is not the leader")))
                    .await;
                return End::NotLeader(Some(not.leader_address).filter(|a| !a.is_empty()), served);
            }
            Ok(Some(CoordinatorMessage { message: Some(Message::Members(members)) })) => {
                order.learn(members, address);
            }
            Ok(Some(CoordinatorMessage { message: Some(Message::AskToVouch(asked)) })) => {
                crate::connection::vouch::call(&asked, address, tls);
            }
            Ok(Some(message)) => {
                served = true;
                if let Some(Message::Welcome(welcome)) = &message.message {
                    way.leader.get_or_init(|| welcome.member.clone());
                }
                if events.send(StreamEvent::Message(Box::new(message))).await.is_err() {
                    return End::Gone("the prober is shutting down".to_owned(), served);
                }
            }
            Ok(None) => return End::Gone("the coordinator ended the stream".to_owned(), served),
            Err(status) => return End::Gone(cause(&status), served),
        }
    }
}
