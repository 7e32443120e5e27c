//! The rules in which command versions differ. All members must decide alike (rule R3), so a
//! changed rule takes effect only when the cluster reaches its command version. The code asks
//! `State::follows` at each place where it decides differently.
//!
//! A rolling upgrade works only from the last release, so the core has two sets of rules: that
//! release's, and today's. Once a rule's command version is released, remove the `Rule`, the code
//! of the old behaviour, its `last_release` files and its recorded logs. The data of older releases
//! still opens: `migrations/` converts its records, and the last entries of its log are applied
//! under the rules that remain.
//!
//! Keep an old rule only if that replay would otherwise lose data, a page or a revocation. Write
//! that reason beside the rule, and test it in `coordinator/core/tests/older_stores.rs`. Move the
//! rule's code from `last_release` to a module whose name begins with `older_`.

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
    OneKeyPerFailure = 4;
    /// The keys of an episode at its receivers include the time at which it fired. A page of a
    /// release up to 0.4.0 must get its resolve under the key without it.
    KeysNameTime = 5;
    /// Checks have records of their zones, and are placed by zone. Rows name assignments by id, so
    /// without `fleet/older_stores.rs` their runs would be lost, or count for another check.
    Zones = 5;
    /// A game day passes only if its runs exclude a breach, which takes longer. Without
    /// `gameday/measure/older_stores/`, a finished game day would reopen, and lose its result.
    Proof = 5;
    /// A probe's written quorum and secrets come from typed fields. The commands of releases up to
    /// 0.5.0 lack them, so without `checks/older_documents.rs` a written quorum would be lost.
    TypedSettings = 6;
    /// Only a failed self-check replaces a prober. Checks keep their zones after an edit, prefer
    /// the oldest zone, and check a Service in one cluster. As with `Zones`, other assignments
    /// would cost the runs of an older log.
    Placement = 6;
    /// `verdict: up` awaits the runs after the undo. Without
    /// `gameday/result/judge/older_stores.rs`, a finished game day would reopen, and lose its
    /// result.
    OneMeasurement = 6;
    /// A prober that knows a later state makes the cluster start afresh. Today's rules can count
    /// fewer revisions in an older log, and that false alarm would cost its runs and game days.
    Copies = 7;
    /// A check runs on one prober of each node of Kubernetes, and pods that a rollout has replaced
    /// pass the records of their zone on. As with `Zones`, other assignments would cost the runs
    /// of an older log.
    Pods = 7;
    /// A fault needs traffic on only one host, and no expectation of a working service counts a
    /// prober inside the fault. Without it, a game day that 0.6.0 has finished would get another
    /// result.
    Reach = 7;

    /// The pause of one probe ends with that probe.
    PauseEndsWithProbe = 8;
    /// Facts that were only in sentences have fields of their own. Until then,
    /// `probity_proto::last_release` reads the sentences.
    TypedFacts = 8;
    /// The revocation of a name also revokes its tokens. Until then, the leader proposes a
    /// revocation for each of them.
    NameEndsTokens = 8;
    /// A discovery that skips a target joins the ticket for blind checks.
    SkippedTargets = 8;
    /// The new targets of a held discovery are probed, and only its removals wait.
    OnlyRemovalsWait = 8;
    /// A page that a receiver does not get fires an alert for the other receivers.
    LostPages = 8;
    /// An urgent alert that no route matches opens a ticket for the routed receivers.
    UnroutedPages = 8;
    /// A drill expects a probe with `reuse` to look up its target again if it uses TLS.
    TlsReconnects = 8;
    /// A game day starts and aborts by the most that an SLO can have spent of its budget. A
    /// schedule skips it if that budget is unknown.
    WorstBudget = 8;
    /// A namespace needs a grant, or an `.allow` file, for each use of a secret.
    Grants = 8;
    /// A missing label stops counting as impossible data with the first read that finds it.
    RecheckedLabels = 8;
    /// A drill can show a DNS probe other answers if the probe demands only their type.
    DrillsOfRecordType = 8;
    /// A command routes only the alerts that it has changed, and a storm is planned in rounds.
    /// Until then, each change and each delivery examines its whole namespace.
    OnlyWhatChanged = 8;
    /// A webhook gets an alert that has ended while it waited in the queue, before its resolve.
    QueuedAlertsArrive = 8;
    /// A closed outage is stored, and the records that leave a full table move to the archive.
    Archive = 8;
    /// An episode records the silences and maintenance windows that apply to it.
    MutingsRecorded = 8;
    /// A lasting recurrence gets a new key, also if it began in the first minute of the old one.
    EarlyRecurrencesPage = 8;
    /// An edit that restarts an SLO's counts, or changes its calendar, leaves them in the reports.
    CountsOutlastEdits = 8;
    /// A failure that begins after all alerts of a key have recovered gets a new key.
    LaterFailuresPage = 8;
    /// A renamed probe or SLO keeps its records, and a deleted one stays in the reports.
    Identities = 8;
    /// A failure that begins in a maintenance window is not downtime, and an earlier one stays so.
    /// An ended window records whether it paused the runs.
    PlannedFailures = 8;
    /// The uptime stores recurring errors as one outage, with their rate.
    ErrorRates = 8;
    /// A burn alert is not renewed for failures that its episode already begins with.
    SingleRenewal = 8;
    /// A prober that gains a capability of this release has all checks placed again.
    NewCapabilities = 8;
    /// The history counts the packets of pings, and a row with impossible packets is rejected.
    Packets = 8;
    /// A check keeps its network paths, and a change of a path is an event.
    Paths = 8;
}
