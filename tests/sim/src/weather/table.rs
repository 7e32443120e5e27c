//! Prints the scores of the monitors side by side: first the totals, then each kind of event.
//! Below a kind, a line that would have only zeros is left out.

use clap::ValueEnum;
use probity_proto::times::{DAY_US, SECOND_US};

use super::event::Kind;
use super::score::{Right, Score, Tally};

const NONE: &str = "-";

/// The spelling of a value on the command line.
pub(super) fn name(value: &impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

pub(super) fn line(label: &str, cells: impl Iterator<Item = String>) -> String {
    cells.fold(format!("{label:<44}"), |line, cell| format!("{line}{cell:>18}")) + "\n"
}

fn median_and_worst(times_us: &[i64]) -> String {
    let mut sorted = times_us.to_vec();
    sorted.sort_unstable();
    let Some(worst_us) = sorted.last() else { return NONE.to_owned() };
    format!("{} / {} s", sorted[(sorted.len() - 1) / 2] / SECOND_US, worst_us / SECOND_US)
}

fn per_event(count: u64, tally: &Tally) -> String {
    format!("{:.2}", count as f64 / tally.events.max(1) as f64)
}

/// The lines about some events.
struct Block {
    tallies: Vec<Tally>,
    months: f64,
    text: String,
}

impl Block {
    fn new(title: &str, scores: &[&Score], choose: impl Fn(&Score) -> Tally) -> Block {
        let tallies = Vec::from_iter(scores.iter().copied().map(choose));
        let text = match tallies[0].events {
            0 => format!("{title}\n"),
            events => format!("{title} ({events})\n"),
        };
        Block { tallies, months: scores[0].length_us as f64 / (30 * DAY_US) as f64, text }
    }

    fn add(&mut self, label: &str, cell: impl Fn(&Tally) -> String) {
        self.text += &line(&format!("  {label}"), self.tallies.iter().map(cell));
    }

    fn add_if_any(&mut self, label: &str, count: impl Fn(&Tally) -> u64) {
        if self.tallies.iter().any(|tally| count(tally) > 0) {
            self.add(label, |tally| count(tally).to_string());
        }
    }

    fn add_monthly(&mut self, label: &str, count: impl Fn(&Tally) -> u64) {
        let months = self.months;
        self.add(&format!("{label} a month"), |t| format!("{:.1}", count(t) as f64 / months));
    }

    fn add_noise(&mut self) {
        self.add_monthly("needless pages", |tally| tally.needless_pages);
        self.add_if_any("right pages about a burning budget", |tally| tally.budget_pages);
    }

    fn add_messages(&mut self) {
        self.add("pages / chat messages for each", |tally| {
            format!("{} / {}", per_event(tally.pages, tally), per_event(tally.chat_messages, tally))
        });
    }

    fn add_times(&mut self, news: &str) {
        self.add(&format!("to the {news}: median / worst"), |t| median_and_worst(&t.to_page_us));
        self.add("to the resolve: median / worst", |t| median_and_worst(&t.to_resolve_us));
    }

    fn add_kind(&mut self, kind: Kind) {
        self.add_if_any("untold", |tally| tally.unnotified);
        self.add_messages();
        self.add_if_any("needless pages", |tally| tally.needless_pages);
        self.add_if_any("early resolves", |tally| tally.early_resolves);
        self.add_if_any("the zone is not named", |tally| tally.unplaced);
        match Right::of(kind) {
            Right::Nothing | Right::Either => {}
            Right::OnePage => {
                self.add_if_any("no page names all sites", |tally| tally.misnamed);
                self.add_times("page");
            }
            Right::OneMessage | Right::NewsOfZone => {
                self.add("notices for each", |tally| per_event(tally.notices, tally));
                self.add_if_any("a site is not named", |tally| tally.misnamed);
                self.add_times("message");
            }
            Right::OneNotice => {
                self.add("notices for each", |tally| per_event(tally.notices, tally));
                self.add_times("notice");
            }
            Right::AtMostOnePage => self.add_if_any("a page blames the sites", |t| t.misnamed),
        }
        if kind == Kind::FailsPartly {
            self.add("mean wait, with the untold", |tally| {
                format!("{} s", tally.mean_and_worst_wait_us().0 / SECOND_US)
            });
        }
    }
}

/// The totals, and the random failures.
pub(super) fn summary(scores: &[&Score]) -> String {
    let mut all = Block::new("all weather", scores, |score| Tally { events: 0, ..score.total() });
    all.add_noise();
    let mut outages = Block::new("outages, without fails-partly", scores, Score::outages);
    outages.add("untold", |tally| tally.unnotified.to_string());
    outages.add_messages();
    outages.add("early resolves", |tally| tally.early_resolves.to_string());
    outages.add("no page names all sites", |tally| tally.misnamed.to_string());
    outages.add_times("page");
    let mut random = Block::new("random failures", scores, |score| score.of(None));
    random.add_noise();
    random.add_monthly("chat messages", |tally| tally.chat_messages);
    all.text + &outages.text + &in_one_zone(scores) + &random.text
}

fn in_one_zone(scores: &[&Score]) -> String {
    let mut block = Block::new("outages in one zone", scores, Score::outages_in_one_zone);
    if block.tallies[0].events == 0 {
        return String::new();
    }
    block.add_kind(Kind::DownInZone);
    block.text
}

pub(super) fn kinds(scores: &[&Score]) -> String {
    let mut text = String::new();
    for kind in scores[0].tallies.keys().flatten() {
        let mut block = Block::new(&name(kind), scores, |score| score.of(Some(*kind)));
        block.add_kind(*kind);
        text += &block.text;
    }
    text
}
