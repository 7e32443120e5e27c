//! Keeps the secrets of namespaces apart on a host that cannot isolate runs.
//!
//! There, a run can read the secrets of each run that goes on at the same time. So a run with
//! secrets never overlaps a run of another namespace, whether that is a command or a journey. Runs
//! enter in the order of their arrival, so that a busy namespace cannot starve another.

use tokio::sync::{Mutex, watch};

/// The properties of a run that decide which others it may overlap.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Occupant {
    pub(crate) namespace: String,
    pub(crate) has_secrets: bool,
}

impl Occupant {
    fn excludes(&self, other: &Occupant) -> bool {
        self.namespace != other.namespace && (self.has_secrets || other.has_secrets)
    }
}

pub(crate) struct Separation {
    /// The run that enters next holds this lock, which is fair.
    entrance: Mutex<()>,
    running: watch::Sender<Vec<Occupant>>,
}

/// The right to run. Dropping it admits the runs that it has excluded.
pub(crate) struct Permit<'s> {
    separation: &'s Separation,
    occupant: Occupant,
}

impl Separation {
    pub(crate) fn new() -> Separation {
        Separation { entrance: Mutex::new(()), running: watch::Sender::new(Vec::new()) }
    }

    /// Waits until no run excludes this one. A caller may cancel the wait.
    pub(crate) async fn enter(&self, occupant: Occupant) -> Permit<'_> {
        let _entrance = self.entrance.lock().await;
        let mut running = self.running.subscribe();
        // The wait cannot fail, because `self` has the sender.
        _ = running.wait_for(|all| !all.iter().any(|other| other.excludes(&occupant))).await;
        self.running.send_modify(|all| all.push(occupant.clone()));
        Permit { separation: self, occupant }
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.separation.running.send_modify(|all| {
            if let Some(at) = all.iter().position(|other| *other == self.occupant) {
                all.swap_remove(at);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use std::pin::{Pin, pin};
    use std::task::{Context, Poll, Waker};

    use super::*;

    fn run(namespace: &str, has_secrets: bool) -> Occupant {
        Occupant { namespace: namespace.to_owned(), has_secrets }
    }

    fn poll<F: Future>(future: Pin<&mut F>) -> Poll<F::Output> {
        future.poll(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn run_with_secrets_overlaps_only_its_own_namespace() {
        let cases = [
            (run("shop", true), run("shop", true), true),
            (run("shop", false), run("blog", false), true),
            (run("shop", true), run("blog", false), false),
            (run("shop", false), run("blog", true), false),
        ];
        for (first, second, expected) in cases {
            let separation = Separation::new();
            let _running = poll(pin!(separation.enter(first.clone())));

            let overlaps = poll(pin!(separation.enter(second.clone()))).is_ready();

            assert_eq!(overlaps, expected, "{first:?}, {second:?}");
        }
    }

    #[test]
    fn waiting_run_goes_before_later_runs_of_the_running_namespace() {
        let separation = Separation::new();
        let running = poll(pin!(separation.enter(run("shop", true))));
        let mut blog = pin!(separation.enter(run("blog", false)));
        let mut later = pin!(separation.enter(run("shop", true)));
        assert!(poll(blog.as_mut()).is_pending());
        assert!(poll(later.as_mut()).is_pending());

        drop(running);

        let entered = poll(blog.as_mut());
        assert!(entered.is_ready());
        assert!(poll(later.as_mut()).is_pending());
    }
}
