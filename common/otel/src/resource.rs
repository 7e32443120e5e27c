//! The attributes that describe this process in all its spans and metrics.
//!
//! `OTEL_SERVICE_NAME` wins over `OTEL_RESOURCE_ATTRIBUTES`, which wins over Probity's own values.
//! The SDK's reader of the second variable does not decode it, so this module replaces that reader.

use opentelemetry::KeyValue;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::resource::TelemetryResourceDetector;
use percent_encoding::percent_decode_str;

use crate::exporters::variable;

const SERVICE_NAME: &str = "service.name";

/// `service` and `own` are the values for which the user gives none.
pub(crate) fn from_env(
    service: &str,
    own: &[(&'static str, String)],
    warnings: &mut Vec<String>,
) -> Resource {
    let value = |name| variable(name).map(|(_, value)| value);
    let mut attributes = vec![KeyValue::new(SERVICE_NAME, service.to_owned())];
    attributes.extend(own.iter().map(|(key, value)| KeyValue::new(*key, value.clone())));
    match parse(&value("OTEL_RESOURCE_ATTRIBUTES").unwrap_or_default()) {
        Ok(given) => attributes.extend(given),
        Err(invalid) => warnings.push(invalid.to_string()),
    }
    attributes.extend(value("OTEL_SERVICE_NAME").map(|name| KeyValue::new(SERVICE_NAME, name)));
    let of_sdk = Resource::builder_empty().with_detector(Box::new(TelemetryResourceDetector));
    // Of two attributes with one key, the later one counts.
    of_sdk.with_attributes(attributes).build()
}

/// The specification discards the whole variable if one entry is invalid.
#[derive(Debug, PartialEq, thiserror::Error)]
#[error(
    "OTEL_RESOURCE_ATTRIBUTES is ignored: invalid entry number {0}: expected KEY=VALUE, with %2C \
     for a comma and %25 for a percent sign"
)]
struct InvalidEntry(usize);

fn parse(text: &str) -> Result<Vec<KeyValue>, InvalidEntry> {
    let pair = |entry: &str| {
        let (key, value) = entry.split_once('=').filter(|(key, _)| !key.trim().is_empty())?;
        Some(KeyValue::new(decode(key)?, decode(value)?))
    };
    let entries = text.split(',').zip(1..).filter(|(entry, _)| !entry.trim().is_empty());
    entries.map(|(entry, number)| pair(entry).ok_or(InvalidEntry(number))).collect()
}

fn decode(text: &str) -> Option<String> {
    let is_code = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !text.split('%').skip(1).all(is_code) {
        return None;
    }
    percent_decode_str(text.trim()).decode_utf8().ok().map(String::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_and_values_are_decoded() {
        let found = parse(" team = a%2Cb%20 ,k%3D=x=y+z,city=K%C3%B6ln,empty=,");

        let expected = [("team", "a,b "), ("k=", "x=y+z"), ("city", "Köln"), ("empty", "")];
        assert_eq!(found, Ok(expected.map(|(key, value)| KeyValue::new(key, value)).to_vec()));
    }

    #[test]
    fn one_invalid_entry_discards_all() {
        for entry in ["b", "=b", "b=100%", "b=%zz", "b=%FF"] {
            assert_eq!(parse(&format!("a=1,{entry}")), Err(InvalidEntry(2)), "{entry}");
        }
    }
}
