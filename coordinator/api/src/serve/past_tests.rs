//! Tests the lists of the past against records that commands have moved into the archive.

use probity_coordinator_node::history_files::HistoryFiles;
use probity_core::{COMMAND_VERSION, Record, State, apply, history, next_deadline};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_replica::SegmentFiles;
use probity_rpc::access::{Caller, Credential, Grant};
use prost::Message;
use serde_json::Value;

use super::fixed_state::FixedState;
use crate::Scope;

/// 2026-06-01 00:00 UTC.
const START_US: i64 = 1_780_272_000_000_000;
const HOUR_US: i64 = 3_600_000_000;

struct Lab {
    state: State,
    index: u64,
    dir: tempfile::TempDir,
}

impl Lab {
    fn new() -> Lab {
        let dir = tempfile::tempdir().expect("a directory");
        let mut lab = Lab { state: State::new(), index: 0, dir };
        let cluster_id = "c".to_owned();
        let init = InitCluster { cluster_id, version: COMMAND_VERSION, ..InitCluster::default() };
        lab.apply(Op::InitCluster(init));
        lab
    }

    /// Applies a command, a second after the previous one.
    fn apply(&mut self, op: Op) {
        self.index += 1;
        let time_us = START_US + 1_000 * HOUR_US + self.index as i64 * 1_000_000;
        let (actor, op) = ("anna".to_owned(), Some(op));
        let command = Command { version: 1, time_us, actor, op, ..Command::default() };
        let result = apply(&mut self.state, self.index, &command);
        assert!(matches!(result.result, Some(command_result::Result::Applied(_))), "{result:?}");
        for segment in history::take_sealed(&mut self.state) {
            let files = HistoryFiles::new(self.dir.path());
            files.write_whole(segment.hash, &segment.data).expect("a file");
        }
    }

    fn annotate(&mut self, subject: &str, text: &str) {
        let [namespace, subject, text] = ["shop", subject, text].map(str::to_owned);
        self.apply(Op::Annotate(Annotate { namespace, subject, text, ..Annotate::default() }));
    }

    /// Stores a resolved alert as an older release did. Each number is an hour later.
    fn store(&mut self, namespace: &str, number: u64, incident: u64) {
        let fired_at_us = START_US + number as i64 * HOUR_US;
        let runs =
            BadRuns { first_us: fired_at_us, last_us: fired_at_us, bad: 5, ..Default::default() };
        let episode = EpisodeRecord {
            id: format!("{namespace}/probe:web-{number}/down#{number}"),
            namespace: namespace.to_owned(),
            slo: format!("probe:web-{number}"),
            rule: "down".to_owned(),
            labels: [("filler".to_owned(), "x".repeat(2_000))].into(),
            number,
            incident,
            fired_at_us,
            resolved_at_us: fired_at_us + 60_000_000,
            outage: Some(runs),
            ..EpisodeRecord::default()
        };
        let stored = episode.encode_to_vec();
        self.state.load(EpisodeRecord::TABLE, &episode.id, &stored).expect("an episode");
    }

    /// Gives the records of a deleted probe to a new one. Both are `NAMESPACE/NAME`.
    fn rename(&mut self, from: &str, to: &str) {
        let [from, to] = [from, to].map(|path| {
            let (namespace, name) = path.split_once('/').expect("a namespace and a name");
            let [kind, namespace, name] = ["Probe", namespace, name].map(str::to_owned);
            ResourceKey { kind, namespace, name }
        });
        self.state.identities.put(IdentityRecord {
            namespace: from.namespace.clone(),
            probe: from.name.clone(),
            deleted_at_us: START_US,
            ..IdentityRecord::default()
        });
        let ResourceKey { kind, namespace, name } = to.clone();
        let spec = Some(resource::Spec::Probe(ProbeSpec::default()));
        self.apply(Op::ApplyResources(ApplyResources {
            base_revision: self.state.meta().resource_revision,
            put: vec![Resource { kind, namespace, name, spec, ..Resource::default() }],
            renames: vec![Rename { from: Some(from), to: Some(to) }],
            ..ApplyResources::default()
        }));
    }

