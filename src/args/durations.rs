//! Parses the durations of flags.

use probity_proto::units::parse_duration;

pub(crate) fn positive_duration(text: &str) -> Result<u64, String> {
    match parse_duration(text)? {
        0 => Err("expected a duration above 0".to_owned()),
        us => Ok(us),
    }
}
