//! Who is told of one way to fail, and when a change of that loses a page.

use probity_proto::drill_mode;
use probity_proto::units::MINUTE_US;
use probity_proto::v1::{DrillMode, PacketMeasure};

use crate::alerting::recipients::rank::Rank;

/// The lowest HTTP status that reports an error.
pub(super) const ERROR_STATUS_MIN: u32 = 400;
/// How much later a full outage may page, unless `pageWithin` is written.
const DELAY_US_MAX: u64 = 15 * MINUTE_US;
/// How much of the time recurring maintenance windows may mute. Two hours each night fit.
const MUTED_PERCENT_MAX: u64 = 10;

/// A way to fail.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Way {
    /// Each run fails, or a job stops reporting.
    Down,
    /// A job reports a failure.
    FailedJob,
    /// One request in five fails.
    Partial,
    /// The runs of this zone fail.
    Zone(String),
    /// The certificate cannot be trusted.
    BadCertificate,
    /// An answer takes as long as in a drill.
    Slow,
    /// An answer comes just before the time-out.
    VerySlow,
    /// The certificate nears its end. The time of its alert counts back from that end.
    Expiry,
    /// A command or a domain warns.
    Warning,
    /// The loss or the jitter of pings is clearly above this limit of a rule. The time of its alert
    /// is the rule's window.
    Packets(PacketMeasure, u64),
    /// All events of an SLO are bad.
    Burn,
    /// A response has this HTTP status.
    Status(u32),
    /// A response fails an assertion.
    WrongContent,
    /// A full outage within recurring maintenance windows, which take this percentage of the time.
    Muted(u64),
}

impl Way {
    /// Its key in `drill.accept`.
    pub fn mode(&self) -> String {
        match self {
            Way::Status(..ERROR_STATUS_MIN) => DrillMode::LoginRedirect.label(),
            Way::Down | Way::FailedJob | Way::Burn | Way::Status(_) | Way::Muted(_) => {
                DrillMode::Refused.label()
            }
            Way::Partial => DrillMode::PartialErrors.label(),
            Way::Zone(_) => drill_mode::ONE_ZONE.to_owned(),
            Way::BadCertificate => DrillMode::CertificateUntrusted.label(),
            Way::Packets(PacketMeasure::Loss, _) => DrillMode::PacketLoss.label(),
            Way::Slow | Way::VerySlow | Way::Packets(PacketMeasure::Jitter, _) => {
                DrillMode::Slow.label()
            }
            Way::Expiry => DrillMode::CertificateExpired.label(),
            Way::Warning | Way::WrongContent => DrillMode::WrongBody.label(),
        }
    }

    /// Whether ordinary tuning causes such a loss, so that it does not fail a review.
    pub fn only_warns(&self) -> bool {
        matches!(
            self,
            Way::Partial | Way::Status(..ERROR_STATUS_MIN) | Way::Muted(..=MUTED_PERCENT_MAX)
        )
    }
}

/// Where a failure gets lost. A later one is closer to a person.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gap {
    /// The probe, the target or the SLO does not exist.
    NotWatched,
    /// No prober can run the check, for this reason.
    NoProber(String),
    /// The check does not run in the failing zone.
    NotInZone,
    /// The runs count as good.
    Unseen,
    /// No alert fires.
    NoAlert,
    /// No route matches the alert with this severity.
    NoRoute(String),
    /// This maintenance window mutes the alert.
    Muted(String),
    /// The new version of this receiver has this error.
    BrokenReceiver(String, String),
}

/// Why a message may not come.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Doubt {
    /// Chance decides.
    Chance,
    /// Only an SLO fires, in which other targets can outweigh this one.
    OtherTargets,
    /// The route has hours, and outside them no such receiver is told.
    Hours,
    /// No prober is known to have this secret.
    Secret(String),
    /// The `.allow` file of this secret rejects the check.
    ForbiddenSecret(String),
}

/// The best message that one receiver gets.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Notified {
    /// Whether its severity wakes nobody.
    pub is_ticket: bool,
    /// Why it may not come.
    pub doubt: Option<Doubt>,
    /// The time from the start of the failure.
    pub after_us: u64,
    /// The name of the receiver.
    pub receiver: String,
    /// Whether the receiver gets it only in the hours of its route.
    pub has_hours: bool,
    /// Whether the receiver gets it only if the alert is not acknowledged.
    pub is_escalation: bool,
    /// Whether the suitable probers are silent, or cannot run the check now.
    pub awaits_prober: bool,
    /// The current error of the receiver.
    pub receiver_error: Option<String>,
    pub(super) rank: Rank,
}

/// Who is told of one way to fail.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Outlook {
    /// Sorted by receiver.
    pub notified: Vec<Notified>,
    /// Why no receiver, or no further one, is told.
    pub gap: Option<Gap>,
}

/// What a change does to a page. A later one is worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Loss {
    /// It comes later than today, by more than the probe allows.
    Late,
    /// It may not come.
    Doubtful,
    /// It does not come.
    Lost,
}

/// A probe's `pageWithin`.
#[derive(Debug, Clone, Copy)]
pub(super) enum Deadline {
    Written(u64),
    Default(u64),
}

