//! The rules in which command versions differ. All members must decide alike (rule R3), so a
//! changed rule takes effect only when the cluster reaches its command version. The code asks
//! `State::follows` at each place where it decides differently. CONTRIBUTING.md says when a rule
//! may go.

macro_rules! rules {
    ($($(#[$doc:meta])* $name:ident = $version:literal;)*) => {
        /// A decision that an earlier command version made differently.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum Rule {
            $($(#[$doc])* $name,)*
        }

        impl Rule {
            /// The first command version that follows this rule.
            pub(crate) const fn version(self) -> u32 {
                match self {
                    $(Rule::$name => $version,)*
                }
            }
        }
    };
}

rules! {
    // The end of the log of an older store is applied under today's rules. These three stay,
    // because that end can hold a page or a silence that people already rely on.

    /// The keys of an episode at its receivers include the cluster's id. A page that 0.1.0 has sent
    /// must get its resolve under the key that the pager knows.
    KeysNameCluster = 2;
    /// A silence by name must name an alert that exists. A silence that 0.1.0 has accepted must not
    /// be refused afterwards.
    SilenceNeedsAlert = 2;
    /// A pager gets one key for all alerts of an outage. Each key that 0.1.0 or 0.2.0 has opened
    /// must get its resolve.
    OneKeyPerOutage = 3;

    /// Outages are stored, and decide when people are notified. `alerting/last_release/` has the
    /// rules that this replaces.
    StoredOutages = 4;
    /// `downFor` waits for the run that shows its length, and also counts failures that return.
    DownForCountsRuns = 4;
    /// Each page about Probity itself that no route matches goes to the receivers of urgent alerts.
    OwnPagesFallBack = 4;
    /// The checks that a prober misses because its own network is gone share one alert.
    OneBlindPageForOwnNetwork = 4;
    /// An alert prefers the trace of a bad run that its target was told to record.
    SampledTraceFirst = 4;
    /// Checks are placed again when a prober learns to choose tests, or to report warnings.
    RunnerCapabilities = 4;
    /// A burn alert needs no more witnesses than its failing targets have probers.
    WitnessesOfFailingTargets = 4;
    /// An SLO whose data are impossible has an uncertain budget, and opens a ticket.
    ImpossibleData = 4;
    /// The name and the alerts of an SLO's group keep all values of its labels.
    GroupsKeepValues = 4;
    /// The second looks of probers are stored, and count for `downFor` and for incidents.
    SecondLooks = 4;
    /// A prober's own traffic does not prove that a fault has met a service.
    OwnTrafficProvesNothing = 4;
    /// Late runs are judged by the probers that could see the target at their time.
    WitnessesOfLateRuns = 4;
    /// The first part of a backlog neither fires nor ends `downFor`.
    BacklogInParts = 4;
    /// An alert that a member may have sent after its resolve is resolved again.
    LateSendsCorrected = 4;
    /// Two long time-outs show a failing receiver, as three failed attempts do.
    LongTimeoutsCount = 4;
    /// `{verdict: up, within}` always means up again while the fault is in force, and its outage
    /// belongs to the game day.
    UpWithinIsFailover = 4;
    /// The runs of a step follow the recount for a sick prober, and the others decide without it.
    StepRunsRecounted = 4;
    /// A command without an undo may finish when another fault fails, and an outage shows that a
    /// command has lasted long enough.
    CommandsFinish = 4;
}
