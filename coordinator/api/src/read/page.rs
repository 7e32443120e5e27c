//! One page of a list. It ends at its [`PageSize`], and says where the next page begins.

use probity_api as wire;
use serde::Serialize;
use serde_json::Value;

use super::hidden_keys;
use super::item::Item;

/// A page ends after this many items, or after the item that reaches this many bytes of JSON.
#[derive(Debug, Clone, Copy)]
pub struct PageSize {
    pub(crate) items: usize,
    pub(crate) bytes: usize,
}

impl PageSize {
    /// The largest page for a request with `limit`, and the size that the web pages read.
    pub(crate) const SMALL: PageSize = PageSize { items: 1_000, bytes: 1 << 20 };
    /// For an HTTP request without `limit`. Scripts that know nothing of pages get whole lists.
    pub const HTTP: PageSize = PageSize { items: 100_000, bytes: 32 << 20 };
    /// For a gRPC request without `limit`. A message has at most 16 MiB, and the items that a read
    /// adds in its last step can have 3 MiB.
    pub const GRPC: PageSize = PageSize { bytes: 12 << 20, ..PageSize::HTTP };
    /// For a watch without `limit`. Hundreds of watches may each hold a page in memory.
    pub const WATCH: PageSize = PageSize { bytes: PageSize::SMALL.bytes, ..PageSize::HTTP };
}

/// The form in which a page keeps its items.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Form {
    /// JSON text, for a client. A resource needs a tenth of the memory in this form.
    Json,
    /// The objects themselves, for a web page.
    Typed,
}

/// The items of one page.
#[derive(Debug)]
pub(crate) struct Page {
    size: PageSize,
    form: Form,
    /// The items, if the form is `Json`.
    texts: Vec<String>,
    /// The items, if the form is `Typed`.
    objects: Vec<Item>,
    /// The length of the items as JSON, in either form.
    bytes: usize,
    /// The position of this page's last item in the whole list. The next page starts after this
    /// position.
    last: String,
    /// The `continue` value for the next page, if there is one.
    pub(crate) next: Option<String>,
}

impl Page {
    pub(crate) fn new(size: PageSize, form: Form) -> Page {
        let (texts, objects) = (Vec::new(), Vec::new());
        Page { size, form, texts, objects, bytes: 0, last: String::new(), next: None }
    }

    fn len(&self) -> usize {
        self.texts.len() + self.objects.len()
    }

    pub(crate) fn is_full(&self) -> bool {
        self.len() >= self.size.items || self.bytes >= self.size.bytes
    }

    /// Adds an item and returns true. If the page is full, only records where the next page begins,
    /// and returns false.
    pub(crate) fn add(&mut self, place: String, item: impl FnOnce() -> Item) -> bool {
        if self.is_full() {
            self.next = Some(std::mem::take(&mut self.last));
            return false;
        }
        self.push(place, item());
        true
    }

    /// Adds an item, even if the page is full.
    pub(crate) fn push(&mut self, place: String, item: Item) {
        match self.form {
            Form::Json => {
                let text = to_json(&item);
                self.bytes += text.len();
                self.texts.push(text);
            }
            Form::Typed => {
                self.bytes += length(&item);
                self.objects.push(item);
            }
        }
        self.last = place;
    }

    /// Whether this page of the list would reach its size limit if it grew by the given number of
    /// bytes.
    pub(crate) fn is_full_by(&self, bytes: usize) -> bool {
        self.bytes + bytes >= self.size.bytes
    }

    /// Whether the page is full once `waiting` more items are added.
    pub(crate) fn is_full_with(&self, waiting: usize) -> bool {
        self.is_full() || self.len() + waiting >= self.size.items
    }

    /// Whether `waiting` more items are more than the page may have.
    pub(crate) fn overflows_with(&self, waiting: usize) -> bool {
        self.len() + waiting > self.size.items
    }

    /// Takes the last item of a typed page, for a request that names one object.
    pub(crate) fn pop(&mut self) -> Option<Item> {
        self.objects.pop()
    }
}

/// The result of a read.
#[derive(Debug)]
pub(crate) enum Content {
    Page(Page),
    Object(Item),
    Probe(wire::OneProbe<wire::ProbePart>),
    Status(Box<wire::Status>),
    Overview(wire::Overview),
    History(Box<wire::History>),
    /// A report, which is JSON already.
    Json(String),
}

impl Content {
    pub(crate) fn json(self) -> String {
        match self {
            // A `wire::Page`, whose items are JSON already.
            Content::Page(Page { texts, next, .. }) => {
                let next = next.map(|next| format!("\"continue\":{},", Value::from(next)));
                format!("{{{}\"items\":[{}]}}", next.unwrap_or_default(), texts.join(","))
            }
            Content::Object(item) => to_json(&item),
            Content::Probe(probe) => to_json(&probe),
            Content::Status(status) => to_json(&status),
            Content::Overview(overview) => to_json(&overview),
            Content::History(history) => to_json(&history),
            Content::Json(text) => text,
        }
    }

    /// The objects in the result of a typed read.
    pub(crate) fn objects(self) -> wire::Page<Item> {
        let (items, next) = match self {
            Content::Page(page) => (page.objects, page.next),
            Content::Object(item) => (vec![item], None),
            Content::Probe(one) => (vec![Item::Probe(one.probe)], one.next),
            Content::Status(_) | Content::Overview(_) | Content::History(_) | Content::Json(_) => {
                (Vec::new(), None)
            }
        };
        wire::Page { items, next }
    }
}

/// A value as JSON text without credentials. The keys are sorted, so their order does not depend on
/// the types.
pub(crate) fn to_json(value: &impl Serialize) -> String {
    // The conversion fails only for a map whose keys are not strings, and the API has none.
    let mut json = serde_json::to_value(value).unwrap_or_default();
    hidden_keys::hide(&mut json);
    json.to_string()
}

/// The length of a value as JSON text, without building the text.
pub(crate) fn length(value: &impl Serialize) -> usize {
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
