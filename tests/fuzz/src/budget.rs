//! Limits the processor time and the memory that a fuzz entry may use for one input. Only the time
//! of the entry's own thread counts.
//!
//! Both limits grow linearly with the size of the input. So a long input reveals a parser that
//! takes quadratic time or copies a text many times. The margins are wide, because tests run
//! without optimisation on busy machines.

use std::collections::BTreeSet;
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};

use crate::Entry;

/// All time limits are multiplied by this factor. It is larger under cargo-fuzz, whose
/// instrumentation and sanitizer slow the code down.
#[allow(unexpected_cfgs, reason = "cargo-fuzz sets it")]
const TIME_FACTOR: u32 = if cfg!(fuzzing) { 10 } else { 1 };
/// How many times an input is tried. It exceeds its time budget only if every try is too slow.
const TRIES: usize = 3;

/// The processor time and the memory that a fuzzed parser may use for one input. Both limits grow
/// with the input's length.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    /// The base time limit. Every input gets this much processor time, however short it is.
    pub time: Duration,
    /// How much the time limit grows with each KiB of input.
    pub time_per_kib: Duration,
    /// The base memory limit, in bytes. Every input gets this much memory, however short it is.
    pub memory: usize,
    /// How many bytes the memory limit grows with each byte of input.
    pub memory_per_byte: usize,
}

impl Budget {
    /// The default limits on time and memory. They suit a parser whose result is about as large as
    /// its input.
    pub const LINEAR: Budget = Budget {
        time: Duration::from_millis(250),
        time_per_kib: Duration::from_millis(10),
        memory: 4 << 20,
        memory_per_byte: 400,
    };
    /// Higher limits on time and memory, for parsers that compile regular expressions. Compiling is
    /// slow.
    pub const PATTERNS: Budget =
        Budget { time: Duration::from_secs(5), memory: 32 << 20, ..Budget::LINEAR };
    /// A higher limit on memory, for decoders whose input chooses a window of up to 16 MiB.
    pub const WINDOW: Budget = Budget { memory: 32 << 20, ..Budget::LINEAR };
    /// Generous limits on time and memory, for parsers that can expand a tiny input into a large
    /// result. Examples are formats with aliases, references or compression. These parsers limit
    /// the expansion to a fixed size.
    pub const EXPANDS: Budget =
        Budget { time: Duration::from_secs(10), memory: 192 << 20, ..Budget::LINEAR };

    fn time_for(&self, bytes: usize) -> Duration {
        (self.time + self.time_per_kib * (bytes >> 10) as u32) * TIME_FACTOR
    }

    fn memory_for(&self, bytes: usize) -> usize {
        self.memory + self.memory_per_byte * bytes
    }
}

/// The processor time and the memory that one function call used.
#[derive(Debug, Clone, Copy)]
pub struct Used {
    /// The processor time of the thread.
    pub time: Duration,
    /// The largest amount of memory that the thread held at one time, in bytes.
    pub memory: usize,
}

/// Runs a function, and measures what this thread uses for it.
pub fn measure(run: impl FnOnce()) -> Used {
    let began = thread_time();
    let memory = allocation_counter::measure(run).bytes_max as usize;
    Used { time: thread_time().saturating_sub(began), memory }
}

impl Entry {
    /// Runs an input. Panics if it uses more than the entry's budget.
    pub fn check(&self, input: &[u8]) {
        self.warm_up();
        let input = &input[..input.len().min(self.bytes_max)];
        let (time_max, memory_max) =
            (self.budget.time_for(input.len()), self.budget.memory_for(input.len()));
        let mut used = self.measure(input);
        for _ in 1..TRIES {
            if used.time <= time_max {
                break;
            }
            used = self.measure(input);
        }
        assert!(
            used.time <= time_max && used.memory <= memory_max,
            "{}: an input of {} bytes takes {:?} and {} KiB, its budget is {time_max:?} and {} KiB",
            self.name,
            input.len(),
            used.time,
            used.memory >> 10,
            memory_max >> 10
        );
    }

    /// Runs an input, and measures what it uses.
    pub fn measure(&self, input: &[u8]) -> Used {
        measure(|| (self.run)(input))
    }

    /// Runs the parser on its sample inputs, once per thread. Some fuzz functions build test data
    /// on their first call, and reuse it later. After this warm-up, that setup does not count
    /// against an input's limits on time and memory.
    fn warm_up(&self) {
        thread_local! {
            static WARM: std::cell::RefCell<BTreeSet<&'static str>> = const {
                std::cell::RefCell::new(BTreeSet::new())
            };
        }
        if WARM.with_borrow_mut(|warm| warm.insert(self.name)) {
            (self.seeds)().iter().for_each(|seed| (self.run)(seed));
        }
    }
}

fn thread_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).expect("Linux has it").into()
}
