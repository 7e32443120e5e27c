//! Simulates a bad link between one prober and the leader, and the tunnel through a follower.
//!
//! The link is cut, or loses only large packets. It fails at random among the usual faults. After
//! their repair it fails once more, and the prober must report through a follower. After the
//! link's repair, the prober must return to it.
//!
//! The probers run the real `Routing`, and this module imitates `prober/src/connection/tunnels.rs`.
//! In the other kinds of seed, probers open no tunnels.

use probity_session::routing::{LinkTest, QUIET_US, Routing, Symptom, TEST_INTERVAL_US};

use crate::net::Host;
use crate::rng::Rng;
use crate::world::{Event, Phase, World};

const SECOND_US: u64 = 1_000_000;
/// How soon a prober must report through a follower. A broken stream is noticed within 10 s, and
/// searches can be 24 s apart.
const SWITCH_US_MAX: u64 = 90 * SECOND_US;
/// How soon it must return. A link that has failed several times is tested for minutes.
const RETURN_US_MAX: u64 = 600 * SECOND_US;

/// What a bad link loses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Loss {
    Everything,
    /// Connections open, and then hang at their first large message.
    LargePackets,
}

/// The size of a message. Rows and desired sets are large.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Size {
    Small,
    Large,
}

#[derive(Debug, Clone, Copy)]
enum Stage {
    Faults,
    /// Only the link of prober `p` is bad, since it had these rows acknowledged.
    Switch {
        p: usize,
        acknowledged: u64,
    },
    Return {
        p: usize,
    },
}

/// The state of this kind of simulation.
#[derive(Debug)]
pub(crate) struct BadLink {
    rng: Rng,
    /// The prober and the member at the ends of the link, while it is bad.
    ends: Option<(usize, usize)>,
    loss: Loss,
    stage: Stage,
}

impl BadLink {
    pub(crate) fn new(seed: u64) -> BadLink {
        let loss = if seed.is_multiple_of(2) { Loss::Everything } else { Loss::LargePackets };
        BadLink { rng: Rng::new(seed, "bad link"), ends: None, loss, stage: Stage::Faults }
    }
}

/// What a prober's process knows about its ways to the leader.
#[derive(Debug, Default)]
pub(crate) struct Ways {
    routing: Routing,
    /// The member that a follower has named as the leader for the next connection.
    pub(crate) named: Option<usize>,
    found: Option<Tunnel>,
}

/// An open tunnel.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Tunnel {
    pub(crate) leader: usize,
    follower: usize,
    follower_life: u64,
    opened_at: u64,
}

/// The events of this module.
#[derive(Debug)]
pub(crate) enum LinkEvent {
    /// The link fails, or is repaired.
    Change,
    Quiet {
        stream: u64,
    },
    Test {
        stream: u64,
    },
}

impl World {
    pub(crate) fn on_link_event(&mut self, event: LinkEvent) {
        match event {
            LinkEvent::Change => self.change_link(),
            LinkEvent::Quiet { stream } => {
                if let Some((p, m)) = self.ends_of_current(stream) {
                    self.search(p, m, Symptom::Quiet);
                }
            }
            LinkEvent::Test { stream } => self.test_direct_link(stream),
        }
    }

    fn change_link(&mut self) {
        let leader = self.leader();
        let Some(link) = &mut self.bad_link else { return };
        if self.phase != Phase::Chaos {
            return;
        }
        let p = link.rng.below(self.probers.len() as u64) as usize;
        link.ends = if link.ends.is_some() { None } else { leader.map(|m| (p, m)) };
        let wait_us = link.rng.skewed(SECOND_US, 20 * SECOND_US);
        self.after(wait_us, Event::Link(LinkEvent::Change));
    }

    /// Whether the link between prober `p` and member `m` loses a message of this size.
    pub(crate) fn link_loses(&self, p: usize, m: usize, size: Size) -> bool {
        self.bad_link.as_ref().is_some_and(|link| {
            link.ends == Some((p, m)) && (link.loss == Loss::Everything || size == Size::Large)
        })
    }

    /// The prober and the member of a stream that its prober still uses.
    fn ends_of_current(&self, stream: u64) -> Option<(usize, usize)> {
        let s = self.streams.get(&stream)?;
        (self.probers[s.p].process.as_ref()?.stream == Some(stream)).then_some((s.p, s.m))
    }

    /// Lets the prober of a stream that hangs notice its silence.
    pub(crate) fn on_stream_hangs(&mut self, stream: u64) {
        if self.bad_link.is_some() {
            self.after(QUIET_US, Event::Link(LinkEvent::Quiet { stream }));
        }
    }

