//! Keeps the start and the end of what a program writes. A plugin begins with its verdict, and a
//! script ends with it.

use std::collections::BTreeMap;
use std::io::{self, PipeReader, Read};
use std::os::fd::OwnedFd;

use crate::text;

/// The limit for the start, and for the end. Escaped as JSON, four such parts fit into a frame.
const PART_BYTES_MAX: usize = 32 << 10;
/// One read empties the largest pipe, but a program that never pauses cannot hold the cell.
const READ_BYTES_MAX: u64 = 1 << 20;

pub(crate) struct Output {
    pub pipe: Option<PipeReader>,
    kept: Vec<u8>,
}

impl Output {
    pub(crate) fn new(pipe: Option<impl Into<OwnedFd>>) -> io::Result<Output> {
        let pipe = PipeReader::from(pipe.ok_or(io::ErrorKind::BrokenPipe)?.into());
        rustix::io::ioctl_fionbio(&pipe, true)?;
        Ok(Output { pipe: Some(pipe), kept: Vec::new() })
    }

    pub(crate) fn read(&mut self) {
        let Some(pipe) = &mut self.pipe else { return };
        let read = pipe.take(READ_BYTES_MAX).read_to_end(&mut self.kept);
        if read.is_ok_and(|length| (length as u64) < READ_BYTES_MAX) {
            self.pipe = None;
        }
        // This seam lies in the part that `finish` cuts out.
        if self.kept.len() > 4 * PART_BYTES_MAX {
            self.kept.drain(2 * PART_BYTES_MAX..self.kept.len() - 2 * PART_BYTES_MAX);
        }
    }

    pub(crate) fn finish(mut self, secrets: &BTreeMap<String, String>) -> String {
        self.read();
        let whole = String::from_utf8_lossy(&self.kept);
        if whole.len() <= 2 * PART_BYTES_MAX {
            return whole.into_owned();
        }
        let start = text::cut(&whole, PART_BYTES_MAX, secrets);
        format!("{start}\n{}", text::keep_end(&whole, PART_BYTES_MAX, secrets))
    }
}
