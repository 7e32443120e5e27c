//! The cells of reports for spreadsheets.

/// A CSV cell that a spreadsheet does not take for a formula. Each text is quoted, because some
/// spreadsheets also split a line at semicolons.
pub fn text(text: &str) -> String {
    let guard = if text.trim_start().starts_with(['=', '+', '-', '@']) { "'" } else { "" };
    format!("\"{guard}{}\"", text.replace('"', "\"\""))
}

/// Like [`text`], for a name. Quotes do not keep a spreadsheet from reading `007`, `1e5`, `mar-1`
/// or `true` as a number, a date or a truth value, so such a name gets the apostrophe too.
pub fn name(name: &str) -> String {
    const MONTHS: &str = "january february march april may june july august september october \
                          november december";
    let is_value = |word: &str| {
        let is_month = word.len() >= 3 && MONTHS.split(' ').any(|month| month.starts_with(word));
        is_month || matches!(word, "" | "e" | "am" | "pm")
    };
    let is_digit = |c: char| c.is_ascii_digit();
    let is_number =
        name.contains(is_digit) && name.split(|c| is_digit(c) || c == '-').all(is_value);
    if is_number || matches!(name, "true" | "false") {
        return text(&format!("'{name}"));
    }
    text(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_name_that_a_spreadsheet_would_convert_gets_an_apostrophe() {
        for converted in ["007", "1e5", "10-1-2", "mar-1", "sept2", "true", "=a"] {
            assert_eq!(name(converted), format!("\"'{converted}\""));
        }
        for kept in ["shop", "web-1", "may", "market-1", "1password"] {
            assert_eq!(name(kept), format!("\"{kept}\""));
        }
    }
}
