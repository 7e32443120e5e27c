use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use prost::Message;
use rand::{RngExt, SeedableRng};

use super::*;

fn with_webhook() -> State {
    let mut state = State::new();
    add_receiver(&mut state, "hook");
    state
}

fn add_receiver(state: &mut State, name: &str) {
    let receiver = Some(Receiver::Webhook(WebhookReceiver::default()));
    state.put_resource(Resource {
        kind: "Receiver".to_owned(),
        namespace: "shop".to_owned(),
        name: name.to_owned(),
        spec: Some(Spec::Receiver(ReceiverSpec { receiver, ..ReceiverSpec::default() })),
        ..Resource::default()
    });
    state.meta_mut().resource_revision += 1;
}

/// Stores an episode, and returns its notification, which is due at the time `number`.
fn fire(state: &mut State, alert: &str, number: u64, incident: u64) -> OutboxRecord {
    let episode = EpisodeRecord {
        id: format!("shop/{alert}#{number}"),
        namespace: "shop".to_owned(),
        slo: alert.split('/').next().unwrap_or_default().to_owned(),
        number,
        incident,
        ..EpisodeRecord::default()
    };
    state.load(EpisodeRecord::TABLE, &episode.id, &episode.encode_to_vec()).expect("a record");
    let row = OutboxRecord {
        episode: episode.id,
        namespace: episode.namespace,
        receiver: "hook".to_owned(),
        revision: 1,
        next_attempt_at_us: number as i64,
        ..OutboxRecord::default()
    };
    state.outbox.put(row.clone());
    row
}

/// The chosen rows. Each time slice ends after one row.
fn chosen(backlog: &mut Backlog, state: &State, now_us: i64) -> Vec<Due> {
    while !backlog.catch_up(state, &TimeSlice::short()) {}
    assert!(!backlog.has_gap);
    backlog.choose(&DeliveriesInProgress::default(), now_us);
    while !backlog.read_chosen(state, &TimeSlice::short()) {}
    backlog.fronts.drain(..).flat_map(|front| front.due.into_values()).collect()
}

fn front(backlog: &mut Backlog, state: &State) -> BTreeSet<u64> {
    chosen(backlog, state, i64::MAX).iter().map(|due| due.number).collect()
}

#[test]
fn page_in_the_middle_of_a_storm_is_among_the_first() {
    let (mut state, mut backlog) = (with_webhook(), Backlog::default());
    for number in 1..=3_000 {
        let incident = if number == 1_500 { number } else { 1 };
        fire(&mut state, &format!("site-{number}/down"), number, incident);
    }

    let first = front(&mut backlog, &state);

    assert!(first.contains(&1_500) && first.len() <= 32, "{first:?}");
}

#[test]
fn probe_with_many_targets_takes_turns_with_the_others_of_its_incident() {
    let (mut state, mut backlog) = (with_webhook(), Backlog::default());
    for number in 1..=3_000 {
        let probe = if number == 1_500 { "shop" } else { "branches" };
        fire(&mut state, &format!("{probe}/{number}"), number, 1);
    }
    for number in front(&mut backlog, &state) {
        let key = probity_core::pair_key(&format!("shop/branches/{number}#{number}"), "hook");
        state.outbox.get_mut(&key).expect("a row").next_attempt_at_us = 0;
    }

    assert!(front(&mut backlog, &state).contains(&1_500));
}

#[test]
fn resolve_at_the_end_of_the_queue_goes_with_the_next_firing_of_its_alert() {
    let (mut state, mut backlog) = (with_webhook(), Backlog::default());
    let old = fire(&mut state, "shop/down", 1, 1);
    state.outbox.put(OutboxRecord { resolved: true, ..old });
    for number in 2..=100 {
        fire(&mut state, &format!("branches/{number}"), number, 2);
    }
    fire(&mut state, "shop/down", 101, 101);

    assert!(front(&mut backlog, &state).is_superset(&[1, 101].into()));
}

#[test]
fn new_receiver_takes_over_the_rows_of_a_deleted_one() {
    let (mut state, mut backlog) = (with_webhook(), Backlog::default());
    fire(&mut state, "shop/down", 1, 1);
    assert_eq!(front(&mut backlog, &state), [1].into());
    state.remove_resource(&probity_core::resource_key("Receiver", "shop", "hook"));
    assert_eq!(front(&mut backlog, &state), [].into());

    add_receiver(&mut state, "hook");

    assert_eq!(front(&mut backlog, &state), [1].into());
}

#[test]
fn backlog_has_the_rows_that_a_scan_finds() {
    let mut random = rand::rngs::StdRng::seed_from_u64(1);
    let (mut state, mut backlog) = (with_webhook(), Backlog::default());
    let rows = Vec::from_iter((1..=8).map(|n| fire(&mut state, &format!("p{n}/down"), n, n % 3)));
    for now_us in 0..2_000 {
        let mut row = rows[random.random_range(0..rows.len())].clone();
        row.next_attempt_at_us = random.random_range(0..2) * (now_us + random.random_range(0..9));
        row.suppressed = random.random_bool(0.2);
        row.resolved = random.random_bool(0.5);
        match random.random_bool(0.2) {
            true => state.outbox.remove(&row.key()),
            false => state.outbox.put(row),
        };

        let due = chosen(&mut backlog, &state, now_us);

        let found = due.iter().map(|due| &due.row);
        let scanned = state.outbox.iter().filter(|row| outbox::due(row, now_us));
        assert_eq!(Vec::from_iter(found), Vec::from_iter(scanned), "at {now_us}");
    }
}
