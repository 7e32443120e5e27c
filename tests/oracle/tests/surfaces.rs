//! Fetches what a user would see: the pages and the JSON from the real servers, the output of the
//! real command, and the messages of the receivers. Markup becomes plain lines.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use probity_coordinator::config::CoordinatorConfig;
use probity_coordinator::fixed::{self, Addresses, Preview};
use probity_core::State;
use probity_test_support::Client;
use serde_json::Value;
use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;

use crate::history::{Act, MONTH};
use crate::resources::CHAT;

/// Begins the line with the main heading of a page.
pub(crate) const HEADLINE: &str = "== ";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Surface {
    Chat,
    Pager,
    Describe,
    ProbeTable,
    IncidentTable,
    UptimeCommand,
    Overview,
    ProbePage,
    IncidentList,
    IncidentPage,
    UptimePage,
    PublicPage,
    Feed,
    Badges,
    StatusJson,
    Api,
}

impl Surface {
    pub(crate) fn is_message(self) -> bool {
        matches!(self, Surface::Chat | Surface::Pager)
    }

    pub(crate) fn is_json(self) -> bool {
        matches!(self, Surface::StatusJson | Surface::Api)
    }

    /// Whether its headline names the subject of all that follows.
    pub(crate) fn has_one_subject(self) -> bool {
        self.is_message()
            || matches!(self, Surface::Describe | Surface::ProbePage | Surface::IncidentPage)
    }

    pub(crate) fn lists_outages(self) -> bool {
        matches!(self, Surface::UptimePage | Surface::PublicPage | Surface::Feed)
    }

    /// Whether it is a part of the uptime report or of the status page.
    pub(crate) fn is_report(self) -> bool {
        self.lists_outages() || matches!(self, Surface::UptimeCommand | Surface::Badges)
    }
}

#[derive(Debug)]
pub(crate) struct Document {
    pub(crate) surface: Surface,
    /// The path, the command or the receiver.
    pub(crate) source: String,
    pub(crate) text: String,
}

pub(crate) fn of_message(Preview { rows, body }: &Preview) -> Document {
    let text = |pointer| body.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    let source = rows[0].receiver.clone();
    if source == CHAT {
        let text = html_escape::decode_html_entities(text("/text")).into_owned();
        return Document { surface: Surface::Chat, source, text };
    }
    let text = [text("/payload/summary"), text("/payload/custom_details/description")].join("\n");
    Document { surface: Surface::Pager, source, text }
}

/// Starts the servers for `state`, and reads what they say about these probes and services.
pub(crate) fn visit(
    (runtime, config): (&Runtime, &CoordinatorConfig),
    state: State,
    (probes, services): (&[&str], &[&str]),
    act: Act,
) -> Vec<Document> {
    let mut visit = Visit::start((runtime, config), state);
    let incidents = visit.read_api();
    visit.read_pages(probes, &incidents);
    visit.read_public(services);
    if act == Act::BrowseAndType {
        visit.run_commands(probes, &incidents);
    }
    visit.stop.cancel();
    visit.read
}

/// Starts the servers for `state`, and reads these pages and paths of the API.
pub(crate) fn fetch_all(
    (runtime, config): (&Runtime, &CoordinatorConfig),
    state: State,
    paths: &[(Surface, String)],
) -> Vec<Document> {
    let mut visit = Visit::start((runtime, config), state);
    let http = visit.addresses.http;
    for (surface, path) in paths {
        visit.fetch(*surface, http, path);
    }
    visit.stop.cancel();
    visit.read
}

struct Visit {
    stop: CancellationToken,
    addresses: Addresses,
    read: Vec<Document>,
}

impl Visit {
    fn start((runtime, config): (&Runtime, &CoordinatorConfig), state: State) -> Visit {
        let stop = CancellationToken::new();
        let addresses = runtime.block_on(fixed::serve(config.clone(), state, stop.clone()));
        Visit { stop, addresses: addresses.expect("the servers start"), read: Vec::new() }
    }

    fn fetch(&mut self, surface: Surface, address: SocketAddr, path: &str) -> &str {
        let body = get(address, path);
        let text = if body.starts_with('{') { body } else { plain(&body) };
        self.read.push(Document { surface, source: path.to_owned(), text });
        self.read.last().map_or("", |document| &document.text)
    }

    /// Returns the numbers of the incidents.
    fn read_api(&mut self) -> Vec<String> {
        let http = self.addresses.http;
        self.fetch(Surface::Api, http, "/api/v1/probes");
        self.fetch(Surface::Api, http, &format!("/api/v1/uptime?month={MONTH}"));
        let list: Value =
            self.fetch(Surface::Api, http, "/api/v1/incidents").parse().expect("JSON");
        let items = list["items"].as_array().into_iter().flatten();
        items.filter_map(|item| Some(item["metadata"]["name"].as_str()?.to_owned())).collect()
    }

