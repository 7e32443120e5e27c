//! The types of single values.

use std::ops::RangeInclusive;

use probity_proto::units;

use super::shape::{Format, JsonShape, Shape, TextShape};
use super::value::Type;
use crate::read;

/// A single value that `parse` reads from its text.
pub(crate) fn scalar<T: PartialEq + 'static>(
    shape: Shape,
    parse: impl Fn(&str) -> Result<T, String> + Send + Sync + 'static,
) -> Type<T> {
    Type::new(shape, move |at, errors| at.parsed(errors, &parse))
}

fn text_shape(format: Format, example: &'static str, range: String) -> Shape {
    Shape::Text(TextShape { format, example, range, ..TextShape::default() })
}

/// A text in some format, of which `example` is a valid one.
pub(crate) fn formatted<T: PartialEq + 'static>(
    format: Format,
    example: &'static str,
    parse: fn(&str) -> Result<T, String>,
) -> Type<T> {
    scalar(text_shape(format, example, String::new()), parse)
}

/// A text that `parse` checks, and that can look like a number.
pub(crate) fn parsed<T: PartialEq + 'static>(
    parse: fn(&str) -> Result<T, String>,
    example: &'static str,
) -> Type<T> {
    formatted(Format::Any, example, parse)
}

/// A text that `parse` checks, and that never looks like a number.
pub(crate) fn string<T: PartialEq + 'static>(
    parse: fn(&str) -> Result<T, String>,
    example: &'static str,
) -> Type<T> {
    formatted(Format::String, example, parse)
}

/// A number that is read from its digits. It must be above 0, and below `below` if that is given.
/// `parse` or the lowering function enforces this, with a message that explains why.
pub(crate) fn positive_number<T: PartialEq + 'static>(
    parse: fn(&str) -> Result<T, String>,
    example: &'static str,
    below: Option<u32>,
) -> Type<T> {
    let range = below.map_or("above 0".to_owned(), |below| format!("above 0 and below {below}"));
    let (format, above) = (Format::Number, Some(0));
    let shape = TextShape { format, example, range, above, below, at_most: None };
    scalar(Shape::Text(shape), parse)
}

/// A finite number, as a text in one spelling and without an exponent.
pub(crate) fn decimal() -> Type<String> {
    formatted(Format::SignedNumber, "0.5", |text| {
        let number = text.trim().parse::<f64>().ok().filter(|number| number.is_finite());
        let invalid = || format!("invalid number {text:?}: expected for example 500 or 0.25");
        number.map(|number| number.to_string()).ok_or_else(invalid)
    })
}

/// Any text.
pub(crate) fn text() -> Type<String> {
    text_like("")
}

/// A text that is checked later, of which `example` is a valid one.
pub(crate) fn text_like(example: &'static str) -> Type<String> {
    Type::new(text_shape(Format::Any, example, String::new()), |at, errors| at.text(errors))
}

/// The name of a resource or a namespace.
pub(crate) fn name() -> Type<String> {
    formatted(Format::Name, "web", read::name)
}

/// A regular expression.
pub(crate) fn pattern() -> Type<String> {
    Type::new(text_shape(Format::Any, "^ok", String::new()), |at, errors| at.regex(errors))
}

pub(crate) fn flag() -> Type<bool> {
    Type::new(Shape::Boolean, |at, errors| at.flag(errors))
}

pub(crate) fn int(range: RangeInclusive<u32>) -> Type<u32> {
    let wide = u64::from(*range.start())..=u64::from(*range.end());
    scalar(Shape::Integer(range), move |text| read::int_in(&wide, text).map(|n| n as u32))
}

/// Microseconds.
pub(crate) fn duration() -> Type<u64> {
    duration_like("1s")
}

/// Microseconds, of which `example` is a usual number.
pub(crate) fn duration_like(example: &'static str) -> Type<u64> {
    formatted(Format::Duration, example, units::parse_duration)
}

/// Microseconds, between two durations.
pub(crate) fn duration_in(min: &'static str, max: &'static str) -> Type<u64> {
    let range = format!("{min} to {max}");
    let range_us = duration().value_of(min)..=duration().value_of(max);
    scalar(text_shape(Format::Duration, min, range.clone()), move |text| {
        let us = Some(units::parse_duration(text)?).filter(|us| range_us.contains(us));
        us.ok_or_else(|| format!("{text} is out of range (expected {range})"))
    })
}

/// Bytes.
pub(crate) fn size() -> Type<u64> {
    formatted(Format::Size, "1KiB", units::parse_bytes)
}

/// Bytes, up to a limit.
pub(crate) fn size_up_to(max: &'static str) -> Type<u64> {
    let bytes_max = size().value_of(max);
    scalar(text_shape(Format::Size, max, format!("at most {max}")), move |text| {
        let bytes = Some(units::parse_bytes(text)?).filter(|bytes| *bytes <= bytes_max);
        bytes.ok_or_else(|| format!("{text} is too large (expected at most {max})"))
    })
}

/// Parts per million.
pub(crate) fn percent() -> Type<u32> {
    formatted(Format::Percent, "50%", units::parse_percent_ppm)
}

/// One of some words, each of which stands for a value.
pub(crate) fn words<T: Copy + PartialEq + Send + Sync + 'static>(
    words: &[(&'static str, T)],
) -> Type<T> {
    let shape = Shape::Words(words.iter().map(|(word, _)| *word).collect());
    let words = words.to_vec();
    scalar(shape, move |text| read::choose(&words, text))
}

/// One of some words, as text.
pub(crate) fn word(all: &[&'static str]) -> Type<String> {
    words(&all.iter().map(|word| (*word, *word)).collect::<Vec<_>>()).map(str::to_owned)
}

/// A value that keeps its JSON type.
pub(crate) fn json(shape: JsonShape) -> Type<serde_json::Value> {
    Type::new(Shape::Json(shape), move |at, errors| {
        let json = at.json(errors);
        let (fits, wanted) = match shape {
            JsonShape::Any => (true, ""),
            JsonShape::Number => (json.is_number(), "a number"),
            JsonShape::Count => (json.is_u64(), "a whole number"),
            JsonShape::Schema => (
                json.is_object() || json.is_boolean(),
                "a JSON Schema, for example {type: object, required: [status]}",
            ),
        };
        if !fits {
            at.reject(errors, format!("invalid value {json}"), format!("expected {wanted}"));
        }
        fits.then_some(json)
    })
}

/// Any value. It is only stored with the document.
pub(crate) fn note() -> Type<()> {
    Type::new(Shape::Json(JsonShape::Any), |_, _| Some(()))
}

/// A key that is known only to explain why it cannot be used.
pub(crate) fn refused(message: &'static str, hint: &'static str) -> Type<()> {
    Type::new(Shape::Refused, move |at, errors| {
        let key = at.path.rsplit('.').next().unwrap_or_default();
        at.reject(errors, message.replace("{key}", key), hint);
        None
    })
}

/// A key that belongs to a foreign format, such as OpenSLO, and that Probity does not implement.
pub(crate) fn unsupported() -> Type<()> {
    refused("{key} is not supported by this version", "")
}
