//! Tests that a read in pieces gives the same answer as a read in one piece.

mod fleet;
mod whole_lists;

use std::collections::BTreeMap;
use std::time::Duration;

use fleet::{Fleet, fleet};
use probity_api::ErrorCode;
use probity_coordinator_node::driver::PATROL_ROWS;
use probity_coordinator_node::query_times::{QUERY_TIME_MAX, short};
use probity_core::invariants::Patrol;
use probity_core::{Record, State, account};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_rpc::access::Caller;

use super::fixed_state::{follower, with_live};
use crate::overview::totals::{Total, total};
use crate::probe::latest_runs;
use crate::read::incremental::{IncrementalRead, StateReader, TimeSlice};
use crate::read::page::PageSize;
use crate::{FixedState, Scope};

fn everybody() -> Scope {
    Scope::of(&Caller::local("me".to_owned()))
}

#[test]
fn runs_are_listed_only_on_request() {
    let still = FixedState::of(fleet(3, 1, 1).state);
    for (query, is_listed) in [("", false), ("?runs=false", false), ("?runs=true", true)] {
        let path = format!("/api/v1/probes/default/probe-000{query}");
        let probe = still.read(&path, &everybody()).expect("a probe");
        let evaluation = &probe["status"]["checks"][0]["evaluation"];
        assert_eq!(evaluation["zones"][0]["runs"].is_array(), is_listed, "{evaluation}");
        assert_eq!(evaluation["failingPeriods"].is_array(), is_listed, "{evaluation}");
    }
}

#[test]
fn what_is_put_together_is_the_whole() {
    let mut fleet = fleet(5, 300, 100);
    // Remove targets and a probe. Their runs that were due are still counted.
    fleet.put("probe-001", 0..50);
    let delete = vec![ResourceKey {
        kind: "Probe".to_owned(),
        namespace: "default".to_owned(),
        name: "probe-002".to_owned(),
    }];
    let base_revision = fleet.state.meta().resource_revision;
    fleet.apply(Op::ApplyResources(ApplyResources {
        base_revision,
        delete,
        ..ApplyResources::default()
    }));
    let still = FixedState::of(fleet.state);
    let now = still.state.now();
    let whole = account::total(&still.state, now);
    assert!(whole.planned > 0 && whole.pending > 0 && whole.unexplained == 0, "{whole:?}");
    assert_eq!(FixedState::done(total(&still, now)), whole);
    let status = still.read("/api/v1/status", &everybody()).expect("a status");
    let counted: u64 = ["up", "down", "unknown"]
        .iter()
        .filter_map(|verdict| status["checks"][verdict].as_u64())
        .sum();
    assert_eq!(
        (counted, status["runs"]["planned"].as_u64()),
        (150, Some(whole.planned)),
        "{status}"
    );
    for name in ["probe-000", "probe-001"] {
        let path = format!("/api/v1/probes/default/{name}");
        let one = still.read(&path, &everybody()).expect("a probe");
        let account = account::of_probe(&still.state, "default", name, now);
        assert_eq!(
            one["status"]["runs"],
            serde_json::json!(crate::read::convert::runs(&account)),
            "{name}"
        );
        let checks = if name == "probe-000" { 100 } else { 50 };
        assert_eq!(one["status"]["checks"].as_array().map(Vec::len), Some(checks));
        let bare = still.read(&format!("{path}?checks=false"), &everybody()).expect("a probe");
        assert!(
            bare["status"]["checks"].is_null()
                && bare["status"]["checkCount"] == checks
                && bare["status"]["proberCount"] == 5
        );
    }
    let verdicts = FixedState::done(latest_runs::read(&still));
    assert_eq!(verdicts.len(), 150);
}

