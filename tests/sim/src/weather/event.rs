//! The kinds of event in the weather. Each event has its sites, its hosts and its time.

use clap::ValueEnum;

use super::fleet::{Fleet, Hosts};
use super::sites::Sites;
use crate::rng::Rng;

/// A kind of event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Kind {
    /// One site restarts for up to 45 s, sometimes twice
    Restart,
    /// All sites restart for up to 45 s, sometimes twice
    RestartOfAll,
    /// Lookups take 4 s, for up to 2 min
    SlowLookup,
    /// The first host, which has the coordinator, sleeps
    Suspend,
    /// A person edits one probe, or all
    Edit,
    /// A site refuses connections for 3 min or more
    Down,
    /// A site times out for 3 min or more
    TimingOut,
    /// The job stops reporting
    JobDies,
    /// A site is down and up for 40 s each, for half an hour
    FlapsFast,
    /// A site is down and up for 90 s each, for half an hour
    FlapsSlowly,
    /// A site returns 503 for 50 of every 97 s, for 40 min
    CrashLoop,
    /// A site fails 30 % of its requests for half an hour
    FailsPartly,
    /// The proxy in front of all sites stops
    Proxy,
    /// The database behind some sites stops
    Database,
    /// A site fails while the outage of another one is acknowledged
    SecondOutage,
    /// A site fails just after another one, whose page is acknowledged at once
    Cascade,
    /// A site has failed or flapped, works for some minutes, and is then down for 6 min or more
    Recurrence,
    /// A site crashes six times for 80 s, six minutes apart
    Crashes,
    /// A third of a site's requests fail during a deploy of 2 to 4 min
    RollingDeploy,
    /// The certificate of 15 sites nears its end
    Certificate,
    /// The same, and for 20 min only half of the nodes have the new one
    MixedCertificates,
    /// The first host has lost its link, which it can notice
    LinkGone,
    /// The first host's requests time out behind a working gateway
    UplinkGone,
    /// A prober joins in a new zone, and is deleted later
    ProberJoins,
    /// The same, and each of its requests takes 2 s
    FarProberJoins,
    /// The probers of one host restart for up to 45 s
    ProberRestarts,
    /// A prober stops, and one with another name takes its place
    ProberReplaced,
    /// Up to two zones lose the coordinator four times for 6 s
    ShortCuts,
    /// One zone loses 5 % of its requests
    LossyLine,
    /// All probers of a zone stop for 15 min or more
    ZoneDies,
    /// A site times out in one zone
    DownInZone,
    /// The same for half an hour, which is enough for the alert of an SLO
    StaysDownInZone,
    /// All public sites answer 503 in one zone
    EdgeFails,
    /// A site times out in one zone, which dies and returns meanwhile
    DownInDyingZone,
    /// Some sites are down in two remote zones, or in the only one
    DownInTwoZones,
    /// One site is down in the zones that have just had short cuts
    DownAfterCuts,
    /// A site is down everywhere during an event of a prober or a zone
    DownMeanwhile,
    /// All public sites time out in one remote zone, which still reaches the coordinator
    FirewallCloses,
    /// A site is down in one of three zones, while another one is offline
    DownBesideAbsentZone,
    /// A site gets a new host name, which fails in all remote zones
    NewHostFails,
    /// The failure of a site ends in one zone, and begins in another
    FailureMoves,
    /// A site that is down in two zones fails in two more
    FailureSpreads,
}

impl Kind {
    pub(super) fn needs_zones(self) -> bool {
        self >= Kind::ProberJoins
    }

    pub(super) fn can_happen_in(self, fleet: Fleet) -> bool {
        match self {
            Kind::DownBesideAbsentZone => fleet.zones == 3,
            Kind::FailureSpreads => fleet.zones > 4,
            _ => fleet.has_zones() || !self.needs_zones(),
        }
    }

    /// Whether some requests succeed during the event.
    pub(super) fn is_intermittent(self) -> bool {
        matches!(self, Kind::FlapsFast | Kind::FlapsSlowly | Kind::FailsPartly | Kind::CrashLoop)
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Event {
    pub(super) kind: Kind,
    pub(super) sites: Sites,
    /// The hosts whose probers meet it.
    pub(super) hosts: Hosts,
    pub(super) from_us: i64,
    pub(super) until_us: i64,
}

impl Event {
    pub(super) fn covers(&self, at_us: i64) -> bool {
        (self.from_us..self.until_us).contains(&at_us)
    }
}

/// Draws a time between two numbers of seconds.
pub(super) fn seconds(rng: &mut Rng, from: u64, to: u64) -> i64 {
    rng.between(from * 1_000, to * 1_000) as i64 * 1_000
}
