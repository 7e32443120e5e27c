//! Generates long inputs that can make a parser slow or memory-hungry. Each input follows one
//! pattern, called a shape: aliases, many keys, deep nesting, long scalars, many documents, many
//! brackets, long numbers. Each shape is tried alone, and also inserted into documents that the
//! fuzzed parsers accept.

/// A kind of text that is hard to parse, such as deeply nested lists. The pair holds a name and a
/// generator. The generator takes the approximate length of the text, in bytes.
type Shape = (&'static str, fn(usize) -> String);

const SHAPES: &[Shape] = &[
    ("a long text that aliases repeat", |n| {
        format!("{{a: &a \"{}\", b: [{}*a]}}", "x".repeat(n * 2 / 3), "*a, ".repeat(n / 12))
    }),
    ("aliases of aliases", |n| {
        let level =
            |i: usize| format!(", a{}: &a{} [{}0]", i + 1, i + 1, format!("*a{i},").repeat(9));
        format!("{{a0: &a0 [x, x]{}}}", (0..n / 60).map(level).collect::<String>())
    }),
    ("a chain of aliases", |n| {
        let level = |i: usize| format!(", a{}: &a{} [*a{i}]", i + 1, i + 1);
        format!("{{a0: &a0 x{}}}", (0..n / 30).map(level).collect::<String>())
    }),
    ("many anchors", |n| {
        format!("[{}]", (0..n / 12).map(|i| format!("&a{i} 0, ")).collect::<String>())
    }),
    ("many keys", |n| {
        format!(
            "{{{}}}",
            (0..n / 12).map(|i| format!("\"k{i}\": 0,")).collect::<String>().trim_end_matches(',')
        )
    }),
    ("many keys with a long common beginning", |n| {
        let key = "k".repeat(900);
        format!("{{{}}}", (0..n / 910).map(|i| format!("{key}{i}: 0, ")).collect::<String>())
    }),
    ("one key many times", |n| format!("{{{}}}", "aa: 0, ".repeat(n / 7))),
    ("many small mappings", |n| format!("[{}{{}}]", "{\"a\":0},".repeat(n / 8))),
    ("nested lists", |n| format!("{}{}", "[".repeat(n / 2), "]".repeat(n / 2))),
    ("nested mappings", |n| format!("{}0{}", "{\"a\":".repeat(n / 6), "}".repeat(n / 6))),
    ("lists that are never closed", |n| "[".repeat(n)),
    ("many brackets", |n| format!("[{}[]]", "[],".repeat(n / 3))),
    ("a long text in quotes", |n| format!("\"{}\"", "long text ".repeat(n / 10))),
    ("a long text without quotes", |n| "long text ".repeat(n / 10)),
    ("a text that is never closed", |n| format!("\"{}", "\\n".repeat(n / 2))),
    ("escapes", |n| format!("\"{}\"", "\\u0001".repeat(n / 6))),
    ("a long number", |n| "9".repeat(n)),
    ("a long fraction", |n| format!("0.{}1e-400", "0".repeat(n))),
    ("many numbers", |n| format!("[{}0]", "1e308,".repeat(n / 6))),
    ("many references", |n| format!("\"{}\"", "$(target.address)".repeat(n / 17))),
    ("references that are never closed", |n| format!("\"{}\"", "$(".repeat(n / 2))),
    ("a large regular expression", |n| format!("'{}'", r"(?i)\pL{20}".repeat(n.min(4_000) / 11))),
    ("many regular expressions", |n| {
        format!(
            "[{}]",
            (0..200.min(n / 24)).map(|i| format!("{{matches: '{i}\\w'}}, ")).collect::<String>()
        )
    }),
    ("many lines", |n| "\n".repeat(n)),
    ("many colons", |n| ":".repeat(n)),
    ("many comments", |n| "# x\n".repeat(n / 4)),
    ("zeros", |n| "\0".repeat(n)),
];

/// Templates for long fuzz inputs. The word FLOW is replaced with text that is hard to parse, such
/// as deeply nested lists.
const FRAMES: &[&str] = &[
    "FLOW",
    "FLOW\n---\nFLOW\n",
    "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: a}\nspec: FLOW\n",
    "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: a, labels: FLOW}\nspec: {target: 'a:1', \
     tcp: {}}\n",
    "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: a}\nspec: {target: 'http://a/', http: \
     {body: FLOW, json: FLOW, expect: {body: FLOW}}}\n",
    "apiVersion: probity/v1\nkind: Scenario\nmetadata: {name: a}\nspec: {parameters: FLOW, steps: \
     [{name: a, fault: x, target: y, for: 1s, with: FLOW}]}\n",
    "modules: {a: {prober: http, http: {headers: FLOW, fail_if_body_matches_regexp: [FLOW]}}}\n",
    "modules: FLOW\n",
    "[{\"targets\": [\"a:1\", \"b:2\"], \"labels\": FLOW}]",
    "{\"items\": [{\"metadata\": {\"name\": \"a\", \"labels\": FLOW}, \"spec\": FLOW}]}",
];

/// Short documents for building long fuzz inputs. Each input consists of many copies of one
/// document.
const REPEATED: &[&str] = &[
    "--- a\n",
    "---\napiVersion: probity/v1\nkind: Probe\nmetadata: {name: aNUMBER}\nspec: {target: 'a:1', \
     tcp: {}}\n",
    "---\napiVersion: probity/v1\nkind: Probe\nmetadata: {name: a}\nspec: {x: 1}\n",
    "- {targets: ['aNUMBER:1'], labels: {a: b}}\n",
];

/// Returns long fuzz inputs, each with a description. An input is about `bytes` long. There are two
/// kinds:
///
/// - a template from `FRAMES`, filled with hard-to-parse text from `SHAPES`, in every combination
/// - many copies of one document from `REPEATED`
pub fn all(bytes: usize) -> impl Iterator<Item = (String, Vec<u8>)> {
    let framed = SHAPES.iter().flat_map(move |(name, shape)| {
        FRAMES.iter().enumerate().map(move |(i, frame)| {
            let flow = shape(bytes / frame.matches("FLOW").count());
            (format!("{name}, frame {i}"), frame.replace("FLOW", &flow).into_bytes())
        })
    });
    let repeated = REPEATED.iter().map(move |document| {
        let text: String = (0..bytes / document.len())
            .map(|i| document.replace("NUMBER", &i.to_string()))
            .collect();
        (format!("many of {document:?}"), text.into_bytes())
    });
    framed.chain(repeated)
}
