//! What the core does after a pause, and when the clocks step.

use probity_core::slo::{self, periods};
use probity_proto::times::DAY_US as DAY;
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

const WEB: &str = "default/web";
const YEAR: i64 = 365 * DAY;

/// An SLO with two good hours and 30 bad runs.
fn after_an_outage() -> World {
    let mut world = World::new();
    world.join("p0", "a");
    world.put(vec![probe("web", 10 * S), slo("web", "web", 0)]);
    for (length_us, reason) in
        [(HOUR, Reason::Good), (300 * S, Reason::ConnectRefused), (HOUR, Reason::Good)]
    {
        world.pass(length_us);
        world.report(WEB, "p0", reason);
    }
    world
}

fn step_forward(world: &mut World, skipped_us: i64) {
    world.time_us += skipped_us;
    world.apply(Op::SetClock(SetClock { ahead_us: 0, skipped_us }));
}

fn set_ahead(world: &mut World, ahead_us: i64) {
    world.apply(Op::SetClock(SetClock { ahead_us, skipped_us: 0 }));
}

fn ledger(world: &World) -> &LedgerRecord {
    world.state.ledgers.get(WEB).expect("a ledger")
}

fn stored_bad(world: &World) -> u64 {
    ledger(world).series.last().expect("hours").buckets.iter().map(|bucket| bucket.bad).sum()
}

fn has_early_history(world: &World) -> bool {
    world.state.history_segments.iter().any(|segment| segment.until_us < START + DAY)
}

#[test]
fn pause_makes_no_buckets_beyond_those_that_are_kept() {
    let mut world = after_an_outage();
    world.time_us += 10 * YEAR;
    world.apply(Op::Tick(Tick {}));
    for series in &ledger(&world).series {
        let room = series.buckets.capacity();
        assert!(room < 2 * series.keep as usize + 32, "{room} buckets");
    }
    let runs = world.account();
    let missed = runs.missed.values().sum::<u64>() as i64;
    assert_eq!(missed + runs.pending as i64, 10 * YEAR / (10 * S));
}

#[test]
fn step_forward_deletes_nothing_for_a_day_and_the_month_keeps_its_counts() {
    let mut world = after_an_outage();
    step_forward(&mut world, 3 * YEAR);
    world.pass(DAY - HOUR);
    assert_eq!(stored_bad(&world), 30);
    assert!(has_early_history(&world));

    world.pass(DAY);
    assert_eq!(stored_bad(&world), 0);
    assert!(!has_early_history(&world));
    let month = periods::report(&world.state, "default", "web")[0];
    assert_eq!((month.is_final, month.totals.bad), (true, 30));
}

#[test]
fn corrected_step_brings_back_the_budget_the_month_and_the_dates() {
    let mut world = after_an_outage();
    let months = |world: &World| -> Vec<_> {
        let ahead_us = world.state.calendar().ahead_us();
        let all = periods::report(&world.state, "default", "web").into_iter();
        all.map(|p| (p.start_us - ahead_us, p.end_us - ahead_us, p.totals.bad)).collect()
    };
    let spent = |world: &World| {
        slo::budget_spent_ppm(&world.state, "default", "web").expect("an SLO") / 100
    };
    let before = (spent(&world), months(&world));
    step_forward(&mut world, YEAR);
    world.pass(60 * S);
    set_ahead(&mut world, YEAR);

    assert_eq!((spent(&world), months(&world)), before);
    assert_eq!(world.state.calendar().date_us(START), START);
    assert_eq!(world.state.calendar().date_us(world.time_us), world.time_us - YEAR);
    world.pass(DAY + 2 * HOUR);
    assert!(has_early_history(&world));
}

#[test]
fn start_in_1970_leaves_no_trace_once_it_is_corrected() {
    let mut world = after_an_outage();
    let before = periods::report(&world.state, "default", "web");
    set_ahead(&mut world, START);
    set_ahead(&mut world, 0);
    assert_eq!(periods::report(&world.state, "default", "web"), before);
}

fn create_token(world: &mut World, id: &str, valid_us: i64) {
    let token = Some(TokenRecord {
        id: id.to_owned(),
        hash: vec![7; 32],
        name: "anna".to_owned(),
        ..TokenRecord::default()
    });
    world.apply(Op::CreateToken(CreateToken { token, valid_us: valid_us as u64 }));
}

#[test]
fn corrected_step_costs_no_token_and_revives_none() {
    let mut world = World::new();
    create_token(&mut world, "t-valid", 90 * DAY);
    create_token(&mut world, "t-expired", S);
    world.pass(2 * S);
    world.apply(Op::Tick(Tick {}));

    step_forward(&mut world, YEAR);
    create_token(&mut world, "t-meanwhile", DAY);
    set_ahead(&mut world, YEAR);

    for (id, days, is_valid) in
        [("t-valid", 90, true), ("t-expired", 0, false), ("t-meanwhile", 1, true)]
    {
        let token = world.state.tokens.get(id).expect(id);
        let validity = probity_core::tokens::check_validity(token, world.time_us);
        assert_eq!(validity.is_ok(), is_valid, "{id}");
        assert_eq!((world.state.calendar().date_us(token.expires_at_us) - START) / DAY, days);
    }
}