/// Between the pieces of a read, the test removes targets, adds them again, and deletes a whole
/// probe. The total run counts must still equal those of a read in one piece.
#[test]
fn what_moves_meanwhile_is_counted_once() {
    let mut fleet = fleet(5, 300, 100);
    let now = fleet.state.now();
    let mut total = Total::at(now);
    let mut pieces = 0;
    let status = follower();
    while !with_live(&fleet.state, &status, |state, live| {
        total.read_next(state, live, &mut TimeSlice::short())
    }) {
        pieces += 1;
        match pieces {
            // Changes checks that were counted, and checks that were not counted yet.
            2 => fleet.put("probe-000", 50..100),
            3 => fleet.put("probe-001", 0..10),
            5 => fleet.put("probe-000", 0..100),
            8 => fleet.put("probe-001", 5..60),
            12 => {
                let delete = vec![ResourceKey {
                    kind: "Probe".to_owned(),
                    namespace: "default".to_owned(),
                    name: "probe-002".to_owned(),
                }];
                let base_revision = fleet.state.meta().resource_revision;
                fleet.apply(Op::ApplyResources(ApplyResources {
                    base_revision,
                    delete,
                    ..ApplyResources::default()
                }));
            }
            _ => {}
        }
    }
    assert!(pieces > 12, "{pieces}");
    let whole = account::total(&fleet.state, now);
    assert!(whole.planned > 0);
    let seen = total.view.finish();
    assert_eq!(
        (seen.planned, seen.pending, seen.unexplained),
        (whole.planned, whole.pending, 0),
        "{seen:?} {whole:?}"
    );
}

/// Reads all pages of the list at `path`. Asserts that each page is smaller than twice
/// `PageSize::SMALL`. That margin is needed because a page's last item may take it over that size.
fn pages(still: &FixedState, path: &str) -> Vec<serde_json::Value> {
    let (mut next, mut pages) = (path.to_owned(), Vec::new());
    loop {
        let page = still.read(&next, &everybody()).expect("a page");
        let bytes = page.to_string().len();
        assert!(bytes < 2 * PageSize::SMALL.bytes, "{next}: {bytes} bytes");
        let from = page["continue"].as_str().map(|from| from.replace('\n', "%0A"));
        pages.push(page);
        let Some(from) = from else { return pages };
        next = format!("{path}{}continue={from}", if path.contains('?') { '&' } else { '?' });
    }
}

fn names(pages: &[serde_json::Value]) -> Vec<String> {
    let items = pages.iter().flat_map(|page| page["items"].as_array().expect("items"));
    items.map(|item| item["metadata"]["name"].as_str().expect("a name").to_owned()).collect()
}

#[test]
fn pages_of_probes_have_each_check_once() {
    let still = FixedState::of(fleet(3, 3_000, 1_500).state);
    for path in ["/api/v1/probes?paged=true", "/api/v1/probes?limit=1"] {
        let pages = pages(&still, path);
        assert!(pages.len() >= 2, "{path}: {}", pages.len());
        let (mut seen, mut summaries) = (Vec::new(), Vec::new());
        for item in pages.iter().flat_map(|page| page["items"].as_array().expect("items")) {
            if item["status"]["runs"].is_object() {
                summaries.push(item["status"]["checkCount"].as_u64());
            }
            let checks = item["status"]["checks"].as_array().into_iter().flatten();
            seen.extend(checks.map(|c| c["check"].as_str().expect("a name").to_owned()));
        }
        let all: Vec<String> = still.state.checks.iter().map(|c| c.check.clone()).collect();
        assert_eq!(seen, all, "{path}: each check once, in order");
        assert_eq!(summaries, [Some(1_500), Some(1_500)], "{path}: each probe is summed up once");
    }
    let one = pages(&still, "/api/v1/probes/default/probe-001?paged=true");
    let checks = one.iter().map(|page| page["status"]["checks"].as_array().map_or(0, Vec::len));
    assert_eq!(checks.sum::<usize>(), 1_500);
}

