//! Reads the statements of the read API and of `status.json`, by the names of their fields.

use probity_proto::times::{DAY_US, SECOND_US};
use serde_json::Value;

use crate::claims::{Between, Claim, Extent, Outage, Statement, Status, Subject};
use crate::history::{EPOCH_US, History, Set, TARGETS, ZONES};
use crate::sentences::list_of;
use crate::surfaces::Document;

struct Reader<'a> {
    history: &'a History,
    found: Vec<Statement>,
}

pub(crate) fn read(document: &Document, history: &History) -> Vec<Statement> {
    let json: Value = document.text.parse().expect("JSON");
    let mut reader = Reader { history, found: Vec::new() };
    for service in items(&json["services"]) {
        reader.read_service(service);
    }
    for item in items(&json["items"]) {
        match item["kind"].as_str() {
            Some("Probe") => reader.read_probe(item),
            Some("Incident") => reader.read_incident(&item["status"]),
            _ => reader.read_uptime(item),
        }
    }
    if json["services"].is_array() || json["month"].is_string() {
        reader.found.push(list_of(&reader.found, &document.source));
    }
    reader.found
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn time(value: &Value) -> Option<Between> {
    let at: jiff::Timestamp = value.as_str()?.parse().ok()?;
    Some(Between::exactly(at.as_microsecond() - EPOCH_US))
}

fn length(seconds: &Value) -> Option<Between> {
    let us = (seconds.as_f64()? * 1e6) as i64;
    Some(Between(us, us + SECOND_US))
}

/// The names among `all` that a value has anywhere.
fn named(value: &Value, all: &[&str]) -> Set {
    let text = value.to_string();
    let found = all.iter().enumerate().filter(|(_, name)| text.contains(**name));
    found.map(|(index, _)| 1 << index).sum()
}

impl Reader<'_> {
    /// The probes and targets that a value names. Without a target, all are meant.
    fn subject(&self, names: &[&Value]) -> Subject {
        let names = Value::from_iter(names.iter().copied().cloned());
        let all = self.history.probes.iter().enumerate();
        let found = all.filter(|(_, probe)| named(&names, &probe.names()) != 0);
        let probes: Set = found.map(|(index, _)| 1 << index).sum();
        let subject = Subject { probes, targets: named(&names, &TARGETS) };
        if subject.targets == 0 { subject.all_targets() } else { subject }
    }

    fn add(&mut self, subject: Subject, (name, value): (&str, &Value), claim: Option<Claim>) {
        if let Some(claim) = claim.filter(|_| subject.probes != 0) {
            self.found.push(Statement { subject, claim, quote: format!("{name}: {value}") });
        }
    }

    fn read_probe(&mut self, probe: &Value) {
        self.read_health(self.subject(&[&probe["metadata"]["name"]]), &probe["status"]);
        for check in items(&probe["status"]["checks"]) {
            self.read_health(self.subject(&[&check["check"]]), check);
        }
    }

    fn read_health(&mut self, subject: Subject, status: &Value) {
        let (verdict, health) = (&status["verdict"], &status["health"]);
        let said = match verdict.as_str() {
            Some("down") => Some(Status::VotedDown),
            Some("up") => Some(Status::Reachable),
            _ => None,
        };
        self.add(subject, ("verdict", verdict), said.map(Claim::Is));
        let since = time(&health["since"]);
        let (said, since) = match health["state"].as_str() {
            Some("down") => (Some(Status::Down), since.map(Claim::FailingSince)),
            Some("degraded") => (Some(Status::Degraded), since.map(Claim::FailingSince)),
            Some("recovering") => (Some(Status::Up), since.map(Claim::NoFailureSince)),
            Some("up") => (Some(Status::Up), since.map(Claim::UpSince)),
            Some("no data" | "pending") => (Some(Status::NoData), None),
            Some("paused") => (Some(Status::Paused), None),
            Some("maintenance") => (Some(Status::InWindow), None),
            _ => (None, None),
        };
        let zones = |field: &str| Some(named(&health[field], &ZONES)).filter(|zones| *zones != 0);
        let failing = zones("failingZones").map(Claim::FailsFrom);
        let working = zones("workingZones").map(Claim::WorksFrom);
        let lost = zones("unknownZones").filter(|_| health["state"] == "no data");
        // The time can be that of an SLO's alert, which is about all targets.
        let is_degraded = health["state"] == "degraded";
        self.add(
            if is_degraded { subject.all_targets() } else { subject },
            ("health", health),
            since,
        );
        for claim in [said.map(Claim::Is), failing, working, lost.map(Claim::LostFrom)] {
            self.add(subject, ("health", health), claim);
        }
        // The outage of a verdict begins when enough zones fail. That of an alert can be an SLO's.
        for fields in [&status["outage"], &health["outage"]] {
            let began = time(&fields["startedAt"]).map(Claim::FailingSince);
            if verdict == "down" {
                self.add(subject, ("outage", fields), began);
            } else {
                self.read_outage(subject.all_targets(), fields);
            }
        }
    }

    fn read_incident(&mut self, incident: &Value) {
        self.read_outage(self.subject(&[&incident["probes"]]), &incident["outage"]);
        for alert in items(&incident["alerts"]).map(|alert| &alert["status"]) {
            self.read_outage(self.subject(&[&alert["slo"]]), &alert["outage"]);
        }
    }

    fn read_outage(&mut self, subject: Subject, fields: &Value) {
        let Some(start) = time(&fields["startedAt"]) else { return };
        let has_pauses = fields["relapses"] != 0;
        // The field leaves the pauses out.
        let mut length = length(&fields["seconds"]).filter(|_| !has_pauses);
        let end = time(&fields["endedAt"]);
        let may_go_on = fields["state"] == "unknown" && fields["recoveredAt"].is_null();
        if fields["endUnseen"] == true || may_go_on {
            length = Some(Between(length.map_or(0, |least| least.0), DAY_US));
        }
        let outage = Outage { start: Some(start), end, length, has_pauses, listed: None };
        self.add(subject, ("outage", fields), Some(Claim::Outage(outage)));
        let (failed, slow) = (Claim::Is(Status::Failed), Claim::Is(Status::Failed).of_slow_runs());
        let kinds = match fields["kind"].as_str() {
            Some("errors") => vec![Claim::Is(Status::HadErrors)],
            Some("slow") => vec![slow],
            Some("failed and slow") => vec![failed, slow],
            _ => vec![failed],
        };
        for claim in kinds {
            self.add(subject, ("outage", fields), Some(claim));
        }
        let count = |field: &str| fields[field].as_u64().map(|count| count as usize);
        let (end, good) = (time(&fields["lastBadAt"]), count("goodRuns"));
        // Among runs of both kinds, the good ones are neither failed nor slow.
        let good = good.filter(|_| fields["kind"] != "failed and slow");
        // 0 stands for "not counted".
        let runs = |bad: usize| (bad > 0).then_some(Claim::Runs { start, end, bad, good });
        let slow_runs = count("slowRuns").unwrap_or(0);
        let failed_runs = count("badRuns").unwrap_or(0) - slow_runs;
        self.add(subject, ("outage", fields), runs(failed_runs));
        self.add(subject, ("outage", fields), runs(slow_runs).map(Claim::of_slow_runs));
    }

    fn read_uptime(&mut self, probe: &Value) {
        let name = &probe["metadata"]["name"];
        let (subject, down) = (self.subject(&[name]), &probe["downSeconds"]);
        self.add(subject, ("downSeconds", down), length(down).map(Claim::Downtime));
        let planned = &probe["maintenanceSeconds"];
        self.add(subject, ("maintenanceSeconds", planned), length(planned).map(Claim::Maintenance));
        self.read_share(subject, &probe["uptime"]);
        for entry in items(&probe["outages"]) {
            self.read_entry(self.subject(&[name, &entry["target"]]), entry);
        }
    }

    fn read_share(&mut self, subject: Subject, uptime: &Value) {
        let ppm = uptime.as_f64().map(|share| Between::exactly((share * 1e6) as i64));
        self.add(subject, ("uptime", uptime), ppm.map(Claim::Uptime));
    }

    fn read_entry(&mut self, subject: Subject, entry: &Value) {
        let extent = match entry["isPartial"].as_bool() {
            Some(true) => Extent::Partial,
            Some(false) => Extent::Full,
            None => Extent::Unstated,
        };
        let mut length = length(&entry["seconds"]).filter(|_| entry["noDataSeconds"] == 0);
        if entry["endUnseen"] == true {
            length = Some(Between(length.map_or(0, |least| least.0), DAY_US));
        }
        let outage = Outage {
            start: time(&entry["start"]),
            end: time(&entry["end"]).filter(|_| entry["isOngoing"] != true),
            length,
            has_pauses: false,
            listed: Some(extent),
        };
        self.add(subject, ("outage", entry), Some(Claim::Outage(outage)));
    }

    fn read_service(&mut self, service: &Value) {
        let (subject, state) = (self.subject(&[&service["name"]]), &service["state"]);
        let status = match state.as_str() {
            Some("down") => Status::AllDown,
            Some("partly") => Status::Degraded,
            Some("maintenance") => Status::UnderMaintenance,
            Some("working") if service["regionsWithoutData"].is_array() => Status::NoData,
            Some("working") => Status::Operational,
            _ => Status::NoData,
        };
        self.add(subject, ("state", state), Some(Claim::Is(status)));
        let regions = Some(named(&service["regions"], &ZONES)).filter(|zones| *zones != 0);
        self.add(subject, ("regions", &service["regions"]), regions.map(Claim::FailsFrom));
        self.read_share(subject, &service["uptime"]);
        for entry in items(&service["outages"]) {
            self.read_entry(subject, entry);
        }
    }
}
