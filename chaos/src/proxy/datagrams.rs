//! Computes how toxics delay, drop or duplicate the datagrams of one client, without I/O.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::dice::{Dice, vary};
use super::toxic::{Effect, Stream, Toxic};

/// The toxics that disturb one direction of a UDP client's traffic. Each toxic has its own random
/// number generator.
#[derive(Debug, Default)]
pub(super) struct DatagramToxics(Vec<(Effect, ChaCha8Rng)>);

impl DatagramToxics {
    /// Selects the toxics for one UDP client's traffic in the direction `stream`. Each toxic
    /// applies only with a certain probability, and `dice` makes this random choice for the client.
    pub(super) fn new(toxics: &[Toxic], stream: Stream, dice: Dice) -> DatagramToxics {
        let own = toxics.iter().filter(|toxic| toxic.stream == stream);
        DatagramToxics(own.filter_map(|t| Some((t.effect, dice.roll(t)?))).collect())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Decides how many copies of the next datagram are sent, and returns the delay of each. An
    /// empty list means that the datagram is lost.
    pub(super) fn delays_us(&mut self) -> Vec<u64> {
        let mut copies = vec![0];
        for (effect, rng) in &mut self.0 {
            match *effect {
                Effect::Latency { delay_us, jitter_us } => {
                    for copy in &mut copies {
                        *copy = u64::saturating_add(*copy, vary(rng, delay_us, jitter_us));
                    }
                }
                Effect::Loss { ppm } => copies.retain(|_| !happens(rng, ppm)),
                Effect::Duplicate { ppm } => {
                    if happens(rng, ppm) {
                        copies.extend_from_within(..);
                    }
                }
                // `Noop` does nothing. The others need a byte stream, so a UDP proxy refuses them.
                Effect::Noop
                | Effect::Bandwidth { .. }
                | Effect::SlowClose { .. }
                | Effect::Timeout { .. }
                | Effect::Reset { .. }
                | Effect::Slicer { .. }
                | Effect::LimitData { .. } => {}
            }
        }
        copies.truncate(COPIES_MAX);
        copies
    }
}

/// The most copies of one datagram that the proxy sends. Without a limit, every additional
/// `Duplicate` toxic could double the number of copies.
const COPIES_MAX: usize = 16;

fn happens(rng: &mut ChaCha8Rng, ppm: u32) -> bool {
    rng.random_range(0..1_000_000) < ppm
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The delays of 10,000 datagrams.
    fn delays(effects: &[Effect]) -> Vec<Vec<u64>> {
        let toxics = (0..).zip(effects).map(|(id, e)| Toxic::always(id, Stream::Upstream, *e));
        let toxics: Vec<Toxic> = toxics.collect();
        let dice = Dice { seed: 1, connection: 0 };
        let mut toxics = DatagramToxics::new(&toxics, Stream::Upstream, dice);
        (0..10_000).map(|_| toxics.delays_us()).collect()
    }

    #[test]
    fn loss_and_duplicates_have_the_asked_probability() {
        // Within 4 standard deviations.
        for (ppm, least, most) in [(0, 0, 0), (100_000, 880, 1_120), (1_000_000, 10_000, 10_000)] {
            let lost = delays(&[Effect::Loss { ppm }]).iter().filter(|d| d.is_empty()).count();
            assert!((least..=most).contains(&lost), "{lost} of 10000 lost at {ppm} ppm");
            let twice =
                delays(&[Effect::Duplicate { ppm }]).iter().filter(|d| d.len() == 2).count();
            assert!((least..=most).contains(&twice), "{twice} of 10000 doubled at {ppm} ppm");
        }
    }

    #[test]
    fn copies_are_delayed_separately() {
        let jitter = Effect::Latency { delay_us: 100, jitter_us: 50 };
        let all = delays(&[Effect::Duplicate { ppm: 1_000_000 }, jitter]);
        assert!(all.iter().flatten().all(|delay_us| (50..=150).contains(delay_us)));
        assert!(all.iter().any(|copies| copies[0] != copies[1]));
        assert_eq!(delays(&[Effect::Duplicate { ppm: 1_000_000 }; 8])[0].len(), COPIES_MAX);
    }
}
