//! The flags of `probe` and `add` for HTTP. Names and formats follow curl where it has the same
//! flag.

use std::path::Path;

use clap::Args;
use probity_proto::secret_refs::is_credential;
use probity_proto::v1::*;
use probity_resources::{CODINGS, HTTP_VERSIONS, REDIRECTS_MAX, choose, proxy_url, status_range};
use serde_json::{Value, json};

use super::credentials::{Credentials, Secrets};
use super::document::{given, pairs, used_flags, word};
use crate::Fail;

const HTTP: &str = "HTTP";
const REDIRECTS_DEFAULT: u32 = 10;

#[derive(Debug, Clone, Args)]
pub(super) struct HttpArgs {
    /// HTTP method [default: GET, or POST with a body]
    #[arg(short = 'X', long, value_name = "METHOD", help_heading = HTTP)]
    method: Option<String>,
    /// Header to send, as 'Name: value', also for grpc and ws targets; repeatable
    #[arg(short = 'H', long, value_parser = header, value_name = "HEADER", help_heading = HTTP)]
    header: Vec<(String, String)>,
    /// Body to send, or @FILE to read it from a file
    #[arg(
        short = 'd',
        long,
        conflicts_with_all = ["json", "form"],
        value_name = "BODY",
        help_heading = HTTP
    )]
    data: Option<String>,
    /// JSON body to send, or @FILE to read it from a file
    #[arg(long, conflicts_with = "form", value_name = "JSON", help_heading = HTTP)]
    json: Option<String>,
    /// Form field to send, as name=value; repeatable
    #[arg(short = 'F', long, value_parser = field, value_name = "FIELD", help_heading = HTTP)]
    form: Vec<Header>,
    /// Credentials for Basic authentication, as user:password
    #[arg(short = 'u', long, value_parser = user, value_name = "USER", help_heading = HTTP)]
    user: Option<(String, String)>,
    /// Follow redirects
    #[arg(short = 'L', long, help_heading = HTTP)]
    location: bool,
    /// Maximum number of redirects that -L follows [default: 10]
    #[arg(
        long,
        value_parser = clap::value_parser!(u32).range(1..=i64::from(REDIRECTS_MAX)),
        value_name = "N",
        help_heading = HTTP
    )]
    max_redirs: Option<u32>,
    /// HTTP version: auto, 1.1, 2 or 3; 3 uses QUIC, and does not work with --proxy
    #[arg(long, value_parser = http_version, value_name = "VERSION", help_heading = HTTP)]
    http: Option<HttpVersion>,
    /// Request compressed responses, and decode them
    #[arg(long, help_heading = HTTP)]
    compressed: bool,
    /// Proxy to use: http://host:port or socks5://host:port
    #[arg(short = 'x', long, value_parser = proxy_url, value_name = "URL", help_heading = HTTP)]
    proxy: Option<String>,
    /// Credentials for the proxy, as user:password
    #[arg(
        short = 'U',
        long,
        value_parser = user,
        requires = "proxy",
        value_name = "USER",
        help_heading = HTTP
    )]
    proxy_user: Option<(String, String)>,
    /// Reuse the connection for the next run
    #[arg(long, help_heading = HTTP)]
    reuse: bool,
    /// Accepted statuses, as 2xx, 200-204 or 301 [default: 2xx,3xx]
    #[arg(
        long,
        value_parser = status_range,
        value_delimiter = ',',
        value_name = "STATUS",
        help_heading = HTTP
    )]
    pub(super) expect_status: Vec<StatusRange>,
    /// Text that the body must contain; repeatable
    #[arg(long, value_name = "TEXT", help_heading = HTTP)]
    expect_body: Vec<String>,
    /// Regular expression that the body must match; repeatable
    #[arg(long, value_parser = regex, value_name = "REGEX", help_heading = HTTP)]
    expect_match: Vec<String>,
    /// Value that a JSON body must contain, as '$.status=ok'; repeatable
    #[arg(long, value_parser = json_path, value_name = "PATH=VALUE", help_heading = HTTP)]
    expect_json: Vec<JsonPathAssertion>,
    /// Header that the response must have, as 'name: value' or 'name'; repeatable
    #[arg(long, value_name = "HEADER", help_heading = HTTP)]
    expect_header: Vec<String>,
}

fn header(text: &str) -> Result<(String, String), String> {
    match text.split_once(':') {
        Some((name, value)) if !name.trim().is_empty() => {
            Ok((name.trim().to_owned(), value.trim().to_owned()))
        }
        _ => Err("expected 'Name: value'".to_owned()),
    }
}

fn field(text: &str) -> Result<Header, String> {
    let (name, value) = text.split_once('=').ok_or("expected name=value")?;
    Ok(Header { name: name.to_owned(), value: value.to_owned() })
}

