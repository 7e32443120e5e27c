use super::*;

const STREAM: Stream = Stream::Downstream;
const MS: u64 = 1_000;

/// A chain with its queue, and a clock that the test sets.
struct Bench {
    chain: Chain,
    queue: VecDeque<Departure>,
    dice: Dice,
}

impl Bench {
    fn new(effects: &[Effect]) -> Bench {
        Bench::of_connection(0, &toxics(effects))
    }

    fn of_connection(connection: u64, toxics: &[Toxic]) -> Bench {
        let dice = Dice { seed: 7, connection };
        let mut bench = Bench { chain: Chain::default(), queue: VecDeque::new(), dice };
        assert!(bench.change(0, toxics), "there was nothing to remove");
        bench
    }

    fn change(&mut self, now_us: u64, toxics: &[Toxic]) -> bool {
        self.chain.change(toxics, STREAM, self.dice, now_us, &mut self.queue)
    }

    fn push(&mut self, now_us: u64, event: Event) {
        self.chain.push(now_us, event, &mut self.queue);
    }

    fn data(&mut self, now_us: u64, bytes: usize) {
        self.push(now_us, Event::Data(vec![0; bytes].into()));
    }

    /// Returns one string for each queue entry: its send time in milliseconds, then its content.
    /// For example, `"100 5"` means 5 bytes at 100 ms, and `"100 end"` means that the stream ends
    /// at 100 ms.
    fn departures(&self) -> Vec<String> {
        let text = |departure: &Departure| {
            let event = match &departure.event {
                Event::Data(data) => data.len().to_string(),
                Event::End => "end".to_owned(),
                Event::Close => "close".to_owned(),
            };
            match departure.due_us {
                NEVER => format!("never {event}"),
                due_us => format!("{} {event}", due_us as f64 / MS as f64),
            }
        };
        self.queue.iter().map(text).collect()
    }
}

fn toxics(effects: &[Effect]) -> Vec<Toxic> {
    (0..).zip(effects).map(|(id, effect)| Toxic::always(id, STREAM, *effect)).collect()
}

fn latency(ms: u64) -> Effect {
    Effect::Latency { delay_us: ms * MS, jitter_us: 0 }
}

#[test]
fn each_toxic_decides_when_data_leaves() {
    let slicer = Effect::Slicer { size: 40, variation: 0, delay_us: 2 * MS };
    let cases: &[(&str, &[Effect], &[&str])] = &[
        ("none", &[], &["10 100", "20 end"]),
        ("latency", &[latency(300)], &["310 100", "310 end"]),
        ("bandwidth", &[Effect::Bandwidth { rate: 500 }], &["110 50", "210 50", "210 end"]),
        ("no bandwidth", &[Effect::Bandwidth { rate: 0 }], &["never 100", "never end"]),
        ("slow close", &[Effect::SlowClose { delay_us: 50 * MS }], &["10 100", "70 end"]),
        ("time-out", &[Effect::Timeout { after_us: None }], &["20 end"]),
        ("slicer", &[slicer], &["10 40", "12 40", "14 20", "20 end"]),
        ("limit", &[Effect::LimitData { bytes: 60 }], &["10 60", "10 close", "20 end"]),
        ("loss", &[Effect::Loss { ppm: 1_000_000 }], &["never 100", "never end"]),
        ("latency and slicer", &[latency(300), slicer], &["310 40", "312 40", "314 20", "316 end"]),
        (
            "limit and slow close",
            &[Effect::LimitData { bytes: 100 }, Effect::SlowClose { delay_us: 5 * MS }],
            &["10 100", "15 close", "25 end"],
        ),
    ];
    for (name, effects, expected) in cases {
        let mut bench = Bench::new(effects);
        bench.data(10 * MS, 100);
        bench.push(20 * MS, Event::End);
        assert_eq!(bench.departures(), *expected, "{name}");
    }
}

#[test]
fn connection_is_cut_when_a_toxic_says_so() {
    let reset = |waits_for_data| Effect::Reset { after_us: 30 * MS, waits_for_data };
    let cases = [
        (latency(300), None, None),
        (Effect::Timeout { after_us: None }, None, None),
        (Effect::Timeout { after_us: Some(0) }, Some((0, Cut::Close)), Some((0, Cut::Close))),
        (reset(false), Some((30 * MS, Cut::Reset)), Some((30 * MS, Cut::Reset))),
        (reset(true), None, Some((40 * MS, Cut::Reset))),
    ];
    for (effect, at_first, after_data) in cases {
        let mut bench = Bench::new(&[effect]);
        assert_eq!(bench.chain.cut(), at_first, "{effect:?}");
        bench.data(10 * MS, 100);
        assert_eq!(bench.chain.cut(), after_data, "{effect:?} after data");
    }
}

