//! Redraws lines in place on a terminal, for `get -w` and `top`.
//!
//! The cursor cannot return to a line that has wrapped or scrolled away, so the lines are cut to
//! the size of the terminal. Each drawing is one write, after which the terminal is in its usual
//! mode. So Ctrl-C needs no clean-up.

use std::io::{IsTerminal, Write};

use jiff::Timestamp;
use terminal_size::{Height, Width, terminal_size};

use crate::render::output::{Line, OUTPUT_CLOSED};

const ESCAPE: char = '\u{1b}';
/// Moves the cursor to the top left corner.
const HOME: &str = "\u{1b}[H";
const CLEAR_LINE: &str = "\u{1b}[2K";
const CLEAR_BELOW: &str = "\u{1b}[J";
/// Turns off line wrapping. Characters of double width can make a line wider than expected.
const WRAP_OFF: &str = "\u{1b}[?7l";
const WRAP_ON: &str = "\u{1b}[?7h";

/// The part of a terminal that a command redraws.
#[derive(Debug, Default)]
pub(crate) struct Screen {
    /// Whether the command uses the whole terminal window. If false, the command draws below the
    /// shell prompt.
    is_whole: bool,
    /// The terminal's columns and rows at the last drawing, and the number of lines drawn.
    drawn: Option<((usize, usize), usize)>,
    lines: Vec<Line>,
    /// When the displayed text was last shown or confirmed as current. If updates stop, the screen
    /// shows this time in a "NOT LIVE since" note.
    shown_at: Timestamp,
}

impl Screen {
    /// Creates a screen that draws below the shell prompt. Returns `None` if the output is not a
    /// terminal that can move its cursor.
    pub(crate) fn below_prompt() -> Option<Screen> {
        let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        (std::io::stdout().is_terminal() && !is_dumb).then(Screen::default)
    }

    /// Creates a screen that uses the whole terminal window. Returns `None` if the output is not a
    /// terminal that can move its cursor.
    pub(crate) fn whole() -> Option<Screen> {
        Some(Screen { is_whole: true, ..Screen::below_prompt()? })
    }

    pub(crate) fn show(&mut self, lines: Vec<Line>) {
        self.draw(&lines);
        self.lines = lines;
        self.confirm();
    }

    /// Records that the lines are still up to date.
    pub(crate) fn confirm(&mut self) {
        self.shown_at = Timestamp::now();
    }

    /// Redraws the previous lines, below a note that says when they were last up to date.
    pub(crate) fn show_stale(&mut self, why: &str) {
        let note = format!("NOT LIVE since {}: {why}", self.shown_at.strftime("%T UTC"));
        self.draw(&[&[Line::from(note).coloured("7")], &self.lines[..]].concat());
    }

    fn draw(&mut self, lines: &[Line]) {
        let (Width(columns), Height(rows)) = terminal_size().unwrap_or((Width(80), Height(24)));
        let text = self.frame(lines, (columns.into(), rows.into()));
        let mut out = std::io::stdout().lock();
        if out.write_all(text.as_bytes()).and_then(|()| out.flush()).is_err() {
            OUTPUT_CLOSED.cancel();
        }
    }

    fn frame(&mut self, lines: &[Line], size: (usize, usize)) -> String {
        // The last row stays empty for the cursor.
        let (columns, room) = (size.0, size.1.saturating_sub(1).max(1));
        let mut text = match self.drawn {
            _ if self.is_whole => HOME.to_owned(),
            // A terminal rearranges its lines when its size changes.
            Some((before, _)) if before != size => HOME.to_owned(),
            Some((_, count @ 1..)) => format!("\r{ESCAPE}[{count}A"),
            _ => String::new(),
        };
        let mut shown = lines[..lines.len().min(room)].to_vec();
        if lines.len() > room {
            shown[room - 1] = format!("and {} more lines", lines.len() - room + 1).into();
        }
        text.push_str(WRAP_OFF);
        for line in &shown {
            text.extend([CLEAR_LINE, &cut(line.as_written(), columns), "\n"]);
        }
        self.drawn = Some((size, shown.len()));
        text + WRAP_ON + CLEAR_BELOW
    }
}

/// Cuts a line after `columns` visible characters. Colour codes do not count as characters. Even
/// the codes after the cut are kept, so that the line still resets its colour.
fn cut(line: &str, columns: usize) -> String {
    let (mut text, mut count, mut is_in_code) = (String::new(), 0, false);
    for c in line.chars() {
        is_in_code |= c == ESCAPE;
        count += usize::from(!is_in_code);
        if is_in_code || count <= columns {
            text.push(c);
        }
        is_in_code &= c != 'm';
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_table_is_cut_so_that_the_cursor_can_return() {
        let (mut screen, lines) = (Screen::default(), vec![Line::from("row"); 30]);
        let first = screen.frame(&lines, (80, 10));
        assert_eq!(first.matches('\n').count(), 9);
        assert!(first.contains("and 22 more lines"), "{first:?}");
        assert_eq!(screen.frame(&lines, (80, 10)), format!("\r\u{1b}[9A{first}"));
        assert!(screen.frame(&lines, (60, 10)).starts_with(HOME));
    }

    #[test]
    fn cut_line_still_ends_its_colour() {
        assert_eq!(cut("a \u{1b}[31mdown\u{1b}[0m b", 4), "a \u{1b}[31mdo\u{1b}[0m");
    }
}
