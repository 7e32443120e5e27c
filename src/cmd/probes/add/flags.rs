//! Converts the flags that `add` shares with `probe` into the fields of a probe.
//!
//! Only a flag that is given becomes a field, and the parser of resources validates the result. A
//! flag that does not apply to a target is an error.

use std::collections::{BTreeMap, BTreeSet};

use probity_prober::oneshot::ProbeOptions;
use probity_proto::probe_kind::ProbeKind;
use probity_proto::secret_refs::is_credential;
use probity_proto::units::format_duration;
use probity_proto::v1::{
    BodyAssertion, Header, HeaderAssertion, ResolverServer, StatusRange, body_assertion,
    header_assertion, http_auth,
};
use probity_resources::proposal::Subject;
use probity_resources::{FAMILIES, HTTP_VERSIONS, LOOK_MODES};
use serde_json::{Map, Value, json};

use super::credentials::{Credentials, exposed_fields};
use crate::Fail;
use crate::args::AddArgs;
use crate::render::output::print_err;

/// What the user has chosen for all new probes.
pub(crate) struct Flags {
    pub(super) name: Option<String>,
    interval_us: Option<u64>,
    timeout_us: Option<u64>,
    min_days: Option<u32>,
    redirects_max: Option<u32>,
    options: ProbeOptions,
    /// The secrets that `options` names.
    secrets: BTreeMap<String, String>,
}

impl Flags {
    pub(super) fn read(args: &AddArgs) -> Result<Flags, Fail> {
        let (options, secrets) = args.check.options().map_err(Fail::misuse)?;
        if options.tls.ca_pem.contains("PRIVATE KEY") {
            return Err(Fail::misuse("--cacert has a private key: expected only certificates"));
        }
        let flags = Flags {
            name: args.name.clone().map(String::from),
            interval_us: args.interval,
            timeout_us: args.check.timeout,
            min_days: args.check.min_days(),
            redirects_max: args.check.redirects_max(),
            options,
            secrets,
        };
        if args.new.targets.is_empty() && !flags.are_defaults() {
            return Err(Fail::misuse("the flags of a probe need a target: add its URL"));
        }
        flags.warn_of_exposed_fields();
        Ok(flags)
    }

    fn warn_of_exposed_fields(&self) {
        let body = serde_json::from_str(&self.options.http.json_body).unwrap_or_default();
        for path in BTreeSet::from_iter(exposed_fields("$", &body)) {
            print_err!(
                "warning: --json: {path} may be a credential, and stays in the file in plain text: \
                 to store the whole body as a secret, pass it with --data and -H 'Content-Type: \
                 application/json'"
            );
        }
    }

    /// For any target, each flag results in a field or in an error.
    fn are_defaults(&self) -> bool {
        let mut unused = Credentials::new(std::path::Path::new(""), "", "");
        let fields = Subject::parse("example.com").map(|any| self.fields(&any, &mut unused));
        matches!(fields, Ok(Ok(Value::Null)))
    }

    /// Returns the fields of the `spec`, or null without flags.
    pub(super) fn fields(
        &self,
        subject: &Subject,
        credentials: &mut Credentials<'_>,
    ) -> Result<Value, Fail> {
        let ProbeOptions { net, limits, retries, invert, fail_on, second_look, .. } = &self.options;
        let limits = limits.iter().map(|limit| {
            (limit.phase.replace("first_byte", "firstByte"), json!(format_duration(limit.max_us)))
        });
        let source = json!({"address": net.source_address, "interface": net.source_interface});
        let servers = Vec::from_iter(net.resolver_servers.iter().map(ResolverServer::url));
        let mut fields = json!({
            "interval": self.interval_us.map(format_duration),
            "timeout": self.timeout_us.map(format_duration),
            "retries": std::num::NonZeroU32::new(*retries),
            "invert": invert,
            "maxDuration": Map::from_iter(limits),
            "failOn": fail_on,
            "secondLook": word(LOOK_MODES, *second_look),
            "family": word(FAMILIES, net.family()),
            "source": given(source),
            "resolver": given(json!({"servers": servers})),
            "hosts": net.hosts,
        });
        fields[subject.kind().key()] = self.kind_fields(subject, credentials)?;
        Ok(given(fields))
    }