    /// Lets prober `p` ask the other members for a tunnel to `leader`, if its routing says so.
    pub(crate) fn search(&mut self, p: usize, leader: usize, symptom: Symptom) {
        if self.bad_link.is_none() {
            return;
        }
        let now = self.probers[p].clock.mono_us(self.now);
        let mut others = Vec::from_iter((0..self.members.len()).filter(|m| *m != leader));
        let Some(process) = &mut self.probers[p].process else { return };
        if !process.ways.routing.begins_search(symptom, &mut others, now) {
            return;
        }
        let follows = |m: &usize| self.can_connect(p, *m) && self.hint(*m) == Some(leader);
        let Some(follower) = others.into_iter().find(follows) else { return };
        if !self.accepts_from(Host::Member(follower), leader) {
            return;
        }
        let follower_life = self.members[follower].life;
        if let Some(process) = &mut self.probers[p].process {
            process.ways.found = Some(Tunnel { leader, follower, follower_life, opened_at: now });
        }
    }

    /// Returns the tunnel for the next stream of prober `p`, if a search has opened one.
    pub(crate) fn take_tunnel(&mut self, p: usize) -> Option<Tunnel> {
        let now = self.probers[p].clock.mono_us(self.now);
        let ways = &mut self.probers[p].process.as_mut()?.ways;
        let tunnel = ways.found.take()?;
        ways.routing.takes_tunnel(tunnel.opened_at, now).then_some(tunnel)
    }

    /// How long a message takes between prober `p` and the leader. `None`: the tunnel hangs.
    pub(crate) fn tunnel_delay(&mut self, p: usize, tunnel: Tunnel, size: Size) -> Option<u64> {
        let Tunnel { leader, follower, follower_life, .. } = tunnel;
        if self.members[follower].life != follower_life
            || self.paused(follower).is_some()
            || self.link_loses(p, follower, size)
        {
            return None;
        }
        let middle = Host::Member(follower);
        let first_us = self.net.stream(Host::Prober(p), middle, &mut self.counts)?;
        Some(first_us + self.net.stream(middle, Host::Member(leader), &mut self.counts)?)
    }

    pub(crate) fn plan_link_test(&mut self, stream: u64) {
        self.after(TEST_INTERVAL_US, Event::Link(LinkEvent::Test { stream }));
    }

    fn test_direct_link(&mut self, stream: u64) {
        let Some((p, m)) = self.ends_of_current(stream) else { return };
        let works = self.can_connect(p, m) && !self.link_loses(p, m, Size::Large);
        let test = if works { LinkTest::Passed } else { LinkTest::Failed };
        let now = self.probers[p].clock.mono_us(self.now);
        let Some(process) = &mut self.probers[p].process else { return };
        if !process.ways.routing.leaves_tunnel(test, now) {
            return self.plan_link_test(stream);
        }
        self.counts.add("prober left its tunnel");
        self.prober_loses(stream, Some(m));
    }

    fn is_in_tunnel(&self, p: usize) -> bool {
        let stream = self.probers[p].process.as_ref().and_then(|process| process.stream);
        stream.and_then(|stream| self.streams.get(&stream)).is_some_and(|s| s.tunnel.is_some())
    }

    /// Runs the last stages, whenever the cluster meets all other conditions for progress. Returns
    /// the condition of the present stage, or `None` after the last one.
    pub(crate) fn unmet_about_link(&mut self) -> Option<String> {
        match self.bad_link.as_ref()?.stage {
            Stage::Faults => {
                let leader = self.leader()?;
                let follows = |m: usize| m != leader && self.hint(m) == Some(leader);
                let has_follower =
                    (0..self.members.len()).any(|m| follows(m) && !self.members[m].gone);
                let p = (0..self.probers.len()).max_by_key(|p| self.work_of(*p))?;
                let (assignments, acknowledged) = self.work_of(p);
                if !has_follower || assignments == 0 {
                    return None;
                }
                self.begin_link_stage(Stage::Switch { p, acknowledged }, Some((p, leader)));
                self.extend_progress(SWITCH_US_MAX);
                Some(format!("the link of prober {p} has only just failed"))
            }
            Stage::Switch { p, acknowledged } => {
                let leader = self.leader()?;
                if !self.is_in_tunnel(p) {
                    let stage = Stage::Switch { p, acknowledged: self.work_of(p).1 };
                    self.begin_link_stage(stage, Some((p, leader)));
                } else if self.work_of(p).1 > acknowledged {
                    self.counts.add("prober reported through a follower");
                    self.begin_link_stage(Stage::Return { p }, None);
                    self.extend_progress(RETURN_US_MAX);
                }
                Some(format!("prober {p} does not report through a follower"))
            }
            Stage::Return { p } => {
                self.is_in_tunnel(p).then(|| format!("prober {p} does not leave its tunnel"))
            }
        }
    }

    /// The number of assignments of prober `p`, and of its acknowledged rows.
    fn work_of(&self, p: usize) -> (usize, u64) {
        let session = self.probers[p].process.as_ref().map(|process| &process.session);
        session.map_or((0, 0), |session| (session.assignments(), session.acknowledged()))
    }

    fn begin_link_stage(&mut self, stage: Stage, ends: Option<(usize, usize)>) {
        if let Some(link) = &mut self.bad_link {
            link.stage = stage;
            link.ends = ends;
        }
    }

    pub(crate) fn repair_link(&mut self) {
        self.begin_link_stage(Stage::Faults, None);
    }
}
