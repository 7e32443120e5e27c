//! The web page of drills: which failures would page nobody? It begins with the changes that close
//! most gaps. Then comes the map of probes by mode, with the worst probe first.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use maud::{Html, html};
use probity_api::{Drill, DrillFix, DrillOutcome, DrilledMode, List, Object};
use probity_proto::text::printable_lines;
use probity_proto::v1::DrillMode;

use crate::ui::shell::{Head, Section, Site, Tone, document, probe_path};
use crate::ui::table::{ROWS_MAX, contains_words, filter};
use crate::ui::times::ago;
use crate::ui::words::{capitalized, count, duration, names, text};

/// How many changes the page suggests above the map.
const CHANGES_MAX: usize = 3;

/// Builds the page from the newest drill of each probe. `words` filters the map. `namespaces` are
/// those that have probes.
pub fn drills(
    site: &Site,
    all: &List<Drill>,
    namespaces: &BTreeSet<String>,
    words: &str,
) -> String {
    let is_found = |drill: &&Object<Drill>| {
        let metadata = &drill.metadata;
        contains_words(&[&metadata.namespace, &metadata.name, metadata.shown_name()], words)
    };
    let mut rows: Vec<_> = all.items.iter().filter(is_found).collect();
    rows.sort_by_key(|drill| {
        Reverse([DrillOutcome::Gap, DrillOutcome::Unknown].map(|o| drill.status.count(&o)))
    });
    let main = html! {
        @if all.items.is_empty() {
            @if namespaces.is_empty() && !site.may.edit.is_empty() {
                p.act { a.btn.main href="/probes/new" { "Add a probe first" } }
            }
            p.note { "In a terminal: " code { "probity drill --all --quick" } }
        }
        (changes(&all.items))
        @if !all.items.is_empty() {
            section {
                h2 { "Time until an alert pages " small { "by probe and failure mode" } }
                (filter("drills", words, rows.len()))
                @if !rows.is_empty() { (map(&rows)) }
                p.note {
                    "A time with ~ is computed from a few runs and the rules. "
                    "A dash is a failure that cannot be shown to the probe. "
                    code { "probity describe drill NAME" } " has the reasons and the receivers."
                }
                p.note {
                    "A drill simulates failures against copies of a probe. It does not verify "
                    "that pages reach the on-call engineer, or that the probe tests what users "
                    "need."
                }
            }
        }
    };
    let mut head = head(site, &all.items);
    if all.items.iter().all(|drill| drill.status.result.is_some()) {
        head.actions = buttons(site, &all.items, namespaces);
    }
    document(site, &head, &main)
}

fn head(site: &Site, all: &[Object<Drill>]) -> Head {
    let drills = || all.iter().map(|drill| &drill.status);
    let total = |outcome| drills().map(|drill| drill.count(&outcome)).sum::<usize>();
    let shown: usize = drills().map(Drill::shown).sum();
    let (gaps, paged) = (total(DrillOutcome::Gap), total(DrillOutcome::Paged));
    let accepted = total(DrillOutcome::Accepted);
    let failures = count(shown as u64, "failure");
    let is_running = drills().any(|drill| drill.result.is_none());
    let outdated = drills().filter(|drill| drill.outdated).count();
    let would = if outdated > 0 { "would have paged" } else { "would page" };
    let (tone, sentence) = if all.is_empty() {
        (Tone::Fine, "No drill has run yet.".to_owned())
    } else if is_running {
        let tone = if gaps > 0 { Tone::Finding } else { Tone::Fine };
        (tone, format!("A drill is running: {} so far.", count(gaps as u64, "gap")))
    } else if drills().any(Drill::has_partial_gap) {
        (Tone::Finding, format!("{gaps} of {failures} {would} too few receivers, or too late."))
    } else if gaps > 0 {
        (Tone::Finding, format!("{gaps} of {failures} {would} nobody."))
    } else if shown == 0 {
        (Tone::Finding, "No failure could be shown.".to_owned())
    } else if let open @ 1.. = shown - paged - accepted {
        (Tone::Finding, format!("It is unknown whether {open} of {failures} {would}."))
    } else if accepted > 0 {
        (Tone::Fine, format!("{paged} of {failures} {would}, and the rest is accepted."))
    } else {
        (Tone::Fine, format!("All {failures} {would}."))
    };
    let mut head = Head::new(Section::Drills, tone, "drills", sentence);
    let is_covered = |drill: &&Drill| drill.count(&DrillOutcome::Paged) == drill.shown().max(1);
    head.more = html! {
        @if let Some(oldest) = drills().map(|drill| drill.started_at).min() {
            @let unknown = total(DrillOutcome::Unknown);
            @if gaps > 0 && unknown > 0 { b { "For " (unknown) " more, the result is unknown. " } }
            "The oldest drill began " (ago(oldest, site.now())) ". "
            (drills().filter(is_covered).count()) " of " (count(all.len() as u64, "drilled probe"))
            " paged for each failure. "
            @if outdated > 0 { "Later changes outdate " (count(outdated as u64, "result")) ". " }
            @if let Some(next) = drills().filter_map(|drill| drill.next_at).min() {
                "Next drill: " (ago(next, site.now())) "."
            }
        } @else {
            "A drill shows which failures would page. It breaks nothing, and sends no message."
        }
    };
    head
}

