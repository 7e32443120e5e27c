//! Maps the fields of the short form to their places in the document of a probe.

use probity_api::ProbeSettings;
use probity_proto::text::is_active;
use probity_proto::units::{format_duration, parse_duration};
use probity_resources::{DEFAULT_INTERVAL, owned_slo, proposal};
use serde_json::{Value, json};
use tonic::Status;

use super::durations::as_in_files;
use super::parse::name_of;
use super::{check_from, headers};

const BODY: &[&str] = &["http", "expect", "body"];
pub(super) const HEADERS: &[&str] = &["http", "headers"];
const METHOD: &[&str] = &["http", "method"];
const SIZE: &[&str] = &["http", "expect", "size"];
const STATUS: &[&str] = &["http", "expect", "status"];
const TITLE: &[&str] = &["http", "expect", "title"];

/// Reads the settings that a probe of this kind has.
pub(crate) fn read(document: &Value) -> ProbeSettings {
    let spec = &document["spec"];
    let is_http = spec["http"].is_object() || matches!(scheme(spec).as_str(), "http" | "https");
    let has_one_body = is_http && spec["http"]["requests"].is_null();
    let in_body = || list(spec, BODY).iter().find_map(required_text);
    let text = title(spec).or_else(in_body).unwrap_or_default();
    let down_for = list(spec, &["alerts"]).iter().find_map(|alert| shown(&alert["downFor"]));
    let interval = shown(&spec["interval"]).unwrap_or_else(|| DEFAULT_INTERVAL.to_owned());
    let from = if spec["push"].is_null() { check_from::read(&spec["placement"]) } else { None };
    ProbeSettings {
        name: shown(&document["metadata"]["name"]),
        display_name: Some(shown(&document["metadata"]["displayName"]).unwrap_or_default()),
        target: shown(&spec["target"]),
        interval: spec["push"].is_null().then_some(interval),
        check_from: from.filter(|text| !text.contains(is_active)),
        method: has_one_body.then(|| shown(get(spec, METHOD)).unwrap_or_default()),
        headers: has_one_body.then(|| headers::read(get(spec, HEADERS))),
        status_codes: has_one_body.then(|| status_codes(spec)),
        text: has_one_body.then_some(text),
        down_for: Some(down_for.unwrap_or_default()),
        any_certificate: trust_path(spec).map(|path| *get(spec, &path) == true),
        slo: Some(shown(&spec["slo"]).unwrap_or_default()),
    }
}

/// Writes the given settings, and leaves all else alone. The parser then checks their values.
pub(super) fn write(document: &mut Value, settings: ProbeSettings) -> Result<(), Status> {
    write_request(document, &settings)?;
    if let Some(typed) = &settings.display_name {
        set(document, &["metadata", "displayName"], filled(typed.trim()));
    }
    let ProbeSettings {
        name,
        target,
        interval,
        check_from,
        text,
        down_for,
        any_certificate,
        slo,
        ..
    } = settings;
    let [interval, down_for] = [interval, down_for].map(|typed| Some(as_in_files(&typed?)));
    let before = read(document);
    let old_name = before.name.unwrap_or_default();
    let name = name.map_or(old_name.clone(), |name| name_of(&name));
    document["metadata"]["name"] = json!(name);
    let spec = &mut document["spec"];
    // The default rules would page for two bad runs, so a new SLO gets those of `add --slo`.
    let has_own_policy =
        spec["slo"].is_null() || spec["sloPolicy"] == owned_slo::name_for(&old_name);
    for (key, value) in [("target", target), ("interval", interval), ("slo", slo)] {
        if let Some(value) = value {
            set(spec, &[key], filled(value.trim()));
        }
    }
    follow_interval(spec);
    if spec["slo"].is_null() {
        set(spec, &["sloPolicy"], None);
    } else if has_own_policy {
        spec["sloPolicy"] = json!(owned_slo::name_for(&name));
    }
    if let Some(typed) = check_from {
        before.check_from.ok_or_else(|| lacks("checkFrom"))?;
        let placement = check_from::write(&spec["placement"], &typed);
        set(spec, &["placement"], placement);
    }
    if let Some(text) = text {
        before.text.ok_or_else(|| lacks("text"))?;
        let mut at = list(spec, BODY).iter().position(|item| required_text(item).is_some());
        if title(spec).is_some() {
            set(spec, TITLE, None);
            at = None;
        }
        set_item(spec, BODY, at, filled(&text).map(|text| json!({"contains": text})));
    }
    if let Some(down_for) = down_for {
        let at = list(spec, &["alerts"]).iter().position(|alert| !alert["downFor"].is_null());
        let alert = filled(down_for.trim()).map(|down_for| {
            let mut alert = at.map(|at| spec["alerts"][at].clone()).unwrap_or_default();
            alert["downFor"] = down_for;
            alert
        });
        set_item(spec, &["alerts"], at, alert);
    }
    if let Some(accepts) = any_certificate {
        let path = trust_path(spec).ok_or_else(|| lacks("anyCertificate"))?;
        set(spec, &path, accepts.then_some(json!(true)));
    }
    Ok(())
}

pub(super) fn lacks(key: &str) -> Status {
    Status::invalid_argument(format!("this kind of probe has no setting {key}"))
}

