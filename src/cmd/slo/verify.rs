//! The command `slo verify`: whether the counts of an SLO equal those of another record.

use std::process::ExitCode;

use probity_api::{List, Object, SloUnit, Tally, Verification, VerificationResult};
use serde_json::Value;

use crate::args::Format;
use crate::client::api::parse;
use crate::render::cells::date_time;
use crate::render::output::{Line, Table, print_result};
use crate::{Outcome, exit};

pub(super) fn show(value: &Value, format: Format) -> Outcome {
    let List::<Verification> { items, .. } = parse(value)?;
    print_result(format, value, || {
        items.iter().map(lines).collect::<Vec<_>>().join(&Line::default())
    });
    let is_equal = |item: &Object<Verification>| item.status.result == VerificationResult::Equal;
    Ok(match !items.is_empty() && items.iter().all(is_equal) {
        true => ExitCode::SUCCESS,
        false => ExitCode::from(exit::NO),
    })
}

fn lines(Object { metadata, status, .. }: &Object<Verification>) -> Vec<Line> {
    let Verification { against, compared, different, unit, .. } = status;
    let name = &metadata.name;
    let mut lines = vec![Line::from(match status.result {
        VerificationResult::Equal => {
            format!("Equal: {name} agrees with {against}, in {compared} of {compared} hours.")
        }
        VerificationResult::Different => {
            format!("Different: {name} differs from {against}, in {different} of {compared} hours.")
        }
        VerificationResult::Unknown | VerificationResult::Other(_) => {
            format!("Not verified: no hour of {name} could be compared with {against}.")
        }
    })];
    let not_compared = status.not_compared.iter().map(|what| format!("  not compared: {what}"));
    lines.extend(not_compared.map(Line::from));
    if *compared == 0 {
        return lines;
    }
    let header = ["HOUR (UTC)", "STORED GOOD", "STORED BAD", "RECOMPUTED GOOD", "RECOMPUTED BAD"];
    let mut table = Table::new(&header);
    let mut row = |hour: String, both: [Tally; 2]| {
        let amounts = both.into_iter().flat_map(|tally| [tally.good, tally.bad]);
        table.row(
            [hour]
                .into_iter()
                .chain(amounts.map(|value| format!("{}", (value * 1e3).round() / 1e3))),
        );
    };
    for hour in &status.differences {
        row(date_time(hour.start), [hour.stored, hour.recomputed]);
    }
    row(
        format!("sum of {}", if *unit == SloUnit::Time { "seconds" } else { unit.as_str() }),
        [status.stored, status.recomputed],
    );
    lines.push(Line::default());
    lines.extend(table.lines());
    lines
}
