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
    // The end of the log of an older store is applied under today's rules. These four stay,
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
    /// Failures that begin together share a key, and a message can wait for further results.
    /// Releases up to 0.3.0 have sent a key for each failure at once, and each needs its resolve.
    OneKeyPerTrouble = 4;

    /// The zone is the unit of placement and of votes. `fleet/last_release/` has the rules that
    /// this replaces.
    Zones = 5;
    /// The history records uptime, which changes the content of its segments.
    Uptime = 5;
    /// The resolve for a chat also waits for outages with relapses that end within a minute.
    ResolvesTogether = 5;
    /// The cluster notices copies of machines: of a prober, and old ones of its own.
    Copies = 5;
    /// A check also runs between its slots when an answer is needed.
    ExtraRuns = 5;
    /// Impossible counts give at most a ticket, and a few good events prove no recovery.
    DoubtsAboutEvents = 5;
    /// A game day passes only if its runs exclude a breach, and each scenario keeps its last
    /// results. `gameday/last_release/` has the rules that this replaces.
    Proof = 5;
    /// A relapse that lasts gets one new key, also without an acknowledgement.
    RelapsesRing = 5;
    /// An acknowledgement covers only the outages that its person was told of.
    /// `alerting/incidents/last_release/` has the rule that this replaces.
    AcknowledgesNamed = 5;
    /// The keys of an episode at its receivers include the time at which it fired.
    KeysNameTime = 5;
    /// The sandboxes of drills get second looks and extra runs, and partial errors come by chance.
    DrillsRepeat = 5;
    /// A label of a probe can stand for a label of each target.
    TargetLabels = 5;
    /// A message that a chat has not confirmed makes no other message wait.
    ChatsConfirm = 5;
    /// The details of runs are stored in a shorter form.
    ShortDetails = 5;
    /// A resolve does not wait for a message that is dropped in the same command.
    DroppedHoldsNothing = 5;
    /// An episode is not removed before its resolve has been sent.
    TrimSparesResolves = 5;
    /// A relapse that is reported late begins with a bad run, and not where a prober fell silent.
    RelapseBeginsBad = 5;
}
