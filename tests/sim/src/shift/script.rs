//! What fails during a shift on call, and when. Times are seconds since the start.

use crate::rng::Rng;

/// No failure begins after this time.
const BUSY_S: u64 = 1_800;
/// The length of a shift, which ends with a recovery period.
pub(super) const SHIFT_S: u64 = BUSY_S + 2_100;
/// The `groupWait` of a route with `groupBy`.
const GROUP_WAIT_S: u64 = 5;

/// A probe, and the key of its target.
pub(super) type Thing = (&'static str, &'static str);

const THINGS: [Thing; 8] = [
    ("db", ""),
    ("web", ""),
    ("cart", ""),
    ("search", ""),
    ("pages", "t0"),
    ("pages", "t1"),
    ("pages", "t2"),
    ("pages", "t3"),
];

/// The probe that stands for all that can share an outage with `probe`.
pub(super) fn family(probe: &str) -> &str {
    if ["web", "cart"].contains(&probe) { "db" } else { probe }
}

/// A time in which one target fails.
#[derive(Debug, Clone, Copy)]
pub(super) struct Failure {
    pub(super) thing: Thing,
    pub(super) from_s: u64,
    pub(super) until_s: u64,
    /// One of this many runs fails. Above 1, only an SLO notices.
    pub(super) one_in: u64,
}

/// The plan of a shift.
#[derive(Debug, Clone)]
pub(super) struct Script {
    /// Sorted by their starts. The failures of one target neither overlap nor touch.
    pub(super) failures: Vec<Failure>,
    /// Whether the list `pages` has an alert for each target, and whether it has an SLO.
    pub(super) list_has_down_for: bool,
    pub(super) list_has_slo: bool,
    /// Whether the route has `groupBy`.
    pub(super) is_grouped: bool,
    /// How likely people act in one second, in thousandths.
    pub(super) eagerness: u64,
}

impl Script {
    pub(super) fn new(seed: u64) -> Script {
        let rng = &mut Rng::new(seed, "shift");
        let mut script = Script {
            failures: Vec::new(),
            list_has_down_for: !seed.is_multiple_of(3),
            list_has_slo: seed % 3 != 1,
            is_grouped: rng.percent(50),
            eagerness: *rng.pick(&[0, 10, 40]),
        };
        for _ in 0..rng.between(3, 10) {
            let thing = *rng.pick(&THINGS);
            let mut from_s = rng.between(60, BUSY_S);
            while from_s <= BUSY_S {
                let until_s = from_s + rng.between(45, 450);
                let has_slo = ["web", "search"].contains(&thing.0)
                    || thing.0 == "pages" && script.list_has_slo;
                let one_in = if has_slo && rng.percent(25) { 2 } else { 1 };
                script.add(Failure { thing, from_s, until_s, one_in });
                from_s = until_s + *rng.pick(&[40, 80, 400, BUSY_S, BUSY_S]);
            }
        }
        script.failures.sort_by_key(|failure| failure.from_s);
        script
    }

    /// Adds a failure with those that it causes, as far as their targets are free.
    fn add(&mut self, new: Failure) {
        let is_near = |old: &Failure| {
            old.thing == new.thing && old.from_s < new.until_s + 40 && new.from_s < old.until_s + 40
        };
        if self.failures.iter().any(is_near) {
            return;
        }
        self.failures.push(new);
        if new.thing.0 == "db" {
            self.add(Failure { thing: ("web", ""), ..new });
            self.add(Failure { thing: ("cart", ""), ..new });
        }
    }

    /// How long the route holds a first message back.
    pub(super) fn group_wait_s(&self) -> u64 {
        if self.is_grouped { GROUP_WAIT_S } else { 0 }
    }

    /// Whether the run with the number `n` fails.
    pub(super) fn fails(&self, thing: (&str, &str), second: u64, n: u64) -> bool {
        self.failures.iter().any(|failure| {
            failure.thing == thing
                && (failure.from_s..failure.until_s).contains(&second)
                && n.is_multiple_of(failure.one_in)
        })
    }
}
