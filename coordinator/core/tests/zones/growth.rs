//! The state stops growing: 400 days of outages, edits, and probes and probers with ever new names.

use std::collections::BTreeMap;

use probity_core::invariants;
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::places::*;
use crate::common::*;

const DAYS: usize = 400;
const HISTORY_SEGMENTS: u32 = 121;
const LEDGERS: u32 = 8;
const IDENTITIES: u32 = 1350;
/// These tables of the archive fill until a file is written.
const ARCHIVE_QUEUE: u32 = 1300;
const ARCHIVE_SHELVES: u32 = 1301;
const INTERVAL_US: i64 = HOUR / 2;
/// The number, the name and the limit of each table that these days fill. See `limits.md`.
const FILLED: [(u32, &str, usize); 6] = [
    (10, "alerts", 500),
    (14, "events", 5_000),
    (15, "audit records", 2_000),
    (73, "departed probers", 1_000),
    (98, "annotations", 2_000),
    (123, "past maintenance windows", 2_000),
];

/// The rows and the bytes of each table.
type Sizes = BTreeMap<u32, (usize, usize)>;

fn edit(world: &mut World, day: usize) {
    let slow_site = |name: &str| {
        site(name, |spec| {
            spec.interval_us = INTERVAL_US as u64;
            spec.timeout_us += day as u64;
        })
    };
    let name = format!("preview-{day:03}");
    let names = vec![name.clone()];
    let window = MaintenanceSpec { names, duration_us: HOUR as u64, ..Default::default() };
    world.put(vec![
        slow_site("shop"),
        slo("shop", "shop", 0),
        slow_site(&name),
        slo(&name, &name, 0),
    ]);
    let windows = |day: usize| (0..9).map(move |n| format!("work-{day:03}-{n}"));
    let plan = |name: String| resource("Maintenance", &name, Spec::Maintenance(window.clone()));
    world.put(windows(day).map(plan).collect());
    if let Some(earlier) = day.checked_sub(2) {
        for name in windows(earlier) {
            world.delete("Maintenance", &name);
        }
        for kind in ["SLO", "Probe"] {
            world.delete(kind, &format!("preview-{earlier:03}"));
        }
    }
    let namespace = "default".to_owned();
    for deploy in 0..10 {
        let op = Op::Annotate(Annotate {
            namespace: namespace.clone(),
            text: format!("deploy {day:03}.{deploy}"),
            ..Annotate::default()
        });
        let request_id = format!("{day:03}-{deploy}");
        world.command(Command { version: 1, request_id, op: Some(op), ..Command::default() });
    }
    let duration_us = HOUR as u64;
    let silence = AddSilence { namespace, alert: name, duration_us, ..Default::default() };
    world.apply(Op::AddSilence(silence));
}

/// Four probers of a lasting zone vanish, and a user deletes the only prober of another zone.
fn replace_probers(places: &mut Places, day: usize) {
    let pool = |day: usize| (0..4).map(move |n| format!("fra-{day:03}{n}"));
    let edge = |day: usize| format!("edge{day:03}");
    pool(day).chain([edge(day)]).for_each(|name| places.join(&name));
    let Some(day) = day.checked_sub(1) else { return };
    pool(day).chain([edge(day)]).for_each(|name| places.world.leave(&[&name]));
    places.world.apply(Op::RemoveProber(RemoveProber { name: edge(day) }));
}

fn live_day(places: &mut Places, day: usize) -> Sizes {
    replace_probers(places, day);
    edit(&mut places.world, day);
    let mut headings = Vec::new();
    for step in 0..24 * HOUR / INTERVAL_US {
        places.fail(if (10..15).contains(&step) { &[""] } else { &[] });
        headings.extend(places.step(INTERVAL_US));
    }
    assert!(headings.iter().any(|text| text.starts_with("FIRING: shop")), "{day}: {headings:?}");
    let state = &mut places.world.state;
    assert_eq!(invariants::check(state), [], "day {day}");
    // A member writes these to its disk.
    state.take_changes();
    probity_core::history::take_sealed(state);
    let mut sizes = Sizes::new();
    for (table, key, value) in state.rows() {
        let (rows, bytes) = sizes.entry(table).or_default();
        *rows += 1;
        *bytes += key.len() + value.len();
    }
    sizes
}

#[test]
fn each_table_stops_growing() {
    let world = World { is_unchecked: true, ..World::new() };
    let mut places = Places::of(world, &["nyc"], Vec::new());

    let days = Vec::from_iter((0..DAYS).map(|day| live_day(&mut places, day)));

    let most = |days: &[Sizes], table: u32| {
        let sizes = days.iter().filter_map(|sizes| sizes.get(&table));
        sizes.fold((0, 0), |most, size| (size.0.max(most.0), size.1.max(most.1)))
    };
    let mut growing = Vec::new();
    for &table in days[DAYS - 1].keys() {
        let before = most(&days[250..300], table);
        let after = most(&days[350..], table);
        println!("table {table}: {before:?}, then {after:?}");
        // Counters get longer, and the notifications per alert vary.
        // Steady growth would add a third.
        if after.0 > before.0 + before.0 / 20 + 2 || after.1 > before.1 + before.1 / 10 + 16 {
            growing.push(table);
        }
    }
    growing.retain(|table| ![ARCHIVE_QUEUE, ARCHIVE_SHELVES].contains(table));
    let (_, waiting_bytes) = most(&days, ARCHIVE_QUEUE);
    assert!((1..1 << 20).contains(&waiting_bytes), "{waiting_bytes} bytes wait");
    // The hourly history is kept for 800 days, and deleted probes and SLOs stay in its reports.
    // `history.rs` tests its limits of age and size.
    assert_eq!(growing, [LEDGERS, HISTORY_SEGMENTS, IDENTITIES]);
    for (table, name, limit) in FILLED {
        let (rows, _) = most(&days, table);
        assert!((limit..=limit + 40).contains(&rows), "{rows} {name}");
    }
}
