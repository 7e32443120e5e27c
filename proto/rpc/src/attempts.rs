//! Picks the error to report when a call finds no leader. The call tries several coordinators, and
//! this module collects their answers. An answer such as "no quorum" tells the user more than a
//! "connection refused" from the last address that was tried.

use std::collections::BTreeMap;

use tonic::{Code, Status};

use crate::refusal::Refusal;
use crate::status::{cause, connection_broke, has_cause, is_certificate_error};

/// How the most recent attempt to call one coordinator failed.
#[derive(Debug)]
enum Answer {
    /// A member answered that it cannot serve the call now.
    Member(Status),
    /// The coordinator belongs to no cluster.
    Outside(Status),
    /// The address cannot be reached.
    Silent(Status),
}

/// Collects the errors of one gRPC call while the client retries it on several coordinators. Used
/// to pick the most helpful error if all attempts fail.
#[derive(Debug)]
pub(crate) struct Attempts {
    /// Whether the call can change something.
    changes: bool,
    /// True if it is unknown whether the cluster made the requested change. This happens, for
    /// example, if a connection breaks before the reply arrives.
    unknown: bool,
    answers: BTreeMap<String, Answer>,
    newest: String,
}

impl Attempts {
    pub(crate) fn for_change() -> Attempts {
        Attempts { changes: true, unknown: false, answers: BTreeMap::new(), newest: String::new() }
    }

    pub(crate) fn for_read() -> Attempts {
        Attempts { changes: false, ..Attempts::for_change() }
    }

    /// Records that the call to the coordinator at `address` failed with `status`. Returns `Ok` if
    /// the client may retry, and an error if a retry cannot help.
    pub(crate) fn add(&mut self, address: &str, status: Status) -> Result<(), Status> {
        let refusal = Refusal::of(&status);
        let broke = connection_broke(&status);
        let answer = match &refusal {
            Some(Refusal::NotInitialized | Refusal::NotAMember(_)) => Answer::Outside(status),
            Some(_) => Answer::Member(status),
            None if is_certificate_error(&status) => return Err(self.permanent_error(status)),
            None if broke || (status.code() == Code::Unavailable && has_cause(&status)) => {
                Answer::Silent(status)
            }
            None if status.code() == Code::Unavailable => Answer::Member(status),
            None => return Err(self.permanent_error(status)),
        };
        self.unknown |= self.changes && (broke || refusal == Some(Refusal::Unknown));
        self.newest = address.to_owned();
        self.answers.insert(self.newest.clone(), answer);
        Ok(())
    }

    /// Returns the error for a failure that a retry cannot fix. Adds a warning if the cluster may
    /// already have made the requested change during an earlier attempt.
    fn permanent_error(&self, status: Status) -> Status {
        if self.unknown {
            with_note(&status, " (an earlier attempt of this call may have been applied)")
        } else {
            status
        }
    }

    /// Whether every coordinator in `addresses` has answered that it does not belong to a cluster.
    /// None of them can then lead the client to a leader, so the client stops retrying.
    pub(crate) fn all_outside(&self, addresses: &[String]) -> bool {
        addresses.iter().all(|a| matches!(self.answers.get(a), Some(Answer::Outside(_))))
    }

    /// Picks the most helpful error after all attempts have failed. In order of preference:
    ///
    /// 1. A warning that the requested change may or may not have been made.
    /// 2. An error from a cluster member, such as "no quorum".
    /// 3. An error from a coordinator that has not joined a cluster.
    /// 4. A connection error.
    pub(crate) fn final_error(self) -> Status {
        let unreachable = self.unreachable();
        let Attempts { unknown, mut answers, newest, .. } = self;
        let newest = answers.remove(&newest);
        let mut all: Vec<Answer> = newest.into_iter().chain(answers.into_values()).collect();
        all.sort_by_key(|answer| match answer {
            Answer::Member(_) => 0,
            Answer::Outside(_) => 1,
            Answer::Silent(_) => 2,
        });
        let best = match all.into_iter().next() {
            Some(Answer::Member(status) | Answer::Outside(status)) => {
                with_note(&status, &unreachable)
            }
            Some(Answer::Silent(status)) => status,
            None => Status::internal("no coordinator was asked"),
        };
        if !unknown || Refusal::of(&best) == Some(Refusal::Unknown) {
            return best;
        }
        let after = if has_cause(&best) { cause(&best) } else { best.message().to_owned() };
        with_note(&Refusal::Unknown.status(), &format!("; then: {after}"))
    }

