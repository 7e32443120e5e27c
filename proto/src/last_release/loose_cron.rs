//! Rewrites the loose cron patterns that releases up to 0.7.0 accept, and the croner crate rejects.
//!
//! A stored job or maintenance may have such a pattern, and must keep its times.

const WEEKDAYS: [&str; 7] = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];
const MONTHS: [&str; 12] =
    ["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"];

/// Returns the strict pattern with the same times. A strict pattern stays as it is written.
pub fn strict(pattern: &str) -> String {
    let text = pattern.to_ascii_uppercase();
    let [minute, hour, day, month, weekday] = Vec::from_iter(text.split_ascii_whitespace())[..]
    else {
        return pattern.to_owned();
    };
    let month = number_values(month, number_months);
    let weekday = number_values(weekday, number_weekdays);
    let tidied = tidy(&text);
    if tidied == format!("{minute} {hour} {day} {month} {weekday}") {
        return pattern.to_owned();
    }
    tidied
}

/// Replaces the names where a strict pattern can have them, which is before any `/` or `#`.
fn number_values(field: &str, number: fn(&str) -> String) -> String {
    let of_item = |item: &str| {
        let (values, rest) = item.split_at(item.find(['/', '#']).unwrap_or(item.len()));
        number(values) + rest
    };
    Vec::from_iter(field.split(',').map(of_item)).join(",")
}

/// At the end of a range, Sunday is 7.
fn number_weekdays(text: &str) -> String {
    let text = text.replace("-SUN", "-7");
    (0..).zip(WEEKDAYS).fold(text, |text, (number, name)| text.replace(name, &number.to_string()))
}

fn number_months(text: &str) -> String {
    let text = text.to_owned();
    (1..).zip(MONTHS).fold(text, |text, (number, name)| text.replace(name, &number.to_string()))
}

fn tidy(pattern: &str) -> String {
    // In a loose pattern, a name stands for its number wherever it is.
    let text = number_months(&number_weekdays(pattern));
    let [minute, hour, day, month, weekday] = Vec::from_iter(text.split_ascii_whitespace())[..]
    else {
        return text;
    };
    let day = Vec::from_iter(day.split(',').map(tidy_day)).join(",");
    // Without a weekday before it, `L` selects no day.
    let weekdays = weekday.split(',').filter(|item| *item != "L");
    let weekday = match Vec::from_iter(weekdays.map(tidy_weekday)).join(",") {
        none if none.is_empty() && day != "*" => "*".to_owned(),
        some => some,
    };
    format!("{minute} {hour} {day} {month} {weekday}")
}

/// Drops the text after `W`, as in `15W5`.
fn tidy_day(item: &str) -> &str {
    item.find('W').filter(|_| !item.contains(['-', '/'])).map_or(item, |at| &item[..=at])
}

/// Drops the text between the weekday and a final `L`, as in `5#2L`.
fn tidy_weekday(item: &str) -> String {
    match item.split_once(['#', 'L']) {
        Some((weekday, rest)) if rest.ends_with('L') => format!("{weekday}#L"),
        _ => item.to_owned(),
    }
}
