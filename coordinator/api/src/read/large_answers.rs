//! Limits how many large answers wait for their clients. A whole list can have 32 MiB, and stays in
//! memory until its client has read it.

use std::sync::{Arc, LazyLock};

use axum::body::Bytes;
use probity_api::ErrorCode;
use probity_server::keyed_limit::{KeyedLimit, LimitReached, Permit};

use super::error::ViewError;
use super::page::PageSize;
use super::scope::Scope;

/// Answers up to this size are not counted, so a request with `limit` is not refused. The last
/// items of a page can take it over its size.
const SMALL_BYTES_MAX: usize = 4 * PageSize::SMALL.bytes;
/// Limit for the large answers of all callers: at most 512 MiB of memory.
const ALL_MAX: usize = 16;
/// Limit for the large answers of one caller, so that other callers still get theirs.
const CALLER_MAX: usize = 8;

static WAITING: LazyLock<Arc<KeyedLimit<String>>> =
    LazyLock::new(|| KeyedLimit::new(ALL_MAX, CALLER_MAX));

struct LargeAnswer {
    bytes: Bytes,
    _permit: Permit<String>,
}

impl AsRef<[u8]> for LargeAnswer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Returns the same bytes. If they are many, they count towards the limits until they are dropped.
pub fn count_until_sent(bytes: Bytes, scope: &Scope) -> Result<Bytes, ViewError> {
    if bytes.len() <= SMALL_BYTES_MAX {
        return Ok(bytes);
    }
    match WAITING.take(scope.queue.clone()) {
        Ok(permit) => Ok(Bytes::from_owner(LargeAnswer { bytes, _permit: permit })),
        Err(LimitReached::Each(count) | LimitReached::All(count)) => Err(ViewError {
            code: ErrorCode::TooManyReads,
            message: format!(
                "this coordinator is still sending {count} large responses, which is the limit: \
                 try again, or read the list in pages (limit=1000)"
            ),
        }),
    }
}

#[cfg(test)]
mod tests {
    use probity_rpc::access::Caller;

    use super::*;

    #[test]
    fn large_answers_count_until_they_are_dropped() {
        let scope = |name: &str| {
            Scope::of(&Caller { name: name.to_owned(), ..Caller::local(String::new()) })
        };
        let large = Bytes::from(vec![b' '; SMALL_BYTES_MAX + 1]);
        let send = |name: &str| count_until_sent(large.clone(), &scope(name)).map_err(|e| e.code);
        let mut unread: Vec<Bytes> = (0..CALLER_MAX).map(|_| send("anna").expect("room")).collect();

        assert_eq!(send("anna").err(), Some(ErrorCode::TooManyReads));
        assert!(count_until_sent(large.slice(1..), &scope("anna")).is_ok(), "a small answer");
        assert!(send("bob").is_ok(), "another caller");
        unread.pop();
        assert!(send("anna").is_ok_and(|sent| sent == large));
    }
}