    /// Moves the surplus of alerts to the archive, and writes its files.
    fn trim(&mut self) {
        self.state.meta_mut().is_trim_due = true;
        self.apply(Op::Tick(Tick {}));
        for _ in 0..20 {
            if next_deadline(&self.state).is_some() {
                self.apply(Op::Tick(Tick {}));
            }
        }
    }

    fn fixed(&self) -> FixedState {
        let files = Some(HistoryFiles::new(self.dir.path()));
        let mut fixed = FixedState::of(self.state.clone());
        fixed.files = files;
        fixed
    }
}

fn scope(grant: &str) -> Scope {
    let grants = [Grant::parse(grant).expect("a grant")].into_iter().collect();
    let (name, origin) = ("me".to_owned(), String::new());
    Scope::of(&Caller { name, grants, credential: Credential::Absent, origin })
}

fn read(fixed: &FixedState, path: &str, grant: &str) -> Value {
    let mut value = fixed.read(&format!("/api/v1/{path}"), &scope(grant)).expect(path);
    value["asOf"].take();
    value
}

/// The names in all pages of a list, as numbers.
fn numbers(fixed: &FixedState, path: &str, grant: &str) -> Vec<u64> {
    let mut all = Vec::new();
    let mut from = String::new();
    loop {
        let page = read(fixed, &format!("{path}&limit=97&continue={from}"), grant);
        let items = page["items"].as_array().expect("items");
        all.extend(
            items.iter().filter_map(|i| i["metadata"]["name"].as_str()?.parse::<u64>().ok()),
        );
        let Some(next) = page["continue"].as_str() else { return all };
        from = next.to_owned();
    }
}

/// 800 incidents of `shop`. The first has a note, and an additional alert in `search`.
fn with_incidents() -> Lab {
    let mut lab = Lab::new();
    lab.store("search", 2, 1);
    for number in [1].into_iter().chain(3..=801) {
        lab.store("shop", number, number);
    }
    lab.annotate("Incident/1", "the disk was full");
    lab
}

#[test]
fn archived_incident_reads_as_before_for_each_reader() {
    let mut lab = with_incidents();
    let views = |lab: &Lab| {
        let fixed = lab.fixed();
        ["viewer", "viewer:shop"].map(|grant| read(&fixed, "incidents/shop/1", grant))
    };
    let before = views(&lab);

    lab.trim();

    assert_eq!(lab.state.episodes.iter().filter(|e| e.incident == 1).count(), 0);
    assert_eq!(views(&lab), before);
    assert_eq!(before.map(|view| view["status"]["alertCount"].as_u64()), [Some(2), Some(1)]);
}

#[test]
fn note_outlasts_a_flood_of_annotations() {
    let mut lab = with_incidents();
    lab.trim();

    (0..2_001).for_each(|_| lab.annotate("Probe/web", "deployed"));

    assert!(lab.state.annotations.iter().all(|a| a.subject == "Probe/web"));
    let timeline = read(&lab.fixed(), "incidents/shop/1", "viewer")["status"]["timeline"].take();
    assert!(timeline.to_string().contains("anna: the disk was full"), "{timeline}");
}

#[test]
fn list_has_each_incident_once_from_the_state_and_the_archive() {
    let mut lab = with_incidents();
    lab.trim();
    let fixed = lab.fixed();

    for (query, grant, expected) in [
        ("", "viewer", Vec::from_iter((3..=801).rev().chain([1]))),
        ("", "viewer:search", vec![1]),
        ("", "viewer:billing", vec![]),
        ("since=2026-06-02&until=2026-06-02T03:00:00Z", "viewer", vec![26, 25, 24]),
        ("for=probe/web-7", "viewer", vec![7]),
    ] {
        let listed = numbers(&fixed, &format!("incidents?{query}"), grant);

        assert_eq!(listed, expected, "{query} as {grant}");
    }
}

