//! Converts the request, the client and the conditions of an endpoint to the `spec` of a Probe.

use probity_input::Node;
use probity_proto::credentials::{has_key, is_key};
use probity_proto::secret_refs::{is_credential_name, reference};
use probity_proto::units::format_duration;
use serde_json::{Value, json};

use super::conditions::{CREDENTIAL, Exchange, Expected, Kept, Kind};
use super::conversion::{Conversion, may_be_secret};
use super::source::{VARIABLE, overlay};
use crate::blackbox::proxy_url;
use crate::import::nodes::{
    Refusal, duration, flag, given, list, mapping, required, text, text_of, texts,
};
use crate::import::secrets::has_secret;
use crate::url_keys;

const SECOND_US: u64 = 1_000_000;
const DAY_US: u64 = 86_400 * SECOND_US;
/// The keys that all endpoints have, external ones too.
const SHARED_KEYS: &str = "enabled name group alerts maintenance-windows";

/// The schemes, each with its kind and its key in a Probe. Then the keys of the endpoint and of its
/// client that Gatus applies to this kind.
const SCHEMES: [(&str, Kind, &str, &str, &str); 10] = [
    (
        "http https",
        Kind::Http,
        "http",
        "method headers body graphql",
        "timeout insecure tls dns-resolver ignore-redirect proxy-url oauth2 identity-aware-proxy",
    ),
    ("ws wss", Kind::WebSocket, "websocket", "headers body", "timeout insecure tls"),
    ("grpc grpcs", Kind::Grpc, "grpc", "", "timeout insecure tls dns-resolver"),
    ("tcp", Kind::Tcp, "tcp", "body", "timeout"),
    ("udp", Kind::Udp, "udp", "body", "timeout"),
    ("tls", Kind::Tls, "tls", "body", "timeout insecure"),
    ("starttls", Kind::StartTls, "tls", "", "timeout insecure dns-resolver"),
    ("icmp", Kind::Icmp, "icmp", "", "timeout network"),
    ("ssh", Kind::Ssh, "tcp", "ssh body", "timeout"),
    ("dns", Kind::Dns, "dns", "dns", ""),
];

/// What an endpoint becomes, without its metadata and its alerts.
pub(super) struct Check {
    pub(super) spec: Value,
    /// The time between two results. It is 0 for a job that may report at any time.
    pub(super) interval_us: u64,
    /// The `spec` of a second probe, for the registration of the domain.
    pub(super) domain: Option<Value>,
}

struct Endpoint<'n> {
    node: &'n Node,
    /// The name of the probe.
    name: &'n str,
    client: Node,
    exchange: Exchange<'n>,
    expected: Expected,
}

