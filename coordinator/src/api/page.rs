//! One page of a list. It ends after `limit` items or [`PAGE_BYTES`], and says where the next page
//! begins.

use serde_json::{Value, json};

/// A page ends after about this many bytes of JSON, because hundreds of watches may each hold a
/// page in memory.
pub(super) const PAGE_BYTES: usize = 1 << 20;
/// Maximum number of items on a page, and the default.
pub(super) const PAGE_ITEMS: usize = 1_000;

/// The items of one page.
#[derive(Debug)]
pub(super) struct Page {
    pub(super) limit: usize,
    pub(super) items: Vec<Value>,
    bytes: usize,
    /// The position of this page's last item in the whole list. The next page starts after this
    /// position.
    last: String,
    /// The `continue` value for the next page, if there is one.
    pub(super) next: Option<String>,
}

impl Page {
    pub(super) fn new(limit: usize) -> Page {
        Page { limit, items: Vec::new(), bytes: 0, last: String::new(), next: None }
    }

    pub(super) fn is_full(&self) -> bool {
        self.items.len() >= self.limit || self.bytes >= PAGE_BYTES
    }

    /// Adds an item and returns true. If the page is full, only records where the next page begins,
    /// and returns false.
    pub(super) fn add(&mut self, place: String, item: impl FnOnce() -> Value) -> bool {
        if self.is_full() {
            self.next = Some(std::mem::take(&mut self.last));
            return false;
        }
        let item = item();
        let bytes = length(&item);
        self.add_measured(place, item, bytes);
        true
    }

    /// Adds an item whose length is already known.
    pub(super) fn add_measured(&mut self, place: String, item: Value, bytes: usize) {
        self.bytes += bytes;
        self.items.push(item);
        self.last = place;
    }

    /// Whether this page of the list would reach its size limit if it grew by the given number of
    /// bytes.
    pub(super) fn is_full_by(&self, bytes: usize) -> bool {
        self.bytes + bytes >= PAGE_BYTES
    }

    /// Whether the page is full once `waiting` more items are added.
    pub(super) fn is_full_with(&self, waiting: usize) -> bool {
        self.is_full() || self.items.len() + waiting >= self.limit
    }

    pub(super) fn finish(self) -> Value {
        let mut value = json!({"items": self.items});
        if let Some(next) = self.next {
            value["continue"] = next.into();
        }
        value
    }
}

/// The length of a value as JSON text, without building the text.
pub(super) fn length(value: &Value) -> usize {
    struct Count(usize);
    impl std::io::Write for Count {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0 += bytes.len();
            Ok(bytes.len())
        }
        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    let mut count = Count(0);
    // Neither the value nor the counter can fail.
    let _ = serde_json::to_writer(&mut count, value);
    count.0
}
