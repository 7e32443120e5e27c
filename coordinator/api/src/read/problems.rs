//! Collects the problems that `/api/v1/status` reports, as lines of text. Each kind of problem,
//! such as "a check is down", gets a limited number of lines.

use probity_api::Problem;
use probity_proto::credentials::{Scope, hide_owned};

/// The cluster status lists at most this many problems of each kind. Further problems are only
/// counted. Otherwise a large outage would add a line for every affected prober or check.
pub(crate) const LISTED_MAX: usize = 20;

/// Messages for the cluster status about one kind of problem, such as silent probers. It keeps the
/// first few distinct messages, and only counts the rest.
#[derive(Debug, Default)]
pub(crate) struct FirstLines {
    lines: Vec<Problem>,
    left: usize,
}

impl FirstLines {
    pub(crate) fn add<P: Into<Problem>>(&mut self, line: impl FnOnce() -> P) {
        if self.lines.len() >= LISTED_MAX {
            self.left += 1;
            return;
        }
        let line = without_credentials(line().into());
        if !is_listed(&self.lines, &line) {
            self.lines.push(line);
        }
    }
}

/// The name of a check can contain the URL of its target.
fn without_credentials(mut problem: Problem) -> Problem {
    problem.message = hide_owned(problem.message, Scope::Urls);
    problem
}

fn is_listed(listed: &[Problem], new: &Problem) -> bool {
    listed.iter().any(|problem| problem.message == new.message)
}

/// The problems that were found in the cluster, as messages for a person. Each kind of problem,
/// such as "a check is down", gets a limited number of messages.
#[derive(Debug, Default)]
pub(crate) struct Found(pub(crate) Vec<Problem>);

impl Found {
    pub(crate) fn add(&mut self, text: String) {
        self.0.push(without_credentials(text.into()));
    }

    pub(crate) fn first(&mut self, of_sort: FirstLines, more: &str) {
        self.0.extend(of_sort.lines);
        if of_sort.left > 0 {
            self.add(format!("{} more {more}", of_sort.left));
        }
    }

    /// Adds the problems in `first`.
    ///
    /// `left` is the number of further problems, and `more` describes them. If there are any, a
    /// final line sums them up, such as "7 more checks are down".
    pub(crate) fn counted(&mut self, first: Vec<Problem>, left: usize, more: &str) {
        self.some(first, more, |problem| problem);
        if left > 0 {
            self.add(format!("{left} more {more}"));
        }
    }

    /// Adds a line for each of the first `LISTED_MAX` distinct problems, and one line that counts
    /// the rest.
    pub(crate) fn some<T, P: Into<Problem>>(
        &mut self,
        all: impl IntoIterator<Item = T>,
        more: &str,
        text: impl Fn(T) -> P,
    ) {
        let mut all = all.into_iter();
        let mut listed = 0;
        for item in all.by_ref() {
            let line = without_credentials(text(item).into());
            if is_listed(&self.0, &line) {
                continue;
            }
            self.0.push(line);
            listed += 1;
            if listed == LISTED_MAX {
                break;
            }
        }
        let left = all.count();
        if left > 0 {
            self.add(format!("{left} more {more}"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_listed_is_bounded_and_listed_once() {
        let mut found = Found::default();
        found.some(0..100_000, "checks are down", |n| format!("check {n} is down"));
        assert_eq!(
            (found.0.len(), found.0[LISTED_MAX].message.as_str()),
            (LISTED_MAX + 1, "99980 more checks are down")
        );
        let (mut found, mut lines) = (Found::default(), FirstLines::default());
        [1, 1, 1, 2].iter().for_each(|n| lines.add(|| format!("receiver {n} cannot be told")));
        found.first(lines, "deliveries fail");
        let listed: Vec<String> = found.0.into_iter().map(|problem| problem.message).collect();
        assert_eq!(listed, ["receiver 1 cannot be told", "receiver 2 cannot be told"]);
    }
}