impl Conversion<'_> {
    pub(super) fn external_endpoint(&mut self, node: &Node, name: &str) -> Result<Check, Refusal> {
        self.ignore_other_keys(node, &format!("{SHARED_KEYS} token heartbeat"));
        let heartbeat = mapping(node, "heartbeat")?.map(|node| {
            self.ignore_other_keys(node, "interval");
            duration(node, "interval")
        });
        let interval_us = heartbeat.transpose()?.flatten().unwrap_or(0);
        let content = "a token for only this job (16 to 256 letters, digits, - or _)";
        let token = self.new_secret(required(node, "token")?, &format!("{name} token"), content);
        self.note(node.place(), "differs: a job must report to /push/TOKEN?success=true or false");
        let mut push = json!({"every": "366d", "token": {"secretRef": token}});
        if interval_us == 0 {
            let message = "differs: without a heartbeat, a job must report once a year, and its \
                first failure alerts";
            self.note(node.place(), message);
        } else {
            push["every"] = format_duration(interval_us).into();
            push["grace"] = format_duration(interval_us.min(300 * SECOND_US)).into();
        }
        Ok(Check { spec: json!({"push": push}), interval_us, domain: None })
    }

    pub(super) fn endpoint(&mut self, node: &Node, name: &str) -> Result<Check, Refusal> {
        let url_node = required(node, "url")?;
        let url = text(url_node)?;
        let (scheme, address) = split_url(node, url)?;
        let row = SCHEMES.into_iter().find(|row| row.0.split(' ').any(|known| known == scheme));
        let (_, kind, mut key, keys, client_keys) =
            row.ok_or_else(|| Refusal::at(url_node, "no kind of probe has this URL's scheme"))?;
        let common = "url interval conditions client ui extra-labels";
        self.ignore_other_keys(node, &format!("{SHARED_KEYS} {common} {keys}"));
        let client = self.client(node, client_keys)?;
        let record_type = given(node, "dns").map_or(Ok(""), |dns| text_of(dns, "query-type"))?;
        let has_body = !text_of(node, "body")?.is_empty();
        let exchange = Exchange { kind, url, has_body, record_type };
        let expected = self.conditions(node, &exchange)?;
        let endpoint = Endpoint { node, name, client, exchange, expected };

        let mut options = self.options(&endpoint)?;
        let target = match kind {
            Kind::Http | Kind::WebSocket => self.public_url(&endpoint, url_node, &mut options)?,
            _ if address.contains(['@', '?']) => {
                return Err(Refusal::at(url_node, "expected only a host and a port in this URL"));
            }
            Kind::Ssh => url.to_owned(),
            Kind::Dns | Kind::Tcp | Kind::Udp | Kind::Icmp => address.to_owned(),
            Kind::Tls | Kind::StartTls | Kind::Grpc => address.to_owned(),
        };
        let tls = self.tls(&endpoint)?;
        match scheme {
            "tls" if has_body => {
                key = "tcp";
                options["tls"] = tls;
            }
            "tls" | "starttls" => {
                options = tls;
                // By default, this kind fails two weeks before the expiry.
                options["minDays"] = endpoint.expected.certificate_days.unwrap_or(0).into();
                set(&mut options, "starttls", (kind == Kind::StartTls).then_some("smtp"));
            }
            "grpcs" => options["tls"] = tls,
            "http" | "https" | "wss" if tls != json!({}) => options["tls"] = tls,
            _ => {}
        }
        let mut spec = json!({"target": target, key: options});
        let interval_us = self.run_settings(&endpoint, &mut spec)?;
        let domain = endpoint.expected.domain_days.map(|days| {
            let authority = address.split(['/', '?', '#']).next().unwrap_or_default();
            let host = authority.rsplit('@').next().and_then(|host| host.split(':').next());
            let host = host.unwrap_or_default().trim_start_matches("www.");
            json!({"target": host, "domain": {"warnWithin": format!("{days}d")}})
        });
        Ok(Check { spec, interval_us, domain })
    }

    /// The settings of the client that apply to the endpoint.
    fn client(&mut self, endpoint: &Node, keys: &str) -> Result<Node, Refusal> {
        let Some(client) = mapping(endpoint, "client")? else {
            return Ok(overlay(&[], endpoint.place()));
        };
        self.ignore_other_keys(client, &format!("{keys} tunnel store-cookies"));
        if flag(client, "store-cookies")? == Some(true) {
            self.lose(client.place_of("store-cookies"), "store-cookies: each run begins without");
        }
        for key in ["tunnel", "identity-aware-proxy"] {
            if given(client, key).is_some() {
                self.lose(client.place_of(key), key);
            }
        }
        let entry = |key: &str| Some((key.to_owned(), client.place(), given(client, key)?.clone()));
        let entries = keys.split(' ').filter_map(entry).collect();
        Ok(Node::new(probity_input::Value::Mapping(entries), client.place()))
    }

    fn conditions(&mut self, node: &Node, exchange: &Exchange<'_>) -> Result<Expected, Refusal> {
        required(node, "conditions")?;
        let mut expected = Expected::new(exchange.kind);
        let any_code = expected.codes.len();
        let mut is_status_lost = false;
        for condition in list(node, "conditions")? {
            let (text, place) = (text(condition)?, condition.place());
            let kept = if self.has_secret_variable(text) {
                Err(CREDENTIAL)
            } else {
                expected.add(text, exchange)
            };
            match kept {
                Ok(Kept::Exactly) => {}
                Ok(Kept::Differently(how)) => self.note(place, &format!("differs: {how}")),
                Ok(Kept::Partly(missing)) => self.lose(place, missing),
                Err(why) => {
                    is_status_lost |= text.contains("[STATUS]");
                    self.lose(place, &format!("this condition, because {why}"));
                }
            }
        }
        if is_status_lost && exchange.kind == Kind::Http && expected.codes.len() == any_code {
            expected.codes.retain(|status| status.starts_with(['2', '3']));
        }
        Ok(expected)
    }

    /// Sets the fields that all kinds share. Returns the interval.
    fn run_settings(&mut self, endpoint: &Endpoint<'_>, spec: &mut Value) -> Result<u64, Refusal> {
        let Endpoint { node, client, expected, .. } = endpoint;
        let interval_us =
            duration(node, "interval")?.filter(|us| *us > 0).unwrap_or(60 * SECOND_US);
        if interval_us > DAY_US {
            self.note(node.place_of("interval"), "differs: a probe runs at least once a day");
        }
        let usual_us = if endpoint.exchange.kind == Kind::Dns { 2 } else { 10 } * SECOND_US;
        let timeout_us = duration(client, "timeout")?.filter(|us| *us > 0).unwrap_or(usual_us);
        let longest_us = interval_us.min(DAY_US);
        if timeout_us > longest_us {
            self.note(node.place_of("interval"), "differs: the interval limits the timeout");
        }
        spec["interval"] = format_duration(longest_us).into();
        spec["timeout"] = format_duration(timeout_us.min(longest_us)).into();
        let duration_max_us = expected.duration_max_ms.map(|ms| ms.saturating_mul(1_000));
        set(spec, "maxDuration", duration_max_us.map(format_duration));
        let is_safe_to_repeat = match endpoint.exchange.kind {
            Kind::Http => {
                matches!(spec["http"]["method"].as_str(), None | Some("GET" | "HEAD" | "OPTIONS"))
            }
            Kind::Tcp | Kind::Udp | Kind::Tls | Kind::WebSocket => !endpoint.exchange.has_body,
            Kind::Dns | Kind::Icmp | Kind::StartTls | Kind::Grpc | Kind::Ssh => true,
        };
        set(spec, "placement", (!is_safe_to_repeat).then(|| json!({"count": 1})));
        set(spec, "invert", expected.is_inverted.then_some(true));
        set(
            spec,
            "family",
            text_of(client, "network")?.strip_prefix("ip").filter(|v| !v.is_empty()),
        );
        if let Some(server) = given(client, "dns-resolver") {
            spec["resolver"] = json!({"servers": [text(server)?]});
        }
        Ok(interval_us)
    }

    /// The options of the probe's kind, except for TLS.
    fn options(&mut self, endpoint: &Endpoint<'_>) -> Result<Value, Refusal> {
        let Endpoint { node, expected, exchange, .. } = endpoint;
        let reply = |any: &str| expected.matches.first().map_or(any, String::as_str).to_owned();
        Ok(match exchange.kind {
            Kind::Http => self.http(endpoint)?,
            Kind::WebSocket => {
                let mut headers = self.headers(node, endpoint.name)?;
                if !headers.keys().any(|name| name.eq_ignore_ascii_case("origin")) {
                    headers.insert("Origin".to_owned(), "http://localhost/".into());
                }
                json!({"headers": headers, "send": self.body(endpoint)?, "expect": reply("^")})
            }
            Kind::Tcp | Kind::Udp | Kind::Tls if exchange.has_body => {
                json!({"send": self.body(endpoint)?, "expect": reply("(?s-u:.)")})
            }
            Kind::Udp => {
                let message = "without a body, Gatus sends no datagram and checks nothing";
                return Err(Refusal::at(node, message));
            }
            Kind::Dns => {
                let dns = required(node, "dns")?;
                self.ignore_other_keys(dns, "query-name query-type");
                // Gatus accepts an answer without records.
                let mut expect = json!({"rcodes": expected.codes, "answer": {"minCount": 0}});
                let patterns =
                    [("matches", &expected.matches), ("notMatches", &expected.not_matches)];
                for (key, patterns) in patterns.into_iter().filter(|(_, all)| !all.is_empty()) {
                    expect["answer"][key] = json!(patterns);
                }
                let name = text(required(dns, "query-name")?)?;
                json!({"name": name, "type": text(required(dns, "query-type")?)?, "expect": expect})
            }
            Kind::Grpc => json!({"expect": {"status": expected.codes}}),
            Kind::Ssh => {
                let login = mapping(node, "ssh")?.map(Node::sorted_entries).unwrap_or_default();
                if login.iter().any(|(_, value)| value.text() != Some("") && !value.is_null()) {
                    let what = "the login and its command: the probe checks the server's greeting";
                    self.lose(node.place_of("ssh"), what);
                }
                json!({})
            }
            Kind::Tcp | Kind::Tls | Kind::StartTls | Kind::Icmp => json!({}),
        })
    }

    fn http(&mut self, endpoint: &Endpoint<'_>) -> Result<Value, Refusal> {
        let Endpoint { node, name, client, expected, exchange } = endpoint;
        let mut http = json!({"expect": {"status": status_ranges(&expected.codes)}});
        if !expected.body.is_empty() {
            http["expect"]["body"] = json!(expected.body);
            // Gatus has no limit, and many pages exceed the default of a probe.
            http["maxBodyBytes"] = "10MiB".into();
        }
        let method = given(node, "method").map_or(Ok("GET"), text)?.to_uppercase();
        set(&mut http, "method", (method != "GET" || exchange.has_body).then_some(method));
        let follows = flag(client, "ignore-redirect")? != Some(true) && !expected.is_inverted;
        set(&mut http, "followRedirects", follows.then_some(10));
        let mut headers = self.headers(node, name)?;
        if exchange.has_body {
            let body = self.body(endpoint)?;
            if flag(node, "graphql")? == Some(true) {
                http["json"] = json!({"query": body});
                headers.retain(|name, value| {
                    !name.eq_ignore_ascii_case("content-type") || value != "application/json"
                });
            } else {
                let key = if body.is_string() { "body" } else { "bodyFile" };
                http[key] = body;
            }
        }
        set(&mut http, "headers", (!headers.is_empty()).then_some(headers));
        if let Some(oauth2) = mapping(client, "oauth2")? {
            self.ignore_other_keys(oauth2, "token-url client-id client-secret scopes");
            let (url, secret) =
                (required(oauth2, "token-url")?, required(oauth2, "client-secret")?);
            let mut login = json!({});
            http["auth"]["oauth2"] = json!({
                "tokenUrl": self.public_url(endpoint, url, &mut login)?,
                "clientId": text(required(oauth2, "client-id")?)?,
                "clientSecret": self.secret_ref(secret, &format!("{name} client secret"))?,
                "scopes": texts(oauth2, "scopes")?,
            });
            if login != json!({}) {
                self.lose(url.place(), "the login in token-url");
            }
        }
        if let Some(proxy) = given(client, "proxy-url") {
            http["proxy"] = self.proxy(proxy, name)?;
        }
        Ok(http)
    }

    fn proxy(&mut self, at: &Node, name: &str) -> Result<Value, Refusal> {
        let (url, login) = split_login(at)?;
        let mut proxy = match proxy_url(&url) {
            _ if VARIABLE.is_match(&url) => json!({"url": url}),
            Ok(url) => json!({"url": url.without_credentials}),
            Err(why) => return Err(Refusal::at(at, why)),
        };
        if let Some((user, password)) = login {
            if password.is_empty() {
                return Err(Refusal::at(at, "a proxy's user without a password may be a token"));
            }
            let secret = self.secret(at, password, &format!("{name} proxy"), "this URL's password");
            proxy["username"] = user.into();
            proxy["password"] = json!({"secretRef": secret});
        }
        Ok(proxy)
    }

    /// The body as a text, or as a secret if it contains a credential.
    fn body(&mut self, endpoint: &Endpoint<'_>) -> Result<Value, Refusal> {
        let node = endpoint.node;
        let Some(at) = given(node, "body") else { return Ok("".into()) };
        let mut body = text(at)?.to_owned();
        for (placeholder, key) in [("[ENDPOINT_NAME]", "name"), ("[ENDPOINT_GROUP]", "group")] {
            let value = text_of(node, key)?;
            if body.matches(placeholder).count() * value.len() > crate::BODY_BYTES_DEFAULT as usize
            {
                return Err(Refusal::at(at, "the placeholders make the body too large"));
            }
            body = body.replace(placeholder, value);
        }
        body = body.replace("[ENDPOINT_URL]", "$(target.address)");
        for placeholder in ["[RANDOM_STRING_", "[LOCAL_ADDRESS]"] {
            if body.contains(placeholder) {
                let what = "a placeholder, which is sent as it is ($(run.id) is a random text)";
                self.lose(at.place(), what);
            }
        }
        if let Some(public) = self.public_body(at, &body) {
            return Ok(public.into());
        }
        let secret = self.secret(at, &body, &format!("{} body", endpoint.name), "this whole body");
        if endpoint.exchange.kind == Kind::Http {
            return Ok(json!({"secretRef": secret}));
        }
        // A secret loses its final line break, but a protocol of lines needs it.
        let end = ["\r\n", "\n"].into_iter().find(|end| body.ends_with(end)).unwrap_or_default();
        Ok(format!("{}{end}", reference(&secret)).into())
    }

    /// A URL without credentials. Its login moves to the `options`.
    fn public_url(
        &mut self,
        endpoint: &Endpoint<'_>,
        at: &Node,
        options: &mut Value,
    ) -> Result<String, Refusal> {
        let name = endpoint.name;
        let (url, login) = split_login(at)?;
        if let Some((user, password)) = login {
            // Many APIs take a key as the user's name, with any password.
            for (field, value) in [("username", user), ("password", password)] {
                let content = format!("this URL's decoded {field}");
                let secret = self.secret(at, value, &format!("{name} {field}"), &content);
                options["auth"]["basic"][field] = json!({"secretRef": secret});
            }
        }
        // No request has the fragment, which can hold a token.
        let url = url.split('#').next().unwrap_or_default();
        let host_at = url.find("://").map_or(0, |at| at + 3);
        let path_at = url[host_at..].find(['/', '?']).map_or(url.len(), |at| host_at + at);
        let (origin, rest) = url.split_at(path_at);
        let (path, query) = rest.split_at(rest.find('?').unwrap_or(rest.len()));
        let with_path = url_keys::to_secrets(&format!("{origin}{path}"), |key| {
            let content = format!("the decoded value of {}", key.name);
            Some(self.secret(at, key.written, &format!("{name} {}", key.name), &content))
        });
        let path = &with_path[origin.len()..];
        // Nobody reviews each URL of an import, so any segment that looks like a key is a secret.
        let segments = path.split('/').map(|segment| {
            if !has_key(segment) {
                return self.hide_variables(at, segment, is_credential_name);
            }
            let content = "the decoded segment of this URL's path that looks like a key";
            reference(&self.secret(at, segment, &format!("{name} path"), content))
        });
        let mut public = format!("{origin}{}", Vec::from_iter(segments).join("/"));
        for part in query.split_inclusive(['?', '&']) {
            let (pair, joint) = part.split_at(part.trim_end_matches(['?', '&']).len());
            public += &match pair.split_once('=') {
                Some((key, value)) if is_key(key, value) || has_secret(value) => {
                    let content = format!("the decoded value of {key}");
                    let secret = self.secret(at, value, &format!("{name} {key}"), &content);
                    format!("{key}={}", reference(&secret))
                }
                None if has_key(pair) => {
                    let content = "the decoded part of this URL's query that looks like a key";
                    reference(&self.secret(at, pair, &format!("{name} query"), content))
                }
                Some(_) => self.hide_variables(at, pair, may_be_secret),
                // Such a variable can be a whole query, which a secret would percent-encode.
                None => self.hide_variables(at, pair, is_credential_name),
            };
            public += joint;
        }
        Ok(public)
    }

    fn tls(&mut self, endpoint: &Endpoint<'_>) -> Result<Value, Refusal> {
        let mut tls = json!({});
        set(&mut tls, "skipVerify", flag(&endpoint.client, "insecure")?.filter(|is_on| *is_on));
        set(&mut tls, "minDays", endpoint.expected.certificate_days);
        let Some(files) = mapping(&endpoint.client, "tls")? else { return Ok(tls) };
        self.ignore_other_keys(files, "certificate-file private-key-file renegotiation");
        for (key, field) in
            [("certificate-file", "clientCertificate"), ("private-key-file", "clientKey")]
        {
            let file = required(files, key)?;
            let words = format!("{} {}", endpoint.name, key.trim_end_matches("-file"));
            let secret =
                self.secret(file, &format!("file {}", text(file)?), &words, "this file's content");
            tls[field] = json!({"secretRef": secret});
        }
        if !matches!(text_of(files, "renegotiation")?, "" | "never") {
            self.lose(files.place_of("renegotiation"), "renegotiation");
        }
        Ok(tls)
    }
}

