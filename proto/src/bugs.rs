//! Deliberate bugs that can be switched on. The simulator must find each of them, which proves that
//! it can detect real bugs of the same kind.
//!
//! Without the Cargo feature `sim-bugs`, [`is_active`] is always false and the compiler removes the
//! bugs. When Cargo builds the whole workspace, it enables the feature for the normal binaries too.
//! They still behave normally, because a bug is active only in a thread that has switched it on.

/// A realistic bug that was put into the code on purpose. A test switches the bug on to prove that
/// the simulator finds it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Bug {
    /// A member loses its Raft vote in a crash, so one term can have two leaders.
    VoteNotPersisted,
    /// The leader answers the client when the command is in its own log, before it is committed.
    AckBeforeCommit,
    /// A row that arrives twice counts twice.
    DuplicateRowApplied,
    /// Leases follow the host's wall clock, which can be set back.
    LeaseByWallClock,
    /// The code that applies commands iterates over a hash map, whose order differs between
    /// processes.
    HashMapOrder,
    /// After a restart, a prober has forgotten which faults it has started.
    EndedIdForgotten,
    /// A leader applies commands when it proposes them, not when they are committed.
    ApplyBeforeCommit,
    /// A snapshot contains the state, but not the members of the group.
    SnapshotWithoutConfState,
    /// Any member answers a read from its own state, without asking a quorum.
    ReadWithoutQuorum,
    /// The log is written but not synced.
    LogNotSynced,
    /// A new leader uses its own wall clock as cluster time, without comparing it with the clocks
    /// of the other members.
    WallClockUnchecked,
    /// The leader ignores a step of the wall clocks.
    ClockStepIgnored,
    /// A leader does nothing while the wall clocks of a quorum disagree.
    ClocksMustAgree,
    /// A repeated request is executed again.
    RequestForgotten,
    /// Discovery finds far fewer targets than before, and the smaller set is accepted without a
    /// person's confirmation.
    SmallSetTaken,
    /// A game day takes a probe without runs for one that is up.
    SilenceIsEvidence,
    /// A step of a game day gets the credit for the outage and the page of an earlier step.
    StepsShareEvidence,
    /// A silent prober that keeps a check counts as running it.
    SilentProberRunsChecks,
    /// Only the leader sends notifications, even if it cannot reach their receiver.
    OnlyLeaderSends,
    /// A member without a quorum tells nobody.
    SilentWithoutQuorum,
    /// After a restart, a member has forgotten its page about the quorum, and never resolves it.
    QuorumPageForgotten,
    /// A check keeps its verdict for as long as its probers are connected.
    VotesNeverAge,
    /// Sick probers count for the quorum, so the healthy ones cannot reach it.
    SickProbersBlockQuorum,
    /// The page about blind checks goes only to the routes that match its own labels.
    BlindPageUnrouted,
    /// A prober that has started with its clock ahead runs nothing until that time.
    HostClockKept,
    /// A prober stays with a coordinator that acknowledges nothing.
    StuckCoordinatorKept,
    /// A prober sends its whole backlog at once, however thin its uplink is.
    BacklogAtOnce,
    /// A maintenance releases its pages when it ends, even if the service has recovered.
    HeldPageAlwaysSent,
    /// The silence of a job is a bad run, even if the cluster could not listen.
    DeafnessBlamesJob,
    /// An outage lasts until the present while its alert fires, even if no run is reported.
    OutageFollowsClock,
    /// An outage starts at the beginning of the time bucket that holds its first bad run.
    OutageStartsWithBucket,
    /// An alert says that its service is failing for as long as it fires.
    FailingWhileFiring,
    /// The forecast of a budget averages a young outage with the good runs before it.
    ForecastFromWindow,
    /// Each repeat of a notification counts as its first delivery.
    FirstDeliveryMoves,
    /// After a crash, a prober uses the numbers of rows again that it had sent but not written.
    RowNumbersReused,
    /// An acknowledgement covers the failures that begin after it.
    AcknowledgementCoversAll,
    /// A burn alert that still fires hides new failures.
    BurnNeverRenewed,
    /// A new failure joins a key that a pager has long had.
    OldKeyTakesAll,
    /// A burn alert adds later outages to its closed incident.
    ClosedIncidentGrows,
    /// Each recurrence of a flapping service is a new incident.
    NoRecoveryPeriod,
    /// A leader opens a new connection to ask another member to send, and stays if that fails.
    NewConnectionsNeeded,
    /// A member counts as well if it sends any message, even if it receives none.
    AnyMessageCounts,
    /// A leader keeps its lead while its notifications are overdue.
    UnfitLeaderStays,
    /// A leader sends from its state without confirming that it still leads.
    LeadNotConfirmed,
    /// An alert that was sent after its resolve is not resolved again.
    LateSendStays,
    /// A member without a quorum repeats alerts that the majority has resolved.
    RepeatsRevive,
    /// The page about the quorum is resolved at receivers that never got it.
    ResolveWithoutAlert,
    /// An attempt after a time-out waits no longer for its answer.
    TimeoutIsRefusal,
    /// A recurrence in the recovery period stays on its old page, however long it lasts.
    RecurrenceStaysQuiet,
    /// A failing check waits for its next planned run.
    NoExtraRuns,
    /// A failure in one zone raises no alert, even if there is only one other zone.
    OneZoneIsNoise,
    /// A burn alert stays pending while only one zone fails.
    BurnNeedsTwoZones,
    /// A zone counts for a check that has never worked there.
    NewZoneCounts,
    /// Each prober of `up` is a zone of its own, and a check gets only three probers.
    ProbersOfUpVoteApart,
    /// A silent prober loses its checks at once, and waits for them although they lack probers.
    ReturningProberWaits,
}

