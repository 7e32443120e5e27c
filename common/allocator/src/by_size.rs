//! Takes small blocks from mimalloc, and large ones from glibc. This is Probity's only unsafe code.
//!
//! A coordinator constantly allocates and frees small blocks on several threads, which takes a
//! third of its CPU time with glibc. But mimalloc keeps pages of up to 4 MiB for each size class
//! and thread, and returns only empty ones. Buffers and log entries come in all sizes, so these
//! pages fill with freed blocks for hours. glibc merges such blocks, and can return them.

use std::alloc::{GlobalAlloc, Layout, System};
use std::time::Duration;

use mimalloc::MiMalloc;

/// The limit of mimalloc's fast path.
const SMALL_BYTES_MAX: usize = 1_024;
/// From this size on, a block has a mapping of its own. Unless it is set, glibc raises this limit
/// to the largest block that was freed.
const MAPPED_BYTES_MIN: libc::c_int = 128 << 10;
/// A heap keeps this much free memory at its end, which saves system calls under load.
const SPARE_BYTES_MAX: libc::c_int = 512 << 10;
/// glibc would make up to eight heaps for each core of the host. A burst of threads adds heaps, and
/// each keeps its spare memory after its thread has ended.
const HEAPS_PER_CORE: usize = 2;
const TRIM_EVERY: Duration = Duration::from_secs(10);

pub(crate) struct BySize;

fn is_small(bytes: usize) -> bool {
    bytes <= SMALL_BYTES_MAX
}

// SAFETY: the size of a block decides its allocator, and callers must pass the size that the block
// has. So each call reaches the block's own allocator, with the caller's guarantees.
unsafe impl GlobalAlloc for BySize {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if is_small(layout.size()) {
            unsafe { MiMalloc.alloc(layout) }
        } else {
            unsafe { System.alloc(layout) }
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if is_small(layout.size()) {
            unsafe { MiMalloc.alloc_zeroed(layout) }
        } else {
            unsafe { System.alloc_zeroed(layout) }
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        if is_small(layout.size()) {
            unsafe { MiMalloc.dealloc(block, layout) }
        } else {
            unsafe { System.dealloc(block, layout) }
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        match (is_small(layout.size()), is_small(new_size)) {
            (true, true) => unsafe { MiMalloc.realloc(block, layout, new_size) },
            (false, false) => unsafe { System.realloc(block, layout, new_size) },
            // SAFETY: the caller guarantees a valid new layout. The two blocks do not overlap, and
            // each has at least the copied size. After a failure, the old block stays valid.
            (true, false) | (false, true) => unsafe {
                let moved = self.alloc(Layout::from_size_align_unchecked(new_size, layout.align()));
                if !moved.is_null() {
                    block.copy_to_nonoverlapping(moved, layout.size().min(new_size));
                    self.dealloc(block, layout);
                }
                moved
            },
        }
    }
}

pub(crate) fn keep_returning_memory() -> std::io::Result<()> {
    // SAFETY: these calls take no pointers, and only set two limits.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, MAPPED_BYTES_MIN);
        libc::mallopt(libc::M_TRIM_THRESHOLD, SPARE_BYTES_MAX);
    }
    if std::env::var_os("MALLOC_ARENA_MAX").is_none() {
        limit_heaps();
    }
    std::thread::Builder::new().name("trim".to_owned()).spawn(|| {
        loop {
            std::thread::sleep(TRIM_EVERY);
            trim();
        }
    })?;
    Ok(())
}

fn limit_heaps() {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    if let Ok(heaps) = libc::c_int::try_from(cores * HEAPS_PER_CORE) {
        // SAFETY: the call takes no pointer, and only sets a limit.
        unsafe { libc::mallopt(libc::M_ARENA_MAX, heaps) };
    }
}

/// Returns the free pages between blocks. By itself, glibc returns only the end of a heap.
fn trim() {
    // SAFETY: the call takes no pointer, and locks each heap that it visits.
    unsafe { libc::malloc_trim(0) };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, Clone, Copy, PartialEq)]
    #[repr(align(256))]
    struct Aligned(u8);

    fn assert_resizes<T: Copy + PartialEq + std::fmt::Debug>(item: fn(u8) -> T) {
        let limit = SMALL_BYTES_MAX / size_of::<T>();
        let lengths = [1, limit - 1, limit, limit + 1, 200 * limit];
        for from in lengths {
            for to in lengths {
                let original: Vec<T> = (0..from).map(|place| item(place as u8)).collect();
                let mut resized = original.clone();

                resized.truncate(to);
                resized.shrink_to_fit();
                resized.reserve_exact(to - resized.len());

                assert_eq!(resized, original[..from.min(to)], "from {from} to {to}");
                assert!(resized.as_ptr().is_aligned(), "from {from} to {to}");
            }
        }
    }

    #[test]
    fn block_keeps_its_content_and_alignment_across_the_limit() {
        assert_resizes(|byte| byte);
        assert_resizes(Aligned);
    }

    #[test]
    fn reused_block_is_zeroed_on_request() {
        for length in [SMALL_BYTES_MAX, SMALL_BYTES_MAX + 1] {
            drop(std::hint::black_box(vec![7_u8; length]));

            assert_eq!(vec![0_u8; length].iter().max(), Some(&0), "{length} bytes");
        }
    }

    fn resident_mib() -> usize {
        let status = std::fs::read_to_string("/proc/self/status").expect("a status");
        let mut words = status.split_whitespace().skip_while(|word| *word != "VmRSS:");
        words.nth(1).expect("a size").parse::<usize>().expect("KiB") >> 10
    }

    #[test]
    fn freed_buffers_between_kept_ones_are_returned() {
        let buffers = vec![vec![7_u8; 64 << 10]; 1_024];
        let full_mib = resident_mib();

        let kept: Vec<_> = buffers.into_iter().step_by(6).collect();
        trim();

        let left_mib = resident_mib();
        assert!(left_mib + 32 < full_mib, "{} buffers: {left_mib} of {full_mib} MiB", kept.len());
    }
}
