//! The command `probity-sim weather`: prints the table, the judge's complaints, or the story of one
//! spell.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::time::Instant;

use clap::{Args, ValueEnum};
use probity_proto::bugs::{BUGS, Bug};
use probity_proto::units::{format_duration, parse_duration};

use super::benchmark::{Benchmark, Case, Monitor, Period};
use super::cluster::Pace;
use super::event::Kind;
use super::files::Setup;
use super::score::Score;
use super::script::{Climate, SPELL_US, SPELLS_PER_DAY};
use super::story;
use super::table::{self, name};

/// Take twenty sites through seeded weather, and count the pages
#[derive(Debug, Args)]
pub struct Arguments {
    /// Days of weather for each seed
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u16).range(1..))]
    days: u16,
    /// Number of seeds
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// First seed
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// Only these set-ups
    #[arg(long, value_delimiter = ',')]
    setup: Vec<Setup>,
    /// Only these shares of random failures
    #[arg(long, value_delimiter = ',')]
    climate: Vec<Climate>,
    /// Only these kinds of event
    #[arg(long, value_delimiter = ',')]
    only: Vec<Kind>,
    /// Probe the sites at this interval above 30s, such as 1h; times count from the first bad run
    #[arg(long, value_parser = parse_interval)]
    interval: Option<u64>,
    /// Only these columns
    #[arg(long, value_delimiter = ',')]
    columns: Vec<Monitor>,
    /// Turn on a known bug, of which the judge must complain
    #[arg(long, value_parser = find_bug)]
    bug: Option<(&'static str, Bug)>,
    /// How to spend quiet times
    #[arg(long, default_value = "fast")]
    pace: Pace,
    /// Also list what --monitor did wrong, each with the options that print its story
    #[arg(long)]
    complaints: bool,
    /// Print the events, failed requests and messages of this spell, instead of the table
    #[arg(long, value_name = "SPELL")]
    story: Option<usize>,
    /// The subject of --complaints and --story
    #[arg(long, default_value = "this-build")]
    monitor: Monitor,
    /// The program whose `add` writes the files [default: `probity` beside this program]
    #[arg(long, env = "PROBITY")]
    program: Option<PathBuf>,
    /// Number of simulations that run at the same time
    #[arg(long, default_value_t = std::thread::available_parallelism().map_or(1, usize::from))]
    threads: usize,
}

fn chosen_or_all<T: ValueEnum + PartialEq>(chosen: &[T]) -> Vec<T> {
    let all = T::value_variants().iter();
    all.filter(|value| chosen.is_empty() || chosen.contains(value)).cloned().collect()
}

impl Arguments {
    /// Runs the benchmark, and prints its result.
    pub fn run(&self) -> io::Result<()> {
        if self.interval.is_some()
            && (self.monitor == Monitor::PrometheusModel
                || self.columns.contains(&Monitor::PrometheusModel))
        {
            return Err(io::Error::other("--interval does not apply to the model of Prometheus"));
        }
        let beside = std::env::current_exe()?.with_file_name("probity");
        let mut period = Period {
            seeds: self.from..self.from + self.seeds,
            spells: usize::from(self.days) * SPELLS_PER_DAY,
            kinds: self.only.clone(),
            pace: self.pace,
            long_interval_us: self.interval,
            bug: self.bug.map(|(_, bug)| bug),
        };
        let mut setups = chosen_or_all(&self.setup);
        setups.retain(|setup| !period.kinds_in(*setup).is_empty());
        if setups.is_empty() {
            return Err(io::Error::other("these events need zones: try --setup three-zones"));
        }
        let benchmark = Benchmark::prepare(self.program.as_ref().unwrap_or(&beside), &setups)?;
        let climates = chosen_or_all(&self.climate);
        if let Some(spell) = self.story {
            period.spells = spell + 2;
            let weather = period.weather(self.from, setups[0], climates[0]);
            let log = benchmark.observe(&weather, setups[0], self.monitor, &period);
            print!("{}", story::of_spell(&weather, &log, spell));
            return Ok(());
        }
        let start = Instant::now();
        for setup in setups {
            let with_monitors =
                |&climate: &Climate| self.monitors().map(move |m| (setup, climate, m));
            let cases: Vec<Case> = climates.iter().flat_map(with_monitors).collect();
            let scores = benchmark.run(&cases, &period, self.threads);
            for climate in &climates {
                self.print(&scores, setup, *climate);
            }
        }
        let seconds = start.elapsed().as_secs_f64();
        println!("days: {}, seeds: {}, time: {seconds:.1} s", self.days, self.seeds);
        Ok(())
    }

    /// The chosen columns, and the subject of the complaints.
    fn monitors(&self) -> impl Iterator<Item = Monitor> {
        let mut chosen = self.columns.clone();
        if self.complaints && !chosen.is_empty() {
            chosen.push(self.monitor);
        }
        let mut all = chosen_or_all(&chosen);
        // The model has an interval of its own.
        all.retain(|monitor| self.interval.is_none() || *monitor != Monitor::PrometheusModel);
        all.into_iter()
    }

    fn print(&self, scores: &BTreeMap<Case, Score>, setup: Setup, climate: Climate) {
        let columns =
            Vec::from_iter(self.monitors().map(|monitor| &scores[&(setup, climate, monitor)]));
        let title = format!("== {}, climate {}", name(&setup), name(&climate));
        print!("{}", table::line(&title, self.monitors().map(|monitor| name(&monitor))));
        print!("{}", table::summary(&columns));
        if climate == Climate::Usual || !self.climate.is_empty() {
            print!("{}", table::kinds(&columns));
        }
        println!();
        if !self.complaints {
            return;
        }
        let mut options = format!("--setup {} --climate {}", name(&setup), name(&climate));
        options += &format!(" --monitor {}", name(&self.monitor));
        if self.pace == Pace::Exact {
            options += " --pace exact";
        }
        options.extend(self.only.iter().map(|kind| format!(" --only {}", name(kind))));
        options.extend(self.interval.map(|us| format!(" --interval {}", format_duration(us))));
        options.extend(self.bug.map(|(name, _)| format!(" --bug {name}")));
        for complaint in &scores[&(setup, climate, self.monitor)].complaints {
            println!("{}  {}", story::time(complaint.at_us), complaint.text);
            let spell = complaint.at_us / SPELL_US;
            println!("    {options} --from {} --story {spell}", complaint.seed);
        }
        println!();
    }
}

fn find_bug(name: &str) -> io::Result<(&'static str, Bug)> {
    let found = BUGS.iter().copied().find(|(known, _)| *known == name);
    found.ok_or_else(|| io::Error::other("`probity-sim --bug list` prints the known bugs"))
}

fn parse_interval(text: &str) -> io::Result<u64> {
    let interval_us = parse_duration(text).map_err(io::Error::other)?;
    if interval_us <= 30_000_000 {
        return Err(io::Error::other("expected more than the default of 30s"));
    }
    Ok(interval_us)
}