/// All deliberate bugs that the simulator must find. Each has a name, which switches the bug on
/// from the simulator's command line.
pub const BUGS: &[(&str, Bug)] = &[
    ("vote-not-persisted", Bug::VoteNotPersisted),
    ("ack-before-commit", Bug::AckBeforeCommit),
    ("duplicate-row-applied", Bug::DuplicateRowApplied),
    ("lease-by-wall-clock", Bug::LeaseByWallClock),
    ("hash-map-order", Bug::HashMapOrder),
    ("ended-id-forgotten", Bug::EndedIdForgotten),
    ("apply-before-commit", Bug::ApplyBeforeCommit),
    ("snapshot-without-conf-state", Bug::SnapshotWithoutConfState),
    ("read-without-quorum", Bug::ReadWithoutQuorum),
    ("log-not-synced", Bug::LogNotSynced),
    ("wall-clock-unchecked", Bug::WallClockUnchecked),
    ("clock-step-ignored", Bug::ClockStepIgnored),
    ("clocks-must-agree", Bug::ClocksMustAgree),
    ("request-forgotten", Bug::RequestForgotten),
    ("small-set-taken", Bug::SmallSetTaken),
    ("silence-is-evidence", Bug::SilenceIsEvidence),
    ("steps-share-evidence", Bug::StepsShareEvidence),
    ("silent-prober-runs-checks", Bug::SilentProberRunsChecks),
    ("only-leader-sends", Bug::OnlyLeaderSends),
    ("silent-without-quorum", Bug::SilentWithoutQuorum),
    ("quorum-page-forgotten", Bug::QuorumPageForgotten),
    ("votes-never-age", Bug::VotesNeverAge),
    ("sick-probers-block-quorum", Bug::SickProbersBlockQuorum),
    ("blind-page-unrouted", Bug::BlindPageUnrouted),
    ("host-clock-kept", Bug::HostClockKept),
    ("stuck-coordinator-kept", Bug::StuckCoordinatorKept),
    ("backlog-at-once", Bug::BacklogAtOnce),
    ("held-page-always-sent", Bug::HeldPageAlwaysSent),
    ("deafness-blames-job", Bug::DeafnessBlamesJob),
    ("outage-follows-clock", Bug::OutageFollowsClock),
    ("outage-starts-with-bucket", Bug::OutageStartsWithBucket),
    ("failing-while-firing", Bug::FailingWhileFiring),
    ("forecast-from-window", Bug::ForecastFromWindow),
    ("first-delivery-moves", Bug::FirstDeliveryMoves),
    ("row-numbers-reused", Bug::RowNumbersReused),
    ("acknowledgement-covers-all", Bug::AcknowledgementCoversAll),
    ("burn-never-renewed", Bug::BurnNeverRenewed),
    ("old-key-takes-all", Bug::OldKeyTakesAll),
    ("closed-incident-grows", Bug::ClosedIncidentGrows),
    ("no-recovery-period", Bug::NoRecoveryPeriod),
    ("new-connections-needed", Bug::NewConnectionsNeeded),
    ("any-message-counts", Bug::AnyMessageCounts),
    ("unfit-leader-stays", Bug::UnfitLeaderStays),
    ("lead-not-confirmed", Bug::LeadNotConfirmed),
    ("late-send-stays", Bug::LateSendStays),
    ("repeats-revive", Bug::RepeatsRevive),
    ("resolve-without-alert", Bug::ResolveWithoutAlert),
    ("timeout-is-refusal", Bug::TimeoutIsRefusal),
    ("recurrence-stays-quiet", Bug::RecurrenceStaysQuiet),
    ("no-extra-runs", Bug::NoExtraRuns),
    ("one-zone-is-noise", Bug::OneZoneIsNoise),
    ("burn-needs-two-zones", Bug::BurnNeedsTwoZones),
    ("new-zone-counts", Bug::NewZoneCounts),
    ("probers-of-up-vote-apart", Bug::ProbersOfUpVoteApart),
    ("returning-prober-waits", Bug::ReturningProberWaits),
];

