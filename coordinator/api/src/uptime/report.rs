//! Reads the uptime and the outages of all probes in one month, from their history. A deleted
//! probe is in the reports of the months in which it has results.

use std::collections::BTreeMap;
use std::ops::Range;

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};
use probity_api::{Answer, History, Labels, Metadata, ProbeUptime, UptimeReport};
use probity_coordinator_node::{Live, ProposeError, dates};
use probity_core::history::{Tier, pruned_until_us};
use probity_core::{Key, Record, State, checks, path_key, shown_name};
use probity_proto::ResourceKind;
use probity_proto::times::HOUR_US;
use probity_proto::v1::{IdentityRecord, Resource};
use serde_json::Value;

use super::history::{CHECKS_MAX, HistoryOf, Period, histories};
use crate::fleet::as_of::as_of;
use crate::read::error::{ViewError, bad_request};
use crate::read::incremental::{StateReader, fold, fold_kind};
use crate::read::owner_texts::display_name;
use crate::read::scope::Scope;
use crate::read::selector::selects;

/// The hours of this many probes are in memory at once, which takes about 25 MiB with three zones.
const BATCH_MAX: usize = 50;
/// The outages of each target. A page has under 1,000 targets, so its JSON has a few MiB at most.
const OUTAGES_LISTED: usize = 20;

/// Which report a reader asks for.
#[derive(Debug, Clone, Default)]
pub struct UptimeQuery {
    /// Limits the report to one namespace.
    pub namespace: Option<String>,
    /// Limits the report to the probes and SLOs with these labels.
    pub selector: Labels,
    /// The first day of the month. `None`: the last month that is over.
    pub month: Option<Date>,
    /// The name of a time zone. Empty: UTC.
    pub time_zone: String,
    /// The `continue` value of the previous page.
    pub from: Option<String>,
}

/// A probe of the report.
struct Entry {
    of: HistoryOf,
    checks: usize,
    /// The time whose history has been pruned.
    pruned_us: Range<i64>,
    display_name: Option<Value>,
    deleted_at: Option<Timestamp>,
}

/// A log time as the history has it, after the corrections of the clocks.
fn by_date(state: &State, at_us: i64) -> i64 {
    let time = state.calendar();
    time.date_us(at_us) + time.ahead_us()
}

impl Entry {
    fn new(state: &State, namespace: &str, probe: &str, created_at_us: i64) -> Entry {
        let pruned_until_us = pruned_until_us(state, Tier::HOURS).unwrap_or(0);
        Entry {
            of: HistoryOf {
                namespace: namespace.to_owned(),
                probe: probe.to_owned(),
                target: None,
            },
            checks: checks::records_of_probe(state, namespace, probe).take(CHECKS_MAX).count(),
            pruned_us: by_date(state, created_at_us)..by_date(state, pruned_until_us),
            display_name: None,
            deleted_at: None,
        }
    }

    fn of_deleted(state: &State, deleted: &IdentityRecord) -> Entry {
        Entry {
            checks: CHECKS_MAX.min(deleted.targets as usize),
            display_name: serde_json::from_str(&deleted.display_name_json).ok(),
            deleted_at: Some(dates::timestamp(deleted.deleted_at_us)),
            ..Entry::new(state, &deleted.namespace, &deleted.probe, deleted.created_at_us)
        }
    }

    /// Orders the entries, and is the `continue` value of a page that ends with this one.
    fn key(&self) -> Key {
        path_key([&self.of.namespace, &self.of.probe])
    }
}

/// The probes of one page, in batches that are read together.
#[derive(Default)]
struct Chosen {
    batches: Vec<Vec<Entry>>,
    /// The deleted probes that have not had their turn, by their keys.
    deleted: BTreeMap<Key, Entry>,
    /// The most checks that a probe of the last batch has.
    widest: usize,
    checks: usize,
    has_more: bool,
}

impl Chosen {
    fn add_present(&mut self, state: &State, probe: &Resource) {
        if self.has_more {
            return;
        }
        let mut entry = Entry::new(state, &probe.namespace, &probe.name, probe.created_at_us);
        entry.display_name = display_name(probe);
        let key = entry.key();
        // The probe can have been created again since the deleted ones were read.
        self.deleted.remove(&key);
        while let Some(earlier) = self.deleted.first_entry().filter(|first| *first.key() < key) {
            let earlier = earlier.remove();
            self.add(earlier);
        }
        self.add(entry);
    }

