//! Selects the outages that users see, and describes them. The status page and its feed share both.

use super::model::{PublicStatus, Service, ServiceOutage, ServiceState};
use crate::health::downtime::Downtime;
use crate::ui::times::{Now, Zone};
use crate::ui::words::duration;

/// An outage with its service.
pub(super) struct Incident<'a> {
    pub(super) service: &'a Service,
    pub(super) outage: &'a ServiceOutage,
}

/// The outages of all services. One that lasts is left out while its service counts as working.
pub(super) fn incidents(status: &PublicStatus) -> impl Iterator<Item = Incident<'_>> {
    status.services.iter().flat_map(|service| {
        let is_working =
            service.state == ServiceState::Working && service.regions_without_data.is_none();
        let shown = service.outages.iter().filter(move |outage| !(is_working && outage.is_ongoing));
        shown.map(move |outage| Incident { service, outage })
    })
}

impl Incident<'_> {
    /// Whether the outage lasts, and current results show that.
    fn is_present(&self) -> bool {
        self.outage.is_ongoing
            && matches!(self.service.state, ServiceState::Partly | ServiceState::Down)
    }

    /// For example `Shop was down for 2 min 35 s.`
    pub(super) fn headline(&self) -> String {
        let ServiceOutage { seconds, is_estimate, is_partial, is_ongoing, .. } = *self.outage;
        let name = &self.service.name;
        let state = if is_partial { "degraded" } else { "down" };
        let rate = self.outage.error_percent.map(|n| format!("with an error rate of {n} %"));
        if self.is_present() {
            return match rate {
                Some(rate) => format!("{name} has errors, {rate}."),
                None => format!("{name} is {state}."),
            };
        }
        let length = Downtime { seconds: seconds as f64, is_estimate, ..Downtime::default() };
        let may_be_longer = self.outage.no_data_seconds > 0 || self.outage.end_unseen || is_ongoing;
        let at_least = if may_be_longer { "at least " } else { "" };
        match rate {
            Some(rate) => format!("{name} had errors for {at_least}{}, {rate}.", length.words()),
            None => format!("{name} was {state} for {at_least}{}.", length.words()),
        }
    }

    /// The start and the end. The text does not depend on the day on which it is read.
    pub(super) fn details(&self, zone: &Zone) -> String {
        let outage = self.outage;
        let then = Now { at: outage.start, zone };
        let is_one_day = then.local(outage.start).date() == then.local(outage.end).date();
        let start = then.format(outage.start, "%-d %b %T");
        let end = then.format(outage.end, if is_one_day { "%T %Z" } else { "%-d %b %T %Z" });
        let is_open = outage.end_unseen || outage.is_ongoing;
        let end = if is_open { format!("at least {end}") } else { end.to_string() };
        let before = if outage.began_earlier { "before " } else { "" };
        let test = if outage.had_game_day { " This includes a test that we ran." } else { "" };
        if self.is_present() {
            format!("Since {before}{start} {}.{test}", then.format(outage.start, "%Z"))
        } else if outage.is_estimate {
            format!("Between {start} and {end}.{test}")
        } else if outage.no_data_seconds > 0 {
            let gap = duration(outage.no_data_seconds as f64);
            format!("From {before}{start} to {end}, including {gap} without data.{test}")
        } else {
            format!("From {before}{start} to {end}.{test}")
        }
    }
}