/// Builds a state with `count` receivers, `count` alerts, and so on for most of the API's lists.
/// Cluster members are capped at 25, because a real cluster has only a few.
fn some_of_each(count: u64) -> State {
    let mut state = State::new();
    let namespace = || "shop".to_owned();
    for n in 0..count {
        let name = format!("n{n:04}");
        state.put_resource(Resource {
            kind: "Receiver".to_owned(),
            namespace: namespace(),
            name: name.clone(),
            document_json: "{\"spec\":{\"webhook\":{\"url\":\"https://example.com\"}}}".to_owned(),
            ..Resource::default()
        });
        state.probers.put(ProberRecord { name: name.clone(), ..ProberRecord::default() });
        // A cluster never has more than a few members.
        if n < 25 {
            let member = MemberRecord { id: n + 1, name: name.clone(), ..Default::default() };
            state.members.put(member);
        }
        state.alerts.put(AlertRecord {
            namespace: namespace(),
            slo: name.clone(),
            rule: "page".to_owned(),
            state: AlertState::Firing as i32,
            ..AlertRecord::default()
        });
        let episode = EpisodeRecord {
            id: name.clone(),
            namespace: namespace(),
            number: n,
            ..EpisodeRecord::default()
        };
        let stored = prost::Message::encode_to_vec(&episode);
        state.load(EpisodeRecord::TABLE, &episode.id, &stored).expect("an episode");
        state.outbox.put(OutboxRecord {
            episode: name.clone(),
            namespace: namespace(),
            receiver: name.clone(),
            undelivered_since_us: 1,
            ..OutboxRecord::default()
        });
        let plan = GameDayPlan { namespace: namespace(), name: name.clone(), ..Default::default() };
        state.game_days.put(GameDayRecord {
            plan: Some(plan),
            // Two game days begin at the same time.
            started_at_us: (n / 2) as i64,
            ..GameDayRecord::default()
        });
        state.faults.put(FaultRecord {
            id: name.clone(),
            game_day: "shop/day".to_owned(),
            ..FaultRecord::default()
        });
        state.events.put(EventRecord { sequence: n, namespace: namespace(), ..Default::default() });
        state.audit.put(AuditRecord { sequence: n, namespace: namespace(), ..Default::default() });
        state.tokens.put(TokenRecord { id: name.clone(), ..TokenRecord::default() });
        let subject = format!("name/{name}");
        state.revocations.put(RevocationRecord { subject, ..RevocationRecord::default() });
    }
    state
}

#[test]
fn pages_of_every_kind_are_the_whole_list() {
    let still = FixedState::of(some_of_each(25));
    for kind in [
        "receivers",
        "probers",
        "members",
        "alerts",
        "episodes",
        "undelivered",
        "gamedays",
        "faults",
        "events",
        "audit",
        "tokens",
        "revocations",
    ] {
        let whole = pages(&still, &format!("/api/v1/{kind}"));
        assert_eq!((whole.len(), names(&whole).len()), (1, 25), "{kind}");
        for (limit, count) in [(25, 1), (10, 3), (24, 2), (1, 25)] {
            let pages = pages(&still, &format!("/api/v1/{kind}?limit={limit}"));
            assert_eq!(pages.len(), count, "{kind} by {limit}");
            assert_eq!(names(&pages), names(&whole), "{kind} by {limit}");
        }
    }
    let newest = pages(&still, "/api/v1/gamedays?limit=3");
    assert_eq!(names(&newest[..1]), ["n0024", "n0023", "n0022"], "the newest come first");
    let later = pages(&still, "/api/v1/events?after=22");
    assert_eq!(names(&later), ["23", "24"]);
    for (path, said) in [
        ("/api/v1/events?limit=0", "limit=\"0\": expected 1 to 1000"),
        ("/api/v1/events?after=x", "after=\"x\": expected 0 to"),
        ("/api/v1/gamedays?continue=x", "continue=\"x\" is not a position in this list"),
        ("/api/v1/probes?continue=x", "continue=\"x\" is not a position in this list"),
    ] {
        let refused = still.read(path, &everybody()).expect_err(path);
        assert!(
            refused.code == ErrorCode::BadRequest && refused.message.starts_with(said),
            "{refused:?}"
        );
    }
}

