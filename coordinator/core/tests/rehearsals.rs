//! Checks `notifications` and `budget: exclude` of a scenario, and above all that real failures
//! stay real.

use probity_core::slo;
use probity_proto::v1::command::Op;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::common::*;
use crate::on_call::*;

const MODES: [NotificationMode; 3] =
    [NotificationMode::Mark, NotificationMode::Divert, NotificationMode::Suppress];
const NOTHING: [&str; 0] = [];

pub(crate) fn expectation(expect: Expect) -> Expectation {
    Expectation { expect: Some(expect), ..Expectation::default() }
}

fn verdict(probe: &str, verdict: Verdict, recovers_within: i64) -> Expectation {
    expectation(Expect::Verdict(VerdictExpectation {
        errors_max_ppm: None,
        probe: probe.to_owned(),
        verdict: verdict.into(),
        within_us: 0,
        recovers_within_us: (recovers_within * S) as u64,
        ..Default::default()
    }))
}

/// A game day of 30 s that expects `web` to go down, and `cart` to stay up.
pub(crate) fn plan() -> GameDayPlan {
    let spec = Some(FaultSpec { kind: "proxy.reset".to_owned(), ..FaultSpec::default() });
    let faults = vec![PlannedFault { fault_id: "f".to_owned(), prober: "p0".to_owned(), spec }];
    let name = "cut".to_owned();
    GameDayPlan {
        namespace: "default".to_owned(),
        scenario: "outage".to_owned(),
        scenario_generation: 1,
        max_duration_us: 600 * S as u64,
        steps: vec![PlannedStep { name, hold_us: 30 * S as u64, faults, ..Default::default() }],
        expect: vec![verdict("web", Verdict::Down, 0), verdict("cart", Verdict::Up, 0)],
        ..GameDayPlan::default()
    }
}

fn with(mode: NotificationMode) -> GameDayPlan {
    let notifications = ScenarioNotifications { mode: mode.into(), receiver: "chat".to_owned() };
    GameDayPlan { notifications: Some(notifications), ..plan() }
}

pub(crate) fn shop(route: RouteSpec, more: Vec<Resource>) -> OnCall {
    let probes = vec![watched("web", "shop", 3, &[]), watched("cart", "shop", 3, &["web"])];
    OnCall::new(route, [probes, more].concat())
}

pub(crate) fn report_fault(shop: &mut OnCall, state: FaultState) {
    let fault = shop.world.state.faults.iter().find(|f| f.ended_at_us == 0).expect("a fault");
    let (fault_id, at_us) = (fault.id.clone(), shop.world.time_us);
    let report = Some(FaultReport { fault_id, state: state.into(), at_us, ..Default::default() });
    let reports = vec![ProberFaultReport { prober: "p0".to_owned(), report }];
    shop.world.apply(Op::FaultReports(FaultReports { reports }));
}

pub(crate) fn inject(shop: &mut OnCall, plan: GameDayPlan) {
    shop.world.apply(Op::StartGameDay(StartGameDay { plan: Some(plan), ..Default::default() }));
    report_fault(shop, FaultState::Active);
    report_fault(shop, FaultState::Seen);
}

/// Runs the fault of a game day, and returns the messages. `web` stays broken.
fn disturb(shop: &mut OnCall, plan: GameDayPlan) -> Vec<String> {
    inject(shop, plan);
    shop.break_(&["web"]);
    let messages = shop.run(30);
    report_fault(shop, FaultState::Undone);
    messages
}

/// The title of each episode, oldest first.
fn titles(shop: &OnCall) -> Vec<String> {
    let mut episodes: Vec<_> = shop.world.state.episodes.iter().collect();
    episodes.sort_by_key(|episode| episode.number);
    episodes.iter().map(|episode| shop.world.texts(episode)["summary"].clone()).collect()
}

fn marks(shop: &OnCall) -> Vec<bool> {
    titles(shop).iter().map(|title| title.starts_with("[game day] ")).collect()
}

#[test]
fn mode_decides_who_hears_of_the_expected_outage() {
    let paged = vec!["pager firing web", "second escalated web"];
    for (plan, is_marked, firing) in [
        (plan(), false, paged.clone()),
        (with(NotificationMode::Mark), true, paged),
        (with(NotificationMode::Divert), true, vec!["chat firing web"]),
        (with(NotificationMode::Suppress), true, vec![]),
    ] {
        let step = Escalation { after_us: 10 * S as u64, receivers: names(&["second"]) };
        let mut shop = shop(RouteSpec { escalate: vec![step], ..to(&["pager"]) }, vec![]);

        assert_eq!(disturb(&mut shop, plan), firing);
        shop.break_(&[]);

        let resolve = |m: &&str| m.replace("firing", "resolved").replace("escalated", "resolved");
        assert_eq!(shop.run(35), firing.iter().map(resolve).collect::<Vec<_>>());
        assert_eq!(marks(&shop), [is_marked]);
    }
}

