//! Writes what a probe needs to reach a protected target into its document: a token or a password,
//! and a private certificate authority.
//!
//! A credential becomes a secret whose `.allow` file has the route of the finished probe. So the
//! editor sends these fields only together with a trial or a save, and never gets them back.

mod secrets;
mod urls;

use probity_proto::ResourceKind;
use probity_proto::secret_refs::{self, is_credential_name};
use probity_proto::text::json_safe;
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};
use tonic::Status;

use super::parse;
use super::settings::{self, HEADERS, lacks, set, trust_path};
use super::yaml;
use crate::form_secrets::{self, NewSecret};
pub(crate) use secrets::Protected;
use secrets::destinations;
pub(crate) use urls::move_keys;

/// The statuses with which a server rejects a credential.
const DENIALS: [&str; 2] = ["401", "403"];

/// What a probe needs to reach its target. An empty field keeps what the definition has.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct ProbeAccess {
    /// A token, or the password of `username`. It is stored as a secret.
    secret: String,
    /// The user for basic authentication.
    username: String,
    /// The header for a token, such as `X-Api-Key`. Default: a bearer token in `Authorization`.
    header: String,
    /// Additional certificate authorities, in PEM.
    ca: String,
}

pub(crate) fn write(
    namespace: &str,
    definition: &str,
    access: ProbeAccess,
) -> Result<Protected, Status> {
    let mut document = parse::probe(definition)?;
    let name = form_secrets::new_name();
    if !access.ca.trim().is_empty() {
        write_authority(&mut document["spec"], access.ca.trim())?;
    }
    let is_typed = [&access.secret, &access.username, &access.header]
        .iter()
        .any(|field| !field.trim().is_empty());
    if is_typed {
        settings::read(&document).headers.ok_or_else(|| lacks("for a token or a password"))?;
        write_credential(&mut document["spec"], &access, &name)?;
    }
    let document = parse::probe(&json_safe(&document.to_string()))?;
    let definition = yaml::rewrite(definition, &document);
    let probe = parse::one(ResourceKind::Probe, namespace, &definition)?;
    if !is_typed {
        return Ok(Protected { definition, probe, secrets: Vec::new() });
    }
    let to = destinations(&probe, &name)?;
    // A pasted token often has spaces around it, but those of a password can be meant.
    let value =
        if access.username.trim().is_empty() { access.secret.trim() } else { &access.secret };
    let secret = NewSecret::new(name, value.to_owned(), namespace, &to);
    let secrets = vec![(secret, "the token or the password".to_owned())];
    Ok(Protected { definition, probe, secrets })
}

fn write_authority(spec: &mut Value, pem: &str) -> Result<(), Status> {
    if pem.contains("PRIVATE KEY") {
        let why = "every viewer could read this private key: paste only the CA's certificate";
        return Err(Status::invalid_argument(why));
    }
    let mut path = trust_path(spec).ok_or_else(|| lacks("ca"))?;
    path.pop();
    path.push("ca");
    set(spec, &path, Some(json!(format!("{pem}\n"))));
    Ok(())
}

fn write_credential(spec: &mut Value, access: &ProbeAccess, name: &str) -> Result<(), Status> {
    const AUTH: &[&str] = &["http", "auth"];
    if access.secret.trim().is_empty() {
        return Err(Status::invalid_argument("enter the token or the password too"));
    }
    stop_at_redirects(spec);
    let secret = json!({"secretRef": name});
    match (access.username.trim(), access.header.trim()) {
        ("", "") => set(spec, AUTH, Some(json!({"bearer": secret}))),
        ("", header) => set(spec, &[HEADERS, &[header]].concat(), Some(secret)),
        (username, "") => {
            set(spec, AUTH, Some(json!({"basic": {"username": username, "password": secret}})));
        }
        _ => return Err(Status::invalid_argument("enter a user name or a header, but not both")),
    }
    Ok(())
}

/// Prepares a probe for its first credential. A target can reject that with a redirect to its login
/// page, even if it returns 401 without one.
fn stop_at_redirects(spec: &mut Value) {
    let Some(http) = spec.get_mut("http") else { return };
    if !has_credential(http)
        && let Some(redirects) = http.get_mut("followRedirects")
    {
        *redirects = json!(0);
    }
}

/// Removes 401 and 403 from the accepted statuses of a request, and returns whether it had one. A
/// request that accepts no success tests the denial itself, so it keeps them.
fn remove_denials(request: &mut Value) -> bool {
    let Some(Value::Array(codes)) = request.pointer_mut("/expect/status") else { return false };
    let word = |code: &Value| code.as_str().map_or_else(|| code.to_string(), str::to_owned);
    let count = codes.len();
    if codes.iter().any(|code| word(code).starts_with(['2', '3'])) {
        codes.retain(|code| !DENIALS.contains(&word(code).as_str()));
    }
    codes.len() < count
}

/// Whether a request has a login, or a header with a credential or a secret.
fn has_credential(request: &Value) -> bool {
    let is_secret = |value: &Value| value.as_str().map_or(value.is_object(), has_reference);
    let mut headers = request["headers"].as_object().into_iter().flatten();
    !request["auth"].is_null()
        || headers.any(|(name, value)| is_credential_name(name) || is_secret(value))
}

