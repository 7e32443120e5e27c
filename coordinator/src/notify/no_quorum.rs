//! Pages when this member reaches no majority. The core's `no_quorum` decides; this task gathers
//! the signs of a leader, and sends the messages.
//!
//! It never waits long for the replica, whose disk may hang: it then uses what it read last.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use probity_coordinator_node::clock::wall_us;
use probity_coordinator_node::dates;
use probity_coordinator_node::{Live, Node};
use probity_core::alerting::no_quorum::{self, Look, Outcome, Watch};
use probity_core::alerting::words;
use probity_core::{State, silent_members};
use probity_proto::v1::{AskToVouch, OutboxRecord, QuorumPage};
use probity_rpc::client::channel;
use probity_rpc::redact::Redactor;
use probity_rpc::tls::TlsFiles;
use probity_rpc::v1::LeaderSignRequest;
use probity_rpc::v1::peer_client::PeerClient;
use probity_server::beat;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::failure::{Failure, Fate};
use super::links::Links;
use super::notifier::Notifier;
use super::page_file::{self, PageFile};
use super::receivers::{Accepted, Delivery, Message, Notification, Part, message};
use super::urgent::Urgent;
use super::{kept_firing, retries};

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The time limit for the replica, and for another member.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// What the member has read from its state.
#[derive(Debug, Default)]
struct View {
    cluster_id: String,
    fence: u64,
    stop_until_us: i64,
    peers: Vec<String>,
    silent_peers: Vec<String>,
    has_leader: bool,
    disk_full: bool,
}

impl View {
    fn of(state: &State, live: &Live<'_>, is_leading: bool) -> View {
        let status = live.status;
        let own = status.identity.id;
        let peers = || state.members.iter().filter(|member| member.id != own);
        let silent = peers().filter(|member| silent_members::is_silent(state, member.id));
        View {
            cluster_id: state.meta().cluster_id.clone(),
            fence: state.meta().fence,
            stop_until_us: state.meta().stop_until_us,
            peers: peers().map(|member| member.address.clone()).collect(),
            silent_peers: silent.map(|member| member.address.clone()).collect(),
            disk_full: status.disk_full,
            has_leader: !status.disk_full
                && no_quorum::has_leader(state, own, status.leader, is_leading),
        }
    }
}

#[derive(Debug, Default)]
struct Memory {
    view: View,
    pages: Vec<QuorumPage>,
    is_prepared: bool,
}

impl Memory {
    async fn refresh(&mut self, node: &Node, urgent: &mut Urgent) {
        let is_leading = node.leadership.borrow().leading;
        let look = move |state: &State, live: &Live<'_>| View::of(state, live, is_leading);
        let Ok(view) = node.query(look).await else { return };
        let addresses = view.silent_peers.clone();
        let request = AskToVouch { cluster_id: view.cluster_id.clone(), addresses };
        node.shared.leader_signs.on_look(view.has_leader, request);
        let is_steady = view.fence == self.view.fence && view.has_leader == self.view.has_leader;
        self.is_prepared &= is_steady && !urgent.has_changed().unwrap_or(false);
        self.view = view;
        if self.is_prepared {
            return;
        }
        let urgent = urgent.borrow_and_update().clone();
        let prepare = move |state: &State, live: &Live<'_>| {
            no_quorum::prepare(state, live.status.identity.id, &urgent)
        };
        if let Ok(pages) = node.query(prepare).await {
            self.pages = pages;
            self.is_prepared = true;
        }
    }
}

/// Watches the quorum. Returns only when the process is about to end.
pub(crate) async fn run(node: Node, notifier: Notifier, mut urgent: Urgent, data_dir: PathBuf) {
    let mut file = PageFile::open(&data_dir).await;
    let mut watch = Watch::new(file.content.clone());
    let mut memory = Memory::default();
    let mut sending = JoinSet::new();
    let mut repeating = JoinSet::new();
    let mut was_lost = false;
    let last_page = &node.shared.last_page;
    let _done = last_page.done.clone().drop_guard();
    let mut is_stopping = false;
    loop {
        if last_page.asked.is_cancelled() && !is_stopping {
            if !page_file::is_disk_full(&data_dir).await {
                return;
            }
            is_stopping = true;
            watch.stop();
        }
        let _ = timeout(ANSWER_TIMEOUT, memory.refresh(&node, &mut urgent)).await;
        let disk_full = is_stopping || memory.view.disk_full;
        memory.pages.iter_mut().for_each(|page| page.disk_full = disk_full);
        let mut ages_us = Vec::new();
        if watch.is_in_doubt() {
            ages_us = ask_peers(&memory.view, notifier.tls.as_ref()).await;
        }
        ages_us.extend(node.shared.leader_signs.age_us());
        let time = node.shared.clock.host_time();
        let look = Look {
            mono_us: time.mono_us,
            wall_us: time.wall_us,
            leader_age_us: ages_us.into_iter().min(),
            is_stop_announced: node.now_us() < memory.view.stop_until_us
                && time.wall_us < dates::date_us(memory.view.stop_until_us),
        };
        let due = watch.look(look, &memory.pages);
        was_lost = log_change(&node, &memory.view, &watch, was_lost);
        file.store(watch.stored()).await;
        if !watch.is_unled() && watch.stored().pages.iter().all(|page| page.resolved_at_us != 0) {
            repeating.shutdown().await;
        } else if repeating.is_empty() {
            repeating.spawn(kept_firing::run(node.clone(), notifier.clone()));
        }
        if is_stopping && watch.is_notified() {
            return;
        }
        for page in due {
            sending.spawn(attempt(notifier.clone(), watch.count_failures(&page), page));
        }
        let mut ended = tokio::select! {
            () = beat::wait(LOOK_EVERY) => None,
            () = last_page.asked.cancelled(), if !is_stopping => None,
            Some(ended) = sending.join_next() => Some(ended),
        };
        while let Some(Ok((page, outcome))) = ended {
            watch.on_sent(&page, outcome, node.shared.clock.host_time().mono_us);
            ended = sending.try_join_next();
        }
        file.store(watch.stored()).await;
    }
}

