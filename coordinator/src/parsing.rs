//! Parses large texts on separate threads. The texts are files from `probity apply`, and lists of
//! discovered targets.
//!
//! A text of several megabytes can take seconds to parse. So the coordinator parses only one text
//! per client at a time, and only a few in total. The other texts wait in order of arrival. A large
//! `probity apply` is refused if too many large ones are already waiting.
//!
//! Short texts are parsed in batches, because one hand-over to a thread costs more than parsing one
//! short text. Each client gets a thread for a few milliseconds, called a turn. During a turn, the
//! thread parses as many of that client's texts as it can.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use probity_server::keyed_limit::{KeyedLimit, LimitReached, Permit};
use tokio::sync::{AcquireError, Semaphore, oneshot};
use tonic::Status;

/// How many texts are parsed at the same time. Each may need several hundred megabytes of memory.
const PARSES_MAX: usize = 3;
/// How many texts of one caller are parsed at the same time. The limit keeps one caller from
/// delaying other callers.
const PARSES_PER_CALLER_MAX: usize = 1;
/// Maximum number of large texts that one client may have in the parser, including those that wait.
/// One text can be up to 16 MiB.
const LARGE_TEXTS_PER_CALLER_MAX: usize = 8;
/// Maximum number of large texts that are being parsed or waiting to be parsed. All clients share
/// this limit.
const LARGE_TEXTS_MAX: usize = 32;
/// An input text above this size counts as large. Only a limited number of large texts may wait to
/// be parsed. Small texts need no such limit, because they use little memory.
const LARGE_BYTES: usize = 64 << 10;
/// How long a parser thread works through one client's texts. After this time, the thread finishes
/// its current text, and the client must wait for another turn.
const TURN: Duration = Duration::from_millis(2);

/// A closure that parses one text. It is `None` once a thread has taken it.
type Job = Mutex<Option<Box<dyn FnOnce() + Send>>>;

/// One client's input texts that are waiting to be parsed.
#[derive(Debug)]
struct Queue {
    turns: Arc<Semaphore>,
    /// The parse jobs, oldest first, one for each text. The references are weak: the request that
    /// submitted a job owns it. So cancelling a request frees its text at once.
    jobs: Mutex<VecDeque<Weak<Job>>>,
}

impl Queue {
    fn jobs(&self) -> MutexGuard<'_, VecDeque<Weak<Job>>> {
        self.jobs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn parse_for_one_turn(&self) {
        let began = Instant::now();
        while began.elapsed() < TURN {
            let Some(job) = self.jobs().pop_front() else { return };
            if let Some(parse) = job.upgrade().and_then(|job| job.lock().ok()?.take()) {
                parse();
            }
        }
    }
}

/// The permits for parsing, and the callers that wait for one.
#[derive(Debug, Clone)]
pub(crate) struct Parsing(Arc<Turns>);

#[derive(Debug)]
struct Turns {
    waiting: Arc<KeyedLimit<String>>,
    all: Arc<Semaphore>,
    /// Maps a client's name to its queue of texts to parse. A queue exists only while the client
    /// uses a parser thread or waits for one.
    each: Mutex<HashMap<String, Weak<Queue>>>,
}

impl Default for Parsing {
    fn default() -> Parsing {
        Parsing(Arc::new(Turns {
            waiting: KeyedLimit::new(LARGE_TEXTS_MAX, LARGE_TEXTS_PER_CALLER_MAX),
            all: Arc::new(Semaphore::new(PARSES_MAX)),
            each: Mutex::default(),
        }))
    }
}

impl Parsing {
    /// Admits a text for parsing. A small text needs no permit, and gets `None`. A large text gets
    /// a permit, or an error if too many large texts are already in the parser. Keep the permit
    /// until the text is parsed.
    pub(crate) fn begin(
        &self,
        caller: &str,
        text_bytes: usize,
    ) -> Result<Option<Permit<String>>, Status> {
        if text_bytes <= LARGE_BYTES {
            return Ok(None);
        }
        let place = self.0.waiting.take(caller.to_owned()).map_err(|full| {
            Status::resource_exhausted(match full {
                LimitReached::Each(own) => format!(
                    "{caller} has {own} large applies under way at this coordinator, which is the \
                     limit: try again when one of them has ended"
                ),
                LimitReached::All(all) => format!(
                    "{all} large applies are under way at this coordinator, which is the limit: \
                     try again later"
                ),
            })
        });
        place.map(Some)
    }

