//! Reads the archive in the order of a list, and opens only the files that the list reaches.
//!
//! [`Reader::refresh`] copies the waiting records and the indexes from the state. The other methods
//! work without the state, so they can read files on another thread. Positions are *ranks*, which
//! rise along the list in both directions.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};

use probity_proto::key;
use probity_proto::v1::*;
use prost::Message;
use prost::bytes::Bytes;

use crate::state::State;
use crate::state::archive::{SubjectHash, hash_subject};
use crate::table::{Key, number_key, path_key};

/// Which records a reader wants. Subjects are compared by their hashes, so the caller must check
/// each record that it gets.
#[derive(Debug, Clone)]
pub struct Filter {
    /// The kind of the records.
    pub kind: ArchiveKind,
    /// Only records that were archived in one of these. Empty: all namespaces.
    pub namespaces: Vec<String>,
    /// Only records that reach into this time.
    pub time_us: Range<i64>,
    /// Only records about one of these, such as `Probe/web`. Empty: all records.
    pub subjects: Vec<String>,
}

impl Filter {
    /// All records of a kind.
    pub fn all(kind: ArchiveKind) -> Filter {
        Filter { kind, namespaces: Vec::new(), time_us: i64::MIN..i64::MAX, subjects: Vec::new() }
    }

    /// Whether a record that lasts from `from_us` to `until_us` reaches into the filter's time.
    pub fn has_time(&self, from_us: i64, until_us: i64) -> bool {
        from_us < self.time_us.end && until_us >= self.time_us.start
    }
}

/// A pair of files that has not been read yet.
#[derive(Debug)]
struct Unread {
    ranks: RangeInclusive<i64>,
    subjects: Bytes,
    hash: u64,
    details_hash: Option<u64>,
}

impl Unread {
    fn has_incident(&self, rank: i64) -> bool {
        self.ranks.contains(&rank) && {
            let wanted = hash_subject(&format!("Incident/{}", rank.unsigned_abs()));
            hashes(&self.subjects).binary_search(&wanted).is_ok()
        }
    }
}

/// One pass through the archived records of a kind.
#[derive(Debug)]
pub struct Reader {
    filter: Filter,
    subjects: BTreeSet<SubjectHash>,
    /// Records before this rank have been taken, or are not wanted.
    first_rank: i64,
    /// What the archive had at the previous refresh.
    known: ArchiveProgress,
    /// The files that the filter selects. The last one begins first.
    wanted: Vec<Unread>,
    /// The other files, which can have additional parts of a wanted incident.
    others: Vec<Unread>,
    /// The records in memory, by rank and serial number.
    records: BTreeMap<(i64, u64), ArchivedRecord>,
    /// How many files could not be read.
    pub missing_files: usize,
}

impl Reader {
    /// Begins at `first_rank`.
    pub fn new(filter: Filter, first_rank: i64) -> Reader {
        Reader {
            subjects: filter.subjects.iter().map(|subject| hash_subject(subject)).collect(),
            filter,
            first_rank,
            known: ArchiveProgress::default(),
            wanted: Vec::new(),
            others: Vec::new(),
            records: BTreeMap::new(),
            missing_files: 0,
        }
    }

    /// The rank of an order, and also the order of a rank. Incidents and game days are listed from
    /// the latest.
    pub fn rank(kind: ArchiveKind, order: i64) -> i64 {
        match kind {
            ArchiveKind::Incident | ArchiveKind::GameDay => order.saturating_neg(),
            ArchiveKind::Audit | ArchiveKind::Note => order,
        }
    }

    /// Learns what has entered the archive since the previous call. `may_read` gets a namespace,
    /// which is empty for a record of the whole cluster.
    pub fn refresh(&mut self, state: &State, may_read: impl Fn(&str) -> bool) {
        let Some(progress) = state.meta().archive.filter(|now| *now != self.known) else { return };
        let kind = self.filter.kind;
        let has_parts = kind == ArchiveKind::Incident;
        for record in state.archive_queue.prefix(&key::prefix(&[kind.as_str_name()])) {
            if record.serial >= self.known.next_serial
                && Reader::rank(kind, record.order) >= self.first_rank
                && may_read(namespace_of(&record.share))
                && (has_parts || self.wants_record(record))
            {
                self.insert(record.clone());
            }
        }
        let files = key::prefix(&[HistoryTier::Archive.as_str_name()]);
        for file in state.history_segments.prefix(&files) {
            let Some(index) = file.archive.as_ref().filter(|i| i.kind() == kind) else { continue };
            let [a, b] = [index.first_order, index.last_order].map(|end| Reader::rank(kind, end));
            if file.number < self.known.next_number
                || a.max(b) < self.first_rank
                || !may_read(namespace_of(&index.share))
            {
                continue;
            }
            let unread = Unread {
                ranks: a.min(b)..=a.max(b),
                subjects: index.subjects.clone(),
                hash: file.hash,
                details_hash: state.history_segments.get(&details_key(file)).map(|d| d.hash),
            };
            if self.wants(&index.share, [file.from_us, file.until_us], &index.subjects) {
                self.wanted.push(unread);
            } else if has_parts {
                self.others.push(unread);
            }
        }
        self.wanted.sort_by_key(|file| Reverse(*file.ranks.start()));
        self.known = progress;
    }

