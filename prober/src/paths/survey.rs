//! Sends the packets that links and surveys need, within one budget for the whole prober.
//!
//! Routers send about one ICMP error per second to an address. A light trace, or one round of a
//! survey, sends one packet to each hop. Each takes a turn, and turns are 1.25 s apart. So no
//! router gets more than 0.8 packets per second, however many checks pass it.

use std::net::SocketAddr;
use std::time::Duration;

use probity_proto::v1::{IcmpCheck, LossOrigin, NetOptions};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

use super::loss::{self, Tally};
use crate::kinds::icmp;
use crate::run::{Hop, ProbeContext};

const TURN: Duration = Duration::from_millis(1_250);
/// A batch takes 75 s, and ends with an evaluation. 5 % of loss need three or four.
const ROUNDS_PER_BATCH: u32 = 60;
const BATCHES_MAX: u32 = 8;
/// Echo replies are not rationed, so each round measures the target more exactly than the routers.
const PINGS_PER_ROUND: u32 = 6;
const PING_INTERVAL: Duration = Duration::from_millis(200);
/// The loss can keep a trace from reaching the target.
const TRACES_MAX: u32 = 3;

/// Hands out turns in the order of the requests.
#[derive(Debug, Default)]
pub(super) struct Budget {
    next_turn: Mutex<Option<Instant>>,
}

impl Budget {
    async fn wait_for_turn(&self) {
        let mut next_turn = self.next_turn.lock().await;
        if let Some(at) = *next_turn {
            sleep_until(at).await;
        }
        *next_turn = Some(Instant::now() + TURN);
    }
}

/// The pings of a check to the address of its latest run.
#[derive(Debug)]
pub(super) struct Route {
    pub(super) net: NetOptions,
    pub(super) ping: IcmpCheck,
    pub(super) to: SocketAddr,
}

impl Route {
    pub(super) async fn trace(&self, context: &ProbeContext, budget: &Budget) -> Vec<Hop> {
        budget.wait_for_turn().await;
        icmp::trace_lightly(context, &self.net, &self.ping, self.to).await
    }

    /// Passes the result of each batch to `report`, until one names a single hop or `report`
    /// returns `false`. Returns `None` if packets could not be counted, or the path has changed.
    pub(super) async fn survey(
        &self,
        context: &ProbeContext,
        budget: &Budget,
        report: impl Fn(Option<LossOrigin>) -> bool,
    ) -> Option<()> {
        let mut tallies = vec![Tally::default(); self.measure_length(context, budget).await?];
        for _ in 0..BATCHES_MAX {
            self.send_batch(context, budget, &mut tallies).await?;
            let origin = loss::locate(&tallies);
            let is_exact = origin.as_ref().is_some_and(LossOrigin::is_exact);
            let is_wanted = report(origin);
            if !is_wanted || is_exact || tallies.last().is_some_and(loss::is_too_low) {
                break;
            }
        }
        Some(())
    }

    async fn measure_length(&self, context: &ProbeContext, budget: &Budget) -> Option<usize> {
        for _ in 0..TRACES_MAX {
            let path = self.trace(context, budget).await;
            if path.last().is_some_and(|hop| hop.target) {
                return Some(path.len());
            }
        }
        None
    }

    async fn send_batch(
        &self,
        context: &ProbeContext,
        budget: &Budget,
        tallies: &mut Vec<Tally>,
    ) -> Option<()> {
        let routers = tallies.len() as u32 - 1;
        let packets = (ROUNDS_PER_BATCH * (routers + PINGS_PER_ROUND)) as usize;
        let mut counter = icmp::count_hops(context, &self.net, &self.ping, self.to, packets)?;
        for _ in 0..ROUNDS_PER_BATCH {
            budget.wait_for_turn().await;
            for hop in 1..=routers {
                counter.send(Some(hop)).await?;
            }
            for _ in 0..PINGS_PER_ROUND {
                counter.send(None).await?;
                sleep(PING_INTERVAL).await;
            }
        }
        for (hop, from) in counter.finish().await? {
            let tally = &mut tallies[hop.map_or(routers, |number| number - 1) as usize];
            tally.sent += 1;
            match from {
                None => tally.lost += 1,
                Some(from) if *tally.address.get_or_insert(from) == from => {}
                Some(_) => return None,
            }
        }
        // A trace that has lost the target's first reply shows the target too far away.
        let first = tallies.iter().position(|tally| tally.address == Some(self.to.ip()));
        if let Some(first) = first {
            tallies.drain(first..routers as usize);
        }
        Some(())
    }
}