    /// Formats a note that lists the unreachable addresses. It is appended to the reported error.
    fn unreachable(&self) -> String {
        let unreachable = self.answers.iter().filter_map(|(address, answer)| match answer {
            Answer::Silent(status) => Some((address, cause(status))),
            Answer::Member(_) | Answer::Outside(_) => None,
        });
        let mut by_cause: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        unreachable.for_each(|(address, why)| by_cause.entry(why).or_default().push(address));
        by_cause
            .into_iter()
            .map(|(cause, addresses)| {
                format!("; no response from {} ({cause})", addresses.join(", "))
            })
            .collect()
    }
}

fn with_note(status: &Status, note: &str) -> Status {
    Status::with_metadata(
        status.code(),
        format!("{}{note}", status.message()),
        status.metadata().clone(),
    )
}

#[cfg(test)]
mod tests {
    use std::io::{Error, ErrorKind};

    use tonic::ConnectError;

    use super::*;

    fn refused() -> Status {
        Status::from_error(Box::new(ConnectError(Box::new(Error::from(
            ErrorKind::ConnectionRefused,
        )))))
    }

    fn reset() -> Status {
        Status::from_error(Box::new(Error::from(ErrorKind::ConnectionReset)))
    }

    fn final_error(mut tried: Attempts, answers: Vec<(&str, Status)>) -> Status {
        for (address, status) in answers {
            tried.add(address, status).expect("the call can be retried");
        }
        tried.final_error()
    }

    #[test]
    fn only_a_broken_connection_makes_the_outcome_unknown() {
        assert!(connection_broke(&reset()) && !connection_broke(&refused()));
        assert!(
            !connection_broke(&Status::internal("a bug"))
                && !connection_broke(&Status::unknown("no idea"))
                && !connection_broke(&Status::unavailable("stopping"))
        );
        for last in [
            Status::internal("a bug"),
            Status::permission_denied("no"),
            Status::invalid_argument("what?"),
        ] {
            assert!(Attempts::for_change().add("a:1", last).is_err());
        }
    }

    #[test]
    fn answers_are_reported_before_unreachable_addresses() {
        let status = final_error(
            Attempts::for_read(),
            vec![
                ("a:1", refused()),
                ("b:1", Refusal::NotLeader(None).status()),
                ("c:1", refused()),
            ],
        );
        assert_eq!(Refusal::of(&status), Some(Refusal::NotLeader(None)));
        assert!(
            status.message().ends_with("; no response from a:1, c:1 (connection refused)"),
            "{status:?}"
        );
        let status = final_error(
            Attempts::for_read(),
            vec![("a:1", Refusal::NotInitialized.status()), ("b:1", Refusal::NoQuorum.status())],
        );
        assert_eq!(Refusal::of(&status), Some(Refusal::NoQuorum));
        // Only the newest answer of an address counts.
        let status = final_error(
            Attempts::for_read(),
            vec![("a:1", Refusal::NotLeader(Some("b:1".to_owned())).status()), ("a:1", refused())],
        );
        assert_eq!((Refusal::of(&status), cause(&status).as_str()), (None, "connection refused"));
    }

    #[test]
    fn change_that_may_have_been_applied_is_reported_as_unknown() {
        for after in [Refusal::NoQuorum.status(), refused(), Status::unavailable("stopping")] {
            let status =
                final_error(Attempts::for_change(), vec![("a:1", reset()), ("b:1", after)]);
            assert_eq!(Refusal::of(&status), Some(Refusal::Unknown), "{status:?}");
            assert!(status.message().contains("; then: "), "{status:?}");
        }
        let status = final_error(
            Attempts::for_change(),
            vec![("a:1", Refusal::Unknown.status()), ("a:1", refused())],
        );
        assert_eq!(Refusal::of(&status), Some(Refusal::Unknown));
        // A call that only reads has no unknown outcome.
        let status = final_error(
            Attempts::for_read(),
            vec![("a:1", reset()), ("b:1", Refusal::NoQuorum.status())],
        );
        assert_eq!(Refusal::of(&status), Some(Refusal::NoQuorum));
    }

    #[test]
    fn coordinators_outside_the_cluster_are_skipped() {
        let all = ["a:1".to_owned(), "b:1".to_owned()];
        let mut tried = Attempts::for_change();
        tried
            .add("a:1", Refusal::NotAMember("its data was lost".to_owned()).status())
            .expect("the others are asked");
        assert!(!tried.all_outside(&all));
        tried.add("b:1", Refusal::NotInitialized.status()).expect("the others are asked");
        assert!(tried.all_outside(&all));
    }
}
