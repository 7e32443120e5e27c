//! Lists the secrets in the requests of a coordinator: to receivers, data sources and inventories.

use std::sync::Arc;

use url::Url;

use super::route::{Route, Setting, StandIn};
use super::{Destinations, SecretUses, names_in_values, of_secret_headers};
use crate::v1::discovery::Source;
use crate::v1::receiver_auth::Auth;
use crate::v1::receiver_spec::Receiver;
use crate::v1::*;

/// The URL of a PagerDuty receiver that has none of its own.
pub const PAGERDUTY_URL: &str = "https://events.pagerduty.com/v2/enqueue";
/// The same for Opsgenie.
pub const OPSGENIE_URL: &str = "https://api.opsgenie.com";

/// The URL of the REST API that belongs to a PagerDuty receiver, without a final slash.
pub fn pagerduty_api_url(receiver: &PagerDutyReceiver) -> &str {
    let host = route_to(&receiver.url, None).host;
    match receiver.api_url.trim_end_matches('/') {
        "" if host.as_deref() == Some("events.eu.pagerduty.com") => "https://api.eu.pagerduty.com",
        "" => "https://api.pagerduty.com",
        own => own,
    }
}

/// The route to a URL as the HTTP client reads it.
fn route_to(url: &str, trust: Option<Setting>) -> Route {
    let origin = Url::parse(url).map(|url| url.origin().ascii_serialization());
    Route::to_url(&origin.unwrap_or_default(), trust)
}

/// The requests to one URL.
#[derive(Default)]
struct Request<'a> {
    url: &'a str,
    /// The secret with the URL. Empty: `url` counts.
    url_secret: &'a str,
    secrets: Vec<&'a str>,
    tls: Option<&'a ReceiverTls>,
    proxy: Option<&'a HttpProxy>,
    settings: Vec<Setting>,
}

impl<'a> Request<'a> {
    fn to(url: &'a str, secrets: Vec<&'a str>, proxy: &'a Option<HttpProxy>) -> Request<'a> {
        Request { url, secrets, proxy: proxy.as_ref(), ..Request::default() }
    }

    fn to_secret(url_secret: &'a str, proxy: &'a Option<HttpProxy>) -> Request<'a> {
        Request { url_secret, proxy: proxy.as_ref(), ..Request::default() }
    }
}

fn secret_of(auth: &Option<ReceiverAuth>) -> &str {
    match auth.as_ref().and_then(|auth| auth.auth.as_ref()) {
        Some(Auth::BearerSecretRef(name)) => name,
        Some(Auth::Basic(basic)) => &basic.password_secret_ref,
        None => "",
    }
}

fn or_default<'a>(url: &'a str, default: &'a str) -> &'a str {
    if url.is_empty() { default } else { url }
}

impl Destinations {
    /// Like [`SecretUses::fill_url`]. Without a `url`, it leaves those routes out.
    pub fn fill_url(&mut self, url: Option<&str>) {
        let server = url.map(|url| route_to(url, None));
        let filled = |route: &Arc<Route>| {
            if !matches!(route.stand_in, Some(StandIn::UrlSecret(_))) {
                return Some(route.clone());
            }
            let server = server.clone()?;
            let is_plain = server.settings.contains(&Setting::Plaintext);
            let mut written = route.settings.clone();
            written.retain(|setting| !(is_plain && matches!(setting, Setting::CaSecret(_))));
            Some(Arc::new(Route { stand_in: route.stand_in.clone(), ..server }.with(written)))
        };
        self.routes = self.routes.iter().filter_map(filled).collect();
    }
}

impl SecretUses {
    /// The secrets of a receiver. See [`SecretUses::fill_url`] for one whose URL is a secret.
    pub fn of_receiver(receiver: &Receiver) -> SecretUses {
        let mut uses = SecretUses::default();
        match receiver {
            Receiver::Alertmanager(to) => {
                for url in &to.urls {
                    let request = Request::to(url, vec![secret_of(&to.auth)], &to.proxy);
                    uses.add_request(Request { tls: to.tls.as_ref(), ..request });
                }
            }
            Receiver::Email(mail) => return SecretUses::of_mail(mail),
            Receiver::Opsgenie(to) => {
                let url = or_default(&to.url, OPSGENIE_URL);
                uses.add_request(Request::to(url, vec![&to.api_key_secret_ref], &to.proxy));
                uses.add([&*to.webhook_secret_ref], &Destinations::default());
            }
            Receiver::Pagerduty(to) => {
                let url = or_default(&to.url, PAGERDUTY_URL);
                uses.add_request(Request::to(url, vec![&to.routing_key_secret_ref], &to.proxy));
                let api = pagerduty_api_url(to);
                uses.add_request(Request::to(api, vec![&to.api_key_secret_ref], &to.proxy));
                uses.add([&*to.webhook_secret_ref], &Destinations::default());
            }
            Receiver::Slack(to) => {
                uses.add_request(Request::to_secret(&to.url_secret_ref, &to.proxy));
            }
            Receiver::Teams(to) => {
                uses.add_request(Request::to_secret(&to.url_secret_ref, &to.proxy));
            }
            Receiver::Webhook(to) => {
                let mut secrets = Vec::from_iter(names_in_values(&to.headers));
                secrets.push(or_default(secret_of(&to.auth), &to.token_secret_ref));
                secrets.push(&to.hmac_secret_ref);
                uses.add_request(Request {
                    url_secret: &to.url_secret_ref,
                    tls: to.tls.as_ref(),
                    settings: Setting::of_headers(&to.headers).collect(),
                    ..Request::to(&to.url, secrets, &to.proxy)
                });
            }
        }
        uses
    }

