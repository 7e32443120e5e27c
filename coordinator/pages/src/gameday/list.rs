//! The web page that lists game days. Game days in progress come first, then current failures, then
//! all the rest. A failure is current until a later game day of the same scenario passes or fails.

use std::collections::BTreeSet;

use maud::{Html, html};
use probity_api::{
    GameDay, GameDayPhase, GameDayResult, List, Metadata, Object, Scenario, ScenarioResult,
};
use probity_proto::text::shorten;

use super::page::result;
use super::start::scenario_forms;
use super::words::{is_judged, sentence};
use crate::ui::marks::{Mark, mark};
use crate::ui::shell::{Head, Section, Site, Tone, document, game_day_path};
use crate::ui::table::{Columns, contains_words, filter};
use crate::ui::times::{Now, moment};
use crate::ui::words::{names, optional, text};

const COLUMNS: Columns =
    Columns("of-game-days", &["Game day", "Result", "Summary", "Start", "User"]);
const TESTED: Columns = Columns("of-tests", &["Service", "Result", "Faults", "Time", "Game day"]);

/// Builds the web page that lists game days. `days` must be sorted newest first.
///
/// `words` is the viewer's search text. A game day is listed only if every word matches. The search
/// looks at the namespace, the name, the result and the person who started the game day.
pub fn gamedays(
    site: &Site,
    days: &List<GameDay>,
    scenarios: &List<Scenario>,
    words: &str,
) -> String {
    let (mut running, mut failed, mut others) = (Vec::new(), Vec::new(), Vec::new());
    let mut judged = BTreeSet::new();
    for day in &days.items {
        let is_newest = is_judged(&day.status)
            && judged.insert((&day.metadata.namespace, &day.status.plan.scenario));
        if day.status.phase != GameDayPhase::Ended {
            running.push(day);
        } else if is_newest && day.status.result == Some(GameDayResult::Failed) {
            failed.push(day);
        } else {
            others.push(day);
        }
    }
    let answer = match (running.first(), others.first()) {
        (Some(day), _) => format!("{} is running.", text(&day.metadata.name)),
        _ if !failed.is_empty() => {
            let scenarios = names(failed.iter().map(|day| day.status.plan.scenario.as_str()));
            format!("{scenarios} failed the last time.")
        }
        (None, Some(day)) if day.status.result == Some(GameDayResult::Passed) => {
            "The latest game day passed.".to_owned()
        }
        (None, Some(day)) => format!("The latest game day was {}.", optional(&day.status.result)),
        (None, None) => "No game day has run yet.".to_owned(),
    };
    let tone = if failed.is_empty() { Tone::Fine } else { Tone::Finding };
    let mut head = Head::new(Section::GameDays, tone, "game days", answer);
    if days.items.is_empty() {
        head.more = html! { "A game day injects real faults, and measures whether you are paged." };
    }
    let mut sections =
        [("Running", running), ("Latest failures", failed), ("Past game days", others)];
    for (_, days) in &mut sections {
        days.retain(|Object { metadata, status, .. }| {
            let texts =
                [metadata.namespace.as_str(), &metadata.name, result(status), &status.actor];
            contains_words(&texts, words)
        });
    }
    let tested = tests(scenarios, words);
    let [current @ .., ended] = &sections;
    let main = html! {
        @if scenarios.items.is_empty() && days.items.is_empty() { (without_scenarios()) }
        (scenario_forms(&site.may, scenarios, words))
        (filter("game days", words, sections.iter().map(|(_, days)| days.len()).sum()))
        @for (title, days) in current { (COLUMNS.section(title, days, |d| row(d, site.now()))) }
        (TESTED.section("Coverage", &tested, |test| test_row(test, site.now())))
        (COLUMNS.section(ended.0, &ended.1, |d| row(d, site.now())))
    };
    document(site, &head, &main)
}

fn without_scenarios() -> Html {
    html! {
        p.act { a.btn.main href="/drills" { "Try a drill first" } }
        p.note {
            "A drill only simulates failures. A game day needs a scenario: "
            code { "probity explain scenario" }
        }
    }
}

fn row(day: &Object<GameDay>, now: Now<'_>) -> Html {
    let Object { metadata, status, .. } = day;
    html! {
        tr {
            td {
                a href=(game_day_path(metadata)) data-row {
                    (mark(Mark::Made)) (text(&metadata.name))
                }
                " " small { (text(&metadata.namespace)) }
            }
            td.top.warn-t[status.result == Some(GameDayResult::Failed)] {
                (text(result(status)))
            }
            td.wide {
                @if let Some(outcome) = status.outcome() { (text(&shorten(&outcome, 120))) ". " }
                (sentence(status))
            }
            td data-l="began" { (moment(status.started_at, now)) }
            td data-l="by" { (text(&status.actor)) }
        }
    }
}

/// A service, with the namespace and the last result of a scenario that tests it.
type Test<'a> = (&'a str, &'a str, &'a ScenarioResult);

fn tests<'a>(scenarios: &'a List<Scenario>, words: &str) -> Vec<Test<'a>> {
    let mut all = Vec::new();
    for Object { metadata, status, .. } in &scenarios.items {
        let Some(last) = &status.last_result else { continue };
        all.extend(last.services.iter().map(|service| (&**service, &*metadata.namespace, last)));
    }
    all.retain(|(service, namespace, last)| {
        let (faults, result) = (last.faults.join(" "), optional(&last.result));
        contains_words(&[service, namespace, &last.game_day, &faults, &result], words)
    });
    all.sort_by_key(|(service, namespace, _)| (*namespace, *service));
    all
}

fn test_row((service, namespace, last): &Test<'_>, now: Now<'_>) -> Html {
    let day = Metadata {
        namespace: (*namespace).to_owned(),
        name: last.game_day.clone(),
        ..Metadata::default()
    };
    html! {
        tr {
            td { (text(service)) " " small { (text(namespace)) } }
            td.top.warn-t[last.result != Some(GameDayResult::Passed)] { (optional(&last.result)) }
            td.wide { (text(&last.faults.join(", "))) }
            td data-l="when" { (moment(last.ended_at, now)) }
            td data-l="game day" { a href=(game_day_path(&day)) { (text(&day.name)) } }
        }
    }
}
