//! The objectives, the budgeting method and the time window of an SLO.

use probity_proto::v1::*;

use super::*;

const BY_NAME: &str = "indicatorRef: web, objectives: [{target: 0.9}]";

#[test]
fn slo_that_earlier_releases_could_express_has_only_their_fields() {
    let fast = "{metricSource: {type: probity, spec: {probe: web, maxDuration: 1m}}}";
    let fields = format!(
        "indicator: {{metadata: {{name: a}}, spec: {{description: b, ratioMetric: {{good: {fast}, \
         total: {RUNS}}}}}}}, timeWindow: [{{duration: 1Q, isRolling: true}}], \
         budgetingMethod: Occurrences, objectives: [{{displayName: fast, targetPercent: 99.9}}], \
         alertPolicies: [{{alertPolicyRef: own}}]"
    );

    let expected = SloSpec {
        service: "shop".to_owned(),
        probe: "web".to_owned(),
        max_duration_us: MINUTE_US,
        window_us: 90 * DAY_US,
        target_ppm: 999_000,
        objective: "fast".to_owned(),
        policy: "own".to_owned(),
        ..SloSpec::default()
    };
    assert_eq!(slo(&fields, &[]), expected);
}

#[test]
fn several_objectives_are_all_listed_and_the_first_is_repeated() {
    let fields = format!(
        "indicator: {{spec: {{thresholdMetric: {QUERY}}}}}, objectives: [{{displayName: Fast, \
         target: 0.9, op: lt, value: 0.250}}, {{target: 0.99, op: gte, value: -1e3}}]"
    );

    let spec = slo(&fields, &[]);

    let objective = |name: &str, target_ppm, op: Comparison, limit: &str| ObjectiveSpec {
        display_name: name.to_owned(),
        target_ppm,
        threshold: Some(Threshold { op: op.into(), limit: limit.to_owned() }),
        ..ObjectiveSpec::default()
    };
    let expected = [
        objective("Fast", 900_000, Comparison::Lt, "0.25"),
        objective("", 990_000, Comparison::Gte, "-1000"),
    ];
    assert_eq!(spec.objectives, expected);
    assert_eq!((spec.objective.as_str(), spec.target_ppm), ("Fast", 900_000));
}

#[test]
fn objective_keeps_its_threshold_for_an_indicator_that_is_given_by_name() {
    let spec = slo("indicatorRef: web, objectives: [{target: 0.9, op: gt, value: 5}]", &[]);

    let expected = Threshold { op: Comparison::Gt.into(), limit: "5".to_owned() };
    assert_eq!(spec.indicator_ref, "web");
    assert_eq!(spec.objectives[0].threshold, Some(expected));
}

#[test]
fn composite_has_an_indicator_and_a_weight_in_each_objective() {
    let fields = format!(
        "objectives: [{{target: 0.9, {}, compositeWeight: 0.5}}, \
         {{target: 0.99, indicatorRef: db}}]",
        ratio_of(RUNS)
    );

    let spec = slo(&fields, &[]);

    let runs = ProbeIndicator { probe: "web".to_owned(), max_duration_us: 0 };
    let kind = Some(indicator_spec::Kind::Probe(runs));
    let indicator = Some(IndicatorSpec { kind, ..Default::default() });
    let expected = [
        ObjectiveSpec { target_ppm: 900_000, indicator, weight_milli: 500, ..Default::default() },
        ObjectiveSpec { target_ppm: 990_000, indicator_ref: "db".to_owned(), ..Default::default() },
    ];
    assert_eq!(spec.objectives, expected);
    assert_eq!((spec.probe.as_str(), spec.indicator), ("", None));
}

#[test]
fn slice_is_a_number_of_minutes_or_a_duration() {
    for (window, minutes) in [("5", 5), ("'60'", 60), ("120s", 2), ("8h", 480), ("1d", 1_440)] {
        let fields = format!(
            "indicatorRef: a, budgetingMethod: Timeslices, \
             objectives: [{{target: 0.9, timeSliceTarget: 0.95, timeSliceWindow: {window}}}]"
        );

        let spec = slo(&fields, &[]);

        assert_eq!(spec.method(), BudgetingMethod::Timeslices);
        assert_eq!(spec.objectives[0].slice_us, minutes * MINUTE_US, "{window}");
        assert_eq!(spec.objectives[0].slice_target_ppm, 950_000);
    }
}

#[test]
fn field_that_does_not_fit_its_slo_gets_a_warning_and_is_dropped() {
    let ratio = ratio_of(QUERY);
    let mean = format!("{ratio}, budgetingMethod: RatioTimeslices");
    for (around, needed, unused) in [
        (ratio.as_str(), "", "op: gt"),
        (&ratio, "", "value: 1"),
        (&ratio, "", "timeSliceWindow: 1m"),
        (&ratio, "", "timeSliceTarget: 0.9"),
        (&ratio, "", "compositeWeight: 2"),
        (&mean, "timeSliceWindow: 1m,", "timeSliceTarget: 0.9"),
        ("indicatorRef: a", "", "op: gt"),
    ] {
        let fields = |more| format!("{around}, objectives: [{{target: 0.9, {needed} {more}}}]");
        let key = unused.split(':').next().expect("a key");

        let spec = slo(&fields(unused), &[&format!("spec.objectives[0].{key}: has no effect")]);

        assert_eq!(spec, slo(&fields(""), &[]));
    }
}