fn user(text: &str) -> Result<(String, String), String> {
    text.split_once(':')
        .map(|(name, password)| (name.to_owned(), password.to_owned()))
        .ok_or_else(|| "expected user:password".to_owned())
}

fn http_version(text: &str) -> Result<HttpVersion, String> {
    choose(HTTP_VERSIONS, text)
}

fn regex(text: &str) -> Result<String, String> {
    probity_resources::regex(text)
}

/// Parses `$.status=ok`. The value is read as JSON if possible, otherwise as text.
fn json_path(text: &str) -> Result<JsonPathAssertion, String> {
    // A filter in the path may contain equals signs, so the last one separates the value.
    let (path, value) =
        text.rsplit_once('=').ok_or("expected PATH=VALUE, for example '$.status=ok'")?;
    let path = probity_resources::json_path(path)?;
    let value: serde_json::Value = serde_json::from_str(value).unwrap_or_else(|_| value.into());
    Ok(JsonPathAssertion {
        path,
        equals_json: value.to_string(),
        comparison: JsonComparison::Equals as i32,
    })
}

/// Reads a request body that a flag names. It is sent as it is.
fn read_file(path: &Path) -> Result<String, String> {
    std::fs::read_to_string(path).map_err(|e| format!("cannot read {}: {e}", path.display()))
}

impl HttpArgs {
    /// Builds the request. Its secrets are added to `secrets`.
    pub(super) fn request(&self, secrets: &mut Secrets) -> Result<HttpCheck, String> {
        let content =
            |text: &Option<String>| match text.as_deref().map(|t| (t, t.strip_prefix('@'))) {
                Some((_, Some(path))) => read_file(Path::new(path)),
                Some((text, None)) => Ok(text.to_owned()),
                None => Ok(String::new()),
            };
        let (body, json_body) = (content(&self.data)?, content(&self.json)?);
        if !json_body.is_empty() && serde_json::from_str::<serde_json::Value>(&json_body).is_err() {
            return Err(
                "--json is not valid JSON: expected for example '{\"a\": 1}' (-d sends any text)"
                    .to_owned(),
            );
        }
        if self.http == Some(HttpVersion::HttpVersion3) && self.proxy.is_some() {
            return Err("--http 3 cannot be used with --proxy".to_owned());
        }
        let mut secret = |name: &str, value: &str| {
            secrets.insert(name.to_owned(), value.to_owned());
            name.to_owned()
        };
        let auth = self.user.as_ref().map(|(username, password)| HttpAuth {
            auth: Some(http_auth::Auth::Basic(BasicAuth {
                username: username.clone(),
                password_secret_ref: secret("--user", password),
            })),
        });
        let proxy = self.proxy.as_ref().map(|url| {
            let (username, password) = self.proxy_user.clone().unwrap_or_default();
            HttpProxy {
                url: url.clone(),
                password_secret_ref: secret("--proxy-user", &password),
                username,
            }
        });
        let has_body = self.data.is_some() || self.json.is_some() || !self.form.is_empty();
        let default = if has_body { "POST" } else { "GET" };
        Ok(HttpCheck {
            method: self.method.clone().unwrap_or_else(|| default.to_owned()),
            headers: self
                .header
                .iter()
                .map(|(name, value)| Header { name: name.clone(), value: value.clone() })
                .collect(),
            body,
            json_body,
            form: self.form.clone(),
            auth: auth.map(Box::new),
            follow_redirects: if self.location {
                self.max_redirs.unwrap_or(REDIRECTS_DEFAULT)
            } else {
                0
            },
            version: self.http.unwrap_or_default() as i32,
            compression: if self.compressed {
                CODINGS.iter().map(ToString::to_string).collect()
            } else {
                Vec::new()
            },
            proxy: proxy.map(Box::new),
            reuse: self.reuse,
            ..HttpCheck::default()
        })
    }

    pub(super) fn body_assertions(&self) -> Vec<BodyAssertion> {
        use body_assertion::Assertion;
        let contains = self.expect_body.iter().cloned().map(Assertion::Contains);
        let matches = self.expect_match.iter().cloned().map(Assertion::Matches);
        let json = self.expect_json.iter().cloned().map(Assertion::JsonPath);
        contains
            .chain(matches)
            .chain(json)
            .map(|assertion| BodyAssertion { assertion: Some(assertion) })
            .collect()
    }

    pub(super) fn header_assertions(&self) -> Vec<HeaderAssertion> {
        use header_assertion::Assertion;
        let assertion = |text: &String| {
            let (name, value) = expected_header(text);
            let assertion = value.map_or(Assertion::Present(true), Assertion::Equals);
            HeaderAssertion { name, assertion: Some(assertion) }
        };
        self.expect_header.iter().map(assertion).collect()
    }