    fn kind_fields(
        &self,
        subject: &Subject,
        credentials: &mut Credentials<'_>,
    ) -> Result<Value, Fail> {
        let ProbeOptions { http, tcp_tls, starttls, exchange: (send, expect), .. } = &self.options;
        let kind = subject.kind();
        let reject = |flags: &str, fix: &str| {
            Err(Fail::misuse(format!("{flags} cannot be used with {}: {fix}", subject.url())))
        };
        let mut fields = self.http_fields(credentials)?;
        let takes_headers = [ProbeKind::Grpc, ProbeKind::Websocket].contains(&kind);
        let needs_http = !fields.is_null() || !(takes_headers || http.headers.is_empty());
        if needs_http && kind != ProbeKind::Http {
            return reject("the HTTP flags", "expected a target with https:// or http://");
        }
        if !(kind.facts().has_send_and_expect || send.is_empty() && expect.is_empty()) {
            return reject("--send and --expect", "for HTTP, use --data and --expect-body");
        }
        let adds_tls = *tcp_tls || !starttls.is_empty();
        if adds_tls && ![ProbeKind::Tcp, ProbeKind::Tls].contains(&kind) {
            return reject("--tls and --starttls", "expected a target with tcp:// or tls://");
        }
        let tls = self.tls_fields(credentials);
        let check = subject.check().kind.as_ref().and_then(|kind| kind.kind.as_ref());
        let has_tls = check.is_some_and(|kind| kind.description().tls_use().takes_flags);
        if !(tls.is_null() || has_tls || adds_tls) {
            return reject(
                "the TLS flags",
                "use a scheme with TLS, such as https://, or add --tls",
            );
        }
        if kind == ProbeKind::Tls {
            fields = tls;
        } else if !tls.is_null() {
            fields["tls"] = tls;
        } else if adds_tls {
            fields["tls"] = json!({});
        }
        let headers = if kind == ProbeKind::Grpc { "metadata" } else { "headers" };
        for (key, value) in [
            (headers, pairs(&http.headers, credentials)?),
            ("starttls", json!(starttls)),
            ("send", json!(credentials.protect_dialogue(send))),
            ("expect", json!(expect)),
        ] {
            if is_given(&value) {
                fields[key] = value;
            }
        }
        Ok(fields)
    }

    fn tls_fields(&self, credentials: &mut Credentials<'_>) -> Value {
        let tls = &self.options.tls;
        let mut store = |purpose: &str, name: &str| {
            self.secrets.get(name).map(|pem| credentials.store(purpose, pem))
        };
        given(json!({
            "serverName": tls.server_name,
            "ca": tls.ca_pem,
            "clientCertificate": store("certificate", &tls.client_certificate_secret_ref),
            "clientKey": store("key", &tls.client_key_secret_ref),
            "minVersion": tls.min_version,
            "maxVersion": tls.max_version,
            "minDays": self.min_days,
            "pins": tls.pins,
            "requireStaple": tls.require_staple,
        }))
    }

    fn http_fields(&self, credentials: &mut Credentials<'_>) -> Result<Value, Fail> {
        let ProbeOptions { http, status, body, headers, .. } = &self.options;
        let expect = json!({
            "status": Vec::from_iter(status.iter().map(status_text)),
            "body": Vec::from_iter(body.iter().map(body_expectation)),
            "headers": Vec::from_iter(headers.iter().map(header_expectation)),
        });
        let form = pairs(&http.form, credentials)?;
        let mut fields = given(json!({
            "expect": given(expect),
            "form": form,
            "followRedirects": self.redirects(),
            "version": word(HTTP_VERSIONS, http.version()),
            "compression": http.compression,
            "reuse": http.reuse,
        }));
        let has_body = !(http.body.is_empty() && http.json_body.is_empty() && http.form.is_empty());
        if has_body || http.method != "GET" {
            fields["method"] = json!(http.method);
        }
        if is_credential(&http.body, &http.body) {
            fields["bodyFile"] = credentials.store("body", &http.body);
        } else if !http.body.is_empty() {
            fields["body"] = json!(http.body);
        }
        if let Ok(mut value) = serde_json::from_str::<Value>(&http.json_body) {
            credentials.protect("", &mut value);
            fields["json"] = value;
        }
        if let Some(http_auth::Auth::Basic(basic)) =
            http.auth.as_ref().and_then(|a| a.auth.as_ref())
        {
            let password = &self.secrets[&basic.password_secret_ref];
            let mut username = json!(basic.username);
            // Some APIs take their key as the user, with an empty password.
            if password.is_empty() {
                username = credentials.store("user", &basic.username);
            }
            let password = credentials.store("password", password);
            fields["auth"] = json!({"basic": {"username": username, "password": password}});
        }
        if let Some(proxy) = &http.proxy {
            fields["proxy"] = given(json!({"url": proxy.url, "username": proxy.username}));
            let password = &self.secrets[&proxy.password_secret_ref];
            if !proxy.username.is_empty() || !password.is_empty() {
                let name = credentials.store_for(&proxy.url, "proxy", password);
                fields["proxy"]["password"] = json!({"secretRef": name});
            }
        }
        Ok(fields)
    }

