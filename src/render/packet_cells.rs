//! The columns that show the figures of pings in tables.

use probity_api::{Check, Packets};

use super::cells::{cell, optional};
use super::output::{Column, Line, Table};

const COLUMNS: &[Column<Packets>] = &[
    ("LOSS", |packets| optional(&packets.loss_percent())),
    ("LOST", |packets| format!("{} of {}", packets.lost(), packets.sent)),
    ("MEDIAN", |packets| optional(&packets.round_trip_words())),
    ("P5 TO P95", |packets| optional(&packets.spread_words())),
    ("JITTER", |packets| optional(&packets.jitter_words())),
];

/// A table with one row for each zone. `title` is the header of the column of zones.
pub(crate) fn table<'a>(title: &str, zones: impl Iterator<Item = (&'a str, Packets)>) -> Vec<Line> {
    let mut headers = vec![title];
    headers.extend(COLUMNS.iter().map(|(header, _)| *header));
    let mut table = Table::new(&headers);
    for (zone, packets) in zones {
        table.row([cell(zone)].into_iter().chain(COLUMNS.iter().map(|(_, read)| read(&packets))));
    }
    table.lines()
}

/// The table of a check's latest packets. It has no lines if the check is not a ping.
pub(crate) fn last_hour(check: &Check) -> Vec<Line> {
    if check.packets.is_empty() {
        return Vec::new();
    }
    table("LAST HOUR", check.packets.iter().map(|(zone, packets)| (zone.as_str(), *packets)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zone_without_a_reply_has_a_loss_and_no_round_trip() {
        let silent = Packets { sent: 40, ..Packets::default() };

        let lines = table("ZONE", [("ams", silent)].into_iter());

        let words = Vec::from_iter(lines[1].as_written().split_whitespace());
        assert_eq!(words.join(" "), "ams 100 % 40 of 40 - - -");
    }
}