#[test]
fn real_page_shares_neither_mark_nor_group_nor_incident() {
    for mode in MODES {
        let route = RouteSpec { group_by: names(&["team"]), ..to(&["pager"]) };
        let mut shop = shop(route, vec![]);
        inject(&mut shop, with(mode));
        shop.break_(&["web"]);
        shop.run(10);

        shop.break_(&["web", "cart"]);

        assert_eq!(shop.run(10), ["pager firing cart"], "{mode:?}");
        assert_eq!(marks(&shop), [true, false], "{mode:?}");
        assert_eq!(shop.incidents(), ["web", "cart"], "{mode:?}");
        let row = shop.world.state.outbox.iter().find(|row| row.episode.contains("cart"));
        assert_eq!(row.map(|row| row.group), Some(2), "{mode:?}");
    }
}

#[test]
fn outage_that_began_before_the_fault_is_real() {
    let mut shop = OnCall::new(to(&["pager"]), vec![watched("web", "shop", 20, &[])]);
    shop.break_(&["web"]);
    shop.run(5);
    let expect = vec![verdict("web", Verdict::Down, 0)];

    let plan = GameDayPlan { expect, ..with(NotificationMode::Suppress) };

    assert_eq!(disturb(&mut shop, plan), ["pager firing web"]);
}

#[test]
fn alert_of_a_guard_is_real() {
    let mut shop = shop(to(&["pager"]), vec![]);
    let abort_if = vec![Condition { alert: "web/down".to_owned(), ..Condition::default() }];

    let plan = GameDayPlan { abort_if, ..with(NotificationMode::Suppress) };

    assert_eq!(disturb(&mut shop, plan), ["pager firing web"]);
}