    /// A new probe follows redirects even without -L, unless it expects one.
    fn redirects(&self) -> Option<u32> {
        let ProbeOptions { http, status, .. } = &self.options;
        if http.follow_redirects > 0 {
            return Some(http.follow_redirects);
        }
        let expects_redirect = status.iter().any(|range| range.from < 400 && range.to >= 300);
        self.redirects_max.or(expects_redirect.then_some(0))
    }
}

fn is_given(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(is_set) => *is_set,
        Value::Number(_) => true,
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(entries) => !entries.is_empty(),
    }
}

/// Removes the empty entries of an object. Returns null if none is left.
fn given(mut object: Value) -> Value {
    if let Some(entries) = object.as_object_mut() {
        entries.retain(|_, value| is_given(value));
    }
    if is_given(&object) { object } else { Value::Null }
}

/// The word for a value, unless it is the first one, which is the default.
fn word<T: PartialEq>(words: &[(&'static str, T)], value: T) -> Option<&'static str> {
    words.iter().skip(1).find(|(_, known)| *known == value).map(|(word, _)| *word)
}

fn pairs(all: &[Header], credentials: &mut Credentials<'_>) -> Result<Value, Fail> {
    let mut object = Value::Null;
    for Header { name, value } in all {
        if object.get(name).is_some() {
            return Err(Fail::misuse(format!("{name:?} is given twice: a probe takes one value")));
        }
        object[name] = json!(value);
    }
    credentials.protect("", &mut object);
    Ok(object)
}

fn status_text(StatusRange { from, to }: &StatusRange) -> Value {
    if from == to { json!(from) } else { json!(format!("{from}-{to}")) }
}

/// Any other assertion becomes an empty mapping, which the parser rejects.
fn body_expectation(expected: &BodyAssertion) -> Value {
    use body_assertion::Assertion::{Contains, JsonPath, Matches};
    match &expected.assertion {
        Some(Contains(text)) => json!({"contains": text}),
        Some(Matches(pattern)) => json!({"matches": pattern}),
        Some(JsonPath(field)) => {
            let value: Value = serde_json::from_str(&field.equals_json).unwrap_or_default();
            json!({"jsonPath": field.path, "equals": value})
        }
        Some(_) | None => json!({}),
    }
}

fn header_expectation(HeaderAssertion { name, assertion }: &HeaderAssertion) -> Value {
    if let Some(header_assertion::Assertion::Equals(value)) = assertion {
        return json!({"name": name, "equals": value});
    }
    json!({"name": name, "present": true})
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use probity_proto::v1::CheckSpec;
    use probity_proto::v1::check_kind::Kind;

    use super::*;
    use crate::args::{Cli, Command};

    fn command(verb: &str, line: &str) -> Command {
        let words = ["probity", verb].into_iter().chain(line.split(' '));
        Cli::try_parse_from(words).expect(line).command
    }

    /// Returns the check that `add` writes, and the files of its secrets.
    fn added(line: &str) -> Result<(CheckSpec, BTreeMap<String, String>), Fail> {
        let Command::Add(args) = command("add", line) else { panic!("{line}") };
        let flags = Flags::read(&args)?;
        let dir = tempfile::tempdir().expect("a directory");
        let subject = Subject::parse(&args.new.targets[0]).expect(line);
        let mut credentials = Credentials::new(dir.path(), "a", subject.url());
        let fields = flags.fields(&subject, &mut credentials)?;
        let check = subject.with_fields(fields).expect(line).check().clone();
        let files = credentials.take_files(&check, &["shop".to_owned()]).expect(line);
        Ok((check, files))
    }

    /// Removes the differences that do not come from flags.
    fn comparable(check: &CheckSpec) -> String {
        let CheckSpec { timeout_us, retries, invert, limits, fail_on, second_look, .. } = check;
        let net = check.net.clone().unwrap_or_default();
        let mut kind = check.kind.clone().and_then(|kind| kind.kind);
        if let Some(Kind::Http(http)) = &mut kind {
            http.max_body_bytes = 0;
            http.max_decompressed_bytes = 0;
            http.tls.get_or_insert_default();
        }
        format!("{:?}", (timeout_us, retries, invert, limits, fail_on, second_look, net, kind))
    }

    #[test]
    fn flags_mean_the_same_as_for_probe() {
        for line in [
            "https://a.test/ --expect-status 301 -X HEAD --expect-header location -H x-a:#1",
            "https://a.test/ --expect-status 2xx -L --max-redirs 3 --json {} --http 2 --reuse",
            "https://a.test/ --expect-status 200 -L -d a:\"b --expect-body no --expect-match ^a",
            "https://a.test/ --expect-status 200 -L -F a=007 --expect-json $.a=false --compressed",
            "tcp://a.test:1 --tls --server-name b --tls-min 1.3 --min-days 3 --cert-status",
            "tcp://a.test:1 --starttls smtp --send a\\r\\n --expect ^2 --second-look full",
            "tcp://a.test:1 --timeout 2s --retries 1 --max-duration connect=1s --fail-on any",
            "tcp://a.test:1 -4 --source 192.0.2.1 --interface lo --resolve a.test:192.0.2.2",
            "tcp://a.test:1 --invert --resolver tls://192.0.2.3#b --resolver 192.0.2.4",
            "grpc://a.test:1 -H x-tenant:shop",
        ] {
            let Command::Probe(args) = command("probe", line) else { panic!("{line}") };
            let (once, _) = args.checks().expect(line);

            let (written, _) = added(line).expect(line);

            assert_eq!(comparable(&written), comparable(&once[0]), "{line}");
        }
    }

    #[test]
    fn credentials_become_secrets_for_one_namespace_and_route() {
        for (line, route) in [
            ("a.test -u me:hush", "443"),
            ("a.test -u hush:", "443"),
            ("a.test -H X-Api-Key:hush --resolve a.test:192.0.2.1", "443 hosts=a.test:192.0.2.1"),
            ("a.test -F password=hush -x http://b.test:1", "443 proxy=http://b.test:1"),
            ("http://a.test -d token=hush", "80 plaintext"),
            ("a.test --json {\"login\":{\"password\":\"hush\"}}", "443"),
            ("b.test -x http://a.test:3128 -U me:hush", "3128 plaintext"),
            ("wss://a.test -H Cookie:hush --server-name b", "443 serverName=b"),
            ("a.test:1 --send AUTH:hush\\r\\n", "1 plaintext"),
            ("a.test:1 --tls --send AUTH:hush\\r\\n", "1"),
        ] {
            let (check, files) = added(line).expect(line);

            assert!(!format!("{check:?}").contains("hush"), "{line}");
            let (name, _) = files.iter().find(|(_, text)| text.ends_with("hush")).expect(line);
            let allow =
                format!("namespaces: [\"shop\"]\nhosts: [\"a.test\"]\n#!route a.test:{route}\n");
            assert_eq!(files[&format!("{name}.allow")], allow, "{line}");
        }
    }

    #[test]
    fn flag_without_an_effect_is_rejected() {
        for line in [
            "a.test:1 -H a:b",
            "a.test:1 -X PUT",
            "a.test:1 --server-name b",
            "a.test --send a",
            "a.test --tls",
            "a.test -H a:b -H a:c",
            "--notify https://a.test -H a:b",
        ] {
            assert_eq!(added(line).expect_err(line).code, crate::exit::MISUSE, "{line}");
        }
    }
}
