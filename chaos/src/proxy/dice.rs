//! Reproducible random numbers. Each toxic of each connection has its own generator, which is
//! derived from the proxy's seed.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::toxic::Toxic;

/// The source of the random numbers of one connection.
#[derive(Debug, Clone, Copy)]
pub(super) struct Dice {
    pub(super) seed: u64,
    /// The number of this connection. Each proxy numbers its connections, starting at 0.
    pub(super) connection: u64,
}

impl Dice {
    /// Decides at random whether a toxic applies to this connection. The toxic's `toxicity` is the
    /// probability. If the toxic applies, returns the generator for its other random decisions.
    pub(super) fn roll(self, toxic: &Toxic) -> Option<ChaCha8Rng> {
        let mut key = [0; 32];
        let parts = [self.seed, self.connection, toxic.id, toxic.stream as u64];
        for (place, part) in key.as_chunks_mut().0.iter_mut().zip(parts) {
            *place = part.to_le_bytes();
        }
        let mut rng = ChaCha8Rng::from_seed(key);
        (rng.random::<f64>() < toxic.toxicity).then_some(rng)
    }
}

/// Returns a random number between `value - by` and `value + by`.
pub(super) fn vary(rng: &mut ChaCha8Rng, value: u64, by: u64) -> u64 {
    if by == 0 {
        return value;
    }
    rng.random_range(value.saturating_sub(by)..=value.saturating_add(by))
}