/// Starts quick drills of a namespace. They send no notification.
fn buttons(site: &Site, all: &[Object<Drill>], with_probes: &BTreeSet<String>) -> Html {
    let namespaces = all.iter().map(|drill| drill.metadata.namespace.as_str());
    let namespaces = namespaces.chain(with_probes.iter().map(String::as_str));
    let namespaces: BTreeSet<&str> = namespaces.filter(|n| site.may.drill.contains(n)).collect();
    html! {
        @if let Some(first) = namespaces.first() {
            form #drill .act data-post="/api/v1/drills" method="post" {
                @if namespaces.len() == 1 {
                    input type="hidden" name="namespace" value=(first);
                } @else {
                    select.btn name="namespace" aria-label="Namespace" {
                        @for namespace in &namespaces { option { (namespace) } }
                    }
                }
                button.btn.one { "Drill all " @if all.is_empty() { "probes" } @else { "again" } }
                @if all.iter().any(|drill| drill.status.next_at.is_none()) {
                    button.btn name="every" value="7d" { "Drill every week" }
                }
            }
        }
    }
}

fn changes(all: &[Object<Drill>]) -> Html {
    // Each change has the name of a probe once for each gap.
    let mut changes: BTreeMap<(&str, &str), Vec<&str>> = BTreeMap::new();
    for drill in all {
        for fix in drill.status.modes.iter().filter_map(fix_of_gap) {
            changes.entry((&fix.action, &fix.line)).or_default().push(drill.metadata.shown_name());
        }
    }
    let mut changes: Vec<_> = changes.into_iter().collect();
    changes.sort_by_key(|(_, gaps)| Reverse(gaps.len()));
    html! {
        @if !changes.is_empty() {
            section.first {
                h2 { "Suggested fixes " small { "words in capitals stand for your values" } }
                ol.do.changes {
                    @for ((action, line), gaps) in changes.iter().take(CHANGES_MAX) {
                        li {
                            b {
                                (count(gaps.len() as u64, "gap")) " of "
                                (names(gaps.iter().copied().collect::<BTreeSet<_>>())) "."
                            }
                            " " (capitalized(&text(action))) ":"
                            pre { code { (printable_lines(line)) } }
                        }
                    }
                }
            }
        }
    }
}

fn fix_of_gap(mode: &DrilledMode) -> Option<&DrillFix> {
    mode.fix.as_ref().filter(|_| mode.outcome == DrillOutcome::Gap)
}

