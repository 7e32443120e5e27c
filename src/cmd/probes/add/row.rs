//! Reads one row of a table with the `csv` crate.
//!
//! Comments can stand between the rows, so the caller chooses where each row starts. The crate
//! accepts a quote that is never closed, which would hide all later rows; this module detects that.

/// The cells of a row, and its text.
pub(super) struct Row<'a> {
    pub(super) cells: csv::StringRecord,
    pub(super) text: &'a str,
}

impl<'a> Row<'a> {
    /// Reads the first row of a text whose lines end with `\n`.
    pub(super) fn read(text: &'a str, separator: u8) -> Row<'a> {
        let mut reader = csv::ReaderBuilder::new()
            .has_headers(false)
            .delimiter(separator)
            .from_reader(text.as_bytes());
        // The first row of valid UTF-8 in memory cannot fail.
        let cells = reader.records().next().and_then(Result::ok).unwrap_or_default();
        Row { cells, text: text.get(..reader.position().byte() as usize).unwrap_or(text) }
    }

    pub(super) fn cell(&self, column: Option<usize>) -> &str {
        column.and_then(|column| self.cells.get(column)).unwrap_or_default()
    }

    pub(super) fn is_quoted(&self, cell: &str) -> bool {
        let spellings = [cell, cell.trim_end_matches(' ')];
        spellings.iter().any(|one| self.text.contains(&format!("\"{}\"", one.replace('"', "\"\""))))
    }

    pub(super) fn has_open_quote(&self) -> bool {
        self.cells.iter().any(|cell| cell.contains('\n') && !self.is_quoted(cell))
    }
}

/// Removes the spaces before a quoted cell, as in `Shop, "a, b"`, which CSV does not allow.
pub(super) fn remove_padding(text: &str, separator: u8) -> String {
    let mut result = String::new();
    for part in text.split_inclusive([char::from(separator), '\n']) {
        let trimmed = part.trim_start_matches(' ');
        let opens_quote = trimmed.starts_with('"') && !trimmed.starts_with("\"\"");
        result += if opens_quote { trimmed } else { part };
    }
    result
}
