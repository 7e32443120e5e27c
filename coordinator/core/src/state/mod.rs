//! The replicated state, which is the same on every coordinator at the same index of the log.

pub(crate) mod archive;
pub mod audit;
pub(crate) mod current;
pub(crate) mod desired_changes;
pub(crate) mod desired_log;
pub(crate) mod durations;
pub(crate) mod episode_index;
pub mod events;
pub(crate) mod facts;
mod grant_index;
pub(crate) mod grants;
pub(crate) mod guarded;
pub(crate) mod hosts;
pub(crate) mod index;
pub mod invited;
pub(crate) mod label_index;
pub(crate) mod log_gap;
pub(crate) mod presence;
pub(crate) mod renaming;
pub mod requests;
pub(crate) mod resource_change;
pub(crate) mod route_index;
pub(crate) mod rules;
pub(crate) mod shares;
pub(crate) mod sizes;
pub(crate) mod slos;
pub(crate) mod slots;
mod window_index;

pub(crate) use probity_proto::alert_source;
use probity_proto::calendar_time::CalendarTime;
use probity_proto::v1::*;

use crate::table::{Change, Key, Record, Table, number_key, pair_key, path_key};
pub(crate) use current::CurrentCommand;
use facts::Fact;
use guarded::Guarded;
pub(crate) use rules::Rule;

/// An error in loading a stored record into a table of the state.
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
        /// The key of the record in its table.
        key: String,
        /// The error of the decoder.
        #[source]
        source: prost::DecodeError,
    },
}

/// The type of a table, or the table itself for saving and loading.
macro_rules! table {
    (type $record:ident) => { Table<$record> };
    (type $record:ident guarded) => { Guarded<$record> };
    (stored $table:expr) => { $table };
    (stored $table:expr, guarded) => { $table.stored() };
}

