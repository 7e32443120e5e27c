//! The questions that each kind of probe answers. The defaults describe a kind without secrets,
//! redirects, ports or TLS.

use crate::v1::{DrillMode, DrillObstacle, Header, TlsOptions};

/// What code without I/O knows of a kind of probe. The message with its options implements it.
///
/// The core decides by some of these answers, so a changed answer can be a changed rule (R16).
pub trait Description {
    /// What holds for all probes of the kind.
    fn facts() -> Facts
    where
        Self: Sized;

    /// The address or URL, for people.
    fn target_text(&self) -> String;

    /// The texts that may contain `$(target.*)`, in the order in which they are replaced.
    fn templates(&mut self) -> Vec<Template<'_>>;

    /// The texts in which a prober replaces `$(secrets.NAME)`. [`Facts::secret_urls`] and
    /// [`Facts::secret_fields`] name their fields.
    fn sent_texts(&self) -> Vec<&str> {
        Vec::new()
    }

    /// The texts that name a host.
    fn addresses(&self) -> Vec<Address<'_>>;

    /// The host, address or URL that a run contacts first. Empty if the probe names none.
    fn endpoint(&self) -> &str {
        self.addresses().first().map_or("", |address| address.text)
    }

    /// The name of an option, such as `followRedirects`, that leads the check to a second host.
    fn second_host_option(&self) -> Option<&'static str> {
        None
    }

    /// The protocol that the probe speaks to its targets, if it connects to their ports.
    fn port_protocol(&self) -> Option<PortProtocol> {
        None
    }

    /// Whether and how the check uses TLS.
    fn tls_use(&self) -> TlsUse<'_> {
        TlsUse::NONE
    }

    /// What a drill knows of the check.
    fn drill(&self) -> Drill<'_>;

    /// Whether a mode makes sense for the check. `mode` is one of [`DrillMode::FAULTS`].
    fn has_drill_mode(&self, mode: DrillMode) -> bool;

    /// Why the check's own options rule out one of its modes.
    fn drill_obstacle(&self, _mode: DrillMode) -> Option<DrillObstacle> {
        None
    }
}

/// What holds for all probes of a kind.
#[derive(Debug, Clone, Copy)]
pub struct Facts {
    /// The schemes of targets that select the kind.
    pub schemes: &'static [&'static str],
    /// Whether the kind's key may stand without a value, as in `tcp:`.
    pub may_be_bare: bool,
    /// Whether a prober runs the kind itself, and so announces the capability `probe/KEY`.
    pub runs_in_prober: bool,
    /// Whether the kind has the options `send` and `expect`, and both are texts.
    pub has_send_and_expect: bool,
    /// Patterns for the URL fields whose path or query may name a secret. A pattern matches the
    /// field's path below the kind's key.
    pub secret_urls: &'static [&'static str],
    /// The same for the other fields that may name a secret.
    pub secret_fields: &'static [&'static str],
}

impl Facts {
    /// The facts of a kind that a prober runs, and that has no scheme and no secrets.
    pub(super) const USUAL: Facts = Facts {
        schemes: &[],
        may_be_bare: true,
        runs_in_prober: true,
        has_send_and_expect: false,
        secret_urls: &[],
        secret_fields: &[],
    };
}

/// The pattern for `send` and `sendBinary`, also in the steps of a dialogue.
pub(super) const SEND_FIELDS: &str = r"((dialogue|lines)(\[\d+\])?\.)?send(Binary)?";

/// A text that may contain references.
#[derive(Debug)]
pub enum Template<'c> {
    /// A value is inserted as it is.
    Text(&'c mut String),
    /// A JSON document, in whose strings a value is escaped.
    Json(&'c mut String),
}

/// A text that names a host.
#[derive(Debug)]
pub struct Address<'c> {
    /// The path of its field below the kind's key.
    pub field: String,
    /// What the text must be.
    pub form: Form,
    /// The text.
    pub text: &'c str,
}

impl<'c> Address<'c> {
    pub(super) fn new(field: impl Into<String>, form: Form, text: &'c str) -> Address<'c> {
        Address { field: field.into(), form, text }
    }
}

/// What an address must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// A URL whose scheme the parser has checked.
    Url,
    /// A URL that begins with `ws://` or `wss://`.
    WebSocketUrl,
    /// A name or an IP address.
    Host,
    /// `host:port`.
    HostAndPort,
    /// `host` or `host:port`.
    HostAndOptionalPort,
    /// The name in a DNS query, which can have other characters than the name of a host.
    Query,
}

/// The protocol of a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PortProtocol {
    /// TCP.
    Tcp,
    /// UDP, which also carries QUIC.
    Udp,
}

/// Whether and how a check uses TLS. The three flags differ for redirects, for several requests,
/// and for TLS that starts within a dialogue.
#[derive(Debug, Clone, Copy)]
pub struct TlsUse<'c> {
    /// The options of the check, if it has any.
    pub options: Option<&'c TlsOptions>,
    /// Whether the check makes a handshake with [`Drill::address`].
    pub with_drilled_server: bool,
    /// Whether a run might see a certificate, and so may alert on its expiry.
    pub may_have_certificate: bool,
    /// Whether `probity probe` accepts flags such as `--pin`.
    pub takes_flags: bool,
}

impl TlsUse<'_> {
    pub(super) const NONE: TlsUse<'static> = TlsUse {
        options: None,
        with_drilled_server: false,
        may_have_certificate: false,
        takes_flags: false,
    };
}

/// What a drill knows of a check.
#[derive(Debug, Clone, Copy)]
pub struct Drill<'c> {
    /// The server that fails: a host, `host:port`, or a URL without its path.
    pub address: &'c str,
    /// Whether a run may change something. No copy of such a check contacts the real target.
    pub changes_target: bool,
    /// The line that makes the probe check the content of an answer.
    pub expectation: Option<Suggestion>,
}

/// A line that a drill suggests for a probe.
#[derive(Debug, Clone, Copy)]
pub struct Suggestion {
    /// The mapping that gets the line, such as `spec.dns`.
    pub place: &'static str,
    /// The line, in YAML.
    pub line: &'static str,
}

/// The values of headers or of a form.
pub(super) fn values(pairs: &[Header]) -> impl Iterator<Item = &str> {
    pairs.iter().map(|pair| &*pair.value)
}

/// The values of headers or of a form, as templates.
pub(super) fn value_templates(pairs: &mut [Header]) -> impl Iterator<Item = Template<'_>> {
    pairs.iter_mut().map(|pair| Template::Text(&mut pair.value))
}

/// The server name of TLS options, as a template.
pub(super) fn server_name(options: &mut Option<Box<TlsOptions>>) -> Option<Template<'_>> {
    options.as_mut().map(|tls| Template::Text(&mut tls.server_name))
}

/// A URL without its path.
pub(super) fn origin(url: &str) -> &str {
    let start = url.find("://").map_or(0, |at| at + 3);
    url[start..].find(['/', '?', '#']).map_or(url, |end| &url[..start + end])
}

/// Whether a URL has the scheme `https` or `wss`, in any case.
pub(super) fn has_secure_scheme(url: &str) -> bool {
    let scheme = url.split(':').next().unwrap_or_default();
    ["https", "wss"].iter().any(|secure| secure.eq_ignore_ascii_case(scheme))
}

/// Whether a URL begins with `start`, or with a reference that may stand for it.
pub(super) fn may_begin_with(url: &str, start: &str) -> bool {
    url.starts_with(start) || url.starts_with("$(")
}
