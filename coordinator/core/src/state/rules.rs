//! The rules in which command versions differ. All members must decide alike (rule R3), so a
//! changed rule takes effect only when the cluster reaches its command version. The code asks
//! `State::follows` at each place where it decides differently.

macro_rules! rules {
    ($($(#[$doc:meta])* $name:ident = $version:literal;)*) => {
        /// A decision that an earlier command version made differently.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Rule {
            $($(#[$doc])* $name,)*
        }

        impl Rule {
            /// The first command version that follows this rule.
            pub const fn version(self) -> u32 {
                match self {
                    $(Rule::$name => $version,)*
                }
            }
        }
    };
}

rules! {
    // Version 1 remains for stored data: a store of 0.1.0 replays the end of its log under it, and
    // stays there until all members have started with a later release.

    /// Episodes form incidents, and an acknowledgement covers its whole incident.
    Incidents = 2;
    /// A page that maintenance held is sent only if the failure outlasts the window.
    HeldPageNeedsFailure = 2;
    /// The keys of an episode at its receivers include the cluster's id.
    KeysNameCluster = 2;
    /// Episodes and their events store facts, and readers make the words.
    TypedAlerts = 2;
    /// An alert inherits the labels of its probe.
    ProbeLabels = 2;
    /// The timeline of an episode shows when its notifications were held.
    HoldsInTimeline = 2;
    /// A pager gets the firing notification before the resolve, even if both are due.
    PagerGetsFiringFirst = 2;
    /// A `downFor` alert fires when the runs show a failure of that length, also late ones.
    DownForNeedsRuns = 2;
    /// A silence by name must name an alert that exists.
    SilenceNeedsAlert = 2;
    /// Ledgers keep calendar periods and time slices, also without alert rules.
    Periods = 2;
    /// Runs that are not reported yet do not resolve a burn alert.
    PendingRunsResolveNothing = 2;
    /// The runs between a backup and its restore count as missed.
    RestoreMissesLostRuns = 2;
    /// A prober that has just got a check upholds its verdict, unless the check has changed.
    NewcomerUpholdsVerdict = 2;
    /// Drills can start.
    Drills = 2;
    /// A check whose probers are all silent or sick is blind.
    BlindWithoutProbers = 2;
    /// Each capability that a check can need affects placement, not only HTTP/3.
    AllCapabilitiesPlace = 2;
    /// A game day passes only with evidence, and does not overlap with another.
    GameDayNeedsEvidence = 2;
    /// A discovery that finds no target is a result, not a failure.
    EmptyDiscovery = 2;
    /// A prober with slow runs is a witness for a burn alert.
    SlowRunsWitness = 2;
    /// A game day can exclude its faults from the budget.
    FaultsSpareBudget = 2;
    /// Times without probers do not shrink a budget.
    BudgetIgnoresGaps = 2;
    /// The members save at the same entries, and compare their state hashes.
    StatesCompared = 2;
    /// The log records silent members, failed backups and partial deliveries.
    MembersReport = 2;
    /// Tokens can be made for a login.
    LoginTokens = 2;

    // Version 2 also serves a cluster in which some members still run 0.2.0.

    /// Members report warnings, and send notifications for the leader.
    MembersWarn = 3;
    /// An incident ends with its outage, and an acknowledgement covers only what had failed.
    IncidentIsOutage = 3;
    /// A new notification replaces undelivered ones also if the name of its target is escaped.
    EscapedAlertsReplace = 3;
    /// A pause excuses only the reports of a job that are due in it.
    PauseExcusesDueReports = 3;
    /// Log time can be ahead of calendar time, and a gap in it deletes nothing for a day.
    TwoKindsOfTime = 3;
    /// A check is blind if it has too few recent results, whatever the cause.
    BlindWithoutResults = 3;
    /// A report that may have been lost extends the wait for a job, and does not excuse it.
    AbsenceExtendsWait = 3;
    /// The oldest start of a job sets its deadline, and runs with names are told apart.
    OldestStartCounts = 3;
    /// A check remembers the verdict that an edit has reset.
    VerdictBeforeEdit = 3;
    /// Burn rates come from the newest data of a source, also if it is late or partial.
    NewestDataDecides = 3;
    /// An SLO whose source gives no data is blind.
    BlindSources = 3;
    /// A ledger on metrics keeps its counts when a new alert policy changes its step.
    PolicyKeepsCounts = 3;
    /// A time slice in which several objectives of a composite fail counts once.
    SliceCountsOnce = 3;
    /// A check with `$(secrets.NAME)` needs a prober that replaces it.
    SecretsPlace = 3;
    /// Drills and alerts name no zone if all probers share one host.
    OneHostHasNoZones = 3;
    /// Each routed receiver must accept the page of a game day, an unexpected page fails `observe`,
    /// a proved failure stays one, and a scheduled game day that does not pass gets a ticket.
    StrictResults = 3;
    /// A drill knows of sick probers, kept connections, waits and the routes of Alertmanager. Each
    /// receiver must work, and a page must come in time.
    StrictDrills = 3;
    /// News can be published without an incident.
    NewsWithoutIncident = 3;
    /// A smaller set of targets from Kubernetes is held only if it is empty.
    KubernetesIsTrusted = 3;
    /// A fed ledger packs its old buckets.
    PackedBuckets = 3;
    /// Probers that are sick or have no recent result do not count for a quorum.
    HealthyProbersDecide = 3;
    /// An outage that was over when its runs were reported gets a ticket.
    PastOutageTicket = 3;
    /// After a recovery, `downFor` counts from a bad run, and not from missed runs before it.
    RelapseNeedsBadRun = 3;
    /// A prober that is only the first to see an outage, or the last to see its end, is not sick.
    SicknessNeedsBadRuns = 3;
    /// The commands and journeys that a prober offers affect placement.
    OffersPlace = 3;
    /// A run that may take minutes is not too late for a verdict when it ends.
    LongRunsCount = 3;
}
