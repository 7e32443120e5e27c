//! Collects the timers of routes while a command examines them.

/// The earliest of the timers that are not due yet.
pub(crate) struct Timers {
    pub(crate) now: i64,
    pub(crate) next: Option<i64>,
}

impl Timers {
    /// Whether `delay_us` have passed since `since_us`. If not, that time becomes a timer.
    pub(crate) fn has_passed(&mut self, since_us: i64, delay_us: u64) -> bool {
        let due = since_us.saturating_add_unsigned(delay_us);
        if due > self.now {
            self.next = Some(self.next.map_or(due, |next| next.min(due)));
        }
        due <= self.now
    }
}