/// Checks that an audit log with large records is read in short steps.
///
/// Regression test: reading the whole log at once blocked the Raft thread for 1.7 s, so the leader
/// lost its leadership.
#[test]
fn audit_of_large_changes_is_read_in_short_looks() {
    let mut fleet = Fleet { state: State::new(), index: 0, time_us: 1_780_000_000_000_000 };
    fleet.apply(Op::InitCluster(InitCluster {
        cluster_id: "c".to_owned(),
        version: 1,
        ..InitCluster::default()
    }));
    let body = "x".repeat(29_000);
    for n in 0..2_100 {
        fleet.put_document(
            "large",
            format!(
                "{{\"kind\":\"Probe\",\"spec\":{{\"body\":\"{body}\",\"interval\":\"{n}s\"}}}}"
            ),
        );
    }
    let kept: usize =
        fleet.state.audit.iter().map(|a| a.before_json.len() + a.after_json.len()).sum();
    assert!(kept < 200 << 10, "differences of a field have {kept} bytes");
    // Records of an earlier build have both documents.
    let old = |sequence: u64| AuditRecord {
        sequence,
        before_json: format!("{{\"spec\":{{\"body\":\"{body}\"}}}}"),
        after_json: format!("{{\"spec\":{{\"body\":\"{body}\"}}... (40000 bytes)"),
        ..AuditRecord::default()
    };
    (102..1_100).for_each(|sequence| drop(fleet.state.audit.put(old(sequence))));
    // The guard in `FixedState` fails the test if a read takes long.
    let still = FixedState::of(fleet.state);
    let pages = pages(&still, "/api/v1/audit?limit=1000");
    assert_eq!(names(&pages).len(), 2_000);
    assert!(pages.len() > 50, "58 MB of old records come in {} pages", pages.len());
    let newest = &pages[pages.len() - 1]["items"].as_array().and_then(|i| i.last().cloned());
    let status = newest.as_ref().map(|item| &item["status"]).expect("a record");
    assert_eq!(status["before"], serde_json::json!({"spec": {"interval": "2098s"}}));
    assert_eq!(status["after"], serde_json::json!({"spec": {"interval": "2099s"}}));
}

#[test]
fn long_lists_are_read_in_short_looks() {
    let still = FixedState::of(some_of_each(10_000));
    for kind in ["receivers", "alerts", "events", "probers", "episodes"] {
        let pages = pages(&still, &format!("/api/v1/{kind}?limit=1000"));
        assert!(pages.len() >= 10, "{kind}: {}", pages.len());
        assert_eq!(names(&pages).len(), 10_000, "{kind}");
    }
    let status = still.read("/api/v1/status", &everybody()).expect("a status");
    assert_eq!(status["alerts"]["firing"], 10_000);
    assert_eq!(status["degraded"].as_array().map(Vec::len), Some(2 * 21 + 1), "{status:.2000}");
}

fn patrol(still: &FixedState) {
    let patrol = std::sync::Arc::new(std::sync::Mutex::new(Patrol::default()));
    let walk = || {
        let patrol = patrol.clone();
        FixedState::done(still.read_state("driver::look_at_rules", move |state, _| {
            patrol.lock().expect("not poisoned").walk(state, PATROL_ROWS)
        }))
    };
    while !walk() {}
}

/// Measures how long each kind of read blocks the Raft thread in a state with 10,000 checks, and
/// prints the times. Fails if a time exceeds `QUERY_TIME_MAX` (5 ms in a release build).
///
/// Run it with `cargo test --release -p probity-coordinator-api longest_looks -- --ignored
/// --nocapture`.
#[test]
#[ignore = "measures processor time, which is only useful in a release build"]
fn longest_looks() {
    let checks = FixedState::of(fleet(100, 10_000, 1_000).state);
    for path in ["probes", "probes?checks=false", "probers", "events", "audit"] {
        pages(&checks, &format!("/api/v1/{path}"));
    }
    for path in ["status", "probes/default/probe-007"] {
        checks.read(&format!("/api/v1/{path}"), &everybody()).expect("an answer");
    }
    FixedState::done(total(&checks, checks.state.now()));
    FixedState::done(latest_runs::read(&checks));
    patrol(&checks);
    let lists = FixedState::of(some_of_each(10_000));
    for kind in ["receivers", "alerts", "episodes", "gamedays", "faults", "tokens", "revocations"] {
        pages(&lists, &format!("/api/v1/{kind}"));
    }
    lists.read("/api/v1/status", &everybody()).expect("a status");

    let mut longest: BTreeMap<String, (usize, Duration)> = BTreeMap::new();
    for still in [&checks, &lists] {
        for (name, took) in still.looks.lock().expect("not poisoned").iter() {
            let (count, most) = longest.entry(short(name)).or_default();
            (*count, *most) = (*count + 1, (*most).max(*took));
        }
    }
    let mut rows: Vec<_> = longest.into_iter().collect();
    rows.sort_by_key(|(_, (_, most))| std::cmp::Reverse(*most));
    for (name, (count, most)) in &rows {
        println!("{:>8.2} ms  {count:>6} looks  {name}", most.as_secs_f64() * 1e3);
    }
    assert!(rows[0].1.1 <= QUERY_TIME_MAX, "{} takes longer than {QUERY_TIME_MAX:?}", rows[0].0);
}