fn set(object: &mut Value, key: &str, value: Option<impl Into<Value>>) {
    if let Some(value) = value {
        object[key] = value.into();
    }
}

/// The scheme of an endpoint and the rest of its URL.
fn split_url<'u>(endpoint: &Node, url: &'u str) -> Result<(&'u str, &'u str), Refusal> {
    if given(endpoint, "dns").is_some() {
        return Ok(("dns", url));
    }
    if let Some(parts) = url.split_once("://") {
        return Ok(parts);
    }
    let has_status = texts(endpoint, "conditions")?.iter().any(|text| text.contains("[STATUS]"));
    if url.starts_with("$(params.") && has_status {
        return Ok(("https", url));
    }
    let message = "its URL must begin with a scheme, such as https://".to_owned();
    Err(Refusal { place: endpoint.place_of("url"), message })
}

/// The name of a user, and a password.
type Login<'n> = (&'n str, &'n str);

/// Splits the login from the URL in a node.
fn split_login(at: &Node) -> Result<(String, Option<Login<'_>>), Refusal> {
    let url = text(at)?;
    let (scheme, rest) = url.split_at(url.find("://").map_or(0, |at| at + 3));
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let Some((login, _)) = authority.rsplit_once('@') else {
        if authority.contains(':')
            && rest.contains('@')
            && url::Url::parse(url).is_err()
            && !VARIABLE.is_match(authority)
        {
            return Err(Refusal::at(at, "invalid URL (percent-encode its password)"));
        }
        return Ok((url.to_owned(), None));
    };
    let public = format!("{scheme}{}", &rest[login.len() + 1..]);
    Ok((public, Some(login.split_once(':').unwrap_or((login, "")))))
}

/// Writes ascending statuses as `200` or `200-399`.
fn status_ranges(statuses: &[String]) -> Vec<Value> {
    let statuses: Vec<u16> = statuses.iter().filter_map(|status| status.parse().ok()).collect();
    let range = |run: &[u16]| match run {
        [first, .., last] => json!(format!("{first}-{last}")),
        _ => json!(run.first()),
    };
    statuses.chunk_by(|a, b| a + 1 == *b).map(range).collect()
}
