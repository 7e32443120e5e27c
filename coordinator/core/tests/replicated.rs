//! Properties over random histories: replicas agree (R3), written state can be loaded again, and
//! every slot is accounted for exactly once (R1, R2).

mod history;

use std::collections::{BTreeMap, BTreeSet};

use history::{PROBES, history, step};
use probity_core::{Key, State, apply};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use proptest::prelude::*;

use crate::common::*;

type Rows = Vec<(u32, Key, Vec<u8>)>;

fn rows_of(state: &State) -> Rows {
    // The state does not list its tables in the order of their numbers.
    let mut rows: Rows = state.rows().collect();
    rows.sort();
    rows
}

fn load(rows: impl IntoIterator<Item = (u32, Key, Vec<u8>)>) -> State {
    let mut state = State::default();
    for (table, key, value) in rows {
        state.load(table, &key, &value).expect("a written row can be read");
    }
    state
}

proptest! {
    #![proptest_config(ProptestConfig {
        max_shrink_iters: 2_000,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    /// Rule R3: coordinators that apply the same log reach the same state. It does not matter how
    /// often they save to disk, or when they restart.
    #[test]
    fn replicas_agree_on_the_state(
        steps in prop::collection::vec(step(), 1..90),
        restart in 0..90usize,
        every in 1..9usize
    ) {
        let (world, _) = history(&steps);
        let (mut eager, mut lazy) = (State::new(), State::new());
        let mut restarted = State::new();
        let mut store = BTreeMap::new();
        for (i, command) in world.log.iter().enumerate() {
            let index = i as u64 + 1;
            let answer = apply(&mut eager, index, command);
            prop_assert_eq!(&answer, &apply(&mut lazy, index, command));
            prop_assert_eq!(&answer, &apply(&mut restarted, index, command));
            for change in eager.take_changes() {
                match change.value {
                    Some(value) => drop(store.insert((change.table, change.key), value)),
                    None => drop(store.remove(&(change.table, change.key))),
                }
            }
            if i % every == 0 {
                lazy.take_changes();
                prop_assert_eq!(eager.hash(), lazy.hash());
            }
            if i == restart {
                restarted = load(rows_of(&restarted));
                prop_assert_eq!(eager.hash(), restarted.hash());
            }
        }
        lazy.take_changes();
        restarted.take_changes();
        prop_assert_eq!(eager.hash(), lazy.hash());
        prop_assert_eq!(eager.hash(), restarted.hash());
        let stored = load(store.into_iter().map(|((table, key), value)| (table, key, value)));
        prop_assert_eq!(stored.hash(), eager.hash());
        prop_assert_eq!(rows_of(&stored), rows_of(&eager));
    }

    /// The state is saved to disk in batches, and can change between them. The saved records and
    /// the state hash must still be those from the moment when the save began.
    #[test]
    fn round_of_writing_stores_the_state_of_one_index(
        steps in prop::collection::vec(step(), 1..90),
        bytes in 1..4_000usize,
        whole in 1..5usize
    ) {
        let (world, _) = history(&steps);
        let mut state = State::new();
        let mut store = BTreeMap::new();
        let mut log = (1..).zip(&world.log);
        let mut ended = false;
        for round in 0.. {
            let (rows, hash) = (rows_of(&state), load(rows_of(&state)).hash());
            let all = round % whole == 0;
            if all {
                store.clear();
            }
            state.freeze(all);
            let mut written = BTreeSet::new();
            loop {
                let (changes, done) = state.drain(bytes);
                for change in changes {
                    let key = (change.table, change.key);
                    // A row that was removed and added again appears first as removed.
                    prop_assert!(
                        written.insert((key.clone(), change.value.is_some())),
                        "a row is written once: {:?}",
                        key
                    );
                    prop_assert!(change.value.is_some() || !written.contains(&(key.clone(), true)),
                        "removed after it was added again: {:?}", key);
                    match change.value {
                        Some(value) => drop(store.insert(key, value)),
                        None => drop(store.remove(&key)),
                    }
                }
                if done {
                    break;
                }
                if let Some((index, command)) = log.next() {
                    apply(&mut state, index, command);
                }
            }
            prop_assert_eq!(state.hash(), hash);
            let stored: Rows = store
                .iter()
                .map(|((table, key), value)| (*table, key.clone(), value.clone()))
                .collect();
            prop_assert_eq!(stored, rows);
            if ended {
                break;
            }
            match log.next() {
                Some((index, command)) => drop(apply(&mut state, index, command)),
                None => ended = true,
            }
        }
    }

    /// R1 and R2: after all assignments have ended, each planned slot is accounted for, and no run
    /// was counted twice. This holds no matter which rows arrived.
    #[test]
    fn every_slot_is_accounted_for_in_random_histories(
        steps in prop::collection::vec(step(), 1..90)
    ) {
        let (mut world, mut witness) = history(&steps);
        for probe in PROBES {
            world.delete("Probe", probe);
        }
        witness.observe(&world.state);
        world.time_us += 26 * HOUR;
        world.apply(Op::Tick(Tick {}));
        let account = world.account();
        prop_assert_eq!(account.unexplained, 0);
        prop_assert_eq!(account.pending, 0);
        prop_assert_eq!(world.state.assignments.len(), 0);
        prop_assert_eq!(account.planned, witness.planned());
        prop_assert_eq!(account.planned, account.good + account.bad + account.missed_total());
        prop_assert!(account.good <= witness.reported[0].len() as u64);
        prop_assert!(account.bad <= witness.reported[1].len() as u64);
    }
}
