//! A time axis that several chart rows (lanes) share. Shaded periods (bands) and vertical lines
//! (marks) cross all lanes.

use jiff::{Span, Timestamp};
use maud::{Html, html};
use probity_api::History;

use super::labels::{Label, labels};
use super::plot::{Shown, pc};
use crate::ui::surroundings::{Event, EventKind};
use crate::ui::times::{Now, date};
use crate::ui::words::{duration, text};

/// The possible intervals between the ticks of an axis, in seconds. An axis that needs a longer
/// interval uses whole days.
const TICKS_S: [i64; 14] =
    [1, 2, 5, 10, 30, 60, 120, 300, 600, 1_800, 3_600, 7_200, 14_400, 43_200];
const TICKS_MAX: f64 = 9.0;
/// Maximum number of events on an axis. The newest ones are drawn.
const EVENTS_MAX: usize = 60;
/// Maximum number of bands of outages. This many of the least width fill the axis.
const OUTAGES_MAX: usize = 400;
/// The least width of a band, as a share of the axis.
const BAND_MIN: f64 = 0.0025;
/// How many characters of an event's name are shown above the axis.
const NAME_MAX: usize = 20;

/// A time in seconds since 1970.
pub(crate) fn seconds(at: Timestamp) -> f64 {
    at.as_microsecond() as f64 / 1e6
}

/// When the data of a probe begin. A probe that was deleted and added again can have older runs.
pub fn start_of_data(history: &History, created: Option<Timestamp>) -> Timestamp {
    let created = created.unwrap_or_default();
    let step = history.total.bad_shares().iter().position(Option::is_some);
    let start_s = step.map(|step| history.from.as_second() + step as i64 * history.step_seconds);
    let older = start_s.filter(|start_s| start_s + history.step_seconds <= created.as_second());
    older.and_then(|start_s| Timestamp::from_second(start_s).ok()).unwrap_or(created)
}

/// An axis between two times, in seconds since 1970.
#[derive(Default)]
pub(crate) struct Axis {
    pub(crate) from: f64,
    pub(crate) to: f64,
    /// If set, ticks are labelled with the time elapsed since this moment.
    pub(crate) zero: Option<f64>,
    pub(crate) shown: Shown,
    behind: Vec<Html>,
    words: Vec<Label>,
    /// The start and the end of each band of outages.
    outages: Vec<(f64, f64)>,
}

impl Axis {
    pub(crate) fn new(from: f64, to: f64) -> Axis {
        Axis { from, to: to.max(from + 1.0), ..Axis::default() }
    }

    /// The axis of a history, without the time before its probe `began` and after `now`.
    pub(crate) fn of(history: &History, began: Timestamp, now: Now<'_>) -> Axis {
        let first = seconds(history.from);
        let length = history.step_seconds as f64 * history.total.good.len() as f64;
        let (from, to) = (first.max(seconds(began)), (first + length).min(seconds(now.at)));
        if to < from || length == 0.0 {
            return Axis::new(first, first + length);
        }
        let axis = Axis::new(from, to);
        Axis { shown: Shown((from - first) / length, (axis.to - first) / length), ..axis }
    }

    /// The position of a time on the axis, from 0 to 1.
    pub(crate) fn x(&self, at: f64) -> f64 {
        ((at - self.from) / (self.to - self.from)).clamp(0.0, 1.0)
    }

    pub(crate) fn add_band(&mut self, from: f64, to: f64, class: &str) {
        let width = (self.x(to) - self.x(from)).max(BAND_MIN);
        let x = self.x(from).min(1.0 - width);
        self.behind.push(html! { rect.band.(class) x=(pc(x)) width=(pc(width)) height="100%" {} });
    }

    pub(crate) fn add_mark(&mut self, at: f64, class: &str) {
        let x = pc(self.x(at));
        self.behind.push(html! { line.mark.(class) x1=(x) x2=(x) y2="100%" {} });
    }

    pub(crate) fn add_word(&mut self, at: f64, text: String) {
        self.words.push(Label { at: self.x(at), text, is_centred: false });
    }

