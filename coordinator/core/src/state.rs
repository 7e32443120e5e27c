//! The replicated state, which is the same on every coordinator at the same index of the log.

use std::collections::BTreeSet;

use probity_proto::v1::*;

use crate::facts::Fact;
use crate::table::{Change, Key, Record, Table, number_key, pair_key, path_key};

/// A stored row could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// A table number that this version does not know.
    #[error("row of an unknown table {0}: written by a newer version of probity")]
    UnknownTable(u32),
    /// The bytes are not a valid record of their table.
    #[error("row {key:?} of table {table} is not a valid record")]
    Decode {
        /// Table number.
        table: u32,
        /// Key of the row.
        key: String,
        /// The error of the decoder.
        #[source]
        source: prost::DecodeError,
    },
}

/// Working data that the early steps of a command pass to its later steps. It is empty between
/// commands, and never stored.
#[derive(Debug, Clone, Default)]
pub(crate) struct CurrentCommand {
    /// Number of checks that the command has placed.
    pub(crate) placed_now: usize,
    /// Whether this command continues the placement pass, which moves checks after a change of the
    /// fleet (`rebalance.rs`).
    pub(crate) pass_goes_on: bool,
    /// Checks on which a prober's vote changed.
    pub(crate) turned: BTreeSet<String>,
    /// Events of this command that running game days need to know.
    pub(crate) facts: Vec<Fact>,
    /// Selects the episodes whose holds must be evaluated again. Each entry is a prefix of episode
    /// ids.
    pub(crate) held_alerts: BTreeSet<String>,
}

impl CurrentCommand {
    /// Marks firing alerts so that their holds are evaluated again. `alerts` selects a namespace
    /// (`[namespace]`), or one alert source such as an SLO (`[namespace, source]`).
    pub(crate) fn recheck_holds(&mut self, alerts: &[&str]) {
        self.held_alerts.insert(probity_proto::key::prefix(alerts));
    }
}

