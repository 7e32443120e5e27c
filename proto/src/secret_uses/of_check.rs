//! Lists where each kind of check sends its secrets.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{
    Destinations, Route, SecretUses, Setting, Standing, names_in_values, of_secret_headers,
};
use crate::probe_kind::{Description, Form};
use crate::secret_refs::names;
use crate::v1::check_kind::Kind;
use crate::v1::http_auth::Auth;
use crate::v1::*;

impl SecretUses {
    /// The secrets of a check.
    pub fn of_check(check: &CheckSpec) -> SecretUses {
        SecretUses::of_check_as(check, Standing::Given)
    }

    /// The same for secrets with this standing. A kept use is not limited in where it passes a
    /// later capture on, because it could do so when it was stored.
    pub fn of_check_as(check: &CheckSpec, standing: Standing) -> SecretUses {
        let lookups = check.net.as_deref().map(Setting::of_net).unwrap_or_default();
        let mut list = List { uses: SecretUses::default(), lookups, standing };
        let Some(CheckKind { kind: Some(kind) }) = &check.kind else { return list.uses };
        match kind {
            Kind::Http(http) => list.add_http(http),
            Kind::Tcp(tcp) => list.add_tcp(tcp),
            Kind::Udp(udp) => {
                let route = list.route_to(&udp.address);
                list.uses.send(udp.sent_texts().into_iter().flat_map(names), &route);
            }
            Kind::Grpc(grpc) => {
                let mut route = list.route_to(&grpc.address);
                if grpc.tls.is_some() {
                    route = route.with_tls(Setting::of_tls(grpc.tls.as_deref()));
                }
                list.add_request(grpc, route, &grpc.metadata, &grpc.secret_metadata);
            }
            Kind::Websocket(socket) => {
                let route = Route::to_url(&socket.url, Setting::of_tls(socket.tls.as_deref()));
                let route = route.with(list.lookups.clone());
                list.add_request(socket, route, &socket.headers, &socket.secret_headers);
            }
            Kind::Tls(_) | Kind::Dns(_) => list.add_handshakes(kind.description()),
            Kind::Command(CommandCheck { secrets, .. })
            | Kind::Browser(BrowserCheck { secrets, .. }) => {
                let hosts = [String::new()].into();
                let anywhere = Destinations { hosts, routes: [Arc::new(Route::unknown())].into() };
                list.uses.add(secrets.values().map(String::as_str), &anywhere);
            }
            Kind::Push(push) => list.uses.add([&*push.token_secret_ref], &Destinations::default()),
            Kind::Icmp(_) | Kind::Domain(_) => {}
        }
        list.uses
    }
}

/// A captured value, with the secrets that the requests before its own have sent.
struct LaterCapture<'c> {
    reference: String,
    /// The route to the server that returns the value, if that is known.
    source: Option<Route>,
    secrets: BTreeSet<&'c str>,
}

impl LaterCapture<'_> {
    /// Whether a request sends the value elsewhere than to its source, which knows it already.
    fn is_passed_on(&self, texts: &[&str], route: &Route) -> bool {
        self.source.as_ref() != Some(route)
            && texts.iter().any(|text| text.contains(self.reference.as_str()))
    }
}

struct List {
    uses: SecretUses,
    /// The settings by which the check finds each of its servers.
    lookups: Vec<Setting>,
    standing: Standing,
}

impl List {
    fn route_to(&self, address: &str) -> Route {
        Route::to_address(address).with(self.lookups.clone())
    }

    /// Adds a check that sends all its secrets on one connection.
    fn add_request(
        &mut self,
        check: &dyn Description,
        route: Route,
        headers: &[Header],
        secret_headers: &[SecretHeader],
    ) {
        let (mut secrets, settings) = of_secret_headers(secret_headers);
        let route = route.with(settings).with(Setting::of_headers(headers));
        secrets.extend(check.sent_texts().into_iter().flat_map(names));
        if !route.settings.contains(&Setting::Plaintext) {
            secrets.extend(identity(check.tls_use().options));
        }
        self.uses.send(secrets, &route);
    }

    /// Adds the client certificate for each server of a check.
    fn add_handshakes(&mut self, check: &dyn Description) {
        let tls = check.tls_use().options;
        for address in check.addresses().iter().filter(|address| address.form != Form::Query) {
            let route = self.route_to(address.text).with_tls(Setting::of_tls(tls));
            self.uses.send(identity(tls), &route);
        }
    }

    /// A dialogue sends plain text until the step that starts TLS.
    fn add_tcp(&mut self, tcp: &TcpCheck) {
        self.add_handshakes(tcp);
        let plain = self.route_to(&tcp.address);
        let secure = plain.clone().with_tls(Setting::of_tls(tcp.tls.as_deref()));
        let mut steps = vec![(&tcp.send[..], false)];
        steps.extend(tcp.lines.iter().map(|line| (line.send.as_bytes(), line.start_tls)));
        for step in tcp.dialogue.iter().filter_map(|step| step.step.as_ref()) {
            match step {
                tcp_step::Step::Send(bytes) => steps.push((bytes, false)),
                tcp_step::Step::StartTls(_) => steps.push((&[], true)),
                tcp_step::Step::Expect(_) => {}
            }
        }
        let starts_later = steps.iter().any(|(_, starts_tls)| *starts_tls);
        let mut is_secure = tcp.tls_use().with_drilled_server && !starts_later;
        for (bytes, starts_tls) in steps {
            let text = str::from_utf8(bytes).unwrap_or_default();
            self.uses.send(names(text), if is_secure { &secure } else { &plain });
            is_secure |= starts_tls;
        }
    }

