//! The table of routes. A row shows which alerts a route matches, and when it notifies whom.

use maud::{Html, html};
use probity_api::Metadata;
use probity_proto::units::format_duration;
use probity_proto::v1::{RouteHours, RouteSpec};

use crate::ui::table::Columns;
use crate::ui::words::text;

pub(super) const COLUMNS: Columns =
    Columns("of-routes", &["Route", "Matchers", "Receivers", "Timing"]);
const DAYS: [&str; 7] = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];

/// The text in which the filter searches.
pub(super) fn search_text(route: &RouteSpec) -> String {
    let mut parts = vec![matchers(route), route.receivers.join(" ")];
    parts.extend(route.escalate.iter().map(|step| step.receivers.join(" ")));
    parts.join(" ")
}

pub(super) fn row(of: &Metadata, route: &RouteSpec) -> Html {
    html! {
        tr {
            td { (text(&of.name)) " " small { (text(&of.namespace)) } }
            td.wide data-l="matchers" { (text(&matchers(route))) }
            td.wide data-l="receivers" {
                (text(&route.receivers.join(", ")))
                @for step in &route.escalate {
                    "; " (text(&step.receivers.join(", ")))
                    " if unacknowledged for " (format_duration(step.after_us))
                }
            }
            td.wide data-l="timing" {
                @if let Some(hours) = &route.hours { (text(&schedule(hours))) } @else { "always" }
                @if route.repeat_every_us > 0 {
                    "; repeats every " (format_duration(route.repeat_every_us))
                }
            }
        }
    }
}

fn matchers(route: &RouteSpec) -> String {
    let all: Vec<_> = route.r#match.iter().map(|(key, value)| format!("{key}={value}")).collect();
    if all.is_empty() { "all alerts".to_owned() } else { all.join(", ") }
}

fn schedule(hours: &RouteHours) -> String {
    let open = DAYS.into_iter().enumerate().filter(|(bit, _)| hours.days & (1_u32 << *bit) != 0);
    let days: Vec<_> = open.map(|(_, day)| day).collect();
    let days = if days.len() == DAYS.len() { "daily".to_owned() } else { days.join(", ") };
    let clock = |minute: u32| format!("{:02}:{:02}", minute / 60, minute % 60);
    let until = if hours.until_minute == 0 { 24 * 60 } else { hours.until_minute };
    format!("{days} {}–{} {}", clock(hours.from_minute), clock(until), hours.time_zone)
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::Escalation;

    use super::*;

    #[test]
    fn row_has_matchers_and_escalations() {
        let route = RouteSpec {
            r#match: [("team".to_owned(), "<shop>".to_owned())].into(),
            receivers: vec!["chat".to_owned()],
            escalate: vec![Escalation { after_us: 600_000_000, receivers: vec!["pager".into()] }],
            ..RouteSpec::default()
        };

        let html = row(&Metadata::default(), &route).into_string();

        assert!(html.contains("team=&lt;shop&gt;"), "{html}");
        assert!(html.contains("chat; pager if unacknowledged for 10m"), "{html}");
    }

    #[test]
    fn schedule_has_days_and_times() {
        let hours =
            RouteHours { days: 0b101, from_minute: 510, until_minute: 0, time_zone: "UTC".into() };
        assert_eq!(schedule(&hours), "Mon, Wed 08:30–24:00 UTC");
    }
}