    fn add(&mut self, entry: Entry) {
        if self.checks >= CHECKS_MAX {
            self.has_more = true;
            return;
        }
        let checks = entry.checks.max(1);
        self.checks += checks;
        self.widest = self.widest.max(checks);
        // The probes of a batch get equal shares of the limit for checks.
        let room = BATCH_MAX.min(CHECKS_MAX / self.widest);
        match self.batches.last_mut().filter(|batch| batch.len() < room) {
            Some(batch) => batch.push(entry),
            None => {
                self.widest = checks;
                self.batches.push(vec![entry]);
            }
        }
    }
}

/// Reads one page of the report, limited to what `scope` may see.
pub(crate) async fn read(
    node: &impl StateReader,
    scope: &Scope,
    query: UptimeQuery,
) -> Result<Result<Answer<UptimeReport>, ViewError>, ProposeError> {
    let (as_of, now_us) =
        node.read_state("uptime", |state, live| (as_of(state, live), state.now())).await?;
    let allowed = query.namespace.iter().try_for_each(|namespace| scope.must_see(namespace));
    let (mut report, hours_us) = match allowed.and_then(|()| begin(&query, now_us)) {
        Ok(begun) => begun,
        Err(refused) => return Ok(Err(refused)),
    };
    let length_us = hours_us.end - hours_us.start;
    let period = Period { length_us, until_us: Some(hours_us.end), step_us: Some(HOUR_US) };
    let chosen = choose(node, scope.clone(), query, hours_us.clone()).await?;
    if chosen.has_more {
        let last = chosen.batches.last().and_then(|batch| batch.last());
        report.next = last.map(|entry| entry.key().to_string());
    }
    for batch in chosen.batches {
        let probes = Vec::from_iter(batch.iter().map(|entry| entry.of.clone()));
        let found = match length_us {
            ..=0 => vec![History::default(); batch.len()],
            _ => histories(node, probes, period).await?,
        };
        for (entry, history) in batch.into_iter().zip(found) {
            let Entry { of, pruned_us, display_name, deleted_at, .. } = entry;
            let mut probe = item(of, history, length_us);
            probe.is_pruned = pruned_us.start.max(hours_us.start) < pruned_us.end.min(hours_us.end);
            probe.metadata.display_name = display_name;
            probe.deleted_at = deleted_at;
            if deleted_at.is_none() || probe.uptime.is_some() || probe.lacks_files {
                report.items.push(probe);
            }
        }
    }
    Ok(Ok(Answer { as_of, body: report }))
}

/// Returns the report without probes, and the past part of the hours that begin in its month.
fn begin(query: &UptimeQuery, now_us: i64) -> Result<(UptimeReport, Range<i64>), ViewError> {
    let name = if query.time_zone.is_empty() { "UTC" } else { &query.time_zone };
    let zone = TimeZone::get(name).map_err(|_| {
        bad_request(format!("unknown time zone {name:?}: expected a name such as Europe/Berlin"))
    })?;
    let this_month = zone.to_datetime(dates::timestamp(now_us)).date().first_of_month();
    let month = query.month.unwrap_or(this_month.saturating_sub(1.month()));
    let ahead_us = Tier::HOURS.buckets_in(dates::ahead_us()) * HOUR_US;
    let [from_us, until_us] = [month, month.saturating_add(1.month())].map(|day| {
        let start = zone.to_timestamp(day.into()).unwrap_or(Timestamp::MAX);
        (start.as_microsecond().max(0) + HOUR_US - 1) / HOUR_US * HOUR_US + ahead_us
    });
    let report = UptimeReport {
        month: month.strftime("%Y-%m").to_string(),
        time_zone: zone.iana_name().unwrap_or(name).to_owned(),
        is_open: until_us > now_us,
        ..UptimeReport::default()
    };
    Ok((report, from_us..until_us.min(now_us)))
}

