//! Checks when game days start: by a schedule, and after the approval of a second person.

use probity_core::gameday::launch::describe;
use probity_proto::v1::command::Op;
use probity_proto::v1::command_result::Result as Answer;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;
use crate::on_call::*;
use crate::rehearsals::{plan, shop};

/// Something that happens, and what the scenario then says.
type Case = (fn(&mut OnCall), &'static str);

fn scenario(budget_left_ppm: u32) -> Resource {
    let start_within_us = 600 * S as u64;
    let schedule =
        Some(ScenarioSchedule { budget_left_ppm, start_within_us, ..Default::default() });
    resource("Scenario", "outage", Spec::Scenario(ScenarioSpec { schedule, ..Default::default() }))
}

/// A shop in which `ops` has applied a schedule, and the command for its first time.
fn scheduled(requires_approval: bool) -> (OnCall, Op) {
    let policy = GameDayPolicySpec { requires_approval, approve_within_us: 60 * S as u64 };
    let policy = resource("GameDayPolicy", "rules", Spec::GameDayPolicy(policy));
    let more = [burning("web", "page"), vec![scenario(990_000), policy]].concat();
    let mut shop = shop(to(&["pager"]), more);
    let due_at_us = shop.world.time_us;
    let first = AdvanceSchedule {
        namespace: "default".to_owned(),
        scenario: "outage".to_owned(),
        generation: 1,
        next_at_us: due_at_us,
        ..AdvanceSchedule::default()
    };
    shop.world.apply(Op::AdvanceSchedule(first.clone()));
    let (next_at_us, plan) = (due_at_us + HOUR, Some(plan()));
    (shop, Op::AdvanceSchedule(AdvanceSchedule { due_at_us, next_at_us, plan, ..first }))
}

fn record(shop: &OnCall) -> &ScenarioRecord {
    shop.world.state.scenarios.get("default/outage").expect("a record")
}

fn attempts(shop: &OnCall) -> Vec<String> {
    record(shop).attempts.iter().map(describe).collect()
}

fn request(shop: &OnCall) -> u64 {
    record(shop).request.as_ref().expect("a request").number
}

fn by(shop: &mut OnCall, actor: &str, op: Op) -> Result<String, String> {
    let command = Command { actor: actor.to_owned(), op: Some(op), ..Command::default() };
    match shop.world.command(command) {
        Answer::Applied(applied) => Ok(applied.name),
        Answer::Refused(refused) => Err(refused.message),
    }
}

fn decision(request: u64, reject: bool) -> Op {
    let (namespace, scenario) = ("default".to_owned(), "outage".to_owned());
    Op::DecideGameDay(DecideGameDay { namespace, scenario, request, reject })
}

fn open_incident(shop: &mut OnCall) {
    shop.break_(&["cart"]);
    shop.run(10);
}

fn spend_budget(shop: &mut OnCall) {
    shop.break_(&["web"]);
    shop.run(20);
    shop.break_(&[]);
    shop.run(120);
}

fn revoke(shop: &mut OnCall) {
    let op = Revoke { what: "ops".to_owned(), kind: "name".to_owned(), ..Revoke::default() };
    by(shop, "root", Op::Revoke(op)).expect("revoked");
}

#[test]
fn each_time_of_a_schedule_is_started_or_skipped_once() {
    let cases: [Case; 6] = [
        (|_| {}, "started outage-1"),
        (open_incident, "skipped: incident 1 was open"),
        (
            spend_budget,
            "SLO shop had at least 97.6% of its budget left, but the schedule needs 99%",
        ),
        (|shop| shop.world.pass(601 * S), "skipped: no leader could start it"),
        (revoke, "skipped: ops asked for it, and was revoked since"),
        (|shop| _ = shop.world.apply(Op::SetHalt(SetHalt::default())), "skipped: halted by ops"),
    ];
    for (happen, said) in cases {
        let (mut shop, due) = scheduled(false);
        happen(&mut shop);

        by(&mut shop, "", due.clone()).expect("it is due");
        by(&mut shop, "", due).expect_err("the next leader repeats it");

        let attempts = attempts(&shop);
        assert!(matches!(&attempts[..], [only] if only.contains(said)), "{attempts:?}");
        assert_eq!(shop.world.state.game_days.len(), usize::from(said.starts_with("started")));
    }
}

/// Handles the next time of the schedule. Without a plan, that time is skipped.
fn advance(shop: &mut OnCall, plan: Option<GameDayPlan>) {
    let op = AdvanceSchedule {
        namespace: "default".to_owned(),
        scenario: "outage".to_owned(),
        generation: 1,
        due_at_us: record(shop).schedule.as_ref().expect("a schedule").next_at_us,
        next_at_us: shop.world.time_us,
        plan,
        problem: "no live prober".to_owned(),
        ..AdvanceSchedule::default()
    };
    by(shop, "", Op::AdvanceSchedule(op)).expect("it is due");
}

fn skip_ticket(shop: &OnCall) -> Option<&EpisodeRecord> {
    shop.world.state.episodes.iter().find(|e| e.rule == "skipped" && e.resolved_at_us == 0)
}

#[test]
fn third_skip_opens_a_ticket_until_the_schedule_runs_or_ends() {
    let endings: [fn(&mut OnCall); 2] =
        [|shop| advance(shop, Some(plan())), |shop| _ = shop.world.delete("Scenario", "outage")];
    for end in endings {
        let (mut shop, _) = scheduled(false);
        for _ in 0..3 {
            assert_eq!(skip_ticket(&shop), None);
            advance(&mut shop, None);
        }
        let ticket = format!("{:?}", skip_ticket(&shop));
        assert!(ticket.contains("no live prober"), "{ticket}");

        end(&mut shop);

        assert_eq!(skip_ticket(&shop), None);
    }
}

#[test]
fn skips_during_a_game_day_of_the_scenario_open_no_ticket() {
    let (mut shop, _) = scheduled(false);
    for _ in 0..4 {
        advance(&mut shop, Some(plan()));
    }
    assert_eq!(skip_ticket(&shop), None);
}

#[test]
fn schedule_ends_with_its_scenario_or_its_generation() {
    let changes: [fn(&mut World) -> Answer; 2] =
        [|world| world.delete("Scenario", "outage"), |world| world.put(vec![scenario(0)])];
    for change in changes {
        let (mut shop, due) = scheduled(false);
        change(&mut shop.world);
        by(&mut shop, "", due).expect_err("the plan is outdated");
    }
}

#[test]
fn only_a_second_person_starts_the_requested_plan() {
    for is_scheduled in [false, true] {
        let (mut shop, due) = scheduled(true);
        let start =
            |plan| Op::StartGameDay(StartGameDay { plan: Some(plan), ..Default::default() });
        by(&mut shop, "ops", if is_scheduled { due } else { start(plan()) }).expect("a request");
        let number = request(&shop);

        by(&mut shop, "ops", start(GameDayPlan { seed: 9, ..plan() })).expect_err("one waits");
        by(&mut shop, "ops", decision(number, false)).expect_err("the same person");
        by(&mut shop, "bob", decision(number + 1, false)).expect_err("another request");
        assert!(shop.world.state.faults.is_empty());

        assert_eq!(by(&mut shop, "bob", decision(number, false)), Ok("outage-1".to_owned()));
        let day = shop.world.state.game_days.get("default/outage-1").expect("a game day");
        assert_eq!((&*day.actor, &*day.approved_by, day.scheduled), ("ops", "bob", is_scheduled));
        assert_eq!(day.plan.as_ref().map(|plan| plan.seed), Some(0));
        assert_eq!(record(&shop).request, None);
    }
}

#[test]
fn request_that_is_out_of_date_starts_nothing() {
    let cases: [Case; 5] = [
        (|shop| _ = shop.run(60), "expired without an approval"),
        (|shop| _ = shop.world.put(vec![scenario(0)]), "the scenario was changed"),
        (|shop| _ = by(shop, "eve", decision(request(shop), true)), "was rejected by eve"),
        (open_incident, "incident 1 was open"),
        (revoke, "was revoked since"),
    ];
    for (happen, said) in cases {
        let (mut shop, due) = scheduled(true);
        shop.world.apply(due);
        let number = request(&shop);
        happen(&mut shop);

        by(&mut shop, "bob", decision(number, false)).expect_err(said);

        let attempts = attempts(&shop);
        assert!(matches!(&attempts[..], [only] if only.ends_with(said)), "{attempts:?}");
        assert!(shop.world.state.game_days.is_empty(), "{said}");
    }
}

#[test]
fn observed_command_needs_no_approval() {
    let (mut shop, _) = scheduled(true);
    let mut plan = plan();
    let kind = probity_proto::commands::OBSERVED_KIND.to_owned();
    plan.steps[0].faults[0].spec = Some(FaultSpec { kind, ..FaultSpec::default() });

    let start = Op::StartGameDay(StartGameDay { plan: Some(plan), ..StartGameDay::default() });

    assert_eq!(by(&mut shop, "ops", start), Ok("outage-1".to_owned()));
}
