//! The values of `--output`. All commands know four formats, and a few commands know more.

use clap::ValueEnum;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// Table
    Table,
    /// Table with more columns
    Wide,
    /// JSON of the read API (docs/reference/api.md)
    Json,
    /// Like `json`, but written as YAML
    Yaml,
    /// JUnit XML; only for `probe -f` and the report of a game day
    Junit,
    /// Markdown; only for the report of a game day, and the review of a change
    Markdown,
    /// CSV; only for `slo report`, `uptime` and `history`
    Csv,
    /// One KIND/NAME per line; only for `get`
    Name,
}

/// The formats that all commands know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Table,
    Wide,
    Json,
    Yaml,
}

impl Output {
    /// The format for anything but a report.
    pub(crate) fn format(self) -> Format {
        match self {
            Output::Table | Output::Junit | Output::Markdown | Output::Csv | Output::Name => {
                Format::Table
            }
            Output::Wide => Format::Wide,
            Output::Json => Format::Json,
            Output::Yaml => Format::Yaml,
        }
    }
}
