//! What the judge has counted for one monitor, by kind of event. The scores of seeds add up.

use std::collections::BTreeMap;

use super::event::Kind;

/// What a monitor should do about an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Right {
    Nothing,
    OnePage,
    /// One message in the chat, and no page.
    OneNotice,
    AtMostOnePage,
    /// Users notice it, and it ends by itself. Its pages are only counted.
    Either,
    /// One message that names the zone. It pages if that zone is half of the fleet.
    OneMessage,
    /// One page if some sites can no longer be seen, otherwise a ticket. No site is blamed.
    NewsOfZone,
}

impl Right {
    pub(super) fn of(kind: Kind) -> Right {
        match kind {
            Kind::Restart | Kind::RestartOfAll | Kind::SlowLookup | Kind::Suspend | Kind::Edit => {
                Right::Nothing
            }
            Kind::Down | Kind::TimingOut | Kind::JobDies | Kind::SecondOutage => Right::OnePage,
            Kind::FlapsFast | Kind::FlapsSlowly | Kind::FailsPartly => Right::OnePage,
            Kind::Proxy | Kind::Database | Kind::Cascade | Kind::Recurrence => Right::OnePage,
            Kind::Crashes | Kind::RollingDeploy => Right::Either,
            Kind::Certificate | Kind::MixedCertificates => Right::OneNotice,
            Kind::LinkGone | Kind::UplinkGone => Right::AtMostOnePage,
            Kind::ProberJoins | Kind::FarProberJoins | Kind::ProberRestarts => Right::Nothing,
            Kind::ProberReplaced | Kind::ShortCuts | Kind::LossyLine => Right::Nothing,
            Kind::DownInZone | Kind::StaysDownInZone => Right::OneMessage,
            Kind::EdgeFails | Kind::DownInDyingZone => Right::OneMessage,
            Kind::DownInTwoZones | Kind::DownAfterCuts | Kind::DownMeanwhile => Right::OnePage,
            Kind::CrashLoop
            | Kind::DownBesideAbsentZone
            | Kind::NewHostFails
            | Kind::FailureSpreads => Right::OnePage,
            Kind::FirewallCloses | Kind::FailureMoves => Right::OneMessage,
            Kind::ZoneDies => Right::NewsOfZone,
        }
    }
}

/// The counts for some events.
#[derive(Debug, Clone, Default)]
pub struct Tally {
    /// The number of events.
    pub events: u64,
    /// The events that needed a page or a notice, and got none by their deadline.
    pub unnotified: u64,
    /// All pages about the events.
    pub pages: u64,
    /// The pages that should have woken nobody. Further pages about an outage are not among them.
    pub needless_pages: u64,
    /// The pages that were the first about a budget that truly burns.
    pub budget_pages: u64,
    /// All messages in the chat.
    pub chat_messages: u64,
    /// The messages in the chat that say that something is wrong.
    pub notices: u64,
    /// How often the last open page or notice was resolved while the event went on.
    pub early_resolves: u64,
    /// The outages of which no page named all sites, and the lost links that were blamed on sites.
    pub misnamed: u64,
    /// The events in some zones that were told without the names of these.
    pub unplaced: u64,
    /// The time to the page for each outage that was told.
    pub to_page_us: Vec<i64>,
    /// The length of each outage that was not.
    pub unnotified_us: Vec<i64>,
    /// The time from each repair to the last resolve.
    pub to_resolve_us: Vec<i64>,
}

impl Tally {
    fn add(&mut self, other: &Tally) {
        self.events += other.events;
        self.unnotified += other.unnotified;
        self.pages += other.pages;
        self.needless_pages += other.needless_pages;
        self.budget_pages += other.budget_pages;
        self.chat_messages += other.chat_messages;
        self.notices += other.notices;
        self.early_resolves += other.early_resolves;
        self.misnamed += other.misnamed;
        self.unplaced += other.unplaced;
        self.to_page_us.extend(&other.to_page_us);
        self.unnotified_us.extend(&other.unnotified_us);
        self.to_resolve_us.extend(&other.to_resolve_us);
    }

    /// The mean and the worst time to the page. An untold outage counts with its whole length.
    pub fn mean_and_worst_wait_us(&self) -> (i64, i64) {
        let waits = || self.to_page_us.iter().chain(&self.unnotified_us).copied();
        (waits().sum::<i64>() / waits().count().max(1) as i64, waits().max().unwrap_or(0))
    }
}

/// Something that a monitor did wrong.
#[derive(Debug, Clone)]
pub(super) struct Complaint {
    pub(super) seed: u64,
    pub(super) at_us: i64,
    pub(super) text: String,
}

/// The result of one monitor.
#[derive(Debug, Clone, Default)]
pub struct Score {
    pub(super) length_us: i64,
    /// `None` stands for the random failures between events.
    pub(super) tallies: BTreeMap<Option<Kind>, Tally>,
    pub(super) complaints: Vec<Complaint>,
}

impl Score {
    pub(super) fn add(&mut self, other: Score) {
        self.length_us += other.length_us;
        for (kind, tally) in &other.tallies {
            self.tallies.entry(*kind).or_default().add(tally);
        }
        self.complaints.extend(other.complaints);
    }

    fn sum(&self, counts: impl Fn(Option<Kind>) -> bool) -> Tally {
        let mut sum = Tally::default();
        self.tallies.iter().filter(|(kind, _)| counts(**kind)).for_each(|(_, one)| sum.add(one));
        sum
    }

    /// The events of one kind, or with `None` the random failures.
    pub fn of(&self, kind: Option<Kind>) -> Tally {
        self.sum(|other| other == kind)
    }

    /// What the monitor did wrong, in words.
    pub fn complaints(&self) -> Vec<&str> {
        self.complaints.iter().map(|complaint| complaint.text.as_str()).collect()
    }

    /// The outages that only one zone sees.
    pub fn outages_in_one_zone(&self) -> Tally {
        self.sum(|kind| kind.map(Right::of) == Some(Right::OneMessage))
    }

    /// All events and the random failures.
    pub fn total(&self) -> Tally {
        self.sum(|_| true)
    }

    /// The outages that need a page. A site that fails partly is left out, because one run every
    /// 30 s is too little to find it reliably.
    pub fn outages(&self) -> Tally {
        let counts = |kind| Right::of(kind) == Right::OnePage && kind != Kind::FailsPartly;
        self.sum(|kind| kind.is_some_and(counts))
    }
}
