//! Transfers snapshots from the leader to followers.
//!
//! The raft message contains only a manifest, which lists the snapshot's chunks. The follower
//! requests the chunks. It verifies a checksum for each chunk, and a hash for the whole state.
//!
//! A snapshot costs the leader one extra save of its state. The leader then reads the chunks
//! straight from its disk, through a read transaction that does not see later writes (MVCC). So it
//! keeps no copy in memory for a slow follower.
//!
//! No timer can tell a lost chunk from a slow one. So a follower that waits sends a marker: a
//! request for a chunk that does not exist. The answers keep their order, so a chunk is lost if the
//! answer to a later marker arrives first. Only then is it requested again.

use probity_core::State;
use probity_proto::v1::*;
use redb::ReadTransaction;

use crate::Fatal;
use crate::state_chunks::Loader;
use crate::store::tables::read_piece;

/// How many chunks a follower requests at once.
const PULLS: usize = 4;
/// The interval of the markers.
const MARKER_TICKS: u32 = 20;
/// The leader drops its snapshot if no follower has pulled from it for this many ticks. While the
/// snapshot exists, the store cannot free the pages that the snapshot's read transaction uses.
const IDLE_TICKS: u32 = 1_200;

/// A snapshot that the leader offers. Followers download it chunk by chunk.
pub(crate) struct SnapshotSource {
    pub(crate) manifest: SnapshotManifest,
    read: ReadTransaction,
    /// The database key of the snapshot's first chunk. Chunk `n` is stored under the key `first +
    /// n`.
    first: u64,
    idle: u32,
}

impl std::fmt::Debug for SnapshotSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Source").field("manifest", &self.manifest).finish_non_exhaustive()
    }
}

impl SnapshotSource {
    /// Creates a snapshot source that reads its chunks through a database transaction. `first` is
    /// the database key of chunk 0.
    pub(crate) fn new(
        read: ReadTransaction,
        first: u64,
        manifest: SnapshotManifest,
    ) -> SnapshotSource {
        SnapshotSource { manifest, read, first, idle: 0 }
    }

    /// Adds one tick to the idle time. Returns false if the snapshot should be dropped, because
    /// followers have not pulled from it for too long.
    pub(crate) fn tick(&mut self) -> bool {
        self.idle += 1;
        self.idle < IDLE_TICKS
    }

    /// Answers a request for a chunk.
    pub(crate) fn answer(
        source: Option<&mut SnapshotSource>,
        pull: &SnapshotPull,
    ) -> Result<SnapshotChunk, Fatal> {
        let gone = SnapshotChunk {
            snapshot: pull.snapshot,
            chunk: pull.chunk,
            gone: true,
            ..SnapshotChunk::default()
        };
        let Some(source) = source.filter(|s| s.manifest.id == pull.snapshot) else {
            return Ok(gone);
        };
        source.idle = 0;
        if pull.chunk as usize >= source.manifest.chunk_crc32c.len() {
            return Ok(gone);
        }
        let data = read_piece(&source.read, source.first + u64::from(pull.chunk))?;
        Ok(SnapshotChunk { data, gone: false, ..gone })
    }
}

/// A snapshot that a follower is pulling. The raft message with the offer waits here until all
/// chunks have arrived.
#[derive(Debug)]
pub(crate) struct SnapshotDownload {
    pub(crate) message: PeerMessage,
    pub(crate) manifest: SnapshotManifest,
    chunks: Vec<Option<Vec<u8>>>,
    /// For each chunk that is on its way, the number of the first marker after its request.
    asked: Vec<Option<u32>>,
    next_marker: u32,
    ticks_since_marker: u32,
}

/// The state of a download after a chunk has arrived.
pub(crate) enum Staged {
    /// More chunks are needed.
    Waiting,
    /// The snapshot is complete: its state, and its chunks.
    Whole(Box<State>, Vec<Vec<u8>>),
    /// The snapshot cannot be used. The leader will offer another one.
    Broken,
}

impl SnapshotDownload {
    pub(crate) fn new(message: PeerMessage, manifest: SnapshotManifest) -> SnapshotDownload {
        let n = manifest.chunk_crc32c.len();
        SnapshotDownload {
            message,
            manifest,
            chunks: vec![None; n],
            asked: vec![None; n],
            next_marker: n as u32,
            ticks_since_marker: 0,
        }
    }

    pub(crate) fn tick(&mut self) {
        self.ticks_since_marker += 1;
    }

    /// Returns the chunk requests to send now. Only the first few missing chunks are requested.
    pub(crate) fn pulls(&mut self) -> Vec<SnapshotPull> {
        let mut pulls = Vec::new();
        let missing: Vec<usize> =
            (0..self.chunks.len()).filter(|i| self.chunks[*i].is_none()).take(PULLS).collect();
        for i in missing {
            if self.asked[i].is_none() {
                self.asked[i] = Some(self.next_marker);
                pulls.push(SnapshotPull { snapshot: self.manifest.id, chunk: i as u32 });
            }
        }
        if self.ticks_since_marker >= MARKER_TICKS {
            pulls.push(SnapshotPull { snapshot: self.manifest.id, chunk: self.next_marker });
            self.next_marker += 1;
            self.ticks_since_marker = 0;
        }
        pulls
    }

    /// Stores a chunk. A damaged chunk is requested again.
    pub(crate) fn take(&mut self, chunk: SnapshotChunk) -> Staged {
        if chunk.snapshot != self.manifest.id {
            return Staged::Waiting;
        }
        let i = chunk.chunk as usize;
        let Some(expected) = self.manifest.chunk_crc32c.get(i) else {
            for asked in &mut self.asked {
                asked.take_if(|marker| *marker <= chunk.chunk);
            }
            return Staged::Waiting;
        };
        if chunk.gone {
            return Staged::Broken;
        }
        if crc32c::crc32c(&chunk.data) != *expected {
            self.asked[i] = None;
            return Staged::Waiting;
        }
        self.chunks[i] = Some(chunk.data);
        if self.chunks.iter().any(Option::is_none) {
            return Staged::Waiting;
        }
        let chunks: Vec<Vec<u8>> = std::mem::take(&mut self.chunks).into_iter().flatten().collect();
        let mut loader = Loader::default();
        let loaded = chunks.iter().rev().try_for_each(|chunk| loader.piece(chunk));
        let hash = self.manifest.state_hash;
        match loaded.is_ok() && loader.is_state() && loader.hash() == hash {
            true => Staged::Whole(Box::new(loader.state()), chunks),
            false => Staged::Broken,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pulls_of_a_second(download: &mut SnapshotDownload) -> Vec<u32> {
        (0..MARKER_TICKS).for_each(|_| download.tick());
        download.pulls().iter().map(|pull| pull.chunk).collect()
    }

    #[test]
    fn chunk_is_requested_again_only_if_a_later_marker_overtakes_it() {
        let manifest = SnapshotManifest { chunk_crc32c: vec![0; 2], ..Default::default() };
        let mut download = SnapshotDownload::new(PeerMessage::default(), manifest);
        let marker = |chunk| SnapshotChunk { chunk, gone: true, ..Default::default() };

        assert_eq!(pulls_of_a_second(&mut download), [0, 1, 2]);
        assert_eq!(pulls_of_a_second(&mut download), [3], "the chunks may be slow");
        download.take(SnapshotChunk::default());
        download.take(marker(2));
        assert_eq!(pulls_of_a_second(&mut download), [1, 4], "chunk 1 was lost");
        download.take(marker(3));
        assert_eq!(pulls_of_a_second(&mut download), [5], "that marker is older than the request");
    }
}
