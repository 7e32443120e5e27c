//! Defines one HTTP request of a probe, and the expectations for its response.

use std::collections::BTreeMap;

use probity_input::{Node, Value, scalar};
use probity_proto::secret_refs;
use probity_proto::v1::http_auth::Auth;
use probity_proto::v1::*;
use serde_json::Value as Json;

use super::assertion::{body_assertion, header_assertion};
use super::fields::target_or;
use crate::credentials::{or_secret, secret};
use crate::define::shape::{JsonShape, Shape};
use crate::define::*;
use crate::proposal::content;
use crate::read::{At, ENTRIES_MAX};
use crate::secret_name::secret_ref;
use crate::urls::http_url;

/// The highest `followRedirects`. curl follows as many by default.
pub const REDIRECTS_MAX: u32 = 50;
const TITLE_BYTES_MAX: usize = 200;
const BODIES: &[&str] = &["body", "form", "json", "bodyFile"];

fields! {
    pub(super) struct RequestFields {
        /// URL of the request, or a path on the server of target. Here and in the headers, the body
        /// and expect, $(run.id) is a random text that changes with each run.
        url: String = target_or("https://example.com/"),
        /// Method of the request.
        method: Option<String> = word(&["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"])
            .by_default("GET, or POST with a body"),
        /// Headers to send, as NAME: VALUE. A value can be {secretRef: NAME}, or contain
        /// $(secrets.NAME); so can the values of form and json.
        headers: Vec<Header> = headers(),
        /// Body to send.
        body: String = or_secret(text()),
        /// Form fields to send, as NAME: VALUE, encoded as application/x-www-form-urlencoded.
        form: Vec<Header> = form(),
        /// Any YAML value, which is sent as JSON.
        json: String = json(JsonShape::Any).then(json_body),
        /// A file in the prober's secrets directory to send as the body. As with all secrets, a
        /// final line break is removed.
        body_file: String = secret(),
        /// Authentication.
        auth: Option<HttpAuth> = object(auth),
        /// How many redirects are followed. With 0, a redirect is a response like any other.
        /// Credentials are sent only to the first host.
        follow_redirects: u32 = int(0..=REDIRECTS_MAX).or("0"),
        /// Requirements for a good response.
        expect: Option<HttpExpect> = object(expect).or("{}"),
    }
    rules [Rule::at_most_one("request bodies", BODIES)]
}

/// Warns of a request that is good whether its credentials work or not.
fn warn_of_accepted_denial(f: &RequestFields, errors: &mut ValidationErrors) {
    let is_credential = |header: &Header| {
        header.name.eq_ignore_ascii_case("authorization")
            || header.value.contains(secret_refs::START)
    };
    let accepts = |status: &u32| {
        f.expect.iter().flat_map(|e| &e.status).any(|r| (r.from..=r.to).contains(status))
    };
    if (f.auth.is_some() || f.headers.iter().any(is_credential))
        && accepts(&200)
        && let Some(status) = [401, 403].into_iter().find(accepts)
    {
        let (path, place) = f.here.at().locate("expect.status");
        let message = format!("{status} counts as good, so rejected credentials do not alert");
        errors.warn(&path, place, &message, "remove that status");
    }
}

pub(super) fn request(f: RequestFields, errors: &mut ValidationErrors) -> HttpStep {
    warn_of_accepted_denial(&f, errors);
    let usual_method = if BODIES.iter().any(|key| f.here.has(key)) { "POST" } else { "GET" };
    HttpStep {
        url: f.url,
        method: f.method.unwrap_or_else(|| usual_method.to_owned()),
        headers: f.headers,
        body: f.body,
        form: f.form,
        json_body: f.json,
        body_secret_ref: f.body_file,
        auth: f.auth.map(Box::new),
        expect: f.expect,
        follow_redirects: f.follow_redirects,
        ..HttpStep::default()
    }
}

/// Returns the parts of a request that can refer to captured values: the URL, the body, and the
/// values of headers and form fields.
pub(super) fn texts(step: &HttpStep) -> impl Iterator<Item = &str> {
    let pairs = step.headers.iter().chain(&step.form).map(|h| h.value.as_str());
    [step.url.as_str(), step.body.as_str(), step.json_body.as_str()].into_iter().chain(pairs)
}

pub(crate) fn pairs(all: BTreeMap<String, String>) -> Vec<Header> {
    all.into_iter().map(|(name, value)| Header { name, value }).collect()
}

