//! Answers the questions about an HTTP check on which coordinators and probers must agree.
//!
//! These are the capabilities that a prober needs for the check, and the TLS options of its
//! requests for tokens.

use crate::secret_uses::Route;
use crate::v1::body_assertion::Assertion as Body;
use crate::v1::header_assertion::Assertion as Header;
use crate::v1::http_auth::Auth;
use crate::v1::*;

/// The name of the reference to a value that changes with each run.
pub const RUN_ID: &str = "run.id";

/// The capabilities for `always`, `maxAge`, `$(run.id)` and `oauth2.tls`. Probers up to 0.6.0 would
/// ignore or misread these options.
pub const CAPABILITIES: [&str; 4] =
    ["probe/always", "probe/max-age", "probe/run-id", "probe/token-tls"];

impl HttpCheck {
    /// Those of [`CAPABILITIES`] that the check needs.
    pub fn needed_capabilities(&self) -> impl Iterator<Item = &'static str> {
        let mut expectations = self.expect.iter().chain(self.steps.iter().flat_map(|s| &s.expect));
        let is_needed = [
            self.steps.iter().any(|step| step.always),
            expectations.any(limits_age),
            self.has_run_id,
            self.own_token_tls().next().is_some(),
        ];
        CAPABILITIES.into_iter().zip(is_needed).filter(|(_, is)| *is).map(|(name, _)| name)
    }

    /// Each `oauth2.tls` of the check.
    pub fn own_token_tls(&self) -> impl Iterator<Item = &TlsOptions> {
        let all = self.auth.iter().chain(self.steps.iter().flat_map(|step| &step.auth));
        all.filter_map(|auth| auth.oauth2()?.tls.as_deref())
    }

    /// The TLS options for the token of a request. `url` is the request's URL, as it is written.
    pub fn token_tls(&self, oauth: &OAuth2ClientCredentials, url: &str) -> TlsOptions {
        let Some(tls) = oauth.tls.as_deref().or(self.tls.as_deref()) else {
            return TlsOptions::default();
        };
        if oauth.tls.is_some() {
            return tls.clone();
        }
        let target = Route::to_url(url, []);
        let issuer = Route::to_url(&oauth.token_url, []);
        let of_any_host = TlsOptions { ca_pem: tls.ca_pem.clone(), ..TlsOptions::default() };
        if target.host.is_none() || target.host != issuer.host {
            return of_any_host;
        }
        if target.port == issuer.port {
            return tls.clone();
        }
        // Another port can have another certificate, so the demands on it do not apply.
        TlsOptions {
            skip_verify: tls.skip_verify,
            client_certificate_secret_ref: tls.client_certificate_secret_ref.clone(),
            client_key_secret_ref: tls.client_key_secret_ref.clone(),
            ..of_any_host
        }
    }
}

impl HttpAuth {
    /// The credentials, if they are those of OAuth 2.
    pub fn oauth2(&self) -> Option<&OAuth2ClientCredentials> {
        match self.auth.as_ref()? {
            Auth::Oauth2(credentials) => Some(credentials),
            Auth::BearerSecretRef(_) | Auth::Basic(_) => None,
        }
    }
}

fn limits_age(expect: &HttpExpect) -> bool {
    let in_body = |one: &BodyAssertion| match &one.assertion {
        Some(Body::JsonPath(json)) => json.comparison() == JsonComparison::MaxAge,
        Some(_) | None => false,
    };
    expect.body.iter().any(in_body)
        || expect.headers.iter().any(|one| matches!(one.assertion, Some(Header::MaxAgeUs(_))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_request_gets_only_the_options_that_fit_its_server() {
        let tls = TlsOptions {
            ca_pem: "ca".to_owned(),
            client_certificate_secret_ref: "client".to_owned(),
            pins: vec!["pin".to_owned()],
            ..TlsOptions::default()
        };
        let check = HttpCheck { tls: Some(Box::new(tls)), ..HttpCheck::default() };
        for (token_url, own, expected) in [
            ("https://API.test:443/token", None, "ca client pin"),
            ("https://api.test:8443/token", None, "ca client"),
            ("https://login.test/token", None, "ca"),
            ("https://api.test/token", Some(Box::default()), ""),
        ] {
            let token_url = token_url.to_owned();
            let oauth = OAuth2ClientCredentials { token_url, tls: own, ..Default::default() };

            let tls = check.token_tls(&oauth, "https://api.test/orders");

            let found = [tls.ca_pem, tls.client_certificate_secret_ref, tls.pins.concat()];
            assert_eq!(found.join(" ").trim(), expected, "{}", oauth.token_url);
        }
    }
}