#[test]
fn archived_incident_is_found_under_the_present_name() {
    let mut lab = with_incidents();
    lab.trim();

    lab.rename("shop/web-7", "shop/store");
    lab.rename("shop/web-8", "pay/till");

    let fixed = lab.fixed();
    for (query, grant, expected) in [
        ("namespace=shop&for=Probe/store", "viewer:shop", vec![7]),
        ("namespace=pay&for=Probe/till", "viewer", vec![8]),
        ("for=probe/till", "viewer", vec![8]),
        ("for=Probe/till", "viewer:pay", vec![8]),
        ("for=Probe/till", "viewer:shop", vec![]),
        ("for=Probe/web-8", "viewer", vec![]),
        ("namespace=pay", "viewer", vec![8]),
        ("", "viewer:pay", vec![8]),
        (
            "namespace=shop&since=2026-06-01T06:30:00Z&until=2026-06-01T09:30:00Z",
            "viewer",
            vec![9, 7],
        ),
    ] {
        let listed = numbers(&fixed, &format!("incidents?{query}"), grant);

        assert_eq!(listed, expected, "{query} as {grant}");
    }
}

#[test]
fn archived_incident_moves_with_its_probe_and_its_notes() {
    let mut lab = with_incidents();
    lab.annotate("Incident/8", "the till was off");
    lab.trim();

    lab.rename("shop/web-8", "pay/till");

    let fixed = lab.fixed();
    for (path, grant) in [("incidents/pay/8", "viewer:pay"), ("incidents/shop/8", "viewer")] {
        let incident = read(&fixed, path, grant);
        assert_eq!(incident["metadata"]["namespace"], "pay", "{path}");
        let text = incident.to_string();
        assert!(text.contains("the till was off") && !text.contains("web-8"), "{text}");
    }
    assert!(fixed.read("/api/v1/incidents/shop/8", &scope("viewer:shop")).is_err());
}

#[test]
fn chart_of_a_probe_has_its_archived_incident() {
    let mut lab = with_incidents();
    lab.trim();
    lab.rename("shop/web-8", "pay/till");

    let fixed = lab.fixed();
    let [namespace, name] = ["pay", "till"].map(str::to_owned);
    let found =
        FixedState::done(crate::surroundings::read(&fixed, scope("viewer:pay"), namespace, name));

    let marks = found.events.iter().filter(|event| !event.incidents.is_empty());
    assert_eq!(Vec::from_iter(marks.map(|event| event.path.as_str())), ["/incidents/pay/8"]);
}

#[test]
fn slo_has_the_archived_incident_of_its_renamed_probe() {
    let mut lab = with_incidents();
    lab.trim();
    lab.rename("shop/web-7", "shop/store");
    let spec = SloSpec { probe: "store".to_owned(), ..SloSpec::default() };
    let [kind, namespace, name] = ["SLO", "shop", "sales"].map(str::to_owned);
    let spec = Some(resource::Spec::Slo(spec));
    let slo = Resource { kind, namespace, name, spec, ..Resource::default() };
    lab.state.resources.put(slo.clone());

    let (fixed, scope) = (lab.fixed(), scope("viewer:shop"));
    let found = FixedState::done(crate::slo::events::read(&fixed, &scope, slo.namespace, slo.name));

    let incidents = found.events.iter().flat_map(|event| &event.incidents);
    assert_eq!(Vec::from_iter(incidents), [&7]);
}

