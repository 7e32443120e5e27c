//! Random numbers in separate streams. Drawing one more number from a stream does not change the
//! other streams.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng};

/// One stream of random numbers.
#[derive(Debug, Clone)]
pub(crate) struct Rng(ChaCha8Rng);

impl Rng {
    /// Creates a random number generator from `seed` and `name`. With one seed, different names
    /// give independent sequences of numbers.
    pub(crate) fn new(seed: u64, name: &str) -> Rng {
        let mut key = [0u8; 32];
        key[..8].copy_from_slice(&seed.to_le_bytes());
        for (i, byte) in name.bytes().enumerate() {
            key[8 + i % 24] ^= byte.rotate_left(i as u32 / 24);
        }
        Rng(ChaCha8Rng::from_seed(key))
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A number in [0, n).
    pub(crate) fn below(&mut self, n: u64) -> u64 {
        if n == 0 { 0 } else { self.next() % n }
    }

    /// A number in [from, to].
    pub(crate) fn between(&mut self, from: u64, to: u64) -> u64 {
        from + self.below(to.saturating_sub(from) + 1)
    }

    /// True with a probability of `ppm` parts per million.
    pub(crate) fn chance(&mut self, ppm: u64) -> bool {
        self.below(1_000_000) < ppm
    }

    pub(crate) fn percent(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    pub(crate) fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len() as u64) as usize]
    }

    /// A number in [from, to]. Each order of magnitude is equally likely, so small numbers are
    /// frequent.
    pub(crate) fn skewed(&mut self, from: u64, to: u64) -> u64 {
        let span = (to / from.max(1)).max(1).ilog2() + 1;
        let low = from.max(1) << self.below(u64::from(span));
        self.between(low.min(to), (low * 2).min(to))
    }
}
