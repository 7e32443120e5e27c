//! The list of problems in the status, with a limited number of lines for each kind.

/// Maximum number of lines for one kind of problem. Without this limit, the failure of a whole
/// fleet or site would add a line for each prober or check.
pub(super) const TOLD: usize = 20;

/// The lines that report one kind of problem: the first few distinct lines, and a count of the
/// rest.
#[derive(Debug, Default)]
pub(super) struct FirstLines {
    lines: Vec<String>,
    left: usize,
}

impl FirstLines {
    pub(super) fn add(&mut self, line: impl FnOnce() -> String) {
        if self.lines.len() >= TOLD {
            self.left += 1;
            return;
        }
        let line = line();
        if !self.lines.contains(&line) {
            self.lines.push(line);
        }
    }
}

/// Problems that a person should look at, with a limited number of lines for each kind.
#[derive(Debug, Default)]
pub(super) struct Found(pub(super) Vec<String>);

impl Found {
    pub(super) fn add(&mut self, text: String) {
        self.0.push(text);
    }

    pub(super) fn first(&mut self, of_sort: FirstLines, more: &str) {
        self.0.extend(of_sort.lines);
        if of_sort.left > 0 {
            self.add(format!("{} more {more}", of_sort.left));
        }
    }

    /// Adds a line for each problem in `first`, and one line that says that there are `left` more.
    pub(super) fn counted<T>(
        &mut self,
        first: Vec<T>,
        left: usize,
        more: &str,
        text: impl Fn(T) -> String,
    ) {
        self.some(first, more, text);
        if left > 0 {
            self.add(format!("{left} more {more}"));
        }
    }

    /// Adds a line for each of the first `TOLD` distinct problems, and one line that counts the
    /// rest.
    pub(super) fn some<T>(
        &mut self,
        all: impl IntoIterator<Item = T>,
        more: &str,
        text: impl Fn(T) -> String,
    ) {
        let mut all = all.into_iter();
        let mut told = 0;
        for item in all.by_ref() {
            let line = text(item);
            if self.0.contains(&line) {
                continue;
            }
            self.0.push(line);
            told += 1;
            if told == TOLD {
                break;
            }
        }
        let left = all.count();
        if left > 0 {
            self.0.push(format!("{left} more {more}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_told_is_bounded_and_told_once() {
        let mut found = Found::default();
        found.some(0..100_000, "checks are down", |n| format!("check {n} is down"));
        assert_eq!(
            (found.0.len(), found.0[TOLD].as_str()),
            (TOLD + 1, "99980 more checks are down")
        );
        let (mut found, mut lines) = (Found::default(), FirstLines::default());
        [1, 1, 1, 2].iter().for_each(|n| lines.add(|| format!("receiver {n} cannot be told")));
        found.first(lines, "deliveries fail");
        assert_eq!(found.0, ["receiver 1 cannot be told", "receiver 2 cannot be told"]);
    }
}
