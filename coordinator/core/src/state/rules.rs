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
    // The end of the log of an older store is applied under today's rules. These stay,
    // because that end can hold a page, a silence or a result that users already rely on.

    /// The keys of an episode at its receivers include the cluster's id. A page that 0.1.0 has sent
    /// must get its resolve under the key that the pager knows.
    KeysNameCluster = 2;
    /// A silence by name must name an alert that exists. A silence that 0.1.0 has accepted must not
    /// be refused afterwards.
    SilenceNeedsAlert = 2;
    /// A pager gets one key for all alerts of an outage. Each key that 0.1.0 or 0.2.0 has opened
    /// must get its resolve.
    OneKeyPerOutage = 3;
    /// Failures that begin together share a key, and a message can wait for further results.
    /// Releases up to 0.3.0 have sent a key for each failure at once, and each needs its resolve.
    OneKeyPerTrouble = 4;
    /// The keys of an episode at its receivers include the time at which it fired. A page of a
    /// release up to 0.4.0 must get its resolve under the key without it.
    KeysNameTime = 5;
    /// Checks have records of their zones, and are placed by zone. Rows name assignments by id, so
    /// without `fleet/older_stores.rs` their runs would be lost, or count for another check.
    Zones = 5;
    /// A game day passes only if its runs exclude a breach, which takes longer. Without
    /// `gameday/older_stores/`, a finished game day would be open again, and lose its result.
    Proof = 5;
    /// A prober that knows a later state makes the cluster start afresh. Today's rules can count
    /// fewer revisions in an older log, and that false alarm would cost its runs and game days.
    Copies = 5;

    /// `recoversWithin` also measures an outage that was too short for the verdict "down".
    RecoveryWithoutVerdict = 6;
    /// Revoking one token of a `cluster grow` line also revokes the other.
    RevokesPairedToken = 6;
    /// The invitation of a single host binds its name for a year.
    YearCertificates = 6;
    /// A clock that jumps ahead and is corrected neither expires nor deletes a token.
    TokensKeepDates = 6;
    /// The revocation of a name does not cover a certificate that carries its id.
    RevocationIds = 6;
    /// An invitation for a name admits a host in place of the disconnected prober of that name.
    InvitationReclaimsName = 6;
    /// Members warn about credentials that expire, and about a proxy without a login.
    AccessWarnings = 6;
    /// An absent zone does not count towards half of the zones.
    AbsentZones = 6;
    /// Only a failed self-check withdraws the votes of a prober. `fleet/last_release/` has the
    /// heuristics that did so too.
    OnlySelfCheckExcludes = 6;
    /// The zones in which a check has succeeded still count after a new target or zone name.
    ZoneRecordsLast = 6;
    /// A zone that an alert called healthy, and that then fails for `downFor`, is reported again.
    SpreadPages = 6;
    /// The status 503 counts for an extra run too, and can only slow down the next ones.
    UnavailableCounts = 6;
    /// Recurring failures are found in the latest 20 runs, however long the interval is.
    RecurrenceByRuns = 6;
    /// The ticket about a zone in which a check has never succeeded stays open while that is so.
    ZoneTicketStays = 6;
    /// An alert whose failing zone is removed has not recovered. A lower `count` prefers the zones
    /// in which the check succeeds.
    RemovedZones = 6;
    /// Probers record when they first joined, so that a private address prefers the oldest zone.
    OldestZoneFirst = 6;
    /// The check of a Kubernetes Service counts in only one cluster.
    ServiceInOneCluster = 6;
    /// A prober that keeps losing its connection gets a ticket, and its cuts cost no uptime.
    FlappingTicket = 6;
    /// When a check goes down, the other checks of its host get an extra run.
    HostRechecks = 6;
    /// A probe's written quorum, secrets and host come from typed fields, and not from texts.
    TypedSettings = 6;
    /// A chat gets one resolve for an outage, however often its alert has fired.
    OneResolve = 6;
    /// A firing alert is sent again after the late resolve of an earlier episode.
    RepeatAfterLateResolve = 6;
    /// A deleted receiver still gets the resolves of its open alerts.
    ResolvesOutliveReceiver = 6;
    /// A vote keeps a series of runs, and fewer details of good runs. No decision depends on this.
    RunSeries = 6;
    /// `verdict: up` uses the measurement of `outageAtMost`, for each zone.
    /// `gameday/judge/last_release/` has the rules that this replaces.
    OneMeasurement = 6;
    /// A game day tests whether its own extra runs cause failures, and waits for the outage of an
    /// earlier attempt to end.
    SpareTargets = 6;
    /// The probers of a silent zone are not forgotten, so their tickets stay open.
    SilentZoneStays = 6;
    /// Records get fields that no decision reads. After a rollback, the last release would hash
    /// them when it loads a record, and drop them when it saves one, so its repairs never end.
    AddedFields = 6;
    /// A wrong step of the clocks drops no uptime, and closes no period of an SLO. The history
    /// also stores the gaps in an outage.
    HistoryOutlastsSteps = 6;
    /// The hourly history is kept for over two years instead of 90 days.
    HistoryForYears = 6;
    /// A full table loses the records of its largest namespace, and namespaces share the drills
    /// and the game days.
    NamespaceShares = 6;
    /// A prober that keeps missing runs because of an overload gets a ticket.
    OverloadTicket = 6;
    /// A game day whose load crashes cannot pass.
    LoadMustLast = 6;
    /// The checks after the last fault also run after an abort, or are listed as unknown.
    ClosingChecks = 6;
    /// A schedule that is skipped three times in a row gets a ticket.
    SkippedScheduleTicket = 6;
    /// `firesWithin` is unknown if only earlier failures let the alert fire in time.
    NoHeadStart = 6;
    /// Late runs that prolong the outage of a resolved alert also move its start.
    LateRunsMoveStart = 6;
    /// A drill counts the page that replaces the ticket of the same rule.
    DrillFollowsSeverity = 6;
    /// A failure that would fire an open burn alert of its probe restarts the recovery period, also
    /// if the outage has resolved alerts of its own.
    OpenBurnsKeepOutages = 6;
}
