//! Checks the error budget of an SLO while its probers come and go.

use probity_core::slo::budget_spent_ppm;
use probity_proto::v1::*;

use crate::common::*;

fn spent_percent(world: &World) -> f64 {
    budget_spent_ppm(&world.state, "default", "web").expect("an SLO") as f64 / 10_000.0
}

#[test]
fn lost_prober_does_not_change_the_spent_budget() {
    let mut world = World::new();
    world.join("p0", "a");
    world.join("p1", "b");
    world.put(vec![probe("web", 10 * S), slo("web", "web", 0)]);
    world.pass(600 * S);
    for prober in ["p0", "p1"] {
        world.report("default/web", prober, Reason::Good);
    }
    world.pass(50 * S);
    world.report("default/web", "p0", Reason::ConnectRefused);
    let before = spent_percent(&world);
    // Two probers have 17,280 slots in the window of a day. A hundredth of them may be bad.
    assert!((2.5..3.5).contains(&before), "5 bad runs of 172: {before} %");

    world.leave(&["p1"]);
    for _ in 0..12 {
        world.pass(10 * S);
        world.report("default/web", "p0", Reason::Good);
        let lost = spent_percent(&world);
        assert!((lost - before).abs() < before / 10.0, "{before} % became {lost} %");
    }
    assert_eq!(world.runners("default/web"), ["p0"]);
    world.join("p1", "b");
    world.pass(60 * S);
    let back = spent_percent(&world);
    assert!((back - before).abs() < before / 10.0, "{before} % became {back} %");
}