fn form() -> Type<Vec<Header>> {
    map_of(ENTRIES_MAX, None, or_secret(text())).map(pairs)
}

pub(crate) fn headers() -> Type<Vec<Header>> {
    let keys = Keys {
        pattern: "^[A-Za-z0-9!#$%&'*+.^_`|~-]+$",
        what: "header name",
        hint: "expected for example X-Request-Id",
    };
    let value = or_secret(text_like("shop")).then(|value, at, errors| {
        if value.chars().any(char::is_control) {
            let message = "a header value cannot contain line breaks or control characters";
            at.reject(errors, message, "");
        }
        if value.contains("${") {
            let hint = "for a secret, write $(secrets.NAME)";
            errors.warn(&at.path, at.place(), "${...} is sent as it is written", hint);
        }
        Some(value)
    });
    map_of(ENTRIES_MAX, Some(keys), value).map(pairs)
}

fn json_body(mut json: Json, at: &At<'_>, errors: &mut ValidationErrors) -> Option<String> {
    if json.is_null() {
        at.reject(errors, "has no value", "write the body, or remove the key");
    }
    if let Some(number) = inexact_number(at.node) {
        let text = number.text().unwrap_or_default();
        let message = format!("{text} has too many digits to be sent exactly");
        let hint = "put it in quotes to send text, or write the JSON text in body";
        errors.add(&at.path, number.place(), message, hint);
    }
    if let Err(message) = refer_to_secrets(&mut json) {
        at.reject(errors, message, "to send the word secretRef, write the JSON text in body");
    }
    Some(json.to_string())
}

/// Replaces each `{secretRef: NAME}` with the text `$(secrets.NAME)`.
fn refer_to_secrets(json: &mut Json) -> Result<(), String> {
    let fields = match json {
        Json::Array(items) => return items.iter_mut().try_for_each(refer_to_secrets),
        Json::Object(fields) => fields,
        Json::Null | Json::Bool(_) | Json::Number(_) | Json::String(_) => return Ok(()),
    };
    let name = match fields.get("secretRef") {
        Some(Json::String(name)) if fields.len() == 1 => name.clone(),
        Some(Json::Number(name)) if fields.len() == 1 => name.to_string(),
        Some(_) | None => return fields.values_mut().try_for_each(refer_to_secrets),
    };
    *json = secret_refs::reference(&secret_ref(&name)?).into();
    Ok(())
}

fn inexact_number(node: &Node) -> Option<&Node> {
    match &*node.value {
        Value::Scalar(..) => node.unquoted().is_some_and(scalar::loses_digits).then_some(node),
        Value::Sequence(items) => items.iter().find_map(inexact_number),
        Value::Mapping(entries) => entries.iter().find_map(|(.., value)| inexact_number(value)),
    }
}

fields! {
    struct AuthFields {
        /// A bearer token.
        bearer: Option<Auth> = secret().map(Auth::BearerSecretRef),
        /// Basic authentication.
        basic: Option<Auth> = object(basic).map(Auth::Basic),
        /// Client credentials (RFC 6749). Tokens are cached.
        oauth2: Option<Auth> = object(oauth2).map(Auth::Oauth2),
    }
    rules [Rule::one_of("way to authenticate", &["bearer", "basic", "oauth2"])]
}

fields! {
    struct BasicFields {
        /// The user's name.
        username: String = or_secret(text()).required(),
        /// The password.
        password: String = secret().required(),
    }
}

fn basic(f: BasicFields, _: &mut ValidationErrors) -> BasicAuth {
    BasicAuth { username: f.username, password_secret_ref: f.password }
}

fn auth(f: AuthFields, _: &mut ValidationErrors) -> HttpAuth {
    HttpAuth { auth: f.bearer.or(f.basic).or(f.oauth2) }
}

fields! {
    struct OAuth2Fields {
        /// URL that issues the tokens.
        token_url: String = string(http_url, "https://login.example.com/token").required(),
        /// The client's id.
        client_id: String = or_secret(text()).required(),
        /// The client's secret.
        client_secret: String = secret().required(),
        /// Scopes to request.
        scopes: Vec<String> = list(text()),
        /// Additional parameters of the token request, such as audience.
        parameters: Vec<Header> = form(),
        /// TLS options of the token request. By default, it uses those of the probe for the
        /// request's own host, and only their ca for another host.
        tls: Option<TlsOptions> = super::tls::options(),
    }
}

