//! Lists the secrets in the requests of a coordinator: to receivers, data sources and inventories.

use probity_proto::secret_uses::{
    Destinations, Route, SecretUses, Setting, names_in_values, of_secret_headers,
};
use probity_proto::v1::receiver_auth::Auth;
use probity_proto::v1::{DataSourceSpec, EmailReceiver, EmailTls};

use super::receivers::{HttpAddress, Key, Url};

/// The route to a URL as the HTTP client reads it.
fn route_to(url: &str, trust: Option<Setting>) -> Route {
    let origin = reqwest::Url::parse(url).map(|url| url.origin().ascii_serialization());
    Route::to_url(&origin.unwrap_or_default(), trust)
}

/// Adds the secrets of a request, and returns its route. `url` has the value of a secret URL.
pub(crate) fn add_http(
    uses: &mut SecretUses,
    address: &HttpAddress<'_>,
    url: &str,
    more: Vec<Setting>,
) -> Route {
    let ca = address.tls.map_or("", |tls| &tls.ca_secret_ref);
    let route = route_to(url, Setting::of_ca_secret(ca)).with(more);
    let route = route.with(Setting::of_proxy(address.proxy));
    let route = route.with(Setting::of_headers(address.headers));
    let mut names = Vec::from_iter(names_in_values(address.headers));
    names.push(address.hmac_secret);
    names.push(match address.key {
        Key::None => "",
        Key::Auth(Auth::BearerSecretRef(secret)) => secret,
        Key::Auth(Auth::Basic(basic)) => &basic.password_secret_ref,
        Key::Bearer(secret) | Key::Header { secret, .. } | Key::Field { secret, .. } => secret,
    });
    if let Some(tls) = address.tls {
        names.extend([&*tls.client_certificate_secret_ref, &tls.client_key_secret_ref]);
    }
    uses.send(names, &route);
    uses.send_to_proxy(address.proxy, &[]);
    add_ca(uses, ca, &route);
    if let Url::Secret(name) = address.url {
        uses.send_indirectly([name], &route);
    }
    route
}

/// The certificates of authorities are never sent, but `hosts` applies to them.
fn add_ca(uses: &mut SecretUses, name: &str, route: &Route) {
    let hosts = route.host.iter().cloned().collect();
    uses.add([name], &Destinations { hosts, ..Destinations::default() });
}

pub(crate) fn of_mail(mail: &EmailReceiver) -> SecretUses {
    let plain = Route::to_address(&mail.server);
    let route = match mail.tls() {
        EmailTls::None => plain,
        EmailTls::Starttls | EmailTls::Implicit => {
            plain.with_tls(Setting::of_ca_secret(&mail.ca_secret_ref))
        }
    };
    let mut uses = SecretUses::default();
    add_ca(&mut uses, &mail.ca_secret_ref, &route);
    uses.send(mail.auth.as_ref().map(|auth| &*auth.password_secret_ref), &route);
    if let Some(oauth2) = &mail.oauth2 {
        let names = [&*oauth2.client_secret_ref, &oauth2.refresh_token_secret_ref];
        uses.send(names, &route);
        uses.send(names, &route_to(&oauth2.token_url, None));
    }
    uses
}

/// Where the queries of a data source go.
pub(crate) fn address_of(source: &DataSourceSpec) -> HttpAddress<'_> {
    let url = Url::Open(format!("{}/api/v1/", source.url.trim_end_matches('/')));
    HttpAddress {
        key: Key::of(source.auth.as_ref()),
        tls: source.tls.as_ref(),
        ..HttpAddress::new(url, source.proxy.as_ref())
    }
}

pub(crate) fn of_data_source(source: &DataSourceSpec) -> SecretUses {
    let (names, mut settings) = of_secret_headers(&source.secret_headers);
    settings.extend(Setting::of_headers(&source.headers));
    let mut uses = SecretUses::default();
    let route = add_http(&mut uses, &address_of(source), &source.url, settings);
    uses.send(names, &route);
    if let Some(oauth2) = &source.oauth2 {
        let proxy = Setting::of_proxy(source.proxy.as_ref());
        uses.send([&*oauth2.client_secret_ref], &route);
        uses.send([&*oauth2.client_secret_ref], &route_to(&oauth2.token_url, None).with(proxy));
    }
    uses
}

/// The secret of an inventory at `url`, for which the probe also trusts `ca_pem`.
pub(crate) fn of_inventory(name: &str, url: &str, ca_pem: &str) -> SecretUses {
    let mut uses = SecretUses::default();
    uses.send([name], &route_to(url, Setting::of_ca(ca_pem)));
    uses
}
