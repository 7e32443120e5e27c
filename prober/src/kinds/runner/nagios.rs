//! Reads the output of a plugin that follows the guidelines of Nagios and Monitoring Plugins.
//!
//! The first line is `TEXT | DATA`. Further text can follow, and after its `|` further data. An
//! item of data is `'label'=valueUNIT;warn;crit;min;max`. An item that is malformed is skipped.

use std::sync::LazyLock;

use probity_otel::Reading;
use probity_proto::text::shorten;
use regex::Regex;

/// Limit for the values of one run. Each is a series of a metric.
const READINGS_MAX: usize = 64;
const NAME_BYTES_MAX: usize = 100;

static ITEM: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"(?x) (?: '(?<quoted>(?:[^']|'')+)' | (?<plain>[^\s='][^\s=]*) ) =
        (?<value> [-+]? [0-9]* [.,]? [0-9]+ (?:[eE][-+]?[0-9]+)? ) (?<unit> [a-zA-Z%/]{0,16} )
        (?: ;\S* | ,?\s | $ )";
    Regex::new(pattern).expect("a valid pattern")
});

/// The text of the first line.
pub(super) fn summary(output: &str) -> &str {
    output.trim_start().split(['|', '\n']).next().unwrap_or_default().trim()
}

/// The performance data, and the number of values beyond the limit.
pub(super) fn readings(output: &str) -> (Vec<Reading>, usize) {
    let (first, rest) = output.split_once('\n').unwrap_or((output, ""));
    let data = [first, rest].into_iter().filter_map(|text| Some(text.split_once('|')?.1));
    let mut all: Vec<Reading> = Vec::new();
    let mut left_out = 0;
    for item in data.flat_map(|data| ITEM.captures_iter(data)) {
        let label = item.name("quoted").or(item.name("plain")).map_or("", |label| label.as_str());
        let name = shorten(&label.replace("''", "'"), NAME_BYTES_MAX);
        let value = item["value"].replace(',', ".").parse().unwrap_or(f64::NAN);
        if all.len() == READINGS_MAX {
            left_out += 1;
        } else if value.is_finite() && all.iter().all(|known| known.name != name) {
            all.push(Reading { name, unit: item["unit"].to_owned(), value });
        }
    }
    (all, left_out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn performance_data_is_read_as_plugins_write_it() {
        for (output, expected) in [
            ("OK - 2 ms|time=0.002s;2.0;8.0;0.0", "time 0.002 s"),
            ("DISK OK| /=2643MiB;;;0;5968 /boot=68%\r\n", "/ 2643 MiB, /boot 68 %"),
            ("OK|'free space'=-1,5B;;@10:20 'it''s'=1e3", "free space -1.5 B, it's 1000 "),
            ("OK | a=1\nlong text x=9\nmore | b=2c\nc=3", "a 1 , b 2 c, c 3 "),
            ("OK|a=U b= c=1e999 d=1.2.3 e=4 e=5", "e 4 "),
            ("CRITICAL - refused, errno=111", ""),
        ] {
            let (found, _) = readings(output);
            let found: Vec<_> =
                found.iter().map(|r| format!("{} {} {}", r.name, r.value, r.unit)).collect();
            assert_eq!(found.join(", "), expected, "{output:?}");
        }
    }

    #[test]
    fn values_beyond_the_limit_are_counted() {
        let items: Vec<_> = (0..70).map(|n| format!("v{n}=1")).collect();
        let (kept, left_out) = readings(&format!("OK|{}", items.join(" ")));
        assert_eq!((kept.len(), left_out), (64, 6));
    }
}
