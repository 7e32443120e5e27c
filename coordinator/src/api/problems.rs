//! Collects the problems that `/api/v1/status` reports, as lines of text. Each kind of problem,
//! such as "a check is down", gets a limited number of lines.

/// The cluster status lists at most this many problems of each kind. Further problems are only
/// counted. Otherwise a large outage would add a line for every affected prober or check.
pub(super) const TOLD: usize = 20;

/// Messages for the cluster status about one kind of problem, such as silent probers. It keeps the
/// first few distinct messages, and only counts the rest.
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

/// The problems that were found in the cluster, as messages for a person. Each kind of problem,
/// such as "a check is down", gets a limited number of messages.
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

    /// Adds a line for each problem in `first`, formatted by `text`.
    ///
    /// `left` is the number of further problems, and `more` describes them. If there are any, a
    /// final line sums them up, such as "7 more checks are down".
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
