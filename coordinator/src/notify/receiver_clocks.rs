//! Sends dates that suit the receiver's clock, which the header `Date` of its answers shows.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use jiff::Timestamp;
use reqwest::Response;

use super::failure::Failure;
use super::http_endpoint::HttpEndpoint;
use super::receivers::{Kind, Message};

/// Beyond this number of URLs, all clocks are learnt again.
const URLS_MAX: usize = 1_000;

/// The date of the newest answer from each URL, and when it came.
type Dates = HashMap<String, (Timestamp, Instant)>;

/// The clocks of the receivers that forget alerts.
#[derive(Debug, Clone, Default)]
pub(super) struct ReceiverClocks(Arc<Mutex<Dates>>);

impl ReceiverClocks {
    fn lock(&self) -> MutexGuard<'_, Dates> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now(&self, url: &str) -> Option<Timestamp> {
        let (date, seen) = *self.lock().get(url)?;
        date.checked_add(seen.elapsed()).ok()
    }

    fn learn(&self, url: &str, response: &Response) -> Option<Timestamp> {
        let header = response.headers().get("date")?.to_str().ok()?;
        let date = jiff::fmt::rfc2822::parse(header).ok()?.timestamp();
        let mut dates = self.lock();
        if dates.len() >= URLS_MAX {
            dates.clear();
        }
        dates.insert(url.to_owned(), (date, Instant::now()));
        Some(date)
    }

    /// Posts a message, and posts it again if the answer shows that its dates were misread.
    pub(super) async fn post(
        &self,
        kind: &dyn Kind,
        http: &HttpEndpoint,
        message: &Message,
    ) -> Result<Response, Failure> {
        let habits = kind.habits();
        let timeout = message.timeout(habits);
        if !habits.needs_refresh {
            return http.post(message, timeout).await;
        }
        let fitted = self.now(&http.url).and_then(|now| kind.for_clock(message, now));
        let message = fitted.as_ref().unwrap_or(message);
        let response = http.post(message, timeout).await?;
        match self.learn(&http.url, &response).and_then(|now| kind.for_clock(message, now)) {
            Some(corrected) => {
                tracing::warn!("the clock of an Alertmanager differs from this cluster's");
                http.post(&corrected, timeout).await
            }
            None => Ok(response),
        }
    }
}
