//! Puts the values that earlier requests have captured into the assertions of a request.

use std::borrow::Cow;

use probity_proto::v1::body_assertion::Assertion as Body;
use probity_proto::v1::header_assertion::Assertion as Header;
use probity_proto::v1::{HttpExpect, JsonComparison};
use serde_json::Value;

use crate::run::Failure;
use crate::run::capture::Captures;
use crate::run::insert::Place;

/// Returns the assertions with each `$(captures.NAME)` replaced. `in_body` has the values as the
/// body would write them.
pub(super) fn expectations<'e>(
    expect: &'e HttpExpect,
    captures: &Captures,
    in_body: &Captures,
) -> Result<Cow<'e, HttpExpect>, Failure> {
    if captures.is_empty() {
        return Ok(Cow::Borrowed(expect));
    }
    let fill_from = |text: &mut String, place: Place, captures| {
        *text = place.fill(text, captures, &[])?.into_owned();
        Ok::<(), Failure>(())
    };
    let fill = |text: &mut String, place| fill_from(text, place, in_body);
    let mut expect = expect.clone();
    for assertion in expect.body.iter_mut().filter_map(|one| one.assertion.as_mut()) {
        match assertion {
            Body::Contains(text) | Body::NotContains(text) => fill(text, Place::Text)?,
            Body::Matches(text) | Body::NotMatches(text) => fill(text, Place::Pattern)?,
            Body::JsonSchema(text) => fill(text, Place::Json)?,
            Body::JsonPath(json) if json.comparison() == JsonComparison::Matches => {
                fill(&mut json.path, Place::JsonPath)?;
                let mut pattern = serde_json::from_str(&json.equals_json).unwrap_or_default();
                fill(&mut pattern, Place::Pattern)?;
                json.equals_json = Value::from(pattern).to_string();
            }
            Body::JsonPath(json) => {
                fill(&mut json.path, Place::JsonPath)?;
                fill(&mut json.equals_json, Place::Json)?;
            }
            Body::Sha256(_) => {}
        }
    }
    let fill = |text: &mut String, place| fill_from(text, place, captures);
    for assertion in expect.headers.iter_mut().filter_map(|one| one.assertion.as_mut()) {
        match assertion {
            Header::Equals(text) => fill(text, Place::Text)?,
            Header::Matches(text) | Header::NotMatches(text) | Header::MatchesIfPresent(text) => {
                fill(text, Place::Pattern)?;
            }
            Header::Present(_) | Header::Absent(_) | Header::MaxAgeUs(_) => {}
        }
    }
    Ok(Cow::Owned(expect))
}