/// Chooses the present probes, and the deleted ones that existed in `hours_us`.
async fn choose(
    node: &impl StateReader,
    scope: Scope,
    query: UptimeQuery,
    hours_us: Range<i64>,
) -> Result<Chosen, ProposeError> {
    let UptimeQuery { namespace: wanted, selector, from, .. } = query;
    let is_wanted = move |namespace: &str, name: &str, labels: &Labels| {
        scope.may_read(namespace)
            && selects(&selector, labels)
            && wanted.as_ref().is_none_or(|wanted| wanted == namespace)
            && from.as_ref().is_none_or(|from| path_key([namespace, name]).as_str() > from.as_str())
    };
    let is_deleted_wanted = is_wanted.clone();
    let see = move |chosen: &mut Chosen, state: &State, _: &Live<'_>, one: &IdentityRecord| {
        if one.deleted_at_us != 0
            && chosen.deleted.len() <= CHECKS_MAX
            && by_date(state, one.created_at_us) < hours_us.end
            && by_date(state, one.deleted_at_us) > hours_us.start
            && is_deleted_wanted(&one.namespace, &one.probe, &one.labels)
        {
            chosen.deleted.insert(one.key(), Entry::of_deleted(state, one));
        }
    };
    let chosen = fold(node, |state| &state.identities, Chosen::default(), see).await?;
    let see = move |chosen: &mut Chosen, state: &State, _: &Live<'_>, probe: &Resource| {
        if is_wanted(&probe.namespace, &probe.name, &probe.labels) {
            chosen.add_present(state, probe);
        }
    };
    let mut chosen = fold_kind(node, ResourceKind::Probe, chosen, see).await?;
    for entry in std::mem::take(&mut chosen.deleted).into_values() {
        chosen.add(entry);
    }
    Ok(chosen)
}

fn item(of: HistoryOf, history: History, length_us: i64) -> ProbeUptime {
    let History { total, mut outages, targets_left_out, missing_files, .. } = history;
    let sum = |seconds: &[f64]| (seconds.iter().fold(0.0, |sum, s| sum + s) * 1e3).round() / 1e3;
    let watched_seconds = sum(&total.watched_seconds);
    let outage_count = outages.len();
    outages.sort_by(|a, b| b.length_seconds().total_cmp(&a.length_seconds()));
    let mut counts = BTreeMap::<String, usize>::new();
    outages.retain(|outage| {
        let count = counts.entry(outage.target.clone()).or_default();
        *count += 1;
        *count <= OUTAGES_LISTED
    });
    outages.shrink_to_fit();
    outages.sort_by_key(|outage| outage.start);
    let name = shown_name(&of.probe).to_owned();
    ProbeUptime {
        metadata: Metadata { namespace: of.namespace, name, ..Metadata::default() },
        uptime: total.uptime(usize::MAX),
        watched_seconds,
        covered: (watched_seconds * 1e6 / length_us.max(1) as f64).min(1.0),
        down_seconds: sum(&total.down_seconds),
        maintenance_seconds: sum(&total.maintenance_seconds),
        outage_count,
        outages,
        targets_left_out,
        lacks_files: missing_files > 0,
        is_pruned: false,
        deleted_at: None,
    }
}

#[cfg(test)]
mod tests {
    use probity_api::DownPeriod;
    use probity_proto::v1::{HistorySegmentRecord, HistoryTier};
    use probity_rpc::access::{Caller, Credential, Grant};

    use super::*;
    use crate::FixedState;

    fn us(time: &str) -> i64 {
        time.parse::<Timestamp>().expect("a time").as_microsecond()
    }

    #[test]
    fn last_month_is_whole_on_the_last_day_of_this_one() {
        for (now, zone, from, until) in [
            ("2026-08-31T23:59Z", "", "2026-07-01T00:00Z", "2026-08-01T00:00Z"),
            ("2026-03-31T12:00Z", "", "2026-02-01T00:00Z", "2026-03-01T00:00Z"),
            ("2026-03-31T23:00Z", "Europe/Berlin", "2026-02-28T23:00Z", "2026-03-31T22:00Z"),
            ("2027-01-31T12:00Z", "Asia/Kolkata", "2026-11-30T19:00Z", "2026-12-31T19:00Z"),
        ] {
            let query = UptimeQuery { time_zone: zone.to_owned(), ..UptimeQuery::default() };

            let (_, hours_us) = begin(&query, us(now)).expect("a report");

            assert_eq!(hours_us, us(from)..us(until), "{now}");
            assert!(us(now) - hours_us.start < Tier::HOURS.kept_us, "{now}");
        }
    }