#[cfg(feature = "sim-bugs")]
mod switch {
    use super::Bug;
    use std::cell::Cell;

    thread_local! {
        static ACTIVE: Cell<Option<Bug>> = const { Cell::new(None) };
        static SALT: Cell<u64> = const { Cell::new(0) };
        static SMALL_BATCHES: Cell<bool> = const { Cell::new(false) };
    }

    /// Switches small batches on or off in this thread. While they are on, the batch size is 2,
    /// because a simulated cluster is too small to fill a batch of the usual size.
    pub fn set_small_batches(on: bool) {
        SMALL_BATCHES.set(on);
    }

    /// Returns the size limit for a batch of work, such as the checks that one command places. The
    /// result is normally `usual`. It is 2 if this thread has called `set_small_batches(true)`, so
    /// that even a small simulated cluster fills its batches.
    pub fn batch_size(usual: usize) -> usize {
        if SMALL_BATCHES.get() { 2 } else { usual }
    }

    /// Switches one bug on in this thread, or all bugs off.
    pub fn set(bug: Option<Bug>) {
        ACTIVE.set(bug);
        SALT.set(0);
    }

    /// Whether a test has switched on the deliberate bug `bug` in this thread.
    pub fn is_active(bug: Bug) -> bool {
        ACTIVE.get() == Some(bug)
    }

    /// If `bug` is active, changes the order of `items` with each call, as a hash map would. The
    /// sequence of orders is the same in each run of a simulation.
    pub fn shuffle<T>(bug: Bug, items: &mut [T]) {
        if is_active(bug) && !items.is_empty() {
            SALT.set(SALT.get() + 1);
            let by = SALT.get() as usize % items.len();
            items.rotate_left(by);
        }
    }
}

#[cfg(not(feature = "sim-bugs"))]
mod switch {
    use super::Bug;

    /// Always false: this build contains no bugs to switch on.
    #[inline(always)]
    pub const fn is_active(_: Bug) -> bool {
        false
    }

    /// Returns `usual` unchanged. With the feature `sim-bugs`, the simulator uses this function to
    /// make batches of work smaller. This build does not have the feature.
    #[inline(always)]
    pub const fn batch_size(usual: usize) -> usize {
        usual
    }

    /// Does nothing in this build. With the feature `sim-bugs`, this function can reorder the slice
    /// to simulate a bug.
    #[inline(always)]
    pub fn shuffle<T>(_: Bug, _: &mut [T]) {}
}

pub use switch::*;
