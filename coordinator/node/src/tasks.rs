//! Boxes tasks and blocking work before they are spawned. The compiler makes a copy of tokio's task
//! code, about 200 functions, for each type that is spawned. With a box, all callers share one
//! copy.

use std::any::Any;
use std::pin::Pin;

use tokio::task::JoinError;

/// A boxed value of any type, sent from another thread. The code that receives the value must know
/// its type.
pub(crate) type Untyped = Box<dyn Any + Send>;

/// Converts an untyped value back to its original type.
pub(crate) fn typed<T: 'static>(value: Untyped) -> T {
    *value.downcast().expect("the sender and the receiver use the same type")
}

/// Erases the type of a task before it is spawned.
pub fn boxed(
    task: impl Future<Output = ()> + Send + 'static,
) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    Box::pin(task)
}

/// Runs `work` on a thread for blocking work, and waits for its result.
pub async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    let work: Box<dyn FnOnce() -> Untyped + Send> = Box::new(|| Box::new(work()));
    tokio::task::spawn_blocking(work).await.map(typed)
}