#[test]
fn alert_without_a_route_is_not_diverted() {
    let route = RouteSpec { r#match: labels(&[("team", "other")]), ..to(&["pager"]) };
    assert_eq!(disturb(&mut shop(route, vec![]), with(NotificationMode::Divert)), NOTHING);
}

#[test]
fn outage_that_outlasts_the_fault_pages_anew_despite_an_acknowledgement() {
    for mode in MODES {
        let mut shop = shop(to(&["pager"]), vec![]);
        disturb(&mut shop, with(mode));
        shop.acknowledge("default", 1, false);

        let messages = shop.run(3);

        assert!(messages.contains(&"pager firing web".to_owned()), "{mode:?}: {messages:?}");
        assert_eq!(marks(&shop), [true, false]);
        assert!(titles(&shop)[0].ends_with("a new alert replaces this one"), "{:?}", titles(&shop));
        assert_eq!(shop.incidents(), ["web resolved", "web"]);
        shop.break_(&[]);
        assert_eq!(shop.run(35), ["pager resolved web"]);
    }
}

#[test]
fn service_gets_the_time_to_recover_that_the_scenario_allows() {
    let mut shop = shop(to(&["pager"]), vec![]);
    let expect = vec![verdict("web", Verdict::Down, 20)];
    disturb(&mut shop, GameDayPlan { expect, ..with(NotificationMode::Suppress) });

    assert_eq!(shop.run(18), NOTHING);
    assert_eq!(shop.run(5), ["pager firing web"]);
}

#[test]
fn alert_is_real_if_no_prober_sees_the_recovery() {
    let mut shop = shop(to(&["pager"]), vec![]);
    disturb(&mut shop, with(NotificationMode::Suppress));

    shop.world.leave(&["p0"]);
    shop.world.pass(300 * S);

    let mut rows = shop.world.state.outbox.prefix("default/probe:web/");
    assert!(rows.any(|row| row.offered && !row.resolved), "{:?}", titles(&shop));
}

#[test]
fn burn_alert_that_fades_pages_only_if_the_service_fails_again() {
    let mut shop = shop(to(&["pager"]), burning("web", "page"));
    for _ in 0..2 {
        assert_eq!(disturb(&mut shop, with(NotificationMode::Suppress)), NOTHING);
        shop.break_(&[]);
        assert_eq!(shop.run(20), NOTHING);
    }

    shop.break_(&["web"]);

    assert_eq!(shop.run(10), ["pager firing shop"]);
}

/// The bad runs of an SLO, and how many of them are excluded.
fn bad_runs(shop: &OnCall, name: &str) -> (u64, u64) {
    let state = &shop.world.state;
    let all = slo::window_counts(state, "default", name).expect("an SLO");
    (all.bad, slo::excluded_counts(state, "default", name).expect("an SLO").bad)
}

#[test]
fn only_the_expected_failures_are_excluded_from_the_budget() {
    for (exclude_budget, excluded) in [(true, 30), (false, 0)] {
        let slos = [burning("web", "page"), vec![slo("carts", "cart", 0)]].concat();
        let mut shop = shop(to(&["hook"]), slos);
        inject(&mut shop, GameDayPlan { exclude_budget, ..plan() });
        shop.break_(&["web", "cart"]);

        let messages = shop.run(30);
        report_fault(&mut shop, FaultState::Undone);
        shop.run(10);

        assert!(messages.contains(&"hook firing shop".to_owned()), "{messages:?}");
        assert_eq!(bad_runs(&shop, "shop"), (40, excluded));
        assert_eq!(bad_runs(&shop, "carts"), (40, 0));
    }
}

#[test]
fn guard_counts_the_excluded_runs() {
    let mut shop = shop(to(&["pager"]), burning("web", "page"));
    let (slo, budget_spent_ppm) = ("shop".to_owned(), Some(10_000));
    let abort_if = vec![Condition { slo, budget_spent_ppm, ..Condition::default() }];

    disturb(&mut shop, GameDayPlan { exclude_budget: true, abort_if, expect: vec![], ..plan() });

    let day = shop.world.state.game_days.get("default/outage-1").expect("a game day");
    assert_eq!(day.result(), GameDayResult::Aborted, "{}", day.result_reason);
    assert_eq!(slo::budget_spent_ppm(&shop.world.state, "default", "shop"), Some(0));
}

#[test]
fn suppressed_alert_is_measured_by_its_firing_if_it_has_a_receiver() {
    for (team, result) in [("shop", GameDayResult::Passed), ("other", GameDayResult::Failed)] {
        let route = RouteSpec { r#match: labels(&[("team", team)]), ..to(&["pager"]) };
        let mut shop = shop(route, vec![]);
        let (alert, fires_within_us) = ("web/down".to_owned(), 20 * S as u64);
        let alert = AlertExpectation { alert, fires_within_us, ..AlertExpectation::default() };
        let expect = vec![expectation(Expect::Alert(alert))];

        disturb(&mut shop, GameDayPlan { expect, ..with(NotificationMode::Suppress) });
        shop.break_(&[]);
        shop.run(40);

        let day = shop.world.state.game_days.get("default/outage-1").expect("a game day");
        assert_eq!(day.result(), result, "{:?}", day.measured);
        assert!(!day.measured.iter().any(|line| line.ok && line.kind() == MeasuredKind::Paged));
    }
}

#[test]
fn second_attempt_waits_for_good_runs_and_is_suppressed_too() {
    for failed_s in [1, 5] {
        let resources = [vec![probe("web", S), probe("cart", S)], burning("web", "page")].concat();
        let mut shop = OnCall::new(to(&["pager"]), resources);
        inject(&mut shop, with(NotificationMode::Suppress));
        shop.break_(&["web"]);
        shop.run(failed_s);
        let name = "outage-1".to_owned();
        let abort = AbortGameDay { namespace: "default".to_owned(), name, ..Default::default() };
        shop.world.apply(Op::AbortGameDay(abort));
        report_fault(&mut shop, FaultState::Undone);
        shop.break_(&[]);

        let plan = Some(with(NotificationMode::Suppress));
        shop.world.apply(Op::StartGameDay(StartGameDay { plan, ..Default::default() }));
        assert_eq!(shop.world.state.faults.len(), 1, "the second fault waits");
        shop.run(3);
        report_fault(&mut shop, FaultState::Active);
        shop.break_(&["web"]);

        assert_eq!(shop.run(25), NOTHING, "after {failed_s} s");
        assert_eq!(shop.world.state.episodes.len(), 1, "the burn alert has fired");
    }
}

#[test]
fn aborted_attempts_do_not_add_up_to_a_real_recurring_failure() {
    let probes = vec![watched("web", "shop", 10, &[]), probe("cart", S)];
    let mut shop = OnCall::new(to(&["pager"]), probes);
    for attempt in 1..=3 {
        inject(&mut shop, with(NotificationMode::Suppress));
        shop.break_(&["web"]);
        assert_eq!(shop.run(5), NOTHING, "attempt {attempt}");
        let name = format!("outage-{attempt}");
        let abort = AbortGameDay { namespace: "default".to_owned(), name, ..Default::default() };
        shop.world.apply(Op::AbortGameDay(abort));
        report_fault(&mut shop, FaultState::Undone);
        shop.break_(&[]);
        assert_eq!(shop.run(2), NOTHING, "after attempt {attempt}");
    }
    assert_eq!(shop.run(60), NOTHING);
    assert_eq!(shop.world.state.episodes.len(), 1, "the alert has fired");
}