/// Writes the method, the headers and the status codes of an HTTP probe with one request.
fn write_request(document: &mut Value, settings: &ProbeSettings) -> Result<(), Status> {
    let before = read(document);
    let spec = &mut document["spec"];
    if let Some(typed) = &settings.method {
        before.method.ok_or_else(|| lacks("method"))?;
        set(spec, METHOD, filled(&typed.trim().to_ascii_uppercase()));
        // The response to HEAD has no body, and most assertions about it have no field in the form.
        if *get(spec, METHOD) == "HEAD" {
            for path in [BODY, SIZE, TITLE] {
                set(spec, path, None);
            }
        }
    }
    if let Some(typed) = &settings.headers {
        before.headers.ok_or_else(|| lacks("headers"))?;
        let new = headers::write(get(spec, HEADERS), typed)?;
        set(spec, HEADERS, new);
    }
    if let Some(typed) = &settings.status_codes {
        before.status_codes.ok_or_else(|| lacks("statusCodes"))?;
        let code = |word: &str| word.parse::<u16>().map_or_else(|_| json!(word), Value::from);
        let words = typed.split([',', ' ']).filter(|word| !word.is_empty());
        let codes: Vec<_> = words.map(code).collect();
        set(spec, STATUS, (!codes.is_empty()).then_some(Value::Array(codes)));
    }
    Ok(())
}

fn status_codes(spec: &Value) -> String {
    let codes: Vec<_> = list(spec, STATUS).iter().filter_map(shown).collect();
    shown(get(spec, STATUS)).unwrap_or_else(|| codes.join(", "))
}

/// Fits the times that depend on the interval, and have no field in the form.
fn follow_interval(spec: &mut Value) {
    let length_us = |value: &Value| parse_duration(value.as_str()?).ok();
    let Some(interval_us) = length_us(&spec["interval"]) else { return };
    if length_us(&spec["timeout"]) > Some(interval_us) {
        spec["timeout"] = spec["interval"].clone();
    }
    let window_us = interval_us.saturating_mul(2);
    for alert in spec.get_mut("alerts").and_then(Value::as_array_mut).into_iter().flatten() {
        if length_us(&alert["for"]).is_some_and(|us| us < window_us) {
            alert["for"] = json!(format_duration(window_us));
        }
    }
}

fn title(spec: &Value) -> Option<String> {
    let names = Vec::from_iter(list(spec, TITLE).iter().filter_map(shown));
    if names.is_empty() { shown(get(spec, TITLE)) } else { Some(names.join(" or ")) }
}

/// A value as a field of one line can show it.
fn shown(value: &Value) -> Option<String> {
    let text = value.as_str().map(str::to_owned).or(value.as_number().map(ToString::to_string));
    text.filter(|text| !text.contains(is_active))
}

fn filled(text: &str) -> Option<Value> {
    (!text.is_empty()).then(|| json!(text))
}

/// The text that an assertion looks for in the whole body.
fn required_text(assertion: &Value) -> Option<String> {
    assertion.as_object().filter(|keys| keys.len() == 1)?;
    let proposed = || Some(proposal::names_in(&shown(&assertion["matches"])?)?.join(" or "));
    shown(&assertion["contains"]).or_else(proposed)
}

fn scheme(spec: &Value) -> String {
    let urls = [&spec["target"], &spec["targets"][0], &spec["http"]["url"]];
    let found = urls.into_iter().find_map(|url| url.as_str()?.split_once("://"));
    found.map(|(scheme, _)| scheme.to_ascii_lowercase()).unwrap_or_default()
}

/// The place of `skipVerify`, if the probe can meet a certificate.
pub(super) fn trust_path(spec: &Value) -> Option<Vec<&'static str>> {
    let kind = match scheme(spec).as_str() {
        scheme if scheme == "tls" || !spec["tls"].is_null() => {
            return Some(vec!["tls", "skipVerify"]);
        }
        // A plain URL can redirect to TLS.
        "https" | "http" => "http",
        "wss" => "websocket",
        "grpcs" => "grpc",
        _ if spec["http"].is_object() => "http",
        _ => {
            ["tcp", "dns", "grpc", "websocket"].into_iter().find(|k| spec[k]["tls"].is_object())?
        }
    };
    Some(vec![kind, "tls", "skipVerify"])
}

fn get<'a>(value: &'a Value, path: &[&str]) -> &'a Value {
    path.iter().fold(value, |value, key| &value[key])
}

fn list<'a>(spec: &'a Value, path: &[&str]) -> &'a [Value] {
    get(spec, path).as_array().map_or(&[], Vec::as_slice)
}

/// Sets or removes a value. An emptied object stays, because `tls: {}` has a meaning.
pub(super) fn set(value: &mut Value, path: &[&str], new: Option<Value>) {
    if new.is_some() && !value.is_object() {
        *value = json!({});
    }
    let Some(keys) = value.as_object_mut() else { return };
    match (path, new) {
        ([], _) => {}
        ([key], Some(new)) => value[key] = new,
        ([key], None) => keys.retain(|other, _| other != key),
        ([key, ..], None) if !keys.contains_key(*key) => {}
        ([key, rest @ ..], new) => set(&mut value[key], rest, new),
    }
}

/// Replaces or removes the item `at` of a list. Without `at`, the item is new.
fn set_item(spec: &mut Value, path: &[&str], at: Option<usize>, new: Option<Value>) {
    let mut items = list(spec, path).to_vec();
    items.splice(at.map_or(items.len()..items.len(), |at| at..at + 1), new);
    set(spec, path, (!items.is_empty()).then(|| items.into()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_head_removes_the_assertions_about_the_body() {
        let all = json!({"status": [200], "size": {"min": 1}, "title": "A", "body": ["b"]});
        for (method, expected) in [("head", &json!({"status": [200]})), ("POST", &all)] {
            let mut document = json!({"spec": {"http": {"expect": all}}});
            let settings =
                ProbeSettings { method: Some(method.to_owned()), ..ProbeSettings::default() };

            write(&mut document, settings).expect("valid settings");

            assert_eq!(&document["spec"]["http"]["expect"], expected);
        }
    }
}