macro_rules! state {
    ($($(#[$doc:meta])* $field:ident : $record:ident = $number:literal, key $key:expr;)*) => {
        /// Everything the cluster knows. Changed only by [`crate::apply`].
        #[derive(Debug, Clone, Default)]
        pub struct State {
            $($(#[$doc])* pub $field: Table<$record>,)*
            pub(crate) index: crate::index::Index,
            pub(crate) desired: crate::desired_log::Log,
            pub(crate) placed: std::collections::BTreeMap<String, crate::ranking::CachedScores>,
            /// The working area of the command that is being applied.
            pub(crate) current: CurrentCommand,
            /// New segments of the history, until the replica takes them. They are not replicated.
            pub(crate) sealed: Vec<SegmentData>,
            hash: u64,
            /// How much the tables written so far in the current round of writing change the state
            /// hash. This sum is added to `hash` when the round ends.
            round_sum: u64,
        }

        /// A revision of each table: see [`State::revisions`].
        pub type Revisions = [(u32, u64); [$($number),*].len()];

        $(impl Record for $record {
            const TABLE: u32 = $number;
            fn key(&self) -> Key {
                let key: fn(&$record) -> Key = $key;
                key(self)
            }
        })*

        impl State {
            /// Begins a round of writing the state to disk. The round covers every row if `all` is
            /// set, and otherwise the rows that changed since the last round began.
            /// [`State::drain`] then returns these rows in batches, with the values that they have
            /// now. The previous round must have been drained completely.
            pub fn freeze(&mut self, all: bool) {
                $(self.$field.freeze(all);)*
                self.round_sum = 0;
            }

            /// Returns the next batch of rows in the current round of writing, and whether it is
            /// the last batch. A batch has a size of about `bytes`. Tables come in order. A round
            /// of all rows is sorted by key, except for rows that changed after the freeze. The
            /// last batch brings [`State::hash`] up to date.
            pub fn drain(&mut self, bytes: usize) -> (Vec<Change>, bool) {
                let (mut left, mut out) = (bytes, Vec::new());
                $(match self.$field.drain(&mut left, &mut out) {
                    Some(sum) => self.round_sum = self.round_sum.wrapping_add(sum),
                    None => return (out, false),
                })*
                self.hash = self.hash.wrapping_add(std::mem::take(&mut self.round_sum));
                (out, true)
            }

            /// Returns all changes since the last round of writing, in one batch.
            pub fn take_changes(&mut self) -> Vec<Change> {
                self.freeze(false);
                self.drain(usize::MAX).0
            }

            /// The revisions of all tables. If they equal those of an earlier call, nothing has
            /// changed in between.
            pub fn revisions(&self) -> Revisions {
                [$(($number, self.$field.revision())),*]
            }

            /// Whether a row exists. An unknown table has no rows.
            pub fn holds(&self, table: u32, key: &str) -> bool {
                match table {
                    $($number => self.$field.holds(key),)*
                    _ => false,
                }
            }

            /// Loads one stored row.
            pub fn load(&mut self, table: u32, key: &str, value: &[u8]) -> Result<(), LoadError> {
                let hash = match table {
                    $($number => self.$field.load(key, value),)*
                    other => return Err(LoadError::UnknownTable(other)),
                }
                .map_err(|source| LoadError::Decode { table, key: key.to_owned(), source })?;
                self.hash = self.hash.wrapping_add(hash);
                self.index_loaded(table, key);
                Ok(())
            }

            /// All rows, encoded, in (table, key) order. Snapshots and backups contain them.
            pub fn rows(&self) -> impl Iterator<Item = (u32, Key, Vec<u8>)> + '_ {
                let rows: Box<dyn Iterator<Item = (u32, Key, Vec<u8>)> + '_> =
                    Box::new(std::iter::empty());
                $(let rows = Box::new(rows.chain(
                    self.$field.iter()
                        .map(|r| ($number, r.key(), prost::Message::encode_to_vec(r))),
                ));)*
                rows
            }
        }
    };
}

// Table numbers and the format of keys must never change.
state! {
    /// One row: identity, log time, counters, halt.
    meta: MetaRecord = 1, key |_| Key::default();
    /// The coordinators.
    members: MemberRecord = 2, key |r| number_key(r.id);
    /// The resources that operators applied.
    resources: Resource = 3, key |r| resource_key(&r.kind, &r.namespace, &r.name);
    /// The probers.
    probers: ProberRecord = 4, key |r| Key::from(&r.name);
    /// The checks: one for each target of a probe.
    checks: CheckRecord = 5, key |r| Key::from(&r.check);
    /// One prober's vote on a check, and its newest runs.
    voters: VoterRecord = 6, key |r| pair_key(&r.check, &r.prober);
    /// Which prober runs which check, from when until when.
    assignments: AssignmentRecord = 7, key |r| number_key(r.id);
    /// Integer counts behind each SLO.
    ledgers: LedgerRecord = 8, key |r| path_key([&r.namespace, &r.slo]);
    /// The alerts: one for each rule of an SLO or a check, and one for each open ticket about a
    /// prober or about held targets.
    alerts: AlertRecord = 9, key |r| path_key([&r.namespace, &r.slo, &r.rule]);
    /// Firings of alerts. Only the newest are kept.
    episodes: EpisodeRecord = 10, key |r| Key::from(&r.id);
    /// The notifications that receivers should get: one row for each episode and receiver.
    outbox: OutboxRecord = 11, key |r| pair_key(&r.episode, &r.receiver);
    /// Runs of scenarios. Only the newest are kept.
    game_days: GameDayRecord = 12,
        key |r| r.plan.as_ref().map(|p| path_key([&p.namespace, &p.name])).unwrap_or_default();
    /// Faults that are requested, active or ended.
    faults: FaultRecord = 13, key |r| Key::from(&r.id);
    /// Events. Only the newest are kept.
    events: EventRecord = 14, key |r| number_key(r.sequence);
    /// The newest audit records.
    audit: AuditRecord = 15, key |r| number_key(r.sequence);
    /// The answers to earlier requests, by request id.
    requests: RequestRecord = 16, key |r| Key::from(&r.id);
    /// Tokens that give their holders access to the cluster.
    tokens: TokenRecord = 40, key |r| Key::from(&r.id);
    /// Credentials that are rejected.
    revocations: RevocationRecord = 41, key |r| Key::from(&r.subject);
    /// The targets that were discovered for a probe.
    discoveries: DiscoveryRecord = 70, key |r| path_key([&r.namespace, &r.probe]);
    /// The run counts of targets that were removed from their probes.
    retired_checks: RetiredCheckRecord = 71, key |r| Key::from(&r.check);
    /// Probers that are gone. Only the newest are kept.
    departed: DepartedProberRecord = 73, key |r| Key::from(&r.name);
    /// Changes that people announced. Only the newest are kept.
    annotations: AnnotationRecord = 98, key |r| number_key(r.sequence);
    /// News items for the status page. Only the newest are kept.
    news: NewsRecord = 99, key |r| path_key([r.namespace.as_str(), &number_key(r.number)]);
    /// The windows of maintenances. A window stays here for some time after it has ended.
    maintenance_windows: MaintenanceWindowRecord = 95, key |r| crate::maintenance::index::key_of(r);
    /// The unfinished placement pass, which moves checks after a change of the fleet. At most one
    /// row.
    passes: PlacementPassRecord = 72, key |_| Key::default();
    /// The data behind the alerts of a check. Checks without alerts have none.
    check_alerts: CheckAlertsRecord = 90, key |r| Key::from(&r.check);
    /// Silences that are in force.
    silences: SilenceRecord = 92, key |r| path_key([&r.namespace, &r.id]);
    /// The newest test of each receiver.
    receiver_tests: ReceiverTestRecord = 93, key |r| path_key([&r.namespace, &r.receiver]);
    /// The newest buckets of the history of each check.
    open_history: OpenHistoryRecord = 120, key |r| Key::from(&r.check);
    /// The files of the history, by tier and age.
    history_segments: HistorySegmentRecord = 121,
        key |r| path_key([r.tier().as_str_name(), &number_key(r.number)]);
    /// For each tier of the history, the progress of moving closed buckets into segments.
    history_sweeps: HistorySweepRecord = 122, key |r| Key::from(r.tier().as_str_name());
    /// Maintenance windows that have ended. Only the newest are kept.
    past_maintenance: PastMaintenanceRecord = 123,
        key |r| path_key([&number_key(r.end_us.max(0) as u64), &r.namespace, &r.maintenance]);
    /// The runs and burn rates during game days.
    game_day_lanes: GameDayLaneRecord = 124,
        key |r| path_key([&r.namespace, &r.subject, &r.game_day]);
}

/// The key of a resource.
pub fn resource_key(kind: &str, namespace: &str, name: &str) -> Key {
    path_key([kind, namespace, name])
}

impl State {
    /// A state before the cluster was initialised.
    pub fn new() -> Self {
        let mut state = State::default();
        state.meta.put(MetaRecord::default());
        state
    }

    /// Identity, log time and counters.
    pub fn meta(&self) -> &MetaRecord {
        self.meta.only().expect("State::new and every stored state hold the meta row")
    }

    /// Mutable access to identity, log time and counters.
    pub fn meta_mut(&mut self) -> &mut MetaRecord {
        self.meta.only_mut().expect("State::new and every stored state hold the meta row")
    }

    /// Log time in microseconds since the Unix epoch; never goes back.
    pub fn now(&self) -> i64 {
        self.meta().time_us
    }

    fn index_loaded(&mut self, table: u32, key: &str) {
        match table {
            MetaRecord::TABLE => {
                self.desired = crate::desired_log::Log::from_revision(self.meta().desired_revision)
            }
            AssignmentRecord::TABLE => {
                self.assignments.get(key).into_iter().for_each(|a| self.index.add(a))
            }
            ProberRecord::TABLE => {
                self.probers.get(key).into_iter().for_each(|p| self.index.add_prober(p))
            }
            LedgerRecord::TABLE => {
                self.ledgers.get(key).into_iter().for_each(|l| self.index.add_ledger(l))
            }
            Resource::TABLE => {
                self.resources.get(key).into_iter().for_each(|r| self.index.add_resource(r))
            }
            AuditRecord::TABLE => {
                self.audit.get(key).into_iter().for_each(|a| self.index.audit.add(a))
            }
            RequestRecord::TABLE => {
                self.requests.get(key).into_iter().for_each(|r| self.index.add_request(r))
            }
            MaintenanceWindowRecord::TABLE => self
                .maintenance_windows
                .get(key)
                .into_iter()
                .for_each(|w| self.index.windows.add(w)),
            CheckAlertsRecord::TABLE => {
                self.check_alerts.get(key).into_iter().for_each(|c| self.index.add_check_alerts(c))
            }
            GameDayRecord::TABLE => {
                self.game_days.get(key).into_iter().for_each(|d| self.index.add_game_day(d))
            }
            _ => {}
        }
    }

    /// The state hash as of the last completed round of writing. All replicas have the same hash at
    /// the same log index.
    pub fn hash(&self) -> u64 {
        self.hash
    }
}
