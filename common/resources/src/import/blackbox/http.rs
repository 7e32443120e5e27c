//! Converts the options of a blackbox module with `prober: http`.

use std::collections::BTreeMap;

use http::uri::Authority;
use probity_proto::secret_refs::is_credential_name;
use serde_json::{Map, Value, json};

use super::Import;
use crate::blackbox::{
    Authorization, Body, HeaderValue, Http, Proxy, ProxySource, Secret, Tls, proxy_url,
};

impl Import {
    pub(super) fn http(&mut self, http: &Http) -> Value {
        let mut found = json!({"method": http.method.to_uppercase()});
        self.http_headers(&http.headers, &http.http_headers, &mut found);
        if let Some(proxy) = http.proxy.as_ref().and_then(|proxy| self.proxy(proxy)) {
            found["proxy"] = proxy;
        }
        match &http.body {
            Some(Body::Given(body)) => match str::from_utf8(body) {
                Ok(body) => found["body"] = body.into(),
                Err(_) => self.note("not converted: a body that is not UTF-8"),
            },
            Some(Body::File(path)) => self.note(format!("not converted: body_file {path:?}")),
            None => {}
        }
        if let Some(auth) = self.http_auth(http) {
            found["auth"] = auth;
        }
        let mut tls = self.tls(&http.tls);
        // blackbox_exporter expects the name of the header `Host` in the certificate.
        let host = http.headers.iter().find(|(name, _)| name.eq_ignore_ascii_case("host"));
        if let Some(host) = host.and_then(|(_, host)| host.parse::<Authority>().ok())
            && tls["serverName"].is_null()
        {
            tls["serverName"] = host.host().into();
        }
        if tls.as_object().is_some_and(|t| !t.is_empty()) {
            found["tls"] = tls;
        }
        if http.follow_redirects {
            found["followRedirects"] = 10.into();
        }
        if http.body_size_limit > 0 {
            found["maxBodyBytes"] = http.body_size_limit.to_string().into();
        }
        if http.enable_http3 {
            found["version"] = "3".into();
        } else if !http.enable_http2 {
            found["version"] = "1.1".into();
        }
        if !http.compression.is_empty() {
            found["compression"] = json!([http.compression]);
            self.note(
                "not converted: an uncompressed response fails the module, but not the probe \
                 (expect the header Content-Encoding)",
            );
        }
        self.note_http_assertions(http);
        found["expect"] = expect(http);
        found
    }

    fn proxy(&mut self, proxy: &Proxy) -> Option<Value> {
        if !proxy.connect_headers.is_empty() {
            self.note("not converted: proxy_connect_header");
        }
        let ProxySource::Url { url, no_proxy } = &proxy.source else {
            self.note("not converted: proxy_from_environment (set http.proxy)");
            return None;
        };
        if !no_proxy.is_empty() {
            self.note("not converted: no_proxy (all targets of this probe use the proxy)");
        }
        let url = proxy_url(url).ok()?;
        if !url.username.is_empty() {
            self.note(
                "not converted: proxy_url, which contains a name and a password (use http.proxy: \
                 {url, username, password: {secretRef}})",
            );
            return None;
        }
        Some(json!({"url": url.without_credentials}))
    }

    /// Copies the HTTP request headers of a blackbox_exporter module into `found`, the JSON of the
    /// new probe. Skips any header that may hold a secret, and adds a note for the user instead.
    pub(super) fn http_headers(
        &mut self,
        plain: &BTreeMap<String, String>,
        further: &[(String, HeaderValue)],
        found: &mut Value,
    ) {
        let headers: BTreeMap<&String, &String> =
            plain.iter().filter(|(name, _)| !is_credential_name(name)).collect();
        if !headers.is_empty() {
            found["headers"] = json!(headers);
        }
        for name in plain.keys().filter(|name| is_credential_name(name)) {
            self.note(format!(
                "not converted: header {name:?}, which may be a secret (http.auth \
                sends one by secretRef)"
            ));
        }
        for (name, value) in further {
            match value {
                HeaderValue::Plain(value)
                    if !is_credential_name(name) && found["headers"][name].is_null() =>
                {
                    found["headers"][name] = value.as_str().into()
                }
                HeaderValue::Plain(_) | HeaderValue::Secret(_) => {
                    self.note(format!("not converted: a value of http_headers {name:?}"))
                }
            }
        }
    }

