//! One page of a list. It ends at its [`PageSize`], and says where the next page begins.

use serde_json::Value;

/// A page ends after this many items, or after the item that reaches this many bytes of JSON.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PageSize {
    pub(super) items: usize,
    pub(super) bytes: usize,
}

impl PageSize {
    /// The largest page for a request with `limit`, and the size that the web pages read.
    pub(crate) const SMALL: PageSize = PageSize { items: 1_000, bytes: 1 << 20 };
    /// For an HTTP request without `limit`. Scripts that know nothing of pages get whole lists.
    pub(crate) const HTTP: PageSize = PageSize { items: 100_000, bytes: 32 << 20 };
    /// For a gRPC request without `limit`. A message has at most 16 MiB, and the items that a read
    /// adds in its last step can have 3 MiB.
    pub(crate) const GRPC: PageSize = PageSize { bytes: 12 << 20, ..PageSize::HTTP };
    /// For a watch without `limit`. Hundreds of watches may each hold a page in memory.
    pub(crate) const WATCH: PageSize = PageSize { bytes: PageSize::SMALL.bytes, ..PageSize::HTTP };
}

/// The items of one page.
#[derive(Debug)]
pub(super) struct Page {
    size: PageSize,
    /// The items as JSON text, which needs a tenth of the memory of a `Value`.
    items: Vec<String>,
    bytes: usize,
    /// The position of this page's last item in the whole list. The next page starts after this
    /// position.
    last: String,
    /// The `continue` value for the next page, if there is one.
    pub(super) next: Option<String>,
}

impl Page {
    pub(super) fn new(size: PageSize) -> Page {
        Page { size, items: Vec::new(), bytes: 0, last: String::new(), next: None }
    }

    pub(super) fn is_full(&self) -> bool {
        self.items.len() >= self.size.items || self.bytes >= self.size.bytes
    }

    /// Adds an item and returns true. If the page is full, only records where the next page begins,
    /// and returns false.
    pub(super) fn add(&mut self, place: String, item: impl FnOnce() -> Value) -> bool {
        if self.is_full() {
            self.next = Some(std::mem::take(&mut self.last));
            return false;
        }
        self.push(place, &item());
        true
    }

    /// Adds an item, even if the page is full.
    pub(super) fn push(&mut self, place: String, item: &Value) {
        let item = item.to_string();
        self.bytes += item.len();
        self.items.push(item);
        self.last = place;
    }

    /// Whether this page of the list would reach its size limit if it grew by the given number of
    /// bytes.
    pub(super) fn is_full_by(&self, bytes: usize) -> bool {
        self.bytes + bytes >= self.size.bytes
    }

    /// Whether the page is full once `waiting` more items are added.
    pub(super) fn is_full_with(&self, waiting: usize) -> bool {
        self.is_full() || self.items.len() + waiting >= self.size.items
    }

    /// Whether `waiting` more items are more than the page may have.
    pub(super) fn overflows_with(&self, waiting: usize) -> bool {
        self.items.len() + waiting > self.size.items
    }

    /// Takes the last item, for a request that names one object.
    pub(super) fn pop(&mut self) -> Option<Value> {
        serde_json::from_str(&self.items.pop()?).ok()
    }

    /// The page as JSON text.
    pub(super) fn finish(self) -> String {
        let next = self.next.map(|next| format!("\"continue\":{},", Value::from(next)));
        format!("{{{}\"items\":[{}]}}", next.unwrap_or_default(), self.items.join(","))
    }
}

/// The result of a read: a page of a list, or one object.
#[derive(Debug)]
pub(super) enum Content {
    Page(Page),
    Object(Value),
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
