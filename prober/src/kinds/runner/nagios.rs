//! Reads the output of a plugin that follows the guidelines of Nagios and Monitoring Plugins.
//!
//! The first line is `TEXT | DATA`. Further text can follow, and after its `|` further data. An
//! item of data is `'label'=valueUNIT;warn;crit;min;max`. An item that is malformed is skipped.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use probity_otel::Reading;
use probity_proto::text::shorten;
use regex::Regex;

/// Limit for the values of one run. Each is a series of a metric.
const READINGS_MAX: usize = 1_000;
const NAME_BYTES_MAX: usize = 100;

static ITEM: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"(?x) (?: '(?<quoted>(?:[^']|'')+)' | (?<plain>[^\s='][^\s=]*) ) =
        (?<value> [-+]? [0-9]* [.,]? [0-9]+ (?:[eE][-+]?[0-9]+)? )
        (?<unit> (?: [\pL\p{So}\p{Sc}%/] [^\s;,=']{0,15} )? ) (?: ;(?<limits>\S*) | ,?\s | $ )";
    Regex::new(pattern).expect("a valid pattern")
});

/// The text of the first line.
pub(super) fn summary(output: &str) -> &str {
    output.trim_start().split(['|', '\n']).next().unwrap_or_default().trim()
}

/// The first line, and the others.
fn split(output: &str) -> [&str; 2] {
    output.trim_start().split_once('\n').unwrap_or((output, "")).into()
}

/// The text after the first line. A `|` that no data follows is a part of that text.
pub(super) fn further_text(output: &str) -> &str {
    let [_, rest] = split(output);
    rest.split_once('|').filter(|(_, data)| ITEM.is_match(data)).map_or(rest, |(text, _)| text)
}

/// The performance data, and the number of values beyond the limit. A label that occurs again
/// gets a number, as in `time#2`.
pub(super) fn readings(output: &str) -> (Vec<Reading>, usize) {
    let data = split(output).into_iter().filter_map(|text| Some(text.split_once('|')?.1));
    let mut all = Vec::new();
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    let mut left_out = 0;
    for item in data.flat_map(|data| ITEM.captures_iter(data)) {
        let Some(value) = number(&item["value"]) else { continue };
        if all.len() == READINGS_MAX {
            left_out += 1;
            continue;
        }
        let label = item.name("quoted").or(item.name("plain")).map_or("", |label| label.as_str());
        let mut name = shorten(&label.replace("''", "'"), NAME_BYTES_MAX);
        while let Some(count) = counts.get_mut(&name) {
            *count += 1;
            name = format!("{name}#{count}");
        }
        counts.insert(name.clone(), 1);
        let limits = limits(item.name("limits").map_or("", |text| text.as_str()));
        all.push(Reading { name, unit: item["unit"].to_owned(), value, limits });
    }
    (all, left_out)
}

fn number(text: &str) -> Option<f64> {
    text.replace(',', ".").parse().ok().filter(|value: &f64| value.is_finite())
}

/// Reads `warn;crit;min;max`. A threshold is the range of good values, or after `@` of bad ones.
fn limits(text: &str) -> Vec<(&'static str, f64)> {
    let mut fields = text.trim_end_matches(',').split(';');
    let mut found = Vec::new();
    for [below, above, from, to] in [
        ["warning_below", "warning_above", "warning_from", "warning_to"],
        ["critical_below", "critical_above", "critical_from", "critical_to"],
    ] {
        let field = fields.next().unwrap_or_default();
        if let Some(range) = field.strip_prefix('@') {
            let (start, end) = range.split_once(':').unwrap_or(("0", range));
            found.extend([(from, start), (to, end)]);
        } else {
            let (start, end) = field.split_once(':').unwrap_or(("", field));
            found.extend([(below, start), (above, end)]);
        }
    }
    found.extend(["min", "max"].into_iter().zip(fields));
    found.into_iter().filter_map(|(name, text)| Some((name, number(text)?))).collect()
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
            ("OK|a=U b= c=1e999 d=1.2.3 e=4 e=5", "e 4 , e#2 5 "),
            ("\nOK|room=21.5°C;;30 dust=3µg/m³", "room 21.5 °C, dust 3 µg/m³"),
            ("CRITICAL - refused, errno=111", ""),
        ] {
            let (found, _) = readings(output);
            let found: Vec<_> =
                found.iter().map(|r| format!("{} {} {}", r.name, r.value, r.unit)).collect();
            assert_eq!(found.join(", "), expected, "{output:?}");
        }
    }

    #[test]
    fn thresholds_are_read_as_ranges() {
        for (text, expected) in [
            ("2;8,5;0;10", "warning_above 2, critical_above 8.5, min 0, max 10"),
            ("10:;~:-5", "warning_below 10, critical_above -5"),
            ("1:2;@10:20", "warning_below 1, warning_above 2, critical_from 10, critical_to 20"),
            ("@5;x;;inf", "warning_from 0, warning_to 5"),
        ] {
            let (found, _) = readings(&format!("OK|a=1;{text}"));
            let found: Vec<_> = found[0].limits.iter().map(|(k, v)| format!("{k} {v}")).collect();
            assert_eq!(found.join(", "), expected);
        }
    }

    #[test]
    fn values_beyond_the_limit_are_counted() {
        let items: Vec<_> = (0..1_006).map(|n| format!("v{n}=1")).collect();
        let (kept, left_out) = readings(&format!("OK|{}", items.join(" ")));
        assert_eq!((kept.len(), left_out), (1_000, 6));
    }
}