    fn shop_viewer() -> Scope {
        Scope::of(&Caller {
            name: "me".to_owned(),
            grants: vec![Grant::parse("viewer:shop").expect("a grant")],
            credential: Credential::Absent,
            origin: String::new(),
        })
    }

    #[test]
    fn long_outages_of_one_target_do_not_displace_those_of_another() {
        let outage = |target: &str, down_seconds| DownPeriod {
            target: target.to_owned(),
            down_seconds,
            ..DownPeriod::default()
        };
        let mut outages = vec![outage("old", 600.0); 30];
        outages.push(outage("shop", 25.0));

        let probe = item(HistoryOf::default(), History { outages, ..History::default() }, HOUR_US);

        assert_eq!(probe.outage_count, 31);
        assert_eq!(probe.outages[OUTAGES_LISTED].target, "shop");
    }

    #[test]
    fn longest_outage_has_its_length_even_if_some_zones_worked() {
        let end = Timestamp::from_second(870).expect("a time");
        let outages = vec![DownPeriod { end, down_seconds: 424.0, ..DownPeriod::default() }];

        let probe = item(HistoryOf::default(), History { outages, ..History::default() }, HOUR_US);

        assert_eq!(probe.longest_seconds(), Some(870.0));
    }

    #[test]
    fn report_has_the_display_name() {
        let mut state = State::new();
        state.resources.put(Resource {
            kind: ResourceKind::Probe.name().to_owned(),
            namespace: "shop".to_owned(),
            name: "web".to_owned(),
            document_json: r#"{"metadata": {"displayName": "=Tom, Co"}}"#.to_owned(),
            ..Resource::default()
        });

        let page = FixedState::of(state).read("/api/v1/uptime", &shop_viewer()).expect("a page");

        let lines = serde_json::from_value::<UptimeReport>(page).expect("a report").csv();
        assert!(lines[1].ends_with(r#","'=Tom, Co",0.000"#), "{lines:?}");
    }

    #[test]
    fn pruned_month_says_so() {
        let mut state = State::new();
        state.meta_mut().time_us = us("2028-06-15T00:00Z");
        state.resources.put(Resource {
            kind: ResourceKind::Probe.name().to_owned(),
            namespace: "shop".to_owned(),
            name: "web".to_owned(),
            created_at_us: us("2026-02-10T00:00Z"),
            ..Resource::default()
        });
        state.history_segments.put(HistorySegmentRecord {
            tier: HistoryTier::Hours.into(),
            number: 55,
            until_us: us("2026-04-07T00:00Z"),
            ..HistorySegmentRecord::default()
        });
        let node = FixedState::of(state);
        for (month, summary) in [
            ("2026-01", "No probe has results in 2026-01."),
            ("2026-03", "The history of 2026-03 has been pruned, because of its age or size."),
            ("2026-05", "No probe has results in 2026-05."),
        ] {
            let page = node.read(&format!("/api/v1/uptime?month={month}"), &shop_viewer());

            let report: UptimeReport =
                serde_json::from_value(page.expect("a page")).expect("a report");
            assert_eq!(report.summary(), summary);
        }
    }

    #[test]
    fn pages_have_each_visible_probe_once() {
        let mut state = State::new();
        for number in 0..1_200 {
            state.resources.put(Resource {
                kind: ResourceKind::Probe.name().to_owned(),
                namespace: ["shop", "bank"][number % 2].to_owned(),
                name: format!("p{number:04}"),
                ..Resource::default()
            });
        }
        let node = FixedState::of(state);
        let scope = shop_viewer();
        let read = |query: &str| node.read(&format!("/api/v1/uptime?{query}"), &scope);

        let first = read("").expect("a page");
        let second = read("continue=shop/p0998").expect("a page");

        assert_eq!(first["continue"], "shop/p0998");
        assert_eq!(second["items"].as_array().map(Vec::len), Some(100));
        assert!(second["continue"].is_null(), "{}", second["continue"]);
        assert!(read("namespace=bank").is_err());
    }
}
