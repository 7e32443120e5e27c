//! Reads the files of the archive, which has the closed records that have left the state.

use probity_coordinator_node::ProposeError;
use probity_coordinator_node::history_files::HistoryFiles;
use probity_core::history::archive::Reader;
use probity_proto::v1::ArchivedRecord;
use probity_replica::SegmentFiles;

use super::incremental::StateReader;

/// The function by which a [`Reader`] fetches files.
pub(crate) fn loader(files: Option<HistoryFiles>) -> impl FnMut(u64) -> Option<Vec<u8>> {
    move |hash| files.as_ref()?.read(hash)
}

/// What a search in the archive has found.
#[derive(Debug)]
pub(crate) struct Matches<T> {
    pub(crate) found: Vec<T>,
    /// How many files this coordinator lacks. They may have additional matches.
    pub(crate) missing_files: usize,
}

/// Calls `convert` with the records of each rank that `reader` wants, on a thread that may block.
/// The filter of the reader must name subjects, so that these are few.
pub(crate) async fn search<T: Send + 'static>(
    node: &impl StateReader,
    mut reader: Reader,
    convert: impl Fn(Vec<ArchivedRecord>) -> Option<T> + Send + 'static,
) -> Result<Matches<T>, ProposeError> {
    if reader.is_empty() {
        return Ok(Matches { found: Vec::new(), missing_files: 0 });
    }
    let files = node.history_files();
    node.run_blocking(move || {
        let mut load = loader(files);
        let mut found = Vec::new();
        while let Some(rank) = reader.peek(i64::MAX, &mut load) {
            found.extend(convert(reader.take(rank, &mut load)));
        }
        Matches { found, missing_files: reader.missing_files }
    })
    .await
}

/// The end of the message about a record that was not found.
pub(crate) fn describe_missing(files: usize) -> String {
    match files {
        0 => String::new(),
        _ => format!("; it may be in one of {files} history files that this coordinator lacks"),
    }
}
