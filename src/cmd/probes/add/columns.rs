//! Reads the columns of a table of targets: the address, the name, the port and the type.
//!
//! A column or a cell that has no effect gets a warning.

use std::collections::BTreeSet;

use probity_proto::text::is_active;
use probity_resources::proposal::Subject;
use probity_resources::target_url;

use super::row::Row;

/// The headings of each column. An earlier one is preferred.
const ADDRESS: [&str; 16] = [
    "url",
    "urls",
    "target",
    "targets",
    "address",
    "website",
    "website url",
    "site url",
    "link",
    "endpoint",
    "host",
    "hostname",
    "host name",
    "domain",
    "ip",
    "ip address",
];
const NAME: [&str; 4] = ["name", "friendly name", "monitor name", "title"];
const TYPE: [&str; 4] = ["scheme", "protocol", "type", "kind"];

pub(super) type Warnings = BTreeSet<String>;

/// The places of the columns that `add` uses.
#[derive(Clone, Copy)]
pub(super) struct Columns {
    pub(super) separator: u8,
    address: usize,
    name: Option<usize>,
    port: Option<usize>,
    kind: Option<usize>,
}

impl Columns {
    pub(super) fn of(heading: &str) -> Option<Columns> {
        b"\t;,|".iter().find_map(|&separator| {
            let row = Row::read(heading, separator);
            let place = |wanted: &&str| {
                row.cells.iter().position(|cell| {
                    trim(cell).replace(['_', '-'], " ").eq_ignore_ascii_case(wanted)
                })
            };
            let find = |headings: &[&str]| headings.iter().find_map(place);
            Some(Columns {
                separator,
                address: find(&ADDRESS)?,
                name: find(&NAME),
                port: find(&["port"]),
                kind: find(&TYPE),
            })
        })
    }

    pub(super) fn warn_of_others(self, heading: &str, warnings: &mut Warnings) {
        let used = [Some(self.address), self.name, self.port, self.kind];
        let row = Row::read(heading, self.separator);
        let others = row
            .cells
            .iter()
            .map(trim)
            .enumerate()
            .filter(|(i, cell)| !used.contains(&Some(*i)) && !cell.is_empty());
        let others: Vec<&str> = others.map(|(_, cell)| cell).collect();
        if !others.is_empty() {
            warnings.insert(format!("these columns are not used: {}", others.join(", ")));
        }
    }

    /// Whether the row has an address after its first cell.
    pub(super) fn has_later_address(self, row: &Row<'_>) -> bool {
        self.address > 0 && !trim(row.cell(Some(self.address))).is_empty()
    }

    /// The cell with the address, completed by the type and the port.
    pub(super) fn target(self, row: &Row<'_>, warnings: &mut Warnings) -> String {
        let written = row.cell(Some(self.address));
        let kind = trim(row.cell(self.kind)).to_lowercase();
        let port = trim(row.cell(self.port));
        // pandas writes 443.0 in a column that has empty cells.
        let port = port.strip_suffix(".0").unwrap_or(port);
        if kind.is_empty() && port.is_empty() || trim(written).is_empty() {
            let quote = if row.is_quoted(written) { "\"" } else { "" };
            return format!("{quote}{written}{quote}");
        }
        let (own, rest) = trim(written).split_once("://").unwrap_or(("", trim(written)));
        let scheme = match (own, scheme_of(&kind, port)) {
            ("", Some(scheme)) => scheme,
            _ => own,
        }
        .to_lowercase();
        if !kind.is_empty()
            && !scheme_of(&kind, port).is_some_and(|of_kind| scheme.starts_with(of_kind))
        {
            warnings.insert(format!("the type {kind:?} is not used: the address decides"));
        }
        let (host, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let mut host = if host.parse::<std::net::Ipv6Addr>().is_ok() {
            format!("[{host}]")
        } else {
            host.to_owned()
        };
        let has_port = host.contains(':') && !host.ends_with(']');
        let takes_port =
            !has_port && !matches!(&*scheme, "ping" | "icmp" | "trace" | "domain" | "dns");
        let is_implied = port.is_empty()
            || host.ends_with(&format!(":{port}"))
            || !has_port && matches!((&*scheme, port), ("http", "80") | ("https", "443"));
        if !is_implied && takes_port && port.parse::<std::num::NonZeroU16>().is_ok() {
            host = format!("{host}:{port}");
        } else if !is_implied {
            warnings.insert(format!("the port {port:?} of {host} is not used"));
        }
        match &*scheme {
            "" => format!("\"{host}{path}\""),
            "dns" if path.is_empty() => format!("\"dns:///{host}\""),
            _ => format!("\"{scheme}://{host}{path}\""),
        }
    }

    pub(super) fn name(self, row: &Row<'_>, subject: &mut Subject) {
        subject.set_title(trim(row.cell(self.name)));
    }
}

/// The scheme for a type, as people and other monitors write it.
fn scheme_of(kind: &str, port: &str) -> Option<&'static str> {
    match (kind, port) {
        ("" | "http(s)", "80") => Some("http"),
        ("" | "http", "443") | ("http(s)", _) => Some("https"),
        ("port" | "tcp port", _) => Some("tcp"),
        ("ssl" | "certificate", _) => Some("tls"),
        _ => target_url::split(&format!("{kind}://host"))
            .ok()
            .map(|(scheme, _)| scheme)
            .filter(|scheme| *scheme == kind),
    }
}

pub(super) fn is_blank(c: char) -> bool {
    c.is_whitespace() || is_active(c)
}

/// Removes the spaces and the quotes around a text.
pub(super) fn trim(text: &str) -> &str {
    let text = text.trim_matches(is_blank);
    let pairs = [('"', '"'), ('\'', '\''), ('“', '”'), ('<', '>')];
    let inner =
        pairs.iter().find_map(|(open, close)| text.strip_prefix(*open)?.strip_suffix(*close));
    inner.unwrap_or(text).trim_matches(is_blank)
}