/// The name and the title of each mode that was shown to any of the probes.
fn columns<'d>(rows: &[&'d Object<Drill>]) -> Vec<(&'d str, String)> {
    let modes = rows.iter().flat_map(|drill| &drill.status.modes);
    let shown = modes.filter(|mode| mode.outcome != DrillOutcome::NotShown);
    let mut all = Vec::from_iter(shown.map(|mode| mode.mode.as_str()).collect::<BTreeSet<_>>());
    let place = |name| DrillMode::FAULTS.iter().position(|mode| mode.label() == name);
    all.sort_by_key(|name| place(*name).unwrap_or(usize::MAX));
    let title = |name: &str| {
        DrillMode::from_label(name).map_or(name.replace('_', " "), |mode| mode.title().to_owned())
    };
    all.into_iter().map(|name| (name, text(&title(name)))).collect()
}

fn map(rows: &[&Object<Drill>]) -> Html {
    let (rows, more) = rows.split_at(rows.len().min(ROWS_MAX));
    let columns = columns(rows);
    html! {
        table.map {
            thead {
                tr {
                    th { "Probe" } th.num { "Paged" }
                    @for (_, title) in &columns { th.way { (title) } }
                }
            }
            @for Object { metadata, status, .. } in rows {
                tbody {
                    tr {
                        th scope="row" rowspan="2" {
                            a href=(probe_path(&metadata.namespace, &metadata.name)) data-row {
                                (text(metadata.shown_name()))
                            }
                            " " small { (text(&metadata.namespace)) }
                        }
                        td.num rowspan="2" {
                            (status.count(&DrillOutcome::Paged)) " of " (status.shown())
                        }
                        @for (name, title) in &columns {
                            (cell(title, status.worst(name)))
                        }
                    }
                    tr { td.fix colspan=(columns.len().max(1)) { (advice(status)) } }
                }
            }
        }
        @if !more.is_empty() {
            p.note { "And " (more.len()) " more: use the filter to find them." }
        }
    }
}

fn cell(title: &str, mode: Option<&DrilledMode>) -> Html {
    let (class, word) = match mode.map(|mode| (&mode.outcome, mode)) {
        None | Some((DrillOutcome::NotShown, _)) => ("unshown", "–".to_owned()),
        Some((DrillOutcome::Paged, mode)) => {
            let time = mode.paged_seconds.map_or("pages".to_owned(), duration);
            ("pages", if mode.computed { format!("~{time}") } else { time })
        }
        Some((DrillOutcome::Accepted, _)) => ("unshown", "accepted".to_owned()),
        Some((DrillOutcome::Gap, mode)) if mode.paged_seconds.is_some() => {
            ("unpaged", "late".to_owned())
        }
        Some((DrillOutcome::Gap, mode)) if !mode.still_told.is_empty() => {
            ("unpaged", "partly".to_owned())
        }
        Some((DrillOutcome::Gap, mode)) if mode.sometimes => ("unpaged", "sometimes".to_owned()),
        Some((DrillOutcome::Gap, mode)) if mode.regressed => ("unpaged", "no longer".to_owned()),
        Some((DrillOutcome::Gap, _)) => ("unpaged", "never".to_owned()),
        Some((undecided, _)) => ("undecided", text(&undecided.to_string())),
    };
    let why = mode.and_then(|mode| mode.why.as_deref()).map(text);
    html! { td.way.(class) title=[why] { div { span.way-name { (title) ": " } (word) } } }
}

/// Each reason for a gap or a doubt of one drill, with its fix.
fn advice(drill: &Drill) -> Html {
    let mut lines: Vec<(&str, Option<&DrillFix>)> = Vec::new();
    lines.extend(drill.reason.as_deref().map(|reason| (reason, None)));
    for mode in &drill.modes {
        if let Some(why) = mode.why.as_deref()
            && (mode.outcome != DrillOutcome::NotShown || drill.shown() == 0)
            && !lines.contains(&(why, mode.fix.as_ref()))
        {
            lines.push((why, mode.fix.as_ref()));
        }
    }
    html! {
        @if drill.outdated { p { b { "Outdated by a change: drill again." } } }
        @for mode in &drill.modes {
            @if let Some(step) = &mode.step {
                p { (text(&mode.title)) ": breaks " q { (text(step)) } }
            }
        }
        @for (why, fix) in lines {
            p {
                (text(why))
                @if let Some(fix) = fix {
                    " " code title=(text(&fix.action)) { (printable_lines(&fix.line)) }
                }
            }
        }
    }
}