#[test]
fn token_keeps_its_expiry_date_through_several_wrong_steps() {
    let mut world = World::new();
    create_token(&mut world, "t-1", 90 * DAY);

    for years in 1..=3 {
        world.pass(S);
        world.apply(Op::Tick(Tick {}));
        step_forward(&mut world, YEAR);
        set_ahead(&mut world, years * YEAR);

        let token = world.state.tokens.get("t-1").expect("the token");
        assert_eq!((world.state.calendar().date_us(token.expires_at_us) - START) / DAY, 90);
    }
}

#[test]
fn second_wrong_step_keeps_the_dates_since_the_first_one() {
    let mut world = after_an_outage();
    step_forward(&mut world, YEAR);
    set_ahead(&mut world, YEAR);
    let between_us = world.time_us;

    // The clocks step two years ahead, and the first year only uses up the difference.
    step_forward(&mut world, YEAR);
    set_ahead(&mut world, 2 * YEAR);

    assert_eq!(world.state.calendar().date_us(between_us), between_us - YEAR);
    let all = periods::report(&world.state, "default", "web");
    let month = all.last().expect("the present month");
    assert_eq!((month.is_final, month.totals.bad), (false, 30));
}

#[test]
fn wrong_step_without_a_gap_closes_no_month() {
    let mut world = after_an_outage();
    (0..144).for_each(|_| world.pass(HOUR / 2));

    set_ahead(&mut world, YEAR - 2 * DAY);
    world.pass(30 * S);
    set_ahead(&mut world, 0);

    let all = periods::report(&world.state, "default", "web");
    assert!(all.iter().all(|month| !month.is_final), "{all:?}");
}

fn maintain(world: &mut World, spec: MaintenanceSpec) {
    let spec = MaintenanceSpec { names: vec!["web".to_owned()], ..spec };
    world.put(vec![resource("Maintenance", "work", Spec::Maintenance(spec))]);
}

fn running_until(world: &World) -> Option<i64> {
    let mut windows = world.state.maintenance_windows.iter();
    windows.find(|window| window.phase() == MaintenancePhase::Running).map(|window| window.end_us)
}

#[test]
fn maintenance_runs_at_its_dates_while_log_time_is_ahead() {
    let mut world = World::new();
    set_ahead(&mut world, DAY);
    let start_us = START - DAY + HOUR;
    maintain(
        &mut world,
        MaintenanceSpec { start_us, end_us: start_us + HOUR, ..Default::default() },
    );
    assert_eq!(running_until(&world), None);
    world.pass(HOUR);
    assert_eq!(running_until(&world), Some(START + 2 * HOUR));
}

#[test]
fn maintenance_that_a_wrong_step_ended_goes_on_unless_a_person_ended_it() {
    let dated = MaintenanceSpec { end_us: START + HOUR, ..Default::default() };
    let lasting = MaintenanceSpec { duration_us: HOUR as u64, ..Default::default() };
    for (spec, is_ended) in [(dated.clone(), false), (lasting, false), (dated, true)] {
        let mut world = World::new();
        maintain(&mut world, spec);
        if is_ended {
            let end = EndMaintenance { namespace: "default".to_owned(), name: "work".to_owned() };
            world.apply(Op::EndMaintenance(end));
        }
        step_forward(&mut world, YEAR);
        set_ahead(&mut world, YEAR);
        assert_eq!(running_until(&world), (!is_ended).then_some(START + YEAR + HOUR));
    }
}

#[test]
fn revocation_covers_each_date_that_the_clocks_have_shown_and_no_later_one() {
    let mut world = World::new();
    set_ahead(&mut world, HOUR);
    for (later_us, until_us) in [(S, START), (3 * HOUR, START + 2 * HOUR)] {
        world.time_us = START + later_us;
        world.apply(Op::Revoke(Revoke {
            what: "e1".to_owned(),
            kind: "name".to_owned(),
            ..Revoke::default()
        }));
        let revocation = world.state.revocations.get("name/e1").expect("revoked");
        assert_eq!(probity_core::access::revoked_until_us(revocation), until_us);
    }
}

#[test]
fn only_the_id_of_the_latest_revocation_exempts_a_certificate() {
    let revoke = |world: &mut World| {
        world.apply(Op::Revoke(Revoke { what: "e1".to_owned(), ..Revoke::default() }));
        probity_core::access::revocation_id(&world.state, "e1")
    };
    let renew = |world: &mut World, date_us: i64, shown_revocation_id: u64| {
        let op = RecordIssue {
            name: "e1".to_owned(),
            shown_not_before_s: date_us / S,
            shown_revocation_id,
            ..RecordIssue::default()
        };
        match world.apply(Op::RecordIssue(op)) {
            command_result::Result::Applied(applied) => Some(applied.revocation_id),
            command_result::Result::Refused(_) => None,
        }
    };
    let mut world = World::new();
    step_forward(&mut world, 60 * DAY);
    set_ahead(&mut world, 60 * DAY);

    let first = revoke(&mut world);
    assert_eq!(renew(&mut world, START, first), Some(first));

    let second = revoke(&mut world);
    for date_us in [START - YEAR, START, START + 60 * DAY] {
        assert_eq!(renew(&mut world, date_us, 0), None, "{date_us}");
        assert_eq!(renew(&mut world, date_us, first), None, "{date_us}");
        assert_eq!(renew(&mut world, date_us, second), Some(second), "{date_us}");
    }
}