fn has_reference(text: &str) -> bool {
    secret_refs::names(text).next().is_some()
}

/// The definition of a probe that fails if the target rejects its credential. `None` if
/// `definition` does that already, sends no credential, or is invalid.
pub(crate) fn without_denials(definition: &str) -> Option<String> {
    let mut document = parse::probe(definition).ok()?;
    let has_key_in_url = document["spec"]["target"].as_str().is_some_and(has_reference);
    let http = document.pointer_mut("/spec/http")?;
    let is_sent = has_key_in_url || has_credential(http);
    if !is_sent || !remove_denials(http) {
        return None;
    }
    Some(yaml::rewrite(definition, &document))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEFINITION: &str = "{apiVersion: probity/v1, kind: Probe, metadata: {name: api}, spec: \
        {target: 'https://a.test:8443/', http: {expect: {status: [2xx, 401]}}}}";

    fn access(fields: Value) -> ProbeAccess {
        serde_json::from_value(fields).expect("known fields")
    }

    #[test]
    fn credential_becomes_a_secret_for_one_route_and_a_denial_is_no_longer_good() {
        for (fields, path) in [
            (json!({"secret": "s3cret"}), "/auth/bearer"),
            (json!({"secret": "s3cret", "username": "anna"}), "/auth/basic/password"),
            (json!({"secret": "s3cret", "header": "X-Api-Key"}), "/headers/X-Api-Key"),
        ] {
            let written = write("shop", DEFINITION, access(fields)).expect("a probe");

            let (secret, _) = &written.secrets[0];
            let strict = without_denials(&written.definition).expect("a change");
            let http = &parse::probe(&strict).expect("a probe")["spec"]["http"];
            assert_eq!(http.pointer(path), Some(&json!({"secretRef": secret.name})));
            assert_eq!(http["expect"]["status"], json!(["2xx"]));
            let steps = secret.steps("a host", "it").join("\n");
            assert!(steps.contains(r#"{namespaces: ["shop"], hosts: ["a.test"]}"#), "{steps}");
            assert!(steps.ends_with("#!route a.test:8443"), "{steps}");
            assert!(!(written.definition + &steps).contains("s3cret"));
        }
    }

    #[test]
    fn denial_is_not_good_with_any_credential_unless_the_probe_tests_it() {
        for (target, fields, statuses, left) in [
            ("", "auth: {bearer: {secretRef: a}}", "2xx, 401", Some(json!(["2xx"]))),
            ("", "headers: {X-Shop: $(secrets.a)}", "'403', 200", Some(json!([200]))),
            ("", "headers: {X-Shop: {secretRef: a}}", "200, 401, 403", Some(json!([200]))),
            ("?key=$(secrets.a)", "method: GET", "2xx, 401", Some(json!(["2xx"]))),
            ("", "headers: {X-Shop: a}", "2xx, 401", None),
            ("", "auth: {bearer: {secretRef: a}}", "403, 404", None),
        ] {
            let definition = format!(
                "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: a}}\nspec:\n  \
                 target: 'https://a.test/{target}'\n  http:\n    {fields}\n    \
                 expect: {{status: [{statuses}]}}\n"
            );
            parse::probe(&definition).expect("a probe");

            let strict = without_denials(&definition).map(|text| parse::probe(&text).expect("one"));

            let found = strict.map(|document| document["spec"]["http"]["expect"]["status"].clone());
            assert_eq!(found, left, "{definition}");
        }
    }

    #[test]
    fn first_credential_ends_redirects() {
        for (fields, redirects) in [
            ("method: GET", 0),
            ("expect: {status: [2xx, 401]}", 0),
            ("auth: {bearer: {secretRef: old}}", 10),
        ] {
            let definition = format!(
                "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: a}}\nspec:\n  \
                 target: https://a.test/\n  http: {{followRedirects: 10, {fields}}}\n"
            );

            let written = write("shop", &definition, access(json!({"secret": "s3cret"})));

            let document = parse::probe(&written.expect("a probe").definition).expect("a probe");
            assert_eq!(document["spec"]["http"]["followRedirects"], json!(redirects), "{fields}");
        }
    }

    #[test]
    fn invalid_access_is_rejected_without_its_secret() {
        let tcp = "{apiVersion: probity/v1, kind: Probe, metadata: {name: a}, spec: \
                   {target: 'tcp://a.test:1'}}";
        for (definition, fields, why) in [
            (DEFINITION, json!({"username": "anna"}), "password too"),
            (DEFINITION, json!({"secret": "s3cret", "username": "a", "header": "b"}), "not both"),
            (DEFINITION, json!({"ca": "-----BEGIN PRIVATE KEY-----s3cret"}), "private key"),
            (tcp, json!({"secret": "s3cret"}), "has no setting"),
        ] {
            let error = write("shop", definition, access(fields)).err().expect(why);

            assert!(error.message().contains(why), "{error}");
            assert!(!error.message().contains("s3cret"), "{error}");
        }
    }
}