/// Logs the loss and the return of the leader. Returns whether it is lost.
fn log_change(node: &Node, view: &View, watch: &Watch, was_lost: bool) -> bool {
    let age_us = node.shared.leader_signs.own_age_us(&view.cluster_id);
    let has_leader = age_us.is_some_and(|us| Duration::from_micros(us) < ANSWER_TIMEOUT);
    if was_lost && has_leader {
        tracing::info!("this member has a leader again");
        return false;
    }
    if !was_lost && watch.is_in_doubt() && !view.cluster_id.is_empty() {
        tracing::error!(others = ?view.peers, "this member reaches no majority, and has no leader");
        return true;
    }
    was_lost
}

/// Returns how long ago each other member had a leader, as far as they answer.
async fn ask_peers(view: &View, tls: Option<&TlsFiles>) -> Vec<u64> {
    let mut calls = JoinSet::new();
    for channel in view.peers.iter().filter_map(|address| channel(address, tls).ok()) {
        let request = LeaderSignRequest { cluster_id: view.cluster_id.clone() };
        calls.spawn(async move {
            let reply =
                timeout(ANSWER_TIMEOUT, PeerClient::new(channel).last_leader(request)).await;
            reply.ok()?.ok()?.into_inner().age_us
        });
    }
    calls.join_all().await.into_iter().flatten().collect()
}

async fn attempt(notifier: Notifier, failures: u32, page: QuorumPage) -> (QuorumPage, Outcome) {
    let hidden = Redactor::default();
    let QuorumPage { namespace, receiver, .. } = &page;
    let resolved = page.resolved_at_us != 0;
    let (name, began) = ((namespace.clone(), receiver.clone()), Instant::now());
    let sent = send(&notifier, &page, notifier.slow.doublings(&name), &hidden).await;
    let kind = page.spec.as_ref().and_then(|spec| spec.receiver.as_ref());
    let record = |kind| notifier.slow.record((&name, kind), failures, &sent, began.elapsed());
    let pause_us = kind.map_or(0, record);
    let outcome = match sent {
        Ok(_) => {
            tracing::warn!(namespace, receiver, resolved, "notified about the quorum");
            Outcome::Accepted
        }
        Err(failure) => {
            let pause_us = pause_us.max(retries::asked_pause(&failure).as_micros() as u64);
            let error = hidden.text(failure.text);
            tracing::error!(namespace, receiver, error, "could not notify about the quorum");
            match failure.fate {
                Fate::NotTaken => Outcome::NotTaken { pause_us },
                Fate::Unknown | Fate::Unanswered => Outcome::Failed { pause_us },
            }
        }
    };
    (page, outcome)
}

async fn send(
    notifier: &Notifier,
    page: &QuorumPage,
    doublings: u32,
    hidden: &Redactor,
) -> Result<Accepted, Failure> {
    let spec = page.spec.clone().unwrap_or_default();
    let receiver =
        spec.receiver.ok_or_else(|| "this build does not know the receiver".to_owned())?;
    let mut episode = no_quorum::episode(page);
    let words = words::of(&State::default(), &episode);
    // The page has dates, and a message is made from log times.
    episode.fired_at_us = dates::log_us(episode.fired_at_us);
    episode.resolved_at_us = dates::log_us(episode.resolved_at_us);
    let resolved = page.resolved_at_us != 0;
    let lead = Delivery {
        row: OutboxRecord {
            episode: episode.id.clone(),
            namespace: page.namespace.clone(),
            receiver: page.receiver.clone(),
            revision: 1 + u32::from(resolved),
            resolved,
            ..OutboxRecord::default()
        },
        words,
        links: Links::of(&notifier.links, &episode),
        episode,
        receiver: receiver.clone(),
        template: spec.template.unwrap_or_default(),
        time_zone: spec.time_zone,
        cluster: page.cluster_name.clone(),
        slo: None,
        has_successor: false,
        has_reminders: false,
    };
    let first = Part { name: String::new(), lead, others: Vec::new() };
    let message = message(&Notification { first, more: Vec::new() }, dates::log_us(wall_us()))?;
    let message = Message { doublings, ..message };
    let settled = BTreeSet::new();
    notifier.endpoints.send_to_all(&page.namespace, &receiver, message, &settled, hidden).await
}