    /// A capture can hold a session that a secret has opened, or the secret itself. So a request
    /// with a capture counts as a use of the secrets of all earlier requests that capture.
    /// A server can also return a secret later: see [`LaterCapture`].
    fn add_http(&mut self, http: &HttpCheck) {
        self.uses.send_to_proxy(http.proxy.as_deref(), &self.lookups);
        let only = [only_step(http)];
        let steps = if http.steps.is_empty() { &only[..] } else { &http.steps };
        let mut captured = BTreeSet::new();
        let mut sent = BTreeSet::new();
        let mut later: Vec<LaterCapture<'_>> = Vec::new();
        for step in steps {
            let route = self.http_route(http, &step.url, Setting::of_tls(http.tls.as_deref()));
            let route = route.with(Setting::of_headers(&step.headers));
            let mut texts = vec![&*step.url, &step.body, &step.json_body];
            texts.extend(step.headers.iter().chain(&step.form).map(|pair| &*pair.value));
            let mut secrets = Vec::from_iter(texts.iter().copied().flat_map(names));
            secrets.push(&step.body_secret_ref);
            let mut exchanged = Vec::new();
            match step.auth.as_ref().and_then(|auth| auth.auth.as_ref()) {
                Some(Auth::BearerSecretRef(name)) => secrets.push(name),
                Some(Auth::Basic(basic)) => {
                    secrets.extend(names(&basic.username).chain([&*basic.password_secret_ref]));
                }
                Some(Auth::Oauth2(oauth)) => {
                    exchanged = oauth.secret_names();
                    let tls = http.token_tls(oauth, &step.url);
                    let trust = Setting::of_tls(Some(&tls));
                    let to_issuer = self.http_route(http, &oauth.token_url, trust);
                    self.uses.send(exchanged.clone(), &to_issuer);
                    if !to_issuer.settings.contains(&Setting::Plaintext) {
                        self.uses.send(identity(Some(&tls)), &to_issuer);
                    }
                }
                None => {}
            }
            self.uses.send(secrets.clone(), &route);
            self.uses.send_indirectly(exchanged.clone(), &route);
            self.add_http_identity(http, step, &route);
            if texts.iter().any(|text| text.contains("$(captures.")) {
                self.uses.send_indirectly(captured.iter().copied(), &route);
            }
            for capture in later.iter().filter(|capture| capture.is_passed_on(&texts, &route)) {
                self.uses.send_indirectly(capture.secrets.iter().copied(), &route);
            }
            secrets.extend(exchanged);
            let is_source_known = route.host.is_some() && step.follow_redirects == 0;
            let followed = if self.standing == Standing::Kept { &[] } else { &step.captures[..] };
            later.extend(followed.iter().map(|capture| LaterCapture {
                reference: format!("$(captures.{})", capture.name),
                source: is_source_known.then(|| route.clone()),
                secrets: sent.clone(),
            }));
            if !step.captures.is_empty() {
                captured.extend(secrets.iter().copied());
            }
            sent.extend(secrets);
        }
    }

    fn http_route(&self, http: &HttpCheck, url: &str, trust: Vec<Setting>) -> Route {
        let proxy = Setting::of_proxy(http.proxy.as_deref());
        Route::to_url(url, trust).with(self.lookups.clone()).with(proxy)
    }

    fn add_http_identity(&mut self, http: &HttpCheck, step: &HttpStep, route: &Route) {
        let tls = http.tls.as_deref();
        if !step.url.starts_with("http://") {
            self.uses.send(identity(tls), route);
        } else if step.follow_redirects > 0 {
            // The host can redirect to any of its ports with TLS.
            let secure = Route { port: None, ..route.clone() }.with_tls(Setting::of_tls(tls));
            self.uses.send_indirectly(identity(tls), &secure);
        }
    }
}

impl OAuth2ClientCredentials {
    /// The secrets that a probe exchanges for a token.
    pub fn secret_names(&self) -> Vec<&str> {
        let others = names(&self.client_id).chain(names_in_values(&self.parameters));
        others.chain([&*self.client_secret_ref]).collect()
    }
}

/// The secrets with a client certificate and its key.
fn identity(tls: Option<&TlsOptions>) -> impl Iterator<Item = &str> {
    let all = tls.into_iter();
    all.flat_map(|tls| [&*tls.client_certificate_secret_ref, &tls.client_key_secret_ref])
}

/// The request of a check without `requests`.
fn only_step(http: &HttpCheck) -> HttpStep {
    HttpStep {
        url: http.url.clone(),
        headers: http.headers.clone(),
        body: http.body.clone(),
        form: http.form.clone(),
        json_body: http.json_body.clone(),
        body_secret_ref: http.body_secret_ref.clone(),
        auth: http.auth.clone(),
        follow_redirects: http.follow_redirects,
        ..HttpStep::default()
    }
}
