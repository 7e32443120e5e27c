//! The exception by which 0.4.0 tells a broken zone from a sick prober, and what a drill makes of
//! it.

use probity_proto::v1::*;

use crate::checks::assign;
use crate::fleet::comparison::{Compared, OTHERS_MIN};
use crate::state::State;

/// Whether a prober would count as sick if all checks failed on the probers that `is_cut` selects.
pub(crate) fn would_be_sick(state: &State, prober: &str, is_cut: impl Fn(&str) -> bool) -> bool {
    /// This many checks of a prober stand for all, so that a drill begins quickly.
    const CHECKS_MAX: usize = 200;
    let compare = |name: &str| {
        let mut found = Compared::default();
        for a in assign::of_prober(state, name).filter(|a| a.until_us == 0).take(CHECKS_MAX) {
            let others = || {
                assign::of_check(state, &a.check).filter(|o| o.until_us == 0 && o.prober != name)
            };
            if others().count() >= OTHERS_MIN {
                let up = others().filter(|other| !is_cut(&other.prober)).count();
                found.comparable += 1;
                found.down_alone += usize::from(is_cut(name) && 2 * up > others().count());
            }
        }
        found
    };
    compare(prober).most_fail_alone()
        && state.probers.get(prober).is_some_and(|p| !whole_zone_fails(state, p, compare))
}

/// Whether the problem of `prober` affects its whole zone. This is the case if every other prober
/// in the zone finds most of its own checks down, although those checks are up elsewhere.
///
/// A prober is left out if it:
///
/// - is offline
/// - fails its own network test
/// - shares too few votes with other probers for a comparison
///
/// Returns false if no other prober remains, or if `prober` has no zone.
pub(in crate::fleet) fn whole_zone_fails(
    state: &State,
    prober: &ProberRecord,
    compare: impl Fn(&str) -> Compared,
) -> bool {
    let zone = prober.labels.get("zone");
    let others = state.probers.iter().filter(|p| {
        p.alive && !p.self_sick && p.name != prober.name && p.labels.get("zone") == zone
    });
    let mut compared = others.map(|p| compare(&p.name)).filter(|c| c.comparable > 0).peekable();
    zone.is_some() && compared.peek().is_some() && compared.all(|c| c.most_fail_alone())
}