    fn read_pages(&mut self, probes: &[&str], incidents: &[String]) {
        let http = self.addresses.http;
        self.fetch(Surface::Overview, http, "/");
        self.fetch(Surface::IncidentList, http, "/incidents");
        self.fetch(Surface::UptimePage, http, &format!("/probes/uptime?month={MONTH}"));
        for probe in probes {
            self.fetch(Surface::ProbePage, http, &format!("/probes/default/{probe}"));
        }
        for number in incidents {
            self.fetch(Surface::IncidentPage, http, &format!("/incidents/default/{number}"));
        }
    }

    fn read_public(&mut self, services: &[&str]) {
        let public = self.addresses.public.expect("a status page");
        self.fetch(Surface::PublicPage, public, "/");
        self.fetch(Surface::Feed, public, "/feed.atom");
        self.fetch(Surface::StatusJson, public, "/status.json");
        for service in services {
            for badge in ["status", "uptime"] {
                self.fetch(Surface::Badges, public, &format!("/badges/{service}/{badge}.svg"));
            }
        }
    }

    fn run_commands(&mut self, probes: &[&str], incidents: &[String]) {
        let mut commands = vec![
            (Surface::ProbeTable, "get probes".to_owned()),
            (Surface::IncidentTable, "get incidents".to_owned()),
            (Surface::UptimeCommand, format!("uptime --month {MONTH}")),
            (Surface::UptimeCommand, format!("uptime --outages --month {MONTH}")),
        ];
        let described = probes.iter().map(|probe| format!("describe probe {probe}"));
        let newest = incidents.first().map(|number| format!("describe incident {number}"));
        commands.extend(described.chain(newest).map(|command| (Surface::Describe, command)));
        let client = Client { server: self.addresses.grpc.to_string(), tls_dir: None };
        for (surface, source) in commands {
            let output = client.run(&Vec::from_iter(source.split(' ')));
            assert_eq!(output.code, 0, "probity {source}: {}", output.err);
            self.read.push(Document { surface, source, text: with_columns(&output.out) });
        }
    }
}

fn get(address: SocketAddr, path: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("the server listens");
    let request = format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("the request is sent");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("a response");
    let (head, body) = response.split_once("\r\n\r\n").expect("a body");
    assert!(head.starts_with("HTTP/1.0 200"), "{path}: {response}");
    body.to_owned()
}

/// Puts the name of its column before each cell of a table. The events at the end of `describe` are
/// left out, because they quote the past.
fn with_columns(output: &str) -> String {
    let (mut text, mut columns) = (String::new(), Vec::new());
    for line in output.lines().take_while(|line| !line.starts_with("EVENT")) {
        let cells = Vec::from_iter(line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()));
        if cells.len() != columns.len() {
            columns.clear();
        }
        if cells.len() > 2 && line.chars().all(|c| c.is_uppercase() || c == ' ') {
            columns = cells;
        } else if columns.is_empty() {
            text += &format!("{}\n", cells.join(" "));
        } else {
            let named = columns.iter().zip(cells).map(|(name, cell)| format!("{name}: {cell}"));
            text += &format!("{}\n", Vec::from_iter(named).join(" | "));
        }
    }
    text
}

/// The text of HTML or XML, with a line for each block or row. Drawings are left out.
fn plain(markup: &str) -> String {
    const BLOCKS: &str = "h1 h2 h3 p div dt section summary title br caption";
    let markup = markup.split_once("</head>").map_or(markup, |(_, body)| body);
    let (mut text, mut rows, mut hidden) = (String::new(), 0, 0);
    let (mut columns, mut column) = (Vec::new(), 0);
    for (index, piece) in markup.split('<').skip(1).enumerate() {
        let (tag, after) = piece.split_once('>').unwrap_or_default();
        let name = tag.trim_start_matches('/').split(' ').next().unwrap_or_default();
        let step = if tag.starts_with('/') { -1 } else { 1 };
        text += " ";
        match (name, step) {
            // A badge is a drawing, and its title has its words.
            ("svg", _) if index == 0 => {}
            ("svg" | "text" | "script" | "style" | "select" | "pre" | "id" | "updated", _) => {
                hidden += step;
            }
            ("table", _) => columns.clear(),
            ("th", _) => {
                hidden += step;
                columns.extend((step == 1).then_some(after));
            }
            ("td", 1) => {
                text += &format!("| {}: ", columns.get(column).unwrap_or(&""));
                column += 1;
            }
            ("tr" | "li" | "entry", _) => {
                if rows.min(rows + step) == 0 {
                    text += "\n";
                    column = 0;
                }
                rows += step;
            }
            ("h1", 1) => text += &format!("\n{HEADLINE}"),
            _ if rows == 0 && BLOCKS.split(' ').any(|block| block == name) => text += "\n",
            _ => {}
        }
        if hidden <= 0 {
            text += &html_escape::decode_html_entities(after);
        }
    }
    let lines = text.lines().map(|line| Vec::from_iter(line.split_whitespace()).join(" "));
    lines.filter(|line| !line.is_empty()).map(|line| line + "\n").collect()
}