    /// Adds a band for each outage, from its start to its end. Call it before `add_events`.
    /// Outages that look the same on this axis share a band.
    pub(crate) fn add_outages(&mut self, history: &History) {
        let near = (self.to - self.from) * BAND_MIN;
        // An estimate has no exact times.
        for outage in history.outages.iter().rev().filter(|outage| !outage.is_estimate) {
            let [from, to] = [outage.start, outage.end].map(seconds);
            let is_alike =
                |band: &(f64, f64)| (band.0 - from).abs().max((band.1 - to).abs()) < near;
            if from > self.to || to < self.from || self.outages.iter().any(is_alike) {
                continue;
            }
            self.outages.push((from, to));
            self.add_band(from, to, "outage");
            if self.outages.len() == OUTAGES_MAX {
                break;
            }
        }
    }

    fn has_outage(&self, from: f64, to: f64) -> bool {
        self.outages.iter().any(|band| band.0 <= to && from <= band.1)
    }

    /// Adds the events that lie on the axis: a mark for each change, and a band for each incident,
    /// game day and maintenance.
    pub(crate) fn add_events(&mut self, events: &[Event], now: Now<'_>) {
        let (first, last) = (self.from, self.to);
        let timed = events.iter().map(|e| (e, seconds(e.from), seconds(e.to.unwrap_or(now.at))));
        let visible = timed.filter(|(_, from, to)| *from <= last && *to >= first);
        for (event, from, to) in visible.take(EVENTS_MAX) {
            match event.kind {
                EventKind::Incident if self.has_outage(from, to) => {}
                EventKind::Incident => self.add_band(from, to, "incident"),
                EventKind::Warning => {}
                EventKind::GameDay => {
                    self.add_band(from, to, "gameday");
                    self.add_word(from, "game day".to_owned());
                }
                EventKind::Maintenance => {
                    self.add_band(from, to, "maintenance");
                    self.add_word(from, "maintenance".to_owned());
                }
                EventKind::Deploy | EventKind::NamespaceChange => {
                    self.add_mark(from, "change");
                    self.add_word(from, first_words(&text(&event.name)));
                }
            }
        }
    }

    /// The tick labels: round times in the viewer's time zone, or round offsets from `zero`.
    fn ticks(&self, now: Now<'_>) -> Vec<Label> {
        let wanted = (self.to - self.from) / TICKS_MAX;
        let step_s = TICKS_S.into_iter().find(|step| *step as f64 >= wanted);
        let label = |at: f64, text| Label { at: self.x(at), text, is_centred: true };
        if let Some(zero) = self.zero {
            // Limit the number of ticks: a wrong clock can put `zero` years before the axis.
            let step_s = step_s.map_or(wanted, |s| s as f64);
            let offsets = (0..=TICKS_MAX as u32).map(|n| f64::from(n) * step_s);
            let text = |s: f64| if s == 0.0 { "0".to_owned() } else { duration(s) };
            let offsets = offsets.take_while(|s| zero + s <= self.to);
            return offsets.map(|s| label(zero + s, text(s))).collect();
        }
        let step = match step_s {
            Some(step_s) => Span::new().seconds(step_s.max(60)),
            None => Span::new().days(((wanted / 86_400.0).ceil() as i64).min(365)),
        };
        let first = now.local(Timestamp::from_second(self.from as i64).unwrap_or_default());
        std::iter::successors(first.start_of_day().ok(), |at| at.checked_add(step).ok())
            .map(|local| (local.timestamp(), local.hour() == 0 && local.minute() == 0))
            .skip_while(|(at, _)| seconds(*at) < self.from)
            .take_while(|(at, _)| seconds(*at) <= self.to)
            .map(|(at, is_midnight)| {
                let time = if is_midnight { date(at, now) } else { now.format(at, "%R") };
                label(seconds(at), time.to_string())
            })
            .collect()
    }