#[test]
fn slow_toxic_makes_the_sender_wait() {
    let mut bench = Bench::new(&[latency(5_000), Effect::Bandwidth { rate: 1_000 }]);
    bench.data(10 * MS, 100);
    assert_eq!(bench.chain.accepts_at_us, 10 * MS, "the link is busy for only 100 ms");
    bench.data(10 * MS, 1_000);
    assert_eq!(bench.chain.accepts_at_us, 1_010 * MS, "it is busy for 1.1 s");
    let mut bench = Bench::new(&[latency(5_000)]);
    bench.data(10 * MS, 1_000);
    assert_eq!(bench.chain.accepts_at_us, 10 * MS, "a long link is not a slow one");
}

#[test]
fn changed_toxics_apply_to_data_that_waits() {
    let mut bench = Bench::new(&[latency(300), Effect::LimitData { bytes: 150 }]);
    bench.data(10 * MS, 100);
    bench.push(20 * MS, Event::End);

    assert!(bench.change(50 * MS, &toxics(&[latency(100), Effect::LimitData { bytes: 150 }])));
    assert_eq!(bench.departures(), ["110 100", "110 end"]);

    assert!(bench.change(60 * MS, &[]));
    assert_eq!(bench.departures(), ["10 100", "20 end"], "both are due now");
}

#[test]
fn bytes_are_counted_once_when_toxics_change() {
    let limit = Effect::LimitData { bytes: 150 };
    let mut bench = Bench::new(&[latency(300), limit]);
    bench.data(10 * MS, 100);
    assert!(bench.change(50 * MS, &toxics(&[latency(200), limit])));
    bench.data(60 * MS, 100);
    assert_eq!(bench.departures(), ["210 100", "260 50", "260 close"]);
}

#[test]
fn removed_toxic_that_discarded_data_closes_the_connection() {
    let reset = Effect::Reset { after_us: MS, waits_for_data: true };
    for (effect, has_data, survives) in [
        (latency(300), true, true),
        (Effect::Loss { ppm: 1_000_000 }, true, true),
        (Effect::Timeout { after_us: None }, false, false),
        (reset, false, true),
        (reset, true, false),
        (Effect::LimitData { bytes: 50 }, false, true),
        (Effect::LimitData { bytes: 50 }, true, false),
    ] {
        let mut bench = Bench::new(&[effect]);
        if has_data {
            bench.data(10 * MS, 100);
        }
        assert_eq!(bench.change(20 * MS, &[]), survives, "{effect:?}, data: {has_data}");
    }
}

#[test]
fn toxicity_selects_the_same_connections_again() {
    let affected = |toxicity: f64| -> Vec<u64> {
        let toxic = Toxic { toxicity, ..Toxic::always(3, STREAM, latency(1)) };
        (0..1_000).filter(|c| !Bench::of_connection(*c, &[toxic]).chain.is_empty()).collect()
    };
    let some = affected(0.3);
    assert!((250..350).contains(&some.len()), "{} of 1000", some.len());
    assert_eq!(affected(0.3), some);
    assert!(some.iter().all(|c| affected(0.6).contains(c)), "a higher toxicity adds connections");
    assert_eq!((affected(0.0).len(), affected(1.0).len()), (0, 1_000));
}

#[test]
fn jitter_and_slices_stay_within_their_bounds() {
    let jitter = Effect::Latency { delay_us: 100 * MS, jitter_us: 20 * MS };
    let mut delays = Vec::new();
    for connection in 0..200 {
        let mut bench = Bench::of_connection(connection, &toxics(&[jitter]));
        bench.data(0, 1);
        delays.push(bench.queue[0].due_us);
    }
    delays.sort_unstable();
    assert!(delays[0] >= 80 * MS && delays[199] <= 120 * MS, "{delays:?}");
    assert!(delays[0] < 85 * MS && delays[199] > 115 * MS, "{delays:?}");

    let mut bench = Bench::new(&[Effect::Slicer { size: 10, variation: 30, delay_us: 0 }]);
    bench.data(0, 10_000);
    let sizes: Vec<usize> = bench.queue.iter().map(Departure::bytes).collect();
    assert_eq!(sizes.iter().sum::<usize>(), 10_000);
    assert!(sizes.iter().all(|size| (1..=40).contains(size)), "{sizes:?}");
}