    fn http_auth(&mut self, http: &Http) -> Option<Value> {
        match http.authorization.as_ref()? {
            Authorization::Basic {
                username: Some(Secret::Given(username)),
                password: Some(password),
            } => {
                let password = self.secret("password", password);
                Some(json!({"basic": {"username": username, "password": password}}))
            }
            Authorization::Scheme { scheme, credentials } if scheme == "Bearer" => {
                Some(json!({"bearer": self.secret("token", credentials)}))
            }
            Authorization::OAuth2(oauth2) => {
                if oauth2.proxy.is_some() || oauth2.tls != Tls::default() {
                    self.note("not converted: the proxy and tls_config of oauth2");
                }
                let secret = oauth2.client_secret.clone().unwrap_or(Secret::Given(String::new()));
                let secret = self.secret("client-secret", &secret);
                Some(json!({"oauth2": {
                    "tokenUrl": oauth2.token_url,
                    "clientId": oauth2.client_id,
                    "clientSecret": secret,
                    "scopes": oauth2.scopes,
                    "parameters": oauth2.endpoint_params,
                }}))
            }
            Authorization::Basic { .. } => {
                self.note("not converted: basic_auth without a username or a password");
                None
            }
            Authorization::Scheme { scheme, .. } => {
                self.note(format!("not converted: authorization of type {scheme:?}"));
                None
            }
        }
    }

    /// Adds a note for each HTTP assertion that cannot be converted, because resources have no
    /// equivalent.
    fn note_http_assertions(&mut self, http: &Http) {
        for (wanted, key) in [
            (http.fail_if_ssl, "fail_if_ssl"),
            (http.fail_if_not_ssl, "fail_if_not_ssl"),
            (http.has_cel(), "fail_if_body_json_*_cel (use expect.body with jsonPath)"),
        ] {
            if wanted {
                self.note(format!("not converted: {key}"));
            }
        }
        for m in http.fail_if_header_not_matches.iter().filter(|m| m.allow_missing) {
            self.note(format!(
                "not converted: fail_if_header_not_matches of {:?}, which may be missing",
                m.header
            ));
        }
    }
}

fn expect(http: &Http) -> Value {
    let mut found = Map::new();
    if !http.valid_status_codes.is_empty() {
        let codes: Vec<String> = http.valid_status_codes.iter().map(u32::to_string).collect();
        found.insert("status".to_owned(), codes.into());
    }
    if !http.valid_http_versions.is_empty() {
        found.insert("version".to_owned(), http.valid_http_versions.clone().into());
    }
    let unwanted = http.fail_if_body_matches.iter().map(|p| json!({"notMatches": p}));
    let body: Vec<Value> = unwanted
        .chain(http.fail_if_body_not_matches.iter().map(|p| json!({"matches": p})))
        .collect();
    if !body.is_empty() {
        found.insert("body".to_owned(), body.into());
    }
    let must_be_there = http
        .fail_if_header_matches
        .iter()
        .filter(|m| !m.allow_missing)
        .map(|m| json!({"name": m.header, "present": true}));
    let unwanted = http
        .fail_if_header_matches
        .iter()
        .map(|m| json!({"name": m.header, "notMatches": m.pattern}));
    // Resources cannot express a rule for a header that is allowed to be missing.
    let wanted = http
        .fail_if_header_not_matches
        .iter()
        .filter(|m| !m.allow_missing)
        .map(|m| json!({"name": m.header, "matches": m.pattern}));
    let headers: Vec<Value> = must_be_there.chain(unwanted).chain(wanted).collect();
    if !headers.is_empty() {
        found.insert("headers".to_owned(), headers.into());
    }
    Value::Object(found)
}
