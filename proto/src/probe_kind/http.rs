//! Describes HTTP probes: one request, or several in order.

use super::description::{
    Address, Description, Drill, Facts, Form, PortProtocol, Suggestion, Template, TlsUse,
    has_secure_scheme, may_begin_with, origin, server_name, value_templates, values,
};
use crate::v1::{DrillMode, DrillObstacle, HttpAuth, HttpCheck, HttpStep, HttpVersion, http_auth};

impl Description for HttpCheck {
    fn facts() -> Facts {
        Facts {
            schemes: &["https", "http"],
            secret_urls: &[r"(requests(\[\d+\])?\.)?url"],
            secret_fields: &[
                r"(requests(\[\d+\])?\.)?(body|auth\.basic\.username|auth\.oauth2\.clientId)",
                r"(requests(\[\d+\])?\.)?(headers|form|json|auth\.oauth2\.parameters).*",
            ],
            ..Facts::USUAL
        }
    }

    fn target_text(&self) -> String {
        self.steps.first().map_or(&self.url, |step| &step.url).clone()
    }

    fn templates(&mut self) -> Vec<Template<'_>> {
        let mut all = vec![
            Template::Text(&mut self.url),
            Template::Text(&mut self.body),
            Template::Json(&mut self.json_body),
        ];
        all.extend(value_templates(&mut self.headers).chain(value_templates(&mut self.form)));
        for step in &mut self.steps {
            all.push(Template::Text(&mut step.url));
            all.push(Template::Text(&mut step.body));
            all.push(Template::Json(&mut step.json_body));
            all.extend(value_templates(&mut step.headers).chain(value_templates(&mut step.form)));
        }
        all.extend(server_name(&mut self.tls));
        all
    }

    fn sent_texts(&self) -> Vec<&str> {
        let mut texts = vec![&*self.url, &self.body, &self.json_body];
        texts.extend(values(&self.headers).chain(values(&self.form)));
        texts.extend(self.auth.as_deref().into_iter().flat_map(auth_texts));
        for step in &self.steps {
            texts.extend([&*step.url, &step.body, &step.json_body]);
            texts.extend(values(&step.headers).chain(values(&step.form)));
            texts.extend(step.auth.as_deref().into_iter().flat_map(auth_texts));
        }
        texts
    }

    fn addresses(&self) -> Vec<Address<'_>> {
        let only = self.steps.is_empty().then(|| (String::new(), &self.url, &self.auth));
        let steps = self.steps.iter().enumerate();
        let steps = steps.map(|(i, step)| (format!("requests[{i}]."), &step.url, &step.auth));
        let mut all = Vec::new();
        for (prefix, url, auth) in only.into_iter().chain(steps) {
            all.push(Address::new(format!("{prefix}url"), Form::Url, url));
            if let Some(HttpAuth { auth: Some(http_auth::Auth::Oauth2(oauth)) }) = auth.as_deref() {
                let field = format!("{prefix}auth.oauth2.tokenUrl");
                all.push(Address::new(field, Form::Url, &oauth.token_url));
            }
        }
        if let Some(proxy) = &self.proxy {
            all.push(Address::new("proxy.url", Form::Url, &proxy.url));
        }
        all
    }

    fn second_host_option(&self) -> Option<&'static str> {
        if !self.steps.is_empty() {
            return Some("requests");
        }
        (self.follow_redirects > 0).then_some("followRedirects")
    }

    fn port_protocol(&self) -> Option<PortProtocol> {
        let is_quic = self.version() == HttpVersion::HttpVersion3;
        Some(if is_quic { PortProtocol::Udp } else { PortProtocol::Tcp })
    }

    fn tls_use(&self) -> TlsUse<'_> {
        let may_have_certificate = if self.steps.is_empty() {
            may_begin_with(&self.url, "https://")
        } else {
            self.steps.iter().any(|step| may_begin_with(&step.url, "https://"))
        };
        TlsUse {
            options: self.tls.as_deref(),
            with_drilled_server: has_secure_scheme(self.drilled_origin()),
            may_have_certificate,
            // A redirect may lead to an https URL.
            takes_flags: self.url.starts_with("https://") || self.follow_redirects > 0,
        }
    }

    fn drill(&self) -> Drill<'_> {
        let changes_target = if self.steps.is_empty() {
            changes(&self.method, self.auth.as_deref())
        } else {
            self.steps.iter().any(|step| changes(&step.method, step.auth.as_deref()))
        };
        let line = "expect: {body: [{contains: TEXT OF A GOOD PAGE}]}";
        Drill {
            address: self.drilled_origin(),
            changes_target,
            expectation: Some(Suggestion { place: "spec.http", line }),
        }
    }

    fn has_drill_mode(&self, _: DrillMode) -> bool {
        true
    }

    fn drill_obstacle(&self, mode: DrillMode) -> Option<DrillObstacle> {
        (mode.is_of_body() && self.only_heads()).then_some(DrillObstacle::NoBody)
    }
}

impl HttpCheck {
    /// The steps that the fault of a drill hits: those that go to the last server that the check
    /// names. Steps to other servers, such as a login service, are not the subject of the check.
    pub fn faulty_steps(&self) -> impl Iterator<Item = &HttpStep> {
        let last = self.steps.iter().map(|step| origin(&step.url)).rfind(|o| !o.contains("$("));
        self.steps.iter().filter(move |step| Some(origin(&step.url)) == last)
    }

    fn drilled_origin(&self) -> &str {
        origin(self.faulty_steps().next().map_or(&self.url, |step| &step.url))
    }

    fn only_heads(&self) -> bool {
        if self.steps.is_empty() {
            return self.method == "HEAD";
        }
        self.faulty_steps().all(|step| step.method == "HEAD")
    }
}

/// Whether a request may change something. A new OAuth token can revoke that of the real check.
fn changes(method: &str, auth: Option<&HttpAuth>) -> bool {
    !matches!(method, "GET" | "HEAD" | "OPTIONS")
        || matches!(auth, Some(HttpAuth { auth: Some(http_auth::Auth::Oauth2(_)) }))
}

fn auth_texts(auth: &HttpAuth) -> Vec<&str> {
    match &auth.auth {
        Some(http_auth::Auth::Basic(basic)) => vec![&basic.username],
        Some(http_auth::Auth::Oauth2(oauth)) => {
            values(&oauth.parameters).chain([&*oauth.client_id]).collect()
        }
        Some(http_auth::Auth::BearerSecretRef(_)) | None => Vec::new(),
    }
}
