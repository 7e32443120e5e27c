//! Formats the review of a change, for a terminal and for a pull request.

use probity_api::{ChangeReview, ReviewRow};
use probity_rpc::v1::ApplyReply;

use super::gameday::markdown::escape;
use crate::render::output::{Line, Table};

const HEADER: [&str; 4] = ["PROBE", "IF IT", "TODAY", "AFTER THIS CHANGE"];
/// A comment on a pull request has room for about 65,000 characters.
const LISTED_MAX: usize = 30;
/// Introduces the flags of [`way_out`].
pub(crate) const ADVICE: &str = "If that is intended, add:";

fn cells(row: &ReviewRow) -> [String; 4] {
    let mut after = row.after.clone();
    after.extend(row.place.iter().map(|place| format!(" ({place})")));
    after.extend(row.accepted.iter().map(|reason| format!("; accepted: {reason}")));
    if row.only_warns {
        after += "; only a warning";
    }
    [row.title(), row.failure.clone(), row.today.clone(), after]
}

pub(crate) fn verdict(review: &ChangeReview) -> &'static str {
    if review.passed { "PASSED" } else { "FAILED" }
}

/// The flags that accept the losses.
pub(crate) fn way_out(review: &ChangeReview) -> Option<String> {
    let flags = Vec::from_iter(review.accept.iter().map(|value| format!("--accept {value}")));
    if flags.is_empty() { None } else { Some(flags.join(" ")) }
}

/// The differences and the notes. A change without any has no lines.
pub(crate) fn lines(review: &ChangeReview) -> Vec<Line> {
    let mut table = Table::new(&HEADER);
    review.rows.iter().for_each(|row| table.row(cells(row)));
    let mut lines = if review.rows.is_empty() { Vec::new() } else { table.lines() };
    lines.extend(review.notes.iter().map(Line::from));
    lines
}

pub(crate) fn markdown(reply: &ApplyReply, review: Option<&ChangeReview>) -> String {
    let Some(review) = review else {
        return "The server does not support reviews: upgrade it.\n".into();
    };
    let mut text = format!("**{}** {}\n\n", verdict(review), inline(&review.summary));
    if !review.rows.is_empty() {
        text += "| Probe | If it | Today | After this change |\n|---|---|---|---|\n";
        for row in &review.rows {
            text += &format!("| {} |\n", cells(row).map(|cell| inline(&cell)).join(" | "));
        }
        text.push('\n');
    }
    let changed = reply.changes.iter().filter(|change| change.action != "unchanged");
    let changed = changed.filter_map(|change| {
        let key = change.key.as_ref()?;
        Some(format!("{}/{} {}", key.kind.to_ascii_lowercase(), key.name, change.action))
    });
    let advice = way_out(review).map(|flags| format!("{ADVICE} `{flags}`"));
    let notes = advice.into_iter().chain(review.notes.clone());
    let mut items = notes.chain(changed).chain(reply.notes.clone());
    text.extend(items.by_ref().take(LISTED_MAX).map(|item| format!("- {}\n", inline(&item))));
    if let more @ 1.. = items.count() {
        text += &format!("- and {more} more\n");
    }
    text
}

/// Keeps simple spans of code. All else stays text, and mentions no user.
fn inline(text: &str) -> String {
    let is_paired = text.matches('`').count().is_multiple_of(2);
    let is_plain = |c: char| c.is_ascii_alphanumeric() || " -_.:/#!=*".contains(c);
    let part = |(place, part): (usize, &str)| {
        if is_paired && place % 2 == 1 && !part.is_empty() && part.chars().all(is_plain) {
            format!("`{part}`")
        } else {
            escape(part).replace('@', "@&#8203;")
        }
    };
    text.split('`').enumerate().map(part).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_users_is_no_markup() {
        assert_eq!(inline("`downFor` a|<b> `|` @x"), r"`downFor` a\|\<b\> \| @&#8203;x");
        assert_eq!(inline("add `#!route *.a:1 ca=b`."), "add `#!route *.a:1 ca=b`.");
    }
}