    /// Completes the routes of a receiver with the value of the secret that is its URL.
    pub fn fill_url(&mut self, url: &str) {
        self.0.values_mut().for_each(|to| to.fill_url(Some(url)));
    }

    /// Adds the secrets of a request, and returns its route.
    fn add_request(&mut self, request: Request<'_>) -> Route {
        let Request { url, url_secret, mut secrets, tls, proxy, settings } = request;
        let ca = tls.map_or("", |tls| &tls.ca_secret_ref);
        let trust = Setting::of_ca_secret(ca);
        let route = if url_secret.is_empty() {
            route_to(url, trust)
        } else {
            let stand_in = Some(StandIn::UrlSecret(url_secret.to_owned()));
            Route { stand_in, ..Route::default() }.with(trust)
        };
        let route = route.with(settings).with(Setting::of_proxy(proxy));
        if let Some(tls) = tls {
            secrets.extend([&*tls.client_certificate_secret_ref, &tls.client_key_secret_ref]);
        }
        self.send(secrets, &route);
        self.send_indirectly([url_secret], &route);
        self.send_to_proxy(proxy, &[]);
        self.add_ca(ca, &route);
        route
    }

    /// The certificates of authorities are never sent, but `hosts` applies to them.
    fn add_ca(&mut self, name: &str, route: &Route) {
        let hosts = route.host.iter().cloned().collect();
        self.add([name], &Destinations { hosts, ..Destinations::default() });
    }

    /// The secrets of a mail server.
    pub fn of_mail(mail: &EmailReceiver) -> SecretUses {
        let plain = Route::to_address(&mail.server);
        let route = match mail.tls() {
            EmailTls::None => plain,
            EmailTls::Starttls | EmailTls::Implicit => {
                plain.with_tls(Setting::of_ca_secret(&mail.ca_secret_ref))
            }
        };
        let mut uses = SecretUses::default();
        uses.add_ca(&mail.ca_secret_ref, &route);
        uses.send(mail.auth.as_ref().map(|auth| &*auth.password_secret_ref), &route);
        if let Some(oauth2) = &mail.oauth2 {
            let names = [&*oauth2.client_secret_ref, &oauth2.refresh_token_secret_ref];
            uses.send(names, &route);
            uses.send(names, &route_to(&oauth2.token_url, None));
        }
        uses
    }

    /// The secrets of a data source.
    pub fn of_data_source(source: &DataSourceSpec) -> SecretUses {
        let (mut secrets, mut settings) = of_secret_headers(&source.secret_headers);
        secrets.push(secret_of(&source.auth));
        settings.extend(Setting::of_headers(&source.headers));
        let request = Request::to(&source.url, secrets, &source.proxy);
        let mut uses = SecretUses::default();
        let route = uses.add_request(Request { tls: source.tls.as_ref(), settings, ..request });
        if let Some(oauth2) = &source.oauth2 {
            uses.send([&*oauth2.client_secret_ref], &route);
            let secrets = vec![&*oauth2.client_secret_ref];
            uses.add_request(Request::to(&oauth2.token_url, secrets, &source.proxy));
        }
        uses
    }

    /// The secrets with which a coordinator queries the source of a discovery.
    pub fn of_discovery(discovery: &Discovery) -> SecretUses {
        match &discovery.source {
            Some(Source::Http(http)) => {
                let names = [&*http.bearer_secret_ref, &http.password_secret_ref];
                SecretUses::of_inventory(names, &http.url, &http.ca_pem)
            }
            Some(Source::Kubernetes(api)) => {
                SecretUses::of_inventory([&*api.token_secret_ref], &api.api_server, &api.ca_pem)
            }
            Some(Source::File(_) | Source::DnsSrv(_) | Source::Mesh(_)) | None => {
                SecretUses::default()
            }
        }
    }

    /// The secrets of an inventory at `url`, for which the probe also trusts `ca_pem`.
    pub fn of_inventory<'n>(
        names: impl IntoIterator<Item = &'n str>,
        url: &str,
        ca_pem: &str,
    ) -> SecretUses {
        let mut uses = SecretUses::default();
        uses.send(names, &route_to(url, Setting::of_ca(ca_pem)));
        uses
    }
}