fn oauth2(f: OAuth2Fields, _: &mut ValidationErrors) -> OAuth2ClientCredentials {
    OAuth2ClientCredentials {
        token_url: f.token_url,
        client_id: f.client_id,
        client_secret_ref: f.client_secret,
        scopes: f.scopes,
        parameters: f.parameters,
        tls: f.tls.map(Box::new),
    }
}

fields! {
    struct ExpectFields {
        /// Accepted statuses, as 200, 2xx or 200-204.
        status: Vec<StatusRange> = list(parsed(status_range, "200"))
            .then(|all, _, _| Some(all).filter(|all| !all.is_empty()))
            .or("[2xx]"),
        /// The name of the site, or a list of alternative names. The page must contain the name in
        /// its title (ignoring case), or anywhere else exactly as written.
        title: Vec<String> = one_or_more_texts(),
        /// With false, the title must not be that of an error, maintenance or parking page.
        error_page: Option<bool> = flag(),
        /// Checks of headers. They can also check the location of a redirect.
        headers: Vec<HeaderAssertion> = list(object(header_assertion)),
        /// Checks of the body, each with one of contains, notContains, matches, notMatches, equals,
        /// schema, sha256 and jsonPath.
        body: Vec<BodyAssertion> = list(object(body_assertion)),
        /// Size of the decoded body.
        size: (u64, u64) = object(body_size),
        /// Accepted HTTP versions.
        version: Vec<String> = list(word(&["1.0", "1.1", "2", "3"])).by_default("every version"),
        _max_duration: () = refused("the time limit belongs to the probe", "set spec.maxDuration"),
    }
}

fn one_or_more_texts() -> Type<Vec<String>> {
    let one = || {
        text_like("Acme Shop").then(|name, at, errors| {
            if name.trim().is_empty() || name.len() > TITLE_BYTES_MAX {
                let hint = format!("expected 1 to {TITLE_BYTES_MAX} bytes");
                at.reject(errors, "is empty or too long", hint);
            }
            Some(name)
        })
    };
    let several = || list_of(1..=10, "names", one());
    let shape = Shape::Either(Box::new(one().into_shape()), Box::new(several().into_shape()));
    let readers = [one().map(|name| vec![name]), several()];
    Type::new(shape, move |at, errors| {
        readers[usize::from(matches!(&*at.node.value, Value::Sequence(_)))].read(at, errors)
    })
}

fn expect(f: ExpectFields, errors: &mut ValidationErrors) -> HttpExpect {
    use body_assertion::Assertion::{Matches, NotMatches};
    let mut named = Vec::new();
    if !f.title.is_empty() {
        named.push(Matches(content::any_name(&f.title)));
    }
    match f.error_page {
        Some(false) => named.extend(content::WRONG_TITLES.map(|title| NotMatches(title.into()))),
        Some(true) => f.here.reject(errors, "errorPage", "can only be false", "or leave it out"),
        None => {}
    }
    let named = named.into_iter().map(|one| BodyAssertion { assertion: Some(one) });
    HttpExpect {
        status: f.status,
        body: named.chain(f.body).collect(),
        headers: f.headers,
        versions: f.version,
        body_min_bytes: f.size.0,
        body_max_bytes: f.size.1,
    }
}

fields! {
    struct SizeFields {
        /// The smallest good size.
        min: u64 = size(),
        /// The largest good size.
        max: u64 = size(),
    }
}

fn body_size(f: SizeFields, errors: &mut ValidationErrors) -> (u64, u64) {
    if f.max > 0 && f.min > f.max {
        f.here.reject(errors, "", format!("min ({}) is above max ({})", f.min, f.max), "");
    }
    (f.min, f.max)
}

/// Parses a range of HTTP statuses: `200`, `2xx`, `200-204`.
pub fn status_range(text: &str) -> Result<StatusRange, String> {
    let wrong =
        || format!("invalid HTTP status {text:?}: expected for example 200, 2xx or 200-299");
    let number =
        |t: &str| t.parse::<u32>().ok().filter(|n| (100..=599).contains(n)).ok_or_else(wrong);
    if let Some(class) = text.strip_suffix("xx") {
        let from = number(&format!("{class}00"))?;
        return Ok(StatusRange { from, to: from + 99 });
    }
    match text.split_once('-') {
        Some((from, to)) if number(from)? <= number(to)? => {
            Ok(StatusRange { from: number(from)?, to: number(to)? })
        }
        Some(_) => Err(wrong()),
        None => Ok(StatusRange { from: number(text)?, to: number(text)? }),
    }
}
