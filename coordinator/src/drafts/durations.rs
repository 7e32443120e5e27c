//! Reads durations as the web pages write them.

const UNITS: [(&str, &[&str]); 4] = [
    ("s", &["sec", "secs", "second", "seconds"]),
    ("m", &["min", "mins", "minute", "minutes"]),
    ("h", &["hour", "hours"]),
    ("d", &["day", "days"]),
];

/// Turns `1 h 30 min` into `1h30m`. Any other text stays, so that the parser reports it.
pub(crate) fn as_in_files(typed: &str) -> String {
    let letters = Vec::from_iter(typed.trim().to_lowercase().chars());
    let parts = letters.chunk_by(|a, b| a.is_alphabetic() == b.is_alphabetic());
    let shorten = |part: &[char]| {
        let part = String::from_iter(part);
        let unit = UNITS.iter().find(|(_, words)| words.contains(&part.as_str()));
        unit.map_or(part.trim(), |(short, _)| short).to_owned()
    };
    let short: String = parts.map(shorten).collect();
    if probity_proto::units::parse_duration(&short).is_ok() {
        short
    } else {
        typed.trim().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_of_the_pages_become_those_of_files() {
        let typed = ["5 min", " 1 h 30 Minutes", "300ms", "1 5m", "soon", ""];

        assert_eq!(typed.map(as_in_files), ["5m", "1h30m", "300ms", "1 5m", "soon", ""]);
    }
}
