//! Decides when a prober looks for a tunnel to the leader, and when it leaves a tunnel again.
//!
//! A **search** asks the other members for a tunnel. It runs beside the usual attempts to connect,
//! which never wait for it, so it does not delay a failover. A link that loses only large packets
//! looks like a cut one, because TCP holds back everything behind a lost packet.
//!
//! A search begins when the leader's connection has been quiet for 1.5 s. Keep-alives end that
//! connection after 3 s, and the leader declares a prober silent after 3.5 s. So the tunnel is
//! usually open in time, and a connection that recovers is kept.
//!
//! In a tunnel, the prober tests the direct link with large packets every 10 s. It returns after
//! three good tests in a row. That number doubles each time the link fails again soon afterwards.

/// A connection is quiet after this long without a byte. Heartbeats get a reply each second.
pub const QUIET_US: u64 = 1_500_000;
/// The pause between two tests of the direct link.
pub const TEST_INTERVAL_US: u64 = 10_000_000;
/// A coordinator closes a connection that has had no request for 20 s.
const UNUSED_US_MAX: u64 = 15_000_000;
/// The pause after a search. It doubles with each search, because handshakes load a thin uplink.
const SEARCH_PAUSE_US: u64 = 3_000_000;
const SEARCH_DOUBLINGS_MAX: u32 = 3;
/// After this long without a search, the pause is short again.
const SEARCHES_FORGOTTEN_US: u64 = 60_000_000;
const GOOD_TESTS_MIN: u32 = 3;
/// A link that keeps failing must then pass its tests for 16 minutes.
const TEST_DOUBLINGS_MAX: u32 = 5;
/// A direct link that has lasted this long counts as repaired.
const REPAIRED_US: u64 = 15 * 60_000_000;

/// What a prober notices on its way to the member that it takes for the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Symptom {
    /// Nothing has arrived for [`QUIET_US`].
    Quiet,
    /// The connection did not open.
    NoConnection,
    /// A direct stream has ended. A follower will name the leader.
    StreamEnded,
    /// A session in a tunnel has ended.
    TunnelEnded,
}

/// The result of a test of the direct link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkTest {
    /// Large packets have passed in both directions.
    Passed,
    /// They have not, or the member is not the leader.
    Failed,
}

/// One prober's choice between the direct link and a tunnel. All times are on its monotonic clock.
#[derive(Debug, Default)]
pub struct Routing {
    searches: usize,
    searched_at: Option<u64>,
    search_doublings: u32,
    good_tests: u32,
    test_doublings: u32,
    /// When the prober returned to the direct link. `None` once it takes a tunnel again.
    returned_at: Option<u64>,
}

impl Routing {
    /// Returns whether to begin a search. If so, it puts `members` into the order in which to ask
    /// them. They take turns, because a follower may not reach the leader either.
    pub fn begins_search<T>(&mut self, symptom: Symptom, members: &mut [T], now: u64) -> bool {
        if symptom == Symptom::StreamEnded || members.is_empty() {
            return false;
        }
        let since_us = self.searched_at.map_or(u64::MAX, |at| now.saturating_sub(at));
        if since_us < SEARCH_PAUSE_US << self.search_doublings {
            return false;
        }
        self.search_doublings = if since_us < SEARCHES_FORGOTTEN_US {
            SEARCH_DOUBLINGS_MAX.min(self.search_doublings + 1)
        } else {
            0
        };
        self.searched_at = Some(now);
        members.rotate_left(self.searches % members.len());
        self.searches += 1;
        true
    }

    /// Returns whether the next stream takes a tunnel that a search has opened at `opened_at`.
    pub fn takes_tunnel(&mut self, opened_at: u64, now: u64) -> bool {
        if now.saturating_sub(opened_at) > UNUSED_US_MAX {
            return false;
        }
        self.good_tests = 0;
        if let Some(returned_at) = self.returned_at.take() {
            self.test_doublings = if now.saturating_sub(returned_at) < REPAIRED_US {
                TEST_DOUBLINGS_MAX.min(self.test_doublings + 1)
            } else {
                0
            };
        }
        true
    }

    /// Returns whether the prober leaves its tunnel after this test of the direct link.
    pub fn leaves_tunnel(&mut self, test: LinkTest, now: u64) -> bool {
        self.good_tests = match test {
            LinkTest::Passed => self.good_tests + 1,
            LinkTest::Failed => 0,
        };
        if self.good_tests < GOOD_TESTS_MIN << self.test_doublings {
            return false;
        }
        self.returned_at = Some(now);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND_US: u64 = 1_000_000;

    /// Takes a tunnel, and counts the good tests until the prober leaves it.
    fn count_tests(routing: &mut Routing, now: u64) -> Option<u32> {
        assert!(routing.takes_tunnel(now, now));
        (1..1_000).find(|_| routing.leaves_tunnel(LinkTest::Passed, now))
    }

    #[test]
    fn searches_become_rarer_and_members_take_turns() {
        let mut routing = Routing::default();
        let mut searches = Vec::new();

        for second in (0..80).chain(200..204) {
            let mut members = ['a', 'b'];
            if routing.begins_search(Symptom::NoConnection, &mut members, second * SECOND_US) {
                searches.push(format!("{second}{}", members[0]));
            }
        }

        assert_eq!(searches.join(" "), "0a 3b 9a 21b 45a 69b 200a 203b");
    }

    #[test]
    fn leader_that_ends_its_stream_causes_no_search() {
        assert!(!Routing::default().begins_search(Symptom::StreamEnded, &mut ['a'], 0));
    }

    #[test]
    fn tunnel_that_was_not_needed_expires() {
        assert!(!Routing::default().takes_tunnel(0, 20 * SECOND_US));
    }

    #[test]
    fn link_that_fails_some_tests_is_not_used() {
        let mut routing = Routing::default();
        let tests = [LinkTest::Passed, LinkTest::Passed, LinkTest::Failed].repeat(10);

        assert!(!tests.into_iter().any(|test| routing.leaves_tunnel(test, 0)));
    }

    #[test]
    fn link_that_fails_again_is_tested_for_longer_until_it_lasts() {
        let mut routing = Routing::default();

        let tests = [0; 7].map(|now| count_tests(&mut routing, now));
        let after_repair = count_tests(&mut routing, REPAIRED_US);

        assert_eq!(tests, [3, 6, 12, 24, 48, 96, 96].map(Some));
        assert_eq!(after_repair, Some(3));
    }
}