    /// Runs `parse` on a separate thread and returns its result. Clients take turns on a few
    /// threads, and `caller` names the client. Once `parse` has started, it occupies its thread to
    /// the end, even if the request is cancelled.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        caller: &str,
        parse: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, String> {
        let (sender, parsed) = oneshot::channel();
        let job: Arc<Job> = Arc::new(Mutex::new(Some(Box::new(|| {
            let _ = sender.send(parse());
        }))));
        let queue = self.queue_of(caller);
        queue.jobs().push_back(Arc::downgrade(&job));
        tokio::select! {
            biased;
            parsed = parsed => parsed.map_err(|_| "the text could not be parsed".to_owned()),
            _ = self.take_turns(&queue) => Err("the coordinator is stopping".to_owned()),
        }
    }

    /// Works through `queue` in a loop: waits for a free parser thread, then lets that thread parse
    /// texts for a few milliseconds. To stop the loop, drop the future that this function returns.
    async fn take_turns(&self, queue: &Arc<Queue>) -> Result<(), AcquireError> {
        loop {
            let own = queue.turns.clone().acquire_owned().await?;
            let shared = self.0.all.clone().acquire_owned().await?;
            let queue = queue.clone();
            tokio::task::spawn_blocking(move || {
                queue.parse_for_one_turn();
                drop((own, shared));
            });
        }
    }

    fn queue_of(&self, caller: &str) -> Arc<Queue> {
        let mut each = self.0.each.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(queue) = each.get(caller).and_then(Weak::upgrade) {
            return queue;
        }
        each.retain(|_, queue| queue.strong_count() > 0);
        let turns = Arc::new(Semaphore::new(PARSES_PER_CALLER_MAX));
        let queue = Arc::new(Queue { turns, jobs: Mutex::default() });
        each.insert(caller.to_owned(), Arc::downgrade(&queue));
        queue
    }
}

#[cfg(test)]
mod tests {
    use std::future::{Future, poll_fn};
    use std::sync::mpsc;
    use std::task::Poll;

    use super::*;

    /// Starts a parse job, and waits until it is running. The job blocks until the test sends on
    /// the returned channel.
    async fn begin(parsing: &Parsing, caller: &'static str) -> mpsc::Sender<()> {
        let (end, ended) = mpsc::channel();
        let (started, starts) = tokio::sync::oneshot::channel();
        let parsing = parsing.clone();
        tokio::spawn(async move {
            let parse = move || {
                let _ = started.send(());
                let _ = ended.recv();
            };
            parsing.run(caller, parse).await
        });
        starts.await.expect("it runs");
        end
    }

    #[tokio::test]
    async fn caller_parses_one_text_at_a_time_beside_others() {
        let parsing = Parsing::default();
        let first = begin(&parsing, "anna").await;

        let mut second = std::pin::pin!(parsing.run("anna", || "anna's second"));
        let waits = poll_fn(|cx| Poll::Ready(second.as_mut().poll(cx).is_pending())).await;
        let other = parsing.run("bob", || "bob's").await;
        drop(first);

        assert!(waits, "anna already parses a text");
        assert_eq!(other, Ok("bob's"));
        assert_eq!(second.await, Ok("anna's second"));
    }

    #[tokio::test]
    async fn parse_that_panics_ends_its_turn() {
        let parsing = Parsing::default();

        for _ in 0..=PARSES_MAX {
            let failed = parsing.run("anna", || panic!("a bug")).await.map(|(): ()| ());
            assert!(failed.is_err_and(|m| m.starts_with("the text could not be parsed")));
        }

        assert_eq!(parsing.run("anna", || 1).await, Ok(1));
    }

    #[test]
    fn large_applies_of_one_caller_are_limited() {
        let parsing = Parsing::default();
        let large = |caller| parsing.begin(caller, LARGE_BYTES + 1);
        let places: Vec<_> = (0..LARGE_TEXTS_PER_CALLER_MAX).map(|_| large("anna")).collect();

        let refused = large("anna").expect_err("no place");

        assert!(places.iter().all(Result::is_ok));
        assert_eq!(refused.code(), tonic::Code::ResourceExhausted);
        assert!(refused.message().starts_with("anna has 8 large applies under way"), "{refused:?}");
        assert!(large("bob").is_ok());
        assert!(parsing.begin("anna", LARGE_BYTES).is_ok_and(|place| place.is_none()));
    }

    #[tokio::test]
    async fn text_of_a_cancelled_request_is_freed_while_the_turn_is_taken() {
        let parsing = Parsing::default();
        let queue = parsing.queue_of("anna");
        let turn = queue.turns.acquire().await.expect("the turn is free");
        let text = Arc::new("text");
        let copy = text.clone();

        let waiting = parsing.run("anna", move || copy.len());
        assert!(tokio::time::timeout(Duration::ZERO, waiting).await.is_err());

        assert_eq!(Arc::strong_count(&text), 1);
        drop(turn);
        let later = tokio::join!(parsing.run("anna", || 1), parsing.run("anna", || 2));
        assert_eq!(later, (Ok(1), Ok(2)));
    }
}