impl From<Gap> for Outlook {
    fn from(gap: Gap) -> Outlook {
        Outlook { notified: Vec::new(), gap: Some(gap) }
    }
}

impl Outlook {
    /// Whether `told` assumes a prober that the cluster does not have.
    pub(super) fn is_unplaced(&self) -> bool {
        matches!(self.gap, Some(Gap::NoProber(_)))
    }

    /// Whether a person would notice the difference.
    pub(super) fn differs(&self, new: &Outlook, way: &Way) -> bool {
        let is_same = |(old, new): (&Notified, &Notified)| {
            *old == Notified { after_us: old.after_us, ..new.clone() } && is_near(old, new, way)
        };
        self.notified.len() != new.notified.len()
            || !self.notified.iter().zip(&new.notified).all(is_same)
    }

    /// The worst that happens to any of today's pages. One that only chance brings is not counted.
    pub(super) fn loss(&self, new: &Outlook, way: &Way, deadline: Deadline) -> Option<Loss> {
        let of_page = |old: &Notified| {
            let successors = new.notified.iter().filter(|new| self.is_successor(old, new));
            successors.map(|new| loss_of(old, new, way, deadline)).min().unwrap_or(Some(Loss::Lost))
        };
        let is_page = |old: &&Notified| !old.is_ticket && old.doubt != Some(Doubt::Chance);
        self.notified.iter().filter(is_page).filter_map(of_page).max()
    }

    /// A page can move to a new receiver that wakes as surely. A pager also stands for a chat.
    fn is_successor(&self, old: &Notified, new: &Notified) -> bool {
        let is_new =
            self.notified.iter().all(|known| known.receiver != new.receiver || known.is_ticket);
        let is_louder = new.rank == Rank::Pager && old.rank < new.rank && !old.is_escalation;
        !new.is_ticket
            && new.rank >= old.rank
            && (new.receiver == old.receiver || is_new || is_louder)
    }
}

fn loss_of(old: &Notified, new: &Notified, way: &Way, deadline: Deadline) -> Option<Loss> {
    // A temporary failure counts only if the change makes the page depend on it.
    let is_newly_blocked = new.awaits_prober && !old.awaits_prober
        || new.receiver_error.is_some() && new.receiver != old.receiver;
    if is_newly_blocked || new.doubt.is_some() && new.doubt != old.doubt {
        return Some(Loss::Doubtful);
    }
    let is_outage = matches!(way, Way::Down | Way::FailedJob | Way::Burn);
    let within_us = match deadline {
        Deadline::Default(_) if is_outage && new.after_us > old.after_us + DELAY_US_MAX => {
            return Some(Loss::Late);
        }
        Deadline::Written(us) | Deadline::Default(us) => us,
    };
    let is_later = old.after_us <= within_us || !is_near(old, new, way);
    let is_late = *way != Way::Expiry && new.after_us > within_us.max(old.after_us) && is_later;
    is_late.then_some(Loss::Late)
}

/// Whether two times are equal within the error of a forecast.
fn is_near(old: &Notified, new: &Notified, way: &Way) -> bool {
    let parts = if *way == Way::Partial { 2 } else { 20 };
    old.after_us.abs_diff(new.after_us) <= old.after_us.max(new.after_us) / parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outlook(receivers: &str, after_us: u64) -> Outlook {
        let notified = |receiver: &str| Notified {
            is_ticket: false,
            doubt: None,
            after_us,
            receiver: receiver.to_owned(),
            has_hours: false,
            is_escalation: false,
            awaits_prober: false,
            receiver_error: None,
            rank: if receiver.starts_with("pager") { Rank::Pager } else { Rank::Chat },
        };
        Outlook { notified: receivers.split(' ').map(notified).collect(), gap: None }
    }

    #[test]
    fn page_may_move_only_to_a_receiver_that_wakes_as_surely() {
        for (old, new, loss) in [
            ("pager", "pager2", None),
            ("chat pager", "pager", None),
            ("chat", "pager", None),
            ("chat pager", "chat", Some(Loss::Lost)),
            ("pager", "chat", Some(Loss::Lost)),
            ("pager pager2", "pager", Some(Loss::Lost)),
        ] {
            let found = outlook(old, 1).loss(&outlook(new, 1), &Way::Down, Deadline::Written(9));
            assert_eq!(found, loss, "{old}, {new}");
        }
    }

    #[test]
    fn page_may_stay_with_a_failing_receiver_but_not_move_to_it() {
        let mut failing = outlook("pager", 1);
        failing.notified[0].receiver_error = Some("HTTP 500".to_owned());
        let loss = |old: &Outlook| old.loss(&failing, &Way::Down, Deadline::Written(9));

        assert_eq!(loss(&failing), None);
        assert_eq!(loss(&outlook("pager2", 1)), Some(Loss::Doubtful));
    }

    #[test]
    fn page_is_late_if_it_passes_the_limit_or_moves_further_behind_it() {
        for (old, new, is_late) in [
            (10, 100, false),
            (100, 101, true),
            (200, 201, false),
            (200, 300, true),
            (300, 200, false),
        ] {
            let loss = outlook("pager", old).loss(
                &outlook("pager", new),
                &Way::Down,
                Deadline::Written(100),
            );
            assert_eq!(loss == Some(Loss::Late), is_late, "{old}, {new}");
        }
    }
}