    /// Draws a whole chart: the chart rows in `lanes`, with this time axis below them. If `class`
    /// is `zoom`, the viewer can drag to select a time range.
    pub(crate) fn draw(&self, now: Now<'_>, class: &str, lanes: &Html) -> Html {
        let is_cut = self.shown != Shown::default();
        let line = |words: &[Label]| {
            let words = html! { svg.words height="16" aria-hidden="true" { (labels(words)) } };
            lane(&html! {}, &words, &html! {})
        };
        html! {
            div.axis.(class) data-from=(self.from) data-to=(self.to) data-zero=[self.zero]
                data-shown=[is_cut.then(|| format!("{} {}", self.shown.0, self.shown.1))]
                tabindex="0" role="group" aria-label="Chart; the arrow keys move through its time" {
                svg.bands aria-hidden="true" { @for mark in &self.behind { (mark) } }
                @if !self.words.is_empty() { (line(&self.words)) }
                (lanes)
                (line(&self.ticks(now)))
            }
        }
    }
}

/// Shortens a long name, if possible at a word boundary.
fn first_words(name: &str) -> String {
    let Some((end, _)) = name.char_indices().nth(NAME_MAX) else { return name.to_owned() };
    format!("{}…", name[..end].rsplit_once(' ').map_or(&name[..end], |(words, _)| words))
}

/// Renders a lane, which is one horizontal row of a chart. The lane shows a name, a drawing and the
/// newest value.
pub(crate) fn lane(name: &Html, drawing: &Html, value: &Html) -> Html {
    html! { div.lane { span.name { (name) } (drawing) span.val { (value) } } }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ui::times::Zone;

    #[test]
    fn axis_begins_with_the_probe_and_ends_now() {
        let at = |second| Timestamp::from_second(second).expect("a time");
        let total = probity_api::Series { good: vec![0; 4], ..Default::default() };
        let history = History { step_seconds: 300, total, ..History::default() };

        let axis = Axis::of(&history, at(450), Now { at: at(1_050), zone: &Zone::default() });

        assert_eq!((axis.from, axis.to, axis.shown), (450.0, 1_050.0, Shown(0.375, 0.875)));
    }

    #[test]
    fn outage_is_one_band_with_its_own_times() {
        let at = |second| Timestamp::from_second(second).expect("a time");
        let outage = probity_api::DownPeriod { start: at(240), end: at(270), ..Default::default() };
        let incident = Event { from: at(240), ..Event::default() };
        let mut axis = Axis::new(0.0, 300.0);

        axis.add_outages(&History { outages: vec![outage; 2], ..History::default() });
        axis.add_events(&[incident], Now { at: at(300), zone: &Zone::default() });

        assert_eq!(axis.behind.len(), 1);
        let band = axis.behind[0].clone().into_string();
        assert!(band.contains(r#"outage" x="80.00%" width="10.00%""#), "{band}");
    }

    #[test]
    fn ticks_are_few_if_zero_is_long_before_the_axis() {
        let mut axis = Axis::new(1e6, 1e6 + 60.0);
        axis.zero = Some(0.0);
        let ticks = axis.ticks(Now { at: Timestamp::UNIX_EPOCH, zone: &Zone::default() });
        assert!(ticks.len() <= TICKS_MAX as usize + 1, "{} ticks", ticks.len());
    }

    #[test]
    fn ticks_are_round_on_the_clock_of_the_viewer() {
        let offset = jiff::tz::Offset::from_seconds(19_800).expect("5 h 30 min");
        let zone = Zone::from(jiff::tz::TimeZone::fixed(offset));
        let ticks = Axis::new(0.0, 86_400.0).ticks(Now { at: Timestamp::UNIX_EPOCH, zone: &zone });
        let texts: Vec<&str> = ticks.iter().map(|tick| tick.text.as_str()).collect();
        assert_eq!(texts, ["08:00", "12:00", "16:00", "20:00", "2\u{a0}Jan", "04:00"]);
        assert_eq!(ticks[0].at, 2.5 / 24.0);
    }
}