#[test]
fn error_in_the_objectives_gets_one_message() {
    let threshold = format!("indicator: {{spec: {{thresholdMetric: {QUERY}}}}},");
    let (named, slices) = ("indicatorRef: a,", "indicatorRef: a, budgetingMethod: Timeslices,");
    let short = format!("{slices} timeWindow: [{{duration: 1h}}],");
    let both = format!("{named} {threshold}");
    let slice = |window| format!("{{target: 0.9, timeSliceTarget: 1, timeSliceWindow: {window}}}");
    let many = vec!["{target: 0.9}"; 17].join(", ");
    for (around, objectives, expected) in [
        ("", "{target: 0.9}", "indicator: is missing"),
        (&both, "{target: 0.9}", "indicatorRef: both indicator and indicatorRef are given"),
        (named, "{target: 0.9, indicatorRef: b}", "indicatorRef: an objective also has an"),
        ("", "{target: 0.9, indicatorRef: b}, {target: 0.9}", "objectives[1].indicator: is miss"),
        ("", "", "objectives: 0 objectives are given"),
        (named, &many, "objectives: 17 objectives are given (expected 1 to 16)"),
        (named, "{targetPercent: 100}", "objectives[0].targetPercent: an objective must be"),
        (&threshold, "{target: 0.9}", "objectives[0].op: is missing"),
        (&threshold, "{target: 0.9, op: lt}", "objectives[0].value: is missing"),
        (&threshold, "{target: 0.9, op: eq, value: 1}", "objectives[0].op: \"eq\" is unknown"),
        (&threshold, "{target: 0.9, op: lt, value: inf}", "objectives[0].value: invalid number"),
        (slices, "{target: 0.9}", "objectives[0].timeSliceWindow: is missing"),
        (slices, "{target: 0.9, timeSliceWindow: 1}", "objectives[0].timeSliceTarget: is missing"),
        (slices, &slice("7"), "objectives[0].timeSliceWindow: a slice cannot last 7m"),
        (slices, &slice("30s"), "objectives[0].timeSliceWindow: a slice cannot last 30s"),
        (slices, &slice("90m"), "objectives[0].timeSliceWindow: a slice cannot last 1h30m"),
        (slices, &slice("0"), "objectives[0].timeSliceWindow: a slice cannot last 0s"),
        (&short, &slice("2h"), "objectives[0].timeSliceWindow: a slice is longer than the time"),
        ("", "{target: 0.9, indicatorRef: a, compositeWeight: 0}", "objectives[0].compositeWeight"),
    ] {
        let spec = format!("service: a, {around} objectives: [{objectives}]");
        assert_error("SLO", &spec, &format!("spec.{expected}"));
    }
}

#[test]
fn window_without_a_calendar_is_rolling() {
    for (window, days) in [("", 30), (", timeWindow: [{duration: 1Y}]", 365)] {
        let spec = slo(&format!("{BY_NAME}{window}"), &[]);

        assert_eq!((spec.window_us, spec.calendar), (days * DAY_US, None), "{window}");
    }
}

#[test]
fn calendar_counts_months_or_days() {
    for (duration, start, usual_days, months, days, stored) in [
        ("1M", "2026-01-01 00:00:00", 30, 1, 0, "2026-01-01 00:00:00"),
        ("2Q, isRolling: false", "2026-01-01", 180, 6, 0, "2026-01-01 00:00:00"),
        ("1Y", "2026-04-06T12:45:00", 365, 12, 0, "2026-04-06 12:45:00"),
        ("2w", "2026-01-05 09:30", 14, 0, 14, "2026-01-05 09:30:00"),
        ("48h", "2026-01-01 00:00:00", 2, 0, 2, "2026-01-01 00:00:00"),
    ] {
        let calendar = format!("calendar: {{startTime: '{start}', timeZone: Asia/Kolkata}}");

        let spec =
            slo(&format!("{BY_NAME}, timeWindow: [{{duration: {duration}, {calendar}}}]"), &[]);

        let (start, time_zone) = (stored.to_owned(), "Asia/Kolkata".to_owned());
        assert_eq!(spec.calendar, Some(Calendar { start, time_zone, months, days }), "{duration}");
        assert_eq!(spec.window_us, usual_days * DAY_US, "{duration}");
    }
}

#[test]
fn error_in_a_window_gets_one_message() {
    let from = |start: &str| format!("calendar: {{startTime: '{start}', timeZone: UTC}}");
    let fine = from("2026-01-01");
    for (duration, more, expected) in [
        ("2Y", "", "duration: 2Y is out of range (expected 1h to 400d)"),
        ("1M", "isRolling: false", "calendar: is missing"),
        ("1M", &format!("isRolling: true, {fine}"), "calendar: both isRolling and calendar"),
        ("36h", &fine, "duration: 1d12h is not a whole number of days"),
        ("1M", "calendar: {startTime: 2026-01-01}", "calendar.timeZone: is missing"),
        ("1M", &from("2026-02-30 00:00:00"), "calendar.startTime: invalid time"),
        ("1M", &from("2026-01-01T00:00:00+01:00"), "calendar.startTime: invalid time"),
        ("1M", &from("0001-01-01 00:00:00"), "calendar.startTime: invalid time"),
        ("1M", &from("2026-01-01 00:10:00"), "calendar.startTime: a period cannot begin at 00:10"),
        ("1M", &from("2026-01-01 00:00:01"), "calendar.startTime: a period cannot begin"),
    ] {
        let spec = format!("service: a, {BY_NAME}, timeWindow: [{{duration: {duration}, {more}}}]");
        assert_error("SLO", &spec, &format!("spec.timeWindow[0].{expected}"));
    }
}