    /// The given flags that `probe` rejects for a target of another kind. `--header` is not among
    /// them, because gRPC and WebSocket targets support it too.
    pub(super) fn strict_flags(&self, read: &HttpCheck) -> Vec<&'static str> {
        used_flags(&[
            ("--expect-status", !self.expect_status.is_empty()),
            ("--expect-body, --expect-match or --expect-json", !self.body_assertions().is_empty()),
            ("--expect-header", !self.expect_header.is_empty()),
            ("--data, --json or --form", has_body(read)),
            ("--user", self.user.is_some()),
            ("--proxy", self.proxy.is_some()),
        ])
    }

    /// The fields under `http`, without the headers. `read` comes from [`Self::request`], and has
    /// the contents of the files.
    pub(super) fn fields(
        &self,
        read: &HttpCheck,
        credentials: &mut Credentials<'_>,
    ) -> Result<Value, Fail> {
        let mut fields = given(json!({
            "expect": self.expect_fields(),
            "form": pairs(&self.form, credentials)?,
            "followRedirects": self.redirects_of_new_probe(),
            "version": word(HTTP_VERSIONS, self.http.unwrap_or_default()),
            "compression": read.compression,
            "reuse": self.reuse,
        }));
        if has_body(read) || read.method != "GET" {
            fields["method"] = json!(read.method);
        }
        if is_credential(&read.body, &read.body) {
            fields["bodyFile"] = credentials.store("body", &read.body);
        } else if !read.body.is_empty() {
            fields["body"] = json!(read.body);
        }
        if let Ok(mut value) = serde_json::from_str::<Value>(&read.json_body) {
            credentials.protect("", &mut value);
            fields["json"] = value;
        }
        if let Some((user, password)) = &self.user {
            // Some APIs take their key as the user, with an empty password.
            let username =
                if password.is_empty() { credentials.store("user", user) } else { json!(user) };
            let password = credentials.store("password", password);
            fields["auth"] = json!({"basic": {"username": username, "password": password}});
        }
        if let Some(url) = &self.proxy {
            let (username, password) = self.proxy_user.clone().unwrap_or_default();
            fields["proxy"] = given(json!({"url": url, "username": username}));
            if !username.is_empty() || !password.is_empty() {
                let name = credentials.store_for(url, "proxy", &password);
                fields["proxy"]["password"] = json!({"secretRef": name});
            }
        }
        Ok(fields)
    }

    fn expect_fields(&self) -> Value {
        let contains = self.expect_body.iter().map(|text| json!({"contains": text}));
        let matches = self.expect_match.iter().map(|pattern| json!({"matches": pattern}));
        let values = self.expect_json.iter().map(|field| {
            let value: Value = serde_json::from_str(&field.equals_json).unwrap_or_default();
            json!({"jsonPath": field.path, "equals": value})
        });
        let headers = self.expect_header.iter().map(|text| match expected_header(text) {
            (name, Some(value)) => json!({"name": name, "equals": value}),
            (name, None) => json!({"name": name, "present": true}),
        });
        given(json!({
            "status": Vec::from_iter(self.expect_status.iter().map(status_text)),
            "body": Vec::from_iter(contains.chain(matches).chain(values)),
            "headers": Vec::from_iter(headers),
        }))
    }

    /// A new probe follows redirects even without -L, unless it expects one.
    fn redirects_of_new_probe(&self) -> Option<u32> {
        if self.location {
            return Some(self.max_redirs.unwrap_or(REDIRECTS_DEFAULT));
        }
        let expects_redirect =
            self.expect_status.iter().any(|range| range.from < 400 && range.to >= 300);
        self.max_redirs.or(expects_redirect.then_some(0))
    }
}

fn has_body(request: &HttpCheck) -> bool {
    !(request.body.is_empty() && request.json_body.is_empty() && request.form.is_empty())
}

fn status_text(StatusRange { from, to }: &StatusRange) -> Value {
    if from == to { json!(from) } else { json!(format!("{from}-{to}")) }
}

/// Splits the value of `--expect-header` into the name, and the value if there is one.
fn expected_header(text: &str) -> (String, Option<String>) {
    match header(text) {
        Ok((name, value)) if !value.is_empty() => (name, Some(value)),
        Ok(_) | Err(_) => (text.trim().trim_end_matches(':').to_owned(), None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_values_are_parsed() {
        let json = |text: &str| json_path(text).map(|a| (a.path, a.equals_json));
        assert_eq!(json("$.a=ok"), Ok(("$.a".to_owned(), "\"ok\"".to_owned())));
        assert_eq!(json("$.a[?@.b==1].c=5"), Ok(("$.a[?@.b==1].c".to_owned(), "5".to_owned())));
        assert!(json("a=1").is_err() && json("$.a").is_err());
    }
}
