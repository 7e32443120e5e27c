//! What made an alert fire, and the words for it.

use crate::read::words::words;

words! {
    /// What made an alert fire.
    AlertTrigger {
        /// `downFor`: the target was down for that time.
        Down = "down",
        /// `downFor`: failures kept recurring.
        RecurringFailures = "recurring failures",
        /// `downFor`, without a record of which of these two it was.
        FailedRuns = "failed runs",
        /// `slowerThan`.
        SlowRuns = "slow runs",
        /// A burn rate rule of an SLO.
        Burn = "burn",
        /// A burn rate rule of an SLO, for runs that were only slow.
        SlowBurn = "slow burn",
        /// `certificateExpiresWithin`.
        Certificate = "certificate",
        /// `warningFor`.
        Warning = "warning",
        /// `lossAbove`.
        PacketLoss = "packet loss",
        /// `jitterAbove`.
        Jitter = "jitter",
    }
}

impl AlertTrigger {
    /// Whether the alert is a `downFor` alert.
    pub fn is_down_for(&self) -> bool {
        matches!(self, Self::Down | Self::RecurringFailures | Self::FailedRuns)
    }

    /// Whether the alert is about slow runs.
    pub fn is_slow(&self) -> bool {
        matches!(self, Self::SlowRuns | Self::SlowBurn)
    }

    /// The end of the sentence "The alert fired because ...".
    pub fn because(&self) -> &str {
        match self {
            AlertTrigger::Down => "the target stayed down",
            AlertTrigger::RecurringFailures => "failures kept recurring",
            AlertTrigger::FailedRuns => "runs kept failing",
            AlertTrigger::SlowRuns => "too many runs were slow",
            AlertTrigger::Burn => "failures burned the error budget too fast",
            AlertTrigger::SlowBurn => "slow runs burned the error budget too fast",
            AlertTrigger::Certificate => "the certificate expires soon",
            AlertTrigger::Warning => "the command kept warning",
            AlertTrigger::PacketLoss => "too many packets were lost",
            AlertTrigger::Jitter => "the round trips varied too much",
            AlertTrigger::Other(word) => word,
        }
    }
}