    fn wants(&self, share: &str, [from_us, until_us]: [i64; 2], subjects: &[u8]) -> bool {
        let is_subject = |hash: &SubjectHash| hashes(subjects).binary_search(hash).is_ok();
        let namespaces = &self.filter.namespaces;
        (namespaces.is_empty() || namespaces.iter().any(|wanted| wanted == share))
            && self.filter.has_time(from_us, until_us)
            && (self.subjects.is_empty() || self.subjects.iter().any(is_subject))
    }

    fn wants_record(&self, record: &ArchivedRecord) -> bool {
        self.wants(&record.share, [record.from_us, record.until_us], &record.subjects)
    }

    fn insert(&mut self, record: ArchivedRecord) {
        let rank = Reader::rank(self.filter.kind, record.order);
        if rank >= self.first_rank {
            self.records.insert((rank, record.serial), record);
        }
    }

    /// Whether no wanted record is left, so that no file must be read.
    pub fn is_empty(&self) -> bool {
        self.wanted.is_empty() && !self.records.values().any(|record| self.wants_record(record))
    }

    /// Whether the archive has a part of the incident with this rank. Reads no file.
    pub fn has_incident(&self, rank: i64) -> bool {
        self.records.range((rank, 0)..=(rank, u64::MAX)).next().is_some()
            || self.wanted.iter().chain(&self.others).any(|file| file.has_incident(rank))
    }

    /// The next rank below `end` that has a wanted record. `load` fetches a file by its hash.
    pub fn peek(&mut self, end: i64, load: &mut impl FnMut(u64) -> Option<Vec<u8>>) -> Option<i64> {
        loop {
            let mut in_memory = self.records.range(..(end, 0));
            let next = in_memory.find(|(_, record)| self.wants_record(record)).map(|(k, _)| k.0);
            let reach = next.unwrap_or(end.saturating_sub(1));
            let Some(file) = self.wanted.pop_if(|file| *file.ranks.start() <= reach) else {
                return next;
            };
            self.read(&file, load);
        }
    }

    /// Returns all records of a rank, and skips those before it. An incident comes with all its
    /// parts, also those that the filter does not select.
    pub fn take(
        &mut self,
        rank: i64,
        load: &mut impl FnMut(u64) -> Option<Vec<u8>>,
    ) -> Vec<ArchivedRecord> {
        self.first_rank = rank;
        while let Some(file) = self.wanted.pop_if(|file| *file.ranks.start() <= rank) {
            if *file.ranks.end() >= rank {
                self.read(&file, load);
            }
        }
        for file in Vec::from_iter(self.others.extract_if(.., |file| file.has_incident(rank))) {
            self.read(&file, load);
        }
        self.first_rank = rank.saturating_add(1);
        let mut taken = Vec::new();
        while let Some(first) = self.records.first_entry().filter(|first| first.key().0 <= rank) {
            let (key, record) = first.remove_entry();
            if key.0 == rank {
                taken.push(record);
            }
        }
        taken
    }

    /// Like [`Reader::take`], but only the parts that the filter selects.
    pub fn take_wanted(
        &mut self,
        rank: i64,
        load: &mut impl FnMut(u64) -> Option<Vec<u8>>,
    ) -> Vec<ArchivedRecord> {
        self.others.clear();
        let mut taken = self.take(rank, load);
        taken.retain(|record| self.wants_record(record));
        taken
    }

    /// Skips the records of a rank, and those before it. Reads no file.
    pub fn skip(&mut self, rank: i64) {
        self.first_rank = rank.saturating_add(1);
        self.records = self.records.split_off(&(self.first_rank, 0));
    }

    fn read(&mut self, file: &Unread, load: &mut impl FnMut(u64) -> Option<Vec<u8>>) {
        let mut read = |hash: u64| {
            let found = load(hash).and_then(|data| ArchivedRecords::decode(Bytes::from(data)).ok());
            self.missing_files += usize::from(found.is_none());
            found.unwrap_or_default().records
        };
        let summaries = read(file.hash);
        let mut details = file.details_hash.map(read).unwrap_or_default().into_iter();
        for record in summaries {
            let detail = details.next().unwrap_or_default().detail;
            self.insert(ArchivedRecord { detail, ..record });
        }
    }
}

/// The content of a record, with its details if they are still kept.
pub fn decode<M: Message + Default>(record: &ArchivedRecord) -> Option<M> {
    let mut message = M::decode(&record.summary[..]).ok()?;
    message.merge(&record.detail[..]).ok()?;
    Some(message)
}

/// The namespace of a share. It is empty for the records of the whole cluster.
pub fn namespace_of(share: &str) -> &str {
    if share.starts_with('/') { "" } else { share }
}

/// The sorted hashes in the field `subjects` of a record or an index.
pub(super) fn hashes(subjects: &[u8]) -> &[SubjectHash] {
    subjects.as_chunks().0
}

/// The key of the file with the details of the summaries in `file`.
pub(super) fn details_key(file: &HistorySegmentRecord) -> Key {
    path_key([HistoryTier::ArchiveDetails.as_str_name(), &number_key(file.number)])
}