#[test]
fn monthly_report_has_the_incidents_of_its_labels_and_its_month() {
    let mut lab = with_incidents();
    lab.trim();
    lab.rename("shop/web-7", "shop/store");
    // Incident 700 is still in the state, and incident 800 is in July.
    for name in ["store", "web-700", "web-800"] {
        let [kind, namespace, name] = ["Probe", "shop", name].map(str::to_owned);
        let labels = [("team".to_owned(), "pay".to_owned())].into();
        lab.state.resources.put(Resource { kind, namespace, name, labels, ..Resource::default() });
    }

    let fixed = lab.fixed();
    for (query, grant, expected) in [
        ("month=2026-06&selector=team=pay", "viewer:shop", vec![7, 700]),
        ("month=2026-07&selector=team=pay", "viewer:shop", vec![800]),
        ("month=2026-06&selector=team=ads", "viewer:shop", vec![]),
        ("month=2026-06&selector=team=pay", "viewer:search", vec![]),
    ] {
        let report = read(&fixed, &format!("uptime?{query}"), grant);

        let incidents = report["incidents"].as_array().into_iter().flatten();
        let mut listed = Vec::from_iter(incidents.filter_map(|one| one["number"].as_u64()));
        listed.sort_unstable();
        assert_eq!(listed, expected, "{query} as {grant}");
    }
}

#[test]
fn list_counts_the_files_that_it_lacks() {
    let mut lab = with_incidents();
    lab.trim();
    let mut files = HistoryFiles::new(lab.dir.path());
    let all = files.list();
    all.iter().for_each(|hash| files.remove(*hash));

    let list = lab.fixed().read("/api/v1/incidents", &scope("viewer")).expect("a list");

    assert!(!all.is_empty());
    assert_eq!(list["asOf"]["missingFiles"], all.len());
}

#[test]
fn archived_game_day_is_listed_after_the_recent_ones_and_takes_notes() {
    let day = |name: &str, hours: i64| GameDayRecord {
        plan: Some(GameDayPlan {
            namespace: "shop".to_owned(),
            name: name.to_owned(),
            ..Default::default()
        }),
        started_at_us: START_US + hours * HOUR_US,
        ended_at_us: START_US + hours * HOUR_US + 1,
        ..GameDayRecord::default()
    };
    let summary = ArchivedGameDay { day: Some(day("1", 1)), ..ArchivedGameDay::default() };
    let mut lab = Lab::new();
    lab.state.game_days.put(GameDayRecord { phase: GameDayPhase::Ended as i32, ..day("2", 2) });
    lab.state.meta_mut().archive = Some(ArchiveProgress { next_serial: 1, ..Default::default() });
    lab.state.archive_queue.put(ArchivedRecord {
        kind: ArchiveKind::GameDay as i32,
        share: "shop".to_owned(),
        order: START_US + HOUR_US,
        // The hash of `GameDay/1`.
        subjects: 0xefa6b03c_u32.to_be_bytes().to_vec().into(),
        summary: summary.encode_to_vec().into(),
        ..ArchivedRecord::default()
    });

    assert_eq!(numbers(&lab.fixed(), "gamedays?", "viewer:shop"), [2, 1]);
    assert_eq!(numbers(&lab.fixed(), "gamedays?", "viewer:search").len(), 0);
    lab.annotate("GameDay/1", "the fix works");
    let shown = read(&lab.fixed(), "gamedays/shop/1", "viewer:shop");
    assert_eq!(shown["status"]["timeline"][0]["detail"], "by anna: the fix works");
}

#[test]
fn audit_log_keeps_all_records_of_a_flood() {
    let mut lab = Lab::new();
    lab.annotate("Probe/ledger", "the first change");

    (0..4_000).for_each(|_| lab.annotate("Probe/web", "deployed"));

    let fixed = lab.fixed();
    let sequences = numbers(&fixed, "audit?", "viewer");
    assert_eq!(sequences, Vec::from_iter(sequences[0]..sequences[0] + 4_002));
    assert_eq!(numbers(&fixed, "audit?", "viewer:shop").len(), 4_001);
    assert_eq!(numbers(&fixed, "audit?", "viewer:search").len(), 0);
    let first = read(&fixed, "audit?for=Probe/ledger", "viewer:shop");
    assert_eq!(first["items"][0]["status"]["after"], "the first change");
}