macro_rules! state {
    ($(
        $(#[$doc:meta])*
        $field:ident : $record:ident $(($guard:ident))? = $number:literal, key $key:expr
            $(, journal $journal:literal)?;
    )*) => {
        /// Everything the cluster knows. Changed only by [`crate::apply`].
        #[derive(Debug, Clone, Default)]
        pub struct State {
            $($(#[$doc])* pub $field: table!(type $record $($guard)?),)*
            pub(crate) index: crate::state::index::Index,
            pub(crate) desired: crate::state::desired_log::Log,
            /// Temporary data that the early steps of a command leave for its later steps, such as
            /// the checks whose votes changed. It is reset at the start of each command.
            pub(crate) current: CurrentCommand,
            /// New history segments that still have to be written to disk. The coordinator collects
            /// them after each command. This queue is local, and not part of the replicated state.
            pub(crate) sealed: Vec<SegmentData>,
            hash: u64,
            /// The pending change to `hash`. The field `hash` is the sum of the hashes of all saved
            /// records.
            ///
            /// A save to disk writes one table after another, and each table's hash difference (new
            /// minus old) is added here. After the last table, the total is added to `hash`.
            round_sum: u64,
        }

        /// One pair for each table: the table's number and its revision. A revision is a counter
        /// that grows whenever the table may have changed. See [`State::revisions`].
        pub type Revisions = [(u32, u64); [$($number),*].len()];

        $(impl Record for $record {
            const TABLE: u32 = $number;
            $(const JOURNAL_MAX: usize = $journal;)?
            fn key(&self) -> Key {
                let key: fn(&$record) -> Key = $key;
                key(self)
            }
        })*

        impl State {
            /// Begins to save the state to disk. The save covers every record if `all` is set.
            /// Otherwise it covers only the changes since the previous save began.
            ///
            /// [`State::drain`] then returns the records in batches. Each record has the value that
            /// it had when `freeze` was called. Drain all batches before calling `freeze` again.
            pub fn freeze(&mut self, all: bool) {
                $(table!(stored self.$field $(, $guard)?).freeze(all);)*
                self.round_sum = 0;
            }

            /// Returns the next batch of records to save to disk, and whether it is the last batch.
            /// Call `freeze` first. `bytes` is the approximate size of a batch. The last batch
            /// brings [`State::hash`] up to date.
            ///
            /// The records come table by table. In a full save (`freeze(true)`), each table is
            /// mostly in key order. The exception is a record that changes during the save: it may
            /// come early.
            pub fn drain(&mut self, bytes: usize) -> (Vec<Change>, bool) {
                let (mut left, mut out) = (bytes, Vec::new());
                $(match table!(stored self.$field $(, $guard)?).drain(&mut left, &mut out) {
                    Some(sum) => self.round_sum = self.round_sum.wrapping_add(sum),
                    None => return (out, false),
                })*
                self.hash = self.hash.wrapping_add(std::mem::take(&mut self.round_sum));
                (out, true)
            }

            /// Returns all unsaved changes in one batch. They count as saved afterwards, so the
            /// next call does not return them again.
            pub fn take_changes(&mut self) -> Vec<Change> {
                self.freeze(false);
                self.drain(usize::MAX).0
            }

            /// The revisions of all tables. If they equal those of an earlier call, nothing has
            /// changed in between.
            pub fn revisions(&self) -> Revisions {
                [$(($number, self.$field.revision())),*]
            }

            /// Whether the table numbered `table` has a record with this key. Returns `false` for
            /// an unknown table.
            pub fn holds(&self, table: u32, key: &str) -> bool {
                match table {
                    $($number => self.$field.holds(key),)*
                    _ => false,
                }
            }

            /// Decodes one stored record and adds it to the state.
            pub fn load(&mut self, table: u32, key: &str, value: &[u8]) -> Result<(), LoadError> {
                let hash = match table {
                    $($number => table!(stored self.$field $(, $guard)?).load(key, value),)*
                    other => return Err(LoadError::UnknownTable(other)),
                }
                .map_err(|source| LoadError::Decode { table, key: key.to_owned(), source })?;
                self.hash = self.hash.wrapping_add(hash);
                self.index_loaded(table, key);
                Ok(())
            }

            /// Returns every record of the state, encoded. The records come table by table, sorted
            /// by key. Snapshots and backups contain these records.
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
    /// A single record about the whole cluster. It holds, for example, the cluster's name, the log
    /// time, the counters for new ids, and whether faults are halted.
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
    /// The ledger of each SLO: its counts of outcomes, in time buckets.
    ledgers: LedgerRecord = 8, key |r| path_key([&r.namespace, &r.slo]);
    /// The alerts. There are four kinds:
    ///
    /// - Alerts from rules. A rule has one record for each SLO or check that it watches.
    /// - Alerts about a sick or silent prober, and about blind checks.
    /// - Alerts about a discovery that lost many targets and needs an operator's approval.
    /// - Alerts about a member that is silent, or whose state differs.
    ///
    /// A record of the last three kinds exists only while the problem lasts.
    alerts: AlertRecord = 9, key |r| path_key([&r.namespace, &r.slo, &r.rule]);
    /// Firings of alerts. Only the newest are kept, and only `alerting/alerts/` changes them.
    episodes: EpisodeRecord (guarded) = 10, key |r| Key::from(&r.id);
    /// The notifications that receivers should get. Each episode has one record per receiver.
    outbox: OutboxRecord = 11, key |r| pair_key(&r.episode, &r.receiver), journal 16_384;
    /// Runs of scenarios. Only the newest are kept.
    game_days: GameDayRecord = 12,
        key |r| r.plan.as_ref().map(|p| path_key([&p.namespace, &p.name])).unwrap_or_default();
    /// The schedules of scenarios, and their requests for an approval.
    scenarios: ScenarioRecord = 110, key |r| path_key([&r.namespace, &r.scenario]);
    /// The newest answer of each alert source that a game day watches.
    external_alerts: ExternalAlertsRecord = 111,
        key |r| path_key([&r.namespace, &r.scenario, &number_key(r.generation), &r.source]);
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
    /// The routes by which namespaces may send secrets.
    grants: GrantRecord = 43,
        key |r| path_key([&r.namespace, &r.secret, &r.server, &r.settings.join(" ")]);
    /// The probers that have joined by an invitation.
    invited: InvitedProberRecord = 42, key |r| Key::from(&r.name);
    /// The targets that were discovered for a probe.
    discoveries: DiscoveryRecord = 70, key |r| path_key([&r.namespace, &r.probe]);
    /// The outcome totals of checks whose target was removed from its probe. If the target returns,
    /// counting resumes from these totals.
    retired_checks: RetiredCheckRecord = 71, key |r| Key::from(&r.check);
    /// Probers that are gone. Only the newest are kept.
    departed: DepartedProberRecord = 73, key |r| Key::from(&r.name);
    /// The newest drill of each probe.
    drills: DrillRecord = 75, key |r| path_key([&r.namespace, &r.probe]);
    /// The copies of the drills that run.
    drill_runs: DrillRunRecord = 76, key |r| number_key(r.id);
    /// The notifications of drills that receivers should get.
    drill_notices: DrillNoticeRecord = 77,
        key |r| r.row.as_ref().map(Record::key).unwrap_or_default();
    /// When drills repeat.
    drill_schedules: DrillScheduleRecord = 78, key |r| path_key([&r.namespace, &r.probe]);
    /// Notes in which people announce a change to their systems, such as a deploy. Only the newest
    /// notes are kept.
    annotations: AnnotationRecord = 98, key |r| number_key(r.sequence);
    /// News items for the status page. Only the newest are kept.
    news: NewsRecord = 99, key |r| path_key([r.namespace.as_str(), &number_key(r.number)]);
    /// The windows of maintenances. A window stays here for some time after it has ended.
    maintenance_windows: MaintenanceWindowRecord = 95, key |r| window_index::key_of(r);
    /// After the fleet changes, the coordinators go through all checks and move some to other
    /// probers. This table holds the progress of that work, in at most one record.
    passes: PlacementPassRecord = 72, key |_| Key::default();
    /// The data that a check's alert rules need, such as counts of slow runs. A check has a record
    /// here only if its probe has alert rules.
    check_alerts: CheckAlertsRecord = 90, key |r| Key::from(&r.check);
    /// Silences that are in force.
    silences: SilenceRecord = 92, key |r| path_key([&r.namespace, &r.id]);
    /// The newest test of each receiver.
    receiver_tests: ReceiverTestRecord = 93, key |r| path_key([&r.namespace, &r.receiver]);
    /// The deleted receivers that still need resolves.
    deleted_receivers: DeletedReceiverRecord = 1000, key |r| path_key([&r.namespace, &r.receiver]);
    /// Which routes with hours are open.
    route_hours: RouteHoursRecord = 94, key |r| path_key([&r.namespace, &r.route]);
    /// The newest buckets of the history of each check.
    open_history: OpenHistoryRecord = 120, key |r| Key::from(&r.check);
    /// The settled streaks of runs that episodes and charts still need.
    past_runs: PastRunsRecord = 125, key |r| Key::from(&r.check);
    /// The former names of probes, and the deleted probes.
    identities: IdentityRecord = 1350, key |r| path_key([&r.namespace, &r.probe]);
    /// The former names of probes and SLOs in the archive.
    past_names: PastNamesRecord = 1500, key |r| path_key([&r.kind, &r.name, &r.namespace]);
    /// The files of the history, by tier and age.
    history_segments: HistorySegmentRecord = 121,
        key |r| path_key([r.tier().as_str_name(), &number_key(r.number)]);
    /// For each tier of the history, the progress of moving closed buckets into segments.
    history_sweeps: HistorySweepRecord = 122, key |r| Key::from(r.tier().as_str_name());
    /// The closed records that wait for a file of the archive.
    archive_queue: ArchivedRecord = 1300,
        key |r| path_key([r.kind().as_str_name(), &r.share, &number_key(r.serial)]);
    /// The accounts of the archive, for each kind of record in each namespace.
    archive_shelves: ArchiveShelfRecord = 1301,
        key |r| path_key([r.kind().as_str_name(), &r.share]);
    /// Maintenance windows that have ended. Only the newest are kept.
    past_maintenance: PastMaintenanceRecord = 123,
        key |r| path_key([&number_key(r.end_us.max(0) as u64), &r.namespace, &r.maintenance]);
    /// The lanes of the chart of each game day. A lane holds the outcomes of one probe, or the
    /// burn rates of one alert.
    game_day_lanes: GameDayLaneRecord = 124,
        key |r| path_key([&r.namespace, &r.subject, &r.game_day]);
    /// The checks without recent results.
    blind_checks: BlindCheckRecord = 140, key |r| Key::from(&r.check);
    /// The namespaces that have blind checks.
    blindness: BlindnessRecord = 141, key |r| Key::from(&r.namespace);
    /// What each push check waits for.
    push_checks: PushRecord = 142, key |r| Key::from(&r.check);
    /// The objectives of the SLOs that are not plain, with their references resolved.
    objectives: ObjectiveRecord = 150,
        key |r| r.slo.as_ref().map(|slo| path_key([&slo.namespace, &slo.name])).unwrap_or_default();
    /// The alerts about blind checks.
    blind_alerts: BlindAlertRecord = 240, key |r| pair_key(&r.audience, &r.wave.to_string());
    /// The objectives whose sources give no data.
    blind_slos: BlindSloRecord = 280,
        key |r| r.blind.as_ref().map(|blind| Key::from(&blind.check)).unwrap_or_default();
    /// The checks that stay in their blind alerts until an overload is over.
    overloaded_checks: OverloadedCheckRecord = 300,
        key |r| r.blind.as_ref().map(|blind| Key::from(&blind.check)).unwrap_or_default();
    /// The outages that are not over.
    outages: OutageRecord = 400, key |r| r.subject.as_ref().map(outage_key).unwrap_or_default();
}

/// The key of an outage. The outages of a probe, and those of one of its targets, share a prefix.
pub(crate) fn outage_key(subject: &OutageSubject) -> Key {
    let OutageSubject { kind, namespace, name, target, limit_us, rule } = subject;
    path_key([namespace, name, target, &format!("{kind}:{limit_us}:{rule}")])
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

    /// Returns the record that describes the cluster as a whole. It holds, for example, the
    /// cluster's name and the counters for new ids.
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

    /// Converts between log time and the dates that people and other systems use.
    pub fn calendar(&self) -> CalendarTime<'_> {
        CalendarTime(&self.meta().clock_eras)
    }

    /// Whether the cluster's command version has this rule.
    pub(crate) fn follows(&self, rule: Rule) -> bool {
        self.meta().version >= rule.version()
    }

    /// Whether the cluster has a command version. It gets one when it is initialised, and no timer
    /// runs before that.
    pub fn has_version(&self) -> bool {
        self.meta().version != 0
    }

    /// Stores a prober and updates the indexes.
    pub(crate) fn put_prober(&mut self, prober: ProberRecord) {
        match self.probers.get(&prober.name) {
            Some(old) => self.index.remove_prober(old),
            None => self.desired.admit(&prober.name),
        }
        self.index.add_prober(&prober);
        self.probers.put(prober);
    }

    /// Stores a resource and updates the indexes. Returns the resource that it replaces.
    pub fn put_resource(&mut self, resource: Resource) -> Option<Resource> {
        if let Some(old) = self.resources.get(&resource.key()) {
            self.index.remove_resource(old);
        }
        self.index.add_resource(&resource);
        self.resources.put(resource)
    }

    /// Removes a resource, also from the indexes.
    pub fn remove_resource(&mut self, key: &str) -> Option<Resource> {
        self.resources.remove(key).inspect(|old| self.index.remove_resource(old))
    }

    /// Remembers a fact, so that game days can read it after the current command has been applied.
    pub(crate) fn record_fact(&mut self, fact: Fact) {
        self.current.facts.push(fact);
    }

    fn index_loaded(&mut self, table: u32, key: &str) {
        match table {
            MetaRecord::TABLE => {
                self.desired =
                    crate::state::desired_log::Log::from_revision(self.meta().desired_revision)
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
            EpisodeRecord::TABLE => {
                self.episodes.get(key).into_iter().for_each(|e| self.index.episodes.add(e))
            }
            ObjectiveRecord::TABLE => {
                self.objectives.get(key).into_iter().for_each(|o| self.index.add_objective(o))
            }
            AuditRecord::TABLE => {
                self.audit.get(key).into_iter().for_each(|a| self.index.audit.add(a))
            }
            EventRecord::TABLE => {
                self.events.get(key).into_iter().for_each(|e| self.index.events.add_event(e))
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
            CheckRecord::TABLE => {
                self.checks.get(key).into_iter().for_each(|c| self.index.grants.add_check(c))
            }
            GrantRecord::TABLE => {
                self.grants.get(key).into_iter().for_each(|g| self.index.grants.all.put(g.clone()))
            }
            GameDayRecord::TABLE => {
                self.game_days.get(key).into_iter().for_each(|d| self.index.add_game_day(d))
            }
            _ => {}
        }
    }

    /// Returns the hash of the state as it was last saved to disk. All coordinators have the same
    /// hash at the same log index.
    pub fn hash(&self) -> u64 {
        self.hash
    }
}
